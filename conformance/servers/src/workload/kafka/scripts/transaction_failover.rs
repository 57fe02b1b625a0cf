//! Scripts about what becomes of a transaction's records and markers that are written, but not committed.

use highwater_conformance_history::kafka::LATEST;
use highwater_wire::ErrorCode;
use highwater_wire::messages::{
    DescribeTransactionsRequest, FetchRequest, ListOffsetsRequest, ProduceRequest,
};
use tokio::time::sleep;

use super::group_failover::RETRIED;
use super::records::decode;
use super::script::{LONG_MS, Script, needs};
use super::transactions::Producer;
use crate::workload::kafka::commits::TRANSACTION_KEY;
use crate::workload::kafka::topics::MIN_ISR;
use crate::workload::scripts::{Stage, Step, eventually, same};

/// Kafka gives a coordinator's write as long as its transaction. Another broker may give it `request.timeout.ms`.
const BRIEF_MS: i32 = 900;

/// The most bytes in a transactional id.
const ID_MAX: usize = i16::MAX as usize;

/// Each kind of write waits at a coordinator that is cut off, until it times out or fails. All get a response, and what
/// succeeds lasts.
pub(super) async fn deposed_transaction_coordinator(s: &mut Script) -> Step {
    let node = s.attempt.roles()?.isolated;
    s.needs_transactions()?;
    s.create_on(&[s.id_of(node)]).await?;
    let mut all = ["commit", "abort", "add", "bump", "new"].map(|name| s.other(name));
    let mut producers = Vec::new();
    for own in &mut all {
        own.take_name_at(node, TRANSACTION_KEY).await?;
    }
    for own in &mut all[..4] {
        producers.push(Producer::newest(own).await?);
    }
    let [commit, abort, add, bump, new] = &mut all;
    producers[0].write(commit, "a").await?;

    s.await_stage(Stage::Isolated).await?;
    let decisions = (producers[0].decision(commit, true), producers[1].decision(abort, false));
    let (committed, aborted, added, bumped, given, ()) = tokio::try_join!(
        commit.insist(node, decisions.0),
        abort.insist(node, decisions.1),
        add.insist(node, producers[2].add(add)),
        bump.insist(node, bump.init(BRIEF_MS, (producers[3].id, producers[3].epoch))),
        new.insist(node, new.init(BRIEF_MS, (-1, -1))),
        async {
            tokio::join!(s.await_takeover(), sleep(RETRIED)).0?;
            s.await_stage(Stage::Rejoined).await
        }
    )?;
    let confirmed = [
        committed.map(|it| (it.producer_id, it.producer_epoch, "Commit")),
        aborted.map(|it| (it.producer_id, it.producer_epoch, "Abort")),
        added.map(|()| (producers[2].id, producers[2].epoch, "Ongoing")),
        bumped.map(|it| (it.producer_id, it.producer_epoch, "Empty")),
        given.map(|it| (it.producer_id, it.producer_epoch, "Empty")),
    ];
    for stage in [Stage::Rejoined, Stage::Restarted] {
        s.await_stage(stage).await?;
        for (own, expected) in all.iter_mut().zip(confirmed).filter_map(|(own, it)| Some((own, it?))) {
            own.await_stage(stage).await?;
            let request = DescribeTransactionsRequest { transactional_ids: vec![own.name.clone()] };
            let it = own.ok("a write that was confirmed", request).await?;
            let state = it.transaction_state.trim_start_matches("Prepare").trim_start_matches("Complete");
            same(
                "the producer, epoch and state that were confirmed",
                (it.producer_id, it.producer_epoch, state),
                expected,
            )?;
        }
    }
    Ok(())
}

/// A leader restarts with an abort marker and a record that its lost follower lacks. Consumers get neither that record nor
/// the aborted one. The last stable offset may pass the transaction: Kafka 4.3.1 forgets that the marker is not committed.
pub(super) async fn uncommitted_marker(s: &mut Script) -> Step {
    needs(s.client.shared.support().eligible_leaders, "eligible leader replicas")?;
    s.attempt.roles()?;
    let (mut producer, ids) = (Producer::new(s, false, LONG_MS).await?, s.broker_ids());
    s.create_ring(2, &[(MIN_ISR, "2")]).await?;
    for index in 0..ids.len() as i32 {
        s.partition.index = index;
        producer.write(s, "aborted").await?;
    }

    s.await_stage(Stage::NodeLost).await?;
    let lost = s.attempt.lost()?;
    let place = ids.iter().position(|id| *id == s.id_of(lost)).unwrap_or_default();
    let place = (place + ids.len() - 1) % ids.len();
    let (leader, step) = (s.client.shared.context.nodes()[place], "a leader without its follower");
    s.partition.index = place as i32;
    // It is refused if the follower has left the ISR already.
    s.fork().once(leader, s.abort_marker((producer.id, producer.epoch), 0), 200).await?;
    // Until the marker is committed, its transaction holds the last stable offset back.
    let lookup = ListOffsetsRequest { isolation_level: 1, ..s.look_up(LATEST, -1) };
    if let Some((ErrorCode::NONE, found)) = s.fork().once(leader, lookup, 200).await? {
        same("the last stable offset before a marker is committed", found.offset, found.offset.min(1))?;
    }
    s.ok(step, ProduceRequest { acks: 1, ..s.produce_one("uncommitted") }).await?;
    s.fork().await_loss().await?;
    for stage in [Stage::NodeLost, Stage::Returned] {
        s.await_stage(stage).await?;
        eventually!(
            s,
            "the leader of a partition without its follower",
            s.candidates().await?.0,
            Some(leader)
        );
        s.node = Some(leader);
        let data = s.read(step, FetchRequest { isolation_level: 1, ..s.fetch(0) }).await?;
        same("the high watermark without a follower", data.high_watermark, data.high_watermark.min(2))?;
        let keys = decode(&data, 0)?.0.into_iter().filter_map(|it| it.key);
        same("a record that is not committed", keys.into_iter().find(|key| key != "k"), None)?;
    }

    s.await_stage(Stage::Restarted).await?;
    producer.end(s, false).await?;
    eventually!(s, "the keys after the follower's return", s.keys(true).await?.as_str(), "k uncommitted");
    Ok(())
}

/// The longest transactional ids, and one that is not ASCII, are written at once. The next coordinator finds each.
pub(super) async fn long_ids(s: &mut Script) -> Step {
    async fn begin(s: &mut Script) -> Step<Producer> {
        let mut producer = Producer::newest(s).await?;
        producer.write(s, "a").await.map(|_| producer)
    }
    s.needs_transactions()?;
    s.create_partitions(1).await?;
    let suffixes = ["x".repeat(ID_MAX - s.name.len() - 1), "y".repeat(ID_MAX / 2), "ß€😀".to_owned()];
    let mut all = suffixes.map(|suffix| s.other(&suffix));
    let [first, second, third] = &mut all;
    let producers: [_; 3] = tokio::try_join!(begin(first), begin(second), begin(third))?.into();
    for (own, mut producer) in all.iter_mut().zip(producers) {
        own.await_stage(Stage::Restarted).await?;
        producer.end(own, true).await?;
    }
    s.await_stable().await?;
    same("the committed keys", s.keys(true).await?.as_str(), "a a a")
}
