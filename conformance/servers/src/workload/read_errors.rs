//! A node cannot read or open files while it serves, and then while it recovers. It may exit or refuse. If it takes the error for the
//! end of a file, or for a file that is missing, the history shows what it has lost.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use fastrand::Rng;
use highwater_conformance_history::operation::Node;
use highwater_supervisor::DiskError;

use super::crash_points::{is_healthy, pattern_of};
use super::disk::{Disk, is_log};
use super::disk_errors::{ERRORS, end};
use super::recorder::lock;
use super::schedule::FAILOVER;
use super::{Completed, Nemesis, Stop, Workload, files};

/// After this time the node is not started with errors again.
const STARTS: Duration = Duration::from_secs(4);

/// How long a read of a node that serves is waited for. A ZooKeeper server has all its data in memory.
const UNTIL_READ: Duration = Duration::from_millis(300);

/// Likewise for an open, which mostly comes with a new segment or snapshot.
const UNTIL_OPEN: Duration = Duration::from_millis(800);

/// How long a node that has come through the errors serves.
const AFTERWARDS: Duration = Duration::from_millis(500);

/// A file of this size is mostly read with one call.
const ONE_READ: u64 = 4096;

const NOTHING_FAILED: &str = "no read or open of a file under {{dir}} could be made to fail";

/// The part of the sequence that a slow start can leave out, and why it does.
const IN_RECOVERY: &str = "read-errors during recovery";
const NO_READ_AT_START: &str = "no node that was starting used a file under {{dir}} in time";

/// Chooses the reads that fail: from the first on, all those of files with one [pattern](pattern_of). If older snapshots stayed
/// readable, ZooKeeper would start from one that its log may not reach.
#[derive(Default)]
struct Reads {
    /// `None` until a node that serves reads a file.
    pattern: Option<String>,
    /// Whether the files cannot be opened at all.
    at_open: bool,
    /// So many reads of a file succeed before the first error, which then comes after a header or a part of the contents.
    successes: u32,
    counts: BTreeMap<PathBuf, u32>,
    has_failed: bool,
}

impl Reads {
    fn fails(&mut self, path: &Path) -> bool {
        let (pattern, count) = (pattern_of(path), self.counts.entry(path.to_owned()).or_default());
        *count += 1;
        let is_chosen = *self.pattern.get_or_insert_with(|| pattern.clone()) == pattern;
        self.has_failed |= is_chosen && *count > self.successes;
        is_chosen && self.has_failed
    }

    /// Whether the other may have failed a call of the start that this has seen.
    fn may_have_met(&self, other: &Self) -> bool {
        let has_pattern = |path: &Path| Some(pattern_of(path)) == other.pattern;
        match (self.at_open, other.at_open) {
            // A file that is mapped is opened and never read.
            (false, true) => true,
            (true, _) => self.counts.keys().any(|path| has_pattern(path)),
            (false, false) => {
                self.counts.iter().any(|(path, count)| has_pattern(path) && *count > other.successes)
            }
        }
    }
}

/// The paths and sizes of a node's files. Those outside `{{data}}` are mostly its settings, and count only if it keeps nothing there.
fn sizes(directory: &Path) -> Vec<(PathBuf, u64)> {
    let mut paths = Vec::from_iter(files::paths(&directory.to_owned()).into_iter().map(PathBuf::from));
    if paths.iter().any(|path| path.starts_with("data")) {
        paths.retain(|path| path.starts_with("data"));
    }
    // The node may be removing some.
    let with_size = |path: PathBuf| directory.join(&path).metadata().ok().map(|it| (path, it.len()));
    paths.into_iter().filter_map(with_size).collect()
}

