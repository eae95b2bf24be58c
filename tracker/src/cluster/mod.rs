//! Lets several tracker processes act as one tracker, so that peers meet whichever process they
//! reach. docs/internals/cluster.md explains the design. The code uses these further terms:
//!
//! - A [`model::Relay`] is a connection to the engine.
//! - The *directory* is in the engine. It has an *entry* for each swarm and node, with the numbers
//!   of seeders and leechers.
//! - A *view* is a node's cached copy of the other nodes' entries for one swarm.
//! - The *bus* is the engine's publish and subscribe. Nodes send each other *frames* over it, such
//!   as offers and answers.
//! - The *flusher* is the task that writes this node's changed entries once a second.
//! - Counts are *in doubt* for a few seconds after entries may have been lost. Responses then say
//!   so, to keep a peer from concluding that its room is empty.
//!
//! The code that handles an announce never waits for the engine. It reads the view, and queues its
//! work in [`state`] for the tasks in `server::cluster`.

pub(crate) mod backend;
pub(crate) mod model;
pub(crate) mod placed;
pub(crate) mod signal;
pub(crate) mod state;
