//! The controller core: brokers, topics, leaders and ISRs, event-sourced from the metadata log.
//!
//! Every controller holds the [`Image`] of all committed metadata. The one that leads the quorum is
//! **active**. It handles requests from brokers and clients, and writes its decisions to the log as records
//! in Kafka's own schemas ([`MetadataRecord`]). The others stand by with the same image, so a takeover costs
//! only a few records. Brokers apply the same records to their own images.
//!
//! An active controller applies its records when it decides, not when they are committed, so each decision
//! builds on the previous one. A response is held until everything that it depends on is committed. If the
//! controller loses leadership first, it rolls back its uncommitted decisions and fails the pending requests.
//!
//! # Roles
//! | role | on | becomes | and |
//! |---|---|---|---|
//! | standby | [`lead`](Controller::lead) | claiming, or active if everything before the epoch is applied | |
//! | standby, claiming | [`replay`](Controller::replay) | the same; claiming becomes active once everything before the epoch is applied | applies |
//! | standby, claiming | [`handle`](Controller::handle) | the same | responds NotController |
//! | active | [`handle`](Controller::handle), a timer | active | decides: appends, applies, responds later |
//! | active | [`committed`](Controller::committed) | active | responds |
//! | claiming, active | [`unlead`](Controller::unlead), [`append_refused`](Controller::append_refused) | standby | rolls back uncommitted decisions; responds NotController |
//!
//! # Sources
//! KIP-500 and KIP-631 (the quorum controller, brokers and their records), KIP-497 (AlterPartition), KIP-704
//! (recovery), KIP-841 (fenced brokers and the ISR), KIP-858 (directories), KIP-868 (transactions), KIP-903
//! (broker epochs in AlterPartition), KIP-966 (eligible leader replicas), KIP-339, 455, 460, 584, 730. Clauses
//! isr/isr/2 to 4, isr/elect, isr/elr and isr/broker of `specs/isr.md`.
//!
//! # Invariants
//! - Nothing is decided until everything below the epoch's start is applied (KAFKA-15345).
//! - The image reflects the committed records plus the uncommitted decisions. It equals a fresh image with
//!   all appended records applied.
//! - A decision is atomic: one batch, or a transaction of batches.
//! - No record names a leader that is fenced, in controlled shutdown, or outside the resulting ISR.
//! - Leader epochs and partition epochs never decrease. Every change bumps the partition epoch, and a leader
//!   change bumps both.
//! - Work is proportional to what changes. Losing a broker costs one pass over its own partitions.
//!
//! # Differences from Kafka 4.3
//! - A broker epoch is the offset of the registration record itself, not of the first record in its batch.
//! - A decision too large for one batch becomes a transaction, not several independent batches.
//! - A leaderless partition gets a leader, if possible, as soon as a controller takes over or unclean
//!   election is enabled, rather than on a timer.
//! - A broker that is cleared to stop loses its session, so its next process need not wait. After a takeover
//!   only unfenced brokers have sessions. A fenced broker is not fenced again when its session expires.
//! - For a broker on the previous quorum leader's node, the session counts from when that node was last heard
//!   from, not from the takeover. The broker that is most likely dead thus does not get another full session.
//! - A broker that has begun to shut down is not unfenced under the same registration.
//! - An unregistered broker gets BROKER_ID_NOT_REGISTERED, not a stale broker epoch error.
//! - A replica whose directory is gone gets another without AssignReplicasToDirs too: when it joins the ISR,
//!   or when its broker registers, if that stopped cleanly or there is no other replica.
//! - INELIGIBLE_REPLICA bumps the partition epoch, with an otherwise empty record that is committed before
//!   the response. A leader that gets this error falls back to the committed ISR. In Kafka a delayed copy of
//!   its request may still be granted, and the leader then commits without a member until it learns of that
//!   (isr/isr/7).
//! - Raising min.insync.replicas bumps the partition epochs in the same way (isr/elr/4).
//! - A reassignment keeps min.insync.replicas complete replicas (isr/reassign/4).
//!
//! # Not implemented
//! - Cordoned directories (KIP-1066).
//! - Checking feature levels against controller registrations (KIP-919).
//! - Delegation tokens and policies. ACLs, quotas and SCRAM credentials are [`KeptRecords`], which the driver appends.
//! - Per-broker configuration is stored but does not affect elections. Tiered storage has no configuration.
//! - As in Kafka, changing min.insync.replicas clears all eligible leader replicas, even for a partition with
//!   no other candidate.
//! - Below `metadata.version` level 13 there are no transactions. A decision too large for one batch becomes
//!   several, and possibly only a prefix of them is committed. Every such prefix is consistent, but a topic
//!   may end up with fewer partitions than requested.

