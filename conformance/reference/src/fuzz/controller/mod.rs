//! Drives a controller over its log, and compares its metadata and responses with those of a [`Model`].

mod failover;
mod inputs;

use std::collections::BTreeMap;
use std::time::Duration;

use highwater_conformance_suite::checks::Observation;
use highwater_core::controller::{
    Change, Config, Controller, ControllerRequest, ControllerResponse, Effect, Image, MetadataRecord,
    MetadataVersion, RegisterBroker, RegisterBrokerRecord, Rules, SupportedFeature,
};
use highwater_core::{Epoch, Extent, Instant, Offset, Rng, Token};

use super::{CheckResult, FuzzRng, ms};
use crate::checks::controller::decision::{Decision, Input};
use crate::checks::controller::log::{Batch, Reply, ReportedChanges, Standby, WaitingRequest, Written};
use crate::checks::controller::model::{Context, ELR, Expected, Model};
use crate::checks::controller::topic::FirstLeaders;
use crate::checks::isr::broker::{ControllerTimer, Expiry};
use crate::oracle::{apply, new_topic};

const CLUSTER: &str = "fuzzed";
const SESSION: Duration = ms(1000);
const REBALANCE: Duration = ms(1700);

/// A response that is due once the log is committed up to `after`.
struct DueResponse {
    token: Token,
    after: Offset,
    input: Input,
    expected: Vec<Expected>,
}

struct Run<'a> {
    random: &'a mut FuzzRng,
    rules: Rules,
    core: Controller,
    now: Instant,
    epoch: Epoch,
    /// How many racks the brokers are spread over.
    racks: i32,
    model: Model,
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
    due: Vec<DueResponse>,
    replies: Vec<(Token, ControllerResponse)>,
}

pub(super) fn run(rules: Rules, random: &mut FuzzRng) -> CheckResult {
    let version = random.pick(&[11, 12, 13, 16, 17, 22, 23, 23, 25, 25, 25, 25, 30, 30]);
    let mut features = BTreeMap::from([(MetadataVersion::FEATURE.to_owned(), version)]);
    if version >= 23 && !random.one_in(6) {
        features.insert(ELR.to_owned(), 1);
    }
    let config = Config {
        cluster: CLUSTER.to_owned(),
        session_timeout: SESSION,
        rebalance_interval: random.one_in(2).then_some(REBALANCE),
        default_partitions: random.pick(&[1, 2, 2, 2, 10_001]),
        default_replication_factor: random.pick(&[2, 3]),
        min_isr: random.pick(&[1, 2, 2, 3]),
        unclean_election: random.one_in(6),
        last_known_leader: !random.one_in(3),
        records_per_batch_max: random.pick(&[2, 3, 4, 10_000]),
        bootstrap_features: features,
    };
    let rng = Rng::new(random.rng.roll());
    let mut run = Run {
        racks: random.pick(&[1, 1, 2, 3]),
        random,
        rules,
        core: Controller::open(config.clone(), rules, Image::default(), 0, rng, Instant(0)),
        now: Instant(0),
        epoch: 0,
        model: Model::new(config),
        standby: Image::default(),
        base: (0, Image::default()),
        batches: Vec::new(),
        end: 0,
        committed: 0,
        marks: Vec::new(),
        registered_at: -1,
        due: Vec::new(),
        replies: Vec::new(),
    };
    run.fail_over()?;
    while run.random.goes_on() {
        run.act()?;
    }
    Ok(())
}

