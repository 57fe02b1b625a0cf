//! Power losses and disk errors on real processes. The slow tests need a temporary directory on ext4.

use std::fs;
use std::path::Path;
use std::process::Command;

use crate::launch::{Launcher, until};
use crate::support::{command, contains, fed, scratch, text, utf8};

const REFERENCE: &str = include_str!("../../conformance/launch/reference.toml");
const COORDINATION: &str = include_str!("../../conformance/launch/coordination.toml");

/// A node that flushes the first half of each file.
const WRITER: &str = "[node]
setup = 'head -c 65536 /dev/urandom > {{data}}/formatted'
command = '''cd {{data}}
for name in log.f log.10 other; do head -c 65536 /dev/urandom > $name; sync $name; done
for name in log.f log.10 other; do head -c 65536 /dev/urandom >> $name; done
touch ../written; exec sleep 600'''";

/// The KiB that are left of each file.
fn left_after(fault: &str, which: &str) -> [u64; 4] {
    let mut launcher = Launcher::start(&format!("power_loss = '{which}'\n{WRITER}"), &["--down"]);
    launcher.answer();
    let started = launcher.order("start n1");
    let directory = Path::new(started["nodes"][0]["directory"].as_str().expect("a directory"));
    until("the node has written", || directory.join("written").exists());
    assert_eq!(launcher.order(fault)["error"].as_str(), None);
    let size = |name| fs::metadata(directory.join("data").join(name)).expect("a file").len() >> 10;
    ["formatted", "log.f", "log.10", "other"].map(size)
}

#[test]
#[ignore = "needs ext4: .ci/slow-tests"]
fn slow_crash_loses_just_what_the_node_has_not_flushed() {
    assert_eq!(left_after("kill n1", "all-files"), [64, 128, 128, 128]);
    assert_eq!(left_after("crash n1", "all-files"), [64, 64, 64, 64]);
    assert_eq!(left_after("crash n1", "last-segments"), [64, 128, 64, 128]);
}

#[test]
#[ignore = "needs ext4: .ci/slow-tests"]
fn slow_power_loss_that_concerns_no_file_is_left_out() {
    let home = scratch("home");
    let elsewhere = COORDINATION
        .replace("dataDir={{data}}", "dataDir={{dir}}/elsewhere")
        .replace("data/myid", "elsewhere/myid");
    fs::write(home.join("mine.toml"), elsewhere).expect("a launch file");
    let output = fed(command(&["launch", "mine.toml", "--nodes", "1"]).current_dir(&home), "crash n1\n");
    contains(&text(&output), &["a power loss: no node has written a file below {{data}}"]);
}

#[test]
fn crash_that_could_lose_nothing_is_refused_with_the_cure() {
    let file = scratch("home").join("mine.toml");
    for (head, cure) in [("", "add power_loss"), ("power_loss = 'all-files'", "set TMPDIR")] {
        fs::write(&file, format!("{head}\n{WRITER}")).expect("a launch file");
        let output = fed(command(&["launch", utf8(&file), "--down"]).env("TMPDIR", "/dev/shm"), "crash n1\n");
        contains(&text(&output), &["a power loss", cure]);
    }
}

const NO_FLUSH: &str = "int fsync(int file) { return 0; }";

/// The flush begins at once, and nobody waits for it. Only a stalled disk leaves time for a power loss.
const UNAWAITED_FLUSH: &str = "#include <pthread.h>
    #include <sys/syscall.h>
    #include <unistd.h>
    static void *flush(void *file) { syscall(SYS_fsync, file); close((long) file); return 0; }
    int fsync(int file) { pthread_t it; return pthread_create(&it, 0, flush, (void *) (long) dup(file)) || pthread_detach(it); }";

const IGNORED_FLUSH_ERROR: &str = "#include <sys/syscall.h>
    #include <unistd.h>
    int fsync(int file) { syscall(SYS_fsync, file); return 0; }";

const IGNORED_WRITE_ERROR: &str = "#include <sys/syscall.h>
    #include <unistd.h>
    long pwrite64(int file, const void *bytes, long size, long at) { syscall(SYS_pwrite64, file, bytes, size, at); return size; }";

#[cfg(target_arch = "x86_64")]
const NO_FLUSH_OF_DIRECTORIES: &str = "#include <sys/stat.h>
    #include <sys/syscall.h>
    #include <unistd.h>
    int fsync(int file) { struct stat it; return fstat(file, &it) || S_ISDIR(it.st_mode) ? 0 : syscall(SYS_fsync, file); }";

/// The shortest way to the played peers.
#[cfg(target_arch = "x86_64")]
const PLAYED_PEERS: &str = "--nodes 3 --workload-time 1s --sequence failover";

/// The report of a workload that fails on one server with these functions in place of the C library's.
fn with_preloaded(functions: &str, launch: &str, flags: &str) -> String {
    cluster_with_preloaded(functions, launch, &format!("--nodes 1 {flags}"))
}

