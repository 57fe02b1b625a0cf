//! A controller is elected with a snapshot of partitions in many states. One event meets them all, and its log shows each decision.

use highwater_conformance_history::kafka::Op;
use highwater_core::controller::NO_LEADER;
use highwater_wire::ErrorCode;
use highwater_wire::messages::alter_partition::request::{BrokerState, PartitionData, TopicData};
use highwater_wire::messages::alter_partition_reassignments::request::{
    ReassignablePartition, ReassignableTopic,
};
use highwater_wire::messages::create_partitions::request::{
    CreatePartitionsAssignment, CreatePartitionsTopic,
};
use highwater_wire::messages::{
    AlterPartitionReassignmentsRequest, AlterPartitionRequest, BrokerHeartbeatRequest,
    BrokerRegistrationRequest, CreatePartitionsRequest, ElectLeadersRequest, UnregisterBrokerRequest,
};

use super::contents::Contents;
use super::image::{
    ACTIVE, BROKER_EPOCH, ELIGIBLE_LEADERS, FENCED, LEADER_EPOCH, PARTITION_EPOCH, STOPPING, setting,
};
use super::others::{Attempt, Miss, Others};
use super::partitions::{INHERITED, Partition};
use super::transitions::{self, Transition};
use super::waiting::Change;
use super::{FAR, Halt, PATIENCE, completed, features, played_uuid};
use crate::workload::kafka::admin::TOPIC;
use crate::workload::kafka::client::check;
use crate::workload::kafka::scripts::{BROKER, DELETE, PREFERRED, REPLICAS, SET, UNCLEAN};
use crate::workload::kafka::topic_settings::altering;
use crate::workload::kafka::topics::{MIN_ISR, UNCLEAN_ELECTION};
use crate::workload::{Completed, Nemesis, Reason};

/// Far from the other played ids.
const FIRST_TOPIC: i32 = 1 << 24;

/// The cluster's defaults, which most of the topics overrule.
const DEFAULTS: [(&str, &str); 2] = [(MIN_ISR, "3"), (UNCLEAN_ELECTION, "true")];

#[derive(Clone, Copy, PartialEq)]
enum Event {
    Fencing,
    ControlledShutdown,
    Unregistration,
    Unfencing,
    ClusterMinimum,
    UncleanShutdown,
    Election(i8),
    Requests,
}

const EVENTS: [(&str, Event, &[Transition]); 9] = [
    ("change ISRs and replicas", Event::Requests, transitions::REQUESTS),
    ("fence a broker", Event::Fencing, transitions::DEPARTURE),
    ("begin a controlled shutdown", Event::ControlledShutdown, transitions::DEPARTURE),
    ("unregister a broker", Event::Unregistration, transitions::DEPARTURE),
    ("unfence a broker", Event::Unfencing, transitions::RETURN),
    ("lower the cluster's minimum ISR", Event::ClusterMinimum, transitions::CLUSTER_MINIMUM),
    ("register a broker after its crash", Event::UncleanShutdown, transitions::UNCLEAN_SHUTDOWN),
    ("elect all preferred leaders", Event::Election(PREFERRED), transitions::PREFERRED_ELECTION),
    ("elect all missing leaders", Event::Election(UNCLEAN), transitions::UNCLEAN_ELECTION),
];

pub(super) async fn play(others: &mut Others, nemesis: &mut Nemesis<'_, Op>) -> Result<Completed, Halt> {
    if others.cluster.level(ELIGIBLE_LEADERS) == 0 {
        return Ok(Err(Reason::needs("eligible leader replicas")));
    }
    let (mut numbers, mut played) = (FIRST_TOPIC.., Ok(()));
    for (what, event, all) in EVENTS {
        let mut all =
            Vec::from_iter(all.iter().zip(&mut numbers).map(|(it, number)| Partition::new(number, *it)));
        all.retain(|it| it.value("since").is_none() || others.client.shared.support().is_kafka_4_3);
        let attempt = async |others: &mut Others| attempt(others, event, &all).await;
        played = played.and(completed(others.step(nemesis, REPLICAS, what, attempt).await)?);
    }
    Ok(played.and(completed(features::play(others, nemesis).await)?))
}

