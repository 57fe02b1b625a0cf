//! Trials of the active controller.

use std::time::Duration;

use highwater_core::controller::{
    BeginTransactionRecord, BrokerRegistration, ConfigChange, ConfigOperation, ConfigResource, Controller,
    ControllerRequest as Request, ControllerResponse as Response, Effect, ElectionKind, Heartbeat, Image,
    MIN_ISR, MetadataRecord, MorePartitions, NewTopic, ProducerIdsRecord, RegisterBroker, Timer,
    TopicReference,
};
use highwater_core::partition::PartitionState;
use highwater_core::{Epoch, Instant, NodeId, Rng, Uuid};

use super::{Check, TOKEN, pick};
use crate::oracle::{is_active, new_topic};

const TWIN: &str = "a copy of the controller";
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

pub(super) fn run(core: &Controller, cluster: &str, now: Instant, rng: &mut Rng) -> Check {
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
    demand!(
        copy.standby == *copy.core.image(),
        "kraft/safety/6",
        "a standby to reach the same metadata",
        "{TWIN} with metadata that does not follow from its records"
    );
    let mut restored = Image::default();
    apply(&mut restored, &copy.standby.records())?;
    demand!(
        restored == copy.standby,
        "kraft/snapshot/2",
        "the same metadata",
        "a snapshot of {TWIN} that restores to different metadata"
    );
    Ok(())
}

fn apply(image: &mut Image, records: &[MetadataRecord]) -> Check {
    for record in records {
        image
            .apply(record)
            .map_err(|error| format!("{TWIN} writes a record that cannot be applied: {error}"))?;
    }
    Ok(())
}

impl CoreCopy<'_> {
    fn drain(&mut self) -> Result<Option<Response>, String> {
        let mut answer = None;
        while let Some(effect) = self.core.poll() {
            match effect {
                Effect::Append { records, .. } => apply(&mut self.standby, &records)?,
                Effect::Reply { token: TOKEN, response } => answer = Some(response),
                Effect::Reply { .. } => {}
            }
        }
        Ok(answer)
    }

    fn commit(&mut self) -> Result<Option<Response>, String> {
        self.core.committed(self.now, self.core.applied());
        self.drain()
    }

    /// Sends a request. A decision must be answered only once committed, and undone if the leadership ends
    /// first.
    fn ask(&mut self, request: Request) -> Result<Option<Response>, String> {
        self.commit()?;
        let start = self.core.applied();
        self.core.handle(self.now, TOKEN, request.clone());
        if self.core.applied() > start {
            let mut deposed = self.core.clone();
            deposed.unlead(self.now);
            demand!(
                *deposed.image() == self.standby && deposed.applied() == start,
                "kraft/safety/6",
                "it to be undone",
                "{TWIN} keeping an uncommitted decision when it is deposed"
            );
            let last = std::iter::from_fn(|| deposed.poll()).last();
            // A retry may find nothing left to do, but its response still depends on the decision.
            let mut retried = self.core.clone();
            retried.handle(self.now, TOKEN, request);
            retried.committed(self.now, self.core.applied() - 1);
            let is_early =
                std::iter::from_fn(|| retried.poll()).any(|effect| matches!(effect, Effect::Reply { .. }));
            let answer = self.commit()?;
            let is_false =
                matches!(last, Some(Effect::Reply { response, .. }) if Some(&response) == answer.as_ref());
            demand!(
                !is_early && !is_false,
                "kraft/safety/8",
                "it to wait for the commit",
                "{TWIN} responding with an uncommitted decision"
            );
            return Ok(answer);
        }
        self.commit()
    }

    fn register(&mut self, incarnation: u128, previous_broker_epoch: i64) -> Result<Option<i64>, String> {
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

    fn is_in_sync(&self) -> bool {
        self.partitions().iter().any(|it| it.isr.contains(&self.id) || it.leader == Some(self.id))
    }

    fn end_all_sessions(&mut self) -> Check {
        self.now = self.now + SILENCE;
        self.core.elapse(self.now);
        demand!(
            self.core.image().brokers().values().all(|it| it.fenced),
            "isr/broker/3",
            "it to be fenced",
            "{TWIN} keeping a broker that has been silent for an hour"
        );
        Ok(())
    }
}

