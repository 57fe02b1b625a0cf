//! Each flaw breaks the property it targets, and nothing breaks without it.

use std::time::Duration;

use highwater_core::controller::{Config, ControllerRequest, ControllerResponse, FLAWS, Rules, Timer};
use highwater_core::partition::{AlterPartition, AlterPartitionResult, LeaderRecovery, PartitionError};
use highwater_core::{NodeId, Uuid};

use crate::controller::invariants::{self, Before};
use crate::controller::random;
use crate::controller::requests::{alter_partition, assigned_topic, create_topic, nodes, registration};
use crate::controller::world::{World, config, config_with_elr};

/// A scenario that exposes a flaw.
struct Scenario {
    world: World,
    before: Before,
}

/// The violation found, if any.
type Verdict = Result<(), String>;

impl Scenario {
    /// A cluster with one partition, which has a replica on each broker.
    fn with_topic(config: Config, rules: Rules, replicas: &[i32]) -> Result<Self, String> {
        let mut scenario = Self::new(config, rules, replicas.len() as i32);
        scenario.create(replicas).map(|()| scenario)
    }

    fn new(config: Config, rules: Rules, brokers: i32) -> Self {
        Self { world: World::with_brokers(config, rules, brokers), before: Before::new() }
    }

    fn check(&mut self) -> Verdict {
        invariants::check(&self.world, &mut self.before)
    }

    fn create(&mut self, replicas: &[i32]) -> Verdict {
        self.world.ask(create_topic(assigned_topic("t", &[replicas])));
        self.check()
    }

    fn topic(&self) -> Uuid {
        *self.world.image().topics().keys().next().expect("a topic")
    }

    /// The request that the leader would send to get this ISR.
    fn request(&self, isr: &[i32]) -> AlterPartition {
        let image = self.world.image();
        alter_partition(image, image.partition(self.topic(), 0).expect("a partition"), &nodes(isr))
    }

    fn ask(&mut self, request: AlterPartition) -> AlterPartitionResult {
        let topic = self.topic();
        match self.world.answer(ControllerRequest::AlterPartitions(vec![(topic, 0, request)])) {
            ControllerResponse::AlterPartitions(Ok(mut results)) => results.remove(0).2,
            other => panic!("{other:?}"),
        }
    }

    fn alter(&mut self, isr: &[i32]) -> Verdict {
        let _ = self.ask(self.request(isr));
        self.check()
    }

    fn fence(&mut self, broker: i32) -> Verdict {
        self.world.expire(Timer::Session(NodeId(broker)));
        self.check()
    }

    fn register(&mut self, broker: i32, incarnation: u128) -> Verdict {
        self.world.ask(ControllerRequest::RegisterBroker(registration(broker, incarnation, -1)));
        self.check()
    }

    fn unfence(&mut self, broker: i32) -> Verdict {
        let heartbeat = self.world.heartbeat(broker);
        self.world.ask(ControllerRequest::Heartbeat(heartbeat));
        self.check()
    }
}

fn refused(result: AlterPartitionResult, as_what: PartitionError) -> Verdict {
    if result == Err(as_what) { Ok(()) } else { Err(format!("{result:?} is not {as_what:?}")) }
}

/// The second leader has not yet seen the topic that the first created, and creates it again.
fn leads_before_caught_up(rules: Rules) -> Verdict {
    let mut scenario = Scenario::new(config(), rules, 3);
    scenario.world.commits = false;
    scenario.create(&[1, 2, 3])?;
    let end = scenario.world.end();
    scenario.world.lead(1, end);
    scenario.check()?;
    scenario.create(&[3, 2, 1])
}

/// A request sent before the ISR shrank arrives afterwards.
fn no_partition_epoch_check(rules: Rules) -> Verdict {
    let mut scenario = Scenario::with_topic(config(), rules, &[1, 2, 3])?;
    scenario.alter(&[1, 2])?;
    let late = scenario.request(&[1, 2, 3]);
    scenario.alter(&[1])?;
    refused(scenario.ask(late), PartitionError::InvalidUpdateVersion)
}

/// A follower is admitted based on the log it had before it restarted.
fn stale_broker_epoch(rules: Rules) -> Verdict {
    let mut scenario = Scenario::with_topic(config(), rules, &[1, 2, 3])?;
    let epoch_before = scenario.request(&[1, 2, 3]).isr[2].1;
    scenario.fence(3)?;
    scenario.register(3, 33)?;
    scenario.unfence(3)?;
    let mut request = scenario.request(&[1, 2, 3]);
    request.isr[2].1 = epoch_before;
    refused(scenario.ask(request), PartitionError::IneligibleReplica)
}

fn fenced_member(rules: Rules) -> Verdict {
    let mut scenario = Scenario::with_topic(config(), rules, &[1, 2, 3])?;
    scenario.fence(3)?;
    scenario.alter(&[1, 2, 3])
}

