//! Tells from a command's calls what is [`Unflushed`]. This reads the registers of x86-64.

use std::collections::BTreeMap;
use std::fs::{self, File, OpenOptions};
use std::io::ErrorKind::NotFound;
use std::ops::Range;
use std::os::fd::AsRawFd;
use std::os::unix::fs::FileExt;
use std::path::Path;

use nix::libc::{self, user_regs_struct as Registers};
use nix::sys::ptrace;
use nix::unistd::Pid;
use rustix::process::{Resource, getrlimit};

use super::registers::{Open, WORKING_DIRECTORY, WRITES, is_entering, may_create, path_at};
use super::tracer::{Losses, open_as, position_and_flags};
use super::unflushed::{FileId, Rename, Unflushed, id_of};

/// The code segment of 64-bit programs. Others number their calls differently.
const LONG_MODE: u64 = 0x33;

/// These cannot be undone. A journal keeps their order, so the renames before them must stay too.
const OTHER_CHANGES: &[i64] = &[
    libc::SYS_truncate,
    libc::SYS_ftruncate,
    libc::SYS_mkdir,
    libc::SYS_mkdirat,
    libc::SYS_mknod,
    libc::SYS_mknodat,
    libc::SYS_link,
    libc::SYS_linkat,
    libc::SYS_symlink,
    libc::SYS_symlinkat,
    libc::SYS_unlink,
    libc::SYS_unlinkat,
    libc::SYS_rmdir,
];

/// These may flush or change files in ways that the registers do not show.
const OPAQUE: &[i64] = &[libc::SYS_io_uring_enter, libc::SYS_io_submit, libc::SYS_openat2];

/// What a call has done once it succeeds.
enum Call {
    FlushesFile(FileId),
    /// It flushes a directory, or is a rename that cannot be undone.
    KeepsRenames,
    FlushesAll,
    /// It opens a file with `O_TRUNC`.
    Empties,
    /// It changes the file in a way that is not undone.
    Resizes(FileId),
    Renames,
}

/// Dropping it ends what is known.
pub(super) struct Durability {
    unflushed: Unflushed,
    losses: Losses,
    /// The call that each thread is in, if it matters.
    calls: BTreeMap<Pid, Call>,
}

impl Durability {
    pub(super) fn new(unflushed: Unflushed, losses: Losses) -> Self {
        Self { unflushed, losses, calls: BTreeMap::new() }
    }

    /// Must see each stop before a handler changes the call.
    pub(super) fn stopped(&mut self, thread: Pid) -> nix::Result<()> {
        let (registers, call) = (ptrace::getregs(thread)?, self.calls.remove(&thread));
        // Another thread's rename may come before or after it.
        if OTHER_CHANGES.contains(&registers.orig_rax.cast_signed()) || may_create(&registers) {
            self.unflushed.state().keep_renames();
        }
        if is_entering(&registers) {
            let entered = self.enter(thread, &registers);
            self.calls.extend(entered.map(|call| (thread, call)));
        } else if let Some(call) = call {
            self.leave(thread, &call, registers.rax.cast_signed());
        }
        Ok(())
    }

    fn enter(&self, thread: Pid, registers: &Registers) -> Option<Call> {
        let (number, mut state) = (registers.orig_rax.cast_signed(), self.unflushed.state());
        if state.is_over || registers.cs != LONG_MODE || OPAQUE.contains(&number) {
            state.is_over = true;
            state.flush_all();
            return None;
        }
        match number {
            libc::SYS_fsync | libc::SYS_fdatasync => {
                Some(match fs::metadata(open_as(thread, registers.rdi)) {
                    Ok(file) if file.is_dir() => Call::KeepsRenames,
                    Ok(file) => Call::FlushesFile(id_of(&file)),
                    Err(_) => Call::FlushesAll,
                })
            }
            libc::SYS_ftruncate | libc::SYS_fallocate => Some(
                fs::metadata(open_as(thread, registers.rdi))
                    .map_or(Call::FlushesAll, |it| Call::Resizes(id_of(&it))),
            ),
            libc::SYS_sync | libc::SYS_syncfs | libc::SYS_msync | libc::SYS_truncate => {
                Some(Call::FlushesAll)
            }
            _ if WRITES.contains(&number) => {
                let path = open_as(thread, registers.rdi);
                let file = fs::metadata(&path).ok().filter(fs::Metadata::is_file)?;
                match buffered_write(thread, registers, file.len()) {
                    Some(bytes) => state.begin_write(id_of(&file), &bytes, || open(&path)),
                    None => return Some(Call::FlushesFile(id_of(&file))),
                }
                None
            }
            libc::SYS_rename | libc::SYS_renameat | libc::SYS_renameat2 if self.losses == Losses::All => {
                let Some(rename) = rename_of(thread, registers) else {
                    state.keep_renames();
                    return Some(Call::KeepsRenames);
                };
                state.begin_rename(rename);
                Some(Call::Renames)
            }
            _ => Open::of(registers).filter(|it| it.flags & libc::O_TRUNC != 0).map(|_| Call::Empties),
        }
    }

