//! What the exit status and the log of a node say about the cause.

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

/// Whether a message or log says that a port was in use. An id, a name or a lock can be in use too.
pub(crate) fn tells_of_taken_port(text: &str) -> bool {
    text.to_lowercase().lines().any(|line| {
        let mut words = line.split(|it: char| !it.is_ascii_alphabetic());
        line.contains("addrinuse")
            || line.contains("address in use")
            || line.contains("already in use") && words.any(|it| matches!(it, "address" | "port" | "bind"))
    })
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

    #[test]
    fn only_a_port_counts_as_taken() {
        for line in [
            "java.net.BindException: Address already in use",
            "listen tcp 127.0.0.1:9092: bind: address already in use",
            "Os { code: 98, kind: AddrInUse }",
            "Error: listen EADDRINUSE",
            "Port 9092 is already in use",
        ] {
            assert!(tells_of_taken_port(line), "{line}");
        }
        for text in
            ["producer id 7 is already in use", "on port 9092\nthe transport's lock is already in use"]
        {
            assert!(!tells_of_taken_port(text), "{text}");
        }
    }
}
