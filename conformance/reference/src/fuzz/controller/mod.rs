//! Drives a controller over its log, and compares its metadata and responses with those of a [`Model`].

mod brokers;
mod failover;
mod inputs;
mod model;
mod partitions;
mod topics;

use std::collections::BTreeMap;
use std::time::Duration;

use highwater_core::controller::{
    BrokerStanding, Change, Config, Controller, ControllerError, ControllerRequest, ControllerResponse,
    Effect, Image, MetadataRecord, MetadataVersion, Rules,
};
use highwater_core::partition::{PartitionError, PartitionState};
use highwater_core::{Epoch, Extent, Instant, NodeId, Offset, Rng, Token, Uuid};

use super::{Chance, CheckResult, ms};
use model::{ELR, Model};

const CLUSTER: &str = "fuzzed";
const SESSION: Duration = ms(1000);
const REBALANCE: Duration = ms(1700);

/// The content of a successful response.
#[derive(Debug, Clone, PartialEq)]
enum Fact {
    None,
    Numbers(i64, i64),
    Standing(BrokerStanding),
    Topic(Uuid),
    Partition(Uuid, i32, PartitionState),
}

/// A success, or every error code that applies.
type Verdict = Result<Fact, Vec<i16>>;

/// Fails with the codes of the conditions that hold, if any do.
fn unless(defects: &[(bool, i16)]) -> Result<(), Vec<i16>> {
    let codes: Vec<i16> = defects.iter().filter(|it| it.0).map(|it| it.1).collect();
    if codes.is_empty() { Ok(()) } else { Err(codes) }
}

/// A response that is due once the log is committed up to `after`.
struct DueResponse {
    token: Token,
    after: Offset,
    clause: &'static str,
    verdicts: Vec<Verdict>,
}

struct Session {
    ends: Instant,
    /// How far the broker has applied the metadata.
    applied: Offset,
    /// The end offset of the decision that moved its leaderships away.
    moved_by: Offset,
}

struct Run<'a> {
    chance: &'a mut Chance,
    rules: Rules,
    core: Controller,
    now: Instant,
    epoch: Epoch,
    /// How many racks the brokers are spread over.
    racks: i32,
    model: Model,
    sessions: BTreeMap<NodeId, Session>,
    rebalance_at: Option<Instant>,
    /// The image built from all records in the log.
    standby: Image,
    /// The image as of the last takeover, and the batches since, each with its end offset.
    base: (Offset, Image),
    batches: Vec<(Offset, Vec<MetadataRecord>)>,
    end: Offset,
    committed: Offset,
    /// The end of the log after each step since the takeover.
    marks: Vec<Offset>,
    /// The offset of the latest registration.
    registered_at: Offset,
    owed: Vec<DueResponse>,
    replies: Vec<(Token, ControllerResponse)>,
}

pub(super) fn run(rules: Rules, chance: &mut Chance) -> CheckResult {
    let version = chance.pick(&[11, 12, 13, 16, 17, 22, 23, 23, 25, 25, 25, 25, 30, 30]);
    let mut features = BTreeMap::from([(MetadataVersion::FEATURE.to_owned(), version)]);
    if version >= 23 && !chance.one_in(6) {
        features.insert(ELR.to_owned(), 1);
    }
    let config = Config {
        cluster: CLUSTER.to_owned(),
        session_timeout: SESSION,
        rebalance_interval: chance.one_in(2).then_some(REBALANCE),
        default_partitions: chance.pick(&[1, 2, 2, 2, 10_001]),
        default_replication_factor: chance.pick(&[2, 3]),
        min_isr: chance.pick(&[1, 2, 2, 3]),
        unclean_election: chance.one_in(6),
        last_known_leader: !chance.one_in(3),
        records_per_batch_max: chance.pick(&[2, 3, 4, 10_000]),
        bootstrap_features: features,
    };
    let rng = Rng::new(chance.rng.roll());
    let mut run = Run {
        racks: chance.pick(&[1, 1, 2, 3]),
        chance,
        rules,
        core: Controller::open(config.clone(), rules, Image::default(), 0, rng, Instant(0)),
        now: Instant(0),
        epoch: 0,
        model: Model::new(config),
        sessions: BTreeMap::new(),
        rebalance_at: None,
        standby: Image::default(),
        base: (0, Image::default()),
        batches: Vec::new(),
        end: 0,
        committed: 0,
        marks: Vec::new(),
        registered_at: -1,
        owed: Vec::new(),
        replies: Vec::new(),
    };
    run.fail_over()?;
    while run.chance.goes_on() {
        run.act()?;
    }
    Ok(())
}

