//! A connection's outbox: the queue of WebSocket frames that its socket has not accepted yet.
//!
//! The task that makes a frame also writes it. Only what the socket does not take waits here, and
//! the connection's own task writes it when the socket is ready again. While bytes wait, new frames
//! are put behind them, so the order is kept. With TLS, frames pass through rustls' connection
//! first, which does no I/O of its own.
//!
//! The bytes that wait for a slow client are limited. WebRTC offers may use three quarters of the
//! limit, and answers seven eighths, because the next announce replaces a lost offer and nothing
//! replaces a lost answer. Beyond those shares both are dropped, because other clients choose their
//! number and length. Responses and pings may use the whole limit, and the connection is closed if
//! even they do not fit.
//!
//! The outbox owns the TLS state, so it also decrypts what the connection receives.

use std::io::{self, Read, Write};

use rustls::ServerConnection;

/// The part of a socket that the outbox needs: a write that does not block.
pub(crate) trait TryWrite {
    fn try_write(&self, bytes: &[u8]) -> io::Result<usize>;
}

/// The priority of a frame. Offers and answers may be dropped, but a needed frame may not.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Class {
    Offer,
    Answer,
    Needed,
}

/// What became of a frame.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Pushed {
    /// The socket has taken the frame.
    Written,
    /// The frame is the first to be queued, so the connection's task must be woken to write the
    /// rest.
    Started,
    /// The frame waits behind other frames.
    Queued,
    /// The frame does not fit, and was not queued.
    Full,
    /// The socket is broken or shut down. The connection's task will notice.
    Gone,
}

/// Whether everything was written.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Flushed {
    Empty,
    Blocked {
        /// The socket took at least a part.
        moved: bool,
    },
}

/// What [`Outbox::write_through`] achieved.
struct Wrote {
    /// How many bytes of the input the socket or rustls has accepted.
    used: usize,
    /// The socket took at least a part of what waited.
    moved: bool,
}

/// Plain bytes handed to rustls at a time: one TLS record.
const TLS_RECORD_BYTES: usize = 16 * 1024;

/// The write queue of one connection, and its TLS state.
#[derive(Debug)]
pub(crate) struct Outbox {
    tls: Option<Box<ServerConnection>>,
    /// Frames not yet written, from `head` on. Owns no memory when empty.
    waiting: Vec<u8>,
    head: usize,
    /// Frames that were added since the outbox was last empty.
    messages: usize,
    /// The most bytes that may wait. A frame for an empty outbox is accepted whatever its size.
    limit: usize,
    /// The socket is broken or shut down, so all frames are refused.
    gone: bool,
}

impl Outbox {
    pub(crate) fn new(tls: Option<ServerConnection>, limit: usize) -> Self {
        let tls = tls.map(Box::new);
        Self {
            tls,
            waiting: Vec::new(),
            head: 0,
            messages: 0,
            limit,
            gone: false,
        }
    }

    pub(crate) fn is_tls(&self) -> bool {
        self.tls.is_some()
    }

    /// An upper bound on the messages that wait: the count is reset only when the outbox is empty.
    pub(crate) fn messages(&self) -> usize {
        self.messages
    }

    /// How much more memory another frame of this length may take.
    pub(crate) fn growth(&self, length: usize) -> usize {
        let free = self.waiting.capacity() - self.waiting.len();
        // A full buffer doubles.
        if length <= free {
            0
        } else {
            self.memory().max(length)
        }
    }

    /// Bytes of memory that waiting frames take.
    pub(crate) fn memory(&self) -> usize {
        self.waiting.capacity()
    }

    /// Drops what waits, and refuses new frames.
    pub(crate) fn shut(&mut self) {
        self.gone = true;
        self.waiting = Vec::new();
        self.head = 0;
        self.messages = 0;
    }

