//! The HTTP client for a tracker's *store*, which holds persistent documents. It posts a request
//! with an access token, and turns refusals into errors.
//!
//! The token is either a plain access token or comes with a *pass*, a short-lived permission from
//! the application's backend. If the store refuses a token that may be outdated, the request is
//! retried once with a new one.

use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use easypeers_core::peer::keep::Trouble;
use easypeers_proto::store::{PATH, is_append};
use easypeers_proto::tracker::refusal::RefusalCode;

use super::repeat::Repeater;
use crate::model::{Token, TrackerUrl};
use crate::rt;
use crate::socket::Connector;

/// The client for one document's requests.
pub(super) struct Store {
    url: TrackerUrl,
    token: Option<Token>,
    /// The URL with the last token. It is reused until the tracker refuses that token.
    signed: Option<TrackerUrl>,
    /// Whether the last answer said that the token's user was removed. This is recorded separately,
    /// because the resulting [`Trouble`] only says `bad_token`.
    is_removed: AtomicBool,
    connector: Connector,
}

impl Store {
    pub(super) fn new(url: TrackerUrl, token: Option<Token>) -> Self {
        Self {
            url,
            token,
            signed: None,
            is_removed: AtomicBool::new(false),
            connector: Connector::new(),
        }
    }

    /// Posts a request, and returns the body of the answer. `time` is an idle timeout: the request
    /// may take longer, as long as a part of the answer arrives in each such period.
    pub(super) async fn post(&mut self, body: Vec<u8>, time: Duration) -> Result<Vec<u8>, Trouble> {
        self.post_with(None, body, time).await
    }

    /// Like [`post`](Self::post). With a `repeater`, a request that hangs is sent again.
    pub(super) async fn post_with(
        &mut self,
        mut repeater: Option<&mut Repeater<'_>>,
        body: Vec<u8>,
        time: Duration,
    ) -> Result<Vec<u8>, Trouble> {
        let pass = self.token.as_ref().and_then(|token| token.pass.clone());
        let code = if pass.is_some() {
            "pass_failed"
        } else {
            "token_failed"
        };
        // With passes, do not reuse the cached URL. The current token is available without a fetch,
        // and may have been renewed.
        self.signed.take_if(|_| pass.is_some());
        // A token from a pass or from the cache may be outdated, and so deserves one retry.
        let mut may_be_old = pass.is_some() || (self.signed.is_some() && self.token.is_some());
        loop {
            let url = match self.signed.clone() {
                Some(url) => url,
                None => (Token::add(self.token.as_ref(), &self.url).await)
                    .map_err(|words| Trouble::new(code, &words))?,
            };
            self.signed = Some(url.clone());
            match self
                .post_to(&url, repeater.as_deref_mut(), &body, time)
                .await
            {
                Err(trouble)
                    if may_be_old
                        && (trouble.code == "bad_token" || trouble.code == "forbidden") =>
                {
                    self.signed = None;
                    may_be_old = false;
                    let refusal = self
                        .is_removed
                        .get_mut()
                        .then_some(RefusalCode::UserRemoved);
                    if pass
                        .as_ref()
                        .is_some_and(|pass| !pass.on_refused(&url, refusal))
                    {
                        return Err(trouble);
                    }
                }
                result => return result,
            }
        }
    }

    async fn post_to(
        &self,
        url: &TrackerUrl,
        repeater: Option<&mut Repeater<'_>>,
        body: &[u8],
        time: Duration,
    ) -> Result<Vec<u8>, Trouble> {
        // Only the first copy of an append may outlive the browser tab (`keepalive` in `fetch`).
        // Chromium keeps the connection of such a request even after an abort, so loads and later
        // copies do not use that option.
        let outlives_page = AtomicBool::new(is_append(body));
        let send = |time, has_progress| {
            let outlives_page = outlives_page.swap(false, Ordering::Relaxed);
            self.send(url, body.to_vec(), outlives_page, time, has_progress)
        };
        match repeater {
            Some(repeater) => repeater.run(body.len(), time, send).await,
            None => Box::pin(send(time, Arc::default())).await,
        }
    }

    /// Sends the request once. `has_progress` is set whenever a part of the answer arrives.
    ///
    /// The error's code is the store's own if the answer has one. Otherwise it is inferred from the
    /// HTTP status.
    async fn send(
        &self,
        url: &TrackerUrl,
        body: Vec<u8>,
        outlives_page: bool,
        time: Duration,
        has_progress: Arc<AtomicBool>,
    ) -> Result<Vec<u8>, Trouble> {
        let path = url.path_of(PATH.trim_start_matches('/'));
        let mut post =
            pin!(
                self.connector
                    .post(url, &path, body, outlives_page, Arc::clone(&has_progress))
            );
        let answer = loop {
            let answer = rt::timeout(time, &mut post).await;
            if answer.is_some() || !has_progress.swap(false, Ordering::Relaxed) {
                break answer;
            }
        };
        let (status, body, code) = answer.flatten().ok_or_else(Trouble::unreachable)?;
        let is_removed = code == Some(RefusalCode::UserRemoved);
        self.is_removed.store(is_removed, Ordering::Relaxed);
        // Every answer of a store starts with `eps`. A 200 without it comes from another program.
        if status == 200 && body.starts_with(b"eps") {
            return Ok(body);
        }
        let refusal: serde_json::Value = serde_json::from_slice(&body).unwrap_or_default();
        let (code, words) = match (
            refusal["code"].as_str(),
            refusal["message"].as_str(),
            status,
        ) {
            (Some(code), Some(message), _) => (code, message),
            // A proxy or another program has answered.
            (.., 413) => (
                "document_full",
                "a proxy refuses so large a request. Raise its limit",
            ),
            (.., 408 | 429 | 500..) => return Err(Trouble::unreachable()),
            _ => (
                "no_store",
                "what answers there is no Easypeers tracker. Set \"trackers\" to the URL of a \
                 tracker with --store, and let a proxy forward /easypeers/store",
            ),
        };
        Err(Trouble::new(code, words))
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::TcpListener;

    use super::*;

    const STALL_TIMEOUT: Duration = Duration::from_secs(1);

    /// Posts to a server that promises 60 bytes, and sends `count` of them, twenty in each period
    /// of patience.
    async fn load_slowly(count: usize) -> Result<Vec<u8>, Trouble> {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("ws://{}", listener.local_addr().unwrap());
        let serve = async {
            let (mut stream, _) = listener.accept().await.unwrap();
            assert!(stream.read(&mut [0; 1024]).await.unwrap() > 0);
            let head = b"HTTP/1.1 200 OK\r\nContent-Length: 63\r\n\r\neps";
            stream.write_all(head).await.unwrap();
            for _ in 0..count {
                rt::sleep(STALL_TIMEOUT / 20).await;
                stream.write_all(b".").await.unwrap();
            }
            std::future::pending().await
        };
        let mut store = Store::new(url.parse().unwrap(), None);
        tokio::select! {
            biased;
            result = serve => result,
            result = store.post(Vec::new(), STALL_TIMEOUT) => result,
        }
    }

    #[tokio::test]
    async fn a_slow_answer_may_take_any_time_and_one_that_stalls_fails() {
        let (slow, stalled) =
            Box::pin(async { tokio::join!(load_slowly(60), load_slowly(1)) }).await;
        assert_eq!(slow.map(|body| body.len()), Ok(63));
        assert_eq!(stalled, Err(Trouble::unreachable()));
    }
}
