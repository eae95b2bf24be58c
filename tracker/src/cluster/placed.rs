//! Encodes the WebRTC offers that one tracker of a cluster forwards to another, together with their
//! sender's network, so that `--nearby` works across the cluster.
//!
//! Without `--nearby`, they are an ordinary [`Frame`] of offers. Otherwise that frame follows a
//! header:
//!
//! ```text
//! placed = version(1) kind(1) close(1) network(8) provider(8) frame
//! ```
//!
//! The kind is 48 for `prefer` and 49 for `only`, which leaves the lower ones to
//! [signals](super::signal). The numbers in brackets are sizes in bytes. `close` is how many of the
//! first offers are for peers close to the sender. A provider of 0 is unknown.
//!
//! The sender's *place* is its network and its internet provider, by which the receiving node finds
//! peers close to the sender.

use easypeers_proto::cluster::{Body, Frame, FrameError, MAX_FRAME, NodeId, Offers, VERSION};

use crate::core::reach::Reach;
use crate::settings::nearby::{Network, Place};

const KIND_PREFER: u8 = 48;
const KIND_ONLY: u8 = 49;

/// The offers of one announce, and which peers should receive them.
#[derive(Debug, Clone)]
pub(crate) struct PlacedOffers<'a> {
    pub(crate) offers: Offers<'a>,
    /// Which peers the sender of the offers meets under `--nearby`.
    pub(crate) reach: Reach,
    /// This many of the first offers are for peers close to the sender.
    pub(crate) close: usize,
}

impl<'a> PlacedOffers<'a> {
    /// Whether a frame begins with the header. It may still be malformed.
    pub(crate) const fn has_header(bytes: &[u8]) -> bool {
        matches!(bytes, [VERSION, KIND_PREFER | KIND_ONLY, ..]) && bytes.len() <= MAX_FRAME
    }

    pub(crate) fn encode(self, node: NodeId) -> Result<Vec<u8>, FrameError> {
        let body = Body::Offers(self.offers);
        let frame = Frame { node, body }.encode()?;
        let kind = match self.reach {
            Reach::Anywhere => return Ok(frame),
            Reach::Prefer(_) => KIND_PREFER,
            Reach::Only(_) => KIND_ONLY,
        };
        let [network, provider] = self.reach.to_bits().map(u64::to_be_bytes);
        let start = [VERSION, kind, self.close as u8];
        let bytes = [&start[..], &network, &provider, &frame].concat();
        match bytes.len() {
            ..=MAX_FRAME => Ok(bytes),
            _ => Err(FrameError::TooLarge),
        }
    }

    /// Reads offers with or without the header, and returns them with the node that sent them.
    pub(crate) fn decode(bytes: &'a [u8]) -> Result<(NodeId, Self), FrameError> {
        let (reach, close, frame) = match Self::has_header(bytes) {
            true => header(bytes).ok_or(FrameError::Malformed)?,
            false => (Reach::Anywhere, 0, bytes),
        };
        let Frame { node, body } = Frame::decode(frame)?;
        match body {
            Body::Offers(offers) if close <= offers.offers.len() => {
                let placed = Self {
                    offers,
                    reach,
                    close,
                };
                Ok((node, placed))
            }
            _ => Err(FrameError::Malformed),
        }
    }
}

/// Splits a frame into the sender's reach, the number of close offers, and the ordinary frame.
fn header(bytes: &[u8]) -> Option<(Reach, usize, &[u8])> {
    let (&[_, kind, close], rest) = bytes.split_first_chunk()?;
    let (network, rest) = rest.split_first_chunk()?;
    let (provider, frame) = rest.split_first_chunk()?;
    let network = Network::from_bits(u64::from_be_bytes(*network))?;
    let provider = Network::from_bits(u64::from_be_bytes(*provider));
    let reach = match kind {
        KIND_PREFER => Reach::Prefer(Place { network, provider }),
        _ if provider.is_none() => Reach::Only(network),
        _ => return None,
    };
    Some((reach, close.into(), frame))
}

#[cfg(test)]
mod tests {
    use easypeers_proto::cluster::RelayedOffer;
    use easypeers_proto::{InfoHash, OfferId, PeerId};
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;
    use crate::cluster::signal::Signal;

    const NODE: NodeId = NodeId::new(7);

    fn offers() -> Offers<'static> {
        Offers {
            info_hash: InfoHash::new([1; 20]),
            peer_id: PeerId::new([2; 20]),
            incomplete_only: false,
            offers: vec![RelayedOffer {
                offer_id: OfferId::new([3; 20]),
                offer: serde_json::from_str(r#"{"type":"offer","sdp":"v=0"}"#).unwrap(),
            }],
        }
    }

    fn plain() -> Vec<u8> {
        let body = Body::Offers(offers());
        Frame { node: NODE, body }.encode().unwrap()
    }

    #[test]
    fn the_bytes_of_each_kind_stay_as_they_are() {
        let (network, provider) = (Network::from_bits(5).unwrap(), Network::from_bits(6));
        let (prefer, only) = (
            Reach::Prefer(Place { network, provider }),
            Reach::Only(network),
        );
        for (reach, close, header) in [
            (Reach::Anywhere, 0, ""),
            (prefer, 1, "01300100000000000000050000000000000006"),
            (only, 0, "01310000000000000000050000000000000000"),
        ] {
            let placed = PlacedOffers {
                offers: offers(),
                reach,
                close,
            };
            let bytes = placed.encode(NODE).unwrap();
            assert_eq!(bytes, [hex::decode(header).unwrap(), plain()].concat());
            let (node, read) = PlacedOffers::decode(&bytes).unwrap();
            assert!(!Signal::is_one(&bytes));
            assert_eq!((node, read.reach, read.close), (NODE, reach, close));
        }
    }

    proptest! {
        #[test]
        fn what_is_decoded_has_one_encoding(kind in 47..51_u8, header in vec(0..3_u8, 15..19)) {
            let bytes = [&[VERSION, kind], &header[..], &plain()].concat();
            if let Ok((node, placed)) = PlacedOffers::decode(&bytes) {
                prop_assert_eq!(placed.encode(node), Ok(bytes.clone()));
            }
        }
    }
}
