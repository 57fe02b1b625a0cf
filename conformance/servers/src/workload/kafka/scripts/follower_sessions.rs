//! A script that plays the fetch session of a follower whose own fetches are held (KIP-227).
//!
//! A real follower hides most of a leader's mistakes here: its waits are short, and after an error it opens a new session.

use highwater_conformance_history::operation::Node;
use highwater_wire::ErrorCode;
use highwater_wire::messages::FetchRequest;
use highwater_wire::messages::fetch::request::{FetchPartition, ForgottenTopic};
use highwater_wire::messages::fetch::response::PartitionData;
use tokio::time::Instant;

use super::records::batch_of;
use super::script::{LONG_MS, Script, has_taken};
use super::topics::NO_ROLL_BY_AGE;
use crate::workload::kafka::read_committed::whole_batches;
use crate::workload::kafka::topics::MIN_ISR;
use crate::workload::scripts::{End, Roles, Stage, Step, eventually, same, sleep_ms, sorted};

/// Time for a fetch to begin its wait, or to end it too early.
const PAUSE_MS: u64 = 60;

const IDLE_WAIT_MS: i32 = 200;

/// A session with both partitions of the script's topic.
struct Session {
    script: Script,
    leader: Node,
    /// With its broker epoch.
    follower: (Node, i64),
    id: i32,
    epoch: i32,
    /// Each partition's high watermark and log start, as the leader last sent them.
    known: [(i64, i64); 2],
}

fn position(partition: i32, fetch_offset: i64) -> FetchPartition {
    FetchPartition {
        partition,
        fetch_offset,
        current_leader_epoch: 0,
        last_fetched_epoch: 0,
        log_start_offset: 0,
        partition_max_bytes: 1 << 20,
        ..Default::default()
    }
}

fn size_of_batches(count: usize) -> i32 {
    (count * batch_of("k", &[0]).len()) as i32
}

impl Session {
    /// The next request, which lists these partitions.
    fn request(&self, listed: &[FetchPartition]) -> FetchRequest {
        let mut request = self.script.follower_fetch(self.follower, 0, (0, 0));
        request.topics[0].partitions = listed.to_vec();
        request.topics.retain(|it| !it.partitions.is_empty());
        FetchRequest { session_id: self.id, session_epoch: self.epoch, max_bytes: 1 << 20, ..request }
    }

    fn waiting(&self, listed: &[FetchPartition], batches: usize) -> FetchRequest {
        FetchRequest { max_wait_ms: LONG_MS, min_bytes: size_of_batches(batches), ..self.request(listed) }
    }

    async fn fetch(&mut self, step: &str, request: FetchRequest) -> Step<Vec<PartitionData>> {
        self.script.node = Some(self.leader);
        let response = self.script.whole(step, request).await?;
        if self.epoch == 0 {
            self.id = response.session_id;
        }
        let found = (ErrorCode(response.error_code), response.session_id == self.id);
        same(
            &format!("the error after {step}, and whether the session goes on"),
            found,
            (ErrorCode::NONE, true),
        )?;
        if self.id == 0 {
            return Err(End::NotDrawn("room for a fetch session"));
        }
        self.epoch += 1;
        let all = Vec::from_iter(response.responses.into_iter().flat_map(|it| it.partitions));
        for it in &all {
            self.known[it.partition_index as usize] = (it.high_watermark, it.log_start_offset);
        }
        Ok(all)
    }

    /// How many batches of each partition a request gets.
    async fn batches(&mut self, step: &str, request: FetchRequest) -> Step<[usize; 2]> {
        let mut counts = [0; 2];
        for it in self.fetch(step, request).await? {
            same(&format!("a partition's error after {step}"), ErrorCode(it.error_code), ErrorCode::NONE)?;
            counts[it.partition_index as usize] += whole_batches(&it).count();
        }
        Ok(counts)
    }

    async fn gets(&mut self, step: &str, request: FetchRequest, expected: [usize; 2]) -> Step {
        same(&format!("a follower's batches after {step}"), self.batches(step, request).await?, expected)
    }

    async fn is_refused(&mut self, step: &str, request: FetchRequest, expected: ErrorCode) -> Step {
        self.script.node = Some(self.leader);
        same(step, ErrorCode(self.script.whole(step, request).await?.error_code), expected)
    }

