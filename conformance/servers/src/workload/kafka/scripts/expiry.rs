//! Scripts about what expires once the node has restarted with [a short retention](crate::workload::kafka::last_settings).

use std::sync::Arc;
use std::time::Duration;

use highwater_wire::ErrorCode;
use highwater_wire::messages::{DescribeTransactionsRequest, OffsetCommitRequest};
use tokio::time::Instant;

use super::cluster::BROKER;
use super::consumer_groups::Consumer;
use super::groups::Member;
use super::offsets::WITH_RETENTION;
use super::script::{LONG_MS, Script};
use super::topics::SET;
use super::transactions::Producer;
use crate::workload::kafka::Shared;
use crate::workload::kafka::last_settings::{
    Aged, FATES, OFFSET_RETENTION, RETENTION, busy_transactional_id, group, open_transactional_id,
    transactional_id,
};
use crate::workload::kafka::settings::{ID_EXPIRY_INTERVAL, ID_RETENTION};
use crate::workload::kafka::topic_settings::describing;
use crate::workload::kafka::view::TRANSACTIONS_TOPIC;
use crate::workload::scripts::{End, Stage, Step, eventually, same};

/// For this long nothing that a script has written may expire.
const YOUNG: Duration = Duration::from_secs(55);

/// The transactional ids of other scripts outlive the aged one by at least this much.
const HEAD_START: Duration = Duration::from_secs(40);

const WEEK_MS: &str = "604800000";

fn aged(shared: &Shared) -> Step<&Aged> {
    let aged = shared.aged.get().filter(|it| it.written.elapsed() > RETENTION);
    aged.ok_or(End::NotDrawn("one node that has run for a minute"))
}

impl Script {
    /// Leaves the script out unless the node has restarted with this setting.
    pub(super) async fn await_setting(&mut self, setting: (&str, &str)) -> Step {
        self.await_stage(Stage::Restarted).await?;
        self.needs_value(setting).await
    }

    /// How the first broker describes one of its settings.
    pub(super) async fn broker_value(&mut self, key: &str) -> Step<Option<String>> {
        let request = describing(BROKER, &self.broker_ids()[0].to_string(), Some(&[key]));
        self.node = self.client.node_of(self.broker_ids()[0]);
        let all = self.ok("a broker", request).await?.configs;
        Ok(all.iter().find(|it| it.name == key).and_then(|it| it.value.as_deref()).map(str::to_owned))
    }

    /// Leaves the script out unless the first broker describes this setting.
    pub(super) async fn needs_value(&mut self, (key, value): (&str, &str)) -> Step {
        match self.broker_value(key).await?.as_deref() == Some(value) {
            true => Ok(()),
            false => Err(End::Unsupported(format!("a restart does not pass {key} on"))),
        }
    }

    async fn has_producer(&mut self, producer: &Producer) -> Step<bool> {
        let describe = DescribeTransactionsRequest { transactional_ids: vec![self.name.clone()] };
        let (code, found) = self.ask("an expired id", describe, ErrorCode::NONE).await?;
        Ok(code == ErrorCode::NONE && found.producer_id == producer.id)
    }

    async fn refuses_expired(&mut self, old: &Producer) -> Step {
        let (step, unmapped) = ("an expired id", ErrorCode::INVALID_PRODUCER_ID_MAPPING);
        self.gets(step, old.add_group(self), unmapped).await?;
        old.try_end(self, step, false, unmapped).await.map(drop)
    }

    async fn has_offset(&mut self) -> Step<bool> {
        Ok(self.ok("an offset", self.fetch_offset(true)).await?.iter().any(|it| it.1 >= 0))
    }
}

/// Offsets age from their commits, or from when a classic group became empty, and not while a member subscribes to their topic (KIP-211).
pub(super) async fn aged_offsets(s: &mut Script) -> Step {
    let shared = Arc::clone(&s.client.shared);
    let (aged, began) = (aged(&shared)?, Instant::now());
    let mut groups = FATES.map(|fate| Script {
        name: group(&s.client, fate),
        partition: aged.partitions[0].clone(),
        ..s.fork()
    });
    let [_, standalone, left, classic, consumers] = &mut groups;
    let mut members = None;
    if !s.attempt.is_repeated() {
        standalone.ok("an old offset", standalone.commit(1, "")).await?;
        let mut member = Member::new(left, None);
        member.join_alone(left).await?;
        left.ok("the last member", member.leave()).await?;
        let (mut member, mut consumer) = (Member::new(classic, None), Consumer::new(consumers, "a"));
        member.join_alone(classic).await?;
        consumers.lengthen_sessions().await?;
        consumer.beat(consumers).await?;
        members = Some((member, consumer));
        aged.is_prepared.get_or_init(|| ());
    }
    aged.is_prepared.get().ok_or(End::NotDrawn("a first attempt that reaches the restart"))?;
    s.await_setting(OFFSET_RETENTION).await?;
    for group in &mut groups {
        group.await_stage(Stage::Restarted).await?;
    }
    let [abandoned, standalone, left, classic, consumers] = &mut groups;
    eventually!(s, "the offsets of a group that has long been empty", abandoned.offsets().await?, vec![]);
    let mut kept = Vec::new();
    for (what, group) in [
        ("an offset that was committed again", standalone),
        ("an offset that a classic member subscribes to", &mut *classic),
        ("an offset that a KIP-848 member subscribes to", &mut *consumers),
    ] {
        kept.push((what, outlasts_other(group, aged, what).await?));
    }
    let Some((member, mut consumer)) = members else { return Ok(()) };
    // Both were members all the time.
    consumer.beat(consumers).await?;
    classic.ok("the last member", member.leave()).await?;
    for (what, group) in [
        ("an old offset of a group that became empty just before the restart", left),
        ("an old offset of a group that has just become empty", classic),
    ] {
        // This one expires at the next check.
        let other = Script { partition: aged.partitions[1].clone(), ..group.fork() };
        group.version = Some(WITH_RETENTION);
        group
            .ok("a retention time", OffsetCommitRequest { retention_time_ms: 1, ..other.commit(1, "") })
            .await?;
        kept.push((what, outlasts_other(group, aged, what).await?));
    }
    if began.elapsed() > YOUNG {
        return Err(End::NotDrawn("one node that restarts within a minute"));
    }
    kept.into_iter().try_for_each(|(what, is_kept)| {
        s.attempt.same_data(&format!("whether {what} is kept"), is_kept, true)
    })
}

