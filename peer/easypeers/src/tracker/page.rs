//! Finds out where a tracker serves its demo page, for the share link that `peer send` prints. This module is
//! not part of the API.

use super::{Connector, TrackerUrl};

/// Whether the page is in `easypeers/` below the tracker's folder, as it is with `--site`.
pub async fn is_moved(url: &TrackerUrl) -> bool {
    let answer = Connector::new()
        .get(url, &url.path_of("easypeers/healthz"))
        .await;
    answer
        .and_then(Result::ok)
        .is_some_and(|body| body == b"ok\n")
}
