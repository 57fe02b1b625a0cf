//! Injects faults.

use highwater_log::disk::{Failure, Loss, Operation};
use highwater_node::message::Input;

use super::World;
use super::event::Event;
use crate::ledger::{self, members};
use crate::scenario::{Fault, FaultKind, Tail};
use crate::violation::Check;

/// The room left on a full disk, in bytes.
const LEFT_ON_A_FULL_DISK: u64 = 300;

impl World {
    /// Injects a fault. Unless data loss is allowed, one that exceeds the protocol's assumptions is weakened.
    pub(crate) fn fault(&mut self, fault: Fault) -> Check {
        let (mut kind, now) = (fault.kind(), self.lab.now);
        match fault {
            Fault::Cut { from, to, both_ways, for_us } => {
                let (from, to) = (self.indices(&from), self.indices(&to));
                if from.is_empty() || to.is_empty() {
                    return Ok(());
                }
                self.cut(&from, &to, both_ways, true);
                self.lab.schedule_in(for_us, Event::Heals { from, to, both_ways });
            }
            Fault::Crash { node, tail, down_us } => {
                let Some(node) = self.up(node) else { return Ok(()) };
                let lossy = tail == Tail::Lost && self.may_lose_tail(node);
                if lossy {
                    self.note_losses(node);
                } else {
                    kind = FaultKind::Crash;
                }
                self.stop(node, if lossy { Loss::Any } else { Loss::Nothing }, false);
                self.restart_in(node, down_us);
            }
            Fault::ShutDown { node, down_us } => {
                let is_free = |&node: &usize| self.nodes[node].leaving.is_none() && !self.lab.is_paused(node);
                let Some(node) = self.up(node).filter(is_free) else { return Ok(()) };
                self.counts.fault(kind);
                self.nodes[node].leaving = Some(down_us);
                let timeout = (self.scenario.shape.timing.controlled_shutdown_timeout + 1_000) * 1_000;
                self.lab
                    .schedule_in(timeout, Event::Killed { node, life: self.lab.incarnation(node), down_us });
                return self.drive(node, Input::ShutDown);
            }
            Fault::Pause { node, for_us } => {
                let Some(node) = self.up(node) else { return Ok(()) };
                self.lab.pause(node, self.lab.after(for_us));
            }
            Fault::Jump { node, by_us } => {
                let Some(node) = self.up(node) else { return Ok(()) };
                self.lab.clock(node).jump(now, by_us);
                self.set_timer(node);
            }
            Fault::DiskFull { node, for_us } => {
                let Some(node) = self.up(node) else { return Ok(()) };
                let disk = &self.nodes[node].disk;
                disk.set_capacity(disk.used() + LEFT_ON_A_FULL_DISK);
                self.disk_fails(node, for_us);
            }
            Fault::FlushFails { node, down_us } => {
                let Some(node) = self.up(node) else { return Ok(()) };
                let operation = Operation::Sync;
                self.nodes[node].disk.fail(Failure { operation, path: String::new(), after: 0, times: 1 });
                self.disk_fails(node, down_us);
            }
            Fault::ReadFails { node, down_us } => {
                let Some(node) = self.up(node) else { return Ok(()) };
                self.nodes[node].fail_reads();
                self.disk_fails(node, down_us);
            }
            Fault::Wipe { node, down_us } => {
                let Some(node) = self.up(node).filter(|&node| self.may_lose_disk(node)) else {
                    return Ok(());
                };
                self.wipe(node);
                self.restart_in(node, down_us);
            }
        }
        self.counts.fault(kind);
        Ok(())
    }

    /// The indexes of these nodes, skipping unknown ids.
    fn indices(&self, nodes: &[i32]) -> Vec<usize> {
        nodes.iter().filter_map(|&id| self.index(id)).collect()
    }

    /// The index of a node, if it is running.
    pub(crate) fn up(&self, id: i32) -> Option<usize> {
        self.index(id).filter(|&node| self.nodes[node].is_up())
    }

    /// Makes the disk fail. The node stops by itself, or is killed after a while.
    fn disk_fails(&mut self, node: usize, for_us: u64) {
        self.nodes[node].disk_fails = true;
        self.nodes[node].leaving.get_or_insert(for_us);
        let life = self.lab.incarnation(node);
        self.lab.schedule_in(for_us.max(1), Event::Killed { node, life, down_us: 1 });
    }

    /// Whether replication tolerates the loss of this node's unflushed writes. No partition may then have `min.insync.replicas`
    /// replicas that lost their tails and are not back in the ISR.
    fn may_lose_tail(&self, node: usize) -> bool {
        self.scenario.shape.loss_is_legal
            || self.ledger.partitions().all(|log| !self.has_tail(node, log) || self.may_lose_log(node, log))
    }

    /// Whether a replica has unflushed records.
    fn has_tail(&self, node: usize, log: usize) -> bool {
        self.ledger.replica(node, log).is_some_and(|replica| replica.flushed < replica.shadow.end())
    }

    /// Notes for each partition that the node may have lost its tail. Its restart shows whether it did.
    pub(crate) fn note_losses(&mut self, node: usize) {
        for log in self.ledger.partitions() {
            if self.has_tail(node, log) {
                self.ledger.crashed(node, log, ledger::Loss::Perhaps);
            }
        }
    }

    fn may_lose_log(&self, node: usize, log: usize) -> bool {
        let book = &self.ledger.logs[log];
        if book.state.is_none() || book.tainted.is_some() {
            return true;
        }
        let others =
            book.crashed.iter().filter(|one| one.loss > ledger::Loss::Nothing && one.node != node).count();
        // Without eligible leader replicas the last member of the ISR stays in it, whatever it lost.
        let last = !self.ledger.elr && book.isr & !(1 << node) == 0;
        others + 1 < self.ledger.min_isr(log) && !last
    }

    /// Whether this node may lose its disk: a majority of the voters must keep theirs, and replication must tolerate it.
    fn may_lose_disk(&self, node: usize) -> bool {
        let voters = self.ledger.voters;
        let wiped = members(voters).filter(|&voter| voter != node && self.nodes[voter].wiped > 0).count();
        let is_voter = voters >> node & 1 == 1;
        let quorum_stands = !is_voter || (wiped + 1) * 2 < voters.count_ones() as usize;
        let partitions_stand = self.scenario.shape.loss_is_legal
            || self
                .ledger
                .partitions()
                .all(|log| !self.ledger.is_assigned(node, log) || self.may_lose_log(node, log));
        quorum_stands && partitions_stand
    }
}
