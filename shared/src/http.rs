//! Minimal HTTP for a health check on the same host: one GET request with HTTP/1.0, where the body
//! ends when the connection closes (RFC 1945, section 7.2.2).

use std::borrow::Cow;

/// Builds a GET request for `path`. `host` is the value of the `Host` header, and includes the port
/// unless that is the default.
#[must_use]
pub fn get(host: &str, path: &str) -> String {
    format!("GET {path} HTTP/1.0\r\nHost: {host}\r\n\r\n")
}

/// The first line of an answer, such as `HTTP/1.1 200 OK`.
#[must_use]
pub fn status_line(answer: &[u8]) -> Cow<'_, str> {
    let end = answer.iter().position(|byte| matches!(byte, b'\r' | b'\n'));
    String::from_utf8_lossy(&answer[..end.unwrap_or(answer.len())])
}

/// Whether a status line says 200, or 204 for an empty answer.
#[must_use]
pub fn is_ok(status_line: &str) -> bool {
    let status = status_line.split(' ').nth(1);
    status_line.starts_with("HTTP/1.") && matches!(status, Some("200" | "204"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_200_and_204_are_ok() {
        assert!(is_ok("HTTP/1.1 200 OK") && is_ok("HTTP/1.0 204 No Content"));
        for bad in ["", "HTTP/1.1 404 Not Found", "HTTP/1.1", "SSH-2.0 200"] {
            assert!(!is_ok(bad), "{bad}");
        }
    }

    #[test]
    fn a_status_line_may_be_anything() {
        assert_eq!(
            status_line(b"HTTP/1.0 503 \xff\nx"),
            "HTTP/1.0 503 \u{fffd}"
        );
        assert_eq!(status_line(b""), "");
    }
}
