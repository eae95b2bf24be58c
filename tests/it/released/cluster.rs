//! Nodes of a release and of today share one Redis during an upgrade, so they read and write the
//! same bytes.

use std::io::{Read as _, Write as _};
use std::os::unix::net::UnixStream;

use data_encoding::HEXLOWER;
use e2e::Client;
use easypeers_proto::cluster::{
    Body, Counts, Frame, NodeId, NodeStatus, Offers, RelayedAnswer, RelayedOffer,
};
use easypeers_proto::{InfoHash, OfferId, PeerId};
use serde_json::value::RawValue;

use super::{LAST, fixture};
use crate::cluster::redis::{Redis, are_together};

fn released(name: &str) -> Vec<u8> {
    let all = fixture("cluster.txt");
    let line = all.lines().find_map(|line| line.strip_prefix(name));
    HEXLOWER.decode(line.unwrap().trim().as_bytes()).unwrap()
}

#[test]
fn frames_have_the_same_bytes() {
    let raw = |text| serde_json::from_str::<&RawValue>(text).unwrap();
    let (info_hash, peer_id) = (InfoHash::new([1; 20]), PeerId::new([2; 20]));
    let offer = |id| RelayedOffer {
        offer_id: OfferId::new([id; 20]),
        offer: raw(r#"{"type":"offer","sdp":"v=0\r\n"}"#),
    };
    let offers = Offers {
        info_hash,
        peer_id,
        incomplete_only: true,
        offers: vec![offer(3), offer(4)],
    };
    let answer = RelayedAnswer {
        info_hash,
        peer_id,
        to_peer_id: PeerId::new([5; 20]),
        offer_id: OfferId::new([3; 20]),
        answer: raw(r#"{"type":"answer","sdp":"v=0\r\n"}"#),
    };
    for (name, body) in [
        ("offers", Body::Offers(offers)),
        ("answer", Body::Answer(answer)),
        ("ping", Body::Ping(9)),
        ("leave", Body::Leave),
    ] {
        let node = NodeId::new(0x0102_0304_0506_0708);
        let bytes = released(name);
        assert_eq!(Frame { node, body }.encode().unwrap(), bytes, "{name}");
        let read = Frame::decode(&bytes).unwrap();
        assert_eq!(read.encode().unwrap(), bytes, "{name}");
    }
}

#[test]
fn entries_of_the_directory_have_the_same_bytes() {
    let counts = Counts {
        complete: 1,
        incomplete: 2,
        complete_shares: 3,
        incomplete_shares: 4,
        expires_s: 5,
    };
    assert_eq!(counts.encode()[..], released("counts"));
    assert_eq!(Counts::decode(&released("counts")), Ok(counts));
    let status = NodeStatus {
        heartbeat: 1,
        started_s: 2,
        peers: 3,
    };
    assert_eq!(status.encode()[..], released("status"));
    assert_eq!(NodeStatus::decode(&released("status")), Ok(status));
}

/// The frames of this kind that two nodes of the last release exchanged. `record-cluster.mjs` has
/// what their clients did.
fn recorded(kind: &str) -> Vec<Vec<u8>> {
    let all = fixture(&format!("{LAST}/cluster.txt"));
    let frames = all.lines().filter_map(|line| line.strip_prefix(kind));
    let frames = frames.map(|hex| HEXLOWER.decode(hex.trim().as_bytes()).unwrap());
    frames.collect()
}

/// Reads until `wanted` has arrived.
fn wait_for(socket: &mut UnixStream, wanted: &[u8]) {
    let (mut read, mut byte) = (Vec::new(), [0]);
    while !read.ends_with(wanted) {
        (socket.read_exact(&mut byte)).unwrap_or_else(|_| panic!("{wanted:?} is not in {read:?}"));
        read.extend(byte);
    }
}

/// Today's node takes the place of Bob's, and gets the frames of Ann's.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_answers_the_frames_of_other_protocols_as_the_release_did() {
    needs::program!("redis-server");
    let redis = Redis::start(&[]);
    let node = redis.node(&[]);
    are_together(&[&node]).await;
    let channels = redis.ask(&["PUBSUB", "CHANNELS", "ep:n:*"]);
    let channel = channels.lines().find(|line| line.starts_with("ep:n:"));
    let channel = channel.unwrap();
    let id = HEXLOWER.decode(&channel.as_bytes()[5..]).unwrap();
    let publish = |frame: &[u8]| redis.ask(&[b"PUBLISH", channel.as_bytes(), frame]);
    let open = async |path| {
        let stream = e2e::tls::connect(node.address(), None).await.unwrap();
        Client::upgrade(stream, path, &[]).await.unwrap()
    };

    let mut bob = open("/peerjs?key=peerjs&id=bob&token=b").await;
    assert_eq!(bob.next_text().await, r#"{"type":"OPEN"}"#);
    let mut replies = UnixStream::connect(redis.socket()).unwrap();
    replies.set_read_timeout(Some(e2e::wait::DEADLINE)).unwrap();
    let ann = HEXLOWER.encode(&recorded("seek")[0][2..10]);
    write!(replies, "SUBSCRIBE ep:n:{ann}\r\n").unwrap();
    wait_for(&mut replies, b":1\r\n");
    for (question, answer) in [
        (&recorded("claim")[0], &recorded("free")[0]),
        (&recorded("claim")[1], &recorded("taken")[0]),
        (&recorded("seek")[0], recorded("here").last().unwrap()),
    ] {
        publish(question);
        wait_for(&mut replies, &[&answer[..2], &id, &answer[10..]].concat());
    }
    publish(&recorded("message")[0]);
    let offer = r#"{"type":"OFFER","src":"ann","dst":"bob","payload":"hello"}"#;
    assert_eq!(bob.next_text().await, offer);

    let mut subscribers = [open("/y-webrtc").await, open("/trystero").await];
    for client in &mut subscribers {
        let subscribe = r#"{"type":"subscribe","topic":"room","topics":["room"]}"#;
        client.send(subscribe).await;
    }
    let both = || async { node.metric("topics").await == 2.0 };
    e2e::until("both have subscribed", both).await;
    for (mut client, kind) in subscribers.into_iter().zip(["y-webrtc", "trystero"]) {
        publish(&recorded(kind)[0]);
        assert!(client.next_text().await.contains(r#":"hello""#), "{kind}");
    }
}
