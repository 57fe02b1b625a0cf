//! Plays the rounds of a workload, several at once, checks their histories and keeps the evidence.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::{self, BufWriter, Write};
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use highwater_conformance_history::operation::Protocol;
use highwater_conformance_history::{Anomaly, Findings, History};
use highwater_conformance_suite::play::panic_message;
use highwater_conformance_suite::report::first_line;
use highwater_conformance_suite::targets::Fault;
use highwater_conformance_suite::targets::workload::{WorkloadFailure, WorkloadReport, WorkloadRequest};

use super::left_out::LeftOut;
use super::recorder::lock;
use super::round::{self, Played, Round};
use super::scripts::shares::{self, Shares};
use super::sequences::Turns;
use super::{Clusters, Workload, scripts, sequence_names, shape};
use crate::machine::CORES;
use crate::nodes::Logs;

/// The longest round in simulation, where several real clusters run at once, and where a cluster is costly.
/// Starting and ending a real cluster takes longer than a short round.
pub(crate) const SIMULATED_ROUND: Duration = Duration::from_secs(40);
const ROUND: Duration = Duration::from_secs(80);
const LONG_ROUND: Duration = Duration::from_secs(180);

/// How long faults are injected by default. The whole suite should take five minutes at most.
const LAUNCHED_TIME: Duration = Duration::from_secs(70);

/// By default a lone cluster gets up to this much more time, to play the sequences that others would have played beside it.
const LONE_EXTENSION: Duration = Duration::from_secs(290);

/// How long someone else's cluster is under load by default.
const SHARED_TIME: Duration = Duration::from_secs(15);

/// What is kept of a round.
#[derive(Default)]
struct Judged {
    report: WorkloadReport,
    was_overloaded: bool,
    nodes: usize,
    operations: usize,
    faults: usize,
    notes: BTreeSet<String>,
    left_out: LeftOut,
    warnings: BTreeMap<&'static str, String>,
}

/// What all rounds found.
#[derive(Default)]
struct Totals {
    report: WorkloadReport,
    sizes: Vec<(u64, usize)>,
    operations: usize,
    faults: usize,
    notes: BTreeSet<String>,
    left_out: LeftOut,
    /// One for each clause, and for each kind of cycle.
    warnings: BTreeMap<&'static str, String>,
    /// The seed of the first cluster that did not start, and why.
    unstarted: Option<(u64, Fault)>,
    /// Why some rounds have no result, if all that began have started.
    early_end: Option<String>,
}

