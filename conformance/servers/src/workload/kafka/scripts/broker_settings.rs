//! Scripts for brokers that have restarted with [other settings](crate::workload::kafka::other_settings). None of them is a default.

use highwater_core::batch::BatchBuilder;
use highwater_wire::messages::{
    ConsumerGroupHeartbeatRequest, FetchRequest, JoinGroupRequest, MetadataRequest,
};
use highwater_wire::{ApiKey, ErrorCode};
use tokio::time::Instant;

use super::cleanup::{COMPACT, HOUR, INTERVAL_MS};
use super::connections::interrupted;
use super::consumer_groups::Consumer;
use super::frames::frame;
use super::groups::Member;
use super::raw_connection::{send, unsent};
use super::records::batch_from;
use super::script::{HOUR_MS, LONG_MS, Script, has_taken};
use super::transactions::Producer;
use crate::client::now;
use crate::features::api_versions;
use crate::workload::kafka::consumer_members::LEAVE;
use crate::workload::kafka::settings::{AUTO_CREATION, CLEANER_BACKOFF, SESSION_SLOTS};
use crate::workload::scripts::{End, Step, eventually, same, sleep_ms};

type Setting = (&'static str, &'static str);

const INITIAL_DELAY: Setting = ("group.initial.rebalance.delay.ms", "700");
const LONGEST_SESSION: Setting = ("group.max.session.timeout.ms", "870000");
const LONGEST_METADATA: Setting = ("offset.metadata.max.bytes", "100");
const ASSIGNOR: Setting = ("group.consumer.assignors", "range");
const LONGEST_TRANSACTION: Setting = ("transaction.max.timeout.ms", "860000");
const NO_VERIFICATION: Setting = ("transaction.partition.verification.enable", "false");
const PRODUCER_EXPIRY: Setting = ("producer.id.expiration.ms", "7200000");
const NO_DELETION: Setting = ("delete.topic.enable", "false");
const NO_CREATION: Setting = (AUTO_CREATION, "false");
const SLOTS: Setting = (SESSION_SLOTS, "80");
const IDLE: Setting = ("connections.max.idle.ms", "4000");
const REBALANCE: Setting = ("auto.leader.rebalance.enable", "true");
const REBALANCE_INTERVAL: Setting = ("leader.imbalance.check.interval.seconds", "2");

/// Well within [`IDLE`].
const PAUSE_MS: i32 = 1000;

/// A run has a cluster of each size.
fn policy(nodes: usize) -> Setting {
    ("group.consumer.migration.policy", if nodes == 1 { "downgrade" } else { "upgrade" })
}

pub(in crate::workload::kafka) fn other_settings(nodes: usize) -> Vec<Setting> {
    let of_groups = [INITIAL_DELAY, LONGEST_SESSION, LONGEST_METADATA, ASSIGNOR, policy(nodes)];
    let of_producers = [LONGEST_TRANSACTION, NO_VERIFICATION, PRODUCER_EXPIRY];
    [&of_groups[..], &of_producers, &[NO_DELETION, NO_CREATION, SLOTS, IDLE, REBALANCE, REBALANCE_INTERVAL]]
        .concat()
}

fn number((_, value): Setting) -> i32 {
    value.parse().expect("a number")
}

impl Script {
    /// Sets the brokers' default while they run, or deletes it, and waits until the first broker has applied it (KIP-226).
    async fn change_setting(&mut self, (key, own): Setting, value: Option<&str>) -> Step {
        self.set_on_brokers(None, key, value).await?;
        eventually!(self, key, self.broker_value(key).await?, Some(value.unwrap_or(own).to_owned()));
        sleep_ms(INTERVAL_MS).await;
        Ok(())
    }

    /// Like [`Self::needs_value`], for a setting that an earlier attempt may have left with the `changed` value.
    async fn needs_unchanged(&mut self, setting: Setting, changed: &str) -> Step {
        if self.broker_value(setting.0).await?.as_deref() == Some(changed) {
            self.change_setting(setting, None).await?;
        }
        self.needs_value(setting).await
    }
}

