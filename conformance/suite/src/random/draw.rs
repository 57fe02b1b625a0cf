//! The actions that random quorum schedules are drawn from.
//!
//! A draw never names anything that might not exist. It says something like "the third message in flight",
//! and is resolved against the current state when its turn comes. Most draws therefore apply in most states,
//! and none is invalid. Each becomes an ordinary step, or nothing.

use std::collections::{BTreeSet, VecDeque};

use proptest::collection::vec;
use proptest::prelude::{Just, Strategy, any, prop_oneof};

use crate::explore::cluster::steps::cut;
use crate::play::Situation;
use crate::scenario::shorthand::{fail, isolate, start};
use crate::scenario::{Kind, Member, MessageSelector, NodeRef, Step};
use crate::targets::Capability;

/// Maximum number of draws in a schedule.
pub const LENGTH_MAX: usize = 48;

/// The kinds of message that a draw can hold.
const HELD: [Kind; 6] =
    [Kind::Vote, Kind::VoteAnswer, Kind::Announcement, Kind::Records, Kind::Position, Kind::Flush];

/// An index, taken modulo the number of available choices.
pub(super) type Pick = u8;

/// A randomly drawn action.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Draw {
    /// Heals all links, or those of one node.
    Heal(Option<Pick>),
    /// Starts a node that is down.
    Start(Pick),
    /// Delivers a message in flight.
    Deliver(Pick),
    /// Lets a leader and another node exchange all their messages.
    Exchange(Pick, Pick),
    /// Delivers this many record and position messages between a leader and another node.
    Talk(Pick, Pick, u8),
    /// Gives a leader a record.
    Append(Pick),
    /// Has a node campaign, delivering all the election's messages.
    Campaign(Pick),
    /// Kills or isolates a leader, restores the nodes that were down or cut off, and has another node
    /// campaign.
    Topple(Pick, bool),
    /// Delivers everything.
    Settle,
    /// Lets a node do its periodic work.
    Beat(Pick),
    /// Fires a timer.
    Expire(Pick),
    /// Kills a process.
    Kill(Pick),
    /// Restarts a process.
    Restart(Pick),
    /// Crashes a machine.
    Crash(Pick),
    /// Cuts a link in one direction.
    Cut(Pick, Pick),
    /// Cuts all links to and from a node.
    Isolate(Pick),
    /// Drops a message in flight.
    Drop(Pick),
    /// Holds the next message of a kind.
    Hold(Pick, Pick, Pick),
    /// Picks a message in flight, and keeps a copy of the next one of its kind to arrive.
    Copy(Pick),
    /// Has a leader resign.
    Resign(Pick),
    /// Wipes a disk.
    Wipe(Pick),
}

/// The kind of action that a schedule favours. Schedules with lots of everything rarely get far.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mix {
    /// Elections and replication, with few faults.
    Calm,
    /// Messages arrive one by one, late, twice or never, while timers fire.
    Network,
    /// Nodes stop and restart.
    Stops,
    /// Links are cut.
    Links,
}

impl Mix {
    /// The mix for the schedule with this number.
    pub fn of(number: u32) -> Self {
        [Self::Calm, Self::Network, Self::Stops, Self::Links][number as usize % 4]
    }
}

