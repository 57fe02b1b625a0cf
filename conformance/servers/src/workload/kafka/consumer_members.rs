//! Members with the consumer protocol (KIP-848). They revoke slowly or never, lose responses, and commit what they no longer own.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use highwater_conformance_history::kafka::{MemberHeartbeat, Membership, Op};
use highwater_conformance_history::operation::Node;
use highwater_wire::messages::ConsumerGroupHeartbeatRequest;
use highwater_wire::messages::consumer_group_heartbeat::request::TopicPartitions;
use highwater_wire::messages::consumer_group_heartbeat::response::Assignment;
use highwater_wire::{ErrorCode, Str, Uuid};

use super::client::{Client, Failure, TIMEOUT, check, record};
use super::commits::{commit, coordinator, fetch_offsets, loses_coordinator};
use super::members::{MIXING, group_name};
use super::topics::{IDLE, Partition};
use super::transform::Transform;
use super::{CONSUMER_GROUP, CONSUMER_SESSION, MIXED_GROUP};
use crate::workload::recorder::lock;

/// The rebalance timeout, and the session timeout if the brokers take it as a setting.
pub(super) const TIMEOUT_MS: u16 = 2000;
const SESSION: Duration = Duration::from_millis(TIMEOUT_MS as u64);

/// A topic that the members subscribe to, and that is created only after the faults.
pub(super) const LATE_TOPIC: &str = "late";

/// The epochs with which a member leaves, for good or to return as the same instance.
pub(super) const LEAVE: i32 = -1;
pub(super) const LEAVE_STATIC: i32 = -2;

/// The first version of ConsumerGroupHeartbeat with patterns.
const WITH_PATTERNS: i16 = 1;

struct Member {
    client: Client,
    group: usize,
    partitions: Arc<[Partition]>,
    transform: Option<Transform>,
    /// Its generation is the epoch of its next heartbeat, and its assignment is what it owns.
    own: Membership,
    /// What it was when it last lost a partition.
    former: Membership,
    /// The last assignment that it got.
    assigned: Vec<String>,
    /// The topic id and the index of each partition that it has heard of.
    ids: BTreeMap<String, (Uuid, i32)>,
    assignor: Option<&'static str>,
    has_pattern: bool,
    has_second_topic: bool,
    /// Whether the next heartbeat has all fields, and whether it has the owned partitions.
    sends_all: bool,
    sends_owned: bool,
    /// Whether its application hangs once it must revoke, so that only the rebalance timeout frees its partitions.
    hangs: bool,
}

/// The first member of [`CONSUMER_GROUP`] is static, and the second may subscribe by a pattern.
pub(super) async fn run(
    mut client: Client,
    (group, number): (usize, usize),
    partitions: Arc<[Partition]>,
    output: Option<Partition>,
) {
    let is_static = (group, number) == (CONSUMER_GROUP, 1) && has_short_sessions(&client);
    let own = Membership {
        group: group_name(&client, group),
        member: client.unique(),
        instance: is_static.then(|| client.name.clone()),
        ..Membership::default()
    };
    let member = Member {
        transform: output.map(|output| Transform::new(&mut client, output)),
        assignor: client.rng.choice([None, Some("uniform"), Some("range")]).flatten(),
        has_pattern: (group, number) == (CONSUMER_GROUP, 2) && client.rng.bool(),
        client,
        group,
        partitions,
        former: own.clone(),
        own,
        assigned: Vec::new(),
        ids: BTreeMap::new(),
        has_second_topic: false,
        sends_all: true,
        sends_owned: true,
        hangs: false,
    };
    member.run().await;
}

/// Otherwise a member that dies would hold its partitions for 45 s.
pub(super) fn has_short_sessions(client: &Client) -> bool {
    client.shared.context.settings.contains_key(CONSUMER_SESSION)
}

impl Member {
    async fn run(mut self) {
        let mut known = None;
        loop {
            self.client.pause(200).await;
            let node = match known {
                Some(node) => node,
                None => match coordinator(&mut self.client, &self.own.group).await {
                    Ok(node) => *known.insert(node),
                    Err(_) => continue,
                },
            };
            let Err(failure) = self.step(node).await else { continue };
            self.client.report_failure(node, &format!("a member of {}", self.own.group), &failure);
            self.sends_all = true;
            // The mixed group may have become a classic one.
            if failure.is(ErrorCode::GROUP_ID_NOT_FOUND)
                && self.group != MIXED_GROUP
                && self.own.generation > Some(0)
            {
                super::errors::judge_missing_group(&self.client.shared, node);
            }
            match failure {
                _ if failure.is_unsupported() => return self.client.leave_out("KIP-848 groups", &failure),
                _ if loses_coordinator(&failure) => known = None,
                Failure::Code(ErrorCode::GROUP_ID_NOT_FOUND | ErrorCode::INCONSISTENT_GROUP_PROTOCOL)
                    if self.group == MIXED_GROUP && self.own.generation.is_none() =>
                {
                    return self.client.leave_out(MIXING, &failure);
                }
                Failure::Code(ErrorCode::UNSUPPORTED_ASSIGNOR) => {
                    self.client.leave_out(
                        &format!("the assignor {}", self.assignor.take().unwrap_or_default()),
                        &failure,
                    );
                }
                Failure::Code(ErrorCode::FENCED_MEMBER_EPOCH) => self.restart(self.own.instance.is_some()),
                Failure::Code(
                    ErrorCode::UNKNOWN_MEMBER_ID
                    | ErrorCode::FENCED_INSTANCE_ID
                    | ErrorCode::GROUP_ID_NOT_FOUND,
                ) => {
                    let has_new_id = self.own.instance.is_some() || self.client.rng.bool();
                    self.restart(has_new_id);
                }
                _ => {}
            }
        }
    }

