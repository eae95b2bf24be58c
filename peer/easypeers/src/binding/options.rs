//! Converts the options of the JavaScript constructor, which `peer/js/api.js` passes as JSON, to
//! the library's `Options`.

use std::time::Duration;

use serde::Deserialize;
use serde_json::value::RawValue;

use super::requests::Requests;
use super::{Failure, parse};
use crate::{IceServers, Options, Rate, Token, Value};

/// The options as JavaScript passes them. Times are in milliseconds, and `None` keeps the default.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Given<'a> {
    trackers: Vec<String>,
    max_peers: Option<usize>,
    timeout: Option<u64>,
    history: Option<u64>,
    can_host: Option<bool>,
    host_timeout: Option<u64>,
    identifier: Option<String>,
    address: Option<String>,
    password: Option<String>,
    key: Option<String>,
    #[serde(borrow)]
    ice_servers: Option<&'a RawValue>,
    /// The limit on broadcasts per second. It takes effect only together with `burst`.
    rate: Option<u32>,
    burst: Option<u32>,
    name: String,
    profile: serde_json::Value,
    transports: Option<Vec<String>>,
    relay_only: bool,
    #[cfg(not(target_family = "wasm"))]
    quic: Option<bool>,
    accept_bridged: bool,
    compat: bool,
    /// Whether the application has given a function that fetches access tokens. Functions cannot be
    /// passed as JSON, so Rust calls it by sending JavaScript a `token` request.
    #[serde(default)]
    token: bool,
    /// Whether that function returns passes (signed permissions from the application's backend)
    /// instead of plain tokens.
    #[serde(default)]
    pass: bool,
}

pub(super) fn read(json: &str, requests: &Requests) -> Result<Options, Failure> {
    let given: Given<'_> = serde_json::from_str(json).map_err(Failure::argument)?;
    let mut options = Options::default();
    let trackers = given.trackers.iter().map(|url| parse(url));
    options.trackers = trackers.collect::<Result<_, _>>()?;
    options.max_peers = given.max_peers.unwrap_or(options.max_peers);
    options.is_max_peers_set = given.max_peers.is_some();
    options.timeout = given.timeout.map_or(options.timeout, Duration::from_millis);
    options.history = given.history.map_or(options.history, Duration::from_millis);
    options.can_host = given.can_host.unwrap_or(options.can_host);
    options.host_timeout = given.host_timeout.map(Duration::from_millis);
    options.identifier = given.identifier.as_deref().map(parse).transpose()?;
    options.address = given.address.as_deref().map(parse).transpose()?;
    options.password = given.password;
    options.key = given.key;
    if let Some(servers) = given.ice_servers {
        // Use a fixed message, because the parser's error could quote a TURN credential.
        let words = "iceServers: expected a list of { urls, username, credential }";
        let servers = serde_json::from_str(servers.get()).map_err(|_| Failure::argument(words))?;
        options.ice_servers = IceServers::Only(servers);
    }
    if let (Some(per_second), Some(burst)) = (given.rate, given.burst) {
        options.limits.author = Rate::new(per_second as f32, burst as f32);
    }
    options.name = given.name;
    options.profile = given.profile;
    if let Some(names) = &given.transports {
        let transports = names.iter().map(|name| parse(name));
        options.transports = transports.collect::<Result<_, _>>()?;
    }
    options.relay_only = given.relay_only;
    #[cfg(not(target_family = "wasm"))]
    {
        options.quic = given.quic.unwrap_or(options.quic);
    }
    options.accept_bridged = given.accept_bridged;
    options.compat = given.compat;
    let requests = requests.clone();
    options.token = given.token.then(|| {
        Token::new(move |url| {
            let fields = serde_json::json!({"url": url});
            let answer = (requests.clone()).ask("token", fields, Value::Bytes([].into()));
            async move {
                match answer.await? {
                    Value::Bytes(token) => Ok(String::from_utf8_lossy(&token).into_owned()),
                    _ => Err(String::new()),
                }
            }
        })
    });
    if given.pass {
        options.token = options.token.map(Token::for_passes);
    }
    Ok(options)
}
