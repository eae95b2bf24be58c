//! The table without tasks.

use std::time::Duration;

use easypeers_core::mesh::{Input, Settings};
use easypeers_core::message::Class;
use easypeers_core::rate::AUTHOR_RATE;
use easypeers_core::session::SessionError;
use easypeers_core::signal::Signal;
use easypeers_core::time::{Mono, Now};
use easypeers_core::tracker::TrackerId;
use easypeers_proto::crypto::{Identity, TopicKey};
use easypeers_proto::wire::description::PeerKind;
use easypeers_proto::wire::frame::{Frame, Route, Sealed};
use easypeers_proto::{InfoHash, MessageId};

use super::closing::HAND_OVER_TIMEOUT;
use super::*;
use crate::driver::action::Count;

const NOW: Now = Now {
    mono: Mono::ZERO,
    wall_ms: 0,
};

/// An attempt as the signalling starts one.
fn attempt() -> AttemptId {
    let mut signal = Signal::new(signal::Settings {
        me: identity(1).address(),
        has_password: false,
        seed: 1,
    });
    let due = signal::Input::Due {
        tracker: TrackerId::new(0),
        offers_to_publish: 1,
        open_links: 0,
    };
    signal.handle(Mono::ZERO, due, |_| false);
    match signal.poll_output() {
        Some(signal::Output::MakeOffer { attempt }) => attempt,
        other => panic!("{other:?}"),
    }
}

fn identity(number: u8) -> Identity {
    Identity::from_seed(&[number; 32])
}

/// A table without tasks, and a mesh that has nothing but itself.
fn table() -> (LinkTable, Mesh) {
    let identity = Arc::new(identity(1));
    let mesh = Mesh::new(Settings {
        me: identity.address(),
        keys: *identity.public(),
        started_ms: 0,
        max_peers: 6,
        rate: AUTHOR_RATE,
        history: Duration::ZERO,
        flip_interval: Duration::from_secs(1200),
        seed: 1,
    });
    let credentials = Credentials {
        address: identity.address(),
        identity,
        secret: TopicKey::from_topic("a topic").into(),
        info_hash: InfoHash::of_topic("a topic"),
        accepts_v1: false,
        kind: PeerKind::Native,
    };
    let (events, _) = mpsc::channel(1);
    let table = LinkTable::new(Arc::new(credentials), &Options::default(), events);
    (table, mesh)
}

fn admitted(number: u8) -> FromLink {
    let identity = identity(number);
    FromLink::Admitted {
        peer: identity.address(),
        keys: *identity.public(),
        offered: true,
        token: 5,
        kind: PeerKind::Browser,
    }
}

/// What waits in an outbox that is closed.
async fn written(outbox: &Outbox) -> Vec<u8> {
    let mut written = Vec::new();
    while let Some(batch) = outbox.take().await {
        written.extend(batch);
    }
    written
}

#[tokio::test]
async fn only_the_peer_that_was_called_gets_the_link() {
    let (mut table, mesh) = table();
    let (link, outbox) = table.insert(Some(attempt()), identity(2).address());
    let actions = table.on_event(link, admitted(3), NOW, &mesh);
    let closed = matches!(actions[..], [Action::Mesh(Input::LinkClosed(closed))] if closed == link);
    assert!(closed, "{actions:?}");
    assert!(written(&outbox).await.is_empty(), "no reason is given");
    let (link, _outbox) = table.insert(Some(attempt()), identity(2).address());
    let actions = table.on_event(link, admitted(2), NOW, &mesh);
    assert!(matches!(
        actions[..],
        [Action::Mesh(Input::LinkAdmitted { token: 5, .. })]
    ));
}

