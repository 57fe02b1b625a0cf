//! Members of consumer groups. They join, leave, fall silent and commit, also when they no longer may.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::{Buf, Bytes};
use highwater_conformance_history::kafka::{Membership, Op};
use highwater_conformance_history::operation::Node;
use highwater_wire::messages::join_group::request::JoinGroupRequestProtocol;
use highwater_wire::messages::leave_group::request::MemberIdentity;
use highwater_wire::messages::sync_group::request::SyncGroupRequestAssignment;
use highwater_wire::messages::{
    HeartbeatRequest, JoinGroupRequest, JoinGroupResponse, LeaveGroupRequest, SyncGroupRequest,
};
use highwater_wire::{ErrorCode, Str};
use tokio::time::Instant;

use super::client::{Client, Failure, TIMEOUT, check, record};
use super::commits::{commit, coordinator, fetch_offsets, loses_coordinator};
use super::topics::Partition;
use super::transform::Transform;
use super::{IDLE_GROUP, MIXED_GROUP, joins};
use crate::application::{ASSIGNOR, PROTOCOL_TYPE, consumer_protocol};
use crate::workload::recorder::lock;

/// The session timeouts to try. Kafka's default minimum is 6 s.
const SESSIONS_MS: [i32; 3] = [2000, 6000, 30_000];

/// The first version of JoinGroup with static members (KIP-345).
const WITH_INSTANCES: i16 = 5;

pub(super) const MIXING: &str = "members of both protocols in one group";

pub(super) fn name(group: usize, number: usize) -> String {
    format!("member-{group}{number}")
}

pub(super) fn group_name(client: &Client, number: usize) -> String {
    format!("{}group-{number}", client.shared.context.prefix)
}

/// The partitions in an assignment of the consumer protocol, as `TOPIC-INDEX`.
pub(super) fn assigned(mut bytes: Bytes) -> Option<Vec<String>> {
    let mut all = Vec::new();
    if !bytes.is_empty() {
        bytes.try_get_i16().ok()?;
        for _ in 0..bytes.try_get_i32().ok()? {
            let length = usize::from(bytes.try_get_u16().ok()?);
            let topic =
                String::from_utf8_lossy(bytes.get(..length).filter(|name| name.len() < 256)?).into_owned();
            bytes.advance(length);
            for _ in 0..bytes.try_get_i32().ok().filter(|count| all.len() < 1000 && *count < 1000)? {
                all.push(format!("{topic}-{}", bytes.try_get_i32().ok()?));
            }
        }
    }
    Some(all)
}

struct Member {
    client: Client,
    partitions: Arc<[Partition]>,
    /// What it commits in order to test the coordinator.
    probed: [Partition; 1],
    transform: Option<Transform>,
    is_static: bool,
    is_idle: bool,
    /// Indexes `SESSIONS_MS`.
    session: usize,
    /// Has a generation only while it has that generation's assignment.
    own: Membership,
    /// What it was before its last rebalance.
    former: Option<Membership>,
}

pub(super) async fn run(client: Client, group: usize, is_static: bool, partitions: Arc<[Partition]>) {
    Member { is_static, ..Member::new(client, group, partitions) }.run().await;
}

pub(super) async fn transform(
    mut client: Client,
    group: usize,
    partitions: Arc<[Partition]>,
    output: Partition,
) {
    let transform = Some(Transform::new(&mut client, output.clone()));
    Member { transform, probed: [output], ..Member::new(client, group, partitions) }.run().await;
}

/// The only member of a group. Commits renew a session too, so it goes without them for longer than its timeout.
pub(super) async fn idle(client: Client, partitions: Arc<[Partition]>) {
    Member { is_idle: true, ..Member::new(client, IDLE_GROUP, partitions) }.run().await;
}

impl Member {
    fn new(client: Client, group: usize, partitions: Arc<[Partition]>) -> Self {
        let (group, subscription) = (group_name(&client, group), vec![partitions[0].name.to_string()]);
        let own = Membership { group, subscription, ..Membership::default() };
        Self {
            client,
            probed: [partitions[0].clone()],
            transform: None,
            partitions,
            is_static: false,
            is_idle: false,
            session: 0,
            own,
            former: None,
        }
    }