    /// Writes `frame`, or as much as the socket takes, and keeps the rest.
    pub(crate) fn push(&mut self, socket: &impl TryWrite, frame: &[u8], class: Class) -> Pushed {
        if self.gone {
            return Pushed::Gone;
        }
        if self.is_empty() {
            match self.write_through(socket, frame) {
                Ok(wrote) => {
                    self.waiting = frame[wrote.used..].to_vec();
                    if self.is_empty() {
                        return Pushed::Written;
                    }
                    self.messages = 1;
                    return Pushed::Started;
                }
                Err(_) => {
                    self.shut();
                    return Pushed::Gone;
                }
            }
        }
        let room = match class {
            Class::Offer => self.limit / 4 * 3,
            Class::Answer => self.limit / 8 * 7,
            Class::Needed => self.limit,
        };
        let waiting = self.waiting.len() - self.head;
        if waiting + frame.len() > room {
            return Pushed::Full;
        }
        let needed = self.waiting.len() + frame.len();
        // Moving bytes costs time, so it is done only when most of the buffer is already written,
        // or when there is no other room.
        if self.head > waiting || needed > self.limit {
            self.waiting.drain(..self.head);
            self.head = 0;
        }
        let needed = self.waiting.len() + frame.len();
        if needed > self.waiting.capacity() {
            let capacity = (2 * self.waiting.capacity()).min(self.limit).max(needed);
            self.waiting.reserve_exact(capacity - self.waiting.len());
        }
        self.waiting.extend_from_slice(frame);
        self.messages += 1;
        Pushed::Queued
    }

    /// Writes what waits.
    pub(crate) fn flush(&mut self, socket: &impl TryWrite) -> io::Result<Flushed> {
        let mut moved = false;
        while !self.is_empty() {
            let waiting = std::mem::take(&mut self.waiting);
            let result = self.write_through(socket, &waiting[self.head..]);
            self.waiting = waiting;
            let wrote = match result {
                Ok(wrote) => wrote,
                Err(error) => {
                    self.shut();
                    return Err(error);
                }
            };
            moved |= wrote.moved;
            self.head += wrote.used;
            if self.head < self.waiting.len() {
                return Ok(Flushed::Blocked { moved });
            }
            self.waiting = Vec::new();
            self.head = 0;
            if self.tls_waits() {
                return Ok(Flushed::Blocked { moved });
            }
            self.messages = 0;
        }
        Ok(Flushed::Empty)
    }

    /// Tells a TLS peer that nothing more comes.
    pub(crate) fn close_notify(&mut self) {
        if let Some(tls) = &mut self.tls {
            tls.send_close_notify();
        }
    }

    /// Decrypts what was read from the socket into `plain`. Returns how many bytes of
    /// `encrypted` were used and how many of `plain` were filled.
    pub(crate) fn decrypt(
        &mut self,
        mut encrypted: &[u8],
        plain: &mut [u8],
    ) -> io::Result<(usize, usize)> {
        let Some(tls) = &mut self.tls else {
            return Ok((0, 0));
        };
        let before = encrypted.len();
        if !encrypted.is_empty() {
            tls.read_tls(&mut encrypted)?;
            tls.process_new_packets()
                .map_err(|error| io::Error::other(error.to_string()))?;
        }
        let used = before - encrypted.len();
        match tls.reader().read(plain) {
            Ok(filled) => Ok((used, filled)),
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => Ok((used, 0)),
            Err(error) => Err(error),
        }
    }

    fn is_empty(&self) -> bool {
        self.waiting.is_empty() && !self.tls_waits()
    }

    /// Whether rustls has something to write.
    pub(crate) fn tls_waits(&self) -> bool {
        self.tls.as_ref().is_some_and(|tls| tls.wants_write())
    }

    /// Writes until the socket blocks.
    fn write_through(&mut self, socket: &impl TryWrite, bytes: &[u8]) -> io::Result<Wrote> {
        let mut written = 0;
        let Some(tls) = &mut self.tls else {
            while written < bytes.len() {
                match socket.try_write(&bytes[written..]) {
                    Ok(0) => return Err(io::ErrorKind::WriteZero.into()),
                    Ok(count) => written += count,
                    Err(error) if error.kind() == io::ErrorKind::WouldBlock => break,
                    Err(error) => return Err(error),
                }
            }
            return Ok(Wrote {
                used: written,
                moved: written > 0,
            });
        };
        let mut sink = Sink(socket);
        let mut moved = false;
        loop {
            while tls.wants_write() {
                match tls.write_tls(&mut sink) {
                    Ok(0) => return Err(io::ErrorKind::WriteZero.into()),
                    Ok(_) => moved = true,
                    Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                        let used = written;
                        return Ok(Wrote { used, moved });
                    }
                    Err(error) => return Err(error),
                }
            }
            if written == bytes.len() {
                let used = written;
                return Ok(Wrote { used, moved });
            }
            let end = bytes.len().min(written + TLS_RECORD_BYTES);
            written += tls.writer().write(&bytes[written..end])?;
        }
    }
}

