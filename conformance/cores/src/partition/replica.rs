//! A replica: the lab's host of a partition core, and what its broker knows.

use std::time::Duration;

use highwater_core::partition::{
    Acks, Config, Effect, Partition, PartitionError, PartitionFetch, PartitionState, Reader, Role, Rules,
    Timer,
};
use highwater_core::{Epoch, NO_EPOCH};
use highwater_lab::host::{Host, PartitionHost, PartitionRecord};
use highwater_model::isr::state::{RECORDS_MAX, epoch_of, record, value_of};

use super::controller::{Register, RegistrationState};
use super::message::{Body, CONTROLLER, Message};
use crate::numbering::{NOW, id_of, index_of, small};

/// The records from offset 0, as the model packs them; 0 past the end.
pub(crate) type Log = [u8; RECORDS_MAX];

/// A record, packed as in the model.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) struct Record(u8);

impl PartitionRecord for Record {
    fn epoch(&self) -> Epoch {
        epoch_of(self.0).into()
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) struct Replica {
    pub(crate) index: u8,
    /// The epoch under which its broker registered.
    pub(crate) broker_epoch: u8,
    pub(crate) host: PartitionHost<Record>,
    /// The marker of a clean shutdown.
    pub(crate) clean: bool,
    /// The broker states that a leader was last given, which its core also holds. Empty for other roles.
    pub(crate) brokers: Vec<RegistrationState>,
}

/// A replica's local events, which exclude messages and metadata.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Event {
    /// A producer sends a record with this value.
    Produce(u8),
    /// A follower sends a fetch.
    Fetch,
    /// The ISR member with this index has lagged for too long.
    Lag(u8),
    /// A proposal with an unknown outcome is retried.
    Retry,
    /// Its broker shuts down.
    ShutDown,
    /// Its broker crashes.
    Crash {
        /// The number of records that survive.
        kept: u8,
    },
    /// Its broker restarts and registers again.
    Start,
}

/// Settings shared by every replica in a search.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Group {
    pub(crate) min_isr: u8,
    /// Whether a replica that does not lead gets only the metadata that it reads.
    pub(crate) is_reduced: bool,
    pub(crate) rules: Rules,
}

/// The result of a replica's step.
#[derive(Debug)]
pub(crate) struct Outcome {
    pub(crate) replica: Replica,
    pub(crate) sent: Vec<Message>,
    /// A mask of the values that were acknowledged with `acks=all`.
    pub(crate) acknowledged: u8,
}

impl Event {
    /// A small positive number that identifies the event.
    pub(crate) fn number(self) -> u64 {
        match self {
            Self::Fetch => 1,
            Self::Retry => 2,
            Self::ShutDown => 3,
            Self::Start => 4,
            Self::Produce(value) => 0x10 + u64::from(value),
            Self::Lag(follower) => 0x20 + u64::from(follower),
            Self::Crash { kept } => 0x30 + u64::from(kept),
        }
    }
}

/// How many records a log holds.
pub(crate) fn len(log: &Log) -> u8 {
    log.iter().take_while(|record| **record != 0).count() as u8
}

/// Returns a bitmask of the values in `log` below `offset`.
pub(crate) fn values_below(log: &Log, offset: u8) -> u8 {
    log.iter()
        .take(offset.into())
        .filter(|record| **record != 0)
        .fold(0, |mask, record| mask | 1 << value_of(*record))
}

impl Replica {
    /// Whether the replica is running and is the leader according to its own metadata.
    pub(crate) fn leads(&self) -> bool {
        self.role() == Some(Role::Leader)
    }

    /// Its role while it runs.
    pub(crate) fn role(&self) -> Option<Role> {
        self.host.core().map(Partition::role)
    }

    /// Its high watermark, or the saved one while it is down.
    pub(crate) fn high_watermark(&self) -> u8 {
        self.host.core().map_or(small(self.host.checkpoint), |core| small(core.high_watermark()))
    }

    /// Its current leader epoch, or [`NO_EPOCH`].
    pub(crate) fn epoch(&self) -> Epoch {
        self.host.core().map_or(NO_EPOCH, Partition::leader_epoch)
    }

    pub(crate) fn log(&self) -> Log {
        std::array::from_fn(|offset| self.host.records.get(offset).map_or(0, |record| record.0))
    }

    /// Its next fetch.
    pub(crate) fn position(&self) -> Option<PartitionFetch> {
        self.host.core()?.position().map(|(_, fetch)| fetch)
    }

    fn core_mut(&mut self) -> &mut Partition {
        self.host.core_mut().expect("only a running broker gets messages and timeouts")
    }

    /// Carries out the core's effects. `arrived` is the record of the response being handled.
    fn carry_out(mut self, arrived: &[Record]) -> Outcome {
        let (mut sent, mut acknowledged) = (Vec::new(), 0);
        while let Some(effect) = self.host.poll(NOW, arrived) {
            match effect {
                Effect::AlterPartition(request) => {
                    sent.push(Message { from: self.index, to: CONTROLLER, body: Body::Alter(request) });
                }
                Effect::Produced { token, result: Ok(_) } => acknowledged |= 1 << token,
                Effect::Restart { .. } | Effect::ForgetBefore { .. } => unreachable!("every log starts at 0"),
                Effect::Wake { .. } => unreachable!("no fetch waits here"),
                _ => {}
            }
        }
        // Flushes at once: acknowledgements depend on replication, not on flushes.
        self.host.flush(NOW);
        Outcome { replica: self, sent, acknowledged }
    }
}

