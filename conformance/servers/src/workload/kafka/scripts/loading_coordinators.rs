//! A broker that is still loading a partition of the offsets must not pass an incomplete list of groups off as whole.

use std::sync::atomic::{AtomicBool, Ordering};

use highwater_conformance_history::operation::Node;
use highwater_wire::ErrorCode;
use highwater_wire::messages::ListGroupsRequest;

use super::script::Script;
use crate::workload::scripts::{End, Stage, Step, sleep_ms, together};

/// The pause between two looks at a node. A load may not take much longer.
const LOOK_MS: u64 = 20;
/// The same for a node that is down.
const DOWN_MS: u64 = 100;
const RESPONSE_MS: i32 = 1000;

/// How many lists in a row must lack the group. Around a single one, a load could have ended and another begun.
const LISTS: usize = 2;

/// Looks at all nodes while they restart.
pub(super) async fn loading_groups(s: &mut Script) -> Step {
    if !s.attempt.has_restart() {
        return Err(End::NotDrawn("nodes that can restart"));
    }
    s.create_group(1).await?;
    s.await_stage(Stage::LastMoment).await?;
    let is_checked = AtomicBool::new(false);
    let looks = Vec::from_iter(s.client.nodes().into_iter().map(|node| look_at(s.fork(), node, &is_checked)));
    tokio::select! {
        biased;
        result = together(looks) => result?,
        result = s.await_stage(Stage::Restarted) => result?,
    }
    match is_checked.load(Ordering::Relaxed) {
        true => Ok(()),
        false => Err(End::NotDrawn("a coordinator that is seen loading")),
    }
}

/// Checks each list that comes between two responses which say that the group is being loaded. Ends only with a failure.
async fn look_at(mut s: Script, node: Node, is_checked: &AtomicBool) -> Step {
    let step = "whether ListGroups succeeds without a group that is being loaded";
    let list = ListGroupsRequest { states_filter: vec!["Empty".into()], types_filter: Vec::new() };
    // Whether the list since the last look lacked the group, if there was one.
    let (mut last, mut incomplete) = (None, 0);
    loop {
        let code = s.once(node, s.describe_group(), RESPONSE_MS).await?.map(|(code, _)| code);
        if code != Some(ErrorCode::COORDINATOR_LOAD_IN_PROGRESS) {
            (last, incomplete) = (None, 0);
            sleep_ms(if code.is_some() { LOOK_MS } else { DOWN_MS }).await;
            continue;
        }
        if let Some(is_lacking) = last {
            is_checked.store(true, Ordering::Relaxed);
            incomplete = if is_lacking { incomplete + 1 } else { 0 };
            s.attempt.same_data(step, incomplete >= LISTS, false)?;
            if !is_lacking {
                sleep_ms(LOOK_MS).await;
            }
        }
        let found = s.once(node, list.clone(), RESPONSE_MS).await?;
        last = Some(found.is_some_and(|(code, all)| {
            code == ErrorCode::NONE && all.groups.iter().all(|it| it.group_id != s.name)
        }));
    }
}
