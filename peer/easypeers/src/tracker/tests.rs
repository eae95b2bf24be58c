//! The client against a small server on loopback, which sends what a tracker sends.

use std::net::SocketAddr;

use easypeers_proto::tracker::client::{ClientMessage, Event};
use easypeers_proto::tracker::server::ServerMessage;
use futures_util::{SinkExt, StreamExt};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio_tungstenite::tungstenite::Message;
use tokio_tungstenite::tungstenite::protocol::CloseFrame;
use tokio_tungstenite::tungstenite::protocol::frame::coding::CloseCode;
use tokio_tungstenite::{WebSocketStream, accept_async};

use super::*;

const ME: PeerId = PeerId::new([1; 20]);
const OTHER: PeerId = PeerId::new([2; 20]);
const SWARM: InfoHash = InfoHash::new([3; 20]);
const OFFER: OfferId = OfferId::new([4; 20]);

struct Server(TcpListener);

type Connection = WebSocketStream<TcpStream>;

impl Server {
    async fn bind() -> Self {
        Self(TcpListener::bind("127.0.0.1:0").await.unwrap())
    }

    fn address(&self) -> SocketAddr {
        self.0.local_addr().unwrap()
    }

    fn url(&self) -> TrackerUrl {
        format!("ws://{}", self.address()).parse().unwrap()
    }

    async fn accept(&self) -> Connection {
        let (stream, _) = self.0.accept().await.unwrap();
        accept_async(stream).await.unwrap()
    }
}

/// The next text of a client, as JSON.
async fn said(connection: &mut Connection) -> serde_json::Value {
    loop {
        match connection.next().await.unwrap().unwrap() {
            Message::Text(text) => return serde_json::from_str(&text).unwrap(),
            Message::Close(_) => panic!("closed"),
            _ => {}
        }
    }
}

async fn say(connection: &mut Connection, message: &ServerMessage<'_>) {
    let mut json = Vec::new();
    message.write_json(&mut json);
    let text = String::from_utf8(json).unwrap();
    connection.send(Message::text(text)).await.unwrap();
}

fn join(urls: &[TrackerUrl]) -> (Trackers, mpsc::Receiver<TrackerEvent>) {
    Trackers::spawn(urls, None, SWARM, ME, Duration::from_secs(30))
}

