//! The methods for listing a room's members, finding or giving up its host, and blocking members.
//! Others wait until this peer has joined, set its profile, or list its STUN and TURN servers.
//!
//! A *member* is any peer in the room, whether or not this peer has a link to it. The *host* is the
//! member that has been in the room longest.

use easypeers_core::peer::Documents;
use easypeers_proto::PeerId;

use super::Easypeers;
use crate::driver::{AppCommand, Command};
use crate::event_queue::Wanted;
use crate::model::{About, AppError, Event, IceServer, Member, SendError};

impl Easypeers {
    /// The other members of the room, sorted by address. [`Event::Join`], [`Event::Update`] and
    /// [`Event::Leave`] report changes.
    #[must_use]
    pub fn members(&self) -> Vec<Member> {
        self.shared.lock().members.values().cloned().collect()
    }

    /// Whether [`members`](Self::members) is incomplete, because it lists at most 2,000 other
    /// members and the room has more.
    #[must_use]
    pub fn members_are_partial(&self) -> bool {
        self.shared.lock().is_partial
    }

    /// Changes the name and the profile that other members see of this peer. With an empty name,
    /// they see a nickname that is derived from its address.
    ///
    /// # Errors
    /// [`AppError::TooLong`] above 256 bytes of name or 1 KiB of profile, and if the peer is
    /// closed.
    pub fn set_profile(&self, name: &str, profile: &serde_json::Value) -> Result<(), AppError> {
        self.shared.lock().about = About::new(name, profile)?;
        Ok(self.tell(Command::App(AppCommand::NewProfile))?)
    }

    /// Waits until this peer has a link, which is a connection to another peer.
    ///
    /// # Errors
    /// [`SendError::Closed`].
    pub async fn ready(&self) -> Result<(), SendError> {
        let mut events = self.events.subscribe_to(Wanted::Changes);
        while self.wire_count() == 0 {
            if let Event::Connect(_) = events.recv().await.ok_or(SendError::Closed)? {
                break;
            }
        }
        Ok(())
    }

    /// Waits until [`members`](Self::members) lists the members that were in the room before this
    /// peer, or a tracker says that the room is empty.
    ///
    /// From then on there is a [`host`](Self::host), unless no member can be the host.
    ///
    /// # Errors
    /// [`SendError::Closed`].
    pub async fn joined(&self) -> Result<(), SendError> {
        // A peer that cannot be the host may be in a room that has none, so it cannot wait for a
        // host to be known.
        if !self.can_write() || self.shared.lock().is_spectator {
            let is_in = |documents: &Documents| {
                documents
                    .standing(self.states().wall_ms())
                    .is_in
                    .then_some(())
            };
            return self.states().until(is_in).await.ok_or(SendError::Closed);
        }
        let mut events = self.events.subscribe_to(Wanted::Changes);
        while self.host().is_none() {
            events.recv().await.ok_or(SendError::Closed)?;
        }
        Ok(())
    }

    /// This peer as the other members see it.
    #[must_use]
    pub fn me(&self) -> Member {
        let about = self.shared.lock().about.clone();
        let user = self.states().lock().user.clone();
        Member::new(
            self.address(),
            &about.name,
            &about.profile,
            self.can_write(),
            user,
        )
    }

    /// The member that has been in the room longest, which may be this peer.
    ///
    /// Returns `None` before [`joined`](Self::joined), and while this peer resynchronises and
    /// cannot tell who the host is. Viewers and members that [cannot
    /// host](crate::Options::can_host) do not count, but blocked members do. [`Event::Host`]
    /// reports changes. This is not a consensus protocol: if the room splits in two, each half has
    /// its own host.
    #[must_use]
    pub fn host(&self) -> Option<PeerId> {
        self.shared.host(self.address())
    }

    /// The room's time in milliseconds since 1970, on which all members agree even if their
    /// devices' clocks are wrong. Use it for deadlines and countdowns.
    ///
    /// Until this peer has [joined](Self::joined), it is the time of this device. From then on it
    /// does not go back, unless this peer was cut off and meets a room whose time is over two
    /// seconds behind.
    ///
    /// ```no_run
    /// # fn run(peer: easypeers::Easypeers) -> Result<(), easypeers::AppError> {
    /// peer.state("quiz")?.set("deadline", &(peer.now() + 30_000))?;
    /// # Ok(())
    /// # }
    /// ```
    #[must_use]
    pub fn now(&self) -> u64 {
        self.states().room_ms()
    }

    /// Makes the next member the host, after this peer's messages and writes have gone out. This
    /// peer becomes the last in the order of succession.
    ///
    /// Requests to the host wait for the successor meanwhile. Handlers that are running get two
    /// seconds to finish, and the successor has their writes to shared states before it takes over.
    /// While the next member is asleep, this peer goes on as the host.
    ///
    /// # Errors
    /// [`AppError::NotHost`], [`AppError::Alone`], and if the peer is closed.
    pub async fn resign(&self) -> Result<(), AppError> {
        if self.is_host() && self.wire_count() > 0 {
            // Resign even if the flush fails. The next host must then do without those messages.
            let _ = self.flush_with(true).await;
        }
        (self.ask(|reply| Command::App(AppCommand::Resign(reply)))).await?
    }

    /// Whether this peer is the [`host`](Self::host). [`Event::Role`] reports changes.
    #[must_use]
    pub fn is_host(&self) -> bool {
        self.host() == Some(self.address())
    }

    /// Tells the peer that its browser tab runs again after it was frozen, or is visible again.
    #[cfg(any(test, feature = "javascript"))]
    pub(crate) fn resume(&self) {
        // A peer that is closed has nothing to resynchronise.
        let _ = self.tell(Command::App(AppCommand::Resume));
    }

    /// Blocks a member. This peer closes its link to that member and makes no new one, delivers
    /// none of its messages, and removes it from the member list.
    ///
    /// The blocked member's messages to other members are still forwarded, and it can still be the
    /// [`host`](Self::host). It can come back under another address, so use a password or
    /// [`Options::allow`](crate::Options::allow) to keep strangers out.
    pub fn block(&self, address: PeerId) {
        self.shared.lock().blocked.insert(address, ());
        // A peer that is closed has nothing to check.
        let _ = self.tell(Command::App(AppCommand::CheckMembers));
    }

    /// Undoes [`block`](Self::block).
    pub fn unblock(&self, address: PeerId) {
        let was_blocked = self.shared.lock().blocked.remove(&address).is_some();
        let _ = self.tell(Command::App(match was_blocked {
            true => AppCommand::Unblocked(address),
            false => AppCommand::CheckMembers,
        }));
    }

    /// The STUN and TURN servers that this peer uses now, with their credentials. You can use them
    /// for WebRTC connections of your own.
    ///
    /// # Errors
    /// [`SendError::Closed`].
    pub async fn ice_servers(&self) -> Result<Vec<IceServer>, SendError> {
        self.ask(|reply| Command::App(AppCommand::IceServers(reply)))
            .await
    }
}
