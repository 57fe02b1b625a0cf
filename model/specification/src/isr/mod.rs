//! One partition: its leader and followers, its in-sync replicas (ISR), and the controller's elections.
//!
//! Followers fetch from the leader, which commits what its whole ISR has fetched. The controller elects from
//! the ISR, so a new leader has every committed record. The difficulty is that the leader's copy of the ISR
//! lags behind the controller's. It must still wait for every replica that the controller may elect.
//!
//! Below are the state, one function per action, and the properties. An action returns `None` if it is not
//! enabled. The commit rule is `advance_high_watermark`, and the election rule is `candidates`.
//! `self.without(rule)` is false unless a known bug or Kafka's rules are being checked, so skip it at first.
//! `reassignment.rs` has the actions that move the partition.
//!
//! `specs/isr.md` defines the clauses. `specs/specifications/isr.md` lists what is not modelled.

mod actions;
mod bounds;
pub(crate) mod command;
mod queries;
mod reassignment;
mod rules;
mod story;
mod symmetry;
mod weights;

use std::collections::BTreeSet;

pub use actions::Action;
pub use bounds::Bounds;
use queries::{end_of_epoch, values};
pub use rules::{Acks, Rule, Settings};

use crate::collections::{BitSet, List, Map, Set, Shared};
use crate::require;

/// The model. The default has Highwater's rules and clean elections.
#[derive(Debug, Clone, Default)]
pub struct Isr {
    pub bounds: Bounds,
    pub settings: Settings,
    pub rules_off: BTreeSet<Rule>,
    /// The properties to check. If empty, all are checked.
    pub only: Vec<String>,
}

// ---- State ----

// Read `List` as `Vec`, and `Shared<T>` as `T`. A number in a collection's type is a size hint, and no bound.