/// An empty group waits for more members, and once more if one comes. A group with members does not (KIP-134).
pub(super) async fn initial_delay(s: &mut Script) -> Step {
    s.needs_value(INITIAL_DELAY).await?;
    s.attempt.rely_on_leader();
    s.create_group(1).await?;
    let (delay, mut alone, began) = (number(INITIAL_DELAY), Member::new(s, None), Instant::now());
    alone.join_alone(s).await?;
    has_taken("the first member's join", began, delay)?;
    let mut rejoins_at_once = async |s: &mut Script| {
        let began = Instant::now();
        alone.join_alone(s).await.map(|()| began.elapsed().as_millis() < delay.unsigned_abs().into())
    };
    eventually!(s, "whether a later rebalance is quicker than the first", rejoins_at_once(s).await?, true);

    let mut one = s.other_group("pair").await?;
    let mut other = one.fork();
    let [mut first, mut second] = [(); 2].map(|()| Member::new(&one, None));
    // If one misses the other on a slow machine, this ends its wait.
    (first.join.rebalance_timeout_ms, second.join.rebalance_timeout_ms) = (5 * delay, 5 * delay);
    let mut patient = s.other_group("patient").await?;
    let began = Instant::now();
    let pair = async {
        tokio::try_join!(first.join(&mut one), second.join(&mut other))?;
        has_taken("the join of two members", began, 2 * delay)
    };
    // The wait ends once no member comes, long before these rebalance timeouts. Each leaves, in case it has missed the other.
    async fn visit(mut s: Script) -> Step {
        let mut member = Member::new(&s, None);
        member.join(&mut s).await?;
        s.ok("a member", member.leave()).await
    }
    tokio::try_join!(pair, visit(patient.fork()), visit(patient)).map(drop)
}

pub(super) async fn group_limits(s: &mut Script) -> Step {
    s.needs_value(LONGEST_SESSION).await?;
    s.needs_value(LONGEST_METADATA).await?;
    s.create_group(1).await?;
    let metadata = "m".repeat(number(LONGEST_METADATA) as usize);
    s.ok("the longest metadata", s.commit(1, &metadata)).await?;
    s.gets("longer metadata", s.commit(2, &(metadata + "m")), ErrorCode::OFFSET_METADATA_TOO_LARGE).await?;
    let join = Member::new(s, None).join;
    let with = |more| JoinGroupRequest { session_timeout_ms: number(LONGEST_SESSION) + more, ..join.clone() };
    s.gets("a longer session", with(1), ErrorCode::INVALID_SESSION_TIMEOUT).await?;
    s.gets("the longest session", with(0), ErrorCode::MEMBER_ID_REQUIRED).await.map(drop)
}

pub(super) async fn sole_assignor(s: &mut Script) -> Step {
    s.needs_value(ASSIGNOR).await?;
    s.create_consumer_group(2).await?;
    let mut member = Consumer::new(s, "a");
    let other =
        ConsumerGroupHeartbeatRequest { server_assignor: Some("uniform".into()), ..member.join.clone() };
    s.gets("an assignor that is not listed", other, ErrorCode::UNSUPPORTED_ASSIGNOR).await?;
    s.settle(&mut [&mut member], &[2]).await?;
    same("the default assignor", &*s.describe_consumers().await?.assignor_name, ASSIGNOR.1)
}

