//! Scripts in which a transaction's verification, markers or decision are late, or fail.

use std::collections::BTreeSet;
use std::time::Duration;

use highwater_conformance_history::kafka::LATEST;
use highwater_conformance_history::operation::Node;
use highwater_wire::messages::{
    DescribeTransactionsRequest, InitProducerIdRequest, ListTransactionsRequest, ProduceRequest,
};
use highwater_wire::{ApiKey, ErrorCode};
use tokio::time::Instant;

use super::requests::Request;
use super::roles::NAMES_MAX;
use super::script::{LONG_MS, Script, is_temporary, needs};
use super::transactions::Producer;
use crate::workload::kafka::commits::{GROUP_KEY, TRANSACTION_KEY};
use crate::workload::kafka::txn_producer::{OLD_END, OLD_PRODUCE};
use crate::workload::kafka::view::OFFSETS_TOPIC;
use crate::workload::scripts::{End, Stage, Step, eventually, same, sleep_ms, sorted, wrong};

/// How long a node that is cut off gets to confirm what it must not.
const BRIEF_MS: i32 = 200;

/// A little less than the default of `add.partitions.to.txn.retry.backoff.max.ms`.
const MARKER_WAIT: Duration = Duration::from_millis(90);

/// How many writes are tried for one whose verification meets the script's own rule.
const VERIFICATIONS_MAX: usize = 10;

/// The first version of WriteTxnMarkers with a transaction version (KIP-1228).
const VERSIONED_MARKERS: i16 = 2;

impl Script {
    /// Sends a request once. Any error will do, and so will no response.
    async fn is_denied<R: Request>(&mut self, step: &str, node: Node, request: R, wait_ms: i32) -> Step {
        let succeeds = matches!(self.once(node, request, wait_ms).await?, Some((ErrorCode::NONE, _)));
        same(&format!("whether {:?} succeeds for {step}", R::API_KEY), succeeds, false)
    }

    /// A write whose coordinator cannot verify it yet gets the error that even the oldest producers retry.
    async fn is_unverified(&mut self, step: &str, leader: Node, write: ProduceRequest) -> Step {
        self.attempt.rely_on_leader();
        let code = self.once(leader, write, LONG_MS).await?.map(|(code, _)| code);
        if code.is_none() {
            self.attempt.note_disconnection();
        }
        same(&format!("the result of Produce for {step}"), code, Some(ErrorCode::NOT_ENOUGH_REPLICAS))
    }

    /// Creates a partition on each of up to `count` nodes other than the coordinator, and returns those.
    /// It waits for a stage in which few other scripts can be delayed by a rule.
    async fn create_remote(&mut self, count: usize) -> Step<Vec<Node>> {
        self.await_stage(Stage::Rejoined).await?;
        let (coordinator, all) = (self.transaction_coordinator().await?, self.client.shared.context.nodes());
        let nodes: Vec<_> = all.into_iter().filter(|node| *node != coordinator).take(count).collect();
        if nodes.is_empty() {
            return Err(End::NotDrawn("two brokers"));
        }
        let ids: Vec<_> = nodes.iter().map(|node| self.id_of(*node)).collect();
        self.create_on(&ids).await.map(|()| nodes)
    }

    async fn assert_no_transaction(&mut self, step: &str, producer: &Producer) -> Step {
        let start = self.producer_state(producer.id).await?.map(|it| it.current_txn_start_offset);
        same(&format!("the open transaction after {step}"), start, Some(-1))
    }
}

fn needs_match(has_matched: bool) -> Step {
    has_matched
        .then_some(())
        .ok_or_else(|| End::Unsupported("no proxy saw a transaction's requests".to_owned()))
}

