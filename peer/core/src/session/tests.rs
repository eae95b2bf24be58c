use easypeers_proto::crypto::admission::Role::{Answerer, Offerer};
use easypeers_proto::wire::frame::{Ping, RouteError};

use super::*;

const TOPIC: &str = "session tests";

fn identity(number: u8) -> Arc<Identity> {
    Arc::new(Identity::from_seed(&[number; 32]))
}

fn member(number: u8) -> Credentials {
    let identity = identity(number);
    Credentials {
        address: identity.address(),
        identity,
        secret: TopicKey::from_topic(TOPIC).into(),
        info_hash: InfoHash::of_topic(TOPIC),
        accepts_v1: false,
        kind: PeerKind::Native,
    }
}

/// What member `number` says in its description.
fn hello(number: u8) -> Hello {
    member(number).hello([number ^ 0x55; 32]).unwrap()
}

/// The channel of member `local` with member `remote`. Their certificates have these numbers too.
fn channel(role: Role, local: u8, remote: u8) -> Channel {
    Channel {
        role,
        local_fingerprint: [local; 32],
        remote_fingerprint: [remote; 32],
        topic_key: TopicKey::from_topic(TOPIC),
        nonce: hello(local).nonce,
        remote: Some(hello(remote)),
    }
}

/// The channel of a member with a peer of Easypeers 1.
fn v1_channel(role: Role) -> Channel {
    Channel {
        remote: None,
        ..channel(role, 1, 2)
    }
}

struct Side {
    session: Session,
    /// Bytes that the other side has not received yet.
    out: Vec<u8>,
    events: Vec<SessionEvent>,
    error: Option<SessionError>,
}

impl Side {
    fn new(credentials: Credentials, channel: Channel) -> Self {
        let mut out = Vec::new();
        let session = Session::start(Arc::new(credentials), channel, &mut out);
        Self {
            session,
            out,
            events: Vec::new(),
            error: None,
        }
    }

    fn read(&mut self, mut bytes: &[u8]) {
        while self.error.is_none() {
            match self.session.read(&mut bytes, &mut self.out) {
                Ok(Some(event)) => self.events.push(event),
                Ok(None) => return,
                Err(error) => self.error = Some(error),
            }
        }
    }

    fn admitted(&self) -> Option<(PeerId, u64)> {
        match self.events.first()? {
            SessionEvent::Admitted { peer, token, .. } => Some((*peer, *token)),
            _ => None,
        }
    }
}

/// Alice, who made the offer, and Bob.
fn members() -> (Side, Side) {
    (
        Side::new(member(1), channel(Offerer, 1, 2)),
        Side::new(member(2), channel(Answerer, 2, 1)),
    )
}

/// Carries bytes both ways in pieces of `step` bytes until neither side sends any more.
fn pump(a: &mut Side, b: &mut Side, step: usize) {
    while !(a.out.is_empty() && b.out.is_empty()) {
        let (from_a, from_b) = (std::mem::take(&mut a.out), std::mem::take(&mut b.out));
        from_a.chunks(step).for_each(|piece| b.read(piece));
        from_b.chunks(step).for_each(|piece| a.read(piece));
    }
}

fn frame(frame: impl Into<Frame>) -> Vec<u8> {
    let mut payload = Vec::new();
    frame.into().encode(&mut payload);
    payload
}

#[test]
fn members_admit_each_other_by_the_first_bytes_however_they_are_cut() {
    for step in [1, 7, usize::MAX] {
        let (mut a, mut b) = members();
        let (from_a, from_b) = (std::mem::take(&mut a.out), std::mem::take(&mut b.out));
        from_a.chunks(step).for_each(|piece| b.read(piece));
        from_b.chunks(step).for_each(|piece| a.read(piece));
        let (to_a, to_b) = (a.admitted().unwrap(), b.admitted().unwrap());
        assert_eq!(
            (to_a.0, to_b.0),
            (identity(2).address(), identity(1).address())
        );
        assert_eq!(to_a.1, to_b.1, "one token for one link");
        let payload = frame(RouteError {
            id: easypeers_proto::MessageId::new([1; 20]),
            from: to_a.0,
        });
        write_extended(a.session.number(), &payload, &mut a.out).unwrap();
        pump(&mut a, &mut b, step);
        assert_eq!(b.events.last(), Some(&SessionEvent::Frame(payload)));
        assert!(a.error.is_none() && b.error.is_none());
    }
}

#[test]
fn every_error_has_a_label() {
    let labels: Vec<&str> = SessionError::labels().collect();
    for error in [
        SessionError::OtherSwarm,
        SessionError::Ourselves,
        SessionError::NoCommonExtension,
        SessionError::ForeignAddress,
        SessionError::Early,
        SessionError::Silent,
        SessionError::Left,
        PasswordError::Missing.into(),
        StreamError::NoExtensionId.into(),
        HelloError::Malformed.into(),
        HelloError::OtherVersion.into(),
        ExtensionError::NotADictionary.into(),
        FrameError::Truncated.into(),
        AuthError::Reflected.into(),
    ] {
        assert!(labels.contains(&error.label()), "{error}");
    }
}