/// A group with members changes its protocol only in the direction that the policy names.
pub(super) async fn migration_policy(s: &mut Script) -> Step {
    let policy = policy(s.client.nodes().len());
    s.needs_value(policy).await?;
    s.attempt.rely_on_leader();
    s.create_consumer_group(2).await?;
    let (mut classic, mut new) = (Member::new(s, None), Consumer::new(s, "new"));
    classic.join_alone(s).await?;
    if policy.1 == "downgrade" {
        s.gets("an upgrade", new.full(), ErrorCode::GROUP_ID_NOT_FOUND).await?;
        s.ok("a member after a refused upgrade", classic.heartbeat()).await?;
        s.ok("the last member", classic.leave()).await?;
        return s.settle(&mut [&mut new], &[2]).await;
    }
    new.beat(s).await?;
    s.ok("leaving", new.bare(LEAVE)).await?;
    same("the members of a group that may not downgrade", s.describe_consumers().await?.members.len(), 1)
}

pub(super) async fn longest_transaction(s: &mut Script) -> Step {
    s.needs_transactions()?;
    s.needs_value(LONGEST_TRANSACTION).await?;
    let longest = number(LONGEST_TRANSACTION);
    s.gets("a longer timeout", s.init(longest + 1, (-1, -1)), ErrorCode::INVALID_TRANSACTION_TIMEOUT).await?;
    s.ok("the longest timeout", s.init(longest, (-1, -1))).await.map(drop)
}

pub(super) async fn disabled_verification(s: &mut Script) -> Step {
    s.needs_unchanged(NO_VERIFICATION, "true").await?;
    s.create_on(&s.broker_ids()[..1]).await?;
    let mut producer = Producer::new(s, false, LONG_MS).await?;
    producer.produce(s, "a partition that is not in the transaction", "early", ErrorCode::NONE).await?;
    same("the keys before the commit", s.keys(true).await?.as_str(), "")?;
    s.ok("a partition", producer.add(s)).await?;
    producer.end(s, true).await?;
    s.await_stable().await?;
    same("the keys after the commit", s.keys(true).await?.as_str(), "early")?;
    // In version 2 the leader still adds the partition.
    let mut producer = Producer::newest(s).await?;
    producer.write(s, "added").await?;
    producer.end(s, true).await?;
    s.await_stable().await?;
    same("the keys after a commit in version 2", s.keys(true).await?.as_str(), "early added")?;

    s.change_setting(NO_VERIFICATION, Some("true")).await?;
    let producer = Producer::new(s, false, LONG_MS).await?;
    producer
        .produce(s, "a write after verification was enabled", "late", ErrorCode::TRANSACTION_ABORTABLE)
        .await?;
    s.change_setting(NO_VERIFICATION, None).await
}

pub(super) async fn early_producer_expiry(s: &mut Script) -> Step {
    s.needs_unchanged(PRODUCER_EXPIRY, HOUR).await?;
    s.create_partitions(1).await?;
    let (young, old) = (s.producer_id().await?, s.producer_id().await?);
    let limit = now() - i64::from(number(PRODUCER_EXPIRY));
    for (id, time) in [(young, limit + HOUR_MS / 2), (old, limit - HOUR_MS / 2)] {
        s.ok("an old batch", s.produce(batch_from(BatchBuilder::default().producer(id, 0, 0), "k", &[time])))
            .await?;
    }
    eventually!(s, "whether an expired producer is known", s.producer_state(old).await?.is_some(), false);
    same("whether a younger producer is known", s.producer_state(young).await?.is_some(), true)?;

    s.change_setting(PRODUCER_EXPIRY, Some(HOUR)).await?;
    eventually!(
        s,
        "whether it is known under a lower limit",
        s.producer_state(young).await?.is_some(),
        false
    );
    s.change_setting(PRODUCER_EXPIRY, None).await
}

/// A cleaner that has begun a long pause does not wait for its end once the pauses are short again.
pub(super) async fn lowered_cleaner_backoff(s: &mut Script) -> Step {
    s.needs_unchanged(CLEANER_BACKOFF, HOUR).await?;
    let first = Vec::from_iter(s.client.node_of(s.broker_ids()[0]));
    s.create_segmented_on(Some(&first), &COMPACT).await?;
    s.change_setting(CLEANER_BACKOFF, Some(HOUR)).await?;
    s.change_setting(CLEANER_BACKOFF, None).await?;
    for offset in 0..2 {
        s.append(s.produce_one("a"), offset).await?;
    }
    s.await_compaction("a", "a").await
}

