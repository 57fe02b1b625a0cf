//! Stalls or fails the disk of a real node. A server that responds just before it flushes is otherwise too quick for a power loss.

use std::path::{Path, PathBuf};
use std::pin::pin;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use highwater_conformance_history::operation::{Action, Fault, Node, Protocol};
use highwater_supervisor::{DiskError, FileChange, Stall, Tree};
use scopeguard::ScopeGuard;
use tokio::time::{Instant, sleep};

use super::Context;
use crate::nodes::AllowedExits;
use crate::power_loss;

/// Time for a node to begin its flush, and then to respond without it. A slower one may pass although it is wrong.
const UNTIL_FLUSH: Duration = Duration::from_millis(600);
const EARLY: Duration = Duration::from_millis(200);

/// See [`Held::LogsAfterFirst`].
pub(super) const SLOW_FLUSH: Duration = Duration::from_millis(200);

/// After this time a stall ends by itself.
pub(super) const STALL_MAX: Duration = Duration::from_secs(5);

/// The files whose flushes are held.
#[derive(Debug, Clone, Copy)]
pub(super) enum Held {
    All,
    /// Those with the names of Kafka's and ZooKeeper's logs. The node can still store its epoch and its vote.
    Logs,
    /// Likewise, but the first flush is only slow. What arrives during it must wait for the next.
    LogsAfterFirst,
    /// Only directories. A step that ends counts only if a power loss would undo a write or a rename.
    Directories,
    /// Likewise, but the calls are only traced.
    Nothing,
    /// These files.
    Chosen(fn(&Path) -> bool),
    /// Nothing is held, and these files get errors. See [`Disk::fail`].
    Failing(DiskError, fn(&Path) -> bool),
}

/// The sequence in which played peers meet errors.
pub(super) const PLAYED_ERRORS: &str = "played-disk-errors";

/// The sequence in which they play with [`Held::Nothing`] and [`Held::Directories`].
pub(super) const PLAYED_RENAMES: &str = "played-renames";

/// Why a sequence with errors has shown nothing.
pub(super) const NOTHING_FAILED: &str = "no write or flush of a file under {{dir}} could be made to fail";

impl Held {
    /// When a node has made its promise.
    pub(super) fn when(self) -> &'static str {
        match self {
            Self::Failing(DiskError::Full, _) => "while its disk was full",
            Self::Failing(..) => "while its disk failed to flush",
            Self::Directories | Self::Nothing => "before it had flushed a file or its directory",
            _ => "while its disk stalled",
        }
    }

    pub(super) fn has_errors(self) -> bool {
        matches!(self, Self::Failing(..))
    }
}

impl<P> Context<P> {
    /// Each error costs a restart, so clusters that run at once share them out.
    pub(super) fn disk_errors(&self) -> &'static [DiskError] {
        let first = (self.seed / 2 % 2) as usize;
        &[DiskError::Full, DiskError::FailedFlush, DiskError::Full]
            [first..=first + usize::from(self.is_alone)]
    }
}

pub(super) fn any_file(_: &Path) -> bool {
    true
}

pub(super) fn is_log(path: &Path) -> bool {
    power_loss::place_of(path).is_some()
}

/// That of a node's current processes.
#[derive(Clone)]
pub(super) struct Disk<P> {
    pub(super) node: Node,
    pub(super) processes: Tree,
    /// Its `{{dir}}`.
    pub(super) directory: PathBuf,
    pub(super) allowed_exits: AllowedExits,
    pub(super) context: Context<P>,
}

/// Dropping it also ends its line in the history.
pub(super) type RecordedStall = ScopeGuard<Stall, Box<dyn FnOnce(Stall)>>;

impl<P: Protocol> Disk<P> {
    /// Only for a node that has nothing to log. See [`power_loss::free_preallocated`].
    pub(super) fn free_preallocated(&self) {
        if self.processes.can_lose_power()
            && let Err(error) = power_loss::free_preallocated(&self.directory.join("data"))
        {
            self.context.statuses.leave_out(format!("power losses in preallocated space ({error})"));
        }
    }

