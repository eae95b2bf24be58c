//! Verifies the passes of other members in a room that requires authentication.
//!
//! A *pass* is a statement, signed by the application's backend, that a peer belongs to a user. A
//! *removal* is the backend's signed statement that *voids* a user's earlier passes. This module
//! holds the backend's public keys, an estimate of its time, the removals, and the pass that each
//! neighbour has shown.
//!
//! Expiry is judged by the backend's time, which this peer learns from its own pass, so a wrong
//! local clock locks nobody out.
//!
//! Members learn the backend's keys at different times, so a signature by an unknown key does not
//! prove a forgery. A pass or a removal with such a signature is ignored, and is not treated as a
//! protocol violation. Such a removal does count against the *link* (the connection to a neighbour)
//! that brought it: after `MAX_VOID_REMOVALS` (512), all further removals on that link are ignored.

use std::sync::Arc;
use std::time::Duration;

use easypeers_proto::crypto::pass::{Issuers, Login, MAX_LIFETIME_MS, Pass, Removal};
use easypeers_proto::{InfoHash, PeerId};

use crate::map::Map;
use crate::message::LinkId;
use crate::time::{Mono, Now, ms};

/// The most removals that are kept, which is twice what a tracker accepts for a room. Further
/// removals are refused, and none is evicted.
const MAX_REMOVALS: usize = 16_000;

/// Up to this many removals are forwarded to every neighbour.
///
/// A further removal is forwarded only when it voids a pass that this peer meets. Otherwise a
/// backend that deletes thousands of accounts would make every new link in every room cost a
/// megabyte.
const MAX_EAGERLY_SHARED_REMOVALS: usize = 128;

/// How long a removal is kept. The extra minute allows for a backend whose servers have different
/// clocks.
const REMOVAL_LIFETIME_MS: u64 = MAX_LIFETIME_MS + 60_000;

/// How far a pass's time of issue may be ahead of the backend's time. A removal voids only passes
/// issued up to its own time, so a pass that is dated into the future would escape it.
///
/// A tracker allows one minute, and the second minute allows for the error in this peer's estimate
/// of the backend's time.
const MAX_AHEAD_MS: u64 = 120_000;

/// After a link has brought this many removals with the verdict `Void`, its further removals are
/// ignored. The limit bounds the signature checks that one neighbour can waste.
const MAX_VOID_REMOVALS: usize = 4 * MAX_EAGERLY_SHARED_REMOVALS;

/// If the wall clock and the monotonic clock drift apart by more than this, the device has slept or
/// its clock has been set.
const MAX_CLOCK_DRIFT_MS: u64 = 60_000;

/// The result of checking a pass or a removal.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Verdict {
    /// The pass or the removal is accepted. A removal that adds nothing also gets this verdict,
    /// without a signature check: it is no newer than the one we have, or so old that every pass it
    /// voids has expired.
    Valid,
    /// The pass or the removal is not accepted, but an honest neighbour may have sent it.
    ///
    /// A pass has expired, was voided by a removal, is dated too far ahead, or cannot be verified
    /// with the keys we know. A removal cannot be verified, or exceeds `MAX_REMOVALS` or its link's
    /// `MAX_VOID_REMOVALS`.
    Void,
    /// The pass or the removal is malformed, or is for another address or room. An honest neighbour
    /// would not have sent it.
    Forged,
}

/// The latest removal of one user.
#[derive(Debug)]
struct Kept {
    removal: Removal,
    jwt: String,
    /// The removal is forwarded to all neighbours. See `MAX_EAGERLY_SHARED_REMOVALS`.
    is_shared: bool,
}

/// The other end of an admitted link.
#[derive(Debug)]
pub(crate) struct Link {
    pub(crate) peer: PeerId,
    /// The pass that the neighbour has shown.
    pub(crate) pass: Option<Arc<Pass>>,
    /// How many of the neighbour's removals we could not accept. See `MAX_VOID_REMOVALS`.
    pub(crate) void_removals: usize,
}

