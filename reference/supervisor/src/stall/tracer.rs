//! Traces the system calls of a command's processes.

use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, mpsc};
use std::time::{Duration, Instant};
use std::{fs, io};

use nix::errno::Errno;
use nix::sys::ptrace::{self, Options};
use nix::sys::signal::Signal;
use nix::sys::wait::{Id, WaitPidFlag as Flag, WaitStatus, waitid};
use nix::unistd::Pid;

use super::Stall;
use crate::Tree;

/// Each system call waits for the tracer twice.
const POLL: Duration = Duration::from_micros(50);

/// An earlier tracer lets go a moment after it has been joined.
const ATTEMPTS: usize = 10;
const RETRY: Duration = Duration::from_millis(10);

/// Only this thread's tracees, and without waiting.
const OWN: Flag = Flag::__WALL.union(Flag::__WNOTHREAD).union(Flag::WNOHANG);

/// What of the [unflushed changes](super::Unflushed) a power loss takes.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Losses {
    #[cfg(target_arch = "x86_64")]
    Writes,
    /// Also the last renames.
    All,
}

/// Decides what happens to each system call.
pub(super) trait Handler: Send + 'static {
    /// `None` if it lets a thread make calls without stopping.
    const LOSSES: Option<Losses> = Some(Losses::All);

    /// A thread stops as it enters a call, and again as it leaves. This must resume it or [`hold`] it, and `count` a call that it affects.
    fn stopped(&mut self, thread: Pid, count: &dyn Fn()) -> nix::Result<()>;

    /// Called before each look for an event.
    fn poll(&mut self) -> nix::Result<()> {
        Ok(())
    }

    /// For this long after an event, the tracer looks for the next without a pause.
    fn spin(&self) -> Duration {
        Duration::ZERO
    }

    /// A thread whose next stop the tracer must not miss, even if its time is up.
    fn awaited(&self) -> Option<Pid> {
        None
    }
}

pub(super) fn spawn<H: Handler>(tree: &Tree, time: Duration, mut handler: H) -> io::Result<Stall> {
    let (tree, (keep, kept), (report, reported)) = (tree.clone(), mpsc::channel(), mpsc::channel());
    let (held, pauses) = (Arc::new(AtomicUsize::new(0)), Arc::new(AtomicBool::new(false)));
    let (count, is_to_pause) = (Arc::clone(&held), Arc::clone(&pauses));
    let thread = std::thread::Builder::new().name("stall".to_owned()).spawn(move || {
        let mut watch =
            H::LOSSES.filter(|_| tree.can_lose_power()).and_then(|losses| watch_flushes(&tree, losses));
        // The caller waits for this. After an error there is nothing to trace.
        _ = report.send(attach(&tree));
        let began = Instant::now();
        let is_kept = || kept.try_recv() == Err(mpsc::TryRecvError::Empty);
        let goes_on = || began.elapsed() < time && is_kept();
        let before = |thread| watch.as_mut().map_or(Ok(()), |watch| watch(thread));
        let has_exited =
            trace(&tree, &mut handler, before, &|| _ = count.fetch_add(1, Ordering::Relaxed), goes_on);
        // Otherwise the threads can still flush, even if a kill is on its way.
        if !has_exited && let Some(unflushed) = tree.unflushed.get() {
            unflushed.state().flush_all();
        }
        if !has_exited
            && is_kept()
            && is_to_pause.load(Ordering::Relaxed)
            && count.load(Ordering::Relaxed) > 0
        {
            return tree.signal(&tree.members(), crate::Signal::STOP);
        }
        Ok(())
    })?;
    let stall = Stall { running: Some((keep, thread)), held, pauses };
    reported.recv().map_err(io::Error::other)?.map(|()| stall)
}

/// Gives the tree a new record of what is unflushed. It is valid as long as the result lives and sees each stop.
#[cfg(target_arch = "x86_64")]
fn watch_flushes(tree: &Tree, losses: Losses) -> Option<impl FnMut(Pid) -> nix::Result<()> + use<>> {
    let mut durability = super::durability::Durability::new(tree.unflushed.renew(), losses);
    Some(move |thread| durability.stopped(thread))
}

#[cfg(not(target_arch = "x86_64"))]
fn watch_flushes(_: &Tree, _: Losses) -> Option<fn(Pid) -> nix::Result<()>> {
    None
}