    /// Gives everything up. Its next heartbeat has this epoch, or joins.
    fn revoke_all(&mut self, epoch: Option<i32>) {
        lock(&self.client.shared.assignments).remove(&self.client.name);
        if !self.own.assignment.is_empty() {
            self.former = self.own.clone();
        }
        (self.own.generation, self.own.assignment, self.assigned) = (epoch, Vec::new(), Vec::new());
        (self.sends_all, self.hangs) = (true, false);
    }

    fn restart(&mut self, has_new_id: bool) {
        self.revoke_all(None);
        if has_new_id {
            self.own.member = self.client.unique();
        }
    }

    fn request(&self, epoch: i32, version: i16) -> ConsumerGroupHeartbeatRequest {
        let mut owned: BTreeMap<Uuid, Vec<i32>> = BTreeMap::new();
        for (id, index) in self.own.assignment.iter().map(|name| self.ids[name]) {
            owned.entry(id).or_default().push(index);
        }
        let owned = owned.into_iter().map(|(topic_id, partitions)| TopicPartitions { topic_id, partitions });
        let request = ConsumerGroupHeartbeatRequest {
            group_id: self.own.group.as_str().into(),
            member_id: self.own.member.as_str().into(),
            member_epoch: epoch,
            instance_id: self.own.instance.as_deref().map(Str::from),
            topic_partitions: (self.sends_all || self.sends_owned).then(|| owned.collect()),
            ..Default::default()
        };
        if !self.sends_all {
            return request;
        }
        let (first, has_pattern) = (&self.partitions[0].name, self.has_pattern && version >= WITH_PATTERNS);
        let others = [(LATE_TOPIC, self.group == CONSUMER_GROUP), (IDLE, self.has_second_topic)];
        let others = others
            .iter()
            .filter(|(_, has)| *has)
            .map(|(name, _)| format!("{}{name}", self.client.shared.context.prefix).as_str().into());
        ConsumerGroupHeartbeatRequest {
            rebalance_timeout_ms: TIMEOUT_MS.into(),
            subscribed_topic_names: Some(others.chain((!has_pattern).then(|| first.clone())).collect()),
            subscribed_topic_regex: has_pattern.then(|| format!("{first}.*").as_str().into()),
            server_assignor: self.assignor.map(Str::from_static),
            ..request
        }
    }

    /// Leaves out a topic that no Metadata has named yet, and asks again.
    fn names(&mut self, assignment: &Assignment) -> Vec<String> {
        let mut names = Vec::new();
        for topic in assignment.topic_partitions.iter().take(10) {
            let name = lock(&self.client.shared.view).name_of(topic.topic_id);
            self.sends_all |= name.is_none();
            for (name, &index) in name.iter().cycle().zip(topic.partitions.iter().take(100)) {
                self.ids.insert(format!("{name}-{index}"), (topic.topic_id, index));
                names.push(format!("{name}-{index}"));
            }
        }
        names
    }

    /// Returns the new epoch, and the assignment if there is one.
    async fn heartbeat(&mut self, node: Node, epoch: i32) -> Result<(i32, Option<Vec<String>>), Failure> {
        let version = self.client.version::<ConsumerGroupHeartbeatRequest>(node, i16::MAX).await?;
        let mut op = MemberHeartbeat::new(self.own.group.clone(), self.own.member.clone(), epoch);
        (op.instance, op.owned, op.timeout) =
            (self.own.instance.clone(), self.own.assignment.clone(), Some(TIMEOUT_MS.into()));
        let (request, pending) =
            (self.request(epoch, version), self.client.begin(node, Op::ConsumerGroupHeartbeat(op)));
        let result = self.client.ask(node, request, version, TIMEOUT).await.and_then(|response| {
            check(response.error_code)?;
            // In version 0 the coordinator may choose the id.
            if let Some(id) = response.member_id.filter(|id| epoch == 0 && !id.is_empty()) {
                self.own.member = id.chars().take(200).collect();
            }
            (self.sends_all, self.sends_owned) =
                (self.client.rng.u8(..3) == 0, response.assignment.is_some());
            Ok((response.member_epoch, response.assignment.map(|assignment| self.names(&assignment))))
        });
        record(pending, &result, |op, (epoch, assignment)| {
            let Op::ConsumerGroupHeartbeat(op) = op else { return };
            (op.member, op.new_epoch, op.assignment) =
                (self.own.member.clone(), Some(*epoch), assignment.clone());
        });
        result
    }

