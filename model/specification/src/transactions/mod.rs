//! One transactional id: its producers, its coordinator, and the partitions that it writes to.
//!
//! A producer writes records, and asks the coordinator to commit or abort them. The coordinator stores its
//! decision, and then writes it to each partition as a marker (KIP-98). The difficulty is that no request
//! names its transaction: a marker or an EndTxn ends whichever one is open when it arrives. Only the producer
//! epoch tells them apart, and only version 2 gives each transaction its own (KIP-890).
//!
//! A request and its response are one step, unless the request is delayed. Its sender then retries or gives
//! up, and the first attempt arrives at any later time, or never. That also covers a lost response. A refused
//! request changes nothing, so it is no step. A producer that crashes just takes no more steps.
//!
//! Below are the state, one function per action, and the properties. An action returns `None` if it is not
//! enabled. `self.without(rule)` is false unless a known bug is being checked, so skip it at first.
//!
//! `specs/transactions.md` defines the clauses. `specs/specifications/transactions.md` lists what is not
//! modelled. Offsets in a transaction (KIP-447) are in the specification of groups.

mod actions;
mod bounds;
mod queries;
mod rules;
mod story;

use bounds::Bounds;
use rules::Rule;

use crate::collections::List;
use crate::partitions::{PartitionId, Partitions};
use crate::require;

#[derive(Debug, Clone)]
pub(crate) struct Transactions {
    bounds: Bounds,
    rule_off: Option<Rule>,
    /// The properties to check. If empty, all are checked.
    only: Vec<String>,
}

// ---- State ----

/// A process that uses the transactional id. All have the same producer id.
type Instance = usize;
type Epoch = u8;
type Offset = usize;

