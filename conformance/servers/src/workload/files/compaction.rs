//! Leaves the files of a compaction that a crash has interrupted.
//!
//! Kafka's cleaner writes a new segment as `.cleaned`, renames it to `.swap`, and only then removes the old ones. Here the new segment joins
//! some that are clean already, and those stay. So nothing is lost, whether a broker completes the swap or discards it.
//! Only logs in a `cleaner-offset-checkpoint` are touched.

use std::collections::BTreeMap;
use std::io;

use fastrand::Rng;
use highwater_core::batch::BatchHeader;
use highwater_log::disk::join;
use highwater_log::files::offsets::{self, CLEANER_OFFSETS};

use super::{Files, folders_with};
use crate::log_names::base_offset;

const CLEANED: &str = ".cleaned";
const SWAP: &str = ".swap";

/// The most segments that are joined.
const JOINED_MAX: usize = 3;

/// The segment size of the workload's compacted topic, which is the smallest.
pub(in crate::workload) const SEGMENT_BYTES: u32 = 4096;

/// The setting that limits what a follower gets of a partition at once.
pub(in crate::workload) const FOLLOWER_FETCH_BYTES: &str = "replica.fetch.max.bytes";

/// How large a joined segment may be. Kafka's cleaner keeps to the segment size, and a follower that fetches more than that at once
/// gives the partition up. The cleaner has joined most segments that fit, so larger ones are allowed where no follower can get them whole.
pub(in crate::workload) fn bytes_max(brokers: usize, settings: &BTreeMap<String, String>) -> usize {
    let fetched = settings.get(FOLLOWER_FETCH_BYTES).and_then(|bytes| bytes.parse::<u32>().ok());
    match brokers == 1 || fetched.is_some_and(|bytes| bytes <= SEGMENT_BYTES) {
        true => usize::MAX,
        false => SEGMENT_BYTES as usize,
    }
}

/// Returns in how many logs it left such files.
pub(in crate::workload) fn interrupt(
    files: &dyn Files,
    bytes_max: usize,
    rng: &mut Rng,
) -> io::Result<usize> {
    let mut count = 0;
    for (folder, names) in folders_with(files, |name| name == CLEANER_OFFSETS) {
        let checkpoint = files.read(&join(&folder, CLEANER_OFFSETS))?;
        // A file of that name in another format is not Kafka's.
        for (log, dirty) in checkpoint.and_then(|bytes| offsets::decode(&bytes).ok()).unwrap_or_default() {
            if names.contains(&log) {
                count += usize::from(interrupt_log(
                    files,
                    &join(&folder, &log),
                    dirty.unsigned_abs(),
                    bytes_max,
                    rng,
                )?);
            }
        }
    }
    Ok(count)
}

/// Joins segments below the first dirty offset, and leaves a part of the result as `.cleaned`, or all of it with some or
/// all of its files renamed to `.swap`.
fn interrupt_log(
    files: &dyn Files,
    log: &str,
    dirty: u64,
    bytes_max: usize,
    rng: &mut Rng,
) -> io::Result<bool> {
    let names = files.names(log).unwrap_or_default();
    let mut bases: Vec<u64> = names.iter().filter_map(|name| base_offset(name)).collect();
    bases.sort_unstable();
    let clean: Vec<u64> = bases.windows(2).filter(|pair| pair[1] <= dirty).map(|pair| pair[0]).collect();
    if clean.is_empty() || names.iter().any(|name| name.contains(CLEANED) || name.contains(SWAP)) {
        return Ok(false);
    }
    let count = rng.usize(1..=JOINED_MAX.min(clean.len()));
    let joined = &clean[rng.usize(..=clean.len() - count)..][..count];
    // Empty if the segment has no such file.
    let read = |base: u64, extension: &str| match format!("{base:020}.{extension}") {
        name if names.contains(&name) => files.read(&join(log, &name)),
        _ => Ok(Some(Vec::new())),
    };
    let Some(segment) = Segment::join(joined, bytes_max, read)? else { return Ok(false) };
    let path = |extension: &str, suffix: &str| join(log, &format!("{:020}.{extension}{suffix}", joined[0]));
    let mut new = vec![("log", &segment.batches[..]), ("index", &[][..]), ("timeindex", &segment.times[..])];
    if !segment.aborted.is_empty() {
        new.push(("txnindex", &segment.aborted[..]));
    }
    // Kafka renames them one by one, in this order.
    let renamed = match rng.u8(..4) {
        0 => {
            files.create(&path("log", CLEANED), &segment.batches[..rng.usize(..=segment.batches.len())])?;
            return Ok(true);
        }
        1 => rng.usize(1..new.len()),
        _ => new.len(),
    };
    for (place, (extension, bytes)) in new.into_iter().enumerate() {
        files.create(&path(extension, if place < renamed { SWAP } else { CLEANED }), bytes)?;
    }
    Ok(true)
}

/// A segment's files. Its index of offsets is empty, which only makes lookups slower.
#[derive(Default)]
struct Segment {
    batches: Vec<u8>,
    times: Vec<u8>,
    aborted: Vec<u8>,
}

