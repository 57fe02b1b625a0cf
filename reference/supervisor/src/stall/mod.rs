//! Holds the flushes of a command's processes, as a stalled disk does, or holds, delays or fails their calls on files. Their other threads go on.
//!
//! A thread of ours traces their system calls, and leaves each thread stopped that enters a flush. The kernel resumes them all when
//! that thread ends. So nothing is traced outside a stall, and the program needs no change.

#[cfg(all(target_os = "linux", target_arch = "x86_64"))]
mod changes;
#[cfg(target_os = "linux")]
mod delays;
#[cfg(all(target_os = "linux", target_arch = "x86_64"))]
mod durability;
#[cfg(all(target_os = "linux", target_arch = "x86_64"))]
mod errors;
#[cfg(target_os = "linux")]
mod flushes;
#[cfg(all(target_os = "linux", target_arch = "x86_64"))]
mod registers;
#[cfg(target_os = "linux")]
mod tracer;
#[cfg_attr(not(all(target_os = "linux", target_arch = "x86_64")), allow(dead_code))]
mod unflushed;

use std::io;
use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, mpsc};
use std::thread::JoinHandle;
use std::time::Duration;

pub use unflushed::Unflushed;
pub(crate) use unflushed::UnflushedSlot;

use crate::Tree;

/// How a disk fails.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum DiskError {
    /// Writes get `ENOSPC`. The first ends short instead, if it goes beyond its sector.
    Full,
    /// Flushes are not carried out, and get `EIO`.
    FailedFlush,
    /// Reads get `EIO`, also those that the kernel passes on to another file or a socket.
    FailedRead,
    /// Opening or creating a file gets `EMFILE`. Directories can still be opened.
    FailedOpen,
}

/// What a call has done to a file or a directory.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum FileChange {
    /// It is new, or was emptied as it was opened.
    Create,
    /// Another is about to get this name. The thread is entering the call.
    BeforeRename,
    /// It has got this name, by a rename or a link.
    Rename,
    /// Its length was set.
    Truncate,
    /// It is gone.
    Remove,
}

type ChooseChange = Box<dyn FnMut(FileChange, &Path) -> bool + Send>;

/// It ends by itself after its time, when it is dropped, and when a process is paused or gets a real-time signal.
#[derive(Debug)]
pub struct Stall {
    /// The tracer ends when its channel is closed.
    running: Option<(mpsc::Sender<()>, JoinHandle<io::Result<()>>)>,
    held: Arc<AtomicUsize>,
    pauses: Arc<AtomicBool>,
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
        #[cfg(target_os = "linux")]
        return tracer::spawn(tree, time, flushes::Flushes::new(chosen, first));
        #[cfg(not(target_os = "linux"))]
        {
            _ = (tree, time, chosen, first);
            Err(io::Error::other("it needs Linux"))
        }
    }

    /// Delays random calls that open, read, write, flush, truncate, rename or remove files, each for up to 300 ms.
    ///
    /// # Errors
    /// If no thread can be traced.
    pub fn delaying(tree: &Tree, time: Duration, seed: u64) -> io::Result<Self> {
        #[cfg(target_os = "linux")]
        return tracer::spawn(tree, time, delays::Delays::new(seed));
        #[cfg(not(target_os = "linux"))]
        {
            _ = (tree, time, seed);
            Err(io::Error::other("it needs Linux"))
        }
    }

    /// Fails the calls on the files that are `chosen`, but not on standard output and error. `chosen` is asked once for each call.
    /// The first one is slow, too.
    ///
    /// # Errors
    /// If no thread can be traced.
    pub fn failing(
        tree: &Tree,
        time: Duration,
        chosen: Box<dyn FnMut(&Path) -> bool + Send>,
        error: DiskError,
    ) -> io::Result<Self> {
        #[cfg(all(target_os = "linux", target_arch = "x86_64"))]
        return tracer::spawn(tree, time, errors::Errors::new(chosen, error));
        #[cfg(not(all(target_os = "linux", target_arch = "x86_64")))]
        {
            _ = (tree, time, chosen, error);
            Err(io::Error::other("it needs Linux on x86-64"))
        }
    }

    /// Holds one thread at the first change that is `chosen`. A kill then comes before that thread's next call.
    ///
    /// # Errors
    /// If no thread can be traced.
    pub fn at_change(tree: &Tree, time: Duration, chosen: ChooseChange) -> io::Result<Self> {
        #[cfg(all(target_os = "linux", target_arch = "x86_64"))]
        return tracer::spawn(tree, time, changes::Changes::new(chosen));
        #[cfg(not(all(target_os = "linux", target_arch = "x86_64")))]
        {
            _ = (tree, time, chosen);
            Err(io::Error::other("it needs Linux on x86-64"))
        }
    }

    /// How many calls it has held, failed or cut short so far.
    pub fn held(&self) -> usize {
        self.held.load(Ordering::Relaxed)
    }

    /// If it ends by itself after it has affected a call, the processes are paused, so they never see their disk recover.
    /// A JVM sends itself a real-time signal when it closes a socket that a thread is reading.
    #[doc(hidden)]
    pub fn pause_at_early_end(&self) {
        self.pauses.store(true, Ordering::Relaxed);
    }

    /// Ends it, as dropping it does.
    ///
    /// # Errors
    /// If it ended early and the processes could not be [paused](Self::pause_at_early_end).
    #[doc(hidden)]
    pub fn end(&mut self) -> io::Result<()> {
        let Some((keep, thread)) = self.running.take() else { return Ok(()) };
        drop(keep);
        // A panic has been printed, and has ended the stall too.
        thread.join().unwrap_or(Ok(()))
    }
}

impl Drop for Stall {
    fn drop(&mut self) {
        // Whoever asks for a pause calls `end`.
        _ = self.end();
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

        fn await_pause(&self) {
            let status = format!("/proc/{}/status", self.process.id());
            until("it is paused", || std::fs::read_to_string(&status).unwrap().contains("(stopped)"));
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
    fn early_end_can_pause_the_processes() {
        let (writer, stall) = Writer::stalled(LONG);
        stall.pause_at_early_end();
        until("it flushes", || stall.held() > 0);
        writer.signal("40");
        writer.await_pause();
        assert!(!writer.has("flushed"));
    }

    #[test]
    fn requested_end_pauses_nothing() {
        let (writer, stall) = Writer::stalled(LONG);
        stall.pause_at_early_end();
        until("it flushes", || stall.held() > 0);
        drop(stall);
        writer.await_file("flushed");
    }

    #[test]
    fn stalled_process_can_be_paused() {
        let (writer, stall) = Writer::stalled(LONG);
        until("it flushes", || stall.held() > 0);
        writer.process.signal(Signal::STOP).unwrap();
        writer.await_pause();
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
