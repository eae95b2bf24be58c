//! The store of the simulated tracker. It keeps one document in memory, so paused time never has to wait for it.

use easypeers_proto::store::{Action, Answer, Mark, Request};
use tokio::io::{AsyncBufRead, AsyncBufReadExt, AsyncReadExt};

/// A log this long asks for a snapshot. It is short, so that tests see many.
const SNAPSHOT_THRESHOLD: usize = 10;

#[derive(Default)]
pub(super) struct Store {
    records: Vec<Vec<u8>>,
    /// As at the real tracker, a snapshot voids all earlier marks.
    snapshots: u128,
    pub(super) is_down: bool,
}

impl Store {
    fn mark(&self, at: usize) -> Mark {
        (self.snapshots << 64 | (at as u128 + 1)).to_be_bytes()
    }

    /// The HTTP response to a request with this body.
    pub(super) fn respond(&mut self, body: &[u8]) -> Vec<u8> {
        let (status, body) = match self.run(Request::decode(body).unwrap().action) {
            Ok(answer) => (200, answer),
            Err(code) => (409, format!(r#"{{"code":"{code}","message":""}}"#).into()),
        };
        let head = format!(
            "HTTP/1.1 {status} X\r\nContent-Length: {}\r\n\r\n",
            body.len()
        );
        [head.into_bytes(), body].concat()
    }

    fn run(&mut self, action: Action<'_>) -> Result<Vec<u8>, &'static str> {
        let find = |mark| (0..self.records.len()).find(|at| self.mark(*at) == mark);
        let mut answer = Answer::default();
        match action {
            _ if self.is_down => return Err("unavailable"),
            Action::Load { after } => {
                let first = find(after).map_or(0, |at| at + 1);
                let rest = self.records.iter().enumerate().skip(first);
                answer.records = rest.map(|(at, it)| (self.mark(at), &**it)).collect();
                (answer.is_whole, answer.wants_snapshot) =
                    (first == 0, self.records.len() > SNAPSHOT_THRESHOLD);
                return Ok(answer.encode());
            }
            Action::Append { record } => self.records.push(record.to_vec()),
            Action::Compact { through, snapshot } => {
                let last = find(through).ok_or("stale")?;
                self.records.splice(..=last, [snapshot.to_vec()]);
                self.snapshots += 1;
            }
        }
        answer.wants_snapshot = self.records.len() > SNAPSHOT_THRESHOLD;
        Ok(answer.encode())
    }
}

/// Reads an HTTP request, and returns its body.
pub(super) async fn read_body(stream: &mut (impl AsyncBufRead + Unpin)) -> Option<Vec<u8>> {
    let mut body = Vec::new();
    loop {
        let mut line = String::new();
        stream.read_line(&mut line).await.ok()?;
        match line.trim_end().strip_prefix("Content-Length: ") {
            Some(length) => body.resize(length.parse().ok()?, 0),
            None if line.trim_end().is_empty() => break,
            None => {}
        }
    }
    stream.read_exact(&mut body).await.ok()?;
    Some(body).filter(|it| !it.is_empty())
}
