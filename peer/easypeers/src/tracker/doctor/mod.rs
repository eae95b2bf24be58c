//! Why does it not connect? Options go in, findings in plain words come out. This is `peer --doctor`, and
//! no part of the API.
//!
//! It asks only the servers that a peer with these options would ask, and never a default server in place
//! of a tracker that does not answer. Every step has a deadline. `tracker/web/check.js` does the same in
//! a page.
//!
//! - `stun`, `relay` and `visit` observe. `judge` is pure, and has the words.

mod judge;
mod relay;
mod stun;
mod visit;

use easypeers_proto::InfoHash;
use futures_util::future::{join, join_all};
use serde::Serialize;

use crate::model::{IceServer, IceServers, Options, Transport};
use crate::tracker::{self, default_ice_servers};

/// The result of one check.
#[derive(Debug, Clone, Serialize)]
#[non_exhaustive]
pub struct Finding {
    /// `tracker`, `clock`, `udp`, `nat`, `relay` or `fallback`.
    pub check: &'static str,
    /// How it went.
    pub verdict: Verdict,
    /// The tracker or relay that it is about, without a token or password.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub url: Option<String>,
    /// What was seen. It may quote a server.
    pub text: String,
    /// What to do about it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub advice: Option<&'static str>,
}

/// How a check went.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum Verdict {
    /// It works.
    Ok,
    /// Something is wrong or missing, but there is another way.
    Warning,
    /// It keeps this peer from others.
    Failed,
    /// It cannot be told.
    Unknown,
}

/// Runs all checks for a peer of `topic`.
pub async fn examine(topic: &str, options: &Options) -> Vec<Finding> {
    let swarm = (options.identifier).unwrap_or_else(|| InfoHash::of_topic(topic));
    let visits = options.trackers.iter().map(|url| visit::visit(url, swarm));
    let visits = join_all(visits).await;
    let reached: Vec<_> = (options.trackers.iter().zip(&visits))
        .filter_map(|(url, visit)| visit.others.is_ok().then_some(url))
        .collect();
    let servers = match &options.ice_servers {
        IceServers::Only(servers) => Some(servers.clone()),
        IceServers::Auto => {
            let lists = join_all(
                reached
                    .into_iter()
                    .map(|url| tracker::ice_servers(url, None)),
            )
            .await;
            named(lists, options)
        }
    };
    let used = servers.as_deref().unwrap_or_default();
    let (bindings, relays) = join(stun::ask(used, options), relay::try_all(used, options)).await;
    judge::judge(&judge::Seen {
        trackers: (options.trackers.iter().map(|url| url.shown()).zip(visits)).collect(),
        knows_servers: servers.is_some(),
        is_local: options.trackers.iter().all(|url| url.is_local()),
        relay_only: options.relay_only,
        allows_fallback: options.transports.contains(&Transport::WebSocket),
        bindings,
        relays,
    })
}

/// The servers that a peer would use after these answers of its trackers. `None` without any answer.
fn named(lists: Vec<Option<Option<Vec<IceServer>>>>, options: &Options) -> Option<Vec<IceServer>> {
    let answers: Vec<_> = lists.into_iter().flatten().collect();
    if answers.is_empty() {
        return None;
    }
    let best = answers.into_iter().flatten().min_by_key(Vec::is_empty);
    Some(best.unwrap_or_else(|| default_ice_servers(&options.trackers)))
}
