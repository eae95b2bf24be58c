//! Random numbers for choices that need not be secret, such as the receivers of an offer.
//!
//! A simulation seeds this generator, so that it can be replayed. Keys, secrets and ids never come
//! from here: they use `rand::rng()`, which nothing can seed.

use std::cell::RefCell;
use std::convert::Infallible;

use rand::rngs::StdRng;
use rand::{SeedableRng, TryRng};

thread_local! {
    static GENERATOR: RefCell<StdRng> = RefCell::new(StdRng::from_rng(&mut rand::rng()));
}

/// A handle to the generator of the calling thread.
#[derive(Debug)]
pub(crate) struct Choices;

impl Choices {
    /// Lends the generator to `draw`, which saves looking it up for each number. `draw` must not
    /// use `Choices` itself.
    pub(crate) fn with<T>(draw: impl FnOnce(&mut StdRng) -> T) -> T {
        GENERATOR.with_borrow_mut(draw)
    }
}

/// Makes the choices of all trackers on the calling thread repeatable. It is for our simulations.
#[doc(hidden)]
pub fn seed_choices(seed: u64) {
    GENERATOR.set(StdRng::seed_from_u64(seed));
}

impl TryRng for Choices {
    type Error = Infallible;

    fn try_next_u32(&mut self) -> Result<u32, Infallible> {
        GENERATOR.with_borrow_mut(StdRng::try_next_u32)
    }

    fn try_next_u64(&mut self) -> Result<u64, Infallible> {
        GENERATOR.with_borrow_mut(StdRng::try_next_u64)
    }

    fn try_fill_bytes(&mut self, bytes: &mut [u8]) -> Result<(), Infallible> {
        GENERATOR.with_borrow_mut(|generator| generator.try_fill_bytes(bytes))
    }
}
