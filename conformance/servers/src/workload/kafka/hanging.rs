//! Finds and aborts transactions that hang in a partition that had no leader, as an operator would (KIP-664).
//!
//! Kafka 4.3.1 leaves those, so they are only a warning. A transaction that hangs for another reason is left alone, and fails the run.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use highwater_wire::messages::describe_producers::request::TopicRequest;
use highwater_wire::messages::{DescribeProducersRequest, DescribeTransactionsRequest};

use super::client::{Client, Failure, TIMEOUT, check};
use super::commits::{TRANSACTION_KEY, find_coordinator};
use super::read_committed::ENDS_TRANSACTIONS;
use super::topics::Partition;
use super::txn_producer::TxnProducer;
use super::view::OFFSETS_TOPIC;
use super::{TRANSFORM_GROUP, members, transactions};
use crate::workload::recorder::lock;

pub(super) const NAME: &str = "hanging-transactions";

const INTERVAL: Duration = Duration::from_secs(1);

/// A deposed leader or coordinator can make a transaction seem to hang, so it must do so this many times in a row.
const CONFIRMATIONS: u8 = 3;

/// A topic's name and a partition's index.
type TopicPartition = (String, i32);

/// A producer id, and the first offset of its open transaction.
type Open = (i64, i64);

pub(super) async fn run(mut client: Client, all: Arc<[Partition]>) {
    let mut suspects = BTreeMap::<TopicPartition, BTreeMap<Open, u8>>::new();
    loop {
        // A failed request is sent again in the next turn. What stays open fails the run, so this client need not be served.
        client.shared.context.statuses.succeeded(NAME);
        tokio::time::sleep(INTERVAL).await;
        let mut leaderless = lock(&client.shared.view).leaderless.clone();
        leaderless.retain(|(topic, index)| {
            topic == OFFSETS_TOPIC
                || all
                    .iter()
                    .any(|one| (&one.topic, one.index) == (topic, *index) && one.is_transactional(&client))
        });
        for partition in leaderless.iter().chain(suspects.keys()).cloned().collect::<BTreeSet<_>>() {
            client.shared.context.statuses.succeeded(NAME);
            let Ok(open) = open_transactions(&mut client, &partition).await else { continue };
            let counts = suspects.entry(partition.clone()).or_default();
            if lock(&client.shared.view).leaderless.remove(&partition) {
                counts.extend(open.iter().map(|one| (*one, 0)));
            }
            counts.retain(|one, _| open.contains(one));
            for (open, count) in counts {
                if abort_if_hanging(&mut client, &partition, *open, count).await.is_err() {
                    *count = 0;
                }
            }
        }
        suspects.retain(|_, counts| !counts.is_empty());
    }
}

async fn open_transactions(
    client: &mut Client,
    (topic, index): &TopicPartition,
) -> Result<Vec<Open>, Failure> {
    let leader = lock(&client.shared.view).newest(topic, *index).and_then(|view| view.leader);
    let leader = leader.ok_or_else(|| Failure::Unsent("no leader".to_owned()))?;
    let topics = vec![TopicRequest { name: topic.as_str().into(), partition_indexes: vec![*index] }];
    let response = client.ask(leader, DescribeProducersRequest { topics }, i16::MAX, TIMEOUT).await?;
    let partition = response.topics.iter().flat_map(|one| &one.partitions).next();
    let partition = partition.ok_or_else(|| Failure::missing("partition"))?;
    check(partition.error_code)?;
    let all = partition.active_producers.iter().map(|one| (one.producer_id, one.current_txn_start_offset));
    Ok(all.filter(|(_, first)| *first >= 0).collect())
}

/// A transaction hangs if its coordinator no longer lists the partition. `count` says how often that was so.
async fn abort_if_hanging(
    client: &mut Client,
    (topic, index): &TopicPartition,
    (producer_id, first): Open,
    count: &mut u8,
) -> Result<(), Failure> {
    let Some(id) = lock(&client.shared.transactional_ids).get(&producer_id).cloned() else { return Ok(()) };
    let node = find_coordinator(client, &id, TRANSACTION_KEY).await?;
    let request = DescribeTransactionsRequest { transactional_ids: vec![id.clone()] };
    let response = client.ask(node, request, i16::MAX, TIMEOUT).await?;
    let state = response.transaction_states.first().ok_or_else(|| Failure::missing("transaction"))?;
    check(state.error_code)?;
    let is_listed = state.topics.iter().any(|one| *one.topic == **topic && one.partitions.contains(index));
    *count = if is_listed { 0 } else { *count + 1 };
    if *count < CONFIRMATIONS {
        return Ok(());
    }
    *count = 0;
    let found = format!(
        "a transaction of {id} got no marker in {topic}-{index}, which had no leader, and hung at offset {first} until the suite aborted it"
    );
    client.shared.context.statuses.warn(ENDS_TRANSACTIONS.0, found);

    // Unlike a marker of our own, a new epoch cannot tear a transaction that the producer begins meanwhile.
    let mut producer = TxnProducer::with_id(id, false);
    producer.init(client, false).await?;
    producer.begin(client);
    if topic == OFFSETS_TOPIC {
        let groups = (1..=transactions::PRODUCERS).map(|number| transactions::group(client, number));
        for group in groups.chain([members::group_name(client, TRANSFORM_GROUP)]).collect::<Vec<_>>() {
            producer.add_group(client, group.as_str().into()).await?;
        }
    } else {
        producer.add_partition(client, topic.as_str().into(), *index).await?;
    }
    producer.end(client, false).await
}
