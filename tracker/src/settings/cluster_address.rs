//! Where the nodes of a cluster meet, as `--cluster-url` says it. The text may hold a password, so it
//! is never shown. What each scheme means is the business of `cluster::backend`.

use std::fmt;

/// The URL of `--cluster-url`, at which the nodes of a cluster meet. A password in it is never shown.
#[derive(Clone, PartialEq, Eq)]
pub struct ClusterAddress(String);

/// Why an address cannot be used. The text never has credentials.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct ClusterAddressError(String);

impl ClusterAddressError {
    pub(crate) fn new(text: impl Into<String>) -> Self {
        Self(text.into())
    }
}

impl From<&str> for ClusterAddress {
    fn from(text: &str) -> Self {
        Self(text.to_owned())
    }
}

impl From<String> for ClusterAddress {
    fn from(text: String) -> Self {
        Self(text)
    }
}

/// Without user, password and query.
impl fmt::Display for ClusterAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&mask(&self.0))
    }
}

impl fmt::Debug for ClusterAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "ClusterAddress({self})")
    }
}

impl ClusterAddress {
    /// The URL with its credentials: not for people.
    pub(crate) fn url(&self) -> &str {
        &self.0
    }
}

/// A URL that may be shown.
pub(crate) fn mask(url: &str) -> String {
    let Some((scheme, rest)) = url.split_once("://") else {
        // Whatever it is, it may be a password.
        return "***".to_owned();
    };
    // A password with unescaped slashes or question marks is no URL, but still a password.
    let (secret, rest) = match rest.rsplit_once('@') {
        Some((_, rest)) => ("***@", rest),
        None => ("", rest),
    };
    let end = rest.find(['?', '#']);
    let query = if end.is_some() { "?***" } else { "" };
    let place = &rest[..end.unwrap_or(rest.len())];
    format!("{scheme}://{secret}{place}{query}")
}
