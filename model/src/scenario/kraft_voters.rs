//! `kraft-voters`, for a quorum whose voters can change.

use std::collections::BTreeSet;

use super::{Run, Script, Transition, at, between, name, names, script};
use crate::family::Family;
use crate::kraft_voters::KraftVoters;
use crate::reconfig::{Action, State, Voters};

pub(crate) fn write(run: &Run<'_, KraftVoters>) -> Script {
    let bounds = run.model.bounds();
    let observers = if bounds.voters < bounds.nodes {
        format!("\nobservers: {}", names(bounds.voters..bounds.nodes))
    } else {
        String::new()
    };
    let pre_vote = if bounds.timers == 1 { "on" } else { "off" };
    let head =
        format!("needs: voter-changes\npre-vote: {pre_vote}\nquorum: {}{observers}", names(0..bounds.nodes));
    script(&head, steps(bounds.nodes, run.walk))
}

/// The steps that make a target follow a path.
pub fn steps(nodes: u8, walk: &[Transition<State, Action>]) -> Vec<String> {
    let mut steps = Vec::new();
    // The nodes that have found the leader of an epoch.
    let mut attached = BTreeSet::new();
    for (number, Transition { before, action, after }) in (1..).zip(walk) {
        match *action {
            Action::Elect { node, votes } => {
                let absent = (0..nodes).filter(|other| *other != node && votes >> other & 1 == 0);
                steps.extend(absent.map(|other| at("isolate", other)));
                steps.extend(before.outline(node).leads.then(|| at("resign", node)));
                steps.extend([at("campaign", node), "heal".to_owned()]);
                let voters = (0..nodes).filter(|other| votes >> other & 1 == 1);
                attached.extend(voters.map(|other| (other, after.outline(node).epoch)));
            }
            Action::Fetch { follower, leader, answered } => {
                let is_attached = !attached.insert((follower, before.outline(leader).epoch));
                let installs = after.outline(follower).log.0 > before.outline(follower).log.0;
                let key = (follower.into(), before.outline(follower).has_new_disk);
                let fetch = between("bring position", follower, leader);
                let response = between("bring records", leader, follower);
                match (is_attached, before.outline(leader).voters.entries().any(|voter| voter == key)) {
                    (true, _) => {}
                    (false, true) => steps.push(between("bring announcement", leader, follower)),
                    (false, false) => steps.extend([at("expire", follower), fetch.clone(), response.clone()]),
                }
                // A snapshot arrives in many parts.
                steps.extend(match (installs, answered) {
                    (true, _) => vec![format!("exchange {} -- {}", name(leader), name(follower))],
                    (false, true) => vec![fetch, response],
                    (false, false) => vec![fetch, between("drop records", leader, follower)],
                });
            }
            Action::Change(leader, new) => {
                let mut change = |verb: &str, from: Voters, to: Voters| {
                    let changed = to.entries().filter(|voter| !from.entries().any(|known| known == *voter));
                    steps.extend(changed.map(|(node, _)| format!("{} at {}", at(verb, node), name(leader))));
                };
                change("add-voter", before.outline(leader).voters, new);
                change("remove-voter", new, before.outline(leader).voters);
            }
            Action::Restart(node) => steps.extend([at("kill", node), at("start", node)]),
            Action::Wipe(node) => {
                attached.retain(|(other, _)| *other != node);
                steps.push(at("wipe", node));
            }
            Action::Snapshot(node) => steps.push(at("snapshot", node)),
            Action::Append(node) => steps.push(format!("{} x{number}", at("append", node))),
            Action::Timeout(node) => steps.push(at("expire", node)),
            Action::Depose { node, .. } => steps.push(at("campaign", node)),
            // Only Raft has the others.
            _ => {}
        }
    }
    steps
}
