//! Prints the instructions that the user of `peer send` passes on to the receiver: a command, a
//! share link and its QR code.
//!
//! If one of these would not work on another machine, a note says why.

use std::io::{self, IsTerminal};
use std::time::Duration;

use easypeers::tracker::{TrackerUrl, page};
use easypeers_cli::platform::terminal::has_colours;
use qrcode::render::unicode::Dense1x2;
use qrcode::{Color, EcLevel, QrCode};
use serde_json::json;
use tokio::time::timeout;

use super::code::Code;
use super::screen::{Screen, amount};
use crate::settings::args::Arguments;
use crate::settings::config;
use crate::settings::tracker_page::{self, needs_token};

/// How long a tracker may take to say where its demo page is.
const PAGE_LOOKUP_TIMEOUT: Duration = Duration::from_secs(3);

/// Printed in place of the sender's access token, which must stay secret.
const TOKEN: &str = "TOKEN";

/// The width of the light border around a QR code, in modules (squares). The standard asks for
/// four, but then the code would not fit on 24 lines.
const QR_MARGIN: usize = 2;

/// Prints the instructions for an offer of `files` files and `size` bytes, where `None` means a
/// stream. With `--json`, it prints the event `code` instead.
pub(super) async fn print(
    code: &Code,
    (files, size): (usize, Option<u64>),
    arguments: &Arguments,
    screen: &Screen,
) {
    let all = arguments.all_trackers();
    let mut command = format!("peer receive {code}");
    for url in all
        .iter()
        .filter(|url| arguments.trackers.contains(url))
        .map(without_token)
    {
        let is_plain = url
            .chars()
            .all(|character| character.is_ascii_alphanumeric() || ":/.-_%".contains(character));
        let quote = if is_plain { "" } else { "'" };
        command += &format!(" --tracker {quote}{}{quote}", url.replace('\'', "%27"));
    }
    command += if arguments.public { " --public" } else { "" };
    // The share link leads to the demo page of this tracker. We ask the tracker whether the page is
    // at its usual place or in a subfolder.
    let host = tracker_page::preferred_tracker(arguments);
    let host = host.as_ref();
    let link = match host {
        Some(url) => Some(code.link(&tracker_page::url(
            url,
            timeout(PAGE_LOOKUP_TIMEOUT, page::is_moved(url)).await == Ok(true),
        ))),
        None => None,
    };
    let (is_here, has_token) = (
        all.iter().all(TrackerUrl::is_loopback),
        host.is_some_and(needs_token),
    );
    let mut notes = Vec::new();
    if is_here {
        let file =
            config::path().map(|path| format!(", or with tracker = \"URL\" in {}", path.display()));
        notes.push(format!(
            "Another machine cannot reach this tracker as localhost. Use --public, or name a tracker that both reach with --tracker URL{}.",
            file.unwrap_or_default()
        ));
    } else if host.is_some_and(TrackerUrl::is_loopback) {
        notes.push(
            "The link works only on this machine, because its tracker is at localhost.".to_owned(),
        );
    }
    if all.iter().any(needs_token) {
        notes.push(format!("The tracker needs an access token, and yours is not printed. The other side puts one in place of {TOKEN}."));
    }
    let link = link.map(|link| {
        if has_token {
            link.replacen('#', &format!("?token={TOKEN}#"), 1)
        } else {
            link
        }
    });
    let qr = link
        .as_deref()
        .filter(|_| io::stdout().is_terminal() && !has_token)
        .and_then(qr_code);
    // Blank lines are left out below a QR code, so that everything fits on one screen.
    let gap = if qr.is_some() { "" } else { "\n" };
    let place = if is_here { "this" } else { "the other" };
    let mut text = format!(
        "{}Offering {}. On {place} machine, run\n{gap}  {command}{gap}",
        qr.unwrap_or_default(),
        amount(files, size)
    );
    text.extend(
        link.iter()
            .map(|link| format!("\nor open\n{gap}  {link}{gap}")),
    );
    let event = json!({"event": "code", "code": code.to_string(), "link": link, "files": files, "size": size});
    screen.tell(&event, &text);
    for note in notes {
        screen.note(&note);
    }
}

/// The URL with the placeholder `TOKEN` in place of its access token.
fn without_token(url: &TrackerUrl) -> String {
    let url = url.to_string();
    let Some((path, query)) = url.split_once('?') else {
        return url;
    };
    let hide = |field: &str| match field.starts_with("token=") {
        true => format!("token={TOKEN}"),
        false => field.to_owned(),
    };
    format!(
        "{path}?{}",
        Vec::from_iter(query.split('&').map(hide)).join("&")
    )
}

/// Draws a QR code with two rows of modules in each line of text. The characters form the light
/// modules, so without colours the code needs a terminal with a dark background.
fn qr_code(link: &str) -> Option<String> {
    let code = QrCode::with_error_correction_level(link, EcLevel::L).ok()?;
    let modules: Vec<Color> = code.to_colors();
    let mut renderer =
        qrcode::render::Renderer::<Dense1x2>::new(&modules, code.width(), QR_MARGIN as u32);
    let drawn = renderer
        .dark_color(Dense1x2::Light)
        .light_color(Dense1x2::Dark)
        .build();
    let (start, end) = if has_colours() {
        ("\x1b[97;40m", "\x1b[0m")
    } else {
        ("", "")
    };
    Some(
        drawn
            .lines()
            .map(|line| format!("{start}{line}{end}\n"))
            .collect(),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn neither_the_page_nor_the_command_has_the_token() {
        let url = "wss://example.org/a/announce?a=b&token=x/y"
            .parse()
            .unwrap();
        assert_eq!(tracker_page::url(&url, false), "https://example.org/a/");
        assert_eq!(
            without_token(&url),
            "wss://example.org/a/announce?a=b&token=TOKEN"
        );
        assert_eq!(
            tracker_page::url(&"ws://a:1".parse().unwrap(), true),
            "http://a:1/easypeers/"
        );
    }
}
