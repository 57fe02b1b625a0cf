//! Stalls the disk of a real node. A server that responds just before it flushes is otherwise too quick for a power loss.

use std::path::{Path, PathBuf};
use std::pin::pin;
use std::time::Duration;

use highwater_conformance_history::operation::{Action, Fault, Node, Protocol};
use highwater_supervisor::{Stall, Tree};
use scopeguard::ScopeGuard;
use tokio::time::{Instant, sleep};

use super::Context;
use crate::log_names::place;
use crate::power_loss;

/// Time for a node to begin its flush, and then to respond without it. A slower one may pass although it is wrong.
const UNTIL_FLUSH: Duration = Duration::from_millis(600);
const EARLY: Duration = Duration::from_millis(200);

/// See [`Held::LogsAfterFirst`].
pub(super) const SLOW_FLUSH: Duration = Duration::from_millis(200);

/// After this time a stall ends by itself.
pub(super) const STALL_MAX: Duration = Duration::from_secs(5);

/// The files whose flushes are held.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Held {
    All,
    /// Those with the names of Kafka's and ZooKeeper's logs. The node can still store its epoch and its vote.
    Logs,
    /// Likewise, but the first flush is only slow. What arrives during it must wait for the next.
    LogsAfterFirst,
}

/// That of a node's current processes.
#[derive(Clone)]
pub(super) struct Disk<P> {
    pub(super) node: Node,
    pub(super) processes: Tree,
    /// The directory, if it can lose power.
    pub(super) data: Option<PathBuf>,
    pub(super) context: Context<P>,
}

/// Dropping it also ends its line in the history.
pub(super) type RecordedStall = ScopeGuard<Stall, Box<dyn FnOnce(Stall)>>;

impl<P: Protocol> Disk<P> {
    /// Only for a node that has nothing to log. See [`power_loss::free_preallocated`].
    pub(super) fn free_preallocated(&self) {
        if let Some(Err(error)) = self.data.as_deref().map(power_loss::free_preallocated) {
            self.context.statuses.leave_out(format!("power losses in preallocated space ({error})"));
        }
    }

    /// If that is not possible, the report says why.
    pub(super) fn stall(&self, held: Held) -> Option<RecordedStall> {
        let chosen: fn(&Path) -> bool = match held {
            Held::All => |_| true,
            Held::Logs | Held::LogsAfterFirst => {
                |path| path.file_name().and_then(|name| place(name.to_str()?)).is_some()
            }
        };
        let leave_out = |error| {
            self.context
                .statuses
                .leave_out(format!("stalled disks ({error}; the suite must be able to trace the nodes)"))
        };
        let first = (held == Held::LogsAfterFirst).then_some(SLOW_FLUSH);
        let stall = Stall::begin(&self.processes, STALL_MAX, chosen, first).map_err(leave_out).ok()?;
        let node = self.node;
        let fault = move |text| {
            P::from_fault(Fault { action: Action::Stall, nodes: vec![node], links: Vec::new(), text })
        };
        let pending = self.context.recorder.begin("", None, fault(None));
        let end = move |stall: Stall| {
            pending.ok(|op| *op = fault(Some(format!("flushes that were held: {}", stall.held()))))
        };
        Some(scopeguard::guard(stall, Box::new(end)))
    }
}

/// What a step has promised while the node could not flush. Only a power loss shows whether that was wrong.
pub(super) type Early<T> = Option<(T, Vec<RecordedStall>)>;

/// Plays a step that must wait for a flush. If it does not, the disks are still stalled when this returns.
pub(super) async fn during_stall<P: Protocol, T, E>(
    disks: impl IntoIterator<Item = Disk<P>>,
    held: Held,
    step: impl Future<Output = Result<T, E>>,
) -> Result<Early<T>, E> {
    let stalls = Vec::from_iter(disks.into_iter().filter_map(|it| it.stall(held)));
    if stalls.is_empty() {
        return step.await.map(|_| None);
    }
    let mut step = pin!(step);
    let has_waited = async {
        let began = Instant::now();
        while began.elapsed() < UNTIL_FLUSH && stalls.iter().all(|it| it.held() == 0) {
            sleep(EARLY / 20).await;
        }
        sleep(EARLY).await;
    };
    tokio::select! {
        result = &mut step => return Ok(Some((result?, stalls))),
        () = has_waited => {}
    }
    drop(stalls);
    step.await.map(|_| None)
}
