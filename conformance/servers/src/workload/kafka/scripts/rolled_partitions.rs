//! Scripts about requests for several partitions with small segments.
//!
//! A broker may read a closed segment on another thread, and hold writes back while it closes many.

use std::time::Duration;

use highwater_core::batch::BatchBuilder;
use highwater_wire::messages::FetchRequest;

use super::cleanup::SEGMENTS;
use super::connections::interrupted;
use super::purgatory::waiting;
use super::records::{BY_NAME, batch_of};
use super::script::{LONG_MS, Script};
use super::topics::NO_ROLL_BY_AGE;
use crate::client::now;
use crate::workload::kafka::read_committed::whole_batches;
use crate::workload::scripts::{Step, same, sorted, wrong};

/// The partitions of a fetch, and the end of each. Its last batch is in the active segment.
const PARTITIONS: usize = 10;
const END: i64 = 3;

/// More bytes than all of them have.
const AMPLE: i32 = 1 << 16;

/// Creates partitions on one broker, each with this many batches.
async fn create(s: &mut Script, partitions: usize, batches: i64) -> Step {
    let mut topic = s.assigned_topic(vec![s.broker_ids()[..1].to_vec(); partitions]);
    topic.configs = s.topic(1, 1, &[SEGMENTS, NO_ROLL_BY_AGE]).configs;
    let created = s.create_as(topic).await;
    s.unless_segments_are_refused(created).await?;
    for index in 0..partitions as i32 {
        s.partition.index = index;
        for offset in 0..batches {
            s.append(s.produce_one("k"), offset).await?;
        }
    }
    Ok(())
}

/// The limits of a fetch hold in any mix of closed and active segments.
pub(super) async fn closed_partitions(s: &mut Script) -> Step {
    create(s, PARTITIONS, END).await?;
    let size = batch_of("k", &[0]).len() as i32;
    // The partitions take these offsets and limits in turn.
    for offsets in [&[0][..], &[1], &[2, 0], &[END, 0, 2, 1]] {
        let offsets = Vec::from_iter(offsets.iter().copied().cycle().take(PARTITIONS));
        for limits in [&[AMPLE][..], &[1], &[1, AMPLE], &[size, size - 1, 2 * size - 1]] {
            let mut request = waiting(s, &offsets, 1);
            for (one, limit) in request.topics[0].partitions.iter_mut().zip(limits.iter().cycle()) {
                one.partition_max_bytes = *limit;
            }
            for max_bytes in [1, 2 * size + 1, 5 * size, AMPLE] {
                check_limits(s, FetchRequest { max_bytes, ..request.clone() }, size).await?;
            }
        }
    }
    s.ok("a topic", s.delete_topic()).await
}

/// Only the first batch exceeds a limit (KIP-74). A response with room for all leaves no partition out.
async fn check_limits(s: &mut Script, request: FetchRequest, size: i32) -> Step {
    let (response, mut total) = (s.ok("closed segments", request.clone()).await?, 0);
    for one in &request.topics[0].partitions {
        let all = response.responses.iter().flat_map(|it| &it.partitions);
        let batches = all.filter(|it| it.partition_index == one.partition).flat_map(whole_batches);
        let found = Vec::from_iter(batches.map(|it| it.header().base_offset));
        let (offset, limit, count) = (one.fetch_offset, one.partition_max_bytes, found.len() as i32);
        same("the offsets of a partition's batches", found, (offset..END).take(count as usize).collect())?;
        let is_due = total == 0 || request.max_bytes == AMPLE && limit >= size;
        let least = i32::from(offset < END && is_due);
        let expected = least..=least.max(limit.min(request.max_bytes - total * size) / size);
        if !expected.contains(&count) {
            let step = format!(
                "the batches of partition {} from offset {offset}, within {limit} and max_bytes={}",
                one.partition, request.max_bytes
            );
            return Err(wrong(&step, &count, &expected));
        }
        total += count;
    }
    Ok(())
}

/// Each batch of one partition rolls a segment. Pipelined writes without it overtake none that have it.
pub(super) async fn pipelined_rolls(s: &mut Script) -> Step {
    const WRITES: i64 = 60;
    create(s, 2, 1).await?;
    let mut rolling = s.fork();
    (rolling.partition.index, s.partition.index) = (0, 1);
    let (leader, _) = s.partition.known_leader(&s.client).map_err(|it| interrupted(s, it))?;
    let connection = s.client.connect(leader).await.map_err(|it| interrupted(s, it))?;
    let (mut pending, mut end) = (Vec::new(), 1);
    for offset in 1..=WRITES {
        let mut small = BatchBuilder::default();
        small.record(now(), Some(offset.to_string().as_bytes()), Some(b"v"));
        let (mut request, mut expected) = (s.produce(small.build()), vec![(1, 0, offset)]);
        if offset % 4 != 0 {
            let mut large = rolling.produce(batch_of("k", &[now(); 2]));
            request.topic_data[0].partition_data.append(&mut large.topic_data[0].partition_data);
            expected.insert(0, (0, 0, end));
            end += 2;
        }
        let response = connection.submit(&request, BY_NAME).await.map_err(|it| interrupted(s, it))?;
        pending.push((response, expected));
    }
    s.attempt.note_wait("pipelined writes that roll segments".to_owned())?;
    for (response, expected) in pending {
        let response = response.within(Duration::from_millis(LONG_MS as u64)).await;
        let topics = response.map_err(|it| interrupted(s, it))?.responses;
        let all = topics.iter().flat_map(|it| &it.partition_responses);
        let found = sorted(all.map(|it| (it.index, it.error_code, it.base_offset)));
        same("the partitions, errors and offsets of a pipelined write", found, expected)?;
    }
    let keys = Vec::from_iter((1..=WRITES).map(|offset| offset.to_string()));
    same("the records beside a partition that rolls", s.keys_from(1, AMPLE, false).await?, keys.join(" "))?;
    s.ok("a topic", s.delete_topic()).await
}
