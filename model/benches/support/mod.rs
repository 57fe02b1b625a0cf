//! Support code for search benchmarks: machine description, measurement and table output.

pub(crate) mod machine;
pub(crate) mod meter;
pub(crate) mod table;

use self::meter::Cost;

/// The results and cost of one run, passed between processes as JSON.
#[derive(Debug, Clone, serde::Serialize, serde::Deserialize)]
pub(crate) struct Sample {
    /// Distinct states or orbits.
    pub(crate) unique: u64,
    /// Successors, initial states included.
    pub(crate) generated: u64,
    /// Number of levels.
    pub(crate) depth: u64,
    /// Peak size of the search's own tables, or 0 if it does not report that.
    pub(crate) table_bytes: u64,
    /// Time and memory used.
    pub(crate) cost: Cost,
    /// How often each kind of action fired. Empty if the search does not report that.
    pub(crate) fired: Vec<u64>,
}
