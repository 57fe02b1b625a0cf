//! What a server stores.

use crate::checks::Outcome;
use crate::scenario::Member;
use crate::targets::ensemble::ZabView;
use crate::{checks, ensure};

/// Two successive states of a server that has kept its disk.
pub struct EpochChange<'a> {
    pub node: Member,
    pub before: &'a ZabView,
    pub after: &'a ZabView,
}

fn epochs_never_decrease(&EpochChange { node, before, after }: &EpochChange<'_>) -> Outcome {
    let (ZabView { accepted, current, .. }, ZabView { accepted: was_accepted, current: was_current, .. }) =
        (*after, *before);
    ensure!(
        accepted >= was_accepted && current >= was_current,
        "at least {was_accepted} and {was_current}, as before",
        "{node} with accepted epoch {accepted} and current epoch {current}"
    );
    Ok(())
}

/// A server's two epochs at one instant.
pub struct StoredEpochs {
    pub node: Member,
    pub accepted: u64,
    pub current: u64,
}

fn current_epoch_was_accepted(&StoredEpochs { node, accepted, current }: &StoredEpochs) -> Outcome {
    ensure!(
        current <= accepted,
        "no later current epoch",
        "{node} with current epoch {current} and accepted epoch {accepted}"
    );
    Ok(())
}

checks! {
    EpochChange<'_>: ["zab/log/1" => epochs_never_decrease];
    StoredEpochs: ["zab/log/3" => current_epoch_was_accepted];
}