    fn leave(&self, thread: Pid, call: &Call, result: i64) {
        let mut state = self.unflushed.state();
        match *call {
            Call::Renames if result < 0 => state.cancel_rename(thread.as_raw()),
            _ if result < 0 => {}
            Call::FlushesFile(id) => state.flush_file(id),
            Call::KeepsRenames => state.keep_renames(),
            Call::FlushesAll => state.flush_all(),
            Call::Renames => state.end_rename(thread.as_raw()),
            Call::Resizes(id) => state.keep_writes(id),
            Call::Empties => match fs::metadata(open_as(thread, result.cast_unsigned())) {
                Ok(file) => state.keep_writes(id_of(&file)),
                Err(_) => state.flush_all(),
            },
        }
    }
}

impl Drop for Durability {
    fn drop(&mut self) {
        self.unflushed.state().is_over = true;
    }
}

/// Leaves the upper half of this process's descriptors to its sockets.
fn open(path: impl AsRef<Path>) -> Option<File> {
    let limit = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
    let file = OpenOptions::new().read(true).write(true).open(path).ok()?;
    u64::try_from(file.as_raw_fd()).is_ok_and(|it| it < limit / 2).then_some(file)
}

/// The bytes of its file that a thread is about to write. `None` if they may be durable when the call returns.
fn buffered_write(thread: Pid, registers: &Registers, size: u64) -> Option<Range<u64>> {
    let &Registers { rdi: descriptor, rsi: address, rdx: count, r10: offset, r9: options, .. } = registers;
    let number = registers.orig_rax.cast_signed();
    let (position, flags) = position_and_flags(thread, descriptor)?;
    // `O_SYNC` has the first bit too.
    if flags & (libc::O_DSYNC | libc::O_DIRECT) != 0 || number == libc::SYS_pwritev2 && options as i32 != 0 {
        return None;
    }
    let start = match number {
        _ if flags & libc::O_APPEND != 0 => size,
        libc::SYS_write | libc::SYS_writev => position,
        _ if offset.cast_signed() == -1 => position,
        _ => offset,
    };
    let length = match number {
        libc::SYS_write | libc::SYS_pwrite64 => count,
        _ => vectors_length(thread, address, count)?,
    };
    Some(start..start.checked_add(length)?)
}

/// The sum of the lengths in an array of `iovec`.
fn vectors_length(thread: Pid, address: u64, count: u64) -> Option<u64> {
    let mut bytes = vec![0; 16 * usize::try_from(count).ok().filter(|it| *it <= libc::UIO_MAXIOV as usize)?];
    File::open(format!("/proc/{thread}/mem")).ok()?.read_exact_at(&mut bytes, address).ok()?;
    let mut lengths = bytes.as_chunks().0.iter().skip(1).step_by(2).map(|it| u64::from_ne_bytes(*it));
    lengths.try_fold(0, u64::checked_add)
}

/// The rename that a thread is entering, if it moves a regular file and can be undone.
fn rename_of(thread: Pid, registers: &Registers) -> Option<Rename> {
    let &Registers { rdi: first, rsi: second, rdx: third, r10: fourth, r8: flags, .. } = registers;
    let names = match registers.orig_rax.cast_signed() {
        libc::SYS_rename => [(WORKING_DIRECTORY, first), (WORKING_DIRECTORY, second)],
        libc::SYS_renameat2 if flags as u32 & !libc::RENAME_NOREPLACE != 0 => return None,
        _ => [(first, second), (third, fourth)],
    };
    let [from, to] = names.map(|(directory, name)| path_at(thread, directory, name));
    let (from, to) = (from?, to?);
    let file = id_of(&fs::symlink_metadata(&from).ok().filter(fs::Metadata::is_file)?);
    let replaced = match fs::symlink_metadata(&to) {
        Ok(old) if old.is_file() && id_of(&old) != file => Some(open(&to)?),
        Err(error) if error.kind() == NotFound => None,
        _ => return None,
    };
    Some(Rename { file, from, to, replaced, caller: Some(thread.as_raw()) })
}
