//! What the messages of y-webrtc and Trystero mean, whichever of the two wrote them.

use std::borrow::Cow;

/// A decoded message.
#[derive(Debug)]
pub(super) enum Request<'a> {
    Subscribe(Vec<Cow<'a, str>>),
    Unsubscribe(Vec<Cow<'a, str>>),
    Publish(Publish<'a>),
    /// The request needs nothing but this reply.
    Reply(&'static str),
    /// A type that a later version may have, or a topic that nobody can subscribe to. It is ignored, as by the libraries' own servers.
    Unknown,
}

#[derive(Debug)]
pub(super) struct Publish<'a> {
    pub(super) topic: Cow<'a, str>,
    /// JSON, from which the dialect makes what subscribers get.
    pub(super) body: &'a str,
}