/// The request is sent twice, and the late duplicate arrives once the member is back.
fn refused_copy_granted(rules: Rules) -> Verdict {
    let mut scenario = Scenario::with_topic(config(), rules, &[1, 2, 3])?;
    scenario.alter(&[1, 2])?;
    scenario.fence(3)?;
    let request = scenario.request(&[1, 2, 3]);
    refused(scenario.ask(request.clone()), PartitionError::IneligibleReplica)?;
    scenario.unfence(3)?;
    refused(scenario.ask(request), PartitionError::InvalidUpdateVersion)
}

fn last_replica_standing(rules: Rules) -> Verdict {
    let mut scenario = Scenario::with_topic(config_with_elr(), rules, &[1, 2])?;
    scenario.alter(&[1])?;
    scenario.fence(2)?;
    scenario.fence(1)
}

/// The only eligible replica comes back without the records that made it eligible, and becomes leader.
fn unclean_stays_eligible(rules: Rules) -> Verdict {
    let config = Config { last_known_leader: false, ..config_with_elr() };
    let mut scenario = Scenario::with_topic(config, rules, &[1, 2])?;
    scenario.fence(2)?;
    scenario.fence(1)?;
    scenario.register(1, 11)?;
    scenario.unfence(1)?;
    let leader = scenario.world.image().partition(scenario.topic(), 0).and_then(|state| state.leader);
    if leader.is_none() { Ok(()) } else { Err("who lost its records leads".into()) }
}

fn elr_for_ever(rules: Rules) -> Verdict {
    let mut scenario = Scenario::with_topic(config_with_elr(), rules, &[1, 2, 3])?;
    scenario.alter(&[1])?;
    scenario.alter(&[1, 3])
}

fn anyone_may_lead(rules: Rules) -> Verdict {
    let mut scenario = Scenario::with_topic(config(), rules, &[1, 2])?;
    scenario.alter(&[1])?;
    scenario.fence(1)
}

fn one_base_expirations(rules: Rules) -> Verdict {
    let mut scenario = Scenario::with_topic(config(), rules, &[1, 2, 3])?;
    scenario.world.elapse(Duration::from_secs(5));
    scenario.unfence(3)?;
    scenario.world.elapse(Duration::from_secs(5));
    scenario.check()
}

fn fenced_first_isr(rules: Rules) -> Verdict {
    let mut scenario = Scenario::new(config(), rules, 3);
    scenario.fence(2)?;
    scenario.create(&[1, 2, 3])
}

fn expansion_while_recovering(rules: Rules) -> Verdict {
    let config = Config { unclean_election: true, ..config() };
    let mut scenario = Scenario::with_topic(config, rules, &[1, 2, 3])?;
    scenario.alter(&[1])?;
    scenario.fence(1)?;
    let mut request = scenario.request(&[2, 3]);
    request.recovery = LeaderRecovery::Recovering;
    let _ = scenario.ask(request);
    scenario.check()
}

/// The scenario that exposes a flaw.
fn scenario_of(id: &str) -> fn(Rules) -> Verdict {
    match id {
        "A38" => leads_before_caught_up,
        "B12" => no_partition_epoch_check,
        "B17" => stale_broker_epoch,
        "B20" => last_replica_standing,
        "B22" => anyone_may_lead,
        "B29" => one_base_expirations,
        "B32" => fenced_first_isr,
        "B39" => expansion_while_recovering,
        "B43" => refused_copy_granted,
        "E21" => fenced_member,
        "E24" => unclean_stays_eligible,
        "E26" => elr_for_ever,
        other => panic!("no scenario for {other}"),
    }
}

#[test]
fn every_flaw_breaks_what_holds_without_it() {
    for flaw in FLAWS {
        let run = scenario_of(flaw.id);
        assert_eq!(run(Rules::default()), Ok(()), "{} without the flaw", flaw.id);
        let mut rules = Rules::default();
        (flaw.change)(&mut rules);
        assert!(run(rules).is_err(), "{} {} is not found", flaw.id, flaw.name);
    }
}

#[test]
#[ignore = "slow: .ci/slow-tests"]
fn slow_random_runs_find_flaws_that_break_what_always_holds() {
    // B12, B17, B43 and E24 affect brokers' data, which these runs do not model.
    let visible = FLAWS.iter().filter(|flaw| !["B12", "B17", "B43", "E24"].contains(&flaw.id));
    for flaw in visible {
        let mut rules = Rules::default();
        (flaw.change)(&mut rules);
        let found = random::runs(3000).any(|(config, steps)| {
            let played = std::panic::catch_unwind(|| random::play(config, rules, &steps, |_| {}));
            !matches!(played, Ok(Ok(())))
        });
        assert!(found, "{} {}", flaw.id, flaw.name);
    }
}
