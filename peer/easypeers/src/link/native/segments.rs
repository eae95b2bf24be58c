//! Several datagrams in one call to the system, which takes less of its time than one call for each (`UDP_SEGMENT`, see
//! udp(7)). Only Linux has that.

use std::io;
use std::sync::atomic::{AtomicBool, Ordering};

use tokio::net::UdpSocket;
use webrtc::runtime::Transmit;

/// Datagrams in one call: the full ones of a piece of 16 KiB. The driver sends fewer one by one (and
/// with more here, fewer than 16).
const AT_ONCE: usize = 14;

/// Sends the datagrams of one connection.
#[derive(Debug, Default)]
pub(super) struct Segments {
    /// Several at once failed. Some network devices cannot do it, nor does it work if the path's MTU is too small. Other
    /// errors are rare, so it is not tried again.
    has_failed: AtomicBool,
}

impl Segments {
    /// How many datagrams [`try_send`](Self::try_send) takes in one call.
    pub(super) fn at_once(&self) -> usize {
        let can = cfg!(target_os = "linux") && !self.has_failed.load(Ordering::Relaxed);
        if can { AT_ONCE } else { 1 }
    }

    /// Sends one datagram, or several of the same size, of which the last may be shorter. Returns how many bytes were sent.
    ///
    /// # Errors
    ///
    /// [`WouldBlock`](io::ErrorKind::WouldBlock) if the socket has no room, and what the system says.
    pub(super) fn try_send(&self, socket: &UdpSocket, what: &Transmit<'_>) -> io::Result<usize> {
        let Some(size) = what.segment_size.filter(|size| *size < what.contents.len()) else {
            return socket.try_send_to(what.contents, what.destination);
        };
        match send_segments(socket, what, size) {
            Err(error) if error.kind() != io::ErrorKind::WouldBlock => {
                tracing::debug!(%error, "datagrams are sent one by one");
                self.has_failed.store(true, Ordering::Relaxed);
            }
            sent => return sent,
        }
        for datagram in what.contents.chunks(size.max(1)) {
            // One that does not go out is lost, as it would be further on, and sent again by SCTP.
            let _ = socket.try_send_to(datagram, what.destination);
        }
        Ok(what.contents.len())
    }
}

#[cfg(target_os = "linux")]
fn send_segments(socket: &UdpSocket, what: &Transmit<'_>, size: usize) -> io::Result<usize> {
    use std::os::fd::AsRawFd;

    use nix::sys::socket::{ControlMessage, MsgFlags, SockaddrStorage, sendmsg};

    let size = u16::try_from(size).map_err(io::Error::other)?;
    let contents = [io::IoSlice::new(what.contents)];
    let options = [ControlMessage::UdpGsoSegments(&size)];
    let to = SockaddrStorage::from(what.destination);
    socket.try_io(tokio::io::Interest::WRITABLE, || {
        let (socket, flags) = (socket.as_raw_fd(), MsgFlags::empty());
        sendmsg(socket, &contents, &options, flags, Some(&to)).map_err(io::Error::from)
    })
}

#[cfg(not(target_os = "linux"))]
fn send_segments(_: &UdpSocket, _: &Transmit<'_>, _: usize) -> io::Result<usize> {
    Err(io::ErrorKind::Unsupported.into())
}

#[cfg(test)]
mod tests {
    use std::future::poll_fn;

    use tokio::io::ReadBuf;

    use super::super::arrivals::Arrivals;
    use super::*;

    async fn socket() -> UdpSocket {
        UdpSocket::bind("127.0.0.1:0").await.unwrap()
    }

    /// Sends bytes as datagrams of this size. Returns what arrives.
    async fn send(segments: &Segments, bytes: &[u8], size: usize) -> Vec<Vec<u8>> {
        let (from, to) = (socket().await, socket().await);
        let what = Transmit {
            destination: to.local_addr().unwrap(),
            ecn: None,
            contents: bytes,
            segment_size: Some(size),
            src_ip: None,
        };
        let arrivals = Arrivals::new(&to);
        from.writable().await.unwrap();
        assert_eq!(segments.try_send(&from, &what).unwrap(), bytes.len());
        let mut datagrams: Vec<Vec<u8>> = Vec::new();
        while datagrams.concat().len() < bytes.len() {
            let mut datagram = vec![0; bytes.len()];
            let mut buf = ReadBuf::new(&mut datagram);
            let sender = poll_fn(|cx| arrivals.poll_recv(cx, &to, &mut buf)).await;
            assert_eq!(sender.unwrap(), from.local_addr().unwrap());
            datagrams.push(buf.filled().to_vec());
        }
        datagrams
    }

    #[tokio::test]
    async fn several_datagrams_arrive_each_on_its_own() {
        let segments = Segments::default();
        let most = segments.at_once();
        let datagrams = send(&segments, b"one, two, 3", 5).await;
        assert_eq!(datagrams, [&b"one, "[..], b"two, ", b"3"]);
        assert_eq!(send(&segments, b"one", 5).await, [b"one"]);
        assert_eq!(segments.at_once(), most, "failed");
    }

    #[tokio::test]
    async fn what_fails_at_once_goes_out_one_by_one() {
        let segments = Segments::default();
        // Linux takes 128 at most.
        let bytes: Vec<u8> = (0..200).collect();
        let datagrams = send(&segments, &bytes, 1).await;
        assert_eq!(datagrams.len(), bytes.len());
        assert_eq!(datagrams.concat(), bytes);
        assert_eq!(segments.at_once(), 1);
    }
}
