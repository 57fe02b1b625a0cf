//! The clients of Kafka's protocol.

use std::collections::BTreeMap;

use fastrand::Rng;
use highwater_conformance_history::kafka::Op;
use highwater_conformance_history::operation::Node;

use super::{Context, Nemesis, Stop, Workload};

pub(super) struct Kafka;

impl Workload for Kafka {
    type Op = Op;

    fn settings(_: &mut Rng, _: usize) -> Vec<(&'static str, String)> {
        Vec::new()
    }

    async fn start(_: Context<Op>, _: Rng, _: &mut Nemesis<'_, Op>) -> Result<Self, Stop> {
        Err(Stop::Inconclusive("the workload has no clients for Kafka".to_owned()))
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