/// Markers fail at two leaders, in each way after which a coordinator must send them again.
pub(super) async fn refused_markers(s: &mut Script) -> Step {
    let mut producer = Producer::newest(s).await?;
    let indexes = 0..s.create_remote(2).await?.len() as i32;
    for action in [
        "error UNKNOWN_TOPIC_OR_PARTITION",
        "error NOT_LEADER_OR_FOLLOWER",
        "error NOT_ENOUGH_REPLICAS",
        "error NOT_ENOUGH_REPLICAS_AFTER_APPEND",
        "error REQUEST_TIMED_OUT",
        "error KAFKA_STORAGE_ERROR",
        "drop",
    ] {
        for index in indexes.clone() {
            s.partition.index = index;
            producer.write(s, "a").await?;
        }
        let rule =
            s.attempt.add_rule(&format!("{action} next 3 WriteTxnMarkers request topic={}", s.name))?;
        producer.end(s, true).await?;
        s.await_state("CompleteCommit").await?;
        for index in indexes.clone() {
            s.partition.index = index;
            s.assert_no_transaction(&format!("a marker's {action}"), &producer).await?;
        }
        needs_match(rule.matches().await)?;
    }
    Ok(())
}

/// The responses to a marker and to a verification never come, and their connections stay open. Only a timeout frees the two
/// transactions.
pub(super) async fn stalled_transactions(s: &mut Script) -> Step {
    // The default is 30 s, and other scripts' transactions may wait behind these.
    if !s.client.shared.context.settings.contains_key("request.timeout.ms") {
        return Err(End::NotDrawn("a short request.timeout.ms"));
    }
    let mut other = s.other("unverified");
    let (ender, writer) = (Producer::newest(s).await?, Producer::newest(&mut other).await?);
    tokio::try_join!(s.create_remote(1), other.create_remote(1))?;
    tokio::try_join!(
        commit_through_stall(s, ender, "WriteTxnMarkers"),
        commit_through_stall(&mut other, writer, "AddPartitionsToTxn")
    )
    .map(drop)
}

async fn commit_through_stall(s: &mut Script, mut producer: Producer, api: &str) -> Step {
    let rule = s.attempt.add_rule(&format!("hold {api} response topic={}", s.name))?;
    producer.write(s, "a").await?;
    producer.end(s, true).await?;
    s.await_state("CompleteCommit").await?;
    s.await_stable().await?;
    same(&format!("the committed keys after a stalled {api}"), s.keys(true).await?.as_str(), "a")?;
    needs_match(rule.has_matched())
}

/// A decided transaction lists only the partition that lacks its marker, and sends the other no second one.
/// It ends when that partition's topic is deleted.
pub(super) async fn partial_markers(s: &mut Script) -> Step {
    let (mut producer, mut stuck) = (Producer::newest(s).await?, s.other("stuck"));
    s.await_stage(Stage::Rejoined).await?;
    s.attempt.rely_on_leader();
    let (coordinator, nodes) = (s.transaction_coordinator().await?, s.client.nodes());
    let remote = nodes.into_iter().find(|node| *node != coordinator).ok_or(End::NotDrawn("two brokers"))?;
    let ids = [coordinator, remote].map(|node| [s.id_of(node)]);
    tokio::try_join!(s.create_on(&ids[0]), stuck.create_on(&ids[1]))?;
    let refusal = format!("error NOT_ENOUGH_REPLICAS all WriteTxnMarkers request topic={}", stuck.name);
    let mut add = producer.add(&stuck);
    add.v3_and_below_transactional_id = s.name.clone();
    s.ok("a partition", add).await?;
    producer.write(s, "a").await?;
    let rule = s.attempt.add_rule(&refusal)?;
    producer.end(s, true).await?;
    needs_match(rule.matches().await)?;
    let describe = DescribeTransactionsRequest { transactional_ids: vec![s.name.clone()] };
    eventually!(
        s,
        "whether a partition is described after its marker",
        s.ok("a missing marker", describe.clone()).await?.topics.iter().any(|it| it.topic == s.name),
        false
    );
    let list = ListTransactionsRequest {
        state_filters: vec!["PrepareCommit".into()],
        producer_id_filters: vec![producer.id],
        ..Default::default()
    };
    same("the prepared transactions", s.ok("a missing marker", list).await?.transaction_states.len(), 1)?;
    stuck.ok("a topic that lacks its marker", stuck.delete_topic()).await?;
    s.await_state("CompleteCommit").await?;
    same("the end beside a marker that was retried", s.offset(LATEST).await?, 2)
}

