//! A cluster of quorum cores. [`World::check`] checks the properties of `specs/kraft.md`.

use std::collections::BTreeMap;

use highwater_core::batch::Voter;
use highwater_core::quorum::{
    Config, Effect, Input, OpenError, Quorum, ReplicaKey, Request, Response, RoleName, Rules, Timer,
};
use highwater_core::{Epoch, NodeId, Offset, Rng, Token, Uuid};
use highwater_lab::host::{QuorumHost, QuorumRecord};
use highwater_lab::invariant::{commits_agree, logs_match, on_majority, rival_leader};
use highwater_lab::{Cluster, Lab};

use crate::quorum::show;

/// The number of records in one part of a snapshot.
const SNAPSHOT_PART: usize = 2;

/// A record. Values are unique.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Record {
    pub(crate) epoch: Epoch,
    pub(crate) value: String,
}

impl QuorumRecord for Record {
    fn epoch(&self) -> Epoch {
        self.epoch
    }

    fn control(epoch: Epoch, leader: NodeId, _: Option<&[Voter]>) -> Self {
        Self { epoch, value: format!("leader={leader}") }
    }
}

#[derive(Debug)]
pub(crate) struct Member {
    pub(crate) config: Config,
    host: QuorumHost<Record>,
    pub(crate) slow_disk: bool,
    /// Unanswered requests, with their senders.
    requests: BTreeMap<Token, (NodeId, Request)>,
}

pub(crate) type Envelope = highwater_lab::transcript::Envelope<NodeId, Body>;

#[derive(Debug, Clone)]
pub(crate) enum Body {
    Request(Request),
    Response { request: Request, response: Response, records: Vec<Record> },
}

/// The violated property, and how.
pub(crate) type Violation = String;

#[derive(Debug)]
pub(crate) struct World {
    pub(crate) lab: Lab<NodeId, Envelope>,
    pub(crate) rules: Rules,
    pub(crate) members: BTreeMap<NodeId, Member>,
    /// The most records in one fetch response.
    pub(crate) batch: usize,
    /// While this is set, no message arrives.
    pub(crate) holds_messages: bool,
    /// The leader of each epoch.
    leaders: BTreeMap<Epoch, NodeId>,
    /// All records that were ever committed.
    pub(crate) committed: Vec<Record>,
    seen: BTreeMap<NodeId, Offset>,
    values: u32,
}

impl World {
    pub(crate) fn new(rules: Rules) -> Self {
        Self {
            lab: Lab::new(0),
            rules,
            members: BTreeMap::new(),
            batch: usize::MAX,
            holds_messages: false,
            leaders: BTreeMap::new(),
            committed: Vec::new(),
            seen: BTreeMap::new(),
            values: 0,
        }
    }

    /// Adds a node with a blank disk, and starts it.
    pub(crate) fn add(&mut self, config: Config) {
        let id = config.me.id;
        let host = QuorumHost::formatted(None);
        self.members.insert(id, Member { config, host, slow_disk: false, requests: BTreeMap::new() });
        self.start(id).expect("a blank disk is in order");
    }

    pub(crate) fn start(&mut self, id: NodeId) -> Result<(), OpenError> {
        let member = self.members.get_mut(&id).expect("a member");
        let rng = Rng::new(id.0.unsigned_abs().into());
        let quorum = member.host.open(member.config.clone(), Vec::new(), self.rules, rng, self.lab.now)?;
        self.lab.story.tell(|| format!("{id} starts as {}", show::role(quorum)));
        self.lab.start(id);
        self.carry_out(id, &[]);
        Ok(())
    }

    /// Stops a node, which loses its unflushed records.
    pub(crate) fn crash(&mut self, id: NodeId) {
        let member = self.member(id);
        let lost = member.host.crash(member.host.log.flushed);
        let end = member.host.end();
        member.requests.clear();
        self.seen.remove(&id);
        self.lab.crash(id);
        if lost.is_empty() {
            self.lab.story.tell(|| format!("{id} stops"));
        } else {
            self.lab.story.tell(|| format!("{id} stops, losing {}", show::records(&lost, end)));
        }
    }

    /// Replaces a stopped node's disk with a blank one.
    pub(crate) fn wipe(&mut self, id: NodeId) {
        let member = self.member(id);
        member.host = QuorumHost::formatted(None);
        member.config.me.directory.0 += 100;
    }

    pub(crate) fn expire(&mut self, id: NodeId, timer: Timer) {
        self.act(id, &[], |quorum, now| quorum.expire(now, timer));
    }

