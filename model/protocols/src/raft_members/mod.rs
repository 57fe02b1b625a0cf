//! Raft as in Ongaro's dissertation: single-server changes with the correction of 2015, joint consensus, leadership transfer,
//! pre-vote, CheckQuorum and lease reads.
//!
//! The state machine is [`reconfig`](crate::reconfig), which also lists the reductions. This module holds the bounds, rules,
//! properties and flaws. The clauses are in `specs/raft.md`.
//!
//! **Not modelled:** configurations that take effect when applied, as in etcd; ReadIndex; snapshots and lost disks, which
//! `kraft-voters` has. A server need not catch up before it is added, and a leader may append during a transfer, since safety
//! depends on neither.

use crate::family::tables::bound;
use crate::family::{Bound, Control, Flaw, Rule, Scale};
use crate::reconfig::state::{EPOCHS_MAX, NODES_MAX};
use crate::reconfig::{Bounds, Protocol, Reconfig, Rules};

mod flaws;
pub(crate) mod properties;
mod rules;

/// The model.
pub type RaftMembers = Reconfig<Dissertation>;

/// Selects Raft in [`Reconfig`].
#[derive(Debug, Clone, Copy)]
pub struct Dissertation;

impl Protocol for Dissertation {
    const NAME: &'static str = "raft-members";
    const SUMMARY: &'static str =
        "Raft with membership changes, joint consensus, leadership transfer and lease reads";
    const IS_KRAFT: bool = false;
    const BOUNDS: &'static [Bound<Bounds>] = &[
        bound!(nodes, 1, NODES_MAX as u8, "nodes, voters or not"),
        bound!(voters, 1, NODES_MAX as u8, "initial voters"),
        bound!(epochs, 1, EPOCHS_MAX, "terms"),
        bound!(changes, 0, 4, "voter changes"),
        bound!(joint, 0, 1, "1: several voters may change at once, through joint consensus; 0: only one"),
        bound!(records, 0, 3, "records that clients append"),
        bound!(restarts, 0, 1, "1: nodes crash and restart, as often as they like; 0: never"),
        bound!(timers, 0, 1, "1: election timers are tracked; 0: any node may campaign at any time"),
        bound!(transfers, 0, 2, "leadership transfers"),
    ];
    const RULES: &'static [Rule<Rules>] = rules::RULES;
    const FLAWS: &'static [Flaw<Bounds, Rules>] = flaws::FLAWS;
    const CONTROLS: &'static [Control<Bounds, Rules>] = flaws::CONTROLS;

    fn bounds_at(scale: Scale) -> Bounds {
        let all = Bounds { changes: 2, joint: 1, restarts: 1, timers: 1, transfers: 1, ..Bounds::PLAIN };
        match scale {
            Scale::Test => Bounds { nodes: 2, voters: 1, changes: 1, ..all },
            Scale::Default => all,
            Scale::Deep => Bounds { epochs: 4, changes: 1, ..all },
            // There is no liveness search, but the catalogue lists the properties at these bounds, which have every witness.
            Scale::Liveness => Bounds { nodes: 4, epochs: 4, ..all },
            Scale::Flaw => Bounds::PLAIN,
        }
    }
}
