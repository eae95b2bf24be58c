//! Decides when to ping a tracker, and when its connection counts as dead.
//!
//! The timeouts are long while the peer has enough links. They are short when it has lost its
//! links, or when the driver suspects a change of network. An *announce* is
//! a request that the tracker must answer, so it also tests the connection.
//!
//! `Deficit` says how many links the peer lacks. It is *urgent* if the peer has lost most of them.

use std::time::Duration;

use easypeers_core::schedule::Deficit;
use easypeers_core::time::Mono;

use crate::tracker::Command;

/// A connection is dead when nothing has arrived for this long. Three pings are sent in that time.
const IDLE_TIMEOUT: Duration = Duration::from_secs(150);

const PING_INTERVAL: Duration = Duration::from_secs(50);

/// A peer that has lost its links may have changed networks. If its announce gets no reply in this
/// time, it pings the tracker. After twice this time, the connection is dead.
pub(super) const URGENT_REPLY_TIMEOUT: Duration = Duration::from_secs(5);

/// The reply timeout while the driver suspects the connection. The time that the connection took to
/// open is added, which allows for a slow network.
const SUSPECT_REPLY_TIMEOUT: Duration = Duration::from_millis(2500);

/// The latest signs of life of one connection to a tracker.
#[derive(Debug, Clone, Copy)]
pub(super) struct Liveness {
    heard: Mono,
    pub(super) pinged: Mono,
    /// When we sent the first announce since anything last arrived from the tracker.
    announced: Option<Mono>,
    /// Whether the driver has asked for a check or a fresh count, and nothing has arrived since.
    is_suspect: bool,
    connect_time: Duration,
}

impl Liveness {
    pub(super) const fn new(now: Mono, connect_time: Duration) -> Self {
        Self {
            heard: now,
            pinged: now,
            announced: None,
            is_suspect: false,
            connect_time,
        }
    }

    pub(super) fn hear(&mut self, now: Mono) {
        self.heard = now;
        self.announced = None;
        self.is_suspect = false;
    }

    /// Records a command that is being carried out. Only an announce starts the wait for a reply,
    /// because trackers reply to no other command.
    pub(super) fn note_sent(&mut self, now: Mono, command: &Command) {
        if matches!(command, Command::Announce(_)) {
            self.announced.get_or_insert(now);
        }
        self.is_suspect |= matches!(command, Command::Check | Command::Refresh(_));
    }

    /// If the peer urgently needs a reply to an announce: when that announce was sent, and the
    /// timeout for the reply.
    fn awaited(&self, deficit: Deficit) -> Option<(Mono, Duration)> {
        let timeout = match self.is_suspect {
            true => URGENT_REPLY_TIMEOUT.min(SUSPECT_REPLY_TIMEOUT + self.connect_time),
            false => deficit.is_urgent().then_some(URGENT_REPLY_TIMEOUT)?,
        };
        Some((self.announced?, timeout))
    }

    /// When the next ping is due.
    pub(super) fn ping_at(&self, deficit: Deficit) -> Mono {
        let regular = self.pinged + PING_INTERVAL;
        match self.awaited(deficit) {
            Some((at, timeout)) if self.pinged < at => regular.min(at + timeout),
            _ => regular,
        }
    }

    /// When the connection counts as dead, unless something arrives before then.
    pub(super) fn ends_at(&self, deficit: Deficit) -> Mono {
        let silent = self.heard + IDLE_TIMEOUT;
        (self.awaited(deficit)).map_or(silent, |(at, timeout)| silent.min(at + 2 * timeout))
    }
}

#[cfg(test)]
mod tests {
    use easypeers_proto::{OfferId, PeerId};

    use super::*;

    const fn s(seconds: u64) -> Mono {
        Duration::from_secs(seconds)
    }

    #[test]
    fn a_peer_without_links_soon_gives_up_a_tracker_that_does_not_answer() {
        let mut signs = Liveness::new(s(0), s(0));
        assert_eq!(signs.ping_at(Deficit::Isolated), s(50));
        let answer = Command::Answer {
            to: PeerId::new([1; 20]),
            offer_id: OfferId::new([2; 20]),
            sdp: String::new(),
        };
        signs.note_sent(s(1), &answer);
        assert_eq!(signs.ends_at(Deficit::Isolated), s(150), "it gets no reply");
        signs.note_sent(s(10), &Command::Announce(Vec::new()));
        for patient in [Deficit::None, Deficit::Some] {
            assert_eq!(
                (signs.ping_at(patient), signs.ends_at(patient)),
                (s(50), s(150))
            );
        }
        let urgent = Deficit::Isolated;
        assert_eq!(
            (signs.ping_at(urgent), signs.ends_at(urgent)),
            (s(15), s(20))
        );
        signs.pinged = s(15);
        assert_eq!(
            (signs.ping_at(urgent), signs.ends_at(urgent)),
            (s(65), s(20))
        );
        signs.hear(s(16));
        assert_eq!(signs.ends_at(urgent), s(166));
    }
}
