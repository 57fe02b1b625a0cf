//! Compares what a core reports with the model.

use highwater_conformance_suite::checks::Outcome;
use highwater_conformance_suite::{checks, ensure};
use highwater_core::Zxid;
use highwater_core::zab::{History, RoleName, Run, Zab};

use super::log::{Log, end_of};
use super::{Model, Role, Stage};

/// A core and the model, after both have taken a step.
pub(super) struct State<'a> {
    pub(super) core: &'a Zab,
    pub(super) model: &'a Model,
}

fn has_the_role(&State { core, model }: &State<'_>) -> Outcome {
    let role = model.role_name();
    let serves = matches!(role, RoleName::Leading | RoleName::Following | RoleName::Observing);
    let found = (core.role(), core.leader(), core.established(), core.round());
    let expected =
        (role, model.elected.map(|it| it.leader), serves.then_some(model.epochs.current), model.round);
    ensure!(found == expected, "{expected:?}", "role, leader, epoch and round {found:?}");
    Ok(())
}

fn has_the_epochs(&State { core, model }: &State<'_>) -> Outcome {
    let (found, expected) = (core.epochs(), model.epochs);
    ensure!(found == expected, "{expected:?}", "{found:?}");
    Ok(())
}

fn flushes_its_log(&State { model, .. }: &State<'_>) -> Outcome {
    let collects = matches!(&model.role, Role::Learning(it) if it.stage == Stage::Synchronising);
    ensure!(
        model.log.flushed == model.log.last() || model.flush.is_some() || collects,
        "a flush",
        "transactions that it does not flush"
    );
    Ok(())
}

fn has_the_log(&State { core, model: Model { log, .. } }: &State<'_>) -> Outcome {
    let history = core.history();
    ensure!(
        (history.base(), history.last(), history.flushed()) == (log.base, log.last(), log.flushed),
        "{log:?}",
        "{history:?}"
    );
    Ok(())
}

/// The queries that a driver uses to read transactions and to choose between a DIFF and a snapshot.
pub(crate) struct HistoryQueries<'a> {
    pub(crate) history: &'a History,
    pub(crate) log: &'a Log,
    /// How many transactions to go back from the last.
    pub(crate) back: usize,
}

fn lists_the_log(&HistoryQueries { history, log, .. }: &HistoryQueries<'_>) -> Outcome {
    let listed: Vec<Zxid> = history.runs().iter().flat_map(|run| run.zxids()).collect();
    let count: u64 = history.runs().iter().map(|run| run.count()).sum();
    ensure!(listed == log.entries && count == listed.len() as u64, "{log:?}", "{history:?}");
    Ok(())
}

fn counts_back(&HistoryQueries { history, log, back }: &HistoryQueries<'_>) -> Outcome {
    let (found, expected) =
        (history.before_last(back as u32), log.entries.iter().nth_back(back).unwrap_or(&log.base));
    ensure!(found == *expected, "{expected}", "{found} before the last {back} of {log:?}");
    Ok(())
}

/// What the core makes of a first and a last zxid.
pub(crate) struct NewRun {
    pub(crate) first: Zxid,
    pub(crate) last: Zxid,
    pub(crate) run: Option<Run>,
}

fn run_is_consecutive(&NewRun { first, last, run }: &NewRun) -> Outcome {
    let whole = Run { epoch: first.epoch, first: first.counter, last: last.counter };
    let expected = (end_of(whole) == Some(last)).then_some(whole);
    ensure!(run == expected, "{expected:?}", "{run:?} from {first} to {last}");
    Ok(())
}

/// What a core and the model return when asked to append.
pub(crate) struct Append {
    pub(crate) found: Option<Run>,
    pub(crate) expected: Option<Run>,
}

fn numbers_consecutively(&Append { found, expected }: &Append) -> Outcome {
    ensure!(found == expected, "{expected:?}", "{found:?} appended");
    Ok(())
}

/// Where the logs of a core and the model begin after a snapshot.
pub(crate) struct LogStart {
    pub(crate) found: Zxid,
    pub(crate) expected: Zxid,
}

fn forgets_only_what_is_committed(&LogStart { found, expected }: &LogStart) -> Outcome {
    ensure!(found == expected, "{expected}", "a log that begins after {found}");
    Ok(())
}

checks! {
    State<'_>: [
        "zab/vote/7" => has_the_role,
        "zab/log/1" => has_the_epochs,
        "zab/liveness/1" => flushes_its_log,
        "zab/log/1" => has_the_log
    ];
    HistoryQueries<'_>: ["zab/log/1" => lists_the_log, "zab/sync/17" => counts_back];
    NewRun: ["zab/broadcast/1" => run_is_consecutive];
    Append: ["zab/broadcast/1" => numbers_consecutively];
    LogStart: ["zab/log/6" => forgets_only_what_is_committed];
}
