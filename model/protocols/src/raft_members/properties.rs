//! The properties of `raft-members`, and the witnesses that its bounds reach the hard cases.

use crate::check::SpecProperty;
use crate::family::tables::{applicable, property};
use crate::reconfig::state::{State, ghost, role};
use crate::reconfig::{Bounds, Protocol, Reconfig};

/// A witness is included only if the bounds enable its feature.
pub(crate) fn all<P: Protocol>(bounds: &Bounds) -> Vec<SpecProperty<Reconfig<P>>> {
    applicable(&[
        property("election-safety", "raft/safety/1")
            .summary("no term is won twice")
            .always(|_, state: &State| state.ghosts & ghost::EPOCH_WON_TWICE == 0),
        property("leader-completeness", "raft/safety/4")
            .summary("a leader has every entry that was committed in an earlier term")
            .always(|model, state| model.machine.leaders_are_complete(state)),
        property("state-machine-safety", "raft/safety/5")
            .summary("the entries up to a server's commitIndex are the committed ones")
            .always(|model, state| model.machine.applied_is_committed(state)),
        property("electable", "raft/members/6")
            .summary("a quorum of the committed configuration, and of each pending one, can elect a leader")
            .always(|model, state| model.machine.is_electable(state, true)),
        property("stable-leader", "raft/prevote/1")
            .summary("no pre-vote deposes a leader that a quorum hears from")
            .always(|_, state: &State| state.ghosts & ghost::DISRUPTED == 0),
        property("fresh-reads", "raft/lease/5")
            .summary("a read under a lease sees every committed entry")
            .always(|_, state: &State| state.ghosts & ghost::STALE_READ == 0),
        property("changes-compete", "raft/members/3")
            .summary("two servers act on different configurations, and neither is committed")
            .only_if(bounds.changes >= 2 && bounds.voters >= 2)
            .sometimes(|model, state| model.machine.changes_compete(state)),
        property("non-voter-elected", "raft/members/4")
            .summary("a server is elected although its own log removes it")
            .only_if(bounds.changes >= 1 && bounds.voters >= 2)
            .sometimes(|model, state| model.machine.non_voter_elected(state)),
        property("joint-finished-by-successor", "raft/joint/3")
            .summary("one leader enters a joint configuration, and a later one commits C-new")
            .only_if(bounds.changes >= 1 && bounds.joint == 1)
            .sometimes(|_, state: &State| {
                let log = state.committed;
                log.last_voters(log.len()).is_some_and(|(last, _)| {
                    log.last_voters(last).is_some_and(|(offset, voters)| {
                        voters.outgoing() != 0 && log.get(offset).epoch() < log.get(last).epoch()
                    })
                })
            }),
        property("successor-reads", "raft/lease/1")
            .summary("the leader of a later term holds a lease")
            .only_if(bounds.timers == 1)
            .sometimes(|model, state| model.machine.successor_has_lease(state)),
        property("transfer-overtakes-leader", "raft/transfer/1")
            .summary("a successor commits while the leader that chose it still leads")
            .only_if(bounds.transfers >= 1 && bounds.voters >= 3)
            .sometimes(|_, state: &State| {
                state.such(|node| node.role == role::TRANSFERRING && node.epoch < state.committed_in) != 0
            }),
        property("abandoned-addition-blocks", "raft/members/6")
            .summary(
                "a running majority cannot elect, because a stale log adds a non-voter that is ahead of it",
            )
            .only_if(bounds.changes >= 1 && bounds.nodes == 4 && bounds.voters == 3)
            .sometimes(|model, state| !model.machine.is_electable(state, false)),
        property("figure-8", "raft/commit/2")
            .summary("a leader lacks an uncommitted entry that a majority holds, as in Figure 8 (d)")
            .only_if(bounds.epochs >= 4 && bounds.voters >= 3)
            .sometimes(|model, state| model.machine.quorum_overruled(state)),
    ])
}
