//! Offers and answers as the signalling wants them.

use std::net::{IpAddr, Ipv4Addr};

use easypeers_core::session::SessionError;
use easypeers_core::signal::{Settings, Signal};
use easypeers_core::time::Mono;
use easypeers_core::tracker::TrackerId;
use easypeers_proto::InfoHash;
use easypeers_proto::crypto::secret::PasswordError;
use easypeers_proto::crypto::{Identity, Secret, TopicKey};
use easypeers_proto::wire::description::PeerKind;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::*;
use crate::link::{LinkOptions, UdpPorts};

fn credentials(secret: Secret) -> Arc<Credentials> {
    let identity = Arc::new(Identity::from_seed(&[1; 32]));
    Arc::new(Credentials {
        address: identity.address(),
        identity,
        secret,
        info_hash: InfoHash::of_topic("a topic"),
        accepts_v1: false,
        kind: PeerKind::Native,
    })
}

async fn dialer() -> (Dialer, mpsc::Receiver<Job>) {
    with_secret(TopicKey::from_topic("a topic").into()).await
}

async fn with_secret(secret: Secret) -> (Dialer, mpsc::Receiver<Job>) {
    let transport = Transport::new(LinkOptions {
        ice_servers: Vec::new(),
        relay_only: false,
        loopback: true,
        announce_channel: false,
        bind: vec![IpAddr::V4(Ipv4Addr::LOCALHOST)],
        udp_ports: UdpPorts::Any,
        public_addresses: Vec::new(),
        max_message: 16 << 10,
    });
    let (jobs, results) = mpsc::channel(8);
    (
        Dialer::new(
            Arc::new(transport.await.unwrap()),
            credentials(secret),
            jobs,
        ),
        results,
    )
}

/// An attempt as the signalling starts one.
fn attempt() -> AttemptId {
    let me = PeerId::new([1; 20]);
    let mut signal = Signal::new(Settings {
        me,
        has_password: false,
        seed: 1,
    });
    let due = Input::Due {
        tracker: TrackerId::new(0),
        offers_to_publish: 1,
        open_links: 0,
    };
    signal.handle(Mono::ZERO, due, |_| false);
    match signal.poll_output() {
        Some(Output::MakeOffer { attempt }) => attempt,
        other => panic!("{other:?}"),
    }
}

#[tokio::test]
async fn an_offer_waits_for_its_answer_until_it_is_dropped() {
    let (mut dialer, mut results) = dialer().await;
    let attempt = attempt();
    assert!(dialer.on_output(Output::MakeOffer { attempt }).is_none());
    assert_eq!(dialer.connections(), 1);
    let job = results.recv().await.unwrap();
    let made = dialer.on_job(job);
    assert!(matches!(
        made[..],
        [Action::Signal(Input::OfferMade { .. })]
    ));
    assert_eq!(dialer.offers.len(), 1);
    dialer.on_output(Output::Drop { attempt });
    assert!(dialer.offers.is_empty());
    let accept = Output::Accept {
        attempt,
        peer: PeerId::new([2; 20]),
        sdp: String::new(),
    };
    let late = dialer.on_output(accept);
    assert!(matches!(
        late,
        Some(Action::Signal(Input::AttemptFailed { .. }))
    ));
}

/// Makes a peer with `theirs` answer the offer of one with `ours`. Returns the refusal.
async fn refusal(ours: Secret, theirs: Secret) -> Option<SessionError> {
    let (mut offerer, mut offers) = with_secret(ours).await;
    offerer.on_output(Output::MakeOffer { attempt: attempt() });
    let Some(Job::Offered { result, .. }) = offers.recv().await else {
        panic!("an offer");
    };
    let (mut answerer, mut answers) = with_secret(theirs).await;
    answerer.on_output(Output::MakeAnswer {
        attempt: attempt(),
        peer: Identity::from_seed(&[1; 32]).address(),
        sdp: result.unwrap().sdp(),
    });
    let job = answers.recv().await.unwrap();
    match answerer.on_job(job)[..] {
        [
            Action::LinkRefused(error),
            Action::Signal(Input::AnswerFailed { .. }),
        ] => Some(error),
        [Action::Signal(Input::AnswerMade { .. })] => None,
        ref other => panic!("{other:?}"),
    }
}

