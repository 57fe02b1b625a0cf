//! What a traced command has changed and not flushed, and how a power loss undoes it.
//!
//! The file system does not show this: ext4 writes a file back when it replaces another, and no extent tells of an overwrite or a rename.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;
use std::ops::Range;
use std::os::fd::AsRawFd;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

/// Each file takes a descriptor. Further ones lose nothing.
const FILES_MAX: usize = 32;

/// A file in which more is overwritten counts as flushed.
const OVERWRITTEN_MAX: u64 = 2 << 20;

/// A device and an inode.
pub(super) type FileId = (u64, u64);

pub(super) fn id_of(file: &fs::Metadata) -> FileId {
    (file.dev(), file.ino())
}

/// The changes since the current stall began. Clones share them.
#[derive(Debug, Clone, Default)]
pub struct Unflushed(Arc<Mutex<State>>);

/// Where a command's current tracer leaves them. It keeps no file open. Clones share it.
#[derive(Debug, Clone, Default)]
pub(crate) struct UnflushedSlot(Arc<Mutex<Weak<Mutex<State>>>>);

impl UnflushedSlot {
    pub(super) fn renew(&self) -> Unflushed {
        let unflushed = Unflushed::default();
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = Arc::downgrade(&unflushed.0);
        unflushed
    }

    pub(crate) fn get(&self) -> Option<Unflushed> {
        let state = self.0.lock().unwrap_or_else(PoisonError::into_inner).upgrade()?;
        Some(Unflushed(state)).filter(|it| !it.state().is_over)
    }
}

#[derive(Debug, Default)]
pub(super) struct State {
    /// Whether a flush may have gone unseen. Nothing is added then.
    pub(super) is_over: bool,
    files: BTreeMap<FileId, Written>,
    /// The last changes of directories, if they are all renames.
    renames: Vec<Rename>,
}

/// A file, and what it was before its unflushed writes.
#[derive(Debug)]
struct Written {
    file: File,
    size: u64,
    /// The position and the old bytes of each overwrite, in their order.
    overwritten: Vec<(u64, Vec<u8>)>,
    overwritten_bytes: u64,
}

impl Written {
    fn save(&mut self, bytes: &Range<u64>) -> Option<()> {
        let length = bytes.end.min(self.size).saturating_sub(bytes.start);
        self.overwritten_bytes = Some(self.overwritten_bytes + length).filter(|it| *it <= OVERWRITTEN_MAX)?;
        if length > 0 {
            let mut old = vec![0; usize::try_from(length).ok()?];
            self.file.read_exact_at(&mut old, bytes.start).ok()?;
            self.overwritten.push((bytes.start, old));
        }
        Some(())
    }

    /// `None` if nothing is to be undone, also because the file is shorter than it was.
    fn path_in(&self, directory: &Path) -> Option<PathBuf> {
        let size = self.file.metadata().ok()?.len();
        let path = fs::read_link(format!("/proc/self/fd/{}", self.file.as_raw_fd())).ok()?;
        let has_changed = size > self.size || size == self.size && !self.overwritten.is_empty();
        (has_changed && path.starts_with(directory)).then_some(path)
    }

    fn undo(&self) -> io::Result<()> {
        self.overwritten
            .iter()
            .rev()
            .try_for_each(|(position, old)| self.file.write_all_at(old, *position))?;
        self.file.set_len(self.size)
    }
}

#[derive(Debug)]
pub(super) struct Rename {
    pub(super) file: FileId,
    pub(super) from: PathBuf,
    pub(super) to: PathBuf,
    /// The file that had the new name.
    pub(super) replaced: Option<File>,
    /// The thread that has not yet returned from the call.
    pub(super) caller: Option<i32>,
}

