//! The values of `--log-format`, `--log-level` and `--log-addresses`. The documentation of each
//! variant is also its text in `--help`.

use std::net::IpAddr;

use clap::ValueEnum;

use crate::settings::nat64;

/// The format of log lines.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum LogFormat {
    /// Lines for people
    Text,
    /// One JSON object per line
    Json,
}

/// What is logged.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum LogLevel {
    /// Only failures
    Error,
    /// Also what may soon fail
    #[value(alias = "warning")]
    Warn,
    /// Also starts, stops and reloads
    Info,
    /// Also each connection and message
    Debug,
    /// Also details of the libraries
    Trace,
}

impl From<LogLevel> for tracing::Level {
    fn from(level: LogLevel) -> Self {
        match level {
            LogLevel::Error => Self::ERROR,
            LogLevel::Warn => Self::WARN,
            LogLevel::Info => Self::INFO,
            LogLevel::Debug => Self::DEBUG,
            LogLevel::Trace => Self::TRACE,
        }
    }
}

/// How much of a client's address is logged.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum LogAddresses {
    /// All of it
    Full,
    /// The /24 of IPv4, the /48 of IPv6
    Prefix,
    /// Nothing
    None,
}

impl LogAddresses {
    /// Formats a client's IP address for the log, and hides as much of it as the setting says.
    pub(crate) fn show(self, address: IpAddr) -> String {
        match (self, nat64::unwrap(address)) {
            (Self::Full, address) => address.to_string(),
            (Self::Prefix, IpAddr::V4(address)) => {
                let [a, b, c, _] = address.octets();
                format!("{a}.{b}.{c}.0/24")
            }
            (Self::Prefix, IpAddr::V6(address)) => {
                let [a, b, c, ..] = address.segments();
                format!("{a:x}:{b:x}:{c:x}::/48")
            }
            (Self::None, _) => "-".to_owned(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_are_shortened() {
        let shown = |text: &str, how: LogAddresses| how.show(text.parse().unwrap());
        assert_eq!(shown("192.0.2.7", LogAddresses::Prefix), "192.0.2.0/24");
        assert_eq!(shown("::ffff:192.0.2.7", LogAddresses::Full), "192.0.2.7");
        assert_eq!(
            shown("2001:db8:1:2::3", LogAddresses::Prefix),
            "2001:db8:1::/48"
        );
        assert_eq!(shown("192.0.2.7", LogAddresses::None), "-");
    }
}
