//! The first lines of the terminal chat: the user's name, and a share link that opens the same room
//! in a browser.

use std::time::Duration;

use easypeers::tracker::{TrackerUrl, page};
use easypeers::{Easypeers, Status};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use tokio::time::timeout;

use crate::chat::labels;
use crate::settings::args::Arguments;
use crate::settings::tracker_page;
use crate::terminal::text::quote;

/// How long the tracker may take to say where its demo page is.
const PAGE_LOOKUP_TIMEOUT: Duration = Duration::from_secs(5);

/// How long the first report of the members waits for their complete list.
const MEMBER_LIST_TIMEOUT: Duration = Duration::from_secs(10);

/// The characters of a topic that are escaped in a share link.
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_');

/// The first line. `can_type` says whether the user can type messages and commands.
pub(crate) fn first_line(topic: &str, peer: &Easypeers, can_type: bool) -> String {
    let name = labels::written(&peer.me().name);
    let hint = if can_type {
        " Type a message, or /help."
    } else {
        ""
    };
    format!("You are {name} in {}.{hint}", quote(topic))
}

/// Waits until a tracker is reached and the members are known. Returns the line with the share
/// link, if the room has one.
pub(crate) async fn second_line(peer: Easypeers, arguments: &Arguments) -> Option<String> {
    until(&peer, |status| status.trackers > 0).await;
    let members = async {
        tokio::select! {
            _ = peer.joined() => {}
            () = until(&peer, |status| status.code == "alone") => {}
        }
    };
    let (link, _) = tokio::join!(
        timeout(PAGE_LOOKUP_TIMEOUT, share_link(arguments)),
        timeout(MEMBER_LIST_TIMEOUT, members),
    );
    Some(format!("The same room in a browser: {}", link.ok()??))
}

async fn until(peer: &Easypeers, holds: impl Fn(&Status) -> bool) {
    let mut events = peer.events();
    while !holds(&peer.status()) && events.next().await.is_some() {}
}

/// The URL of this room on the tracker's demo page. A room that needs a secret gets none, because
/// secrets are not printed.
async fn share_link(arguments: &Arguments) -> Option<String> {
    if arguments.password.is_some() || arguments.key.is_some() || arguments.identifier.is_some() {
        return None;
    }
    let tracker: TrackerUrl = tracker_page::preferred_tracker(arguments)?;
    if tracker_page::needs_token(&tracker) {
        return None;
    }
    let is_moved = page::is_moved(&tracker).await;
    if !is_moved && !page::is_in_place(&tracker).await {
        return None;
    }
    let topic = utf8_percent_encode(&arguments.topic, ESCAPED);
    Some(format!("{}#{topic}", tracker_page::url(&tracker, is_moved)))
}
