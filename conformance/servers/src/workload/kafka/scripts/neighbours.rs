//! Scripts in which each entry of a request must get exactly the response that it gets alone, wherever it stands among entries that are refused.

use highwater_conformance_history::kafka::{EARLIEST, LATEST};
use highwater_conformance_history::operation::Node;
use highwater_core::batch::BatchBuilder;
use highwater_wire::Uuid;
use highwater_wire::messages::{
    FetchRequest, ListOffsetsRequest, OffsetFetchRequest, TxnOffsetCommitRequest,
};

use super::records::batch_from;
use super::requests::Request;
use super::script::{LONG_MS, Script};
use super::transactions::Producer;
use crate::client::now;
use crate::workload::kafka::admin::TOPIC;
use crate::workload::kafka::topic_settings::describing;
use crate::workload::scripts::{Step, same, sorted};

/// How many of the first [`partitions`] are in order.
const GOOD: usize = 3;

/// The index of the partition whose entries have an invalid field.
const INVALID: i32 = 2;

/// A leader epoch and an offset that no partition has.
const FAR: i32 = 1000;

/// How the entries of an API are joined and told apart.
struct Lists<R: Request> {
    join: fn(&mut R, R),
    entries: fn(R::Response) -> Vec<String>,
}

/// Adds topics to a list, or their partitions to a topic that it has.
macro_rules! merge {
    ($all:expr, $more:expr, $name:ident, $partitions:ident) => {
        for topic in $more {
            match $all.iter_mut().find(|it| it.$name == topic.$name) {
                Some(known) => known.$partitions.extend(topic.$partitions),
                None => $all.push(topic),
            }
        }
    };
}

/// Each partition in a response, with the other fields of its topic.
macro_rules! shown {
    ($topics:expr, $partitions:ident) => {{
        let mut all = Vec::new();
        for mut topic in $topics {
            let partitions = std::mem::take(&mut topic.$partitions);
            all.extend(partitions.iter().map(|it| format!("{topic:?} {it:?}")));
        }
        all
    }};
}

/// The [`Lists`] of an API with topics and their partitions, or with one list.
macro_rules! lists {
    ($topics:ident . $partitions:ident by $name:ident => $results:ident . $entries:ident) => {
        Lists {
            join: |all, one| merge!(all.$topics, one.$topics, $name, $partitions),
            entries: |response| shown!(response.$results, $entries),
        }
    };
    ($list:ident => $results:ident) => {
        Lists {
            join: |all, one| all.$list.extend(one.$list),
            entries: |response| response.$results.iter().map(|it| format!("{it:?}")).collect(),
        }
    };
}

/// Sends requests that change nothing when they are repeated: each alone, and then all in one, in a random order and in its reverse.
async fn compare<R: Request>(
    s: &mut Script,
    node: Option<Node>,
    versions: &[i16],
    mut all: Vec<R>,
    lists: Lists<R>,
) -> Step {
    for &version in versions {
        let mut alone = Vec::new();
        for one in &all {
            (s.node, s.version) = (node, Some(version));
            alone.extend((lists.entries)(s.whole("one entry", one.clone()).await?));
        }
        alone.sort();
        s.client.rng.shuffle(&mut all);
        for _ in 0..2 {
            let mut request = all[0].clone();
            all[1..].iter().for_each(|one| (lists.join)(&mut request, one.clone()));
            (s.node, s.version) = (node, Some(version));
            let found = sorted((lists.entries)(s.whole("several entries", request).await?));
            let step = format!("the entries of {:?} v{version}, compared with each alone", R::API_KEY);
            same(&step, &found, &alone)?;
            all.reverse();
        }
    }
    Ok(())
}

/// First the [`GOOD`] partitions, of two topics. Then [`INVALID`], one on the last broker, an unknown one, and one of an unknown topic.
async fn partitions(s: &mut Script) -> Step<Vec<Script>> {
    let ids = s.broker_ids();
    s.create_on(&[ids[0], ids[0], ids[0], ids[ids.len() - 1]]).await?;
    let (mut second, mut missing) = (s.other("second"), s.other("missing"));
    second.create_partitions(1).await?;
    (missing.partition.name, missing.partition.id) = (missing.name.clone(), Uuid(!s.partition.id.0));
    let mut all = Vec::new();
    for index in [0, 1, INVALID, 3, 7] {
        let mut one = s.fork();
        one.partition.index = index;
        if index < 7 {
            one.offset(LATEST).await?;
        }
        all.push(one);
    }
    all.insert(1, second);
    all.push(missing);
    // They all have the script's group and transactional id.
    all.iter_mut().for_each(|one| one.name = s.name.clone());
    Ok(all)
}

fn each<R>(all: &[Script], request: impl Fn(&Script, bool) -> R) -> Vec<R> {
    all.iter().map(|one| request(one, one.partition.index == INVALID)).collect()
}

