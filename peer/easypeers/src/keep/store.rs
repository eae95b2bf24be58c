//! Posts a keeper's requests to a tracker, and reads its refusals.

use std::time::Duration;

use easypeers_core::peer::keep::Trouble;
use easypeers_proto::store::{PATH, SIGNED_MAGIC};

use crate::model::{Token, TrackerUrl};
use crate::rt;
use crate::socket::Connector;

pub(super) struct Store {
    url: TrackerUrl,
    token: Option<Token>,
    /// The URL with the last token, until the tracker refuses that.
    signed: Option<TrackerUrl>,
    connector: Connector,
}

impl Store {
    pub(super) fn new(url: TrackerUrl, token: Option<Token>) -> Self {
        Self {
            url,
            token,
            signed: None,
            connector: Connector::new(),
        }
    }

    /// The body of the store's answer.
    pub(super) async fn post(&mut self, body: Vec<u8>, time: Duration) -> Result<Vec<u8>, Trouble> {
        if let (Some(url), Some(_)) = (&self.signed, &self.token) {
            match self.post_to(url, body.clone(), time).await {
                Err(it) if it.code == "bad_token" || it.code == "forbidden" => self.signed = None,
                result => return result,
            }
        }
        let url = Token::add(self.token.as_ref(), &self.url).await;
        let url = url.map_err(|words| Trouble::new("token_failed", &words))?;
        self.signed = Some(url.clone());
        self.post_to(&url, body, time).await
    }

    async fn post_to(
        &self,
        url: &TrackerUrl,
        body: Vec<u8>,
        time: Duration,
    ) -> Result<Vec<u8>, Trouble> {
        let path = url.path_of(PATH.trim_start_matches('/'));
        let has_key = body.starts_with(&SIGNED_MAGIC);
        let answer = rt::timeout(time, self.connector.post(url, &path, body)).await;
        let (status, body) = answer.flatten().ok_or_else(Trouble::unreachable)?;
        if status == 200 && body.starts_with(b"eps") {
            return Ok(body);
        }
        let refusal: serde_json::Value = serde_json::from_slice(&body).unwrap_or_default();
        let (code, words) = match (
            refusal["code"].as_str(),
            refusal["message"].as_str(),
            status,
        ) {
            (Some("bad_request"), ..) if has_key => (
                "old_store",
                "it is of an earlier release, which cannot check keys. Upgrade the tracker",
            ),
            (Some(code), Some(message), _) => (code, message),
            // A proxy, another program or an older tracker has answered.
            (.., 413) => (
                "document_full",
                "a proxy refuses so large a request. Raise its limit",
            ),
            (.., 408 | 429 | 500..) => return Err(Trouble::unreachable()),
            _ => (
                "no_store",
                "it keeps no documents. Start the tracker with --store FILE",
            ),
        };
        Err(Trouble::new(code, words))
    }
}
