//! The receiver's destination folder. This module writes what the library's file transfer does not
//! handle: files from packs, streams, modification times and executable bits.
//!
//! All functions use blocking I/O.
//!
//! Nothing is written through a symbolic link, and a file gets its final name only once it is
//! complete.
//!
//! Before a transfer, `clashes` finds offered names that this disk cannot tell apart, and `kept`
//! says how much of a file an interrupted transfer has left.

use std::collections::{HashMap, HashSet};
use std::fs::{self, File};
use std::io::{self, ErrorKind, Write};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};

use easypeers::{FileError, create_folder};
use easypeers_cli::platform::disk::sync;
use easypeers_proto::wire::file::{CHUNK, PARTIAL};

use super::disk;
use super::list::{Entry, List, Stamp};

#[derive(Debug)]
pub(super) struct Folder {
    root: PathBuf,
    /// The offered folders that exist on the disk and are known not to be symbolic links.
    entered: HashSet<String>,
    /// Whether a modification time or an executable bit could not be set.
    pub(super) has_lost_stamps: AtomicBool,
}

impl Folder {
    /// Creates the destination folder `root`, and `folders` inside it. `failed` is called for each
    /// one that cannot be created.
    pub(super) fn create(
        root: &Path,
        folders: &[String],
        mut failed: impl FnMut(&str, FileError),
    ) -> Result<Self, FileError> {
        fs::create_dir_all(root)?;
        let mut entered = HashSet::new();
        for name in folders {
            match create_folder(root, name) {
                Ok(_) => drop(entered.insert(name.clone())),
                Err(error) => failed(name, error),
            }
        }
        Ok(Self {
            root: root.to_owned(),
            entered,
            has_lost_stamps: false.into(),
        })
    }

    /// Whether a file of this name is certain to end up inside the destination folder. Other names
    /// must be left to the library, which checks every part of the path.
    pub(super) fn contains(&self, name: &str) -> bool {
        let above = name.rsplit_once('/');
        is_literal(name) && above.is_none_or(|(above, _)| self.entered.contains(above))
    }

    pub(super) fn path(&self, name: &str) -> PathBuf {
        self.root.join(name)
    }

    /// Saves a new file whose name [`contains`](Self::contains) has accepted. If `syncs` is false,
    /// the file is not flushed to the disk, and the caller must call [`sync`](Self::sync) later.
    pub(super) fn save(
        &self,
        name: &str,
        bytes: &[u8],
        stamp: Option<Stamp>,
        syncs: bool,
    ) -> io::Result<()> {
        let mut draft = Draft::create(self.path(&format!("{name}{PARTIAL}")), None)?;
        draft.write_all(bytes)?;
        self.note(stamp.map_or(Ok(()), |stamp| apply(&draft.file, stamp, true)));
        if syncs {
            sync(&draft.file)?;
        }
        draft.rename(&self.path(name), false)
    }

    /// Flushes the whole file system that holds this folder. This works only if
    /// `disk::CAN_SYNC_ALL`.
    pub(super) fn sync(&self) -> io::Result<()> {
        disk::sync_all_in(&self.root)
    }

    /// Sets the modification time and the executable bit of an existing file.
    ///
    /// `is_new` is false if a file had this name before the transfer. Such a file becomes
    /// executable only for its owner, so that other users gain no permission.
    pub(super) fn stamp(&self, name: &str, stamp: Option<Stamp>, is_new: bool) {
        if let Some(stamp) = stamp.filter(|_| self.contains(name)) {
            let file = File::options()
                .read(true)
                .write(cfg!(windows))
                .open(self.path(name));
            self.note(file.and_then(|file| apply(&file, stamp, is_new)));
        }
    }

    /// Sets the modification times of the folders. This must come last, because creating a file
    /// changes the time of its folder. It is skipped on Windows, where `File::open` fails for
    /// folders.
    pub(super) fn stamp_folders(&self, names: &[String], stamps: &[Stamp]) {
        for (name, stamp) in names.iter().zip(stamps) {
            if cfg!(unix) && self.entered.contains(name) {
                self.stamp(name, Some(*stamp), false);
            }
        }
    }

    /// Remembers if a stamp could not be set. That causes only one warning at the end.
    fn note(&self, stamped: io::Result<()>) {
        if stamped.is_err() {
            self.has_lost_stamps.store(true, Ordering::Relaxed);
        }
    }
}

/// Sets a file's modification time. If the stamp says executable, a new file becomes so for all who
/// may read it, and any other file only for its owner.
#[cfg_attr(not(unix), expect(unused_variables, reason = "for the executable bit"))]
fn apply(file: &File, stamp: Stamp, is_new: bool) -> io::Result<()> {
    file.set_modified(stamp.modified().ok_or(ErrorKind::InvalidInput)?)?;
    #[cfg(unix)]
    if stamp.2 {
        use std::os::unix::fs::PermissionsExt;
        let mode = file.metadata()?.permissions().mode() & 0o777;
        if mode & 0o100 == 0 {
            let readers = if is_new { mode & 0o444 } else { 0o400 };
            file.set_permissions(fs::Permissions::from_mode(mode | readers >> 2))?;
        }
    }
    Ok(())
}

/// Whether the operating system takes this name as it is written. Windows reads a colon as a drive
/// or an alternate data stream, and drops a trailing dot or space.
fn is_literal(name: &str) -> bool {
    !cfg!(windows)
        || !(name.contains(':') || name.split('/').any(|part| part.ends_with(['.', ' '])))
}

