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

/// The arguments of a call that opens a file.
pub(super) struct Open {
    directory: u64,
    name: u64,
    pub(super) flags: i32,
}

impl Open {
    /// `None` for any other call.
    pub(super) fn of(registers: &Registers) -> Option<Self> {
        let &Registers { rdi: first, rsi: second, rdx: third, .. } = registers;
        let (directory, name, flags) = match registers.orig_rax.cast_signed() {
            libc::SYS_open => (WORKING_DIRECTORY, first, second as i32),
            libc::SYS_openat => (first, second, third as i32),
            libc::SYS_creat => (WORKING_DIRECTORY, first, libc::O_CREAT | libc::O_TRUNC),
            _ => return None,
        };
        Some(Self { directory, name, flags })
    }

    /// The file need not exist.
    pub(super) fn path(&self, thread: Pid) -> Option<PathBuf> {
        path_at(thread, self.directory, self.name)
    }
}

/// Whether the call opens a file that it may create or empty.
pub(super) fn may_create(registers: &Registers) -> bool {
    Open::of(registers).is_some_and(|open| open.flags & (libc::O_CREAT | libc::O_TRUNC) != 0)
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