/// Returns a strategy for draws that the target supports.
pub fn draws(can: &BTreeSet<Capability>, mix: Mix) -> impl Strategy<Value = Vec<Draw>> + use<> {
    let has = |one: Capability| can.contains(&one);
    let (processes, crashes) = (has(Capability::Processes), has(Capability::LostTails));
    // A voter that comes back blank under its old id may vote twice. Wipes are fair only if it then counts as
    // a different voter.
    let wipes = has(Capability::LostDisks) && has(Capability::DirectoryIds);
    let resigns = has(Capability::Resign);
    let much = |of: Mix, weight: u32| if of == mix { weight } else { weight.div_ceil(6) };
    // Unsupported actions are replaced with supported ones, so the other weights stay the same.
    let act = prop_oneof![
        6 => proptest::option::of(any::<Pick>()).prop_map(Draw::Heal),
        10 => any::<Pick>().prop_map(move |pick| if processes { Draw::Start(pick) } else { Draw::Deliver(pick) }),
        much(Mix::Network, 24) => any::<Pick>().prop_map(Draw::Deliver),
        6 => any::<(Pick, Pick)>().prop_map(|(leader, other)| Draw::Exchange(leader, other)),
        16 => (any::<Pick>(), any::<Pick>(), 1..6_u8).prop_map(|(leader, other, count)| Draw::Talk(leader, other, count)),
        12 => any::<Pick>().prop_map(Draw::Append),
        8 => any::<Pick>().prop_map(Draw::Campaign),
        7 => any::<(Pick, bool)>().prop_map(move |(pick, ends)| Draw::Topple(pick, ends && processes)),
        1 => Just(Draw::Settle),
        3 => any::<Pick>().prop_map(Draw::Beat),
        much(Mix::Network, 9) => any::<Pick>().prop_map(Draw::Expire),
        much(Mix::Stops, 5) => any::<Pick>().prop_map(move |pick| if processes { Draw::Kill(pick) } else { Draw::Isolate(pick) }),
        much(Mix::Stops, 5) => any::<Pick>().prop_map(move |pick| if processes { Draw::Restart(pick) } else { Draw::Isolate(pick) }),
        much(Mix::Stops, 5) => any::<Pick>().prop_map(move |pick| if crashes { Draw::Crash(pick) } else { Draw::Deliver(pick) }),
        much(Mix::Links, 5) => any::<(Pick, Pick)>().prop_map(|(from, to)| Draw::Cut(from, to)),
        much(Mix::Links, 5) => any::<Pick>().prop_map(Draw::Isolate),
        much(Mix::Network, 4) => any::<Pick>().prop_map(Draw::Drop),
        much(Mix::Network, 4) => any::<(Pick, Pick, Pick)>().prop_map(|(kind, from, to)| Draw::Hold(kind, from, to)),
        much(Mix::Network, 4) => any::<Pick>().prop_map(Draw::Copy),
        1 => any::<Pick>().prop_map(move |pick| if resigns { Draw::Resign(pick) } else { Draw::Beat(pick) }),
        much(Mix::Stops, 2) => any::<Pick>().prop_map(move |pick| if wipes { Draw::Wipe(pick) } else { Draw::Deliver(pick) }),
    ];
    vec(act, 6..=LENGTH_MAX)
}

/// Resolves draws into steps.
pub struct Resolver {
    draws: VecDeque<Draw>,
    /// The remaining steps of a draw that resolved to several.
    more: VecDeque<Step>,
    /// The two nodes exchanging messages, and the number of messages left.
    talk: Option<(Member, Member, u8)>,
    /// The number of records so far.
    records: u32,
}

impl Resolver {
    /// Creates a resolver for these draws.
    pub fn new(draws: &[Draw]) -> Self {
        Self { draws: draws.iter().copied().collect(), more: VecDeque::new(), talk: None, records: 0 }
    }

    /// Returns the next step for the current situation, or `None` when the draws run out.
    pub fn next(&mut self, at: &Situation) -> Option<Step> {
        loop {
            if let Some(step) = self.more.pop_front() {
                return Some(step);
            }
            if let Some((leader, other, left)) = self.talk.take() {
                self.talk = (left > 1).then_some((leader, other, left - 1));
                let between = |selector: &&MessageSelector| {
                    [(leader, other), (other, leader)].contains(&(selector.from, selector.to))
                };
                let is_of_logs =
                    |selector: &&MessageSelector| matches!(selector.kind, Kind::Records | Kind::Position);
                match at.under_way.iter().filter(is_of_logs).find(between) {
                    Some(selector) => return Some(Step::Deliver(*selector)),
                    // Either side may start: the follower fetches, or the leader pushes.
                    None => {
                        self.more.push_back(Step::Beat { node: leader });
                        return Some(Step::Beat { node: other });
                    }
                }
            }
            let draw = self.draws.pop_front()?;
            if let Some(step) = self.step(draw, at) {
                return Some(step);
            }
        }
    }

