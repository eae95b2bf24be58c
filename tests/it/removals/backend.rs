//! An application's backend, which signs user tokens and removals, and the clients of its users.

use std::net::SocketAddr;
use std::time::SystemTime;

use data_encoding::{BASE64, BASE64URL_NOPAD};
use e2e::{Client, Received, TempDir, TestServer, hash, until, within};
use ring::signature::{Ed25519KeyPair, KeyPair as _};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tracker::Settings;

use crate::fallback::end::{End, path};

pub(crate) struct Backend {
    pair: Ed25519KeyPair,
    /// The path of the public key's file.
    pub(crate) key: String,
    _files: TempDir,
}

impl Backend {
    pub(crate) fn new(seed: u8) -> Self {
        let pair = Ed25519KeyPair::from_seed_unchecked(&[seed; 32]).unwrap();
        let (files, key) = (TempDir::new(), BASE64.encode(pair.public_key().as_ref()));
        let pem = format!(
            "-----BEGIN PUBLIC KEY-----\nMCowBQYDK2VwAyEA{key}\n-----END PUBLIC KEY-----\n"
        );
        let key = files.write("public.pem", pem).display().to_string();
        Self {
            pair,
            key,
            _files: files,
        }
    }

    pub(super) async fn tracker(&self, change: impl FnOnce(&mut Settings)) -> TestServer {
        TestServer::with(|settings| {
            settings.token_key = Some(self.key.as_str().into());
            change(settings);
        })
        .await
    }

    pub(super) fn sign(&self, claims: &Value) -> String {
        let claims = BASE64URL_NOPAD.encode(claims.to_string().as_bytes());
        let text = format!("eyJhbGciOiJFZERTQSJ9.{claims}");
        let signature = BASE64URL_NOPAD.encode(self.pair.sign(text.as_bytes()).as_ref());
        format!("{text}.{signature}")
    }

    pub(crate) fn token(&self, user: &str, room: u32, at_ms: u64) -> String {
        self.sign(&claims(user, room, at_ms))
    }

    pub(crate) fn viewer(&self, user: &str, room: u32, at_ms: u64) -> String {
        let mut claims = claims(user, room, at_ms);
        claims["easypeers"]["write"] = false.into();
        self.sign(&claims)
    }

    pub(crate) fn removal(&self, user: &str, room: Option<u32>, at_ms: u64) -> String {
        let mut claims =
            json!({"aud": "easypeers-removal", "iat": at_ms as f64 / 1e3, "sub": user});
        if let Some(room) = room {
            claims["infohash"] = hash(room).to_string().into();
        }
        self.sign(&claims)
    }
}

/// The claims of a writer's token that lasts an hour.
pub(super) fn claims(user: &str, room: u32, at_ms: u64) -> Value {
    let (iat, rooms) = (at_ms as f64 / 1e3, [hash(room).to_string()]);
    let rights = json!({"user": user, "write": true});
    json!({"iat": iat, "exp": iat + 3600.0, "infohashes": rooms, "easypeers": rights})
}

/// The present in milliseconds since 1970. It returns once that millisecond is over.
#[expect(clippy::disallowed_methods, reason = "tokens have the system's time")]
pub(crate) async fn now() -> u64 {
    let read = || {
        SystemTime::now()
            .duration_since(SystemTime::UNIX_EPOCH)
            .unwrap()
            .as_millis() as u64
    };
    let now = read();
    until("the clock moves on", || async { read() > now }).await;
    now
}

/// Posts a removal. A tracker that trusts loopback as a proxy sees it come from another host.
pub(super) async fn post(at: SocketAddr, removal: &str) -> (u16, Value) {
    post_to(at, "removals", removal).await
}

pub(super) async fn post_to(at: SocketAddr, route: &str, jwt: &str) -> (u16, Value) {
    let mut stream = TcpStream::connect(at).await.unwrap();
    let request = format!(
        "POST /below/easypeers/{route} HTTP/1.0\r\nX-Forwarded-For: 192.0.2.1\r\nContent-Length: {}\r\n\r\n{jwt}",
        jwt.len()
    );
    stream.write_all(request.as_bytes()).await.unwrap();
    let mut text = String::new();
    within("an answer", stream.read_to_string(&mut text))
        .await
        .unwrap();
    let (head, body) = text.split_once("\r\n\r\n").unwrap();
    (head[9..12].parse().unwrap(), body.parse().unwrap())
}

pub(crate) async fn remove(at: SocketAddr, removal: &str) {
    assert_eq!(post(at, removal).await, (200, json!({"accepted": true})));
}

pub(super) async fn connect(server: &TestServer, token: &str) -> Client {
    server
        .try_client(&format!("/?token={token}"), &[])
        .await
        .unwrap()
}

/// One end of a fallback link in room 1.
pub(super) async fn link(server: &TestServer, name: u8, token: &str) -> End {
    End::try_dial(server, &format!("{}&token={token}", path(name)), &[])
        .await
        .unwrap()
}

/// Expects every route to refuse the token with this text.
pub(super) async fn is_refused(server: &TestServer, token: &str, text: &str) {
    let code = match text {
        "has been removed" => "removed",
        _ => "bad_token",
    };
    let link = format!("{}&token=", path(9));
    for path in [
        "/?token=",
        "/y-webrtc?token=",
        "/trystero?token=",
        "/peerjs?id=a&token=b&key=",
        &link,
    ] {
        let refused = server
            .try_client(&format!("{path}{token}"), &[])
            .await
            .err()
            .unwrap();
        assert!(
            refused.status == 401 && refused.body.contains(text),
            "{path}: {refused:?}"
        );
        assert_eq!(refused.header("easypeers-refusal"), code, "{path}");
    }
    for (path, status) in [("/ice.json", 401), ("/scrape", 200)] {
        let refused = server.get(&format!("{path}?token={token}")).await;
        assert!(
            refused.status == status && refused.body.contains(text),
            "{path}: {refused:?}"
        );
    }
}

/// Expects exactly these removals next, in any number of messages.
pub(super) async fn is_told(client: &mut Client, removals: &[impl AsRef<str>]) {
    let mut expected = removals.iter().map(AsRef::as_ref);
    while expected.len() > 0 {
        let text = client.next_text().await;
        assert!(text.len() <= 16 * 1024);
        let list = text
            .strip_prefix(r#"{"action":"removed","removals":""#)
            .unwrap();
        for removal in list.strip_suffix("\"}").unwrap().split(' ') {
            assert_eq!(Some(removal), expected.next());
        }
    }
}

/// Expects that nothing is on its way to the client.
pub(super) async fn is_undisturbed(client: &mut Client) {
    client.scrape(&[hash(1)]).await;
}

pub(super) async fn is_dismissed(mut client: Client) {
    let Received::Closed { code, reason } = client.next().await else {
        panic!("the next message is not a Close frame");
    };
    assert_eq!(
        (code, &*reason),
        (3000, "your access token is no longer valid")
    );
}
