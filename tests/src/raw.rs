//! A WebSocket client without manners: it reads nothing and answers no ping unless told to.

use std::net::SocketAddr;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpSocket, TcpStream};

use crate::wait::within;

/// A socket on which a WebSocket was opened.
#[derive(Debug)]
pub struct RawClient {
    /// The bare socket.
    pub stream: TcpStream,
}

/// An upgrade request with its header lines, without the empty line behind it.
pub const UPGRADE: &str = "GET / HTTP/1.1\r\nHost: localhost\r\nConnection: Upgrade\r\n\
    Upgrade: websocket\r\nSec-WebSocket-Version: 13\r\n\
    Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==";

impl RawClient {
    /// Connects with a receive buffer of the kernel as small as it gets, and upgrades.
    ///
    /// # Panics
    /// When that fails.
    pub async fn open(address: SocketAddr) -> Self {
        Self::upgrade(address, "X-Nothing: at all").await.0
    }

    /// Opens a WebSocket with a further header line, and also returns the head of the response.
    ///
    /// # Panics
    /// When that fails.
    pub async fn upgrade(address: SocketAddr, header: &str) -> (Self, String) {
        let socket = TcpSocket::new_v4().expect("a socket");
        socket.set_recv_buffer_size(4096).expect("a small buffer");
        let mut stream = within("a connection", socket.connect(address))
            .await
            .expect("a connection");
        let head = format!("{UPGRADE}\r\n{header}\r\n\r\n");
        stream.write_all(head.as_bytes()).await.expect("a request");
        let mut answer = Vec::new();
        while !answer.ends_with(b"\r\n\r\n") {
            let byte = within("an upgrade", stream.read_u8()).await;
            answer.push(byte.expect("an upgrade"));
        }
        assert!(answer.starts_with(b"HTTP/1.1 101 "), "no upgrade");
        (Self { stream }, String::from_utf8_lossy(&answer).into())
    }

    /// Writes one text frame, masked with zeros.
    ///
    /// # Errors
    /// When the server has closed.
    pub async fn send(&mut self, text: &str) -> std::io::Result<()> {
        let frame = frame(0x81, text.as_bytes());
        within("room to write", self.stream.write_all(&frame)).await
    }

    /// Writes frames, each of its first byte and its payload, in one go.
    ///
    /// # Panics
    /// When the server has closed.
    pub async fn write(&mut self, frames: &[(u8, &[u8])]) {
        let frames = frames.iter().map(|(first, payload)| frame(*first, payload));
        let bytes: Vec<u8> = frames.flatten().collect();
        let written = within("room to write", self.stream.write_all(&bytes)).await;
        written.expect("an open connection");
    }

    /// Reads one frame: its first byte and its payload.
    ///
    /// # Panics
    /// When the connection ends instead.
    pub async fn frame(&mut self) -> (u8, Vec<u8>) {
        let read = async {
            let (first, short) = (self.stream.read_u8().await?, self.stream.read_u8().await?);
            let length = match short {
                126 => self.stream.read_u16().await?.into(),
                127 => self.stream.read_u64().await?,
                short => short.into(),
            };
            let mut payload = vec![0; length as usize];
            self.stream.read_exact(&mut payload).await?;
            std::io::Result::Ok((first, payload))
        };
        within("a frame", read).await.expect("an open connection")
    }

    /// Reads until the server ends the connection; what came before.
    pub async fn read_to_end(&mut self) -> Vec<u8> {
        let mut bytes = Vec::new();
        // A reset is an end too.
        let _ = within("the end", self.stream.read_to_end(&mut bytes)).await;
        bytes
    }
}

/// A frame as a client sends it, masked with zeros.
#[must_use]
pub fn frame(first: u8, payload: &[u8]) -> Vec<u8> {
    let mut frame = vec![first];
    match payload.len() {
        length @ 0..126 => frame.push(0x80 | length as u8),
        length @ 126..65536 => {
            frame.push(0x80 | 126);
            frame.extend((length as u16).to_be_bytes());
        }
        length => {
            frame.push(0x80 | 127);
            frame.extend((length as u64).to_be_bytes());
        }
    }
    frame.extend([0; 4]);
    frame.extend(payload);
    frame
}
