//! One end of a fallback link, which reads only when the test asks it to.

use std::net::SocketAddr;

use e2e::tls::Io;
use e2e::{Announce, Client, TestServer, hash, peer, within};
use easypeers_proto::tracker::fallback::{self, MAX_RECORD};
use futures_util::{SinkExt as _, StreamExt as _};
use tokio::net::TcpStream;
use tokio_tungstenite::tungstenite::client::IntoClientRequest as _;
use tokio_tungstenite::tungstenite::{Error, Message};
use tokio_tungstenite::{WebSocketStream, client_async};

/// The path of link number `name` in swarm 1.
pub(crate) fn path(name: u8) -> String {
    format!("/link?{}", fallback::query(&hash(1), &[name; 16]))
}

/// The response to an announce in swarm 1 that asks for the fallback.
pub(super) async fn ask(mut client: Client) -> String {
    let mut announce = Announce::new(hash(1), peer(1)).text();
    fallback::ask(&mut announce);
    client.send(announce).await;
    let response = client.next_text().await;
    client.close().await;
    response
}

/// The status and the text of a refusal.
pub(super) type Refusal = (u16, String);

pub(crate) struct End(WebSocketStream<Stream>);

type Stream = Box<dyn Io>;

impl End {
    pub(crate) async fn upgrade(
        stream: Stream,
        url: &str,
        headers: &[(&'static str, &str)],
    ) -> Result<Self, Refusal> {
        let mut request = url.into_client_request().unwrap();
        for &(name, value) in headers {
            request.headers_mut().append(name, value.parse().unwrap());
        }
        match within("an upgrade", client_async(request, stream)).await {
            Ok((socket, response)) => {
                assert!(!response.headers().contains_key("sec-websocket-extensions"));
                Ok(Self(socket))
            }
            Err(Error::Http(response)) => {
                let text = String::from_utf8_lossy(response.body().as_deref().unwrap_or_default());
                Err((response.status().as_u16(), text.into_owned()))
            }
            Err(error) => panic!("no upgrade: {error}"),
        }
    }

    pub(crate) async fn try_dial(
        server: &TestServer,
        path: &str,
        headers: &[(&'static str, &str)],
    ) -> Result<Self, Refusal> {
        let url = format!("ws://localhost{path}");
        Self::upgrade(server.connect().await.unwrap(), &url, headers).await
    }

    pub(super) async fn dial(server: &TestServer, path: &str) -> Self {
        Self::try_dial(server, path, &[]).await.unwrap()
    }

    pub(crate) async fn dial_address(address: SocketAddr, path: &str) -> Self {
        let stream = Box::new(TcpStream::connect(address).await.unwrap());
        let url = format!("ws://localhost{path}");
        Self::upgrade(stream, &url, &[]).await.unwrap()
    }

    pub(super) async fn send(&mut self, message: Message) {
        within("room to write", self.0.send(message)).await.unwrap();
    }

    pub(super) async fn next(&mut self) -> Message {
        within("a message", self.0.next()).await.unwrap().unwrap()
    }

    /// Expects a Close frame next, answers it, and returns its code.
    pub(crate) async fn close_code(mut self) -> u16 {
        let Message::Close(Some(frame)) = self.next().await else {
            panic!("the next message is not a Close frame with a code");
        };
        let _ = within("the end of the socket", self.0.next()).await;
        frame.code.into()
    }
}

/// Expects both ends to be told that they are paired.
pub(crate) async fn paired(mut one: End, mut two: End) -> [End; 2] {
    assert_eq!(one.next().await, Message::text("paired"));
    assert_eq!(two.next().await, Message::text("paired"));
    [one, two]
}

pub(super) async fn pair(one: &TestServer, two: &TestServer, path: &str) -> [End; 2] {
    paired(End::dial(one, path).await, End::dial(two, path).await).await
}

/// Sends `count` records in both directions at once, and expects them unchanged and in order.
/// Their sizes include zero, the largest, and those at which a frame's header grows.
pub(crate) async fn exchange(ends: &mut [End; 2], count: usize) {
    let record = |side: usize, number: usize| {
        let size = [MAX_RECORD, 0, 1, 125, 126, 5000][number % 6];
        let bytes = (0..size).map(|at| (at + number + side) as u8);
        Message::binary(bytes.collect::<Vec<_>>())
    };
    let sides = ends.iter_mut().enumerate().map(|(side, end)| async move {
        let (mut sink, mut stream) = (&mut end.0).split();
        let send = async {
            for number in 0..count {
                sink.send(record(side, number)).await.unwrap();
            }
        };
        let receive = async {
            for number in 0..count {
                let received = stream.next().await.unwrap().unwrap();
                assert!(received == record(1 - side, number), "record {number}");
            }
        };
        tokio::join!(send, receive);
    });
    within("all records", futures_util::future::join_all(sides)).await;
}
