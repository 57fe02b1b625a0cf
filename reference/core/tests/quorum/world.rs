//! The lab's driver for quorum cores, with logs in memory. [`World::check`] checks the properties of `specs/kraft.md`.

use std::collections::BTreeMap;

use highwater_core::quorum::{
    Config, Effect, ElectionState, FetchResponse, FetchSnapshotResponse, Input, OpenError, Quorum,
    ReplicaKey, Request, Response, RoleName, Rules, SnapshotId, Timer,
};
use highwater_core::{Dice, Epoch, Extent, Instant, LogView, NO_EPOCH, NodeId, Offset, Token, Uuid};
use highwater_lab::invariant::{commits_agree, logs_match, on_majority, rival_leader};
use highwater_lab::{Driver, Lab, Log, log_view};

use crate::quorum::show;

/// A record. Values are unique.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Record {
    pub(crate) epoch: Epoch,
    pub(crate) value: String,
}

/// What survives a crash, except for the log's unflushed tail.
#[derive(Debug, Clone, Default)]
struct Disk {
    saved: ElectionState,
    /// All records from offset 0, including those before `start`.
    log: Log<Record>,
    start: Offset,
    snapshot: Option<(SnapshotId, Vec<Record>)>,
}

/// A node: its core while it is up, and its disk.
#[derive(Debug)]
pub(crate) struct Member {
    pub(crate) config: Config,
    pub(crate) quorum: Option<Quorum>,
    disk: Disk,
    /// The part of a snapshot fetched so far.
    fetched: Vec<Record>,
    /// Whether a flush waits for [`World::flush`].
    pub(crate) slow_disk: bool,
    flush: Option<Offset>,
    /// Unanswered requests, with their senders.
    asked: BTreeMap<Token, (NodeId, Request)>,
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
        let member = Member {
            config,
            quorum: None,
            disk: Disk::default(),
            fetched: Vec::new(),
            slow_disk: false,
            flush: None,
            asked: BTreeMap::new(),
        };
        self.members.insert(id, member);
        self.start(id).expect("a blank disk is in order");
    }

    pub(crate) fn core(&self, id: NodeId) -> Option<&Quorum> {
        self.members.get(&id)?.quorum.as_ref()
    }

    pub(crate) fn start(&mut self, id: NodeId) -> Result<(), OpenError> {
        let (now, rules) = (self.lab.now, self.rules);
        let member = self.members.get_mut(&id).expect("a member");
        let seed = u64::from(id.0.unsigned_abs());
        let snapshot = member.disk.snapshot.as_ref().map(|(snapshot, _)| *snapshot);
        let log = member.disk.view();
        let quorum = Quorum::open(
            member.config.clone(),
            rules,
            member.disk.saved,
            log,
            snapshot,
            Dice::new(seed),
            now,
        )?;
        self.lab.story.tell(|| format!("{id} starts as {}", show::role(&quorum)));
        self.member(id).quorum = Some(quorum);
        self.lab.start(id);
        self.carry_out(id, None);
        Ok(())
    }

    /// Stops a node, which loses its unflushed records.
    pub(crate) fn crash(&mut self, id: NodeId) {
        let member = self.members.get_mut(&id).expect("a member");
        let lost = member.disk.log.crash();
        let end = member.disk.end();
        member.quorum = None;
        member.asked.clear();
        member.fetched.clear();
        member.flush = None;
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
        member.disk = Disk::default();
        member.config.me.directory.0 += 100;
    }

    pub(crate) fn expire(&mut self, id: NodeId, timer: Timer) {
        let now = self.lab.now;
        self.act(id, None, |quorum| quorum.expire(now, timer));
    }

    pub(crate) fn input(&mut self, id: NodeId, input: Input) {
        let now = self.lab.now;
        self.act(id, None, |quorum| quorum.handle(now, input));
    }

    /// Completes the pending flush of a node with a slow disk.
    pub(crate) fn flush(&mut self, id: NodeId) {
        let member = self.member(id);
        if member.flush.take().is_some() {
            member.disk.log.flushed = member.disk.log.records.len();
            let through = member.disk.end();
            self.input(id, Input::Flushed { through });
        }
    }

    /// Appends a record. Returns false if the node does not lead.
    pub(crate) fn append(&mut self, id: NodeId, value: Option<&str>) -> bool {
        self.values += 1;
        let value = value.map_or_else(|| format!("v{}", self.values), str::to_owned);
        let now = self.lab.now;
        let Some(quorum) = self.member(id).quorum.as_mut() else { return false };
        let epoch = quorum.epoch();
        let Ok(extent) = quorum.append(now, epoch, 1) else { return false };
        let record = Record { epoch, value };
        self.lab
            .story
            .tell(|| format!("{id} appends {}", show::records(std::slice::from_ref(&record), extent.base)));
        self.member(id).disk.log.records.push(record);
        self.carry_out(id, None);
        true
    }

    /// The state machine of a node takes a snapshot.
    pub(crate) fn take_snapshot(&mut self, id: NodeId, end: Offset) {
        let member = self.member(id);
        let records = member.disk.log.records[..usize::try_from(end).expect("an offset")].to_vec();
        let epoch = records.last().expect("a record").epoch;
        let snapshot = SnapshotId { end, epoch };
        member.disk.snapshot = Some((snapshot, records));
        self.input(id, Input::Snapshot(snapshot));
    }

    pub(crate) fn forget_before(&mut self, id: NodeId, start: Offset) {
        let member = self.member(id);
        if let Some(quorum) = &mut member.quorum {
            member.disk.start = quorum.forget_before(start);
            member.disk.log.flushed = quorum.log().flushed() as usize;
        }
        let start = member.disk.start;
        self.lab.story.tell(|| format!("{id} log starts at {start}"));
    }

    /// Delivers a message and keeps it in flight.
    pub(crate) fn duplicate(&mut self, index: usize) {
        self.receive(self.lab.queue[index].clone());
    }

    /// Drops a message. With `tell_sender`, the sender of a request learns that it failed.
    pub(crate) fn lose(&mut self, index: usize, tell_sender: bool) {
        let envelope = self.lab.queue.remove(index);
        self.lab.story.tell(|| envelope.show("-x"));
        if let (true, Body::Request(request)) = (tell_sender, envelope.body) {
            self.input(envelope.from, Input::Failed { to: envelope.to, request });
        }
    }

    /// Calls a core, and applies its effects. `came` are the records of the response being handled.
    fn act(&mut self, id: NodeId, came: Option<&[Record]>, action: impl FnOnce(&mut Quorum)) {
        let is_recording = self.lab.story.is_recording();
        let Some(quorum) = self.member(id).quorum.as_mut() else { return };
        let before = is_recording.then(|| show::role(quorum));
        action(quorum);
        if let Some(after) =
            before.and_then(|before| Some(show::role(quorum)).filter(|after| *after != before))
        {
            self.lab.story.tell(|| format!("  {id} is {after}"));
        }
        self.carry_out(id, came);
    }

    fn carry_out(&mut self, id: NodeId, came: Option<&[Record]>) {
        while let Some(effect) = self.member(id).quorum.as_mut().and_then(Quorum::poll) {
            self.carry_out_one(id, came, effect);
        }
        let member = self.member(id);
        if !member.slow_disk && member.flush.is_some() {
            self.flush(id);
        }
    }

    fn carry_out_one(&mut self, id: NodeId, came: Option<&[Record]>, effect: Effect) {
        if self.lab.story.is_recording()
            && let Some(told) = show::effect(&effect)
        {
            self.lab.story.tell(|| format!("  {id} {told}"));
        }
        let came = || came.expect("an answer is being handled");
        let member = self.members.get_mut(&id).expect("a member");
        match effect {
            Effect::SaveElection(saved) => member.disk.saved = saved,
            Effect::Truncate { end } => {
                member.disk.log.truncate(end as usize);
                member.flush = None;
            }
            Effect::AppendLeaderChange { extent, leader, .. } => {
                assert_eq!(extent.base, member.disk.end(), "{id} appends at the end of its log");
                let value = format!("leader={leader}");
                member.disk.log.records.push(Record { epoch: extent.epoch, value });
            }
            Effect::AppendFetched { end } => {
                self.lab
                    .story
                    .tell(|| format!("  {id} appends {}", show::records(came(), member.disk.end())));
                member.disk.log.records.extend_from_slice(came());
                assert_eq!(end, member.disk.end(), "{id} appends all that came");
            }
            Effect::Flush { through } => member.flush = Some(through),
            Effect::WriteSnapshot { snapshot, position, complete } => {
                assert_eq!(position, member.fetched.len() as u64, "{id} writes parts in order");
                member.fetched.extend_from_slice(came());
                if complete {
                    member.disk.snapshot = Some((snapshot, std::mem::take(&mut member.fetched)));
                    self.input(id, Input::Snapshot(snapshot));
                }
            }
            Effect::RestartFromSnapshot(snapshot) => {
                let (known, records) = member.disk.snapshot.clone().expect("a complete snapshot");
                assert_eq!(known, snapshot, "{id} restarts from its snapshot");
                (member.disk.start, member.disk.log) = (snapshot.end, Log::flushed(records));
                member.fetched.clear();
            }
            Effect::Send { to, request } => {
                if let Request::FetchSnapshot(part) = &request
                    && part.position == 0
                {
                    member.fetched.clear();
                }
                self.lab.send(Envelope { from: id, to, body: Body::Request(request) });
            }
            Effect::Reply { token, response } => {
                let (to, request) = member.asked.remove(&token).expect("a request is answered once");
                let (response, records) = member.disk.attach(response, self.batch);
                let body = Body::Response { request, response, records };
                self.lab.send(Envelope { from: id, to, body });
            }
            Effect::Committed { .. } | Effect::Lead { .. } | Effect::Unlead { .. } => {}
        }
    }

    pub(crate) fn member(&mut self, id: NodeId) -> &mut Member {
        self.members.get_mut(&id).expect("a member")
    }

    /// Formats one line per node.
    pub(crate) fn status(&self) -> String {
        let line = |(id, member): (&NodeId, &Member)| {
            let disk = &member.disk;
            let log = show::records(&disk.log.records[disk.start as usize..], disk.start);
            let Some(quorum) = &member.quorum else { return format!("{id} is down {log}\n") };
            format!("{id} {}, hw={} {log}\n", show::role(quorum), quorum.high_watermark().unwrap_or(0))
        };
        self.members.iter().map(line).collect()
    }
}

