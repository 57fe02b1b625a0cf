//! Chooses a quorum's next steps from its current state.
//!
//! Each run disables a random half or more of the faults (swarm testing), because few runs get far with all
//! of them enabled.

use std::collections::VecDeque;

use fastrand::Rng;

use crate::explore::domain::Extend;
use crate::play::Session;
use crate::scenario::shorthand::{append, fail, isolate, start};
use crate::scenario::{Base, Forged, Kind, Member, MessageSelector, NodeRef, Role, Step, Term};
use crate::targets::Capability;

#[derive(Clone, Copy)]
enum Move {
    /// Any message arrives.
    Deliver,
    /// A held message arrives.
    Release,
    /// All held messages arrive.
    ReleaseAll,
    /// Some messages between a leader and another node arrive.
    Replicate,
    /// A leader catches up a bare majority and is given a record.
    Commit,
    Append,
    /// A node times out and requests votes from some voters. Its other requests stay in flight.
    Canvass,
    Campaign,
    /// A whole term: a node is elected by a bare majority, is given records, and replicates them to some followers.
    Term,
    Expire,
    Beat,
    Hold,
    Duplicate,
    Drop,
    /// A leader commits without one follower, which then gets only the leader's latest message.
    Overtake,
    /// A disk becomes slow.
    HoldFlush,
    Restart,
    /// Every machine fails at once.
    Blackout,
    Isolate,
    Resign,
    Wipe,
    /// A fetch response carries a record from a later epoch, as when a leader is deposed in the middle of a
    /// read.
    LaterBatch,
    /// A candidate times out repeatedly with at most its pre-votes delivered, so its epoch runs ahead of its
    /// log.
    RunAhead,
}

/// Moves that make progress, with their weights.
const PROGRESS: [(Move, u32); 6] = [
    (Move::Deliver, 10),
    (Move::Release, 3),
    (Move::Replicate, 16),
    (Move::Commit, 7),
    (Move::Append, 8),
    (Move::ReleaseAll, 1),
];

/// Faults, with their weights and the capability that each needs.
const FAULTS: [(Move, u32, Capability); 16] = [
    (Move::Overtake, 5, Capability::Push),
    (Move::Canvass, 12, Capability::Timers),
    (Move::Campaign, 3, Capability::Timers),
    (Move::Expire, 10, Capability::Timers),
    (Move::Beat, 6, Capability::Timers),
    (Move::Hold, 8, Capability::Messages),
    (Move::Duplicate, 8, Capability::Messages),
    (Move::Drop, 4, Capability::Messages),
    (Move::HoldFlush, 5, Capability::Flushes),
    (Move::Restart, 9, Capability::Processes),
    (Move::Blackout, 1, Capability::Processes),
    (Move::Isolate, 2, Capability::Messages),
    (Move::Resign, 3, Capability::Resign),
    (Move::Wipe, 1, Capability::LostDisks),
    (Move::LaterBatch, 1, Capability::Forgeries),
    (Move::RunAhead, 3, Capability::Push),
];

/// The remaining work of a move.
enum Planned {
    Step(Step),
    /// A node campaigns among voters that can elect it, up to this many times.
    Win(Member, u8),
    /// Up to `left` messages between the two nodes arrive: election messages if `votes`, otherwise all other
    /// kinds.
    Talk {
        one: Member,
        other: Member,
        votes: bool,
        left: u8,
    },
}

pub(super) struct StepGenerator {
    rng: Rng,
    moves: u32,
    /// Bitmask of the enabled [`FAULTS`].
    faults: u32,
    /// How many in twelve messages of an exchange are duplicated. If non-zero, one more in twelve is held.
    copies: u8,
    /// Decides which followers keep up.
    favour: u8,
    /// Whether most moves are whole terms, which is what produces conflicting logs.
    by_terms: bool,
    plan: VecDeque<Planned>,
    /// The nodes that had not voted before the last step, with their epochs.
    undecided: Vec<(Member, u64)>,
}

fn up(at: &Session) -> Vec<Member> {
    at.members().iter().copied().filter(|node| !at.is_down(*node)).collect()
}

pub(super) fn leads(at: &Session, node: Member) -> bool {
    at.judge().state(node).is_some_and(|state| state.role == Role::Leader)
}

fn stop(at: &Session, node: Member, hard: bool) -> Step {
    fail(node, hard && at.judge().can(Capability::LostTails))
}

/// Returns the steps for the exhaustive search: deliveries, timeouts, appends, crashes and starts.
pub(super) fn all(at: &Session) -> Vec<Step> {
    let mut steps: Vec<Step> = Vec::new();
    for step in at.in_flight().iter().map(|one| Step::Deliver(one.selector)) {
        if !steps.contains(&step) {
            steps.push(step);
        }
    }
    for node in at.members().iter().copied() {
        if at.is_down(node) {
            steps.push(start(node));
            continue;
        }
        steps.push(if leads(at, node) { append(node) } else { Step::Expire { node } });
        let has_state = at.judge().state(node).is_some_and(|state| state.epoch > 0);
        steps.extend((has_state && at.judge().can(Capability::Processes)).then(|| stop(at, node, true)));
    }
    steps
}

