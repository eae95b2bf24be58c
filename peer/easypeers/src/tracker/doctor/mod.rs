//! Diagnoses why a peer does not connect. It takes the peer's options, and returns findings in
//! plain words. This module implements `peer --doctor`, and is not part of the API.
//!
//! The doctor asks only the servers that a peer with these options would ask, and never a default
//! server in place of a tracker that does not answer. Every step has a deadline. The tracker's
//! `/check` page does the same in a browser.
//!
//! `stun`, `relay` and `visit` make the observations. `judge` does no I/O, and words the findings.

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
    /// The outcome of the check.
    pub verdict: Verdict,
    /// The URL of the tracker or relay that was checked, without a token or password.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub url: Option<String>,
    /// A description of what was observed, which may quote a server.
    pub text: String,
    /// What the user can do about a problem.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub advice: Option<&'static str>,
}

/// How a check went.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum Verdict {
    /// The check has passed.
    Ok,
    /// Something is wrong or missing, but there is another way.
    Warning,
    /// The problem keeps this peer from connecting to others.
    Failed,
    /// The check could not reach a conclusion.
    Unknown,
}

/// Runs all checks for a peer of `topic`.
pub async fn examine(topic: &str, options: &Options) -> Vec<Finding> {
    let swarm = options
        .identifier
        .unwrap_or_else(|| InfoHash::of_topic(topic));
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

/// The STUN and TURN servers that a peer would use, given each tracker's result from
/// `tracker::ice_servers`. Returns `None` if no tracker has answered.
///
/// The first list that is not empty wins. If the trackers have answered but none has a list, the
/// default servers are used.
fn named(lists: Vec<Option<Option<Vec<IceServer>>>>, options: &Options) -> Option<Vec<IceServer>> {
    let answers: Vec<_> = lists.into_iter().flatten().collect();
    if answers.is_empty() {
        return None;
    }
    let best = answers.into_iter().flatten().min_by_key(Vec::is_empty);
    Some(best.unwrap_or_else(|| default_ice_servers(&options.trackers)))
}