impl Segment {
    /// Joins the first segment and the next ones that fit. `None` if a file or a segment's range of offsets is too large, or a batch is not in Kafka's format.
    fn join(
        bases: &[u64],
        bytes_max: usize,
        read: impl Fn(u64, &str) -> io::Result<Option<Vec<u8>>>,
    ) -> io::Result<Option<Self>> {
        let mut all = Self::default();
        for &base in bases {
            let (Some(batches), Some(aborted)) = (read(base, "log")?, read(base, "txnindex")?) else {
                return Ok(None);
            };
            if base != bases[0] && all.batches.len() + batches.len() > bytes_max {
                break;
            }
            all.batches.extend(batches);
            all.aborted.extend(aborted);
        }
        Ok(time_index(bases[0], &all.batches).map(|times| Self { times, ..all }))
    }
}

/// Has one entry, for the first batch with the largest timestamp, which a closed segment must have.
fn time_index(base: u64, batches: &[u8]) -> Option<Vec<u8>> {
    let (mut position, mut largest, mut entry) = (0, -1, Vec::new());
    while position < batches.len() {
        let header = BatchHeader::parse(&batches[position..]).ok()?;
        let offset = i32::try_from((header.end_offset() - 1).checked_sub_unsigned(base)?).ok()?;
        if header.max_timestamp > largest {
            largest = header.max_timestamp;
            entry = [&largest.to_be_bytes()[..], &offset.to_be_bytes()].concat();
        }
        position += header.size;
    }
    (position == batches.len()).then_some(entry)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use highwater_core::batch::BatchBuilder;

    use super::super::directory_with;
    use super::*;

    fn batch(offset: i64, timestamp: i64) -> Vec<u8> {
        let mut batch = BatchBuilder::default();
        batch.record(timestamp, Some(b"key"), Some(b"value"));
        [&offset.to_be_bytes(), &batch.build()[size_of::<i64>()..]].concat()
    }

    #[test]
    fn only_clean_segments_are_joined_and_only_once() {
        let (first, second) = (batch(1, 10), batch(3, 20));
        let files: [(&str, &[u8]); 8] = [
            ("data/cleaner-offset-checkpoint", b"0\n2\nt 0 7\ndeleted 0 9\n"),
            ("data/t-0/00000000000000000001.log", &first),
            ("data/t-0/00000000000000000002.log", &second),
            ("data/t-0/00000000000000000002.txnindex", b"aborted"),
            ("data/t-0/00000000000000000005.log", &batch(8, 30)),
            ("data/t-0/00000000000000000009.log", &batch(9, 40)),
            ("data/u-0/00000000000000000001.log", &first),
            ("data/u-0/00000000000000000002.log", &second),
        ];
        let (mut swaps, mut half_renamed) = (BTreeSet::new(), 0);
        for seed in 0..40 {
            let (scratch, rng) = (directory_with(&files), &mut Rng::with_seed(seed));
            let directory = &scratch.path().to_owned();
            assert_eq!([(); 2].map(|()| interrupt(directory, usize::MAX, rng).unwrap()), [1, 0]);
            let read = |path: &str| Files::read(directory, path).ok().flatten();
            assert!(files.iter().all(|(path, bytes)| read(path).unwrap() == *bytes));
            for base in [1, 2, 5, 9] {
                let file = |extension| read(&format!("data/t-0/{base:020}.{extension}.swap"));
                let cleaned = |extension| read(&format!("data/t-0/{base:020}.{extension}.cleaned"));
                let index = |extension| file(extension).or_else(|| cleaned(extension));
                swaps.extend(file("log").map(|log| (log, index("timeindex").unwrap(), index("txnindex"))));
                half_renamed += usize::from(file("log").is_some() && cleaned("timeindex").is_some());
            }
        }
        let time =
            |timestamp: i64, offset: i32| [&timestamp.to_be_bytes()[..], &offset.to_be_bytes()].concat();
        let aborted = Some(b"aborted".to_vec());
        let expected = [
            ([&first[..], &second].concat(), time(20, 2), aborted.clone()),
            (first, time(10, 0), None),
            (second, time(20, 1), aborted),
        ];
        assert_eq!(swaps, expected.into());
        assert!(half_renamed > 0);
    }

    #[test]
    fn no_follower_gets_more_than_a_segment_at_once() {
        let read = |base: u64, extension: &str| {
            Ok(Some(if extension == "log" { batch(base as i64, 10).repeat(40) } else { Vec::new() }))
        };
        let joined = |brokers, fetched: Option<&str>| {
            let settings = fetched.map(|bytes| (FOLLOWER_FETCH_BYTES.to_owned(), bytes.to_owned()));
            let limit = bytes_max(brokers, &settings.into_iter().collect());
            Segment::join(&[1, 2, 3], limit, read).unwrap().unwrap().batches.len() / (40 * batch(1, 10).len())
        };
        assert_eq!([joined(3, None), joined(2, Some("4097"))], [1, 1]);
        assert_eq!([joined(1, None), joined(3, Some("4096"))], [3, 3]);
    }
}
