//! Drives one replica of a partition, and tracks the state that the clauses say it must have.

mod inputs;
mod leader;
mod replica;

use std::collections::BTreeMap;
use std::time::Duration;

use highwater_core::partition::{
    Acks, AlterPartition, AlterPartitionResult, Config, LeaderRecovery, Partition, PartitionFetch,
    PartitionFetched, PartitionState, Reader, Role, Rules,
};
use highwater_core::{Instant, LogView, NodeId, Offset, Token};

use super::{Chance, CheckResult, Wait, ms};
use leader::LeaderState;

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

/// A pending produce request.
struct Producer {
    token: Token,
    base: Offset,
    /// The high watermark that it waits for.
    needs: Offset,
    deadline: Instant,
}

struct Run<'a> {
    chance: &'a mut Chance,
    rules: Rules,
    config: Config,
    replicas: Vec<NodeId>,
    core: Partition,
    now: Instant,
    log: LogView,
    high_watermark: Offset,
    state: PartitionState,
    role: Role,
    brokers: BTreeMap<NodeId, (i64, bool)>,
    leader_state: LeaderState,
    producers: Vec<Producer>,
    waiting: Vec<(Token, Reader, Offset)>,
    /// Its latest proposals and positions, to be answered late.
    proposed: Vec<AlterPartition>,
    positions: Vec<(NodeId, PartitionFetch)>,
}

fn unknown() -> PartitionState {
    PartitionState {
        replicas: Vec::new(),
        isr: Vec::new(),
        elr: Vec::new(),
        last_known_elr: Vec::new(),
        leader: None,
        leader_epoch: -1,
        partition_epoch: -1,
        recovery: LeaderRecovery::Recovered,
    }
}

pub(super) fn run(rules: Rules, chance: &mut Chance) -> CheckResult {
    let config = Config {
        me: ME,
        broker_epoch: 0,
        min_isr: chance.pick(&[1, 2, 2, 3]),
        replica_lag_max: LAG_MAX,
        alter_retry: RETRY,
        wait_for_joining: !chance.one_in(3),
    };
    let mut run = Run {
        replicas: (1..=chance.pick(&[1, 2, 3, 3, 3, 4])).map(NodeId).collect(),
        chance,
        rules,
        core: Partition::open(config.clone(), rules, LogView::default(), 0, Instant(0)),
        config,
        now: Instant(0),
        log: LogView::default(),
        high_watermark: 0,
        state: unknown(),
        role: Role::Unassigned,
        brokers: BTreeMap::new(),
        leader_state: LeaderState::default(),
        producers: Vec::new(),
        waiting: Vec::new(),
        proposed: Vec::new(),
        positions: Vec::new(),
    };
    while run.chance.goes_on() {
        run.act()?;
    }
    Ok(())
}

impl Run<'_> {
    fn leads(&self) -> bool {
        self.role == Role::Leader
    }

    fn is_below_min_isr(&self) -> bool {
        self.state.isr.len() < self.config.min_isr.min(self.state.replicas.len())
    }

    /// Loses some unflushed data, and restarts from a checkpoint that may be beyond the log end.
    fn crash(&mut self) {
        self.chance.step(format_args!("a restart"));
        self.log.truncate_to(self.chance.between(self.log.flushed(), self.log.end()));
        let checkpoint = self.chance.pick(&[0, self.high_watermark]);
        self.high_watermark = checkpoint.clamp(self.log.start(), self.log.end());
        self.core = Partition::open(self.config.clone(), self.rules, self.log.clone(), checkpoint, self.now);
        (self.state, self.role, self.leader_state) = (unknown(), Role::Unassigned, LeaderState::default());
        self.brokers.clear();
        self.producers.clear();
        self.waiting.clear();
    }

    /// Lets time pass, firing each timer on time.
    fn wait(&mut self, millis: u64) -> CheckResult {
        let mut wait = Wait::new(self.now + ms(millis), "isr/liveness/1");
        while wait.advance(&mut self.now, self.core.deadline())? {
            self.step(&Step::Time)?;
        }
        // No timer is due, so no work may be pending.
        self.is_on_time()
    }
}