    async fn run(mut self) {
        let mut known = None;
        loop {
            self.client.pause(200).await;
            let result = async {
                let has_moved = known.is_none();
                let node = match known {
                    Some(node) => node,
                    None => *known.insert(coordinator(&mut self.client, &self.own.group).await?),
                };
                let result = match self.own.generation {
                    None => self.rebalance(node).await,
                    Some(_) if has_moved => self.resync(node).await,
                    Some(_) if self.is_idle => self.keep_alive(node).await,
                    Some(_) => self.work(node).await,
                };
                result.inspect_err(|failure| {
                    self.client.report_failure(node, &format!("a member of {}", self.own.group), failure)
                })
            }
            .await;
            match result {
                Ok(()) => {}
                Err(failure) if failure.is_unsupported() => {
                    return self.client.leave_out("consumer groups", &failure);
                }
                Err(failure @ Failure::Code(ErrorCode::INCONSISTENT_GROUP_PROTOCOL))
                    if self.own.group == group_name(&self.client, MIXED_GROUP) =>
                {
                    return self.client.leave_out(MIXING, &failure);
                }
                Err(failure) if loses_coordinator(&failure) => known = None,
                Err(Failure::Code(
                    ErrorCode::COORDINATOR_LOAD_IN_PROGRESS | ErrorCode::UNSTABLE_OFFSET_COMMIT,
                )) => {}
                Err(Failure::Code(ErrorCode::INVALID_SESSION_TIMEOUT)) => {
                    self.session = (self.session + 1) % SESSIONS_MS.len()
                }
                Err(Failure::Code(ErrorCode::UNKNOWN_MEMBER_ID | ErrorCode::FENCED_INSTANCE_ID)) => {
                    self.revoke(true)
                }
                Err(_) => self.revoke(false),
            }
        }
    }

    /// Gives its assignment up, and with `forgets_id` its member id too.
    fn revoke(&mut self, forgets_id: bool) {
        lock(&self.client.shared.assignments).remove(&self.client.name);
        if self.own.generation.is_some() {
            self.former = Some(self.own.clone());
        }
        (self.own.generation, self.own.assignment) = (None, Vec::new());
        if forgets_id {
            self.own.member.clear();
        }
    }

    async fn join(&mut self, node: Node) -> Result<JoinGroupResponse, Failure> {
        let version = self.client.version::<JoinGroupRequest>(node, i16::MAX).await?;
        self.own.instance = (self.is_static && version >= WITH_INSTANCES).then(|| self.client.name.clone());
        let session_timeout_ms = SESSIONS_MS[self.session];
        let topics: Vec<&str> = self.own.subscription.iter().map(String::as_str).collect();
        let request = JoinGroupRequest {
            group_id: self.own.group.as_str().into(),
            session_timeout_ms,
            rebalance_timeout_ms: session_timeout_ms,
            member_id: self.own.member.as_str().into(),
            group_instance_id: self.own.instance.as_deref().map(Str::from),
            protocol_type: PROTOCOL_TYPE,
            protocols: vec![JoinGroupRequestProtocol {
                name: ASSIGNOR,
                metadata: consumer_protocol(&topics, None),
            }],
            reason: None,
        };
        let pending = self.client.begin(node, Op::JoinGroup(self.own.clone()));
        let result =
            self.client.ask(node, request, version, self.rebalance_timeout()).await.and_then(|response| {
                if matches!(ErrorCode(response.error_code), ErrorCode::NONE | ErrorCode::MEMBER_ID_REQUIRED) {
                    self.own.member = response.member_id.chars().take(200).collect();
                }
                check(response.error_code)?;
                let checked = joins::check_join(&response, &self.partitions[0].name, self.is_static);
                checked.map(|()| response).map_err(|why| self.reject(node, "JoinGroup", &why))
            });
        record(pending, &result, |op, response| {
            let (generation, timeout) =
                (Some(response.generation_id), Some(session_timeout_ms.unsigned_abs()));
            *op = Op::JoinGroup(Membership { generation, timeout, ..self.own.clone() })
        });
        result
    }

    fn reject(&self, node: Node, api: &str, why: &str) -> Failure {
        self.client.exchange(node).reject(joins::USABLE, api, format!("a response to {api} that {why}"))
    }

    fn session_timeout(&self) -> Duration {
        Duration::from_millis(SESSIONS_MS[self.session].unsigned_abs().into())
    }

    fn rebalance_timeout(&self) -> Duration {
        self.session_timeout() + 2 * TIMEOUT
    }