fn build_library(source: &str, path: &Path) {
    let built = fed(Command::new("cc").args("-shared -fPIC -x c - -o".split(' ')).arg(path), source);
    assert!(built.status.success(), "{}", text(&built));
}

fn cluster_with_preloaded(functions: &str, launch: &str, flags: &str) -> String {
    let home = scratch("home");
    build_library(
        &format!("{functions} int fdatasync(int file) {{ return fsync(file); }}"),
        &home.join("lazy.so"),
    );
    let file = launch.replace("[node]\n", "[node]\nenv.LD_PRELOAD = '{{here}}/lazy.so'\n");
    fs::write(home.join("mine.toml"), file).expect("a launch file");
    let line = format!("conformance --target launch:mine.toml workload --threads 1 {flags}");
    let run = || command(&Vec::from_iter(line.split(' '))).current_dir(&home).output().expect("it runs");
    // Another test's broker may call syncfs just before a power loss, which then has nothing to lose.
    let output = (0..2).map(|_| run()).find(|it| !it.status.success()).unwrap_or_else(run);
    assert_eq!(output.status.code(), Some(1), "{}", text(&output));
    text(&output)
}

#[test]
#[cfg(target_arch = "x86_64")]
#[ignore = "slow: .ci/slow-tests"]
fn slow_disk_fault_is_not_played_if_the_suite_may_not_trace() {
    let home = scratch("home");
    let library = home.join("refusing.so");
    build_library("#include <errno.h>\n long ptrace() { errno = EPERM; return -1; }", &library);
    let line = "conformance --target coordination-tcp workload --nodes 3 --threads 1 --workload-time 1s --sequence stalled-disk";
    let mut suite = command(&Vec::from_iter(line.split(' ')));
    let output = suite.env("LD_PRELOAD", library).current_dir(&home).output().expect("it runs");
    assert!(!output.status.success(), "{}", text(&output));
    let (printed, reason) = (text(&output), "the suite cannot trace the nodes: ptrace: EPERM");
    contains(&printed, &[&format!("stalled-disk was not played: {reason}")]);
    let mut left_out = printed.lines().filter(|line| line.contains("left out: ") && line.contains(reason));
    assert!(left_out.any(|line| line.contains("played-")), "{printed}");
}

#[test]
#[ignore = "slow: .ci/slow-tests"]
fn slow_broker_that_never_flushes_fails() {
    contains(
        &with_preloaded(NO_FLUSH, REFERENCE, "--workload-time 1s"),
        &["kill n1: a power loss", "clients/recovery/"],
    );
}

#[test]
#[ignore = "slow: .ci/slow-tests"]
fn slow_coordination_server_that_never_flushes_fails() {
    contains(&with_preloaded(NO_FLUSH, COORDINATION, "--fail-fast"), &["kill n1: a power loss"]);
}

#[test]
#[ignore = "slow: .ci/slow-tests"]
fn slow_broker_that_does_not_await_its_flushes_fails() {
    contains(
        &with_preloaded(UNAWAITED_FLUSH, REFERENCE, "--workload-time 1s"),
        &["stall n1", "kill n1: a power loss", "clients/recovery/"],
    );
}

#[test]
#[ignore = "slow: .ci/slow-tests"]
fn slow_coordination_server_that_does_not_await_its_flushes_fails() {
    contains(&with_preloaded(UNAWAITED_FLUSH, COORDINATION, "--fail-fast"), &["kill n1: a power loss"]);
}

#[test]
#[cfg(target_arch = "x86_64")]
#[ignore = "slow: .ci/slow-tests"]
fn slow_broker_that_flushes_no_directory_fails() {
    contains(
        &cluster_with_preloaded(NO_FLUSH_OF_DIRECTORIES, REFERENCE, PLAYED_PEERS),
        &["renames that are undone: 1", "quorum-state", "kraft/vote/3", "peer → n", ": Vote response "],
    );
}

#[test]
#[cfg(target_arch = "x86_64")]
#[ignore = "slow: .ci/slow-tests"]
fn slow_coordination_server_that_flushes_no_directory_fails() {
    contains(
        &cluster_with_preloaded(NO_FLUSH_OF_DIRECTORIES, COORDINATION, PLAYED_PEERS),
        &[
            "renames that are undone: 1",
            "acceptedEpoch",
            "zab/discovery/4",
            "played-n2 → n1: ",
            "n1 → played-n",
        ],
    );
}

#[test]
#[ignore = "slow: .ci/slow-tests"]
fn slow_broker_that_ignores_a_failed_flush_fails() {
    contains(
        &with_preloaded(IGNORED_FLUSH_ERROR, REFERENCE, "--workload-time 1s --seed 2"),
        &["disk error at n1: flushes that failed", "clients/recovery/"],
    );
}

#[test]
#[ignore = "slow: .ci/slow-tests"]
fn slow_broker_that_ignores_a_full_disk_fails() {
    contains(
        &with_preloaded(IGNORED_WRITE_ERROR, REFERENCE, "--workload-time 1s"),
        &["disk error at n1: writes to a full disk", "clients/recovery/"],
    );
}
