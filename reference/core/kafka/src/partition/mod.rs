//! The partition core: one replica of one partition, as leader or follower.
//!
//! A partition has a leader, which accepts records from producers, and followers, which **fetch** them. A
//! fetch states where the follower's log ends and so acknowledges everything below. A record is committed
//! once it has reached all in-sync replicas (**ISR**), and the **high watermark** marks how far records are
//! committed. The controller picks the leader from the ISR, and the leader asks the controller to change the
//! ISR (AlterPartition). All replicas learn these decisions from metadata.
//!
//! # A replica's roles
//! | role | on | becomes |
//! |---|---|---|
//! | unassigned | metadata: it is a replica | leader, follower or leaderless |
//! | leaderless | metadata: there is a leader | leader or follower |
//! | follower | metadata: it is the leader | leader: its epoch starts at its log's end, and followers' progress is unknown |
//! | follower | metadata: a newer leader epoch, under any leader | follower: logs are compared again |
//! | follower | records, in a response that matches its epoch and position | follower: appends; high watermark = the minimum of the leader's and its own log end |
//! | follower | response: its log diverges | follower: truncates and fetches again |
//! | follower | response: its offset is out of range | follower: restarts at the leader's log start, or truncates to the leader's log end |
//! | leader | fetch in its epoch, from a position in its log | leader: records the follower's progress; may propose adding it to the ISR; may commit |
//! | leader | fetch that diverges, or is from another epoch or an older incarnation | leader: responds accordingly and records no progress |
//! | leader | an ISR member lags for too long | leader: proposes an ISR without it |
//! | leader | metadata: a newer partition epoch in its leader epoch | leader: replaces the committed ISR and closes the proposal |
//! | leader | metadata: it leads in a newer leader epoch | leader: followers' progress is reset; pending produce requests keep waiting |
//! | leader | metadata: another leader, or none | follower or leaderless: pending requests fail |
//! | any | metadata: it is no longer a replica | unassigned |
//!
//! # The outcome of a proposal
//! | AlterPartition response | the proposal |
//! |---|---|
//! | the partition's current state | is closed, and that state is the committed one |
//! | `IneligibleReplica` | is closed. The ISR is unchanged, and no duplicate of the proposal can be accepted (isr/isr/7). The next fetch may trigger a new one |
//! | `InvalidUpdateVersion`, `FencedLeaderEpoch`, `NewLeaderElected`, `InvalidRequest`, `UnknownTopicOrPartition`, `UnknownTopicId` | stays open until newer metadata arrives, since it may have been accepted. It is not retried |
//! | anything else, or no response | stays open, and is retried unchanged after a delay |
//!
//! While a proposal may have been accepted, the high watermark waits for the members of both ISRs, called the
//! *maximal* ISR. Only one proposal is open at a time.
//!
//! # Invariants
//! - `log start <= high watermark <= log end`. A leader's high watermark never decreases.
//! - A leader never truncates its log. A follower truncates only as directed by its leader in the current
//!   leader epoch.
//! - Every record a leader commits is on all members of the ISR, both as the controller has it now and as it
//!   may soon have it (isr/safety/1).
//! - A record acknowledged to a producer as committed was below the high watermark of a leader whose ISR had
//!   `min.insync.replicas` members.
//! - A follower's high watermark covers only records that it shares with its leader (isr/read/2).
//! - A pending request is answered no later than the end of the role, and a produce request no later than its
//!   timeout.
//!
//! Acknowledged records are in the logs of the ISR, but not necessarily on disk. See `specs/isr.md`.
//!
//! # Time
//! There are three timers, and safety depends on none of them. They drop a lagging member ([`Timer::Lag`]),
//! time out a produce request ([`Timer::Produce`]), and retry a proposal whose outcome is unknown
//! ([`Timer::AlterPartition`]). [`Partition::expire`] fires any of them regardless of the time, and the
//! timestamps kept for the first are excluded from equality. A checker can therefore keep the time at 0.
//!
//! # Sources
//! The `isr/...` clauses of `specs/isr.md`. KIP-101, 279, 320, 595 (leader epochs, divergence, fencing), 392
//! (reads from followers), 497 (AlterPartition), 704 (recovery), 841 and 903 (ISR eligibility), 966 (the high
//! watermark below `min.insync.replicas`). Kafka's `Partition` and `Replica` as published during the
//! development of 4.0. As in Kafka, that high watermark gate is always on. It is all that eligible leader
//! replicas require of a leader, and the controller does the rest.
//!
//! # Where it differs from Kafka
//! - A re-elected leader forgets its followers' progress (isr/commit/3). Kafka keeps it unless it saw another
//!   leader in between.
//! - Metadata for a partition epoch already known from an AlterPartition response is ignored. Kafka applies
//!   it, which drops any proposal made since.
//! - A follower that fetches past the leader's end gets that end along with `OffsetOutOfRange`. Kafka's
//!   follower has to request it (ListOffsets).
//! - An uncleanly elected leader reports immediately that it has recovered, and adds no replica to the ISR
//!   until that is committed. Kafka considers itself recovered and reports it with the next change.
//! - A follower's fetch without a leader epoch is served but not counted (isr/fetch/1). Kafka counts it, to
//!   support followers that predate KIP-320.
//! - An older incarnation of a broker is detected from fetches as well as from metadata (isr/fetch/3).
//!
//! # What is not implemented
//! - OffsetsForLeaderEpoch as a core request. Followers get all they need from fetches (KIP-595), and the
//!   request is answered from the log's view.
//! - The low watermark of DeleteRecords (the driver tracks followers' log start offsets), tiered storage
//!   (KIP-405), and moves between directories (KIP-113, 858).
//! - Quotas and share groups. Idempotent producers, transactions and the last stable offset are handled by
//!   [`producer`](crate::producer).
//! - A fetch's minimum bytes. A waiting fetch is woken by the first record and may then wait again from
//!   there.