    async fn step(&mut self, node: Node) -> Result<(), Failure> {
        if lock(&self.client.shared.leaving).contains(&self.client.name) {
            self.revoke_all(Some(LEAVE));
            self.heartbeat(node, LEAVE).await?;
            return std::future::pending().await;
        }
        let is_asked = self.client.shared.adds_topic.load(Relaxed);
        if self.client.shared.is_ending() && self.group == CONSUMER_GROUP && self.has_second_topic != is_asked
        {
            (self.has_second_topic, self.sends_all) = (is_asked, true);
        }
        let sent = self.own.generation.unwrap_or(0);
        let (epoch, assignment) = self.heartbeat(node, sent).await?;
        if sent < 0 {
            self.restart(true);
            self.commit_as(node, &self.former.clone()).await;
            // A group that has only classic members left goes back to their protocol.
            self.client.pause(if self.group == MIXED_GROUP { 1500 } else { 600 }).await;
            return Ok(());
        }
        // The response is lost.
        if epoch != sent && self.own.instance.is_none() && self.client.misbehaves(8) {
            self.sends_all = true;
            return Ok(());
        }
        self.own.generation = Some(epoch);
        self.assigned = assignment.unwrap_or_else(|| self.assigned.clone());
        if self.own.assignment.iter().any(|one| !self.assigned.contains(one)) {
            if self.hangs && !self.client.shared.is_ending() || self.client.misbehaves(2) {
                let name = &self.client.name;
                self.client
                    .shared
                    .context
                    .statuses
                    .failed(name, format!("n{node} keeps it although it does not revoke"));
                return Ok(());
            }
            (self.former, self.sends_owned) = (self.own.clone(), true);
        }
        self.own.assignment.clone_from(&self.assigned);
        lock(&self.client.shared.assignments)
            .insert(self.client.name.clone(), (epoch, self.assigned.clone()));
        match &mut self.transform {
            Some(transform) => {
                transform.step(&mut self.client, node, &self.own, &self.partitions, SESSION).await
            }
            None => {
                let owned = self.owned_by(&self.own);
                if !owned.is_empty() && self.client.rng.u8(..3) == 0 {
                    fetch_offsets(&mut self.client, node, &self.own.group, &self.partitions).await?;
                    commit(&mut self.client, node, &self.own, &owned).await?;
                }
                self.client.report(node, "ConsumerGroupHeartbeat", &Ok(()));
            }
        }
        if !self.client.shared.is_ending() {
            self.misbehave(node).await;
        }
        Ok(())
    }

    fn owned_by(&self, member: &Membership) -> Vec<Partition> {
        self.partitions.iter().filter(|one| member.assignment.contains(&one.to_string())).cloned().collect()
    }

    /// The history has the outcome. A transform's offsets are left alone.
    async fn commit_as(&mut self, node: Node, from: &Membership) {
        if self.transform.is_some() {
            return;
        }
        for partition in self.owned_by(from) {
            drop(commit(&mut self.client, node, from, &[partition]).await);
        }
    }

    async fn misbehave(&mut self, node: Node) {
        let (own, may_expire) = (self.own.clone(), has_short_sessions(&self.client));
        match self.client.rng.u8(..150) {
            0..=2 => self.revoke_all(Some(LEAVE)),
            3..=5 if own.instance.is_some() => self.revoke_all(Some(LEAVE_STATIC)),
            3..=5 if self.group == MIXED_GROUP => self.revoke_all(Some(LEAVE)),
            6 if may_expire => self.restart(true),
            // It stalls beyond its session, and then goes on as if nothing had happened.
            7 if may_expire => {
                self.client.stall(SESSION * 3 / 2).await;
                self.commit_as(node, &own).await;
            }
            8 => self.hangs = true,
            9..=13 if self.group != MIXED_GROUP => {
                (self.has_second_topic, self.sends_all) = (!self.has_second_topic, true)
            }
            draw @ 41..=43 => {
                drop(self.heartbeat(node, if draw == 41 { i32::MAX } else { 1 }).await);
                self.sends_all = true;
            }
            14 => self.commit_as(node, &Membership { generation: Some(i32::MAX), ..own }).await,
            15 => {
                self.commit_as(node, &Membership { member: "stranger".to_owned(), instance: None, ..own })
                    .await
            }
            16..=40 => self.commit_as(node, &self.former.clone()).await,
            _ => {}
        }
    }
}
