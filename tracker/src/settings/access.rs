//! Access control: which infohashes the tracker serves, and which IP addresses, web origins and
//! access tokens it accepts. The lists are read at the start, and again on SIGHUP.
//!
//! This file also parses the lists of infohashes, and holds the networks of `--nearby`, which are
//! reloaded together with them.

use std::collections::{HashMap, HashSet};
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use easypeers_cli::file;
use easypeers_proto::InfoHash;

use crate::settings::nearby::{Places, Unusable};
use crate::settings::networks::Networks;
use crate::settings::token::{Grant, TokenError, TokenKeys};
use crate::settings::{Origin, Settings};

/// The longest message for refused clients, in bytes. A longer text is probably the rest of a
/// one-line list after a mistyped infohash, so it is an error.
const MAX_MESSAGE_BYTES: usize = 64 << 10;

/// Why a list could not be read.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum AccessError {
    /// The file cannot be read.
    #[error("{flag}: cannot read {path}: {error}", path = path.display())]
    Read {
        /// The setting that names it.
        flag: &'static str,
        /// Which file.
        path: PathBuf,
        /// What the system said.
        error: std::io::Error,
    },
    /// A line of the file is not an infohash.
    #[error("{path}:{line}: an infohash has 40 hexadecimal digits, got {text:?}", path = path.display())]
    Line {
        /// Which file.
        path: PathBuf,
        /// Counted from 1.
        line: usize,
        /// The word that is not an infohash.
        text: String,
    },
    /// The keys for access tokens cannot be loaded.
    #[error(transparent)]
    Token(#[from] TokenError),
}

/// The current rules for access. A reload replaces them as a whole.
#[derive(Debug, Default)]
pub(crate) struct Access {
    /// Refused infohashes with the message for their clients.
    deny: HashMap<InfoHash, Arc<str>>,
    /// If there is an allow list, only its infohashes are served.
    allow: Option<HashMap<InfoHash, Arc<str>>>,
    /// The web origins that may connect. If it is empty, all may.
    origins: HashSet<String>,
    /// Web origins that are refused, as browsers send them, or `*` for all.
    denied_origins: HashSet<String>,
    pub(crate) denied_addresses: Networks,
    /// If there are keys, every client needs a token.
    tokens: Option<TokenKeys>,
    /// Which addresses are close to each other, for `--nearby`.
    pub(crate) places: Places,
}

/// Whether an infohash is served. One on the deny list comes with the message for its clients,
/// which may be empty. `NotAllowed` means that an allow list lacks it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Verdict<'a> {
    Served,
    Denied(&'a str),
    NotAllowed,
}

/// The deny list that a client is on.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Denial {
    Address,
    Origin,
}

impl Access {
    pub(crate) fn load(settings: &Settings) -> Result<Self, AccessError> {
        let deny = settings.deny_file.as_deref();
        let deny = deny.map(|path| read("--deny-file", path)).transpose()?;
        let allow = settings.allow_file.as_deref();
        let allow = allow.map(|path| read("--allow-file", path)).transpose()?;
        if allow.as_ref().is_some_and(HashMap::is_empty) {
            tracing::warn!(
                "--allow-file lists no infohash, so the tracker refuses every room and torrent; \
                 add those to serve, or remove the setting"
            );
        }
        Ok(Self {
            deny: deny.unwrap_or_default(),
            allow,
            tokens: TokenKeys::of(settings)?,
            origins: settings
                .allow_origin
                .iter()
                .map(Origin::to_string)
                .collect(),
            denied_origins: settings.deny_origin.iter().map(Origin::to_string).collect(),
            denied_addresses: Networks::new(&settings.deny_address),
            places: Places::load(&settings.nearby).map_err(|Unusable { flag, path, error }| {
                AccessError::Read { flag, path, error }
            })?,
        })
    }

    /// Returns the deny list that a client is on, if any. `origin` is empty for clients that are
    /// not browsers.
    pub(crate) fn denial(&self, address: IpAddr, origin: &str) -> Option<Denial> {
        let origins = &self.denied_origins;
        if self.denied_addresses.contains_client(address) {
            Some(Denial::Address)
        } else if !origin.is_empty() && (origins.contains(origin) || origins.contains("*")) {
            Some(Denial::Origin)
        } else {
            None
        }
    }

    /// Whether a web page from `origin` may connect. `host` is the request's header `Host`, by
    /// which the tracker recognises its own pages. Clients without an origin are always accepted,
    /// because a program could send any origin anyway.
    pub(crate) fn admits(&self, origin: Option<&str>, host: Option<&str>) -> bool {
        let Some(origin) = origin else { return true };
        self.allows_origin(origin) || host.is_some_and(|host| is_own_page(origin, host))
    }

    /// Whether `--allow-origin` accepts this origin.
    pub(crate) fn allows_origin(&self, origin: &str) -> bool {
        self.origins.is_empty() || self.origins.contains(origin) || self.origins.contains("*")
    }

