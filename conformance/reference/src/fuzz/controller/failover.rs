//! A controller loses its leadership, replays what other controllers wrote, and takes over again.

use std::collections::BTreeMap;

use highwater_core::controller::{
    AbortTransactionRecord, BeginTransactionRecord, BrokerRegistrationChangeRecord, Change, ClearElrRecord,
    Controller, ControllerError, ControllerRegistration, ControllerRequest, EndTransactionRecord,
    FeatureLevelRecord, FenceBrokerRecord, Image, MetadataRecord, NO_LEADER_CHANGE, NO_RECOVERY_CHANGE,
    NoOpRecord, PartitionChangeRecord, PartitionRecord, RegisterControllerRecord, RemoveTopicRecord,
    TopicRecord, UnfenceBrokerRecord, UnregisterBrokerRecord,
};
use highwater_core::{NodeId, Rng, Token, Uuid};

use super::brokers::listed;
use super::model::{Model, VERSION};
use super::{CheckResult, DueResponse, REBALANCE, Run, SESSION, Session, ms};

const REPLAY: &str = "controller/log/5";

fn replay(image: &mut Image, records: &[MetadataRecord]) -> CheckResult {
    for record in records {
        let applied = image.apply(record);
        rule!(applied.is_ok(), "controller/log/2", "{record:?}, which cannot be applied: {applied:?}");
    }
    Ok(())
}

fn from_snapshot(image: &Image) -> CheckResult<Image> {
    let (records, mut restored) = (image.records(), Image::default());
    replay(&mut restored, &records)?;
    rule!(restored == *image, "kraft/snapshot/2", "a snapshot that restores to different metadata");
    let is_readable =
        records.first().is_none_or(|it| matches!(it, MetadataRecord::FeatureLevel(it) if it.name == VERSION));
    rule!(is_readable, "controller/features/1", "a snapshot that does not begin with {VERSION}");
    Ok(restored)
}