mod active;
mod decide;
pub mod directory_id;
mod error;
mod features;
#[cfg(feature = "flaws")]
mod flaws;
mod image;
mod internal;
mod message;
mod record;
mod rules;
mod topic_config;

use alloc::collections::{BTreeMap, VecDeque};
use alloc::string::String;
use alloc::vec::Vec;
use core::time::Duration;

use active::{Active, Claim, Decided, DeferredResponse, Role, Session};
pub use decide::Reassignment;
use decide::{BrokerHeartbeatState, Decision};
pub use features::{GROUP_VERSION, TOLERATED_FEATURES, TRANSACTION_VERSION};
#[cfg(feature = "flaws")]
pub use flaws::FLAWS;
pub use image::{
    ApplyError, BrokerRegistration, Change, ConfigKey, ControllerRegistration, Image, PartitionRegistration,
    Topic,
};
pub use internal::{INTERNAL_TOPICS, METADATA_TOPIC, OFFSETS_TOPIC, TRANSACTION_STATE_TOPIC};
pub use message::*;
pub use record::*;
pub use rules::*;
pub use topic_config::{
    ConfigKind, ConfigSynonym, INTERNAL_SEGMENT_BYTES, MIN_ISR, TOPIC_CONFIG, TopicConfigKey,
    UNCLEAN_ELECTION, topic_config_key, topic_config_of_broker,
};

use crate::{Epoch, Extent, Instant, NodeId, Offset, Rng, Token, invariant};

/// Controller settings.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Config {
    /// The cluster id. Brokers from other clusters are rejected.
    pub cluster: String,
    /// How long after its last heartbeat a broker is fenced (`broker.session.timeout.ms`).
    pub session_timeout: Duration,
    /// How often leadership automatically moves back to preferred replicas
    /// (`leader.imbalance.check.interval.seconds`). `None` disables this.
    pub rebalance_interval: Option<Duration>,
    /// `num.partitions`.
    pub default_partitions: i32,
    /// `default.replication.factor`.
    pub default_replication_factor: i16,
    /// `min.insync.replicas` from this controller's own file.
    pub min_isr: usize,
    /// `unclean.leader.election.enable` from this controller's own file.
    pub unclean_election: bool,
    /// Whether to elect the last leader as soon as it is back if the ISR and ELR are both empty, even with
    /// unclean election off. Kafka does this (KIP-966, balanced recovery), although the replica may have lost
    /// committed records. If unset, such a partition waits until an unclean election is requested.
    pub last_known_leader: bool,
    /// The maximum number of records in one [`Effect::Append`], at least 2. Kafka uses 10,000.
    pub records_per_batch_max: usize,
    /// The features of a new cluster, including `metadata.version`.
    pub bootstrap_features: BTreeMap<String, i16>,
}