/// Adapts a socket to the `Write` trait that rustls needs.
struct Sink<'a, S>(&'a S);

impl<S: TryWrite> Write for Sink<'_, S> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.try_write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::cell::{Cell, RefCell};

    /// Takes `room` bytes, then blocks.
    #[derive(Default)]
    struct Fake {
        room: Cell<usize>,
        taken: RefCell<Vec<u8>>,
        broken: Cell<bool>,
    }

    impl TryWrite for Fake {
        fn try_write(&self, bytes: &[u8]) -> io::Result<usize> {
            if self.broken.get() {
                return Err(io::ErrorKind::BrokenPipe.into());
            }
            let count = bytes.len().min(self.room.get());
            if count == 0 {
                return Err(io::ErrorKind::WouldBlock.into());
            }
            self.room.set(self.room.get() - count);
            self.taken.borrow_mut().extend_from_slice(&bytes[..count]);
            Ok(count)
        }
    }

    #[test]
    fn an_open_socket_takes_the_frame_and_nothing_is_kept() {
        let (fake, mut outbox) = (Fake::default(), Outbox::new(None, 100));
        fake.room.set(1000);
        assert_eq!(outbox.push(&fake, b"hello", Class::Offer), Pushed::Written);
        assert_eq!(outbox.waiting.capacity(), 0);
        assert_eq!(outbox.messages(), 0);
    }

    #[test]
    fn a_rest_waits_and_keeps_the_order() {
        let (fake, mut outbox) = (Fake::default(), Outbox::new(None, 100));
        fake.room.set(3);
        assert_eq!(outbox.push(&fake, b"hello", Class::Needed), Pushed::Started);
        fake.room.set(100);
        assert_eq!(outbox.push(&fake, b" world", Class::Needed), Pushed::Queued);
        assert_eq!(outbox.messages(), 2);
        assert_eq!(*fake.taken.borrow(), b"hel");
        let blocked = |moved| Flushed::Blocked { moved };
        fake.room.set(4);
        assert_eq!(outbox.flush(&fake).unwrap(), blocked(true));
        assert_eq!(outbox.flush(&fake).unwrap(), blocked(false));
        fake.room.set(100);
        assert_eq!(outbox.flush(&fake).unwrap(), Flushed::Empty);
        assert_eq!(*fake.taken.borrow(), b"hello world");
        assert_eq!(outbox.waiting.capacity(), 0);
        assert_eq!(outbox.messages(), 0);
    }

    #[test]
    fn offers_give_way_before_anything_else() {
        let (fake, mut outbox) = (Fake::default(), Outbox::new(None, 100));
        assert_eq!(outbox.push(&fake, &[1; 70], Class::Offer), Pushed::Started);
        assert_eq!(outbox.push(&fake, &[2; 10], Class::Offer), Pushed::Full);
        assert_eq!(outbox.push(&fake, &[3; 10], Class::Answer), Pushed::Queued);
        assert_eq!(outbox.push(&fake, &[3; 10], Class::Answer), Pushed::Full);
        assert_eq!(outbox.push(&fake, &[3; 20], Class::Needed), Pushed::Queued);
        assert_eq!(outbox.push(&fake, &[4; 1], Class::Needed), Pushed::Full);
    }

    #[test]
    fn memory_stays_bounded_however_it_trickles() {
        let (fake, mut outbox) = (Fake::default(), Outbox::new(None, 1000));
        for _ in 0..10_000 {
            fake.room.set(60);
            let _ = outbox.flush(&fake);
            let _ = outbox.push(&fake, &[7; 90], Class::Offer);
            assert!(outbox.memory() <= 1000);
        }
    }

    #[test]
    fn a_broken_socket_is_gone_for_good() {
        let (fake, mut outbox) = (Fake::default(), Outbox::new(None, 100));
        outbox.push(&fake, b"waits", Class::Needed);
        fake.broken.set(true);
        assert!(outbox.flush(&fake).is_err());
        assert_eq!(outbox.push(&fake, b"x", Class::Needed), Pushed::Gone);
    }
}
