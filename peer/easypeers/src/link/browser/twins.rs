//! Links between two peers of one page, which need no relay.
//!
//! An offer is made before anybody knows who will answer it, so it holds an allocation at each TURN URL until its connection
//! closes. A peer of the same page therefore answers a *twin* of the offer, which has no TURN server. When that answer arrives,
//! the offer takes its twin's connection and closes its own.

use std::cell::RefCell;
use std::rc::{Rc, Weak};

use super::Pending;

/// Twins of one offer that wait at once. Trackers hand an offer to another peer with each announce.
const MAX_TWINS_PER_OFFER: usize = 4;

thread_local! {
    /// The offers of this page that can do without a relay.
    static OFFERS: RefCell<Vec<Weak<Twins>>> = const { RefCell::new(Vec::new()) };
}

/// The twins of one offer. Dropping it closes them.
#[derive(Debug)]
pub(super) struct Twins {
    /// The offer's fingerprint.
    offer: [u8; 32],
    /// Each with the fingerprint of the answer that it got.
    answered: RefCell<Vec<([u8; 32], Pending)>>,
}

impl Twins {
    /// Lets peers of this page find the offer with this fingerprint.
    pub(super) fn list(offer: [u8; 32]) -> Rc<Self> {
        let answered = RefCell::default();
        let twins = Rc::new(Self { offer, answered });
        OFFERS.with_borrow_mut(|offers| {
            offers.retain(|other| other.strong_count() > 0);
            offers.push(Rc::downgrade(&twins));
        });
        twins
    }

    /// The twins of the offer with this fingerprint, if this page made the offer and it has room for another
    /// twin.
    pub(super) fn of(offer: [u8; 32]) -> Option<Rc<Self>> {
        let fits =
            |it: &Rc<Self>| it.offer == offer && it.answered.borrow().len() < MAX_TWINS_PER_OFFER;
        OFFERS.with_borrow(|offers| offers.iter().filter_map(Weak::upgrade).find(fits))
    }

    pub(super) fn add(&self, answer: [u8; 32], twin: Pending) {
        self.answered.borrow_mut().push((answer, twin));
    }

    /// The twin that got the answer with this fingerprint.
    pub(super) fn take(&self, answer: [u8; 32]) -> Option<Pending> {
        let mut all = self.answered.take().into_iter();
        all.find(|(other, _)| *other == answer).map(|(_, it)| it)
    }
}
