//! A restart with a security setting, which a server may refuse.

use highwater_conformance_history::operation::Protocol;

use super::{Nemesis, RECOVERY};
use crate::nodes::Exit;
use crate::workload::servers::Servers;
use crate::workload::{Completed, Stop};

impl<T: Protocol> Nemesis<'_, T> {
    /// Simulated nodes cannot refuse a setting without failing the run.
    pub(in crate::workload) fn has_real_processes(&self) -> bool {
        matches!(self.nodes, Some(Servers::Launched(_)))
    }

    /// So it is after they have refused a setting.
    pub(in crate::workload) fn are_all_down(&self) -> bool {
        self.all().iter().all(|node| self.down.contains(node))
    }

    /// Waits until nodes that have just started with these settings serve. One that lacks a security feature should exit
    /// instead of running without it. All then stay down. A crash or a kill is no refusal.
    pub(in crate::workload) async fn await_acceptance(
        &mut self,
        settings: &[(&str, &str)],
        mut serve: impl AsyncFnMut() -> Result<(), String>,
    ) -> Result<Completed, Stop> {
        let all = self.all();
        all.iter().for_each(|node| self.allow_exit(*node));
        let served = self.try_within(all[0], RECOVERY, &mut serve).await?;
        let keys = Vec::from_iter(settings.iter().map(|it| it.0)).join(", ");
        for &node in &all {
            if self.exit_of(node)? == Some(Exit::Other) {
                return self
                    .kill(&all)
                    .map(|()| Err(format!("n{node} exits when it is given {keys}").into()));
            }
        }
        self.launched().inspect(|nodes| nodes.allowed_exits.nodes().clear());
        if !matches!(served, Ok(Some(()))) {
            self.until(&format!("the nodes to serve after a restart with {keys}"), serve).await?;
        }
        Ok(Ok(()))
    }
}
