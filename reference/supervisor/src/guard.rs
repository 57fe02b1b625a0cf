//! Shells that clean up after this process, however it ends.

use std::ffi::OsStr;
use std::io::{self, Write};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, Command, Stdio};

use tempfile::TempDir;

/// Kills the process group that it was told, and all that have `$0` in their environment. It looks again, since they may have forked meanwhile.
const KILL: &str = r#"read -r group; read -r _
[ -z "$group" ] || kill -KILL "-$group"
[ -n "$0" ] || exit
for _ in 1 2 3; do
    for file in $(grep -lsF "$0" /proc/[0-9]*/environ); do file=${file#/proc/}; kill -KILL "${file%/*}"; done
done"#;

/// Removes `$0`. Servers may write there until their own guards have killed them.
const REMOVE: &str = r#"read -r _; rm -rf -- "$0"; sleep 1; rm -rf -- "$0""#;

/// A shell whose script goes on when its standard input ends. Dropping it ends the shell before that.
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

    /// For processes with this marker in their environment. An empty one matches none.
    pub(crate) fn of_processes(marker: &str) -> io::Result<Self> {
        Self::start(KILL, marker.as_ref())
    }

    /// Adds a process group to those.
    pub(crate) fn watch_group(&mut self, group: u32) -> io::Result<()> {
        self.0.stdin.as_mut().map_or(Ok(()), |input| input.write_all(format!("{group}\n").as_bytes()))
    }

    /// Does what the end of this process would do.
    #[cfg(test)]
    pub(crate) fn abandon(&mut self) {
        self.0.stdin = None;
    }
}

impl Drop for Guard {
    fn drop(&mut self) {
        // Both fail only if it has ended already.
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
    /// Makes one whose name starts with `prefix`.
    ///
    /// # Errors
    /// Those of the operating system.
    pub fn new(prefix: &str) -> io::Result<Self> {
        Self::within(&std::env::temp_dir(), prefix)
    }

    /// The same, in `parent`.
    ///
    /// # Errors
    /// Those of the operating system.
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
