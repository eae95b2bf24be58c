//! Formats the terminal chat's replies to the commands `/msg`, `/who` and `/peers`.

use easypeers::{Easypeers, PeerInfo, Receipt};

use crate::chat::labels::distinct_start;
use crate::chat::members::Members;

/// Says whether a direct message was delivered. `line` identifies the line that the user typed.
pub(crate) fn receipt(line: &str, to: &str, receipt: Receipt) -> String {
    match receipt {
        Receipt::Delivered { .. } => format!("* Delivered to {to}."),
        Receipt::Unreachable => format!("! {line} not delivered: {to} is unreachable"),
        Receipt::Timeout => format!("! {line} may not have arrived: {to} sent no receipt in time"),
        _ => format!("* Sent to {to}, who sends no receipts."),
    }
}

/// The reply to `/who`: the members by name, each with the start of its address. The member that
/// the room has elected as its host is marked.
pub(crate) fn who(peer: &Easypeers, names: &Members) -> String {
    let mut members = peer.members();
    members.sort_by_cached_key(|member| member.name.to_lowercase());
    members
        .iter()
        .for_each(|member| names.note_name(member.address, &member.name));
    let mut text = match (members.len(), peer.members_are_partial()) {
        (0, _) => "* Nobody else is here.".to_owned(),
        (1, _) => "* One other member is here:".to_owned(),
        (count, false) => format!("* {count} other members are here:"),
        (count, true) => format!("* These are {count} of the other members:"),
    };
    let (host, addresses) = (peer.host(), names.all());
    for member in &members {
        let address = distinct_start(&member.address, &addresses);
        text += &format!("\n  {address}  {}", names.label(&member.address));
        if host == Some(member.address) {
            text += "  (host)";
        }
    }
    if host == Some(peer.address()) {
        text += "\n* You are the host.";
    }
    text
}

/// The reply to `/peers`, with two lines for each link. `details`
/// formats the second line.
pub(crate) fn peers(
    links: &[PeerInfo],
    names: &Members,
    details: impl Fn(&PeerInfo) -> String,
) -> String {
    let mut text = match links.len() {
        0 => "* You have no links.".to_owned(),
        1 => "* You have one link:".to_owned(),
        count => format!("* You have {count} links:"),
    };
    for link in links {
        let (address, label) = (link.address, names.label(&link.address));
        text += &format!("\n  {address}  {label}\n    {}", details(link));
    }
    text
}
