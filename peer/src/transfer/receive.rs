//! `peer receive`: finds the sender, compares the offered files with the destination folder, and
//! fetches those that are missing or differ.
//!
//! If one file fails, it is reported and the other files continue. The command succeeds only if
//! every offered file is on the disk.
//!
//! An offer may also be a text, which is printed. With `--stdout`, a single file or a
//! stream goes to standard output. At a terminal, the user is asked before files are saved or
//! replaced.

use std::cell::{Cell, RefCell};
use std::io::{self, IsTerminal, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use anyhow::Context;
use easypeers::{Easypeers, FileError, visible};
use futures_util::{StreamExt, TryStreamExt, stream::iter};
use indicatif::DecimalBytes;
use serde_json::{Value, json};
use tokio::task::spawn_blocking;

use super::disk;
use super::failure::{Failure, code_of, fail};
use super::folder::{self, Draft, Folder};
use super::list::{self, Details, List};
use super::meeting::{find_sender, guard, reach_tracker};
use super::memory::{self, MAX_CONCURRENT_TRANSFERS};
use super::paths::quoted;
use super::screen::{Arrived, Outlook, Screen, amount};
use super::source::{REQUEST_TIMEOUT, Source};
use super::{pack, stream};
use crate::terminal::stdio;
use crate::terminal::text::quote;

/// We assume that the sender hashes a file at least this fast, and extend the request's timeout
/// accordingly.
const MIN_HASHED_BYTES_PER_SECOND: u64 = 5_000_000;

/// Up to this many small files are synced one by one. For more it is faster to sync the whole file
/// system once.
const MAX_FILES_SYNCED_SINGLY: usize = 200;

/// Where the files go, and whether the user is asked first.
#[derive(Debug)]
pub(crate) struct Destination {
    /// The destination folder. `None` means the current folder.
    pub(crate) folder: Option<PathBuf>,
    /// `--stdout`: write the one file or stream to standard output instead of saving it.
    pub(crate) is_stdout: bool,
    /// `--overwrite`: replace files that differ without asking.
    pub(crate) overwrites: bool,
    /// Whether a person at a terminal can answer questions.
    pub(crate) asks: bool,
    /// Whether standard output is redirected and no option names a destination. The user has then
    /// probably forgotten `--stdout`.
    pub(crate) may_mean_stdout: bool,
}

/// What the destination folder already has under the name of an offered file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Found {
    Nothing,
    /// A file with the same size and hash, which need not be fetched.
    Same,
    /// Anything else that is not a folder, such as a file with other content. It would be replaced.
    Other,
    /// A folder, or another offered file whose name this disk treats as the same. It is never
    /// replaced.
    Obstacle,
}

struct Receiver<'a> {
    source: &'a Source<'a>,
    to: &'a Destination,
    screen: &'a Screen,
    list: Arc<List>,
    details: Arc<Details>,
    /// The error of the first item that did not arrive, and the number of such items.
    missed: RefCell<Option<(anyhow::Error, usize)>>,
    /// Whether an item failed on the receiver's side. The user can fix that, so the offer is left
    /// open for another attempt.
    may_retry: Cell<bool>,
}

/// Finds the sender and receives its offer. Afterwards it tells the sender to end the offer, unless
/// a file failed for a reason that the user can fix here.
pub(super) async fn run(peer: &Easypeers, to: &Destination, screen: &Screen) -> anyhow::Result<()> {
    let was_away = reach_tracker(peer, screen).await?;
    let source = Source::new(peer, find_sender(peer, was_away).await?);
    let receive = async {
        let (list, details) = source.list().await?;
        let receiver = Receiver {
            source: &source,
            to,
            screen,
            list: list.into(),
            details: details.into(),
            missed: None.into(),
            may_retry: false.into(),
        };
        let size = receiver.receive().await?;
        anyhow::Ok((receiver, size))
    };
    let (receiver, size) = tokio::select! {
        biased;
        result = source.run() => result,
        result = receive => result,
        result = guard(peer, screen) => result,
    }?;
    screen.clear();
    if !receiver.may_retry.get() {
        let missed = receiver
            .missed
            .borrow()
            .as_ref()
            .map_or(0, |missed| missed.1);
        source.say_done(missed).await;
    }
    receiver.conclude(size)
}

