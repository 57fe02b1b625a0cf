//! Scripts about a leader's requests to change the ISR, and about fetches that fail.
//!
//! An error on an AlterPartition request also reaches the partitions of other scripts, so each is one that a leader retries.

use highwater_conformance_history::kafka::LATEST;
use highwater_conformance_history::operation::Node;
use highwater_wire::ErrorCode;
use highwater_wire::messages::ProduceRequest;
use tokio::time::Instant;

use super::script::{LONG_MS, Script, has_taken};
use super::topics::SET;
use crate::workload::kafka::topics::MIN_ISR;
use crate::workload::own_rule::OwnRule;
use crate::workload::scripts::{End, Roles, Stage, Step, eventually, same, sleep_ms};

/// Time for a write to succeed wrongly.
const SHORT_MS: i32 = 80;

/// Less than any useful `replica.lag.time.max.ms`, even after a fetch's wait.
const WITHIN_LAG_MS: i32 = 700;

impl Script {
    /// The rule that refuses changes of its ISR. `count` is `all` or `next N`.
    fn refusal(&self, code: &str, count: &str) -> String {
        format!("error {code} {count} AlterPartition request topic={}", self.name)
    }

    /// The rule that gives its followers an error in place of records.
    pub(super) fn fetch_failure(&self, code: &str) -> String {
        format!("error {code} all Fetch response to nodes topic={} records=yes", self.name)
    }

    /// A rule that matches if its leader proposes an ISR that meets this condition. Clients may never see a change that is soon undone.
    pub(super) fn watch_proposals(&self, condition: &str) -> Step<OwnRule> {
        self.attempt.add_rule(&format!("watch AlterPartition request topic={} {condition}", self.name))
    }

    /// Sends a follower's fetch in the first leader epoch.
    async fn fetch_as(&mut self, follower: Node, offset: i64) -> Step {
        self.ok("a follower", self.follower_fetch((follower, -1), offset, (0, 0))).await.map(drop)
    }

    /// Adds a second replica, and waits until the leader knows it.
    async fn add_follower(&mut self, nodes: [Node; 2]) -> Step {
        self.ok("a second replica", self.reassign(Some(&nodes.map(|node| self.id_of(node))))).await?;
        self.ok("a new follower", self.follower_fetch((nodes[1], -1), 0, (-1, -1))).await.map(drop)
    }

    async fn write_once(&mut self, leader: Node, timeout_ms: i32) -> Step<Option<ErrorCode>> {
        let request = ProduceRequest { timeout_ms, ..self.produce_one("a") };
        Ok(self.once(leader, request, LONG_MS).await?.map(|it| it.0))
    }
}

/// The leader of an idle partition asks until a follower is added. It waits for one whose removal is not confirmed (KIP-497).
pub(super) async fn refused_isr_changes(s: &mut Script) -> Step {
    let Roles { lagging, spare, .. } = s.attempt.roles()?;
    s.create_in_sync(&[spare], "1").await?;
    let unstated = s.watch_proposals("member-epochs=no")?;
    let mut rules = Vec::new();
    for code in ["INELIGIBLE_REPLICA", "REQUEST_TIMED_OUT", "NOT_CONTROLLER"] {
        rules.push(s.attempt.add_rule(&s.refusal(code, "next 1"))?);
    }
    s.ok("a second replica", s.reassign(Some(&[spare, lagging].map(|node| s.id_of(node))))).await?;
    s.await_isr(&[spare, lagging]).await?;
    same("whether a proposal lacks a member's broker epoch (KIP-903)", unstated.has_matched(), false)?;
    drop((rules, unstated));

    s.await_stage(Stage::Lagging).await?;
    let rule = s.attempt.add_rule(&s.refusal("REQUEST_TIMED_OUT", "all"))?;
    s.append_uncommitted("a", 1).await?;
    let is_pending = rule.matches().await;
    s.append_uncommitted("b", 2).await?;
    if is_pending {
        same("the end while a follower's removal is pending", s.offset(LATEST).await?, 1)?;
    }
    drop(rule);
    eventually!(s, "the end after a follower's removal", s.offset(LATEST).await?, 3);
    Ok(())
}

/// A follower that is proposed for the ISR limits the high watermark, but does not count for `min.insync.replicas` (KIP-497).
pub(super) async fn pending_expansion(s: &mut Script) -> Step {
    let Roles { lagging, spare, .. } = s.attempt.roles()?;
    s.create_in_sync(&[spare], "2").await?;
    s.await_stage(Stage::Lagging).await?;
    s.add_follower([spare, lagging]).await?;
    join_from_behind(s, [spare, lagging]).await?;
    // The real follower lacks what was committed in its name.
    s.ok("a topic", s.delete_topic()).await
}

