//! Scripts whose requests have several entries, of which some are refused. Each entry must get its own result.

use highwater_conformance_history::kafka::LATEST;
use highwater_wire::ErrorCode;
use highwater_wire::messages::{DeleteGroupsRequest, DescribeGroupsRequest, FindCoordinatorRequest};

use super::records::{BY_NAME, LATEST_TIERED, batch_counts, batch_of};
use super::script::Script;
use super::topics::{SET, creating};
use crate::client::now;
use crate::workload::scripts::{Step, eventually, same, sorted};

const UNKNOWN: i16 = ErrorCode::UNKNOWN_TOPIC_OR_PARTITION.0;

/// Joins requests of one entry each, by their list of entries.
macro_rules! joined {
    ($list:ident, $requests:expr) => {{
        let mut requests = $requests.into_iter();
        let mut all = requests.next().expect("a script has a first request");
        all.$list.extend(requests.flat_map(|one| one.$list));
        all
    }};
}

/// A value for each partition in a response, by the length of its topic's name and by its index.
macro_rules! results {
    ($topics:expr, $name:ident, $partitions:ident, $index:ident, $value:expr) => {
        sorted($topics.iter().flat_map(|topic| {
            topic.$partitions.iter().map(|one| (topic.$name.len(), one.$index, one.error_code, $value(one)))
        }))
        .into_iter()
        .map(|(_, _, code, value)| (code, (code == 0).then_some(value)))
        .collect::<Vec<_>>()
    };
}

/// Three topics with ever longer names. The first has two partitions on one broker, the second does not exist, and the third has one there.
async fn create_topics(s: &mut Script) -> Step<[Script; 3]> {
    s.create_partitions(2).await?;
    let [first, mut missing, mut third] = [s.fork(), s.other("x"), s.other("xx")];
    third.create_partitions(1).await?;
    missing.partition.name = missing.name.clone();
    Ok([first, missing, third])
}

/// Makes a request for each partition, in an order that no broker has: first the third topic, and last partition 0 of the first.
fn each<R>(topics: &mut [Script; 3], request: impl Fn(&Script, usize) -> R) -> Vec<R> {
    let places = [(2, 0, 3), (1, 0, 9), (0, 1, 2), (0, 7, 9), (0, 0, 1)];
    let one = |(topic, index, count): (usize, i32, usize)| {
        topics[topic].partition.index = index;
        request(&topics[topic], count)
    };
    places.into_iter().map(one).collect()
}

/// The results in the order of `results!`, given those of the three partitions that exist.
fn expected<T>([a, b, c]: [T; 3]) -> Vec<(i16, Option<T>)> {
    vec![(0, Some(a)), (0, Some(b)), (UNKNOWN, None), (UNKNOWN, None), (0, Some(c))]
}

/// Joins the entries that have one topic, since Kafka would drop all but one.
macro_rules! by_topic {
    ($list:ident, $partitions:ident, $requests:expr) => {{
        let mut all = joined!($list, $requests);
        let last = all.$list.split_off(3);
        all.$list[2].$partitions.extend(last.into_iter().flat_map(|topic| topic.$partitions));
        all
    }};
}