/// An action for the driver to perform, in order.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Effect {
    /// Append these records as one batch. The driver must then call [`Controller::appended`] or
    /// [`Controller::append_refused`] before anything else.
    Append {
        /// The epoch in which this controller leads the quorum. It must still be the current epoch.
        epoch: Epoch,
        /// The records, each to be encoded at the version given by [`MetadataVersion::of`].
        records: Vec<MetadataRecord>,
        /// The level of `metadata.version` to encode at.
        metadata_version: MetadataVersion,
    },
    /// Respond to a request.
    Reply {
        /// The request's token.
        token: Token,
        /// The response.
        response: ControllerResponse,
    },
}

/// A timer of the active controller.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Timer {
    /// A broker's session expires.
    Session(NodeId),
    /// Leadership moves back to preferred replicas.
    Rebalance,
}

/// One controller.
///
/// - `applied` is the end offset of the records in the image, including its own decisions.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Controller {
    config: Config,
    rules: Rules,
    image: Image,
    applied: Offset,
    high_watermark: Offset,
    rng: Rng,
    role: Role,
    /// The last quorum leader that this node followed, and when it was last heard from.
    former: Option<(NodeId, Instant)>,
    /// See [`Controller::reserve_bootstrap_records`].
    reserved: usize,
    effects: VecDeque<Effect>,
    completes_reassignments: bool,
}

impl Controller {
    /// Creates a standby controller from an image of the metadata below `applied`.
    pub fn open(
        config: Config,
        rules: Rules,
        image: Image,
        applied: Offset,
        rng: Rng,
        _now: Instant,
    ) -> Self {
        let (role, effects) = (Role::Standby, VecDeque::new());
        Self {
            config,
            rules,
            image,
            applied,
            high_watermark: applied,
            rng,
            role,
            former: None,
            reserved: 0,
            effects,
            completes_reassignments: true,
        }
    }

    /// Makes a new cluster's first decision end in `count` no-op records. The driver writes the [`KeptRecord`]s of
    /// `bootstrap.checkpoint` in their place, so that they are committed with the features or not at all.
    pub fn reserve_bootstrap_records(&mut self, count: usize) {
        self.reserved = count;
    }

    /// Replaces the applied state with a snapshot. An active controller ignores it.
    pub fn restore(&mut self, now: Instant, image: Image, applied: Offset) {
        if !self.is_active() && applied >= self.applied {
            self.image = image;
            self.applied = applied;
            self.claim(now);
        }
    }

    /// Applies a committed batch that ends at `end`. Batches arrive in order, and control batches arrive with
    /// no records. A batch below [`Controller::applied`] is skipped, so an active controller does not reapply
    /// its own decisions.
    ///
    /// An error means that the log was not written by a controller, and the node must stop.
    pub fn replay(
        &mut self,
        now: Instant,
        end: Offset,
        _epoch: Epoch,
        records: &[MetadataRecord],
    ) -> Result<(), ApplyError> {
        if !self.is_active() && end > self.applied {
            for record in records {
                self.image.apply(record)?;
            }
            self.applied = end;
            self.claim(now);
        }
        Ok(())
    }

    /// Records a response from the quorum leader that this node follows. If this controller takes over, the
    /// session of a broker on that node counts from this time, since a node that has gone silent as a leader
    /// has gone silent as a broker too.
    pub fn heard(&mut self, now: Instant, leader: NodeId) {
        self.former = Some((leader, now));
    }

    /// Called when the quorum elects this controller. It becomes active once everything below `start` is
    /// applied.
    pub fn lead(&mut self, now: Instant, epoch: Epoch, start: Offset) {
        self.unlead(now);
        self.role = Role::Claiming(Claim { epoch, start });
        self.claim(now);
    }

    /// Called when this controller loses leadership. Rolls back the decisions that are not known to be
    /// committed. The driver resumes replaying at [`Controller::applied`].
    pub fn unlead(&mut self, _now: Instant) {
        let Role::Active(active) = core::mem::replace(&mut self.role, Role::Standby) else { return };
        self.effects.retain(|effect| matches!(effect, Effect::Reply { .. }));
        for decided in active.decisions.into_iter().rev() {
            self.image.undo(decided.journal);
            self.applied = decided.start;
        }
        for answer in active.answers {
            let response = answer.response.refused(ControllerError::not_controller());
            self.effects.push_back(Effect::Reply { token: answer.token, response });
        }
    }