#[tokio::test]
async fn announces_offers_and_answers_go_both_ways() {
    let server = Server::bind().await;
    let (trackers, mut events) = join(&[server.url()]);
    // The first announce is prepared before there is a connection.
    let id = TrackerId::new(0);
    assert!(matches!(events.recv().await, Some(TrackerEvent::Due(at)) if at == id));
    trackers.announce(id, vec![(OFFER, "v=0 \"offer\"\r\n".into())]);
    let mut connection = server.accept().await;
    assert!(matches!(events.recv().await, Some(TrackerEvent::Connected(at)) if at == id));
    let text = match connection.next().await.unwrap().unwrap() {
        Message::Text(text) => text,
        other => panic!("{other:?}"),
    };
    let ClientMessage::Announce(announce) = ClientMessage::decode(&text).unwrap() else {
        panic!("{text}");
    };
    assert_eq!((announce.info_hash, announce.peer_id), (SWARM, ME));
    assert_eq!(announce.event, Event::Started);
    assert_eq!(announce.numwant, Some(1));
    assert_eq!(announce.offers[0].offer_id, OFFER);
    let offer: serde_json::Value = serde_json::from_str(announce.offers[0].offer.get()).unwrap();
    assert_eq!(
        offer,
        serde_json::json!({"type": "offer", "sdp": "v=0 \"offer\"\r\n"})
    );

    let announced = ServerMessage::Announced {
        info_hash: SWARM,
        interval: 120,
        complete: 0,
        incomplete: 2,
    };
    say(&mut connection, &announced).await;
    match events.recv().await {
        Some(TrackerEvent::Announced { incomplete, .. }) => assert_eq!(incomplete, 2),
        other => panic!("{other:?}"),
    }
    let description =
        serde_json::value::to_raw_value(&serde_json::json!({"sdp": "theirs"})).unwrap();
    for info_hash in [InfoHash::new([9; 20]), SWARM] {
        let offer = ServerMessage::Offer {
            info_hash,
            peer_id: OTHER,
            offer_id: OFFER,
            offer: (&*description).into(),
        };
        say(&mut connection, &offer).await;
    }
    match events.recv().await {
        Some(TrackerEvent::Offer { peer, sdp, .. }) => assert_eq!((peer, &*sdp), (OTHER, "theirs")),
        other => panic!("{other:?}"),
    }
    trackers.answer(id, OTHER, OFFER, "ours".to_owned());
    let answer = said(&mut connection).await;
    assert_eq!(
        answer["answer"],
        serde_json::json!({"type": "answer", "sdp": "ours"})
    );
    let answer = ServerMessage::Answer {
        info_hash: SWARM,
        peer_id: OTHER,
        offer_id: OFFER,
        answer: (&*description).into(),
    };
    say(&mut connection, &answer).await;
    assert!(matches!(
        events.recv().await,
        Some(TrackerEvent::Answer { .. })
    ));
    let failure = ServerMessage::Failure {
        action: None,
        info_hash: None,
        reason: format!("no such swarm here{}", " ".repeat(1000)).into(),
    };
    // A message that is not understood in between does not end the connection.
    connection.send(Message::text("{}")).await.unwrap();
    say(&mut connection, &failure).await;
    match events.recv().await {
        Some(TrackerEvent::Failure { reason, .. }) => {
            assert_eq!(reason.trim_end(), "no such swarm here");
            assert_eq!(reason.len(), 200);
        }
        other => panic!("{other:?}"),
    }

    trackers.announce(id, Vec::new());
    assert!(
        said(&mut connection)
            .await
            .get("event")
            .is_none_or(|event| event == "update")
    );
    let (stopped, ()) = tokio::join!(said(&mut connection), trackers.stop());
    assert_eq!(stopped["event"], "stopped");
    assert!(events.recv().await.is_none());
}

#[tokio::test]
async fn a_lost_tracker_is_tried_again_and_delays_nobody() {
    let dead = Server::bind().await;
    let dead_url = dead.url();
    drop(dead);
    let server = Server::bind().await;
    let (_trackers, mut events) = join(&[dead_url, server.url()]);
    let (mut refused, mut connected) = (false, false);
    let connection = server.accept().await;
    while !(refused && connected) {
        match events.recv().await.unwrap() {
            TrackerEvent::Lost {
                tracker,
                error,
                retry_in,
                ..
            } => {
                assert_eq!((tracker.index(), &*error), (0, "connection refused"));
                assert!(retry_in.unwrap() <= Duration::from_secs(60));
                refused = true;
            }
            TrackerEvent::Connected(tracker) => {
                assert_eq!(tracker.index(), 1);
                connected = true;
            }
            _ => {}
        }
    }
    drop(connection);
    let mut lost = false;
    let back = server.accept();
    tokio::pin!(back);
    loop {
        tokio::select! {
            _ = &mut back => break,
            Some(event) = events.recv() => {
                lost |= matches!(event, TrackerEvent::Lost { tracker, .. } if tracker.index() == 1);
            }
        }
    }
    assert!(lost, "told before it was tried again");
}

#[tokio::test]
async fn texts_of_a_tracker_are_safe_to_print() {
    let server = Server::bind().await;
    let (_trackers, mut events) = join(&[server.url()]);
    let mut connection = server.accept().await;
    let reason = "full\n\u{202e}later";
    let failure = ServerMessage::Failure {
        action: None,
        info_hash: None,
        reason: reason.into(),
    };
    say(&mut connection, &failure).await;
    let close = CloseFrame {
        code: CloseCode::Policy,
        reason: reason.into(),
    };
    connection.close(Some(close)).await.unwrap();
    let mut texts = Vec::new();
    while texts.len() < 2 {
        match events.recv().await.unwrap() {
            TrackerEvent::Failure { reason, .. } => texts.push(reason),
            TrackerEvent::Lost { error, .. } => texts.push(error),
            _ => {}
        }
    }
    assert_eq!(texts, ["full\\n\\u{202e}later"; 2]);
}