pub(super) async fn several_partitions(s: &mut Script) -> Step {
    let mut topics = create_topics(s).await?;
    for topic in [0, 2] {
        topics[topic].offset(LATEST).await?;
    }
    s.partition.index = 1;
    s.offset(LATEST).await?;
    let time = now();
    for round in 0..2 {
        let writes = each(&mut topics, |one, count| one.produce(batch_of("k", &vec![time + round; count])));
        s.version = Some(BY_NAME);
        let found =
            s.whole("five partitions", by_topic!(topic_data, partition_data, writes)).await?.responses;
        let offset =
            |one: &highwater_wire::messages::produce::response::PartitionProduceResponse| one.base_offset;
        same(
            "the offsets of five writes",
            results!(found, name, partition_responses, index, offset),
            expected([round, 2 * round, 3 * round]),
        )?;
    }

    let lookups = each(&mut topics, |one, _| one.look_up(LATEST, -1));
    let found = s.whole("five partitions", by_topic!(topics, partitions, lookups)).await?.topics;
    let offset =
        |one: &highwater_wire::messages::list_offsets::response::ListOffsetsPartitionResponse| one.offset;
    same(
        "five end offsets",
        results!(found, name, partitions, partition_index, offset),
        expected([2, 4, 6]),
    )?;

    for (third, result) in [(time + 1, 3), (time + 2, -1), (LATEST_TIERED, -1)] {
        let lookups =
            each(&mut topics, |one, count| one.look_up(if count == 3 { third } else { time + 1 }, -1));
        let found = s.whole("five partitions", by_topic!(topics, partitions, lookups)).await?.topics;
        let found = results!(found, name, partitions, partition_index, offset);
        same("the offsets for five times", found, expected([1, 2, result]))?;
    }

    let epochs = each(&mut topics, |one, _| one.end_of(0, -1));
    let found = s.whole("five partitions", by_topic!(topics, partitions, epochs)).await?.topics;
    let end =
        |one: &highwater_wire::messages::offset_for_leader_epoch::response::EpochEndOffset| one.end_offset;
    same("the ends of five epochs", results!(found, topic, partitions, partition, end), expected([2, 4, 6]))?;

    let producers = each(&mut topics, |one, _| one.describe_producers());
    let found = s.whole("five partitions", by_topic!(topics, partition_indexes, producers)).await?.topics;
    let count = |one: &highwater_wire::messages::describe_producers::response::PartitionResponse| {
        one.active_producers.len()
    };
    same(
        "the producers of five partitions",
        results!(found, name, partitions, partition_index, count),
        expected([0; 3]),
    )?;

    let deletions = each(&mut topics, |one, count| one.delete_records(count as i64));
    let found = s.whole("five partitions", by_topic!(topics, partitions, deletions)).await?.topics;
    let offset = |one: &highwater_wire::messages::delete_records::response::DeleteRecordsPartitionResult| {
        one.low_watermark
    };
    same(
        "five low watermarks",
        results!(found, name, partitions, partition_index, offset),
        expected([1, 2, 3]),
    )?;

    let fetches = each(&mut topics, |one, count| one.fetch(count as i64));
    s.version = Some(BY_NAME);
    let found = s.whole("five partitions", by_topic!(topics, partitions, fetches)).await?;
    let offset = |one: &highwater_wire::messages::fetch::response::PartitionData| one.high_watermark;
    same(
        "five high watermarks",
        results!(found.responses, topic, partitions, partition_index, offset),
        expected([2, 4, 6]),
    )?;
    same("the batches of five partitions", batch_counts(found).iter().map(|it| it.1).sum::<usize>(), 3)
}

