//! Takes from a stopped node's files what a power loss would have taken (`specs/launch.md`).
//!
//! ext4 and XFS give a new block its place on the disk only when they write it. So a block that FIEMAP reports as delayed has never been
//! flushed. Losing such blocks needs no root, no FUSE and no change to the server. A node that was traced also loses what is [`Unflushed`].

use std::collections::BTreeSet;
use std::fs::{self, File, OpenOptions};
use std::io;
use std::ops::Range;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use fiemap::FiemapExtentFlags;
use highwater_supervisor::{Scratch, Unflushed};

use crate::launch::file::PowerLoss;
use crate::log_names::place;

/// A multiple of every file system's block size.
const CHUNK: usize = 64 << 10;

/// The kernel may happen to write a probe's file back.
const PROBES: usize = 3;

/// Bytes of a file that are no hole.
#[derive(Debug)]
struct Extent {
    bytes: Range<u64>,
    is_unflushed: bool,
}

/// Why the nodes' file system does not show what is unflushed.
pub(crate) fn obstacle() -> Option<&'static str> {
    static FOUND: OnceLock<Option<String>> = OnceLock::new();
    let find = || {
        let mut errors = (0..PROBES).map(|_| probe().err()).collect::<Option<Vec<_>>>()?;
        Some(format!(
            "{} does not show which blocks are unflushed ({}); set TMPDIR to a directory on ext4",
            std::env::temp_dir().display(),
            errors.pop()?
        ))
    };
    FOUND.get_or_init(find).as_deref()
}

/// A file system that copies on write also delays a block that replaces flushed data. Losing that one would lose too much.
fn probe() -> io::Result<()> {
    let scratch = Scratch::new("hw-probe-")?;
    let (file, block) = (File::create_new(scratch.path().join("file"))?, vec![1; CHUNK]);
    file.write_all_at(&block, 0)?;
    file.sync_data()?;
    file.write_all_at(&block.repeat(2), 0)?;
    match extents(&file)?.iter().find(|it| it.is_unflushed) {
        Some(first) if first.bytes.start >= CHUNK as u64 => Ok(()),
        Some(_) => Err(io::Error::other("it copies on write")),
        None => Err(io::Error::other("it does not delay allocation")),
    }
}

/// What a power loss has taken.
#[derive(Debug, Default)]
pub(crate) struct Lost {
    /// The files that lost data.
    pub(crate) files: BTreeSet<PathBuf>,
    /// The new names of the renames that were undone.
    pub(crate) renames: Vec<PathBuf>,
}

/// The paths in the result begin below `directory`.
pub(crate) fn lose_unflushed(
    directory: &Path,
    which: PowerLoss,
    traced: Option<Unflushed>,
) -> io::Result<Lost> {
    let mut lost = Lost::default();
    if let Some(traced) = traced.filter(|_| !directory.is_symlink()) {
        lost.files.extend(
            traced.undo_writes(directory, |path| which == PowerLoss::AllFiles || is_last_segment(path))?,
        );
        if which == PowerLoss::AllFiles {
            lost.renames = traced.undo_renames(directory)?;
        }
    }
    for_each_folder(directory, &mut |mut paths| {
        if which == PowerLoss::LastSegments {
            paths.retain(|path| place_of(path).is_some());
            paths.sort_by_key(|path| place_of(path));
            // What survives this power loss must survive the next, also if a truncation makes its segment the last.
            paths.drain(..paths.len().saturating_sub(1)).try_for_each(|path| flush(&path))?;
        }
        paths.iter().try_for_each(|path| {
            if_unflushed(path, |_, extents| {
                lost.files.extend(path.strip_prefix(directory).map(Path::to_owned));
                lose(&OpenOptions::new().write(true).open(path)?, extents)
            })
        })
    })?;
    Ok(lost)
}

