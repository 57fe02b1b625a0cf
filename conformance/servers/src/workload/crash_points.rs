//! Kills a node between two calls on its files, also while it recovers from the last such kill.
//!
//! These moments last microseconds, so kills at random times miss them.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::{Duration, Instant};

use fastrand::Rng;
use highwater_conformance_history::operation::Node;
use highwater_supervisor::{FileChange, Stall};
use tokio::time::{sleep, timeout};

use super::deadline::POLL;
use super::disk::{Disk, RecordedStall};
use super::recorder::lock;
use super::schedule::FAILOVER;
use super::{Completed, Nemesis, Statuses, Stop, Workload};

/// No kill is prepared after this time.
const KILLS: Duration = Duration::from_secs(4);

/// How long a rare change is waited for, at full speed. Towards its end any will do.
const UNTIL_CHANGE: Duration = Duration::from_millis(1200);

/// A node may not respond while a thread is held, or while it recovers.
const HEALTH: Duration = Duration::from_millis(300);

/// Why a sequence has killed no node at a change.
pub(super) const NO_CHANGE: &str = "no file under {{dir}} was created, renamed, truncated or removed in time";

/// A change, and the [pattern](pattern_of) of its path.
type Kind = (FileChange, String);

/// The same call serves other ends in each of these, so they count apart.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Situation {
    /// No replica makes up for what it loses.
    SingleNode,
    InSync,
    /// It was cut off.
    Returning,
    PlayedPeers,
}

/// A kind of change, perhaps right after another in its directory.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Point {
    situation: Situation,
    previous: Option<Kind>,
    kind: Kind,
}

/// How often a run has killed a node at each point.
#[derive(Debug, Clone, Default)]
pub(super) struct Played(Arc<Mutex<BTreeMap<Point, u32>>>);

impl Played {
    /// The more often the point and its kind have been played, the longer a rarer one is waited for. `waited` is a share of the whole wait.
    fn takes(&self, point: Point, waited: f32) -> bool {
        let (points, mut played) = ([Point { previous: None, ..point.clone() }, point], lock(&self.0));
        let count = points.iter().filter_map(|point| played.get(point)).sum::<u32>() as f32;
        let takes = waited >= count / (count + 3.0);
        if takes {
            points.into_iter().for_each(|point| *played.entry(point).or_default() += 1);
        }
        takes
    }
}

/// Follows a node's changes.
struct Changes {
    situation: Situation,
    /// The last change in each directory.
    last: BTreeMap<PathBuf, Kind>,
}

impl Changes {
    fn new(situation: Situation) -> Self {
        Self { situation, last: BTreeMap::new() }
    }

    /// The moment before a rename is a point only as the end of any number of removals. Otherwise it is much like the change before.
    fn next(&mut self, change: FileChange, path: &Path) -> Option<Point> {
        let (kind, directory) = ((change, pattern_of(path)), path.with_file_name(""));
        let previous = match change {
            FileChange::BeforeRename => {
                Some(self.last.get(&directory).filter(|last| last.0 == FileChange::Remove)?.clone())
            }
            _ => self.last.insert(directory, kind.clone()),
        };
        Some(Point { situation: self.situation, previous, kind })
    }
}

/// Holds a thread at the first change that `takes` accepts. It gets `None` for one that is no point, or that the real server does not survive.
fn hold<W: Workload>(
    disk: &Disk<W::Op>,
    time: Duration,
    situation: Situation,
    mut takes: impl FnMut(Option<Point>) -> bool + Send + 'static,
) -> Option<RecordedStall> {
    let (mut changes, directory) = (Changes::new(situation), disk.directory.clone());
    disk.hold_at_change(time, move |change, path| {
        takes(changes.next(change, path).filter(|_| W::survives_crash(&directory, change, path)))
    })
}

/// The file's name without offsets, zxids and ids. Of the directories, only that of Kafka's metadata log differs in what it has.
pub(super) fn pattern_of(path: &Path) -> String {
    let varies =
        |part: &str| part.bytes().any(|it| it.is_ascii_digit()) || u64::from_str_radix(part, 16).is_ok();
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    let parts = Vec::from_iter(name.split('.').map(|part| if varies(part) { "*" } else { part }));
    let is_metadata = path.parent().is_some_and(|parent| parent.ends_with("__cluster_metadata-0"));
    format!("{}{}", if is_metadata { "metadata/" } else { "" }, parts.join("."))
}

/// For a node whose peers the suite plays. They repeat their messages until no point is left at which the run has not killed a node.
/// The first pass only counts the points. Later ones draw one, so that seeds differ where there is no time for all.
#[derive(Default)]
pub(super) struct Passes(Arc<Mutex<Count>>);

#[derive(Default)]
struct Count {
    /// How many new points the next pass is expected to have. Zero before the first.
    left: usize,
    /// The new points that the current pass has gone past.
    skipped: BTreeSet<Point>,
}

impl Passes {
    /// Begins a pass.
    pub(super) fn hold<W: Workload>(&self, disk: &Disk<W::Op>, rng: &mut Rng) -> Option<RecordedStall> {
        let takes = self.draw(&disk.context.crash_points, rng);
        hold::<W>(disk, FAILOVER, Situation::PlayedPeers, move |point| point.is_some_and(&takes))
    }

    /// Ends a pass in which no thread was held.
    pub(super) fn has_more(&self) -> bool {
        let mut count = lock(&self.0);
        count.left = count.skipped.len();
        count.left > 0
    }