/// Only a transaction's first write to a partition needs the coordinator.
pub(super) async fn unreachable_coordinator(s: &mut Script) -> Step {
    let mut producer = Producer::newest(s).await?;
    let leader = s.create_remote(1).await?[0];
    s.offset(LATEST).await?;
    let requests = format!("all AddPartitionsToTxn request topic={}", s.name);
    for error in ["NOT_COORDINATOR", "COORDINATOR_NOT_AVAILABLE", "COORDINATOR_LOAD_IN_PROGRESS"] {
        let rule = s.attempt.add_rule(&format!("error {error} {requests}"))?;
        let mut result = Ok(());
        // Kafka batches verifications, so another script's rule may fail this one first.
        for _ in 0..VERIFICATIONS_MAX {
            let write = producer.next_write(s, "late");
            result = s.is_unverified(&format!("a coordinator's {error}"), leader, write).await;
            if result.is_err() || rule.has_matched() {
                break;
            }
            sleep_ms(BRIEF_MS as u64).await;
        }
        needs_match(rule.matches().await).and(result)?;
    }
    same("the offset after failed verifications", producer.write(s, "a").await?, 0)?;
    let rule = s.attempt.add_rule(&format!("error NOT_COORDINATOR {requests}"))?;
    producer.write(s, "b").await?;
    drop(rule);
    producer.end(s, true).await
}

/// A partition has its marker, and the coordinator does not know that yet.
pub(super) async fn prepared_transaction(s: &mut Script) -> Step {
    let mut producer = Producer::new(s, false, LONG_MS).await?;
    let (leader, coordinator) = (s.create_remote(1).await?[0], s.transaction_coordinator().await?);
    for (key, is_commit, state) in [("a", true, "CompleteCommit"), ("aborted", false, "CompleteAbort")] {
        producer.write(s, key).await?;
        let rule = s.attempt.add_rule(&format!("hold all WriteTxnMarkers response topic={}", s.name))?;
        producer.end(s, is_commit).await?;
        needs_match(rule.matches().await)?;
        // A request without a response may still take effect later.
        let (step, wait_ms) = ("a prepared transaction", 3000);
        s.attempt.set_deadline(wait_ms as u64);
        let late = producer.next_write(s, "late");
        s.is_unverified(step, leader, late).await?;
        s.is_denied(step, coordinator, producer.add(s), wait_ms).await?;
        s.is_denied(step, coordinator, s.init(LONG_MS, (-1, -1)), wait_ms).await?;
        for is_version_2 in [false, true] {
            let opposite = Producer { is_version_2, ..producer.clone() }.decision(s, !is_commit);
            s.is_denied(step, coordinator, opposite, wait_ms).await?;
        }
        let retry = producer.decision(s, is_commit);
        s.gets(step, retry, ErrorCode::CONCURRENT_TRANSACTIONS).await?;
        let it = s.ok(step, DescribeTransactionsRequest { transactional_ids: vec![s.name.clone()] }).await?;
        let prepared = if is_commit { "PrepareCommit" } else { "PrepareAbort" };
        same(
            "the state and topics before the last marker",
            (&*it.transaction_state, it.topics.len()),
            (prepared, 1),
        )?;
        s.attempt.end_deadline();
        drop(rule);
        s.await_state(state).await?;
        s.assert_no_transaction(step, &producer).await?;
    }
    same("the committed keys", s.keys(true).await?.as_str(), "a")
}

/// In version 2, the next transaction's first write waits at the leader for the last marker. Only then must its producer retry.
/// Its offsets are refused too, in Kafka without a wait, and none becomes part of either transaction.
pub(super) async fn awaited_markers(s: &mut Script) -> Step {
    let mut producer = Producer::newest(s).await?;
    s.create_remote(1).await?;
    producer.write(s, "a").await?;
    s.ok("an offset", producer.commit(s, 1)).await?;
    let rule = s.attempt.add_rule(&format!("hold all WriteTxnMarkers response topic={}", s.name))?;
    producer.end(s, true).await?;
    needs_match(rule.matches().await)?;
    // A slow response hides a leader that does not wait.
    for _ in 0..3 {
        let (write, began) = (producer.next_write(s, "b"), Instant::now());
        s.gets("a write before the last marker", write, ErrorCode::CONCURRENT_TRANSACTIONS).await?;
        let is_early = began.elapsed() < MARKER_WAIT;
        same("whether Produce is refused without a wait for the last marker", is_early, false)?;
    }
    s.gets("an offset before the last marker", producer.commit(s, 2), ErrorCode::CONCURRENT_TRANSACTIONS)
        .await?;
    drop(rule);
    producer.write(s, "b").await?;
    producer.end(s, true).await?;
    same("the offsets after one that came before the last marker", s.offsets().await?, vec![1])?;
    s.await_stable().await?;
    same("the committed keys", s.keys(true).await?.as_str(), "a b")
}

