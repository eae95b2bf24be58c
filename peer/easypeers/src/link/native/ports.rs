//! Finds free local UDP ports for WebRTC links, and tracks when their sockets have closed.

use std::io;
use std::net::{IpAddr, SocketAddr, UdpSocket};
use std::ops::RangeInclusive;

use tokio::sync::watch;

use super::LinkError;

/// A token that each UDP socket of a peer holds, so that a closing peer can wait until all its
/// sockets are closed.
#[derive(Debug, Clone, Default)]
pub(super) struct Lease {
    _open: Option<watch::Receiver<()>>,
}

impl Lease {
    pub(super) fn new(sockets: &watch::Sender<()>) -> Self {
        Self {
            _open: Some(sockets.subscribe()),
        }
    }
}

/// A port of the range that is free now. The search starts at a random port, so links made at the
/// same time, or peers with the same range, seldom choose the same one.
pub(super) fn free_port(
    address: IpAddr,
    range: &RangeInclusive<u16>,
) -> Result<SocketAddr, LinkError> {
    let middle = rand::random_range(range.clone());
    let mut source = io::ErrorKind::AddrInUse.into();
    for port in (middle..=*range.end()).chain(*range.start()..middle) {
        match UdpSocket::bind((address, port)) {
            Ok(_) => return Ok(SocketAddr::new(address, port)),
            Err(error) => source = error,
        }
    }
    Err(LinkError::Port { address, source })
}

/// Checks that a requested IP address belongs to this machine. The `webrtc` crate would silently
/// ignore one that does not.
pub(super) fn usable(address: IpAddr) -> Result<(), LinkError> {
    match UdpSocket::bind((address, 0)) {
        Ok(_) => Ok(()),
        Err(source) => Err(LinkError::Address { address, source }),
    }
}
