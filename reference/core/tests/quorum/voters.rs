//! Voter changes on real cores, under seeded schedules with partitions, crashes, lost log tails, wiped disks
//! and snapshots.
//!
//! The leader changes the voters whenever its core allows, without the driver's checks on which nodes are
//! running.

use std::collections::BTreeMap;
use std::time::Duration;

use highwater_core::batch::Voter;
use highwater_core::quorum::{
    ChangeError, Config, Effect, Input, Quorum, ReplicaKey, Request, Response, RoleName, Rules, Timer,
    VoterChange,
};
use highwater_core::{Epoch, NodeId, Offset, Rng, Token, Uuid};
use highwater_lab::host::{QuorumHost, QuorumRecord};
use highwater_lab::invariant::commits_agree;
use highwater_lab::{Cluster, Driver, Lab};

const NODES: usize = 5;

#[derive(Debug, Clone, PartialEq)]
struct Record {
    epoch: Epoch,
    voters: Option<Vec<Voter>>,
}

impl QuorumRecord for Record {
    fn epoch(&self) -> Epoch {
        self.epoch
    }

    fn control(epoch: Epoch, _: NodeId, voters: Option<&[Voter]>) -> Self {
        Self { epoch, voters: voters.map(<[Voter]>::to_vec) }
    }

    fn voters(&self) -> Option<&[Voter]> {
        self.voters.as_deref()
    }
}

struct Node {
    key: ReplicaKey,
    host: QuorumHost<Record>,
    /// The number of voter sets on its disk after its last write.
    sets: usize,
}

enum Event {
    Request { from: usize, to: usize, request: Request },
    Response { from: usize, to: usize, request: Request, response: Response, records: Vec<Record> },
    Flush { at: usize },
}

struct World {
    seed: u64,
    lab: Lab<usize, Event>,
    pre_vote: bool,
    nodes: Vec<Node>,
    requests: BTreeMap<Token, (usize, Request)>,
    leaders: BTreeMap<Epoch, ReplicaKey>,
    committed: Vec<Record>,
    /// For each of those, the epoch of the node that first saw it committed.
    committed_in: Vec<Epoch>,
    /// How often each noteworthy event occurred.
    seen: BTreeMap<&'static str, u32>,
}

fn voter(key: ReplicaKey) -> Voter {
    Voter { key, endpoints: Vec::new(), kraft_version_min: 0, kraft_version_max: 1 }
}

impl Node {
    fn blank(key: ReplicaKey, initial: Option<Vec<Voter>>) -> Self {
        Self { key, host: QuorumHost::formatted(initial), sets: 0 }
    }