/// A transaction aborts between a write's verification and its append (KIP-890). A verification may also fail.
pub(super) async fn late_verification(s: &mut Script) -> Step {
    let mut producer = Producer::new(s, false, LONG_MS).await?;
    let (leader, step) = (s.create_remote(1).await?[0], "a write that its marker overtook");
    s.offset(LATEST).await?;
    for action in ["drop", "error NOT_COORDINATOR", "error COORDINATOR_LOAD_IN_PROGRESS"] {
        let _rule = s.attempt.add_rule(&format!("{action} AddPartitionsToTxn request topic={}", s.name))?;
        producer.produce(s, "a failed verification", "late", ErrorCode::TRANSACTION_ABORTABLE).await?;
    }
    for (is_version_2, is_retried) in [(false, false), (false, true), (true, false)] {
        producer.is_version_2 = is_version_2;
        s.ok("a partition", producer.add(s)).await?;
        let rule = s.attempt.add_rule(&format!("hold AddPartitionsToTxn response topic={}", s.name))?;
        let mut writer = s.fork();
        let write = producer.next_write(&mut writer, "late");
        let abort = async {
            needs_match(rule.matches().await)?;
            producer.end(s, false).await?;
            s.await_state("CompleteAbort").await?;
            let release = async move {
                sleep_ms(50).await;
                drop(rule);
            };
            if !is_retried {
                release.await;
                return Ok(());
            }
            // The verification that this begins must not count for the first write.
            tokio::join!(release, producer.produce(s, step, "late", ErrorCode::TRANSACTION_ABORTABLE))
                .1
                .map(drop)
        };
        let (aborted, denied) = tokio::join!(abort, writer.is_denied(step, leader, write, LONG_MS));
        aborted.and(denied)?;
        s.assert_no_transaction(step, &producer).await?;
    }
    Ok(())
}

/// The verification of a commit fails between two coordinators. The commit must get an error that producers retry.
pub(super) async fn unverified_offsets(s: &mut Script) -> Step {
    s.needs_transactions()?;
    s.create_group(1).await?;
    s.await_stage(Stage::Quiet).await?;
    let (node, mut names) = (s.coordinator(GROUP_KEY).await?, 0..NAMES_MAX);
    let mut own = loop {
        let number = names.next().ok_or(End::NotDrawn("coordinators on two brokers"))?;
        let mut own = s.other(&number.to_string());
        if own.transaction_coordinator().await? != node {
            break own;
        }
    };
    let (mut producer, mut offset) = (Producer::new(&mut own, false, LONG_MS).await?, 1);
    for is_version_2 in [false, true] {
        producer.is_version_2 = is_version_2;
        if !is_version_2 {
            own.ok("a group", producer.add_group(&own)).await?;
        }
        for action in ["drop", "error NOT_COORDINATOR", "error COORDINATOR_NOT_AVAILABLE"] {
            let request = format!("AddPartitionsToTxn request from n{node} topic={OFFSETS_TOPIC}");
            let rule = s.attempt.add_rule(&format!("{action} all {request}"))?;
            s.version = (!is_version_2).then_some(OLD_END);
            match s.once(node, producer.commit(&own, 99), LONG_MS).await? {
                Some((ErrorCode::NONE, ())) => {
                    needs_match(rule.matches().await)?;
                    return Err(wrong(&format!("a commit after {action}"), &"success", &"an error"));
                }
                Some((code, ())) => {
                    same(&format!("whether {code} is retriable after {action}"), is_temporary(code), true)?
                }
                None => s.attempt.disturb(),
            }
        }
        offset += 1;
        s.version = (!is_version_2).then_some(OLD_END);
        s.ok("a retry", producer.commit(&own, offset)).await?;
        producer.end(&mut own, true).await?;
        own.await_state("CompleteCommit").await?;
        same("the offsets after a retry", s.offsets().await?, vec![offset])?;
    }
    Ok(())
}

