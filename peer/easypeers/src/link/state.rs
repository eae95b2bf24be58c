//! What both WebRTC stacks say about a connection.

/// The state of a connection. Only ever replaced as a whole.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) enum State {
    /// Not connected yet.
    #[default]
    New,
    /// ICE and DTLS are up.
    Connected,
    /// The other side stopped answering; it may come back.
    Suspect,
    /// ICE gave up, or DTLS failed.
    Failed,
    /// The other side did what it must not.
    Violated,
    /// Closed by either side.
    Closed,
}

impl State {
    pub(super) fn is_over(self) -> bool {
        matches!(self, Self::Failed | Self::Violated | Self::Closed)
    }
}

/// How far the search for our own candidates is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Default)]
pub(super) enum Gathering {
    #[default]
    Nothing,
    SomeCandidate,
    /// A STUN server has answered.
    #[cfg(target_family = "wasm")]
    Reflexive,
    /// One of them is a relay.
    Relay,
    Complete,
}
