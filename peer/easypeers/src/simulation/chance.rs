//! Seeded random numbers for the peers that a test starts without a [`Process`](super::Process).

use std::cell::RefCell;

use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};

thread_local! {
    static GENERATOR: RefCell<Option<StdRng>> = const { RefCell::new(None) };
}

/// The seed of this test run, which the variable `TEST_SEED` chooses.
pub(crate) fn test_seed() -> u64 {
    std::env::var("TEST_SEED").map_or(1, |seed| seed.parse().unwrap())
}

/// Starts this thread's random numbers again, for a new simulation.
pub(super) fn restart() {
    GENERATOR.set(Some(StdRng::seed_from_u64(test_seed())));
}

/// The next random bytes of this thread's simulation, if there is one.
pub(crate) fn random<const N: usize>() -> Option<[u8; N]> {
    super::wall_ms()?;
    let mut bytes = [0; N];
    GENERATOR
        .with_borrow_mut(|random| random.as_mut().map(|random| random.fill_bytes(&mut bytes)))?;
    Some(bytes)
}