#[cfg(feature = "flaws")]
mod flaws;
mod follower;
mod invariants;
mod lag;
mod leader;
mod message;
mod produces;
mod proposal;
mod replica;
mod rules;

use alloc::collections::VecDeque;
use alloc::vec::Vec;
use core::time::Duration;

#[cfg(feature = "flaws")]
pub use flaws::FLAWS;
pub use message::*;
pub use rules::*;

use crate::{Epoch, Extent, Instant, InvalidMessage, LastInvalid, LogView, NodeId, Offset, Token};

use follower::Follower;
use lag::FollowerLag;
use leader::Leader;
use produces::{Produces, WaitingProduce};
use replica::{Broker, Replica, WaitingFetch};

/// A replica's configuration.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Config {
    /// This broker.
    pub me: NodeId,
    /// The broker epoch of its registration.
    pub broker_epoch: i64,
    /// `min.insync.replicas` of the topic.
    pub min_isr: usize,
    /// `replica.lag.time.max.ms`.
    pub replica_lag_max: Duration,
    /// The delay before retrying an AlterPartition whose outcome is unknown.
    pub alter_retry: Duration,
    /// Whether the high watermark also waits for a follower that is about to join the ISR, meaning one that
    /// is eligible and was caught up within the last `replica_lag_max`. Kafka does this. Without it, a
    /// follower would rarely reach the high watermark of a busy leader that is alone in the ISR. It depends
    /// on time and is not part of the abstract protocol, so it is off under the checker.
    pub wait_for_joining: bool,
}

/// One replica of one partition.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Partition {
    replica: Replica,
    role: Current,
}

/// The current role and its role-specific state.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
enum Current {
    Unassigned,
    Leaderless,
    Follower(Follower),
    Leader(Leader),
}

/// A replica's role according to its metadata.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Role {
    /// Not a replica, or no metadata yet.
    Unassigned,
    /// A replica of a partition with no leader.
    Leaderless,
    /// A follower.
    Follower {
        /// The leader it follows.
        leader: NodeId,
    },
    /// The leader.
    Leader,
}

/// A timer that can fire.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Timer {
    /// A produce request times out.
    Produce(Token),
    /// A member of the ISR has been behind for too long.
    Lag(NodeId),
    /// An AlterPartition whose outcome is unknown is retried.
    AlterPartition,
}

impl Partition {
    /// Opens a replica over a recovered log. `high_watermark` is the checkpointed value, which may be stale
    /// or missing (0).
    pub fn open(config: Config, rules: Rules, log: LogView, high_watermark: Offset, _now: Instant) -> Self {
        let high_watermark = high_watermark.clamp(log.start(), log.end());
        let state = PartitionState {
            replicas: Vec::new(),
            isr: Vec::new(),
            elr: Vec::new(),
            last_known_elr: Vec::new(),
            leader: None,
            leader_epoch: crate::NO_EPOCH,
            partition_epoch: -1,
            recovery: LeaderRecovery::Recovered,
        };
        let replica = Replica {
            config,
            rules,
            log,
            high_watermark,
            state,
            brokers: Vec::new(),
            waiting: Vec::new(),
            former: Vec::new(),
            effects: VecDeque::new(),
            invalid: LastInvalid::default(),
        };
        Self { replica, role: Current::Unassigned }
    }

