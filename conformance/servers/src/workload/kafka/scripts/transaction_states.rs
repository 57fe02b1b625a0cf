//! Walks a transactional id through its states. In each, it sends the requests that a model says must change nothing.

use std::collections::BTreeSet;

use highwater_wire::ErrorCode;
use highwater_wire::messages::ListTransactionsRequest;

use self::Action::{Add, Bump, End, Init, Write};
use super::script::{LONG_MS, Script};
use super::transactions::{OPPOSITE, Producer};
use crate::workload::kafka::txn_producer::OLD_PRODUCE;
use crate::workload::scripts::{Stage, Step, eventually, same};

const EMPTY: &str = "Empty";
const ONGOING: &str = "Ongoing";
const COMMIT: &str = "CompleteCommit";
const ABORT: &str = "CompleteAbort";

/// The first version of Produce that adds its partitions to the transaction.
const ADDING: i16 = OLD_PRODUCE + 1;

#[derive(Debug, Clone, Copy)]
enum Action {
    /// InitProducerId from a new producer, and from one that has an epoch.
    Init,
    Bump,
    Add(&'static [i32]),
    /// The version of Produce, and the partition.
    Write(i16, i32),
    /// The transaction version, and the result.
    End(u8, &'static str),
}

const WALK: [(Stage, &[Action]); 3] = [
    (
        Stage::Healthy,
        &[
            Bump,
            Init,
            Add(&[0]),
            Add(&[0, 1]),
            Write(OLD_PRODUCE, 1),
            End(1, COMMIT),
            Write(ADDING, 0),
            End(2, COMMIT),
        ],
    ),
    (
        Stage::Rejoined,
        &[End(2, ABORT), Write(ADDING, 1), Bump, Add(&[1]), Write(OLD_PRODUCE, 1), End(1, ABORT)],
    ),
    (Stage::Restarted, &[Write(ADDING, 1), Init]),
];

const PROBES: [Action; 9] = [
    Bump,
    Add(&[0]),
    Write(OLD_PRODUCE - 1, 0),
    Write(OLD_PRODUCE, 1),
    Write(ADDING, 0),
    End(1, COMMIT),
    End(1, ABORT),
    End(2, COMMIT),
    End(2, ABORT),
];

/// What a partition knows of the producer.
#[derive(Clone, Default, PartialEq)]
struct Log {
    epoch: Option<i16>,
    next_sequence: i32,
    open_records: usize,
    committed_records: usize,
}

impl Log {
    fn enter(&mut self, epoch: i16) {
        if self.epoch.replace(epoch) != Some(epoch) {
            self.next_sequence = 0;
        }
    }
}

#[derive(Clone, Default, PartialEq)]
struct Model {
    id: i64,
    epoch: i16,
    /// Whether the epoch before belongs to another producer.
    has_fenced: bool,
    state: &'static str,
    partitions: BTreeSet<i32>,
    logs: [Log; 2],
}

impl Model {
    /// Returns the error code of a request in this epoch, or `None` if the protocol leaves it open.
    fn apply(&mut self, action: Action, epoch: i16) -> Option<ErrorCode> {
        let (is_current, is_previous) = (epoch == self.epoch, epoch == self.epoch - 1);
        let is_ongoing = self.state == ONGOING;
        let repeated =
            |result| if self.state == result { ErrorCode::NONE } else { ErrorCode::INVALID_TXN_STATE };
        match action {
            Bump if !is_current && (is_ongoing || is_previous && !self.has_fenced) => return None,
            Write(..) if epoch > self.epoch => return None,
            Write(..) if !is_current => return Some(ErrorCode::INVALID_PRODUCER_EPOCH),
            End(2, result) if is_previous && matches!(self.state, COMMIT | ABORT) => {
                return (!self.has_fenced).then(|| repeated(result));
            }
            _ if !is_current => return Some(ErrorCode::PRODUCER_FENCED),
            End(1, result) if !is_ongoing => return Some(repeated(result)),
            End(_, COMMIT) if !is_ongoing => return Some(ErrorCode::INVALID_TXN_STATE),
            End(version, result) => self.end(version, result),
            Init | Bump => {
                self.end(2, ABORT);
                (self.state, self.has_fenced) = (EMPTY, matches!(action, Init));
                self.epoch += i16::from(is_ongoing && self.has_fenced);
            }
            Add(indexes) => self.add(indexes),
            Write(OLD_PRODUCE, index) if !self.partitions.contains(&index) => {
                return Some(ErrorCode::TRANSACTION_ABORTABLE);
            }
            Write(..OLD_PRODUCE, index) if !self.partitions.contains(&index) => {
                return Some(ErrorCode::INVALID_TXN_STATE);
            }
            Write(_, index) => {
                self.add(&[index]);
                let log = &mut self.logs[index as usize];
                log.enter(epoch);
                log.next_sequence += 1;
                log.open_records += 1;
            }
        }
        Some(ErrorCode::NONE)
    }

    fn add(&mut self, indexes: &[i32]) {
        self.state = ONGOING;
        self.partitions.extend(indexes);
    }

    fn end(&mut self, version: u8, result: &'static str) {
        self.state = result;
        if version == 2 {
            (self.epoch, self.has_fenced) = (self.epoch + 1, false);
        }
        for index in std::mem::take(&mut self.partitions) {
            let log = &mut self.logs[index as usize];
            log.enter(self.epoch);
            log.committed_records += std::mem::take(&mut log.open_records) * usize::from(result == COMMIT);
        }
    }

    /// Sends a request, and returns the model after it.
    async fn send(&self, s: &mut Script, action: Action, epoch: i16) -> Step<Self> {
        let mut next = self.clone();
        let Some(code) = next.apply(action, epoch) else { return Ok(next) };
        let step = &format!("{action:?} in epoch {epoch}, at {} in epoch {}", self.state, self.epoch);
        let mut producer = Producer { id: self.id, epoch, ..Producer::default() };
        let given = match action {
            Init => s.gets(step, s.init(LONG_MS, (-1, -1)), code).await?.producer_epoch,
            Bump => s.gets(step, s.init(LONG_MS, (self.id, epoch)), code).await?.producer_epoch,
            Add(indexes) => {
                let mut request = producer.add(s);
                request.v3_and_below_topics[0].partitions = indexes.to_vec();
                s.gets(step, request, code).await.map(|()| epoch)?
            }
            Write(version, index) => {
                let log = &self.logs[index as usize];
                producer.sequences.extend((log.epoch == Some(epoch)).then_some((index, log.next_sequence)));
                s.partition.index = index;
                let request = producer.next_write(s, "k");
                s.version = Some(version);
                s.gets(step, request, code).await?;
                epoch
            }
            End(version, result) => {
                producer.is_version_2 = version == 2;
                let step =
                    if code == ErrorCode::INVALID_TXN_STATE && epoch < self.epoch { OPPOSITE } else { step };
                producer.try_end(s, step, result == COMMIT, code).await?
            }
        };
        if code == ErrorCode::NONE {
            same(&format!("the epoch after {step}"), given, next.epoch)?;
        }
        Ok(next)
    }

    /// Sends requests that change nothing: all in this epoch and the one before, and a sample in others.
    async fn probe(&self, s: &mut Script, rng: &mut fastrand::Rng) -> Step {
        for epoch in (self.epoch - 2).max(0)..=self.epoch + 1 {
            for action in PROBES {
                let mut next = self.clone();
                next.apply(action, epoch);
                if next == *self && (matches!(self.epoch - epoch, 0 | 1) || rng.u8(..4) == 0) {
                    self.send(s, action, epoch).await?;
                }
            }
        }
        Ok(())
    }

    async fn compare_coordinator(&self, s: &mut Script) -> Step {
        let it = s.await_state(self.state).await?;
        let partitions: BTreeSet<_> = it.topics.into_iter().flat_map(|it| it.partitions).collect();
        same(
            "the producer, its epoch, its partitions, and whether it has begun a transaction",
            (it.producer_id, it.producer_epoch, &partitions, it.transaction_start_time_ms >= 0),
            (self.id, self.epoch, &self.partitions, self.state != EMPTY),
        )
    }

    async fn compare_logs(&self, s: &mut Script) -> Step {
        for (index, log) in (0..).zip(&self.logs) {
            s.partition.index = index;
            let found = s.producer_state(self.id).await?;
            same(
                "a partition's producer epoch and last sequence, and whether a transaction is open",
                found.map(|it| (it.producer_epoch, it.last_sequence, it.current_txn_start_offset >= 0)),
                log.epoch.map(|epoch| (epoch.into(), log.next_sequence - 1, log.open_records > 0)),
            )?;
            eventually!(
                s,
                "the committed records",
                s.keys(true).await?.matches('k').count(),
                log.committed_records
            );
        }
        Ok(())
    }
}

pub(super) async fn transaction_states(s: &mut Script) -> Step {
    let mut rng = s.client.rng.fork();
    let Producer { id, epoch, .. } = Producer::newest(s).await?;
    same("a new producer's epoch", epoch, 0)?;
    s.create_as(s.topic(2, s.broker_ids().len().min(3) as i16, &[])).await?;
    let mut model = Model { id, state: EMPTY, ..Model::default() };
    for (stage, actions) in WALK {
        s.await_stage(stage).await?;
        model.compare_coordinator(s).await?;
        model.probe(s, &mut rng).await?;
        for action in actions {
            let before = (model.state, model.epoch);
            model = model.send(s, *action, model.epoch).await?;
            model.compare_coordinator(s).await?;
            if before != (model.state, model.epoch) {
                model.probe(s, &mut rng).await?;
                model.compare_logs(s).await?;
            }
        }
    }
    // A pattern must match the whole id.
    for (pattern, is_listed) in [("", true), (".*transaction-states.*", true), ("transaction-states", false)]
    {
        let request = ListTransactionsRequest {
            producer_id_filters: vec![id],
            transactional_id_pattern: Some(pattern.into()),
            ..Default::default()
        };
        let all = s.ok("a pattern", request).await?.transaction_states;
        let found: Vec<_> = all.iter().map(|it| (it.producer_id, &*it.transaction_state)).collect();
        same("the listed transactions", found, Vec::from_iter(is_listed.then_some((id, model.state))))?;
    }
    Ok(())
}