    /// Whether a power loss would now undo something that its stall has seen. The report says if that is unknown.
    fn has_unflushed(&self) -> bool {
        let unflushed = self.processes.unflushed();
        if unflushed.is_none() {
            let why = "it was too slow, got a real-time signal, or used io_uring, Linux AIO or openat2";
            self.context.statuses.leave_out(format!(
                "a step of {PLAYED_RENAMES}, since a node's calls were not all seen ({why})"
            ));
        }
        unflushed.is_some_and(|it| it.concerns(&self.directory.join("data")))
    }

    /// If that is not possible, the report says why.
    pub(super) fn stall(&self, held: Held) -> Option<RecordedStall> {
        let (chosen, first): (fn(&Path) -> bool, _) = match held {
            Held::All => (any_file, None),
            Held::Logs => (is_log, None),
            Held::LogsAfterFirst => (is_log, Some(SLOW_FLUSH)),
            Held::Directories => (Path::is_dir, None),
            Held::Nothing => (|_| false, None),
            Held::Chosen(chosen) => (chosen, None),
            Held::Failing(error, chosen) => return self.fail(error, chosen),
        };
        let stall = Stall::begin(&self.processes, STALL_MAX, chosen, first);
        let stall = stall.map_err(|error| self.leave_out("stalled disks", &error)).ok()?;
        Some(self.record(Action::Stall, stall, |count| format!("flushes that were held: {count}")))
    }

    /// Delays random calls on its files.
    pub(super) fn slow_down(&self, seed: u64) -> Option<RecordedStall> {
        let stall = Stall::delaying(&self.processes, STALL_MAX, seed);
        let stall = stall.map_err(|error| self.leave_out("slow disks", &error)).ok()?;
        Some(self.record(Action::Stall, stall, |count| format!("calls on files that were delayed: {count}")))
    }

    /// Holds a thread at the first change in its directory that is `chosen`.
    pub(super) fn hold_at_change(
        &self,
        time: Duration,
        mut chosen: impl FnMut(FileChange, &Path) -> bool + Send + 'static,
    ) -> Option<RecordedStall> {
        let (directory, found) = (self.real_directory(), Arc::new(OnceLock::new()));
        let noted = Arc::clone(&found);
        let holds = move |change, path: &Path| {
            let path = path.strip_prefix(&directory).ok().filter(|path| chosen(change, path));
            path.map(|path| noted.get_or_init(|| (change, path.to_owned()))).is_some()
        };
        let stall = Stall::at_change(&self.processes, time, Box::new(holds));
        let stall = stall.map_err(|error| self.leave_out("crash points", &error)).ok()?;
        Some(self.record(Action::Stall, stall, move |_| match found.get() {
            Some((change, path)) => {
                let deed = match change {
                    FileChange::Create => "after it created or emptied",
                    FileChange::BeforeRename => "before it renamed a file to",
                    FileChange::Rename => "after it renamed a file to",
                    FileChange::Truncate => "after it set the length of",
                    FileChange::Remove => "after it removed",
                    _ => "after it changed",
                };
                format!("a thread was held right {deed} {}", path.display())
            }
            None => "its calls were traced, and none was held".to_owned(),
        }))
    }

    /// The kernel names open files without symbolic links.
    fn real_directory(&self) -> PathBuf {
        self.directory.canonicalize().unwrap_or_else(|_| self.directory.clone())
    }

    /// Fails the calls on the files in its directory that are `chosen`. The node may then exit or stop serving, so it must be killed.
    pub(super) fn fail(
        &self,
        error: DiskError,
        chosen: impl FnMut(&Path) -> bool + Send + 'static,
    ) -> Option<RecordedStall> {
        self.fail_for(STALL_MAX, error, chosen)
    }