    /// The leader sends these without being asked for a partition, and only once.
    async fn await_offsets(&mut self, s: &Script, expected: [(i64, i64); 2]) -> Step {
        eventually!(
            s,
            "the high watermarks and log starts that a follower knows",
            {
                self.gets("a fetch from the end", self.request(&[]), [0, 0]).await?;
                self.known
            },
            expected
        );
        same("the partitions without changes", self.fetch("no changes", self.request(&[])).await?.len(), 0)
    }
}

/// A follower's broker epoch is the lowest that its leader accepts (KIP-903).
async fn broker_epoch(s: &mut Script, follower: Node) -> Step<i64> {
    let (mut low, mut high) = (0, i64::from(i32::MAX));
    while low < high {
        let (middle, refused) = (low.midpoint(high), ErrorCode::NOT_LEADER_OR_FOLLOWER);
        let request = s.follower_fetch((follower, middle), 1, (-1, 0));
        match s.ask("a broker epoch", request, refused).await?.0 {
            ErrorCode::NONE => high = middle,
            code => {
                same("the error for an earlier broker epoch", code, refused)?;
                low = middle + 1;
            }
        }
    }
    Ok(low)
}

/// The session is never closed, since a leader may judge the follower's lag in other scripts' partitions by it.
pub(super) async fn follower_session(s: &mut Script) -> Step {
    let Roles { lagging, spare, .. } = s.attempt.roles()?;
    if !s.has_session_slots() {
        return Err(End::NotDrawn("room for a fetch session"));
    }
    let mut topic = s.assigned_topic(vec![vec![s.id_of(spare), s.id_of(lagging)]; 2]);
    topic.configs = s.topic(1, 1, &[(MIN_ISR, "2"), NO_ROLL_BY_AGE]).configs;
    s.create_as(topic).await?;
    for index in [0, 1] {
        s.partition.index = index;
        s.append(s.produce_one("k"), 0).await?;
    }
    let follower = (lagging, broker_epoch(s, lagging).await?);

    s.await_stage(Stage::Lagging).await?;
    // A fetch of the real follower may still be on its way.
    sleep_ms(PAUSE_MS).await;
    let mut session =
        Session { script: s.fork(), leader: spare, follower, id: 0, epoch: 0, known: [(-1, -1); 2] };
    open(s, &mut session).await?;
    wait_for_records(s, &mut session).await?;
    limit_responses(&mut session).await?;
    advance_offsets(s, &mut session).await?;
    forget_partition(s, &mut session).await?;
    end_waits(s, &mut session).await
}

/// A full fetch replaces the session. Nothing of a refused request is applied.
async fn open(s: &Script, session: &mut Session) -> Step {
    let (ends, start) = ([position(0, 1), position(1, 1)], [position(0, 0)]);
    session.gets("a full fetch", session.request(&ends), [0, 0]).await?;
    let replaced = session.request(&start);
    (session.epoch, session.known) = (0, [(-1, -1); 2]);
    session.gets("a second full fetch", session.request(&ends), [0, 0]).await?;
    same("the offsets in a full response", session.known, [(1, 0); 2])?;
    session
        .is_refused("a session that was replaced", replaced, ErrorCode::FETCH_SESSION_ID_NOT_FOUND)
        .await?;
    let (began, idle) = (Instant::now(), FetchRequest { max_wait_ms: IDLE_WAIT_MS, ..session.request(&[]) });
    session.gets("a wait without records", idle, [0, 0]).await?;
    has_taken("a follower's wait without records", began, IDLE_WAIT_MS)?;
    for session_epoch in [session.epoch - 1, session.epoch + 1] {
        let request = FetchRequest { session_epoch, ..session.request(&start) };
        session.is_refused("a wrong session epoch", request, ErrorCode::INVALID_FETCH_SESSION_EPOCH).await?;
    }
    session.await_offsets(s, [(1, 0); 2]).await
}