pub type BrokerId = usize;
pub type Epoch = u8;
pub type Offset = usize;
/// Each record has its own value.
pub type Value = u8;

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct State {
    pub brokers: Vec<Shared<Broker>>,
    pub controller: Controller,
    /// In flight, sorted. They arrive in any order, or never.
    pub messages: Vec<Message>,
    pub history: History,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Broker {
    pub role: Role,
    pub log: List<Record>,
    pub high_watermark: Offset,
    /// The last fetch of each follower. Empty unless it leads.
    pub followers: Map<BrokerId, FollowerState>,
    /// It has crashed, and has not rejoined the ISR since.
    pub unclean: bool,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Record {
    pub leader_epoch: Epoch,
    pub value: Value,
}

/// What a broker believes, which may be out of date. `compares_logs` is true under the correct rules.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Role {
    Down,
    Unattached,
    Follower { leader: BrokerId, leader_epoch: Epoch, compares_logs: bool },
    Leader(Leader),
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub struct Leader {
    pub leader_epoch: Epoch,
    pub epoch_start_offset: Offset,
    pub partition_epoch: Epoch,
    pub isr: BitSet<BrokerId>,
    /// The ISR that it has proposed, until it knows the outcome.
    pub pending_isr: Option<BitSet<BrokerId>>,
    pub min_isr: usize,
    /// Under Kafka's rules only: `partition_epoch` came in a response, and the metadata will repeat it.
    pub ahead_of_metadata: bool,
    /// Under Kafka's rules only: the epochs of the brokers that its metadata shows as unfenced.
    pub alive_broker_epochs: Map<BrokerId, Epoch>,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct FollowerState {
    pub log_end_offset: Offset,
    pub broker_epoch: Epoch,
}

/// The committed metadata. KRaft replicates it, so it never fails here.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub struct Controller {
    pub leader: Option<BrokerId>,
    pub leader_epoch: Epoch,
    /// Grows with every change to the partition.
    pub partition_epoch: Epoch,
    pub isr: BitSet<BrokerId>,
    /// The eligible leader replicas. They have left the ISR, but nothing was committed since.
    pub elr: BitSet<BrokerId>,
    pub last_known_leader: Option<BrokerId>,
    /// `min.insync.replicas`.
    pub min_isr: usize,
    pub fenced: BitSet<BrokerId>,
    pub broker_epochs: List<Epoch>,
    /// The brokers that are not replicas.
    pub unassigned: BitSet<BrokerId>,
    /// The replicas that a reassignment has added, and those that it will remove.
    pub adding: BitSet<BrokerId>,
    pub removing: BitSet<BrokerId>,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Message {
    Fetch { fetch: Fetch, last_fetched_epoch: Epoch, compares_logs: bool },
    FetchResponse { fetch: Fetch, fetched: Fetched, high_watermark: Offset },
    AlterPartition { proposal: Proposal, broker_epochs: Map<BrokerId, Epoch, 3> },
    AlterPartitionResponse { proposal: Proposal, outcome: Outcome },
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Fetch {
    pub follower: BrokerId,
    pub broker_epoch: Epoch,
    pub leader: BrokerId,
    pub leader_epoch: Epoch,
    pub offset: Offset,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Fetched {
    Records(Option<Record>),
    Diverging { epoch: Epoch, end_offset: Offset },
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Proposal {
    pub leader: BrokerId,
    pub leader_epoch: Epoch,
    pub partition_epoch: Epoch,
    pub isr: BitSet<BrokerId>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Outcome {
    Granted { partition_epoch: Epoch },
    IneligibleReplica,
}

/// What has happened, for the properties and the bounds.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub struct History {
    pub produced: Value,
    pub acknowledged: Set<Value>,
    /// What a consumer may have read.
    pub read: Set<Value>,
    /// What the last known leader did not have when it was elected.
    pub last_known_leader_lacked: Set<Value>,
    pub truncated_below_high_watermark: bool,
    pub leader_truncated: bool,
    pub crashes: u8,
    pub min_isr_changes: u8,
    pub reassignments: u8,
    pub reassignment_shrank_isr: bool,
}

impl Isr {
    // ---- Producing, committing and reading ----

    /// isr/produce/1: any broker that believes it leads appends a record.
    fn produce(&self, state: &State, id: BrokerId) -> Option<State> {
        let leader_epoch = state.brokers[id].leader()?.leader_epoch;
        let (mut next, value) = (state.clone(), state.history.produced);
        next.brokers[id].log.push(Record { leader_epoch, value });
        next.history.produced += 1;
        if self.settings.acks != Acks::All {
            next.history.acknowledged.insert(value);
        }
        self.advance_high_watermark(&mut next, id);
        Some(next)
    }

    /// isr/produce/1: with `acks=0`, a record that never arrives counts as written too.
    fn lose_produce(&self, state: &State) -> Option<State> {
        require(self.settings.acks == Acks::None)?;
        let mut next = state.clone();
        next.history.acknowledged.insert(state.history.produced);
        next.history.produced += 1;
        Some(next)
    }

    /// The commit rule. A leader applies it whenever its log, its followers or its ISR change.
    fn advance_high_watermark(&self, state: &mut State, id: BrokerId) {
        let broker = &mut state.brokers[id];
        let Role::Leader(leader) = &broker.role else { return };
        // isr/commit/2: the ELR misses nothing, because nothing commits while there is one.
        if leader.isr.len() < leader.min_isr && !self.without(Rule::HighWatermarkGate) {
            return;
        }
        // isr/commit/1: the controller may have granted the proposal, so wait for its members too.
        let quorum = if self.without(Rule::MaximalIsr) { &leader.isr } else { leader.maximal_isr() };
        let fetched = |follower| broker.followers.get(follower).map_or(0, |known| known.log_end_offset);
        let end = quorum.iter().filter(|&&other| other != id).map(fetched).fold(broker.log.len(), usize::min);
        if end > broker.high_watermark {
            // isr/produce/2
            if leader.maximal_isr().len() >= leader.min_isr {
                state.history.acknowledged.extend(values(&broker.log[broker.high_watermark..end]));
            }
            broker.high_watermark = end;
        }
    }

    /// isr/read/1: after every action, consumers read all that any replica offers.
    fn consume(&self, state: &mut State) {
        for broker in &state.brokers {
            let unlimited = self.without(Rule::ReadLimit) && broker.leader().is_some();
            let end = if unlimited { broker.log.len() } else { broker.high_watermark };
            state.history.read.extend(values(&broker.log[..end]));
        }
    }

    // ---- Replication ----

    /// isr/fetch/1, isr/fetch/3: a follower asks for the record after its last, one request at a time.
    fn send_fetch(&self, state: &State, follower: BrokerId) -> Option<State> {
        let Broker { role, log, .. } = &*state.brokers[follower];
        let &Role::Follower { leader, leader_epoch, compares_logs } = role else { return None };
        let broker_epoch = state.controller.broker_epochs[follower];
        let fetch = Fetch { follower, broker_epoch, leader, leader_epoch, offset: log.len() };
        let is_awaited = |sent: &Fetch| Fetch { offset: sent.offset, ..fetch } == *sent;
        require(state.brokers[leader].is_up() && !state.fetches().any(is_awaited))?;
        let mut next = state.clone();
        let last_fetched_epoch = log.last().map_or(0, |record| record.leader_epoch);
        next.messages.push(Message::Fetch { fetch, last_fetched_epoch, compares_logs });
        Some(next)
    }

    /// The leader compares the logs. If they match, the follower has everything below the fetch offset.
    fn handle_fetch(&self, state: &State, fetch: Fetch, last_epoch: Epoch, compares: bool) -> Option<State> {
        let Fetch { follower, broker_epoch, offset, .. } = fetch;
        let broker = &state.brokers[fetch.leader];
        let leader = broker.leader()?;
        // isr/fetch/1
        require(fetch.leader_epoch == leader.leader_epoch || self.without(Rule::FetchFence))?;
        // isr/fetch/3: an earlier process may have had records that the broker has lost since.
        let mut newest = broker.followers.get(&follower).map(|known| known.broker_epoch);
        if self.without(Rule::FetchedBrokerEpoch) {
            newest = leader.alive_broker_epochs.get(&follower).copied();
        }
        require(Some(broker_epoch) >= newest || self.without(Rule::IncarnationFence))?;

        // isr/truncate/2
        let (epoch, end_offset) = match end_of_epoch(&broker.log, last_epoch) {
            _ if !compares || self.without(Rule::Truncation) => (last_epoch, broker.log.len()),
            (_, end_offset) if self.without(Rule::Divergence) => (last_epoch, end_offset),
            found => found,
        };
        let fetched = if epoch < last_epoch || end_offset < offset {
            Fetched::Diverging { epoch, end_offset }
        } else {
            Fetched::Records(broker.log.get(offset).copied())
        };
        let mut next = state.clone();
        // isr/fetch/4
        if matches!(fetched, Fetched::Records(_)) || self.without(Rule::DivergingFetch) {
            let known = FollowerState { log_end_offset: offset, broker_epoch };
            next.brokers[fetch.leader].followers.insert(follower, known);
            self.advance_high_watermark(&mut next, fetch.leader);
        }
        // Only the process that asked can get the response.
        if state.brokers[follower].is_up() && state.controller.broker_epochs[follower] == broker_epoch {
            let high_watermark = next.brokers[fetch.leader].high_watermark;
            next.messages.push(Message::FetchResponse { fetch, fetched, high_watermark });
        }
        Some(next)
    }

    /// The follower appends, or truncates where the logs diverge. `hw` is the leader's high watermark.
    fn handle_fetched(&self, state: &State, fetch: Fetch, fetched: Fetched, hw: Offset) -> Option<State> {
        let Broker { role, log, .. } = &*state.brokers[fetch.follower];
        // isr/fetch/2
        let follows =
            matches!(*role, Role::Follower { leader_epoch, .. } if leader_epoch == fetch.leader_epoch);
        require(log.len() == fetch.offset && (follows || self.without(Rule::ResponseFence)))?;
        let mut next = state.clone();
        let (broker, history) = (&mut *next.brokers[fetch.follower], &mut next.history);
        match fetched {
            Fetched::Records(record) => {
                require(broker.leader().is_none())?;
                broker.log.extend(record);
                broker.high_watermark = hw.min(broker.log.len()); // isr/read/2
            }
            Fetched::Diverging { epoch, end_offset } => {
                if self.without(Rule::FollowerHighWatermark) {
                    broker.high_watermark = hw.min(log.len());
                    history.read.extend(values(&log[..broker.high_watermark]));
                }
                let end = end_offset.min(end_of_epoch(log, epoch).1); // isr/truncate/2
                history.truncated_below_high_watermark |= end < broker.high_watermark;
                history.leader_truncated |= end < log.len() && broker.leader().is_some();
                broker.log.truncate(end);
                broker.high_watermark = broker.high_watermark.min(end);
            }
        }
        Some(next)
    }

    // ---- Changing the ISR ----

    /// isr/isr/5: followers that are behind may time out at any moment.
    fn shrink_isr(&self, state: &State, id: BrokerId, lagging: &BitSet<BrokerId>) -> Option<State> {
        let broker = &state.brokers[id];
        let isr = &broker.leader()?.isr;
        let lags = |id| broker.followers.get(id).is_none_or(|known| known.log_end_offset < broker.log.len());
        require(lagging.is_subset(isr) && !lagging.contains(&id) && lagging.iter().all(lags))?;
        self.propose(state, id, isr - lagging)
    }

    /// isr/isr/1: a follower may join when it has all that this leader or an earlier one may have committed.
    fn expand_isr(&self, state: &State, id: BrokerId, follower: BrokerId) -> Option<State> {
        let broker = &state.brokers[id];
        let (leader, known) = (broker.leader()?, broker.followers.get(&follower)?);
        require(!leader.isr.contains(&follower) && known.log_end_offset >= broker.high_watermark)?;
        require(known.log_end_offset >= leader.epoch_start_offset || self.without(Rule::Expansion))?;
        if self.without(Rule::FetchedBrokerEpoch) {
            require(leader.alive_broker_epochs.get(&follower) == Some(&known.broker_epoch))?;
        }
        self.propose(state, id, &leader.isr | &[follower].into())
    }

    /// isr/isr/2, isr/isr/3: one proposal at a time, with the broker epochs that its members fetched under.
    fn propose(&self, state: &State, id: BrokerId, isr: BitSet<BrokerId>) -> Option<State> {
        let broker = &state.brokers[id];
        let &Leader { leader_epoch, partition_epoch, ref pending_isr, .. } = broker.leader()?;
        require(pending_isr.is_none())?;
        let fetched = isr.iter().filter_map(|id| Some((*id, broker.followers.get(id)?.broker_epoch)));
        let broker_epochs = fetched.chain([(id, state.controller.broker_epochs[id])]).collect();
        let mut next = state.clone();
        next.brokers[id].leader_mut()?.pending_isr = Some(isr);
        let proposal = Proposal { leader: id, leader_epoch, partition_epoch, isr };
        next.messages.push(Message::AlterPartition { proposal, broker_epochs });
        Some(next)
    }

    /// The controller decides on a proposal. The leader of a stale one just waits for metadata (isr/isr/9).
    fn handle_alter_partition(
        &self,
        state: &State,
        proposal: &Proposal,
        broker_epochs: &Map<BrokerId, Epoch, 3>,
    ) -> Option<State> {
        let current = &state.controller;
        // isr/isr/2
        require(Some(proposal.leader) == current.leader && proposal.leader_epoch == current.leader_epoch)?;
        require(proposal.partition_epoch == current.partition_epoch || self.without(Rule::PartitionEpoch))?;
        // isr/isr/8
        require(proposal.isr.is_disjoint(&current.unassigned))?;
        // isr/isr/3, isr/isr/4
        let registered = broker_epochs.iter().all(|(&id, &epoch)| epoch == current.broker_epochs[id]);
        let eligible = (registered || self.without(Rule::BrokerEpoch))
            && (proposal.isr.is_disjoint(&current.fenced) || self.without(Rule::FencedMember));
        let mut next = state.clone();
        // isr/isr/7: a rejection uses up the epoch too, so that no copy of the request is granted later.
        if eligible || !self.without(Rule::Refusal) {
            next.controller.partition_epoch += 1;
        }
        let outcome = if eligible {
            self.set_isr(&mut next, proposal.isr);
            Outcome::Granted { partition_epoch: next.controller.partition_epoch }
        } else {
            Outcome::IneligibleReplica
        };
        next.messages.push(Message::AlterPartitionResponse { proposal: proposal.clone(), outcome });
        Some(next)
    }

    /// isr/isr/2: the leader hears the outcome of its proposal, perhaps before the metadata has it.
    fn handle_outcome(&self, state: &State, proposal: &Proposal, outcome: Outcome) -> Option<State> {
        require(state.is_pending(proposal))?;
        let mut next = state.clone();
        let leader = next.brokers[proposal.leader].leader_mut()?;
        leader.pending_isr = None;
        if let Outcome::Granted { partition_epoch } = outcome {
            (leader.partition_epoch, leader.isr) = (partition_epoch, proposal.isr);
            leader.ahead_of_metadata = self.without(Rule::RepeatedPartitionEpoch);
        }
        self.advance_high_watermark(&mut next, proposal.leader);
        Some(next)
    }

    /// The controller replaces the ISR, and updates the ELR.
    fn set_isr(&self, state: &mut State, isr: BitSet<BrokerId>) {
        let controller = &mut state.controller;
        for &joined in isr.difference(&controller.isr) {
            let broker = &mut *state.brokers[joined];
            broker.unclean &= !broker.is_up();
        }
        if isr.len() < controller.min_isr && !self.without(Rule::LastMember) {
            controller.elr.extend(&controller.isr); // isr/elr/1
        } else if !self.without(Rule::ElrLife) {
            controller.elr.clear(); // isr/elr/3
        }
        controller.elr.retain(|id| !isr.contains(id));
        controller.isr = isr;
    }

    /// controller/topic/5: an operator sets `min.insync.replicas`.
    fn change_min_isr(&self, state: &State, min_isr: usize) -> Option<State> {
        require(min_isr != state.controller.min_isr)?;
        let mut next = state.clone();
        let controller = &mut next.controller;
        // Under a lower value, the leader commits without the ELR.
        if !self.without(Rule::ClearElr) {
            (controller.elr, controller.last_known_leader) = (BitSet::new(), None);
        }
        // isr/elr/4: under a higher one, no proposal may be granted until the leader knows the value.
        let raised = min_isr > controller.min_isr && !self.without(Rule::MinIsrEpoch);
        if raised || *controller != state.controller {
            controller.partition_epoch += 1;
        }
        controller.min_isr = min_isr;
        next.history.min_isr_changes += 1;
        Some(next)
    }

    // ---- Elections ----

    /// The election rule. The controller may choose any of these, so the properties hold for any preference.
    fn candidates(&self, controller: &Controller) -> BitSet<BrokerId> {
        let Controller { isr, elr, fenced, last_known_leader, unassigned, .. } = controller;
        let clean = if isr.is_empty() { &(elr - fenced) - unassigned } else { isr - fenced }; // isr/elect/1
        if clean.is_empty() && self.settings.unclean_election || self.without(Rule::Election) {
            &controller.replicas() - fenced
        } else if isr.is_empty() && elr.is_empty() && !self.settings.no_last_known_leader {
            &BitSet::from_iter(*last_known_leader) - fenced // isr/elect/4
        } else {
            clean
        }
    }

    /// isr/elect/1, isr/elect/2: the partition has no leader, or another replica is preferred.
    fn elect(&self, state: &State, id: BrokerId) -> Option<State> {
        let before = &state.controller;
        require(before.leader != Some(id) && self.candidates(before).contains(&id))?;
        let mut next = state.clone();
        (next.controller.leader, next.controller.last_known_leader) = (Some(id), None);
        next.controller.leader_epoch += 1;
        next.controller.partition_epoch += 1;
        if !before.isr.contains(&id) {
            next.controller.isr.clear();
            self.set_isr(&mut next, [id].into());
        }
        // isr/elect/3: after an unclean election, only the new leader's log counts.
        if !before.isr.contains(&id) && !before.elr.contains(&id) {
            next.controller.elr.clear();
            if before.last_known_leader == Some(id) {
                let lacked = (0..state.history.produced).filter(|value| !state.brokers[id].has(value));
                next.history.last_known_leader_lacked = lacked.collect();
            }
        }
        Some(next)
    }

    /// isr/elr/1: a session expires, even if its broker runs. If it led, the same change elects a successor.
    fn fence(&self, state: &State, id: BrokerId, successor: Option<BrokerId>) -> Option<State> {
        let before = &state.controller;
        let led = before.leader == Some(id);
        require(!before.fenced.contains(&id) && (led || successor.is_none()))?;
        let mut next = state.clone();
        next.controller.fenced.insert(id);
        if !before.isr.contains(&id) {
            return Some(next);
        }
        if before.isr.len() > 1 || !self.without(Rule::LastMember) {
            self.set_isr(&mut next, &before.isr - &[id].into());
        }
        if let Some(successor) = successor {
            return self.elect(&next, successor);
        }
        if led {
            require(self.candidates(&next.controller).is_empty())?;
            (next.controller.leader, next.controller.last_known_leader) = (None, Some(id));
        }
        next.controller.partition_epoch += 1;
        Some(next)
    }

    /// isr/broker/3: a fenced broker's heartbeat arrives.
    fn unfence(&self, state: &State, id: BrokerId) -> Option<State> {
        require(state.brokers[id].is_up() && state.controller.fenced.contains(&id))?;
        let mut next = state.clone();
        next.controller.fenced.remove(&id);
        Some(next)
    }

    // ---- Metadata reaches a broker, which may have missed any number of changes ----

    /// The metadata says that it leads, in a new leader epoch or in the same.
    fn make_leader(&self, state: &State, id: BrokerId) -> Option<State> {
        let (metadata, before) = (&state.controller, state.brokers[id].leader());
        require(state.brokers[id].is_up() && metadata.leader == Some(id))?;
        let mut next = state.clone();
        let broker = &mut *next.brokers[id];
        let mut leader = before.cloned().unwrap_or_default();
        if leader.leader_epoch < metadata.leader_epoch {
            (leader.leader_epoch, leader.epoch_start_offset) = (metadata.leader_epoch, broker.log.len());
            // isr/commit/3: its followers may have truncated under a leader that it never heard of.
            if !self.without(Rule::FollowerState) && !self.without(Rule::ReElection) {
                broker.followers.clear();
            }
        }
        // isr/isr/2: only a newer partition epoch shows that the proposal can no longer be granted.
        if before.is_none() || leader.partition_epoch < metadata.partition_epoch || leader.ahead_of_metadata {
            (leader.partition_epoch, leader.isr) = (metadata.partition_epoch, metadata.isr);
            (leader.pending_isr, leader.ahead_of_metadata) = (None, false);
        }
        if self.without(Rule::FetchedBrokerEpoch) {
            let epochs = metadata.broker_epochs.iter().copied().enumerate();
            leader.alive_broker_epochs = epochs.filter(|(id, _)| !metadata.fenced.contains(id)).collect();
        }
        broker.role = Role::Leader(leader);
        // isr/elr/4: the new ISR counts only together with the new `min.insync.replicas`.
        if self.without(Rule::MinIsrFirst) && before.is_some() {
            self.advance_high_watermark(&mut next, id);
        }
        next.brokers[id].leader_mut()?.min_isr = metadata.min_isr;
        self.advance_high_watermark(&mut next, id);
        Some(next)
    }

    /// isr/truncate/1, isr/truncate/3: another broker leads, or none. The log stays until a fetch diverges.
    fn make_follower(&self, state: &State, id: BrokerId) -> Option<State> {
        let Controller { leader, leader_epoch, .. } = state.controller;
        let (followed, followed_in) = match state.brokers[id].role {
            Role::Down => return None,
            Role::Follower { leader, leader_epoch, .. } => (Some(leader), leader_epoch),
            Role::Unattached | Role::Leader(_) => (None, 0),
        };
        require(!state.controller.unassigned.contains(&id))?;
        require(leader != Some(id) && (followed, followed_in) != (leader, leader_epoch))?;
        let mut next = state.clone();
        let broker = &mut *next.brokers[id];
        let compares_logs = !(self.without(Rule::Comparison) && followed == leader);
        let follower = |leader| Role::Follower { leader, leader_epoch, compares_logs };
        broker.role = leader.map_or(Role::Unattached, follower);
        if !self.without(Rule::FollowerState) {
            broker.followers.clear();
        }
        if self.without(Rule::Truncation) {
            broker.log.truncate(broker.high_watermark);
        }
        Some(next)
    }

    // ---- Failures ----

    /// isr/elr/2: a clean shutdown keeps the whole log.
    fn shut_down(&self, state: &State, id: BrokerId) -> Option<State> {
        require(state.brokers[id].is_up())?;
        let mut next = state.clone();
        next.brokers[id].role = Role::Down;
        next.brokers[id].followers.clear();
        next.messages.retain(|message| message.receiver() != Some(id));
        next.history.crashes += 1;
        Some(next)
    }

    /// isr/elr/2: a crash keeps any prefix. Kafka assumes that fewer than `min.insync.replicas` overlap.
    fn crash(&self, state: &State, id: BrokerId, keep: Offset) -> Option<State> {
        let mut next = self.shut_down(state, id)?;
        let broker = &mut *next.brokers[id];
        broker.log.truncate(keep);
        (broker.high_watermark, broker.unclean) = (0, true);
        let unclean = next.brokers.iter().filter(|broker| broker.unclean).count();
        (unclean < self.bounds.min_isr || self.settings.overlapping_crashes).then_some(next)
    }

    /// isr/broker/1: a broker registers under a new broker epoch, once its last process is fenced.
    fn restart(&self, state: &State, id: BrokerId) -> Option<State> {
        require(!state.brokers[id].is_up())?;
        let mut next = state.clone();
        next.brokers[id].role = Role::Unattached;
        if self.without(Rule::Registration) {
            return Some(next);
        }
        require(state.controller.fenced.contains(&id))?;
        next.controller.broker_epochs[id] += 1;
        // isr/elr/2
        let may_lack_records = state.brokers[id].unclean && !self.without(Rule::UncleanRegistration);
        if may_lack_records && next.controller.elr.remove(&id) {
            next.controller.partition_epoch += 1;
        }
        Some(next)
    }
}

// ---- Properties ----

/// isr/safety/1: every running member of the ISR has what any leader, deposed or not, has committed.
fn strong_isr(_: &Isr, state: &State) -> bool {
    state.brokers.iter().filter(|broker| broker.leader().is_some()).all(|leader| {
        let mut members = state.controller.isr.iter().map(|&id| &state.brokers[id]);
        members.all(|member| !member.is_up() || member.log.starts_with(&leader.log[..leader.high_watermark]))
    })
}

/// isr/safety/2: every member of the ISR and the ELR has what was acknowledged, unless it is down after a crash.
fn candidate_completeness(_: &Isr, state: &State) -> bool {
    let mut candidates = state.isr_and_elr().filter(|broker| broker.is_up() || !broker.unclean);
    candidates.all(|broker| state.history.acknowledged.iter().all(|value| broker.has(value)))
}

/// isr/safety/3
fn leader_completeness(_: &Isr, state: &State) -> bool {
    state.leader().is_none_or(|leader| state.history.acknowledged.iter().all(|value| leader.has(value)))
}

/// isr/safety/4
fn durability(_: &Isr, state: &State) -> bool {
    state.history.acknowledged.iter().all(|value| state.isr_and_elr().any(|broker| broker.has(value)))
}

/// isr/safety/5
fn read_stability(_: &Isr, state: &State) -> bool {
    state.leader().is_none_or(|leader| state.history.read.iter().all(|value| leader.has(value)))
}

/// isr/safety/6: two logs with the same epoch at an offset are equal up to there.
fn log_matching(_: &Isr, state: &State) -> bool {
    let matches = |a: &[Record], b: &[Record]| {
        (0..a.len().min(b.len())).all(|at| a[at].leader_epoch != b[at].leader_epoch || a[..=at] == b[..=at])
    };
    state.brokers.iter().all(|a| state.brokers.iter().all(|b| matches(&a.log, &b.log)))
}

/// isr/safety/7: the leader waits for every replica that the controller may elect.
fn replication_quorum_superset(_: &Isr, state: &State) -> bool {
    state.leader().and_then(Broker::leader).is_none_or(|leader| {
        state.controller.isr.is_subset(leader.maximal_isr())
            && (state.controller.elr.is_subset(leader.maximal_isr()) || leader.isr.len() < leader.min_isr)
    })
}

/// isr/elect/4: the ISR and the ELR are both empty only after `min.insync.replicas` crashes that overlap,
/// or after a change of that setting.
fn last_known_leader_cause(_: &Isr, state: &State) -> bool {
    state.isr_and_elr().next().is_some()
        || state.brokers.iter().filter(|broker| broker.unclean).count() >= state.controller.min_isr
        || state.history.min_isr_changes > 0
}

/// isr/elect/4: an acknowledged record is lost if, and only if, the last known leader is elected without it.
fn last_known_leader_loss(_: &Isr, state: &State) -> bool {
    let History { acknowledged, last_known_leader_lacked: lacked, .. } = &state.history;
    state.leader().is_none_or(|leader| acknowledged.iter().all(|one| leader.has(one) != lacked.contains(one)))
}