    /// Like [`Self::fail`], with another time after which the errors end by themselves.
    pub(super) fn fail_for(
        &self,
        time: Duration,
        error: DiskError,
        mut chosen: impl FnMut(&Path) -> bool + Send + 'static,
    ) -> Option<RecordedStall> {
        let (directory, first) = (self.real_directory(), Arc::new(OnceLock::new()));
        let (noted, node, allowed_exits) = (Arc::clone(&first), self.node, self.allowed_exits.clone());
        let fails = move |path: &Path| {
            let Some(path) = path.strip_prefix(&directory).ok().filter(|path| chosen(path)) else {
                return false;
            };
            noted.get_or_init(|| path.to_owned());
            allowed_exits.nodes().insert(node);
            true
        };
        let stall = Stall::failing(&self.processes, time, Box::new(fails), error);
        let stall = stall.map_err(|error| self.leave_out("disk errors", &error)).ok()?;
        let calls = match error {
            DiskError::Full => "writes to a full disk",
            DiskError::FailedRead => "reads that failed",
            DiskError::FailedOpen => "opens that failed",
            _ => "flushes that failed",
        };
        Some(self.record(Action::DiskError, stall, move |count| match first.get() {
            Some(path) => format!("{calls}: {count}, beginning with {}", path.display()),
            None => format!("{calls}: 0"),
        }))
    }

    /// Whether a call of its current processes has failed.
    pub(super) fn has_failed(&self) -> bool {
        self.allowed_exits.nodes().contains(&self.node)
    }

    /// Notes a sequence as played if so.
    pub(super) fn record_errors(&self, sequence: &str) {
        self.context.statuses.record_sequence(sequence, self.played_errors().err());
    }

    pub(super) fn played_errors(&self) -> super::Completed {
        if self.has_failed() { Ok(()) } else { Err(NOTHING_FAILED.into()) }
    }

    /// Likewise for [`PLAYED_ERRORS`], and for its step in which the node is to do this.
    pub(super) fn record_played_errors(&self, deed: &str) {
        self.record_errors(PLAYED_ERRORS);
        self.record_errors(&format!("{PLAYED_ERRORS} at the step \"{deed}\""));
    }

    fn leave_out(&self, what: &str, error: &std::io::Error) {
        self.context
            .statuses
            .leave_out(format!("{what} ({error}; the suite must be able to trace the nodes)"));
    }

    fn record(
        &self,
        action: Action,
        stall: Stall,
        text: impl FnOnce(usize) -> String + 'static,
    ) -> RecordedStall {
        let node = self.node;
        let fault = move |text| P::from_fault(Fault { action, nodes: vec![node], links: Vec::new(), text });
        let pending = self.context.recorder.begin("", None, fault(None));
        let end = move |stall: Stall| pending.ok(|op| *op = fault(Some(text(stall.held()))));
        scopeguard::guard(stall, Box::new(end))
    }
}

/// Gives the nodes time to begin a flush. Returns whether one has.
pub(super) async fn await_flush(stalls: &[RecordedStall]) -> bool {
    let (began, is_held) = (Instant::now(), || stalls.iter().any(|it| it.held() > 0));
    while began.elapsed() < UNTIL_FLUSH && !is_held() {
        sleep(EARLY / 20).await;
    }
    is_held()
}

/// What a step has promised while the node could not flush. Only a power loss shows whether that was wrong.
pub(super) type Early<T> = Option<(T, Vec<RecordedStall>)>;

/// Plays a step that must wait for a flush. If it does not, the disks are still stalled when this returns.
/// With errors the step need not end, and may fail.
pub(super) async fn during_stall<P: Protocol, T, E>(
    disks: impl IntoIterator<Item = Disk<P>>,
    held: Held,
    step: impl Future<Output = Result<T, E>>,
) -> Result<Early<T>, E> {
    let disks = Vec::from_iter(disks);
    let stalls = Vec::from_iter(disks.iter().filter_map(|it| it.stall(held)));
    let needs_trace = matches!(held, Held::Directories | Held::Nothing);
    if stalls.is_empty() {
        return step.await.map(|_| None);
    }
    let mut step = pin!(step);
    let has_waited = async {
        while !await_flush(&stalls).await && needs_trace {}
        // The first call that fails is slow.
        sleep(if held.has_errors() { EARLY * 3 / 2 } else { EARLY }).await;
    };
    tokio::select! {
        result = &mut step => return match result {
            Err(_) if held.has_errors() => Ok(None),
            result => Ok(Some((result?, stalls)).filter(|_| !needs_trace || disks.iter().any(Disk::has_unflushed))),
        },
        () = has_waited => {}
    }
    drop(stalls);
    if held.has_errors() { Ok(None) } else { step.await.map(|_| None) }
}