impl Receiver<'_> {
    /// Receives the whole offer, and returns its size in bytes.
    async fn receive(&self) -> anyhow::Result<u64> {
        let (files, size) = (self.list.files.len(), self.list.size(&self.details));
        let event = json!({"event": "offer", "files": files, "size": size});
        if let Some(text) = &self.details.text {
            self.start().await?;
            self.print(&event, text)
                .map_err(FileError::from)
                .context("cannot write to standard output")?;
            return Ok(text.len() as u64);
        }
        // Files from a disk come with a stamp (their modification time). An offer of one file
        // without a stamp can only be the sender's standard input.
        let is_input = self.details.files.is_empty() && files == 1;
        if self.to.may_mean_stdout && is_input {
            return fail(
                "rejected",
                "this offer is a stream, and standard output would not get it. Add --stdout, or --dir . to save it as a file. The code still works",
            );
        }
        match self.to.asks {
            true => self.screen.show_list(&self.list, size),
            false => self
                .screen
                .tell(&event, &format!("Receiving {}.", amount(files, size))),
        }
        if let omitted @ 1.. = self.details.omitted {
            self.screen.note(&format!("warning: the sender left out {omitted} more, which it cannot send. It has their names"));
        }
        match self.to.is_stdout {
            true => self.write_to_stdout().await,
            false => self.save().await,
        }
    }

    /// Prints the final line, or returns an error that sums up the files that did not arrive.
    fn conclude(&self, size: u64) -> anyhow::Result<()> {
        let files = self.list.files.len();
        if let Some((first, count)) = self.missed.take() {
            let others = if count > 1 {
                format!(". {} more did not arrive", count - 1)
            } else {
                String::new()
            };
            let rest = if files > count {
                ". The other files are saved"
            } else {
                ""
            };
            let retry = if self.may_retry.get() {
                ". The code still works"
            } else {
                ""
            };
            return fail(code_of(&first), format!("{first:#}{others}{rest}{retry}"));
        }
        let event = json!({"event": "done", "files": files, "size": size});
        match self.to.is_stdout {
            _ if self.details.text.is_some() && !self.screen.is_json => {}
            true => self
                .screen
                .tell(&event, &format!("Received {}.", DecimalBytes(size))),
            false => self
                .screen
                .tell(&event, &format!("Saved in {}", self.root().display())),
        }
        Ok(())
    }

    /// Reserves the offer for this receiver. Fails if the sender is serving another one.
    async fn start(&self) -> anyhow::Result<()> {
        let started = self
            .source
            .ask("start", &Value::Null, REQUEST_TIMEOUT)
            .await;
        started.map_err(|error| match code_of(&error) {
            "refused" => Failure("busy", error.to_string()).into(),
            _ => error,
        })
    }

    /// Prints a received text. Control characters are escaped for a terminal. With `--stdout`, a
    /// pipe gets the exact text, without an added line end.
    fn print(&self, offer: &Value, text: &str) -> io::Result<()> {
        if self.to.folder.is_some() {
            self.screen.note("warning: this offer is a text, so --dir has no effect. Save it with --stdout >FILE");
        }
        let mut out = stdio::stdout();
        if self.screen.is_json {
            self.screen.tell(offer, "");
        }
        if self.screen.is_json && !self.to.is_stdout {
            writeln!(out, "{}", json!({"event": "text", "text": text}))?;
        } else if io::stdout().is_terminal() {
            text.lines()
                .try_for_each(|line| writeln!(out, "{}", visible(line)))?;
        } else {
            let end = if self.to.is_stdout || text.ends_with('\n') {
                ""
            } else {
                "\n"
            };
            write!(out, "{text}{end}")?;
        }
        out.flush()
    }

    async fn write_to_stdout(&self) -> anyhow::Result<u64> {
        let ([file], []) = (&self.list.files[..], &self.list.folders[..]) else {
            return fail(
                "rejected",
                "--stdout takes one file or a stream, and this offer has a folder or several files. The code still works without it",
            );
        };
        self.agree("Write it to standard output?").await?;
        self.start().await?;
        self.screen.start(self.list.size(&self.details));
        self.screen.set_outlook(if self.details.stream {
            Outlook::Stream
        } else {
            Outlook::Stdout
        });
        if self.details.stream {
            let (_, arrived) = stream::receive(self.source, stdio::stdout(), self.screen).await?;
            self.screen.list_arrived([&arrived]);
            return Ok(arrived.size);
        }
        let offer = self
            .source
            .fetch("get", &0, (&file.name, file.size))
            .await?;
        self.screen
            .follow(&offer.accept_into(stream::Stdout))
            .await?;
        Ok(file.size)
    }

    /// Saves the offer in the destination folder, and returns its size in bytes.
    ///
    /// It first compares each file with what is on the disk, and asks the user. Then it creates the
    /// folders, fetches new small files in packs, and fetches all remaining files one by one.
    async fn save(&self) -> anyhow::Result<u64> {
        let compared = iter(0..self.list.files.len()).map(|index| self.compare(index));
        let mut found: Vec<_> = compared
            .buffered(MAX_CONCURRENT_TRANSFERS)
            .try_collect()
            .await?;
        self.warn_of_room(&found);
        self.agree(&format!("Save in {}?", self.root().display()))
            .await?;
        let in_root = || format!("cannot save in {}", quoted(self.root()));
        let clashes = folder::clashes(self.root(), &self.list)
            .map_err(FileError::from)
            .with_context(in_root)?;
        for index in clashes.keys() {
            found[*index] = Found::Obstacle;
        }
        self.confirm_overwriting(&found).await?;
        self.start().await?;
        let folder = Folder::create(self.root(), &self.list.folders, |name, error| {
            self.miss(name, error.into(), true)
        });
        let folder = Arc::new(folder.with_context(in_root)?);
        let size = self.list.size(&self.details);
        self.screen.start(size);
        self.screen
            .set_outlook(size.map_or(Outlook::Stream, |_| Outlook::Files));
        // The indices of the files to fetch in packs, and of those that need a transfer of their
        // own.
        let (mut small, mut alone) = (Vec::new(), Vec::new());
        for (index, file) in self.list.files.iter().enumerate() {
            match found[index] {
                Found::Obstacle => {
                    let reason = clashes.get(&index).map_or_else(
                        || "it is a folder. Choose another place with --dir".to_owned(),
                        |other| format!("this disk takes its name and {} for the same. Save it on another disk, or rename it at the sender", quote(other)),
                    );
                    self.miss(&file.name, Failure("exists", reason).into(), true);
                }
                Found::Same => {
                    folder.stamp(&file.name, self.details.files.get(index).copied(), false);
                    self.screen.skipped(&file.name, "it is here already");
                    self.screen.count_kept(file.size);
                }
                found if size.is_none() => {
                    return self.save_stream(&folder, found == Found::Other).await;
                }
                Found::Nothing
                    if !self.details.files.is_empty()
                        && pack::takes(file)
                        && folder.contains(&file.name) =>
                {
                    small.push(index)
                }
                _ => alone.push(index),
            }
        }
        let syncs_each = !disk::CAN_SYNC_ALL || small.len() <= MAX_FILES_SYNCED_SINGLY;
        let packs = iter(pack::divide(&self.list.files, &small))
            .map(|pack| self.fetch_pack(pack, &folder, syncs_each));
        alone.extend(
            packs
                .buffer_unordered(MAX_CONCURRENT_TRANSFERS)
                .try_concat()
                .await?,
        );
        let fetch = |index: usize| self.fetch_alone(index, &folder, found[index] == Found::Other);
        iter(alone)
            .map(Ok)
            .try_for_each_concurrent(MAX_CONCURRENT_TRANSFERS, fetch)
            .await?;
        folder.stamp_folders(&self.list.folders, &self.details.folders);
        if folder.has_lost_stamps.load(Ordering::Relaxed) {
            self.screen
                .note("warning: this disk did not take all times and executable bits");
        }
        if !syncs_each {
            spawn_blocking(move || folder.sync())
                .await?
                .map_err(FileError::from)
                .with_context(in_root)?;
        }
        Ok(size.unwrap_or(0))
    }

    /// Looks at what the disk has under this file's name. Only if the sizes are equal does it ask
    /// the sender for a hash.
    async fn compare(&self, index: usize) -> anyhow::Result<Found> {
        let file = &self.list.files[index];
        let path = self.root().join(&file.name);
        // Any error other than a missing file recurs when the file is saved, and is reported then.
        let Ok(found) = std::fs::symlink_metadata(&path) else {
            return Ok(Found::Nothing);
        };
        if found.is_dir() {
            return Ok(Found::Obstacle);
        }
        if !found.is_file() || found.len() != file.size || self.details.stream {
            return Ok(Found::Other);
        }
        let time = REQUEST_TIMEOUT + Duration::from_secs(file.size / MIN_HASHED_BYTES_PER_SECOND);
        let theirs = self.source.ask::<_, String>("hash", &index, time);
        Ok(match tokio::join!(list::hash(path), theirs) {
            (Ok(ours), Ok(theirs)) if ours == theirs => Found::Same,
            (_, Err(error)) if code_of(&error) != "refused" => return Err(error),
            _ => Found::Other,
        })
    }

    /// Warns if the files that must be fetched need more disk space than is free.
    fn warn_of_room(&self, found: &[Found]) {
        let missing = (self.list.files.iter().zip(found))
            .filter(|(_, found)| matches!(found, Found::Nothing | Found::Other));
        let needed =
            missing.map(|(file, _)| file.size.saturating_sub(folder::kept(self.root(), file)));
        let needed = needed.fold(0, u64::saturating_add);
        if let Some(room) = disk::room(self.root()).filter(|room| *room < needed) {
            let (needed, room) = (DecimalBytes(needed), DecimalBytes(room));
            self.screen.note(&format!("warning: the disk is too small. This needs {needed}, and {room} are free. Choose another with --dir"));
        }
    }

    /// Asks whether the user wants the offer, if there is somebody to ask.
    async fn agree(&self, question: &str) -> anyhow::Result<()> {
        if self.to.asks && !self.screen.ask(question, true).await? {
            return fail("rejected", "nothing was received, and the code still works");
        }
        Ok(())
    }

    /// Fails if existing files would be replaced, unless `--overwrite` is given or the user agrees.
    async fn confirm_overwriting(&self, found: &[Found]) -> anyhow::Result<()> {
        let mut others =
            (self.list.files.iter().zip(found)).filter(|(_, found)| **found == Found::Other);
        let Some((first, _)) = others.next().filter(|_| !self.to.overwrites) else {
            return Ok(());
        };
        let what = match others.count() {
            0 => format!("{} exists already and differs", self.shown(&first.name)),
            more => format!(
                "{} and {more} more exist already and differ",
                self.shown(&first.name)
            ),
        };
        if self.to.asks
            && self
                .screen
                .ask(&format!("{what}. Overwrite?"), false)
                .await?
        {
            return Ok(());
        }
        fail(
            "exists",
            format!(
                "{what}. Nothing was changed, and the code still works. Use --overwrite, or --dir for another folder"
            ),
        )
    }

    /// Saves a stream under a fixed file name, because it has none of its own.
    async fn save_stream(&self, folder: &Folder, replaces: bool) -> anyhow::Result<u64> {
        let target = folder.path(stream::FILE_NAME);
        let replaces = replaces && self.list.files[0].name == stream::FILE_NAME;
        let save = async {
            let draft = Draft::beside(&target).map_err(FileError::from)?;
            let (draft, arrived) = stream::receive(self.source, draft, self.screen).await?;
            spawn_blocking(move || draft.finish(&target, replaces))
                .await?
                .map_err(FileError::from)?;
            self.screen.list_arrived([&arrived]);
            anyhow::Ok(arrived.size)
        };
        save.await.with_context(|| self.shown(stream::FILE_NAME))
    }

    /// Fetches these small files as one pack. Returns the indices of those that are still missing.
    async fn fetch_pack(
        &self,
        mut indices: Vec<usize>,
        folder: &Arc<Folder>,
        syncs: bool,
    ) -> anyhow::Result<Vec<usize>> {
        let Some(size) = pack::size(&self.list.files, &indices).filter(|_| indices.len() > 1)
        else {
            return Ok(indices);
        };
        let name = format!("pack {:x}", rand::random::<u64>());
        let offer = self
            .source
            .fetch("pack", &json!([name, indices]), (&name, size))
            .await?;
        let bytes = memory::accept(offer, self.screen).await?;
        let (list, details, folder, wanted) = (
            Arc::clone(&self.list),
            Arc::clone(&self.details),
            Arc::clone(folder),
            indices.clone(),
        );
        let save = move || {
            let saved = pack::open(&list.files, &wanted, &bytes).filter(|&(index, bytes)| {
                (folder.save(
                    &list.files[index].name,
                    bytes,
                    details.files.get(index).copied(),
                    syncs,
                ))
                .is_ok()
            });
            saved
                .map(|(index, bytes)| (index, blake3::hash(bytes)))
                .collect()
        };
        let saved: Vec<_> = spawn_blocking(save).await?;
        self.screen.arrived(
            saved
                .iter()
                .map(|(index, hash)| Arrived::of(&self.list.files[*index], hash)),
        );
        let saved = Vec::from_iter(saved.into_iter().map(|(index, _)| index));
        self.source
            .ask::<_, ()>("stored", &saved, REQUEST_TIMEOUT)
            .await?;
        indices.retain(|index| saved.binary_search(index).is_err());
        Ok(indices)
    }

    /// Fetches one file. An error that concerns only this file is recorded, so that the others
    /// continue. Any other error is returned.
    async fn fetch_alone(
        &self,
        index: usize,
        folder: &Folder,
        replaces: bool,
    ) -> anyhow::Result<()> {
        let file = &self.list.files[index];
        let fetch = async {
            let offer = self
                .source
                .fetch("get", &index, (&file.name, file.size))
                .await?;
            let transfer = match replaces {
                true => offer.accept_replacing(self.root()),
                false => offer.accept(self.root()),
            };
            anyhow::Ok(self.screen.follow(&transfer).await?)
        };
        let Err(error) = fetch.await else {
            folder.stamp(
                &file.name,
                self.details.files.get(index).copied(),
                !replaces,
            );
            return Ok(());
        };
        let is_here = error
            .downcast_ref::<FileError>()
            .is_some_and(|error| !error.is_remote);
        let is_of_file = matches!(
            code_of(&error),
            "refused" | "changed" | "bad_name" | "exists" | "busy" | "io"
        );
        if !is_of_file {
            return Err(error.context(self.shown(&file.name)));
        }
        self.miss(&file.name, error, is_here);
        Ok(())
    }

    /// Reports and counts a file or folder that did not arrive. `is_here` says that the cause is on
    /// the receiver's side.
    fn miss(&self, name: &str, error: anyhow::Error, is_here: bool) {
        self.screen.skipped(name, &format!("{error:#}"));
        self.may_retry.set(self.may_retry.get() || is_here);
        let mut missed = self.missed.borrow_mut();
        missed
            .get_or_insert_with(|| (error.context(self.shown(name)), 0))
            .1 += 1;
    }

    fn root(&self) -> &Path {
        self.to.folder.as_deref().unwrap_or_else(|| Path::new("."))
    }

    fn shown(&self, name: &str) -> String {
        quoted(&self.root().join(name))
    }
}
