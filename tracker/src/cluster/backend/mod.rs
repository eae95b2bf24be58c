//! The implementations of the engine. The scheme of `--cluster-url` selects Redis or an in-memory
//! engine.
//!
//! This file also has the check of the engine that `tracker check-config` runs.

mod memory;
#[cfg(feature = "redis")]
pub(crate) mod redis;

use std::sync::Arc;

use easypeers_proto::cluster::NodeId;

use super::model::{Engine, RelayError};
use crate::settings::cluster_address::{ClusterAddress, ClusterAddressError};

/// Parses the address of an engine, without connecting to it.
///
/// # Errors
/// What is wrong with the address, without credentials.
pub(crate) fn engine(address: &ClusterAddress) -> Result<Arc<dyn Engine>, ClusterAddressError> {
    let (scheme, rest) = address.url().split_once("://").unwrap_or_default();
    match scheme {
        // Tests use this to run several nodes in one process.
        "memory" if !rest.is_empty() => Ok(memory::bus(rest)),
        #[cfg(feature = "redis")]
        _ => redis::engine(address.url()),
        #[cfg(not(feature = "redis"))]
        _ => Err(ClusterAddressError::new(
            "this tracker was built without the feature `redis`",
        )),
    }
}

/// Connects to the engine and tries every command that a node needs. It leaves no keys behind.
///
/// # Errors
///
/// The engine is unreachable or refuses a command. The error's text contains no credentials.
pub async fn check_cluster(address: &ClusterAddress) -> Result<(), ClusterAddressError> {
    check(address, false).await
}

/// Like `check_cluster`. `has_accounts` means that users may log in, so it also warns if the engine
/// cannot keep the log of removed users.
pub(crate) async fn check(
    address: &ClusterAddress,
    has_accounts: bool,
) -> Result<(), ClusterAddressError> {
    let shown = |error: RelayError| ClusterAddressError::new(error.to_string());
    let relay = engine(address)?
        .connect(NodeId::new(rand::random()), Arc::new(|_| {}))
        .await
        .map_err(shown)?;
    let refusals = relay.try_commands(has_accounts).await.map_err(shown)?;
    if refusals.is_empty() {
        return Ok(());
    }
    let texts: Vec<_> = refusals.into_iter().map(|refusal| refusal.text).collect();
    Err(ClusterAddressError::new(texts.join(". ")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_password_is_shown_in_any_form() {
        let mut errors = 0;
        for url in [
            "redis://:secret@host:6379/1",
            "rediss://user:secret@host",
            "redis://user:sec/ret?secret#secret@host",
            "redis://u:p@secret@host",
            "redis+unix:///run/redis.sock?pass=secret",
            "redis://host/#secret",
            "secret",
            ":secret@host",
        ] {
            let address = ClusterAddress::from(url);
            for shown in [address.to_string(), format!("{address:?}")] {
                assert!(!shown.contains("secret"), "{shown}");
            }
            if let Err(error) = engine(&address) {
                errors += 1;
                assert!(!error.to_string().contains("secret"), "{error}");
            }
        }
        assert!(errors > 2, "{errors} of the URLs are refused");
        let plain = "redis://host:6379/1";
        assert_eq!(ClusterAddress::from(plain).to_string(), plain);
    }

    #[cfg(feature = "redis")]
    #[test]
    fn urls_are_checked() {
        let check = |url: &str| engine(&url.into()).map(|_| ());
        for good in [
            "redis://127.0.0.1",
            "redis://user:pw@host:6380/2",
            "rediss://host",
            "valkey://host",
            "unix:///run/redis.sock",
            "redis+sentinel://:pw@one:26379,two:26379/main",
            "rediss+sentinel://one/main/2",
            "memory://x",
        ] {
            assert_eq!(check(good), Ok(()), "{good}");
        }
        for bad in [
            "",
            "host:6379",
            "http://host",
            "redis://",
            "redis://host/x",
            "redis+cluster://host",
            "redis+sentinel://host",
            "redis+sentinel:///main",
            "redis://host/#insecure",
        ] {
            assert!(check(bad).is_err(), "{bad}");
        }
    }
}
