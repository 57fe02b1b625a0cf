//! Liveness: a cluster forms, and after all faults are healed it converges and serves.

use highwater_core::Offset;
use highwater_lab::network::Faults;
use rustc_hash::{FxHashMap, FxHashSet};

use super::event::Event;
use super::{LOOK_US, Part, World};
use crate::Invariant;
use crate::ledger::{LogIndex, METADATA, members};
use crate::scenario::Operation;
use crate::violation::Check;

/// The progress of a healed cluster.
#[derive(Debug, Default)]
pub(super) struct Settling {
    until_us: u64,
    stage: Stage,
    /// The logs whose probe was acknowledged.
    acknowledged: FxHashSet<LogIndex>,
    /// How far the final read of each log got.
    read: FxHashMap<LogIndex, Offset>,
    /// The batches found by the final read.
    present: FxHashSet<u64>,
    next_probe: u32,
}

#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
enum Stage {
    /// The replicas are converging.
    #[default]
    Converging,
    /// A record is produced to each partition.
    Probing,
    /// Each partition is read from its start.
    Reading,
}

impl Settling {
    pub(super) fn acknowledged(&mut self, log: LogIndex) {
        if self.stage == Stage::Probing {
            self.acknowledged.insert(log);
        }
    }

    pub(super) fn read(&mut self, batch: u64) {
        if self.stage == Stage::Reading {
            self.present.insert(batch);
        }
    }

    pub(super) fn read_through(&mut self, log: LogIndex, end: Offset) {
        if self.stage == Stage::Reading {
            self.read.insert(log, end);
        }
    }
}

impl World {
    /// Checks whether the cluster has formed or settled.
    pub(super) fn look(&mut self) -> Check {
        match self.part {
            Part::Forming => self.look_forming(),
            Part::Settling => self.look_settling()?,
            Part::Faults | Part::Over => {}
        }
        if matches!(self.part, Part::Forming | Part::Settling) {
            self.lab.schedule_in(LOOK_US, Event::Look);
        }
        Ok(())
    }

    fn look_forming(&mut self) {
        if self.brokers_missing().is_some() {
            return;
        }
        let shape = &self.scenario.shape;
        let (wanted, administrator) = (shape.topics.count as usize, shape.rates.clients);
        if self.ledger.image.topics().len() < wanted {
            if self.clients[administrator as usize].is_idle() {
                self.operate(administrator, Operation::CreateTopic { partitions: shape.topics.partitions });
            }
        } else if wanted == 0 || self.ledger.logs.len() > wanted && self.partitions_missing().is_none() {
            self.formed();
        }
    }

    /// Ends the fault phase: heals everything, and starts all nodes.
    pub(super) fn settle(&mut self) -> Check {
        self.check_fault_free_run()?;
        self.part = Part::Settling;
        self.network.faults = Faults::None;
        self.lab.heal_all();
        for (index, running) in self.nodes.iter_mut().enumerate() {
            self.lab.resume(index);
            running.disk.set_capacity(u64::MAX);
            running.disk.heal();
            running.reads_fail = false;
        }
        for client in &mut self.clients {
            client.rest();
        }
        self.settling.until_us = self.lab.now.0 + self.scenario.shape.limits.settle_us;
        self.lab.schedule_in(LOOK_US, Event::Look);
        self.note(|| "all faults are healed; the cluster must now converge".to_owned());
        Ok(())
    }

    fn look_settling(&mut self) -> Check {
        let missing = self.missing();
        if self.lab.now.0 > self.settling.until_us {
            let missing = missing.unwrap_or_else(|| match self.settling.stage {
                Stage::Converging => "nothing".to_owned(),
                Stage::Probing => "no acknowledgement for a record produced with acks=all".to_owned(),
                Stage::Reading => "a consumer that has not read everything".to_owned(),
            });
            let seconds = self.scenario.shape.limits.settle_us as f64 / 1e6;
            return Invariant::Liveness.fails(
                format!("after {seconds} s without any fault there is {missing}"),
                "one leader, equal replicas, full ISRs, and every partition accepting writes and serving \
                 reads",
            );
        }
        if missing.is_none() {
            match self.settling.stage {
                Stage::Converging => self.settling.stage = Stage::Probing,
                Stage::Probing if self.unprobed().next().is_none() => {
                    self.settling.stage = Stage::Reading;
                    for client in &mut self.clients {
                        client.positions.clear();
                    }
                }
                Stage::Probing => self.probe(true),
                Stage::Reading if self.unread().next().is_none() => return self.over(),
                Stage::Reading => self.probe(false),
            }
        }
        Ok(())
    }

