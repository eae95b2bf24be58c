//! Maps each PeerJS id to the connection that holds it, and queues messages for ids that no local
//! connection holds.
//!
//! A connection *claims* an id. It gets the id if the id is free, if the holder's connection has
//! ended, or if it presents the same PeerJS token as the holder. In a cluster, the other nodes vote
//! on the claim first. Ids and tokens are stored as hashes, of the type `Name`.
//!
//! Invariant: a holder gets messages directly only after it has taken all queued ones, so the
//! messages of one sender keep their order.

use std::collections::hash_map::Entry;
use std::collections::{HashMap, VecDeque};

use super::members::Handle;
use super::name::{Label, Name};

/// How long messages wait for their receiver, from the first one on. It is the default of PeerJS's
/// server.
pub(crate) const RECEIVER_TIMEOUT_MS: u64 = 5_000;

/// The PeerJS ids and queued messages of this node. `H` is a connection's handle, and `M` a
/// message.
#[derive(Debug)]
pub(crate) struct Directory<H, M> {
    holders: HashMap<Name, Holder<H>>,
    /// For each receiver, the deadline and the queued messages.
    waiting: HashMap<Name, (u64, Vec<M>)>,
    /// The deadlines of `waiting`, earliest first. An entry stays here even if its messages have
    /// been delivered.
    deadlines: VecDeque<(u64, Name)>,
}

/// A connection and the id that it has or asks for.
#[derive(Debug)]
pub(crate) struct Holder<H> {
    connection: H,
    id: Box<str>,
    token: Name,
    /// The namespace of ids that its PeerJS key selects, which the admin page lists as a room. It
    /// is kept only if the admin page is enabled.
    pub(crate) room: Option<Label>,
    /// How many nodes have yet to vote on the claim. At `Some(0)` the claim has succeeded, but the
    /// holder has yet to take its queued messages. It is `None` once the holder gets messages
    /// directly.
    votes_missing: Option<usize>,
}

impl<H> Holder<H> {
    /// The number of missing votes is a placeholder, which `Directory::claim` replaces.
    pub(crate) fn new(connection: H, id: &str, token: Name) -> Self {
        Self {
            connection,
            id: id.into(),
            token,
            room: None,
            votes_missing: Some(usize::MAX),
        }
    }
}

/// Whether a claimant may have an id.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Verdict<H> {
    /// The claim succeeds, because no live connection holds the id.
    Free,
    /// The claim succeeds, and this earlier connection of the same client must be closed.
    Replaces(H),
    /// The claim succeeds, and beats this local connection's undecided claim to the same id.
    Overtakes(H),
    /// The claim fails, because another client holds the id or has claimed it first.
    Taken,
}

/// What became of a message.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Posted<H> {
    /// The caller sends the message to this connection.
    To(H),
    /// The message is queued. `is_first` means that no other message waits for the same id.
    Waits { is_first: bool },
    /// The receiver is not here, and the caller has declined to queue the message.
    Dropped,
}

impl<H: Handle, M> Directory<H, M> {
    pub(crate) fn new() -> Self {
        Self {
            holders: HashMap::new(),
            waiting: HashMap::new(),
            deadlines: VecDeque::new(),
        }
    }

    /// Registers the claim of a local connection, on which `voters` other nodes will vote.
    pub(crate) fn claim(&mut self, name: Name, holder: Holder<H>, voters: usize) -> Verdict<H> {
        let verdict = self.judge(name, holder.token, false);
        if !matches!(verdict, Verdict::Taken) {
            let votes_missing = Some(voters);
            let holder = Holder {
                votes_missing,
                ..holder
            };
            self.holders.insert(name, holder);
        }
        verdict
    }

    /// Decides our vote on a claim, and removes a holder that is replaced or overtaken.
    ///
    /// `goes_first` breaks the tie between undecided claims on two nodes, and is true on exactly
    /// one of them. If it is true, the claim that is being judged beats our own undecided one.
    pub(crate) fn judge(&mut self, name: Name, token: Name, goes_first: bool) -> Verdict<H> {
        let Entry::Occupied(entry) = self.holders.entry(name) else {
            return Verdict::Free;
        };
        let holder = entry.get();
        let gives_way = goes_first && matches!(holder.votes_missing, Some(1..));
        if holder.token == token {
            Verdict::Replaces(entry.remove().connection)
        } else if gives_way {
            // The local claim must lose, because the other claimant's node may have voted for it
            // already.
            Verdict::Overtakes(entry.remove().connection)
        } else if holder.connection.has_ended() {
            Verdict::Free
        } else {
            Verdict::Taken
        }
    }