    /// Called when the quorum's high watermark advances. Releases the responses that were waiting for it.
    pub fn committed(&mut self, _now: Instant, high_watermark: Offset) {
        self.high_watermark = self.high_watermark.max(high_watermark);
        self.answer();
    }

    /// Handles a request. The response carries `token`, and may come much later.
    pub fn handle(&mut self, now: Instant, token: Token, request: ControllerRequest) {
        let response = match &self.role {
            Role::Active(_) => self.serve(now, &request),
            Role::Standby | Role::Claiming(_) => request.refused(ControllerError::not_controller()),
        };
        match &mut self.role {
            Role::Active(active) => {
                active.answers.push_back(DeferredResponse { after: active.next, token, response });
                self.answer();
            }
            Role::Standby | Role::Claiming(_) => self.effects.push_back(Effect::Reply { token, response }),
        }
    }

    /// Admits a broker that registered elsewhere and got its broker epoch there, as with ZooKeeper's
    /// ephemeral nodes. It is available immediately, and the process previously registered under its id is
    /// gone. Has no effect unless this controller is active.
    pub fn admit(&mut self, now: Instant, registration: RegisterBrokerRecord) {
        let (id, epoch) = (registration.broker, registration.broker_epoch);
        if self.decide(|decision| decision.admit(registration)).is_none() {
            return;
        }
        let session = self.session(now, epoch, 0);
        if let Role::Active(active) = &mut self.role {
            active.sessions.insert(id, session);
        }
    }

    /// Reports that the records of the [`Effect::Append`] just polled are at `extent`, directly after the
    /// previous ones.
    pub fn appended(&mut self, extent: Extent) {
        if let Role::Active(active) = &mut self.role {
            let expected = active.appended;
            invariant!(
                extent.base == expected,
                "controller/log/1",
                "a decision is at {extent:?}, not {expected}"
            );
            active.appended = extent.end;
        }
    }

    /// Reports that the quorum appended its own control records at `extent`, between two decisions.
    pub fn skip(&mut self, extent: Extent) {
        match &mut self.role {
            Role::Standby => {}
            Role::Claiming(claim) => claim.start = extent.end - 1,
            Role::Active(active) => {
                let next = active.next;
                invariant!(
                    extent.base == next,
                    "controller/log/1",
                    "{extent:?} splits decisions up to {next}"
                );
                active.decisions.push_back(Decided {
                    start: extent.base,
                    end: extent.end,
                    journal: Vec::new(),
                });
                (active.appended, active.next, self.applied) = (extent.end, extent.end, extent.end);
            }
        }
    }

    /// Records a controller's registration (KIP-919). Returns false, and does nothing, if this controller is
    /// not active.
    pub fn register_controller(&mut self, registration: RegisterControllerRecord) -> bool {
        self.decide(|decision| decision.record(registration)).is_some()
    }

    /// Reports that the quorum rejected the [`Effect::Append`] just polled, which means that this controller
    /// has lost leadership.
    pub fn append_refused(&mut self, now: Instant) {
        self.unlead(now);
    }

    /// Takes the oldest pending effect.
    pub fn poll(&mut self) -> Option<Effect> {
        self.effects.pop_front()
    }

    /// When [`Controller::elapse`] next has work to do, if ever.
    pub fn deadline(&self) -> Option<Instant> {
        let Role::Active(active) = &self.role else { return None };
        active.sessions.values().map(|session| session.ends).chain(active.rebalance_at).min()
    }

