//! Generates tests from the `kraft-voters` model: a shortest path to each transition class, for each quorum
//! size.

use std::collections::BTreeSet;

use highwater_conformance_suite::explore::domain::scenario;
use highwater_conformance_suite::explore::set::Set;
use highwater_conformance_suite::explore::voters::{VoterStatus, classes, head};
use highwater_conformance_suite::scenario::{
    ExpectedOutcome, Kind, Member, MessageSelector, NodeRef, Step, VoterRequest, VoterStep,
};
use highwater_conformance_suite::targets::voters::Voter;
use highwater_model::check::Spec;
use highwater_model::family::{Family, Scale};
use highwater_model::kraft_voters::KraftVoters;
use highwater_model::reconfig::{Action, Outline, Rules, State, Voters};
use rustc_hash::FxHashSet;
use stateright::Model;

use crate::walk::{Transition, shortest_walks};

/// Number of nodes, initial voters and disks that may be lost.
const SHAPES: [(u8, u8, u8); 8] =
    [(2, 1, 0), (2, 2, 0), (3, 1, 0), (3, 2, 0), (3, 3, 0), (3, 3, 1), (4, 3, 0), (4, 4, 0)];
/// State limit for the search of one shape.
const STATES_MAX: usize = 150_000;

type Walk = [Transition<State, Action>];

pub(crate) fn generate() -> Result<Set, String> {
    let mut candidates = Vec::new();
    for (nodes, voters, wipes) in SHAPES {
        let mut bounds = KraftVoters::bounds_at(Scale::Flaw);
        (bounds.nodes, bounds.voters, bounds.wipes) = (nodes, voters, wipes);
        (bounds.epochs, bounds.changes, bounds.restarts, bounds.snapshots) = (2, 2, 1, 1);
        KraftVoters::admit(&bounds, &Rules::default())?;
        let model = KraftVoters::new(bounds, Rules::default());
        let (mut seen, mut reached) = (FxHashSet::default(), BTreeSet::new());
        let is_new = |step: &Transition<State, Action>| {
            let known = reached.len();
            reached.extend(changes(nodes, step).filter(|change| seen.insert(*change)).flat_map(named));
            reached.len() > known
        };
        let enabled = |state: &State, actions: &mut Vec<Action>| model.actions(state, actions);
        for walk in shortest_walks(&model, STATES_MAX, enabled, |state| model.canonical(state), is_new) {
            let classes = walk.iter().flat_map(|step| changes(nodes, step)).flat_map(named).collect();
            candidates.push((scenario(&head(nodes, voters, Some(false)), &steps(nodes, &walk)), classes));
        }
    }
    Ok(Set::covering("kraft-voters", candidates))
}

/// A node, its outline before and after a step, and whether it has restarted.
type Change = (u8, Outline, Outline, bool);

fn changes(nodes: u8, step: &Transition<State, Action>) -> impl Iterator<Item = Change> {
    let change = |node| {
        let restarted = matches!(step.action, Action::Restart(which) | Action::Wipe(which) if which == node);
        (node, step.before.outline(node), step.after.outline(node), restarted)
    };
    (0..nodes).map(change).filter(|(_, before, after, restarted)| *restarted || before != after)
}

fn member(node: u8) -> Member {
    Member(node + 1)
}

fn set(voters: Voters) -> Vec<Voter> {
    voters.entries().map(|(node, is_new)| Voter { node: member(node as u8), disk: is_new.into() }).collect()
}

fn named((node, before, after, restarted): Change) -> Vec<String> {
    let status = |outline: Outline| VoterStatus {
        me: Voter { node: member(node), disk: outline.has_new_disk.into() },
        leads: outline.leads,
        epoch: outline.epoch.into(),
        log: (outline.log.0.into(), outline.log.1.into()),
        voters: set(outline.voters),
        outgoing: outline.outgoing.map(set),
    };
    classes(&status(before), &status(after), restarted)
}

/// Returns the steps that make a target follow a path.
fn steps(nodes: u8, walk: &Walk) -> Vec<Step> {
    let mut steps = Vec::new();
    // The nodes that have found the leader of an epoch.
    let mut attached = BTreeSet::new();
    for Transition { before, action, after } in walk {
        match *action {
            Action::Elect { node, votes } => {
                let absent = (0..nodes).filter(|other| *other != node && votes >> other & 1 == 0);
                steps.extend(absent.map(|other| Step::Isolate { node: NodeRef::Node(member(other)) }));
                steps.extend(before.outline(node).leads.then_some(Step::Resign { node: member(node) }));
                steps
                    .extend([Step::Campaign { node: member(node), loses: false }, Step::Heal { node: None }]);
                attached.extend(
                    (0..nodes)
                        .filter(|other| votes >> other & 1 == 1)
                        .map(|other| (other, after.outline(node).epoch)),
                );
            }
            Action::Fetch { follower, leader, answered } => {
                let is_attached = !attached.insert((follower, before.outline(leader).epoch));
                let installs = after.outline(follower).log.0 > before.outline(follower).log.0;
                let is_listed = set(before.outline(leader).voters).contains(&Voter {
                    node: member(follower),
                    disk: before.outline(follower).has_new_disk.into(),
                });
                let (leader, follower) = (member(leader), member(follower));
                let fetch = MessageSelector { kind: Kind::Position, from: follower, to: leader };
                let response = MessageSelector { kind: Kind::Records, from: leader, to: follower };
                match (is_attached, is_listed) {
                    (true, _) => {}
                    (false, true) => {
                        steps.push(Step::Bring(MessageSelector { kind: Kind::Announcement, ..response }))
                    }
                    (false, false) => steps.extend([
                        Step::Expire { node: follower },
                        Step::Bring(fetch),
                        Step::Bring(response),
                    ]),
                }
                // A snapshot arrives in many parts.
                steps.extend(match (installs, answered) {
                    (true, _) => vec![Step::Exchange { one: leader, other: follower }],
                    (false, true) => vec![Step::Bring(fetch), Step::Bring(response)],
                    (false, false) => vec![Step::Bring(fetch), Step::Drop(response)],
                });
            }
            Action::Change(leader, voters) => {
                let (old, new) = (set(before.outline(leader).voters), set(voters));
                let changed = |from: &[Voter], to: &[Voter]| {
                    let voter = to.iter().find(|voter| !from.contains(voter))?;
                    Some(VoterRequest {
                        voter: NodeRef::Node(voter.node),
                        at: Some(member(leader)),
                        fate: ExpectedOutcome::Acknowledged,
                    })
                };
                steps.extend(
                    changed(&old, &new)
                        .map(VoterStep::Add)
                        .or(changed(&new, &old).map(VoterStep::Remove))
                        .map(Step::from),
                );
            }
            Action::Restart(node) => {
                steps.extend([
                    Step::Kill { node: NodeRef::Node(member(node)) },
                    Step::Start { node: NodeRef::Node(member(node)) },
                ]);
            }
            Action::Wipe(node) => {
                attached.retain(|(other, _)| *other != node);
                steps.push(Step::Wipe { node: NodeRef::Node(member(node)) });
            }
            Action::Snapshot(node) => steps.push(VoterStep::Snapshot(member(node)).into()),
            // These bounds allow no records and no timers.
            _ => {}
        }
    }
    steps
}
