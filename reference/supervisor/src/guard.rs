//! Shells that clean up after this process, however it ends.

use std::ffi::OsStr;
use std::io::{self, Write};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, Command, Stdio};

use tempfile::TempDir;

/// Kills the given process group and every process with `$0` in its environment. It rescans, since they may
/// have forked in the meantime.
const KILL: &str = r#"read -r group; read -r _
[ -z "$group" ] || kill -KILL "-$group"
[ -n "$0" ] || exit
for _ in 1 2 3; do
    for file in $(grep -lsF "$0" /proc/[0-9]*/environ); do file=${file#/proc/}; kill -KILL "${file%/*}"; done
done"#;

/// Removes `$0`. Servers may write there until their own guards have killed them.
const REMOVE: &str = r#"read -r _; rm -rf -- "$0"; sleep 1; rm -rf -- "$0""#;

/// A shell whose script continues when its standard input closes. Dropping the guard kills the shell first.
#[derive(Debug)]
pub(crate) struct Guard(Child);

impl Guard {
    fn start(script: &str, argument: &OsStr) -> io::Result<Self> {
        let mut shell = Command::new("/bin/sh");
        shell.arg("-c").arg(format!("trap '' HUP INT TERM\n{script}")).arg(argument);
        shell.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null()).process_group(0);
        let child = shell.spawn().map_err(|error| io::Error::other(format!("starting /bin/sh: {error}")))?;
        Ok(Self(child))
    }

    /// Guards the processes with this marker in their environment. An empty marker matches none.
    pub(crate) fn of_processes(marker: &str) -> io::Result<Self> {
        Self::start(KILL, marker.as_ref())
    }

    /// Guards a process group as well.
    pub(crate) fn watch_group(&mut self, group: u32) -> io::Result<()> {
        self.0.stdin.as_mut().map_or(Ok(()), |input| input.write_all(format!("{group}\n").as_bytes()))
    }

    /// Simulates the exit of this process.
    #[cfg(test)]
    pub(crate) fn abandon(&mut self) {
        self.0.stdin = None;
    }
}

impl Drop for Guard {
    fn drop(&mut self) {
        // Both fail only if the shell has already exited.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// A temporary directory that is removed when it is dropped, or when this process is killed.
#[derive(Debug)]
pub struct Scratch {
    directory: TempDir,
    _guard: Guard,
}

impl Scratch {
    /// Creates a directory whose name starts with `prefix`.
    ///
    /// # Errors
    /// Any error from the operating system.
    pub fn new(prefix: &str) -> io::Result<Self> {
        Self::within(&std::env::temp_dir(), prefix)
    }

    /// Like `new`, but in `parent`.
    ///
    /// # Errors
    /// Any error from the operating system.
    pub fn within(parent: &Path, prefix: &str) -> io::Result<Self> {
        let directory = tempfile::Builder::new().prefix(prefix).tempdir_in(parent)?;
        let guard = Guard::start(REMOVE, directory.path().as_os_str())?;
        Ok(Self { directory, _guard: guard })
    }

    /// Its absolute path.
    pub fn path(&self) -> &Path {
        self.directory.path()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::process::tests::until;

    #[test]
    fn directory_is_removed_when_its_owner_is_killed() {
        let mut scratch = Scratch::new("hw-it's a test-").unwrap();
        std::fs::write(scratch.path().join("file"), "x").unwrap();
        scratch._guard.abandon();
        until("the directory is gone", || !scratch.path().exists());
    }
}