#[test]
fn another_secret_or_swarm_is_refused_by_both() {
    let mut by_hash = channel(Answerer, 2, 1);
    by_hash.topic_key = TopicKey::from_info_hash(&InfoHash::of_topic(TOPIC));
    let (mut a, _) = members();
    let mut b = Side::new(member(2), by_hash);
    pump(&mut a, &mut b, usize::MAX);
    let wrong = Some(SessionError::Auth(AuthError::WrongTopicKey));
    assert_eq!((a.error, b.error), (wrong, wrong));
    assert!(a.events.is_empty() && b.events.is_empty());

    let mut other = member(2);
    other.info_hash = InfoHash::of_topic("another");
    let (mut a, _) = members();
    let mut b = Side::new(other, channel(Answerer, 2, 1));
    pump(&mut a, &mut b, usize::MAX);
    let wrong = Some(SessionError::Auth(AuthError::BadSignature));
    assert_eq!((a.error, b.error), (wrong, wrong));
}

/// The channels of Alice, the offerer, and Bob, whose descriptions were changed on their way.
fn with_passwords(
    passwords: [&str; 2],
    fingerprints: [[u8; 2]; 2],
    change: impl Fn(String) -> String,
) -> [Channel; 2] {
    let info_hash = InfoHash::of_topic(TOPIC);
    let secret = |password| Secret::from_password(password, &info_hash).unwrap();
    let [alice, bob] = passwords.map(secret);
    let (alice, bob) = (alice.start([1; 32]), bob.start([2; 32]));
    let (offer, answer) = (alice.line(), bob.line());
    let (offer, answer) = (change(offer), change(answer));
    let [to_alice, to_bob] = [1, 2].map(|number| identity(number).address());
    let keys = [
        alice.finish(Offerer, to_alice, to_bob, &answer).unwrap(),
        bob.finish(Answerer, to_bob, to_alice, &offer).unwrap(),
    ];
    let mut channels = [channel(Offerer, 1, 2), channel(Answerer, 2, 1)];
    for ((channel, key), [local, remote]) in channels.iter_mut().zip(keys).zip(fingerprints) {
        channel.topic_key = key;
        channel.local_fingerprint = [local; 32];
        channel.remote_fingerprint = [remote; 32];
    }
    channels
}

fn connect([a, b]: [Channel; 2]) -> [Option<SessionError>; 2] {
    let (mut a, mut b) = (Side::new(member(1), a), Side::new(member(2), b));
    pump(&mut a, &mut b, usize::MAX);
    for side in [&a, &b] {
        assert_eq!(side.admitted().is_some(), side.error.is_none());
    }
    [a.error, b.error]
}

#[test]
fn only_the_same_password_is_admitted() {
    const DIRECT: [[u8; 2]; 2] = [[1, 2], [2, 1]];
    let wrong = [Some(SessionError::Auth(AuthError::WrongTopicKey)); 2];
    let same = ["opensesame"; 2];
    assert_eq!(
        connect(with_passwords(same, DIRECT, |line| line)),
        [None; 2]
    );
    let other = ["opensesame", "opensesami"];
    assert_eq!(connect(with_passwords(other, DIRECT, |line| line)), wrong);
    // A tracker that puts the line of an exchange of its own into both descriptions.
    let guess = Secret::from_password("guess", &InfoHash::of_topic(TOPIC));
    let guess = guess.unwrap().start([3; 32]);
    let swapped = with_passwords(same, DIRECT, |_| guess.line());
    assert_eq!(connect(swapped), wrong);
    // One that leaves the lines alone, and is at the other end of both connections.
    let between = with_passwords(same, [[1, 9], [2, 8]], |line| line);
    let bad = Some(SessionError::Auth(AuthError::BadSignature));
    assert_eq!(connect(between), [bad; 2]);
}

/// A tracker can change whatever the two descriptions say. Both sides refuse each change, because
/// each signs what it said and what it was told.
#[test]
fn swapped_descriptions_are_refused() {
    type Change = fn(&mut Channel);
    let changes: [(&str, Change); 4] = [
        ("certificate", |channel| channel.remote_fingerprint[0] ^= 1),
        ("role", |channel| channel.role = Offerer),
        ("nonce", |channel| {
            channel.remote.as_mut().unwrap().nonce[0] ^= 1;
        }),
        ("keys", |channel| {
            channel.remote.as_mut().unwrap().keys = hello(3).keys;
        }),
    ];
    for (what, change) in changes {
        let (mut a, _) = members();
        let mut changed = channel(Answerer, 2, 1);
        change(&mut changed);
        let mut b = Side::new(member(2), changed);
        pump(&mut a, &mut b, usize::MAX);
        for side in [&a, &b] {
            let refused = matches!(side.error, Some(SessionError::Auth(_)));
            assert!(
                refused && side.events.is_empty(),
                "{what}: {:?}",
                side.error
            );
        }
    }
}

