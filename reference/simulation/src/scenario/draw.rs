//! Worlds and their faults, drawn from a seed.
//!
//! Each seed enables a random subset of the faults, at random intensity (swarm testing). A world where
//! everything breaks all the time shows little except that nothing works.

use highwater_core::Rng;
use serde::{Deserialize, Serialize};

use super::ScenarioOptions;
use super::rates::rates;
use super::script::{Fault, Operation, ScriptAction, ScriptEntry, Tail};
use super::shape::{Disk, Limits, Network, NodeSetup, Rates, Shape, Timing, Topics, bound_us, plenty};
use crate::named::named;
use crate::random::{Draw, Purpose, keyed};

named! {
    /// The kind of a world.
    #[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
    #[serde(rename_all = "kebab-case")]
    pub enum Profile {
        /// A whole cluster under all kinds of faults.
        Mixed = "mixed",
        /// The metadata quorum under short cuts, loss and restarts around its elections.
        Elections = "elections",
        /// Partitions whose leaders move, stop, stall and restart.
        Replicas = "replicas",
        /// One partition whose leader changes constantly, under short sessions and late messages.
        Leaders = "leaders",
        /// Like `Leaders`, but any live replica may lead: data loss is allowed, but logs must still match.
        Unclean = "unclean",
        /// A partition of few replicas whose brokers crash one at a time and lose their log tails.
        Tails = "tails",
        /// One partition whose follower fetches and ISR proposals are delayed past elections, or past a broker's whole
        /// session and its next registration.
        Stale = "stale",
        /// One or two partitions whose leaders change, under idempotent producers that resend unacknowledged batches.
        Retries = "retries",
        /// Anything may fail, including disks; data loss is allowed.
        Lossy = "lossy",
        /// No faults: no node is declared dead, and every request is answered promptly.
        Calm = "calm",
    }
}

impl Profile {
    /// Looks up a profile by name.
    pub fn named(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|profile| profile.name() == name)
    }

    /// A one-line description.
    pub fn summary(self) -> &'static str {
        match self {
            Profile::Mixed => "A whole cluster under all kinds of faults",
            Profile::Elections => {
                "The metadata quorum under short cuts, loss and restarts around its elections"
            }
            Profile::Replicas => "Partitions whose leaders move, stop, stall and restart",
            Profile::Leaders => "One partition whose leader changes constantly",
            Profile::Unclean => "Like leaders, but any live replica may lead; data loss is allowed",
            Profile::Tails => "Few replicas, whose brokers crash one at a time and lose their log tails",
            Profile::Stale => "Follower fetches and ISR changes that are delayed past elections and sessions",
            Profile::Retries => {
                "Changing leaders, with idempotent producers that resend unacknowledged batches"
            }
            Profile::Lossy => "Anything may fail, including disks; data loss is allowed",
            Profile::Calm => "No faults: no node is declared dead, and every request gets a prompt response",
        }
    }
}

/// The default number of steps under faults.
const STEPS: u64 = 2_000;
/// The virtual time that a healed cluster gets to converge and serve.
const SETTLE_US: u64 = 30_000_000;
/// The response deadline when there are no faults: ten consecutive messages and their flushes. In that
/// profile, every idle wait is longer than this.
const ANSWER_US: u64 = 40_000;

/// The share of worlds with imperfect machines, where no profile is asked for.
const IMPERFECT_PERMILLE: u32 = 400;
/// The end of such a world's [`Shape::profile`].
const IMPERFECT: &str = "+imperfect";
/// The end of the profile of an imperfect world whose page caches keep nothing. No seed draws it.
const COLD: &str = "+cold+imperfect";

impl Shape {
    /// Makes its machines imperfect, and lets their page caches keep nothing from one step to the next.
    pub fn evict_page_caches(&mut self) {
        if !self.has_cold_reads() {
            self.profile = format!("{}{COLD}", self.profile.trim_end_matches(IMPERFECT));
        }
    }

