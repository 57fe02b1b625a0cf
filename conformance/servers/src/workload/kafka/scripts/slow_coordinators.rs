//! Scripts whose requests reach a coordinator while an earlier write still waits for a lagging follower.

use highwater_wire::ErrorCode;

use super::consumer_groups::Consumer;
use super::groups::Member;
use super::script::{LONG_MS, Script};
use crate::workload::kafka::commits::GROUP_KEY;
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
        loop {
            member.join(s).await?;
            // SyncGroup names the last protocol.
            member.join.protocols.truncate(1);
            match s.once(node, member.sync(&[&member]), LONG_MS).await? {
                // A write times out after 5 s, which may be before the ISR shrinks. That begins another rebalance.
                Some((ErrorCode::COORDINATOR_NOT_AVAILABLE | ErrorCode::NOT_COORDINATOR, _)) | None => {}
                Some((code, synced)) => {
                    let expected = (ErrorCode::NONE, &member.assignment);
                    return same("the next generation's assignment", (code, &synced.assignment), expected);
                }
            }
            sleep_ms(APPEND_MS).await;
        }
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

/// A member of each protocol joins a group whose deletion waits. The deletion must not take it along.
pub(super) async fn queued_deletion(s: &mut Script) -> Step {
    async fn delete_before<T>(mut s: Script, join: impl Future<Output = Step<T>>) -> Step {
        let ((code, ()), _) = tokio::try_join!(s.ask("a group", s.delete_group(), ErrorCode::NONE), async {
            sleep_ms(APPEND_MS).await;
            join.await
        })?;
        // A slow machine may have changed their order.
        let left = s.offsets().await?;
        same("whether a deleted group has offsets", code == ErrorCode::NONE && !left.is_empty(), false)
    }
    s.create_slow_group().await?;
    let mut consumers = s.other("consumers");
    consumers.take_name_at(s.attempt.roles()?.spare, GROUP_KEY).await?;
    consumers.ok("a new group", consumers.commit(1, "")).await?;
    consumers.lengthen_sessions().await?;
    let (mut classic, mut new) = (Member::new(s, Some("instance")), Consumer::new(&consumers, "new"));

    s.await_stage(Stage::Lagging).await?;
    tokio::try_join!(
        delete_before(s.fork(), classic.join(s)),
        delete_before(consumers.fork(), new.beat(&mut consumers))
    )?;
    classic.take_assignment(s, &[&classic]).await?;
    consumers.settle(&mut [&mut new], &[2]).await?;
    s.await_coordinator(Stage::Restarted).await?;
    s.has_members(&[&classic]).await?;
    consumers.await_coordinator(Stage::Restarted).await?;
    same("the partitions of a member of the new group", new.beat(&mut consumers).await?, 2)
}
