//! Chooses the next steps from the state of the ensemble. A move is a fault together with the traffic that makes it matter.

use std::collections::BTreeSet;

use fastrand::Rng;

use super::writes;
use crate::explore::domain::scenario;
use crate::play::ensemble::Schedule;
use crate::play::needs;
use crate::scenario::shorthand::{fail, revive, start};
use crate::scenario::{
    Base, Change, Changes, Client, ClientAction, Expectation, ExpectedOutcome, ForgedNotification, Kind,
    Member, MessageSelector, NodeRef, Role, Scenario, State, Step, Term,
};
use crate::targets::Capability;
use crate::targets::ensemble::tree::Tree;

const HANDSHAKE: [Kind; 13] = [
    Kind::FollowerInfo,
    Kind::LeaderInfo,
    Kind::LeaderInfo,
    Kind::AckEpoch,
    Kind::AckEpoch,
    Kind::Diff,
    Kind::Proposal,
    Kind::NewLeader,
    Kind::NewLeader,
    Kind::Flush,
    Kind::Flush,
    Kind::AckNewLeader,
    Kind::UpToDate,
];
const BROADCAST: [Kind; 7] =
    [Kind::Proposal, Kind::Proposal, Kind::Ack, Kind::Commit, Kind::Flush, Kind::Flush, Kind::Request];

/// A client that connects to any server. Every other client is pinned to the server with its number.
const ROAMING: Client = Client(9);
/// Maximum number of attempts to draw a possible move.
const DRAWS_MAX: usize = 30;

type Move = fn(&mut Draft<'_>) -> Option<()>;

/// Each move with its weight.
const MOVES: [(usize, Move); 17] = [
    (1, |draft| draft.delay_request()),
    (3, |draft| draft.pipeline()),
    (3, |draft| draft.rejoin_during_broadcast()),
    (1, |draft| draft.waste_epochs()),
    (5, |draft| draft.traffic()),
    (5, |draft| draft.stall_broadcast()),
    (3, |draft| draft.diverge()),
    (6, |draft| draft.stall_handshake()),
    (9, |draft| draft.release()),
    (7, |draft| draft.repair()),
    (4, |draft| draft.fail_server()),
    (1, |draft| draft.power_failure()),
    (2, |draft| draft.partition()),
    (2, |draft| draft.stall_election()),
    (3, |draft| draft.forge()),
    (2, |draft| draft.end_session()),
    (2, |draft| draft.wait()),
];

pub(super) struct StepGenerator<'a> {
    head: &'a Scenario,
    can: BTreeSet<Capability>,
    pub(super) rng: Rng,
    /// Each run favours different moves (swarm testing).
    moves: Vec<Move>,
    /// A step count, and the likely tree after that many steps.
    guess: (usize, Tree),
}

fn write(client: Client, changes: Vec<Change>) -> Step {
    Step::Client(ClientAction::Change(Changes { client, changes, fate: ExpectedOutcome::Anyhow }))
}

impl<'a> StepGenerator<'a> {
    pub(super) fn new(head: &'a Scenario, can: BTreeSet<Capability>, seed: u64) -> Self {
        let mut rng = Rng::with_seed(seed);
        let moves =
            MOVES.iter().flat_map(|(weight, one)| vec![*one; weight * [1, 1, 4][rng.usize(..3)]]).collect();
        Self { head, can, rng, moves, guess: Default::default() }
    }

    fn is_supported(&self, steps: &[Step]) -> bool {
        needs(&scenario(self.head, steps)).is_subset(&self.can)
    }

    /// Picks a move and returns its steps.
    pub(super) fn choose(&mut self, schedule: &Schedule, held: &[MessageSelector]) -> Vec<Step> {
        self.guess =
            (schedule.taken.len(), writes::guess(self.guess.1.clone(), &schedule.taken[self.guess.0..]));
        for _ in 0..DRAWS_MAX {
            let chosen = self.moves[self.rng.usize(..self.moves.len())];
            let mut draft = Draft {
                head: self.head,
                can: &self.can,
                schedule,
                held,
                tree: &self.guess.1,
                rng: self.rng.fork(),
                steps: Vec::new(),
            };
            if chosen(&mut draft).is_some() && self.is_supported(&draft.steps) {
                return draft.steps;
            }
        }
        Vec::new()
    }

