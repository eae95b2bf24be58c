//! A bridge without its task.

use easypeers_core::peer::{Ed25519, Signer};
use easypeers_proto::InfoHash;
use easypeers_proto::crypto::{Identity, TopicKey};
use easypeers_proto::wire::description::PeerKind;
use tokio::sync::oneshot;

use super::*;

const LINK: LinkId = LinkId(1);
const OTHER: LinkId = LinkId(2);
const AUTHOR: PeerId = PeerId::new([0xa; 20]);
const NEIGHBOR: PeerId = PeerId::new([0xb; 20]);

fn sign(kind: Kind, content: Content, payload: &[u8]) -> Signed {
    let mut signer = Signer::new(Identity::from_seed(&[1; 32]).into(), 1, Box::new(Ed25519));
    signer.sign(1, kind, content, payload).unwrap()
}

/// A bridge without its task, and what waits for the task.
fn bridge() -> (V1Bridge, mpsc::Receiver<Work>) {
    let identity = Arc::new(Identity::from_seed(&[1; 32]));
    let credentials = Credentials {
        address: identity.address(),
        identity: Arc::clone(&identity),
        secret: TopicKey::from_topic("a topic").into(),
        info_hash: InfoHash::of_topic("a topic"),
        accepts_v1: true,
        kind: PeerKind::Native,
    };
    V1Bridge::new(Arc::new(credentials), Clock::start())
}