pub(super) fn run<W: Workload>(
    clusters: &Clusters,
    request: &WorkloadRequest<'_>,
) -> Result<WorkloadReport, Fault> {
    let (name, time, at_once) = match clusters {
        Clusters::Launched(launch) => {
            (launch.name(), LAUNCHED_TIME, request.at_once.min(W::CLUSTERS_PER_CORE * *CORES))
        }
        Clusters::Simulated(_) => ("reference", SIMULATED_ROUND * W::SIMULATED_CLUSTERS, request.at_once),
        _ => (W::Op::NAME, SHARED_TIME, 1),
    };
    if request.options.dedicated_controllers && matches!(clusters, Clusters::Brokers(..)) {
        let why = "--dedicated-controllers: the suite does not start these servers; remove the flag";
        return Err(Fault::Broken(why.to_owned()));
    }
    let time = request.options.time.unwrap_or(time);
    let is_simulated = matches!(clusters, Clusters::Simulated(_));
    let is_cheap = is_simulated || at_once > 1;
    let longest = match is_cheap {
        true if is_simulated => SIMULATED_ROUND,
        true => ROUND,
        false => LONG_ROUND,
    };
    let in_turn = time.div_duration_f64(longest).ceil().max(1.0);
    let is_default = matches!(clusters, Clusters::Launched(_)) && request.options.time.is_none();
    let has_shares = is_default && at_once >= shares::CLUSTERS_MIN;
    let turns = Turns::new(request.seed, has_shares.then(Shares::default));
    let round = Round {
        seed: request.seed,
        nodes: request.options.nodes,
        has_dedicated_controllers: request.options.dedicated_controllers,
        time: time.div_f64(in_turn),
        extension: if is_default && !is_cheap { LONE_EXTENSION } else { Duration::ZERO },
        is_alone: !is_cheap,
        turns: (!is_simulated).then_some(&turns),
        sequences: &request.options.sequences,
        except_sequences: &request.options.except_sequences,
    };
    // Virtual time is shared out, so the result does not depend on the number of threads.
    let count = (in_turn as u64).saturating_mul(if is_simulated { 1 } else { at_once as u64 });
    let draws_sizes = round.nodes.is_none() && !round.has_dedicated_controllers;
    let swap = shape::swap_for_single_node(request.seed, at_once).filter(|_| has_shares && draws_sizes);
    let seed_of = |number: u64| match (request.seed.wrapping_add(number), swap) {
        (seed, Some((replaced, single))) if seed == replaced => single,
        (seed, _) => seed,
    };

    // The rounds from `end` on are not needed. After a failure, simulated rounds with lower seeds still finish.
    let (results, next, end) = (Mutex::new(Vec::new()), AtomicU64::new(0), AtomicU64::new(count));
    let goes_on = |number: u64| request.observer.goes_on() && number < end.load(Relaxed);
    let judge = |seed| Judge { request, name, protocol: W::Op::NAME, seed };
    let work = || {
        while let Some(number) = Some(next.fetch_add(1, Relaxed)).filter(|number| goes_on(*number)) {
            request.observer.progress(&format!("cluster {} of {count}", number + 1));
            let seed = seed_of(number);
            let played =
                round::play::<W>(clusters, Round { seed, ..round }, request.observer, &|| goes_on(number));
            if is_simulated && number >= end.load(Relaxed) {
                break;
            }
            let judged = played.map(|played| judge(seed).check(played));
            let report = judged.as_ref().ok().map(|judged| &judged.report);
            let needed = match report.map(|report| (&report.failure, &report.inconclusive)) {
                Some((None, None)) => count,
                _ if is_simulated => number + 1,
                // Those that have begun may still find a violation.
                Some((None, Some(_))) | None => next.load(Relaxed),
                Some((Some(_), _)) => 0,
            };
            end.fetch_min(needed, Relaxed);
            lock(&results).push((number, judged));
        }
    };
    let panic = std::thread::scope(|scope| {
        let threads: Vec<_> = (0..at_once).map(|_| scope.spawn(work)).collect();
        threads.into_iter().filter_map(|thread| thread.join().err()).last()
    });
    let (mut totals, mut results) = (Totals::default(), std::mem::take(&mut *lock(&results)));
    if is_simulated {
        results.retain(|(number, _)| *number < end.load(Relaxed));
        results.sort_by_key(|(number, _)| *number);
    } else if at_once > 1 && request.observer.goes_on() {
        repeat_alone(&mut results, |number| {
            request.observer.progress(&format!("cluster {} of {count}, alone", number + 1));
            let seed = seed_of(number);
            let played = round::play::<W>(clusters, Round { seed, ..round }, request.observer, &|| {
                request.observer.goes_on()
            })?;
            Ok(judge(seed).check(played))
        });
    }
    for (number, judged) in results {
        match judged {
            Ok(judged) => totals.add(number, judged),
            Err(fault) => _ = totals.unstarted.get_or_insert((seed_of(number), fault)),
        }
    }
    if totals.sizes.len() as u64 != count {
        totals.early_end = Some(match panic {
            Some(panic) => format!("the suite itself failed: {}", panic_message(panic.as_ref())),
            None => "the run was interrupted".to_owned(),
        });
    }
    let unplayed = match round.except_sequences {
        [] => round.sequences.iter().find_map(|name| totals.left_out.why_unplayed(name)),
        _ => totals.left_out.why_none_played(&sequence_names()),
    };
    let mut report = totals.finish()?;
    report.inconclusive = report.inconclusive.or(unplayed);
    Ok(report)
}

