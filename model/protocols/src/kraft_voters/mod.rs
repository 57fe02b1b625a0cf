//! KRaft as of Kafka 4: voter changes (KIP-853), pre-vote (KIP-996) and snapshots (KIP-630).
//!
//! The state machine is [`reconfig`](crate::reconfig), which also lists the reductions. This module holds the
//! bounds, rules, properties and flaws. The clauses are in `specs/kraft.md`.
//!
//! **Not modelled:** UpdateRaftVoter and endpoints, the upgrade from `kraft.version` 0, copying the initial
//! voters into the log, and snapshots that arrive in parts. Any voter may be removed, as in Kafka; the
//! reference refuses some removals (`kraft/voters/5`).

use crate::family::tables::bound;
use crate::family::{Bound, Control, Flaw, Rule, Scale};
use crate::reconfig::state::{EPOCHS_MAX, NODES_MAX};
use crate::reconfig::{Bounds, Protocol, Reconfig, Rules};

mod flaws;
pub(crate) mod properties;
mod rules;

/// The model.
pub type KraftVoters = Reconfig<Kip853>;

/// Selects KRaft in [`Reconfig`].
#[derive(Debug, Clone, Copy)]
pub struct Kip853;

impl Protocol for Kip853 {
    const NAME: &'static str = "kraft-voters";
    const SUMMARY: &'static str = "KRaft with voter changes, directory ids, pre-vote and snapshots";
    const IS_KRAFT: bool = true;
    const BOUNDS: &'static [Bound<Bounds>] = &[
        bound!(nodes, 1, NODES_MAX as u8, "nodes, voters or not"),
        bound!(voters, 1, NODES_MAX as u8, "initial voters"),
        bound!(epochs, 1, EPOCHS_MAX, "epochs"),
        bound!(changes, 0, 4, "voter changes"),
        bound!(records, 0, 3, "records that clients append"),
        bound!(restarts, 0, 1, "1: nodes crash and restart, as often as they like; 0: never"),
        bound!(wipes, 0, 2, "nodes that lose their disk"),
        bound!(snapshots, 0, 3, "snapshots taken"),
        bound!(timers, 0, 1, "1: election timers are tracked; 0: any node may campaign at any time"),
    ];
    const RULES: &'static [Rule<Rules>] = rules::RULES;
    const FLAWS: &'static [Flaw<Bounds, Rules>] = flaws::FLAWS;
    const CONTROLS: &'static [Control<Bounds, Rules>] = flaws::CONTROLS;

    fn bounds_at(scale: Scale) -> Bounds {
        let all = Bounds { changes: 2, restarts: 1, wipes: 1, snapshots: 1, timers: 1, ..Bounds::PLAIN };
        match scale {
            Scale::Test => Bounds { nodes: 2, voters: 2, changes: 1, ..all },
            Scale::Default => all,
            Scale::Deep => Bounds { epochs: 4, changes: 1, ..all },
            // There is no liveness search, but the catalogue lists the properties at these bounds, which have every witness.
            Scale::Liveness => Bounds { nodes: 4, epochs: 4, ..all },
            Scale::Flaw => Bounds::PLAIN,
        }
    }
}