    fn step(&mut self, draw: Draw, at: &Situation) -> Option<Step> {
        let (up, leaders) = (at.up(), at.leaders());
        let node = |pick: Pick| one(&up, pick);
        // Flushes complete on their own unless they are held.
        let selectors = &at.under_way;
        Some(match draw {
            Draw::Heal(_) if at.cut.is_empty() => return None,
            Draw::Heal(node) => {
                Step::Heal { node: node.and_then(|pick| one(&at.members, pick)).map(NodeRef::Node) }
            }
            Draw::Start(pick) => start(one(&at.down, pick)?),
            Draw::Deliver(pick) => Step::Deliver(one(selectors, pick)?),
            Draw::Drop(pick) => Step::Drop(one(selectors, pick)?),
            Draw::Copy(pick) => Step::Copy(one(selectors, pick)?),
            // Little else has any effect without a leader.
            Draw::Append(pick) | Draw::Talk(pick, ..) | Draw::Topple(pick, _) if leaders.is_empty() => {
                Step::Campaign { node: node(pick)?, loses: true }
            }
            // The same usually goes for a missing majority.
            Draw::Kill(pick) | Draw::Crash(pick)
                if 2 * (up.len().saturating_sub(1)) <= at.members.len()
                    && !at.down.is_empty()
                    && pick % 8 > 0 =>
            {
                start(one(&at.down, pick)?)
            }
            Draw::Exchange(leader, other) => {
                let leader = one(&leaders, leader).or_else(|| node(leader))?;
                Step::Exchange { one: leader, other: other_than(leader, &up, other)? }
            }
            Draw::Talk(leader, other, count) => {
                let leader = one(&leaders, leader)?;
                self.talk = Some((leader, other_than(leader, &up, other)?, count));
                return self.next(at);
            }
            Draw::Append(pick) => {
                let node = one(&leaders, pick)?;
                self.records += 1;
                let append = Step::Append { node, value: format!("x{}", self.records), refused: false };
                // Many leaders accept no records until the first record of their epoch is committed.
                let is_new = at.views.get(&node).and_then(Option::as_ref).is_some_and(|view| {
                    let committed = usize::try_from(view.committed.saturating_sub(view.log_start));
                    let last = view.log.get(..committed.unwrap_or(0)).and_then(<[_]>::last);
                    last.is_none_or(|last| last.epoch < view.epoch)
                });
                match other_than(node, &up, pick / 2) {
                    Some(other) if is_new && pick % 2 == 0 => {
                        self.more.push_back(append);
                        Step::Exchange { one: node, other }
                    }
                    _ => append,
                }
            }
            Draw::Campaign(pick) => Step::Campaign { node: node(pick)?, loses: true },
            Draw::Topple(pick, ends) => {
                let leader = one(&leaders, pick)?;
                if !at.cut.is_empty() {
                    self.more.push_back(Step::Heal { node: None });
                }
                self.more.extend(at.down.iter().copied().map(start));
                self.more.push_back(if ends { fail(leader, false) } else { isolate(leader) });
                let node = other_than(leader, &at.members, pick / 4)?;
                self.more.push_back(Step::Campaign { node, loses: true });
                return self.more.pop_front();
            }
            Draw::Settle => Step::Settle,
            Draw::Beat(pick) => Step::Beat { node: node(pick)? },
            Draw::Expire(pick) => Step::Expire { node: node(pick)? },
            Draw::Kill(pick) => fail(node(pick)?, false),
            Draw::Restart(pick) => {
                self.more.push_back(start(node(pick)?));
                fail(node(pick)?, false)
            }
            Draw::Crash(pick) => fail(node(pick)?, true),
            Draw::Cut(from, to) => {
                let from = one(&at.members, from)?;
                cut(from, other_than(from, &at.members, to)?)
            }
            Draw::Isolate(pick) => isolate(one(&at.members, pick)?),
            Draw::Hold(kind, from, to) => {
                let (kind, from) = (one(&HELD, kind)?, one(&at.members, from)?);
                let to = if kind == Kind::Flush { from } else { other_than(from, &at.members, to)? };
                Step::Hold(MessageSelector { kind, from, to })
            }
            Draw::Resign(pick) => Step::Resign { node: one(&leaders, pick)? },
            Draw::Wipe(pick) => Step::Wipe { node: node(pick)?.into() },
        })
    }
}

/// Picks one of the choices, if there are any.
pub(super) fn one<'a, T: Copy + 'a>(of: impl IntoIterator<Item = &'a T>, pick: Pick) -> Option<T> {
    let of: Vec<&T> = of.into_iter().collect();
    Some(*of[usize::from(pick).checked_rem(of.len())?])
}

/// Picks one of the nodes other than `node`.
pub(super) fn other_than(node: Member, of: &[Member], pick: Pick) -> Option<Member> {
    one(of.iter().filter(|other| **other != node), pick)
}
