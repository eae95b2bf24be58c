//! Direct messages: what the application sends goes to their core, and what that core wants is carried out.

use easypeers_core::direct::{Busy, Outlet, Output, Ticket};
use easypeers_core::message::Class;
use easypeers_proto::PeerId;
use easypeers_proto::wire::frame::Addition;
use easypeers_proto::wire::item::ItemKind;

use super::Membership;
use crate::driver::action::{Action, Count};
use crate::driver::direct::{self, Answer, Waiter};
use crate::driver::items::{Encoded, Origin};
use crate::driver::pacer::Hold;
use crate::driver::{content, frames};
use crate::model::{AppError, Data, Receipt, SendError};

impl Membership {
    /// Sends to one member. With `to_v1`, a v1 neighbour with this address may get the message instead.
    pub(super) fn send_direct(&mut self, to: PeerId, data: Data, to_v1: bool, caller: Answer) {
        if let Some(bridge) = self.v1.as_mut().filter(|_| to_v1) {
            let mut links = self.links.v1_links(&self.mesh).into_iter();
            if let Some((link, _)) = links.find(|(_, peer)| *peer == to) {
                let actions = bridge.send_direct(link, to, data, caller);
                return self.perform(actions);
            }
        }
        let (now, content) = (self.clock.now(), content::content(&data));
        let accepted = self.directs.send(now, to, content, direct::bytes(data));
        self.wait_for(accepted, Waiter::Caller(caller));
    }

    /// Sends an item of a channel or request to one member.
    pub(super) fn send_item(&mut self, to: PeerId, message: Encoded, waiter: Waiter) {
        let Encoded { stream, item } = message;
        if to == self.credentials.address {
            return self.on_own_request(&item);
        }
        let accepted = self.directs.send_items(self.clock.now(), to, stream, item);
        self.wait_for(accepted, waiter);
    }

    fn wait_for(&mut self, accepted: Result<Ticket, Busy>, waiter: Waiter) {
        let Ok(ticket) = accepted else {
            return self.tell_waiter(waiter, &Err(SendError::Busy));
        };
        self.callers.add(ticket, waiter);
        self.perform([Action::Count(Count::Sent), Action::UpdateView]);
    }

    fn tell_waiter(&mut self, waiter: Waiter, result: &Result<Receipt, SendError>) {
        // A caller may have stopped waiting.
        match (waiter, result) {
            (Waiter::Caller(caller), _) => drop(caller.send(result.clone())),
            (Waiter::Latest(key, callers), _) => {
                for caller in callers {
                    let _ = caller.send(result.clone());
                }
                let to = key.0;
                if let Some((message, waiter)) = self.callers.next_latest(key) {
                    self.send_item(to, message, waiter);
                }
            }
            (Waiter::Request(id), Err(error)) => {
                self.requests.finish(id, Err(error.clone().into()))
            }
            (Waiter::Request(id), Ok(Receipt::Unreachable)) => {
                self.requests.finish(id, Err(AppError::Unreachable));
            }
            (Waiter::Request(_) | Waiter::Nobody, _) => {}
        }
    }

    /// Acknowledges and sends, until there is nothing left or no room.
    pub(super) fn advance_directs(&mut self) {
        loop {
            let (links, mesh) = (&self.links, &self.mesh);
            let outlet = |peer, stream| {
                let queued = links.waiting_for(peer, stream, mesh)?;
                let outlet = Outlet::new(mesh.direct_neighbor(peer), queued);
                Some(outlet.paced(links.is_paced(peer, mesh)))
            };
            (self.directs).advance(self.clock.both(), self.report.unread(), outlet);
            let Some(first) = self.directs.poll_output() else {
                return self.requested.clear();
            };
            self.on_direct_output(first);
            self.settle();
        }
    }

    pub(super) fn on_direct_output(&mut self, output: Output) {
        match output {
            Output::Mesh(input) => self.tell_mesh(input),
            Output::Send(link, frame) => {
                let (source, hold) = match &frame {
                    Addition::Direct(direct) => {
                        let me = self.credentials.address;
                        (
                            Some(frames::own_source(me, direct.stream, true)),
                            Hold::Nothing,
                        )
                    }
                    // The caller of a request waits for the answer, not for the receipt.
                    Addition::Receipt(it) if self.requested.contains(&it.stream) => {
                        (None, Hold::Answer)
                    }
                    _ => (None, Hold::Listeners),
                };
                let frame = frames::encode_addition(&frame);
                self.queue(&[link], &frame, (Class::Control, source), hold);
            }
            Output::Deliver(delivery) if delivery.stream != 0 => {
                let origin = Origin {
                    id: delivery.id,
                    from: delivery.from,
                    is_direct: true,
                    is_late: delivery.is_late,
                };
                let bytes = delivery.payload.as_bytes();
                let kinds = [ItemKind::Request, ItemKind::Response].map(|kind| kind as u8);
                if bytes.first().is_some_and(|kind| kinds.contains(kind)) {
                    self.requested.push(delivery.stream);
                }
                self.on_items(origin, bytes);
            }
            Output::Deliver(delivery) => self.report.deliver(direct::message(delivery)),
            Output::Finished(ticket, outcome) => {
                let is_delivered = matches!(direct::receipt(outcome), Receipt::Delivered { .. });
                self.room.on_receipt(self.clock.now(), ticket, is_delivered);
                if let Some(waiter) = self.callers.take(ticket) {
                    self.tell_waiter(waiter, &Ok(direct::receipt(outcome)));
                }
                self.callers.answer_flushes();
            }
            Output::Rejected => self.report.count(Count::Rejected),
            _ => {}
        }
    }
}