    /// Counts another node's vote on the claim with this token. One vote against it ends the claim.
    /// Returns the claiming connection if the vote decides the claim, either way.
    pub(crate) fn vote(&mut self, name: Name, token: Name, is_free: bool) -> Option<H> {
        let holder = self.holders.get_mut(&name).filter(|h| h.token == token)?;
        let missing = holder.votes_missing.as_mut()?;
        if !is_free {
            return self.holders.remove(&name).map(|holder| holder.connection);
        }
        *missing = missing.saturating_sub(1);
        (*missing == 0).then(|| holder.connection.clone())
    }

    /// Grants the claim of this connection without the votes that are missing.
    pub(crate) fn end_vote(&mut self, name: Name, connection: &H) {
        if let Some(holder) = self.holders.get_mut(&name)
            && holder.connection == *connection
            && let Some(missing) = &mut holder.votes_missing
        {
            *missing = 0;
        }
    }

    /// How many votes the claim of this connection still needs, or `None` if the claim has failed
    /// or another connection has taken the id. `Some(0)` means that the connection has the id.
    pub(crate) fn votes_missing(&self, name: Name, connection: &H) -> Option<usize> {
        let holder = self.holders.get(&name)?;
        (holder.connection == *connection).then(|| holder.votes_missing.unwrap_or(0))
    }

    /// Takes the messages that are queued for the new holder of an id. The holder calls this until
    /// the result is empty, and gets messages directly from then on.
    pub(crate) fn open(&mut self, name: Name, connection: &H) -> Vec<M> {
        let holder = self.holders.get_mut(&name);
        let Some(holder) = holder.filter(|holder| holder.connection == *connection) else {
            return Vec::new();
        };
        if !self.waiting.contains_key(&name) {
            holder.votes_missing = None;
        }
        self.take_waiting(name)
    }

    /// Frees an id, if this connection still holds or claims it.
    pub(crate) fn release(&mut self, name: Name, connection: &H) {
        if self.votes_missing(name, connection).is_some() {
            self.holders.remove(&name);
        }
        if self.holders.len() < self.holders.capacity() / 4 {
            self.holders.shrink_to(2 * self.holders.len());
        }
    }

    /// The connection that gets the messages for an id.
    pub(crate) fn holder(&self, name: Name) -> Option<H> {
        let holder = self.holders.get(&name).filter(|holder| holder.is_open());
        holder.map(|holder| holder.connection.clone())
    }

    /// Every id that is held, with its hash.
    pub(crate) fn ids(&self) -> impl Iterator<Item = (Name, &str)> {
        let holders = self.holders.iter().filter(|(_, holder)| holder.is_open());
        holders.map(|(name, holder)| (*name, &*holder.id))
    }

    /// The room of each holder that has one.
    pub(crate) fn rooms(&self) -> impl Iterator<Item = &Label> {
        let holders = self.holders.values().filter(|holder| holder.is_open());
        holders.filter_map(|holder| holder.room.as_ref())
    }

    /// Finds the receiver of a message. If it is not on this node, queues the message that `keep`
    /// returns.
    pub(crate) fn post(
        &mut self,
        to: Name,
        now_ms: u64,
        keep: impl FnOnce() -> Option<M>,
    ) -> Posted<H> {
        if let Some(connection) = self.holder(to) {
            return Posted::To(connection);
        }
        let Some(message) = keep() else {
            return Posted::Dropped;
        };
        let (_, messages) = self.waiting.entry(to).or_insert_with(|| {
            self.deadlines.push_back((now_ms + RECEIVER_TIMEOUT_MS, to));
            (now_ms + RECEIVER_TIMEOUT_MS, Vec::new())
        });
        messages.push(message);
        let is_first = messages.len() == 1;
        Posted::Waits { is_first }
    }

    pub(crate) fn take_waiting(&mut self, to: Name) -> Vec<M> {
        let (_, messages) = self.waiting.remove(&to).unwrap_or_default();
        messages
    }

