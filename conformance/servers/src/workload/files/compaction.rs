//! Leaves the files of a compaction that a crash has interrupted.
//!
//! Kafka's cleaner writes a new segment as `.cleaned`, renames it to `.swap`, and only then removes the old one. Here the new segment is a
//! copy of one that is clean already, and the old one stays. So nothing is lost, whether a broker completes the swap or discards it.
//! Only logs in a `cleaner-offset-checkpoint` are touched.

use std::io;

use fastrand::Rng;
use highwater_log::disk::join;
use highwater_log::files::offsets::{self, CLEANER_OFFSETS};

use super::{Files, base_offset, folders_with};

const CLEANED: &str = ".cleaned";
const SWAP: &str = ".swap";

/// The extensions of a segment's files.
const EXTENSIONS: [&str; 4] = ["log", "index", "timeindex", "txnindex"];

/// Returns in how many logs it left such files.
pub(in crate::workload) fn interrupt(files: &dyn Files, rng: &mut Rng) -> io::Result<usize> {
    let mut count = 0;
    for (folder, names) in folders_with(files, |name| name == CLEANER_OFFSETS) {
        let checkpoint = files.read(&join(&folder, CLEANER_OFFSETS))?;
        // A file of that name in another format is not Kafka's.
        for (log, dirty) in checkpoint.and_then(|bytes| offsets::decode(&bytes).ok()).unwrap_or_default() {
            if names.contains(&log) {
                count += usize::from(interrupt_log(files, &join(&folder, &log), dirty.unsigned_abs(), rng)?);
            }
        }
    }
    Ok(count)
}

/// Copies one segment below the first dirty offset: a part of it as `.cleaned`, or all of its files as `.swap`.
fn interrupt_log(files: &dyn Files, log: &str, dirty: u64, rng: &mut Rng) -> io::Result<bool> {
    let names = files.names(log).unwrap_or_default();
    let mut bases: Vec<u64> = names.iter().filter_map(|name| base_offset(name)).collect();
    bases.sort_unstable();
    let clean: Vec<u64> = bases.windows(2).filter(|pair| pair[1] <= dirty).map(|pair| pair[0]).collect();
    let is_interrupted = names.iter().any(|name| name.contains(CLEANED) || name.contains(SWAP));
    let Some(base) = rng.choice(clean).filter(|_| !is_interrupted) else { return Ok(false) };
    let mut segment = Vec::new();
    for name in EXTENSIONS.map(|extension| format!("{base:020}.{extension}")) {
        if names.contains(&name) {
            let path = join(log, &name);
            let Some(bytes) = files.read(&path)? else { return Ok(false) };
            segment.push((path, bytes));
        }
    }
    match &segment[..] {
        [(path, batches), ..] if rng.u8(..3) == 0 => {
            files.create(&format!("{path}{CLEANED}"), &batches[..rng.usize(..=batches.len())])?;
        }
        all => all.iter().try_for_each(|(path, bytes)| files.create(&format!("{path}{SWAP}"), bytes))?,
    }
    Ok(true)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::super::directory_with;
    use super::*;

    #[test]
    fn only_a_clean_segment_is_copied_and_only_once() {
        let files: [(&str, &[u8]); 7] = [
            ("data/cleaner-offset-checkpoint", b"0\n2\nt 0 7\ndeleted 0 9\n"),
            ("data/t-0/00000000000000000000.log", b"clean"),
            ("data/t-0/00000000000000000000.txnindex", b"aborted"),
            ("data/t-0/00000000000000000005.log", b"partly dirty"),
            ("data/t-0/00000000000000000009.log", b"active"),
            ("data/u-0/00000000000000000000.log", b"never compacted"),
            ("data/u-0/00000000000000000005.log", b"active"),
        ];
        let mut outcomes = BTreeSet::new();
        for seed in 0..30 {
            let (scratch, rng) = (directory_with(&files), &mut Rng::with_seed(seed));
            let directory = &scratch.path();
            assert_eq!([(); 2].map(|()| interrupt(directory, rng).unwrap()), [1, 0]);
            let read = |path: &str| Files::read(directory, path).unwrap().unwrap();
            assert!(files.iter().all(|(path, bytes)| read(path) == *bytes));
            let mut added = directory.names("data/t-0").unwrap();
            added.retain(|name| !files.iter().any(|(path, _)| path.ends_with(name)));
            added.sort();
            for path in added.iter().map(|name| format!("data/t-0/{name}")) {
                match path.strip_suffix(SWAP) {
                    Some(original) => assert_eq!(read(&path), read(original)),
                    None => assert!(b"clean".starts_with(&read(&path))),
                }
            }
            outcomes.insert(added.join(" ").replace(&"0".repeat(20), ""));
        }
        assert_eq!(Vec::from_iter(outcomes), [".log.cleaned", ".log.swap .txnindex.swap"]);
    }
}