    pub(crate) fn input(&mut self, id: NodeId, input: Input) {
        self.act(id, &[], |quorum, now| quorum.handle(now, input));
    }

    /// Appends a record. Returns false if the node does not lead.
    pub(crate) fn append(&mut self, id: NodeId, value: Option<&str>) -> bool {
        self.values += 1;
        let value = value.map_or_else(|| format!("v{}", self.values), str::to_owned);
        let appended = self.call(id, |host, now| host.append(now, |epoch| Record { epoch, value }));
        let Some(offset) = appended else { return false };
        let records = &self.members[&id].host.log.records[offset as usize..];
        self.lab.story.tell(|| format!("{id} appends {}", show::records(records, offset)));
        self.carry_out(id, &[]);
        true
    }

    /// The state machine of a node takes a snapshot.
    pub(crate) fn take_snapshot(&mut self, id: NodeId, end: Offset) {
        self.call(id, |host, now| host.take_snapshot(now, end));
        self.carry_out(id, &[]);
    }

    pub(crate) fn forget_before(&mut self, id: NodeId, start: Offset) {
        self.host_mut(id).forget_before(start);
        let start = self.host(id).start;
        self.lab.story.tell(|| format!("{id} log starts at {start}"));
    }

    /// Delivers a message and keeps it in flight.
    pub(crate) fn duplicate(&mut self, index: usize) {
        self.on_event(self.lab.queue[index].clone());
    }

    /// Drops a message. With `tell_sender`, the sender of a request learns that it failed.
    pub(crate) fn lose(&mut self, index: usize, tell_sender: bool) {
        let envelope = self.lab.queue.remove(index);
        self.lab.story.tell(|| envelope.show("-x"));
        if let (true, Body::Request(request)) = (tell_sender, envelope.body) {
            self.input(envelope.from, Input::Failed { to: envelope.to, request });
        }
    }

    pub(crate) fn member(&mut self, id: NodeId) -> &mut Member {
        self.members.get_mut(&id).expect("a member")
    }

    /// Formats one line per node.
    pub(crate) fn status(&self) -> String {
        let line = |(id, member): (&NodeId, &Member)| {
            let host = &member.host;
            let log = show::records(&host.log.records[host.start as usize..], host.start);
            let Some(quorum) = &host.core else { return format!("{id} is down {log}\n") };
            format!("{id} {}, hw={} {log}\n", show::role(quorum), quorum.high_watermark().unwrap_or(0))
        };
        self.members.iter().map(line).collect()
    }
}

impl Cluster for World {
    type Id = NodeId;
    type Event = Envelope;
    type Host = QuorumHost<Record>;

    fn lab_mut(&mut self) -> &mut Lab<NodeId, Envelope> {
        &mut self.lab
    }

    fn host(&self, id: NodeId) -> &Self::Host {
        &self.members[&id].host
    }

    fn host_mut(&mut self, id: NodeId) -> &mut Self::Host {
        &mut self.member(id).host
    }

    fn has_slow_disk(&self, id: NodeId) -> bool {
        self.members[&id].slow_disk
    }

    fn after_step(&mut self, id: NodeId) {
        self.host_mut(id).widen_flush();
    }

    fn can_happen(&self, _index: usize) -> bool {
        !self.holds_messages
    }

    fn role(quorum: &Quorum) -> Option<String> {
        Some(show::role(quorum))
    }

    fn on_event(&mut self, envelope: Envelope) {
        let (from, to) = (envelope.from, envelope.to);
        if !self.lab.reaches(from, to) || self.core(to).is_none() {
            return self.lab.story.tell(|| envelope.show("-x"));
        }
        self.lab.story.tell(|| envelope.show("->"));
        match envelope.body {
            Body::Request(request) => {
                let token = self.lab.token();
                self.member(to).requests.insert(token, (from, request.clone()));
                self.input(to, Input::Request { token, request });
            }
            Body::Response { request, response, records } => {
                self.act(to, &records, |core, now| {
                    core.handle(now, Input::Response { from, request, response })
                });
            }
        }
    }

    fn on_effect(&mut self, id: NodeId, effect: Effect, arrived: &[Record]) {
        if self.lab.story.is_recording()
            && let Some(text) = show::effect(&effect, arrived)
        {
            self.lab.story.tell(|| format!("  {id} {text}"));
        }
        match effect {
            Effect::Send { to, request } => {
                self.lab.send(Envelope { from: id, to, body: Body::Request(request) })
            }
            Effect::Reply { token, mut response } => {
                let (to, request) =
                    self.member(id).requests.remove(&token).expect("a request gets one response");
                let records = self.host(id).read(&mut response, self.batch, SNAPSHOT_PART);
                self.lab.send(Envelope { from: id, to, body: Body::Response { request, response, records } });
            }
            _ => {}
        }
    }
}