fn is_last_segment(path: &Path) -> bool {
    let last = || fs::read_dir(path.parent()?).ok()?.filter_map(|it| place_of(&it.ok()?.path())).max();
    place_of(path).is_some_and(|place| last() == Some(place))
}

/// Whether a power loss concerns any file but these, which the server did not write.
pub(crate) fn concerns_any(directory: &Path, which: PowerLoss, given: &[PathBuf]) -> io::Result<bool> {
    let is_concerned =
        |path: &PathBuf| !given.contains(path) && (which == PowerLoss::AllFiles || place_of(path).is_some());
    let mut is_found = false;
    for_each_folder(directory, &mut |paths| {
        is_found |= paths.iter().any(is_concerned);
        Ok(())
    })?;
    Ok(is_found)
}

/// Turns the zeros at the end of each last segment into a hole, so that unflushed writes to preallocated space can be lost where no tracer follows them.
/// No byte changes, unless the node appends meanwhile.
pub(crate) fn free_preallocated(directory: &Path) -> io::Result<()> {
    for_each_folder(directory, &mut |paths| {
        let Some((_, path)) = paths.iter().filter_map(|path| Some((place_of(path)?, path))).max() else {
            return Ok(());
        };
        let file = OpenOptions::new().read(true).write(true).open(path)?;
        let (size, mut chunk) = (file.metadata()?.len(), vec![0; CHUNK]);
        for start in (0..size.div_ceil(CHUNK as u64)).rev().map(|number| number * CHUNK as u64) {
            let bytes = &mut chunk[..CHUNK.min((size - start) as usize)];
            file.read_exact_at(bytes, start)?;
            if let Some(last) = bytes.iter().rposition(|byte| *byte != 0) {
                let zeros = (start + last as u64 + 1).next_multiple_of(file.metadata()?.blksize())..size;
                return if zeros.is_empty() { Ok(()) } else { punch_hole(&file, zeros) };
            }
        }
        Ok(())
    })
}

#[cfg(target_os = "linux")]
fn punch_hole(file: &File, bytes: Range<u64>) -> io::Result<()> {
    use rustix::fs::{FallocateFlags as Flags, fallocate};
    Ok(fallocate(file, Flags::PUNCH_HOLE | Flags::KEEP_SIZE, bytes.start, bytes.end - bytes.start)?)
}

#[cfg(not(target_os = "linux"))]
fn punch_hole(_: &File, _: Range<u64>) -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}

pub(crate) fn place_of(path: &Path) -> Option<u64> {
    place(path.file_name()?.to_str()?)
}

/// For the files that the server did not write itself.
pub(crate) fn flush_all(directory: &Path) -> io::Result<()> {
    for_each_folder(directory, &mut |paths| paths.iter().try_for_each(|path| flush(path)))
}

fn flush(path: &Path) -> io::Result<()> {
    if_unflushed(path, |file, _| file.sync_data())
}

fn if_unflushed(path: &Path, then: impl FnOnce(&File, &[Extent]) -> io::Result<()>) -> io::Result<()> {
    let done = File::open(path).and_then(|file| {
        let extents = extents(&file)?;
        if extents.iter().any(|it| it.is_unflushed) { then(&file, &extents) } else { Ok(()) }
    });
    done.map_err(|error| io::Error::new(error.kind(), format!("{}: {error}", path.display())))
}

/// Passes the regular files of each folder. Links are not followed, since they may lead out of the node's directory.
fn for_each_folder(folder: &Path, visit: &mut dyn FnMut(Vec<PathBuf>) -> io::Result<()>) -> io::Result<()> {
    if folder.is_symlink() || !folder.try_exists()? {
        return Ok(());
    }
    let mut files = Vec::new();
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        match entry.file_type()? {
            kind if kind.is_dir() => for_each_folder(&entry.path(), visit)?,
            kind if kind.is_file() => files.push(entry.path()),
            _ => {}
        }
    }
    visit(files)
}