/// Servers that spin overload the machine themselves, and so excuse each other. Unless the run has failed anyway, the smallest
/// cluster that was overloaded gets the machine to itself. Only one does, so that the run ends in time.
fn repeat_alone(
    results: &mut [(u64, Result<Judged, Fault>)],
    play: impl FnOnce(u64) -> Result<Judged, Fault>,
) {
    let all =
        Vec::from_iter(results.iter_mut().filter_map(|(number, it)| Some((*number, it.as_mut().ok()?))));
    if all.iter().any(|(_, it)| it.report.failure.is_some()) {
        return;
    }
    let overloaded = all.into_iter().filter(|(_, it)| it.was_overloaded);
    let Some((number, first)) = overloaded.min_by_key(|(_, it)| it.nodes) else { return };
    let why = first.report.inconclusive.clone().unwrap_or_default();
    let note = match play(number) {
        Ok(second) => {
            let histories = std::mem::replace(first, second).report.notes.join("; ");
            format!("played again alone: {why}; {histories}")
        }
        Err(fault) => format!("could not be played again alone: {fault}"),
    };
    first.notes.insert(note);
}

impl Totals {
    fn add(&mut self, number: u64, judged: Judged) {
        let Judged { report, nodes, operations, faults, notes, left_out, warnings, .. } = judged;
        self.left_out.merge(left_out);
        self.sizes.push((number, nodes));
        self.operations += operations;
        self.faults += faults;
        self.notes.extend(notes);
        self.warnings.extend(warnings);
        // The first failure ends the other rounds, which then have nothing to add.
        if self.report.failure.is_none() && (report.failure.is_some() || self.report.inconclusive.is_none()) {
            self.report = report;
        }
    }

    fn finish(mut self) -> Result<WorkloadReport, Fault> {
        match (self.unstarted, self.early_end) {
            (Some((_, fault)), _) if self.sizes.is_empty() => return Err(fault),
            (None, Some(why)) if self.sizes.is_empty() => return Err(Fault::Broken(why)),
            (Some((seed, fault)), _) => {
                let why = if let Fault::Broken(why) = fault { why } else { fault.to_string() };
                let why = format!("seed {seed}: the cluster did not start: {why}");
                self.report.notes.extend(self.report.inconclusive.replace(why));
            }
            (None, Some(why)) => _ = self.report.inconclusive.get_or_insert(why),
            (None, None) => {}
        }
        self.sizes.sort_unstable();
        let sizes: Vec<String> = self.sizes.iter().map(|(_, size)| size.to_string()).collect();
        let clusters = match sizes.len() {
            1 => format!("a cluster of {}", sizes[0]),
            2..=8 => format!("clusters of {}", sizes.join(", ")),
            count => format!("{count} clusters"),
        };
        self.report.title =
            format!("{} operations, {} faults and repairs, on {clusters}", self.operations, self.faults);
        self.report.notes.extend(self.warnings.into_values());
        self.report.notes.extend(scripts::fold_notes(self.notes));
        self.report.notes.extend(self.left_out.notes());
        Ok(self.report)
    }
}

/// Turns one round into a verdict.
struct Judge<'a> {
    request: &'a WorkloadRequest<'a>,
    name: &'a str,
    protocol: &'a str,
    seed: u64,
}

