//! A pack carries many small files in one transfer, which saves a round trip for each of them.
//!
//! Before a transfer, the receiver fetches the sender's list of all offered files with their
//! names and sizes. It requests a pack by the files' indices in that list, so a pack needs no names
//! or lengths.
//!
//! For each file, a pack has a flag byte and then as many bytes as the list gives as its size. The
//! flag is 1 if those bytes are the file's content. It is 0 if the sender could not read the file,
//! or if the file has changed since it was listed. If a file is missing from the pack or cannot be
//! stored, the receiver requests it again in a transfer of its own, which yields a proper error
//! message.

use std::fs::File;
use std::io::{self, Read};

use super::list::Entry;
use super::memory::MAX_IN_MEMORY_BYTES;

/// The largest file that goes into a pack, in bytes.
const MAX_PACKED_FILE_BYTES: u64 = 128 << 10;

/// The most files in one pack.
const MAX_FILES_PER_PACK: usize = 500;

/// Whether this file is small enough for a pack.
pub(super) const fn takes(file: &Entry) -> bool {
    file.size <= MAX_PACKED_FILE_BYTES
}

/// Divides the files with these indices into packs that fit into memory, and returns the indices
/// for each pack. [`takes`] must have accepted the files.
pub(super) fn divide(files: &[Entry], indices: &[usize]) -> Vec<Vec<usize>> {
    let (mut packs, mut room) = (Vec::<Vec<usize>>::new(), 0);
    for &index in indices {
        let size = 1 + files[index].size as usize;
        match packs.last_mut() {
            Some(pack) if size <= room && pack.len() < MAX_FILES_PER_PACK => pack.push(index),
            _ => {
                packs.push(vec![index]);
                room = MAX_IN_MEMORY_BYTES;
            }
        }
        room -= size;
    }
    packs
}

/// The size of the pack of these files. Returns `None` if an index is not in the list, or if the
/// pack would be too large.
pub(super) fn size(files: &[Entry], indices: &[usize]) -> Option<u64> {
    let sizes = indices
        .iter()
        .map(|index| Some(1 + files.get(*index)?.size));
    sizes
        .sum::<Option<u64>>()
        .filter(|total| *total <= MAX_IN_MEMORY_BYTES as u64)
}

/// Reads the files into a pack, with blocking I/O. [`size`] must have accepted the indices.
pub(super) fn read(files: &[Entry], indices: &[usize]) -> Vec<u8> {
    let mut pack = Vec::new();
    for file in indices.iter().map(|index| &files[*index]) {
        let start = pack.len();
        pack.resize(start + 1 + file.size as usize, 0);
        pack[start] = read_unchanged(file, &mut pack[start + 1..])
            .unwrap_or(false)
            .into();
    }
    pack
}

/// Fills `bytes` from the file. Returns false if its size or metadata differs from the list's
/// entry.
fn read_unchanged(entry: &Entry, bytes: &mut [u8]) -> io::Result<bool> {
    let mut file = File::open(&entry.path)?;
    file.read_exact(bytes)?;
    Ok(entry.is_still(&file.metadata()?))
}

/// Returns the index and the content of each file whose flag is 1. The pack must have the length
/// that [`size`] returns.
pub(super) fn open<'a>(
    files: &'a [Entry],
    indices: &'a [usize],
    mut pack: &'a [u8],
) -> impl Iterator<Item = (usize, &'a [u8])> {
    indices.iter().filter_map(move |&index| {
        let [is_there, bytes @ ..] = pack.split_off(..1 + files[index].size as usize)? else {
            return None;
        };
        (*is_there == 1).then_some((index, bytes))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn files(sizes: impl IntoIterator<Item = u64>) -> Vec<Entry> {
        let entry = |size| Entry {
            name: String::new(),
            size,
            path: "".into(),
            stamp: None,
        };
        sizes.into_iter().map(entry).collect()
    }

    #[test]
    fn every_file_is_in_one_pack_that_the_sender_accepts() {
        let files = files((0..3000).map(|at| {
            if at < 2000 {
                at % 3
            } else {
                MAX_PACKED_FILE_BYTES
            }
        }));
        let all = Vec::from_iter(0..files.len());
        let packs = divide(&files, &all);
        assert_eq!(packs.concat(), all);
        assert!(
            packs
                .iter()
                .all(|pack| pack.len() <= MAX_FILES_PER_PACK && size(&files, pack).is_some())
        );
        assert_eq!((size(&files, &all), size(&files, &[3000])), (None, None));
    }

    #[test]
    fn a_file_that_could_not_be_read_is_not_in_its_pack() {
        let (files, all) = (files([2, 1, 0]), [0, 1, 2]);
        let opened = Vec::from_iter(open(&files, &all, b"\x01ab\x00\x00\x01"));
        assert_eq!(opened, [(0, &b"ab"[..]), (2, b"")]);
        assert_eq!(read(&files, &all), [0; 6]);
    }
}