#[tokio::test]
async fn an_offer_of_a_peer_without_our_kind_of_secret_is_refused() {
    let open = || Secret::from(TopicKey::from_topic("a topic"));
    let password =
        |password: &str| Secret::from_password(password, &InfoHash::of_topic("a topic")).unwrap();
    let none = refusal(open(), password("opensesame")).await;
    assert_eq!(none, Some(PasswordError::Missing.into()));
    let not_asked = refusal(password("opensesame"), open()).await;
    assert_eq!(not_asked, Some(PasswordError::Unexpected.into()));
    assert_eq!(refusal(open(), open()).await, None);
    let other = refusal(password("opensesame"), password("guess")).await;
    assert_eq!(other, None, "that shows later");
}

#[tokio::test]
async fn an_offer_that_cannot_be_made_fails_its_attempt_and_is_told_once() {
    let (mut dialer, mut results) = dialer().await;
    let mut fail = || {
        dialer.on_job(Job::Offered {
            attempt: attempt(),
            result: Err(LinkError::NoAddress.into()),
        })
    };
    let failed = fail();
    let [
        Action::Obstacle(Some(reason)),
        Action::Signal(Input::OfferFailed { .. }),
    ] = &failed[..]
    else {
        panic!("{failed:?}");
    };
    assert_eq!(*reason, LinkError::NoAddress.to_string());
    assert_eq!(fail().len(), 1, "no news");
    let attempt = attempt();
    dialer.on_output(Output::MakeOffer { attempt });
    let made = dialer.on_job(results.recv().await.unwrap());
    assert!(matches!(made[..], [Action::Obstacle(None), _]), "{made:?}");
}

/// An offer without the TURN server that a peer needs would be answered in vain.
#[tokio::test]
async fn the_first_offers_wait_for_the_servers_that_trackers_name() {
    let stun = tokio::net::UdpSocket::bind("127.0.0.1:0").await.unwrap();
    let server = IceServer {
        urls: vec![format!("stun:{}", stun.local_addr().unwrap())],
        username: None,
        credential: None,
    };
    for (servers, asked) in [(None, false), (Some(vec![server]), true)] {
        let (mut dialer, mut results) = dialer().await;
        dialer.named.send_replace(IceState::Asking);
        let attempt = attempt();
        dialer.on_output(Output::MakeOffer { attempt });
        let actions = dialer.on_job(Job::IceServers(servers));
        assert!(actions.is_empty(), "nothing to renew: {actions:?}");
        let made = dialer.on_job(results.recv().await.unwrap());
        assert!(matches!(
            made[..],
            [Action::Signal(Input::OfferMade { .. })]
        ));
        assert_eq!(stun.try_recv(&mut [0; 64]).is_ok(), asked);
    }
}

/// Behind a symmetric NAT they would be useless as long as they last.
#[tokio::test]
async fn offers_that_did_not_wait_for_a_slow_tracker_are_renewed() {
    let tracker = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("ws://{}", tracker.local_addr().unwrap());
    let options = Options {
        trackers: vec![url.parse().unwrap()],
        ..Options::default()
    };
    let (mut dialer, mut results) = dialer().await;
    dialer.look_for_ice_servers(&options);
    dialer.on_time(Mono::ZERO);
    dialer.on_output(Output::MakeOffer { attempt: attempt() });
    let (mut request, _) = tracker.accept().await.unwrap();
    assert!(request.read(&mut [0; 1024]).await.unwrap() > 0);
    let mut next = async |dialer: &mut Dialer| dialer.on_job(results.recv().await.unwrap());
    let is_made = |actions: &[Action]| {
        let mut actions = actions.iter();
        actions.any(|action| matches!(action, Action::Signal(Input::OfferMade { .. })))
    };
    while !is_made(&next(&mut dialer).await) {}
    let answer = b"HTTP/1.1 200 OK\r\n\r\n[{\"urls\":\"stun:127.0.0.1:9\"}]";
    request.write_all(answer).await.unwrap();
    drop(request);
    let renewed = next(&mut dialer).await;
    assert!(
        matches!(renewed[..], [Action::Signal(Input::OffersOutdated)]),
        "{renewed:?}"
    );
}

/// A tracker that starts after its peers names its TURN server to them all the same.
#[tokio::test]
async fn a_tracker_that_was_away_is_asked_again_soon() {
    let options = Options {
        trackers: vec!["ws://127.0.0.1:9".parse().unwrap()],
        ..Options::default()
    };
    let (mut dialer, _results) = dialer().await;
    dialer.look_for_ice_servers(&options);
    assert_eq!(dialer.deadline(), Some(Mono::ZERO));
    let started = Duration::from_secs(1);
    dialer.on_time(started);
    assert_eq!(dialer.deadline(), Some(started + ICE_REFRESH_INTERVAL));
    assert!(dialer.on_connected(true, None), "offers lack its servers");
    assert_eq!(dialer.deadline(), Some(started), "at once the first time");
    dialer.on_time(started);
    assert!(!dialer.on_connected(true, None));
    assert!(!dialer.on_connected(true, None));
    assert_eq!(dialer.deadline(), Some(started + ICE_RECONNECT_INTERVAL));
}