/// One for each pattern of these files, the first one last. A JVM has time for only a few, so logs mostly come first.
fn draw_reads(files: &[(PathBuf, u64)], survives_open: fn(&Path) -> bool, rng: &mut Rng) -> Vec<Reads> {
    let mut largest = BTreeMap::new();
    for (path, size) in files {
        let known = largest.entry((is_log(path), pattern_of(path))).or_insert(0);
        *known = *size.max(known);
    }
    let mut largest = Vec::from_iter(largest);
    rng.shuffle(&mut largest);
    if rng.u8(..3) > 0 {
        largest.sort_by_key(|((is_log, _), _)| *is_log);
    }
    let reads = largest.into_iter().map(|((_, pattern), size)| {
        let at_open = rng.u8(..3) == 0 && survives_open(Path::new(&pattern));
        let successes = if !at_open && size > ONE_READ && rng.bool() { rng.u32(1..=3) } else { 0 };
        Reads { pattern: Some(pattern), at_open, successes, ..Reads::default() }
    });
    reads.collect()
}

/// May leave the node down.
pub(super) async fn play<W: Workload>(
    workload: &W,
    nemesis: &mut Nemesis<'_, W::Op>,
    node: Node,
    rng: &mut Rng,
) -> Result<Completed, Stop> {
    let mut disk = match nemesis.failing_disk(node) {
        Ok(disk) => disk,
        Err(why) => return Ok(Err(why)),
    };
    let statuses = disk.context.statuses.clone();
    statuses.set_read_errors(true);
    let _until_the_end = scopeguard::guard((), |()| statuses.set_read_errors(false));
    let mut planned = draw_reads(&sizes(&disk.directory), W::survives_failed_open, rng);
    let while_serving = Reads { at_open: rng.bool(), ..Reads::default() };
    let (mut reads, mut has_failed, mut deadline) = (Arc::new(Mutex::new(while_serving)), false, None);
    while fail_and_kill(workload, nemesis, &disk, &reads).await? {
        let last = std::mem::take(&mut *lock(&reads));
        has_failed |= last.has_failed;
        match (deadline.is_some(), last.has_failed) {
            (false, _) => statuses.record_sequence(IN_RECOVERY, Some(NO_READ_AT_START.into())),
            (true, true) => statuses.record_sequence(IN_RECOVERY, None),
            // It has recovered, and so has read all that it needs for that.
            (true, false) => planned.retain(|reads| last.may_have_met(reads)),
        }
        let has_time =
            Instant::now() < *deadline.get_or_insert(Instant::now() + STARTS * disk.context.slowdown);
        let Some(next) = planned.pop().filter(|_| has_time) else { break };
        reads = Arc::new(Mutex::new(next));
        nemesis.start(&[node])?;
        disk = match nemesis.failing_disk(node) {
            Ok(disk) => disk,
            Err(why) => return Ok(if has_failed { Ok(()) } else { Err(why) }),
        };
    }
    Ok(if has_failed { Ok(()) } else { Err(NOTHING_FAILED.into()) })
}

