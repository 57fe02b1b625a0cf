//! Scripts about a follower whose log starts after its leader's has ended.

use highwater_conformance_history::kafka::{EARLIEST, LATEST};
use highwater_wire::ErrorCode;
use highwater_wire::messages::DeleteRecordsRequest;

use super::script::Script;
use crate::workload::kafka::topics::{MIN_ISR, UNCLEAN_ELECTION};
use crate::workload::scripts::{Roles, Stage, Step, eventually, same};

/// The end of the first leader's log. Its follower gets two records at most.
const END: i64 = 6;

pub(super) async fn trimmed_follower(s: &mut Script) -> Step {
    start_past_successor(s, END - 1, &["early"]).await
}

/// An empty log may have no epoch. It then goes on from its leader's end, so the leader takes no record before.
pub(super) async fn emptied_follower(s: &mut Script) -> Step {
    start_past_successor(s, END, &[]).await
}

/// A leader deletes records that its unclean successor never had. It then truncates to below its own start, and leads again.
async fn start_past_successor(s: &mut Script, start: i64, early: &[&str]) -> Step {
    let Roles { isolated, lagging, .. } = s.attempt.roles()?;
    s.create_replicas(&[isolated, lagging], &[(MIN_ISR, "1"), (UNCLEAN_ELECTION, "true")]).await?;
    s.append(s.produce_one("k"), 0).await?;
    s.await_isr(&[isolated, lagging]).await?;

    s.await_stage(Stage::Lagging).await?;
    for offset in 1..END {
        s.append(s.produce_one("lost"), offset).await?;
    }
    let deletion = DeleteRecordsRequest { timeout_ms: 50, ..s.delete_records(start) };
    s.gets("a follower that lags", deletion, ErrorCode::REQUEST_TIMED_OUT).await?;
    eventually!(s, "the leader's start", s.offset(EARLIEST).await?, start);

    s.await_stage(Stage::Isolated).await?;
    s.await_takeover().await?;
    let end = s.offset(LATEST).await?;
    for (offset, key) in (end..).zip(early) {
        s.append(s.produce_one(key), offset).await?;
    }

    s.await_stage(Stage::Rejoined).await?;
    s.move_to(&[isolated, lagging]).await?;
    s.append(s.produce_one("late"), end + early.len() as i64).await?;
    let (found, keys) = (s.keys_from(end, 1 << 20, false).await?, [early, &["late"]].concat());
    // After a crash, Kafka 4.3.1 may restore the former start from a checkpoint.
    s.ok("a topic", s.delete_topic()).await?;
    same("the records after the truncation", found, keys.join(" "))
}