    /// Fires the timers that are due.
    pub fn elapse(&mut self, now: Instant) {
        let Role::Active(active) = &self.role else { return };
        let due = active.sessions.iter().filter(|(_, session)| session.ends <= now);
        let due: Vec<NodeId> = due.map(|(&broker, _)| broker).collect();
        let rebalances = active.rebalance_at.is_some_and(|at| at <= now);
        self.end_sessions(&due);
        if rebalances {
            self.expire(now, Timer::Rebalance);
        }
    }

    /// The running timers.
    pub fn timers(&self) -> impl Iterator<Item = Timer> + '_ {
        let active = match &self.role {
            Role::Active(active) => Some(active),
            Role::Standby | Role::Claiming(_) => None,
        };
        let sessions = active.into_iter().flat_map(|active| active.sessions.keys());
        let rebalance = active.and_then(|active| active.rebalance_at).map(|_| Timer::Rebalance);
        sessions.map(|&broker| Timer::Session(broker)).chain(rebalance)
    }

    /// Fires a running timer, regardless of the time.
    pub fn expire(&mut self, now: Instant, timer: Timer) {
        match timer {
            Timer::Session(broker) => self.end_sessions(&[broker]),
            Timer::Rebalance => {
                let Role::Active(active) = &mut self.role else { return };
                let Some(interval) = self.config.rebalance_interval else { return };
                active.rebalance_at = Some(now + interval);
                self.decide(|decision| decision.rebalance());
            }
        }
    }

    /// The applied image. On an active controller it includes its own decisions, committed or not.
    pub fn image(&self) -> &Image {
        &self.image
    }

    /// The end offset of the applied records, from which the driver replays.
    pub fn applied(&self) -> Offset {
        self.applied
    }

    /// Whether this is the active controller.
    pub fn is_active(&self) -> bool {
        matches!(self.role, Role::Active(_))
    }

    /// Becomes active, if allowed.
    fn claim(&mut self, now: Instant) {
        let Role::Claiming(claim) = self.role else { return };
        if self.applied < claim.start && self.rules.activation() == Activation::CaughtUp {
            return;
        }
        let mut active = Active::new(claim, self.config.rebalance_interval.map(|interval| now + interval));
        // Like a decision, the epoch's first record may be lost with the leadership.
        let start = self.applied.min(claim.start);
        active.decisions.push_back(Decided { start, end: active.next, journal: Vec::new() });
        self.applied = active.next;
        for (&id, broker) in self.image.brokers().iter().filter(|(_, broker)| !broker.fenced) {
            let mut session = self.session(now, broker.epoch, 0);
            if let Some((_, heard)) = self.former.filter(|(former, _)| *former == id) {
                // Give a live broker time to find the new controller.
                let soonest = now + self.config.session_timeout / 4;
                session.ends = session.ends.min(soonest.max(heard + self.config.session_timeout));
            }
            active.sessions.insert(id, session);
        }
        self.role = Role::Active(active);
        // The abort is a separate decision, because a large takeover is a transaction and transactions cannot
        // nest.
        self.decide(|decision| decision.abort_transaction());
        let reserved = if self.image.metadata_version().is_none() { self.reserved } else { 0 };
        self.decide(|decision| {
            decision.take_over();
            for _ in 0..reserved {
                decision.record(NoOpRecord {});
            }
        });
    }

    fn session(&self, now: Instant, broker_epoch: i64, applied: Offset) -> Session {
        // Any decision that a previous controller made about this broker is below `self.applied`.
        Session { broker_epoch, ends: now + self.config.session_timeout, applied, moved_by: self.applied }
    }

    /// Makes a decision, applies it and appends it. Returns `None` unless this controller is active.
    fn decide<T>(&mut self, decide: impl FnOnce(&mut Decision<'_>) -> T) -> Option<T> {
        let Role::Active(active) = &mut self.role else { return None };
        active.assert_applied(self.applied);
        let mut decision = Decision {
            config: &self.config,
            rules: self.rules,
            completes_reassignments: self.completes_reassignments,
            image: &mut self.image,
            rng: &mut self.rng,
            next: active.next,
            records: Vec::new(),
            journal: Vec::new(),
        };
        let answer = decide(&mut decision);
        let Decision { records, journal, .. } = decision;
        if !records.is_empty() {
            let start = active.next;
            let metadata_version = self.image.metadata_version().unwrap_or(MetadataVersion::DEFAULT);
            for records in batches(records, self.config.records_per_batch_max, metadata_version) {
                active.next += records.len() as Offset;
                self.effects.push_back(Effect::Append { epoch: active.epoch, records, metadata_version });
            }
            active.decisions.push_back(Decided { start, end: active.next, journal });
            self.applied = active.next;
        }
        Some(answer)
    }

    /// Like [`Controller::decide`], but rolls the decision back if only the result is wanted.
    fn decide_unless<T>(
        &mut self,
        only_asks: bool,
        decide: impl FnOnce(&mut Decision<'_>) -> T,
    ) -> Option<T> {
        self.decide(|decision| {
            let answer = decide(decision);
            if only_asks {
                decision.take_back();
            }
            answer
        })
    }

    fn serve(&mut self, now: Instant, request: &ControllerRequest) -> ControllerResponse {
        let response = match request {
            ControllerRequest::RegisterBroker(request) => {
                self.register(now, request).map(ControllerResponse::RegisterBroker)
            }
            ControllerRequest::Heartbeat(request) => {
                self.heartbeat(now, *request).map(ControllerResponse::Heartbeat)
            }
            ControllerRequest::UnregisterBroker(broker) => {
                let result = self.decide(|decision| decision.unregister(*broker));
                self.forget_session(*broker, result.as_ref().is_some_and(Result::is_ok));
                result.map(ControllerResponse::UnregisterBroker)
            }
            ControllerRequest::AlterPartitions(requests) => self
                .decide(|decision| decision.alter_partitions(requests))
                .map(|results| ControllerResponse::AlterPartitions(Ok(results))),
            ControllerRequest::CreateTopics { topics, validate_only } => self
                .decide_unless(*validate_only, |decision| decision.create_topics(topics))
                .map(ControllerResponse::CreateTopics),
            ControllerRequest::DeleteTopics(topics) => self
                .decide(|decision| decision.delete_topics(topics))
                .map(|results| ControllerResponse::DeleteTopics(Ok(results))),
            ControllerRequest::CreatePartitions { topics, validate_only } => self
                .decide_unless(*validate_only, |decision| decision.create_partitions(topics))
                .map(|results| ControllerResponse::CreatePartitions(Ok(results))),
            ControllerRequest::ElectLeaders { kind, partitions } => self
                .decide(|decision| decision.elect_leaders(*kind, partitions.as_deref()))
                .map(|results| ControllerResponse::ElectLeaders(Ok(results))),
            ControllerRequest::AlterConfigs { changes, validate_only } => self
                .decide_unless(*validate_only, |decision| decision.alter_configs(changes))
                .map(|results| ControllerResponse::AlterConfigs(Ok(results))),
            ControllerRequest::AllocateProducerIds { broker, broker_epoch } => self
                .decide(|decision| decision.allocate_producer_ids(*broker, *broker_epoch))
                .map(ControllerResponse::AllocateProducerIds),
            ControllerRequest::UpdateFeatures { updates, validate_only } => self
                .decide_unless(*validate_only, |decision| decision.update_features(updates))
                .map(ControllerResponse::UpdateFeatures),
        };
        response.unwrap_or_else(|| request.refused(ControllerError::not_controller()))
    }

    fn register(&mut self, now: Instant, request: &RegisterBroker) -> Option<Result<i64, ControllerError>> {
        let Role::Active(active) = &self.role else { return None };
        let is_alive = active.sessions.get(&request.id).is_some_and(|session| session.ends > now);
        let result = self.decide(|decision| decision.register(request, is_alive))?;
        if let Ok(epoch) = result {
            let session = self.session(now, epoch, 0);
            let Role::Active(active) = &mut self.role else { return None };
            active.sessions.insert(request.id, session);
        }
        Some(result)
    }

    fn heartbeat(
        &mut self,
        now: Instant,
        request: Heartbeat,
    ) -> Option<Result<BrokerStatus, ControllerError>> {
        let Role::Active(active) = &self.role else { return None };
        let is_active = |id: &NodeId| self.image.broker(*id).is_some_and(|broker| broker.is_active());
        let others = active.sessions.iter().filter(|(id, _)| is_active(id));
        let lowest_applied = others.map(|(_, session)| session.applied).min().unwrap_or(Offset::MAX);
        let moved_by = active.sessions.get(&request.id).map_or(self.applied, |session| session.moved_by);
        let was_shutting_down = self.is_shutting_down(request.id);
        let status = BrokerHeartbeatState { lowest_applied, moved_by };
        let result = self.decide(|decision| decision.heartbeat(request, status))?;
        if let Ok(stands) = result {
            let mut session = self.session(now, request.broker_epoch, request.metadata_offset);
            if was_shutting_down {
                session.moved_by = moved_by;
            }
            let Role::Active(active) = &mut self.role else { return None };
            if stands.should_shut_down {
                active.sessions.remove(&request.id);
            } else {
                active.sessions.insert(request.id, session);
            }
        }
        Some(result)
    }

    fn is_shutting_down(&self, broker: NodeId) -> bool {
        self.image.broker(broker).is_some_and(|broker| broker.in_controlled_shutdown)
    }

    fn forget_session(&mut self, broker: NodeId, is_gone: bool) {
        if let (Role::Active(active), true) = (&mut self.role, is_gone) {
            active.sessions.remove(&broker);
        }
    }

    /// Fences the brokers whose sessions expired one at a time, each based on the state that the previous one
    /// left (KAFKA-13173).
    fn end_sessions(&mut self, brokers: &[NodeId]) {
        let Role::Active(active) = &mut self.role else { return };
        let ended = brokers.iter().filter_map(|id| active.sessions.remove(id).map(|session| (*id, session)));
        let ended: Vec<(NodeId, Session)> = ended.collect();
        let is_due = |(id, session): &(NodeId, Session)| {
            self.image
                .broker(*id)
                .is_some_and(|broker| broker.epoch == session.broker_epoch && !broker.fenced)
        };
        let due: Vec<NodeId> = ended.into_iter().filter(is_due).map(|(id, _)| id).collect();
        match self.rules.expirations() {
            Expirations::InSequence => due.into_iter().for_each(|id| {
                self.decide(|decision| decision.fence(id));
            }),
            Expirations::FromOneBase => {
                self.decide(|decision| decision.fence_from_one_base(&due));
            }
        }
    }

    fn answer(&mut self) {
        let Role::Active(active) = &mut self.role else { return };
        active.commit(self.high_watermark);
        while let Some(DeferredResponse { token, response, .. }) = active.ready(self.high_watermark) {
            self.effects.push_back(Effect::Reply { token, response });
        }
        active.assert_applied(self.applied);
        active.assert_uncommitted(self.high_watermark);
    }
}

/// Splits a decision into batches: one, or several in a transaction (KIP-868).
fn batches(records: Vec<MetadataRecord>, max: usize, version: MetadataVersion) -> Vec<Vec<MetadataRecord>> {
    let max = max.max(2);
    let mut all = records;
    if all.len() > max && version.has_transactions() {
        all.insert(0, BeginTransactionRecord { name: None }.into());
        all.push(EndTransactionRecord {}.into());
    }
    let mut batches = Vec::with_capacity(all.len() / max + 1);
    while all.len() > max {
        let rest = all.split_off(max);
        batches.push(core::mem::replace(&mut all, rest));
    }
    batches.push(all);
    batches
}
