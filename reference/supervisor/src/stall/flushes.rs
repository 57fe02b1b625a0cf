//! Holds each thread that enters a flush.

use std::path::Path;
use std::time::{Duration, Instant};

use nix::libc;
use nix::sys::ptrace;
use nix::unistd::Pid;

use super::tracer::{Handler, call_of, hold, path_of};

/// The flush that only returns late.
#[derive(Clone, Copy)]
enum First {
    Awaited(Duration),
    Running(Pid, Duration),
    Done(Pid, Instant),
    Over,
}

pub(super) struct Flushes {
    chosen: fn(&Path) -> bool,
    first: First,
}

impl Flushes {
    pub(super) fn new(chosen: fn(&Path) -> bool, first: Option<Duration>) -> Self {
        Self { chosen, first: first.map_or(First::Over, First::Awaited) }
    }

    fn is_flushing(&self, thread: Pid) -> bool {
        match call_of(thread) {
            Some((libc::SYS_fsync | libc::SYS_fdatasync, file)) => {
                path_of(thread, file).is_some_and(|path| (self.chosen)(&path))
            }
            Some((libc::SYS_syncfs | libc::SYS_msync, _)) => true,
            _ => false,
        }
    }
}

impl Handler for Flushes {
    fn stopped(&mut self, thread: Pid, count: &dyn Fn()) -> nix::Result<()> {
        match self.first {
            _ if !self.is_flushing(thread) => ptrace::syscall(thread, None),
            First::Awaited(delay) => {
                self.first = First::Running(thread, delay);
                ptrace::syscall(thread, None)
            }
            First::Running(flusher, delay) if flusher == thread => {
                self.first = First::Done(thread, Instant::now() + delay);
                hold(thread)
            }
            _ => {
                count();
                hold(thread)
            }
        }
    }

    fn poll(&mut self) -> nix::Result<()> {
        match self.first {
            First::Done(thread, until) if Instant::now() >= until => {
                self.first = First::Over;
                ptrace::syscall(thread, None)
            }
            _ => Ok(()),
        }
    }
}