impl Run<'_> {
    /// Appends the core's decisions to the log, and collects its replies.
    fn drain(&mut self) -> CheckResult {
        let (max, mut is_split) = (self.model.config.records_per_batch_max, false);
        while let Some(effect) = self.core.poll() {
            let (epoch, records, version) = match effect {
                Effect::Append { epoch, records, metadata_version } => (epoch, records, metadata_version),
                Effect::Reply { token, response } => {
                    self.replies.push((token, response));
                    continue;
                }
            };
            let is_sound = epoch == self.epoch && (1..=max).contains(&records.len());
            rule!(is_sound, "controller/log/1", "a batch of {} records for epoch {epoch}", records.len());
            // The aborted transaction may be the one that would have set the level.
            let is_current = Some(version) == self.core.image().metadata_version()
                || matches!(records[..], [MetadataRecord::AbortTransaction(_)]);
            rule!(is_current, "controller/features/1", "records written for metadata.version {version}");
            let base = self.end;
            for record in &records {
                let clears =
                    matches!(record, MetadataRecord::ClearElr(_)) && !self.standby.is_in_transaction();
                let before = clears.then(|| self.standby.clone());
                let applied = self.standby.apply(record);
                rule!(
                    applied.is_ok(),
                    "controller/log/2",
                    "{record:?}, which cannot be applied: {applied:?}"
                );
                if let (Some(before), Ok(Change::Several(changes))) = (before, &applied) {
                    let is_unsent = |&(topic, index): &(Uuid, i32)| {
                        before.partition(topic, index) != self.standby.partition(topic, index)
                            && !changes.contains(&Change::Partition(topic, index))
                    };
                    rule!(
                        !self.model.partitions().iter().any(is_unsent),
                        "controller/log/2",
                        "a change that is not sent to the brokers"
                    );
                }
                match record {
                    MetadataRecord::RegisterBroker(_) => self.registered_at = self.end,
                    MetadataRecord::BeginTransaction(_) => is_split = true,
                    _ => {}
                }
                self.end += 1;
            }
            rule!(!is_split || version.0 >= 13, "controller/log/1", "a transaction before level 13");
            self.core.appended(Extent { epoch, base, end: self.end });
            self.batches.push((self.end, records));
        }
        self.marks.push(self.end);
        Ok(())
    }

    /// Checks the metadata after a decision, and the replies received.
    fn settle(&mut self, clause: &'static str) -> CheckResult {
        let image = self.core.image();
        self.model.compare(image, clause)?;
        let is_logged =
            *image == self.standby && self.core.applied() == self.end && !image.is_in_transaction();
        rule!(is_logged, "controller/log/2", "metadata that does not follow from its records");
        self.judge_replies()
    }

    fn judge_replies(&mut self) -> CheckResult {
        for (token, response) in std::mem::take(&mut self.replies) {
            let Some(place) = self.owed.iter().position(|owed| owed.token == token) else {
                return Err(format!("controller/log/3: a second response: {response:?}"));
            };
            let DueResponse { after, clause, verdicts, .. } = self.owed.remove(place);
            rule!(after <= self.committed, "controller/log/3", "a response before the commit: {response:?}");
            let found = facts(&response);
            let fits = |pair: (&Result<Fact, i16>, &Verdict)| match pair {
                (Ok(Fact::Topic(_)), Ok(Fact::None)) => true,
                (Ok(fact), Ok(expected)) => fact == expected,
                (Err(code), Err(codes)) => codes.contains(code),
                _ => false,
            };
            let is_right = found.len() == verdicts.len() && found.iter().zip(&verdicts).all(fits);
            rule!(
                is_right,
                clause,
                "input {token} getting the response {response:?} instead of {verdicts:?}"
            );
        }
        let is_owed = self.owed.iter().any(|owed| owed.after <= self.committed);
        rule!(!is_owed, "controller/log/3", "no response after the commit");
        Ok(())
    }

    fn commit(&mut self, offset: Offset) -> CheckResult {
        self.committed = self.committed.max(offset);
        self.core.committed(self.now, offset);
        self.drain()?;
        self.judge_replies()
    }

    fn ask(&mut self, request: &ControllerRequest) -> CheckResult {
        self.chance.step(format_args!("at {} ms: {request:?}", self.now.0 / 1000));
        let (token, first, start) = (self.chance.steps as Token, self.batches.len(), self.end);
        self.core.handle(self.now, token, request.clone());
        self.drain()?;
        let is_atomic = match &self.batches[first..] {
            [(_, records), _, ..] => matches!(records[0], MetadataRecord::BeginTransaction(_)),
            _ => true,
        };
        let has_transactions = self.core.image().metadata_version().is_some_and(|version| version.0 >= 13);
        rule!(is_atomic || !has_transactions, "controller/log/1", "several batches without a transaction");
        let validates_only = matches!(
            request,
            ControllerRequest::CreateTopics { validate_only: true, .. }
                | ControllerRequest::CreatePartitions { validate_only: true, .. }
                | ControllerRequest::AlterConfigs { validate_only: true, .. }
                | ControllerRequest::UpdateFeatures { validate_only: true, .. }
        );
        let before = validates_only.then(|| self.model.clone());
        let (clause, verdicts) = self.decide(request, validates_only)?;
        if let Some(before) = before {
            rule!(self.end == start, "controller/log/4", "records for a request that only validates");
            self.model = before;
        }
        let uses_epoch = |codes: &Vec<i16>| codes.contains(&(PartitionError::IneligibleReplica as i16));
        let is_refused = verdicts.iter().all(|verdict| {
            verdict
                .as_ref()
                .is_err_and(|codes| !uses_epoch(codes) && *codes != [PartitionError::NewLeaderElected as i16])
        });
        rule!(
            !is_refused || self.end == start,
            "controller/log/4",
            "records for a request that must be rejected"
        );
        self.owed.push(DueResponse { token, after: self.end, clause, verdicts });
        self.settle(clause)
    }

    /// Applies a request to the model. Returns the clause and the expected responses.
    fn decide(
        &mut self,
        request: &ControllerRequest,
        validates_only: bool,
    ) -> CheckResult<(&'static str, Vec<Verdict>)> {
        let (model, image) = (&mut self.model, self.core.image());
        let chosen = (!validates_only).then_some(image);
        Ok(match request {
            ControllerRequest::RegisterBroker(request) => {
                ("controller/broker/1", vec![self.register(request)])
            }
            ControllerRequest::Heartbeat(request) => ("controller/broker/2", vec![self.heartbeat(request)]),
            ControllerRequest::UnregisterBroker(id) => ("controller/broker/4", vec![self.unregister(*id)]),
            ControllerRequest::AlterPartitions(wishes) => (
                "isr/isr/2",
                wishes.iter().map(|(topic, index, wish)| model.alter(*topic, *index, wish, image)).collect(),
            ),
            ControllerRequest::ElectLeaders { kind, partitions } => {
                ("isr/elect/2", model.elect_leaders(*kind, partitions.as_deref(), image))
            }
            ControllerRequest::CreateTopics { topics, .. } => {
                ("controller/topic/1", model.create_topics(topics, chosen)?)
            }
            ControllerRequest::CreatePartitions { topics, .. } => {
                ("controller/topic/3", model.create_partitions(topics, chosen)?)
            }
            ControllerRequest::DeleteTopics(topics) => {
                ("controller/topic/4", topics.iter().map(|topic| model.delete_topic(topic)).collect())
            }
            ControllerRequest::AlterConfigs { changes, .. } => {
                ("controller/topic/5", model.alter_configs(changes, image))
            }
            ControllerRequest::UpdateFeatures { updates, .. } => {
                ("controller/features/2", vec![model.update_features(updates)])
            }
            ControllerRequest::AllocateProducerIds { broker, broker_epoch } => {
                ("isr/produce/5", vec![model.allocate_producer_ids(*broker, *broker_epoch, image)])
            }
        })
    }

    /// Lets time pass, and checks that each session expires on time.
    fn wait(&mut self, millis: u64) -> CheckResult {
        let until = self.now + ms(millis);
        loop {
            let ends =
                self.sessions.iter().filter(|(id, _)| !self.model.brokers[id].fenced).map(|it| it.1.ends);
            let (due, deadline) = (ends.chain(self.rebalance_at).min(), self.core.deadline());
            rule!(
                due.is_none() || deadline.is_some() && deadline <= due,
                "isr/broker/3",
                "no timer for {due:?}"
            );
            let Some(now) = deadline.filter(|deadline| *deadline <= until) else { break };
            self.chance.step(format_args!("the time is {} ms", now.0 / 1000));
            self.now = self.now.max(now);
            self.core.elapse(self.now);
            rule!(self.core.deadline() != deadline, "isr/liveness/1", "a timer that keeps expiring");
            self.drain()?;
            for (id, _) in self.sessions.iter().filter(|(_, session)| session.ends <= now) {
                self.model.fence(*id, self.core.image());
            }
            self.sessions.retain(|_, session| session.ends > now);
            if self.rebalance_at.is_some_and(|at| at <= now) {
                self.rebalance_at = Some(now + REBALANCE);
                self.model.rebalance(self.core.image());
            }
            self.settle("isr/broker/2")?;
        }
        self.now = until;
        Ok(())
    }
}

