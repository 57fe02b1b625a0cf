//! Makes the kernel skip an open, a read, a write or a flush, and return an error. This sets the registers of x86-64.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use nix::libc::{self, user_regs_struct as Registers};
use nix::sys::ptrace;
use nix::unistd::Pid;

use super::DiskError;
use super::registers::{Open, WRITES, is_entering};
use super::tracer::{Handler, hold, path_of, position_and_flags};

/// A disk runs out of space at the end of a sector, so a file's header is written whole or not at all.
const SECTOR: u64 = 512;

/// A disk takes time to give up, and the other threads go on meanwhile.
const FIRST_CALL: Duration = Duration::from_millis(80);

/// A JVM makes a great many calls before it reads its first file. Without a pause before each, it gets there a third sooner.
const SPIN: Duration = Duration::from_micros(300);

const FLUSHES: &[i64] = &[libc::SYS_fsync, libc::SYS_fdatasync, libc::SYS_syncfs];

const READS: &[i64] = &[
    libc::SYS_read,
    libc::SYS_pread64,
    libc::SYS_readv,
    libc::SYS_preadv,
    libc::SYS_preadv2,
    libc::SYS_sendfile,
    libc::SYS_splice,
    libc::SYS_copy_file_range,
];

/// With this number the kernel runs no call, and leaves the result as it is.
const NO_CALL: u64 = u64::MAX;

pub(super) struct Errors {
    chosen: Box<dyn FnMut(&Path) -> bool + Send>,
    error: DiskError,
    is_first: bool,
    /// The thread in the first call, and when that goes on.
    delayed: Option<(Pid, Instant)>,
    /// A thread within a short write, and the size that it asked for. It expects that register to be unchanged.
    shortened: Option<(Pid, u64)>,
}

impl Errors {
    pub(super) fn new(chosen: Box<dyn FnMut(&Path) -> bool + Send>, error: DiskError) -> Self {
        Self { chosen, error, is_first: true, delayed: None, shortened: None }
    }

    fn enters_chosen_call(&mut self, thread: Pid, registers: &Registers) -> bool {
        is_entering(registers)
            && file_of(self.error, thread, registers).is_some_and(|path| (self.chosen)(&path))
    }
}

/// The file of a call that can have this error. `None` for a standard stream, and for a directory that is being opened.
fn file_of(error: DiskError, thread: Pid, registers: &Registers) -> Option<PathBuf> {
    let call = registers.orig_rax.cast_signed();
    let can_fail = match error {
        DiskError::Full => WRITES.contains(&call) || call == libc::SYS_fallocate,
        DiskError::FailedFlush => FLUSHES.contains(&call),
        DiskError::FailedRead => READS.contains(&call),
        DiskError::FailedOpen => return Open::of(registers)?.path(thread).filter(|path| !path.is_dir()),
    };
    // Only this call names its destination first.
    let descriptor = if call == libc::SYS_sendfile { registers.rsi } else { registers.rdi };
    (can_fail && descriptor > libc::STDERR_FILENO as u64).then(|| path_of(thread, descriptor))?
}

impl Handler for Errors {
    fn stopped(&mut self, thread: Pid, count: &dyn Fn()) -> nix::Result<()> {
        let registers = ptrace::getregs(thread)?;
        if let Some((_, size)) = self.shortened.take_if(|(writer, _)| *writer == thread) {
            ptrace::setregs(thread, Registers { rdx: size, ..registers })?;
        } else if self.enters_chosen_call(thread, &registers) {
            count();
            let is_first = std::mem::take(&mut self.is_first);
            let changed = match is_first.then(|| short_size(thread, &registers)) {
                Some(Some(size)) => {
                    self.shortened = Some((thread, registers.rdx));
                    Registers { rdx: size, ..registers }
                }
                _ => Registers { orig_rax: NO_CALL, rax: result(self.error), ..registers },
            };
            ptrace::setregs(thread, changed)?;
            if is_first {
                self.delayed = Some((thread, Instant::now() + FIRST_CALL));
                return hold(thread);
            }
        }
        ptrace::syscall(thread, None)
    }

