//! Scripts about fetches whose session changes, whose responses are large, or that reach the wrong broker.

use std::time::Duration;

use highwater_conformance_history::kafka::LATEST;
use highwater_core::batch::HEADER_SIZE;
use highwater_wire::ErrorCode;
use highwater_wire::messages::fetch::request::{FetchTopic, ForgottenTopic};
use highwater_wire::messages::{FetchRequest, ListOffsetsRequest};

use super::connections::interrupted;
use super::records::{BY_NAME, LATEST_TIERED, batch_counts, batch_of};
use super::script::{LONG_MS, Script};
use super::topics::NO_ROLL_BY_AGE;
use crate::client::now;
use crate::workload::kafka::read_committed::whole_batches;
use crate::workload::kafka::readers::FROM_FOLLOWERS;
use crate::workload::scripts::{End, Roles, Step, eventually, same, sorted};

/// The first versions whose errors name the leader (KIP-951).
const PRODUCE_WITH_LEADER: i16 = 10;
const FETCH_WITH_LEADER: i16 = 16;

/// These partitions of the script's topic, each with its offset.
fn positions(s: &Script, all: &[(i32, i64)]) -> Vec<FetchTopic> {
    let mut topics = s.fetch(0).topics;
    let mut one = topics[0].partitions.remove(0);
    for position in all {
        (one.partition, one.fetch_offset) = *position;
        topics[0].partitions.push(one.clone());
    }
    topics.retain(|it| !it.partitions.is_empty());
    topics
}

/// Partitions join and leave a session, by name and by id. It ends with the last one, or when another replaces it.
pub(super) async fn session_partitions(s: &mut Script) -> Step {
    s.create_partitions(2).await?;
    for index in [0, 1] {
        s.partition.index = index;
        s.append(s.produce_one("k"), 0).await?;
    }
    let next = |session_id, session_epoch| FetchRequest { session_id, session_epoch, ..Default::default() };
    for version in [BY_NAME, BY_NAME + 1] {
        let mut ids = [0; 3];
        for place in 1..3 {
            s.version = Some(version);
            let request = FetchRequest { topics: positions(s, &[(0, 1)]), ..next(ids[place - 1], 0) };
            ids[place] = s.ok("a new session", request).await?.session_id;
            if ids[place] == 0 || !s.has_session_slots() {
                return Err(End::NotDrawn("room for a fetch session"));
            }
        }
        let [_, replaced, id] = ids;
        let cases = [
            ("a new partition without records", vec![(1, 1)], vec![], (id, vec![(1, 0)])),
            ("the same offsets", vec![(0, 1), (1, 1)], vec![], (id, vec![])),
            ("earlier offsets", vec![(0, 0), (1, 0)], vec![], (id, vec![(0, 1), (1, 1)])),
            ("a forgotten partition", vec![], vec![7, 0], (id, vec![(1, 1)])),
            ("one partition for another", vec![(0, 1)], vec![1], (id, vec![(0, 0)])),
            ("a partition that returns", vec![(1, 0)], vec![], (id, vec![(1, 1)])),
            ("its last partitions", vec![], vec![0, 1], (0, vec![])),
        ];
        let last_epoch = cases.len() as i32;
        for (epoch, (step, added, partitions, expected)) in (1..).zip(cases) {
            let mut request = FetchRequest { topics: positions(s, &added), ..next(id, epoch) };
            let forgotten = ForgottenTopic { topic: s.name.clone(), topic_id: s.partition.id, partitions };
            request.forgotten_topics_data.push(forgotten);
            s.version = Some(version);
            let found = s.ok(step, request).await?;
            let found = (found.session_id, sorted(batch_counts(found)));
            same(&format!("a session's id and batches after {step}"), found, expected)?;
        }
        for request in [next(replaced, 1), next(id, last_epoch + 1)] {
            s.version = Some(version);
            s.gets("a session that has ended", request, ErrorCode::FETCH_SESSION_ID_NOT_FOUND).await?;
        }
    }
    Ok(())
}