    /// Applies metadata. Ignores it unless its partition epoch is newer and its leader epoch is not older.
    ///
    /// A starting broker must not be given metadata from before its registration. It would resume a leader
    /// epoch that it led before it stopped, but with a different log (isr/broker/1).
    pub fn assign(&mut self, now: Instant, state: &PartitionState) {
        let known = &self.replica.state;
        if state.partition_epoch <= known.partition_epoch {
            return;
        }
        if state.leader_epoch < known.leader_epoch {
            let (was, is) = (known.leader_epoch, state.leader_epoch);
            let reason = format_args!("newer metadata that takes the leader epoch back from {was} to {is}");
            return self.replica.invalid.set("isr/elect/1", reason);
        }
        self.step(|core| core.adopt(now, state.clone()));
    }

    /// Adopts the controller's current state of the partition.
    fn adopt(&mut self, now: Instant, state: PartitionState) {
        let before = core::mem::replace(&mut self.replica.state, state);
        let me = self.replica.config.me;
        let state = &self.replica.state;
        let same_epoch = state.leader_epoch == before.leader_epoch;
        let assigned = state.replicas.contains(&me);
        let leader = state.leader;
        let role = core::mem::replace(&mut self.role, Current::Unassigned);
        self.role = match (role, leader) {
            (role, _) if !assigned => {
                self.leave(role);
                Current::Unassigned
            }
            (Current::Leader(mut leadership), Some(leader)) if leader == me => {
                if same_epoch {
                    leadership.adopt(&mut self.replica, now);
                    Current::Leader(leadership)
                } else {
                    let produces = core::mem::take(&mut leadership.produces);
                    self.leave(Current::Leader(leadership));
                    Current::Leader(Leader::new(&mut self.replica, now, produces))
                }
            }
            (Current::Follower(follower), Some(leader)) if same_epoch && follower.leader == leader => {
                Current::Follower(follower)
            }
            (role, Some(leader)) => {
                self.leave(role);
                if leader == me {
                    Current::Leader(Leader::new(&mut self.replica, now, Produces::default()))
                } else {
                    Current::Follower(Follower::new(&mut self.replica, leader, before.leader))
                }
            }
            (Current::Leaderless, None) => Current::Leaderless,
            (role, None) => {
                self.leave(role);
                Current::Leaderless
            }
        };
    }

    /// Drops the partition because its topic was deleted or this broker is stopping. Pending requests fail.
    pub fn unassign(&mut self) {
        let role = core::mem::replace(&mut self.role, Current::Unassigned);
        self.leave(role);
    }

    /// Ends a role and wakes its waiting requests.
    fn leave(&mut self, role: Current) {
        if let Current::Leader(leader) = role {
            leader.resign(&mut self.replica);
        }
        self.replica.wake(|_| true);
    }

    /// Replaces the broker metadata. Each entry has an id, a broker epoch, and whether the broker may join an
    /// ISR (registered, and neither fenced nor shutting down). Only this partition's replicas matter. Within
    /// one batch of metadata, call this before [`Partition::assign`].
    pub fn set_brokers(&mut self, brokers: &[(NodeId, i64, bool)]) {
        let known = &mut self.replica.brokers;
        known.clear();
        known.extend(brokers.iter().map(|&(id, epoch, may_join)| Broker { id, epoch, may_join }));
        known.sort_unstable_by_key(|broker| broker.id);
    }

    /// Sets the broker epoch after this same process registers again.
    pub fn set_broker_epoch(&mut self, broker_epoch: i64) {
        self.replica.config.broker_epoch = broker_epoch;
    }

    /// Sets `min.insync.replicas`.
    pub fn set_min_isr(&mut self, now: Instant, min_isr: usize) {
        self.replica.config.min_isr = min_isr;
        self.step_as_leader(|leader, replica| leader.advance_high_watermark(replica, now));
    }

    /// Appends `count` records from a producer. The driver writes them at the returned extent, then polls for
    /// effects.
    ///
    /// # Errors
    /// `NotLeaderOrFollower`, `NotEnoughReplicas` for [`Acks::All`] if the ISR is too small, or
    /// `InvalidRequest` if there are no records. Nothing is appended on an error.
    pub fn produce(
        &mut self,
        now: Instant,
        token: Token,
        acks: Acks,
        count: u32,
        deadline: Instant,
    ) -> Result<Extent, PartitionError> {
        self.step_as_leader(|leader, replica| leader.produce(replica, now, token, acks, count, deadline))
            .unwrap_or(Err(PartitionError::NotLeaderOrFollower))
    }

