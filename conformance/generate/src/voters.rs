//! Generates tests from the `kraft-voters` model: a shortest path to each transition class, for each quorum
//! size.

use std::collections::BTreeSet;

use highwater_conformance_suite::explore::set::Set;
use highwater_conformance_suite::explore::voters::{VoterStatus, classes, head};
use highwater_conformance_suite::scenario::Member;
use highwater_conformance_suite::targets::voters::Voter;
use highwater_model::check::Spec;
use highwater_model::family::{Family, Scale};
use highwater_model::kraft_voters::KraftVoters;
use highwater_model::reconfig::{Action, Outline, Rules, State, Voters};
use highwater_model::scenario::kraft_voters::steps;
use rustc_hash::FxHashSet;
use stateright::Model;

use crate::walk::{Transition, scenario, shortest_walks};

/// Number of nodes, initial voters and disks that may be lost.
const SHAPES: [(u8, u8, u8); 8] =
    [(2, 1, 0), (2, 2, 0), (3, 1, 0), (3, 2, 0), (3, 3, 0), (3, 3, 1), (4, 3, 0), (4, 4, 0)];
/// State limit for the search of one shape.
const STATES_MAX: usize = 150_000;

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
            candidates.push((scenario(&head(nodes, voters, Some(false)), &steps(nodes, &walk))?, classes));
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
