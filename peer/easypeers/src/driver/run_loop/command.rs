//! Carries out the application's commands, mostly by passing them to the protocol core
//! (`self.peer`).
//!
//! A command whose result comes later is registered in `calls`, which replies when the core reports
//! that result. A *membership* lasts from joining a room until leaving it.

use easypeers_core::mesh::Delivered;
use easypeers_proto::PeerId;
use easypeers_proto::crypto::envelope::Content;

use super::{End, Membership};
use crate::driver::calls::Caller;
use crate::driver::command::{AppCommand, Command, Reply};
use crate::driver::content;
use crate::model::{Data, Receipt, SendError};

impl Membership {
    /// Returns `Some` if the command ends this membership. A caller may have stopped waiting for
    /// its reply.
    pub(super) fn on_command(&mut self, command: Command) -> Option<End> {
        let now = self.clock.both();
        let broadcast_bytes = command.broadcast_bytes();
        match command {
            Command::Broadcast {
                data,
                options,
                reply,
            } => {
                let call = self.calls.add(Caller::Broadcast(reply));
                self.peer
                    .broadcast(now, None, content::of(data), options.latest, call);
            }
            Command::Publish {
                stream,
                item,
                latest,
                reply,
            } => {
                let call = self.calls.add(Caller::Broadcast(reply));
                self.peer
                    .broadcast(now, Some(stream), (Content::Binary, item), latest, call);
                if self.peer.lacks_channels() {
                    self.tell_status();
                }
            }
            Command::App(command) => self.on_app_command(command),
            Command::Flush { is_silent, reply } => {
                let call = self.calls.add(Caller::Flush(reply));
                match is_silent {
                    true => self.peer.flush_silently(now, call),
                    false => self.peer.flush(now, call),
                }
            }
            Command::FlushDirect { reply } => {
                self.peer
                    .flush_directs(self.calls.add(Caller::Flush(reply)));
            }
            Command::Direct {
                to,
                data,
                to_v1,
                reply,
            } => self.send_direct(to, data, to_v1, reply),
            Command::SetMaxPeers { max_peers, reply } => {
                self.max_peers = Some(max_peers);
                self.adjust_link_target();
                self.write_view();
                let _ = reply.send(());
            }
            Command::SetTimeout { timeout, reply } => {
                self.io.report.set_timeout(timeout);
                self.trackers.set_interval(timeout);
                self.write_view();
                let _ = reply.send(());
            }
            Command::Disconnect { peer, reply } => {
                let link = self.io.links.link_to(peer, self.peer.mesh());
                if let Some(link) = link {
                    // The application wants this connection to end, so do not try to replace it.
                    self.successors.on_goodbye(link);
                    self.act(self.io.links.close(
                        link,
                        None,
                        &"the application has asked for that",
                    ));
                }
                let _ = reply.send(link.is_some());
            }
            Command::UseTrackers { use_them, reply } => {
                self.trackers.use_them(use_them);
                // Trackers need the token of a valid pass (the backend's signed permission), so
                // fetch a new pass if there is none.
                if use_them
                    && self
                        .account
                        .as_ref()
                        .is_some_and(|account| !account.token.is_usable())
                {
                    self.peer.renew_pass();
                }
                self.tell_count();
                let _ = reply.send(());
            }
            Command::Close { handed_over } => {
                self.handed_over = handed_over;
                return Some(End::Closed);
            }
            Command::Rejoin { change, reply } => match change.address {
                Some(address) if !self.credentials.accepts_v1 && !self.is_ours(address) => {
                    let _ = reply.send(Err(SendError::ForeignAddress(address)));
                }
                _ => {
                    return Some(End::Rejoin {
                        change,
                        use_trackers: self.trackers.are_used(),
                        delivered: Delivered::default(),
                        reply,
                    });
                }
            },
        }
        // The broadcast has moved from the command queue to the core's queue. `try_send` reads both
        // counters to decide whether another one fits.
        if let Some(bytes) = broadcast_bytes {
            let mut state = self.io.shared.lock();
            state.commanded_bytes -= bytes;
            state.queued_bytes = self.peer.queued_bytes();
        }
        None
    }

    fn on_app_command(&mut self, command: AppCommand) {
        let now = self.clock.both();
        match command {
            AppCommand::Send {
                to,
                message,
                latest,
                reply,
            } => {
                let call = self.calls.add(Caller::Direct(reply));
                self.peer.send_item_to(now, to, message, latest, call);
            }
            AppCommand::Request {
                to,
                id,
                message,
                timeout,
                reply,
            } => {
                let call = self.calls.add(Caller::Request(reply));
                self.peer.request(now, (to, id), message, timeout, call);
            }
            AppCommand::Cancel(id) => self.peer.cancel(now, id),
            AppCommand::NewProfile => {
                let about = self.io.shared.lock().about.clone();
                self.peer.set_profile(&about.name, &about.profile);
            }
            AppCommand::CheckMembers => self.peer.check_members(now, &self.io),
            AppCommand::Unblocked(member) => {
                self.peer.check_members(now, &self.io);
                self.peer.note_unblocked(member);
            }
            // The command only has to wake the event loop, because the core checks the shared
            // states in every iteration.
            AppCommand::LookAtStates => {}
            #[cfg(any(test, feature = "javascript"))]
            AppCommand::Resume => self.peer.on_resume(now),
            #[cfg(all(feature = "testing", not(target_family = "wasm")))]
            AppCommand::Reconnect => {
                self.trackers.use_them(self.trackers.are_used());
                self.tell_count();
            }
            AppCommand::Resign(reply) => {
                self.peer.resign(now, self.calls.add(Caller::Resign(reply)));
            }
            AppCommand::IceServers(reply) => self.ice_list.tell(reply),
        }
    }

    /// Sends a direct message to the member `to`. With `to_v1`, the receiver may instead be a
    /// neighbour with this address that runs Easypeers 1, the older JavaScript library.
    pub(super) fn send_direct(
        &mut self,
        to: PeerId,
        data: Data,
        to_v1: bool,
        reply: Reply<Result<Receipt, SendError>>,
    ) {
        if let Some(bridge) = self.v1.as_mut().filter(|_| to_v1) {
            let mut links = self.io.links.v1_links(self.peer.mesh()).into_iter();
            if let Some((link, _)) = links.find(|(_, peer)| *peer == to) {
                let actions = bridge.send_direct(link, to, data, reply);
                return self.perform(actions);
            }
        }
        let call = self.calls.add(Caller::Direct(reply));
        self.peer
            .send_to(self.clock.both(), to, content::of(data), call);
    }

    /// Whether this is the peer's current address, or the one that its identity gives.
    fn is_ours(&self, address: PeerId) -> bool {
        address == self.credentials.address || address == self.credentials.identity.address()
    }
}
