//! The two passes of a safety search: the first decides the properties, the second finds the paths to show.

use super::checkpoint::{self, Checkpoints, Saver, Unloaded};
use super::exchange::Exchange;
use super::findings::{Discovery, Findings, Property};
use super::levels::{Goal, Levels};
use super::options::Options;
use super::outcome::{Cut, PropertyVerdict};
use super::parameters::SearchParameters;
use super::stage::{ABSTRACT_FROM_STATES, Stage};
use super::sweep::Totals;
use super::worker::NONE;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Pass {
    Verdicts,
    /// Records how each state was reached.
    Paths,
}

/// An [`Outcome`](super::Outcome) with fingerprints in place of states.
pub(crate) struct Searched {
    pub(crate) properties: Vec<Decided>,
    pub(crate) totals: Totals,
    pub(crate) depth: u32,
    pub(crate) cut: Option<Cut>,
    pub(crate) checkpoint: Option<u32>,
}

pub(crate) struct Decided {
    pub(crate) property: Property,
    pub(crate) verdict: PropertyVerdict,
    /// The fingerprints on the path to show.
    pub(crate) chain: Option<Vec<u64>>,
}

/// Runs both passes on the sweeps that `start` creates. Fails only if a checkpoint is rejected.
pub(crate) fn run<'m>(
    options: &Options<'_>,
    abstracts: bool,
    start: &dyn Fn(Pass, &mut Exchange<'_>) -> Box<dyn Levels + 'm>,
    mut findings: Findings,
    mut exchange: Exchange<'_>,
    checkpoints: Option<(Checkpoints<'_>, &SearchParameters)>,
) -> Result<Searched, String> {
    let mut sweep = start(Pass::Verdicts, &mut exchange);
    let process = exchange.share().index;
    let mut saver = checkpoints
        .map(|(checkpoints, parameters)| Saver::new(checkpoints, parameters, options.observer, process));
    let mut cut = None;
    if let Some(saver) = &mut saver {
        match checkpoint::load(saver, abstracts, &mut *sweep, &mut exchange) {
            Ok(found) => findings.restore(&found.unwrap_or_default()),
            Err(Unloaded::Refused(refusal)) => return Err(refusal),
            Err(Unloaded::Cut(reason)) => cut = Some(reason),
        }
    }
    let mut stage = saver.as_ref().map_or(Stage::Exact, Saver::stage);
    let (mut complete, mut memory_bytes_peak) = (false, 0);
    let mut is_abstraction_violated = false;
    while cut.is_none() {
        let next_stage = match stage {
            Stage::Exact
                if abstracts && sweep.totals().unique >= ABSTRACT_FROM_STATES && findings.all_hold() =>
            {
                Stage::Abstract
            }
            Stage::Abstract if is_abstraction_violated => Stage::Confirming,
            _ => stage,
        };
        if next_stage != stage {
            stage = next_stage;
            let earlier = sweep.totals().clone();
            memory_bytes_peak = earlier.memory_bytes_peak.max(memory_bytes_peak);
            if let Some(saver) = &mut saver {
                saver.begin_stage(stage, sweep.level());
            }
            sweep = start(Pass::Verdicts, &mut exchange);
            if stage == Stage::Abstract {
                sweep.count_steps(&earlier, exchange.share());
            }
        }
        if stage == Stage::Abstract {
            sweep.use_abstraction();
        }
        let open = findings.open();
        let Some(found) = sweep.next(Goal::Tests(&open), &mut exchange) else {
            complete = true;
            break;
        };
        cut = found.cut;
        if stage == Stage::Abstract && found.fingerprints.iter().any(|found| *found != NONE) {
            // This level must not be saved, since the search would resume beyond the violation.
            is_abstraction_violated = true;
            continue;
        }
        let violated = findings.settle(&open, &found.fingerprints, sweep.level());
        if cut.is_some() || options.stop.satisfied(violated, |name| findings.decided(name)) {
            break;
        }
        if let Some(saver) = &mut saver {
            saver.between_levels(&mut *sweep, || findings.save(), &mut exchange);
        }
    }
    let (mut totals, depth) = (sweep.totals().clone(), sweep.depth());
    totals.memory_bytes_peak = totals.memory_bytes_peak.max(memory_bytes_peak);
    drop(sweep);
    let checkpoint = cut.and(saver.as_ref()).and_then(Saver::level);
    if let Some(saver) = saver.filter(|_| cut.is_none()) {
        saver.finish();
    }
    let mut properties: Vec<Decided> = findings
        .verdicts(complete)
        .map(|(property, verdict)| Decided { property, verdict, chain: None })
        .collect();
    let shown = findings.shown(options);
    if !shown.is_empty() {
        let mut sweep = start(Pass::Paths, &mut exchange);
        for (sighting, chain) in shown.iter().zip(trace(&mut *sweep, &shown, &mut exchange)) {
            properties[sighting.property].chain = chain;
        }
        totals.memory_bytes_peak = totals.memory_bytes_peak.max(sweep.totals().memory_bytes_peak);
    }
    Ok(Searched { properties, totals, depth, cut, checkpoint })
}

/// The fingerprints on the path to each sighting.
fn trace(
    sweep: &mut dyn Levels,
    discoveries: &[Discovery],
    exchange: &mut Exchange<'_>,
) -> Vec<Option<Vec<u64>>> {
    let last = discoveries.iter().map(|sighting| sighting.level).max().unwrap_or(1);
    let mut children: Vec<u64> = discoveries
        .iter()
        .filter(|sighting| sighting.level == last)
        .map(|sighting| sighting.fingerprint)
        .collect();
    children.sort_unstable();
    children.dedup();
    let mut found = sweep.next(Goal::Links, exchange);
    // The last level can be as large as all others together, and only its parents are needed.
    for level in 2..=last {
        if found.as_ref().is_some_and(|found| found.cut.is_some()) {
            break;
        }
        let goal = if level < last { Goal::Links } else { Goal::Parents(&children) };
        found = sweep.next(goal, exchange);
    }
    let parents = found.filter(|found| found.cut.is_none() && last > 1).map(|found| found.fingerprints);
    let mut chain_to = |sighting: &Discovery| {
        let mut chain = vec![sighting.fingerprint];
        let mut level = sighting.level;
        if level == last && last > 1 {
            let child = children.binary_search(&sighting.fingerprint).expect("collected above");
            chain.push(parents.as_ref()?[child]);
            level -= 1;
        }
        loop {
            let (known_level, parent) = link(sweep, exchange, *chain.last().expect("never empty"))?;
            match known_level {
                1 => break,
                _ if known_level != level => return None,
                _ => chain.push(parent),
            }
            level -= 1;
        }
        chain.reverse();
        Some(chain)
    };
    discoveries.iter().map(&mut chain_to).collect()
}

/// Gets a fingerprint's level and parent from the process that owns it.
fn link(sweep: &dyn Levels, exchange: &mut Exchange<'_>, fingerprint: u64) -> Option<(u32, u64)> {
    let (level, parent) = sweep.link(fingerprint).unwrap_or((0, NONE));
    let said = exchange.ask(&[u64::from(level), parent])?;
    let known = said.iter().find(|said| said[0] != 0)?;
    Some((u32::try_from(known[0]).ok()?, known[1]))
}