    /// Returns what a client with this access token may do. The error tells the client why it may
    /// not connect.
    pub(crate) fn grant(&self, token: Option<&str>) -> Result<Grant, &'static str> {
        match &self.tokens {
            Some(keys) => keys.grant(token),
            None => Ok(Grant::default()),
        }
    }

    /// Whether one of the token keys is an Ed25519 key, which the authentication of users requires.
    pub(crate) fn has_issuer(&self) -> bool {
        (self.tokens.as_ref()).is_some_and(TokenKeys::has_issuer)
    }

    /// Whether one of the Ed25519 keys has signed this JWT.
    pub(crate) fn is_from_issuer(&self, jwt: &str) -> bool {
        (self.tokens.as_ref()).is_some_and(|keys| keys.is_from_issuer(jwt))
    }

    /// Whether a connected client may stay at the Unix time `now_s`, given the current keys.
    pub(crate) fn admits_still(&self, grant: &Grant, now_s: u64) -> bool {
        (self.tokens.as_ref()).is_none_or(|keys| keys.admit_still(grant, now_s))
    }

    pub(crate) fn has_allow_list(&self) -> bool {
        self.allow.is_some()
    }

    /// Whether an infohash is served. The deny list overrides the allow list.
    pub(crate) fn verdict(&self, info_hash: &InfoHash) -> Verdict<'_> {
        if let Some(message) = self.deny.get(info_hash) {
            return Verdict::Denied(message);
        }
        match &self.allow {
            Some(allow) if !allow.contains_key(info_hash) => Verdict::NotAllowed,
            _ => Verdict::Served,
        }
    }
}

/// Whether the tracker itself has served the page. Ports are not compared, because a proxy may add
/// one to `Host` or leave it out.
pub(crate) fn is_own_page(origin: &str, host: &str) -> bool {
    fn name(address: &str) -> &str {
        match address.rsplit_once(':') {
            Some((name, port)) if port.bytes().all(|byte| byte.is_ascii_digit()) => name,
            _ => address,
        }
    }
    let page = origin.split_once("://");
    page.is_some_and(|(_, page)| name(page).eq_ignore_ascii_case(name(host)))
}

/// Reads an allow list or a deny list. Each line has infohashes in 40 hex digits, and then an
/// optional message.
fn read(flag: &'static str, path: &Path) -> Result<HashMap<InfoHash, Arc<str>>, AccessError> {
    let unreadable = |error| AccessError::Read {
        flag,
        path: path.to_owned(),
        error,
    };
    let mut list = HashMap::new();
    // Consecutive entries with the same message share one copy of it.
    let mut last_message = Arc::<str>::default();
    for line in file::read_list(path).map_err(unreadable)?.entries() {
        let line = line.map_err(unreadable)?;
        let (info_hashes, message) = entry(line.text);
        if (info_hashes.is_empty() && !message.is_empty()) || message.len() > MAX_MESSAGE_BYTES {
            let word = message
                .split(is_separator)
                .find(|word| !word.is_empty())
                .unwrap_or(message);
            return Err(AccessError::Line {
                path: path.to_owned(),
                line: line.number,
                text: word.chars().take(60).collect(),
            });
        }
        if *last_message != *message {
            last_message = message.into();
        }
        list.extend(
            info_hashes
                .into_iter()
                .map(|hash| (hash, Arc::clone(&last_message))),
        );
    }
    Ok(list)
}

/// Splits a line into its infohashes and its message, and drops a comment.
fn entry(line: &str) -> (Vec<InfoHash>, &str) {
    let is_comment = |&(at, _): &(usize, &str)| {
        let (before, after) = (&line[..at], &line[at + 1..]);
        // A `#` starts a comment only if it has whitespace on both sides or ends the line, so that
        // "Ticket #12" stays in a message.
        before.ends_with(char::is_whitespace)
            && after.chars().next().is_none_or(char::is_whitespace)
    };
    let comment = line.match_indices('#').find(is_comment);
    let line = comment.map_or(line, |(at, _)| &line[..at]);
    let mut rest = line.trim_end_matches(is_separator);
    let mut info_hashes = Vec::new();
    loop {
        let (word, after) = first_word(rest);
        let (next, _) = first_word(after);
        match word.trim_matches('"').parse() {
            Ok(info_hash) => info_hashes.push(info_hash),
            // sha1sum prints this file name after the hash of its standard input.
            Err(_) if matches!(word, "-" | "*-") && is_infohash_or_end(next) => {}
            Err(_) if rest.starts_with('#') => return (info_hashes, ""),
            Err(_) => return (info_hashes, rest),
        }
        rest = after;
    }
}

fn is_infohash_or_end(word: &str) -> bool {
    word.is_empty() || word.starts_with('#') || word.parse::<InfoHash>().is_ok()
}