impl Run<'_> {
    /// Appends the core's decisions to the log, and collects its replies.
    fn drain(&mut self) -> CheckResult {
        let mut is_in_transaction = false;
        while let Some(effect) = self.core.poll() {
            let (epoch, records, version) = match effect {
                Effect::Append { epoch, records, metadata_version } => (epoch, records, metadata_version),
                Effect::Reply { token, response } => {
                    self.replies.push((token, response));
                    continue;
                }
            };
            is_in_transaction |=
                records.iter().any(|record| matches!(record, MetadataRecord::BeginTransaction(_)));
            Batch {
                records: &records,
                epoch,
                version,
                is_in_transaction,
                leader_epoch: self.epoch,
                records_max: self.model.config.records_per_batch_max,
                image: self.core.image(),
            }
            .check()?;
            let base = self.end;
            for record in &records {
                let clears =
                    matches!(record, MetadataRecord::ClearElr(_)) && !self.standby.is_in_transaction();
                let before = clears.then(|| self.standby.clone());
                if let (Some(before), Change::Several(changes)) =
                    (&before, &apply(&mut self.standby, record)?)
                {
                    ReportedChanges { before, after: &self.standby, changes }.check()?;
                }
                if matches!(record, MetadataRecord::RegisterBroker(_)) {
                    self.registered_at = self.end;
                }
                self.end += 1;
            }
            self.core.appended(Extent { epoch, base, end: self.end });
            self.batches.push((self.end, records));
        }
        self.marks.push(self.end);
        Ok(())
    }

    /// Checks the metadata after a decision, and the replies received.
    fn settle(&mut self, input: Input) -> CheckResult {
        let image = self.core.image();
        self.model.adopt_choices(image);
        Decision::Metadata { input, image, model: &self.model }.check()?;
        Standby { core: &self.core, image: &self.standby, end: self.end }.check()?;
        self.observe_replies()
    }

    fn observe_replies(&mut self) -> CheckResult {
        let committed = self.committed;
        for (token, ref response) in std::mem::take(&mut self.replies) {
            let due = self.due.iter().position(|due| due.token == token).map(|place| self.due.remove(place));
            Reply { response, depends_on: due.as_ref().map(|due| due.after), committed }.check()?;
            if let Some(DueResponse { input, ref expected, .. }) = due {
                Decision::Response { input, token, response, expected }.check()?;
            }
        }
        Ok(self.due.iter().try_for_each(|due| WaitingRequest { depends_on: due.after, committed }.check())?)
    }

    fn commit(&mut self, offset: Offset) -> CheckResult {
        self.committed = self.committed.max(offset);
        self.core.committed(self.now, offset);
        self.drain()?;
        self.observe_replies()
    }

    fn ask(&mut self, request: &ControllerRequest) -> CheckResult {
        self.random.step(format_args!("at {} ms: {request:?}", self.now.0 / 1000));
        let (token, first) = (self.random.steps as Token, self.batches.len());
        self.core.handle(self.now, token, request.clone());
        self.drain()?;
        let validates_only = matches!(
            request,
            ControllerRequest::CreateTopics { validate_only: true, .. }
                | ControllerRequest::CreatePartitions { validate_only: true, .. }
                | ControllerRequest::AlterConfigs { validate_only: true, .. }
                | ControllerRequest::UpdateFeatures { validate_only: true, .. }
        );
        let before = validates_only.then(|| self.model.clone());
        let image = self.core.image();
        let context = Context { now: self.now, end: self.end, registered_at: self.registered_at, image };
        let (input, expected) = self.model.decide(request, validates_only, context)?;
        if let Some(before) = before {
            self.model = before;
        }
        let (batches, version) = (&self.batches[first..], image.metadata_version());
        Written { batches, version, validates_only, expected: &expected }.check()?;
        self.due.push(DueResponse { token, after: self.end, input, expected });
        self.settle(input)
    }

    /// Admits a broker that has registered in ZooKeeper, which takes effect at once.
    fn admit(&mut self, request: &RegisterBroker) -> CheckResult {
        self.random.step(format_args!("a registration elsewhere: {request:?}"));
        let (id, epoch) = (request.id, self.end);
        let record = RegisterBrokerRecord {
            broker: id,
            is_migrating: false,
            incarnation: request.incarnation,
            broker_epoch: epoch,
            endpoints: request.listeners.clone(),
            features: listed(&request.features),
            rack: request.rack.clone(),
            fenced: false,
            in_controlled_shutdown: false,
            directories: request.directories.clone(),
            cordoned_directories: None,
        };
        self.core.admit(self.now, record);
        self.drain()?;
        let image = self.core.image();
        self.model.admit(request, Context { now: self.now, end: self.end, registered_at: epoch, image });
        self.settle(Input::ZooKeeperRegistration)
    }

    /// Creates many small topics on a copy. Needs two active brokers.
    fn spreads_leaders(&self) -> CheckResult {
        let topics = (0..80).map(|number| new_topic(number.to_string(), 1, 1)).collect();
        let mut copy = self.core.clone();
        copy.handle(self.now, 0, ControllerRequest::CreateTopics { topics, validate_only: false });
        let leader =
            |number: i32| copy.image().partition(copy.image().topic_id(&number.to_string())?, 0)?.leader;
        Ok(FirstLeaders(&(0..80).map(leader).collect::<Vec<_>>()).check()?)
    }

    /// Lets time pass, and checks that each session expires on time.
    fn wait(&mut self, millis: u64) -> CheckResult {
        let until = self.now + ms(millis);
        loop {
            let deadline = self.core.deadline();
            ControllerTimer { deadline, due: self.model.deadline() }.check()?;
            let Some(now) = deadline.filter(|deadline| *deadline <= until) else { break };
            self.random.step(format_args!("the time is {} ms", now.0 / 1000));
            self.now = self.now.max(now);
            self.core.elapse(self.now);
            Expiry { repeats: usize::from(self.core.deadline() == deadline), timers: 1 }.check()?;
            self.drain()?;
            self.model.elapse(now, self.core.image());
            self.settle(Input::Timer)?;
        }
        self.now = until;
        Ok(())
    }
}

fn listed(features: &BTreeMap<String, (i16, i16)>) -> Vec<SupportedFeature> {
    let feature =
        |(name, &(lowest, highest)): (&String, _)| SupportedFeature { name: name.clone(), lowest, highest };
    features.iter().map(feature).collect()
}
