//! Delays random calls on files, before or after they take effect. Threads then overtake each other in the middle of their work.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use fastrand::Rng;
use nix::libc;
use nix::sys::ptrace;
use nix::unistd::Pid;

use super::tracer::{Handler, Losses, call_of, hold, path_of};

/// One in so many stops is delayed, for up to so many milliseconds. Frequent calls would otherwise take all the time.
type Odds = (u32, u64);

const RARE: Odds = (4, 300);
const FLUSH: Odds = (8, 300);
const FREQUENT: Odds = (16, 100);

/// On a busy machine a traced thread hardly gets on, and would overtake no other. So it runs untraced for a while after each few stops.
const UNTRACED: Duration = Duration::from_millis(200);
const STOPS: u32 = 12;

/// A flush or a rare call is often one of a series, so more stops follow it.
const STOPS_IN_SERIES: u32 = 64;

pub(super) struct Delays {
    rng: Rng,
    /// Each with the time at which it goes on, or is traced again.
    held: Vec<(Pid, Instant)>,
    untraced: Vec<(Pid, Instant)>,
    stops_left: BTreeMap<Pid, u32>,
}

impl Delays {
    pub(super) fn new(seed: u64) -> Self {
        Self {
            rng: Rng::with_seed(seed),
            held: Vec::new(),
            untraced: Vec::new(),
            stops_left: BTreeMap::new(),
        }
    }

    fn stop_tracing(&mut self, thread: Pid) -> nix::Result<()> {
        self.stops_left.remove(&thread);
        self.untraced.push((thread, Instant::now() + UNTRACED));
        ptrace::cont(thread, None)
    }

    fn draw(&mut self, thread: Pid) -> Option<Duration> {
        let (call, descriptor) = call_of(thread)?;
        let (one_in, longest) = odds(call)?;
        if (one_in, longest) != FREQUENT {
            self.stops_left.insert(thread, STOPS_IN_SERIES);
        }
        let takes_sockets = [libc::SYS_read, libc::SYS_write, libc::SYS_writev].contains(&call);
        let is_file = || {
            descriptor > libc::STDERR_FILENO as u64
                && path_of(thread, descriptor).is_some_and(|path| path.is_absolute())
        };
        (self.rng.u32(..one_in) == 0 && (!takes_sockets || is_file()))
            .then(|| Duration::from_millis(self.rng.u64(1..=longest)))
    }
}

fn odds(call: libc::c_long) -> Option<Odds> {
    match call {
        libc::SYS_renameat2 | libc::SYS_unlinkat | libc::SYS_mkdirat | libc::SYS_ftruncate => Some(RARE),
        #[cfg(any(target_arch = "x86_64", target_arch = "aarch64"))]
        libc::SYS_renameat => Some(RARE),
        #[cfg(target_arch = "x86_64")]
        libc::SYS_rename | libc::SYS_unlink | libc::SYS_mkdir | libc::SYS_rmdir => Some(RARE),
        libc::SYS_fsync | libc::SYS_fdatasync | libc::SYS_syncfs | libc::SYS_msync => Some(FLUSH),
        libc::SYS_openat | libc::SYS_getdents64 => Some(FREQUENT),
        libc::SYS_read | libc::SYS_pread64 | libc::SYS_preadv | libc::SYS_preadv2 => Some(FREQUENT),
        libc::SYS_write | libc::SYS_writev | libc::SYS_pwrite64 | libc::SYS_pwritev => Some(FREQUENT),
        #[cfg(target_arch = "x86_64")]
        libc::SYS_open | libc::SYS_sendfile => Some(FREQUENT),
        _ => None,
    }
}

impl Handler for Delays {
    const LOSSES: Option<Losses> = None;

    fn stopped(&mut self, thread: Pid, count: &dyn Fn()) -> nix::Result<()> {
        if let Some(delay) = self.draw(thread) {
            self.held.push((thread, Instant::now() + delay));
            count();
            return hold(thread);
        }
        let left = self.stops_left.entry(thread).or_insert(STOPS);
        *left -= 1;
        if *left > 0 { ptrace::syscall(thread, None) } else { self.stop_tracing(thread) }
    }

    fn poll(&mut self) -> nix::Result<()> {
        let now = Instant::now();
        let due =
            |all: &mut Vec<(Pid, Instant)>| Some(all.swap_remove(all.iter().position(|it| it.1 <= now)?).0);
        due(&mut self.held).map_or(Ok(()), |thread| self.stop_tracing(thread))?;
        due(&mut self.untraced).map_or(Ok(()), ptrace::interrupt)
    }
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::process::Command;

    use super::*;
    use crate::process::tests::until;
    use crate::{Process, Stall};

    fn delayed(script: &str) -> (Stall, Process, tempfile::TempDir) {
        let folder = tempfile::tempdir().unwrap();
        let process = Process::start(Command::new("sh").args(["-c", script]).current_dir(&folder)).unwrap();
        until("it runs", || fs::metadata(folder.path().join("log")).is_ok_and(|it| it.len() > 0));
        (Stall::delaying(process.tree(), Duration::from_secs(600), 1).unwrap(), process, folder)
    }

    #[test]
    fn delays_recur_and_each_call_takes_effect_once() {
        let (stall, _process, folder) =
            delayed("i=0; while :; do i=$((i + 1)); echo $i; done | tee log > /dev/null");
        until("it is delayed again", || stall.held() > 1);
        let log = fs::read_to_string(folder.path().join("log")).unwrap();
        let (whole, _) = log.rsplit_once('\n').unwrap();
        assert!(whole.lines().zip(1..).all(|(line, number)| line == number.to_string()));
    }

    #[test]
    fn read_of_a_pipe_is_never_delayed() {
        let (reader, _writer) = std::io::pipe().unwrap();
        let mut child = Command::new("cat").arg("/dev/stdin").stdin(reader).spawn().unwrap();
        let thread = Pid::from_raw(child.id().cast_signed());
        until("it reads", || {
            path_of(thread, 3).is_some_and(|path| path.is_relative())
                && call_of(thread).is_some_and(|it| it.1 == 3)
        });
        let mut delays = Delays::new(1);
        assert_eq!((0..200).find_map(|_| delays.draw(thread)), None);
        child.kill().unwrap();
        child.wait().unwrap();
    }
}