/// One result per item of a request, or one for the whole request.
fn facts(response: &ControllerResponse) -> Vec<Result<Fact, i16>> {
    fn one<T>(result: &Result<T, ControllerError>, fact: fn(&T) -> Fact) -> Result<Fact, i16> {
        result.as_ref().map(fact).map_err(|error| error.code)
    }
    fn each<T>(
        results: &Result<Vec<T>, ControllerError>,
        fact: fn(&T) -> Result<Fact, i16>,
    ) -> Vec<Result<Fact, i16>> {
        results.as_ref().map_or_else(|error| vec![Err(error.code)], |all| all.iter().map(fact).collect())
    }
    match response {
        ControllerResponse::RegisterBroker(result) => vec![one(result, |epoch| Fact::Numbers(*epoch, 0))],
        ControllerResponse::Heartbeat(result) => vec![one(result, |standing| Fact::Standing(*standing))],
        ControllerResponse::AllocateProducerIds(result) => {
            vec![one(result, |it| Fact::Numbers(it.0, it.1.into()))]
        }
        ControllerResponse::UnregisterBroker(result) | ControllerResponse::UpdateFeatures(result) => {
            vec![one(result, |()| Fact::None)]
        }
        ControllerResponse::AlterPartitions(results) => {
            each(results, |(topic, index, result)| match result {
                Ok(state) => Ok(Fact::Partition(*topic, *index, state.clone())),
                Err(error) => Err(*error as i16),
            })
        }
        ControllerResponse::CreateTopics(results) => {
            each(results, |result| one(result, |id| Fact::Topic(*id)))
        }
        ControllerResponse::ElectLeaders(results) => each(results, |it| one(&it.2, |()| Fact::None)),
        ControllerResponse::DeleteTopics(results)
        | ControllerResponse::CreatePartitions(results)
        | ControllerResponse::AlterConfigs(results) => each(results, |result| one(result, |()| Fact::None)),
    }
}
