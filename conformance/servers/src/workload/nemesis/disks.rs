//! The faults of a real node's disk.

use std::io;
use std::pin::pin;
use std::time::Duration;

use highwater_conformance_history::operation::{Action, Node, Protocol};
use highwater_conformance_suite::targets::Capability;
use tokio::time::{Instant, timeout_at};

use super::{Nemesis, describe};
use crate::launch::file::Injected;
use crate::nodes::{Exit, Nodes};
use crate::workload::deadline::{Deadline, Expiry, POLL};
use crate::workload::disk::Disk;
use crate::workload::files::Files;
use crate::workload::servers::Servers;
use crate::workload::{Completed, Reason, Stop};

impl<T: Protocol> Nemesis<'_, T> {
    fn surviving(&self, fault: Injected) -> Option<&Nodes> {
        match &self.nodes {
            Some(Servers::Launched(nodes)) if nodes.survive(fault) => Some(nodes),
            _ => None,
        }
    }

    /// `lack` names the process that the fault needs.
    fn disk_for(&self, fault: Injected, node: Node, lack: &str) -> Result<Disk<T>, Reason> {
        let found = self.surviving(fault).and_then(|nodes| Some((nodes, nodes.tree(node)?)));
        let (nodes, processes) = found.ok_or_else(|| Reason::needs(lack))?;
        nodes.try_tracing(processes).map_err(|error| format!("the suite cannot trace the nodes: {error}"))?;
        Ok(Disk {
            node,
            processes: processes.clone().with_power_losses(self.can(Capability::LostTails)),
            directory: nodes.directory(node).to_owned(),
            allowed_exits: nodes.allowed_exits.clone(),
            context: self.context.clone(),
        })
    }

    /// One that may stall.
    pub(in crate::workload) fn disk(&self, node: Node) -> Result<Disk<T>, Reason> {
        self.disk_for(Injected::Pause, node, "a real process that can be paused")
    }

    /// Whether a power loss undoes the renames that a stall has seen.
    pub(in crate::workload) fn can_lose_renames(&self, node: Node) -> Completed {
        self.disk(node)?;
        let nodes = self
            .surviving(Injected::Pause)
            .filter(|it| it.can_lose_renames() && cfg!(target_arch = "x86_64"));
        nodes
            .map(drop)
            .ok_or_else(|| Reason::needs("a real process on x86-64 with power_loss = \"all-files\""))
    }

    /// One that may return errors.
    pub(in crate::workload) fn failing_disk(&self, node: Node) -> Result<Disk<T>, Reason> {
        self.disk_for(Injected::DiskError, node, "a real process with the fault \"disk-error\"")
    }

    /// Whether errors may end before the node is killed.
    pub(in crate::workload) fn has_transient_disk_errors(&self) -> bool {
        self.surviving(Injected::DiskError).is_some_and(Nodes::survive_transient_disk_errors)
    }

    /// Whether the files of a node that has stopped cleanly may be damaged.
    pub(in crate::workload) fn can_corrupt(&self) -> Completed {
        let nodes = self.surviving(Injected::Corruption).filter(|_| self.can(Capability::GracefulStop));
        nodes
            .map(drop)
            .ok_or_else(|| Reason::needs("a real process with the faults \"stop\" and \"corruption\""))
    }

    /// Until its next kill, a node may exit by itself.
    pub(in crate::workload) fn allow_exit(&mut self, node: Node) {
        self.launched().inspect(|nodes| _ = nodes.allowed_exits.nodes().insert(node));
    }

    /// Like [`Self::wait_for`], and ends early if this node exits.
    pub(in crate::workload) async fn wait_unless_exited(
        &mut self,
        node: Node,
        limit: Duration,
        mut is_so: impl AsyncFnMut() -> bool,
    ) -> Result<(), Stop> {
        let end = Instant::now() + limit;
        while Instant::now() < end && !self.has_exited(node)? && timeout_at(end, is_so()).await == Ok(false) {
            self.sleep(POLL).await?;
        }
        Ok(())
    }

    /// The first success of `attempt`. `None` if the node exits, or has had all of `limit`. The machine may be too slow to tell.
    pub(in crate::workload) async fn try_within<R>(
        &mut self,
        node: Node,
        limit: Duration,
        mut attempt: impl AsyncFnMut() -> Result<R, String>,
    ) -> Result<Result<Option<R>, Reason>, Stop> {
        let mut deadline = Deadline::new(limit);
        while !self.has_exited(node)? {
            self.watch()?;
            if let Some(Ok(found)) =
                deadline.attempt(pin!(attempt()), &mut || self.launched()?.run_delays()).await
            {
                return Ok(Ok(Some(found)));
            }
            match deadline.wait(&mut || self.launched()?.run_delays()).await {
                Ok(()) => {}
                Err(Expiry::Due) => break,
                Err(Expiry::Overloaded) => {
                    return Ok(Err(format!("the machine was too slow to tell what n{node} does").into()));
                }
            }
        }
        Ok(Ok(None))
    }

    fn has_exited(&mut self, node: Node) -> Result<bool, Stop> {
        self.exit_of(node).map(|exit| exit.is_some())
    }

    pub(super) fn exit_of(&mut self, node: Node) -> Result<Option<Exit>, Stop> {
        Ok(self.launched().map_or(Ok(None), |nodes| nodes.exit_of(node))?)
    }

    /// For a node that is down. `change` counts its changes, and the history says `what` they are.
    pub(in crate::workload) fn change_files(
        &self,
        node: Node,
        what: &str,
        change: impl FnOnce(&dyn Files) -> io::Result<usize>,
    ) -> Result<usize, Stop> {
        let count = self.with_files(node, change)?;
        if count > 0 {
            self.record(Action::Stop, vec![node], Vec::new())
                .ok(|op| describe(op, Some(format!("{what}: {count}"))));
        }
        Ok(count)
    }

    pub(super) fn with_files(
        &self,
        node: Node,
        change: impl FnOnce(&dyn Files) -> io::Result<usize>,
    ) -> Result<usize, Stop> {
        let failed = |error| Stop::Inconclusive(format!("cannot change the files of n{node}: {error}"));
        self.files(node).map_or(Ok(0), |files| change(&*files)).map_err(failed)
    }
}
