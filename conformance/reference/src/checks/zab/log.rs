//! What a server stores, and how it starts.

use highwater_conformance_suite::checks::Outcome;
use highwater_conformance_suite::{checks, ensure};
use highwater_core::Zxid;
use highwater_core::zab::{Config, OpenError, Saved};

/// A server has started.
pub(crate) struct Restart {
    /// Where its history ends, and where the log on its disk does.
    pub(crate) logged: u64,
    pub(crate) on_disk: u64,
}

fn recovers_its_whole_log(&Restart { logged, on_disk }: &Restart) -> Outcome {
    ensure!(
        logged == on_disk,
        "one up to {on_disk:#x}, as on its disk",
        "a start with a history up to {logged:#x}"
    );
    Ok(())
}

/// A history that is being read from disk was given the next zxid of the log.
pub(crate) struct Replay {
    pub(crate) zxid: Zxid,
    pub(crate) was_refused: bool,
}

fn takes_every_transaction(&Replay { zxid, was_refused }: &Replay) -> Outcome {
    ensure!(!was_refused, "the whole log", "{zxid} rejected at startup");
    Ok(())
}

/// A server's accepted epoch and last zxid.
pub(crate) struct LogEnd {
    pub(crate) accepted: u64,
    pub(crate) logged: u64,
}

fn logged_epoch_was_accepted(&LogEnd { accepted, logged }: &LogEnd) -> Outcome {
    ensure!(
        accepted >= logged >> 32,
        "no transaction of a later epoch",
        "accepted epoch {accepted} and a log that ends at {logged:#x}"
    );
    Ok(())
}

/// A core was opened.
pub(crate) struct Start<'a> {
    pub(crate) config: &'a Config,
    pub(crate) saved: &'a Saved,
    /// Why it refused.
    pub(crate) error: Option<&'a OpenError>,
}

fn starts_only_from_a_valid_state(&Start { config, saved, error }: &Start<'_>) -> Outcome {
    let Config { me, participants, observers, .. } = config;
    let is_valid = !participants.is_empty()
        && (participants.contains(me) || observers.contains(me))
        && !observers.iter().any(|id| participants.contains(id))
        && saved.epochs.current <= saved.epochs.accepted
        // Without epoch files both epochs are 0.
        && (saved.epochs.accepted == 0 || saved.history.last().epoch <= saved.epochs.accepted);
    if let Some(error) = error {
        ensure!(!is_valid, "a start", "a refusal to start: {error}");
    } else {
        ensure!(is_valid, "a refusal", "a start from {saved:?} and {config:?}");
    }
    Ok(())
}

checks! {
    Restart: ["zab/log/2" => recovers_its_whole_log];
    Replay: ["zab/log/2" => takes_every_transaction];
    LogEnd: ["zab/log/3" => logged_epoch_was_accepted];
    Start<'_>: ["zab/log/3" => starts_only_from_a_valid_state];
}
