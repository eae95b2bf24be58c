//! The result of reading a line, from the line editor or from a pipe.

/// What was read from standard input. Nothing follows `End`, `Interrupt` and `Failed`.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Typed {
    Line(String),
    /// A line that cannot be sent, and the reason.
    Unsendable(&'static str),
    /// Ctrl-D, or the end of a pipe.
    End,
    /// Ctrl-C in the editor.
    Interrupt,
    /// Standard input cannot be read, and the reason.
    Failed(String),
}
