//! Ends a round whose verdict is settled. A cluster that has gone wrong may keep the remaining checks waiting for minutes.

use std::time::Duration;

use highwater_conformance_history::operation::Protocol;

use super::{Context, Nemesis, Stop};

/// A client has recorded all that it has received by then.
const RECORDING: Duration = Duration::from_secs(1);

/// Closes the history, and fails if anything so far is a violation.
pub(super) fn close_history<T: Protocol>(context: &Context<T>, nemesis: &Nemesis<'_, T>) -> Result<(), Stop> {
    context.recorder.close();
    in_history(context, nemesis)
        .or_else(|| elsewhere(context, nemesis))
        .map_or(Ok(()), |it| Err(end(context, it)))
}

/// With `--fail-fast`, fails at a violation that needs no check of the history.
pub(super) fn fail_fast<T: Protocol>(context: &Context<T>, nemesis: &Nemesis<'_, T>) -> Result<(), Stop> {
    let clause = elsewhere(context, nemesis).filter(|_| nemesis.observer.fails_fast());
    clause.map_or(Ok(()), |it| Err(end(context, it)))
}

/// Like [`fail_fast`], and checks the growing history whenever it has doubled since it had `checked` operations.
pub(super) async fn fail_fast_during_faults<T: Protocol>(
    context: &Context<T>,
    nemesis: &mut Nemesis<'_, T>,
    checked: &mut usize,
) -> Result<(), Stop> {
    fail_fast(context, nemesis)?;
    if !nemesis.observer.fails_fast() || context.recorder.len() < 2 * *checked {
        return Ok(());
    }
    *checked = context.recorder.len();
    if in_history(context, nemesis).is_none() {
        return Ok(());
    }
    nemesis.sleep(RECORDING).await?;
    in_history(context, nemesis).map_or(Ok(()), |it| Err(end(context, it)))
}

/// The first clause that is violated in a way that the user has not accepted.
fn in_history<T: Protocol>(context: &Context<T>, nemesis: &Nemesis<'_, T>) -> Option<&'static str> {
    let anomalies = T::history(context.recorder.so_far()).check().anomalies;
    anomalies.iter().find(|it| !nemesis.observer.accepts(it.clause, &it.found)).map(|it| it.clause)
}

fn elsewhere<T: Protocol>(context: &Context<T>, nemesis: &Nemesis<'_, T>) -> Option<&'static str> {
    let of_proxies = nemesis.violations().into_iter().map(|it| (it.clause, it.what));
    let others = context.statuses.violated().into_iter().map(|it| (it.requirement.0, it.found));
    of_proxies.chain(others).find(|(clause, found)| !nemesis.observer.accepts(clause, found)).map(|it| it.0)
}

/// The verdict comes from the final check alone. If that finds nothing, the round is inconclusive.
fn end<T>(context: &Context<T>, clause: &str) -> Stop {
    context.statuses.leave_out_rest(clause);
    Stop::Inconclusive(format!("it ended at an anomaly under {clause}, which later operations explained"))
}
