//! Imperfect machines: their disks stall, and their wall clocks jump apart from the monotonic ones.
//!
//! Their nodes queue their disk work, as in the server. Each queued operation is an event, so a crash can fall
//! between any two. If their page caches keep nothing, they queue their reads too.

use highwater_core::batch::BatchHeader;
use highwater_core::partition::PartitionError;
use highwater_log::disk::{DiskRead, DiskWork, SimulatedDisk};
use highwater_log::files::quorum_state;
use highwater_node::Node;
use highwater_node::message::ClientResponse;

use super::event::Event;
use super::{Part, World};
use crate::Invariant;
use crate::ledger::METADATA;
use crate::random::{Draw, Purpose, keyed};
use crate::violation::Check;

/// The wall clock at virtual time zero, far enough from 1970 for any jump back.
const ORIGIN_MS: i64 = 1_000_000_000;

/// How often each wall clock is set, in microseconds.
const SET_EVERY_US: u64 = 700_000;

/// How far a node's wall clock may be from its clients'. Records may be an hour ahead.
const SKEW_MS_MAX: u64 = 30 * 60_000;

/// All wall clocks jump ahead by this much at the first few settings, as when a host wakes from sleep.
const SLEEP_MS: i64 = 2 * 3_600_000;
const SLEEPS: u64 = 8;

/// The longest stall of a disk operation, in microseconds. It is longer than most timeouts.
const STALL_US_MAX: u64 = 1_500_000;

impl World {
    pub(super) fn is_imperfect(&self) -> bool {
        self.scenario.shape.has_imperfect_machines()
    }

    /// The clients' wall clock, in milliseconds since 1970.
    pub(super) fn wall_ms(&self) -> i64 {
        let now_us = self.lab.now.0;
        let jumped = ORIGIN_MS + (now_us / SET_EVERY_US).min(SLEEPS) as i64 * SLEEP_MS;
        (now_us / 1_000) as i64 + if self.is_imperfect() { jumped } else { 0 }
    }

    /// A node's wall clock.
    pub(super) fn wall_ms_of(&self, index: usize) -> i64 {
        let mut rng = keyed(self.scenario.seed, Purpose::Clock, index as u64, self.lab.now.0 / SET_EVERY_US);
        self.wall_ms() + rng.between(0, 2 * SKEW_MS_MAX) as i64 - SKEW_MS_MAX as i64
    }

    /// Sets up a node that has just opened.
    pub(super) fn power_on(&mut self, index: usize) {
        if self.is_imperfect() {
            let running = &mut self.nodes[index];
            running.node.iter_mut().for_each(match self.scenario.shape.has_cold_reads() {
                true => Node::queue_disk_work_and_reads,
                false => Node::queue_disk_work,
            });
            running.slow_operations = running.disk.slow_operations();
        }
    }

    /// Tells a node the wall-clock time, before its step.
    pub(super) fn read_clock(&mut self, index: usize) {
        if self.is_imperfect() {
            let (now, wall_ms) = (self.lab.time_of(index), self.wall_ms_of(index));
            self.nodes[index].node.iter_mut().for_each(|node| node.set_clock(now, wall_ms));
        }
    }

    /// After a node's step: begins its disk work, and checks that the step did not wait for the disk.
    pub(super) fn begin_work(&mut self, index: usize) -> Check {
        if !self.is_imperfect() {
            return Ok(());
        }
        while let Some(work) = self.nodes[index].node.as_mut().and_then(Node::disk_work) {
            self.schedule_work(index, work);
        }
        while let Some(read) = self.nodes[index].node.as_mut().and_then(Node::disk_read) {
            let (micros, life) = (self.disk_us(index), self.lab.incarnation(index));
            self.lab.schedule_in(micros, Event::Reads { node: index, life, read });
        }
        let running = &self.nodes[index];
        if running.node.as_ref().is_none_or(Node::stopped) {
            return Ok(());
        }
        if running.disk.cold_reads() > running.cold_reads {
            let found = format!("{} waits for a read in a step", self.ledger.ids[index]);
            return Invariant::Disk.fails(found, "steps that leave such reads to other threads");
        }
        let count = running.disk.slow_operations() - running.slow_operations;
        if count == 0 {
            return Ok(());
        }
        let found =
            format!("{} waits for {count} syncs, renames or removals in a step", self.ledger.ids[index]);
        Invariant::Disk.fails(found, "steps that leave them to the disk's queues")
    }

    /// Empties the page cache of a node's partitions, once the world has read what it needs to check a step. That of the
    /// metadata log stays, since a node reads it in its steps to replay it after a start, and to truncate it.
    pub(super) fn evict(&mut self, index: usize) {
        if self.scenario.shape.has_cold_reads() {
            let running = &mut self.nodes[index];
            running.disk.evict(|path| !path.starts_with(highwater_log::METADATA));
            running.cold_reads = running.disk.cold_reads();
        }
    }

