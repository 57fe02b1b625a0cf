//! Kafka's controller on ZooKeeper. [`recipe`] is the general election by ephemeral sequential znodes.
//!
//! Every broker registers under `/brokers/ids`, and tries to create the ephemeral znode `/controller`. The winner
//! increments `/controller_epoch`, elects the leaders of the partitions, and tells the brokers with LeaderAndIsr.
//! A controller whose session expires is deposed, and may not know it. Two fences stop it: its writes are conditional
//! on `/controller_epoch`, and a broker rejects an older controller epoch than it has seen.
//!
//! ZooKeeper is one atomic state machine here. A request to it and the response are one step, except that the response
//! to a create may be lost. Partitions have no logs, and an ISR only shrinks.
//!
//! `properties.rs` has what must hold. The clauses are in `specs/zk-controller.md`. `self.has(rule)` is true unless
//! `--without` has switched that rule off.

mod options;
mod properties;
pub mod recipe;
mod session;
mod story;
mod symmetry;

use stateright::{Model, Property};

use Connection::{Connected, Disconnected, Down, Expired, Paused};
pub(crate) use options::Options;
pub use options::{Bounds, Rule};
pub use session::{Connection, Session};

use crate::collections::{BitSet, List, Map, Set, Shared};

/// The specification.
#[derive(Debug, Clone)]
pub struct ZooKeeper {
    pub bounds: Bounds,
    pub without: Option<Rule>,
}

// ---- State ----

// Read `List` as `Vec`, and `Shared<T>` as `T`. A number in a collection's type is a size hint, and no bound.

pub type BrokerId = usize;
pub type PartitionId = usize;
pub type BrokerSet = BitSet<BrokerId, u128>;

