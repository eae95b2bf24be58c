//! The chat's directory of the peers that it has seen, with their chosen names. The chat loop
//! writes it, and the output, `/msg` and Tab completion read it.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use easypeers::{Member, Nickname, PeerId};

use super::labels::Labels;
use super::receiver::{self, Scope, Unclear};
use crate::terminal::text::quote;

/// The most addresses that are remembered. The one that was seen longest ago is dropped first.
const MAX_SEEN: usize = 2048;

/// A handle to the directory. Clones share the data, because the line editor reads it on its own
/// thread.
#[derive(Debug, Clone, Default)]
pub(crate) struct Members(Arc<Mutex<Known>>);

#[derive(Debug, Default)]
struct Known {
    /// The addresses that were seen, the latest first.
    seen: VecDeque<PeerId>,
    /// The member that left last. Its connection closes a moment later, and the note about that
    /// should still use its name.
    last_left: Option<(PeerId, String)>,
    labels: Labels,
}

impl Known {
    fn chosen_name(&self, peer: &PeerId) -> Option<&str> {
        let left = self.last_left.as_ref().filter(|(left, _)| left == peer);
        self.labels
            .name(peer)
            .or_else(|| left.map(|(_, name)| &**name))
    }
}

impl Members {
    /// Remembers that this address was just seen, so that `/msg` can resolve its first digits.
    pub(crate) fn note(&self, peer: PeerId) {
        let seen = &mut self.lock().seen;
        if let Some(at) = seen.iter().position(|seen| *seen == peer) {
            seen.remove(at);
        }
        seen.truncate(MAX_SEEN - 1);
        seen.push_front(peer);
    }

    /// A member has joined or changed its name.
    pub(crate) fn note_name(&self, peer: PeerId, name: &str) {
        if self.lock().labels.name(&peer) != Some(name) {
            self.note(peer);
            self.lock().labels.insert(peer, name);
        }
    }

    /// Records this peer's own name, so that a member with the same name stands out.
    pub(crate) fn note_own_name(&self, me: &Member) {
        self.lock().labels.set_own(me.address, &me.name);
    }

    /// A member has left. Its address stays known.
    pub(crate) fn forget_name(&self, peer: &PeerId) {
        let mut known = self.lock();
        known.last_left = known.labels.remove(peer).map(|name| (*peer, name));
    }

    /// A peer's label under its present name.
    pub(crate) fn label(&self, peer: &PeerId) -> String {
        let name = self.lock().chosen_name(peer).map(str::to_owned);
        let name = name.unwrap_or_else(|| Nickname::of(peer).to_string());
        self.label_as(peer, &name)
    }

    /// The label of a peer under a name that it has or once had.
    pub(crate) fn label_as(&self, peer: &PeerId, name: &str) -> String {
        self.lock().labels.label(*peer, name)
    }

    /// A peer's name for lines that also show its address. A name that the peer chose itself is
    /// quoted and escaped, so it cannot pose as another part of the line.
    pub(crate) fn name(&self, peer: &PeerId) -> String {
        shown_name(peer, self.lock().chosen_name(peer))
    }

    /// All remembered addresses, the latest first.
    pub(crate) fn all(&self) -> Vec<PeerId> {
        self.lock().seen.iter().copied().collect()
    }

    /// The name of a member that is here.
    pub(crate) fn present_name(&self, peer: &PeerId) -> Option<String> {
        self.lock().labels.name(peer).map(str::to_owned)
    }

    /// Splits what follows `/msg` into the receiver and the text, or says why the receiver is not
    /// clear.
    pub(crate) fn receiver<'a>(
        &self,
        typed: &'a str,
        scope: Scope,
    ) -> Result<(PeerId, &'a str), Unclear> {
        let known = &mut *self.lock();
        receiver::find(typed, &known.labels, known.seen.make_contiguous(), scope)
    }

    fn lock(&self) -> MutexGuard<'_, Known> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The nickname of a peer, or the name that it chose in quotes.
pub(crate) fn shown_name(peer: &PeerId, chosen: Option<&str>) -> String {
    let nickname = Nickname::of(peer).to_string();
    match chosen {
        Some(name) if name != nickname => quote(name),
        _ => nickname,
    }
}