impl State {
    /// Saves what a call may be about to overwrite. A file that cannot be opened or read loses nothing.
    pub(super) fn begin_write(
        &mut self,
        id: FileId,
        bytes: &Range<u64>,
        open: impl FnOnce() -> Option<File>,
    ) {
        if !self.files.contains_key(&id)
            && self.files.len() < FILES_MAX
            && let Some((size, file)) = open().and_then(|file| Some((file.metadata().ok()?.len(), file)))
        {
            self.files.insert(id, Written { file, size, overwritten: Vec::new(), overwritten_bytes: 0 });
        }
        if self.files.get_mut(&id).is_some_and(|written| written.save(bytes).is_none()) {
            self.keep_writes(id);
        }
    }

    /// The kernel may write a file back at any time, so this is right whenever there is doubt.
    pub(super) fn keep_writes(&mut self, id: FileId) {
        self.files.remove(&id);
    }

    pub(super) fn begin_rename(&mut self, rename: Rename) {
        if self.renames.len() == FILES_MAX {
            self.keep_renames();
        }
        self.renames.push(rename);
    }

    pub(super) fn end_rename(&mut self, thread: i32) {
        self.renames.iter_mut().for_each(|it| _ = it.caller.take_if(|caller| *caller == thread));
    }

    pub(super) fn cancel_rename(&mut self, thread: i32) {
        self.renames.retain(|it| it.caller != Some(thread));
    }

    /// Likewise always right, since the file system may commit its journal.
    pub(super) fn keep_renames(&mut self) {
        self.renames.clear();
    }

    /// On Linux this also makes the file's name durable.
    pub(super) fn flush_file(&mut self, id: FileId) {
        self.keep_writes(id);
        if self.renames.iter().any(|it| it.file == id) {
            self.keep_renames();
        }
    }

    pub(super) fn flush_all(&mut self) {
        self.files.clear();
        self.keep_renames();
    }

    /// The latest first. It ends at a call that has not returned, which may or may not have taken effect.
    fn renames_in<'a>(&'a self, directory: &'a Path) -> impl Iterator<Item = &'a Rename> {
        let is_known = |it: &&Rename| {
            it.caller.is_none() && it.from.starts_with(&*directory) && it.to.starts_with(&*directory)
        };
        self.renames.iter().rev().take_while(is_known)
    }
}

impl Unflushed {
    pub(super) fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Whether a write or a rename below a directory could be undone.
    pub fn concerns(&self, directory: &Path) -> bool {
        let (state, directory) = (self.state(), real(directory));
        state.files.values().any(|it| it.path_in(&directory).is_some())
            || state.renames_in(&directory).next().is_some()
    }

    /// Undoes the writes to the `chosen` files below a directory. The command must have been killed. Returns their paths from there.
    ///
    /// # Errors
    /// If a file cannot be changed.
    pub fn undo_writes(&self, directory: &Path, chosen: impl Fn(&Path) -> bool) -> io::Result<Vec<PathBuf>> {
        let (files, directory, mut paths) =
            (std::mem::take(&mut self.state().files), real(directory), Vec::new());
        for written in files.values() {
            let Some(path) = written.path_in(&directory).filter(|path| chosen(path)) else { continue };
            written.undo().map_err(at(&path))?;
            // A file without a name returns only if the rename that has replaced it is undone.
            paths.extend(path.strip_prefix(&directory).ok().filter(|_| path.exists()).map(Path::to_owned));
        }
        Ok(paths)
    }

    /// Likewise for the last renames, after the writes. Returns the names that they gave.
    ///
    /// # Errors
    /// If a file cannot be changed.
    pub fn undo_renames(self, directory: &Path) -> io::Result<Vec<PathBuf>> {
        let (state, directory, mut paths) = (self.state(), real(directory), Vec::new());
        for rename in state.renames_in(&directory) {
            rename.undo().map_err(at(&rename.to))?;
            paths.extend(rename.to.strip_prefix(&directory).map(Path::to_owned));
        }
        Ok(paths)
    }
}