async fn attempt(others: &mut Others, event: Event, all: &[Partition]) -> Attempt {
    let mut records = Vec::from(DEFAULTS.map(|(key, value)| setting(BROKER, "", key, Some(value))));
    records.extend(all.iter().flat_map(Partition::records));
    let mut log = others.activate_with(&records).await?;
    // This shows that the controller is active.
    let _registration = others.register_broker(&mut log).await?;
    let mut controller = Controller { others, all, log };
    let (responses, log) = (controller.meet(event).await, controller.log);
    let silent = &ACTIVE[usize::from(event == Event::Fencing)..];
    let compared = responses.and_then(|()| all.iter().try_for_each(|it| it.compare(&log.metadata)));
    compared.map_err(|miss| log.unless_fenced(silent, miss))
}

struct Controller<'a> {
    others: &'a mut Others,
    all: &'a [Partition],
    log: Contents,
}

impl Controller<'_> {
    async fn meet(&mut self, event: Event) -> Attempt {
        self.change_minimums().await?;
        match event {
            Event::Fencing | Event::ControlledShutdown => self.heartbeat(ACTIVE[0], event).await,
            Event::Unregistration => {
                Ok(check(self.ask(UnregisterBrokerRequest { broker_id: ACTIVE[0] }).await?.error_code)?)
            }
            Event::Unfencing => self.heartbeat(FENCED[0], event).await,
            Event::ClusterMinimum => {
                let found = self.ask(altering((BROKER, ""), SET, &[(MIN_ISR, "2")])).await?;
                found.responses.iter().try_for_each(|it| check(it.error_code))?;
                self.heartbeat(FENCED[0], event).await
            }
            Event::UncleanShutdown => self.register().await,
            Event::Election(kind) => self.elect(kind).await,
            Event::Requests => {
                self.repeat_registrations().await?;
                self.propose().await?;
                self.reassign().await?;
                self.validate_growth().await
            }
        }
    }

    async fn change_minimums(&mut self) -> Attempt {
        for partition in self.all {
            if let Some(value) = partition.value("new-min") {
                let operation = if value == INHERITED { DELETE } else { SET };
                let found =
                    self.ask(altering((TOPIC, &partition.name), operation, &[(MIN_ISR, value)])).await?;
                compare_codes(partition, found.responses.iter().map(|it| it.error_code), &[ErrorCode::NONE])?;
            }
        }
        Ok(())
    }

    async fn heartbeat(&mut self, broker_id: i32, event: Event) -> Attempt {
        let request = BrokerHeartbeatRequest {
            broker_id,
            broker_epoch: BROKER_EPOCH,
            current_metadata_offset: FAR,
            want_fence: event == Event::Fencing,
            want_shut_down: event == Event::ControlledShutdown,
            ..Default::default()
        };
        Ok(check(self.ask(request).await?.error_code)?)
    }

    async fn register(&mut self) -> Attempt {
        let request = BrokerRegistrationRequest {
            incarnation_id: played_uuid(0),
            previous_broker_epoch: -1,
            ..self.others.cluster.registration(FENCED[0])
        };
        match ErrorCode(self.ask(request).await?.error_code) {
            ErrorCode::DUPLICATE_BROKER_REGISTRATION => {
                Err(Miss::Unsupported("a new controller gives fenced brokers a session".to_owned()))
            }
            code => Ok(check(code.0)?),
        }
    }

    /// A process that registers again keeps its epoch and its place in each ELR, and stays fenced or in controlled shutdown.
    async fn repeat_registrations(&mut self) -> Attempt {
        for id in [FENCED[0], STOPPING] {
            let request = self.others.cluster.registration(id);
            let found = self.ask(request).await?;
            check(found.error_code)?;
            if found.broker_epoch != BROKER_EPOCH {
                return Err(Miss::Late(format!(
                    "broker {id} repeated its registration and got the epoch {}, instead of {BROKER_EPOCH}",
                    found.broker_epoch
                )));
            }
        }
        Ok(())
    }

    /// An election for all partitions lists only those that need one.
    async fn elect(&mut self, election_type: i8) -> Attempt {
        let timeout_ms = PATIENCE.as_millis() as i32;
        let found =
            self.ask(ElectLeadersRequest { election_type, topic_partitions: None, timeout_ms }).await?;
        check(found.error_code)?;
        for partition @ Partition { name, before, .. } in self.all {
            let expected = match election_type {
                _ if partition.changes() => Some(ErrorCode::NONE),
                PREFERRED if before.leader != before.replicas[0].0 => {
                    Some(ErrorCode::PREFERRED_LEADER_NOT_AVAILABLE)
                }
                UNCLEAN if before.leader == NO_LEADER => Some(ErrorCode::ELIGIBLE_LEADERS_NOT_AVAILABLE),
                _ => None,
            };
            let own = found.replica_election_results.iter().filter(|it| it.topic == *name);
            let codes = own.flat_map(|it| &it.partition_result).map(|it| it.error_code);
            compare_codes(partition, codes, expected.as_slice())?;
        }
        Ok(())
    }

    async fn propose(&mut self) -> Attempt {
        let (broker_id, broker_epoch) = (ACTIVE[0], BROKER_EPOCH);
        let asked = self.all.iter().filter_map(|it| Some((it, it.brokers("propose")?)));
        let topics = Vec::from_iter(asked.clone().map(|(it, isr)| {
            let members = isr.into_iter().map(|broker_id| BrokerState { broker_id, broker_epoch });
            let partitions = vec![PartitionData {
                leader_epoch: LEADER_EPOCH,
                partition_epoch: PARTITION_EPOCH,
                new_isr_with_epochs: members.collect(),
                ..Default::default()
            }];
            TopicData { topic_id: it.before.topic, partitions }
        }));
        let found = self.ask(AlterPartitionRequest { broker_id, broker_epoch, topics }).await?;
        check(found.error_code)?;
        for (partition, _) in asked {
            let expected = match partition.changes() {
                true if partition.after.leader == broker_id => ErrorCode::NONE,
                true => ErrorCode::NEW_LEADER_ELECTED,
                false => ErrorCode::INELIGIBLE_REPLICA,
            };
            let own = found.topics.iter().filter(|it| it.topic_id == partition.before.topic);
            compare_codes(partition, own.flat_map(|it| &it.partitions).map(|it| it.error_code), &[expected])?;
        }
        Ok(())
    }

    async fn reassign(&mut self) -> Attempt {
        let asked = self.all.iter().filter_map(|it| Some((it, it.brokers("target")?)));
        let topics = Vec::from_iter(asked.clone().map(|(it, target)| {
            let replicas = (!target.is_empty()).then_some(target);
            let partitions = vec![ReassignablePartition { partition_index: 0, replicas }];
            ReassignableTopic { name: it.name.clone(), partitions }
        }));
        let found = self.ask(AlterPartitionReassignmentsRequest { topics, ..Default::default() }).await?;
        check(found.error_code)?;
        for (partition, _) in asked {
            let expected =
                if partition.changes() { ErrorCode::NONE } else { ErrorCode::INVALID_REPLICA_ASSIGNMENT };
            let own = found.responses.iter().filter(|it| it.name == partition.name);
            compare_codes(partition, own.flat_map(|it| &it.partitions).map(|it| it.error_code), &[expected])?;
        }
        Ok(())
    }

    async fn validate_growth(&mut self) -> Attempt {
        for partition in self.all {
            let Some(more) = partition.value("grow").and_then(|it| it.parse::<i32>().ok()) else { continue };
            let assignment = CreatePartitionsAssignment { broker_ids: vec![ACTIVE[0]] };
            let (name, assignments) = (partition.name.clone(), Some(vec![assignment; more as usize]));
            let topics = vec![CreatePartitionsTopic { name, count: 1 + more, assignments }];
            let timeout_ms = PATIENCE.as_millis() as i32;
            let found = self.ask(CreatePartitionsRequest { topics, timeout_ms, validate_only: true }).await?;
            compare_codes(partition, found.results.iter().map(|it| it.error_code), &[ErrorCode::NONE])?;
        }
        Ok(())
    }

    async fn ask<R: Change>(&mut self, request: R) -> Attempt<R::Response> {
        let voters = self.others.cluster.majority();
        self.others.ask_committing(request, &voters, &mut self.log).await
    }
}

fn compare_codes(partition: &Partition, found: impl Iterator<Item = i16>, expected: &[ErrorCode]) -> Attempt {
    let text =
        |all: &[ErrorCode]| format!("the results {:?}", Vec::from_iter(all.iter().map(ToString::to_string)));
    let found = Vec::from_iter(found.map(ErrorCode));
    if found == expected { Ok(()) } else { Err(partition.differs(&text(&found), &text(expected))) }
}