fn registers(copy: &mut CoreCopy<'_>, rng: &mut Rng) -> Check {
    let (id, old) = (copy.id, copy.broker.epoch);
    copy.end_all_sessions()?;
    let eligible = |copy: &CoreCopy<'_>| copy.partitions().iter().filter(|it| it.elr.contains(&id)).count();
    let (before, stated) = (eligible(copy), pick(rng, &[-1, old - 1, old, old + 1]));
    let epoch = copy.register(1, stated)?.unwrap_or(-1);
    demand!(
        epoch == copy.core.applied() - 1,
        "isr/broker/1",
        "the offset of its registration",
        "{TWIN} giving a new process of {id} broker epoch {epoch}"
    );
    demand!(
        eligible(copy) == if stated == old { before } else { 0 },
        "isr/elr/2",
        "only a clean shutdown of that epoch to keep its place in the ELR",
        "{TWIN} misjudging {id}, registered under epoch {old}, which reports a clean shutdown of {stated}"
    );
    let fair = copy.beat(epoch);
    for (beat, defect) in [
        (Heartbeat { broker_epoch: old, ..fair }, "of its former process"),
        (
            Heartbeat { metadata_offset: fair.metadata_offset - 1, ..fair },
            "from before its registration was applied",
        ),
        (Heartbeat { want_fence: true, ..fair }, "that asks to stay fenced"),
    ] {
        copy.ask(Request::Heartbeat(beat))?;
        demand!(
            !copy.is_active(id),
            "isr/broker/3",
            "it to stay fenced",
            "{TWIN} unfencing {id} on a heartbeat {defect}"
        );
    }
    copy.ask(Request::Heartbeat(fair))?;
    demand!(
        copy.register(2, epoch)?.is_none(),
        "isr/broker/1",
        "a refusal",
        "{TWIN} registering a second process of {id} while the first is alive"
    );
    demand!(
        copy.register(1, stated)? == Some(epoch) && copy.is_active(id),
        "isr/broker/3",
        "it to keep its epoch and stay unfenced",
        "{TWIN} treating a repeated registration of {id} as a restart"
    );
    Ok(())
}

fn hears_heartbeats(copy: &mut CoreCopy<'_>, rng: &mut Rng) -> Check {
    let (id, fair, want_fence) = (copy.id, copy.beat(copy.broker.epoch), rng.below(2) == 0);
    let leaving = Heartbeat { want_fence, want_shut_down: !want_fence, ..fair };
    for broker_epoch in [fair.broker_epoch - 1, fair.broker_epoch + 1] {
        let before = copy.core.clone();
        copy.ask(Request::Heartbeat(Heartbeat { broker_epoch, ..leaving }))?;
        demand!(
            copy.core == before,
            "isr/broker/3",
            "it to change nothing",
            "{TWIN} counting a heartbeat of {id} under another broker epoch"
        );
    }
    copy.ask(Request::Heartbeat(leaving))?;
    demand!(
        !copy.is_active(id) && !copy.is_in_sync(),
        "isr/safety/10",
        "it to leave every ISR",
        "{TWIN} keeping {id}, which asks to leave"
    );
    Ok(())
}

