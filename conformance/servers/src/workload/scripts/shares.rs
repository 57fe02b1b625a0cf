//! How the clusters of a default run share the scripts out. If each played all, the scripts would take half of the run's time.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use crate::workload::recorder::lock;

/// So many consecutive seeds have each share once.
pub(in crate::workload) const SHARES: usize = 3;

/// With fewer clusters at once, some share could be in none that has three voters.
pub(in crate::workload) const CLUSTERS_MIN: usize = 2 * SHARES;

/// The seed of the cluster that has begun each recorded sequence, by its name. Clones share it.
#[derive(Debug, Clone, Default)]
pub(in crate::workload) struct Shares(Arc<Mutex<BTreeMap<String, u64>>>);

impl Shares {
    /// Whether this cluster is to play a recorded sequence. The first to ask is, also in later attempts.
    pub(in crate::workload) fn takes(&self, seed: u64, sequence: &str) -> bool {
        *lock(&self.0).entry(sequence.to_owned()).or_insert(seed) == seed
    }

    pub(in crate::workload) fn is_taken_by_other(&self, seed: u64, sequence: &str) -> bool {
        lock(&self.0).get(sequence).is_some_and(|other| *other != seed)
    }
}

pub(in crate::workload) fn share_of(seed: u64) -> usize {
    (seed % SHARES as u64) as usize
}

/// Whether a cluster plays the script at this place in the table. One node and three nodes are the cheapest clusters without and with failovers.
pub(super) fn plays(seed: u64, nodes: usize, place: usize) -> bool {
    matches!(nodes, 1 | 3) || place % SHARES == share_of(seed)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clusters_of_any_one_size_play_each_script_at_least_twice() {
        for (first, nodes, place) in (0..SHARES as u64)
            .flat_map(|first| (1..=6).flat_map(move |nodes| (0..10).map(move |place| (first, nodes, place))))
        {
            let count = (first..).take(CLUSTERS_MIN).filter(|seed| plays(*seed, nodes, place)).count();
            assert_eq!(count, if nodes == 1 || nodes == 3 { CLUSTERS_MIN } else { 2 });
        }
    }

    #[test]
    fn recorded_sequence_stays_with_the_cluster_that_began_it() {
        let shares = Shares::default();
        assert!(!shares.is_taken_by_other(4, "groups-7"));
        assert!(shares.takes(1, "groups-7"));
        assert!(!shares.clone().takes(4, "groups-7") && shares.is_taken_by_other(4, "groups-7"));
        assert!(shares.takes(1, "groups-7") && !shares.is_taken_by_other(1, "groups-7"));
        assert!(shares.takes(4, "groups-8") && shares.takes(4, "topics-7"));
    }
}
