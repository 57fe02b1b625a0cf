//! Holds the flushes of a command's processes, as a stalled disk does. Their other threads go on.
//!
//! A thread of ours traces their system calls, and leaves each thread stopped that enters a flush. The kernel resumes them all when
//! that thread ends. So nothing is traced outside a stall, and the program needs no change.

use std::io;
use std::path::Path;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, mpsc};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use crate::Tree;

/// It ends by itself after its time, when it is dropped, and when a process is paused or gets a real-time signal.
#[derive(Debug)]
pub struct Stall {
    /// The tracer ends when its channel is closed.
    running: Option<(mpsc::Sender<()>, JoinHandle<()>)>,
    held: Arc<AtomicUsize>,
}

impl Stall {
    /// Holds `fsync` and `fdatasync` of the files that are `chosen`, and each `syncfs` and `msync`.
    /// With `first`, the first flush is carried out, and returns that much later. It does not cover what is written meanwhile.
    ///
    /// # Errors
    /// If no thread can be traced.
    pub fn begin(
        tree: &Tree,
        time: Duration,
        chosen: fn(&Path) -> bool,
        first: Option<Duration>,
    ) -> io::Result<Self> {
        let (tree, (keep, kept), (report, reported)) = (tree.clone(), mpsc::channel(), mpsc::channel());
        let held = Arc::new(AtomicUsize::new(0));
        let count = Arc::clone(&held);
        let thread = std::thread::Builder::new().name("stall".to_owned()).spawn(move || {
            // The caller waits for this. After an error there is nothing to trace.
            _ = report.send(tracer::attach(&tree));
            let began = Instant::now();
            let goes_on = || began.elapsed() < time && kept.try_recv() == Err(mpsc::TryRecvError::Empty);
            tracer::hold_flushes(&tree, chosen, first, &count, goes_on);
        })?;
        let stall = Self { running: Some((keep, thread)), held };
        reported.recv().map_err(io::Error::other)?.map(|()| stall)
    }

    /// How many flushes it has held so far.
    pub fn held(&self) -> usize {
        self.held.load(Ordering::Relaxed)
    }
}

impl Drop for Stall {
    fn drop(&mut self) {
        if let Some((keep, thread)) = self.running.take() {
            drop(keep);
            // A panic has been printed, and has ended the stall too.
            _ = thread.join();
        }
    }
}

#[cfg(not(target_os = "linux"))]
mod tracer {
    use super::{AtomicUsize, Duration, Path, Tree, io};

    pub(super) fn attach(_: &Tree) -> io::Result<()> {
        Err(io::Error::other("it needs Linux"))
    }

    pub(super) fn hold_flushes(
        _: &Tree,
        _: fn(&Path) -> bool,
        _: Option<Duration>,
        _: &AtomicUsize,
        _: impl Fn() -> bool,
    ) {
    }
}

#[cfg(target_os = "linux")]
mod tracer {
    use std::fs;

    use nix::errno::Errno;
    use nix::libc;
    use nix::sys::ptrace::{self, Options};
    use nix::sys::signal::Signal;
    use nix::sys::wait::{Id, WaitPidFlag as Flag, WaitStatus, waitid};
    use nix::unistd::Pid;

    use super::{AtomicUsize, Duration, Instant, Ordering, Path, Tree, io};

    /// Each system call waits for the tracer twice.
    const POLL: Duration = Duration::from_micros(50);

    /// An earlier tracer lets go a moment after it has been joined.
    const ATTEMPTS: usize = 10;
    const RETRY: Duration = Duration::from_millis(10);

    /// The flush that only returns late. A thread stops as it enters a system call, and again as it leaves.
    #[derive(Clone, Copy)]
    enum First {
        Awaited(Duration),
        Running(Pid, Duration),
        Done(Pid, Instant),
        Over,
    }

