//! Scripts: requests in a fixed order, under names that nobody else uses.
//!
//! The concurrent clients recover from most errors, so they miss a valid request that is refused, a wrong field, and state
//! that a restart loses. In a script each response is known. All scripts run at once, and share the same faults.
//!
//! An election that nobody asked for can change a response. So a script that fails runs again under new names, and only a
//! failure that repeats is a violation.

mod attempt;

use std::pin::Pin;
use std::sync::{Arc, Mutex, OnceLock};

use highwater_conformance_suite::targets::Capability;
use tokio::sync::watch;

use super::recorder::lock;
use super::schedule::MAIN_ROLE;
use super::{Context, Nemesis, RECOVERS, Requirement, Stop, Workload};
use attempt::Progress;
pub(super) use attempt::{Attempt, End, Stage, Step, eventually, same, sleep_ms, sorted, wrong};

/// A violation takes the same wrong response this often, or this many waits in vain.
const WRONG_RESPONSES: usize = 3;
const WAITS_IN_VAIN: usize = 2;
const ATTEMPTS_MAX: usize = 6;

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

    /// How long a stage may take.
    const PATIENCE: std::time::Duration;

    fn context(&self) -> &Context<Self::Op>;

    /// `name` is for its topics or znodes.
    fn script(&self, name: &str, attempt: Attempt) -> Self::Script;
}

/// A script that has not passed yet.
struct Pending<S> {
    name: String,
    requirement: Requirement,
    body: Body<S>,
    progress: Arc<Mutex<Progress>>,
    /// The step of each wrong response so far.
    wrong: Vec<String>,
    waits_in_vain: usize,
    /// How its last attempt failed.
    last: Option<String>,
}

/// With `is_clean`, the nodes of a small cluster restart in turn. Otherwise all are killed at once.
pub(super) async fn run<W: Scripted>(
    workload: &W,
    nemesis: &mut Nemesis<'_, W::Op>,
    is_clean: bool,
) -> Result<(), Stop> {
    let new = |&(name, requirement, body): &(&str, Requirement, Body<W::Script>)| Pending {
        name: name.replace('_', "-"),
        requirement,
        body,
        progress: Arc::default(),
        wrong: Vec::new(),
        waits_in_vain: 0,
        last: None,
    };
    let (mut all, statuses): (Vec<_>, _) =
        (W::SCRIPTS.iter().map(new).collect(), &workload.context().statuses);
    for attempt in 1..=ATTEMPTS_MAX {
        play(workload, nemesis, &mut all, attempt, is_clean).await?;
        for mut script in std::mem::take(&mut all) {
            let progress = std::mem::take(&mut *lock(&script.progress));
            let found = match progress.end {
                Some(Ok(())) => {
                    script.last.inspect(|last| statuses.note(format!("passed at the next attempt: {last}")));
                    continue;
                }
                Some(Err(End::Unsupported(why))) => {
                    statuses.leave_out(format!("some scripts ({why})"));
                    continue;
                }
                Some(Err(End::Wrong { step, found })) => {
                    script.wrong.extend((!progress.is_disturbed).then(|| step.clone()));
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
            let repeats = script.wrong.iter().filter(|step| Some(*step) == script.wrong.last()).count();
            // The others go on, since the user may have accepted this failure.
            match repeats == WRONG_RESPONSES || script.waits_in_vain == WAITS_IN_VAIN {
                true => statuses.violate(script.requirement, found),
                false => {
                    script.last = Some(found);
                    all.push(script);
                }
            }
        }
        if all.is_empty() {
            return Ok(());
        }
    }
    let last = all.pop().and_then(|script| script.last).unwrap_or_default();
    Err(Stop::Inconclusive(format!("a script never ran undisturbed: {last}")))
}

/// Runs each script once. Injects a fault whenever all of them wait for one.
async fn play<W: Scripted>(
    workload: &W,
    nemesis: &mut Nemesis<'_, W::Op>,
    all: &mut [Pending<W::Script>],
    number: usize,
    is_clean: bool,
) -> Result<(), Stop> {
    workload.await_health(nemesis).await?;
    let (stage, context) = (watch::Sender::new(Stage::Healthy), workload.context());
    let (mut tasks, lost) = (Vec::new(), Arc::new(OnceLock::new()));
    for one in &mut *all {
        one.progress = Arc::default();
        let name = format!("{}script-{}-{number}", context.prefix, one.name);
        let attempt = Attempt {
            progress: Arc::clone(&one.progress),
            stage: stage.subscribe(),
            lost: Arc::clone(&lost),
            slowdown: context.slowdown,
        };
        let (mut script, body) = (workload.script(&name, attempt.clone()), one.body);
        tasks.push(context.statuses.spawn(&name, async move { attempt.finish(body(&mut script).await) }));
    }
    let (nodes, can_kill) = (nemesis.all(), nemesis.can(Capability::Processes));
    if await_scripts::<W>(nemesis, all, Stage::Healthy).await? && can_kill && context.voters >= 3 {
        workload.await_health(nemesis).await?;
        let leaders = workload.leaders();
        let spared = leaders.get(MAIN_ROLE).or(leaders.values().next());
        let node = *lost.get_or_init(|| nemesis.others(spared.copied().unwrap_or_default())[0]);
        nemesis.kill(&[node])?;
    }
    stage.send_replace(Stage::NodeLost);
    if await_scripts::<W>(nemesis, all, Stage::NodeLost).await? && can_kill {
        if is_clean && nodes.len() <= 3 {
            for node in nodes {
                nemesis.repair()?;
                workload.await_health(nemesis).await?;
                nemesis.stop(node).await?;
            }
        } else {
            nemesis.kill(&nodes)?;
        }
    }
    nemesis.repair()?;
    workload.await_health(nemesis).await?;
    stage.send_replace(Stage::Restarted);
    await_scripts::<W>(nemesis, all, Stage::Restarted).await?;
    tasks.iter().for_each(tokio::task::AbortHandle::abort);
    Ok(())
}

/// Waits until no script has more to do in this stage. Returns whether any waits for a later one.
async fn await_scripts<W: Scripted>(
    nemesis: &mut Nemesis<'_, W::Op>,
    all: &[Pending<W::Script>],
    stage: Stage,
) -> Result<bool, Stop> {
    let is_busy = |one: &&Pending<W::Script>| {
        let progress = lock(&one.progress);
        progress.end.is_none() && progress.stage <= stage
    };
    let cause = |one: &Pending<W::Script>| Err(format!("{}: {}", one.name, lock(&one.progress).waits_for));
    let are_done = async || all.iter().find(is_busy).map_or(Ok(()), cause);
    match nemesis.require_within(W::PATIENCE, RECOVERS, "the scripts", are_done).await {
        Err(Stop::Violated(RECOVERS, _)) => {
            all.iter().filter(is_busy).for_each(|one| lock(&one.progress).end = Some(Err(End::Stalled)));
        }
        result => result?,
    }
    Ok(all.iter().any(|one| lock(&one.progress).end.is_none()))
}