/// Single threads may be exiting, or be traced already because their parent is.
fn attach(tree: &Tree) -> io::Result<()> {
    let options = Options::PTRACE_O_TRACESYSGOOD
        | Options::PTRACE_O_TRACECLONE
        | Options::PTRACE_O_TRACEFORK
        | Options::PTRACE_O_TRACEVFORK;
    let seize_any = || {
        let ids = tree.threads().filter_map(|it| it.file_name().to_str()?.parse().ok()).map(Pid::from_raw);
        ids.map(|id| ptrace::seize(id, options).and_then(|()| ptrace::interrupt(id))).reduce(Result::or)
    };
    let mut error = Errno::ESRCH;
    for _ in 0..ATTEMPTS {
        match seize_any() {
            Some(Ok(())) => {
                // A thread may have started another before it was seized. Seized ones are stopped, so this ends.
                while seize_any() == Some(Ok(())) {}
                return Ok(());
            }
            Some(Err(refusal)) => error = refusal,
            None => {}
        }
        std::thread::sleep(RETRY);
    }
    Err(io::Error::other(format!("ptrace: {error}")))
}

/// An event is only looked at, unless it must not be reported again. So the end of the tracer loses no signal and no exit status.
/// Returns whether it has ended because the command has.
fn trace(
    tree: &Tree,
    handler: &mut impl Handler,
    mut before: impl FnMut(Pid) -> nix::Result<()>,
    count: &dyn Fn(),
    goes_on: impl Fn() -> bool,
) -> bool {
    // A thread may be killed at any moment.
    let is_fatal = |error| ![Errno::ESRCH, Errno::ECHILD].contains(&error);
    let mut last_event = Instant::now();
    while let Some(which) = if goes_on() { Some(Id::All) } else { handler.awaited().map(Id::Pid) } {
        if handler.poll().is_err_and(is_fatal) {
            break;
        }
        let status = waitid(which, OWN | Flag::WEXITED | Flag::WSTOPPED | Flag::WNOWAIT);
        if status != Ok(WaitStatus::StillAlive) {
            last_event = Instant::now();
        }
        let handled = match status {
            Ok(WaitStatus::StillAlive) if handler.awaited().is_some_and(is_zombie) => break,
            Ok(WaitStatus::StillAlive) => {
                if last_event.elapsed() < handler.spin() {
                    std::thread::yield_now()
                } else {
                    std::thread::sleep(POLL)
                }
                Ok(())
            }
            Ok(WaitStatus::PtraceSyscall(id)) => before(id).and_then(|()| handler.stopped(id, count)),
            Ok(WaitStatus::PtraceEvent(id, signal, 0)) => ptrace::syscall(id, signal),
            Ok(WaitStatus::PtraceEvent(id, Signal::SIGTRAP, _)) => ptrace::syscall(id, None),
            Ok(WaitStatus::Exited(id, _) | WaitStatus::Signaled(id, ..)) if id.as_raw() != tree.leader => {
                waitid(Id::Pid(id), OWN | Flag::WEXITED).map(drop)
            }
            Ok(WaitStatus::Exited(..) | WaitStatus::Signaled(..)) | Err(Errno::ECHILD) => return true,
            // The command is paused, or nix cannot name a signal.
            _ => break,
        };
        if handled.is_err_and(is_fatal) {
            break;
        }
    }
    false
}

/// The exit of a process's first thread is not reported before those of the others.
fn is_zombie(thread: Pid) -> bool {
    fs::read_to_string(format!("/proc/{thread}/status")).is_ok_and(|status| status.contains("State:\tZ"))
}

/// Leaves a thread stopped.
pub(super) fn hold(thread: Pid) -> nix::Result<()> {
    waitid(Id::Pid(thread), OWN | Flag::WSTOPPED).map(drop)
}

/// The number and the first argument of the call that a thread is stopped in.
pub(super) fn call_of(thread: Pid) -> Option<(nix::libc::c_long, u64)> {
    let call = fs::read_to_string(format!("/proc/{thread}/syscall")).ok()?;
    let mut words = call.split(" 0x");
    Some((words.next()?.parse().ok()?, u64::from_str_radix(words.next()?, 16).ok()?))
}

/// Leads to what a thread has open under this descriptor, even if that has lost its name. The upper half of an `int` is arbitrary.
pub(super) fn open_as(thread: Pid, descriptor: u64) -> String {
    format!("/proc/{thread}/fd/{}", descriptor as i32)
}

pub(super) fn path_of(thread: Pid, descriptor: u64) -> Option<PathBuf> {
    fs::read_link(open_as(thread, descriptor)).ok()
}

/// Those of an open file.
#[cfg(target_arch = "x86_64")]
pub(super) fn position_and_flags(thread: Pid, descriptor: u64) -> Option<(u64, i32)> {
    let info = fs::read_to_string(format!("/proc/{thread}/fdinfo/{}", descriptor as i32)).ok()?;
    let field = |name| info.lines().find_map(|line| line.strip_prefix(name)).map(str::trim);
    Some((field("pos:")?.parse().ok()?, i32::from_str_radix(field("flags:")?, 8).ok()?))
}