/// Returns whether it has killed the node. One that is slow to recover without any error is left running.
async fn fail_and_kill<W: Workload>(
    workload: &W,
    nemesis: &mut Nemesis<'_, W::Op>,
    disk: &Disk<W::Op>,
    reads: &Arc<Mutex<Reads>>,
) -> Result<bool, Stop> {
    let (node, serves, chosen) = (disk.node, lock(reads).pattern.is_none(), Arc::clone(reads));
    let is_healthy = async || is_healthy(workload).await;
    // A JVM that is traced takes long to get to its first file.
    let start = FAILOVER * disk.context.slowdown;
    let at_open = lock(reads).at_open;
    let error = if at_open { DiskError::FailedOpen } else { DiskError::FailedRead };
    let fails = move |path: &Path| (!at_open || W::survives_failed_open(path)) && lock(&chosen).fails(path);
    let errors = disk.fail_for(start + 2 * FAILOVER, error, fails);
    let Some(mut errors) = errors else { return Ok(false) };
    let are_transient = nemesis.has_transient_disk_errors();
    if !are_transient {
        errors.pause_at_early_end();
    }
    if serves {
        let wait = if at_open { UNTIL_OPEN } else { UNTIL_READ };
        if at_open {
            workload.churn_files(wait);
        }
        nemesis.wait_for(wait, async || disk.has_failed()).await?;
    } else if !nemesis.wait_for(start, async || disk.has_failed() || is_healthy().await).await?
        && !disk.has_failed()
    {
        // An error that came now would allow the node to exit, and nothing would start it again.
        end(&mut errors, node)?;
        if !disk.has_failed() {
            return Ok(false);
        }
    }
    if disk.has_failed() {
        nemesis.wait_unless_exited(node, ERRORS, async || false).await?;
        if are_transient {
            end(&mut errors, node)?;
        }
        let limit = if W::SURVIVES_KILL_WHILE_JOINING { FAILOVER / 4 } else { FAILOVER };
        nemesis.wait_unless_exited(node, limit, is_healthy).await?;
        nemesis.wait_unless_exited(node, AFTERWARDS, async || false).await?;
    }
    nemesis.kill(&[node])?;
    end(&mut errors, node).map(|()| true)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn failures(mut reads: Reads, paths: &[&str]) -> Vec<bool> {
        paths.iter().map(|path| reads.fails(Path::new(path))).collect()
    }

    #[test]
    fn first_error_comes_within_a_file_and_spreads_to_all_of_its_pattern() {
        let reads = Reads { pattern: Some("snapshot.*".into()), successes: 1, ..Reads::default() };
        let paths = ["log.1", "log.1", "snapshot.a", "snapshot.b", "snapshot.b", "snapshot.c", "log.1"];
        assert_eq!(failures(reads, &paths), [false, false, false, false, true, true, false]);
    }

    #[test]
    fn first_read_of_a_node_that_serves_chooses_the_pattern() {
        let paths = ["a-0/1.log", "a-0/1.index", "b-0/7.log"];
        assert_eq!(failures(Reads::default(), &paths), [true, false, true]);
    }

    #[test]
    fn opens_fail_only_where_the_real_server_survives_it() {
        let files =
            [("v/log.1", 1 << 20), ("v/acceptedEpoch", 1)].map(|(path, size)| (PathBuf::from(path), size));
        let draws = (0..100)
            .flat_map(|seed| draw_reads(&files, |path| path != "acceptedEpoch", &mut Rng::with_seed(seed)));
        let opens = Vec::from_iter(draws.filter(|reads| reads.at_open));
        assert!((20..50).contains(&opens.len()), "{}", opens.len());
        assert!(opens.iter().all(|reads| reads.pattern.as_deref() == Some("log.*") && reads.successes == 0));
    }

    #[test]
    fn start_without_an_error_rules_out_only_the_calls_that_it_has_watched() {
        let may_have_met = |has_seen_opens, pattern: &str, at_open, successes| {
            let mut last =
                Reads { pattern: Some("other".into()), at_open: has_seen_opens, ..Reads::default() };
            last.fails(Path::new("log.1"));
            last.may_have_met(&Reads {
                pattern: Some(pattern.into()),
                at_open,
                successes,
                ..Reads::default()
            })
        };
        assert!(may_have_met(false, "log.*", false, 0) && !may_have_met(false, "log.*", false, 1));
        assert!(may_have_met(true, "log.*", false, 1) && !may_have_met(true, "index", false, 0));
        assert!(may_have_met(false, "index", true, 0) && !may_have_met(true, "index", true, 0));
    }

    #[test]
    fn each_pattern_is_drawn_once_and_logs_mostly_come_first() {
        let files = [("v/log.1", 16), ("v/log.2f", 1 << 20), ("v/snapshot.0", 400), ("myid", 2)];
        let files = files.map(|(path, size)| (PathBuf::from(path), size));
        let draws =
            Vec::from_iter((0..300).map(|seed| draw_reads(&files, |_| true, &mut Rng::with_seed(seed))));
        let is = |reads: &Reads, pattern| reads.pattern.as_deref() == Some(pattern);
        assert!(draws.iter().all(|draw| draw.len() == 3));
        let first = |pattern| draws.iter().filter(|draw| is(&draw[2], pattern)).count();
        assert!(first("log.*") > 200 && first("myid") > 0, "{}", first("log.*"));
        let later = Vec::from_iter(draws.iter().flatten().filter(|reads| reads.successes > 0));
        assert!(!later.is_empty() && later.iter().all(|reads| is(reads, "log.*")));
    }
}