impl Driver for World {
    type Id = NodeId;
    type Event = Envelope;
    type Violation = Violation;

    fn lab(&mut self) -> &mut Lab<NodeId, Envelope> {
        &mut self.lab
    }

    fn deadline(&self, id: NodeId) -> Option<Instant> {
        self.core(id)?.deadline()
    }

    fn wake(&mut self, id: NodeId) {
        let now = self.lab.now;
        self.act(id, None, |quorum| quorum.elapse(now));
    }

    fn is_ready(&self, _index: usize) -> bool {
        !self.holds_messages
    }

    fn receive(&mut self, envelope: Envelope) {
        let (from, to, now) = (envelope.from, envelope.to, self.lab.now);
        if !self.lab.reaches(from, to) || self.core(to).is_none() {
            return self.lab.story.tell(|| envelope.show("-x"));
        }
        self.lab.story.tell(|| envelope.show("->"));
        match envelope.body {
            Body::Request(request) => {
                let token = self.lab.token();
                self.member(to).asked.insert(token, (from, request.clone()));
                self.input(to, Input::Request { token, request });
            }
            Body::Response { request, response, records } => {
                let input = Input::Response { from, request, response };
                self.act(to, Some(&records), |quorum| quorum.handle(now, input));
            }
        }
    }
}

