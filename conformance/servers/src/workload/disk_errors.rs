//! Writes or flushes fail while the clients run. A node may exit, refuse or go on, and the history shows what it has lost.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use fastrand::Rng;
use highwater_conformance_history::operation::Node;
use highwater_supervisor::{DiskError, Stall};

use super::disk::{NOTHING_FAILED, is_log};
use super::schedule::FAILOVER;
use super::{Completed, Nemesis, Stop, Workload};

/// How long a file of the drawn kind is waited for. Then any will do, for as long again.
const UNTIL_CALL: Duration = Duration::from_millis(1000);

/// How long the errors last, and how long a node that has recovered may write behind what it has missed.
pub(super) const ERRORS: Duration = Duration::from_millis(300);
const AFTERWARDS: Duration = Duration::from_millis(700);

/// Leaves the node down.
pub(super) async fn play<W: Workload>(
    workload: &W,
    nemesis: &mut Nemesis<'_, W::Op>,
    node: Node,
    rng: &mut Rng,
) -> Result<Completed, Stop> {
    let disk = match nemesis.failing_disk(node) {
        Ok(disk) => disk,
        Err(why) => return Ok(Err(why)),
    };
    let are_transient = nemesis.has_transient_disk_errors();
    // While only its flushes fail, a node can write behind what it has missed.
    let error = if are_transient && rng.u8(..3) == 0 { DiskError::FailedFlush } else { DiskError::Full };
    let Some(mut errors) = disk.fail(error, failing_files(rng.u8(..3) > 0, !are_transient)) else {
        return Ok(Err(NOTHING_FAILED.into()));
    };
    if !are_transient {
        errors.pause_at_early_end();
    }
    nemesis.wait_for(2 * UNTIL_CALL, async || disk.has_failed()).await?;
    let completed = disk.played_errors();
    nemesis.wait_unless_exited(node, ERRORS, async || false).await?;
    // A later flush would make up for one that has failed.
    if are_transient && error == DiskError::Full {
        drop(errors);
        nemesis.wait_unless_exited(node, FAILOVER / 2, async || workload.health().await.is_ok()).await?;
        nemesis.wait_unless_exited(node, AFTERWARDS, async || false).await?;
        return nemesis.kill(&[node]).map(|()| completed);
    }
    nemesis.kill(&[node])?;
    end(&mut errors, node).map(|()| completed)
}

pub(super) fn end(errors: &mut Stall, node: Node) -> Result<(), Stop> {
    let unpaused = |error| format!("cannot pause n{node}, whose disk errors ended early: {error}");
    errors.end().map_err(|error| Stop::Inconclusive(unpaused(error)))
}

/// Chooses the first log that is used, or the first other file. If the errors `spread` to all files from then on, one that stops
/// the node may hide one that it ignores.
fn failing_files(wants_log: bool, spread: bool) -> impl FnMut(&Path) -> bool {
    let (began, mut chosen) = (Instant::now(), None::<PathBuf>);
    move |path| {
        if chosen.is_none() && (is_log(path) == wants_log || began.elapsed() > UNTIL_CALL) {
            chosen = Some(path.to_owned());
        }
        chosen.as_ref().is_some_and(|chosen| spread || chosen == path)
    }
}