/// The kernel names open files without symbolic links. A directory that does not exist has none of them.
fn real(directory: &Path) -> PathBuf {
    directory.canonicalize().unwrap_or_else(|_| directory.to_owned())
}

fn at(path: &Path) -> impl Fn(io::Error) -> io::Error {
    move |error| io::Error::new(error.kind(), format!("{}: {error}", path.display()))
}

impl Rename {
    fn undo(&self) -> io::Result<()> {
        fs::rename(&self.to, &self.from)?;
        let Some(mut replaced) = self.replaced.as_ref() else { return Ok(()) };
        let mut restored = File::create_new(&self.to)?;
        restored.set_permissions(replaced.metadata()?.permissions())?;
        io::copy(&mut replaced, &mut restored)?;
        restored.sync_data()
    }
}

#[cfg(all(test, target_os = "linux", target_arch = "x86_64"))]
mod tests {
    use std::process::Command;
    use std::time::Duration;

    use super::*;
    use crate::process::tests::until;
    use crate::{Process, Stall};

    const LONG: Duration = Duration::from_secs(600);

    /// It has traced `calls` in a directory with the files `other` and `state`.
    fn traced(calls: &str, begin: fn(&Process) -> io::Result<Stall>) -> (Process, Stall, tempfile::TempDir) {
        let folder = tempfile::tempdir().unwrap();
        let script = format!(
            "set -e; exec 3> log; mkdir data; cd data; echo old > state; echo other > other; echo ready >&3
            until [ -e ../go ]; do sleep 0.01; done; {calls}; echo done >&3; exec sleep 600"
        );
        let process = Process::start(Command::new("sh").args(["-c", &script]).current_dir(&folder)).unwrap();
        let has_logged =
            |word| fs::read_to_string(folder.path().join("log")).is_ok_and(|it| it.contains(word));
        until("it runs", || has_logged("ready"));
        let stall = begin(&process).unwrap();
        fs::write(folder.path().join("go"), "").unwrap();
        until("it has made its calls", || has_logged("done"));
        (process, stall, folder)
    }

    fn holding_nothing(process: &Process) -> io::Result<Stall> {
        Stall::begin(process.tree(), LONG, |_| false, None)
    }

    /// The files `state` and `new` after a power loss, or `-`.
    fn left_by(calls: &str, begin: fn(&Process) -> io::Result<Stall>) -> [String; 2] {
        let (mut process, _stall, folder) = traced(calls, begin);
        let (unflushed, data) = (process.kill_traced().unwrap().unwrap(), folder.path().join("data"));
        let is_concerned = unflushed.concerns(&data);
        let undone =
            [unflushed.undo_writes(&data, |_| true), unflushed.undo_renames(&data)].map(Result::unwrap);
        assert_eq!(undone.concat().is_empty(), !is_concerned);
        ["state", "new"]
            .map(|name| fs::read_to_string(data.join(name)).map_or("-".into(), |it| it.trim().into()))
    }

    #[test]
    fn replacement_needs_both_flushes() {
        for (calls, left) in [
            ("echo new > new; sync new; mv new state; sync .", ["new", "-"]),
            ("echo new > new; mv new state; sync .", ["", "-"]),
            ("echo new > new; sync new; mv new state", ["old", "new"]),
            ("echo new > new; sync new .; mv new state; sync other", ["old", "new"]),
            ("echo new > new; mv new state", ["old", ""]),
            ("echo new > state", ["", "-"]),
            ("mv state new; mv other state", ["old", "-"]),
        ] {
            assert_eq!(left_by(calls, holding_nothing), left, "{calls}");
        }
    }

    #[test]
    fn what_may_be_durable_stays() {
        for calls in [
            "echo new > new; mv new state; sync state",
            "echo new | dd of=new oflag=dsync status=none; mv new state; sync .",
            "echo new > new; sync new; mv new state; rm other",
            "echo new > ../new; sync ../new; mv ../new state",
            "echo new > new; sync new; mv new state; sync .; mv absent state || :",
        ] {
            assert_eq!(left_by(calls, holding_nothing), ["new", "-"], "{calls}");
        }
    }