    /// Returns the steps for the exhaustive search to try.
    pub(super) fn all(&self, schedule: &Schedule, held: &[MessageSelector]) -> Vec<Step> {
        let mut steps = vec![write(ROAMING, vec![writes::fresh(schedule.taken.len(), false)])];
        steps.extend(held.iter().map(|selector| Step::Deliver(*selector)));
        for member in &self.head.ensemble {
            let (is_down, flush) =
                (schedule.view.down.contains(member), between(Kind::Flush, *member, *member));
            let crashes = self.can.contains(&Capability::LostTails);
            steps.push(if is_down { start(*member) } else { fail(*member, crashes) });
            steps.extend((!schedule.selectors.contains(&flush)).then_some(Step::Hold(flush)));
        }
        steps.retain(|step| self.is_supported(std::slice::from_ref(step)));
        steps
    }
}

/// Builds a message between a leader and a learner, in the direction implied by its kind. A flush belongs to
/// the learner.
fn between(kind: Kind, leader: Member, learner: Member) -> MessageSelector {
    let (from, to) = match kind {
        Kind::Flush => (learner, learner),
        Kind::FollowerInfo | Kind::AckEpoch | Kind::AckNewLeader | Kind::Ack | Kind::Request => {
            (learner, leader)
        }
        _ => (leader, learner),
    };
    MessageSelector { kind, from, to }
}

/// A move under construction.
struct Draft<'a> {
    head: &'a Scenario,
    can: &'a BTreeSet<Capability>,
    schedule: &'a Schedule,
    held: &'a [MessageSelector],
    tree: &'a Tree,
    rng: Rng,
    steps: Vec<Step>,
}

/// Building blocks for moves.
impl Draft<'_> {
    fn one_in(&mut self, count: u8) -> bool {
        self.rng.u8(..count) == 0
    }

    fn running(&self) -> Vec<Member> {
        self.schedule.view.servers.keys().copied().collect()
    }

    fn any(&mut self, fits: impl Fn(Member) -> bool) -> Option<Member> {
        self.rng.choice(self.head.ensemble.iter().copied().filter(|node| fits(*node)).collect::<Vec<_>>())
    }

    fn leader(&mut self) -> Option<Member> {
        let view = &self.schedule.view;
        self.any(|node| view.role(node) == Some(Role::Leader))
    }

    /// Returns the elected server, or the one that would be elected without `gone`.
    fn favourite(&self, gone: Option<Member>) -> Option<Member> {
        let is_voter = |node: &Member| Some(*node) != gone && !self.head.observers.contains(node);
        let voters = self.schedule.view.zab.iter().filter(|(node, _)| is_voter(node));
        Some(*voters.max_by_key(|(node, zab)| (zab.elected == Some(**node), zab.current, zab.logged))?.0)
    }

    fn hold(&mut self, selector: MessageSelector) {
        if !self.held.contains(&selector) && (selector.from != selector.to || selector.kind == Kind::Flush) {
            self.steps.push(Step::Hold(selector));
        }
    }

    /// Holds the next message of a kind, and then releases the oldest.
    fn let_one_pass(&mut self, selector: MessageSelector) {
        self.steps.extend([Step::Hold(selector), Step::Deliver(selector)]);
    }

    /// Returns a server's client, connecting it if necessary.
    fn client(&mut self, server: Member) -> Client {
        let client = Client(server.0);
        let connect = Step::Client(ClientAction::Connect { client, to: Some(NodeRef::Node(server)) });
        let decides = |step: &&Step| {
            **step == connect
                || matches!(step, Step::Kill { node } | Step::Stop { node } if *node == NodeRef::Client(client))
        };
        if self.schedule.taken.iter().chain(&self.steps).rfind(decides) != Some(&connect) {
            self.steps.push(connect);
        }
        client
    }

    fn any_client(&mut self) -> Option<Client> {
        let view = &self.schedule.view;
        let server = if self.rng.bool() { self.leader()? } else { self.any(|node| view.serves(node))? };
        Some(if self.one_in(3) { ROAMING } else { self.client(server) })
    }

    fn write(&mut self, client: Client, most: u8) {
        for _ in 0..self.rng.u8(1..=most) {
            let tree = writes::guess(self.tree.clone(), &self.steps);
            self.steps.push(write(client, writes::request(&mut self.rng, &tree)));
        }
    }

    fn bring_down(&mut self, server: Member) {
        let crashes = self.can.contains(&Capability::LostTails) && self.rng.bool();
        self.steps.push(fail(server, crashes));
    }

    fn restart(&mut self, server: Member) {
        self.bring_down(server);
        self.steps.push(start(server));
    }

    /// Breaks a learner's connection, leaving both processes alive.
    fn disconnect(&mut self, leader: Member, learner: Member) {
        let ping = between(Kind::Ping, leader, learner);
        self.steps.extend([Step::Hold(ping), Step::Drop(ping)]);
    }
}

