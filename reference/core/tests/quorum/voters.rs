//! Voter changes on real cores, under seeded schedules with partitions, crashes, lost log tails, wiped disks
//! and snapshots.
//!
//! The leader changes the voters whenever its core allows, without the driver's checks on which nodes are
//! running.

use std::collections::BTreeMap;
use std::time::Duration;

use highwater_core::batch::Voter;
use highwater_core::quorum::{
    ChangeError, Config, Effect, ElectionState, Input, Membership, Quorum, ReplicaKey, Request, Response,
    RoleName, Rules, SnapshotId, Timer, VoterChange,
};
use highwater_core::{Dice, Epoch, Extent, Instant, NodeId, Offset, Token, Uuid};
use highwater_lab::{Driver, Lab, log_view};

const NODES: usize = 5;

#[derive(Debug, Clone, PartialEq)]
struct Record {
    epoch: Epoch,
    voters: Option<Vec<Voter>>,
}

/// A node and its disk. `log` begins at offset 0, so it also stands for the content of the snapshot.
struct Node {
    key: ReplicaKey,
    initial: Option<Vec<Voter>>,
    saved: ElectionState,
    log: Vec<Record>,
    flushed: usize,
    snapshot: Option<SnapshotId>,
    core: Option<Quorum>,
}

enum Mail {
    Request { from: usize, to: usize, request: Request },
    Response { from: usize, to: usize, request: Request, response: Response, records: Vec<Record> },
    Flush { at: usize },
}

struct World {
    seed: u64,
    lab: Lab<usize, Mail>,
    pre_vote: bool,
    nodes: Vec<Node>,
    asked: BTreeMap<Token, (usize, Request)>,
    leaders: BTreeMap<Epoch, ReplicaKey>,
    /// The committed records, each with the epoch of the node that first saw it committed.
    committed: Vec<(Record, Epoch)>,
    /// How often each noteworthy event occurred.
    seen: BTreeMap<&'static str, u32>,
}

fn voter(key: ReplicaKey) -> Voter {
    Voter { key, endpoints: Vec::new(), kraft_version_min: 0, kraft_version_max: 1 }
}

impl Node {
    fn blank(key: ReplicaKey, initial: Option<Vec<Voter>>) -> Self {
        Self {
            key,
            initial,
            saved: ElectionState::default(),
            log: Vec::new(),
            flushed: 0,
            snapshot: None,
            core: None,
        }
    }

    fn sets(&self) -> impl Iterator<Item = (Offset, &Vec<Voter>)> {
        let logged =
            (0..).zip(&self.log).filter_map(|(offset, record)| Some((offset, record.voters.as_ref()?)));
        self.initial.iter().map(|voters| (-1, voters)).chain(logged)
    }

    fn voters_below(&self, end: Offset) -> Option<Vec<Voter>> {
        self.sets().take_while(|(offset, _)| *offset < end).last().map(|(_, voters)| voters.clone())
    }

    /// Appends a leader's batch, whose last record may be the core's voter set.
    fn append(&mut self, extent: Extent) {
        assert_eq!(extent.base, self.log.len() as Offset);
        let recorded = self.core.as_ref().and_then(Quorum::recorded_voters);
        for offset in extent.base..extent.end {
            let voters = recorded.filter(|(at, _)| *at == offset).map(|(_, voters)| voters.to_vec());
            self.log.push(Record { epoch: extent.epoch, voters });
        }
    }
}

impl World {
    fn new(seed: u64, voters: usize) -> Self {
        let key =
            |index: usize| ReplicaKey { id: NodeId(index as i32), directory: Uuid(100 + index as u128) };
        let initial: Vec<Voter> = (0..voters).map(|index| voter(key(index))).collect();
        let mut world = Self {
            seed,
            lab: Lab::new(seed),
            pre_vote: seed.is_multiple_of(3),
            nodes: (0..NODES)
                .map(|at| Node::blank(key(at), (at < voters).then(|| initial.clone())))
                .collect(),
            asked: BTreeMap::new(),
            leaders: BTreeMap::new(),
            committed: Vec::new(),
            seen: BTreeMap::new(),
        };
        (0..NODES).for_each(|at| world.start(at));
        world
    }

    fn below(&mut self, bound: usize) -> usize {
        self.lab.dice.below(bound as u64) as usize
    }