/// Each good partition has other offsets, an aborted transaction and an open one.
pub(super) async fn neighbouring_partitions(s: &mut Script) -> Step {
    let (mut producer, mut all) = (Producer::new(s, false, LONG_MS).await?, partitions(s).await?);
    let mut sequences = [0; GOOD];
    for is_open in [false, true] {
        for ((count, one), sequence) in (1..).zip(&mut all).zip(&mut sequences) {
            producer.sequences.insert(one.partition.index, *sequence);
            for _ in 0..count {
                one.ok("a batch", one.produce_one("k")).await?;
            }
            producer.write(one, "t").await?;
            *sequence += 1;
        }
        if !is_open {
            producer.end(s, false).await?;
            s.await_state("CompleteAbort").await?;
        }
    }
    let node = s.client.node_of(s.broker_ids()[0]);
    for (isolation_level, versions) in [(0, &[11, 18][..]), (1, &[4, 12, 13, 18])] {
        let fetch = |one: &Script, is_invalid| FetchRequest {
            isolation_level,
            ..one.fetch(if is_invalid { FAR.into() } else { 0 })
        };
        compare(
            s,
            node,
            versions,
            each(&all, fetch),
            lists!(topics.partitions by topic => responses.partitions),
        )
        .await?;
    }
    for (isolation_level, time, version) in [(0, EARLIEST, 1), (1, LATEST, 5), (0, LATEST, 11), (1, 0, 11)] {
        let look_up = |one: &Script, is_invalid| ListOffsetsRequest {
            isolation_level,
            ..one.look_up(time, if is_invalid { FAR } else { -1 })
        };
        compare(
            s,
            node,
            &[version],
            each(&all, look_up),
            lists!(topics.partitions by name => topics.partitions),
        )
        .await?;
    }
    let ends = each(&all, |one, is_invalid| one.end_of(0, if is_invalid { FAR } else { -1 }));
    compare(s, node, &[2, 4], ends, lists!(topics.partitions by topic => topics.partitions)).await?;
    let producers = each(&all, |one, _| one.describe_producers());
    compare(s, node, &[0], producers, lists!(topics.partition_indexes by name => topics.partitions)).await?;
    let deletions = each(&all, |one, is_invalid| {
        one.delete_records(if is_invalid { FAR } else { one.partition.index }.into())
    });
    compare(s, node, &[0, 2], deletions, lists!(topics.partitions by name => topics.partitions)).await?;
    let names = [0, 1, all.len() - 1].map(|place| all[place].partition.name.clone());
    let settings = names.iter().map(|name| describing(TOPIC, name, Some(&["segment.bytes"]))).collect();
    compare(s, node, &[1, 4], settings, lists!(resources => results)).await?;

    // After its first copy, an idempotent batch always gets the same response.
    let (id, time) = (s.producer_id().await?, now());
    let writes = each(&all, |one, is_invalid| {
        let mut batch = batch_from(BatchBuilder::default().producer(id, 0, 0), "k", &[time]);
        batch.last_mut().into_iter().for_each(|last| *last ^= u8::from(is_invalid));
        one.produce(batch)
    });
    for write in &writes {
        s.node = node;
        s.whole("a first copy", write.clone()).await?;
    }
    compare(
        s,
        node,
        &[3, 12, 13],
        writes,
        lists!(topic_data.partition_data by name => responses.partition_responses),
    )
    .await?;
    producer.end(s, false).await
}

/// Each good partition has another committed offset, and the first also one that is pending.
pub(super) async fn neighbouring_offsets(s: &mut Script) -> Step {
    let (mut producer, all) = (Producer::newest(s).await?, partitions(s).await?);
    s.ok("a new group", s.commit(1, "")).await?;
    let commits = each(&all, |one, is_invalid| {
        let offset = one.partition.name.len() as i64 * 10 + i64::from(one.partition.index);
        one.commit(offset, &"m".repeat(if is_invalid { 4097 } else { 1 }))
    });
    compare(s, None, &[2, 9, 10], commits, lists!(topics.partitions by name => topics.partitions)).await?;
    s.ok("a pending offset", producer.commit(s, 5)).await?;
    for (require_stable, versions) in [(false, [1, 9]), (true, [7, 10])] {
        let lists = Lists::<OffsetFetchRequest> {
            join: |all, mut one| {
                merge!(
                    all.topics.get_or_insert_default(),
                    one.topics.unwrap_or_default(),
                    name,
                    partition_indexes
                );
                let more = one.groups.remove(0).topics.unwrap_or_default();
                merge!(all.groups[0].topics.get_or_insert_default(), more, name, partition_indexes);
            },
            entries: |response| {
                let of_groups = response.groups.into_iter().flat_map(|it| it.topics);
                [shown!(response.topics, partitions), shown!(of_groups, partitions)].concat()
            },
        };
        compare(s, None, &versions, each(&all, |one, _| one.fetch_offset(require_stable)), lists).await?;
    }
    let commits =
        each(&all, |one, _| TxnOffsetCommitRequest { group_id: one.name.clone(), ..producer.commit(one, 6) });
    compare(s, None, &[5], commits, lists!(topics.partitions by name => topics.partitions)).await?;
    producer.end(s, false).await?;
    s.await_state("CompleteAbort").await?;
    // The first offset stays, so that the group does.
    let deletions = each(&all[1..], |one, _| one.delete_offset());
    compare(s, None, &[0], deletions, lists!(topics.partitions by name => topics.partitions)).await
}
