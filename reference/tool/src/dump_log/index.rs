//! Dumps indexes, and checks each against its log.

use std::error::Error;
use std::path::Path;

use super::batches::{BatchFile, Found};
use super::{Options, Report, base_offset, beside};
use crate::ToolError;
use highwater_core::batch::RecordBatch;

/// The maximum size of an index.
const INDEX_SIZE_MAX: u64 = 1 << 31;

const OFFSET_ENTRY: usize = 8;
const TIME_ENTRY: usize = 12;
const TRANSACTION_ENTRY: usize = 34;

const REBUILD: &str = "Remove it while the broker is stopped: it is rebuilt from the log";

/// Parses entries of an offset and the position of its batch.
fn offset_entries(bytes: &[u8], base: i64) -> Vec<(i64, u64)> {
    let entry = |chunk: &[u8; OFFSET_ENTRY]| {
        let [a, b, c, d, e, f, g, h] = *chunk;
        (base + i64::from(i32::from_be_bytes([a, b, c, d])), u64::from(u32::from_be_bytes([e, f, g, h])))
    };
    bytes.as_chunks::<OFFSET_ENTRY>().0.iter().map(entry).collect()
}

/// Parses entries of a timestamp and the offset of its record's batch.
fn time_entries(bytes: &[u8], base: i64) -> Vec<(i64, i64)> {
    let entry = |chunk: &[u8; TIME_ENTRY]| {
        let [timestamp @ .., a, b, c, d] = *chunk;
        (i64::from_be_bytes(timestamp), base + i64::from(i32::from_be_bytes([a, b, c, d])))
    };
    bytes.as_chunks::<TIME_ENTRY>().0.iter().map(entry).collect()
}

pub(super) fn dump_offsets(path: &Path, options: &Options, report: &mut Report<'_>) -> Result<(), ToolError> {
    let Some(base) = base_offset(path) else { return unnamed(path, report) };
    let Some(bytes) = report.read(path, INDEX_SIZE_MAX)? else { return Ok(()) };
    let entries = offset_entries(&bytes, base);
    let Some(&(last, _)) = entries.last() else {
        return Ok(writeln!(report.out, "{} is empty.", path.display())?);
    };
    if options.sanity_only {
        return tell_sanity(path, bytes.len() % OFFSET_ENTRY, last, base, None, report);
    }
    let log_path = beside(path, ".log");
    let log = match BatchFile::open(&log_path) {
        Ok(log) => log,
        Err(error) => return report.fail(&log_path, &error),
    };
    for (index, (offset, position)) in entries.into_iter().enumerate() {
        // A killed broker leaves zeros after the last entry.
        if offset == base && index > 0 {
            break;
        }
        match log.read(position, log.size()) {
            Ok(Found::Batch(batch)) => {
                let found = batch.header.last_offset();
                if found != offset {
                    report.mismatches.note(path, (offset, found));
                }
            }
            Ok(Found::End | Found::Foreign(_)) => {
                let why = format!(
                    "entry {index}: found position {position} for offset {offset}, but no batch of {} starts there. {REBUILD}.",
                    log_path.display()
                );
                return report.fail(path, &why);
            }
            Err(error) => return report.fail(&log_path, &error),
        }
        if !options.verify_only {
            writeln!(report.out, "offset: {offset} position: {position}")?;
        }
    }
    Ok(())
}