/// Pipelined responses mix large and small reads with errors. A broker may send the large ones straight from its files.
pub(super) async fn large_responses(s: &mut Script) -> Step {
    const LARGE: i64 = 200;
    let mut topic = s.assigned_topic(vec![s.broker_ids()[..1].to_vec(); 2]);
    topic.configs = s.topic(1, 1, &[NO_ROLL_BY_AGE]).configs;
    s.create_as(topic).await?;
    let (time, mut written) = (now(), Vec::new());
    for (index, key) in [(0, "a"), (1, "b")] {
        s.partition.index = index;
        for (offset, count) in [(0, LARGE), (LARGE, LARGE), (2 * LARGE, 1)] {
            let batch = batch_of(key, &vec![time; count as usize]);
            written.push((index, offset, crc32fast::hash(&batch[HEADER_SIZE..])));
            s.append(s.produce(batch), offset).await?;
        }
    }
    let size = batch_of("k", &[time; LARGE as usize]).len() as i32;
    // The positions, `max_bytes`, and which of the six batches come.
    let cases = [
        (&[(0, 0), (1, LARGE)][..], 9 * size, &[0, 1, 2, 4, 5][..]),
        (&[(1, 1), (7, 0), (0, 0)], 9 * size, &[0, 1, 2, 3, 4, 5]),
        (&[(0, 2 * LARGE), (1, 0)], 9 * size, &[2, 3, 4, 5]),
        (&[(0, 9 * LARGE), (1, 0)], 1, &[3]),
        (&[(0, 0), (1, 0)], 2 * size, &[0, 1]),
        (&[(1, 0), (0, 0)], 2 * size - 1, &[3]),
        (&[(0, LARGE), (1, 0)], 3 * size, &[1, 2, 3]),
    ];
    let (leader, _) = s.partition.known_leader(&s.client).map_err(|it| interrupted(s, it))?;
    let connection = s.client.connect(leader).await.map_err(|it| interrupted(s, it))?;
    let mut pending = Vec::new();
    for (all, max_bytes, places) in cases {
        let request = FetchRequest { topics: positions(s, all), max_bytes, ..s.fetch(0) };
        pending.push((connection.submit(&request, BY_NAME).await.map_err(|it| interrupted(s, it))?, places));
    }
    s.attempt.note_wait("large responses".to_owned())?;
    for (response, places) in pending {
        let response = response.within(Duration::from_millis(LONG_MS as u64)).await;
        let topics = response.map_err(|it| interrupted(s, it))?.responses;
        let found = topics.iter().flat_map(|it| &it.partitions).flat_map(|data| {
            whole_batches(data)
                .map(|it| (data.partition_index, it.header().base_offset, crc32fast::hash(it.payload())))
        });
        let expected = places.iter().map(|place: &usize| written[*place]).collect();
        same("the partitions, offsets and checksums of a large response", sorted(found), expected)?;
    }
    Ok(())
}

/// A follower serves some requests and a broker without a replica none. Their errors name the leader and its address.
pub(super) async fn redirections(s: &mut Script) -> Step {
    let Roles { spare: leader, isolated: follower, lagging: stranger } = s.attempt.roles()?;
    s.create_in_sync(&[follower, leader], "1").await?;
    s.move_to(&[leader, follower]).await?;
    s.append(s.produce_one("k"), 1).await?;
    let (id, epoch) = (s.id_of(leader), s.ok("the end", s.look_up(LATEST, -1)).await?.leader_epoch);
    let brokers = s.whole("the brokers", s.metadata()).await?.brokers.into_iter();
    let address: Vec<_> =
        brokers.filter(|it| it.node_id == id).map(|it| (id, it.host, it.port, it.rack)).collect();
    let (moved, fenced) = (ErrorCode::NOT_LEADER_OR_FOLLOWER, ErrorCode::FENCED_LEADER_EPOCH);
    macro_rules! redirects {
        ($node:expr, $version:expr, $request:expr, $partitions:ident, $code:expr) => {
            eventually!(
                s,
                "the error, the current leader and its address",
                {
                    (s.node, s.version) = (Some($node), Some($version));
                    let found = s.whole("a former leader epoch or leader", $request).await?;
                    let first = found.responses.first().and_then(|it| it.$partitions.first());
                    (
                        first.map(|it| {
                            (it.error_code, it.current_leader.leader_id, it.current_leader.leader_epoch)
                        }),
                        Vec::from_iter(
                            found
                                .node_endpoints
                                .into_iter()
                                .map(|it| (it.node_id, it.host, it.port, it.rack)),
                        ),
                    )
                },
                (Some(($code.0, id, epoch)), address.clone())
            )
        };
    }
    let mut stale = s.fetch(0);
    stale.topics[0].partitions[0].current_leader_epoch = 0;
    for (node, code) in [(leader, fenced), (follower, fenced), (stranger, moved)] {
        redirects!(node, FETCH_WITH_LEADER, stale.clone(), partitions, code);
        (s.node, s.version) = (Some(node), Some(FETCH_WITH_LEADER - 1));
        let older = s.gets("a former leader epoch or leader", stale.clone(), code).await?.responses;
        let named = older.iter().flat_map(|it| &it.partitions).map(|it| it.current_leader.leader_id);
        same("the current leader in an older version", named.collect(), vec![-1])?;
    }
    for (node, code) in [(follower, ErrorCode::NONE), (stranger, moved)] {
        for version in [PRODUCE_WITH_LEADER, BY_NAME + 1] {
            redirects!(node, version, s.produce_one("k"), partition_responses, moved);
        }
        for (version, offset, code) in [(FROM_FOLLOWERS, 0, code), (FROM_FOLLOWERS - 1, 99, moved)] {
            (s.node, s.version) = (Some(node), Some(version));
            s.gets("a broker that does not lead", s.fetch(offset), code).await?;
        }
        let of_replica = ListOffsetsRequest { replica_id: id, ..s.look_up(LATEST, -1) };
        for request in [s.look_up(LATEST_TIERED, -1), of_replica] {
            s.node = Some(node);
            s.gets("a broker that does not lead", request, moved).await?;
        }
        s.node = Some(node);
        s.gets("a broker that does not lead", s.describe_producers(), code).await?;
    }
    Ok(())
}
