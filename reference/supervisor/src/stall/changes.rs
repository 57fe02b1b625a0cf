//! Holds a thread right after a call that has changed a directory or a file's length, or before a rename. This reads the registers of x86-64.

use std::fs;
use std::path::PathBuf;

use nix::libc::{self, user_regs_struct as Registers};
use nix::sys::ptrace;
use nix::unistd::Pid;

use super::registers::{WORKING_DIRECTORY, is_entering, may_create, path_at};
use super::tracer::{Handler, Losses, hold, path_of};
use super::{ChooseChange, FileChange};

pub(super) struct Changes {
    /// `None` once a thread is held.
    chosen: Option<ChooseChange>,
}

impl Changes {
    pub(super) fn new(chosen: ChooseChange) -> Self {
        Self { chosen: Some(chosen) }
    }
}

impl Handler for Changes {
    /// Otherwise a power loss would undo the very rename that a thread is held after.
    const LOSSES: Option<Losses> = Some(Losses::Writes);

    fn stopped(&mut self, thread: Pid, count: &dyn Fn()) -> nix::Result<()> {
        let Some(chosen) = &mut self.chosen else { return ptrace::syscall(thread, None) };
        if !change_of(thread, &ptrace::getregs(thread)?).is_some_and(|(change, path)| chosen(change, &path)) {
            return ptrace::syscall(thread, None);
        }
        self.chosen = None;
        count();
        hold(thread)
    }
}

/// What the call has done that a thread is leaving, or the rename that it is entering.
fn change_of(thread: Pid, registers: &Registers) -> Option<(FileChange, PathBuf)> {
    let &Registers { rax: result, rdi: first, rsi: second, rdx: third, r10: fourth, .. } = registers;
    let is_entering = is_entering(registers);
    let (change, directory, name) = match registers.orig_rax.cast_signed() {
        libc::SYS_rename if is_entering => (FileChange::BeforeRename, WORKING_DIRECTORY, second),
        libc::SYS_renameat | libc::SYS_renameat2 if is_entering => (FileChange::BeforeRename, third, fourth),
        _ if result.cast_signed() < 0 => return None,
        libc::SYS_ftruncate => return Some((FileChange::Truncate, path_of(thread, first)?)),
        libc::SYS_truncate => (FileChange::Truncate, WORKING_DIRECTORY, first),
        libc::SYS_mkdir => (FileChange::Create, WORKING_DIRECTORY, first),
        libc::SYS_mkdirat => (FileChange::Create, first, second),
        libc::SYS_rename | libc::SYS_link => (FileChange::Rename, WORKING_DIRECTORY, second),
        libc::SYS_renameat | libc::SYS_renameat2 | libc::SYS_linkat => (FileChange::Rename, third, fourth),
        libc::SYS_unlink | libc::SYS_rmdir => (FileChange::Remove, WORKING_DIRECTORY, first),
        libc::SYS_unlinkat => (FileChange::Remove, first, second),
        _ if may_create(registers) => return created(thread, result),
        _ => return None,
    };
    Some((change, path_at(thread, directory, name)?))
}

/// Servers also pass `O_CREAT` for files that they have, so only an empty one counts.
fn created(thread: Pid, descriptor: u64) -> Option<(FileChange, PathBuf)> {
    let path = path_of(thread, descriptor)?;
    fs::metadata(&path)
        .is_ok_and(|file| file.is_file() && file.len() == 0)
        .then_some((FileChange::Create, path))
}

#[cfg(test)]
mod tests {
    use std::path::Path;
    use std::process::Command;
    use std::sync::mpsc;
    use std::time::Duration;

    use super::FileChange::{BeforeRename, Create, Remove, Rename, Truncate};
    use super::*;
    use crate::process::tests::until;
    use crate::{Process, Stall};

    /// Its append and its second `rm` change neither a directory nor the length of an open file.
    const WRITER: &str = r#"echo old > state; ln -s . link; touch ready; until [ -e go ]; do sleep 0.01; done
        mkdir folder; echo new > state; echo more >> state; mv state "$PWD/link/folder/moved"
        truncate -s 1 folder/moved; rm -r folder; rm -f folder; touch done"#;

    const CHANGES: [(FileChange, &str); 8] = [
        (Create, "folder"),
        (Create, "state"),
        (BeforeRename, "folder/moved"),
        (Rename, "folder/moved"),
        (Truncate, "folder/moved"),
        (Remove, "folder/moved"),
        (Remove, "folder"),
        (Create, "done"),
    ];

    /// Holds the writer at the first change that is `last`, and returns the changes so far.
    fn held_at(
        last: (FileChange, &'static str),
    ) -> (Vec<(FileChange, PathBuf)>, Stall, Process, tempfile::TempDir) {
        let folder = tempfile::tempdir().unwrap();
        let process = Process::start(Command::new("sh").args(["-c", WRITER]).current_dir(&folder)).unwrap();
        until("it runs", || folder.path().join("ready").exists());
        let (root, (sender, seen)) = (folder.path().canonicalize().unwrap(), mpsc::channel());
        let chosen = move |change, path: &Path| {
            let path = path.strip_prefix(&root).unwrap();
            sender.send((change, path.to_owned())).unwrap();
            (change, path) == (last.0, Path::new(last.1))
        };
        let stall = Stall::at_change(process.tree(), Duration::from_secs(600), Box::new(chosen)).unwrap();
        fs::write(folder.path().join("go"), "").unwrap();
        until("it is held", || stall.held() > 0);
        (seen.try_iter().collect(), stall, process, folder)
    }

    #[test]
    fn each_change_is_seen_once_under_its_real_path() {
        assert_eq!(held_at((Create, "done")).0, CHANGES.map(|(change, path)| (change, PathBuf::from(path))));
    }

    #[test]
    fn kill_finds_a_file_that_is_rewritten_in_place_empty() {
        let (_, _stall, mut process, folder) = held_at((Create, "state"));
        process.kill().unwrap();
        assert_eq!(fs::read_to_string(folder.path().join("state")).unwrap(), "");
    }

    #[test]
    fn kill_before_a_rename_leaves_the_old_name() {
        let (_, _stall, mut process, folder) = held_at((BeforeRename, "folder/moved"));
        process.kill().unwrap();
        assert_eq!(["state", "folder/moved"].map(|name| folder.path().join(name).exists()), [true, false]);
    }

    #[test]
    fn thread_goes_on_when_the_stall_ends() {
        let (_, stall, _process, folder) = held_at((Rename, "folder/moved"));
        assert_eq!(fs::read_to_string(folder.path().join("folder/moved")).unwrap(), "new\nmore\n");
        drop(stall);
        until("it ends", || folder.path().join("done").exists());
    }
}