    fn saw(&mut self, what: &'static str) {
        *self.seen.entry(what).or_default() += 1;
    }

    fn core(&mut self, at: usize) -> &mut Quorum {
        self.nodes[at].core.as_mut().expect("a node starts again at once")
    }

    /// Starts a node from what is on its disk, as after a power failure.
    fn start(&mut self, at: usize) {
        let unflushed = self.nodes[at].log.len() - self.nodes[at].flushed;
        let kept = self.nodes[at].flushed + self.below(unflushed + 1);
        let node = &mut self.nodes[at];
        node.log.truncate(kept);
        node.flushed = kept;
        let (start, base_epoch) = node.snapshot.map_or((0, -1), |snapshot| (snapshot.end, snapshot.epoch));
        let view = log_view(start, base_epoch, node.log[start as usize..].iter().map(|record| record.epoch));
        let mut membership = Membership::default();
        membership.history.extend(node.voters_below(start).map(|voters| (start - 1, voters)));
        membership
            .history
            .extend(node.sets().filter(|(at, _)| *at >= start).map(|(at, set)| (at, set.clone())));
        membership.contacts =
            (0..NODES).filter(|other| *other != at).map(|other| NodeId(other as i32)).collect();
        let config = Config { pre_vote: self.pre_vote, ..Config::new(node.key, Vec::new()) };
        let dice = Dice::new(self.lab.dice.roll());
        let core = Quorum::open_with(
            config,
            membership,
            Rules::default(),
            node.saved,
            view,
            node.snapshot,
            dice,
            self.lab.now,
        );
        node.core = Some(core.unwrap_or_else(|error| panic!("seed {}: {error}", self.seed)));
        self.lab.crash(at);
        self.lab.start(at);
        self.drain(at, &[]);
    }

    fn handle(&mut self, at: usize, input: Input, records: &[Record]) {
        let now = self.lab.now;
        self.core(at).handle(now, input);
        self.drain(at, records);
    }

    /// Performs and checks a core's effects. `records` came with the input.
    fn drain(&mut self, at: usize, records: &[Record]) {
        let (now, seed) = (self.lab.now, self.seed);
        while let Some(effect) = self.core(at).poll() {
            let node = &mut self.nodes[at];
            let core = node.core.as_mut().unwrap();
            match effect {
                Effect::SaveElection(state) => node.saved = state,
                Effect::Truncate { end } => {
                    let undone = node.log.drain(end as usize..).any(|record| record.voters.is_some());
                    node.flushed = node.flushed.min(end as usize);
                    if undone {
                        self.saw("a change was truncated");
                    }
                }
                Effect::AppendLeaderChange { extent, .. } => {
                    let before = self.leaders.insert(extent.epoch, node.key);
                    assert_eq!(before, None, "seed {seed}: two leaders in epoch {}", extent.epoch);
                    let due = self.committed.iter().take_while(|(_, epoch)| *epoch < extent.epoch);
                    let has_all =
                        due.enumerate().all(|(offset, (record, _))| node.log.get(offset) == Some(record));
                    assert!(
                        has_all,
                        "seed {seed}: the leader of epoch {} lacks a committed record",
                        extent.epoch
                    );
                    let is_voter = core.is_voter();
                    node.append(extent);
                    if !is_voter {
                        self.saw("a leaving voter was elected");
                    }
                }
                Effect::AppendFetched { end } => {
                    for (offset, record) in (node.log.len() as Offset..end).zip(records) {
                        node.log.push(record.clone());
                        if let Some(voters) = &record.voters {
                            core.voters_fetched(now, offset, voters.clone()).unwrap();
                        }
                    }
                }
                Effect::Flush { .. } => self.lab.schedule_for(at, now, Mail::Flush { at }),
                Effect::WriteSnapshot { snapshot, .. } => core.handle(now, Input::Snapshot(snapshot)),
                Effect::RestartFromSnapshot(snapshot) => {
                    (node.log, node.flushed, node.snapshot) =
                        (records.to_vec(), records.len(), Some(snapshot));
                    let voters = node.voters_below(snapshot.end);
                    self.core(at).voters_restored(now, voters).unwrap();
                    self.saw("a snapshot was fetched");
                }
                Effect::Send { to, request } => {
                    self.lab.schedule(now, Mail::Request { from: at, to: to.0 as usize, request })
                }
                Effect::Reply { token, mut response } => {
                    let (to, request) = self.asked.remove(&token).unwrap();
                    let range = match &mut response {
                        Response::Fetch(fetched) if !fetched.records.is_empty() => {
                            fetched.records[0].base..fetched.records[fetched.records.len() - 1].end
                        }
                        Response::FetchSnapshot(part) if part.error.is_none() => {
                            (part.size, part.length) = (1, 1);
                            0..part.snapshot.end
                        }
                        _ => 0..0,
                    };
                    let records = node.log[range.start as usize..range.end as usize].to_vec();
                    self.lab.schedule(now, Mail::Response { from: at, to, request, response, records });
                }
                Effect::Committed { high_watermark } => {
                    for (offset, record) in node.log[..high_watermark as usize].iter().enumerate() {
                        match self.committed.get(offset) {
                            Some((known, _)) => {
                                assert!(known == record, "seed {seed}: offset {offset} was committed twice")
                            }
                            None => self.committed.push((record.clone(), core.epoch())),
                        }
                    }
                }
                Effect::Lead { .. } | Effect::Unlead { .. } => {}
            }
        }
        let node = &self.nodes[at];
        let in_force = node.core.as_ref().unwrap().recorded_voters().map(|(_, voters)| voters);
        let logged =
            node.log.iter().rev().find_map(|record| record.voters.as_deref()).or(node.initial.as_deref());
        assert!(in_force == logged, "seed {seed}: node {at} does not go by the last voters in its log");
    }