/// A temporary file, which is deleted on drop unless it has been given its final name.
#[derive(Debug)]
pub(super) struct Draft {
    file: File,
    /// The temporary path, or `None` once the file has its final name.
    path: Option<PathBuf>,
}

impl Draft {
    /// Creates the temporary file for a stream, next to `target`. Its name is random, because a
    /// stream cannot be resumed. It is no more accessible than the file that it will replace.
    pub(super) fn beside(target: &Path) -> io::Result<Self> {
        let path = target.with_file_name(random_name());
        Self::create(
            path,
            fs::metadata(target).ok().filter(fs::Metadata::is_file),
        )
    }

    #[cfg_attr(not(unix), expect(unused_variables, reason = "for the mode"))]
    fn create(path: PathBuf, replaced: Option<fs::Metadata>) -> io::Result<Self> {
        let mut options = File::options();
        // The new file may belong to another group, so the group gets only permissions that all
        // users had.
        #[cfg(unix)]
        if let Some(replaced) = replaced {
            use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
            options.mode(replaced.mode() & (0o707 | (replaced.mode() & 0o7) << 3));
        }
        let file = options.write(true).create_new(true).open(&path)?;
        Ok(Self {
            file,
            path: Some(path),
        })
    }

    /// Flushes the file to the disk and gives it its final name. Unless `replaces` is true, this
    /// fails if that name is taken.
    pub(super) fn finish(self, target: &Path, replaces: bool) -> io::Result<()> {
        sync(&self.file)?;
        self.rename(target, replaces)
    }

    fn rename(mut self, target: &Path, replaces: bool) -> io::Result<()> {
        let path = self.path.as_deref().ok_or(ErrorKind::NotFound)?;
        match replaces {
            true => fs::rename(path, target)?,
            false => disk::rename_new(path, target)?,
        }
        self.path = None;
        Ok(())
    }
}

impl Write for Draft {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.file.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Drop for Draft {
    fn drop(&mut self) {
        // If this fails, the suffix of the leftover file shows that it is incomplete.
        let _ = self.path.as_ref().map(fs::remove_file);
    }
}

/// How many bytes of this file an interrupted transfer has left on the disk. Small files are never
/// resumed.
pub(super) fn kept(root: &Path, file: &Entry) -> u64 {
    if file.size <= CHUNK as u64 {
        return 0;
    }
    fs::symlink_metadata(root.join(format!("{}{PARTIAL}", file.name)))
        .map_or(0, |metadata| metadata.len())
}

fn random_name() -> String {
    format!("{:016x}{PARTIAL}", rand::random::<u64>())
}

/// Finds the offered files whose names this disk treats as equal to an offered folder or an earlier
/// file, such as `README` and `Readme`. Returns the index of each such file, with the other name.
///
/// Only the file system knows its rules for case and accents, so similar names are tried out in a
/// temporary folder.
pub(super) fn clashes<'a>(root: &Path, list: &'a List) -> io::Result<HashMap<usize, &'a str>> {
    let folders = list.folders.iter().map(|name| (None, &**name));
    let files = list
        .files
        .iter()
        .enumerate()
        .map(|(index, file)| (Some(index), &*file.name));
    let mut alike = HashMap::<_, Vec<_>>::new();
    for (index, name) in folders.chain(files).filter(|(_, name)| is_literal(name)) {
        alike.entry(folded(name)).or_default().push((index, name));
    }
    alike.retain(|_, names| names.len() > 1);
    let mut clashes = HashMap::new();
    if alike.is_empty() {
        return Ok(clashes);
    }
    let trial = root.join(random_name());
    fs::create_dir_all(&trial)?;
    for (number, names) in alike.into_values().enumerate() {
        for &(index, name) in &names {
            let path = trial.join(number.to_string()).join(name);
            let created = path
                .parent()
                .map_or(Ok(()), fs::create_dir_all)
                .and_then(|()| File::create_new(&path));
            // A name that is refused for another reason is refused again when its file is saved.
            if let (Some(index), Err(ErrorKind::AlreadyExists)) =
                (index, created.map_err(|error| error.kind()))
            {
                clashes.insert(index, names[0].1);
            }
        }
    }
    fs::remove_dir_all(&trial)?;
    Ok(clashes)
}

/// Normalises case, Unicode composition and trailing dots and spaces. Names that any file system
/// treats as equal give the same result.
pub(super) fn folded(name: &str) -> String {
    let parts = Vec::from_iter(
        name.split('/')
            .map(|part| part.trim_end_matches(['.', ' '])),
    );
    if name.is_ascii() {
        return parts.join("/").to_ascii_lowercase();
    }
    let decomposed = icu_normalizer::DecomposingNormalizerBorrowed::new_nfd();
    decomposed
        .normalize(&parts.join("/").to_uppercase().to_lowercase())
        .into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_that_some_disk_confuses_are_folded_alike() {
        for (one, other) in [
            ("Docs/Notes.txt", "docs/notes.TXT"),
            ("caf\u{e9}", "CAFE\u{301}"),
            ("a./b ", "a/b"),
            ("Stra\u{df}e", "STRASSE"),
        ] {
            assert_eq!(folded(one), folded(other));
        }
        assert_ne!(folded("a.b"), folded("ab"));
    }
}
