//! The start, end and leader epochs of a log that has just been opened.

use highwater_core::{EpochCache, EpochStart, LogView, NO_EPOCH};

use crate::METADATA;
use crate::config::Recorded;
use crate::disk::Disk;
use crate::error::{Damage, LogError};
use crate::segment::Segment;

/// Builds the view of a log with these segments.
pub(super) fn view<D: Disk>(
    directory: &str,
    segments: &[Segment<D>],
    epochs: &[EpochStart],
    recorded: Recorded,
) -> Result<LogView, LogError> {
    let first = segments.first().map_or(0, Segment::base);
    let end = segments.last().map_or(first, |segment| segment.end);
    let mut start = first.max(recorded.start).min(end);
    if directory != METADATA && segments.iter().all(|segment| segment.size == 0) {
        // Compaction left no record.
        start = end;
    }
    let epoch_before = |offset| epochs.iter().rev().find(|it| it.start < offset).map(|it| it.epoch);
    let before = epoch_before(start);
    // A crash may bring back records that a snapshot covers, but not the epoch before them, which diverging
    // replicas need. A log that diverges from the snapshot stays as it is, for the quorum to discard.
    if let Some((offset, epoch)) = recorded.base
        && before.is_none()
        && epoch_before(offset).is_none_or(|found| found == epoch)
        && (start.max(1)..=end).contains(&offset)
    {
        start = offset;
    }
    let base_epoch = match recorded.base {
        Some((offset, epoch)) if offset == start => epoch,
        _ => before.unwrap_or(NO_EPOCH),
    };
    // The epoch that contains the log start is recorded as beginning there.
    let holding = epochs.partition_point(|entry| entry.start <= start).saturating_sub(1);
    let mut starts = epochs.get(holding..).unwrap_or_default().to_vec();
    // `compaction/replica/4`: a compacted log may begin with a gap, whose records may be of any earlier epoch.
    let gap = EpochStart { epoch: base_epoch.max(0), start };
    if directory != METADATA && starts.first().is_some_and(|it| it.start > start && it.epoch > gap.epoch) {
        starts.insert(0, gap);
    }
    if let Some(first) = starts.first_mut() {
        first.start = if directory == METADATA { first.start.max(start) } else { start };
    }
    if start == end {
        starts.clear();
    }
    EpochCache::from_starts(starts)
        .and_then(|cache| LogView::recovered(start, end, base_epoch, cache))
        .ok_or_else(|| {
            let found = format!("leader epochs {epochs:?} in a log from {start} to {end} after epoch {base_epoch}");
            let advice = "Remove leader-epoch-checkpoint: it is rebuilt from the batches. If a snapshot ends where the log starts, \
                one of the two belongs to another log.";
            Damage::new(directory, found, "epochs that match the log", advice).into()
        })
}