impl Group {
    /// The replica of a broker with up-to-date metadata.
    pub(crate) fn first(&self, index: u8, register: &Register) -> Replica {
        let broker_epoch = register.brokers[usize::from(index)].epoch;
        let mut replica = Replica {
            index,
            broker_epoch,
            host: PartitionHost::default(),
            clean: false,
            brokers: Vec::new(),
        };
        self.open(&mut replica);
        self.learn(&replica, register).replica
    }

    fn open(&self, replica: &mut Replica) {
        let config = Config {
            me: id_of(replica.index),
            broker_epoch: replica.broker_epoch.into(),
            min_isr: self.min_isr.into(),
            replica_lag_max: Duration::ZERO,
            alter_retry: Duration::ZERO,
            wait_for_joining: false,
        };
        replica.host.open(config, self.rules, NOW);
    }

    /// The replica after `event`.
    pub(crate) fn happen(&self, replica: &Replica, event: Event) -> Outcome {
        let mut after = replica.clone();
        let (mut fetch, mut unguaranteed) = (None, 0);
        match event {
            Event::ShutDown => {
                after.host.shut_down();
                (after.clean, after.brokers) = (true, Vec::new());
            }
            Event::Crash { kept } => {
                after.host.crash(kept.into());
                after.brokers.clear();
            }
            Event::Start => {
                (after.broker_epoch, after.clean) = (replica.broker_epoch + 1, false);
                self.open(&mut after);
            }
            Event::Produce(value) => {
                let (core, token) = (after.core_mut(), u64::from(value));
                let produced = match core.produce(NOW, token, Acks::All, 1, NOW) {
                    // Falls back to `acks=1`, which guarantees nothing.
                    Err(PartitionError::NotEnoughReplicas) => {
                        unguaranteed = 1 << value;
                        core.produce(NOW, token, Acks::Leader, 1, NOW)
                    }
                    produced => produced,
                };
                let extent = produced.expect("a leader appends");
                after.host.records.push(Record(record(small(extent.epoch), value)));
            }
            Event::Lag(follower) => after.core_mut().expire(NOW, Timer::Lag(id_of(follower))),
            Event::Retry => after.core_mut().expire(NOW, Timer::AlterPartition),
            Event::Fetch => {
                fetch = after.core_mut().position().map(|(leader, fetch)| Message {
                    from: replica.index,
                    to: index_of(leader),
                    body: Body::Fetch { broker_epoch: replica.broker_epoch, fetch },
                });
            }
        }
        let mut outcome = after.carry_out(&[]);
        outcome.sent.extend(fetch);
        outcome.acknowledged &= !unguaranteed;
        outcome
    }

    /// The replica after it learned what the controller has decided.
    pub(crate) fn learn(&self, replica: &Replica, register: &Register) -> Outcome {
        let mut after = replica.clone();
        if let Some(core) = &mut after.host.core {
            let others = (0..).zip(&register.brokers).filter(|(index, _)| *index != replica.index);
            let brokers: Vec<_> = others
                .map(|(index, broker)| (id_of(index), i64::from(broker.epoch), !broker.fenced))
                .collect();
            core.set_brokers(&brokers);
            if self.is_reduced && register.partition.leader != Some(id_of(replica.index)) {
                core.assign(NOW, &plain(register));
            } else {
                core.assign(NOW, &register.partition);
            }
            if core.role() == Role::Leader {
                after.brokers.clone_from(&register.brokers);
            } else {
                // Only leaders read broker states, and they get them again when elected.
                core.set_brokers(&[]);
                after.brokers.clear();
            }
        }
        after.carry_out(&[])
    }

    /// The replica after `message` arrives, and the messages that it sends.
    pub(crate) fn receive(&self, replica: &Replica, message: &Message) -> Outcome {
        let (mut after, from) = (replica.clone(), message.from);
        match &message.body {
            Body::Fetch { broker_epoch, fetch } => {
                let reader = Reader::Replica { id: id_of(from), broker_epoch: i64::from(*broker_epoch) };
                let mut response = after.core_mut().fetch(NOW, reader, fetch);
                let record = after.host.read(&mut response, 1).first().map_or(0, |record| record.0);
                let body = Body::Fetched { request: *fetch, response, record };
                let mut outcome = after.carry_out(&[]);
                outcome.sent.insert(0, Message { from: replica.index, to: from, body });
                outcome
            }
            Body::Fetched { request, response, record } => {
                after.core_mut().fetched(NOW, id_of(from), request, response);
                after.carry_out((*record != 0).then_some(Record(*record)).as_slice())
            }
            Body::Alter(_) => unreachable!("only the controller receives AlterPartition"),
            Body::Altered { request, result } => {
                after.core_mut().altered(NOW, request, Some(result.clone()));
                after.carry_out(&[])
            }
        }
    }

    /// The replica after its proposal, or the response, is lost.
    pub(crate) fn miss(&self, replica: &Replica, message: &Message) -> Outcome {
        let (Body::Alter(request) | Body::Altered { request, .. }) = &message.body else {
            unreachable!("no other loss is noticed")
        };
        let mut after = replica.clone();
        after.core_mut().altered(NOW, request, None);
        after.carry_out(&[])
    }
}

/// The metadata that a follower reads: without the ISR and ELR.
fn plain(register: &Register) -> PartitionState {
    let (isr, elr) = (Vec::new(), Vec::new());
    PartitionState { isr, elr, partition_epoch: register.since, ..register.partition.clone() }
}
