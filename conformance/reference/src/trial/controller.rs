//! Trials of the active controller.

use std::time::Duration;

use highwater_conformance_suite::checks::{Observation, Violation};
use highwater_core::controller::{
    BeginTransactionRecord, BrokerRegistration, ConfigChange, ConfigOperation, ConfigResource, Controller,
    ControllerRequest as Request, ControllerResponse as Response, Effect, ElectionKind, Heartbeat, Image,
    MIN_ISR, MorePartitions, NewTopic, ProducerIdsRecord, RegisterBroker, Timer, TopicReference,
};
use highwater_core::partition::PartitionState;
use highwater_core::{Epoch, Instant, NodeId, Rng, Uuid};
use highwater_node::message::TopicPartition;

use super::{TOKEN, pick};
use crate::checks::controller::failover::{Deposed, OpenTransaction, Takeover};
use crate::checks::controller::log::{DeposedReply, Replay, Reply, Standby};
use crate::checks::controller::topic::Placement;
use crate::checks::isr::broker::{
    Departure, ExpiredSessions, HeartbeatResult, NewProcess, ReceivedHeartbeat, SecondRegistration,
    StaleHeartbeat,
};
use crate::checks::isr::elect::{Elr, Isr, NewPartition, PreferredElection};
use crate::checks::isr::idempotence::ProducerIds;
use crate::checks::isr::metadata::{is_active, min_isr};
use crate::oracle::{from_snapshot, new_topic, replay, with_context};

type Check<T = ()> = Result<T, Violation>;

/// Longer than any session.
const SILENCE: Duration = Duration::from_secs(3600);

/// A copy of the controller, and the broker under trial.
struct CoreCopy<'a> {
    core: Controller,
    cluster: &'a str,
    now: Instant,
    id: NodeId,
    broker: BrokerRegistration,
    /// The image built from the records written so far.
    standby: Image,
}

pub(super) fn run(core: &Controller, cluster: &str, now: Instant, rng: &mut Rng) -> super::Check {
    Ok(run_on_copy(core, cluster, now, rng)
        .map_err(|violation| with_context(violation, "on a copy of the controller"))?)
}

