//! The user's config file, `easypeers/peer.toml` in the system's folder for settings. It names the
//! trackers for a command line that has none. docs/compatibility.md has the format.
//!
//! The environment variable `EASYPEERS_TRACKER` takes precedence over the file.

use std::path::PathBuf;

use anyhow::{Context, anyhow, bail};
use easypeers::tracker::TrackerUrl;
use easypeers_cli::file;
use toml::de::{DeTable, DeValue};

const EXAMPLE: &str = "tracker = \"wss://tracker.example\"";

/// The path of the config file, or `None` if there is no home folder.
pub(crate) fn path() -> Option<PathBuf> {
    let folder = |name| {
        std::env::var_os(name)
            .map(PathBuf::from)
            .filter(|path| path.is_absolute())
    };
    let usual = || match std::env::consts::OS {
        "windows" => folder("APPDATA"),
        "macos" => folder("HOME").map(|home| home.join("Library/Application Support")),
        _ => folder("HOME").map(|home| home.join(".config")),
    };
    Some(
        folder("XDG_CONFIG_HOME")
            .or_else(usual)?
            .join("easypeers")
            .join("peer.toml"),
    )
}

/// The value of an environment variable. An empty one counts as not set, because that is how
/// Compose passes on a variable that has no value.
fn variable(name: &str) -> Option<String> {
    let value = std::env::var_os(name)?.to_string_lossy().into_owned();
    Some(value).filter(|value| !value.trim().is_empty())
}

/// The trackers in `EASYPEERS_TRACKER`, or else those in the config file. The list is empty if
/// neither exists.
pub(crate) fn trackers() -> anyhow::Result<Vec<TrackerUrl>> {
    if let Some(list) = variable("EASYPEERS_TRACKER") {
        let urls = list
            .split([',', '\n'])
            .map(str::trim)
            .filter(|url| !url.is_empty());
        let urls: Result<_, _> = urls.map(parse_quietly).collect();
        return urls.context("EASYPEERS_TRACKER");
    }
    // `exists` is also false if the home folder cannot be entered, which is common for a service.
    let Some(path) = path().filter(|path| path.exists()) else {
        return Ok(Vec::new());
    };
    let text = file::read(&path).and_then(|text| text.whole());
    let read = text.map_err(Into::into).and_then(|text| parse(&text));
    read.with_context(|| format!("config file {}", path.display()))
}

/// Parses a tracker URL. An error quotes the URL without its query, which may contain an access
/// token.
fn parse_quietly(url: &str) -> anyhow::Result<TrackerUrl> {
    url.parse().map_err(|_| {
        let bare = url.split_once('?').map_or(url, |(bare, _)| bare);
        match bare.parse::<TrackerUrl>() {
            Ok(_) => anyhow!("the query of {bare:?} is malformed; copy the whole URL again"),
            Err(error) => error.into(),
        }
    })
}

/// Reads the file's TOML. It may have `version = 1`, and `tracker` with one URL or a list. Errors
/// name the line.
fn parse(text: &str) -> anyhow::Result<Vec<TrackerUrl>> {
    let line = |offset: usize| {
        text.bytes()
            .take(offset)
            .filter(|byte| *byte == b'\n')
            .count()
            + 1
    };
    let table = DeTable::parse(text).map_err(|error| {
        let at = line(error.span().map_or(0, |span| span.start));
        anyhow!(
            "line {at}: {}; write it with plain spaces and straight quotes, as in {EXAMPLE}",
            error.message()
        )
    })?;
    let mut trackers = Vec::new();
    for (key, value) in table.into_inner() {
        let (at, key) = (line(key.span().start), key.into_inner());
        let values = match (&*key, value.get_ref()) {
            ("version", DeValue::Integer(version)) if version.as_str() == "1" => continue,
            ("version", DeValue::String(version)) if version == "1" => continue,
            ("version", _) => bail!("line {at}: this program reads only version = 1"),
            ("tracker", DeValue::Array(values)) => &values[..],
            ("tracker", _) => std::slice::from_ref(&value),
            _ => bail!(
                "line {at}: unknown key {key:?}; the only setting is {EXAMPLE}, or a list of such URLs"
            ),
        };
        for value in values {
            let at = line(value.span().start);
            let url = value.get_ref().as_str();
            let url = url
                .with_context(|| format!("line {at}: expected a URL in quotes, as in {EXAMPLE}"))?;
            if url.contains(",ws") || url.trim().contains(char::is_whitespace) {
                bail!("line {at}: write several trackers as a list, [\"URL\", \"URL\"]");
            }
            trackers.push(url.parse().with_context(|| format!("line {at}"))?);
        }
    }
    Ok(trackers)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_tracker_or_a_list() {
        for (text, count) in [
            ("", 0),
            ("tracker = 'ws://a'", 1),
            ("version = 1\ntracker = ['ws://a', 'wss://b']", 2),
        ] {
            assert_eq!(parse(text).unwrap().len(), count, "{text}");
        }
    }

    #[test]
    fn an_error_does_not_repeat_a_token() {
        let error = parse_quietly("https://a/?token=SECRET")
            .unwrap_err()
            .to_string();
        assert!(
            error.contains("ws://") && !error.contains("SECRET"),
            "{error}"
        );
    }

    #[test]
    fn a_mistake_is_named_with_its_line() {
        for (text, reason) in [
            ("tracker = ws://a", "straight quotes"),
            ("trackers = ['ws://a']", "unknown key \"trackers\""),
            ("tracker = 3000", "a URL in quotes"),
            ("tracker = 'ws://a/,ws://b'", "as a list"),
            ("tracker = 'https://a'", "expected ws://"),
            ("version = 2", "version = 1"),
        ] {
            let error = format!("{:#}", parse(&format!("# mine\n{text}")).unwrap_err());
            assert!(
                error.starts_with("line 2: ") && error.contains(reason),
                "{error}"
            );
        }
    }
}