/// Each count may become an event, and thousands of them would push out messages.
#[tokio::test]
async fn a_tracker_that_was_not_asked_is_not_listened_to() {
    let server = Server::bind().await;
    let (trackers, mut events) = join(&[server.url()]);
    let mut connection = server.accept().await;
    trackers.announce(TrackerId::new(0), Vec::new());
    said(&mut connection).await;
    for incomplete in 0..1000 {
        let announced = ServerMessage::Announced {
            info_hash: SWARM,
            interval: 120,
            complete: 0,
            incomplete,
        };
        say(&mut connection, &announced).await;
    }
    let failure = ServerMessage::Failure {
        action: None,
        info_hash: None,
        reason: "the end".into(),
    };
    say(&mut connection, &failure).await;
    let mut counts = Vec::new();
    loop {
        match events.recv().await.unwrap() {
            TrackerEvent::Announced { incomplete, .. } => counts.push(incomplete),
            TrackerEvent::Failure { .. } => break,
            _ => {}
        }
    }
    assert_eq!(counts, [0]);
}

/// What a tracker answers instead of the upgrade says where to go, or when to come back.
#[tokio::test]
async fn redirects_and_retry_after_are_understood() {
    let server = Server::bind().await;
    let here = format!("it has moved: use {}/announce", server.url());
    let limited = "HTTP error: 429 Too Many Requests";
    let full = "HTTP error: 503 Service Unavailable";
    for (response, expected, seconds) in [
        (
            "301 Moved Permanently\r\nLocation: https://new.example/announce",
            "it has moved: use wss://new.example/announce",
            0..=1,
        ),
        (
            "308 Permanent Redirect\r\nLocation: /announce",
            &here,
            0..=1,
        ),
        (
            "429 Too Many Requests\r\nRetry-After: 100",
            limited,
            100..=125,
        ),
        (
            "401 Unauthorized",
            "access refused: it wants a valid access token, as in wss://HOST/?token=TOKEN",
            0..=1,
        ),
        ("403 Forbidden", "access refused: HTTP status 403", 0..=1),
        ("503 Service Unavailable\r\nRetry-After: 0", full, 0..=1),
        (
            "503 Service Unavailable\r\nRetry-After: 99999999",
            full,
            600..=750,
        ),
        (
            "503 Service Unavailable\r\nRetry-After: tomorrow",
            full,
            0..=1,
        ),
    ] {
        let (_trackers, mut events) = join(&[server.url()]);
        let (mut stream, _) = server.0.accept().await.unwrap();
        let mut request = Vec::new();
        while !request.ends_with(b"\r\n\r\n") {
            request.push(stream.read_u8().await.unwrap());
        }
        let response = format!("HTTP/1.1 {response}\r\nContent-Length: 0\r\n\r\n");
        stream.write_all(response.as_bytes()).await.unwrap();
        assert_eq!(
            events.recv().await,
            Some(TrackerEvent::Due(TrackerId::new(0)))
        );
        let Some(TrackerEvent::Lost {
            error, retry_in, ..
        }) = events.recv().await
        else {
            panic!("{response}");
        };
        assert_eq!(error, expected);
        assert!(
            seconds.contains(&retry_in.unwrap().as_secs()),
            "{response}: {retry_in:?}"
        );
    }
}

#[tokio::test]
async fn a_tracker_that_is_not_wanted_is_left_and_returned_to() {
    let server = Server::bind().await;
    let (mut trackers, mut events) = join(&[server.url()]);
    let mut connection = server.accept().await;
    trackers.announce(TrackerId::new(0), Vec::new());
    assert_eq!(said(&mut connection).await["event"], "started");
    trackers.use_them(false);
    assert_eq!(said(&mut connection).await["event"], "stopped");
    drop(connection);
    loop {
        if let TrackerEvent::Lost { retry_in, .. } = events.recv().await.unwrap() {
            assert_eq!(retry_in, None, "not tried by itself");
            break;
        }
    }
    trackers.use_them(true);
    let _connection = server.accept().await;
    let id = TrackerId::new(0);
    assert_eq!(events.recv().await, Some(TrackerEvent::Connected(id)));
    assert_eq!(events.recv().await, Some(TrackerEvent::Due(id)));
}

