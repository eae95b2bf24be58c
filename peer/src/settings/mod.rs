//! What the user can set: on the command line, in the environment and in files.
//!
//! - `args`, `help`, `ice`: the options, their help and their values.
//! - `room`: the topic and its password or key.
//! - `config`, `identity_file`: the files.
//! - `tracker_page`: the demo page of the chosen tracker, which share links lead to.

pub(crate) mod args;
pub(crate) mod config;
pub(crate) mod help;
mod ice;
pub(crate) mod identity_file;
pub(crate) mod room;
pub(crate) mod tracker_page;
