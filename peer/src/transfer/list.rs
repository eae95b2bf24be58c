//! The description of an offer, which the receiver fetches first: the [`List`] of names and sizes,
//! and its [`Details`].

use std::collections::HashSet;
use std::fs::{File, Metadata};
use std::io;
use std::path::PathBuf;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use anyhow::{Context, bail};
use easypeers::check_file_name;
use serde::{Deserialize, Serialize};

use crate::terminal::text::quote;

/// The files and folders of an offer. Names are relative paths with `/` as the separator, and a
/// folder is listed before the folders inside it.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct List {
    pub(super) files: Vec<Entry>,
    pub(super) folders: Vec<String>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Entry {
    pub(super) name: String,
    pub(super) size: u64,
    /// Where the sender reads the file. It is not sent, and is empty for a text or standard input.
    #[serde(skip)]
    pub(super) path: PathBuf,
    /// The file's stamp when the offer was made. Only the sender has it, to detect later changes.
    #[serde(skip)]
    pub(super) stamp: Option<Stamp>,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Details {
    /// The stamps of the files, in the order of the list. Empty for a text or a stream.
    pub(super) files: Vec<Stamp>,
    /// The stamps of the folders, in the order of the list.
    pub(super) folders: Vec<Stamp>,
    /// The text of `peer send --text`. The receiver shows it instead of saving a file.
    pub(super) text: Option<String>,
    /// Whether the offer is a stream of unknown size. The list then has one file as a placeholder.
    pub(super) stream: bool,
    /// How many files and folders the sender could not offer.
    pub(super) omitted: usize,
}

/// The metadata that is copied with a file: its modification time, as seconds since 1970 and
/// nanoseconds, and whether it is executable.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Stamp(i64, u32, pub(super) bool);

impl List {
    /// Checks that no name leads out of the destination folder, and that no name occurs twice.
    pub(super) fn check(&self) -> anyhow::Result<()> {
        let mut seen = HashSet::new();
        for name in self
            .files
            .iter()
            .map(|file| &file.name)
            .chain(&self.folders)
        {
            check_file_name(name).with_context(|| quote(name))?;
            if !seen.insert(name) {
                bail!("two files or folders have the name {}", quote(name));
            }
        }
        Ok(())
    }

    /// The total size in bytes, or `None` for a stream.
    pub(super) fn size(&self, details: &Details) -> Option<u64> {
        let sizes = self.files.iter().map(|file| file.size);
        (!details.stream).then(|| sizes.fold(0, u64::saturating_add))
    }
}

impl Entry {
    /// Whether the file is unchanged since the offer was made. The copy of a changed file would get
    /// the new content with the old modification time.
    pub(super) fn is_still(&self, file: &Metadata) -> bool {
        file.len() == self.size && self.stamp == Some(Stamp::of(file))
    }
}

impl Stamp {
    pub(super) fn of(file: &Metadata) -> Self {
        #[cfg(unix)]
        {
            use std::os::unix::fs::MetadataExt;
            Self(
                file.mtime(),
                file.mtime_nsec() as u32,
                file.is_file() && file.mode() & 0o100 != 0,
            )
        }
        #[cfg(not(unix))]
        {
            let since = file
                .modified()
                .ok()
                .and_then(|modified| modified.duration_since(UNIX_EPOCH).ok());
            let since = since.unwrap_or_default();
            Self(since.as_secs() as i64, since.subsec_nanos(), false)
        }
    }

    /// The modification time, or `None` if this system cannot represent it.
    pub(super) fn modified(self) -> Option<SystemTime> {
        let seconds = Duration::from_secs(self.0.unsigned_abs());
        let whole = match self.0 {
            0.. => UNIX_EPOCH.checked_add(seconds),
            _ => UNIX_EPOCH.checked_sub(seconds),
        };
        whole?.checked_add(Duration::from_nanos(self.1.into()))
    }
}

/// Returns the BLAKE3 hash of a file as 64 hex digits.
pub(super) async fn hash(path: PathBuf) -> io::Result<String> {
    let hashed = tokio::task::spawn_blocking(move || {
        let (mut file, mut hasher) = (File::open(path)?, blake3::Hasher::new());
        let mut buffer = vec![0; 64 << 10];
        loop {
            match io::Read::read(&mut file, &mut buffer)? {
                0 => return Ok(hasher.finalize().to_string()),
                length => hasher.update(&buffer[..length]),
            };
        }
    });
    hashed.await?
}
