//! The clients of ZooKeeper's protocol.

use std::collections::BTreeMap;

use fastrand::Rng;
use highwater_conformance_history::operation::Node;
use highwater_conformance_history::zookeeper::Op;

use super::{Context, Nemesis, Stop, Workload};

pub(super) struct ZooKeeper;

impl Workload for ZooKeeper {
    type Op = Op;

    fn settings(_: &mut Rng, _: usize) -> Vec<(&'static str, String)> {
        Vec::new()
    }

    async fn start(_: Context<Op>, _: Rng, _: &mut Nemesis<'_, Op>) -> Result<Self, Stop> {
        Err(Stop::Inconclusive("the workload has no clients for ZooKeeper".to_owned()))
    }

    fn leaders(&self) -> BTreeMap<String, Node> {
        BTreeMap::new()
    }

    async fn health(&self) -> Result<(), String> {
        Ok(())
    }

    async fn finish(self, _: &mut Nemesis<'_, Op>) -> Result<(), Stop> {
        Ok(())
    }
}