/// The follower stays where it is, so `min_bytes` counts the earlier writes too.
async fn wait_for_records(s: &mut Script, session: &mut Session) -> Step {
    // The partition and offset of each write, and the batches in the response.
    let cases =
        [(&[(1, 1)][..], [0, 1]), (&[(1, 2), (0, 1)], [1, 2]), (&[(0, 2), (0, 3)], [3, 2]), (&[], [3, 2])];
    for (writes, counts) in cases {
        let request = session.waiting(&[], counts.iter().sum());
        tokio::try_join!(session.gets("a wait for min_bytes", request, counts), async {
            for &(index, offset) in writes {
                sleep_ms(PAUSE_MS).await;
                s.partition.index = index;
                s.append_uncommitted("k", offset).await?;
            }
            s.attempt.note_wait("a follower's fetch whose session has min_bytes".to_owned())
        })?;
    }
    Ok(())
}

/// Partitions take turns within `max_bytes`, and keep their own limits.
async fn limit_responses(session: &mut Session) -> Step {
    let mut turns = Vec::new();
    for _ in 0..2 {
        let request = FetchRequest { max_bytes: size_of_batches(1), ..session.request(&[]) };
        turns.push(session.batches("room for one batch", request).await?);
    }
    same("a follower's batches in two full responses", sorted(turns), vec![[0, 1], [1, 0]])?;
    let limited = [FetchPartition { partition_max_bytes: size_of_batches(2), ..position(0, 1) }];
    for listed in [&limited[..], &[]] {
        session.gets("a partition's limit", session.request(listed), [2, 2]).await?;
    }
    Ok(())
}

/// The follower commits all records, and then confirms a deletion.
async fn advance_offsets(s: &mut Script, session: &mut Session) -> Step {
    session.gets("both ends", session.request(&[position(0, 4), position(1, 3)]), [0, 0]).await?;
    session.await_offsets(s, [(4, 0), (3, 0)]).await?;
    s.partition.index = 0;
    let mut admin = s.fork();
    let (deleted, ()) = tokio::try_join!(admin.ok("a follower in a session", s.delete_records(2)), async {
        session.await_offsets(s, [(4, 2), (3, 0)]).await?;
        sleep_ms(PAUSE_MS).await;
        let moved = [FetchPartition { log_start_offset: 2, ..position(0, 4) }];
        session.gets("a new log start", session.request(&moved), [0, 0]).await?;
        s.attempt.note_wait("a deletion that the follower has confirmed".to_owned())
    })?;
    same("the low watermark", deleted.low_watermark, 2)
}

async fn forget_partition(s: &mut Script, session: &mut Session) -> Step {
    s.partition.index = 1;
    s.append_uncommitted("k", 3).await?;
    let mut request = session.request(&[]);
    let forgotten = ForgottenTopic { topic: s.name.clone(), topic_id: s.partition.id, partitions: vec![1] };
    request.forgotten_topics_data.push(forgotten);
    session.gets("a forgotten partition", request, [0, 0]).await?;
    session.gets("a partition that returns", session.waiting(&[position(1, 3)], 1), [0, 1]).await?;
    session.gets("its end", session.request(&[position(1, 4)]), [0, 0]).await?;
    session.await_offsets(s, [(4, 2), (4, 0)]).await
}

/// An error or a diverging epoch comes at once, and again until the follower acts on it. The topic's deletion ends a wait too.
async fn end_waits(s: &mut Script, session: &mut Session) -> Step {
    let later = FetchPartition { current_leader_epoch: 100, ..position(1, 4) };
    let cases = [
        ("a diverging log", position(1, 9), (ErrorCode::NONE, 4)),
        ("a later leader epoch", later, (ErrorCode::UNKNOWN_LEADER_EPOCH, -1)),
    ];
    for (step, partition, expected) in cases {
        for listed in [&[partition][..], &[]] {
            let all = session.fetch(step, session.waiting(listed, 1)).await?;
            let found = all.iter().map(|it| (ErrorCode(it.error_code), it.diverging_epoch.end_offset));
            same(
                &format!("the error and the diverging offset after {step}"),
                found.collect(),
                vec![expected],
            )?;
        }
    }
    let request = session.waiting(&[position(1, 4)], 1);
    tokio::try_join!(session.fetch("a topic that is deleted", request), async {
        sleep_ms(PAUSE_MS).await;
        s.ok("a topic", s.delete_topic()).await?;
        s.attempt.note_wait("a follower's fetch whose topic was deleted".to_owned())
    })
    .map(drop)
}
