//! The abstract state of an ensemble, based on the `zab` model: phases and relative epochs and logs, without
//! server ids.

use crate::explore::domain::hash;
use crate::play::ensemble::Schedule;
use crate::scenario::{Member, MessageSelector, Scenario};

pub(super) fn abstracted(head: &Scenario, schedule: &Schedule, held: &[MessageSelector]) -> u64 {
    let view = &schedule.view;
    let (current, logged) = view.zab.values().map(|zab| (zab.current, zab.logged)).max().unwrap_or_default();
    let of_server = |node: &Member| {
        let Some(peer) = schedule.peer(*node) else {
            return 1 << 63 | view.role(*node).map_or(0, |role| 1 + role as u64);
        };
        let zab = peer.zab;
        // The packet held for a server reveals its phase.
        let waits =
            held.iter().find(|selector| selector.to == *node).map_or(0, |selector| selector.kind as u8);
        let (promised, behind) = (zab.accepted > zab.current, zab.current < current);
        let (observes, log) = (peer.observes.into(), zab.logged.cmp(&logged) as u8);
        u64::from_le_bytes([peer.role(), observes, promised.into(), behind.into(), log, waits, 0, 0])
    };
    let mut servers: Vec<u64> = head.ensemble.iter().map(of_server).collect();
    servers.sort_unstable();
    // Otherwise the many states of five servers would crowd out the others.
    servers.dedup();
    hash(&(servers, head.ensemble.len(), head.config.len()))
}