    /// The leader assigns at random, so that an assignment from another generation shows.
    async fn rebalance(&mut self, node: Node) -> Result<(), Failure> {
        let joined = self.join(node).await;
        // It crashes with a member id that it has not used yet, or before its SyncGroup. The others must not wait for it for ever.
        if self.client.misbehaves(24) {
            self.revoke(true);
            return joined.map(drop);
        }
        let joined = joined?;
        let mut indexes: BTreeMap<&Str, Vec<i32>> =
            joined.members.iter().take(100).map(|member| (&member.member_id, Vec::new())).collect();
        indexes.retain(|_, _| joined.leader == joined.member_id && !joined.skip_assignment);
        for partition in self.partitions.iter() {
            self.client
                .rng
                .choice(indexes.values_mut())
                .into_iter()
                .for_each(|indexes| indexes.push(partition.index));
        }
        // A slow member lets the next rebalance begin before its SyncGroup arrives.
        if self.client.misbehaves(6) {
            self.client.pause(500).await;
        }
        let from = Membership { generation: Some(joined.generation_id), ..self.own.clone() };
        self.own = Membership { assignment: self.sync(node, &from, &indexes).await?, ..from };
        self.probe(node).await;
        Ok(())
    }

    /// Asks for its assignment again, as after a lost response. A new coordinator has it only from its log.
    async fn resync(&mut self, node: Node) -> Result<(), Failure> {
        self.sync(node, &self.own.clone(), &BTreeMap::new()).await.map(drop)
    }

    /// Returns the member's assignment. Only the leader gives `indexes`, the partitions of each member.
    async fn sync(
        &mut self,
        node: Node,
        from: &Membership,
        indexes: &BTreeMap<&Str, Vec<i32>>,
    ) -> Result<Vec<String>, Failure> {
        let topic = &self.partitions[0].name;
        let encoded = |(id, indexes): (&&Str, &Vec<i32>)| SyncGroupRequestAssignment {
            member_id: (*id).clone(),
            assignment: consumer_protocol(&[topic], Some(indexes)),
        };
        let named = |(id, indexes): (&&Str, &Vec<i32>)| {
            (id.to_string(), indexes.iter().map(|index| format!("{topic}-{index}")).collect())
        };
        let request = SyncGroupRequest {
            group_id: from.group.as_str().into(),
            generation_id: from.generation.unwrap_or(-1),
            member_id: from.member.as_str().into(),
            group_instance_id: from.instance.as_deref().map(Str::from),
            protocol_type: Some(PROTOCOL_TYPE),
            protocol_name: Some(ASSIGNOR),
            assignments: indexes.iter().map(encoded).collect(),
        };
        let op = Membership {
            assignments: indexes.iter().map(named).collect(),
            assignment: Vec::new(),
            ..from.clone()
        };

        let pending = self.client.begin(node, Op::SyncGroup(op.clone()));
        let result =
            self.client.ask(node, request, i16::MAX, self.rebalance_timeout()).await.and_then(|response| {
                check(response.error_code)?;
                joins::check_sync(&response).map_err(|why| self.reject(node, "SyncGroup", &why))?;
                Ok(assigned(response.assignment)
                    .unwrap_or_else(|| vec!["bytes that cannot be decoded".to_owned()]))
            });
        record(pending, &result, |recorded, assignment| {
            *recorded = Op::SyncGroup(Membership { assignment: assignment.clone(), ..op })
        });
        result
    }

    async fn heartbeat(&mut self, node: Node, from: &Membership) -> Result<(), Failure> {
        let request = HeartbeatRequest {
            group_id: from.group.as_str().into(),
            generation_id: from.generation.unwrap_or(-1),
            member_id: from.member.as_str().into(),
            group_instance_id: from.instance.as_deref().map(Str::from),
        };
        let pending = self.client.begin(
            node,
            Op::Heartbeat(Membership { assignment: Vec::new(), subscription: Vec::new(), ..from.clone() }),
        );
        let result = self
            .client
            .ask(node, request, i16::MAX, TIMEOUT)
            .await
            .and_then(|response| check(response.error_code));
        record(pending, &result, |_, ()| {});
        result
    }

    /// Sends a request that the coordinator must refuse. The history has the outcome.
    async fn probe(&mut self, node: Node) {
        let outsider = Membership { group: self.own.group.clone(), ..Membership::default() };
        let from = match (self.client.rng.u8(..10), self.former.clone()) {
            // Only its member id tells a static member from the process that it has replaced.
            (3.., Some(former))
                if self.is_static
                    && former.generation == self.own.generation
                    && former.member != self.own.member =>
            {
                former
            }
            (0, _) => outsider,
            (1, _) => {
                Membership { member: "stranger".to_owned(), generation: self.own.generation, ..outsider }
            }
            (2, Some(former)) => {
                // The commits show that the coordinator was not loading in between.
                let own = self.own.clone();
                drop(commit(&mut self.client, node, &own, &self.probed).await);
                drop(self.heartbeat(node, &former).await);
                own
            }
            (3, Some(former)) => Membership { generation: former.generation, ..self.own.clone() },
            (4, Some(former)) => Membership { generation: self.own.generation, ..former },
            (5, Some(former)) => return drop(self.sync(node, &former, &BTreeMap::new()).await),
            (6, _) => Membership { generation: Some(i32::MAX), ..self.own.clone() },
            (_, Some(former)) => former,
            (_, None) => return,
        };
        drop(commit(&mut self.client, node, &from, &self.probed).await);
    }