/// Waits until the group's offset for the second topic has expired. Returns whether it still has the one for the first.
async fn outlasts_other(s: &mut Script, aged: &Aged, what: &str) -> Step<bool> {
    let mut other = Script { partition: aged.partitions[1].clone(), ..s.fork() };
    eventually!(
        s,
        &format!("whether an expired offset is left beside {what}"),
        other.has_offset().await?,
        false
    );
    s.has_offset().await
}

/// A transactional id that was not used for its retention time is forgotten. An older one that was used is kept.
/// So is one with an open transaction.
///
/// This runs among the other scripts. Until the restart after theirs the retention is the age of that id, which is much older than their ids.
pub(super) async fn aged_producer(s: &mut Script) -> Step {
    let shared = Arc::clone(&s.client.shared);
    let aged = shared.aged.get().filter(|it| it.written.elapsed() > HEAD_START);
    let aged = aged.ok_or(End::NotDrawn("one node that has run for 40 s"))?;
    let (old, later) =
        (Producer { id: aged.producer_id, ..Producer::default() }, &shared.context.later_settings);
    s.name = transactional_id(&s.client);
    let mut busy = Script { name: busy_transactional_id(&s.client), ..s.fork() };
    let mut producer = Producer { id: aged.busy_producer_id, ..Producer::default() };
    let used = (!s.attempt.is_repeated()).then(Instant::now);
    if used.is_some() {
        busy.ok("an old producer", producer.add_group(&busy)).await?;
        producer.end(&mut busy, false).await?;
    }
    s.await_stage(Stage::LastMoment).await?;
    // Compaction would remove the records that the tombstone must cancel.
    let mut request = s.alter(SET, "min.compaction.lag.ms", WEEK_MS);
    request.resources[0].resource_name = TRANSACTIONS_TOPIC.into();
    s.whole("the transaction log", request).await?;
    let age_ms = aged.written.elapsed().as_millis().to_string();
    later.set(&[(ID_RETENTION, &age_ms), (ID_EXPIRY_INTERVAL, "100")]);
    let restarted = s.await_setting((ID_RETENTION, &age_ms)).await;
    later.set(&[(ID_RETENTION, WEEK_MS)]);
    restarted?;
    eventually!(
        s,
        "whether an expired transactional id has its producer",
        s.has_producer(&old).await?,
        false
    );
    s.refuses_expired(&old).await?;
    aged.is_forgotten.get_or_init(|| ());
    if used.is_some() {
        let mut open = Script { name: open_transactional_id(&s.client), ..s.fork() };
        let is_kept =
            open.has_producer(&Producer { id: aged.open_producer_id, ..Producer::default() }).await?;
        s.attempt.same_data("whether a transactional id with an open transaction is kept", is_kept, true)?;
    }
    busy.await_stage(Stage::Restarted).await?;
    let is_kept = busy.has_producer(&producer).await?;
    match used.filter(|used| used.elapsed() < HEAD_START) {
        Some(_) => {
            s.attempt.same_data("whether a transactional id that was just used is kept", is_kept, true)
        }
        None => Ok(()),
    }
}

/// That id stays forgotten after a restart with a long retention, and gets another producer id.
pub(super) async fn forgotten_producer(s: &mut Script) -> Step {
    let aged = s.client.shared.aged.get().filter(|it| it.is_forgotten.get().is_some());
    let id = aged.ok_or(End::NotDrawn("a transactional id that has expired"))?.producer_id;
    let old = Producer { id, ..Producer::default() };
    s.name = transactional_id(&s.client);
    s.await_setting((ID_RETENTION, WEEK_MS)).await?;
    let is_back = s.has_producer(&old).await?;
    s.attempt.same_data("whether an expired transactional id is back", is_back, false)?;
    s.refuses_expired(&old).await?;
    let new = Producer::new(s, false, LONG_MS).await?;
    same("whether an expired id gets its old producer id", new.id == old.id, false)
}
