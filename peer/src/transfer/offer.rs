//! Turns the files, text or standard input of `peer send` into an offer: a list for the receiver,
//! and a way to read each file in it.
//!
//! A text, or an input that is short and ends soon, is offered as one file from memory. Any other
//! input is a stream, which can be read only once.

use std::path::PathBuf;
use std::sync::Arc;

use anyhow::Context;
use easypeers::{Easypeers, FileError, FileErrorKind, PeerId, Transfer};

use super::list::{self, Details, Entry, List};
use super::memory;
use super::screen::Screen;
use super::stream::{self, Input};
use super::walk::{self, Filter};

/// The name of a text in the list, where it counts as one file.
const TEXT_FILE_NAME: &str = "text.txt";

/// What the command line asks to send.
#[derive(Debug)]
pub(crate) enum Content {
    Paths(Vec<PathBuf>, Filter),
    Text(String),
    Input,
}

#[derive(Debug)]
pub(super) struct Offer {
    pub(super) list: List,
    pub(super) details: Details,
    /// The content of a text or of a short input, which is offered as one file from memory.
    held: Option<Arc<Vec<u8>>>,
}

impl Offer {
    /// Makes the offer for `content`. Also returns the input, if it is a stream.
    pub(super) async fn of(
        content: Content,
        screen: &Screen,
    ) -> anyhow::Result<(Self, Option<Input>)> {
        let mut details = Details::default();
        let (name, held, input) = match content {
            Content::Paths(mut paths, filter) => {
                if cfg!(windows) {
                    paths = super::wildcards::expand(&paths)?;
                }
                let (list, details) = walk::list(&paths, &filter, screen)?;
                return Ok((
                    Self {
                        list,
                        details,
                        held: None,
                    },
                    None,
                ));
            }
            Content::Text(text) => (
                TEXT_FILE_NAME,
                Some(details.text.insert(text).clone().into_bytes()),
                None,
            ),
            Content::Input => {
                let mut input = Input::start()?;
                let whole = input.whole(screen).await?;
                details.stream = whole.is_none();
                (stream::FILE_NAME, whole, details.stream.then_some(input))
            }
        };
        let size = held.as_ref().map_or(0, Vec::len) as u64;
        let files = vec![Entry {
            name: name.to_owned(),
            size,
            path: PathBuf::new(),
            stamp: None,
        }];
        let list = List {
            files,
            folders: Vec::new(),
        };
        Ok((
            Self {
                list,
                details,
                held: held.map(Arc::new),
            },
            input,
        ))
    }

    /// The file with this index in the list. Fails for a stream, whose entry is only a placeholder.
    pub(super) fn file(&self, index: usize) -> anyhow::Result<&Entry> {
        let file = self.list.files.get(index).filter(|_| !self.details.stream);
        file.context("no such file")
    }

    /// The BLAKE3 hash of a file in hex, by which the receiver tells whether it already has that
    /// file.
    pub(super) async fn hash(&self, index: usize) -> anyhow::Result<String> {
        let file = self.file(index)?;
        Ok(match &self.held {
            Some(bytes) => blake3::hash(bytes).to_string(),
            None => list::hash(file.path.clone()).await?,
        })
    }

    /// Starts sending one file of the offer. Fails if the file has changed since the offer was
    /// made.
    pub(super) async fn send(
        &self,
        peer: &Easypeers,
        to: PeerId,
        file: &Entry,
    ) -> Result<Transfer, FileError> {
        if let Some(bytes) = &self.held {
            return memory::offer(peer, to, &file.name, Arc::clone(bytes));
        }
        let is_unchanged =
            || std::fs::metadata(&file.path).is_ok_and(|metadata| file.is_still(&metadata));
        if is_unchanged() {
            let transfer = peer.send_file_as(to, &file.path, &file.name).await?;
            // The file may have changed while it was being opened. The library detects any later
            // change.
            if transfer.size() == file.size && is_unchanged() {
                return Ok(transfer);
            }
            transfer.cancel();
        }
        let message = "the file has changed or vanished since it was offered. Send it again";
        Err(FileError::new(FileErrorKind::Changed, message))
    }
}
