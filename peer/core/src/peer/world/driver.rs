//! What a driver does for a peer, for the tests whose members follow an application step by step.

use std::sync::Arc;
use std::time::Duration;

use easypeers_proto::InfoHash;
use easypeers_proto::crypto::Identity;
use rand::RngExt;

use crate::broadcast::Arrival;
use crate::mesh::{self, Delivered, Input, LinkId};
use crate::peer::{Crypto, Outgoing, Peer, Settings, SharedDocuments};
use crate::random::Random;
use crate::rate::AUTHOR_RATE;
use crate::time::{Mono, Now};

/// A new membership with room for eight links, which it never exchanges.
pub(crate) fn start(
    (identity, documents): (&Arc<Identity>, &SharedDocuments),
    (topic, wall_ms): (InfoHash, u64),
    crypto: Box<dyn Crypto>,
    rng: &mut Random,
) -> Peer {
    let settings = Settings {
        mesh: mesh::Settings {
            me: identity.address(),
            keys: *identity.public(),
            started_ms: wall_ms,
            max_peers: 8,
            rate: AUTHOR_RATE,
            history: Duration::ZERO,
            flip_interval: Duration::from_secs(1_000_000),
            seed: rng.random(),
        },
        has_password: false,
        identity: Arc::clone(identity),
        topic,
        name: "",
        profile: "",
        generation: documents.lock().move_to(topic),
        documents: documents.clone(),
        crypto,
        seed: rng.random(),
    };
    let mono = Mono::ZERO;
    Peer::new(Now { mono, wall_ms }, settings, &Delivered::default())
}

/// Hands over a frame that has arrived. `None` is the end of the link.
pub(crate) fn receive(peer: &mut Peer, now: Now, link: LinkId, frame: Option<Outgoing>) {
    let input = match frame {
        None => Input::LinkClosed(link),
        Some(Outgoing::Frame(frame)) => Input::Frame { link, frame },
        Some(Outgoing::Addition(frame)) => return peer.handle_addition(now, link, frame),
        Some(Outgoing::Gossip {
            hops,
            pushed,
            has,
            message,
        }) => {
            let (id, headline) = (
                message.id,
                mesh::Headline::new(link, hops, pushed, &message),
            );
            match peer.mesh().refusal(now, &headline) {
                _ if peer.mesh().knows(&id) => Input::Duplicate { link, id, pushed },
                Some(refusal) => Input::Refused(headline, refusal),
                None => Input::Gossip(Arrival {
                    link,
                    hops,
                    pushed,
                    has,
                    message,
                }),
            }
        }
    };
    peer.handle(now, input);
}
