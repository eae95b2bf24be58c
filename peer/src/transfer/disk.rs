//! File system calls for `peer receive` that differ between operating systems. All of them use
//! blocking I/O.

use std::fs;
use std::io;
use std::path::Path;

/// Whether [`sync_all_in`] works on this system.
pub(crate) const CAN_SYNC_ALL: bool = cfg!(target_os = "linux");

/// Waits until everything that was written to the file system of this folder is on the disk.
#[cfg(target_os = "linux")]
pub(crate) fn sync_all_in(folder: &Path) -> io::Result<()> {
    Ok(rustix::fs::syncfs(fs::File::open(folder)?)?)
}

#[cfg(not(target_os = "linux"))]
pub(crate) fn sync_all_in(_: &Path) -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}

/// Renames a file, and fails instead of replacing anything that already has the new name.
pub(crate) fn rename_new(from: &Path, to: &Path) -> io::Result<()> {
    #[cfg(target_os = "linux")]
    {
        use rustix::fs::{CWD, RenameFlags, renameat_with};
        if renameat_with(CWD, from, CWD, to, RenameFlags::NOREPLACE).is_ok() {
            return Ok(());
        }
    }
    if fs::hard_link(from, to).is_ok() {
        return fs::remove_file(from);
    }
    // Not every file system has hard links.
    match fs::symlink_metadata(to) {
        Ok(_) => Err(io::ErrorKind::AlreadyExists.into()),
        Err(_) => fs::rename(from, to),
    }
}

/// Bytes that are free for a folder, which need not exist yet. `None` if the system does not say.
#[cfg(unix)]
pub(crate) fn room(folder: &Path) -> Option<u64> {
    let folder = std::path::absolute(folder).ok()?;
    let disk = folder
        .ancestors()
        .find_map(|ancestor| rustix::fs::statvfs(ancestor).ok())?;
    (disk.f_blocks > 0).then(|| disk.f_bavail.saturating_mul(disk.f_frsize))
}

#[cfg(not(unix))]
pub(crate) fn room(_: &Path) -> Option<u64> {
    None
}
