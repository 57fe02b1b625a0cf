//! Kills a node between two calls on its files, also while it recovers from the last such kill.
//!
//! These moments last microseconds, so kills at random times miss them.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::{Duration, Instant};

use fastrand::Rng;
use highwater_conformance_history::operation::Node;
use highwater_supervisor::FileChange;
use tokio::time::timeout;

use super::recorder::lock;
use super::schedule::FAILOVER;
use super::{Completed, Nemesis, Stop, Workload};

/// No kill is prepared after this time.
const KILLS: Duration = Duration::from_secs(4);

/// How long a rare change is waited for, at full speed. Towards its end any will do.
const UNTIL_CHANGE: Duration = Duration::from_millis(1200);

/// A node whose thread is held may not respond.
const HEALTH: Duration = Duration::from_millis(300);

/// A change, and the [pattern](pattern_of) of its path.
type Kind = (FileChange, String);

/// How often a run has killed a node after each kind of change, and after each kind that followed another in its directory.
/// Replicas make up for much that a node loses, so single nodes count apart.
#[derive(Debug, Clone, Default)]
pub(super) struct Played(Arc<Mutex<BTreeMap<Point, u32>>>);

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Point {
    is_single_node: bool,
    previous: Option<Kind>,
    kind: Kind,
}

/// Chooses one change. The more often its kind has been played, the longer a rarer one is waited for.
struct Choice {
    played: Played,
    is_single_node: bool,
    /// The last change in each directory.
    last: BTreeMap<PathBuf, Kind>,
}

impl Choice {
    /// `waited` is a share of the whole wait.
    fn takes(&mut self, change: FileChange, path: &Path, waited: f32) -> bool {
        let kind = (change, pattern_of(path));
        let previous = self.last.insert(path.with_file_name(""), kind.clone());
        let point = |previous| Point { is_single_node: self.is_single_node, previous, kind: kind.clone() };
        let (points, mut played) = ([point(None), point(previous)], lock(&self.played.0));
        let count = points.iter().filter_map(|point| played.get(point)).sum::<u32>() as f32;
        let takes = waited >= count / (count + 3.0);
        if takes {
            points.into_iter().for_each(|point| *played.entry(point).or_default() += 1);
        }
        takes
    }
}

/// The file's name without offsets, zxids and ids. Of the directories, only that of Kafka's metadata log differs in what it has.
fn pattern_of(path: &Path) -> String {
    let varies =
        |part: &str| part.bytes().any(|it| it.is_ascii_digit()) || u64::from_str_radix(part, 16).is_ok();
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    let parts = Vec::from_iter(name.split('.').map(|part| if varies(part) { "*" } else { part }));
    let is_metadata = path.parent().is_some_and(|parent| parent.ends_with("__cluster_metadata-0"));
    format!("{}{}", if is_metadata { "metadata/" } else { "" }, parts.join("."))
}

/// Also ends any cut, so that the node may have to truncate or to take a snapshot. May leave the node down.
pub(super) async fn play<W: Workload>(
    workload: &W,
    nemesis: &mut Nemesis<'_, W::Op>,
    node: Node,
    played: &Played,
    rng: &mut Rng,
) -> Result<Completed, Stop> {
    let (end, mut has_restarted) = (Instant::now() + KILLS, false);
    let is_healthy = async || timeout(HEALTH, workload.health()).await == Ok(Ok(()));
    let mut completed =
        Err("no file under {{dir}} was created, renamed, truncated or removed in time".into());
    while let Ok(disk) = nemesis.disk(node) {
        let (wait, began) = (UNTIL_CHANGE * disk.context.slowdown, Arc::new(OnceLock::new()));
        // A long run would otherwise never return to the changes with which a node starts.
        let early = if rng.u8(..6) == 0 { rng.f32() } else { 0.0 };
        let mut choice = Choice {
            played: played.clone(),
            is_single_node: nemesis.all().len() == 1,
            last: BTreeMap::new(),
        };
        let (first, directory) = (Arc::clone(&began), disk.directory.clone());
        let chosen = move |change, path: &Path| {
            let waited = first.get_or_init(Instant::now).elapsed().div_duration_f32(wait) + early;
            W::survives_crash(&directory, change, path) && choice.takes(change, path, waited)
        };
        let Some(stall) = disk.hold_after_change(FAILOVER + wait, chosen) else { break };
        nemesis.heal()?;
        if rng.bool() {
            workload.churn_files(wait);
        }
        // A JVM takes seconds to open its first file.
        if has_restarted {
            nemesis.wait_for(FAILOVER, async || began.get().is_some() || is_healthy().await).await?;
        }
        began.get_or_init(Instant::now);
        if nemesis.wait_for(wait, async || stall.held() > 0).await? {
            completed = Ok(());
        } else if has_restarted || !(W::SURVIVES_KILL_WHILE_JOINING || is_healthy().await) {
            break;
        }
        // A node that has changed nothing may do so when it recovers.
        nemesis.kill(&[node])?;
        drop(stall);
        if Instant::now() >= end {
            break;
        }
        nemesis.start(&[node])?;
        has_restarted = true;
        // The next kill then meets it as it catches up, or after it has served clients.
        if completed.is_ok() && rng.bool() {
            nemesis.wait_for(wait, is_healthy).await?;
        }
    }
    Ok(completed)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn choice(played: &Played) -> Choice {
        Choice { played: played.clone(), is_single_node: false, last: BTreeMap::new() }
    }

    #[test]
    fn pattern_keeps_only_what_the_server_has_named() {
        for (path, pattern) in [
            ("data/orders-3/00000000000000000017.log.deleted", "*.log.deleted"),
            ("data/orders-3/leader-epoch-checkpoint.tmp", "leader-epoch-checkpoint.tmp"),
            ("data/__cluster_metadata-0/00000000000000000017.log", "metadata/*.log"),
            ("data/version-2/snapshot.ff", "snapshot.*"),
        ] {
            assert_eq!(pattern_of(Path::new(path)), pattern);
        }
    }

    #[test]
    fn change_that_was_played_waits_for_new_ones() {
        let played = Played::default();
        let takes = |path, waited| choice(&played).takes(FileChange::Create, Path::new(path), waited);
        assert!(takes("a-0/1.log", 0.0));
        assert!(!takes("b-0/2.log", 0.1));
        assert!(takes("b-0/2.index", 0.0));
        assert!((0..100).all(|_| takes("b-0/3.log", 1.0)));
        assert!(Choice { is_single_node: true, ..choice(&played) }.takes(
            FileChange::Create,
            Path::new("1.log"),
            0.0
        ));
    }

    #[test]
    fn change_after_another_than_before_comes_sooner() {
        let played = Played::default();
        let after = |previous, waited| {
            let mut choice = choice(&played);
            choice.takes(previous, Path::new("a-0/1.index"), -1.0);
            choice.takes(FileChange::Remove, Path::new("a-0/1.log"), waited)
        };
        assert!(after(FileChange::Remove, 0.0));
        assert!(!after(FileChange::Remove, 0.3));
        assert!(after(FileChange::Truncate, 0.3));
    }
}