#[test]
fn a_recorded_proof_and_a_reflected_one_are_refused() {
    let (mut a, mut b) = members();
    let recorded = b.out.clone();
    pump(&mut a, &mut b, usize::MAX);
    assert!(a.admitted().is_some());
    // The same certificates, but this link has another nonce.
    let mut fresh = channel(Offerer, 1, 2);
    fresh.nonce = [7; 32];
    let mut again = Side::new(member(1), fresh);
    again.read(&recorded);
    let error = Some(SessionError::Auth(AuthError::BadSignature));
    assert_eq!(again.error, error);

    let (mut mirror, _) = members();
    let echo = std::mem::take(&mut mirror.out);
    mirror.read(&echo);
    assert_eq!(mirror.error, Some(AuthError::Reflected.into()));
    let mut ourselves = Side::new(member(1), channel(Offerer, 1, 1));
    let echo = std::mem::take(&mut ourselves.out);
    ourselves.read(&echo);
    assert_eq!(ourselves.error, Some(AuthError::OwnKeys.into()));
}

#[test]
fn frames_before_the_proof_are_refused() {
    let ping = frame(Ping {
        token: 1,
        links: 1,
        lateness_ms: 0,
        time_ms: 0,
    });
    let (mut a, mut b) = members();
    let mut early = Vec::new();
    write_extended(FRAME_ID, &ping, &mut early).unwrap();
    early.append(&mut a.out);
    b.read(&early);
    assert_eq!(b.error, Some(SessionError::Early));
    assert!(b.events.is_empty());
}

#[test]
fn who_would_not_be_admitted_is_refused_by_its_description() {
    let (ours, theirs) = (member(1), hello(2));
    let address = theirs.keys.address();
    assert_eq!(ours.check(address, Some(&theirs)), Ok(()));
    let foreign = Err(SessionError::ForeignAddress);
    assert_eq!(ours.check(PeerId::new([9; 20]), Some(&theirs)), foreign);
    let stranger = Err(SessionError::NoCommonExtension);
    assert_eq!(ours.check(address, None), stranger);
    let open = v1(1);
    assert_eq!(open.check(address, None), Ok(()));
    assert_eq!(open.check(PeerId::new([9; 20]), Some(&theirs)), foreign);
}

/// Credentials in compatibility mode.
fn v1(number: u8) -> Credentials {
    Credentials {
        accepts_v1: true,
        ..member(number)
    }
}

#[test]
fn peers_without_a_line_in_their_descriptions_are_v1_peers() {
    let mut stranger = v1(1);
    stranger.address = PeerId::new([9; 20]);
    assert_eq!(
        stranger.hello([1; 32]),
        None,
        "it cannot prove that address"
    );
    // It knows that the other side is a member, which does not help.
    let mut a = Side::new(stranger, channel(Offerer, 1, 2));
    let mut b = Side::new(v1(2), v1_channel(Answerer));
    pump(&mut a, &mut b, 7);
    let peer = PeerId::new([9; 20]);
    assert_eq!(b.events, [SessionEvent::V1 { peer }]);
    let peer = identity(2).address();
    assert_eq!(a.events, [SessionEvent::V1 { peer }]);
}

#[test]
fn v1_peers_are_refused_in_another_swarm_and_outside_of_compatibility_mode() {
    let meet = |a: Credentials, b: Credentials| {
        let mut a = Side::new(a, v1_channel(Offerer));
        let mut b = Side::new(b, v1_channel(Answerer));
        pump(&mut a, &mut b, usize::MAX);
        (a.error, b.error)
    };
    let mut other = v1(2);
    other.info_hash = InfoHash::of_topic("another");
    let error = Some(SessionError::OtherSwarm);
    assert_eq!(meet(v1(1), other), (error, error));
    let error = Some(SessionError::Ourselves);
    assert_eq!(meet(v1(1), v1(1)), (error, error));
    let (_, error) = meet(v1(1), member(2));
    assert_eq!(error, Some(SessionError::NoCommonExtension));

    let mut b = Side::new(v1(2), v1_channel(Answerer));
    let handshake = Handshake::new(InfoHash::of_topic(TOPIC), identity(1).address());
    let mut bytes = handshake.encode();
    bytes[20..28].fill(0);
    b.read(&bytes);
    assert_eq!(b.error, Some(SessionError::NoCommonExtension));
}