/// A batch must not overtake one that failed its verification, and a late marker must not end the next transaction.
pub(super) async fn first_writes(s: &mut Script) -> Step {
    let mut producer = Producer::new(s, false, LONG_MS).await?;
    s.create_partitions(3).await?;
    let second = |of: &Producer| Producer { sequences: [(0, 1), (1, 1)].into(), ..of.clone() };
    let (unverified, gap) = (ErrorCode::TRANSACTION_ABORTABLE, ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER);
    for one in [second(&producer), producer.clone()] {
        one.produce(s, "a partition that was not added", "late", unverified).await?;
    }
    s.ok("a partition", producer.add(s)).await?;
    second(&producer).produce(s, "the batch after an unverified one", "late", gap).await?;
    let mut both = producer.next_write(s, "a");
    let partitions = &mut both.topic_data[0].partition_data;
    partitions.push(partitions[0].clone());
    partitions[0].index = 1;
    eventually!(
        s,
        "the results for a partition that was added and another",
        {
            s.version = Some(OLD_PRODUCE);
            let all = s.whole("two partitions", both.clone()).await?.responses;
            sorted(all.into_iter().flat_map(|it| it.partition_responses).map(|it| (it.index, it.error_code)))
        },
        vec![(0, 0), (1, unverified.0)]
    );
    s.partition.index = 1;
    same("the end of the partition that was not added", s.offset(LATEST).await?, 0)?;
    // In this version a producer goes on with its sequence after a leader has forgotten it.
    s.partition.index = 2;
    producer.sequences.insert(2, 7);
    producer.write(s, "c").await?;
    producer.end(s, true).await?;

    s.partition.index = 1;
    let s = &mut s.other("second");
    let mut producer = Producer::newest(s).await?;
    needs(s.has_version(ApiKey::WriteTxnMarkers, VERSIONED_MARKERS).await?, "WriteTxnMarkers v2")?;
    second(&producer).produce(s, "an unknown producer's second batch", "late", gap).await?;
    producer.end(s, false).await?;
    s.await_state("CompleteAbort").await?;
    let coordinator_epoch = s.producer_state(producer.id).await?.map_or(0, |it| it.coordinator_epoch);
    let mut marker = s.abort_marker((producer.id, producer.epoch), coordinator_epoch);
    marker.markers[0].transaction_version = 2;
    for code in [ErrorCode::NONE, ErrorCode::INVALID_PRODUCER_EPOCH] {
        s.version = Some(VERSIONED_MARKERS);
        s.gets("the marker of the transaction before", marker.clone(), code).await?;
        producer.write(s, "b").await?;
    }
    producer.end(s, true).await?;
    s.await_stable().await?;
    same("the committed keys", s.keys(true).await?.as_str(), "b b")
}