    pub(crate) fn has_cold_reads(&self) -> bool {
        self.profile.ends_with(COLD)
    }

    /// Whether its disks stall and its wall clocks jump.
    pub(crate) fn has_imperfect_machines(&self) -> bool {
        self.profile.ends_with(IMPERFECT)
    }
}

/// Draws the world for a seed.
pub(super) fn shape(seed: u64, options: &ScenarioOptions) -> Shape {
    let mut rng = keyed(seed, Purpose::Shape, 0, 0);
    let drawn = match rng.below(100) {
        0..35 => Profile::Mixed,
        35 => Profile::Calm,
        36..40 => Profile::Stale,
        40..55 => Profile::Elections,
        55..67 => Profile::Replicas,
        67..77 => Profile::Leaders,
        77..82 => Profile::Unclean,
        82..92 => Profile::Tails,
        92..97 => Profile::Lossy,
        _ => Profile::Retries,
    };
    let profile = options.profile.unwrap_or(drawn);
    let nodes = nodes(&mut rng, profile, options.nodes);
    let brokers = nodes.iter().filter(|node| node.broker).count() as u64;
    let topics = topics(&mut rng, profile, brokers);
    // If the network or disk is slower than the timeouts, the cluster never converges.
    let slow = !matches!(profile, Profile::Elections | Profile::Stale | Profile::Calm) && rng.permille(200);
    let timing = timing(&mut rng, profile, slow);
    let is_imperfect = options.profile.is_none()
        && profile != Profile::Calm
        && keyed(seed, Purpose::Machine, 0, 0).permille(IMPERFECT_PERMILLE);
    Shape {
        profile: format!("{}{}", profile.name(), if is_imperfect { IMPERFECT } else { "" }),
        nodes,
        timing,
        topics,
        network: Network { delay_us_min: 100, delay_us_max: if slow { 15_000 } else { 2_000 } },
        disk: Disk { flush_us_min: 100, flush_us_max: if slow { 20_000 } else { 2_000 } },
        limits: Limits {
            steps: options.steps.unwrap_or(if options.time_us.is_some() { u64::MAX } else { STEPS }),
            time_us: options.time_us,
            settle_us: SETTLE_US,
            answer_us: (profile == Profile::Calm).then_some(ANSWER_US),
        },
        loss_is_legal: matches!(profile, Profile::Lossy | Profile::Unclean),
        rates: rates(&mut rng, profile),
    }
}

fn nodes(rng: &mut Rng, profile: Profile, count: Option<u8>) -> Vec<NodeSetup> {
    let drawn = match profile {
        Profile::Elections => 3,
        Profile::Stale => 4,
        Profile::Tails | Profile::Replicas | Profile::Leaders | Profile::Unclean | Profile::Retries => {
            rng.between(3, 4)
        }
        Profile::Mixed | Profile::Lossy | Profile::Calm => rng.between(3, 5),
    };
    let count = count.map_or(drawn, u64::from);
    // A leader that is also the controller sends requests to itself, and those are never delayed.
    let alone = profile == Profile::Stale;
    let apart = alone || count > 3 && rng.permille(500);
    let five_voters = rng.permille(250);
    let voters = match count {
        0..3 => count,
        _ if alone => 1,
        5 if five_voters && !apart => 5,
        _ => 3,
    };
    let skewed = rng.permille(500);
    (1..=count)
        .map(|id| NodeSetup {
            id: id as i32,
            controller: id <= voters,
            broker: !apart || id > voters || count <= voters,
            clock_offset_us: if skewed { rng.below(1_000_000) } else { 0 },
            clock_drift_ppm: if skewed { rng.below(100_001) as i32 - 50_000 } else { 0 },
        })
        .collect()
}

