//! A controller loses its leadership, replays what other controllers wrote, and takes over again.

use std::collections::BTreeMap;

use highwater_conformance_suite::checks::Observation;
use highwater_core::controller::{
    AbortTransactionRecord, BeginTransactionRecord, BrokerRegistrationChangeRecord, Change, ClearElrRecord,
    Controller, ControllerError, ControllerRegistration, ControllerRequest, EndTransactionRecord,
    FeatureLevelRecord, FenceBrokerRecord, Image, MetadataRecord, NO_LEADER_CHANGE, NO_RECOVERY_CHANGE,
    NoOpRecord, PartitionChangeRecord, PartitionRecord, RegisterControllerRecord, RemoveTopicRecord,
    TopicRecord, UnfenceBrokerRecord, UnregisterBrokerRecord,
};
use highwater_core::{NodeId, Rng, Token, Uuid};

use super::{CheckResult, DueResponse, Run, listed, ms};
use crate::checks::controller::decision::{Decision, Input};
use crate::checks::controller::failover::{Deposed, Takeover};
use crate::checks::controller::log::{
    AbortedTransaction, ForeignRecord, InconsistentRecord, Indexes, Replay,
};
use crate::checks::controller::model::{Model, VERSION};
use crate::oracle::{from_snapshot, replay};

/// Offers an image a record that contradicts it.
fn offer(image: &mut Image, record: &MetadataRecord) -> CheckResult {
    let before = image.clone();
    let result = &image.apply(record);
    Ok(InconsistentRecord { record, result, before: &before, after: image }.check()?)
}