#[derive(Debug)]
pub(crate) struct Passes {
    room: InfoHash,
    /// The backend's public keys.
    issuers: Issuers,
    /// When our last pass arrived, and when the backend had issued it.
    anchor: (Now, u64),
    /// The backend's time at the last input.
    now_ms: u64,
    /// No pass that was found valid expires before this. It is set to 0 to have all passes checked
    /// again.
    pub(crate) next_expiry_ms: u64,
    /// Sorted by user.
    removals: Vec<Kept>,
    /// The removals that still have to be forwarded to the neighbours.
    pub(crate) news: Vec<String>,
    pub(crate) links: Map<LinkId, Link>,
    /// The backend has just dropped a key, so the signatures of the known passes have to be checked
    /// again.
    pub(crate) has_dropped_key: bool,
}

impl Passes {
    pub(crate) fn new(now: Now, room: InfoHash) -> Self {
        Self {
            room,
            issuers: Issuers::default(),
            anchor: (now, 0),
            now_ms: 0,
            next_expiry_ms: u64::MAX,
            removals: Vec::new(),
            news: Vec::new(),
            links: Map::default(),
            has_dropped_key: false,
        }
    }

    /// Takes the backend's time and public keys from our own pass, which has just been issued.
    pub(crate) fn on_issued(&mut self, now: Now, own: &Pass, issuers: Issuers) {
        let issued_ms = own.issued_ms;
        self.has_dropped_key = issuers.lacks_any_of(&self.issuers);
        if self.has_dropped_key {
            self.next_expiry_ms = 0;
        }
        self.anchor = (now, issued_ms);
        self.now_ms = issued_ms;
        self.issuers = issuers;
        self.removals.retain(|kept| {
            kept.removal.issued_ms.saturating_add(REMOVAL_LIFETIME_MS) > issued_ms
                && (!self.has_dropped_key || self.issuers.verify(&kept.jwt))
        });
    }

    /// Whether a known removal already voids our own new pass.
    ///
    /// `login` holds what the backend has just issued to this peer, including that pass and the
    /// backend's current public keys. A removal counts only if one of those keys has signed it.
    pub(crate) fn voids(&self, login: &mut Login) -> bool {
        let found = self.find(login.pass.user.id()).ok();
        found
            .and_then(|at| self.removals.get(at))
            .is_some_and(|kept| {
                login.pass.issued_ms <= kept.removal.issued_ms && login.issuers.verify(&kept.jwt)
            })
    }

    /// Advances the estimate of the backend's time, by whichever local clock has advanced more. The
    /// monotonic clock stops during a sleep, and the wall clock can be set back.
    pub(crate) fn set_time(&mut self, now: Now) {
        let (then, issued_ms) = self.anchor;
        let by_wall = now.wall_ms.saturating_sub(then.wall_ms);
        self.now_ms = issued_ms.saturating_add(by_wall.max(ms(now.mono.saturating_sub(then.mono))));
    }

    /// Whether the wall clock has jumped since our last pass. Only the next pass can tell a sleep
    /// from a clock that has been set.
    pub(crate) fn has_clock_jumped(&self, now: Now) -> bool {
        let (then, _) = self.anchor;
        let elapsed_ms = ms(now.mono.saturating_sub(then.mono));
        now.wall_ms
            .abs_diff(then.wall_ms.saturating_add(elapsed_ms))
            > MAX_CLOCK_DRIFT_MS
    }

    pub(crate) const fn now_ms(&self) -> u64 {
        self.now_ms
    }

    /// When the backend's clock will show this time.
    pub(crate) const fn mono_of(&self, now: Mono, time_ms: u64) -> Mono {
        now.saturating_add(Duration::from_millis(time_ms.saturating_sub(self.now_ms)))
    }

    fn find(&self, user_id: &str) -> Result<usize, usize> {
        self.removals
            .binary_search_by(|kept| kept.removal.user_id.as_str().cmp(user_id))
    }