fn topics(rng: &mut Rng, profile: Profile, brokers: u64) -> Topics {
    let replicas = brokers.min(match profile {
        Profile::Tails | Profile::Unclean => rng.between(2, 3),
        Profile::Replicas | Profile::Leaders | Profile::Stale | Profile::Retries => 3,
        _ => rng.between(1, 3),
    });
    let min_isr = match replicas {
        0 | 1 => 1,
        2 if profile == Profile::Tails => 2,
        _ if matches!(profile, Profile::Stale | Profile::Retries) => 2,
        replicas => rng.between(1, replicas.min(2)),
    };
    Topics {
        count: match profile {
            Profile::Leaders | Profile::Unclean | Profile::Stale => 1,
            _ => rng.between(1, 2) as u32,
        },
        partitions: match profile {
            Profile::Mixed | Profile::Lossy => rng.between(1, 3) as u32,
            _ => 1,
        },
        replication_factor: replicas as i16,
        min_insync_replicas: min_isr as usize,
        unclean: profile == Profile::Unclean || profile == Profile::Lossy && rng.permille(600),
        eligible_leader_replicas: matches!(profile, Profile::Tails | Profile::Stale | Profile::Retries)
            || profile != Profile::Unclean && rng.permille(700),
        flush_every: if rng.permille(300) { Some(rng.between(1, 10)) } else { None },
    }
}

fn timing(rng: &mut Rng, profile: Profile, slow: bool) -> Timing {
    let hasty = profile == Profile::Elections;
    let quorum = if hasty { rng.between(20, 60) } else { rng.between(80, 300) } + if slow { 200 } else { 0 };
    // Short sessions make leaders change often.
    let brief = !slow
        && (matches!(profile, Profile::Leaders | Profile::Unclean | Profile::Stale | Profile::Retries)
            || profile == Profile::Tails && rng.permille(500));
    let session =
        if brief { rng.between(60, 160) } else { rng.between(200, 900) } + if slow { 600 } else { 0 };
    let lag = if brief { rng.between(30, 120) } else { rng.between(60, 500) } + if slow { 200 } else { 0 };
    // Delayed requests must not time out before they have become stale.
    let timeout = if profile == Profile::Stale { session * rng.between(1, 4) } else { 0 };
    let drawn = Timing {
        quorum_election_timeout: quorum,
        quorum_fetch_timeout: quorum * rng.between(1, 2),
        quorum_election_backoff_max: quorum,
        quorum_request_timeout: quorum,
        quorum_retry_backoff: rng.between(2, 20),
        quorum_fetch_wait_max: quorum / 3,
        quorum_pre_vote: !hasty && rng.permille(700),
        broker_session_timeout: session,
        broker_heartbeat_interval: session / 5,
        controller_request_timeout: (session / 2).max(60) + timeout,
        controlled_shutdown_timeout: rng.between(200, 2_000),
        replica_lag_time_max: lag,
        replica_fetch_wait_max: rng.between(10, 50),
        replica_fetch_backoff: rng.between(2, 30),
        replica_socket_timeout: rng.between(80, 200) + if slow { 100 } else { timeout },
        high_watermark_checkpoint_interval: rng.between(50, 1_000),
        client_timeout: rng.between(100, 1_000),
        metadata_snapshot_bytes: if rng.permille(300) { rng.between(400, 4_000) } else { 20 << 20 },
        // A follower that fetches batch by batch gets an old epoch's records before the leader's own.
        quorum_fetch_max_bytes: if hasty && rng.permille(700) {
            rng.between(1, 400) as u32
        } else {
            plenty()
        },
    };
    if profile == Profile::Calm { patient(rng, drawn) } else { drawn }
}

/// Timing with waits so long that a missed wakeup is noticed, and timeouts so long that idle nodes are not
/// declared dead.
fn patient(rng: &mut Rng, drawn: Timing) -> Timing {
    let wait = rng.between(150, 250);
    Timing {
        quorum_election_timeout: 3 * wait,
        quorum_fetch_timeout: 2 * wait,
        quorum_request_timeout: 2 * wait,
        quorum_retry_backoff: wait,
        quorum_fetch_wait_max: wait,
        broker_session_timeout: 4 * wait,
        broker_heartbeat_interval: wait,
        controller_request_timeout: 4 * wait,
        replica_lag_time_max: 2 * wait,
        replica_fetch_wait_max: wait,
        replica_fetch_backoff: wait / 4,
        replica_socket_timeout: 4 * wait,
        client_timeout: 4 * wait,
        ..drawn
    }
}