fn run_on_copy(core: &Controller, cluster: &str, now: Instant, rng: &mut Rng) -> Check {
    let brokers: Vec<_> = core.image().brokers().iter().collect();
    if brokers.is_empty() {
        return Ok(());
    }
    let (id, broker) = pick(rng, &brokers);
    let (standby, broker) = (core.image().clone(), broker.clone());
    let mut copy = CoreCopy { core: core.clone(), cluster, now, id: *id, broker, standby };
    copy.commit()?;
    let trials: [fn(&mut CoreCopy<'_>, &mut Rng) -> Check; 8] =
        [registers, registers, hears_heartbeats, removes_brokers, elects, creates, allocates, takes_over];
    pick(rng, &trials)(&mut copy, rng)?;
    copy.commit()?;
    Standby { core: &copy.core, image: &copy.standby, end: copy.core.applied() }.check()?;
    from_snapshot(&copy.standby).map(drop)
}

impl CoreCopy<'_> {
    fn drain(&mut self) -> Check<Option<Response>> {
        let mut answer = None;
        while let Some(effect) = self.core.poll() {
            match effect {
                Effect::Append { records, .. } => replay(&mut self.standby, &records)?,
                Effect::Reply { token: TOKEN, response } => answer = Some(response),
                Effect::Reply { .. } => {}
            }
        }
        Ok(answer)
    }

    fn commit(&mut self) -> Check<Option<Response>> {
        self.core.committed(self.now, self.core.applied());
        self.drain()
    }

    /// Sends a request. A decision must be answered only once committed, and undone if the leadership ends
    /// first.
    fn ask(&mut self, request: Request) -> Check<Option<Response>> {
        self.commit()?;
        let start = self.core.applied();
        self.core.handle(self.now, TOKEN, request.clone());
        if self.core.applied() > start {
            let mut deposed = self.core.clone();
            deposed.unlead(self.now);
            Deposed { core: &deposed, written: 0, committed: start..=start, image: &self.standby }.check()?;
            let last = std::iter::from_fn(|| deposed.poll()).last();
            // A retry may find nothing left to do, but its response still depends on the decision.
            let mut retried = self.core.clone();
            retried.handle(self.now, TOKEN, request);
            let end = self.core.applied();
            retried.committed(self.now, end - 1);
            while let Some(effect) = retried.poll() {
                if let Effect::Reply { response, .. } = &effect {
                    Reply { response, depends_on: Some(end), committed: end - 1 }.check()?;
                }
            }
            let answer = self.commit()?;
            if let Some(Effect::Reply { response, .. }) = &last {
                DeposedReply { response, if_committed: answer.as_ref() }.check()?;
            }
            return Ok(answer);
        }
        self.commit()
    }

    fn register(&mut self, incarnation: u128, previous_broker_epoch: i64) -> Check<Option<i64>> {
        let BrokerRegistration { endpoints: listeners, features, rack, directories, .. } =
            self.broker.clone();
        let (id, cluster, incarnation) = (self.id, self.cluster.to_owned(), Uuid(incarnation));
        let request = RegisterBroker {
            id,
            cluster,
            incarnation,
            previous_broker_epoch,
            listeners,
            features,
            rack,
            directories,
        };
        Ok(match self.ask(Request::RegisterBroker(request))? {
            Some(Response::RegisterBroker(Ok(epoch))) => Some(epoch),
            _ => None,
        })
    }

    /// A heartbeat from a broker that has applied everything.
    fn beat(&self, broker_epoch: i64) -> Heartbeat {
        let (id, metadata_offset) = (self.id, self.core.applied());
        Heartbeat { id, broker_epoch, metadata_offset, want_fence: false, want_shut_down: false }
    }

    fn is_active(&self, id: NodeId) -> bool {
        is_active(self.core.image(), id)
    }

    fn partitions(&self) -> Vec<PartitionState> {
        let topics = self.core.image().topics().values();
        topics.flat_map(|topic| topic.partitions.values().map(|it| it.state.clone())).collect()
    }

    /// Observes the metadata after the broker has left.
    fn has_left(&self, was_unregistered: bool) -> Check {
        let image = self.core.image();
        Departure { broker: self.id, was_unregistered, image }.check()?;
        self.partitions().iter().try_for_each(|state| Isr { image, state }.check())
    }

    fn end_all_sessions(&mut self) -> Check {
        self.now = self.now + SILENCE;
        self.core.elapse(self.now);
        ExpiredSessions(self.core.image()).check()
    }
}

fn registers(copy: &mut CoreCopy<'_>, rng: &mut Rng) -> Check {
    let (id, old) = (copy.id, copy.broker.epoch);
    copy.end_all_sessions()?;
    let eligible = |copy: &CoreCopy<'_>| copy.partitions().iter().filter(|it| it.elr.contains(&id)).count();
    let (before, stated) = (eligible(copy), pick(rng, &[-1, old - 1, old, old + 1]));
    let epoch = copy.register(1, stated)?;
    let (offset, elrs) = (copy.core.applied() - 1, (before, eligible(copy)));
    NewProcess { broker: id, former_epoch: old, clean_shutdown: stated, epoch, offset, elrs }.check()?;
    let registered_epoch = offset;
    let fair = copy.beat(registered_epoch);
    for request in [
        Heartbeat { broker_epoch: old, ..fair },
        Heartbeat { metadata_offset: fair.metadata_offset - 1, ..fair },
        Heartbeat { want_fence: true, ..fair },
    ] {
        let response = match copy.ask(Request::Heartbeat(request))? {
            Some(Response::Heartbeat(result)) => result.ok(),
            _ => None,
        };
        let heartbeat = ReceivedHeartbeat { request, registered_epoch, was_fenced: true };
        HeartbeatResult { heartbeat, response, is_fenced: !copy.is_active(id) }.check()?;
    }
    copy.ask(Request::Heartbeat(fair))?;
    for (incarnation, stated) in [(2, registered_epoch), (1, stated)] {
        let (epoch, is_same_process) = (copy.register(incarnation, stated)?, incarnation == 1);
        SecondRegistration { broker: id, registered_epoch, is_same_process, epoch, image: copy.core.image() }
            .check()?;
    }
    Ok(())
}

fn hears_heartbeats(copy: &mut CoreCopy<'_>, rng: &mut Rng) -> Check {
    let (id, fair, want_fence) = (copy.id, copy.beat(copy.broker.epoch), rng.below(2) == 0);
    let leaving = Heartbeat { want_fence, want_shut_down: !want_fence, ..fair };
    for broker_epoch in [fair.broker_epoch - 1, fair.broker_epoch + 1] {
        let before = copy.core.clone();
        copy.ask(Request::Heartbeat(Heartbeat { broker_epoch, ..leaving }))?;
        StaleHeartbeat { broker: id, before: &before, after: &copy.core }.check()?;
    }
    copy.ask(Request::Heartbeat(leaving))?;
    copy.has_left(false)
}

fn removes_brokers(copy: &mut CoreCopy<'_>, rng: &mut Rng) -> Check {
    let id = copy.id;
    copy.ask(Request::UnregisterBroker(id))?;
    copy.has_left(true)?;
    copy.end_all_sessions()?;
    let Some((name, topic)) = copy.standby.topic_names().iter().next().map(|(name, id)| (name.clone(), *id))
    else {
        return Ok(());
    };
    let set = |operation| vec![ConfigChange { key: MIN_ISR.to_owned(), operation }];
    let operation =
        if rng.below(2) == 0 { ConfigOperation::Delete } else { ConfigOperation::Set("1".to_owned()) };
    let has_new_min_isr = copy.standby.topic_config(&name, MIN_ISR) != Some("1");
    copy.ask(Request::AlterConfigs {
        changes: vec![(ConfigResource::Topic(name), set(operation))],
        validate_only: false,
    })?;
    let Some(state) = copy.standby.partition(topic, 0) else { return Ok(()) };
    let min_isr = min_isr(&copy.standby, TopicPartition { topic, partition: 0 });
    Elr { state, min_isr, has_new_min_isr }.check()
}

fn elects(copy: &mut CoreCopy<'_>, rng: &mut Rng) -> Check {
    let before = copy.partitions();
    if rng.below(2) == 0 && copy.core.timers().any(|timer| timer == Timer::Rebalance) {
        copy.core.expire(copy.now, Timer::Rebalance);
    } else {
        copy.ask(Request::ElectLeaders { kind: ElectionKind::Preferred, partitions: None })?;
    }
    before.iter().zip(&copy.partitions()).try_for_each(|(old, new)| PreferredElection { old, new }.check())
}

fn creates(copy: &mut CoreCopy<'_>, rng: &mut Rng) -> Check {
    const NAME: &str = "on-trial";
    if !copy.is_active(copy.id) {
        return Ok(());
    }
    let usable = copy.standby.brokers().values().filter(|it| !it.in_controlled_shutdown).count();
    let factor = 1 + rng.below(usable as u64) as usize;
    let configs = vec![(MIN_ISR.to_owned(), "1".to_owned())];
    let topic = NewTopic { configs, ..new_topic(NAME.to_owned(), 2, factor as i16) };
    for validate_only in [true, false] {
        copy.ask(Request::CreateTopics { topics: vec![topic.clone()], validate_only })?;
    }
    let more = MorePartitions { name: NAME.to_owned(), count: 3, assignments: Vec::new() };
    copy.ask(Request::CreatePartitions { topics: vec![more], validate_only: false })?;
    for index in 0..3 {
        let image = &copy.standby;
        let state = image.topic_id(NAME).and_then(|id| image.partition(id, index));
        let partitions = &[state.map(|state| state.replicas.clone()).unwrap_or_default()];
        Placement { brokers: image.brokers(), partitions, replication_factor: factor }.check()?;
        state.map_or(Ok(()), |state| NewPartition { image, state }.check())?;
    }
    copy.ask(Request::DeleteTopics(vec![TopicReference::Name(NAME.to_owned())])).map(drop)
}

fn allocates(copy: &mut CoreCopy<'_>, _: &mut Rng) -> Check {
    let mut used = 0;
    for _ in 0..2 {
        let block = match copy
            .ask(Request::AllocateProducerIds { broker: copy.id, broker_epoch: copy.broker.epoch })?
        {
            Some(Response::AllocateProducerIds(Ok((first, count)))) => first..first + i64::from(count),
            _ => 0..0,
        };
        let ids = ProducerIds { block, used };
        ids.check()?;
        used = ids.block.end;
    }
    Ok(())
}

/// The controller is re-elected after another one has left a transaction unfinished.
fn takes_over(copy: &mut CoreCopy<'_>, _: &mut Rng) -> Check {
    copy.core.unlead(copy.now);
    let (start, used) = (copy.core.applied(), copy.standby.next_producer_id());
    copy.core.lead(copy.now, Epoch::MAX, start + 2);
    let block = ProducerIdsRecord { broker: copy.id, broker_epoch: copy.broker.epoch, next: used + 1 };
    for (end, records) in
        [(start + 1, [BeginTransactionRecord { name: None }.into()]), (start + 2, [block.into()])]
    {
        Takeover { core: &copy.core, replayed: end - 1, epoch_start: start + 2 }.check()?;
        replay(&mut copy.standby, &records)?;
        let error = copy.core.replay(copy.now, end, Epoch::MAX - 1, &records).err();
        Replay { records: &records, error: error.as_ref() }.check()?;
    }
    OpenTransaction { image: copy.core.image(), next_producer_id: used }.check()?;
    copy.end_all_sessions()
}
