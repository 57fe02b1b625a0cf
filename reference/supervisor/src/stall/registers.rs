//! Reads a call's arguments from the registers of x86-64.

use std::ffi::OsStr;
use std::fs::{self, File};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use nix::libc::{self, user_regs_struct as Registers};
use nix::unistd::Pid;

use super::tracer::path_of;

/// The directory argument of the calls that have none.
pub(super) const WORKING_DIRECTORY: u64 = libc::AT_FDCWD as u64;

pub(super) const WRITES: &[i64] =
    &[libc::SYS_write, libc::SYS_pwrite64, libc::SYS_writev, libc::SYS_pwritev, libc::SYS_pwritev2];

/// The kernel presets this error before it runs a call.
pub(super) fn is_entering(registers: &Registers) -> bool {
    registers.rax.cast_signed() == -i64::from(libc::ENOSYS)
}

/// `None` if the call opens no file.
pub(super) fn open_flags(registers: &Registers) -> Option<i32> {
    match registers.orig_rax.cast_signed() {
        libc::SYS_open => Some(registers.rsi as i32),
        libc::SYS_openat => Some(registers.rdx as i32),
        libc::SYS_creat => Some(libc::O_CREAT | libc::O_TRUNC),
        _ => None,
    }
}

/// What the call opens, which need not exist.
pub(super) fn opened_path(thread: Pid, registers: &Registers) -> Option<PathBuf> {
    match registers.orig_rax.cast_signed() {
        libc::SYS_open | libc::SYS_creat => path_at(thread, WORKING_DIRECTORY, registers.rdi),
        libc::SYS_openat => path_at(thread, registers.rdi, registers.rsi),
        _ => None,
    }
}

/// Whether the call opens a file that it may create or empty.
pub(super) fn may_create(registers: &Registers) -> bool {
    open_flags(registers).is_some_and(|flags| flags & (libc::O_CREAT | libc::O_TRUNC) != 0)
}

/// The path at an address in the thread's memory, without symbolic links in its directory.
pub(super) fn path_at(thread: Pid, directory: u64, address: u64) -> Option<PathBuf> {
    let mut bytes = [0; libc::PATH_MAX as usize];
    // It ends short at a page that is not mapped.
    let length = File::open(format!("/proc/{thread}/mem")).ok()?.read_at(&mut bytes, address).ok()?;
    let name = Path::new(OsStr::from_bytes(bytes[..length].split(|byte| *byte == 0).next()?));
    // The upper half of an `int` is arbitrary.
    let path = match directory as i32 {
        _ if name.is_absolute() => name.to_owned(),
        libc::AT_FDCWD => fs::read_link(format!("/proc/{thread}/cwd")).ok()?.join(name),
        descriptor => path_of(thread, descriptor.try_into().ok()?)?.join(name),
    };
    Some(path.parent()?.canonicalize().ok()?.join(path.file_name()?))
}
