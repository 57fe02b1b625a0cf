//! Scripts about ISRs and elections, while a follower lags and then its leader is cut off.

use highwater_conformance_history::kafka::LATEST;
use highwater_conformance_history::operation::Node;
use highwater_wire::ErrorCode;
use highwater_wire::messages::describe_topic_partitions::request::TopicRequest;
use highwater_wire::messages::describe_topic_partitions::response::DescribeTopicPartitionsResponsePartition;
use highwater_wire::messages::{
    DeleteRecordsRequest, DescribeTopicPartitionsRequest, FetchRequest, ListOffsetsRequest, ProduceRequest,
};
use tokio::time::Instant;

use super::records::{DEBUGGING, batch_of};
use super::script::{HOUR_MS, LONG_MS, Script, has_taken, needs};
use super::topics::{PREFERRED, SET, UNCLEAN};
use crate::client::now;
use crate::workload::kafka::UNCLEAN_INTERVAL;
use crate::workload::kafka::readers::FROM_FOLLOWERS;
use crate::workload::kafka::topics::{MIN_ISR, UNCLEAN_ELECTION};
use crate::workload::scripts::{Roles, Stage, Step, eventually, same, sleep_ms, sorted};

/// A timeout that ends before a lagging follower leaves the ISR, and one that may end afterwards.
const SHORT_MS: i32 = 100;
const PAST_LAG_MS: i32 = 2200;

impl Script {
    /// Creates the script's topic, with the record `k` on all replicas.
    pub(super) async fn create_in_sync(&mut self, nodes: &[Node], min_isr: &str) -> Step {
        self.create_replicas(nodes, &[(MIN_ISR, min_isr)]).await?;
        self.append(self.produce_one("k"), 0).await?;
        self.await_isr(nodes).await
    }

    pub(super) async fn describe_partition(&mut self) -> Step<DescribeTopicPartitionsResponsePartition> {
        let topics = vec![TopicRequest { name: self.name.clone() }];
        let all = self.ok("a topic", DescribeTopicPartitionsRequest { topics, ..Default::default() }).await?;
        let mut all = all.topics.into_iter().flat_map(|it| it.partitions);
        Ok(all.find(|it| it.partition_index == self.partition.index).unwrap_or_default())
    }

    /// The partition's leader and its eligible leader replicas.
    pub(super) async fn candidates(&mut self) -> Step<(Option<Node>, Vec<Node>)> {
        let it = self.describe_partition().await?;
        let eligible = it.eligible_leader_replicas.into_iter().flatten();
        Ok((self.client.node_of(it.leader_id), sorted(eligible.filter_map(|id| self.client.node_of(id)))))
    }

    /// A replica's end, with its uncommitted records.
    pub(super) async fn log_end(&mut self, node: Node) -> Step<i64> {
        let request = ListOffsetsRequest { replica_id: DEBUGGING, ..self.look_up(LATEST, -1) };
        self.node = Some(node);
        Ok(self.ok("any replica", request).await?.offset)
    }

    pub(super) async fn append_uncommitted(&mut self, key: &str, offset: i64) -> Step {
        self.append(ProduceRequest { acks: 1, ..self.produce_one(key) }, offset).await
    }

    /// Waits until the partition has lost its leader, which must have no successor.
    async fn await_offline(&mut self) -> Step {
        self.await_stage(Stage::Isolated).await?;
        self.await_takeover().await?;
        same("the leader among replicas that lack committed records", self.candidates().await?.0, None)
    }
}

