//! The [abstraction](crate::check::Spec::abstraction) of a state. Each function argues why it loses no violation.

use super::Zab;
use super::state::{Mode, Plan, State, epoch_of, phase};

impl Zab {
    pub(super) fn abstract_state(&self, state: &mut State) {
        // Allowing any number of restarts and snapshots only adds behaviours.
        (state.restarts, state.snapshots) = (0, 0);
        raise_deliveries(state);
        forget_epochs(state);
    }
}

/// Counts every committed transaction that a server holds as delivered by it, unless it is serving.
///
/// Only the properties read that count before it is set anew, and they demand more of a higher one. Transactions that a planned
/// synchronisation removes are left out.
fn raise_deliveries(state: &mut State) {
    for server in &mut state.servers {
        if !matches!(server.phase, phase::SERVING | phase::ESTABLISHED) {
            let plan = Plan::unpack(server.plan);
            let kept = if plan.mode == Mode::Diff { u8::MAX } else { plan.to };
            server.delivered = server.delivered.max(server.log.common(state.delivered).min(kept));
        }
    }
}

/// Forgets the history of epochs that cannot be proposed again, because two of any three servers have accepted them.
///
/// They count as acknowledged, and as established unless they still have a leader, so that using one again is a violation.
fn forget_epochs(state: &mut State) {
    let median = crate::voting::median(state.servers.map(|server| server.accepted));
    let past = u8::MAX >> (7 - median);
    let (mut open, mut is_delivered_held) = (0, true);
    for server in &state.servers {
        if server.leads() && server.phase != phase::ESTABLISHED {
            open |= 1 << server.epoch;
        }
        // A transaction of an epoch that was never established must stay one.
        open = server.log.zxids().fold(open, |open, zxid| open | 1 << epoch_of(zxid));
        is_delivered_held &= server.phase != phase::ESTABLISHED || server.log.starts_with(state.delivered);
    }
    state.acknowledged |= past;
    state.established |= past & !open;
    // This requires the delivered transactions of leaders of all epochs, which is stricter.
    if is_delivered_held {
        state.delivered_in = 0;
    }
}
