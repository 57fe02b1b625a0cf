//! Damages the files of a node that has stopped.

use std::io;

use fastrand::Rng;
use highwater_core::producer::Snapshot;
use highwater_log::disk::join;
use highwater_log::files::producers;

use super::{Files, folders_with};
use crate::log_names::base_offset;

/// A digit stays a digit, so only a checksum shows the change.
pub(in crate::workload) fn flipped(value: &str) -> Vec<u8> {
    let mut bytes = value.as_bytes().to_vec();
    bytes.last_mut().into_iter().for_each(|last| *last ^= 1);
    bytes
}

/// The newest file with such a name that has these bytes, and their position in it. This needs no knowledge of its format.
pub(in crate::workload) fn find(
    files: &dyn Files,
    is_named: fn(&str) -> bool,
    wanted: &[u8],
) -> io::Result<Option<(String, usize)>> {
    for (folder, mut names) in folders_with(files, is_named) {
        // ZooKeeper's numbers have no leading zeros.
        names.sort_by_key(String::len);
        for path in names.iter().rev().filter(|name| is_named(name)).map(|name| join(&folder, name)) {
            let bytes = files.read(&path)?.unwrap_or_default();
            if let Some(position) = bytes.windows(wanted.len()).rposition(|it| it == wanted) {
                return Ok(Some((path, position)));
            }
        }
    }
    Ok(None)
}

/// Overwrites what [`find`] finds. Returns how many files it has changed.
pub(in crate::workload) fn replace(
    files: &dyn Files,
    is_named: fn(&str) -> bool,
    old: &[u8],
    new: &[u8],
) -> io::Result<usize> {
    let Some((path, position)) = find(files, is_named, old)? else { return Ok(0) };
    files.write(&path, position as u64, new).map(|()| 1)
}

/// Removes a ZooKeeper server's epoch files, and returns their number.
pub(in crate::workload) fn remove_epochs(files: &dyn Files) -> io::Result<usize> {
    let (is_epoch, mut count) = (|name: &str| ["acceptedEpoch", "currentEpoch"].contains(&name), 0);
    for (folder, names) in folders_with(files, is_epoch) {
        for name in names.iter().filter(|name| is_epoch(name)) {
            files.remove(&join(&folder, name))?;
            count += 1;
        }
    }
    Ok(count)
}

/// Removes the indexes of one segment in each log, as an operator does with damaged ones. Returns the number of such segments.
/// The other indexes go only with the `.index`, and only if the broker then `rebuilds_all`. Some logs of such a broker
/// must also rebuild their producers.
pub(in crate::workload) fn remove_indexes(
    files: &dyn Files,
    rebuilds_all: bool,
    rng: &mut Rng,
) -> io::Result<usize> {
    let mut count = 0;
    for (folder, names) in folders_with(files, |name| base_offset(name).is_some()) {
        let indexes = |base: u64| ["index", "timeindex", "txnindex"].map(|it| format!("{base:020}.{it}"));
        let indexed = names.iter().filter_map(|name| base_offset(name)).map(indexes);
        let Some(chosen) = rng.choice(Vec::from_iter(indexed.filter(|it| names.contains(&it[0])))) else {
            continue;
        };
        let lost = if rebuilds_all { rng.usize(1..=chosen.len()) } else { 1 };
        for name in chosen[..lost].iter().filter(|name| names.contains(name)) {
            files.remove(&join(&folder, name))?;
        }
        if rebuilds_all && rng.u8(..3) == 0 {
            damage_producers(files, &folder, &names)?;
        }
        count += 1;
    }
    Ok(count)
}

/// Damages the producer snapshot that a clean stop took within the active segment, if it is in Kafka's format. A broker that
/// ignores its checksum finds a transaction open at offset 0.
fn damage_producers(files: &dyn Files, log: &str, names: &[String]) -> io::Result<()> {
    let active = names.iter().filter_map(|name| base_offset(name)).max();
    let newest = names.iter().filter_map(|name| producers::parse_name(name)).max();
    let Some(offset) = newest.filter(|it| Some(it.unsigned_abs()) > active) else { return Ok(()) };
    let (path, first_offset) = (join(log, &producers::name(offset)), 0_i64.to_be_bytes());
    match files.read(&path)?.filter(|bytes| Snapshot::decode(bytes).is_ok_and(|it| !it.is_empty())) {
        Some(bytes) => files.write(&path, (bytes.len() - first_offset.len()) as u64, &first_offset),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::super::directory_with;
    use super::*;

    #[test]
    fn only_the_newest_file_with_the_value_changes() {
        let files: [(&str, &[u8]); 4] = [
            ("d/log.f", b"a v42 z"),
            ("d/log.10", b"a v42 z"),
            ("d/log.11", b"az"),
            ("d/snapshot.12", b"v42"),
        ];
        let scratch = directory_with(&files);
        let (directory, is_log) = (&scratch.path().to_owned(), |name: &str| name.starts_with("log."));
        assert_eq!(replace(directory, is_log, b"v42", &flipped("v42")).unwrap(), 1);
        assert_eq!(replace(directory, is_log, b"absent", b"absenu").unwrap(), 0);
        let found = files.map(|(name, _)| std::fs::read_to_string(directory.join(name)).unwrap());
        assert_eq!(found, ["a v42 z", "a v43 z", "az", "v42"]);
    }

    #[test]
    fn no_other_index_goes_without_that_of_the_offsets() {
        let names = ["index", "log", "timeindex", "txnindex"].map(|it| format!("t-0/{:020}.{it}", 7));
        let kept = |rebuilds_all| {
            BTreeSet::from_iter((0..20).map(|seed| {
                let scratch = directory_with(&names.each_ref().map(|name| (name.as_str(), &b"x"[..])));
                let (directory, rng) = (&scratch.path().to_owned(), &mut Rng::with_seed(seed));
                assert_eq!([(); 2].map(|()| remove_indexes(directory, rebuilds_all, rng).unwrap()), [1, 0]);
                names.each_ref().map(|name| u8::from(directory.join(name).exists()))
            }))
        };
        assert_eq!(kept(false), [[0, 1, 1, 1]].into());
        assert_eq!(kept(true), [[0, 1, 0, 0], [0, 1, 0, 1], [0, 1, 1, 1]].into());
    }
}
