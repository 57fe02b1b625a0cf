//! Drives one replica of a partition, beside a model of the state that the clauses say it must have.

mod inputs;
mod replica;

use std::time::Duration;

use highwater_conformance_suite::checks::Observation;
use highwater_core::partition::{
    Acks, AlterPartition, AlterPartitionResult, Config, Partition, PartitionFetch, PartitionFetched,
    PartitionState, Reader, Rules,
};
use highwater_core::{Instant, LogView, NodeId, Offset, Token};

use super::{CheckResult, FuzzRng, ms};
use crate::checks::isr::broker::Expiry;
use crate::checks::isr::model::Model;
use crate::checks::isr::proposal::KeptFollower;
use crate::checks::isr::step::Idle;

const ME: NodeId = NodeId(1);
const LAG_MAX: Duration = ms(1000);
const RETRY: Duration = ms(100);

#[derive(Debug)]
enum Step {
    Metadata(PartitionState),
    /// Id, broker epoch, and whether it may join an ISR.
    Brokers(Vec<(NodeId, i64, bool)>),
    BrokerEpoch(i64),
    MinIsr(usize),
    Unassign,
    Produce(Acks, u32, Instant),
    /// The retry of a batch that is in the log.
    Repeat(Acks, Offset, Offset, Instant),
    Fetch(Reader, PartitionFetch),
    /// A fetch that found nothing starts waiting.
    Wait(Reader, PartitionFetch),
    Forget(Token),
    FollowedUntil(NodeId, Instant),
    Fetched(NodeId, PartitionFetch, PartitionFetched),
    Altered(AlterPartition, Option<AlterPartitionResult>),
    Flushed(Offset),
    ForgetBefore(Offset),
    Time,
}

struct Run<'a> {
    random: &'a mut FuzzRng,
    rules: Rules,
    replicas: Vec<NodeId>,
    core: Partition,
    model: Model,
    /// Its latest proposals and positions, to be answered late.
    proposed: Vec<AlterPartition>,
    positions: Vec<(NodeId, PartitionFetch)>,
}

pub(super) fn run(rules: Rules, random: &mut FuzzRng) -> CheckResult {
    let config = Config {
        me: ME,
        broker_epoch: 0,
        min_isr: random.pick(&[1, 2, 2, 3]),
        replica_lag_max: LAG_MAX,
        alter_retry: RETRY,
        wait_for_joining: !random.one_in(3),
    };
    let mut run = Run {
        replicas: (1..=random.pick(&[1, 2, 3, 3, 3, 4])).map(NodeId).collect(),
        random,
        rules,
        core: Partition::open(config.clone(), rules, LogView::default(), 0, Instant(0)),
        model: Model::new(config, LogView::default(), 0, Instant(0)),
        proposed: Vec::new(),
        positions: Vec::new(),
    };
    while run.random.goes_on() {
        run.act()?;
    }
    Ok(())
}

impl Run<'_> {
    /// Loses some unflushed data, and restarts from a checkpoint that may be beyond the log end.
    fn crash(&mut self) {
        self.random.step(format_args!("a restart"));
        let Model { config, now, log, high_watermark, .. } = &mut self.model;
        log.truncate_to(self.random.between(log.flushed(), log.end()));
        let checkpoint = self.random.pick(&[0, *high_watermark]);
        self.core = Partition::open(config.clone(), self.rules, log.clone(), checkpoint, *now);
        self.model = Model::new(config.clone(), log.clone(), checkpoint, *now);
    }

    /// Lets time pass, firing each timer on time.
    fn wait(&mut self, millis: u64) -> CheckResult {
        let (until, mut repeats) = (self.model.now + ms(millis), 0);
        while let Some(due) = self.core.deadline().filter(|due| *due <= until) {
            repeats = if due > self.model.now { 0 } else { repeats + 1 };
            Expiry { repeats, timers: 20 }.check()?;
            self.model.now = due.max(self.model.now);
            self.step(&Step::Time)?;
        }
        self.model.now = until;
        Idle(&self.model).check()?;
        self.model.lags().try_for_each(|lag| KeptFollower(lag).check())?;
        if self.model.leads() {
            self.model.replication().check()?;
        }
        Ok(())
    }
}
