//! The tracker's side of accounts: user tokens, and removing a user.

pub(crate) mod backend;
mod cluster;
mod formats;
mod one_node;
