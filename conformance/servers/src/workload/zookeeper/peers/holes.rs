//! A received snapshot leaves a hole in the server's log. When it leads, a learner from before the hole needs a snapshot too.

use fastrand::Rng;
use highwater_conformance_history::zookeeper::Op;

use super::broadcasts::{KEEPS_UP, Start};
use super::wire::tree;
use super::{Nemesis, Peers, SYNCHRONISES, Settings, Stop, restart, setting, what};
use crate::workload::Completed;

/// Enough that a short log is cheaper to send than the tree, and less than the smallest `preAllocSize` that is drawn.
const TREE_BYTES: u32 = 800_000;

/// How many transactions of an epoch the server misses.
const MISSED: i64 = 5;

/// Where a hole ends, given the server's last zxid and the start of the new epoch: in the epoch of that zxid, in the one before the new
/// one, or in the new one. Only the last shows in the zxids of the log, which otherwise goes on with the first of an epoch.
const ENDS: [fn(i64, i64) -> i64; 3] =
    [|last, _| last + MISSED, |last, zero| last.max(zero - (1 << 32)) + MISSED, |_, zero| zero + MISSED];

/// ZooKeeper 3.9.5 sends its log across a hole, unless the files after the learner's are larger than the tree times
/// `snapshotSizeFactor`. Their preallocated space counts.
fn is_beyond_zookeeper(settings: &Settings) -> bool {
    let limit = setting(settings, "snapshotSizeFactor").unwrap_or(0.33) * f64::from(TREE_BYTES);
    let file = setting(settings, "preAllocSize").unwrap_or(65_536.0) * 1024.0;
    limit < 0.0 || (1.0..0.9 * file).contains(&limit)
}

impl Peers {
    /// The server must have logged nothing since it restarted with `last`, so that a new file follows the hole.
    pub(super) async fn leave_hole(
        &mut self,
        nemesis: &mut Nemesis<'_, Op>,
        settings: &Settings,
        rng: &mut Rng,
        last: i64,
    ) -> Result<Completed, Stop> {
        if !is_beyond_zookeeper(settings) {
            return Ok(Err("with these settings ZooKeeper 3.9.5 sends its log across a hole".into()));
        }
        let (tree, end) = (tree(TREE_BYTES as usize), ENDS[rng.usize(..5).saturating_sub(2)]);
        // The second snapshot leaves no hole. The server starts from it, so the first is not its latest.
        let receive = async || {
            self.admit(Start::Snapshot(&tree, end)).await?;
            self.admit(Start::Snapshot(&tree, |last, _| last)).await.map(drop)
        };
        nemesis.require(KEEPS_UP, &what("take two snapshots from its leaders"), receive).await?;
        restart(nemesis)?;
        self.connections.clear();
        let synchronise = async || {
            let (own, _quorum) = self.begin_synchronisation(|own| (own.epoch, own.zxid)).await?;
            match self.gets_snapshot(own, last, &[]).await? {
                true => Ok(()),
                false => Err(format!(
                    "a learner at {last:#x} got no snapshot, although its log lacks what follows"
                )),
            }
        };
        let step = what("synchronise a learner from before a snapshot that it once received");
        nemesis.require(SYNCHRONISES, &step, synchronise).await.map(Ok)
    }
}
