//! Files between two members, as direct messages. docs/spec/peer-protocol.md has the rules. This file is the table of a peer's
//! transfers: offers and messages go in, and a timer runs while it has any.
//!
//! - `transfer`: the handles of the application. `state`: what one side knows. `post`: its messages on their way out.
//! - `work`: the tasks that send and receive. `native`: files on a disk. `sender`: the interface to the driver.

mod error;
#[cfg(not(target_family = "wasm"))]
pub(crate) mod native;
mod post;
mod sender;
mod state;
#[cfg(test)]
#[cfg(not(target_family = "wasm"))]
mod tests;
mod transfer;
mod work;

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use easypeers_proto::PeerId;
use easypeers_proto::wire::file::{FileMessage, MAX_SIZE};
use easypeers_proto::wire::item::MAX_NAME;

pub use error::{FileError, FileErrorKind, check_file_name};
pub(crate) use sender::{Delivery, DirectSender, PendingReceipt};
pub use transfer::{FileOffer, Transfer, Transferred};
pub use work::{FileSink, FileSource};

use self::post::Post;
use self::state::State;
use crate::rt;

/// Open transfers to one member, and as many from it. Offers that wait for an answer count. More fail as `busy`.
pub const MAX_TRANSFERS: usize = 64;

/// Transfers in each direction with all members, those included whose end the other side has not confirmed.
const MAX_TOTAL_TRANSFERS: usize = 4 * MAX_TRANSFERS;

/// A handle to the transfers of one peer.
#[derive(Debug, Clone)]
pub(crate) struct Files(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    sender: Arc<dyn DirectSender>,
    spawner: rt::Spawner,
    table: Mutex<Table>,
    /// Each transfer that sends chunks holds a clone. They share one window.
    running: Arc<()>,
}

#[derive(Debug, Default)]
struct Table {
    transfers: Vec<Transfer>,
    /// The members from which something has arrived since the last tick.
    moving: Vec<PeerId>,
    has_timer: bool,
    is_closed: bool,
}

impl Files {
    pub(crate) fn new(sender: impl DirectSender + 'static, spawner: rt::Spawner) -> Self {
        Self(Arc::new(Inner {
            sender: Arc::new(sender),
            spawner,
            table: Mutex::default(),
            running: Arc::default(),
        }))
    }

    /// Offers a file. A media type above its limit is left out.
    pub(crate) fn send(
        &self,
        to: PeerId,
        (size, name, media_type): (u64, &str, &str),
        source: impl FileSource,
    ) -> Result<Transfer, FileError> {
        if size > MAX_SIZE {
            return Err(FileError::new(FileErrorKind::Io, "the file is too large"));
        }
        let media_type = if media_type.len() > MAX_NAME {
            ""
        } else {
            media_type
        };
        let id = u64::from_ne_bytes(rt::random());
        let transfer = self.add(to, id, true, (size, name, media_type))?;
        transfer.change(|state| state.post.send(FileMessage::Offer(size, name, media_type)));
        transfer.run(work::send(transfer.clone(), self.clone(), source));
        Ok(transfer)
    }

    /// A message of the transfer with this id arrived. Returns it if it is a new offer.
    pub(crate) fn on_message(
        &self,
        from: PeerId,
        id: u64,
        message: FileMessage<'_>,
    ) -> Option<FileOffer> {
        let is_it = |it: &&Transfer| it.0.id == id && it.0.member == from;
        let known = self.lock().transfers.iter().find(is_it).cloned();
        let refusal = match (known, message) {
            (Some(transfer), _) => {
                self.on_progress(from);
                transfer.change(|state| state.on_message(message));
                return None;
            }
            (None, FileMessage::Stop(..)) => return None,
            (None, FileMessage::Offer(size, name, media_type)) => {
                match self.add(from, id, false, (size, name, media_type)) {
                    Ok(transfer) => {
                        transfer.lock().post.mention(FileMessage::Alive);
                        return Some(FileOffer::new(transfer, self));
                    }
                    Err(refusal) => refusal,
                }
            }
            (None, _) => FileError::new(FileErrorKind::Left, "it no longer knows this transfer"),
        };
        Post::new(Arc::clone(&self.0.sender), from, id).mention(state::stop(Some(&refusal)));
        None
    }

    /// A part of a frame, or a message of some transfer, has arrived from this member. On a slow network, its
    /// signs of life may wait behind chunks for minutes.
    pub(crate) fn on_progress(&self, from: PeerId) {
        let mut table = self.lock();
        if table.has_timer && !table.moving.contains(&from) {
            table.moving.push(from);
        }
    }

    fn add(
        &self,
        member: PeerId,
        id: u64,
        is_sender: bool,
        (size, name, media_type): (u64, &str, &str),
    ) -> Result<Transfer, FileError> {
        check_file_name(name)?;
        let mut table = self.lock();
        if table.is_closed {
            return Err(FileError::closed());
        }
        table.transfers.retain(|it| !it.lock().is_over());
        let alike = (table.transfers.iter()).filter(|it| it.0.is_sender == is_sender);
        let is_open = |it: &&Transfer| it.0.member == member && it.lock().outcome.is_none();
        if alike.clone().count() >= MAX_TOTAL_TRANSFERS
            || alike.filter(is_open).count() >= MAX_TRANSFERS
        {
            let message = "too many transfers are open. Wait until some have ended";
            return Err(FileError::new(FileErrorKind::Busy, message));
        }
        let post = Post::new(Arc::clone(&self.0.sender), member, id);
        let transfer = Transfer(Arc::new(transfer::Inner {
            member,
            id,
            is_sender,
            name: name.to_owned(),
            media_type: media_type.to_owned(),
            size,
            state: Mutex::new(State::new(post, is_sender)),
            spawner: self.0.spawner.clone(),
        }));
        table.transfers.push(transfer.clone());
        if !std::mem::replace(&mut table.has_timer, true) {
            let files = self.clone();
            self.0.spawner.spawn(async move {
                loop {
                    rt::sleep(Duration::from_secs(1)).await;
                    if !files.tick() {
                        return;
                    }
                }
            });
        }
        Ok(transfer)
    }

    /// Returns whether any transfer is left.
    fn tick(&self) -> bool {
        let mut table = self.lock();
        let moving = std::mem::take(&mut table.moving);
        table.transfers.retain(|transfer| {
            let mut state = transfer.lock();
            state.on_tick(moving.contains(&transfer.0.member));
            let is_over = state.is_over();
            transfer::wake(state);
            !is_over
        });
        table.has_timer = !table.transfers.is_empty();
        table.has_timer
    }

    /// Ends the transfers with a member that has no valid pass any more, or with `None` all, because this peer has none.
    pub(crate) fn end_with(&self, member: Option<PeerId>) {
        for transfer in self
            .lock()
            .transfers
            .iter()
            .filter(|it| member.is_none_or(|member| it.0.member == member))
        {
            let error = FileError::new(
                FileErrorKind::Left,
                "one of the two peers no longer has a pass",
            );
            transfer.change(|state| state.end(Err(error)));
        }
    }

    /// The peer is about to leave: ends all transfers, and tells their other sides.
    pub(crate) fn leave(&self) {
        let mut table = self.lock();
        table.is_closed = true;
        for transfer in &table.transfers {
            transfer.change(|state| state.end(Err(FileError::closed())));
        }
    }

    /// Taken before the lock of a transfer, never after it.
    fn lock(&self) -> MutexGuard<'_, Table> {
        self.0.table.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