    /// Whether a removal voids this pass. If so, the neighbours get that removal.
    fn is_removed(&mut self, pass: &Pass) -> bool {
        let found = self.find(pass.user.id()).ok();
        let kept = found.and_then(|at| self.removals.get_mut(at));
        if let Some(kept) = kept.filter(|kept| pass.issued_ms <= kept.removal.issued_ms) {
            if !std::mem::replace(&mut kept.is_shared, true) {
                self.news.push(kept.jwt.clone());
            }
            return true;
        }
        false
    }

    /// Whether a pass whose signature was verified is still valid.
    pub(crate) fn is_in_force(&mut self, pass: &Pass) -> bool {
        if self.is_removed(pass)
            || pass.expires_ms <= self.now_ms
            || (self.has_dropped_key && !self.issuers.verify(&pass.jwt))
        {
            return false;
        }
        self.next_expiry_ms = self.next_expiry_ms.min(pass.expires_ms);
        true
    }

    /// Judges the pass that the owner of this address shows. `known` is a pass that was verified
    /// before.
    pub(crate) fn judge(
        &mut self,
        pass: &Pass,
        address: PeerId,
        known: Option<&Arc<Pass>>,
    ) -> Verdict {
        let is_same = |other: Option<&Arc<Pass>>| other.is_some_and(|other| other.jwt == pass.jwt);
        if pass.address != address || pass.room != self.room {
            return Verdict::Forged;
        }
        // The signature need not be verified again if we already know this very pass.
        let is_genuine = is_same(known)
            || self.links.values().any(|link| is_same(link.pass.as_ref()))
            || (pass.issued_ms <= self.now_ms.saturating_add(MAX_AHEAD_MS)
                && self.issuers.verify(&pass.jwt));
        match is_genuine && self.is_in_force(pass) {
            true => Verdict::Valid,
            false => Verdict::Void,
        }
    }

    /// Handles a removal from the neighbour on the link `from`, or from a tracker if that is
    /// `None`.
    pub(crate) fn take_removal(&mut self, jwt: &str, from: Option<LinkId>) -> Verdict {
        let link = from.and_then(|link| self.links.get(&link));
        if link.is_some_and(|link| link.void_removals >= MAX_VOID_REMOVALS) {
            return Verdict::Void;
        }
        let verdict = self.add_removal(jwt);
        if let (Verdict::Void, Some(link)) =
            (verdict, from.and_then(|link| self.links.get_mut(&link)))
        {
            link.void_removals = link.void_removals.saturating_add(1);
        }
        verdict
    }

    /// Verifies and stores a removal. A new removal makes all passes due for another check.
    /// [`Verdict::Void`] is also returned if there is no room for it.
    fn add_removal(&mut self, jwt: &str) -> Verdict {
        let removal =
            Removal::parse(jwt).filter(|removal| removal.room.is_none_or(|room| room == self.room));
        let Some(removal) = removal else {
            return Verdict::Forged;
        };
        let found = self.find(&removal.user_id);
        let known = found.ok().and_then(|at| self.removals.get(at));
        if known.is_some_and(|known| known.removal.issued_ms >= removal.issued_ms)
            || removal.issued_ms.saturating_add(MAX_LIFETIME_MS) <= self.now_ms
        {
            return Verdict::Valid;
        }
        if (known.is_none() && self.removals.len() >= MAX_REMOVALS) || !self.issuers.verify(jwt) {
            return Verdict::Void;
        }
        let is_shared = self.removals.len() < MAX_EAGERLY_SHARED_REMOVALS
            || known.is_some_and(|known| known.is_shared);
        if is_shared {
            self.news.push(jwt.to_owned());
        }
        let (Ok(at) | Err(at)) = found;
        if found.is_ok() {
            self.removals.remove(at);
        }
        let jwt = jwt.to_owned();
        self.removals.insert(
            at,
            Kept {
                removal,
                jwt,
                is_shared,
            },
        );
        self.next_expiry_ms = 0;
        Verdict::Valid
    }

    /// The removals that a new neighbour gets.
    pub(crate) fn shared(&self) -> Vec<String> {
        let shared = self.removals.iter().filter(|kept| kept.is_shared);
        shared.map(|kept| kept.jwt.clone()).collect()
    }
}