/// A coordinator that is cut off confirms nothing, and acts on nothing. Later it goes on from its successor's state.
pub(super) async fn isolated_coordinator(s: &mut Script) -> Step {
    let roles = s.attempt.roles()?;
    let (node, step) = (roles.isolated, "a node that is cut off");
    s.create_on(&[s.id_of(node)]).await?;
    let (mut adding, mut moving) = (s.other("adding"), s.other("moving"));
    moving.create_replicas(&[node, roles.spare], &[]).await?;
    for s in [&mut *s, &mut adding, &mut moving] {
        s.take_name_at(node, TRANSACTION_KEY).await?;
    }
    let (mut ender, mut mover) = (Producer::newest(s).await?, Producer::newest(&mut moving).await?);
    let (adder, stranger) = (Producer::new(&mut adding, false, LONG_MS).await?, s.producer_id().await?);
    ender.write(s, "aborted").await?;
    mover.write(&mut moving, "a").await?;
    mover.end(&mut moving, true).await?;
    mover.write(&mut moving, "b").await?;
    let before = moving.producer_state(mover.id).await?.map(|it| it.coordinator_epoch);

    s.await_stage(Stage::Isolated).await?;
    for _ in 0..2 {
        let commit = ender.decision(s, true);
        s.is_denied(step, node, commit, BRIEF_MS).await?;
        s.is_denied(step, node, adder.add(&adding), BRIEF_MS).await?;
        s.is_denied(step, node, moving.init(LONG_MS, (-1, -1)), BRIEF_MS).await?;
        s.is_denied(step, node, moving.abort_marker((stranger, 0), 0), BRIEF_MS).await?;
    }
    let write = adder.next_write(&mut adding, "late");
    adding.is_denied(step, node, write, BRIEF_MS).await?;
    s.await_takeover().await?;
    mover.end(&mut moving, true).await?;
    mover.write(&mut moving, "c").await?;
    let after = moving.producer_state(mover.id).await?.map(|it| it.coordinator_epoch);
    same("whether a successor's marker has a later coordinator epoch", after > before, true)?;

    for s in [&mut *s, &mut adding, &mut moving] {
        s.await_stage(Stage::Rejoined).await?;
    }
    adder
        .try_end(&mut adding, "a partition whose adding was lost", true, ErrorCode::INVALID_TXN_STATE)
        .await?;
    for (s, producer, is_commit, keys) in
        [(s, &mut ender, false, ""), (&mut moving, &mut mover, true, "a b c")]
    {
        producer.end(s, is_commit).await?;
        s.await_stable().await?;
        same("the committed keys", s.keys(true).await?.as_str(), keys)?;
    }
    Ok(())
}

/// A new partition does not extend the timeout. A transaction that began later at the same coordinator is the clock.
pub(super) async fn growing_transaction(s: &mut Script) -> Step {
    const TIMEOUT_MS: u16 = 2400;
    let (first, mut other) = (Producer::new(s, false, TIMEOUT_MS.into()).await?, s.other("later"));
    other.take_name_at(s.transaction_coordinator().await?, TRANSACTION_KEY).await?;
    let later = Producer::new(&mut other, true, TIMEOUT_MS.into()).await?;
    s.create_partitions(2).await?;
    other.partition = s.partition.clone();
    s.ok("a partition", first.add(s)).await?;
    sleep_ms(300).await;
    other.ok("a partition", later.add(&other)).await?;
    sleep_ms(u64::from(TIMEOUT_MS) / 2).await;
    s.partition.index = 1;
    // On a slow machine it has timed out already.
    s.ask("another partition", first.add(s), ErrorCode::NONE).await?;
    let epoch = other.await_state("CompleteAbort").await?.producer_epoch;
    let step = "a transaction that timed out";
    first.try_end(s, step, true, ErrorCode::PRODUCER_FENCED).await?;
    same("the epoch after a timeout", later.try_end(&mut other, step, false, ErrorCode::NONE).await?, epoch)
}

/// No producer id is given twice, by any broker or under any controller. A producer that presents its id gets a new one.
pub(super) async fn producer_ids(s: &mut Script) -> Step {
    let (mut all, mut request) =
        (BTreeSet::new(), InitProducerIdRequest { transactional_id: None, ..Default::default() });
    for stage in [Stage::Healthy, Stage::Rejoined, Stage::Restarted] {
        s.await_stage(stage).await?;
        let mut nodes = s.client.shared.context.nodes().repeat(15);
        // Brokers get their ids in blocks of a thousand.
        nodes.extend(vec![nodes[0]; if stage == Stage::Healthy { 1000 } else { 0 }]);
        for node in nodes {
            s.node = Some(node);
            let given = s.ok("an idempotent producer", request.clone()).await?;
            same(
                "whether an id is new, and its epoch",
                (all.insert(given.producer_id), given.producer_epoch),
                (true, 0),
            )?;
            (request.producer_id, request.producer_epoch) = (given.producer_id, 0);
        }
    }
    Ok(())
}