    /// Removes the messages that have waited too long, in one list for each receiver. Also returns
    /// when to call this again.
    pub(crate) fn expire(&mut self, now_ms: u64) -> (Vec<Vec<M>>, u64) {
        let mut expired = Vec::new();
        while let Some(&(deadline, to)) = self.deadlines.front() {
            if deadline > now_ms {
                return (expired, deadline);
            }
            self.deadlines.pop_front();
            if self.waiting.get(&to).is_some_and(|(at, _)| *at == deadline) {
                expired.push(self.take_waiting(to));
            }
        }
        // Frees the memory after a burst.
        self.deadlines = VecDeque::new();
        self.waiting = HashMap::new();
        (expired, now_ms + RECEIVER_TIMEOUT_MS)
    }
}

impl<H: Handle> Holder<H> {
    fn is_open(&self) -> bool {
        self.votes_missing.is_none() && !self.connection.has_ended()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::core::site::Site;

    const ID: Name = Name([1; 32]);
    const MINE: Name = Name([2; 32]);
    const YOURS: Name = Name([3; 32]);

    /// Connections are digits, and 0 has ended.
    impl Handle for char {
        fn has_ended(&self) -> bool {
            *self == '0'
        }

        fn site(&self) -> Site {
            Site::Single(0)
        }
    }

    fn claimed(connection: char, token: Name, voters: usize) -> Directory<char, char> {
        let mut directory = Directory::new();
        let holder = Holder::new(connection, "id", token);
        assert_eq!(directory.claim(ID, holder, voters), Verdict::Free);
        directory
    }

    #[test]
    fn an_id_passes_on_with_its_token_or_after_its_holder() {
        let claim = |number, token| Holder::new(number, "id", token);
        let mut directory = claimed('0', YOURS, 0);
        assert_eq!(directory.claim(ID, claim('1', MINE), 0), Verdict::Free);
        assert_eq!(directory.claim(ID, claim('2', YOURS), 0), Verdict::Taken);
        assert_eq!(
            directory.claim(ID, claim('3', MINE), 0),
            Verdict::Replaces('1')
        );
        directory.release(ID, &'1');
        directory.open(ID, &'3');
        assert_eq!(directory.holder(ID), Some('3'));
        directory.release(ID, &'3');
        assert_eq!(directory.ids().count(), 0);
    }

    #[test]
    fn of_two_claims_on_two_nodes_one_wins() {
        let (mut here, mut there) = (claimed('1', MINE, 1), claimed('2', YOURS, 1));
        assert_eq!(there.judge(ID, MINE, true), Verdict::Overtakes('2'));
        assert_eq!(here.judge(ID, YOURS, false), Verdict::Taken);
        assert_eq!(here.vote(ID, YOURS, false), None, "about another claim");
        assert_eq!(here.vote(ID, MINE, true), Some('1'));
        assert_eq!(here.votes_missing(ID, &'1'), Some(0));
        assert_eq!(there.votes_missing(ID, &'2'), None);
    }

    #[test]
    fn a_claim_that_is_decided_is_not_overtaken() {
        let (mut voted, mut late) = (claimed('1', MINE, 1), claimed('1', MINE, 1));
        voted.vote(ID, MINE, true);
        late.end_vote(ID, &'1');
        assert_eq!(voted.judge(ID, YOURS, true), Verdict::Taken);
        assert_eq!(late.judge(ID, YOURS, true), Verdict::Taken);
    }

    #[test]
    fn no_message_overtakes_those_that_wait() {
        let mut directory = claimed('1', MINE, 0);
        let waits = |is_first| Posted::Waits { is_first };
        assert_eq!(directory.post(ID, 0, || Some('a')), waits(true));
        assert_eq!(directory.post(ID, 0, || Some('b')), waits(false));
        assert_eq!(directory.open(ID, &'1'), ['a', 'b']);
        assert_eq!(directory.post(ID, 0, || Some('c')), waits(true));
        assert_eq!(directory.open(ID, &'1'), ['c']);
        assert!(directory.open(ID, &'1').is_empty());
        assert_eq!(directory.post(ID, 0, || Some('d')), Posted::To('1'));
    }

    #[test]
    fn messages_expire_five_seconds_after_the_first_that_still_waits() {
        let mut directory = Directory::<char, char>::new();
        directory.post(ID, 0, || Some('a'));
        assert_eq!(directory.take_waiting(ID), ['a']);
        directory.post(ID, 1_000, || Some('b'));
        directory.post(ID, 4_000, || Some('c'));
        assert_eq!(directory.expire(5_999), (vec![], 6_000));
        assert_eq!(directory.expire(6_000), (vec![vec!['b', 'c']], 11_000));
    }
}
