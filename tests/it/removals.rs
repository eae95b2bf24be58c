//! The tracker's side of accounts: user tokens, removing a user, and listing a room's users.

pub(crate) mod backend;
mod cluster;
mod formats;
mod members;
mod one_node;