    fn poll(&mut self) -> nix::Result<()> {
        let due = self.delayed.take_if(|(_, until)| Instant::now() >= *until);
        due.map_or(Ok(()), |(thread, _)| ptrace::syscall(thread, None))
    }

    fn spin(&self) -> Duration {
        match self.error {
            DiskError::FailedRead | DiskError::FailedOpen if self.is_first => SPIN,
            _ => Duration::ZERO,
        }
    }

    fn awaited(&self) -> Option<Pid> {
        self.shortened.map(|(thread, _)| thread)
    }
}

fn result(error: DiskError) -> u64 {
    let code = match error {
        DiskError::Full => libc::ENOSPC,
        DiskError::FailedFlush | DiskError::FailedRead => libc::EIO,
        DiskError::FailedOpen => libc::EMFILE,
    };
    (-i64::from(code)).cast_unsigned()
}

/// What is left of the sector in which a write begins, if it is longer than that.
fn short_size(thread: Pid, registers: &Registers) -> Option<u64> {
    let position = match registers.orig_rax.cast_signed() {
        libc::SYS_pwrite64 => registers.r10,
        libc::SYS_write => position_and_flags(thread, registers.rdi)?.0,
        _ => return None,
    };
    Some(SECTOR - position % SECTOR).filter(|size| *size < registers.rdx)
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::process::Command;

    use super::*;
    use crate::process::tests::until;
    use crate::{Process, Stall};

    /// It appends 1,000 bytes to both files, flushes and reads them, and lists a folder, once for each of two signs.
    const WRITER: &str =
        "mkdir folder; touch ready; for sign in 1 2; do until [ -e go$sign ]; do sleep 0.01; done
        head -c 1000 /dev/zero | tee -a log other > /dev/null; sync log other; sha1sum log other > /dev/null
        ls folder; touch done$sign; done 2> errors";

    /// The sizes of both files and the writer's errors, after a turn in which `log` fails and one in which it does not.
    fn after(error: DiskError) -> ([usize; 2], String) {
        let folder = tempfile::tempdir().unwrap();
        let path = |name: &str| folder.path().join(name);
        let process =
            Process::start(Command::new("sh").args(["-c", WRITER]).env("LC_ALL", "C").current_dir(&folder))
                .unwrap();
        let turn = |sign| {
            fs::write(path(&format!("go{sign}")), "").unwrap();
            until("its turn ends", || path(&format!("done{sign}")).exists());
        };
        until("it runs", || path("ready").exists());
        let chosen = Box::new(|path: &Path| ["log", "errors", "folder"].iter().any(|it| path.ends_with(it)));
        let stall = Stall::failing(process.tree(), Duration::from_secs(600), chosen, error).unwrap();
        turn(1);
        assert!(stall.held() > 0);
        drop(stall);
        turn(2);
        let read = |name| fs::read_to_string(path(name)).unwrap();
        (["log", "other"].map(|name| read(name).len()), read("errors"))
    }

    #[test]
    fn full_disk_takes_the_rest_of_a_sector() {
        let (sizes, errors) = after(DiskError::Full);
        assert_eq!((sizes, errors.lines().count()), ([1512, 2000], 1), "{errors}");
        assert!(errors.contains("No space left on device"), "{errors}");
    }

    #[test]
    fn failed_read_leaves_the_writes_and_other_files_alone() {
        let (sizes, errors) = after(DiskError::FailedRead);
        assert_eq!((sizes, errors.as_str()), ([2000, 2000], "sha1sum: log: Input/output error\n"));
    }

    #[test]
    fn failed_open_creates_no_file_and_spares_directories() {
        let (sizes, errors) = after(DiskError::FailedOpen);
        assert_eq!((sizes, errors.lines().count()), ([1000, 2000], 3), "{errors}");
        assert!(errors.lines().all(|line| line.contains("log") && line.ends_with("Too many open files")));
    }

    #[test]
    fn failed_flush_leaves_the_writes_alone() {
        let (sizes, errors) = after(DiskError::FailedFlush);
        assert_eq!((sizes, errors.lines().count()), ([2000, 2000], 1), "{errors}");
        assert!(errors.contains("Input/output error"), "{errors}");
    }
}