    /// Carries out a queued read.
    pub(super) fn read(&mut self, index: usize, read: &DiskRead) -> Check {
        read.run();
        self.count();
        *self.counts.faults.entry("cold read").or_default() += 1;
        self.read_clock(index);
        let (name, now) = (self.ledger.ids[index], self.lab.time_of(index));
        self.note(|| format!("{name} has read in {:?}", read.directory()));
        let running = &mut self.nodes[index];
        running.cold_reads = running.disk.cold_reads();
        let Some(node) = &mut running.node else { return Ok(()) };
        node.disk_has_read(now, read);
        self.after(index)
    }

    fn schedule_work(&mut self, index: usize, work: DiskWork<SimulatedDisk>) {
        let (micros, life) = (self.disk_us(index), self.lab.incarnation(index));
        self.lab.schedule_in(micros, Event::Works { node: index, life, work });
    }

    /// How long a node's next disk operation takes, in microseconds.
    fn disk_us(&mut self, index: usize) -> u64 {
        let (seed, disk, life) = (self.scenario.seed, &self.scenario.shape.disk, self.lab.incarnation(index));
        let running = &mut self.nodes[index];
        running.flushes += 1;
        let mut rng = keyed(seed, Purpose::Stall, index as u64 | u64::from(life) << 16, running.flushes);
        let stalls = keyed(seed, Purpose::Machine, 1, index as u64).below(20);
        if self.part == Part::Faults && rng.below(2_000) < stalls {
            *self.counts.faults.entry("stalled disk").or_default() += 1;
            rng.between(disk.flush_us_max.min(STALL_US_MAX), STALL_US_MAX)
        } else {
            // A flush is three events, and the replacement of a file is seven.
            rng.between(disk.flush_us_min, disk.flush_us_max) / 5
        }
    }

    /// Carries out one queued operation, or tells the node that there is none left.
    pub(super) fn work(&mut self, index: usize, work: DiskWork<SimulatedDisk>) -> Check {
        let running = &mut self.nodes[index];
        if work.step() {
            running.slow_operations = running.disk.slow_operations();
            self.schedule_work(index, work);
            return Ok(());
        }
        self.count();
        self.read_clock(index);
        let (name, now) = (self.ledger.ids[index], self.lab.time_of(index));
        self.note(|| format!("{name} has done its disk work on {:?}", work.directory()));
        let Some(node) = &mut self.nodes[index].node else { return Ok(()) };
        node.disk_worked(now, work);
        self.after(index)
    }

    /// Before a node starts: forgets the records of elections that it won, but had not saved when it crashed. They
    /// reached neither its disk nor another node, and it may win the same epoch again.
    pub(super) fn forget_unsaved_epochs(&mut self, index: usize) {
        if !self.is_imperfect() {
            return;
        }
        // The node's start reports a file that cannot be read.
        let Ok(saved) = quorum_state::load(&self.nodes[index].disk, highwater_log::METADATA) else { return };
        let (saved, id) = (saved.unwrap_or_default(), self.ledger.ids[index]);
        let first_unsaved = saved.epoch + i32::from(saved.leader == Some(id));
        let is_elsewhere = |epoch| {
            let others = (0..self.nodes.len()).filter(|node| *node != index);
            let shadows = others.filter_map(|node| self.ledger.replica(node, METADATA)).map(|it| &it.shadow);
            shadows.flat_map(|shadow| shadow.held()).any(|held| held.batch.epoch == epoch)
        };
        let led = self.ledger.logs[METADATA].leaders.iter();
        let led = led.filter(|(epoch, leader)| **leader == index && **epoch >= first_unsaved);
        let unsaved: Vec<_> = led.map(|(epoch, _)| *epoch).filter(|epoch| !is_elsewhere(*epoch)).collect();
        let book = &mut self.ledger.logs[METADATA];
        book.seen.retain(|(_, epoch), _| !unsaved.contains(epoch));
        book.bytes.retain(|(_, epoch), _| !unsaved.contains(epoch));
    }

    /// Checks the timestamp of a metadata batch that a leader has written in this step.
    pub(super) fn expect_wall_time(&self, index: usize, header: &BatchHeader) -> Check {
        if !self.is_imperfect() || header.max_timestamp == self.wall_ms_of(index) {
            return Ok(());
        }
        let found = format!("{} writes metadata at time {}", self.ledger.ids[index], header.max_timestamp);
        Invariant::History.fails(found, format!("its wall clock's time, {}", self.wall_ms_of(index)))
    }

    /// Checks that a node does not refuse records for their time. No client's clock is far enough ahead.
    pub(super) fn expect_timely(&self, index: usize, response: &ClientResponse) -> Check {
        let ClientResponse::Produce(answers) = response else { return Ok(()) };
        let mut refusals = answers.iter().filter_map(|(_, result)| result.as_ref().err());
        if self.is_imperfect() && refusals.any(|refusal| refusal.error == PartitionError::InvalidTimestamp) {
            let found = format!("{} refuses records for their timestamps", self.ledger.ids[index]);
            return Invariant::History.fails(found, "a node that follows its wall clock");
        }
        Ok(())
    }
}