/// An endless stream of faults and operations in time order, at the shape's rates. Each kind has its own RNG.
#[derive(Debug)]
pub(crate) struct Drawing {
    streams: Vec<Stream>,
    nodes: Vec<i32>,
    brokers: Vec<i32>,
    rates: Rates,
}

#[derive(Debug)]
struct Stream {
    kind: Kind,
    every_us: u64,
    next_us: u64,
    rng: Rng,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    Cut,
    OneWayCut,
    Crash,
    PowerLoss,
    ShutDown,
    Pause,
    Jump,
    DiskFull,
    FlushFails,
    ReadFails,
    Wipe,
    Produce(u32),
    Consume(u32),
    CreateTopic,
    DeleteTopic,
    GrowTopic,
    Elect,
    Unclean,
    Configure,
}

/// The range of the indices that a client picks. Each is taken modulo the number of things that exist.
const NAMES: u64 = 1 << 16;

impl Drawing {
    pub(crate) fn new(seed: u64, shape: &Shape) -> Self {
        let rates = shape.rates.clone();
        let mut kinds = vec![
            (Kind::Cut, rates.cut_every_ms),
            (Kind::OneWayCut, rates.one_way_cut_every_ms),
            (Kind::Crash, rates.crash_every_ms),
            (Kind::PowerLoss, rates.power_loss_every_ms),
            (Kind::ShutDown, rates.shut_down_every_ms),
            (Kind::Pause, rates.pause_every_ms),
            (Kind::Jump, rates.jump_every_ms),
            (Kind::DiskFull, rates.disk_full_every_ms),
            (Kind::FlushFails, rates.flush_fails_every_ms),
            (Kind::ReadFails, rates.read_fails_every_ms),
            (Kind::Wipe, rates.wipe_every_ms),
            (Kind::CreateTopic, rates.create_topic_every_ms),
            (Kind::DeleteTopic, rates.delete_topic_every_ms),
            (Kind::GrowTopic, rates.grow_topic_every_ms),
            (Kind::Elect, rates.elect_every_ms),
            (Kind::Unclean, rates.unclean_every_ms),
            (Kind::Configure, rates.configure_every_ms),
        ];
        for client in 0..rates.clients {
            kinds.push((Kind::Produce(client), rates.produce_every_ms));
            kinds.push((Kind::Consume(client), rates.consume_every_ms));
        }
        let streams = kinds
            .into_iter()
            .enumerate()
            .filter(|(_, (_, every_ms))| *every_ms > 0)
            .map(|(index, (kind, every_ms))| {
                let rng = keyed(seed, Purpose::Faults, index as u64, 0);
                let mut stream = Stream { kind, every_us: every_ms * 1000, next_us: 0, rng };
                stream.advance();
                stream
            })
            .collect();
        let nodes = shape.nodes.iter().map(|node| node.id).collect();
        let brokers = shape.nodes.iter().filter(|node| node.broker).map(|node| node.id).collect();
        Self { streams, nodes, brokers, rates }
    }

