//! `HexAddress`, which names the form in which serde writes a peer address.

use easypeers_proto::PeerId;
use serde::{Deserialize, Serialize};

/// A peer address that serde writes as 40 hexadecimal digits, like a bare [`PeerId`]. JavaScript
/// can compare it with `peer.address` and `from`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct HexAddress(pub PeerId);
