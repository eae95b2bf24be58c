//! The tracker's network layer: sockets, TLS certificates and the PROXY protocol.

pub(crate) mod acme;
pub(crate) mod any_certificate;
pub(crate) mod authority;
pub(crate) mod certificate;
pub(crate) mod crypto;
pub(crate) mod listen;
mod memory;
mod pem_file;
pub(crate) mod progress;
pub(crate) mod proxy_header;
pub(crate) mod socket;
pub(crate) mod tls;
pub(crate) mod tls_error;
#[cfg_attr(not(unix), path = "unix_missing.rs")]
pub(crate) mod unix;