/// In their order, up to the file's size.
fn extents(file: &File) -> io::Result<Vec<Extent>> {
    let size = file.metadata()?.len();
    let all = fiemap::Fiemap::new(file).collect::<io::Result<Vec<_>>>()?;
    let within = all.into_iter().filter(|it| it.fe_logical < size).map(|it| Extent {
        bytes: it.fe_logical..size.min(it.fe_logical + it.fe_length),
        is_unflushed: it.fe_flags.contains(FiemapExtentFlags::DELALLOC),
    });
    Ok(within.collect())
}

/// A file that ends in unflushed data gets shorter. Other unflushed data, as in preallocated space, becomes zeros.
fn lose(file: &File, extents: &[Extent]) -> io::Result<()> {
    let mut size = file.metadata()?.len();
    if extents.last().is_some_and(|last| last.is_unflushed && last.bytes.end == size) {
        size = extents.iter().rfind(|it| !it.is_unflushed).map_or(0, |it| it.bytes.end);
        file.set_len(size)?;
    }
    let zeros = vec![0; CHUNK];
    for Extent { bytes, .. } in extents.iter().filter(|it| it.is_unflushed && it.bytes.start < size) {
        for start in bytes.clone().step_by(CHUNK) {
            file.write_all_at(&zeros[..CHUNK.min((bytes.end - start) as usize)], start)?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[cfg(target_os = "linux")]
    fn preallocated_space_is_freed_and_no_byte_changes() {
        let scratch = Scratch::new("hw-holes-").unwrap();
        let bytes = [vec![1; 10], vec![0; 2 * CHUNK], vec![1; 5000], vec![0; 5 * CHUNK]].concat();
        let path = scratch.path().join("log.1");
        fs::write(&path, &bytes).unwrap();
        free_preallocated(scratch.path()).unwrap();
        assert!(fs::read(&path).unwrap() == bytes);
        assert!(fs::metadata(&path).unwrap().blocks() * 512 <= 4 * CHUNK as u64);
    }

    /// Each letter is an extent, and a capital one is unflushed. A dot is a hole.
    fn after_loss(before: &str) -> String {
        let scratch = Scratch::new("hw-loss-").unwrap();
        let path = scratch.path().join("file");
        fs::write(&path, before).unwrap();
        let extents = (0..).zip(before.chars()).filter(|(_, letter)| *letter != '.');
        let extents =
            extents.map(|(at, letter)| Extent { bytes: at..at + 1, is_unflushed: letter.is_uppercase() });
        lose(&OpenOptions::new().write(true).open(&path).unwrap(), &Vec::from_iter(extents)).unwrap();
        fs::read_to_string(path).unwrap().replace('\0', ".")
    }

    #[test]
    fn appended_data_is_cut_off_and_preallocated_space_stays() {
        assert_eq!(["abCD", "AB", "A..Z", "aBcD"].map(after_loss), ["ab", "", "", "a.c"]);
        assert_eq!(["aB..", "aB.z"].map(after_loss), ["a...", "a..z"]);
    }

    #[test]
    fn links_are_not_followed() {
        let [node, other] = ["hw-node-", "hw-other-"].map(|name| Scratch::new(name).unwrap());
        let (own, foreign) = (node.path().join("log/own"), other.path().join("foreign"));
        fs::create_dir(node.path().join("log")).unwrap();
        [&own, &foreign].iter().for_each(|path| fs::write(path, "data").unwrap());
        std::os::unix::fs::symlink(other.path(), node.path().join("folder")).unwrap();
        std::os::unix::fs::symlink(foreign, node.path().join("file")).unwrap();
        let mut seen = Vec::new();
        for root in [node.path(), &node.path().join("folder")] {
            let mut note = |paths| {
                seen.extend(paths);
                Ok(())
            };
            for_each_folder(root, &mut note).unwrap();
        }
        assert_eq!(seen, [own]);
    }
}