/// Nothing makes a live replica lead that is out of the ISR, nor removes the only one in it.
pub(super) async fn lagging_replica(s: &mut Script) -> Step {
    let Roles { isolated, lagging, .. } = s.attempt.roles()?;
    s.create_in_sync(&[isolated, lagging], "1").await?;

    s.await_stage(Stage::Lagging).await?;
    s.append(s.produce_one("a"), 1).await?;
    s.append(s.produce_one("b"), 2).await?;
    s.await_isr(&[isolated]).await?;
    let deletion = DeleteRecordsRequest { timeout_ms: SHORT_MS, ..s.delete_records(1) };
    s.gets("a follower that lags", deletion, ErrorCode::REQUEST_TIMED_OUT).await?;
    s.ok("a replica that lags", s.reassign(Some(&[s.id_of(lagging)]))).await?;
    s.gets("a replica that lags", s.elect(PREFERRED, 0), ErrorCode::PREFERRED_LEADER_NOT_AVAILABLE).await?;
    same("the number of moves", s.reassignments().await?.len(), 1)?;
    s.await_offline().await?;
    // Without a leader, a replica serves what a follower would.
    s.log_end(lagging).await?;
    let refused = ErrorCode::NOT_LEADER_OR_FOLLOWER;
    for (version, code) in [(FROM_FOLLOWERS, ErrorCode::NONE), (FROM_FOLLOWERS - 1, refused)] {
        (s.node, s.version) = (Some(lagging), Some(version));
        s.gets("a partition without a leader", s.fetch(1), code).await?;
    }
    s.node = Some(lagging);
    s.gets("a partition without a leader", s.look_up(LATEST, -1), refused).await?;
    s.node = Some(lagging);
    s.gets("a partition without a leader", s.delete_records(0), refused).await?;

    s.await_stage(Stage::Rejoined).await?;
    s.await_isr(&[lagging]).await?;
    s.append(s.produce_one("c"), 3).await?;
    same("the records after the move", s.keys_from(1, 1 << 20, false).await?.as_str(), "a b c")
}

/// The successor is in sync, although a replica that lags comes first.
pub(super) async fn clean_election(s: &mut Script) -> Step {
    let Roles { isolated, lagging, spare } = s.attempt.roles()?;
    s.create_in_sync(&[isolated, lagging, spare], "2").await?;
    s.ok("unclean elections", s.alter(SET, UNCLEAN_ELECTION, "true")).await?;

    s.await_stage(Stage::Lagging).await?;
    s.append(s.produce_one("a"), 1).await?;
    s.append(s.produce_one("b"), 2).await?;
    s.await_isr(&[isolated, spare]).await?;
    same("the leader and the eligible replicas", s.candidates().await?, (Some(isolated), vec![]))?;

    s.await_stage(Stage::Isolated).await?;
    s.await_takeover().await?;
    same("the successor", s.candidates().await?.0, Some(spare))?;
    s.append(s.produce_one("c"), 3).await?;
    eventually!(s, "the eligible replicas at the minimum", s.candidates().await?.1, vec![]);
    same("the records at the successor", s.keys(false).await?.as_str(), "k a b c")
}

/// Leaves the leader alone in an ISR that is too small, with the uncommitted records `a` and `b`.
async fn fall_below_minimum(s: &mut Script) -> Step<Roles> {
    needs(s.client.shared.support().eligible_leaders, "eligible leader replicas")?;
    let roles = s.attempt.roles()?;
    s.create_in_sync(&[roles.isolated, roles.lagging], "2").await?;
    s.await_stage(Stage::Lagging).await?;
    s.append_uncommitted("a", 1).await?;
    s.await_isr(&[roles.isolated]).await?;
    s.append_uncommitted("b", 2).await?;
    eventually!(s, "the eligible replicas", s.candidates().await?.1, vec![roles.lagging]);
    same("the end below the minimum", s.offset(LATEST).await?, 1)?;
    Ok(roles)
}

/// A replica that left an ISR below its minimum has all committed records, and takes over (KIP-966).
pub(super) async fn eligible_replica(s: &mut Script) -> Step {
    let Roles { isolated, lagging, .. } = fall_below_minimum(s).await?;
    for (key, value) in [(MIN_ISR, "2"), ("flush.ms", "10")] {
        s.ok("a setting that leaves the minimum as it is", s.alter(SET, key, value)).await?;
    }
    s.await_stage(Stage::Isolated).await?;
    s.await_takeover().await?;
    same("the leader and the eligible replicas", s.candidates().await?, (Some(lagging), vec![isolated]))?;

    s.await_stage(Stage::Rejoined).await?;
    eventually!(s, "the eligible replicas of a full ISR", s.candidates().await?.1, vec![]);
    s.ok("a full ISR", s.produce_one("c")).await?;
    // The follower's last fetch may have got one more batch.
    same("the records that were kept", s.keys(false).await?.replace(" a", "").as_str(), "k c")
}

/// A lower minimum commits records that the eligible replica lacks. Then only an unclean election helps.
pub(super) async fn lowered_minimum(s: &mut Script) -> Step {
    let Roles { lagging, .. } = fall_below_minimum(s).await?;
    s.ok("a lower minimum", s.alter(SET, MIN_ISR, "1")).await?;
    s.append(s.produce_one("c"), 3).await?;
    s.await_offline().await?;
    s.ok("a live replica", s.elect(UNCLEAN, 0)).await?;
    follow_unclean_leader(s, lagging).await
}

