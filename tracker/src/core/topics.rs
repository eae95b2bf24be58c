//! Publish-subscribe topics and their subscribers, for y-webrtc and Trystero. A topic exists while
//! it has a subscriber.
//!
//! A subscriber's first message to a topic can be kept as its *greeting*. y-webrtc announces itself
//! only once, so a node that was cut off from its cluster needs the greetings that it missed.

use std::collections::HashMap;
use std::collections::hash_map::Entry;

use indexmap::IndexMap;

use super::name::{Label, Name};

/// The longest greeting that is kept. An encrypted announce of y-webrtc takes about 200 bytes plus
/// the name of its room.
const MAX_GREETING_BYTES: usize = 512;

/// Which library's JSON messages a client uses.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Dialect {
    YWebrtc,
    Trystero,
}

/// The topics that have subscribers on this node. `H` is a connection's handle.
#[derive(Debug)]
pub(crate) struct Topics<H> {
    /// The subscribers of each topic, by connection id.
    topics: HashMap<Name, IndexMap<u64, Subscriber<H>>>,
    /// The readable names of those topics for which [`label`](Self::label) was called.
    labels: HashMap<Name, (Dialect, Label)>,
    max_topics: usize,
}

#[derive(Debug)]
struct Subscriber<H> {
    connection: H,
    /// `None` until the subscriber has published, and empty if its first message was too long.
    greeting: Option<Box<str>>,
}

/// A new topic would exceed the limit on topics.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct TooManyTopics;

impl<H: Clone> Topics<H> {
    pub(crate) fn new(max_topics: usize) -> Self {
        Self {
            topics: HashMap::new(),
            labels: HashMap::new(),
            max_topics,
        }
    }

    pub(crate) fn len(&self) -> usize {
        self.topics.len()
    }

    /// Adds a subscriber, and creates the topic if necessary. `number` is the connection's id.
    pub(crate) fn subscribe(
        &mut self,
        topic: Name,
        number: u64,
        connection: &H,
    ) -> Result<(), TooManyTopics> {
        let is_full = self.topics.len() >= self.max_topics;
        let subscribers = match self.topics.entry(topic) {
            Entry::Occupied(entry) => entry.into_mut(),
            Entry::Vacant(_) if is_full => return Err(TooManyTopics),
            // Allocate for one subscriber only, because each Trystero peer has a topic to itself.
            Entry::Vacant(entry) => entry.insert(IndexMap::with_capacity(1)),
        };
        subscribers.entry(number).or_insert_with(|| Subscriber {
            connection: connection.clone(),
            greeting: None,
        });
        Ok(())
    }

    pub(crate) fn unsubscribe(&mut self, topic: Name, number: u64) {
        let Entry::Occupied(mut entry) = self.topics.entry(topic) else {
            return;
        };
        let subscribers = entry.get_mut();
        subscribers.swap_remove(&number);
        if subscribers.is_empty() {
            entry.remove();
            self.labels.remove(&topic);
        } else if subscribers.len() < subscribers.capacity() / 4 {
            subscribers.shrink_to(2 * subscribers.len());
        }
        if self.topics.len() < self.topics.capacity() / 4 {
            self.topics.shrink_to(2 * self.topics.len());
            self.labels.shrink_to(2 * self.topics.len());
        }
    }

    /// Stores a topic's readable name for the admin page, for as long as the topic has subscribers.
    pub(crate) fn label(&mut self, topic: Name, dialect: Dialect, text: &str) {
        if self.topics.contains_key(&topic) {
            (self.labels.entry(topic)).or_insert_with(|| (dialect, Label::new(text)));
        }
    }

    /// The topics that have a label, each with the number of its subscribers.
    pub(crate) fn rooms(&self) -> impl Iterator<Item = (Dialect, &Label, usize)> {
        self.labels.iter().filter_map(|(topic, (dialect, label))| {
            Some((*dialect, label, self.topics.get(topic)?.len()))
        })
    }

    /// Returns a copy of the subscribers, so that the caller can release its lock before writing to
    /// sockets.
    pub(crate) fn subscribers(&self, topic: Name) -> Vec<H> {
        let handles = |all: &IndexMap<u64, Subscriber<H>>| {
            all.values().map(|one| one.connection.clone()).collect()
        };
        self.topics.get(&topic).map_or_else(Vec::new, handles)
    }

    /// Stores `text` as the subscriber's greeting, if it is the subscriber's first message.
    pub(crate) fn greet(&mut self, topic: Name, number: u64, text: &str) {
        let subscribers = self.topics.get_mut(&topic);
        if let Some(subscriber) = subscribers.and_then(|all| all.get_mut(&number)) {
            let text = if text.len() <= MAX_GREETING_BYTES {
                text
            } else {
                ""
            };
            subscriber.greeting.get_or_insert_with(|| text.into());
        }
    }

    pub(crate) fn greetings(&self) -> impl Iterator<Item = &str> {
        let subscribers = self.topics.values().flat_map(IndexMap::values);
        let greetings = subscribers.filter_map(|one| one.greeting.as_deref());
        greetings.filter(|text| !text.is_empty())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ONE: Name = Name([1; 32]);
    const TWO: Name = Name([2; 32]);

    #[test]
    fn a_topic_lasts_as_long_as_its_subscribers() {
        let mut topics = Topics::new(1);
        for number in [7, 8, 7] {
            topics.subscribe(ONE, number, &number).unwrap();
        }
        assert_eq!(topics.subscribers(ONE), [7, 8]);
        assert_eq!(topics.subscribe(TWO, 7, &7), Err(TooManyTopics));
        topics.unsubscribe(ONE, 7);
        topics.unsubscribe(TWO, 8);
        assert_eq!(topics.subscribers(ONE), [8]);
        topics.unsubscribe(ONE, 8);
        assert_eq!(topics.len(), 0);
        assert_eq!(topics.subscribe(TWO, 7, &7), Ok(()));
    }

    #[test]
    fn only_a_subscribers_first_message_is_its_greeting() {
        let mut topics = Topics::new(1);
        topics.subscribe(ONE, 7, &7).unwrap();
        topics.subscribe(ONE, 8, &8).unwrap();
        let long = "x".repeat(MAX_GREETING_BYTES + 1);
        for (number, text) in [(7, "first"), (7, "b"), (8, &long), (8, "c"), (9, "d")] {
            topics.greet(ONE, number, text);
        }
        assert_eq!(topics.greetings().collect::<Vec<_>>(), ["first"]);
        topics.unsubscribe(ONE, 7);
        assert_eq!(topics.greetings().count(), 0);
    }
}