impl Judge<'_> {
    fn check(&self, played: Played) -> Judged {
        let findings = played.history.check();
        Judged {
            report: self.judge(&played, &findings),
            was_overloaded: played.was_overloaded,
            nodes: played.nodes,
            operations: played.operations,
            faults: played.faults,
            notes: played.notes,
            left_out: played.left_out,
            warnings: findings
                .warnings
                .iter()
                .chain(&played.warnings)
                .map(|one| (one.clause, one.as_warning()))
                .chain(findings.cycles.iter().map(|one| (one.kind, one.to_string())))
                .collect(),
        }
    }

    fn judge(&self, played: &Played, findings: &Findings) -> WorkloadReport {
        let observer = self.request.observer;
        let mut report = WorkloadReport::default();
        let anomaly =
            findings.anomalies.iter().find(|anomaly| !observer.is_known(anomaly.clause, &anomaly.found));
        report.failure = anomaly.map(|anomaly| self.failure(&played.history, anomaly));
        match (&report.failure, &played.inconclusive) {
            (Some(first), _) => report.notes.extend(self.other_findings(first, &findings.anomalies, played)),
            (None, Some(why)) => report.inconclusive = Some(format!("seed {}: {why}", self.seed)),
            // A known violation may keep records from being read.
            (None, None) if findings.anomalies.is_empty() => {
                report.inconclusive = findings.unverified.first().cloned()
            }
            (None, None) => {}
        }
        // A round that another's failure ended shows nothing.
        let is_cut_short = report.inconclusive.as_ref().is_some_and(|why| why.ends_with("interrupted"))
            && observer.goes_on();
        let is_wanted = (report.failure.is_some() || report.inconclusive.is_some()) && !is_cut_short;
        if let Some(ids) = played.ids.as_ref().filter(|_| is_wanted) {
            report.notes.push(format!("the node ids in the messages and logs of seed {}: {ids}", self.seed));
        }
        if is_wanted || self.request.options.histories.is_some() {
            match self.save(&played.history, anomaly) {
                Ok((path, note)) if is_wanted => {
                    report.notes.push(note);
                    report.notes.extend(save_logs(&played.logs, &path.with_extension("logs")));
                }
                Ok(_) => {}
                Err(why) if is_wanted => report.notes.push(why),
                Err(why) => report.inconclusive = Some(why),
            }
        }
        report
    }

    fn failure(&self, history: &History, anomaly: &Anomaly) -> WorkloadFailure {
        let mut failure = WorkloadFailure::default();
        (failure.seed, failure.clause) = (self.seed, anomaly.clause.to_owned());
        (failure.found, failure.expected) = (anomaly.found.clone(), anomaly.expected.clone());
        failure.operations = history.listing(anomaly);
        let story = history.story(anomaly, self.name, &self.request.observer.repeat(self.seed));
        failure.story = Some(story).filter(|story| !story.steps.is_empty());
        failure
    }

    /// One line for each other clause that the round violated, and for each other way in which scripts failed.
    /// A server that has exited also gets its last lines, since they have the cause.
    fn other_findings(&self, first: &WorkloadFailure, anomalies: &[Anomaly], played: &Played) -> Vec<String> {
        let is_new =
            |it: &Anomaly| it.found != first.found && !self.request.observer.is_known(it.clause, &it.found);
        let mut clauses = BTreeSet::from([first.clause.as_str()]);
        let new =
            anomalies.iter().filter(|it| is_new(it) && (it.violation.is_some() || clauses.insert(it.clause)));
        let all = new.map(|it| match it.violation.and_then(|position| played.scripts[position].as_ref()) {
            Some(script) => (it.clause, first_line(&it.found), Some(script)),
            None => (it.clause, it.found.trim_end(), None),
        });
        Vec::from_iter(
            scripts::fold_findings(all)
                .iter()
                .map(|(clause, found)| format!("also violates {clause}: {found}")),
        )
    }

    /// Writes the history, and the one that is cut to the anomaly. Returns the first one's path, and a note on both.
    fn save(&self, history: &History, anomaly: Option<&Anomaly>) -> Result<(PathBuf, String), String> {
        let directory = self.request.options.histories.clone().unwrap_or_default();
        let failed = |error| {
            format!(
                "cannot save the history in {}: {error}; name another directory with --histories",
                Path::new(".").join(&directory).display()
            )
        };
        let (path, file) = self.create(&directory).map_err(failed)?;
        write(history, file).map_err(failed)?;
        let note = format!("the history is in {}", path.display());
        let Some(anomaly) = anomaly else { return Ok((path, note)) };
        let cut = path.with_extension("cut.jsonl");
        File::create(&cut).and_then(|file| write(&history.cut(anomaly), file)).map_err(failed)?;
        let advice = "`highwater history FILE --svg PICTURE` draws either";
        Ok((path, format!("{note}, and cut to this anomaly in {}\n{advice}", cut.display())))
    }

    /// A run on real servers does not repeat exactly, so an earlier history is never overwritten.
    fn create(&self, directory: &Path) -> io::Result<(PathBuf, File)> {
        fs::create_dir_all(directory)?;
        let mut number = 1;
        loop {
            let suffix = if number > 1 { format!("-{number}") } else { String::new() };
            let path =
                directory.join(format!("highwater-{}-seed-{}{suffix}.jsonl", self.protocol, self.seed));
            match File::create_new(&path) {
                Err(error) if error.kind() == io::ErrorKind::AlreadyExists => number += 1,
                created => return Ok((path, created?)),
            }
        }
    }
}