    /// Cuts off all nodes that are not in the bit set `connected`.
    fn connect(&mut self, connected: usize) {
        self.lab.isolated = (0..NODES).filter(|at| connected >> at & 1 == 0).collect();
    }

    fn expire(&mut self, at: usize, timer: Timer) {
        let now = self.lab.now;
        self.core(at).expire(now, timer);
        self.drain(at, &[]);
    }

    /// Whether a majority of these voters still have their disks, not counting that of `lost`.
    fn is_viable(&self, voters: &[Voter], lost: Option<usize>) -> bool {
        let has_disk = |voter: &&Voter| {
            let at = voter.key.id.0 as usize;
            self.nodes[at].key == voter.key && lost != Some(at)
        };
        voters.iter().filter(has_disk).count() * 2 > voters.len()
    }

    fn change(&mut self, at: usize, change: &VoterChange) -> Result<(), ChangeError> {
        let now = self.lab.now;
        let extent = self.core(at).change_voters(now, change)?;
        self.nodes[at].append(extent);
        self.drain(at, &[]);
        Ok(())
    }

    /// Adds a random node as a voter, or removes the voter with its id. Returns whether anything changed.
    fn change_at_random(&mut self, at: usize) -> bool {
        if self.core(at).role() != RoleName::Leader {
            return false;
        }
        let whom = self.below(NODES);
        let key = self.nodes[whom].key;
        let change =
            self.core(at).voters().key(key.id).map_or(VoterChange::Add(voter(key)), VoterChange::Remove);
        let Ok(after) = self.core(at).voters_after(&change) else { return false };
        if !self.is_viable(&after, None) {
            return false;
        }
        self.change(at, &change).unwrap();
        self.saw(match change {
            VoterChange::Remove(key) if key == self.nodes[at].key => "a leader removed itself",
            VoterChange::Remove(removed) if removed != key => "a wiped voter was removed",
            _ => "the voters changed",
        });
        true
    }

    fn fault(&mut self) {
        let at = self.below(NODES);
        match self.below(12) {
            0..3 => self.start(at),
            3 => {
                // Wipe only if every voter set that may still count keeps a majority, so that the quorum can
                // recover.
                let settled = self.committed.iter().rposition(|(record, _)| record.voters.is_some());
                let settled = settled.map_or(-1, |offset| offset as Offset);
                let mut sets =
                    self.nodes.iter().flat_map(Node::sets).filter(|(offset, _)| *offset >= settled);
                if sets.all(|(_, voters)| self.is_viable(voters, Some(at))) {
                    drop(sets);
                    let key =
                        ReplicaKey { id: NodeId(at as i32), directory: Uuid(self.lab.dice.roll().into()) };
                    self.nodes[at] = Node::blank(key, None);
                    self.start(at);
                }
            }
            4..7 => {
                let Some(end @ 1..) = self.core(at).high_watermark() else { return };
                let node = &mut self.nodes[at];
                let snapshot = SnapshotId { end, epoch: node.log[end as usize - 1].epoch };
                (node.snapshot, node.flushed) = (Some(snapshot), node.flushed.max(end as usize));
                let expected = node.voters_below(end);
                // A snapshot ends at a batch boundary, and the first batch has the voters.
                assert_eq!(self.core(at).voters_below(end), expected.as_deref());
                self.handle(at, Input::Snapshot(snapshot), &[]);
                self.core(at).forget_before(end);
            }
            _ => {}
        }
    }