/// Unclean elections are enabled for a partition that is offline already, in a request that changes another topic too.
pub(super) async fn enabled_election(s: &mut Script) -> Step {
    s.needs_setting(UNCLEAN_INTERVAL)?;
    let (Roles { isolated, lagging, spare }, mut other) = (s.attempt.roles()?, s.other("other"));
    s.create_in_sync(&[isolated, lagging], "1").await?;
    other.create_replicas(&[spare], &[]).await?;
    s.await_stage(Stage::Lagging).await?;
    s.append(s.produce_one("a"), 1).await?;
    s.append(s.produce_one("b"), 2).await?;
    s.await_offline().await?;
    let mut request = s.alter(SET, UNCLEAN_ELECTION, "true");
    request.resources.extend(other.alter(SET, "flush.ms", "10").resources);
    s.ok("unclean elections", request).await?;
    follow_unclean_leader(s, lagging).await
}

async fn follow_unclean_leader(s: &mut Script, leader: Node) -> Step {
    eventually!(s, "the leader and the eligible replicas", s.candidates().await?, (Some(leader), vec![]));
    s.ok("an unclean leader", s.produce_one("new")).await?;
    s.await_stage(Stage::Rejoined).await?;
    s.ok("the former leader", s.produce_one("last")).await?;
    same("the records that were kept", s.keys(false).await?.replace(" a", "").as_str(), "k new last")
}

/// A write that waits for a follower ends at its own timeout, and not with an error that denies its append.
pub(super) async fn produce_timeouts(s: &mut Script) -> Step {
    let Roles { lagging, spare, .. } = s.attempt.roles()?;
    s.create_in_sync(&[spare, lagging], "2").await?;

    s.await_stage(Stage::Lagging).await?;
    let [short, long] =
        [SHORT_MS, PAST_LAG_MS].map(|timeout_ms| ProduceRequest { timeout_ms, ..s.produce_one("a") });
    let (mut first, mut second) = (s.fork(), s.fork());
    // Fetches that wait in turn are a clock that is as slow as the broker.
    let clock = async {
        for _ in 0..8 {
            s.ok("no records", FetchRequest { max_wait_ms: SHORT_MS, ..s.fetch(1) }).await?;
        }
        same("whether a write ends at its timeout", false, true).map(|()| None)
    };
    let timed = async {
        tokio::select! {
            biased;
            result = first.once(spare, short, LONG_MS) => result,
            result = clock => result,
        }
    };
    let patient = async {
        let (began, response) = (Instant::now(), second.once(spare, long, LONG_MS).await?);
        if matches!(response, Some((ErrorCode::REQUEST_TIMED_OUT, _))) {
            has_taken("the wait of a write beside one with a shorter timeout", began, PAST_LAG_MS)?;
        }
        Ok(response)
    };
    let codes = <[_; 2]>::from(tokio::try_join!(timed, patient)?);
    let count = |code| codes.iter().flatten().filter(|it| it.0 == code).count() as i64;
    same("the writes that one replica of two confirms", count(ErrorCode::NONE), 0)?;
    same(
        "the end without the refused writes",
        s.log_end(spare).await?,
        3 - count(ErrorCode::NOT_ENOUGH_REPLICAS),
    )
}

/// A write waits for a follower while its leader begins a new epoch.
pub(super) async fn bumped_epoch(s: &mut Script) -> Step {
    let Roles { isolated, lagging, spare } = s.attempt.roles()?;
    s.create_in_sync(&[spare, lagging, isolated], "1").await?;

    s.await_stage(Stage::Lagging).await?;
    let (mut producer, request) = (s.fork(), s.produce_one("a"));
    tokio::try_join!(producer.once(spare, request, LONG_MS), async {
        eventually!(s, "the leader's end", s.log_end(spare).await?, 2);
        s.ok("fewer replicas", s.reassign(Some(&[spare, lagging].map(|node| s.id_of(node))))).await?;
        s.attempt.note_wait("the response to a write from the leader's last epoch".to_owned())
    })?;
    s.append(s.produce_one("b"), 2).await
}