fn removes_brokers(copy: &mut CoreCopy<'_>, rng: &mut Rng) -> Check {
    let id = copy.id;
    copy.ask(Request::UnregisterBroker(id))?;
    demand!(
        copy.core.image().broker(id).is_none() && !copy.is_in_sync(),
        "isr/safety/10",
        "it to be removed, and in no ISR",
        "{TWIN} keeping {id}, which was unregistered"
    );
    copy.end_all_sessions()?;
    let Some((name, topic)) = copy.standby.topic_names().iter().next().map(|(name, id)| (name.clone(), *id))
    else {
        return Ok(());
    };
    let set = |operation| vec![ConfigChange { key: MIN_ISR.to_owned(), operation }];
    let operation =
        if rng.below(2) == 0 { ConfigOperation::Delete } else { ConfigOperation::Set("1".to_owned()) };
    let is_lower = copy.standby.topic_config(&name, MIN_ISR) != Some("1");
    copy.ask(Request::AlterConfigs {
        changes: vec![(ConfigResource::Topic(name), set(operation))],
        validate_only: false,
    })?;
    let is_empty = copy.standby.partition(topic, 0).is_none_or(|it| it.elr.is_empty());
    demand!(
        is_empty || !is_lower,
        "isr/elr/3",
        "an empty ELR",
        "{TWIN} keeping eligible replicas when min.insync.replicas changes"
    );
    Ok(())
}

fn elects(copy: &mut CoreCopy<'_>, rng: &mut Rng) -> Check {
    let before = copy.partitions();
    if rng.below(2) == 0 && copy.core.timers().any(|timer| timer == Timer::Rebalance) {
        copy.core.expire(copy.now, Timer::Rebalance);
    } else {
        copy.ask(Request::ElectLeaders { kind: ElectionKind::Preferred, partitions: None })?;
    }
    for (old, new) in before.iter().zip(copy.partitions()) {
        let expected = old.replicas.first().copied().filter(|first| old.isr.contains(first)).or(old.leader);
        demand!(
            new.leader == expected && (new.leader == old.leader || new.leader_epoch > old.leader_epoch),
            "isr/elect/2",
            "the preferred replica in a new epoch if it is in the ISR, and otherwise no change",
            "{TWIN} choosing a wrong leader in an election for all partitions"
        );
    }
    Ok(())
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
        let state = copy.standby.topic_id(NAME).and_then(|id| copy.standby.partition(id, index));
        let is_sound = state.is_some_and(|PartitionState { replicas, isr, leader, .. }| {
            replicas.len() == factor
                && (0..factor).all(|at| !replicas[..at].contains(&replicas[at]))
                && replicas.iter().all(|id| isr.contains(id) == copy.is_active(*id))
                && leader.is_some_and(|leader| isr.contains(&leader))
        });
        demand!(
            is_sound,
            "isr/isr/6",
            "distinct replicas, the active ones in the ISR, and a leader among them",
            "{TWIN} misplacing a new partition of {factor} replicas"
        );
    }
    copy.ask(Request::DeleteTopics(vec![TopicReference::Name(NAME.to_owned())])).map(drop)
}

fn allocates(copy: &mut CoreCopy<'_>, _: &mut Rng) -> Check {
    let mut free = 0;
    for _ in 0..2 {
        let block = match copy
            .ask(Request::AllocateProducerIds { broker: copy.id, broker_epoch: copy.broker.epoch })?
        {
            Some(Response::AllocateProducerIds(Ok((first, count)))) => first..first + i64::from(count),
            _ => 0..0,
        };
        demand!(
            block.start >= free && !block.is_empty(),
            "isr/produce/5",
            "unused ids",
            "{TWIN} handing out producer ids from {} to {}, with {free} used",
            block.start,
            block.end
        );
        free = block.end;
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
        demand!(
            !copy.core.is_active(),
            "kraft/activation/1",
            "it to wait",
            "{TWIN} deciding before it has applied all earlier records"
        );
        apply(&mut copy.standby, &records)?;
        copy.core.replay(copy.now, end, Epoch::MAX - 1, &records).map_err(|error| error.to_string())?;
    }
    let image = copy.core.image();
    demand!(
        !image.is_in_transaction() && image.next_producer_id() == used,
        "kraft/activation/1",
        "it to be aborted",
        "{TWIN} keeping its predecessor's unfinished transaction"
    );
    copy.end_all_sessions()
}