/// Commas and semicolons also separate infohashes, because spreadsheets export lists that way.
fn is_separator(c: char) -> bool {
    c.is_whitespace() || matches!(c, ',' | ';')
}

fn first_word(text: &str) -> (&str, &str) {
    let (word, rest) = text.split_once(is_separator).unwrap_or((text, ""));
    (word, rest.trim_start_matches(is_separator))
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    fn file(name: &str, text: &str) -> PathBuf {
        let path = std::env::temp_dir().join(format!("tracker-{}-{name}", std::process::id()));
        fs::write(&path, text).unwrap();
        path
    }

    #[test]
    fn lists_have_comments_messages_and_either_case() {
        let hash = "00ff10203040506070809a0b0c0d0e0f11121314";
        let path = file(
            "deny",
            &format!("# why\n\n {}  not here \n", hash.to_uppercase()),
        );
        let settings = Settings {
            deny_file: Some(path.clone()),
            ..Settings::default()
        };
        let access = Access::load(&settings).unwrap();
        assert_eq!(
            access.verdict(&hash.parse().unwrap()),
            Verdict::Denied("not here")
        );
        assert_eq!(access.verdict(&InfoHash::of_topic("x")), Verdict::Served);
        let settings = Settings {
            allow_file: Some(path.clone()),
            ..Settings::default()
        };
        let access = Access::load(&settings).unwrap();
        assert_eq!(access.verdict(&hash.parse().unwrap()), Verdict::Served);
        assert_eq!(
            access.verdict(&InfoHash::of_topic("x")),
            Verdict::NotAllowed
        );
        fs::remove_file(path).unwrap();
    }

    #[test]
    fn a_line_has_infohashes_and_a_message_without_notes() {
        let hashes = [InfoHash::of_topic("a"), InfoHash::of_topic("b")];
        for (line, count, message) in [
            ("A  -", 1, ""),
            ("A *-", 1, ""),
            ("A  - # the topic a", 1, ""),
            ("A # note", 1, ""),
            ("A #note", 1, ""),
            ("A gone # note", 1, "gone"),
            ("A see ticket #12, or ask", 1, "see ticket #12, or ask"),
            ("A - gone", 1, "- gone"),
            ("A B", 2, ""),
            ("A  - B  -", 2, ""),
            ("A, B gone", 2, "gone"),
            ("\"A\";gone", 1, "gone"),
            (";;", 0, ""),
        ] {
            let text = line.replace('A', &hashes[0].to_string());
            let text = text.replace('B', &hashes[1].to_string());
            assert_eq!(entry(&text), (hashes[..count].to_vec(), message), "{line}");
        }
    }

    #[test]
    fn a_bad_line_is_named() {
        let path = file("bad", "# one\nxyz oops\n");
        let settings = Settings {
            deny_file: Some(path.clone()),
            ..Settings::default()
        };
        let error = Access::load(&settings).unwrap_err().to_string();
        assert!(
            error.contains(":2:") && error.contains("\"xyz\""),
            "{error}"
        );
        fs::remove_file(path).unwrap();
        let settings = Settings {
            allow_file: Some("/nonexistent".into()),
            ..Settings::default()
        };
        let error = Access::load(&settings).unwrap_err().to_string();
        let expected = "--allow-file: cannot read /nonexistent: ";
        assert!(error.starts_with(expected), "{error}");
    }

    #[test]
    fn an_origin_list_is_for_browsers() {
        let access = |origin: &str| {
            let settings = Settings {
                allow_origin: vec![origin.parse().unwrap()],
                ..Settings::default()
            };
            Access::load(&settings).unwrap()
        };
        let one = access("HTTPS://Example.org:443/");
        let host = Some("tracker.example");
        assert!(one.admits(Some("https://example.org"), host) && one.admits(None, host));
        for other in ["http://example.org", "https://example.org:8443", "null"] {
            assert!(!one.admits(Some(other), host), "{other}");
        }
        for any in [access("*"), Access::default()] {
            assert!(any.admits(Some("https://anything.example"), host));
        }
    }

    #[test]
    fn the_trackers_own_page_needs_no_mention() {
        let access = Access {
            origins: ["https://example.org".to_owned()].into(),
            ..Access::default()
        };
        for (page, host, own) in [
            ("https://tracker.example", "tracker.example", true),
            ("https://tracker.example", "Tracker.example:443", true),
            ("https://tracker.example:8443", "tracker.example", true),
            ("http://[::1]:3000", "[::1]:3000", true),
            ("http://[::1]", "[::1]", true),
            ("https://tracker.example.org", "tracker.example", false),
            ("null", "null", false),
        ] {
            assert_eq!(access.admits(Some(page), Some(host)), own, "{page} {host}");
        }
        assert!(!access.admits(Some("https://tracker.example"), None));
    }
}