impl Run<'_> {
    pub(super) fn fail_over(&mut self) -> CheckResult {
        self.random
            .step(format_args!("a failover with {} of {} records committed", self.committed, self.end));
        self.depose()?;
        // The next leader commits some of what this one left behind.
        let kept = self.random.between(self.committed, self.end);
        self.batches.retain(|(end, _)| *end <= kept.max(self.core.applied()));
        self.end = self.batches.last().map_or(self.base.0, |(end, _)| *end);
        self.standby = self.base.1.clone();
        self.batches.iter().try_for_each(|(_, records)| replay(&mut self.standby, records))?;
        self.model = Model::of(self.model.config.clone(), &self.standby);
        if !self.standby.is_in_transaction() && !self.model.features.is_empty() {
            self.write_as_another()?;
        }
        self.take_over()
    }

    fn depose(&mut self) -> CheckResult {
        // An active controller ignores snapshots and replayed records.
        if self.core.is_active() {
            self.core.restore(self.now, Image::default(), self.end + 1);
            let records = &[EndTransactionRecord {}.into()];
            let error = self.core.replay(self.now, self.end + 1, self.epoch, records).err();
            Replay { records, error: error.as_ref() }.check()?;
            self.settle(Input::ReplayWhileActive)?;
            Indexes { image: self.core.image(), model: &self.model }.check()?;
        }
        let end = self.end;
        if self.random.one_in(3) {
            // A decision that has not yet been appended to the log.
            let id = self.broker();
            self.core.handle(self.now, 0, ControllerRequest::UnregisterBroker(id));
            let is_free = !self.model.brokers.contains_key(&id) && self.committed >= end;
            let code =
                if is_free && self.core.is_active() { ControllerError::BROKER_ID_NOT_REGISTERED } else { 0 };
            let expected = vec![Err(vec![code])];
            self.due.push(DueResponse { token: 0, after: 0, input: Input::LastRequest, expected });
            self.core.append_refused(self.now);
        } else {
            self.core.unlead(self.now);
        }
        for due in &mut self.due {
            if due.token != 0 || due.expected == [Err(vec![0])] {
                (due.after, due.expected) = (0, vec![Err(vec![ControllerError::NOT_CONTROLLER])]);
            }
        }
        self.drain()?;
        let (applied, mut expected) = (self.core.applied(), self.base.1.clone());
        let mut kept = self.batches.iter().filter(|(end, _)| *end <= applied);
        kept.try_for_each(|(_, records)| replay(&mut expected, records))?;
        let whole =
            self.marks.iter().copied().filter(|mark| *mark <= self.committed).max().unwrap_or(self.base.0);
        Deposed {
            core: &self.core,
            written: self.end - end,
            committed: whole..=self.committed,
            image: &expected,
        }
        .check()?;
        self.observe_replies()
    }

    fn take_over(&mut self) -> CheckResult {
        let (start, image) = (self.end, self.standby.clone());
        let former = self.random.one_in(2).then(|| (self.broker(), self.now));
        if self.random.one_in(4) {
            let (config, rng) = (self.model.config.clone(), Rng::new(self.random.rng.roll()));
            self.core = Controller::open(config, self.rules, self.base.1.clone(), self.base.0, rng, self.now);
        }
        // No broker has the id 9.
        self.core.heard(self.now, former.map_or(NodeId(9), |(id, _)| id));
        self.now = self.now + ms(self.random.pick(&[0, 300, 900]));
        self.epoch += 1;
        self.core.lead(self.now, self.epoch, start);
        if self.core.applied() < start {
            self.core.restore(self.now, Image::default(), self.core.applied() - 1);
            let expected = vec![Err(vec![ControllerError::NOT_CONTROLLER])];
            self.due.push(DueResponse { token: Token::MAX, after: 0, input: Input::EarlyRequest, expected });
            self.core.handle(self.now, Token::MAX, ControllerRequest::DeleteTopics(Vec::new()));
            if !image.is_in_transaction() && self.random.one_in(3) {
                self.core.restore(self.now, from_snapshot(&image)?, start);
                Takeover { core: &self.core, replayed: start, epoch_start: start }.check()?;
            }
        }
        for (end, records) in std::mem::take(&mut self.batches) {
            let error = self.core.replay(self.now, end, self.epoch - 1, &records).err();
            Replay { records: &records, error: error.as_ref() }.check()?;
        }
        Takeover { core: &self.core, replayed: start, epoch_start: start }.check()?;
        // The record that begins the epoch.
        (self.base, self.committed, self.end) = ((start, image), start, start + 1);
        self.batches.push((self.end, Vec::new()));
        self.marks.clear();
        self.core.committed(self.now, start);

        self.drain()?;
        self.model.take_over(self.now, start + 1, former, self.core.image());
        self.settle(Input::Takeover)?;
        from_snapshot(&self.standby)?;
        Ok(())
    }

    /// Appends records that only Kafka's controllers write, and tries some that no controller writes.
    fn write_as_another(&mut self) -> CheckResult {
        for _ in 0..3 {
            let record = self.inconsistent_record();
            offer(&mut self.standby, &record)?;
        }
        // A transaction that fails at its end changes nothing.
        let (mut image, (record, _)) = (self.standby.clone(), self.foreign_record());
        replay(&mut image, &[BeginTransactionRecord { name: None }.into(), record.clone()])?;
        offer(&mut image, &BeginTransactionRecord { name: None }.into())?;
        replay(&mut image, &[RemoveTopicRecord { topic: Uuid(5) }.into()])?;
        offer(&mut image, &EndTransactionRecord {}.into())?;
        replay(&mut image, &[AbortTransactionRecord { reason: None }.into()])?;
        AbortedTransaction { before: &self.standby, after: &image }.check()?;
        self.model = Model::of(self.model.config.clone(), &self.standby);

        for _ in 0..self.random.below(4) {
            let (record, change) = self.foreign_record();
            self.random.step(format_args!("another controller's {record:?}"));
            ForeignRecord { result: &self.standby.apply(&record), change: &change }.check()?;
            self.model.adopt_choices(&self.standby);
            Decision::Metadata { input: Input::ForeignRecord, image: &self.standby, model: &self.model }
                .check()?;
            self.end += 1;
            self.batches.push((self.end, vec![record]));
        }
        Ok(Indexes { image: &self.standby, model: &self.model }.check()?)
    }

    fn broker_change(&mut self, broker: NodeId) -> BrokerRegistrationChangeRecord {
        BrokerRegistrationChangeRecord {
            broker,
            broker_epoch: self.model.brokers.get(&broker).map_or(0, |known| known.epoch),
            fenced: 0,
            in_controlled_shutdown: 0,
            directories: Vec::new(),
            cordoned_directories: None,
        }
    }

    fn partition_change(&mut self) -> PartitionChangeRecord {
        let partitions = self.model.partitions();
        let (topic, partition) =
            if partitions.is_empty() { (Uuid(5), 0) } else { self.random.pick(&partitions) };
        PartitionChangeRecord {
            partition,
            topic,
            isr: None,
            leader: NO_LEADER_CHANGE,
            replicas: None,
            removing: None,
            adding: None,
            recovery: NO_RECOVERY_CHANGE,
            elr: None,
            last_known_elr: None,
            directories: None,
        }
    }

    /// Applies a record to the model, and returns the record and the change it makes.
    fn foreign_record(&mut self) -> (MetadataRecord, Change) {
        let (broker, partition, kind) = (self.broker(), self.partition_change(), self.random.below(6));
        let (status, leads) = (self.broker_change(broker), self.model.leads_anything(broker));
        let broker_epoch = status.broker_epoch;
        let placed = self
            .model
            .topics
            .get_mut(&partition.topic)
            .and_then(|it| it.partitions.get_mut(&partition.partition));
        match (kind, self.model.brokers.get_mut(&broker), placed) {
            (0, Some(known), _) if known.fenced => {
                known.fenced = false;
                (UnfenceBrokerRecord { broker, broker_epoch }.into(), Change::Broker(broker))
            }
            (0, Some(known), _) if !leads => {
                known.fenced = true;
                (FenceBrokerRecord { broker, broker_epoch }.into(), Change::Broker(broker))
            }
            (1, Some(known), _) => {
                known.directories.push(Uuid(900 + self.end as u128));
                known.cordoned_directories = Some(known.directories[..1].to_vec());
                let (directories, cordoned_directories) =
                    (known.directories.clone(), known.cordoned_directories.clone());
                (
                    BrokerRegistrationChangeRecord { directories, cordoned_directories, ..status }.into(),
                    Change::Broker(broker),
                )
            }
            // The end of a reassignment that drops a replica.
            (2 | 3, _, Some(placed))
                if placed.state.replicas.len() > 1
                    && placed.state.leader != placed.state.replicas.last().copied() =>
            {
                let (state, change) =
                    (&mut placed.state, Change::Partition(partition.topic, partition.partition));
                let dropped = state.replicas[state.replicas.len() - 1];
                if state.isr == [dropped] {
                    return (NoOpRecord {}.into(), Change::Nothing);
                }
                for list in [&mut state.replicas, &mut state.isr, &mut state.elr, &mut state.last_known_elr] {
                    list.retain(|id| *id != dropped);
                }
                placed.directories.truncate(state.replicas.len());
                // The next one never completes, because it waits for a broker that is no replica.
                (placed.adding, placed.removing) = (vec![dropped], state.replicas[..1].to_vec());
                state.partition_epoch += 1;
                let record = PartitionChangeRecord {
                    replicas: Some(state.replicas.clone()),
                    isr: Some(state.isr.clone()),
                    elr: Some(state.elr.clone()),
                    last_known_elr: Some(state.last_known_elr.clone()),
                    adding: Some(placed.adding.clone()),
                    removing: Some(placed.removing.clone()),
                    directories: Some(placed.directories.clone()),
                    ..partition
                };
                (record.into(), change)
            }
            _ => {
                let (incarnation, features) =
                    (Uuid(self.end as u128), BTreeMap::from([(VERSION.to_owned(), (7, 30))]));
                let record = RegisterControllerRecord {
                    controller: NodeId(7),
                    incarnation,
                    is_ready_to_migrate: true,
                    endpoints: Vec::new(),
                    features: listed(&features),
                };
                let known = ControllerRegistration {
                    incarnation,
                    endpoints: Vec::new(),
                    features,
                    is_ready_to_migrate: true,
                };
                self.model.controllers.insert(NodeId(7), known);
                (record.into(), Change::Controller(NodeId(7)))
            }
        }
    }

    /// Returns a record that is inconsistent with the metadata.
    fn inconsistent_record(&mut self) -> MetadataRecord {
        let (broker, partition) = (self.broker(), self.partition_change());
        let status = self.broker_change(broker);
        let known = self.model.topics.iter().next().map(|(id, topic)| (*id, topic.name.clone()));
        match (self.random.below(13), known) {
            (0, Some((topic, _))) => TopicRecord { name: "other".to_owned(), topic }.into(),
            (1, Some((_, name))) => TopicRecord { name, topic: Uuid(5) }.into(),
            (2, _) => UnregisterBrokerRecord { broker, broker_epoch: status.broker_epoch + 1 }.into(),
            (3, _) => BrokerRegistrationChangeRecord { fenced: 2, ..status }.into(),
            (4, _) => BrokerRegistrationChangeRecord { in_controlled_shutdown: 2, ..status }.into(),
            (5, _) => PartitionChangeRecord { leader: -3, ..partition }.into(),
            (6, _) => PartitionChangeRecord { recovery: 2, ..partition }.into(),
            (7, _) => PartitionChangeRecord { partition: 99, ..partition }.into(),
            (8, _) => ClearElrRecord { topic: "other".to_owned() }.into(),
            (9, _) => FeatureLevelRecord { name: VERSION.to_owned(), level: 99 }.into(),
            (10, _) => EndTransactionRecord {}.into(),
            (11, _) => {
                let orphan = |record| match record {
                    MetadataRecord::Partition(it) => Some(PartitionRecord { topic: Uuid(5), ..it }.into()),
                    _ => None,
                };
                self.standby
                    .records()
                    .into_iter()
                    .find_map(orphan)
                    .unwrap_or(RemoveTopicRecord { topic: Uuid(5) }.into())
            }
            _ => AbortTransactionRecord { reason: None }.into(),
        }
    }
}