#[tokio::test]
async fn ice_servers_come_from_the_trackers_host() {
    let server = Server::bind().await;
    let url = server.url();
    for (status, body, servers) in [
        (
            "200 OK",
            r#"{"iceServers":[{"urls":"stun:192.0.2.1:3478"}]}"#,
            Some(1),
        ),
        (
            "200 OK",
            r#"[{"urls":["stun:192.0.2.1:3478"]},{"urls":"stun:192.0.2.2"}]"#,
            Some(2),
        ),
        ("200 OK", r#"{"iceServers":[]}"#, Some(0)),
        (
            "200 OK",
            &format!("[{}]", [r#"{"urls":"stun:192.0.2.1"}"#; 20].join(",")),
            Some(8),
        ),
        ("200 OK", "<html>", None),
        ("204 No Content", "", None),
        ("404 Not Found", "[]", None),
    ] {
        let serve = async {
            let (mut stream, _) = server.0.accept().await.unwrap();
            let mut request = [0; 1024];
            let read = stream.read(&mut request).await.unwrap();
            assert!(request[..read].starts_with(b"GET /ice.json HTTP/1.1\r\n"));
            let answer = format!("HTTP/1.1 {status}\r\nContent-Type: x\r\n\r\n{body}");
            stream.write_all(answer.as_bytes()).await.unwrap();
        };
        let (found, ()) = tokio::join!(ice_servers(&url, None), serve);
        let found = found.expect("an answer");
        assert_eq!(found.map(|found| found.len()), servers, "{status} {body}");
    }
    drop(server);
    assert_eq!(ice_servers(&url, None).await, None, "nobody is there");
}

#[tokio::test]
async fn ice_servers_are_looked_for_in_the_trackers_folder_then_at_the_root() {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    const SERVERS: &str = r#"[{"urls":"stun:192.0.2.1:3478"}]"#;
    let server = Server::bind().await;
    // The path of the tracker, whether its folder has the file, and what is asked for.
    for (path, is_there, expected) in [
        ("/p2p/", true, &["/p2p/ice.json"][..]),
        ("/p2p/announce", false, &["/p2p/ice.json", "/ice.json"]),
        ("/announce", true, &["/ice.json"]),
        ("/announce", false, &["/ice.json"]),
        ("/?token=a.b", false, &["/ice.json?token=a.b"]),
        (
            "/p2p/?token=a.b",
            false,
            &["/p2p/ice.json?token=a.b", "/ice.json?token=a.b"],
        ),
    ] {
        let url = format!("{}{path}", server.url()).parse().unwrap();
        let serve = async {
            for (asked, expected) in expected.iter().enumerate() {
                let (mut stream, _) = server.0.accept().await.unwrap();
                let mut request = [0; 1024];
                let read = stream.read(&mut request).await.unwrap();
                let start = format!("GET {expected} HTTP/1.1\r\n");
                assert!(request[..read].starts_with(start.as_bytes()), "{path}");
                let status = if is_there || asked == 1 { 200 } else { 404 };
                let answer = format!("HTTP/1.1 {status} x\r\n\r\n{SERVERS}");
                stream.write_all(answer.as_bytes()).await.unwrap();
            }
        };
        let (found, ()) = tokio::join!(ice_servers(&url, None), serve);
        let is_found = is_there || expected.len() == 2;
        assert_eq!(found.unwrap().is_some(), is_found, "{path}");
    }
}

/// A tracker that accepts the connection and stays silent is the worst case: there is no error.
#[tokio::test]
async fn a_silent_tracker_delays_nobody() {
    let silent = Server::bind().await;
    let server = Server::bind().await;
    let (trackers, mut events) = join(&[silent.url(), server.url()]);
    let (_held, _) = silent.0.accept().await.unwrap();
    let mut connection = server.accept().await;
    loop {
        match events.recv().await.unwrap() {
            TrackerEvent::Due(tracker) => trackers.announce(tracker, Vec::new()),
            TrackerEvent::Connected(tracker) => {
                assert_eq!(tracker.index(), 1);
                break;
            }
            other => panic!("{other:?}"),
        }
    }
    assert_eq!(said(&mut connection).await["event"], "started");
    let (stopped, ()) = tokio::join!(said(&mut connection), trackers.stop());
    assert_eq!(stopped["event"], "stopped");
}

/// A shorter time between announces takes effect at once.
#[tokio::test]
async fn a_new_interval_counts_at_once() {
    let server = Server::bind().await;
    let (trackers, mut events) =
        Trackers::spawn(&[server.url()], None, SWARM, ME, Duration::from_secs(3600));
    let mut connection = server.accept().await;
    let id = TrackerId::new(0);
    trackers.set_deficit(Deficit::Some);
    assert!(matches!(events.recv().await, Some(TrackerEvent::Due(_))));
    assert!(matches!(
        events.recv().await,
        Some(TrackerEvent::Connected(_))
    ));
    trackers.announce(id, Vec::new());
    said(&mut connection).await;
    trackers.set_interval(Duration::from_secs(1));
    assert!(matches!(events.recv().await, Some(TrackerEvent::Due(_))));
}

/// Envoy and other proxies answer in chunks, and keep the connection open.
#[tokio::test]
async fn ice_servers_may_come_in_chunks() {
    let server = Server::bind().await;
    let url = server.url();
    let serve = async {
        let (mut stream, _) = server.0.accept().await.unwrap();
        assert!(stream.read(&mut [0; 1024]).await.unwrap() > 0);
        let answer = "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n\
            9\r\n[{\"urls\":\r\na\r\n\"stun:a\"}]\r\n0\r\n\r\n";
        stream.write_all(answer.as_bytes()).await.unwrap();
        assert_eq!(stream.read(&mut [0; 1]).await.unwrap(), 0, "closed");
    };
    let (found, ()) = tokio::join!(ice_servers(&url, None), serve);
    assert_eq!(found.unwrap().unwrap()[0].urls, ["stun:a"]);
}

#[tokio::test]
async fn an_announce_has_as_many_offers_as_fit_into_16_kib() {
    let server = Server::bind().await;
    let (trackers, _events) = join(&[server.url()]);
    let mut connection = server.accept().await;
    for (bytes, expected) in [(3_000, 4), (5_000, 3), (16_384, 1)] {
        let offers = vec![(OFFER, "x".repeat(bytes).into()); 4];
        trackers.announce(TrackerId::new(0), offers);
        let announce = said(&mut connection).await;
        assert_eq!(announce["offers"].as_array().unwrap().len(), expected);
        assert_eq!(announce["numwant"], expected);
    }
}

#[tokio::test]
async fn prepared_offers_without_the_address_that_reached_the_tracker_are_asked_for_again() {
    let server = Server::bind().await;
    let (trackers, mut events) = join(&[server.url()]);
    let id = TrackerId::new(0);
    let offer = |address: &str| {
        let sdp = format!("v=0\r\na=candidate:1 1 udp 1 {address} 9 typ host\r\n");
        vec![(OFFER, sdp.into())]
    };
    assert_eq!(events.recv().await, Some(TrackerEvent::Due(id)));
    trackers.announce(id, offer("192.0.2.1"));
    let mut connection = server.accept().await;
    assert_eq!(events.recv().await, Some(TrackerEvent::Connected(id)));
    assert_eq!(trackers.local_address(id), Some(server.address().ip()));
    assert_eq!(events.recv().await, Some(TrackerEvent::Due(id)));
    // The user may have chosen this address.
    trackers.announce(id, offer("192.0.2.2"));
    let announce = said(&mut connection).await.to_string();
    assert!(announce.contains("192.0.2.2"), "{announce}");
}

/// aquatic_ws does that while another connection holds the id.
#[tokio::test]
async fn a_tracker_that_answers_pings_but_ignores_announces_gets_a_new_connection() {
    let server = Server::bind().await;
    let (trackers, mut events) = join(&[server.url()]);
    let id = TrackerId::new(0);
    trackers.set_deficit(Deficit::Some);
    let mut connection = server.accept().await;
    trackers.announce(id, Vec::new());
    assert_eq!(said(&mut connection).await["event"], "started");
    tokio::time::pause();
    let error = loop {
        if let TrackerEvent::Lost { error, .. } = events.recv().await.unwrap() {
            break error;
        }
    };
    tokio::time::resume();
    assert_eq!(error, "it ignores this peer's announce");
    let mut connection = server.accept().await;
    trackers.announce(id, Vec::new());
    assert_eq!(said(&mut connection).await["event"], "stopped");
    assert_eq!(said(&mut connection).await["event"], "started");
}

/// Waits for the next event that `pick` accepts.
async fn next_event<T>(
    events: &mut mpsc::Receiver<TrackerEvent>,
    pick: impl Fn(TrackerEvent) -> Option<T>,
) -> T {
    loop {
        if let Some(picked) = pick(events.recv().await.unwrap()) {
            return picked;
        }
    }
}

#[tokio::test]
async fn the_reply_to_stopped_is_not_taken_for_a_count() {
    let count = |event| match event {
        TrackerEvent::Announced { incomplete, .. } => Some(incomplete),
        _ => None,
    };
    let reply = |incomplete| ServerMessage::Announced {
        info_hash: SWARM,
        interval: 120,
        complete: 0,
        incomplete,
    };
    for replies_to_stopped in [true, false] {
        let (server, id) = (Server::bind().await, TrackerId::new(0));
        let (trackers, mut events) = join(&[server.url()]);
        let mut connection = server.accept().await;
        trackers.announce(id, Vec::new());
        said(&mut connection).await;
        say(&mut connection, &reply(2)).await;
        next_event(&mut events, count).await;

        // The device wakes from a long sleep.
        trackers.refresh(true);
        let mut connection = server.accept().await;
        let connected = |event| matches!(event, TrackerEvent::Connected(_)).then_some(());
        next_event(&mut events, connected).await;
        trackers.announce(id, Vec::new());
        assert_eq!(said(&mut connection).await["event"], "stopped");
        assert_eq!(said(&mut connection).await["event"], "started");
        if replies_to_stopped {
            say(&mut connection, &reply(1)).await;
        } else {
            say(&mut connection, &reply(2)).await;
            let due = |event| matches!(event, TrackerEvent::Due(_)).then_some(());
            next_event(&mut events, due).await;
            trackers.announce(id, Vec::new());
            said(&mut connection).await;
        }
        say(&mut connection, &reply(2)).await;
        assert_eq!(next_event(&mut events, count).await, 2);
    }
}

#[tokio::test]
async fn a_removal_is_recognised_by_its_code() {
    let removed = Some(RefusalCode::UserRemoved);
    for (rest, expected) in [
        ("Easypeers-Refusal: removed\r\n\r\nno", removed),
        ("\r\nthe user has been removed", None),
        ("Easypeers-Refusal: bad_token\r\n\r\nhas been removed", None),
    ] {
        let server = Server::bind().await;
        let (_trackers, mut events) = join(&[server.url()]);
        let (mut stream, _) = server.0.accept().await.unwrap();
        assert!(stream.read(&mut [0; 1024]).await.unwrap() > 0);
        let response = format!("HTTP/1.1 401 Unauthorized\r\n{rest}\n");
        stream.write_all(response.as_bytes()).await.unwrap();
        let code = loop {
            if let TrackerEvent::Lost { code, .. } = events.recv().await.unwrap() {
                break code;
            }
        };
        assert_eq!(code, expected, "{rest}");
    }
}
