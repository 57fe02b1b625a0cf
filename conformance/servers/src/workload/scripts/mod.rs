//! Scripts: requests in a fixed order, under names that nobody else uses.
//!
//! The concurrent clients recover from most errors, so they miss a valid request that is refused, a wrong field, and state
//! that a restart loses. In a script each response is known. All scripts run at once, and share the same faults.
//!
//! An election that nobody asked for can change a response. So a script that fails runs again under new names, and only a
//! failure that repeats is a violation, unless it is [damaged data](Attempt::same_data).

mod attempt;
mod pending;
pub(super) mod shares;
mod stages;

use std::pin::Pin;

use tokio::time::Instant;

use super::left_out::counted;
use super::recorder::lock;
use super::{Context, Nemesis, Requirement, Stop, Workload, early_end};
pub(super) use attempt::{
    Attempt, End, Peer, Roles, Stage, Step, eventually, is_current, same, sleep_ms, sorted, together, wrong,
};
pub(super) use pending::{ATTEMPTS_MAX, ScriptFailure, is_violation};
use pending::{Pending, TOO_SLOW, Verdict, new};

/// How the note about a failure that did not repeat begins, and how many of those a report shows.
pub(super) const PASSED_LATER: &str = "passed at the next attempt: ";
const SHOWN_MAX: usize = 3;

pub(super) type Body<S> = for<'a> fn(&'a mut S) -> Pin<Box<dyn Future<Output = Step> + Send + 'a>>;

/// Each script's name, clause and body.
pub(super) type Table<S> = &'static [(&'static str, Requirement, Body<S>)];

macro_rules! table {
    ($($requirement:ident => $module:ident::{$($name:ident),*};)*) => {
        &[$($((stringify!($name), $requirement, |script| Box::pin($module::$name(script))),)*)*]
    };
}
pub(super) use table;

/// A workload that ends with scripts.
pub(super) trait Scripted: Workload {
    /// What a script sends its requests with.
    type Script: Send + 'static;

    const SCRIPTS: Table<Self::Script>;

    /// The script whose writes make the servers take snapshots. A wrong response may not repeat without it.
    const SNAPSHOT_SCRIPT: &str;

    /// How long a stage may take.
    const PATIENCE: std::time::Duration;

    /// Whether clusters may [share](shares) this script out, since their size and their nodes' roles matter little to it.
    fn is_shared_out(_name: &str, _: Requirement) -> bool {
        false
    }

    fn context(&self) -> &Context<Self::Op>;

    /// `name` is for its topics or znodes.
    fn script(&self, name: &str, attempt: Attempt) -> Self::Script;

    /// Called after a script that has ended early. Removes what could keep the cluster from recovering.
    fn clean_up(_: Self::Script) -> impl Future<Output = ()> + Send {
        async {}
    }
}

pub(super) async fn run<W: Scripted>(workload: &W, nemesis: &mut Nemesis<'_, W::Op>) -> Result<(), Stop> {
    let (context, nodes) = (workload.context(), nemesis.all().len());
    let is_own = |(place, script): &(usize, Pending<W::Script>)| {
        let is_shared_out = context.shares.is_some() && W::is_shared_out(&script.name, script.requirement);
        !is_shared_out || shares::plays(context.seed, nodes, *place)
    };
    let own = W::SCRIPTS.iter().map(new).enumerate().filter(is_own).map(|it| it.1).collect();
    judge(own, Some(W::SNAPSHOT_SCRIPT), workload, nemesis).await
}

/// Runs scripts that need a cluster which the others could not use.
pub(super) async fn run_apart<W: Scripted>(
    table: Table<W::Script>,
    workload: &W,
    nemesis: &mut Nemesis<'_, W::Op>,
) -> Result<(), Stop> {
    judge(table.iter().map(new).collect(), None, workload, nemesis).await
}

