//! The lock on a data directory, against each program that may hold it.

use std::io::{BufRead, BufReader, ErrorKind};
use std::process::{Child, Command, Stdio};

use highwater_log::disk::RealDisk;

use crate::support::Directory;

/// Kafka's lock, and that of earlier versions, in Python's `fcntl` module.
const KINDS: [&str; 2] = ["lockf", "flock"];

/// Takes the lock in another process, which holds it until it is waited for. Returns whether it got it.
fn lock_elsewhere(directory: &Directory, kind: &str) -> (bool, Child) {
    let program = "
import fcntl, sys
file = open(sys.argv[1], 'a')
try:
    getattr(fcntl, sys.argv[2])(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
    print('held', flush=True)
except (BlockingIOError, PermissionError):
    print('refused', flush=True)
sys.stdin.read()";
    let mut command = Command::new("python3");
    command.args(["-c", program]).arg(directory.0.join(".lock")).arg(kind);
    let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().expect("Python 3");
    let line = BufReader::new(child.stdout.take().expect("piped")).lines().next();
    (line.expect("a line").expect("text") == "held", child)
}

#[test]
fn directory_that_kafka_or_an_earlier_version_has_locked_is_not_opened() {
    for kind in KINDS {
        let directory = Directory::new();
        std::fs::create_dir_all(&directory.0).expect("made");
        let (is_held, mut holder) = lock_elsewhere(&directory, kind);
        let opened = RealDisk::open(&directory.0).map(drop).map_err(|error| error.kind());
        holder.wait().expect("it ends");
        assert_eq!((is_held, opened), (true, Err(ErrorKind::WouldBlock)), "{kind}");
    }
}

#[test]
fn lock_outlasts_a_second_open_in_the_same_process() {
    let directory = Directory::new();
    let _disk = directory.disk();
    assert_eq!(RealDisk::open(directory.0.join(".")).expect_err("in use").kind(), ErrorKind::WouldBlock);
    for kind in KINDS {
        let (is_held, mut other) = lock_elsewhere(&directory, kind);
        other.wait().expect("it ends");
        assert!(!is_held, "{kind}");
    }
}