/// The moves. Each returns `None` if it is not currently possible.
impl Draft<'_> {
    fn traffic(&mut self) -> Option<()> {
        let client = self.any_client()?;
        self.write(client, 4);
        Some(())
    }

    /// Writes pile up behind held packets and flushes.
    fn stall_broadcast(&mut self) -> Option<()> {
        let (leader, client, kind) = (self.leader()?, self.any_client()?, self.rng.choice(BROADCAST)?);
        for node in self.running() {
            if node == leader && self.one_in(3) {
                self.hold(between(Kind::Flush, leader, leader));
            } else if !self.one_in(3) {
                self.hold(between(kind, leader, node));
            }
        }
        self.write(client, 4);
        Some(())
    }

    /// All disks stall while the leader decides many requests ahead of its tree. Then the disks catch up.
    fn pipeline(&mut self) -> Option<()> {
        let leader = self.leader()?;
        let mut clients = vec![self.client(leader), self.any_client()?];
        clients.dedup();
        clients.iter().for_each(|client| self.write(*client, 2));
        let flushes: Vec<MessageSelector> =
            self.running().into_iter().map(|node| between(Kind::Flush, node, node)).collect();
        flushes.iter().for_each(|flush| self.hold(*flush));
        for _ in 0..self.rng.u8(2..=4) {
            let Some(at) = self.rng.choice(0..clients.len()) else { break };
            self.write(clients[at], 3);
            match self.rng.u8(..4) {
                0 => self.steps.push(Step::Stop { node: NodeRef::Client(clients.remove(at)) }),
                1 => flushes.iter().for_each(|flush| self.let_one_pass(*flush)),
                _ => {}
            }
        }
        self.steps.extend(flushes.into_iter().map(Step::Deliver));
        Some(())
    }

    /// The only learner with the latest proposals reconnects.
    fn rejoin_during_broadcast(&mut self) -> Option<()> {
        let (view, leader) = (&self.schedule.view, self.leader()?);
        let (learner, client) = (self.any(|node| node != leader && view.serves(node))?, self.client(leader));
        for other in self.running().into_iter().filter(|node| *node != learner) {
            self.hold(between(Kind::Proposal, leader, other));
        }
        let slow = self.rng.choice([leader, learner])?;
        let flush = between(Kind::Flush, slow, slow);
        self.hold(flush);
        self.write(client, 2);
        if slow == leader && self.rng.bool() {
            // The old connection's close is stuck behind a ping, so the leader has two connections.
            let ping = between(Kind::Ping, leader, learner);
            self.steps.push(Step::Hold(between(Kind::Ping, learner, leader)));
            self.let_one_pass(ping);
            self.restart(learner);
        } else {
            self.disconnect(leader, learner);
        }
        self.steps.push(Step::Deliver(flush));
        Some(())
    }

    /// A learner's requests arrive late, possibly after their client has moved to another server.
    fn delay_request(&mut self) -> Option<()> {
        let (view, leader) = (&self.schedule.view, self.leader()?);
        let request = between(Kind::Request, leader, self.any(|node| node != leader && view.serves(node))?);
        self.write(ROAMING, 1);
        self.hold(request);
        self.write(ROAMING, 7);
        self.steps.push(Step::Deliver(request));
        Some(())
    }

    /// A server proposes epochs that few others receive, and then fails.
    fn waste_epochs(&mut self) -> Option<()> {
        let leader = self.leader()?;
        let next = self.favourite(Some(leader))?;
        let kind = self.rng.choice([Kind::LeaderInfo, Kind::LeaderInfo, Kind::AckEpoch])?;
        let others = self.running().into_iter().filter(|node| ![leader, next].contains(node));
        let selectors: Vec<MessageSelector> = others.map(|node| between(kind, next, node)).collect();
        for failing in [leader, next] {
            self.steps.extend(selectors.iter().copied().map(Step::Hold));
            self.steps.push(fail(failing, false));
        }
        self.steps.extend(selectors.iter().copied().map(Step::Drop));
        self.steps.extend([start(next), fail(next, false)]);
        self.steps.extend(selectors.into_iter().map(Step::Drop));
        self.steps.push(start(leader));
        Some(())
    }

    /// The leader fails while some learners lack its last proposals.
    fn diverge(&mut self) -> Option<()> {
        let leader = self.leader()?;
        let client = self.client(leader);
        let mut behind = self.running();
        behind.retain(|node| *node != leader && !self.one_in(4));
        let holds = self.can.contains(&Capability::LateMessages);
        for node in &behind {
            self.steps.push(if holds {
                Step::Hold(between(Kind::Proposal, leader, *node))
            } else {
                Step::Pause { node: NodeRef::Node(*node) }
            });
        }
        self.write(client, 2);
        if self.rng.bool() {
            self.steps.push(Step::Pause { node: NodeRef::Node(leader) });
        } else {
            self.bring_down(leader);
        }
        for node in behind {
            if holds {
                self.steps.push(Step::Drop(between(Kind::Proposal, leader, node)))
            } else {
                self.restart(node)
            }
        }
        Some(())
    }

    /// One or all learners join a leader and stall during the handshake.
    fn stall_handshake(&mut self) -> Option<()> {
        let (view, leader, kind) = (&self.schedule.view, self.favourite(None)?, self.rng.choice(HANDSHAKE)?);
        if self.rng.bool() {
            let learner =
                self.any(|node| view.down.contains(&node)).or_else(|| self.any(|node| node != leader))?;
            self.hold(between(kind, leader, learner));
            if view.serves(learner) && self.rng.bool() {
                self.disconnect(leader, learner)
            } else {
                self.restart(learner)
            }
            return Some(());
        }
        let next = self.favourite(Some(leader))?;
        for node in self.running() {
            let kind = if self.one_in(3) { self.rng.choice(HANDSHAKE)? } else { kind };
            if node != leader && !self.one_in(5) {
                self.hold(between(kind, next, node));
            }
        }
        self.steps.push(Step::Kill { node: NodeRef::Node(leader) });
        Some(())
    }

    /// A held message is delivered or dropped, or its sender or receiver fails first.
    fn release(&mut self) -> Option<()> {
        let selector = *self.rng.choice(self.held)?;
        match self.rng.u8(..10) {
            0 => self.restart(selector.to),
            1 => self.bring_down(selector.from),
            2..=4 if selector.kind != Kind::Flush => self.steps.push(Step::Drop(selector)),
            2 | 3 => {
                let leader = self.favourite(None).filter(|leader| *leader != selector.to)?;
                self.disconnect(leader, selector.to);
            }
            5 | 6 if BROADCAST.contains(&selector.kind) => self.let_one_pass(selector),
            _ => self.steps.push(Step::Deliver(selector)),
        }
        Some(())
    }

    fn repair(&mut self) -> Option<()> {
        let view = &self.schedule.view;
        let mut repairs = revive(&view.down, &view.paused);
        repairs.extend(view.cut.first().map(|_| Step::Heal { node: None }));
        self.steps.push(self.rng.choice(repairs)?);
        Some(())
    }

    fn fail_server(&mut self) -> Option<()> {
        let server = if self.one_in(3) { self.favourite(None)? } else { self.rng.choice(self.running())? };
        match self.rng.u8(..6) {
            0 => self.steps.push(Step::Pause { node: NodeRef::Node(server) }),
            1 if self.head.observers.contains(&server) => {
                self.steps.push(Step::Wipe { node: NodeRef::Node(server) })
            }
            1 | 2 => self.restart(server),
            _ => self.bring_down(server),
        }
        Some(())
    }

    /// All servers fail, and most of them come back.
    fn power_failure(&mut self) -> Option<()> {
        let mut servers = self.head.ensemble.clone();
        self.rng.shuffle(&mut servers);
        servers.iter().for_each(|server| self.bring_down(*server));
        self.steps.extend(servers[..=servers.len() / 2].iter().copied().map(start));
        Some(())
    }

    fn partition(&mut self) -> Option<()> {
        let from = self.rng.choice(self.running())?;
        let (from, to) = (NodeRef::Node(from), NodeRef::Node(self.any(|node| node != from)?));
        self.steps.push(if self.rng.bool() { Step::Cut { from, to } } else { Step::Isolate { node: from } });
        if self.rng.bool() { self.wait() } else { Some(()) }
    }

    fn stall_election(&mut self) -> Option<()> {
        for _ in 0..self.rng.u8(1..=3) {
            let from = self.rng.choice(self.running())?;
            let to = self.any(|node| node != from)?;
            self.hold(MessageSelector { kind: Kind::Notification, from, to });
        }
        let leader = self.favourite(None)?;
        if self.rng.bool() {
            self.restart(leader)
        } else {
            self.bring_down(leader)
        }
        Some(())
    }

    /// A looking server hears of one leader from several others, as if from very late notifications. Zab is
    /// safe whichever server is elected.
    fn forge(&mut self) -> Option<()> {
        let (view, head) = (&self.schedule.view, self.head);
        let to = self.any(|node| view.zab.get(&node).is_some_and(|zab| zab.elected.is_none()))?;
        let leader = self.any(|_| true)?;
        let near = |rng: &mut Rng| {
            rng.bool().then(|| Term { base: Base::Current, plus: if rng.bool() { 1 } else { -1 } })
        };
        let (is_settled, mut round, epoch, zxid) =
            (self.rng.bool(), near(&mut self.rng), near(&mut self.rng), near(&mut self.rng));
        for from in head.ensemble.iter().copied().filter(|from| *from != to) {
            let state = match is_settled {
                true if from == leader => State::Leading,
                true => State::Following,
                false => State::Looking,
            };
            if self.one_in(4) {
                round = near(&mut self.rng);
            }
            if !self.one_in(5) {
                let (round, epoch, zxid) = (round.clone(), epoch.clone(), zxid.clone());
                self.steps.push(Step::ForgeNotification(ForgedNotification {
                    from,
                    to,
                    state,
                    leader,
                    round,
                    epoch,
                    zxid,
                }));
            }
        }
        Some(())
    }

    fn end_session(&mut self) -> Option<()> {
        let client = self.any_client()?;
        let (node, is_whole) = (NodeRef::Client(client), self.running().len() == self.head.ensemble.len());
        if self.one_in(3) {
            self.steps.push(write(client, vec![writes::fresh(self.rng.usize(..1000), true)]));
        }
        self.steps.push(match self.rng.u8(..4) {
            // This step waits for every server.
            0 if is_whole && self.schedule.selectors.is_empty() && self.schedule.view.cut.is_empty() => {
                Step::Client(ClientAction::Expire { client })
            }
            1 => Step::Kill { node },
            _ => Step::Stop { node },
        });
        Some(())
    }

    /// Lets timers fire. The language has no step for that, so this uses an expectation that cannot fail.
    fn wait(&mut self) -> Option<()> {
        let node = *self.head.ensemble.first()?;
        let for_seconds = self.rng.choice([1, 1, 1, 1, 3, 3, 3, 5, 11]);
        self.steps
            .push(Step::Expect(Expectation::NotHeld { post: between(Kind::Ping, node, node), for_seconds }));
        Some(())
    }
}