#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub struct State {
    /// The owner of `/controller`.
    pub controller: Option<Session>,
    /// `/controller_epoch`. Its version is the same number.
    pub controller_epoch: u8,
    /// The owner of each `/brokers/ids/N`.
    pub broker_ids: List<Option<Session>>,
    /// The state znode of each partition.
    pub partitions: List<LeaderAndIsr, 1>,
    pub brokers: Vec<Shared<Broker>>,
    /// In flight, sorted. They arrive in any order.
    pub requests: List<LeaderAndIsrRequest, 2>,
    pub history: History,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct LeaderAndIsr {
    pub leader: Option<BrokerId>,
    pub leader_epoch: u8,
    pub isr: BrokerSet,
    pub zk_version: u8,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct LeaderAndIsrRequest {
    pub to: BrokerId,
    pub controller_epoch: u8,
    pub partition: PartitionId,
    pub state: LeaderAndIsr,
    /// For the properties: its sender's [`ControllerContext::election`].
    pub election: u8,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub struct Broker {
    pub connection: Connection,
    /// Its ZooKeeper client has a new session, and the broker has not handled the expiry of the old one.
    pub expiry_pending: bool,
    pub registered: bool,
    pub phase: Phase,
    pub context: ControllerContext,
    /// The largest that it has seen in a request.
    pub controller_epoch: u8,
    /// What controllers have told it.
    pub partitions: Map<PartitionId, LeaderAndIsr, 1>,
    /// For the properties: the latest election whose winner it has heard from.
    pub latest_election: u8,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Phase {
    #[default]
    Standby,
    /// It found `/controller` taken.
    Lost,
    Watching,
    /// The watch on `/controller` has fired, and its event is in flight.
    Notified,
    /// It has won, and has not read the brokers and partitions yet.
    Elected,
    Active,
    /// Only without [`Rule::WinInOne`]: it has won, and has no epoch yet.
    Created,
}

/// What a broker knows as the controller.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub struct ControllerContext {
    pub epoch: u8,
    pub live_brokers: BrokerSet,
    /// The brokers whose znode is still the one that it read. This stands for comparing broker epochs.
    pub same_broker_epoch: BrokerSet,
    /// The watch on `/brokers/ids` has fired, and its event is in flight.
    pub broker_change: bool,
    /// As it last read or wrote them.
    pub partitions: List<LeaderAndIsr, 1>,
    pub unsent: Set<(BrokerId, PartitionId), 3>,
    /// For the properties: which creation of `/controller` it won, from 1.
    pub election: u8,
}

/// What only the properties and the bounds read.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub struct History {
    /// How often `/controller` was created.
    pub elections: u8,
    /// Who accepted the leadership of each partition in each leader epoch.
    pub leaders: Map<(PartitionId, u8), BrokerId>,
    pub deposed_controller_acted: bool,
    pub two_leaders_in_an_epoch: bool,
    pub elected_outside_isr: bool,
    pub leader_epoch_decreased: bool,
    pub faults: u8,
    pub faults_stopped: bool,
}

impl Broker {
    /// Whether it believes that it is the controller.
    pub fn is_controller(&self) -> bool {
        matches!(self.phase, Phase::Elected | Phase::Active)
    }

    /// Whether the session that it knows of is live.
    pub fn is_in_session(&self) -> bool {
        self.connection.has_session() && !self.expiry_pending
    }

    fn gets_watch_events(&self) -> bool {
        self.connection.is_open() && !self.expiry_pending
    }

    fn is_candidate(&self, phase: Phase) -> bool {
        self.connection == Connected && self.registered && !self.expiry_pending && self.phase == phase
    }

    fn resign(&mut self) {
        self.phase = Phase::Standby;
        self.context = ControllerContext::default();
    }

    /// Events in flight are lost with the connection.
    fn disconnect(&mut self) {
        self.connection = Disconnected;
        self.context.broker_change = false;
        if self.phase == Phase::Notified {
            self.phase = Phase::Watching;
        }
    }
}

impl ControllerContext {
    /// A broker that is new to the controller will be sent every partition that has had a leader.
    fn set_live_brokers(&mut self, live: BrokerSet) {
        for &to in live.difference(&self.live_brokers) {
            let led = (0..self.partitions.len()).filter(|&id| self.partitions[id].leader_epoch > 0);
            self.unsent.extend(led.map(|partition| (to, partition)));
        }
        self.unsent.retain(|(to, _)| live.contains(to));
        self.live_brokers = live;
    }
}

impl State {
    /// The broker, if it can make a request to ZooKeeper.
    fn connected(&self, id: BrokerId) -> Option<&Broker> {
        Some(&*self.brokers[id]).filter(|broker| broker.connection == Connected)
    }

    fn registered_brokers(&self) -> BrokerSet {
        (0..self.brokers.len()).filter(|&id| self.broker_ids[id].is_some()).collect()
    }

    fn fire_broker_change(&mut self) {
        for broker in &mut self.brokers {
            if broker.phase == Phase::Active && broker.gets_watch_events() {
                broker.context.broker_change = true;
            }
        }
    }

    /// Returns what was written, with its version.
    fn write_partition(&mut self, partition: PartitionId, new: LeaderAndIsr) -> LeaderAndIsr {
        let znode = &mut self.partitions[partition];
        self.history.leader_epoch_decreased |= new.leader_epoch < znode.leader_epoch;
        *znode = LeaderAndIsr { zk_version: znode.zk_version + 1, ..new };
        *znode
    }

    fn rename_session(&mut self, old: Session, new: Session) {
        let owners = self.broker_ids.iter_mut().chain([&mut self.controller]).flatten();
        owners.filter(|owner| **owner == old).for_each(|owner| *owner = new);
    }
}

// ---- Actions ----

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Action {
    RegisterBroker(BrokerId),
    CreateController { id: BrokerId, response_lost: bool },
    FindController(BrokerId),
    WatchController(BrokerId),
    HandleControllerDeletion(BrokerId),
    HandleExpiry(BrokerId),
    OnControllerFailover(BrokerId),
    HandleBrokerChange(BrokerId),
    ElectLeader { id: BrokerId, partition: PartitionId, leader: Option<BrokerId> },
    SendLeaderAndIsr { id: BrokerId, to: BrokerId },
    HandleLeaderAndIsr { id: BrokerId, request: usize },
    ShrinkIsr { id: BrokerId, partition: PartitionId, follower: BrokerId },
    Connect(BrokerId),
    Disconnect(BrokerId),
    Pause(BrokerId),
    Resume(BrokerId),
    Crash(BrokerId),
    Expire(Session),
    IncrementEpoch(BrokerId),
    AdoptEpoch(BrokerId),
    StopFaults,
}

/// The state after `effect`, if the action is enabled and changes something.
fn step<S: Clone + PartialEq>(state: &S, enabled: bool, effect: impl FnOnce(&mut S)) -> Option<S> {
    let mut next = enabled.then(|| state.clone())?;
    effect(&mut next);
    (next != *state).then_some(next)
}

/// The election of the controller.
impl ZooKeeper {
    /// zk-controller/registration/1: a broker waits until the znode of its previous session is gone.
    fn register_broker(&self, state: &State, id: BrokerId) -> Option<State> {
        let me = state.connected(id)?;
        let waits = state.broker_ids[id].is_some_and(|owner| !self.is_own(owner, id));
        step(state, !me.registered && !me.expiry_pending && !waits, |next| {
            next.brokers[id].registered = true;
            if state.broker_ids[id].is_none() {
                next.broker_ids[id] = Some(Session::Current(id));
                next.fire_broker_change();
            }
        })
    }

    fn is_own(&self, owner: Session, id: BrokerId) -> bool {
        if self.has(Rule::NodeOwner) { owner == Session::Current(id) } else { owner.client() == id }
    }

    /// zk-controller/race/1: one transaction creates `/controller` and increments `/controller_epoch`.
    fn create_controller(&self, state: &State, id: BrokerId, response_lost: bool) -> Option<State> {
        step(state, state.brokers[id].is_candidate(Phase::Standby) && state.controller.is_none(), |next| {
            next.controller = Some(Session::Current(id));
            next.history.elections += 1;
            if self.has(Rule::WinInOne) {
                next.controller_epoch += 1;
            }
            if response_lost {
                next.history.faults += 1;
                next.brokers[id].disconnect();
            } else {
                self.become_controller(next, id);
            }
        })
    }

    /// zk-controller/race/2: `/controller` exists. If it is the broker's own, an earlier create succeeded.
    fn find_controller(&self, state: &State, id: BrokerId) -> Option<State> {
        let owner = state.controller?;
        step(state, state.brokers[id].is_candidate(Phase::Standby), |next| {
            if !self.is_own(owner, id) {
                next.brokers[id].phase = Phase::Lost;
            } else if self.has(Rule::ElectedAlready) {
                self.become_controller(next, id);
            }
        })
    }

    /// zk-controller/fence/2: a controller reads its epoch once, when it wins.
    fn become_controller(&self, next: &mut State, id: BrokerId) {
        let me = &mut next.brokers[id];
        me.context.election = next.history.elections;
        if self.has(Rule::WinInOne) {
            me.context.epoch = next.controller_epoch;
            me.phase = Phase::Elected;
        } else {
            me.phase = Phase::Created;
        }
    }

    /// zk-election/watch/2: one request checks that `/controller` exists, and watches it.
    fn watch_controller(&self, state: &State, id: BrokerId) -> Option<State> {
        step(state, state.brokers[id].is_candidate(Phase::Lost), |next| {
            next.brokers[id].phase =
                if state.controller.is_some() { Phase::Watching } else { Phase::Standby };
        })
    }

    /// zk-election/watch/3: the event only makes the broker try again.
    fn handle_controller_deletion(&self, state: &State, id: BrokerId) -> Option<State> {
        let enabled = state.brokers[id].is_candidate(Phase::Notified);
        step(state, enabled, |next| next.brokers[id].phase = Phase::Standby)
    }

    /// zk-controller/session/2: a broker that learns of its new session resigns, and will register again.
    fn handle_expiry(&self, state: &State, id: BrokerId) -> Option<State> {
        step(state, state.connected(id)?.expiry_pending, |next| {
            let me = &mut next.brokers[id];
            me.expiry_pending = false;
            me.registered = false;
            if self.has(Rule::NewSessionResigns) || !me.is_controller() {
                me.resign();
            }
        })
    }
}

/// The controller's work, and the brokers that obey it.
impl ZooKeeper {
    /// zk-controller/restore/1: a new controller reads the partitions, and reads and watches the brokers.
    fn on_controller_failover(&self, state: &State, id: BrokerId) -> Option<State> {
        step(state, state.connected(id)?.phase == Phase::Elected, |next| {
            let me = &mut next.brokers[id];
            me.phase = Phase::Active;
            me.context.partitions = state.partitions.clone();
            me.context.set_live_brokers(state.registered_brokers());
            me.context.same_broker_epoch = state.registered_brokers();
        })
    }

    /// zk-controller/registration/2: a broker with a new broker epoch is handled as a failure, and then as a start.
    fn handle_broker_change(&self, state: &State, id: BrokerId) -> Option<State> {
        let context = &state.connected(id)?.context;
        step(state, context.broker_change && self.next_election(context).is_none(), |next| {
            let (context, registered) = (&mut next.brokers[id].context, state.registered_brokers());
            let bounced = &(&context.live_brokers & &registered) - &context.same_broker_epoch;
            if self.has(Rule::BrokerEpoch) && !bounced.is_empty() {
                context.set_live_brokers(&context.live_brokers - &bounced);
            } else {
                context.set_live_brokers(registered);
                context.same_broker_epoch = registered;
                context.broker_change = false;
            }
        })
    }

    /// zk-controller/election/2: the leader is a live member of the ISR, or nobody if there is none.
    fn may_lead(
        &self,
        context: &ControllerContext,
        partition: PartitionId,
        leader: Option<BrokerId>,
    ) -> bool {
        let isr = &context.partitions[partition].isr;
        let mut eligible =
            context.live_brokers.iter().filter(|id| isr.contains(id) || !self.has(Rule::ElectFromIsr));
        match leader {
            Some(leader) => eligible.any(|&id| id == leader),
            None => eligible.next().is_none(),
        }
    }

    /// The first partition whose leader has to change.
    fn next_election(&self, context: &ControllerContext) -> Option<PartitionId> {
        (0..context.partitions.len()).find(|&id| !self.may_lead(context, id, context.partitions[id].leader))
    }

    /// zk-controller/election/1: the controller writes a new leader in one conditional transaction.
    fn elect_leader(
        &self,
        state: &State,
        id: BrokerId,
        partition: PartitionId,
        leader: Option<BrokerId>,
    ) -> Option<State> {
        let context = &state.connected(id)?.context;
        let enabled = self.next_election(context)? == partition && self.may_lead(context, partition, leader);
        step(state, enabled, |next| {
            let (known, znode) = (&context.partitions[partition], &state.partitions[partition]);
            // zk-controller/fence/3
            if self.has(Rule::TreeFence) && context.epoch != state.controller_epoch {
                next.brokers[id].resign();
                return;
            }
            // zk-controller/election/3
            if self.has(Rule::ElectionVersion) && known.zk_version != znode.zk_version {
                next.brokers[id].context.partitions[partition] = *znode;
                return;
            }
            let mut new = LeaderAndIsr { leader, ..*known };
            // zk-controller/election/4
            if self.has(Rule::LeaderEpochBump) || known.leader_epoch == 0 {
                new.leader_epoch += 1;
            }
            if let Some(leader) = leader {
                new.isr = &known.isr & &context.live_brokers;
                new.isr.insert(leader);
                next.history.elected_outside_isr |= !znode.isr.contains(&leader);
            }
            next.brokers[id].context.partitions[partition] = next.write_partition(partition, new);
            next.brokers[id].context.unsent.extend(context.live_brokers.iter().map(|&to| (to, partition)));
            next.history.deposed_controller_acted |= context.election < state.history.elections;
        })
    }

    /// zk-controller/election/1: it tells every live broker. This needs no session.
    fn send_leader_and_isr(&self, state: &State, id: BrokerId, to: BrokerId) -> Option<State> {
        let Broker { connection, context, .. } = &*state.brokers[id];
        let &(_, partition) = context.unsent.iter().find(|(broker, _)| *broker == to)?;
        step(state, connection.is_running() && state.brokers[to].connection != Down, |next| {
            next.brokers[id].context.unsent.remove(&(to, partition));
            next.requests.push(LeaderAndIsrRequest {
                to,
                controller_epoch: context.epoch,
                partition,
                state: context.partitions[partition],
                election: context.election,
            });
            next.requests.sort();
        })
    }

    /// zk-controller/fence/1: a broker rejects an older controller epoch, and ignores a leader epoch that it knows.
    fn handle_leader_and_isr(&self, state: &State, id: BrokerId, request: usize) -> Option<State> {
        step(state, state.brokers[id].connection.is_running(), |next| {
            let (me, request) = (&mut next.brokers[id], next.requests.remove(request));
            if self.has(Rule::RequestFence) && request.controller_epoch < me.controller_epoch {
                return;
            }
            me.controller_epoch = me.controller_epoch.max(request.controller_epoch);
            me.latest_election = me.latest_election.max(request.election);
            let order = |of: &LeaderAndIsr| {
                if self.has(Rule::LeaderEpochBump) { of.leader_epoch } else { of.zk_version }
            };
            if me
                .partitions
                .get(&request.partition)
                .is_some_and(|known| order(&request.state) <= order(known))
            {
                return;
            }
            next.history.deposed_controller_acted |= request.election < me.latest_election;
            if request.state.leader == Some(id) {
                let earlier =
                    next.history.leaders.insert((request.partition, request.state.leader_epoch), id);
                next.history.two_leaders_in_an_epoch |= earlier.is_some_and(|other| other != id);
            }
            me.partitions.insert(request.partition, request.state);
        })
    }

    /// zk-controller/partition/1: a leader writes a smaller ISR itself, conditional on the version that it knows.
    fn shrink_isr(
        &self,
        state: &State,
        id: BrokerId,
        partition: PartitionId,
        follower: BrokerId,
    ) -> Option<State> {
        let known = state.connected(id)?.partitions.get(&partition)?;
        let stale = self.has(Rule::IsrVersion) && known.zk_version != state.partitions[partition].zk_version;
        let enabled = known.leader == Some(id) && follower != id && known.isr.contains(&follower) && !stale;
        step(state, enabled, |next| {
            let mut new = *known;
            new.isr.remove(&follower);
            let written = next.write_partition(partition, new);
            next.brokers[id].partitions.insert(partition, written);
        })
    }
}

/// Sessions and faults.
impl ZooKeeper {
    /// zk-controller/session/3: after an expiry, the client has a new session before the broker learns of it.
    fn connect(&self, state: &State, id: BrokerId) -> Option<State> {
        step(state, !state.brokers[id].connection.is_open(), |next| {
            let me = &mut next.brokers[id];
            match (me.connection, me.phase) {
                (Expired, _) => me.expiry_pending = true,
                // zk-election/watch/4: within its session, it gets the events that it may have missed.
                (Disconnected, Phase::Watching) if state.controller.is_none() => me.phase = Phase::Notified,
                (Disconnected, Phase::Active) if !me.expiry_pending => me.context.broker_change = true,
                _ => {}
            }
            me.connection = Connected;
        })
    }

    fn disconnect(&self, state: &State, id: BrokerId) -> Option<State> {
        step(state, state.brokers[id].connection.is_open(), |next| {
            next.brokers[id].disconnect();
            next.history.faults += 1;
        })
    }

    fn pause(&self, state: &State, id: BrokerId) -> Option<State> {
        step(state, state.brokers[id].connection == Connected, |next| {
            next.brokers[id].connection = Paused;
            next.history.faults += 1;
        })
    }

    fn resume(&self, state: &State, id: BrokerId) -> Option<State> {
        step(state, state.brokers[id].connection == Paused, |next| next.brokers[id].connection = Connected)
    }

    /// The session outlives the process. Requests to the process are lost.
    fn crash(&self, state: &State, id: BrokerId) -> Option<State> {
        step(state, state.brokers[id].connection != Down, |next| {
            next.brokers[id] = Broker { connection: Down, ..Broker::default() }.into();
            next.rename_session(Session::Current(id), Session::Previous(id));
            next.requests.retain(|request| request.to != id);
            next.history.faults += 1;
        })
    }

    /// zk-controller/session/1: a session without heartbeats ends, and its znodes go in the same step.
    fn expire(&self, state: &State, session: Session) -> Option<State> {
        let id = session.client();
        let enabled = match session {
            Session::Current(_) => matches!(state.brokers[id].connection, Paused | Disconnected),
            _ => [state.controller, state.broker_ids[id]].contains(&Some(session)),
        };
        step(state, enabled, |next| {
            if session == Session::Current(id) {
                next.brokers[id].disconnect();
                next.brokers[id].connection = Expired;
            }
            if !self.has(Rule::ExpiryDeletes) {
                next.rename_session(session, Session::Ended(id));
            }
            if next.controller == Some(session) {
                next.controller = None;
                for broker in &mut next.brokers {
                    if broker.phase == Phase::Watching && broker.gets_watch_events() {
                        broker.phase = Phase::Notified;
                    }
                }
            }
            if next.broker_ids[id] == Some(session) {
                next.broker_ids[id] = None;
                for broker in next.brokers.iter_mut().filter(|it| it.context.same_broker_epoch.contains(&id))
                {
                    broker.context.same_broker_epoch.remove(&id);
                }
                next.fire_broker_change();
            }
        })
    }
}

/// Steps that only a flawed controller takes.
impl ZooKeeper {
    /// Against zk-controller/race/1, the epoch is incremented in a second request.
    fn increment_epoch(&self, state: &State, id: BrokerId) -> Option<State> {
        step(state, state.connected(id)?.phase == Phase::Created, |next| {
            next.controller_epoch += 1;
            next.brokers[id].context.epoch = next.controller_epoch;
            next.brokers[id].phase = Phase::Elected;
        })
    }

    /// Against zk-controller/fence/2, a controller follows `/controller_epoch`.
    fn adopt_epoch(&self, state: &State, id: BrokerId) -> Option<State> {
        let enabled = !self.has(Rule::OwnEpoch) && state.connected(id)?.phase == Phase::Active;
        step(state, enabled, |next| next.brokers[id].context.epoch = state.controller_epoch)
    }
}

impl Model for ZooKeeper {
    type State = State;
    type Action = Action;

    /// Every broker is registered, and in every ISR. Nobody leads.
    fn init_states(&self) -> Vec<State> {
        let ids = 0..usize::from(self.bounds.brokers);
        let partition = LeaderAndIsr { isr: ids.clone().collect(), ..LeaderAndIsr::default() };
        vec![State {
            brokers: vec![Broker { registered: true, ..Broker::default() }.into(); ids.len()],
            broker_ids: ids.map(|id| Some(Session::Current(id))).collect(),
            partitions: (0..self.bounds.partitions).map(|_| partition).collect(),
            ..State::default()
        }]
    }

    fn actions(&self, state: &State, actions: &mut Vec<Action>) {
        use Action::*;
        let ids = || 0..state.brokers.len();
        for (id, Broker { context, partitions, .. }) in state.brokers.iter().map(|it| &**it).enumerate() {
            actions.extend([false, true].map(|response_lost| CreateController { id, response_lost }));
            actions.extend([FindController(id), WatchController(id), HandleControllerDeletion(id)]);
            actions.extend([RegisterBroker(id), HandleExpiry(id), IncrementEpoch(id), AdoptEpoch(id)]);
            actions.extend([OnControllerFailover(id), HandleBrokerChange(id)]);
            actions.extend(context.live_brokers.iter().map(|&to| SendLeaderAndIsr { id, to }));
            for partition in 0..context.partitions.len() {
                let leaders = ids().map(Some).chain([None]);
                actions.extend(leaders.map(|leader| ElectLeader { id, partition, leader }));
            }
            for (&partition, _) in partitions.iter().filter(|(_, known)| known.leader == Some(id)) {
                actions.extend(ids().map(|follower| ShrinkIsr { id, partition, follower }));
            }
            actions.extend([Connect(id), Disconnect(id), Pause(id), Resume(id), Crash(id)]);
            actions.extend([Session::Current(id), Session::Previous(id)].map(Expire));
        }
        let receivers = state.requests.iter().map(|request| request.to);
        actions.extend(receivers.enumerate().map(|(request, id)| HandleLeaderAndIsr { id, request }));
        actions.push(StopFaults);
        actions.retain(|action| self.bounds.allow(state, action));
    }

    fn next_state(&self, state: &State, action: Action) -> Option<State> {
        match action {
            Action::RegisterBroker(id) => self.register_broker(state, id),
            Action::CreateController { id, response_lost } => {
                self.create_controller(state, id, response_lost)
            }
            Action::FindController(id) => self.find_controller(state, id),
            Action::WatchController(id) => self.watch_controller(state, id),
            Action::HandleControllerDeletion(id) => self.handle_controller_deletion(state, id),
            Action::HandleExpiry(id) => self.handle_expiry(state, id),
            Action::OnControllerFailover(id) => self.on_controller_failover(state, id),
            Action::HandleBrokerChange(id) => self.handle_broker_change(state, id),
            Action::ElectLeader { id, partition, leader } => self.elect_leader(state, id, partition, leader),
            Action::SendLeaderAndIsr { id, to } => self.send_leader_and_isr(state, id, to),
            Action::HandleLeaderAndIsr { id, request } => self.handle_leader_and_isr(state, id, request),
            Action::ShrinkIsr { id, partition, follower } => self.shrink_isr(state, id, partition, follower),
            Action::Connect(id) => self.connect(state, id),
            Action::Disconnect(id) => self.disconnect(state, id),
            Action::Pause(id) => self.pause(state, id),
            Action::Resume(id) => self.resume(state, id),
            Action::Crash(id) => self.crash(state, id),
            Action::Expire(session) => self.expire(state, session),
            Action::IncrementEpoch(id) => self.increment_epoch(state, id),
            Action::AdoptEpoch(id) => self.adopt_epoch(state, id),
            Action::StopFaults => step(state, true, |next| next.history.faults_stopped = true),
        }
    }

    fn properties(&self) -> Vec<Property<Self>> {
        properties::all(&self.bounds)
    }
}