    fn draw(&self, played: &Played, rng: &mut Rng) -> impl Fn(Point) -> bool + use<> {
        let (count, played) = (Arc::clone(&self.0), played.clone());
        lock(&count).skipped.clear();
        let drawn = rng.choice(0..lock(&count).left);
        move |point| {
            let (mut count, mut played) = (lock(&count), lock(&played.0));
            if played.contains_key(&point) || count.skipped.contains(&point) {
                return false;
            }
            let takes = drawn == Some(count.skipped.len());
            if takes {
                played.insert(point, 1);
                count.left = count.left.saturating_sub(1).max(1);
            } else {
                count.skipped.insert(point);
            }
            takes
        }
    }
}

/// Reports the played peers' crash points as incomplete, unless some cluster of the run has come to their end.
pub(super) fn record_end(statuses: &Statuses, has_points_left: bool) {
    let why = "its time ended first; another --seed takes other changes";
    statuses.record_sequence("played-crash-points at each change", has_points_left.then(|| why.into()));
}

/// Gives a step up once a thread is held.
pub(super) async fn unless_held<T>(stall: &Stall, step: impl Future<Output = T>) -> Option<T> {
    let is_held = async {
        while stall.held() == 0 {
            sleep(POLL / 4).await;
        }
    };
    tokio::select! {
        result = step => (stall.held() == 0).then_some(result),
        () = is_held => None,
    }
}

/// Does not wait for a node that is slow to respond.
pub(super) async fn is_healthy(workload: &impl Workload) -> bool {
    timeout(HEALTH, workload.health()).await == Ok(Ok(()))
}

/// Also ends any cut, so that the node may have to truncate or to take a snapshot. May leave the node down.
pub(super) async fn play<W: Workload>(
    workload: &W,
    nemesis: &mut Nemesis<'_, W::Op>,
    node: Node,
    rng: &mut Rng,
) -> Result<Completed, Stop> {
    let (end, mut has_restarted) = (Instant::now() + KILLS, false);
    let is_healthy = async || is_healthy(workload).await;
    let situation = match nemesis.has_cuts() {
        _ if nemesis.all().len() == 1 => Situation::SingleNode,
        true => Situation::Returning,
        false => Situation::InSync,
    };
    let mut completed = Err(NO_CHANGE.into());
    loop {
        let disk = match nemesis.disk(node) {
            Ok(disk) => disk,
            Err(why) => return Ok(completed.or(Err(why))),
        };
        let (wait, began) = (UNTIL_CHANGE * disk.context.slowdown, Arc::new(OnceLock::new()));
        // A long run would otherwise never return to the changes with which a node starts.
        let early = if rng.u8(..6) == 0 { rng.f32() } else { 0.0 };
        let (first, played) = (Arc::clone(&began), disk.context.crash_points.clone());
        let takes = move |point: Option<Point>| {
            let waited = first.get_or_init(Instant::now).elapsed().div_duration_f32(wait) + early;
            point.is_some_and(|point| played.takes(point, waited))
        };
        let Some(stall) = hold::<W>(&disk, FAILOVER + wait, situation, takes) else { break };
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
    use super::FileChange::{BeforeRename, Create, Remove, Truncate};
    use super::Situation::{InSync, Returning};
    use super::*;

    /// The point at the last of these changes.
    fn point(situation: Situation, changes: &[(FileChange, &str)]) -> Option<Point> {
        let mut followed = Changes::new(situation);
        changes.iter().fold(None, |_, (change, path)| followed.next(*change, Path::new(path)))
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
        let takes =
            |situation, path, waited| played.takes(point(situation, &[(Create, path)]).unwrap(), waited);
        assert!(takes(InSync, "a-0/1.log", 0.0));
        assert!(!takes(InSync, "b-0/2.log", 0.1));
        assert!(takes(InSync, "b-0/2.index", 0.0));
        assert!((0..100).all(|_| takes(InSync, "b-0/3.log", 1.0)));
        assert!(takes(Returning, "b-0/3.log", 0.0));
    }

    #[test]
    fn change_after_another_than_before_comes_sooner() {
        let played = Played::default();
        let after = |previous| point(InSync, &[(previous, "a-0/1.index"), (Remove, "a-0/1.log")]).unwrap();
        assert!(played.takes(after(Remove), 0.0));
        assert!(!played.takes(after(Remove), 0.3));
        assert!(played.takes(after(Truncate), 0.3));
    }

    #[test]
    fn passes_take_each_point_once_in_an_order_that_the_seed_chooses() {
        let paths = ["w", "x", "w", "y", "z"];
        let order = |seed| {
            let (passes, played, mut rng) = (Passes::default(), Played::default(), Rng::with_seed(seed));
            let mut taken = String::new();
            loop {
                let takes = passes.draw(&played, &mut rng);
                match paths.into_iter().find(|path| takes(point(InSync, &[(Create, path)]).unwrap())) {
                    Some(path) => taken.push_str(path),
                    None if passes.has_more() => {}
                    None => break taken,
                }
            }
        };
        let orders: BTreeSet<String> = (0..500).map(order).collect();
        assert!(orders.iter().all(|order| order.len() == 4 && "wxyz".chars().all(|it| order.contains(it))));
        assert_eq!(orders.len(), 24);
    }

    #[test]
    fn rename_is_awaited_only_after_a_removal_in_its_directory() {
        let is_point = |change, path| point(InSync, &[(change, path), (BeforeRename, "a-0/state")]).is_some();
        assert!(is_point(Remove, "a-0/state"));
        assert!(!is_point(Remove, "b-0/state") && !is_point(Create, "a-0/state.tmp"));
    }
}
