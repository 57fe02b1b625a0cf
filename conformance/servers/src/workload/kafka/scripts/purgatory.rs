//! Scripts about requests that wait, most of them for several partitions.

use highwater_conformance_history::kafka::LATEST;
use highwater_core::batch::BatchBuilder;
use highwater_wire::ErrorCode;
use highwater_wire::messages::{DeleteRecordsRequest, FetchRequest, ProduceRequest};
use tokio::time::Instant;

use super::records::{BY_NAME, FUTURE_REPLICA, batch_counts, batch_from, batch_of};
use super::script::{LONG_MS, Script, has_taken};
use super::topics::NO_ROLL_BY_AGE;
use super::transactions::Producer;
use crate::client::now;
use crate::workload::kafka::read_committed::whole_batches;
use crate::workload::scripts::{Roles, Stage, Step, eventually, same, sleep_ms, sorted, together};

/// Time for a request to begin its wait, or to end it too early.
pub(super) const PAUSE_MS: u64 = 80;

/// A fetch that only `min_bytes` or an error ends, with an offset for each partition.
pub(super) fn waiting(s: &Script, offsets: &[i64], min_bytes: i32) -> FetchRequest {
    let mut request = FetchRequest { max_wait_ms: LONG_MS, min_bytes, ..s.fetch(0) };
    let all = &mut request.topics[0].partitions;
    all.resize(offsets.len(), all[0].clone());
    for (one, (index, offset)) in all.iter_mut().zip((0..).zip(offsets)) {
        (one.partition, one.fetch_offset) = (index, *offset);
    }
    request
}

pub(super) fn of_future_replica(mut request: FetchRequest) -> FetchRequest {
    request.replica_state.replica_id = FUTURE_REPLICA;
    request
}

/// `min_bytes` and `max_bytes` count each byte of each partition once.
pub(super) async fn summed_fetch(s: &mut Script) -> Step {
    let mut topic = s.assigned_topic(vec![s.broker_ids()[..1].to_vec(); 2]);
    // A new segment would end the wait.
    topic.configs = s.topic(1, 1, &[NO_ROLL_BY_AGE]).configs;
    s.create_as(topic).await?;
    for index in [0, 1] {
        s.partition.index = index;
        s.append(s.produce_one("k"), 0).await?;
    }
    let (size, mut consumer) = (batch_of("k", &[0]).len() as i32, s.fork());
    // The offsets, the batches that the first partition may return, the writes, and the batches in the response.
    let cases =
        [([0, 1], 9, &[1, 1, 1][..], [1, 3]), ([1, 4], 9, &[0, 1, 0], [2, 1]), ([0, 5], 1, &[0, 1], [1, 1])];
    for (offsets, limit, writes, [first, second]) in cases {
        let mut request = waiting(s, &offsets, (first + second) as i32 * size);
        request.topics[0].partitions[0].partition_max_bytes = limit * size;
        let (found, ()) = tokio::try_join!(consumer.ok("min_bytes", request), async {
            for index in writes {
                sleep_ms(PAUSE_MS).await;
                s.partition.index = *index;
                s.ok("a batch", s.produce_one("k")).await?;
            }
            s.attempt.note_wait("a fetch whose partitions have min_bytes together".to_owned())
        })?;
        same("the batches that reach min_bytes", sorted(batch_counts(found)), vec![(0, first), (1, second)])?;
    }
    for (offset, max_bytes, count) in [(3, 3 * size, 3), (3, 2 * size - 1, 1), (4, 1, 1)] {
        let found = s.ok("max_bytes", FetchRequest { max_bytes, ..waiting(s, &[offset, 0], 1) }).await?;
        same(
            "the batches of two partitions",
            batch_counts(found).iter().map(|it| it.1).sum::<usize>(),
            count,
        )?;
    }
    for offsets in [[9, 6], [4, 9]] {
        s.gets("one wrong offset of two", waiting(s, &offsets, 1), ErrorCode::OFFSET_OUT_OF_RANGE).await?;
    }
    let mut request = waiting(s, &[4, 9], 1);
    request.topics[0].partitions[1].last_fetched_epoch =
        s.ok("the end", s.look_up(LATEST, -1)).await?.leader_epoch;
    s.ok("one diverging log of two", request).await.map(drop)
}