    #[test]
    fn writes_since_the_last_flush_are_undone() {
        let overwrite = "dd of=state conv=notrunc status=none bs=1 seek=1";
        for (calls, left) in [
            ("echo more >> state".to_owned(), "old"),
            ("echo more >> state; sync state; echo most >> state; sync other .".to_owned(), "old\nmore"),
            (format!("printf x | {overwrite}; printf y | {overwrite}"), "old"),
            (format!("echo longer | {overwrite}"), "old"),
            (format!("printf x | {overwrite} oflag=dsync"), "oxd"),
            (format!("printf x | {overwrite}; sync -d state; printf yz | {overwrite}"), "oxd"),
            (format!("printf xy | {overwrite}; truncate -s 2 state; echo more >> state"), "ox"),
        ] {
            assert_eq!(left_by(&calls, holding_nothing), [left, "-"], "{calls}");
        }
    }

    #[test]
    fn vectored_writes_are_undone() {
        let folder = tempfile::tempdir().unwrap();
        let (source, program) = (folder.path().join("writer.c"), folder.path().join("writer"));
        for call in ["lseek(0, 1, SEEK_SET); writev(0, parts, 2)", "pwritev(0, parts, 2, 1)"] {
            let main = format!("int main() {{ struct iovec parts[] = {{\"x\", 1, \"yz!\", 3}}; {call}; }}");
            fs::write(&source, format!("#include <sys/uio.h>\n#include <unistd.h>\n{main}")).unwrap();
            assert!(
                Command::new("cc").arg("-w").arg(&source).arg("-o").arg(&program).status().unwrap().success()
            );
            let calls = format!("'{}' <> state; [ $(cat state) = oxyz! ]", program.display());
            assert_eq!(left_by(&calls, holding_nothing), ["old", "-"], "{call}");
        }
    }

    #[test]
    fn flush_that_fails_does_not_count() {
        let failing = |process: &Process| {
            Stall::failing(process.tree(), LONG, Box::new(|_| true), crate::DiskError::FailedFlush)
        };
        assert_eq!(left_by("echo new > state; sync state || :", failing), ["", "-"]);
    }

    #[test]
    fn crash_point_keeps_its_rename_and_sees_syncfs() {
        let at_none = |process: &Process| Stall::at_change(process.tree(), LONG, Box::new(|_, _| false));
        assert_eq!(left_by("echo new > new; mv new state", at_none), ["", "-"]);
        // It takes no time, and counts whatever its file system is.
        assert_eq!(left_by("echo new > new; mv new state; sync -f /proc", at_none), ["new", "-"]);
    }

    #[test]
    fn tracer_that_ends_just_before_the_kill_undoes_nothing() {
        let (process, stall, folder) = traced("echo new > state", holding_nothing);
        let (unflushed, data) = (process.tree().unflushed().unwrap(), folder.path().join("data"));
        assert!(unflushed.concerns(&data));
        drop(stall);
        assert!(!unflushed.concerns(&data));
    }

    #[test]
    fn nothing_is_known_without_all_calls() {
        let (process, stall, _folder) = traced("echo new > state", holding_nothing);
        drop(stall);
        assert!(process.tree().unflushed().is_none());
        let (process, _stall, _folder) = traced(":", |process| Stall::delaying(process.tree(), LONG, 1));
        assert!(process.tree().unflushed().is_none());
    }

    #[test]
    fn nothing_is_followed_without_power_losses() {
        let (process, _stall, _folder) = traced("echo new > state", |process| {
            Stall::begin(&process.tree().clone().with_power_losses(false), LONG, |_| false, None)
        });
        assert!(process.tree().unflushed().is_none());
    }
}
