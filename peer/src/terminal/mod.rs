//! The standard streams, whether they are a terminal, pipes or files. `stdio` reads and writes
//! them, `text` quotes what users have written, and `wrap` fits lines into the terminal.

pub(crate) mod stdio;
pub(crate) mod text;
pub(crate) mod wrap;