pub(super) fn dump_times(path: &Path, options: &Options, report: &mut Report<'_>) -> Result<(), ToolError> {
    let Some(base) = base_offset(path) else { return unnamed(path, report) };
    let Some(bytes) = report.read(path, INDEX_SIZE_MAX)? else { return Ok(()) };
    let entries = time_entries(&bytes, base);
    if options.sanity_only {
        let last = entries.last().map_or(base, |(_, offset)| *offset);
        let times = entries.first().zip(entries.last()).map(|((first, _), (last, _))| (*first, *last));
        return tell_sanity(path, bytes.len() % TIME_ENTRY, last, base, times, report);
    }
    let (log_path, index_path) = (beside(path, ".log"), beside(path, ".index"));
    let log = match BatchFile::open(&log_path) {
        Ok(log) => log,
        Err(error) => return report.fail(&log_path, &error),
    };
    let Some(offsets) = report.read(&index_path, INDEX_SIZE_MAX)? else { return Ok(()) };
    let offsets = offset_entries(&offsets, base);
    let mut before = -1;
    for (index, (timestamp, offset)) in entries.into_iter().enumerate() {
        if offset == base && index > 0 {
            break;
        }
        match latest_of(&log, &offsets, offset) {
            Ok(Some((found, latest))) if found == offset => {
                if latest != timestamp {
                    report.time_mismatches.note(path, (timestamp, latest));
                }
                if before >= timestamp {
                    report.time_disorder.note(path, (timestamp, before));
                }
            }
            Ok(found) => report.missing.push((offset, found.map_or(-1, |(found, _)| found))),
            Err(why) => return report.fail(&log_path, &why),
        }
        if !options.verify_only {
            writeln!(report.out, "timestamp: {timestamp} offset: {offset}")?;
        }
        before = timestamp;
    }
    Ok(())
}

/// The last offset and latest timestamp of the first batch that ends at or after `offset`.
fn latest_of(
    log: &BatchFile,
    offsets: &[(i64, u64)],
    offset: i64,
) -> Result<Option<(i64, i64)>, Box<dyn Error>> {
    let near = offsets.iter().rev().find(|(indexed, _)| *indexed <= offset);
    let mut position = near.map_or(0, |(_, position)| *position);
    while let Found::Batch(batch) = log.read(position, log.size())? {
        if batch.header.last_offset() >= offset {
            let (bytes, mut latest) = (batch.readable()?, -1);
            for record in RecordBatch::parse(&bytes)?.records()? {
                latest = record?.timestamp.max(latest);
            }
            return Ok(Some((batch.header.last_offset(), latest)));
        }
        position += batch.header.size as u64;
    }
    Ok(None)
}

/// Runs the index checks that a broker does at startup.
fn tell_sanity(
    path: &Path,
    rest: usize,
    last: i64,
    base: i64,
    times: Option<(i64, i64)>,
    report: &mut Report<'_>,
) -> Result<(), ToolError> {
    let found = if rest != 0 {
        format!("{rest} bytes after the last entry, expected whole entries")
    } else if last < base {
        format!("the offset {last} in the last entry, expected at least the segment's base offset, {base}")
    } else if let Some((first, latest)) = times.filter(|(first, latest)| latest < first) {
        format!("the timestamp {latest} in the last entry, expected at least the first entry's, {first}")
    } else {
        return Ok(writeln!(report.out, "{} passed sanity check.", path.display())?);
    };
    report.fail(path, &format!("found {found}. {REBUILD}."))
}

pub(super) fn dump_transactions(path: &Path, report: &mut Report<'_>) -> Result<(), ToolError> {
    let Some(bytes) = report.read(path, INDEX_SIZE_MAX)? else { return Ok(()) };
    let (entries, rest) = bytes.as_chunks::<TRANSACTION_ENTRY>();
    for entry in entries {
        let (version, numbers) = entry.split_at(2);
        let version = version.iter().fold(0, |sum, byte| sum << 8 | i16::from(*byte));
        let numbers: Vec<i64> =
            numbers.as_chunks::<8>().0.iter().map(|chunk| i64::from_be_bytes(*chunk)).collect();
        if let &[producer, first, last, stable] = &numbers[..] {
            writeln!(
                report.out,
                "version: {version} producerId: {producer} firstOffset: {first} lastOffset: {last} lastStableOffset: {stable}"
            )?;
        }
    }
    if !rest.is_empty() {
        return report.fail(
            path,
            &format!("found {} bytes after the last entry, expected whole entries.", rest.len()),
        );
    }
    Ok(())
}

fn unnamed(path: &Path, report: &mut Report<'_>) -> Result<(), ToolError> {
    report.fail(
        path,
        &"found a file name that does not start with an offset, expected one like 00000000000000000000.index.",
    )
}
