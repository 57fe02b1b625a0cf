//! The properties of `kraft-voters`, and the witnesses that its bounds reach the hard cases.

use crate::check::SpecProperty;
use crate::reconfig::state::{State, ghost};
use crate::reconfig::{Bounds, Protocol, Reconfig};

/// A witness is included only if the bounds enable its feature.
pub(crate) fn claims<P: Protocol>(bounds: &Bounds) -> Vec<SpecProperty<Reconfig<P>>> {
    let mut claims: Vec<SpecProperty<Reconfig<P>>> = vec![
        SpecProperty::always(
            "election-safety",
            "kraft/safety/1",
            "no epoch is won twice",
            |_, state: &State| state.ghosts & ghost::EPOCH_WON_TWICE == 0,
        ),
        SpecProperty::always(
            "log-matching",
            "kraft/safety/4",
            "logs that share a record's offset and epoch are identical up to it, snapshots included",
            |model: &Reconfig<P>, state| model.machine.logs_match(state),
        ),
        SpecProperty::always(
            "leader-completeness",
            "kraft/safety/5",
            "a leader has every record that was committed in an earlier epoch",
            |model: &Reconfig<P>, state| model.machine.leaders_are_complete(state),
        ),
        SpecProperty::always(
            "state-machine-safety",
            "kraft/safety/6",
            "the records below a node's high watermark, and in its snapshot, are the committed ones",
            |model: &Reconfig<P>, state| model.machine.applied_is_committed(state),
        ),
        SpecProperty::always(
            "voters-match-log",
            "kraft/voters/2",
            "a node's voter set is the last one in its log, snapshot included",
            |model: &Reconfig<P>, state| model.machine.voters_match_logs(state),
        ),
        SpecProperty::always(
            "no-removed-leader",
            "kraft/voters/4",
            "no node leads once it knows that its removal is committed",
            |model: &Reconfig<P>, state| model.machine.no_removed_leader(state),
        ),
        SpecProperty::always(
            "quorum-caught-up",
            "kraft/voters/5",
            "adding a voter leaves the committed records on a majority",
            |_, state: &State| state.ghosts & ghost::QUORUM_BEHIND == 0,
        ),
        SpecProperty::always(
            "electable",
            "kraft/voters/9",
            "a majority of the committed voter set, and of each pending one, can elect a leader",
            |model: &Reconfig<P>, state| model.machine.is_electable(state, true),
        ),
        SpecProperty::always(
            "stable-leader",
            "kraft/prevote/5",
            "no pre-vote deposes a leader that a majority hears from",
            |_, state: &State| state.ghosts & ghost::DISRUPTED == 0,
        ),
        SpecProperty::always(
            "no-outside-disruption",
            "kraft/prevote/5",
            "no removed voter deposes a leader that a majority hears from",
            |_, state: &State| state.ghosts & ghost::DISRUPTED_BY_NON_VOTER == 0,
        ),
    ];
    let mut witness = |is_in_bounds: bool, name, clause, summary, seen| {
        claims.extend(is_in_bounds.then(|| SpecProperty::sometimes(name, clause, summary, seen)));
    };
    witness(
        bounds.changes >= 2 && bounds.voters >= 2,
        "changes-compete",
        "kraft/voters/2",
        "two nodes act on different voter sets, and neither set is committed",
        |model, state| model.machine.changes_compete(state),
    );
    witness(
        bounds.changes >= 1 && bounds.voters >= 2,
        "non-voter-elected",
        "kraft/voters/4",
        "a node is elected although its own log removes it",
        |model, state| model.machine.non_voter_elected(state),
    );
    witness(
        bounds.changes >= 2 && bounds.wipes >= 1,
        "disk-replaced",
        "kraft/voters/8",
        "a node that lost its disk is a committed voter again, under its new directory id",
        |_, state| state.voters_in(state.committed).new_disks() != 0,
    );
    witness(
        bounds.changes >= 1 && bounds.snapshots >= 1,
        "voters-from-snapshot",
        "kraft/voters/7",
        "a follower has learned a new voter set from its leader's snapshot",
        |_, state| {
            let holders = state.such(|node| node.snapshot > 0 && node.snapshot_voters != state.initial);
            holders.count_ones() > state.used.snapshots.into()
        },
    );
    witness(
        bounds.snapshots >= 1 && bounds.voters >= 3,
        "diverged-below-snapshot",
        "kraft/snapshot/1",
        "a log diverges from the leader's before the leader's log start",
        |model, state| model.machine.diverges_below_snapshot(state),
    );
    witness(
        bounds.changes >= 1 && bounds.nodes == 4 && bounds.voters == 3,
        "abandoned-addition-blocks",
        "kraft/voters/9",
        "a running majority cannot elect, because a stale log adds an observer that is ahead of it",
        |model, state| !model.machine.is_electable(state, false),
    );
    witness(
        bounds.epochs >= 4 && bounds.voters >= 3,
        "figure-8",
        "kraft/commit/1",
        "a leader lacks an uncommitted record that a majority holds, as in Figure 8 (d)",
        |model, state| model.machine.quorum_overruled(state),
    );
    claims
}