    /// The partitions that exist and have a leader.
    fn usable(&self) -> impl Iterator<Item = LogIndex> + '_ {
        self.ledger
            .partitions()
            .filter(|&log| self.ledger.logs[log].state.as_ref().is_some_and(|state| state.leader.is_some()))
    }

    fn unprobed(&self) -> impl Iterator<Item = LogIndex> + '_ {
        self.usable().filter(|log| !self.settling.acknowledged.contains(log))
    }

    fn unread(&self) -> impl Iterator<Item = LogIndex> + '_ {
        self.usable().filter(|&log| {
            let end = self.ledger.newest_leader(log).map_or(0, |(_, leader)| leader.high_watermark);
            self.settling.read.get(&log).is_none_or(|&read| read < end)
        })
    }

    /// Has the first client produce to the next partition, or read it.
    fn probe(&mut self, produce: bool) {
        if !self.clients[0].is_idle() {
            return;
        }
        // Topics may have been created since it last fetched metadata.
        self.clients[0].view = None;
        let partition = self.settling.next_probe;
        self.settling.next_probe += 1;
        let wants = if produce {
            Operation::Produce { partition, acks: -1, records: 1 }
        } else {
            Operation::Consume { partition, from_start: false }
        };
        self.operate(0, wants);
    }

    fn over(&mut self) -> Check {
        for log in self.usable().collect::<Vec<_>>() {
            let book = &self.ledger.logs[log];
            if book.tainted.is_some() {
                continue;
            }
            let epoch = book.state.as_ref().map_or(-1, |state| state.leader_epoch);
            let present = |batch: u64| self.settling.present.contains(&batch);
            self.history.missing(log, present, |of| of != epoch)?;
        }
        self.counts.settled += 1;
        self.part = Part::Over;
        Ok(())
    }

    /// Why the cluster has not converged yet.
    fn missing(&self) -> Option<String> {
        if let Some(down) = (0..self.nodes.len()).find(|&node| !self.nodes[node].is_up()) {
            return Some(format!("{}, which is not running", self.ledger.ids[down]));
        }
        if let Some(leaving) = (0..self.nodes.len()).find(|&node| self.nodes[node].leaving.is_some()) {
            return Some(format!("{}, which is about to stop", self.ledger.ids[leaving]));
        }
        self.quorum_missing().or_else(|| self.brokers_missing()).or_else(|| self.partitions_missing())
    }

    fn partitions_missing(&self) -> Option<String> {
        self.ledger.partitions().find_map(|log| self.partition_missing(log))
    }

    fn quorum_missing(&self) -> Option<String> {
        let mut leaders = self.ledger.presumed_leaders(METADATA);
        let Some((leader, leading)) = leaders.next() else {
            return Some("no quorum leader".to_owned());
        };
        if let Some((other, _)) = leaders.next() {
            let (one, other) = (self.ledger.ids[leader], self.ledger.ids[other]);
            return Some(format!("more than one quorum leader, {one} and {other}"));
        }
        let end = leading.shadow.end();
        let (leader, epoch) = (self.ledger.ids[leader], leading.epoch);
        for (node, name) in self.ledger.ids.iter().enumerate() {
            let Some(replica) = self.ledger.replica(node, METADATA) else {
                return Some(format!("{name}, which has no metadata log"));
            };
            if replica.epoch != epoch {
                return Some(format!(
                    "{name} in epoch {}, while {leader} leads epoch {epoch}",
                    replica.epoch
                ));
            }
            let (at, committed) = (replica.shadow.end(), replica.high_watermark);
            if at != end || committed != end {
                return Some(format!(
                    "{name} with a metadata log that ends at {at}, committed to {committed}, while the leader's ends at {end}"
                ));
            }
        }
        None
    }

    /// Describes a broker that is not serving, if there is one.
    fn brokers_missing(&self) -> Option<String> {
        (0..self.nodes.len()).filter(|&node| self.scenario.shape.nodes[node].broker).find_map(|node| {
            let known = self.ledger.image.broker(self.ledger.ids[node]);
            let name = self.ledger.ids[node];
            if !self.ledger.is_registered(node) {
                Some(format!("{name}, which is not registered"))
            } else if known.is_none_or(|broker| broker.fenced) {
                Some(format!("{name}, which is fenced"))
            } else {
                None
            }
        })
    }

    /// Why a partition has not converged yet.
    fn partition_missing(&self, log: LogIndex) -> Option<String> {
        let book = &self.ledger.logs[log];
        let state = book.state.as_ref()?;
        if state.leader.is_none() && self.ledger.awaits_operator(log, state) {
            return None;
        }
        let name = self.ledger.name(log);
        let Some((leader, leading)) = self.ledger.newest_leader(log) else {
            return Some(format!("{name} without a leader (the controller says {:?})", state.leader));
        };
        let replicas = self.ledger.set(&state.replicas);
        if book.isr != replicas {
            let (isr, replicas) = (self.ledger.names(book.isr), self.ledger.names(replicas));
            return Some(format!("{name} with ISR {isr} of replicas {replicas}"));
        }
        let end = leading.shadow.end();
        members(replicas).find_map(|node| {
            let replica = self.ledger.replica(node, log);
            let (at, committed) = replica.map_or((-1, -1), |it| (it.shadow.end(), it.high_watermark));
            (at != end || committed != end).then(|| {
                format!(
                    "{} with {name} that ends at {at}, committed to {committed}, while its leader {} ends at {end}",
                    self.ledger.ids[node], self.ledger.ids[leader]
                )
            })
        })
    }
}
