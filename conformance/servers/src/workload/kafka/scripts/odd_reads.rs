//! A script about requests with no partitions, with one twice, or with limits that no client sets.

use highwater_conformance_history::kafka::{EARLIEST, LATEST};
use highwater_wire::messages::FetchRequest;
use highwater_wire::{ApiKey, ErrorCode};

use super::records::{LATEST_TIERED, batch_counts};
use super::script::{LONG_MS, Script};
use crate::workload::scripts::{Step, same};

/// The time of ListOffsets for the first record that awaits its upload (KIP-1023), and its first version.
const PENDING_UPLOAD: (i64, i16) = (-6, 11);

/// None of these requests waits, and fields without a value are -1.
pub(super) async fn odd_reads(s: &mut Script) -> Step {
    s.create_partitions(1).await?;
    for offset in 0..2 {
        s.append(s.produce_one("k"), offset).await?;
    }
    let waiting = FetchRequest { max_wait_ms: LONG_MS, ..s.fetch(0) };
    macro_rules! is_empty {
        ($request:expr, $topics:ident . $partitions:ident => $results:ident . $entries:ident) => {
            let mut request = $request;
            request.$topics[0].$partitions.clear();
            for step in ["a topic without partitions", "no topics"] {
                let found = s.whole(step, request.clone()).await?.$results;
                same(
                    &format!("the results for {step}"),
                    found.iter().flat_map(|it| &it.$entries).count(),
                    0,
                )?;
                request.$topics.clear();
            }
        };
    }
    is_empty!(s.produce_one("k"), topic_data.partition_data => responses.partition_responses);
    is_empty!(waiting.clone(), topics.partitions => responses.partitions);
    is_empty!(s.look_up(LATEST, -1), topics.partitions => topics.partitions);
    is_empty!(s.end_of(0, -1), topics.partitions => topics.partitions);
    is_empty!(s.delete_records(1), topics.partitions => topics.partitions);

    let [mut twice, mut no_room] = [s.fetch(1), waiting.clone()];
    twice.topics[0].partitions.extend_from_within(..);
    no_room.topics[0].partitions[0].partition_max_bytes = 0;
    let cases = [
        ("one partition twice", twice, 1),
        ("partition_max_bytes=0", no_room, 1),
        ("max_bytes=0", FetchRequest { max_bytes: 0, ..waiting }, 1),
        ("a negative min_bytes", FetchRequest { min_bytes: -9, max_wait_ms: LONG_MS, ..s.fetch(2) }, 0),
        ("a negative max_wait_ms", FetchRequest { max_wait_ms: -LONG_MS, ..s.fetch(2) }, 0),
    ];
    for (step, request, count) in cases {
        same(&format!("the batches for {step}"), batch_counts(s.ok(step, request).await?), vec![(0, count)])?;
    }

    let found = s.ok("no epoch", s.end_of(-1, -1)).await?;
    same("the end of no epoch", (found.leader_epoch, found.end_offset), (-1, -1))?;
    let found =
        s.gets("an offset after the end", s.delete_records(3), ErrorCode::OFFSET_OUT_OF_RANGE).await?;
    same("the low watermark of a refusal", found.low_watermark, -1)?;
    let mut times = vec![(EARLIEST, 0), (LATEST, 2), (LATEST_TIERED, -1), (i64::MAX, -1)];
    let (pending, since) = PENDING_UPLOAD;
    if s.has_version(ApiKey::ListOffsets, since).await? {
        times.push((pending, -1));
    }
    for (time, offset) in times {
        let found = s.ok("a time without a record", s.look_up(time, -1)).await?;
        same(
            &format!("the offset and timestamp for {time}, and whether it has an epoch"),
            (found.offset, found.timestamp, found.leader_epoch >= 0),
            (offset, -1, offset >= 0),
        )?;
    }
    s.version = Some(since - 1);
    s.gets("a time that its version lacks", s.look_up(pending, -1), ErrorCode::UNSUPPORTED_VERSION)
        .await
        .map(drop)
}
