//! Adds an access token to a tracker's URL, and caches the result.
//!
//! All WebSockets that a peer opens to one tracker share the cache, so the application is not asked
//! for a token for each of them. In a room with passes, the token comes from the current pass.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use tokio::sync::Semaphore;

use super::pass_token::PassToken;
use super::token::Token;
use super::tracker_url::TrackerUrl;
use crate::rt::Clock;

#[derive(Debug)]
struct Inner {
    url: TrackerUrl,
    token: Option<Token>,
    /// Held while a token is fetched, so that concurrent callers wait for that token instead of
    /// fetching their own.
    fetching: Semaphore,
    last: Mutex<Option<Signed>>,
}

/// The tracker's URL with one particular token.
#[derive(Debug, Clone)]
pub(crate) struct Signed {
    pub(crate) url: Arc<TrackerUrl>,
    /// Started when the token was fetched.
    age: Clock,
}

/// The source of a tracker's URL with a token. Clones share the last token.
#[derive(Debug, Clone)]
pub(crate) struct SignedUrl(Arc<Inner>);

impl SignedUrl {
    pub(crate) fn new(url: TrackerUrl, token: Option<Token>) -> Self {
        Self(Arc::new(Inner {
            url,
            token,
            fetching: Semaphore::new(1),
            last: Mutex::new(None),
        }))
    }

    /// Where the tokens come from in a room with passes.
    pub(crate) fn pass(&self) -> Option<&PassToken> {
        self.0.token.as_ref()?.pass.as_deref()
    }

    /// Returns the URL with the cached token. It asks the application for a new token if the cached
    /// one is older than `max_age`, or is `spent`, the one that the caller has already used. The
    /// error says why there is no token.
    pub(crate) async fn get(
        &self,
        spent: Option<&Signed>,
        max_age: Duration,
    ) -> Result<Signed, String> {
        let _fetching = self.0.fetching.acquire().await;
        let last = || self.0.last.lock().unwrap_or_else(PoisonError::into_inner);
        let is_good = |signed: &Signed| {
            signed.age.now() <= max_age
                && spent.is_none_or(|spent| !Arc::ptr_eq(&spent.url, &signed.url))
        };
        let good = last().clone().filter(is_good);
        // With passes, skip the cache. The current token is available without a fetch, and may have
        // been renewed.
        if let Some(signed) = good.filter(|_| self.pass().is_none()) {
            return Ok(signed);
        }
        let url = Arc::new(Token::add(self.0.token.as_ref(), &self.0.url).await?);
        let age = Clock::start();
        Ok(last().insert(Signed { url, age }).clone())
    }
}