/// A leader hands over while requests wait. Its successor gives no end before it has committed all that it has (KIP-207).
pub(super) async fn handover(s: &mut Script) -> Step {
    let Roles { isolated, lagging, spare } = s.attempt.roles()?;
    s.create_in_sync(&[isolated, spare, lagging], "1").await?;

    s.await_stage(Stage::Lagging).await?;
    let time = now() + HOUR_MS / 2;
    let (mut producer, mut consumer, write) = (s.fork(), s.fork(), s.produce(batch_of("a", &[time])));
    let read = FetchRequest { max_wait_ms: LONG_MS, min_bytes: 1 << 20, ..s.fetch(1) };
    consumer.version = Some(FROM_FOLLOWERS - 1);
    let hand_over = async {
        eventually!(s, "a follower's end", s.log_end(spare).await?, 2);
        s.move_to(&[spare, isolated, lagging]).await?;
        let [mut stable, mut by_time] = [(); 2].map(|()| s.fork());
        same(
            "the end, the last stable offset and the last record at a new leader",
            tokio::try_join!(s.offset(LATEST), stable.committed_offset(LATEST), by_time.offset(time))?,
            (2, 2, 1),
        )?;
        s.attempt.note_wait("the responses of a former leader".to_owned())
    };
    let (_, read, ()) = tokio::try_join!(
        producer.once(isolated, write, LONG_MS),
        consumer.once(isolated, read, LONG_MS),
        hand_over
    )?;
    same("a fetch from a former leader", read.map(|it| it.0), Some(ErrorCode::NOT_LEADER_OR_FOLLOWER))
}

/// A write waits at a leader until that learns of its successor.
pub(super) async fn deposed_leader(s: &mut Script) -> Step {
    let Roles { isolated, spare, .. } = s.attempt.roles()?;
    s.create_in_sync(&[isolated, spare], "1").await?;

    s.await_stage(Stage::Isolated).await?;
    let (mut producer, request) = (s.fork(), s.produce_one("lost"));
    let (response, ()) = tokio::try_join!(producer.once(isolated, request, LONG_MS), async {
        s.await_takeover().await?;
        s.append(s.produce_one("a"), 1).await?;
        s.await_stage(Stage::Rejoined).await?;
        s.attempt.note_wait("the response of a deposed leader".to_owned())
    })?;
    same("whether a lost write is confirmed", response.is_some_and(|it| it.0 == ErrorCode::NONE), false)?;
    s.append(s.produce_one("b"), 2).await?;
    same("the records after the election", s.keys(false).await?.as_str(), "k a b")
}

/// A move waits for each new replica.
pub(super) async fn partial_move(s: &mut Script) -> Step {
    let Roles { isolated, lagging, spare } = s.attempt.roles()?;
    s.create_in_sync(&[spare], "1").await?;

    s.await_stage(Stage::Lagging).await?;
    s.ok("two new replicas", s.reassign(Some(&[lagging, isolated].map(|node| s.id_of(node))))).await?;
    s.await_isr(&[spare, isolated]).await?;
    s.append(s.produce_one("a"), 1).await?;
    same("the number of moves", s.reassignments().await?.len(), 1)?;

    s.await_stage(Stage::Rejoined).await?;
    eventually!(s, "the moves", s.reassignments().await?, Vec::new());
    s.append(s.produce_one("b"), 2).await?;
    s.node = Some(spare);
    s.gets("a former replica", s.fetch(0), ErrorCode::NOT_LEADER_OR_FOLLOWER).await?;
    same("the records after the move", s.keys(false).await?.as_str(), "k a b")
}

/// A topic is deleted while a write, a fetch and a deletion of records wait. Each must get its response.
pub(super) async fn deleted_while_waiting(s: &mut Script) -> Step {
    let Roles { lagging, spare, .. } = s.attempt.roles()?;
    s.create_in_sync(&[spare, lagging], "1").await?;

    s.await_stage(Stage::Lagging).await?;
    let read = FetchRequest { max_wait_ms: LONG_MS, min_bytes: 1 << 20, ..s.fetch(1) };
    let deletion = DeleteRecordsRequest { timeout_ms: PAST_LAG_MS, ..s.delete_records(1) };
    let ([mut producer, mut consumer, mut admin], write) = ([(); 3].map(|()| s.fork()), s.produce_one("a"));
    let (_, _, deleted, ()) = tokio::try_join!(
        producer.once(spare, write, LONG_MS),
        consumer.once(spare, read, LONG_MS),
        admin.once(spare, deletion, LONG_MS),
        async {
            sleep_ms(200).await;
            s.ok("a topic", s.delete_topic()).await?;
            s.attempt.note_wait("the responses for a deleted topic".to_owned())
        }
    )?;
    same("whether one replica confirms a deletion", deleted.is_some_and(|it| it.0 == ErrorCode::NONE), false)
}