pub(super) async fn several_topics(s: &mut Script) -> Step {
    let all = ["a", "bb", "ccc"].map(|suffix| s.other(suffix));
    macro_rules! codes {
        ($step:expr, $request:expr, $list:ident, $length:expr, $second:expr) => {{
            let found = s.whole($step, $request).await?.$list;
            let found = sorted(found.iter().map(|one| ($length(one), one.error_code)));
            same(
                $step,
                found.into_iter().map(|it| ErrorCode(it.1)).collect(),
                vec![ErrorCode::NONE, $second, ErrorCode::NONE],
            )?;
        }};
    }
    use highwater_wire::messages::{
        create_partitions, create_topics, delete_topics, incremental_alter_configs,
    };
    let request =
        joined!(topics, [2, 1, 0].map(|place| creating(all[place].topic([1, 0, 3][place], 1, &[]))));
    let length = |one: &create_topics::response::CreatableTopicResult| one.name.len();
    codes!("three new topics", request, topics, length, ErrorCode::INVALID_PARTITIONS);
    let request = joined!(topics, [2, 1, 0].map(|place| all[place].extend(4 + place as i32, None)));
    let length = |one: &create_partitions::response::CreatePartitionsTopicResult| one.name.len();
    codes!("three larger topics", request, results, length, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
    let request = joined!(resources, [2, 1, 0].map(|place| all[place].alter(SET, "retention.ms", "3600000")));
    let length =
        |one: &incremental_alter_configs::response::AlterConfigsResourceResponse| one.resource_name.len();
    codes!("the settings of three topics", request, responses, length, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
    let mut request = all[2].metadata();
    request.topics =
        Some([2, 1, 0].into_iter().flat_map(|place| all[place].metadata().topics).flatten().collect());
    eventually!(
        s,
        "the partitions of three topics",
        {
            let found = s.whole("three topics", request.clone()).await?.topics;
            let found =
                sorted(found.iter().map(|one| (one.name.clone(), one.error_code, one.partitions.len())));
            found.into_iter().map(|it| (it.1, it.2)).collect::<Vec<_>>()
        },
        vec![(0, 4), (UNKNOWN, 0), (0, 6)]
    );
    let request = joined!(topic_names, [2, 1, 0].map(|place| all[place].delete_topic()));
    let length = |one: &delete_topics::response::DeletableTopicResult| one.name.clone();
    s.version = Some(5);
    codes!("three deleted topics", request, responses, length, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
    Ok(())
}

pub(super) async fn several_groups(s: &mut Script) -> Step {
    let mut topics = create_topics(s).await?;
    s.ok("a new group", s.commit(9, "")).await?;
    let mut request =
        by_topic!(topics, partitions, each(&mut topics, |one, count| one.commit(count as i64, "")));
    (request.group_id, s.version) = (s.name.clone(), Some(9));
    let found = s.whole("five partitions", request).await?.topics;
    same(
        "the results of five commits",
        results!(found, name, partitions, partition_index, |_| ()),
        expected([(); 3]),
    )?;
    same("the offsets of three partitions", s.offsets().await?, vec![1, 2, 3])?;
    // A broker may limit repeated entries, but these all differ.
    let mut request = s.fetch_offset(true);
    request.groups[0].topics.iter_mut().flatten().for_each(|it| it.partition_indexes = (0..500).collect());
    same("the results for 500 partitions", s.ok("many partitions", request).await?.len(), 500)?;

    // Of these groups, some have its coordinator and some have another.
    let mut groups: Vec<Script> = (0..6).map(|number| s.other(&format!("group-{number}"))).collect();
    for (offset, group) in (10..).zip(&mut groups) {
        group.ok("a new group", group.commit(offset, "")).await?;
    }
    let names: Vec<_> = groups.iter().map(|group| group.name.clone()).collect();
    let request = FindCoordinatorRequest { coordinator_keys: names.clone(), ..Default::default() };
    let coordinators =
        sorted(s.whole("six groups", request).await?.coordinators.into_iter().map(|it| (it.key, it.node_id)));
    same(
        "the groups of FindCoordinator",
        &coordinators.iter().map(|it| it.0.clone()).collect::<Vec<_>>(),
        &names,
    )?;
    let node = s.client.node_of(coordinators[0].1);
    let is_own = |place: usize| coordinators[place].1 == coordinators[0].1;
    let codes: Vec<_> =
        (0..6).map(|place| if is_own(place) { 0 } else { ErrorCode::NOT_COORDINATOR.0 }).collect();

    s.node = node;
    let found = s
        .whole("six groups", joined!(groups, groups.iter().rev().map(|group| group.fetch_all_offsets())))
        .await?
        .groups;
    let offset = |it: &highwater_wire::messages::offset_fetch::response::OffsetFetchResponseGroup| {
        Some(it.topics.first()?.partitions.first()?.committed_offset)
    };
    let found = sorted(found.iter().map(|it| (&it.group_id, it.error_code, offset(it))));
    let wanted =
        (0..6).map(|place| (&names[place], codes[place], is_own(place).then_some(10 + place as i64)));
    same("the offsets of six groups", found, wanted.collect())?;
    let wanted: Vec<_> = names.iter().cloned().zip(codes).collect();
    s.node = node;
    let found = s
        .whole("six groups", DescribeGroupsRequest { groups: names.clone(), ..Default::default() })
        .await?
        .groups;
    same("six described groups", &sorted(found.into_iter().map(|it| (it.group_id, it.error_code))), &wanted)?;
    s.node = node;
    // A group that is named twice is deleted once, and has one result.
    let groups_names = [&names[..], &names[..2]].concat();
    let found = s.whole("six groups", DeleteGroupsRequest { groups_names }).await?.results;
    same("six deleted groups", &sorted(found.into_iter().map(|it| (it.group_id, it.error_code))), &wanted)?;
    for (place, group) in groups.iter_mut().enumerate() {
        same("whether a group has an offset", group.offsets().await?.is_empty(), is_own(place))?;
    }
    Ok(())
}
