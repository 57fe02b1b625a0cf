//! Bounds for the model of the Zab cores.

use std::fmt;

use highwater_model::zab::state::SERVERS_MAX;

use crate::bounds::{Bound, NamedBounds};

/// The size of the model.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Bounds {
    /// Number of servers, 2 or 3. All are voters.
    pub servers: u8,
    /// The highest epoch that a server proposes.
    pub epochs: u8,
    /// Total transactions across all epochs.
    pub transactions: u8,
    /// Transactions that fit in an epoch's counter.
    pub counter: u8,
    /// Crashes that lose some unflushed data.
    pub restarts: u8,
    /// Snapshots sent when sending the missing transactions would have been enough.
    pub snapshots: u8,
}

impl Bounds {
    /// The bounds that CI searches exhaustively.
    pub const DEFAULT: Self =
        Self { servers: 3, epochs: 2, transactions: 1, counter: 3, restarts: 1, snapshots: 0 };
}

impl NamedBounds for Bounds {
    const TABLE: &'static [Bound<Self>] = &[
        Bound { name: "servers", of: |bounds| &mut bounds.servers, min: 2, max: |_| SERVERS_MAX as u8 },
        Bound { name: "epochs", of: |bounds| &mut bounds.epochs, min: 1, max: |_| 6 },
        Bound { name: "transactions", of: |bounds| &mut bounds.transactions, min: 0, max: |_| 5 },
        Bound { name: "counter", of: |bounds| &mut bounds.counter, min: 1, max: |_| 3 },
        Bound { name: "restarts", of: |bounds| &mut bounds.restarts, min: 0, max: |_| 9 },
        Bound { name: "snapshots", of: |bounds| &mut bounds.snapshots, min: 0, max: |_| 9 },
    ];
}

impl fmt::Display for Bounds {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.write(f)
    }
}