/// Returns the other nodes whose logs allow them to vote for `node`.
fn electors(at: &Session, node: Member) -> Vec<Member> {
    let tail = |one: Member| at.judge().state(one).and_then(|state| state.tail());
    up(at).into_iter().filter(|other| *other != node && tail(*other) <= tail(node)).collect()
}

/// Plans an overtake, preferring to leave out a follower whose log conflicts with the leader's.
fn overtake(at: &Session, one: Member, mut followers: Vec<Member>) -> Option<Vec<Step>> {
    let leader = at.judge().state(one)?;
    followers.sort_by_key(|node| at.judge().state(*node).is_some_and(|state| !state.is_prefix_of(leader)));
    let latest = MessageSelector { kind: Kind::Records, from: one, to: followers.pop()? };
    let commit =
        followers.into_iter().take(at.members().len() / 2).map(|other| Step::Exchange { one, other });
    Some(commit.chain([Step::Beat { node: one }, Step::Bring(latest)]).collect())
}

impl StepGenerator {
    pub(super) fn new(seed: u64, extend: Extend) -> Self {
        let mut rng = Rng::with_seed(seed);
        let (moves, faults) = match extend {
            Extend::No => (0, 0),
            Extend::Little => (rng.u32(1..=3), u32::MAX),
            Extend::Much => (rng.u32(4..=24), rng.u32(..) & if rng.bool() { rng.u32(..) } else { u32::MAX }),
        };
        let by_terms = extend == Extend::Much && rng.u8(..3) == 0;
        let moves = if by_terms { 2 + moves / 5 } else { moves };
        let (favour, copies) = (rng.u8(..), [0, 0, 1, 5][rng.usize(..4)]);
        Self { by_terms, favour, copies, rng, moves, faults, plan: VecDeque::new(), undecided: Vec::new() }
    }

    pub(super) fn next(&mut self, at: &Session) -> Option<Step> {
        self.crash_late_voter(at);
        loop {
            match self.plan.pop_front() {
                Some(Planned::Step(step)) => return Some(step),
                Some(Planned::Talk { one, other, votes, left }) => self.talk(at, (one, other), votes, left),
                Some(Planned::Win(node, tries)) => self.win(at, node, tries),
                None => {
                    self.moves = self.moves.checked_sub(1)?;
                    let chosen =
                        if self.moves == 0 && self.rng.bool() { Move::ReleaseAll } else { self.choose(at) };
                    self.begin(chosen, at);
                }
            }
        }
    }

    /// Sometimes crashes a node that just voted in an epoch it already knew. That vote is a separate write
    /// and easily left unflushed, but random crashes rarely follow one.
    fn crash_late_voter(&mut self, at: &Session) {
        let judge = at.judge();
        // A KRaft target shows its flushes as messages.
        if !judge.can(Capability::LostTails) || judge.can(Capability::Probes) || self.faults == 0 {
            return;
        }
        let ballot = |node: Member| judge.state(node).map(|state| (state.epoch, state.voted.is_some()));
        let voter = self.undecided.iter().find(|(node, epoch)| ballot(*node) == Some((*epoch, true)));
        if let Some(&(node, _)) = voter.filter(|_| self.rng.bool()) {
            self.plan.push_front(Planned::Step(start(node)));
            self.plan.push_front(Planned::Step(stop(at, node, true)));
        }
        let undecided = |node| ballot(node).and_then(|(epoch, voted)| (!voted).then_some((node, epoch)));
        self.undecided = up(at).into_iter().filter_map(undecided).collect();
    }

    fn choose(&mut self, at: &Session) -> Move {
        if self.by_terms && self.rng.u8(..6) > 0 {
            return Move::Term;
        }
        let mut moves = PROGRESS.to_vec();
        for (bit, (fault, weight, needs)) in FAULTS.iter().enumerate() {
            if self.faults >> bit & 1 == 1 && at.judge().can(*needs) {
                moves.push((*fault, *weight));
            }
        }
        let mut drawn = self.rng.u32(..moves.iter().map(|(_, weight)| weight).sum::<u32>());
        for (one, weight) in moves {
            let Some(rest) = drawn.checked_sub(weight) else { return one };
            drawn = rest;
        }
        Move::Deliver
    }

    fn steps(&mut self, steps: impl IntoIterator<Item = Step>) {
        self.plan.extend(steps.into_iter().map(Planned::Step));
    }