/// A request that timed out says nothing about the tracker's servers.
#[tokio::test]
async fn a_request_without_an_answer_is_repeated_with_growing_pauses() {
    let options = Options {
        trackers: vec!["ws://127.0.0.1:9".parse().unwrap()],
        ..Options::default()
    };
    let (mut dialer, mut results) = dialer().await;
    dialer.look_for_ice_servers(&options);
    let mut now = Mono::ZERO;
    for pause in [2, 4, 8].map(Duration::from_secs) {
        dialer.on_time(now);
        while dialer.deadline() == Some(now + ICE_REFRESH_INTERVAL) {
            dialer.on_job(results.recv().await.unwrap());
        }
        now += pause;
        assert_eq!(dialer.deadline(), Some(now));
    }
    dialer.on_time(now);
    dialer.on_job(Job::IceRequestEnded(true));
    assert_eq!(dialer.deadline(), Some(now + ICE_REFRESH_INTERVAL));
}

/// An operator who sets `--no-stun` does not want the default server to learn of the users.
#[tokio::test]
async fn the_default_server_is_asked_only_if_the_trackers_leave_it_to_the_peer() {
    let stun = tokio::net::UdpSocket::bind("127.0.0.1:0").await.unwrap();
    for (job, is_connected, asked) in [
        (Job::IceServers(Some(Vec::new())), true, false),
        (Job::IceServersLate, true, false),
        (Job::IceServers(None), false, false),
        (Job::IceServers(None), true, true),
    ] {
        let (mut dialer, mut results) = dialer().await;
        dialer.default = vec![IceServer {
            urls: vec![format!("stun:{}", stun.local_addr().unwrap())],
            username: None,
            credential: None,
        }];
        dialer.named.send_replace(IceState::Asking);
        if is_connected {
            dialer.on_connected(false, None);
        }
        let attempt = attempt();
        dialer.on_output(Output::MakeOffer { attempt });
        // Lets the offer's task run until it waits.
        tokio::task::yield_now().await;
        dialer.on_job(job);
        dialer.on_job(Job::IceServersLate);
        let made = dialer.on_job(results.recv().await.unwrap());
        assert!(matches!(
            made[..],
            [Action::Signal(Input::OfferMade { .. })]
        ));
        assert_eq!(stun.try_recv(&mut [0; 64]).is_ok(), asked);
    }
}

#[tokio::test]
async fn the_default_server_is_used_when_a_tracker_without_a_list_connects() {
    for (was_lost, is_used) in [(false, true), (true, false)] {
        let (mut dialer, _results) = dialer().await;
        dialer.trackers = vec!["ws://127.0.0.1:9".parse().unwrap()];
        dialer.default = vec![IceServer {
            urls: vec!["stun:127.0.0.1:9".to_owned()],
            username: None,
            credential: None,
        }];
        dialer.on_job(Job::IceServers(None));
        assert!(dialer.on_connected(was_lost, None), "offers are made again");
        // A tracker that was down has said nothing yet, so it is asked again first.
        assert_eq!(!dialer.ice_urls.is_empty(), is_used);
    }
}

#[tokio::test]
async fn offers_are_renewed_when_a_tracker_names_other_servers() {
    let (mut dialer, _results) = dialer().await;
    let server = |credential: &str| IceServer {
        urls: vec!["turn:127.0.0.1:3478".to_owned()],
        username: Some("user".to_owned()),
        credential: Some(credential.to_owned()),
    };
    let changed = dialer.on_job(Job::IceServers(Some(vec![server("first")])));
    assert!(matches!(
        changed[..],
        [Action::Signal(Input::OffersOutdated)]
    ));
    let same = dialer.on_job(Job::IceServers(Some(vec![server("second")])));
    assert!(same.is_empty(), "only the credential changed");
}

#[test]
fn peers_of_local_trackers_need_no_stun_server() {
    let urls = |urls: &[&str]| -> Vec<TrackerUrl> {
        urls.iter().map(|url| url.parse().unwrap()).collect()
    };
    assert_eq!(default_ice_servers(&urls(&["ws://localhost:3000"])), []);
    let public = urls(&["ws://localhost:3000", "wss://tracker.example"]);
    assert_eq!(default_ice_servers(&public).len(), 1);
}
