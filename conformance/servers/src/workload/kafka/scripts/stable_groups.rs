//! Requests that change nothing in a stable group append nothing. Otherwise each heartbeat would wait for the slowest
//! replica of `__consumer_offsets`, and fail below `min.insync.replicas`.

use super::consumer_groups::Consumer;
use super::groups::Member;
use super::script::Script;
use super::stored_keys::{Key, Log};
use crate::workload::scripts::{Step, eventually};

/// A classic group, the same one with both protocols, and then with the consumer protocol alone.
pub(super) async fn stable_groups(s: &mut Script) -> Step {
    s.create_group(2).await?;
    let s = &mut s.other("stable");
    let log = &mut Log::open(s).await?;
    s.lengthen_sessions().await?;
    let (mut classic, mut consumer) = (Member::new(s, None), Consumer::new(s, "a"));
    classic.join_alone(s).await?;
    appends_nothing(s, log, "a classic group", Some(&classic), None).await?;
    consumer.beat(s).await?;
    s.share_with(&mut classic, &mut consumer).await?;
    appends_nothing(s, log, "a group with both protocols", Some(&classic), Some(&consumer)).await?;
    s.ok("the classic member", classic.leave()).await?;
    s.settle(&mut [&mut consumer], &[2]).await?;
    appends_nothing(s, log, "a consumer group", None, Some(&consumer)).await
}

/// The first rounds may still meet the records of the last change.
async fn appends_nothing(
    s: &mut Script,
    log: &mut Log,
    group: &str,
    classic: Option<&Member>,
    consumer: Option<&Consumer>,
) -> Step {
    eventually!(
        s,
        &format!("the records for heartbeats and descriptions of {group} that is stable"),
        {
            if let Some(member) = classic {
                s.ok("a stable group", member.heartbeat()).await?;
                s.ok("a stable group", member.sync(&[])).await?;
            }
            if let Some(member) = consumer {
                s.ok("a stable group", member.full()).await?;
                s.ok("a stable group", member.bare(member.epoch)).await?;
                s.describe_consumers().await?;
            } else {
                s.ok("a stable group", s.describe_group()).await?;
            }
            log.take_written().await?
        },
        Vec::<Key>::new()
    );
    Ok(())
}
