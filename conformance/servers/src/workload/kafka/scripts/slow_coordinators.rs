//! Scripts whose requests reach a coordinator while an earlier write still waits for a lagging follower.

use highwater_wire::ErrorCode;

use super::group_failover::GROUP_KEY;
use super::groups::Member;
use super::script::{LONG_MS, Script};
use crate::workload::scripts::{Stage, Step, same, sleep_ms};

/// After this time a request is likely to have been appended.
const APPEND_MS: u64 = 150;

impl Script {
    /// Creates a group whose coordinator is not the node that lags.
    async fn create_slow_group(&mut self) -> Step {
        self.take_name_at(self.attempt.roles()?.spare, GROUP_KEY).await?;
        self.create_group(2).await
    }
}

/// The next generation begins before the last one's assignment is stored.
pub(super) async fn late_assignment(s: &mut Script) -> Step {
    s.create_slow_group().await?;
    let (mut member, node) = (Member::new(s, None), s.attempt.roles()?.spare);
    member.join(s).await?;

    s.await_stage(Stage::Lagging).await?;
    let (mut first, old) = (s.fork(), member.sync(&[&member]));
    let mut member = member.with(&["range", "other"]);
    member.assignment = Member::second(s).assignment;
    tokio::try_join!(first.once(node, old, LONG_MS), async {
        sleep_ms(APPEND_MS).await;
        member.join(s).await?;
        // SyncGroup names the last protocol.
        member.join.protocols.pop();
        member.take_assignment(s, &[&member]).await
    })?;
    s.has_members(&[&member]).await?;
    s.await_stage(Stage::Restarted).await?;
    s.offsets().await?;
    s.has_members(&[&member]).await
}

/// Commits and deletions queue up. Each gets its response, and the next coordinator finds what this one served.
pub(super) async fn queued_offsets(s: &mut Script) -> Step {
    s.create_slow_group().await?;
    s.await_stage(Stage::Lagging).await?;
    let [mut first, mut second, mut third] = [(); 3].map(|()| s.fork());
    first.partition.index = 1;
    tokio::try_join!(
        first.ok("an offset", first.commit(2, "")),
        async {
            sleep_ms(APPEND_MS).await;
            second.ask("a group with a queued commit", second.delete_group(), ErrorCode::NONE).await
        },
        async {
            sleep_ms(2 * APPEND_MS).await;
            third.ok("a group with a queued deletion", third.commit(3, "")).await
        }
    )?;
    // A slow machine may have changed their order.
    let served = s.offsets().await?;
    s.await_stage(Stage::Restarted).await?;
    same("the offsets that the last coordinator served", s.offsets().await?, served)
}
