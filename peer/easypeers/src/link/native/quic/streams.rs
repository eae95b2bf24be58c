//! Carries frames over an established QUIC connection. Each side opens three streams: a quick
//! *lane* for small frames, a bulk lane for large ones, and a stream that confirms how many frames
//! it has processed. [`easypeers_proto::wire::stream::lanes`] describes the wire format.

use bytes::Bytes;
use easypeers_proto::wire::stream::lanes::{self, Counts, CountsReader, Lane, LaneReader};
use noq_proto::{Dir, PathId, ReadError, StreamId, WriteError};

use super::connection::{CONNECTION_WINDOW, Connection};
use super::{Listener, QuicError};

/// The bulk lane may queue this many bytes in QUIC beyond 1.25 times the congestion window. Further
/// frames stay in the link's outbox, which schedules their senders fairly.
const BULK_BACKLOG_BYTES: u64 = 32 << 10;

/// One of our streams.
#[derive(Debug)]
struct Writer {
    id: StreamId,
    /// What QUIC has not taken yet.
    rest: Bytes,
}

impl Writer {
    /// Hands QUIC as much as it takes while fewer than `most` bytes of all streams are
    /// unacknowledged.
    fn flush(&mut self, connection: &mut Connection, most: u64) -> Result<(), QuicError> {
        if self.rest.is_empty() {
            return Ok(());
        }
        connection.state.set_send_window(most);
        let mut stream = connection.state.send_stream(self.id);
        let mut chunks = [self.rest.clone()];
        match stream.write_chunks(&mut &mut chunks[..]) {
            Ok(written) if written == self.rest.len() => self.rest = Bytes::new(),
            Ok(written) => self.rest = self.rest.slice(written..),
            Err(WriteError::Blocked) => {}
            Err(_) => return Err(QuicError::Stream),
        }
        Ok(())
    }
}

/// A connection that is up. Dropping it closes it.
#[derive(Debug)]
pub(crate) struct Streams<'a> {
    link: &'a mut Listener,
    connection: Connection,
    lanes: [Writer; 2],
    readers: [LaneReader; 2],
    /// For each lane, the number of frames that we have read.
    read: Counts,
    /// How many of those frames have been processed, and may therefore be confirmed.
    confirmed: Counts,
    /// The counts in the last confirmation that we have sent.
    told: Counts,
    /// Our stream of confirmations.
    confirmations: Writer,
    /// Reads the other side's stream of confirmations.
    counts: CountsReader,
}

impl<'a> Streams<'a> {
    pub(super) fn open(
        link: &'a mut Listener,
        mut connection: Connection,
    ) -> Result<Self, QuicError> {
        let mut open = || {
            let id = connection.state.streams().open(Dir::Uni);
            let rest = Bytes::new();
            id.map(|id| Writer { id, rest }).ok_or(QuicError::Stream)
        };
        Ok(Self {
            lanes: [open()?, open()?],
            confirmations: open()?,
            link,
            connection,
            readers: Default::default(),
            read: Counts::default(),
            confirmed: Counts::default(),
            told: Counts::default(),
            counts: CountsReader::default(),
        })
    }

    /// Writes the header of each lane, and must be called first. `after` is the number of data
    /// channel frames that the receiver must read before the lanes.
    pub(crate) fn begin(&mut self, after: u64) {
        for writer in &mut self.lanes {
            writer.rest = lanes::head(after).to_vec().into();
        }
    }

    /// Writes as much of the lane's last frame as QUIC takes, and returns whether all of it is
    /// written, so that the lane takes another.
    ///
    /// The quick lane has a higher limit than the bulk lane, so that large frames cannot block it.
    pub(crate) fn has_room(&mut self, lane: Lane) -> Result<bool, QuicError> {
        let congestion = self.connection.state.congestion_state(PathId::ZERO);
        let window = congestion.map_or(0, |controller| controller.window());
        let most = match lane {
            Lane::Bulk => {
                u64::from(CONNECTION_WINDOW).min(window + window / 4 + BULK_BACKLOG_BYTES)
            }
            _ => window + u64::from(CONNECTION_WINDOW),
        };
        let writer = &mut self.lanes[lane as usize];
        writer.flush(&mut self.connection, most)?;
        Ok(writer.rest.is_empty())
    }

    /// Queues a frame in a lane that [has room](Self::has_room). The next call of `has_room` starts
    /// to write it.
    pub(crate) fn send(&mut self, lane: Lane, frame: &[u8]) {
        self.lanes[lane as usize].rest = lanes::encode(frame).into();
    }

    /// How many of our frames the other side has confirmed.
    pub(crate) fn taken(&mut self) -> Result<Counts, QuicError> {
        let counts = &mut self.counts;
        read(&mut self.connection, self.lanes.len(), |bytes| {
            counts.read(bytes);
            Ok(usize::MAX)
        })?;
        Ok(counts.latest())
    }

    /// Returns received frames, up to about `most` bytes per lane. `after` is the number of frames
    /// received on the data channel so far.
    pub(crate) fn receive(&mut self, after: u64, most: usize) -> Result<Vec<Vec<u8>>, QuicError> {
        let mut frames = Vec::new();
        for lane in Lane::ALL {
            let (reader, before) = (&mut self.readers[lane as usize], frames.len());
            let mut left = most;
            read(&mut self.connection, lane as usize, |bytes| {
                reader.read(bytes, &mut frames)?;
                left = left.saturating_sub(bytes.len());
                Ok(reader.wanted(after).min(left))
            })?;
            self.read[lane as usize] += (frames.len() - before) as u64;
        }
        Ok(frames)
    }

    /// Confirms all frames that were received.
    pub(crate) const fn confirm(&mut self) {
        self.confirmed = self.read;
    }

    /// Sends what it can, and then waits for the next event. This is cancel safe.
    pub(crate) async fn turn(&mut self) -> Result<(), QuicError> {
        if self.confirmations.rest.is_empty() && self.told != self.confirmed {
            self.told = self.confirmed;
            self.confirmations.rest = lanes::encode_counts(self.told).into();
        }
        self.confirmations
            .flush(&mut self.connection, 2 * u64::from(CONNECTION_WINDOW))?;
        self.connection.turn(self.link).await.map(drop)
    }
}

/// Reads from the remote stream with this index. `take` is called with an empty slice and then with
/// each chunk, and returns how many more bytes it wants.
fn read(
    connection: &mut Connection,
    index: usize,
    mut take: impl FnMut(&[u8]) -> Result<usize, QuicError>,
) -> Result<(), QuicError> {
    let id = StreamId::new(!connection.state.side(), Dir::Uni, index as u64);
    let mut stream = connection.state.recv_stream(id);
    let Ok(mut chunks) = stream.read(true) else {
        // Nothing has arrived on this stream yet.
        return Ok(());
    };
    let mut wanted = take(&[])?;
    while wanted > 0 {
        match chunks.next(wanted) {
            Ok(Some(chunk)) => wanted = take(&chunk.bytes)?,
            Err(ReadError::Blocked) => break,
            Ok(None) | Err(_) => return Err(QuicError::Stream),
        }
    }
    Ok(())
}