    /// Plans a move. Does nothing if the move has no target.
    fn begin(&mut self, chosen: Move, at: &Session) -> Option<()> {
        self.steps(at.members().iter().copied().filter(|node| at.is_down(*node)).map(start));
        if at.has_cuts() && self.rng.u8(..5) == 0 {
            self.steps([Step::Heal { node: None }]);
        }
        let mut nodes = up(at);
        self.rng.shuffle(&mut nodes);
        let node = *nodes.first()?;
        let leader = nodes.iter().copied().find(|node| leads(at, *node));
        let rival = nodes.iter().copied().find(|node| !leads(at, *node));
        let others = |one: Member| nodes.iter().copied().filter(move |other| *other != one);
        // Usually the same followers keep up and the same ones lag.
        let mut followers: Vec<Member> = others(leader.unwrap_or(node)).collect();
        if self.rng.u8(..3) > 0 {
            followers.sort_by_key(|one| (one.0 ^ self.favour) & 7);
        }
        let half = at.members().len() / 2;
        let mut flying = at.in_flight();
        self.rng.shuffle(&mut flying);
        let held = flying.iter().find(|one| one.held).map(|one| one.selector);
        let free =
            flying.iter().find(|one| !one.held && one.selector.kind != Kind::Flush).map(|one| one.selector);
        match (chosen, leader) {
            (Move::Deliver, _) => self.steps([Step::Deliver(free?)]),
            (Move::Release, _) => self.steps([Step::Deliver(held.or(free)?)]),
            (Move::ReleaseAll, _) => {
                self.steps(flying.iter().filter(|one| one.held).map(|one| Step::Deliver(one.selector)))
            }
            (Move::Replicate, Some(one)) => {
                let left = self.rng.u8(1..=8);
                let other = *followers.get(self.rng.usize(..half.max(1)))?;
                self.plan.push_back(Planned::Talk { one, other, votes: false, left });
            }
            (Move::Commit, Some(one)) => {
                self.steps(followers.into_iter().take(half).map(|other| Step::Exchange { one, other }));
                self.steps([append(one)]);
            }
            (Move::Append, Some(one)) => self.steps([append(one)]),
            (Move::Canvass | Move::Replicate | Move::Commit | Move::Append, _) => {
                let one = rival?;
                let count = if self.rng.u8(..5) == 0 { self.rng.usize(..=half + 1) } else { half };
                self.steps([Step::Expire { node: one }]);
                // One round for pre-votes, and one for votes.
                for _ in 0..2 {
                    let left = if self.rng.u8(..5) == 0 { self.rng.u8(1..=3) } else { 6 };
                    let talk = |other| Planned::Talk { one, other, votes: true, left };
                    self.plan.extend(others(one).take(count).map(talk));
                }
            }
            (Move::Term, _) => self.term(at, &nodes)?,
            (Move::Campaign, _) => self.steps([Step::Campaign { node: rival?, loses: true }]),
            (Move::Expire, _) => self.steps([Step::Expire { node }]),
            (Move::Beat, _) => self.steps([Step::Beat { node }]),
            (Move::Hold, _) => self.steps([Step::Hold(free?)]),
            (Move::Duplicate, _) => self.steps([Step::Copy(free?), Step::Deliver(free?)]),
            (Move::Overtake, _) => self.steps(overtake(at, leader?, followers)?),
            (Move::Drop, _) => self.steps([Step::Drop(free?)]),
            (Move::HoldFlush, _) => {
                self.steps([Step::Hold(MessageSelector { kind: Kind::Flush, from: node, to: node })])
            }
            (Move::Restart, _) => {
                let node = flying
                    .iter()
                    .find(|one| one.selector.kind == Kind::Flush)
                    .map_or(node, |one| one.selector.to);
                let hard = self.rng.u8(..4) > 0;
                self.steps([stop(at, node, hard), start(node)]);
            }
            (Move::Blackout, _) => {
                self.steps(nodes.iter().flat_map(|node| [stop(at, *node, true), start(*node)]));
            }
            (Move::Isolate, _) => self.steps([isolate(node)]),
            (Move::Resign, _) => self.steps([Step::Resign { node: leader? }]),
            (Move::Wipe, _) => self.steps([Step::Wipe { node: NodeRef::Node(node) }]),
            (Move::RunAhead, _) => {
                let from = rival?;
                for _ in 0..3 {
                    self.steps([Step::Expire { node: from }]);
                    for to in others(from).filter(|to| Some(*to) != leader).take(half) {
                        let answer = MessageSelector { kind: Kind::VoteAnswer, from: to, to: from };
                        self.steps([MessageSelector { kind: Kind::Vote, from, to }, answer].map(Step::Bring));
                    }
                }
                if at.judge().can(Capability::Processes) && self.rng.bool() {
                    self.steps([stop(at, from, false), start(from)]);
                }
            }
            (Move::LaterBatch, _) => {
                let mut selectors = flying.iter().map(|one| one.selector);
                let fetch = selectors
                    .find(|selector| selector.kind == Kind::Position && Some(selector.to) == leader)?;
                let records =
                    vec![Forged { value: "later".to_owned(), epoch: Term { base: Base::Current, plus: 1 } }];
                self.steps([Step::Forge { leader: fetch.to, follower: fetch.from, records }]);
            }
        }
        Some(())
    }

