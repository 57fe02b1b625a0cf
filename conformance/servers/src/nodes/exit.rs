//! What the exit status and the log of a node say about the cause.

use std::collections::BTreeSet;
use std::os::unix::process::ExitStatusExt;
use std::process::ExitStatus;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use highwater_conformance_suite::targets::Fault;

use super::Nodes;
use crate::launch::scope::ProcessRef;

pub(crate) const KEEPS_RUNNING: (&str, &str) = ("clients/recovery/2", "that a node exits only when told to");

/// A node that exits later than this after it got ready may have given up waiting for the others.
const PROMPT: Duration = Duration::from_secs(5);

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

impl Nodes {
    /// A violation, unless the launch file or the machine may be the cause.
    pub(super) fn judge_exit(&self, who: ProcessRef, status: ExitStatus) -> Fault {
        let found = match self.instance(who).died(status, !self.is_used) {
            Fault::Broken(found) if self.judges_exits && matches!(who, ProcessRef::Node(_)) => found,
            fault => return fault,
        };
        let is_prompt = self.ready_at.get(&who).is_some_and(|at| at.elapsed() < PROMPT);
        let panic = panic_message(&found);
        let names_setting = |message: &String| self.layout.settings.keys().any(|key| message.contains(key));
        let is_at_fault = match Exit::from(status) {
            Exit::Killed => false,
            _ if self.is_used => true,
            _ if !self.launch.has_started() => false,
            // Many programs refuse a setting with a panic, which may also abort them.
            _ if panic.as_ref().is_some_and(names_setting) => false,
            Exit::Crashed => true,
            // A new node may refuse its role before it is ready, and a setting at any time.
            Exit::Other => panic.is_some() || is_prompt && self.layout.settings.is_empty(),
        };
        if !is_at_fault || tells_of_taken_port(&found) {
            return Fault::Broken(found);
        }
        let (clause, expected) = KEEPS_RUNNING;
        Fault::Violated(format!("{clause}: found {found}; expected {expected}"))
    }

    /// Leaves the verdict on later exits to the caller.
    pub(crate) fn stop_judging_exits(&mut self) {
        self.judges_exits = false;
    }
}

/// What was found, if this is the violation that [`Nodes::judge_exit`] returns.
pub(crate) fn violating_exit(fault: &Fault) -> Option<&str> {
    let (Fault::Violated(text), (clause, expected)) = (fault, KEEPS_RUNNING) else { return None };
    text.strip_prefix(&format!("{clause}: found "))?.strip_suffix(&format!("; expected {expected}"))
}

/// The message of a panic of Rust or Go in a node's last lines. Either exits with an ordinary code.
fn panic_message(text: &str) -> Option<String> {
    let mut lines =
        text.lines().skip_while(|line| !line.contains(" panicked at ") && !line.contains("| panic: "));
    // Rust has the message on a line of its own.
    Some(format!("{}\n{}", lines.next()?, lines.next().unwrap_or_default()))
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