    async fn keep_alive(&mut self, node: Node) -> Result<(), Failure> {
        let own = self.own.clone();
        fetch_offsets(&mut self.client, node, &own.group, &self.partitions).await?;
        commit(&mut self.client, node, &own, &self.probed).await?;
        let end = Instant::now() + self.session_timeout() * 3 / 2;
        while Instant::now() < end {
            self.heartbeat(node, &own).await?;
            self.client.report(node, "Heartbeat", &Ok(()));
            self.client.pause(200).await;
        }
        Ok(())
    }

    async fn work(&mut self, node: Node) -> Result<(), Failure> {
        let own = self.own.clone();
        let mut heartbeat = self.heartbeat(node, &own).await;
        // Its application hangs while its heartbeats go on, so only the rebalance timeout removes it.
        if self.client.misbehaves(16) {
            while heartbeat == Err(Failure::Code(ErrorCode::REBALANCE_IN_PROGRESS)) {
                self.client.report(node, "Heartbeat, without rejoining,", &heartbeat);
                self.client.pause(200).await;
                heartbeat = self.heartbeat(node, &own).await;
            }
        }
        // Kafka's consumer commits before it rejoins.
        if heartbeat.as_ref().is_err_and(|failure| !failure.is(ErrorCode::REBALANCE_IN_PROGRESS)) {
            return heartbeat;
        }
        let mut owned: Vec<Partition> =
            self.partitions.iter().filter(|one| own.assignment.contains(&one.to_string())).cloned().collect();
        // One partition keeps its offset across rebalances and failovers.
        owned.retain(|partition| self.client.rng.u8(..if partition.index == 1 { 40 } else { 2 }) == 0);
        let session = self.session_timeout();
        if let Some(transform) = &mut self.transform {
            transform.step(&mut self.client, node, &own, &self.partitions, session).await;
        } else if !owned.is_empty() {
            fetch_offsets(&mut self.client, node, &own.group, &self.partitions).await?;
            commit(&mut self.client, node, &own, &owned).await?;
        }
        heartbeat?;
        if self.transform.is_none() {
            self.client.report(node, "Heartbeat", &Ok(()));
        }
        lock(&self.client.shared.assignments)
            .insert(self.client.name.clone(), (own.generation.unwrap_or(-1), own.assignment.clone()));
        if lock(&self.client.shared.leaving).contains(&self.client.name) {
            self.leave(node).await;
            return std::future::pending().await;
        }
        match self.client.rng.u8(..120) {
            _ if self.client.shared.is_ending() => {}
            0 => self.leave(node).await,
            1 if !self.is_static => self.change_subscription(),
            // It restarts, or asks for a rebalance.
            1 | 2 => self.revoke(self.is_static),
            // It stalls beyond its session, and then goes on as if nothing had happened.
            3 => {
                self.client.stall(self.session_timeout() + Duration::from_secs(1)).await;
                commit(&mut self.client, node, &own, &self.probed).await?;
            }
            4..=12 => self.probe(node).await,
            13..=16 if self.is_static => self.revoke(true),
            _ => {}
        }
        Ok(())
    }

    /// Adds or drops a topic that does not exist, and so has nothing to assign.
    fn change_subscription(&mut self) {
        self.revoke(false);
        if self.own.subscription.split_off(1).is_empty() {
            self.own.subscription.push(format!("{}absent", self.client.shared.context.prefix));
        }
    }

    async fn leave(&mut self, node: Node) {
        let member_id = Str::from(self.own.member.as_str());
        let identity = MemberIdentity {
            member_id: member_id.clone(),
            group_instance_id: self.own.instance.as_deref().map(Str::from),
            reason: None,
        };
        let request = LeaveGroupRequest {
            group_id: self.own.group.as_str().into(),
            member_id,
            members: vec![identity],
        };
        let pending = self.client.begin(node, Op::LeaveGroup(self.own.clone()));
        let result = self.client.ask(node, request, i16::MAX, TIMEOUT).await.and_then(|response| {
            check(response.error_code)
                .and_then(|()| response.members.iter().try_for_each(|member| check(member.error_code)))
        });
        record(pending, &result, |_, ()| {});
        if result.is_ok() {
            drop(commit(&mut self.client, node, &self.own, &self.probed).await);
        }
        self.revoke(true);
        self.client.pause(1000).await;
    }
}
