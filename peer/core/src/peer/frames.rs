//! Decodes and validates a neighbour's frame before the driver passes it to the
//! [`Peer`](super::Peer). The mesh does no cryptography, so signatures, the hashes of chunks and
//! the ids of encrypted messages are checked here.

use std::sync::Arc;

use easypeers_proto::PeerId;
use easypeers_proto::crypto::envelope::{Envelope, Kind};
use easypeers_proto::crypto::manifest::{CHUNK, Manifest};
use easypeers_proto::crypto::seal;
use easypeers_proto::wire::frame::{Chunk, Frame, FrameError, Goodbye, GoodbyeReason, Gossip};

use super::bridged::is_bridged;
use super::signatures::Signatures;
use crate::broadcast::Arrival;
use crate::mesh::{Headline, Input, LinkId, Mesh};
use crate::message::Signed;
use crate::time::Now;

/// The result of decoding and validating a frame.
#[derive(Debug)]
pub enum Read {
    /// An input for the mesh.
    Input(Input),
    /// The frame is unknown but optional, or is no longer needed.
    Skip,
    /// The neighbour closes the link, and names members to connect to instead.
    Goodbye(Goodbye),
    /// The neighbour closes the link, because it has another one to this peer.
    Replaced,
    /// The bytes cannot be decoded. The driver must close the link.
    Malformed(FrameError),
    /// A handshake frame has arrived after the handshake. The driver must close the link.
    OutOfPlace,
    /// The content is invalid for this reason, and an honest neighbour would not have forwarded it.
    Wrong(&'static str),
}

/// Decodes a frame that came over a link, and checks what it carries.
pub fn read(
    link: LinkId,
    bytes: &[u8],
    now: Now,
    mesh: &Mesh,
    signatures: &mut Signatures,
) -> Read {
    let frame = match Frame::decode(bytes) {
        Ok(frame) => frame,
        Err(error) => return Read::Malformed(error),
    };
    match frame {
        Frame::Gossip(gossip) => read_gossip(link, gossip, now, mesh, signatures),
        Frame::Chunk(chunk) => read_chunk(link, chunk, mesh),
        Frame::Goodbye(goodbye) if goodbye.reason == GoodbyeReason::Duplicate => Read::Replaced,
        Frame::Goodbye(goodbye) => Read::Goodbye(goodbye),
        Frame::Route(route) if seal::sealed_id(&route.sealed.body) != route.sealed.id => {
            Read::Wrong("sealed message under a wrong id")
        }
        Frame::Auth(_) => Read::OutOfPlace,
        Frame::Unknown(_) => Read::Skip,
        frame => Read::Input(Input::Frame { link, frame }),
    }
}

/// Checks a broadcast. The cheap checks come first, so that a duplicate or a broadcast that the
/// mesh refuses costs no signature verification.
///
/// The verification may be deferred if the broadcast comes from its author's own link (see
/// `signatures`).
fn read_gossip(
    link: LinkId,
    gossip: Gossip,
    now: Now,
    mesh: &Mesh,
    signatures: &mut Signatures,
) -> Read {
    let Gossip {
        way,
        envelope: bytes,
    } = gossip;
    let Ok(envelope) = Envelope::decode(&bytes) else {
        return Read::Wrong("malformed message");
    };
    let id = envelope.id();
    let draft = envelope.draft();
    let origin = envelope.from();
    let headline = Headline {
        link,
        way,
        log: draft.place.map(|place| place.log(origin, draft.epoch)),
        kind: draft.kind,
        id,
        origin,
        epoch: draft.epoch,
        sequence: draft.sequence,
        time_ms: draft.time_ms,
        bytes: bytes.len() as u32,
    };
    if let Some(refusal) = mesh.refusal(now, &headline) {
        return Read::Input(Input::Refused(headline, refusal));
    }
    match draft.kind {
        Kind::Broadcast | Kind::Manifest | Kind::Bridged if draft.place.is_none() => {
            return Read::Wrong("malformed message");
        }
        Kind::Beacon if !draft.payload.is_empty() => {
            return Read::Wrong("beacon with a payload");
        }
        Kind::Broadcast if draft.payload.len() > CHUNK => {
            return Read::Wrong("large broadcast without a manifest");
        }
        Kind::Lookup if draft.payload.len() != size_of::<PeerId>() => {
            return Read::Wrong("malformed message");
        }
        Kind::Broadcast | Kind::Beacon | Kind::Lookup => {}
        Kind::Manifest if Manifest::decode(draft.payload).is_err() => {
            return Read::Wrong("malformed manifest");
        }
        Kind::Manifest => {}
        Kind::Bridged if !is_bridged(&id, draft.payload) => {
            return Read::Wrong("bridged message under a wrong id");
        }
        Kind::Bridged => {}
        _ => return Read::Wrong("no broadcast"),
    }
    let arrival = Arrival {
        link,
        way,
        message: Arc::new(Signed::new(&envelope, Arc::clone(&bytes))),
    };
    if mesh.may_defer_check(now.mono, &arrival) {
        signatures.defer(&arrival.message, link);
    } else if !signatures.verify(&envelope) {
        return Read::Wrong("signature that does not fit");
    }
    Read::Input(Input::Gossip(arrival))
}

/// Checks one chunk of a large broadcast against its hash in the *manifest*, which is the signed
/// list of the hashes of all chunks.
fn read_chunk(link: LinkId, chunk: Chunk, mesh: &Mesh) -> Read {
    let Chunk {
        message,
        index,
        data,
    } = chunk;
    // A chunk may arrive twice, or after its message was completed or abandoned.
    let Some(signed) = mesh.manifest(&message) else {
        return Read::Skip;
    };
    let fits =
        Manifest::decode(signed.payload()).is_ok_and(|manifest| manifest.check(index, &data));
    if !fits {
        return Read::Wrong("piece that does not fit its manifest");
    }
    Read::Input(Input::Chunk {
        link,
        message,
        index,
        data,
    })
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use crate::mesh::{Refusal, Settings};
    use crate::rate::AUTHOR_RATE;
    use crate::time::Mono;
    use easypeers_proto::crypto::Identity;
    use easypeers_proto::crypto::envelope::Draft;
    use easypeers_proto::crypto::place::Place;
    use easypeers_proto::wire::frame::Way;

    use super::*;

    const LINK: LinkId = LinkId(1);
    const NOW_MS: u64 = 1_700_000_000_000;
    const NOW: Now = Now {
        mono: Mono::ZERO,
        wall_ms: NOW_MS,
    };

    fn mesh() -> Mesh {
        let identity = Identity::from_seed(&[1; 32]);
        Mesh::new(Settings {
            me: identity.address(),
            keys: *identity.public(),
            started_ms: NOW_MS,
            max_peers: 6,
            rate: AUTHOR_RATE,
            history: Duration::ZERO,
            flip_interval: Duration::from_secs(1200),
            seed: 1,
        })
    }

    /// A message of another member.
    fn envelope(kind: Kind, payload: &[u8]) -> Vec<u8> {
        let draft = Draft {
            place: (!matches!(kind, Kind::Beacon | Kind::Lookup)).then_some(Place::FIRST),
            ..Draft::new(kind, (NOW_MS, 1), NOW_MS, payload)
        };
        draft.sign(&Identity::from_seed(&[2; 32]))
    }

    fn gossip(envelope: &[u8]) -> Vec<u8> {
        let gossip = Gossip {
            way: Way::default(),
            envelope: envelope.into(),
        };
        let mut bytes = Vec::new();
        Frame::from(gossip).encode(&mut bytes);
        bytes
    }

    fn read(link: LinkId, bytes: &[u8], now: Now, mesh: &Mesh) -> Read {
        super::read(link, bytes, now, mesh, &mut Signatures::default())
    }

    #[test]
    fn a_signed_broadcast_is_gossip_and_an_altered_one_is_wrong() {
        let mesh = mesh();
        let mut envelope = envelope(Kind::Broadcast, b"hello");
        let good = read(LINK, &gossip(&envelope), NOW, &mesh);
        assert!(matches!(good, Read::Input(Input::Gossip(_))), "{good:?}");
        let last = envelope.len() - 1;
        envelope[last] ^= 1;
        let altered = read(LINK, &gossip(&envelope), NOW, &mesh);
        assert!(matches!(altered, Read::Wrong(_)), "{altered:?}");
    }

    /// Verifying a signature is the most expensive step, so replayed messages must not trigger it.
    #[test]
    fn the_signature_of_an_old_message_is_not_checked() {
        let mesh = mesh();
        let mut envelope = envelope(Kind::Broadcast, b"hello");
        let last = envelope.len() - 1;
        envelope[last] ^= 1;
        let later = Now {
            wall_ms: NOW_MS + 6 * 60_000,
            ..NOW
        };
        let read = read(LINK, &gossip(&envelope), later, &mesh);
        let refused = |input: &Input| matches!(input, Input::Refused(_, Refusal::OtherTime));
        assert!(
            matches!(&read, Read::Input(input) if refused(input)),
            "{read:?}"
        );
    }

    #[test]
    fn signed_nonsense_is_wrong() {
        let mesh = mesh();
        for (kind, payload) in [
            (Kind::Manifest, &b"no manifest"[..]),
            (Kind::Bridged, &[0; 20]),
            (Kind::Beacon, b"hello"),
            (Kind::Lookup, &[0; 21]),
            (Kind::Broadcast, &[0; CHUNK + 1]),
        ] {
            let frame = gossip(&envelope(kind, payload));
            let read = read(LINK, &frame, NOW, &mesh);
            assert!(matches!(read, Read::Wrong(_)), "{read:?}");
        }
    }

    #[test]
    fn a_broadcast_outside_any_log_is_wrong() {
        let draft = Draft::new(Kind::Broadcast, (NOW_MS, 1), NOW_MS, b"hello");
        let frame = gossip(&draft.sign(&Identity::from_seed(&[2; 32])));
        let read = read(LINK, &frame, NOW, &mesh());
        assert!(matches!(read, Read::Wrong(_)), "{read:?}");
    }

    #[test]
    fn frames_of_newer_versions_are_skipped_if_they_may_be() {
        let mesh = mesh();
        let skipped = read(LINK, &[0x7f, 0], NOW, &mesh);
        assert!(matches!(skipped, Read::Skip), "{skipped:?}");
        let malformed = read(LINK, &[0xff, 0], NOW, &mesh);
        assert!(matches!(malformed, Read::Malformed(_)), "{malformed:?}");
    }
}
