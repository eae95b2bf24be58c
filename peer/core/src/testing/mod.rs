//! Helpers that the tests and fuzzers of this crate's state machines share: links that are up,
//! messages, and arbitrary inputs.

pub mod chaos;
pub mod frames;
#[cfg(test)]
mod messages;
pub mod states;

use std::io::Write;
use std::sync::atomic::{AtomicU64, Ordering};

use easypeers_proto::PeerId;
use easypeers_proto::crypto::Identity;
use easypeers_proto::wire::frame::Neighbor;
use rand::RngExt;

#[cfg(test)]
pub(crate) use self::messages::{message, signed};
use crate::message::LinkId;
use crate::neighbors::{self, Neighbors};
use crate::random::Random;
use crate::time::{Mono, Now, ms};

pub(crate) const ME: PeerId = PeerId::new([9; 20]);
pub(crate) const STARTED_MS: u64 = 1_700_000_000_000;

/// Counts an input to a state machine. Under a fuzzer, the count is printed after each million
/// inputs, for `tests/fuzz.sh` to read.
pub(crate) fn count_step() {
    static STEPS: AtomicU64 = AtomicU64::new(0);
    let steps = STEPS.fetch_add(1, Ordering::Relaxed) + 1;
    if cfg!(fuzzing) && steps.is_multiple_of(1_000_000) {
        let _ = writeln!(std::io::stderr(), "steps: {steps}");
    }
}

/// The time by both clocks, this long after the start.
pub(crate) fn clocks(mono: Mono) -> Now {
    let wall_ms = STARTED_MS + ms(mono);
    Now { mono, wall_ms }
}

/// A table of neighbours without any links.
pub(crate) fn neighbors(max_peers: usize) -> Neighbors {
    Neighbors::new(ME, STARTED_MS, max_peers)
}

/// Adds a link that is up. Its peer has a random identity, and reports that it has `links` of at
/// most 6 links.
pub(crate) fn link_up(
    neighbors: &mut Neighbors,
    rng: &mut Random,
    number: u64,
    links: u32,
) -> LinkId {
    let link = LinkId(number);
    let identity = Identity::from_seed(&rng.random());
    let admitted = neighbors::Input::Admitted {
        link,
        peer: identity.address(),
        keys: Some(*identity.public()),
        offered: true,
        token: 0,
    };
    neighbors.handle(clocks(Mono::ZERO), rng, admitted);
    let said = Neighbor {
        epoch: 1,
        links,
        max_links: 6,
    };
    neighbors.handle(
        clocks(Mono::ZERO),
        rng,
        neighbors::Input::Neighbor(link, said),
    );
    neighbors.raise(Mono::ZERO, link);
    neighbors.take_outputs();
    link
}
