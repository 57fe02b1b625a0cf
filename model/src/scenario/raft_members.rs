//! `raft-members`, for a live library. Its messages cannot be picked one by one, so each step opens only the links that
//! it uses, and lets time pass.

use super::{Run, Script, at, between, name, names, script};
use crate::family::Family;
use crate::raft_members::RaftMembers;
use crate::reconfig::Action;

/// Long enough for a heartbeat and its response.
const ROUND_TRIP: &str = "pass 60";

pub(crate) fn write(run: &Run<'_, RaftMembers>) -> Script {
    let bounds = run.model.bounds();
    let connect = |group: u8| {
        let others = (0..bounds.nodes).filter(|node| group >> node & 1 == 0).map(|node| at("isolate", node));
        std::iter::once("heal".to_owned()).chain(others).collect::<Vec<_>>().join("; ")
    };
    let mut steps = Vec::from_iter(
        (bounds.voters < bounds.nodes).then(|| format!("reconfigure {}", names(0..bounds.voters))),
    );
    let mut is_first = true;
    for (number, step) in (1..).zip(run.walk) {
        steps.extend(match step.action {
            Action::Elect { node, .. } if std::mem::take(&mut is_first) => vec![at("campaign", node)],
            Action::Elect { node, votes } => vec![connect(votes | 1 << node), "race 2000".to_owned()],
            Action::Replicate { leader, follower, answered } => {
                let cut = (!answered).then(|| between("cut", follower, leader));
                [connect(1 << leader | 1 << follower)]
                    .into_iter()
                    .chain(cut)
                    .chain([ROUND_TRIP.to_owned()])
                    .collect()
            }
            Action::Append(node) => {
                vec![at("isolate", node), format!("propose to {} x{number} anyhow", name(node))]
            }
            Action::Change(node, voters) => {
                let incoming = (0..bounds.nodes).filter(|voter| voters.incoming() >> voter & 1 == 1);
                vec![at("isolate", node), format!("reconfigure {} at {}", names(incoming), name(node))]
            }
            Action::Restart(node) => vec![at("restart", node)],
            Action::Depose { node, .. } => {
                vec!["heal".to_owned(), at("isolate", node), "pass 2000; heal; settle".to_owned()]
            }
            Action::Transfer { leader, successor } => {
                vec![connect(1 << leader | 1 << successor), between("transfer", leader, successor)]
            }
            Action::Read(node) => vec![at("read", node)],
            // A live library's timers expire by themselves.
            _ => Vec::new(),
        });
    }
    script(&format!("needs: live\nquorum: {}", names(0..bounds.nodes)), steps)
}
