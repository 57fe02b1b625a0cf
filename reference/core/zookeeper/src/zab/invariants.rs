//! The Zab core's assertions. Each takes constant time, and holds whatever the peers send.

use super::role::Role;
use super::{EpochWrite, Epochs, Packet, Zab};
use crate::{Zxid, invariant};

/// The state before an input.
#[derive(Clone, Copy)]
pub(super) struct Before {
    epochs: Epochs,
    /// What must stay committed.
    pub(super) committed: Zxid,
    /// The end of the history, on a leader.
    led: Option<Zxid>,
}

impl Zab {
    pub(super) fn before(&self) -> Before {
        let led = matches!(self.role, Role::Leading(_)).then(|| self.history.last());
        Before { epochs: self.epochs, committed: self.committed, led }
    }

    /// Runs after each input.
    pub(super) fn assert_invariants(&self, before: Before) {
        let (epochs, committed) = (self.epochs, self.committed);
        let (base, last) = (self.history.base(), self.history.last());
        invariant!(
            epochs.accepted >= before.epochs.accepted && epochs.current >= before.epochs.current,
            "zab/discovery/4",
            "the epochs went back from {:?} to {epochs:?}",
            before.epochs
        );
        // A counter that overflows raises the epoch of the last zxid.
        invariant!(
            epochs.current <= epochs.accepted
                && (last.epoch <= epochs.accepted || !self.rules().counter_limit()),
            "zab/log/3",
            "{epochs:?} with transactions up to {last}"
        );
        invariant!(
            committed >= before.committed,
            "zab/safety/3",
            "the last committed zxid went back from {} to {committed}",
            before.committed
        );
        invariant!(
            base <= committed && committed <= last,
            "zab/broadcast/5",
            "{committed} is committed, but the log goes from {base} to {last}"
        );
        invariant!(
            before.led.is_none_or(|led| last >= led),
            "zab/safety/2",
            "a leader's history shrank from {:?} to {last}",
            before.led
        );
        if let Some(epoch) = self.established() {
            invariant!(
                epochs.accepted == epoch && epochs.current == epoch,
                "zab/sync/9",
                "it serves in epoch {epoch} with {epochs:?}"
            );
        }
    }

    /// Runs before a packet is sent. An epoch must be on disk before it is proposed or acknowledged.
    pub(super) fn assert_may_send(&self, packet: Packet) {
        let (rules, epochs) = (self.rules(), self.epochs);
        match packet {
            Packet::LeaderInfo { epoch } => invariant!(
                epochs.accepted == epoch || !rules.epoch_stored_first(),
                "zab/discovery/3",
                "it proposes epoch {epoch} with {epochs:?}"
            ),
            Packet::AckNewLeader { epoch } => invariant!(
                epochs.current == epoch || rules.epoch_write() == EpochWrite::AtUpToDate,
                "zab/sync/8",
                "it acknowledges the leader of epoch {epoch} with {epochs:?}"
            ),
            _ => {}
        }
    }
}
