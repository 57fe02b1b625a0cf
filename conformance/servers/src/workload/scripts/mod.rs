//! Scripts: requests in a fixed order, under names that nobody else uses.
//!
//! The concurrent clients recover from most errors, so they miss a valid request that is refused, a wrong field, and state
//! that a restart loses. In a script each response is known. All scripts run at once, and share the same faults.
//!
//! An election that nobody asked for can change a response. So a script that fails runs again under new names, and only a
//! failure that repeats is a violation, unless it is [damaged data](Attempt::same_data).

mod attempt;
mod stages;

use std::pin::Pin;
use std::sync::{Arc, Mutex};

use tokio::time::Instant;

use super::recorder::lock;
use super::{Context, Nemesis, Reason, Requirement, Stop, Workload, early_end};
use attempt::Progress;
pub(super) use attempt::{
    Attempt, End, Peer, Roles, Stage, Step, eventually, same, sleep_ms, sorted, together, wrong,
};

/// A violation takes this many wrong responses at one step, or at any steps, or this many waits in vain.
const WRONG_AT_ONE_STEP: usize = 3;
const WRONG_AT_ANY_STEP: usize = 5;
const WAITS_IN_VAIN: usize = 2;
pub(super) const ATTEMPTS_MAX: usize = 6;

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

    fn context(&self) -> &Context<Self::Op>;

    /// `name` is for its topics or znodes.
    fn script(&self, name: &str, attempt: Attempt) -> Self::Script;

    /// Called after a script that has ended early. Removes what could keep the cluster from recovering.
    fn clean_up(_: Self::Script) -> impl Future<Output = ()> + Send {
        async {}
    }
}

/// A script that has not passed yet.
struct Pending<S> {
    name: String,
    requirement: Requirement,
    body: Body<S>,
    progress: Arc<Mutex<Progress>>,
    /// The step of each wrong response so far.
    wrong: Vec<String>,
    /// Likewise for the connections that a server closed.
    disconnections: Vec<String>,
    waits_in_vain: usize,
    /// How its last attempt failed.
    last: Option<String>,
    /// See [`Attempt::suspect`].
    suspects: Vec<String>,
}

fn new<S>(&(name, requirement, body): &(&str, Requirement, Body<S>)) -> Pending<S> {
    Pending {
        name: name.replace('_', "-"),
        requirement,
        body,
        progress: Arc::default(),
        wrong: Vec::new(),
        disconnections: Vec::new(),
        waits_in_vain: 0,
        last: None,
        suspects: Vec::new(),
    }
}

pub(super) async fn run<W: Scripted>(workload: &W, nemesis: &mut Nemesis<'_, W::Op>) -> Result<(), Stop> {
    judge(W::SCRIPTS.iter().map(new).collect(), Some(W::SNAPSHOT_SCRIPT), workload, nemesis).await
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
    for attempt in 1..=ATTEMPTS_MAX {
        let judged = all.len();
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
            if let (Some(Err(End::Unsupported(_) | End::NotDrawn(_))), Some(last)) =
                (&progress.end, &script.last)
            {
                statuses.note(format!("could not be tried again: {last}"));
            }
            let found = match progress.end {
                Some(Ok(())) => {
                    statuses.record_script(&script.name, None);
                    script.last.inspect(|last| statuses.note(format!("{PASSED_LATER}{last}")));
                    continue;
                }
                Some(Err(End::Unsupported(why))) => {
                    statuses.record_script(&script.name, Some(why.into()));
                    continue;
                }
                Some(Err(End::NotDrawn(what))) => {
                    statuses
                        .record_script(&script.name, Some(Reason::Needs(format!("a cluster with {what}"))));
                    continue;
                }
                Some(Err(End::Wrong { step, found })) => {
                    let steps = if progress.was_disconnected {
                        &mut script.disconnections
                    } else {
                        &mut script.wrong
                    };
                    steps.extend((!progress.is_disturbed).then(|| step.clone()));
                    format!("{step}: {found}")
                }
                Some(Err(End::Stalled)) | None => {
                    script.waits_in_vain += 1;
                    format!("waited in vain for {}", progress.waits_for)
                }
            };
            let found = format!(
                "in attempt {attempt} of the script {}{}, {found}",
                script.name,
                progress.stage.words()
            );
            let stalls = script.waits_in_vain == WAITS_IN_VAIN;
            let repeats = stalls
                || is_violation(&script.wrong)
                || repeats_of_last(&script.disconnections) == ATTEMPTS_MAX;
            // The others go on, since the user may have accepted this failure.
            match progress.is_conclusive || repeats {
                true if stalls && nemesis.observer.is_known(script.requirement.0, &found) => {
                    statuses.record_script(&script.name, None);
                    may_hurry = false;
                }
                true => {
                    has_stalled |= stalls;
                    statuses.record_script(&script.name, None);
                    let time = progress.ended_at.map_or_else(highwater_net::event_time, Instant::into_std);
                    statuses.violate_at(script.requirement, found, time);
                }
                false => {
                    script.last = Some(found);
                    script.suspects.extend(progress.suspects);
                    all.push(script);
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
    let last = all.pop().and_then(|script| script.last).unwrap_or_default();
    Err(Stop::Inconclusive(format!("a script never ran undisturbed: {last}")))
}

/// Whether wrong responses at these steps, of which the last is new, are too many for chance.
pub(super) fn is_violation(wrong: &[String]) -> bool {
    repeats_of_last(wrong) == WRONG_AT_ONE_STEP || wrong.len() == WRONG_AT_ANY_STEP
}

fn repeats_of_last(steps: &[String]) -> usize {
    steps.iter().filter(|step| Some(*step) == steps.last()).count()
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

#[cfg(test)]
mod tests {
    use super::*;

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