/// Clients know TOPIC_DELETION_DISABLED from version 3.
pub(super) async fn disabled_deletion(s: &mut Script) -> Step {
    s.needs_value(NO_DELETION).await?;
    s.create_partitions(1).await?;
    for node in s.client.nodes() {
        for (version, code) in [(2, ErrorCode::INVALID_REQUEST), (3, ErrorCode::TOPIC_DELETION_DISABLED)] {
            (s.node, s.version) = (Some(node), Some(version));
            s.gets(&format!("a topic in version {version}"), s.delete_topic(), code).await?;
        }
    }
    s.append(s.produce_one("k"), 0).await
}

pub(super) async fn disabled_creation(s: &mut Script) -> Step {
    s.needs_value(NO_CREATION).await?;
    let request = MetadataRequest { allow_auto_topic_creation: true, ..s.metadata() };
    for _ in 0..2 {
        s.gets("an unknown topic", request.clone(), ErrorCode::UNKNOWN_TOPIC_OR_PARTITION).await?;
        sleep_ms(500).await;
    }
    Ok(())
}

/// Elsewhere a broker may decline a fetch session. Here its cache is nearly empty, and a session that is closed frees its slot.
pub(super) async fn session_slots(s: &mut Script) -> Step {
    s.needs_value(SLOTS).await?;
    s.create_partitions(1).await?;
    s.append(s.produce_one("k"), 0).await?;
    // Epoch 0 replaces a session, and -1 only closes it.
    let mut session_id = 0;
    for closing in [0, -1] {
        for session_epoch in [0, closing].repeat(number(SLOTS) as usize + 1) {
            let request = FetchRequest { session_id, session_epoch, ..s.fetch(0) };
            session_id = s.ok("a full fetch", request).await?.session_id;
            same("whether a full fetch gets a session", session_id != 0, session_epoch == 0)?;
        }
    }
    // A follower's session may evict a consumer's.
    if s.broker_ids().len() == 1 { fill_session_cache(s).await } else { Ok(()) }
}

/// A full cache declines new sessions, and keeps those that are younger than two minutes (KIP-227).
async fn fill_session_cache(s: &mut Script) -> Step {
    let (slots, mut ids, mut evicted) = (number(SLOTS) as usize, Vec::new(), 0);
    s.attempt.set_deadline(100_000);
    for _ in 0..slots + 10 {
        ids.push(s.ok("a full fetch", FetchRequest { session_epoch: 0, ..s.fetch(0) }).await?.session_id);
    }
    ids.retain(|id| *id != 0);
    // All are closed before the comparison, so that another attempt has room.
    for &session_id in &ids {
        let next = |session_epoch| FetchRequest { session_id, session_epoch, ..Default::default() };
        evicted += usize::from(s.whole("a session in a full cache", next(1)).await?.error_code != 0);
        s.ok("closing a session", next(-1)).await?;
    }
    same("the young sessions that were evicted", evicted, 0)?;
    // Kafka divides the slots among shards, which need not fill evenly.
    same("the sessions in a full cache", ids.len(), ids.len().clamp(slots / 2, slots))
}

/// A connection is idle from the last byte in either direction.
pub(super) async fn idle_connections(s: &mut Script) -> Step {
    s.needs_value(IDLE).await?;
    let (reader, writer) = (s.fork(), s.fork());
    tokio::try_join!(idle_beside_busy(s), idle_after_response(reader), idle_after_byte(writer)).map(drop)
}

async fn idle_after_response(mut s: Script) -> Step {
    let node = s.client.any_node();
    s.create_replicas(&[node], &[]).await?;
    s.append(s.produce_one("k"), 0).await?;
    let connection = s.client.connect(node).await.map_err(|it| interrupted(&s, it))?;
    let (request, began) = (FetchRequest { max_wait_ms: PAUSE_MS, ..s.fetch(1) }, Instant::now());
    s.ok("a fetch that waits", request).await?;
    eventually!(s, "whether a connection is closed after its last response", connection.is_closed(), true);
    has_taken("the life of a connection whose fetch has waited", began, PAUSE_MS + number(IDLE))
}