/// A `read_committed` fetch waits through the writes of a transaction, until its marker.
pub(super) async fn stable_fetch(s: &mut Script) -> Step {
    let mut producer = Producer::newest(s).await?;
    s.create(&[]).await?;
    for (min_bytes, is_commit) in [(1, true), (500, false)] {
        let first = producer.write(s, "a").await?;
        let (mut consumer, request) =
            (s.fork(), FetchRequest { isolation_level: 1, ..waiting(s, &[first], min_bytes) });
        let (found, ()) = tokio::try_join!(consumer.read("an open transaction", request), async {
            sleep_ms(PAUSE_MS).await;
            producer.write(s, "b").await?;
            producer.end(s, is_commit).await?;
            s.attempt.note_wait("a fetch that waits for a marker".to_owned())
        })?;
        same(
            "whether a wait ends with records, and its aborted transactions",
            (whole_batches(&found).next().is_some(), found.aborted_transactions.iter().flatten().count()),
            (true, usize::from(!is_commit)),
        )?;
    }
    let mut request = FetchRequest { isolation_level: 1, ..waiting(s, &[0, 0], 1) };
    request.topics[0].partitions.reverse();
    eventually!(
        s,
        "the aborted transactions of a partition and of an unknown one",
        {
            let all = s.whole("two partitions", request.clone()).await?.responses;
            let all = all.iter().flat_map(|it| &it.partitions);
            sorted(all.map(|it| (it.partition_index, it.aborted_transactions.iter().flatten().count())))
        },
        vec![(0, 1), (1, 0)]
    );
    Ok(())
}

/// In one request, the partitions whose follower lags fail, and one without followers succeeds.
pub(super) async fn partial_timeout(s: &mut Script) -> Step {
    let (Roles { lagging, spare, .. }, mut single) = (s.attempt.roles()?, s.other("single"));
    s.create_in_sync(&[spare, lagging], "2").await?;
    let mut second = s.other("second");
    second.create_in_sync(&[spare, lagging], "2").await?;
    single.create_in_sync(&[spare], "1").await?;
    s.await_stage(Stage::Lagging).await?;
    let expected = vec![(s.name.clone(), false), (second.name.clone(), false), (single.name.clone(), true)];
    for place in [0, 2] {
        let mut write = ProduceRequest { timeout_ms: 200, ..s.produce_one("a") };
        write.topic_data.extend(second.produce_one("a").topic_data);
        write.topic_data.insert(place, single.produce_one("a").topic_data.remove(0));
        s.version = Some(BY_NAME);
        let all = s.whole("three topics", write).await?.responses.into_iter();
        let found = all.map(|it| (it.name, it.partition_responses.iter().any(|it| it.error_code == 0)));
        same("the confirmed writes", &sorted(found), &expected)?;
        let mut deletion = DeleteRecordsRequest { timeout_ms: 200, ..s.delete_records(1) };
        deletion.topics.extend(second.delete_records(1).topics);
        deletion.topics.insert(place, single.delete_records(0).topics.remove(0));
        let all = s.whole("three topics", deletion).await?.topics.into_iter();
        let found = all.map(|it| (it.name, it.partitions.iter().any(|it| it.error_code == 0)));
        same("the confirmed deletions", &sorted(found), &expected)?;
    }
    Ok(())
}

/// A retry waits until its own batch is committed, and not for a later one.
pub(super) async fn waiting_retries(s: &mut Script) -> Step {
    let Roles { lagging, spare, .. } = s.attempt.roles()?;
    s.create_in_sync(&[spare, lagging], "2").await?;
    let id = s.producer_id().await?;
    let [first, second] = [0, 1].map(|sequence| {
        s.produce(batch_from(BatchBuilder::default().producer(id, 0, sequence), "k", &[now()]))
    });
    s.append(first.clone(), 1).await?;

    s.await_stage(Stage::Lagging).await?;
    for _ in 0..2 {
        s.append(ProduceRequest { acks: 1, ..second.clone() }, 2).await?;
    }
    let (mut producer, second) = (s.fork(), ProduceRequest { timeout_ms: 600, ..second });
    let (second, first) = tokio::try_join!(producer.once(spare, second, LONG_MS), async {
        sleep_ms(PAUSE_MS).await;
        s.once(spare, ProduceRequest { timeout_ms: 200, ..first }, LONG_MS).await
    })?;
    // Both are refused once the follower has left the ISR.
    let [first, second] = [first, second].map(|response| response.map(|it| it.0));
    same("whether an uncommitted retry is confirmed", second == Some(ErrorCode::NONE), false)?;
    same("whether a committed retry times out", first == Some(ErrorCode::REQUEST_TIMED_OUT), false)
}

