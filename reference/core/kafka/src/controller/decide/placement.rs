//! Replica placement for new partitions.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use crate::controller::image::BrokerRegistration;
use crate::{NodeId, Rng};

/// Stripes successive partitions across racks, and across the brokers within each rack.
///
/// - The first replica is on an unfenced broker. The others go on fenced brokers only if their rack has no
///   other left.
/// - No broker gets two replicas of a partition. No rack gets two while another rack with brokers left has
///   none.
/// - A broker in controlled shutdown gets no replicas.
pub(super) struct Placement {
    racks: Vec<Rack>,
    brokers: usize,
    first_rack: usize,
    placed: usize,
}

struct Rack {
    unfenced: Vec<NodeId>,
    fenced: Vec<NodeId>,
    first: usize,
}

impl Placement {
    pub(super) fn new(brokers: &BTreeMap<NodeId, BrokerRegistration>, rng: &mut Rng) -> Self {
        let mut racks: BTreeMap<Option<&String>, Rack> = BTreeMap::new();
        let usable = brokers.iter().filter(|(_, broker)| !broker.in_controlled_shutdown);
        for (&id, broker) in usable {
            let empty = || Rack { unfenced: Vec::new(), fenced: Vec::new(), first: 0 };
            let rack = racks.entry(broker.rack.as_ref()).or_insert_with(empty);
            if broker.fenced { rack.fenced.push(id) } else { rack.unfenced.push(id) }
        }
        let mut racks: Vec<Rack> = racks.into_values().collect();
        for rack in &mut racks {
            rack.first = below(rng, rack.unfenced.len());
        }
        let first_rack = below(rng, racks.len());
        let brokers = racks.iter().map(|rack| rack.unfenced.len() + rack.fenced.len()).sum();
        Self { racks, brokers, first_rack, placed: 0 }
    }

    /// Returns the next partition's replicas, leader first, or an error message if there are not enough
    /// brokers.
    pub(super) fn place(&mut self, replication_factor: usize) -> Result<Vec<NodeId>, String> {
        if replication_factor > self.brokers {
            return Err(format!(
                "{replication_factor} replicas need as many brokers, but only {} are registered and not shutting down",
                self.brokers
            ));
        }
        let racks = self.racks.len();
        let stripe = (0..racks).map(|at| (self.first_rack + self.placed + at) % racks);
        let Some(first) = stripe.clone().find(|&at| !self.racks[at].unfenced.is_empty()) else {
            return Err("all brokers are fenced or shutting down".into());
        };
        // Cycle through the racks in order, starting with the leader's.
        let order: Vec<usize> = core::iter::once(first).chain(stripe.filter(|&at| at != first)).collect();
        let round = self.placed / racks;
        let unfenced: usize = self.racks.iter().map(|rack| rack.unfenced.len()).sum();
        let shift = self.placed / unfenced.max(1);
        let mut replicas = Vec::with_capacity(replication_factor);
        let mut turn = 0;
        while replicas.len() < replication_factor {
            let rack = &self.racks[order[turn % racks]];
            let start = round + if turn == 0 { 0 } else { shift };
            if let Some(id) = rack.next(start, &replicas) {
                replicas.push(id);
            }
            turn += 1;
        }
        self.placed += 1;
        Ok(replicas)
    }
}

impl Rack {
    /// The first broker in the rack's order, starting at `start`, that is not in `taken`.
    fn next(&self, start: usize, taken: &[NodeId]) -> Option<NodeId> {
        let from = |list: &[NodeId], first: usize| {
            let rotated = (0..list.len()).map(|at| list[(first + at) % list.len()]);
            rotated.into_iter().find(|id| !taken.contains(id))
        };
        from(&self.unfenced, self.first + start).or_else(|| from(&self.fenced, start))
    }
}

fn below(rng: &mut Rng, bound: usize) -> usize {
    if bound == 0 { 0 } else { rng.below(bound as u64) as usize }
}