async fn join_from_behind(s: &mut Script, [leader, follower]: [Node; 2]) -> Step {
    for offset in 1..4 {
        s.append_uncommitted("a", offset).await?;
    }
    let rule = s.attempt.add_rule(&s.refusal("REQUEST_TIMED_OUT", "all"))?;
    s.fetch_as(follower, 1).await?;
    if rule.matches().await {
        // Only its last fetch counts.
        for offset in [3, 2] {
            s.fetch_as(follower, offset).await?;
        }
        same("the end while the confirmed ISR is too small", s.offset(LATEST).await?, 1)?;
        let code = s.write_once(leader, SHORT_MS).await?;
        same("a write while the confirmed ISR is too small", code, Some(ErrorCode::NOT_ENOUGH_REPLICAS))?;
        s.ok("a lower minimum", s.alter(SET, MIN_ISR, "1")).await?;
        let write = ProduceRequest { timeout_ms: SHORT_MS, ..s.produce_one("b") };
        s.gets("a record that a proposed follower lacks", write, ErrorCode::REQUEST_TIMED_OUT).await?;
        same("the end with a proposed follower", s.offset(LATEST).await?, 2)?;
    }
    drop(rule);
    eventually!(
        s,
        "the moves with a follower at the high watermark",
        {
            // After another script's INELIGIBLE_REPLICA, only a further fetch brings a new proposal.
            let end = s.offset(LATEST).await?;
            s.once(leader, s.follower_fetch((follower, -1), end, (0, 0)), LONG_MS).await?;
            s.reassignments().await?
        },
        Vec::new()
    );
    Ok(())
}

/// A follower almost joins the ISR, and falls silent. The high watermark waits for it, but not forever.
pub(super) async fn abandoned_join(s: &mut Script) -> Step {
    let Roles { lagging, spare, .. } = s.attempt.roles()?;
    s.create_in_sync(&[spare], "1").await?;
    s.append(s.produce_one("a"), 1).await?;
    s.await_stage(Stage::Lagging).await?;
    s.add_follower([spare, lagging]).await?;
    let began = Instant::now();
    s.fetch_as(lagging, 1).await?;
    let code = s.write_once(spare, WITHIN_LAG_MS).await?;
    same("a write beside a follower that has never caught up", code, Some(ErrorCode::NONE))?;
    s.fetch_as(lagging, 2).await?;
    let code = s.write_once(spare, SHORT_MS).await?;
    if began.elapsed().as_millis() < WITHIN_LAG_MS as u128 {
        same("a write that a joining follower lacks", code, Some(ErrorCode::REQUEST_TIMED_OUT))?;
    }
    // Kafka looks at the high watermark again only with the next write.
    eventually!(
        s,
        "a write without a silent follower",
        s.write_once(spare, SHORT_MS).await?,
        Some(ErrorCode::NONE)
    );
    let (end, unregistered) = (s.log_end(spare).await?, (lagging, i64::from(i32::MAX)));
    s.ok("a later broker epoch", s.follower_fetch(unregistered, end, (0, 0))).await?;
    let code = s.write_once(spare, WITHIN_LAG_MS).await?;
    same("a write after a fetch with an unregistered broker epoch", code, Some(ErrorCode::NONE))?;
    s.ok("a move whose replica has not reached the high watermark", s.reassign(None)).await
}

/// After INELIGIBLE_REPLICA a leader gives its proposal up, and commits without that follower (KIP-841).
pub(super) async fn ineligible_follower(s: &mut Script) -> Step {
    let Roles { lagging, spare, .. } = s.attempt.roles()?;
    s.create_in_sync(&[spare], "1").await?;
    s.await_stage(Stage::Lagging).await?;
    s.add_follower([spare, lagging]).await?;
    let rule = s.attempt.add_rule(&s.refusal("INELIGIBLE_REPLICA", "all"))?;
    s.fetch_as(lagging, 1).await?;
    eventually!(
        s,
        "a write without a follower that the controller has refused",
        s.write_once(spare, SHORT_MS).await?,
        Some(ErrorCode::NONE)
    );
    drop(rule);
    s.ok("a topic", s.delete_topic()).await
}