/// A fetch does not wait without `min_bytes`, or for a segment that is closed.
pub(super) async fn closed_segment(s: &mut Script) -> Step {
    let nodes = s.client.shared.context.nodes();
    s.create_segmented_on(Some(&nodes[..1]), &[]).await?;
    s.append(s.produce_one("k"), 0).await?;
    s.ok("no min_bytes", waiting(s, &[1], 0)).await?;
    let (mut consumer, request) = (s.fork(), waiting(s, &[0], 1 << 16));
    let (woken, ()) = tokio::try_join!(consumer.read("a segment that closes", request.clone()), async {
        sleep_ms(PAUSE_MS).await;
        s.roll().await?;
        s.attempt.note_wait("a fetch whose segment has closed".to_owned())
    })?;
    let found = [woken, s.read("a closed segment", request).await?];
    let found = found.map(|data| whole_batches(&data).next().map(|it| it.header().base_offset));
    same("the first batch of a segment that closes, and of a closed one", found, [Some(0); 2])
}

/// Fetches wait on one partition together, each for its own `min_bytes`. One that times out, is given up
/// or has enough leaves the others waiting.
pub(super) async fn concurrent_fetches(s: &mut Script) -> Step {
    let node = s.client.any_node();
    s.create_replicas(&[node], &[]).await?;
    s.append(s.produce_one("k"), 0).await?;
    let (size, mut waits) = (batch_of("k", &[0]).len(), Vec::new());
    for count in [2, 1, 3] {
        let (mut consumer, request) = (s.fork(), waiting(s, &[1], (count * size) as i32));
        waits.push(async move {
            let found = whole_batches(&consumer.read("a wait among others", request).await?).count();
            same("the batches of a fetch that waits among others", found.min(count), count)
        });
    }
    let (brief, pause_ms) = (waiting(s, &[1], 1), PAUSE_MS as i32);
    tokio::try_join!(together(waits), async {
        s.ok("a wait that times out", FetchRequest { max_wait_ms: pause_ms, ..brief.clone() }).await?;
        s.once(node, brief, pause_ms).await?;
        for offset in 1..4 {
            sleep_ms(PAUSE_MS).await;
            s.append(s.produce_one("k"), offset).await?;
        }
        s.attempt.note_wait("fetches that have waited together".to_owned())
    })
    .map(drop)
}

/// Writes that stay below `min_bytes` neither end a fetch's wait nor renew it.
pub(super) async fn trickling_writes(s: &mut Script) -> Step {
    const WAIT_MS: i32 = 1000;
    s.attempt.rely_on_leader();
    let node = s.client.any_node();
    s.create_replicas(&[node], &[]).await?;
    s.append(s.produce_one("k"), 0).await?;
    let request = FetchRequest { max_wait_ms: WAIT_MS, ..waiting(s, &[1], 1 << 20) };
    let (mut consumer, began) = (s.fork(), Instant::now());
    let writes = async {
        loop {
            s.ok("a batch", s.produce_one("k")).await?;
            s.attempt.note_wait("the end of max_wait_ms among writes".to_owned())?;
            sleep_ms(2 * PAUSE_MS).await;
        }
    };
    tokio::select! {
        biased;
        response = consumer.ok("too few bytes", request) => response,
        failed = writes => failed,
    }?;
    has_taken("a fetch's wait among writes", began, WAIT_MS)
}

/// A fetch without a leader epoch goes on waiting when its leader becomes a follower.
pub(super) async fn demoted_fetches(s: &mut Script) -> Step {
    let Roles { isolated: next, spare: first, .. } = s.attempt.roles()?;
    s.create_replicas(&[first, next], &[]).await?;
    s.append(s.produce_one("k"), 0).await?;
    let [mut consumer, mut copier] = [(); 2].map(|()| s.fork());
    (consumer.node, copier.node) = (Some(first), Some(first));
    let request = waiting(s, &[0], 2 * batch_of("k", &[0]).len() as i32);
    let (consumed, copied, ()) = tokio::try_join!(
        consumer.ok("a consumer at a former leader", request.clone()),
        copier.ok("a future replica at a former leader", of_future_replica(request)),
        async {
            sleep_ms(PAUSE_MS).await;
            s.move_to(&[next, first]).await?;
            s.append(s.produce_one("k"), 1).await?;
            s.attempt.note_wait("fetches that wait at a former leader".to_owned())
        }
    )?;
    for found in [consumed, copied] {
        same("the batches after a wait through an election", batch_counts(found), vec![(0, 2)])?;
    }
    Ok(())
}