#[test]
fn a_link_that_ends_before_it_is_up_fails_its_attempt() {
    let (mut table, mesh) = table();
    let (link, _outbox) = table.insert(Some(attempt()), identity(2).address());
    let closed = FromLink::Closed(Some(SessionError::OtherSwarm));
    let actions = table.on_event(link, closed, NOW, &mesh);
    assert!(
        matches!(
            actions[..],
            [
                Action::LinkRefused(SessionError::OtherSwarm),
                Action::Signal(signal::Input::NotAdmitted { .. }),
                Action::Mesh(Input::LinkClosed(_)),
            ]
        ),
        "{actions:?}"
    );
    let again = table.on_event(link, FromLink::Closed(None), NOW, &mesh);
    assert!(again.is_empty());
}

#[tokio::test]
async fn members_are_told_goodbye_and_strangers_are_not() {
    let (mut table, mesh) = table();
    let (member, to_member) = table.insert(Some(attempt()), identity(2).address());
    let (_stranger, to_stranger) = table.insert(Some(attempt()), identity(3).address());
    table.on_event(member, admitted(2), NOW, &mesh);
    table.leave();
    assert!(!written(&to_member).await.is_empty());
    assert!(written(&to_stranger).await.is_empty());
}

#[tokio::test(start_paused = true)]
async fn a_neighbour_that_takes_nothing_keeps_nobody_from_leaving() {
    let (mut table, _mesh) = table();
    let (_task, mut events) = mpsc::channel(1);
    let (link, _outbox) = table.insert(Some(attempt()), identity(2).address());
    assert_eq!(table.send(&[link], &vec![1].into(), Class::Own, None), 0);
    table.leave();
    let left = tokio::time::timeout(10 * HAND_OVER_TIMEOUT, table.hand_over(&mut events));
    assert_eq!(left.await, Ok(()));
}

#[tokio::test]
async fn a_malformed_frame_closes_the_link_and_a_wrong_one_is_a_fault() {
    let (mut table, mut mesh) = table();
    let (link, outbox) = table.insert(Some(attempt()), identity(2).address());
    for action in table.on_event(link, admitted(2), NOW, &mesh) {
        if let Action::Mesh(input) = action {
            mesh.handle(NOW, input);
        }
    }
    let sealed = Sealed {
        id: MessageId::new([1; 20]),
        from: identity(2).address(),
        to: identity(1).address(),
        body: b"not what the id says".as_slice().into(),
    };
    let route = Route {
        hops: 0,
        hop_limit: 16,
        flood: false,
        sealed: Arc::new(sealed),
    };
    let mut frame = Vec::new();
    Frame::from(route).encode(&mut frame);
    let wrong = table.on_event(link, FromLink::Frame(frame.clone()), NOW, &mesh);
    assert!(
        matches!(
            wrong[..],
            [
                Action::Count(Count::Rejected),
                Action::Mesh(Input::BrokenRule(_))
            ]
        ),
        "{wrong:?}"
    );
    // GOSSIP, cut short.
    let malformed = table.on_event(link, FromLink::Frame(vec![16, 0]), NOW, &mesh);
    assert!(
        matches!(
            malformed[..],
            [
                Action::Count(Count::Rejected),
                Action::Mesh(Input::LinkClosed(_))
            ]
        ),
        "{malformed:?}"
    );
    assert!(!written(&outbox).await.is_empty(), "the reason");
    mesh.handle(NOW, Input::LinkClosed(link));
    let late = table.on_event(link, FromLink::Frame(frame), NOW, &mesh);
    assert!(late.is_empty(), "it costs nothing any more: {late:?}");
}

#[tokio::test]
async fn a_frame_goes_to_the_links_that_are_named() {
    let (mut table, _mesh) = table();
    let (first, to_first) = table.insert(Some(attempt()), identity(2).address());
    let (_second, to_second) = table.insert(Some(attempt()), identity(3).address());
    let frame: Arc<Vec<u8>> = vec![1, 2, 3].into();
    assert_eq!(
        table.send(&[first, LinkId(99)], &frame, Class::Own, None),
        0
    );
    table.leave();
    assert!(written(&to_first).await.ends_with(&[1, 2, 3]));
    assert!(written(&to_second).await.is_empty());
}