/// The properties.
impl World {
    /// Checks every property. Call it after each step.
    pub(crate) fn check(&mut self) -> Result<(), Violation> {
        let up: Vec<NodeId> =
            self.members.iter().filter(|(_, member)| member.quorum.is_some()).map(|(id, _)| *id).collect();
        for &id in &up {
            self.check_node(id)?;
        }
        for (index, &left) in up.iter().enumerate() {
            for &right in &up[index + 1..] {
                let log = |id| &self.members[id].disk.log.records;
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
        let member = &self.members[&id];
        let quorum = member.quorum.as_ref().expect("it is up");
        let disk = &member.disk;
        let mut view = disk.view();
        view.flushed_only_to(quorum.log().flushed());
        if *quorum.log() != view {
            return Err(format!("log-view: {id} has {:?} where the log is {view:?}", quorum.log()));
        }
        if quorum.log().flushed() > disk.log.flushed as Offset {
            return Err(format!("log-view: {id} believes more to be flushed than is"));
        }
        if quorum.log().last_epoch() > quorum.epoch() {
            return Err(format!("epoch: {id} has records of a later epoch than its own"));
        }
        if self.rules == Rules::default() && quorum.election() != disk.saved {
            return Err(format!("durable: {id} is {:?}, saved is {:?}", quorum.election(), disk.saved));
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
        if passed > disk.log.records.len() {
            return Err(format!("state-machine-safety: {id} has lost what it held for committed"));
        }
        if !commits_agree(&mut self.committed, &disk.log.records[..passed]) {
            return Err(format!("state-machine-safety: {id} holds something else for committed"));
        }
        if quorum.role() == RoleName::Leader && !disk.log.records.starts_with(&self.committed) {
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
        let logs: Vec<&[Record]> = intact.map(|member| member.disk.log.durable()).collect();
        // A wiped disk takes its copy with it.
        if logs.len() < voters || on_majority(&self.committed, &logs) {
            return Ok(());
        }
        Err(format!("committed-durable: fewer than a majority hold all {} records", self.committed.len()))
    }
}

impl Disk {
    fn end(&self) -> Offset {
        self.log.records.len() as Offset
    }

    fn view(&self) -> LogView {
        let (forgotten, kept) = self.log.records.split_at(self.start as usize);
        let base_epoch = forgotten.last().map_or(NO_EPOCH, |record| record.epoch);
        log_view(self.start, base_epoch, kept.iter().map(|record| record.epoch))
    }

    /// Reads the records or snapshot part that a response carries.
    fn attach(&self, response: Response, batch: usize) -> (Response, Vec<Record>) {
        match response {
            Response::Fetch(response) => {
                let mut records = Vec::new();
                let mut extents = Vec::new();
                for extent in &response.records {
                    let end = extent.end.min(extent.base + (batch.min(1 << 30) - records.len()) as Offset);
                    if end > extent.base {
                        extents.push(Extent { end, ..*extent });
                        records.extend_from_slice(&self.log.records[extent.base as usize..end as usize]);
                    }
                }
                (Response::Fetch(FetchResponse { records: extents, ..response }), records)
            }
            Response::FetchSnapshot(response) if response.error.is_none() => {
                let (_, whole) = self.snapshot.as_ref().expect("the snapshot that is served");
                let rest = &whole[response.position as usize..];
                let part = &rest[..rest.len().min(2)];
                let (size, length) = (whole.len() as u64, part.len() as u64);
                (Response::FetchSnapshot(FetchSnapshotResponse { size, length, ..response }), part.to_vec())
            }
            response => (response, Vec::new()),
        }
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