/// Says where they are. Simulated servers and someone else's have none.
fn save_logs(logs: &Logs, folder: &Path) -> Option<String> {
    (!logs.is_empty()).then(|| match logs.save(folder) {
        Ok(()) => format!("the servers' logs are in {}", folder.display()),
        Err(error) => format!("cannot save the servers' logs in {}: {error}", folder.display()),
    })
}

fn write(history: &History, file: File) -> io::Result<()> {
    let mut out = BufWriter::new(file);
    history.write(&mut out)?;
    out.flush()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn overloaded(nodes: usize) -> Judged {
        let mut judged = Judged { nodes, was_overloaded: true, ..Judged::default() };
        judged.report.inconclusive = Some("slow".to_owned());
        judged
    }

    fn failed() -> Judged {
        let mut judged = Judged::default();
        judged.report.failure = Some(WorkloadFailure::default());
        judged
    }

    /// Which round is repeated, and whether the run then fails or is inconclusive.
    fn after(rounds: Vec<Judged>, alone: Judged) -> (Option<u64>, bool, bool) {
        let mut results = Vec::from_iter((0..).zip(rounds.into_iter().map(Ok)));
        let (mut repeated, mut totals) = (None, Totals::default());
        repeat_alone(&mut results, |number| {
            repeated = Some(number);
            Ok(alone)
        });
        results.into_iter().for_each(|(number, judged)| totals.add(number, judged.unwrap()));
        (repeated, totals.report.failure.is_some(), totals.report.inconclusive.is_some())
    }

    #[test]
    fn cluster_that_did_not_start_is_the_reason_even_if_another_has_one() {
        let unstarted = Some((3, Fault::Broken("n4 exited".to_owned())));
        let mut totals =
            Totals { unstarted, early_end: Some("the run was interrupted".into()), ..Totals::default() };
        totals.add(0, overloaded(3));
        let report = totals.finish().unwrap();
        assert_eq!(report.inconclusive.as_deref(), Some("seed 3: the cluster did not start: n4 exited"));
        assert_eq!(report.notes, ["slow"]);
    }

    #[test]
    fn smallest_overloaded_cluster_gets_its_verdict_alone() {
        let passed = Judged::default;
        assert_eq!(after(vec![overloaded(3), passed(), overloaded(2)], failed()), (Some(2), true, false));
        assert_eq!(after(vec![passed(), overloaded(3)], passed()), (Some(1), false, false));
        assert_eq!(after(vec![overloaded(3), overloaded(5)], passed()), (Some(0), false, true));
        assert_eq!(after(vec![overloaded(3), failed()], passed()), (None, true, false));
    }
}
