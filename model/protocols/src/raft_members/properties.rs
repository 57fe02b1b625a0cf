//! The properties of `raft-members`, and the witnesses that its bounds reach the hard cases.

use crate::check::SpecProperty;
use crate::reconfig::state::{State, ghost, role};
use crate::reconfig::{Bounds, Protocol, Reconfig};

/// A witness is included only if the bounds enable its feature.
pub(crate) fn claims<P: Protocol>(bounds: &Bounds) -> Vec<SpecProperty<Reconfig<P>>> {
    let mut claims: Vec<SpecProperty<Reconfig<P>>> = vec![
        SpecProperty::always(
            "election-safety",
            "raft/safety/1",
            "no term is won twice",
            |_, state: &State| state.ghosts & ghost::EPOCH_WON_TWICE == 0,
        ),
        SpecProperty::always(
            "leader-completeness",
            "raft/safety/4",
            "a leader has every entry that was committed in an earlier term",
            |model: &Reconfig<P>, state| model.machine.leaders_are_complete(state),
        ),
        SpecProperty::always(
            "state-machine-safety",
            "raft/safety/5",
            "the entries up to a server's commitIndex are the committed ones",
            |model: &Reconfig<P>, state| model.machine.applied_is_committed(state),
        ),
        SpecProperty::always(
            "electable",
            "raft/members/6",
            "a quorum of the committed configuration, and of each pending one, can elect a leader",
            |model: &Reconfig<P>, state| model.machine.is_electable(state, true),
        ),
        SpecProperty::always(
            "stable-leader",
            "raft/prevote/1",
            "no pre-vote deposes a leader that a quorum hears from",
            |_, state: &State| state.ghosts & ghost::DISRUPTED == 0,
        ),
        SpecProperty::always(
            "fresh-reads",
            "raft/lease/5",
            "a read under a lease sees every committed entry",
            |_, state: &State| state.ghosts & ghost::STALE_READ == 0,
        ),
    ];
    let mut witness = |is_in_bounds: bool, name, clause, summary, seen| {
        claims.extend(is_in_bounds.then(|| SpecProperty::sometimes(name, clause, summary, seen)));
    };
    witness(
        bounds.changes >= 2 && bounds.voters >= 2,
        "changes-compete",
        "raft/members/3",
        "two servers act on different configurations, and neither is committed",
        |model, state| model.machine.changes_compete(state),
    );
    witness(
        bounds.changes >= 1 && bounds.voters >= 2,
        "non-voter-elected",
        "raft/members/4",
        "a server is elected although its own log removes it",
        |model, state| model.machine.non_voter_elected(state),
    );
    witness(
        bounds.changes >= 1 && bounds.joint == 1,
        "joint-finished-by-successor",
        "raft/joint/3",
        "one leader enters a joint configuration, and a later one commits C-new",
        |_, state| {
            let log = state.committed;
            log.last_voters(log.len()).is_some_and(|(last, _)| {
                log.last_voters(last).is_some_and(|(offset, voters)| {
                    voters.outgoing() != 0 && log.get(offset).epoch() < log.get(last).epoch()
                })
            })
        },
    );
    witness(
        bounds.timers == 1,
        "successor-reads",
        "raft/lease/1",
        "the leader of a later term holds a lease",
        |model, state| model.machine.successor_has_lease(state),
    );
    witness(
        bounds.transfers >= 1 && bounds.voters >= 3,
        "transfer-overtakes-leader",
        "raft/transfer/1",
        "a successor commits while the leader that chose it still leads",
        |_, state| state.such(|node| node.role == role::TRANSFERRING && node.epoch < state.committed_in) != 0,
    );
    witness(
        bounds.changes >= 1 && bounds.nodes == 4 && bounds.voters == 3,
        "abandoned-addition-blocks",
        "raft/members/6",
        "a running majority cannot elect, because a stale log adds a non-voter that is ahead of it",
        |model, state| !model.machine.is_electable(state, false),
    );
    witness(
        bounds.epochs >= 4 && bounds.voters >= 3,
        "figure-8",
        "raft/commit/2",
        "a leader lacks an uncommitted entry that a majority holds, as in Figure 8 (d)",
        |model, state| model.machine.quorum_overruled(state),
    );
    claims
}