    /// Connects some nodes, times one of them out, and delivers messages for a while. A leader that changes
    /// the voters is often cut off immediately.
    fn round(&mut self) {
        let mut connected = self.below(1 << NODES) | self.below(1 << NODES);
        let restless = self.below(NODES);
        connected |= 1 << restless;
        self.fault();
        for at in 0..NODES {
            self.expire(at, if at == restless { Timer::Fetch } else { Timer::Retry });
        }
        self.expire(restless, Timer::Election);
        for _ in 0..self.below(60) {
            if self.lab.queue.is_empty() {
                return;
            }
            let index = self.below(self.lab.queue.len().min(3));
            self.connect(connected);
            self.deliver(index);
            for at in 0..NODES {
                if connected >> at & 1 == 1 && self.below(2) == 0 && self.change_at_random(at) {
                    match self.below(3) {
                        0 => connected = 1 << at,
                        1 => connected = 1 << at | 1 << self.below(NODES),
                        _ => {}
                    }
                }
            }
        }
    }

    /// Runs with real timeouts and no faults until `done`.
    fn settle(&mut self, connected: usize, done: impl Fn(&Self) -> bool) {
        self.connect(connected);
        if self.pass_until(Duration::from_secs(3600), done) {
            return;
        }
        let shown = |node: &Node| {
            let core = node.core.as_ref().unwrap();
            let (log, voters) = (core.log(), core.voters().keys());
            let end = (log.last_epoch(), log.end(), core.high_watermark());
            format!("{:?} {:?} {:?} {end:?} {voters:?}", node.key, core.role(), core.election())
        };
        let nodes: Vec<String> = self.nodes.iter().map(shown).collect();
        panic!("seed {}: the quorum does not settle:\n{}", self.seed, nodes.join("\n"));
    }

    /// A voter that leads the latest epoch that had a leader, and has committed its whole log.
    fn leader(&self) -> Option<usize> {
        self.nodes.iter().position(|node| {
            let core = node.core.as_ref().unwrap();
            let is_latest = self.leaders.keys().next_back() == Some(&core.epoch());
            is_latest
                && core.is_active()
                && core.is_voter()
                && core.high_watermark() == Some(core.log().end())
        })
    }

    fn settled(seed: u64, voters: usize) -> (Self, usize) {
        let mut world = Self::new(seed, voters);
        world.settle(usize::MAX, |world| world.leader().is_some());
        let leader = world.leader().unwrap();
        (world, leader)
    }
}

impl Driver for World {
    type Id = usize;
    type Event = Mail;
    type Violation = String;

    fn lab(&mut self) -> &mut Lab<usize, Mail> {
        &mut self.lab
    }

    fn receive(&mut self, mail: Mail) {
        match mail {
            Mail::Flush { at } => {
                let node = &mut self.nodes[at];
                node.flushed = node.log.len();
                let through = node.flushed as Offset;
                self.handle(at, Input::Flushed { through }, &[]);
            }
            Mail::Request { from, to, request } if self.lab.reaches(from, to) => {
                let token = self.lab.token();
                self.asked.insert(token, (from, request.clone()));
                self.handle(to, Input::Request { token, request }, &[]);
            }
            Mail::Response { from, to, request, response, records } if self.lab.reaches(from, to) => {
                self.handle(to, Input::Response { from: NodeId(from as i32), request, response }, &records);
            }
            _ => {}
        }
    }

    fn deadline(&self, at: usize) -> Option<Instant> {
        self.nodes[at].core.as_ref()?.deadline()
    }

    fn wake(&mut self, at: usize) {
        let now = self.lab.now;
        self.core(at).elapse(now);
        self.drain(at, &[]);
    }
}

