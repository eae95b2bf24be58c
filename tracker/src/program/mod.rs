//! The parts of the binary. They belong to `main.rs`, and the library does not contain them.

mod banner;
pub(crate) mod check;
pub(crate) mod process;
pub(crate) mod reload;
pub(crate) mod serve;