/// The properties.
impl World {
    /// Checks every property. Call it after each step.
    pub(crate) fn check(&mut self) -> Result<(), Violation> {
        let up: Vec<NodeId> = self.members.keys().copied().filter(|id| self.core(*id).is_some()).collect();
        for &id in &up {
            self.check_node(id)?;
        }
        for (index, &left) in up.iter().enumerate() {
            for &right in &up[index + 1..] {
                let log = |id| &self.members[id].host.log.records;
                if !logs_match(log(&left), log(&right), |record| record.epoch) {
                    return Err(format!(
                        "log-matching: {left} and {right} differ before a record of the same epoch"
                    ));
                }
            }
        }
        self.check_committed_durable()
    }

    fn check_node(&mut self, id: NodeId) -> Result<(), Violation> {
        let host = &self.members[&id].host;
        let quorum = host.core.as_ref().expect("it is up");
        let mut view = host.view();
        view.flushed_only_to(quorum.log().flushed());
        if *quorum.log() != view {
            return Err(format!("log-view: {id} has {:?} where the log is {view:?}", quorum.log()));
        }
        if quorum.log().flushed() > host.log.flushed as Offset {
            return Err(format!("log-view: {id} believes more to be flushed than is"));
        }
        if quorum.log().last_epoch() > quorum.epoch() {
            return Err(format!("epoch: {id} has records of a later epoch than its own"));
        }
        #[cfg(feature = "flaws")]
        let is_durable = self.rules.durable_vote && self.rules.durable_epoch;
        #[cfg(not(feature = "flaws"))]
        let is_durable = true;
        if is_durable && quorum.election() != host.election {
            return Err(format!("durable: {id} is {:?}, saved is {:?}", quorum.election(), host.election));
        }
        if quorum.role() == RoleName::Leader {
            if let Some(known) = rival_leader(&mut self.leaders, quorum.epoch(), id) {
                return Err(format!("election-safety: {known} and {id} lead epoch {}", quorum.epoch()));
            }
            if !quorum.is_voter() {
                return Err(format!("leader-is-voter: {id} leads"));
            }
        }
        let high_watermark = quorum.high_watermark().unwrap_or(0);
        let seen = self.seen.insert(id, high_watermark).unwrap_or(0);
        if high_watermark < seen {
            return Err(format!("high-watermark-monotone: {id} from {seen} to {high_watermark}"));
        }
        let passed = usize::try_from(high_watermark).expect("an offset");
        if passed > host.log.records.len() {
            return Err(format!("state-machine-safety: {id} has lost what it held for committed"));
        }
        if !commits_agree(&mut self.committed, &host.log.records[..passed]) {
            return Err(format!("state-machine-safety: {id} holds something else for committed"));
        }
        if quorum.role() == RoleName::Leader && !host.log.records.starts_with(&self.committed) {
            let newest = self.leaders.keys().max() == Some(&quorum.epoch());
            if newest {
                return Err(format!("leader-completeness: {id} leads without what was committed"));
            }
        }
        Ok(())
    }

    fn check_committed_durable(&self) -> Result<(), Violation> {
        let voters = self.members.values().next().map_or(0, |member| member.config.voters.len());
        let intact = self.members.values().filter(|member| member.config.voters.contains(&member.config.me));
        let logs: Vec<&[Record]> = intact.map(|member| member.host.log.durable()).collect();
        // A wiped disk takes its copy with it.
        if logs.len() < voters || on_majority(&self.committed, &logs) {
            return Ok(());
        }
        Err(format!("committed-durable: fewer than a majority hold all {} records", self.committed.len()))
    }
}

/// Starts voters n1, n2, ..., followed by the observers.
pub(crate) fn cluster(rules: Rules, voters: i32, observers: i32, configure: impl Fn(&mut Config)) -> World {
    let mut world = World::new(rules);
    let key = |id: i32| ReplicaKey { id: NodeId(id), directory: Uuid(id.unsigned_abs().into()) };
    let set: Vec<ReplicaKey> = (1..=voters).map(key).collect();
    for id in 1..=voters + observers {
        let mut config = Config::timeless(key(id), set.clone());
        configure(&mut config);
        world.add(config);
    }
    world
}