/// A follower that has never fetched leaves the ISR of an empty partition, and joins it again without any record.
pub(super) async fn unheard_follower(s: &mut Script) -> Step {
    let Roles { lagging, spare, .. } = s.attempt.roles()?;
    s.await_stage(Stage::Lagging).await?;
    let began = Instant::now();
    s.create_replicas(&[spare, lagging], &[(MIN_ISR, "1")]).await?;
    s.await_isr(&[spare]).await?;
    let is_early = began.elapsed().as_millis() < WITHIN_LAG_MS as u128;
    same("whether a new leader drops a follower without waiting for it", is_early, false)?;
    s.await_stage(Stage::Rejoined).await?;
    s.await_isr(&[spare, lagging]).await
}

/// A fenced broker that fetches from the log's end neither joins the ISR nor delays a write (KIP-841).
pub(super) async fn fenced_follower(s: &mut Script) -> Step {
    let ([lost, next, _], follower) = (s.await_loss().await?, s.attempt.lost()?);
    let Some(leader) = s.client.node_of(next) else { return Ok(()) };
    let mut topic = s.assigned_topic(vec![vec![next, lost]]);
    topic.configs = s.topic(1, 1, &[(MIN_ISR, "1")]).configs;
    s.begin_topic(topic).await?;
    s.append(s.produce_one("k"), 0).await?;
    for end in 1..3 {
        s.once(leader, s.follower_fetch((follower, -1), end, (0, 0)), LONG_MS).await?;
        let code = s.write_once(leader, WITHIN_LAG_MS).await?;
        same("a write after a fenced broker's fetch", code, Some(ErrorCode::NONE))?;
    }
    s.ok("a topic", s.delete_topic()).await
}

/// The follower of a partition that was long idle gets an error in place of a record. It is waited for, and asks again.
pub(super) async fn failed_fetches(s: &mut Script) -> Step {
    let [mut second, mut third] = ["second", "third"].map(|name| s.other(name));
    let Roles { lagging, spare, .. } = s.attempt.roles()?;
    let nodes = [spare, lagging];
    tokio::try_join!(
        s.create_in_sync(&nodes, "1"),
        second.create_in_sync(&nodes, "1"),
        third.create_in_sync(&nodes, "1")
    )?;
    tokio::try_join!(
        fail_fetch(s, nodes, "NOT_LEADER_OR_FOLLOWER"),
        fail_fetch(&mut second, nodes, "UNKNOWN_TOPIC_ID"),
        fail_fetch(&mut third, nodes, "KAFKA_STORAGE_ERROR")
    )
    .map(drop)
}

async fn fail_fetch(s: &mut Script, [leader, follower]: [Node; 2], error: &str) -> Step {
    s.await_stage(Stage::Rejoined).await?;
    s.await_isr(&[leader, follower]).await?;
    let rule = s.attempt.add_rule(&s.fetch_failure(error))?;
    let began = Instant::now();
    let code = s.write_once(leader, SHORT_MS).await?;
    let is_prompt = began.elapsed().as_millis() < WITHIN_LAG_MS as u128;
    if rule.matches().await && is_prompt {
        same("a write that a follower in the ISR lacks", code, Some(ErrorCode::REQUEST_TIMED_OUT))?;
    }
    drop(rule);
    eventually!(
        s,
        &format!("the committed records of a follower after {error}"),
        {
            s.node = Some(follower);
            s.keys(false).await?
        },
        "k a".to_owned()
    );
    Ok(())
}

/// A follower waits for `replica.fetch.backoff.ms` after a partition's error. New metadata may end a few of its waits early.
pub(super) async fn fetch_backoff(s: &mut Script) -> Step {
    const BACKOFF_MS: i32 = 1000;
    const ERRORS: usize = 6;
    let Roles { isolated, spare, .. } = s.attempt.roles()?;
    s.needs_value(("replica.fetch.backoff.ms", &BACKOFF_MS.to_string())).await?;
    s.create_in_sync(&[spare, isolated], "1").await?;
    s.await_stage(Stage::Lagging).await?;
    let (began, failure) = (Instant::now(), s.fetch_failure("NOT_LEADER_OR_FOLLOWER"));
    let first = s.attempt.add_rule(&failure.replacen(" all ", &format!(" next {ERRORS} "), 1))?;
    let further = s.attempt.add_rule(&failure)?;
    s.append_uncommitted("a", 1).await?;
    if !first.matches().await {
        return Err(End::TooSlow);
    }
    sleep_ms(BACKOFF_MS as u64 / 2).await;
    if further.has_matched() {
        has_taken(&format!("the time for {ERRORS} retries of a follower"), began, 2 * BACKOFF_MS)?;
    }
    Ok(())
}