    /// Single threads may be exiting, or be traced already because their parent is.
    pub(super) fn attach(tree: &Tree) -> io::Result<()> {
        let options = Options::PTRACE_O_TRACESYSGOOD
            | Options::PTRACE_O_TRACECLONE
            | Options::PTRACE_O_TRACEFORK
            | Options::PTRACE_O_TRACEVFORK;
        let mut error = Errno::ESRCH;
        for _ in 0..ATTEMPTS {
            let ids =
                tree.threads().filter_map(|it| it.file_name().to_str()?.parse().ok()).map(Pid::from_raw);
            let results = ids.map(|id| ptrace::seize(id, options).and_then(|()| ptrace::interrupt(id)));
            match results.reduce(Result::or) {
                Some(Ok(())) => return Ok(()),
                Some(Err(refusal)) => error = refusal,
                None => {}
            }
            std::thread::sleep(RETRY);
        }
        Err(io::Error::other(format!("ptrace: {error}")))
    }

    /// An event is only looked at, unless it must not be reported again. So the end of the tracer loses no signal and no exit status.
    pub(super) fn hold_flushes(
        tree: &Tree,
        chosen: fn(&Path) -> bool,
        first: Option<Duration>,
        held: &AtomicUsize,
        goes_on: impl Fn() -> bool,
    ) {
        let own = Flag::__WALL | Flag::__WNOTHREAD | Flag::WNOHANG;
        let mut first = first.map_or(First::Over, First::Awaited);
        while goes_on() {
            if let First::Done(id, until) = first
                && Instant::now() >= until
            {
                first = First::Over;
                if ptrace::syscall(id, None).is_err_and(|error| error != Errno::ESRCH) {
                    break;
                }
            }
            let handled = match waitid(Id::All, own | Flag::WEXITED | Flag::WSTOPPED | Flag::WNOWAIT) {
                Ok(WaitStatus::StillAlive) => {
                    std::thread::sleep(POLL);
                    Ok(())
                }
                Ok(WaitStatus::PtraceSyscall(id)) if is_flush(id, chosen) => {
                    let hold = || waitid(Id::Pid(id), own | Flag::WSTOPPED).map(drop);
                    match first {
                        First::Awaited(delay) => {
                            first = First::Running(id, delay);
                            ptrace::syscall(id, None)
                        }
                        First::Running(flusher, delay) if flusher == id => {
                            first = First::Done(id, Instant::now() + delay);
                            hold()
                        }
                        _ => {
                            held.fetch_add(1, Ordering::Relaxed);
                            hold()
                        }
                    }
                }
                Ok(WaitStatus::PtraceEvent(id, signal, 0)) => ptrace::syscall(id, signal),
                Ok(WaitStatus::PtraceSyscall(id) | WaitStatus::PtraceEvent(id, Signal::SIGTRAP, _)) => {
                    ptrace::syscall(id, None)
                }
                Ok(WaitStatus::Exited(id, _) | WaitStatus::Signaled(id, ..))
                    if id.as_raw() != tree.leader =>
                {
                    waitid(Id::Pid(id), own | Flag::WEXITED).map(drop)
                }
                // The command has exited or is paused, or nix cannot name a signal.
                _ => break,
            };
            // A thread may be killed at any moment.
            if handled.is_err_and(|error| ![Errno::ESRCH, Errno::ECHILD].contains(&error)) {
                break;
            }
        }
    }

    fn is_flush(thread: Pid, chosen: fn(&Path) -> bool) -> bool {
        let call = fs::read_to_string(format!("/proc/{thread}/syscall")).unwrap_or_default();
        let mut words = call.split(" 0x");
        match words.next().and_then(|number| number.parse().ok()) {
            Some(libc::SYS_fsync | libc::SYS_fdatasync) => words
                .next()
                .and_then(|file| u64::from_str_radix(file, 16).ok())
                .and_then(|file| fs::read_link(format!("/proc/{thread}/fd/{file}")).ok())
                .is_some_and(|path| chosen(&path)),
            Some(libc::SYS_syncfs | libc::SYS_msync) => true,
            _ => false,
        }
    }
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use std::process::Command;