impl Run<'_> {
    pub(super) fn fail_over(&mut self) -> CheckResult {
        self.chance
            .step(format_args!("a failover with {} of {} records committed", self.committed, self.end));
        self.depose()?;
        // The next leader commits some of what this one left behind.
        let kept = self.chance.between(self.committed, self.end);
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
            let replayed =
                self.core.replay(self.now, self.end + 1, self.epoch, &[EndTransactionRecord {}.into()]);
            rule!(replayed.is_ok(), "controller/log/2", "an active controller that replays a record");
            self.settle("controller/log/2")?;
            self.model.compare_indexes(self.core.image())?;
        }
        let end = self.end;
        if self.chance.one_in(3) {
            // A decision that has not yet been appended to the log.
            let id = self.broker();
            self.core.handle(self.now, 0, ControllerRequest::UnregisterBroker(id));
            let is_free = !self.model.brokers.contains_key(&id) && self.committed >= end;
            let code =
                if is_free && self.core.is_active() { ControllerError::BROKER_ID_NOT_REGISTERED } else { 0 };
            let verdicts = vec![Err(vec![code])];
            self.owed.push(DueResponse { token: 0, after: 0, clause: "controller/log/3", verdicts });
            self.core.append_refused(self.now);
        } else {
            self.core.unlead(self.now);
        }
        for owed in &mut self.owed {
            if owed.token != 0 || owed.verdicts == [Err(vec![0])] {
                (owed.after, owed.verdicts) = (0, vec![Err(vec![ControllerError::NOT_CONTROLLER])]);
            }
        }
        self.drain()?;
        rule!(
            self.end == end && !self.core.is_active(),
            "kraft/activation/1",
            "decisions after it was deposed"
        );
        self.judge_replies()?;
        let (applied, mut expected) = (self.core.applied(), self.base.1.clone());
        let mut kept = self.batches.iter().filter(|(end, _)| *end <= applied);
        kept.try_for_each(|(_, records)| replay(&mut expected, records))?;
        let whole =
            self.marks.iter().copied().filter(|mark| *mark <= self.committed).max().unwrap_or(self.base.0);
        let is_undone = (whole..=self.committed).contains(&applied) && *self.core.image() == expected;
        rule!(
            is_undone,
            "kraft/safety/6",
            "a deposed controller at offset {applied}, without the records committed there"
        );
        Ok(())
    }

    fn take_over(&mut self) -> CheckResult {
        let (start, image) = (self.end, self.standby.clone());
        let former = self.chance.one_in(2).then(|| (self.broker(), self.now));
        if self.chance.one_in(4) {
            let (config, rng) = (self.model.config.clone(), Rng::new(self.chance.rng.roll()));
            self.core = Controller::open(config, self.rules, self.base.1.clone(), self.base.0, rng, self.now);
        }
        // No broker has the id 9.
        self.core.heard(self.now, former.map_or(NodeId(9), |(id, _)| id));
        self.now = self.now + ms(self.chance.pick(&[0, 300, 900]));
        self.epoch += 1;
        self.core.lead(self.now, self.epoch, start);
        if self.core.applied() < start {
            self.core.restore(self.now, Image::default(), self.core.applied() - 1);
            let verdicts = vec![Err(vec![ControllerError::NOT_CONTROLLER])];
            self.owed.push(DueResponse {
                token: Token::MAX,
                after: 0,
                clause: "kraft/activation/1",
                verdicts,
            });
            self.core.handle(self.now, Token::MAX, ControllerRequest::DeleteTopics(Vec::new()));
            if !image.is_in_transaction() && self.chance.one_in(3) {
                self.core.restore(self.now, from_snapshot(&image)?, start);
                rule!(
                    self.core.is_active(),
                    "kraft/activation/1",
                    "no takeover after a snapshot of the whole log"
                );
            }
        }
        for (end, records) in std::mem::take(&mut self.batches) {
            let replayed = self.core.replay(self.now, end, self.epoch - 1, &records);
            rule!(replayed.is_ok(), "controller/log/2", "{records:?} refused: {replayed:?}");
        }
        rule!(self.core.is_active(), "kraft/activation/1", "no takeover once every record is applied");
        // The record that begins the epoch.
        (self.base, self.committed, self.end) = ((start, image), start, start + 1);
        self.batches.push((self.end, Vec::new()));
        self.marks.clear();
        self.core.committed(self.now, start);

        self.sessions.clear();
        for (&id, _) in self.model.brokers.iter().filter(|(_, broker)| !broker.fenced) {
            let heard = former.filter(|(former, _)| *former == id).map_or(self.now, |(_, heard)| heard);
            let ends = (heard + SESSION).max(self.now + SESSION / 4);
            self.sessions.insert(id, Session { ends, applied: 0, moved_by: self.end });
        }
        self.rebalance_at = self.model.config.rebalance_interval.map(|_| self.now + REBALANCE);
        self.drain()?;
        if self.model.features.is_empty() {
            for (name, level) in self.model.config.bootstrap_features.clone() {
                self.model.set_level(&name, level);
            }
        }
        self.model.elect_leaderless(self.core.image());
        self.settle("controller/broker/3")?;
        from_snapshot(&self.standby).map(drop)
    }

    /// Appends records that only Kafka's controllers write, and tries some that no controller writes.
    fn write_as_another(&mut self) -> CheckResult {
        for _ in 0..3 {
            let (record, before) = (self.nonsense(), self.standby.clone());
            let is_refused = self.standby.apply(&record).is_err() && self.standby == before;
            rule!(is_refused, REPLAY, "{record:?} applied");
        }
        // A transaction that fails at its end changes nothing.
        let (mut image, (record, _)) = (self.standby.clone(), self.foreign_record());
        replay(&mut image, &[BeginTransactionRecord { name: None }.into(), record.clone()])?;
        rule!(
            image.apply(&BeginTransactionRecord { name: None }.into()).is_err(),
            REPLAY,
            "a nested transaction"
        );
        replay(&mut image, &[RemoveTopicRecord { topic: Uuid(5) }.into()])?;
        rule!(image.apply(&EndTransactionRecord {}.into()).is_err(), REPLAY, "an unknown topic removed");
        replay(&mut image, &[AbortTransactionRecord { reason: None }.into()])?;
        rule!(image == self.standby, "controller/log/1", "part of an aborted transaction took effect");
        self.model = Model::of(self.model.config.clone(), &self.standby);

        for _ in 0..self.chance.below(4) {
            let (record, change) = self.foreign_record();
            self.chance.step(format_args!("another controller's {record:?}"));
            let applied = self.standby.apply(&record);
            rule!(applied.as_ref() == Ok(&change), REPLAY, "{applied:?} instead of {change:?}");
            self.model.compare(&self.standby, REPLAY)?;
            self.end += 1;
            self.batches.push((self.end, vec![record]));
        }
        self.model.compare_indexes(&self.standby)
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
            if partitions.is_empty() { (Uuid(5), 0) } else { self.chance.pick(&partitions) };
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
        let (broker, partition, kind) = (self.broker(), self.partition_change(), self.chance.below(6));
        let (standing, leads) = (self.broker_change(broker), self.model.leads_anything(broker));
        let broker_epoch = standing.broker_epoch;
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
                    BrokerRegistrationChangeRecord { directories, cordoned_directories, ..standing }.into(),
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
                (placed.adding, placed.removing) = (state.replicas[..1].to_vec(), vec![dropped]);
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
    fn nonsense(&mut self) -> MetadataRecord {
        let (broker, partition) = (self.broker(), self.partition_change());
        let standing = self.broker_change(broker);
        let known = self.model.topics.iter().next().map(|(id, topic)| (*id, topic.name.clone()));
        match (self.chance.below(13), known) {
            (0, Some((topic, _))) => TopicRecord { name: "other".to_owned(), topic }.into(),
            (1, Some((_, name))) => TopicRecord { name, topic: Uuid(5) }.into(),
            (2, _) => UnregisterBrokerRecord { broker, broker_epoch: standing.broker_epoch + 1 }.into(),
            (3, _) => BrokerRegistrationChangeRecord { fenced: 2, ..standing }.into(),
            (4, _) => BrokerRegistrationChangeRecord { in_controlled_shutdown: 2, ..standing }.into(),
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
