//! The properties of `kraft-voters`, and the witnesses that its bounds reach the hard cases.

use crate::check::SpecProperty;
use crate::family::tables::{applicable, property};
use crate::reconfig::state::{State, ghost};
use crate::reconfig::{Bounds, Protocol, Reconfig};

/// A witness is included only if the bounds enable its feature.
pub(crate) fn all<P: Protocol>(bounds: &Bounds) -> Vec<SpecProperty<Reconfig<P>>> {
    applicable(&[
        property("election-safety", "kraft/safety/1")
            .summary("no epoch is won twice")
            .always(|_, state: &State| state.ghosts & ghost::EPOCH_WON_TWICE == 0),
        property("log-matching", "kraft/safety/4")
            .summary("logs that share a record's offset and epoch are identical up to it, snapshots included")
            .always(|model, state| model.machine.logs_match(state)),
        property("leader-completeness", "kraft/safety/5")
            .summary("a leader has every record that was committed in an earlier epoch")
            .always(|model, state| model.machine.leaders_are_complete(state)),
        property("state-machine-safety", "kraft/safety/6")
            .summary("the records below a node's high watermark, and in its snapshot, are the committed ones")
            .always(|model, state| model.machine.applied_is_committed(state)),
        property("voters-match-log", "kraft/voters/2")
            .summary("a node's voter set is the last one in its log, snapshot included")
            .always(|model, state| model.machine.voters_match_logs(state)),
        property("no-removed-leader", "kraft/voters/4")
            .summary("no node leads once it knows that its removal is committed")
            .always(|model, state| model.machine.no_removed_leader(state)),
        property("quorum-caught-up", "kraft/voters/5")
            .summary("adding a voter leaves the committed records on a majority")
            .always(|_, state: &State| state.ghosts & ghost::QUORUM_BEHIND == 0),
        property("electable", "kraft/voters/9")
            .summary("a majority of the committed voter set, and of each pending one, can elect a leader")
            .always(|model, state| model.machine.is_electable(state, true)),
        property("stable-leader", "kraft/prevote/5")
            .summary("no pre-vote deposes a leader that a majority hears from")
            .always(|_, state: &State| state.ghosts & ghost::DISRUPTED == 0),
        property("no-outside-disruption", "kraft/prevote/5")
            .summary("no removed voter deposes a leader that a majority hears from")
            .always(|_, state: &State| state.ghosts & ghost::DISRUPTED_BY_NON_VOTER == 0),
        property("changes-compete", "kraft/voters/2")
            .summary("two nodes act on different voter sets, and neither set is committed")
            .only_if(bounds.changes >= 2 && bounds.voters >= 2)
            .sometimes(|model, state| model.machine.changes_compete(state)),
        property("non-voter-elected", "kraft/voters/4")
            .summary("a node is elected although its own log removes it")
            .only_if(bounds.changes >= 1 && bounds.voters >= 2)
            .sometimes(|model, state| model.machine.non_voter_elected(state)),
        property("disk-replaced", "kraft/voters/8")
            .summary("a node that lost its disk is a committed voter again, under its new directory id")
            .only_if(bounds.changes >= 2 && bounds.wipes >= 1)
            .sometimes(|_, state: &State| state.voters_in(state.committed).new_disks() != 0),
        property("voters-from-snapshot", "kraft/voters/7")
            .summary("a follower has learned a new voter set from its leader's snapshot")
            .only_if(bounds.changes >= 1 && bounds.snapshots >= 1)
            .sometimes(|_, state: &State| {
                let holders = state.such(|node| node.snapshot > 0 && node.snapshot_voters != state.initial);
                holders.count_ones() > state.used.snapshots.into()
            }),
        property("diverged-below-snapshot", "kraft/snapshot/1")
            .summary("a log diverges from the leader's before the leader's log start")
            .only_if(bounds.snapshots >= 1 && bounds.voters >= 3)
            .sometimes(|model, state| model.machine.diverges_below_snapshot(state)),
        property("abandoned-addition-blocks", "kraft/voters/9")
            .summary(
                "a running majority cannot elect, because a stale log adds an observer that is ahead of it",
            )
            .only_if(bounds.changes >= 1 && bounds.nodes == 4 && bounds.voters == 3)
            .sometimes(|model, state| !model.machine.is_electable(state, false)),
        property("figure-8", "kraft/commit/1")
            .summary("a leader lacks an uncommitted record that a majority holds, as in Figure 8 (d)")
            .only_if(bounds.epochs >= 4 && bounds.voters >= 3)
            .sometimes(|model, state| model.machine.quorum_overruled(state)),
    ])
}