    fn what(&self, kind: Kind, rng: &mut Rng) -> ScriptAction {
        let rates = &self.rates;
        let node = *rng.one_of(&self.nodes);
        let broker = if self.brokers.is_empty() { node } else { *rng.one_of(&self.brokers) };
        let down_us = rng.below(bound_us(rates.down_ms_max));
        let name = |rng: &mut Rng| rng.below(NAMES) as u32;
        // The client for admin operations is numbered after all the others.
        let admin = |wants: Operation| ScriptAction::Operation { client: rates.clients, wants };
        match kind {
            Kind::Cut | Kind::OneWayCut => {
                let (from, to) = self.sides(rng);
                let for_us = rng.below(bound_us(rates.cut_ms_max));
                ScriptAction::Fault(Fault::Cut { from, to, both_ways: kind == Kind::Cut, for_us })
            }
            Kind::Crash => ScriptAction::Fault(Fault::Crash { node, tail: Tail::Kept, down_us }),
            Kind::PowerLoss => ScriptAction::Fault(Fault::Crash { node, tail: Tail::Lost, down_us }),
            Kind::ShutDown => ScriptAction::Fault(Fault::ShutDown { node, down_us }),
            Kind::Pause => {
                ScriptAction::Fault(Fault::Pause { node, for_us: rng.below(bound_us(rates.pause_ms_max)) })
            }
            Kind::Jump => {
                ScriptAction::Fault(Fault::Jump { node, by_us: rng.below(bound_us(rates.jump_ms_max)) })
            }
            Kind::DiskFull => ScriptAction::Fault(Fault::DiskFull { node: broker, for_us: down_us }),
            Kind::FlushFails => ScriptAction::Fault(Fault::FlushFails { node, down_us }),
            Kind::ReadFails => ScriptAction::Fault(Fault::ReadFails { node, down_us }),
            Kind::Wipe => ScriptAction::Fault(Fault::Wipe { node, down_us }),
            Kind::Produce(client) => {
                let acks = if rng.permille(rates.weak_acks_permille) { *rng.one_of(&[1, 1, 0]) } else { -1 };
                let (partition, records) = (name(rng), rng.between(1, 4) as u32);
                ScriptAction::Operation { client, wants: Operation::Produce { partition, acks, records } }
            }
            Kind::Consume(client) => {
                let wants = Operation::Consume { partition: name(rng), from_start: rng.permille(100) };
                ScriptAction::Operation { client, wants }
            }
            Kind::CreateTopic => admin(Operation::CreateTopic { partitions: rng.between(1, 2) as u32 }),
            Kind::DeleteTopic => admin(Operation::DeleteTopic { topic: name(rng) }),
            Kind::GrowTopic => admin(Operation::GrowTopic { topic: name(rng) }),
            Kind::Elect => admin(Operation::Elect { partition: name(rng), unclean: false }),
            Kind::Unclean => admin(Operation::Elect { partition: name(rng), unclean: true }),
            Kind::Configure => {
                admin(Operation::Configure { topic: name(rng), retention_ms: rng.between(1, 1 << 40) << 20 })
            }
        }
    }

    /// Picks the two sides of a cut: usually one node against the rest, otherwise any split.
    fn sides(&self, rng: &mut Rng) -> (Vec<i32>, Vec<i32>) {
        let chosen = *rng.one_of(&self.nodes);
        let alone = rng.permille(500);
        let pair = rng.permille(400);
        let other = *rng.one_of(&self.nodes);
        let mask = rng.roll();
        let (mut from, mut to) = (Vec::new(), Vec::new());
        for (index, &node) in self.nodes.iter().enumerate() {
            if node == chosen || !alone && !pair && mask >> index & 1 == 1 {
                from.push(node);
            } else if alone || !pair || node == other {
                to.push(node);
            }
        }
        if mask >> 63 == 1 { (from, to) } else { (to, from) }
    }
}

impl Iterator for Drawing {
    type Item = ScriptEntry;

    fn next(&mut self) -> Option<ScriptEntry> {
        let (index, _) =
            self.streams.iter().enumerate().min_by_key(|(index, stream)| (stream.next_us, *index))?;
        let stream = &self.streams[index];
        let (at_us, kind, mut rng) = (stream.next_us, stream.kind, stream.rng);
        let what = self.what(kind, &mut rng);
        self.streams[index].rng = rng;
        self.streams[index].advance();
        Some(ScriptEntry { at_us, what })
    }
}

impl Stream {
    /// Schedules the next event, between zero and twice the mean interval after the last.
    fn advance(&mut self) {
        self.next_us += 1 + self.rng.below(self.every_us * 2);
    }
}
