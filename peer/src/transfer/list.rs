//! What an offer has, as the receiver is told: the list, which every version understands, and the details.

use std::collections::HashSet;
use std::fs::{File, Metadata};
use std::io;
use std::path::PathBuf;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use anyhow::{Context, bail};
use easypeers::check_file_name;
use serde::{Deserialize, Serialize};

/// Names are relative paths with `/`. A folder comes before what is in it.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct List {
    pub(super) files: Vec<Entry>,
    pub(super) folders: Vec<String>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Entry {
    pub(super) name: String,
    pub(super) size: u64,
    #[serde(skip)]
    pub(super) path: PathBuf,
    /// As the sender has offered it.
    #[serde(skip)]
    pub(super) stamp: Option<Stamp>,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Details {
    /// In the order of the list. Empty for a text or a stream.
    pub(super) files: Vec<Stamp>,
    pub(super) folders: Vec<Stamp>,
    /// The content of the only file, if it is to be shown and not saved.
    pub(super) text: Option<String>,
    /// The only file is a stream, whose size is not known.
    pub(super) stream: bool,
    /// How many files and folders the sender could not offer.
    pub(super) omitted: usize,
}

/// The time of modification in seconds since 1970 and nanoseconds, and whether the file is executable.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Stamp(i64, u32, pub(super) bool);

impl List {
    /// Every name stays in the folder, and none is there twice.
    pub(super) fn check(&self) -> anyhow::Result<()> {
        let mut seen = HashSet::new();
        for name in self.files.iter().map(|it| &it.name).chain(&self.folders) {
            check_file_name(name).with_context(|| format!("{name:?}"))?;
            if !seen.insert(name) {
                bail!("two files or folders have the name {name:?}");
            }
        }
        Ok(())
    }

    /// `None` for a stream.
    pub(super) fn size(&self, details: &Details) -> Option<u64> {
        let sizes = self.files.iter().map(|it| it.size);
        (!details.stream).then(|| sizes.fold(0, u64::saturating_add))
    }
}

impl Entry {
    /// Whether the file is as it was offered. Otherwise its copy would have new bytes with an old time and mode.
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
                .and_then(|it| it.duration_since(UNIX_EPOCH).ok());
            let since = since.unwrap_or_default();
            Self(since.as_secs() as i64, since.subsec_nanos(), false)
        }
    }

    /// `None` if this system cannot express it.
    pub(super) fn modified(self) -> Option<SystemTime> {
        let seconds = Duration::from_secs(self.0.unsigned_abs());
        let whole = match self.0 {
            0.. => UNIX_EPOCH.checked_add(seconds),
            _ => UNIX_EPOCH.checked_sub(seconds),
        };
        whole?.checked_add(Duration::from_nanos(self.1.into()))
    }
}

/// BLAKE3 of a file, 64 hex digits.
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