    /// `nodes` are in random order. Former leaders are preferred.
    fn term(&mut self, at: &Session, nodes: &[Member]) -> Option<()> {
        let (judge, half) = (at.judge(), at.members().len() / 2);
        let has_led = |node: &Member| judge.terms_led(*node).next().is_some();
        let mut able =
            nodes.iter().copied().filter(|node| !leads(at, *node) && electors(at, *node).len() >= half);
        let former = able.clone().find(has_led).filter(|_| self.rng.u8(..4) > 0);
        let one = former.or_else(|| able.next())?;
        self.plan.push_back(Planned::Win(one, 3));
        let mut followers: Vec<Member> = nodes.iter().copied().filter(|other| *other != one).collect();
        if !judge.can(Capability::EagerAppends) && self.rng.u8(..3) == 0 {
            self.steps(followers.iter().take(half).map(|other| Step::Exchange { one, other: *other }));
        }
        let records = [0, 0, 1, 2][self.rng.usize(..4)];
        self.steps((0..records).map(|_| append(one)));
        if self.rng.bool() {
            let late =
                at.in_flight().into_iter().filter(|message| message.held && message.selector.to == one);
            self.steps(late.map(|message| Step::Deliver(message.selector)));
        }
        if self.rng.bool() {
            followers.sort_by_key(|node| !has_led(node));
        }
        if judge.can(Capability::Push) && self.rng.u8(..5) == 0 {
            self.steps(overtake(at, one, followers)?);
            return Some(());
        }
        followers.truncate([0, 1, 1, 1, half][self.rng.usize(..5)]);
        for other in followers {
            if self.rng.u8(..4) == 0 {
                self.plan.push_back(Planned::Talk { one, other, votes: false, left: self.rng.u8(1..=8) });
                continue;
            }
            self.steps([Step::Exchange { one, other }]);
            if self.copies > 0 {
                let last = MessageSelector { kind: Kind::Position, from: other, to: one };
                self.steps([Step::Copy(last), Step::Exchange { one, other }]);
            }
        }
        Some(())
    }

    fn win(&mut self, at: &Session, one: Member, tries: u8) {
        if tries == 0 || leads(at, one) {
            return;
        }
        let mut voters = electors(at, one);
        self.rng.shuffle(&mut voters);
        voters.truncate(at.members().len() / 2);
        self.plan.push_front(Planned::Win(one, tries - 1));
        for other in voters.repeat(2) {
            self.plan.push_front(Planned::Talk { one, other, votes: true, left: 8 });
        }
        self.plan.push_front(Planned::Step(Step::Expire { node: one }));
        let follows =
            |node: &Member| at.judge().state(*node).is_some_and(|state| state.role == Role::Follower);
        for node in voters.into_iter().filter(|node| at.is_sticky() && follows(node)) {
            self.plan.push_front(Planned::Step(Step::Expire { node }));
        }
    }

    /// Plans the next message of an exchange.
    fn talk(&mut self, at: &Session, (one, other): (Member, Member), votes: bool, left: u8) {
        let flying = at.in_flight();
        let next = flying.iter().find(|message| {
            let MessageSelector { kind, from, to } = message.selector;
            !message.held
                && (from == one || from == other)
                && (to == one || to == other)
                && (kind == Kind::Flush || matches!(kind, Kind::Vote | Kind::VoteAnswer) == votes)
        });
        let steps = match next.map(|message| message.selector) {
            None if votes => return,
            None => vec![Step::Beat { node: other }, Step::Beat { node: one }],
            Some(selector) => {
                // `deliver` would take the held one.
                let overtakes = flying.iter().any(|message| message.held && message.selector == selector);
                let arrives = if overtakes { Step::Bring(selector) } else { Step::Deliver(selector) };
                match self.rng.u8(..12) {
                    _ if self.by_terms && votes => vec![arrives],
                    0 if self.copies > 0 => vec![Step::Hold(selector)],
                    drawn @ 1.. if drawn <= self.copies && selector.kind != Kind::Flush => {
                        vec![Step::Copy(selector), arrives]
                    }
                    _ => vec![arrives],
                }
            }
        };
        if left > 1 {
            self.plan.push_front(Planned::Talk { one, other, votes, left: left - 1 });
        }
        steps.into_iter().rev().for_each(|step| self.plan.push_front(Planned::Step(step)));
    }
}
