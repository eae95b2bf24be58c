//! The standard streams, whether they are a terminal, pipes or files. `stdio` reads and writes
//! them, and `wrap` fits text into the terminal.

pub(crate) mod stdio;
pub(crate) mod wrap;