/// The `companion` runs beside the scripts that have failed.
async fn judge<W: Scripted>(
    mut all: Vec<Pending<W::Script>>,
    companion: Option<&str>,
    workload: &W,
    nemesis: &mut Nemesis<'_, W::Op>,
) -> Result<(), Stop> {
    let statuses = &workload.context().statuses;
    let (mut may_hurry, mut has_stalled) = (true, false);
    let mut too_slow = Vec::new();
    for attempt in 1..=ATTEMPTS_MAX {
        all.append(&mut too_slow);
        let judged = all.len();
        nemesis.show(&format!("attempt {attempt} at {judged} of the scripts"));
        let mut companions: Vec<_> = all.iter().flat_map(|one| one.suspects.clone()).collect();
        if all.iter().any(|one| !one.wrong.is_empty() || one.waits_in_vain > 0) {
            companions.extend(companion.map(str::to_owned));
        }
        companions.retain(|name| all.iter().all(|one| one.name != *name));
        all.extend(W::SCRIPTS.iter().map(new).filter(|one| companions.contains(&one.name)));
        stages::play(workload, nemesis, &mut all, attempt, may_hurry).await?;
        all.truncate(judged);
        for mut script in std::mem::take(&mut all) {
            let progress = std::mem::take(&mut *lock(&script.progress));
            let time = progress.ended_at.map_or_else(highwater_net::event_time, Instant::into_std);
            let transcript = progress.transcript.clone();
            match script.count(attempt, progress) {
                Verdict::Undecided => all.push(script),
                Verdict::LeftOut(reason) => statuses.record_script(&script.name, Some(reason)),
                Verdict::TooSlow => {
                    statuses.record_script(&script.name, Some(TOO_SLOW.into()));
                    too_slow.push(script);
                }
                Verdict::Passed => {
                    statuses.record_script(&script.name, None);
                    script.last.inspect(|last| statuses.note(format!("{PASSED_LATER}{last}")));
                }
                // The others go on, since the user may have accepted this failure.
                Verdict::Failed { failure, stalls } => {
                    statuses.record_script(&script.name, None);
                    if stalls && nemesis.observer.is_known(script.requirement.0, &failure.to_string()) {
                        may_hurry = false;
                    } else {
                        has_stalled |= stalls;
                        statuses.fail_script(script.requirement, failure, transcript, time);
                    }
                }
            }
        }
        early_end::fail_fast(workload.context(), nemesis)?;
        // The run has failed, and each further wait in vain would take minutes.
        for script in all.extract_if(.., |it| has_stalled && it.wrong.is_empty()) {
            statuses.record_script(&script.name, Some("another script has waited in vain".into()));
        }
        if all.is_empty() {
            return Ok(());
        }
    }
    // Its failure would have been accepted if it had repeated.
    all.retain(|it| {
        it.lack.is_none()
            || !nemesis.observer.is_known(it.requirement.0, it.last.as_deref().unwrap_or_default())
    });
    all.pop().map_or(Ok(()), |script| Err(Stop::Inconclusive(script.doubt())))
}

/// On a busy machine dozens of scripts need a second attempt. Only the first few keep their lines.
pub(super) fn fold_notes(notes: impl IntoIterator<Item = String>) -> Vec<String> {
    let (mut retried, mut notes): (Vec<_>, Vec<_>) =
        notes.into_iter().partition(|note| note.starts_with(PASSED_LATER));
    if retried.len() > SHOWN_MAX + 1 {
        let count = retried.split_off(SHOWN_MAX).len();
        retried.push(format!("{PASSED_LATER}{count} more"));
    }
    notes.extend(retried);
    notes
}

/// One defect can fail dozens of scripts at the same step. Those of one clause share the line of the first.
pub(super) fn fold_findings<'a>(
    all: impl Iterator<Item = (&'a str, &'a str, Option<&'a ScriptFailure>)>,
) -> Vec<(&'a str, String)> {
    let mut lines = Vec::<(&str, &str, Option<&ScriptFailure>, Vec<String>)>::new();
    for (clause, found, failure) in all {
        let is_alike = |first: Option<&ScriptFailure>| failure.zip(first).is_some_and(|(a, b)| a.is_like(b));
        match lines.iter_mut().find(|(other, _, first, _)| *other == clause && is_alike(*first)) {
            Some((.., others)) => others.extend(failure.map(|it| it.script.clone())),
            None => lines.push((clause, found, failure, Vec::new())),
        }
    }
    let text = |(clause, found, _, others): (&'a str, &str, _, Vec<String>)| match others.is_empty() {
        true => (clause, found.to_owned()),
        false => (clause, format!("{found}; other scripts with that failure: {}", counted(&others))),
    };
    lines.into_iter().map(text).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn failure_of(script: &str, step: &str) -> Option<ScriptFailure> {
        let mut pending = new::<()>(&(script, ("", ""), |()| Box::pin(async { Ok(()) })));
        let mut progress = attempt::Progress::default();
        (progress.end, progress.is_conclusive) = (Some(Err(wrong(step, &1, &2))), true);
        let Verdict::Failed { failure, .. } = pending.count(1, progress) else { panic!("it must fail") };
        Some(failure)
    }

    #[test]
    fn scripts_that_fail_alike_share_a_line() {
        let all = [
            ("one", "first", failure_of("a", "x")),
            ("one", "another step", failure_of("b", "y")),
            ("two", "another clause", failure_of("c", "x")),
            ("one", "n1 exited", None),
            ("one", "n2 exited", None),
            ("one", "second", failure_of("d", "x")),
            ("one", "third", failure_of("e", "x")),
        ];
        let mut expected = Vec::from_iter(all[..5].iter().map(|it| (it.0, it.1.to_owned())));
        expected[0].1.push_str("; other scripts with that failure: 2 (d, e)");
        assert_eq!(fold_findings(all.iter().map(|it| (it.0, it.1, it.2.as_ref()))), expected);
    }

    #[test]
    fn many_second_attempts_share_a_line() {
        let retried = |which: &str| format!("{PASSED_LATER}{which}");
        let mut notes = ["a", "b", "c", "d"].map(retried).to_vec();
        assert_eq!(fold_notes(notes.clone()), notes);
        notes.extend([retried("e"), "warning".to_owned()]);
        let expected = ["warning".to_owned()].into_iter().chain(["a", "b", "c", "2 more"].map(retried));
        assert_eq!(fold_notes(notes), Vec::from_iter(expected));
    }
}
