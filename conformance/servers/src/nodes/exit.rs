//! What the exit status of a node says about the cause.

use std::collections::BTreeSet;
use std::os::unix::process::ExitStatusExt;
use std::process::ExitStatus;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

const SIGKILL: i32 = 9;

/// SIGILL, SIGTRAP, SIGABRT, SIGBUS, SIGFPE and SIGSEGV.
const CRASHES: [i32; 6] = [4, 5, 6, 7, 8, 11];

/// A shell adds the signal that ended its command to this.
const SIGNALLED: i32 = 128;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Exit {
    /// The machine's doing, such as for lack of memory.
    Killed,
    /// No delay explains it.
    Crashed,
    /// It may have run into a timeout of its own.
    Other,
}

impl From<ExitStatus> for Exit {
    fn from(status: ExitStatus) -> Self {
        match status.signal().or(status.code().map(|code| code - SIGNALLED)) {
            Some(SIGKILL) => Self::Killed,
            Some(signal) if status.code().is_none() || CRASHES.contains(&signal) => Self::Crashed,
            _ => Self::Other,
        }
    }
}

/// The nodes whose current processes may exit, because their disks have failed. Clones share them.
#[derive(Debug, Clone, Default)]
pub(crate) struct AllowedExits(Arc<Mutex<BTreeSet<i32>>>);

impl AllowedExits {
    pub(crate) fn nodes(&self) -> MutexGuard<'_, BTreeSet<i32>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;

    #[test]
    fn wrapper_script_does_not_hide_the_cause() {
        let of = |script: &str| Exit::from(Command::new("sh").args(["-c", script]).output().unwrap().status);
        let all = [
            ("kill -KILL $$", Exit::Killed),
            ("ulimit -c 0; kill -ABRT $$", Exit::Crashed),
            ("exit 9", Exit::Other),
            ("exit 255", Exit::Other),
        ];
        for (node, cause) in all {
            assert_eq!([of(node), of(&format!("sh -c '{node}'; exit $?"))], [cause; 2], "{node}");
        }
    }
}