async fn idle_after_byte(mut s: Script) -> Step {
    let (request, began) = (frame(ApiKey::ApiVersions.key(), 0, 7, &[]), Instant::now());
    let mut stream = send(&mut s, &[&request[..5]]).await?;
    sleep_ms(PAUSE_MS as u64).await;
    let resumed = Instant::now();
    stream.send(&request[5..6]).await.map_err(|error| unsent(&s, &error))?;
    // The byte may have come too late.
    if began.elapsed().as_millis() > (number(IDLE) - PAUSE_MS) as u128 {
        s.attempt.disturb();
    }
    same("the response to a part of a request", stream.receive(3).await, vec![])?;
    has_taken("the life of a connection after its last byte", resumed, number(IDLE))
}

/// A silent connection is closed, and an older one that is in use is not.
async fn idle_beside_busy(s: &mut Script) -> Step {
    let (node, mut fork, limit) = (s.client.any_node(), s.fork(), number(IDLE));
    s.disconnect();
    let (busy, began) = (s.client.connect(node).await.map_err(|it| interrupted(s, it))?, Instant::now());
    let silent = fork.client.connect(node).await.map_err(|it| interrupted(s, it))?;
    let mut used = began;
    loop {
        let (is_closed, sent) = (silent.is_closed(), Instant::now());
        if let Err(error) = busy.ask(&api_versions()).await {
            has_taken("the silence before a connection in use was closed", used, limit)?;
            s.attempt.disturb();
            return Err(interrupted(s, error));
        }
        if is_closed {
            return has_taken("the life of a silent connection", began, limit);
        }
        used = sent;
        s.attempt.note_wait("a silent connection to be closed".to_owned())?;
        sleep_ms(200).await;
    }
}

/// A connection that stops within a request is idle too.
pub(super) async fn unfinished_requests(s: &mut Script) -> Step {
    s.needs_value(IDLE).await?;
    let request = frame(ApiKey::ApiVersions.key(), 0, 7, &[]);
    let [silent, in_length, after_length, in_body] =
        [0, 2, 4, request.len() - 1].map(|sent| await_idle_close(s.fork(), &request[..sent]));
    tokio::try_join!(silent, in_length, after_length, in_body).map(drop)
}

async fn await_idle_close(mut s: Script, sent: &[u8]) -> Step {
    let (began, mut stream) = (Instant::now(), send(&mut s, &[sent]).await?);
    let step = format!("a connection that has sent {} bytes of a request", sent.len());
    s.attempt.note_wait("the end of each connection with an unfinished request".to_owned())?;
    same(&format!("the response on {step}"), stream.receive(3).await, vec![])?;
    has_taken(&format!("the life of {step}"), began, number(IDLE))
}

/// The controller elects the preferred leader by itself, once in each interval.
pub(super) async fn leader_rebalance(s: &mut Script) -> Step {
    let &[first, second] = &s.client.nodes()[..] else { return Err(End::NotDrawn("two nodes")) };
    s.needs_value(REBALANCE).await?;
    s.needs_value(REBALANCE_INTERVAL).await?;
    s.create_replicas(&[first, second], &[]).await?;
    let began = Instant::now();
    for replicas in [[second, first], [first, second], [second, first]] {
        let ids = replicas.map(|node| s.id_of(node));
        s.ok("another order", s.reassign(Some(&ids))).await?;
        let leader = |s: &Script| s.partition.leader(&s.client).map(|it| it.0);
        eventually!(s, "the leader after a rebalance", leader(s), Some(replicas[0]));
    }
    has_taken("the time for three rebalances", began, 2000 * number(REBALANCE_INTERVAL))
}