    /// Checks whether a produce with these acks is allowed now. Returns the same error as
    /// [`Partition::produce`] would.
    pub fn admit(&self, acks: Acks) -> Result<(), PartitionError> {
        match &self.role {
            Current::Leader(_) => Leader::admit(&self.replica, acks),
            _ => Err(PartitionError::NotLeaderOrFollower),
        }
    }

    /// Answers a produce request whose records are already in the log, from `base` to `end` (exclusive),
    /// without appending. As with [`Partition::produce`], the response comes immediately or once the records
    /// are committed.
    ///
    /// # Errors
    /// As for [`Partition::admit`].
    pub fn repeat(
        &mut self,
        token: Token,
        acks: Acks,
        (base, end): (Offset, Offset),
        deadline: Instant,
    ) -> Result<(), PartitionError> {
        self.admit(acks)?;
        let waiting = WaitingProduce { token, base, end, deadline };
        self.step_as_leader(|leader, replica| leader.repeat(replica, acks, waiting));
        Ok(())
    }

    /// Answers a fetch with the records available now.
    pub fn fetch(&mut self, now: Instant, reader: Reader, fetch: &PartitionFetch) -> PartitionFetched {
        self.step(|core| core.answer_fetch(now, reader, fetch))
    }

    fn answer_fetch(&mut self, now: Instant, reader: Reader, fetch: &PartitionFetch) -> PartitionFetched {
        let replica = &mut self.replica;
        match (&mut self.role, reader) {
            (Current::Leader(leader), Reader::Replica { id, broker_epoch }) => {
                leader.fetch(replica, now, id, broker_epoch, fetch)
            }
            (Current::Leader(leader), Reader::Consumer) => leader.read(replica, fetch),
            (Current::Leader(_) | Current::Follower(_) | Current::Leaderless, Reader::Debug) => {
                replica.serve(fetch, replica.log.end())
            }
            (Current::Follower(_) | Current::Leaderless, Reader::Consumer) => {
                replica.serve(fetch, replica.high_watermark)
            }
            (Current::Unassigned, _) => replica.answer(Some(PartitionError::UnknownTopicOrPartition)),
            (Current::Follower(_) | Current::Leaderless, Reader::Replica { .. }) => {
                let error = replica.check_epoch(fetch.leader_epoch);
                replica.answer(error.or(Some(PartitionError::NotLeaderOrFollower)))
            }
        }
    }

    /// Records that a follower that was caught up at its last fetch stayed caught up until `at`, because it
    /// kept fetching without restating its position (KIP-227). The log must not have changed between that
    /// fetch and `at`. Call this before checking for due timers.
    pub fn followed_until(&mut self, id: NodeId, at: Instant) {
        if let Current::Leader(leader) = &mut self.role {
            leader.followed_until(id, at);
        }
    }

    /// Parks a fetch for which [`Partition::fetch`] had nothing to return. Once it does, the core emits
    /// [`Effect::Wake`] and drops the fetch.
    pub fn wait(&mut self, token: Token, reader: Reader, fetch: &PartitionFetch) {
        let leads = matches!(self.role, Current::Leader(_));
        self.replica.wait(WaitingFetch { token, reader, fetch: *fetch }, leads);
    }

    /// Cancels a waiting fetch.
    pub fn forget(&mut self, token: Token) {
        self.replica.waiting.retain(|waiting| waiting.token != token);
    }

    /// A follower's next fetch and the leader to send it to.
    pub fn position(&self) -> Option<(NodeId, PartitionFetch)> {
        match &self.role {
            Current::Follower(follower) => Some((follower.leader, follower.position(&self.replica))),
            _ => None,
        }
    }

    /// Handles a fetch response. Ignores it unless the request matches the current position.
    pub fn fetched(
        &mut self,
        _now: Instant,
        leader: NodeId,
        request: &PartitionFetch,
        answer: &PartitionFetched,
    ) {
        self.step(|core| match &core.role {
            Current::Follower(follower) => follower.fetched(&mut core.replica, leader, request, answer),
            _ => core.replica.take_late(request, answer),
        });
    }