fn wander(seeds: std::ops::Range<u64>) {
    let mut seen = BTreeMap::<&str, u32>::new();
    for seed in seeds {
        let mut world = World::new(seed, [4, 2, 4, 3, 1][seed as usize % 5]);
        (0..25).for_each(|_| world.round());
        // Committed records must survive a restart of every node.
        (0..NODES).for_each(|at| world.start(at));
        world.settle(usize::MAX, |world| world.leader().is_some());
        world.seen.into_iter().for_each(|(what, count)| *seen.entry(what).or_default() += count);
    }
    assert!(seen.len() == 6 && seen.values().all(|count| *count >= 5), "too little was tried: {seen:?}");
}

#[test]
fn changes_under_faults_lose_nothing() {
    wander(0..300);
}

#[test]
#[ignore = "takes seconds: .ci/voters"]
fn changes_under_faults_lose_nothing_in_many_more_schedules() {
    wander(300..10_000);
}

#[test]
fn senseless_changes_are_refused() {
    let (mut world, leader) = World::settled(0, 1);
    let (own, other) = (world.nodes[0].key, world.nodes[1].key);
    let moved = ReplicaKey { directory: Uuid(7), ..own };
    for (change, expected) in [
        (VoterChange::Add(voter(moved)), ChangeError::Duplicate(own.id)),
        (VoterChange::Add(voter(ReplicaKey { directory: Uuid::ZERO, ..other })), ChangeError::InvalidKey),
        (VoterChange::Remove(moved), ChangeError::NotFound),
        (VoterChange::Update(voter(other)), ChangeError::NotFound),
        (VoterChange::Remove(own), ChangeError::LastVoter),
        (VoterChange::Upgrade(Vec::new()), ChangeError::Upgraded),
    ] {
        assert_eq!(world.change(leader, &change), Err(expected));
    }
    let add = VoterChange::Add(voter(other));
    assert_eq!(world.change(1, &add), Err(ChangeError::NotLeader));
    assert_eq!(world.change(leader, &add), Ok(()));
    assert_eq!(world.change(leader, &VoterChange::Remove(other)), Err(ChangeError::Pending));
}

/// `kraft/voters/3`
#[test]
fn new_leader_changes_nothing_before_it_commits() {
    let (mut world, old) = World::settled(0, 3);
    world.settle(usize::MAX, |world| world.lab.queue.is_empty());
    world.handle(old, Input::Resign, &[]);
    world.settle(usize::MAX, |world| world.leaders.len() == 2);
    let new = world.leaders.values().next_back().unwrap().id.0 as usize;
    let change = VoterChange::Remove(world.nodes[old].key);
    assert_eq!(world.change(new, &change), Err(ChangeError::EpochNotCommitted));
    world.settle(usize::MAX, |world| world.leader() == Some(new));
    assert_eq!(world.change(new, &change), Ok(()));
}

/// `kraft/voters/4`
#[test]
fn removed_leader_does_not_count_itself_and_resigns_at_the_commit() {
    let (mut world, leader) = World::settled(0, 3);
    world.change(leader, &VoterChange::Remove(world.nodes[leader].key)).unwrap();
    let (end, follower) = (world.core(leader).log().end(), (leader + 1) % 3);
    let has_it = |world: &World| {
        world.nodes[leader].core.as_ref().unwrap().reached(NodeId(follower as i32)) == Some(end)
    };
    world.settle(1 << leader | 1 << follower, has_it);
    assert!(world.core(leader).is_active() && world.committed.len() < end as usize);
    world.settle(usize::MAX, |world| world.committed.len() == end as usize);
    assert_eq!(world.core(leader).role(), RoleName::Observer);
}

/// `kraft/voters/4`: the other voter has the shorter log and needs this one's vote.
#[test]
fn voter_that_restarts_with_its_own_removal_uncommitted_finishes_it() {
    let (mut world, leader) = World::settled(0, 2);
    world.change(leader, &VoterChange::Remove(world.nodes[leader].key)).unwrap();
    world.settle(0, |world| world.lab.queue.is_empty());
    world.start(leader);
    world.settle(usize::MAX, |world| world.leader() == Some(1 - leader));
    assert_eq!(world.core(1 - leader).voters().count(), 1);
}