/// A transaction as its application sees it. No broker's rule depends on it, except as a sequence number.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct TransactionId {
    producer: Instance,
    number: usize,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub(crate) struct State {
    producers: Vec<Producer>,
    coordinator: Coordinator,
    /// Earlier coordinators, which do not know that they were replaced. They cannot store anything.
    deposed: List<Coordinator>,
    partitions: Vec<Partition>,
    /// In flight, and no longer awaited by their senders. Sorted.
    delayed: Vec<Request>,
    history: History,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
struct Producer {
    epoch: Epoch,
    /// The request that it repeats until it gets a response.
    awaits: Option<Request>,
    transactions: List<Transaction>,
}

/// What the application knows of a transaction. It writes at most one record to each partition.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
struct Transaction {
    written: Partitions,
    commit_requested: bool,
    acknowledged: Option<Decision>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum Decision {
    Commit,
    Abort,
}

/// transactions/coordinator/1: a step that changes this also commits it to `__transaction_state`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
struct Coordinator {
    coordinator_epoch: Epoch,
    producer_epoch: Epoch,
    status: Status,
    partitions: Partitions,
    /// The last decision followed version 2.
    version_2: bool,
    /// Only in memory: the partitions that have not acknowledged their marker, while it sends markers.
    unmarked: Option<Partitions>,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
enum Status {
    #[default]
    Empty,
    Ongoing,
    Prepare(Decision),
    Complete(Decision),
}

/// A partition's current leader. What it knows of the producer follows from its log.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
struct Partition {
    log: Vec<Batch>,
    high_watermark: Offset,
    /// Only in memory: the writes that are being verified, and whether the coordinator has agreed. Sorted.
    verifications: Vec<(Record, bool)>,
    /// Only in memory: the requests whose responses wait for the high watermark.
    purgatory: Vec<Request>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum Batch {
    Data(Record),
    Control(Marker),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Record {
    partition: PartitionId,
    epoch: Epoch,
    transaction: TransactionId,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Marker {
    partition: PartitionId,
    decision: Decision,
    epoch: Epoch,
    coordinator_epoch: Epoch,
    version_2: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum Request {
    InitProducerId(Instance),
    /// From a producer below version 2, before it sends this record.
    AddPartitionsToTxn(Record),
    Produce(Record),
    /// The AddPartitionsToTxn of a leader that has received this record.
    Verify(Record),
    EndTxn {
        transaction: TransactionId,
        epoch: Epoch,
        decision: Decision,
    },
    WriteTxnMarkers(Marker),
}

/// What has happened, for the properties and the bounds.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
struct History {
    /// The last epoch that InitProducerId returned.
    initialized_epoch: Epoch,
    zombie_acted: bool,
    delays: u8,
    elections: u8,
}

impl Transactions {
    // ---- Producers ----

    /// Sends a record, which begins a transaction if none is open.
    fn send(&self, state: &State, id: Instance, partition: PartitionId) -> Option<State> {
        let producer = &state.producers[id];
        require(producer.awaits.is_none())?;
        require(producer.open().is_none_or(|open| !open.written.contains(partition)))?;
        let mut next = state.clone();
        let producer = &mut next.producers[id];
        if producer.open().is_none() {
            producer.transactions.push(Transaction::default());
        }
        let transaction = TransactionId { producer: id, number: producer.transactions.len() - 1 };
        let record = Record { partition, epoch: producer.epoch, transaction };
        producer.awaits = Some(if self.is_version_2() {
            Request::Produce(record)
        } else {
            Request::AddPartitionsToTxn(record)
        });
        Some(next)
    }

    /// A commit waits until every record is acknowledged. An abort gives up on any request, even on a commit.
    fn end(&self, state: &State, id: Instance, decision: Decision) -> Option<State> {
        let producer = &state.producers[id];
        require(producer.open().is_some() && (decision == Decision::Abort || producer.awaits.is_none()))?;
        let transaction = TransactionId { producer: id, number: producer.transactions.len() - 1 };
        let request = Request::EndTxn { transaction, epoch: producer.epoch, decision };
        require(producer.awaits != Some(request))?;
        let mut next = state.clone();
        next.producers[id].awaits = Some(request);
        next.transaction_mut(transaction).commit_requested |= decision == Decision::Commit;
        Some(next)
    }

    // ---- The network ----

    /// A request arrives. Unless it `is_awaited`, nobody gets the response.
    fn receive(&self, state: &State, request: Request, is_awaited: bool) -> Option<State> {
        let mut next = match request {
            Request::InitProducerId(_) => self.handle_init_producer_id(state),
            Request::AddPartitionsToTxn(record) => self.handle_add_partitions(state, record),
            Request::Verify(record) => self.handle_verify(state, record),
            Request::EndTxn { epoch, decision, .. } => self.handle_end_txn(state, epoch, decision),
            Request::Produce(record) => self.handle_produce(state, record),
            Request::WriteTxnMarkers(marker) => self.handle_marker(state, marker),
        }?;
        match request {
            _ if !is_awaited => {}
            // CONCURRENT_TRANSACTIONS
            Request::InitProducerId(_) if next.coordinator.status != Status::Empty => {}
            // `append` decides whether there is a response.
            Request::Produce(_) => {}
            Request::WriteTxnMarkers(marker) => next.partitions[marker.partition].purgatory.push(request),
            _ => self.acknowledge(&mut next, request),
        }
        Some(next)
    }

    /// The sender of a request learns that it has succeeded.
    fn acknowledge(&self, state: &mut State, request: Request) {
        if let Some(id) = request.producer()
            && state.producers[id].awaits.take_if(|awaited| *awaited == request).is_none()
        {
            return;
        }
        let Coordinator { producer_epoch, coordinator_epoch, .. } = state.coordinator;
        match request {
            Request::InitProducerId(id) => {
                state.producers[id].epoch = producer_epoch;
                state.history.initialized_epoch = producer_epoch;
            }
            Request::AddPartitionsToTxn(record) => {
                state.producers[record.transaction.producer].awaits = Some(Request::Produce(record));
            }
            Request::Produce(record) => {
                state.transaction_mut(record.transaction).written.insert(record.partition)
            }
            Request::Verify(record) => {
                for (waiting, is_verified) in &mut state.partitions[record.partition].verifications {
                    *is_verified |= *waiting == record;
                }
            }
            Request::EndTxn { transaction, decision, .. } => {
                state.transaction_mut(transaction).acknowledged = Some(decision);
                if self.is_version_2() {
                    state.producers[transaction.producer].epoch = producer_epoch;
                }
            }
            Request::WriteTxnMarkers(marker) => {
                if let Some(unmarked) = &mut state.coordinator.unmarked
                    && marker.coordinator_epoch == coordinator_epoch
                {
                    unmarked.remove(marker.partition);
                }
            }
        }
    }

    /// A request times out at its sender, but stays in flight.
    fn delay(&self, state: &State, request: Request) -> Option<State> {
        let mut next = state.clone();
        next.delayed.push(request);
        next.delayed.sort();
        next.history.delays += 1;
        Some(next)
    }

    fn receive_delayed(&self, state: &State, request: Request) -> Option<State> {
        let mut next = self.receive(state, request, false)?;
        next.delayed.remove(state.delayed.binary_search(&request).ok()?);
        Some(next)
    }

    // ---- The coordinator ----

    /// transactions/coordinator/2: a new producer gets its epoch only when no transaction is left open.
    fn handle_init_producer_id(&self, state: &State) -> Option<State> {
        match state.coordinator.status {
            Status::Prepare(_) => None,
            Status::Ongoing if !self.without(Rule::InitAbort) => {
                Some(self.prepare(state, Decision::Abort, !self.without(Rule::InitBump)))
            }
            _ => {
                let mut next = state.clone();
                next.coordinator.producer_epoch += 1;
                next.coordinator.status = Status::Empty;
                next.coordinator.partitions = Partitions::NONE;
                Some(next)
            }
        }
    }

    /// transactions/coordinator/3
    fn is_current(&self, state: &State, epoch: Epoch) -> bool {
        epoch == state.coordinator.producer_epoch || self.without(Rule::CoordinatorFence)
    }

    /// The first partition begins the transaction at the coordinator.
    fn handle_add_partitions(&self, state: &State, record: Record) -> Option<State> {
        require(self.is_current(state, record.epoch))?;
        // transactions/coordinator/7
        require(
            !matches!(state.coordinator.status, Status::Prepare(_)) || self.without(Rule::FinalDecision),
        )?;
        let mut next = state.clone();
        next.coordinator.status = Status::Ongoing;
        next.coordinator.partitions.insert(record.partition);
        Some(next)
    }

    /// transactions/produce/1: the coordinator agrees only to a write for which it will send a marker.
    fn handle_verify(&self, state: &State, record: Record) -> Option<State> {
        if self.is_version_2() {
            return self.handle_add_partitions(state, record);
        }
        state.coordinator.expects(record).then(|| state.clone())
    }

    /// transactions/coordinator/3, transactions/coordinator/4
    fn handle_end_txn(&self, state: &State, epoch: Epoch, decision: Decision) -> Option<State> {
        let Coordinator { status, producer_epoch, .. } = state.coordinator;
        let bumps = self.is_version_2();
        let is_retry = status == Status::Complete(decision) && epoch + Epoch::from(bumps) == producer_epoch;
        if is_retry {
            return Some(state.clone());
        }
        require(self.is_current(state, epoch))?;
        require(match status {
            Status::Ongoing => true,
            Status::Prepare(_) => false,
            // A write may still be on its way, so version 2 also aborts a transaction that it has not seen.
            Status::Empty | Status::Complete(_) => bumps && decision == Decision::Abort,
        })?;
        let mut next = self.prepare(state, decision, bumps);
        next.history.zombie_acted |= epoch < state.history.initialized_epoch;
        Some(next)
    }

    /// transactions/coordinator/5, transactions/coordinator/6: a transaction may time out at any moment.
    fn time_out(&self, state: &State) -> Option<State> {
        require(state.coordinator.status == Status::Ongoing && !self.without(Rule::Timeout))?;
        Some(self.prepare(state, Decision::Abort, !self.without(Rule::AbortBump)))
    }

    /// Stores the decision. From here on, `Coordinator::markers` has a request for each partition.
    fn prepare(&self, state: &State, decision: Decision, bumps_epoch: bool) -> State {
        let mut next = state.clone();
        let coordinator = &mut next.coordinator;
        coordinator.status = Status::Prepare(decision);
        coordinator.producer_epoch += Epoch::from(bumps_epoch);
        coordinator.version_2 = bumps_epoch && self.is_version_2();
        coordinator.unmarked = Some(coordinator.partitions);
        next
    }

    /// transactions/marker/1
    fn complete(&self, state: &State) -> Option<State> {
        let Status::Prepare(decision) = state.coordinator.status else { return None };
        require(state.coordinator.unmarked?.is_empty())?;
        let mut next = state.clone();
        next.coordinator.status = Status::Complete(decision);
        next.coordinator.partitions = Partitions::NONE;
        next.coordinator.unmarked = None;
        Some(next)
    }

    /// transactions/marker/2: a new coordinator cannot know which markers were written, so it sends them all.
    fn fail_over(&self, state: &State) -> Option<State> {
        let (mut next, old) = (state.clone(), state.coordinator);
        let resumes = matches!(old.status, Status::Prepare(_)) && !self.without(Rule::ResumeMarkers);
        next.coordinator.coordinator_epoch += 1;
        next.coordinator.unmarked = resumes.then_some(old.partitions);
        // One without a transaction has nothing to send or to verify.
        next.deposed.extend((!old.partitions.is_empty()).then_some(old));
        Some(next)
    }

    /// A deposed coordinator goes on sending its markers.
    fn receive_from_deposed(&self, state: &State, marker: Marker) -> Option<State> {
        let sender = state.deposed.iter().position(|old| old.markers().any(|own| own == marker))?;
        let mut next = self.handle_marker(state, marker)?;
        next.deposed[sender].unmarked.as_mut()?.remove(marker.partition);
        Some(next)
    }

    /// It also verifies a partition that it has already added, because that stores nothing.
    fn verify_at_deposed(&self, state: &State, record: Record) -> Option<State> {
        require(state.deposed.iter().any(|old| old.expects(record)))?;
        let mut next = state.clone();
        self.acknowledge(&mut next, Request::Verify(record));
        Some(next)
    }

    // ---- Partitions ----

    /// transactions/produce/3
    fn accepts_epoch(&self, partition: &Partition, record: Record) -> bool {
        record.epoch >= partition.producer_epoch() || self.without(Rule::ProducerEpoch)
    }

    /// transactions/produce/1: a write that would open a transaction here waits for the coordinator.
    fn handle_produce(&self, state: &State, record: Record) -> Option<State> {
        let partition = &state.partitions[record.partition];
        require(self.accepts_epoch(partition, record) && !partition.is_verifying(record))?;
        let continues = partition.has_open_transaction() && record.epoch <= partition.producer_epoch();
        if continues || (self.without(Rule::Verification) && !self.is_version_2()) {
            return self.append(state, record);
        }
        let mut next = state.clone();
        next.partitions[record.partition].verifications.push((record, false));
        next.partitions[record.partition].verifications.sort();
        Some(next)
    }

    /// The coordinator's agreement reaches the leader. The transaction may have ended in the meantime.
    fn append_verified(&self, state: &State, record: Record) -> Option<State> {
        let at = state.partitions[record.partition].verifications.binary_search(&(record, true)).ok()?;
        let mut next = self.append(state, record)?;
        next.partitions[record.partition].verifications.remove(at);
        Some(next)
    }

    fn append(&self, state: &State, record: Record) -> Option<State> {
        require(self.accepts_epoch(&state.partitions[record.partition], record))?;
        let mut next = state.clone();
        let partition = &mut next.partitions[record.partition];
        // clients/producer/1: the sequence number reveals a retry.
        if !partition.log.contains(&Batch::Data(record)) {
            partition.log.push(Batch::Data(record));
            next.history.zombie_acted |= record.epoch < state.history.initialized_epoch;
        }
        partition.purgatory.push(Request::Produce(record));
        Some(next)
    }

    /// A marker ends whichever transaction is open, so one from an earlier transaction must be refused.
    fn handle_marker(&self, state: &State, marker: Marker) -> Option<State> {
        let partition = &state.partitions[marker.partition];
        // transactions/marker/4
        let may_repeat = !partition.has_open_transaction() && !self.without(Rule::RepeatedMarker);
        // transactions/marker/3: in version 2, a marker's epoch is above that of its transaction's records.
        let least_epoch = partition.producer_epoch() + Epoch::from(marker.version_2 && !may_repeat);
        let is_deposed =
            marker.coordinator_epoch < partition.coordinator_epoch() && !self.without(Rule::CoordinatorEpoch);
        require((marker.epoch >= least_epoch && !is_deposed) || self.without(Rule::MarkerFence))?;
        let mut next = state.clone();
        next.partitions[marker.partition].log.push(Batch::Control(marker));
        // transactions/produce/2
        if !self.without(Rule::VerificationGuard) {
            next.partitions[marker.partition].verifications.clear();
        }
        Some(next)
    }

    /// The followers catch up, and the leader responds to the requests that waited for them.
    fn replicate(&self, state: &State, id: PartitionId) -> Option<State> {
        let Partition { log, high_watermark, purgatory, .. } = &state.partitions[id];
        require(*high_watermark < log.len() || !purgatory.is_empty())?;
        let mut next = state.clone();
        next.partitions[id].high_watermark = log.len();
        next.partitions[id].purgatory.clear();
        for &request in purgatory {
            self.acknowledge(&mut next, request);
        }
        Some(next)
    }

    /// A clean election. The new leader has the log below `keep`, and nothing that was only in memory.
    fn elect(&self, state: &State, id: PartitionId, keep: Offset) -> Option<State> {
        let Partition { ref log, high_watermark, .. } = state.partitions[id];
        require(keep >= high_watermark)?;
        let mut next = state.clone();
        next.partitions[id] = Partition { log: log[..keep].to_vec(), high_watermark, ..Partition::default() };
        next.history.elections += 1;
        // transactions/marker/1: a marker that the old leader has not acknowledged is sent again.
        if let Some(unmarked) = &mut next.coordinator.unmarked
            && self.without(Rule::RetryMarkers)
        {
            unmarked.remove(id);
        }
        Some(next)
    }

    // ---- Consumers ----

    /// transactions/read/1
    fn last_stable_offset(&self, partition: &Partition) -> Offset {
        let committed = &partition.log[..partition.high_watermark];
        let first_unstable =
            committed.iter().rposition(|batch| batch.marker().is_some()).map_or(0, |at| at + 1);
        (first_unstable + Offset::from(self.without(Rule::StableOffset))).min(partition.high_watermark)
    }

    /// What a `read_committed` consumer of the whole partition does with this transaction's record.
    fn consume(&self, partition: &Partition, id: TransactionId) -> Consumed {
        let is_own = |batch: &Batch| matches!(batch, Batch::Data(record) if record.transaction == id);
        let Some(offset) = partition.log.iter().position(is_own) else { return Consumed::Never };
        // transactions/read/2
        let end = if self.without(Rule::ReadLimit) {
            partition.high_watermark
        } else {
            self.last_stable_offset(partition)
        };
        // transactions/read/3
        let mut aborted =
            partition.aborted_transactions().filter(|_| !self.without(Rule::AbortedTransactions));
        if offset >= end {
            Consumed::NotYet
        } else if aborted.any(|offsets| offsets.contains(&offset)) {
            Consumed::Never
        } else {
            Consumed::Read
        }
    }

    // ---- Properties ----

    fn is_read(&self, state: &State, id: TransactionId) -> bool {
        state.partitions.iter().any(|partition| self.consume(partition, id) == Consumed::Read)
    }

    fn is_skipped(&self, state: &State, id: TransactionId, written: Partitions) -> bool {
        written.iter().any(|partition| self.consume(&state.partitions[partition], id) == Consumed::Never)
    }

    /// transactions/safety/1
    fn no_aborted_read(&self, state: &State) -> bool {
        let mut read = state.transactions().filter(|&(id, _)| self.is_read(state, id));
        read.all(|(_, known)| known.commit_requested && known.acknowledged != Some(Decision::Abort))
    }

    /// transactions/safety/2
    fn no_lost_write(&self, state: &State) -> bool {
        let mut committed =
            state.transactions().filter(|(_, known)| known.acknowledged == Some(Decision::Commit));
        !committed.any(|(id, known)| self.is_skipped(state, id, known.written))
    }

    /// transactions/safety/3
    fn atomicity(&self, state: &State) -> bool {
        !state
            .transactions()
            .any(|(id, known)| self.is_read(state, id) && self.is_skipped(state, id, known.written))
    }

    /// transactions/safety/4
    fn zombie_fencing(&self, state: &State) -> bool {
        !state.history.zombie_acted
    }

    /// transactions/liveness/1: while a transaction is unfinished, the brokers can take a step without any
    /// producer. None of these steps begins a transaction or can be repeated, so they finish it.
    fn no_hanging_transaction(&self, state: &State) -> bool {
        let is_stable = |partition: &Partition| self.last_stable_offset(partition) == partition.log.len();
        (state.partitions.iter().all(is_stable) && !matches!(state.coordinator.status, Status::Prepare(_)))
            || self.time_out(state).is_some()
            || self.complete(state).is_some()
            || state.coordinator.markers().any(|marker| self.handle_marker(state, marker).is_some())
            || (0..state.partitions.len()).any(|id| self.replicate(state, id).is_some())
    }
}

#[derive(PartialEq, Eq)]
enum Consumed {
    Read,
    NotYet,
    Never,
}