    /// Handles the outcome of an AlterPartition, or `None` if it is unknown. The driver must eventually call
    /// this for every request, even if no response arrives, because nothing else is proposed until then.
    pub fn altered(&mut self, now: Instant, request: &AlterPartition, result: Option<AlterPartitionResult>) {
        let state = self.step_as_leader(|leader, replica| leader.altered(replica, now, request, result));
        if let Some(state) = state.flatten() {
            self.step(|core| core.adopt(now, state));
        }
    }

    /// Reports that the log is flushed below `through`.
    pub fn flushed(&mut self, through: Offset) {
        self.replica.log.flush_to(through);
    }

    /// Deletes records before `start` for retention, but only those below the high watermark.
    pub fn forget_before(&mut self, start: Offset) {
        self.step(|core| core.replica.forget_before(start));
    }

    /// Returns the next effect.
    pub fn poll(&mut self) -> Option<Effect> {
        self.replica.effects.pop_front()
    }

    /// Takes the latest response or metadata that was refused as invalid. Call it after each input, to log and
    /// count them.
    pub fn take_invalid_message(&mut self) -> Option<InvalidMessage> {
        self.replica.invalid.take()
    }

    /// When [`Partition::elapse`] next has something to do.
    pub fn deadline(&self) -> Option<Instant> {
        match &self.role {
            Current::Leader(leader) => leader.deadline(&self.replica),
            _ => None,
        }
    }

    /// Handles the timers that are due.
    pub fn elapse(&mut self, now: Instant) {
        self.step_as_leader(|leader, replica| leader.elapse(replica, now));
    }

    /// The timers that could fire, regardless of the time.
    pub fn timers(&self) -> impl Iterator<Item = Timer> {
        let timers = match &self.role {
            Current::Leader(leader) => leader.timers(&self.replica),
            _ => Vec::new(),
        };
        timers.into_iter()
    }

    /// Fires a timer, regardless of the time.
    pub fn expire(&mut self, _now: Instant, timer: Timer) {
        self.step_as_leader(|leader, replica| leader.expire(replica, timer));
    }

    /// Handles an input that only concerns a leader. Returns `None` in any other role.
    fn step_as_leader<T>(&mut self, handle: impl FnOnce(&mut Leader, &mut Replica) -> T) -> Option<T> {
        self.step(|core| match &mut core.role {
            Current::Leader(leader) => Some(handle(leader, &mut core.replica)),
            _ => None,
        })
    }

    // ---- views ----

    /// Its configuration.
    pub fn config(&self) -> &Config {
        &self.replica.config
    }

    /// Its role.
    pub fn role(&self) -> Role {
        match &self.role {
            Current::Unassigned => Role::Unassigned,
            Current::Leaderless => Role::Leaderless,
            Current::Follower(follower) => Role::Follower { leader: follower.leader },
            Current::Leader(_) => Role::Leader,
        }
    }

    /// The newest metadata it has applied.
    pub fn state(&self) -> &PartitionState {
        &self.replica.state
    }

    /// Its leader epoch.
    pub fn leader_epoch(&self) -> Epoch {
        self.replica.state.leader_epoch
    }

    /// Its log.
    pub fn log(&self) -> &LogView {
        &self.replica.log
    }

    /// Its high watermark.
    pub fn high_watermark(&self) -> Offset {
        self.replica.high_watermark
    }

    /// The committed ISR as it knows it.
    pub fn isr(&self) -> &[NodeId] {
        &self.replica.state.isr
    }

    /// On a leader, the union of the committed and proposed ISRs. Otherwise the committed ISR.
    pub fn maximal_isr(&self) -> Vec<NodeId> {
        match &self.role {
            Current::Leader(leader) => leader.maximal_isr(&self.replica),
            _ => self.replica.state.isr.clone(),
        }
    }

    /// A leader's open proposal.
    pub fn proposal(&self) -> Option<&AlterPartition> {
        match &self.role {
            Current::Leader(leader) => leader.proposal.as_ref().map(|proposal| &proposal.request),
            _ => None,
        }
    }

    /// Where a leader's epoch starts.
    pub fn epoch_start(&self) -> Option<Offset> {
        match &self.role {
            Current::Leader(leader) => Some(leader.epoch_start),
            _ => None,
        }
    }

    /// On a leader, a follower's log end and broker epoch from its last counted fetch.
    pub fn follower(&self, id: NodeId) -> Option<(Offset, i64)> {
        let Current::Leader(leader) = &self.role else { return None };
        let progress = leader.followers.iter().find(|progress| progress.id == id)?;
        progress.fetched.map(|fetched| (fetched.end, fetched.broker_epoch))
    }
}