    fn core(&self) -> &Quorum {
        self.host.core.as_ref().expect("a node starts again at once")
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
            requests: BTreeMap::new(),
            leaders: BTreeMap::new(),
            committed: Vec::new(),
            committed_in: Vec::new(),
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

    fn quorum(&self, at: usize) -> &Quorum {
        self.nodes[at].core()
    }

    /// Starts a node from what is on its disk, as after a power failure.
    fn start(&mut self, at: usize) {
        let log = &self.nodes[at].host.log;
        let (flushed, unflushed) = (log.flushed, log.records.len() - log.flushed);
        let kept = flushed + self.below(unflushed + 1);
        let node = &mut self.nodes[at];
        node.host.crash(kept);
        let contacts = (0..NODES).filter(|other| *other != at).map(|other| NodeId(other as i32)).collect();
        let config = Config { pre_vote: self.pre_vote, ..Config::new(node.key, Vec::new()) };
        let rng = Rng::new(self.lab.dice.roll());
        if let Err(error) = node.host.open(config, contacts, Rules::default(), rng, self.lab.now) {
            panic!("seed {}: {error}", self.seed);
        }
        node.sets = node.host.voter_sets().count();
        self.lab.crash(at);
        self.lab.start(at);
        self.carry_out(at, &[]);
    }

    fn handle(&mut self, at: usize, input: Input, records: &[Record]) {
        self.act(at, records, |core, now| core.handle(now, input));
    }

    /// Cuts off all nodes that are not in the bit set `connected`.
    fn connect(&mut self, connected: usize) {
        self.lab.isolated = (0..NODES).filter(|at| connected >> at & 1 == 0).collect();
    }

    fn expire(&mut self, at: usize, timer: Timer) {
        self.act(at, &[], |core, now| core.expire(now, timer));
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
        let node = &mut self.nodes[at];
        let extent = node.host.core.as_mut().unwrap().change_voters(self.lab.now, change)?;
        node.host.append_control(extent, node.key.id);
        self.carry_out(at, &[]);
        Ok(())
    }

    /// Adds a random node as a voter, or removes the voter with its id. Returns whether anything changed.
    fn change_at_random(&mut self, at: usize) -> bool {
        if self.quorum(at).role() != RoleName::Leader {
            return false;
        }
        let whom = self.below(NODES);
        let key = self.nodes[whom].key;
        let change =
            self.quorum(at).voters().key(key.id).map_or(VoterChange::Add(voter(key)), VoterChange::Remove);
        let Ok(after) = self.quorum(at).voters_after(&change) else { return false };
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
                let settled = self.committed.iter().rposition(|record| record.voters.is_some());
                let settled = settled.map_or(-1, |offset| offset as Offset);
                let mut sets = self
                    .nodes
                    .iter()
                    .flat_map(|node| node.host.voter_sets())
                    .filter(|(offset, _)| *offset >= settled);
                if sets.all(|(_, voters)| self.is_viable(voters, Some(at))) {
                    drop(sets);
                    let key =
                        ReplicaKey { id: NodeId(at as i32), directory: Uuid(self.lab.dice.roll().into()) };
                    self.nodes[at] = Node::blank(key, None);
                    self.start(at);
                }
            }
            4..7 => {
                let Some(end @ 1..) = self.quorum(at).high_watermark() else { return };
                // A snapshot ends at a batch boundary, and the first batch has the voters.
                assert_eq!(self.quorum(at).voters_below(end), self.host(at).voters_below(end));
                self.call(at, |host, now| host.take_snapshot(now, end));
                self.carry_out(at, &[]);
                self.host_mut(at).forget_before(end);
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
            let core = node.core();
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
            let core = node.core();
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

impl Cluster for World {
    type Id = usize;
    type Event = Event;
    type Host = QuorumHost<Record>;

    fn lab_mut(&mut self) -> &mut Lab<usize, Event> {
        &mut self.lab
    }

    fn host(&self, at: usize) -> &Self::Host {
        &self.nodes[at].host
    }

    fn host_mut(&mut self, at: usize) -> &mut Self::Host {
        &mut self.nodes[at].host
    }

    fn has_slow_disk(&self, _: usize) -> bool {
        true
    }

    fn after_step(&mut self, at: usize) {
        self.host_mut(at).widen_flush();
        let in_force = self.quorum(at).recorded_voters().map(|(_, voters)| voters);
        let logged = self.nodes[at].host.voters_below(Offset::MAX);
        assert!(
            in_force == logged,
            "seed {}: node {at} does not go by the last voters in its log",
            self.seed
        );
    }

    fn on_event(&mut self, event: Event) {
        match event {
            Event::Flush { at } => self.flush(at),
            Event::Request { from, to, request } if self.lab.reaches(from, to) => {
                let token = self.lab.token();
                self.requests.insert(token, (from, request.clone()));
                self.handle(to, Input::Request { token, request }, &[]);
            }
            Event::Response { from, to, request, response, records } if self.lab.reaches(from, to) => {
                self.handle(to, Input::Response { from: NodeId(from as i32), request, response }, &records);
            }
            _ => {}
        }
    }

    fn on_effect(&mut self, at: usize, effect: Effect, _: &[Record]) {
        let (now, seed, node) = (self.lab.now, self.seed, &mut self.nodes[at]);
        let sets_before = std::mem::replace(&mut node.sets, node.host.voter_sets().count());
        let log = &node.host.log.records;
        match effect {
            Effect::Truncate { .. } if node.sets < sets_before => self.saw("a change was truncated"),
            Effect::AppendLeaderChange { extent, .. } => {
                let epoch = extent.epoch;
                assert_eq!(
                    self.leaders.insert(epoch, node.key),
                    None,
                    "seed {seed}: two leaders in epoch {epoch}"
                );
                let earlier = self.committed_in.iter().take_while(|earlier| **earlier < epoch).count();
                let has_all = log[..extent.base as usize].starts_with(&self.committed[..earlier]);
                assert!(has_all, "seed {seed}: the leader of epoch {epoch} lacks a committed record");
                if !node.core().is_voter() {
                    self.saw("a leaving voter was elected");
                }
            }
            Effect::Flush { .. } => self.lab.schedule_for(at, now, Event::Flush { at }),
            Effect::RestartFromSnapshot(_) => self.saw("a snapshot was fetched"),
            Effect::Send { to, request } => {
                self.lab.schedule(now, Event::Request { from: at, to: to.0 as usize, request });
            }
            Effect::Reply { token, mut response } => {
                let (to, request) = self.requests.remove(&token).unwrap();
                let records = node.host.read(&mut response, usize::MAX, usize::MAX);
                self.lab.schedule(now, Event::Response { from: at, to, request, response, records });
            }
            Effect::Committed { high_watermark } => {
                let agrees = commits_agree(&mut self.committed, &log[..high_watermark as usize]);
                assert!(agrees, "seed {seed}: an offset below {high_watermark} was committed twice");
                self.committed_in.resize(self.committed.len(), node.core().epoch());
            }
            _ => {}
        }
    }
}

fn random_walk(seeds: std::ops::Range<u64>) {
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
    random_walk(0..300);
}

#[test]
#[ignore = "takes seconds: .ci/voters"]
fn changes_under_faults_lose_nothing_in_many_more_schedules() {
    random_walk(300..10_000);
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
    let (end, follower) = (world.quorum(leader).log().end(), (leader + 1) % 3);
    let has_it = |world: &World| world.quorum(leader).reached(NodeId(follower as i32)) == Some(end);
    world.settle(1 << leader | 1 << follower, has_it);
    assert!(world.quorum(leader).is_active() && world.committed.len() < end as usize);
    world.settle(usize::MAX, |world| world.committed.len() == end as usize);
    assert_eq!(world.quorum(leader).role(), RoleName::Observer);
}

/// `kraft/voters/4`: the other voter has the shorter log and needs this one's vote.
#[test]
fn voter_that_restarts_with_its_own_removal_uncommitted_finishes_it() {
    let (mut world, leader) = World::settled(0, 2);
    world.change(leader, &VoterChange::Remove(world.nodes[leader].key)).unwrap();
    world.settle(0, |world| world.lab.queue.is_empty());
    world.start(leader);
    world.settle(usize::MAX, |world| world.leader() == Some(1 - leader));
    assert_eq!(world.quorum(1 - leader).voters().count(), 1);
}