    use super::*;
    use crate::process::tests::until;
    use crate::{Process, Signal};

    const LONG: Duration = Duration::from_secs(600);

    /// It flushes `other` and then `log`, and goes on while the second waits.
    const WRITER: &str = "trap 'touch signalled' USR1 40; touch log other
        until [ -e go ]; do sleep 0.01; done
        sync other; touch passed; (trap '' USR1 40; exec sync log) &
        until wait; do :; done; touch flushed; while :; do sleep 0.01; done";

    struct Writer {
        process: Process,
        folder: tempfile::TempDir,
    }

    impl Writer {
        fn stalled(time: Duration) -> (Self, Stall) {
            Self::with(|tree| Stall::begin(tree, time, |path| path.ends_with("log"), None))
        }

        fn with(begin: impl Fn(&Tree) -> io::Result<Stall>) -> (Self, Stall) {
            let folder = tempfile::tempdir().unwrap();
            let process =
                Process::start(Command::new("sh").args(["-c", WRITER]).current_dir(&folder)).unwrap();
            let writer = Self { process, folder };
            writer.await_file("other");
            let stall = begin(writer.process.tree()).unwrap();
            std::fs::write(writer.folder.path().join("go"), "").unwrap();
            (writer, stall)
        }

        fn has(&self, name: &str) -> bool {
            self.folder.path().join(name).exists()
        }

        fn await_file(&self, name: &str) {
            until(name, || self.has(name));
        }

        fn signal(&self, name: &str) {
            let script = format!("kill -{name} {}", self.process.id());
            assert!(Command::new("sh").args(["-c", &script]).status().unwrap().success());
        }
    }

    #[test]
    fn only_the_chosen_flush_waits_and_signals_arrive() {
        let (mut writer, stall) = Writer::stalled(LONG);
        until("it flushes", || stall.held() > 0);
        writer.signal("USR1");
        until("the signal arrives", || {
            assert_eq!(writer.process.ended().unwrap(), None);
            writer.has("signalled")
        });
        assert!(writer.has("passed") && !writer.has("flushed"));
        assert_eq!(stall.held(), 1);
        drop(stall);
        writer.await_file("flushed");
    }

    #[test]
    fn first_flush_returns_and_the_next_waits() {
        let (writer, stall) =
            Writer::with(|tree| Stall::begin(tree, LONG, |_| true, Some(Duration::from_millis(20))));
        until("it flushes", || stall.held() > 0);
        assert!(writer.has("passed") && !writer.has("flushed"));
    }

    #[test]
    fn it_ends_by_itself() {
        let (writer, _stall) = Writer::stalled(Duration::from_millis(200));
        writer.await_file("flushed");
    }

    #[test]
    fn real_time_signal_is_not_lost() {
        let (writer, stall) = Writer::stalled(LONG);
        until("it flushes", || stall.held() > 0);
        writer.signal("40");
        writer.await_file("signalled");
    }

    #[test]
    fn stalled_process_can_be_paused() {
        let (writer, stall) = Writer::stalled(LONG);
        until("it flushes", || stall.held() > 0);
        writer.process.signal(Signal::STOP).unwrap();
        let status = format!("/proc/{}/status", writer.process.id());
        until("it is paused", || std::fs::read_to_string(&status).unwrap().contains("(stopped)"));
        writer.process.signal(Signal::CONT).unwrap();
        writer.await_file("flushed");
    }

    #[test]
    fn kill_comes_before_the_flush_and_keeps_its_status() {
        let (mut writer, stall) = Writer::stalled(LONG);
        until("it flushes", || stall.held() > 0);
        writer.process.kill().unwrap();
        drop(stall);
        assert_eq!(writer.process.exited().unwrap().unwrap().to_string(), "signal: 9 (SIGKILL)");
        assert!(!writer.has("flushed"));
    }
}