fn payload(id: &str, text: &str) -> Vec<u8> {
    let json = format!(r#"{{"id":"{id}","has":[],"message":"{text}","from":"{AUTHOR}"}}"#);
    format!("{}:{json}", json.len()).into_bytes()
}

fn checked(id: &str) -> Done {
    let payload = payload(id, "hello");
    Done::Checked {
        link: LINK,
        payload,
    }
}

#[test]
fn each_link_has_a_rate_of_its_own() {
    let (mut bridge, _queue) = bridge();
    let burst = (0..100).filter(|_| bridge.admit(Mono::ZERO, LINK)).count();
    assert_eq!(burst, 20);
    assert!(bridge.admit(Mono::ZERO, OTHER));
    assert!(bridge.admit(Duration::from_secs(1), LINK));
    let later = (0..100)
        .filter(|_| bridge.admit(Duration::from_secs(1), LINK))
        .count();
    assert_eq!(later, 4);
    bridge.forget_link(LINK);
    assert!(bridge.admit(Duration::from_secs(1), LINK), "a new link");
}

#[test]
fn a_v1_message_is_checked_delivered_forwarded_and_published_once() {
    let (mut bridge, mut queue) = bridge();
    assert!(bridge.on_message(LINK, payload("x0.1", "hello")).is_none());
    assert!(matches!(
        queue.try_recv(),
        Ok(Work::Check { link: LINK, .. })
    ));
    let links = [(LINK, AUTHOR), (OTHER, NEIGHBOR)];
    let actions = bridge.on_done(checked("x0.1"), &links, |_| false);
    let [
        Action::Deliver(message),
        Action::Send { links: to, .. },
        Action::Bridge(body),
    ] = &actions[..]
    else {
        panic!("{actions:?}");
    };
    assert_eq!(
        (message.from, &message.data),
        (AUTHOR, &Data::from("hello"))
    );
    assert!(!message.verified);
    assert_eq!(to[..], [OTHER]);
    assert_eq!(sign(Kind::Bridged, Content::Binary, body).id, message.id);
    let again = bridge.on_done(checked("x0.1"), &links, |_| false);
    let known = bridge.on_done(checked("x0.2"), &links, |_| true);
    assert!(again.is_empty() && known.is_empty());
    assert_eq!(bridge.duplicates(), 2);
}

#[test]
fn a_bridged_message_is_not_published_again() {
    let (mut ours, _queue) = bridge();
    let actions = ours.on_done(checked("x0.1"), &[], |_| false);
    let Some(Action::Bridge(body)) = actions.last() else {
        panic!("{actions:?}");
    };
    let message = &sign(Kind::Bridged, Content::Binary, body);
    let (mut theirs, _queue) = bridge();
    let links = [(OTHER, NEIGHBOR)];
    let actions = theirs.on_bridged(message, 3, &links);
    let [Action::Deliver(delivered), Action::Send { .. }] = &actions[..] else {
        panic!("{actions:?}");
    };
    assert_eq!((delivered.id, delivered.hops), (message.id, 3));
    assert!(theirs.on_bridged(message, 3, &links).is_empty());
    assert_eq!(theirs.duplicates(), 1);
}

#[test]
fn texts_of_members_are_certified_for_v1_neighbours() {
    let (bridge, mut queue) = bridge();
    let text = sign(Kind::Broadcast, Content::Text, b"hello");
    assert!(bridge.bridge(&text, &[]).is_none());
    assert!(queue.try_recv().is_err(), "there are no v1 neighbours");
    assert!(bridge.bridge(&text, &[(LINK, NEIGHBOR)]).is_none());
    let Ok(Work::Make { id, text, .. }) = queue.try_recv() else {
        panic!("nothing to certify");
    };
    assert!(is_from_bridge(&id));
    assert_eq!(text, "hello");
    let bytes = sign(Kind::Broadcast, Content::Binary, &[1]);
    let dropped = bridge.bridge(&bytes, &[(LINK, NEIGHBOR)]);
    assert!(matches!(dropped, Some(Action::Count(Count::Unsent(1)))));
}

#[test]
fn a_v1_neighbour_takes_short_texts_only() {
    let (bridge, mut queue) = bridge();
    let (reply, mut receipt) = oneshot::channel();
    bridge.send_unsealed(LINK, NEIGHBOR, &vec![1].into(), reply);
    assert_eq!(receipt.try_recv().unwrap(), Err(SendError::NotForV1));
    let (reply, mut receipt) = oneshot::channel();
    bridge.send_unsealed(LINK, NEIGHBOR, &"hello".into(), reply);
    assert_eq!(receipt.try_recv().unwrap(), Ok(Receipt::Sent));
    assert!(matches!(
        queue.try_recv(),
        Ok(Work::Make { to: Some(_), .. })
    ));
}

#[tokio::test(start_paused = true)]
async fn a_direct_message_waits_until_no_member_claims_the_address() {
    let (mut bridge, mut queue) = bridge();
    let links = [(LINK, NEIGHBOR)];
    let (reply, mut receipt) = oneshot::channel();
    let asked = bridge.send_direct(LINK, NEIGHBOR, "hello".into(), reply);
    assert!(matches!(
        asked[..],
        [Action::Mesh(Input::FindKeys(NEIGHBOR))]
    ));
    assert!(queue.try_recv().is_err() && receipt.try_recv().is_err());
    let done = bridge.next().await.unwrap();
    bridge.on_done(done, &links, |_| false);
    assert_eq!(receipt.try_recv().unwrap(), Ok(Receipt::Sent));
    assert!(queue.try_recv().is_ok());
    // The next one does not wait.
    let (reply, mut receipt) = oneshot::channel();
    bridge.send_direct(LINK, NEIGHBOR, "again".into(), reply);
    assert_eq!(receipt.try_recv().unwrap(), Ok(Receipt::Sent));
}

#[tokio::test(start_paused = true)]
async fn a_member_that_answers_gets_the_message_and_the_v1_neighbour_does_not() {
    let (mut bridge, mut queue) = bridge();
    let (reply, _receipt) = oneshot::channel();
    bridge.send_direct(LINK, NEIGHBOR, "hello".into(), reply);
    let taken = bridge.take_waiting(NEIGHBOR);
    assert_eq!(taken.len(), 1);
    assert_eq!(taken[0].data, "hello".into());
    let done = bridge.next().await.unwrap();
    // The links of members are not among those of v1 peers.
    bridge.on_done(done, &[], |_| false);
    assert!(queue.try_recv().is_err());
}
