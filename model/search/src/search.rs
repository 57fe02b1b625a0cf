//! The safety search.

use bytemuck::Pod;

use super::charter::Charter;
use super::checkpoint::{self, Checkpoints, FoundBefore, Saver, Unloaded};
use super::exchange::{Codec, Exchange};
use super::limits::{Limits, Reporter};
use super::options::Options;
use super::outcome::{ClaimOutcome, ClaimVerdict, Cut, Fired, Outcome, sum};
use super::peers::Peers;
use super::rebuild::rebuild;
use super::spec::{Claim, ClaimKind, Spec};
use super::sweep::Sweep;
use super::worker::{NONE, Quest, Test};

/// The name and kind of the built-in property: every state has a successor or is a valid final state.
pub const DEADLOCK: &str = "deadlock";

/// The clause of the claim that no state is without successors unless it may end.
const DEADLOCK_CLAUSE: &str = "check/deadlock/1";

/// Visits every reachable state and decides the `Always` and `Sometimes` properties, and deadlock.
///
/// The search does not record how states were reached. If a path is needed, it runs a second time, as deep as
/// the path is long, and records that. If there is not enough memory or time for the second pass, the verdict
/// stands without a path.
pub fn search<M: Spec>(model: &M, options: &Options<'_>) -> Outcome<M> {
    let limits = Limits::start(options);
    let mut exchange = Exchange::alone();
    let sweep = Sweep::new(model, options, limits, limits.reporter(), &mut exchange);
    run(model, options, limits, sweep, Findings::new(model), None, exchange, None)
}

/// A search's environment, in addition to its [`Options`].
pub struct Setting<'a, 'p> {
    /// Identifies the search; a checkpoint must match it. The processes have already compared theirs.
    pub charter: &'a Charter,
    /// The processes that share the search. Each of them calls [`search_in`], and gets the same outcome.
    pub peers: Option<&'p mut dyn Peers>,
    /// Where checkpoints go.
    pub checkpoints: Option<Checkpoints<'a>>,
}

/// [`search`] over several processes, with checkpoints, or both. The result is the same.
///
/// # Errors
///
/// If there is no valid checkpoint to resume, or an existing one is in the way. Nothing was searched, and
/// every process gets the message.
pub fn search_in<M: Spec<State: Pod>>(
    model: &M,
    options: &Options<'_>,
    setting: Setting<'_, '_>,
) -> Result<Outcome<M>, String> {
    let Setting { charter, peers, checkpoints } = setting;
    let limits = Limits::start(options);
    let codec = Codec::POD;
    let mut exchange = peers.map_or_else(Exchange::alone, |peers| Exchange::among(peers, codec));
    let mut sweep = Sweep::new(model, options, limits, limits.reporter(), &mut exchange);
    let mut findings = Findings::new(model);
    let mut saver = checkpoints
        .map(|checkpoints| Saver::new(checkpoints, charter, codec, options.observer, exchange.share().index));
    let mut cut = None;
    if let Some(saver) = &mut saver {
        match checkpoint::load(saver, &mut sweep, &mut exchange) {
            Ok(found) => findings.restore(&found.unwrap_or_default()),
            Err(Unloaded::Refused(refusal)) => return Err(refusal),
            Err(Unloaded::Cut(reason)) => cut = Some(reason),
        }
    }
    Ok(run(model, options, limits, sweep, findings, saver, exchange, cut))
}

/// Goes on from where the sweep is, to the end, unless it was cut before it began.
#[expect(clippy::too_many_arguments, reason = "all that a search is made of, once")]
fn run<M: Spec>(
    model: &M,
    options: &Options<'_>,
    limits: Limits<'_>,
    mut sweep: Sweep<'_, M, false>,
    mut findings: Findings<M>,
    mut saver: Option<Saver<'_, M::State>>,
    mut exchange: Exchange<'_, M::State>,
    mut cut: Option<Cut>,
) -> Outcome<M> {
    let mut pending = findings.pending();
    let quest = Quest::Tests(&pending.tests);
    let mut found = match sweep.level() {
        _ if cut.is_some() => None,
        0 => Some(sweep.begin(&quest, &mut exchange)),
        _ => sweep.advance(&quest, &mut exchange),
    };
    let mut complete = found.is_none() && cut.is_none();
    while let Some(level_found) = found {
        let violated = findings.settle(&pending, &level_found.fingerprints, sweep.level());
        cut = level_found.cut;
        if cut.is_some() || options.stop.satisfied(violated, |name| findings.decided(name)) {
            break;
        }
        if let Some(saver) = &mut saver {
            saver.between_levels(&mut sweep, || findings.save(), &mut exchange);
        }
        pending = findings.pending();
        found = sweep.advance(&Quest::Tests(&pending.tests), &mut exchange);
        complete = found.is_none();
    }
    let (totals, depth) = (sweep.totals().clone(), sweep.depth());
    drop(sweep);
    let checkpoint = match cut {
        Some(_) => saver.as_ref().and_then(Saver::level),
        None => None,
    };
    if let Some(saver) = saver.filter(|_| cut.is_none()) {
        saver.finish();
    }
    let mut memory_bytes_peak = totals.memory_bytes_peak;
    let mut claims = findings.outcomes(complete);
    let shown = findings.shown(options);
    if !shown.is_empty() {
        let (chains, bytes) = trace(model, options, limits, &shown, &mut exchange);
        memory_bytes_peak = memory_bytes_peak.max(bytes);
        for (sighting, chain) in shown.iter().zip(chains) {
            claims[sighting.claim].walk = chain.and_then(|chain| rebuild(model, options.symmetry, &chain));
        }
    }
    let unique = totals.unique;
    Outcome {
        verdict: sum(&claims, cut),
        cut,
        checkpoint,
        generated: totals.generated,
        unique,
        depth,
        terminal: totals.terminal,
        elapsed: limits.elapsed(),
        memory_bytes_peak,
        collision_probability: unique as f64 * unique.saturating_sub(1) as f64 / 2f64.powi(65),
        claims,
        actions: Fired::list(model, &totals.fired),
    }
}

/// A state that decides a claim.
#[derive(Debug, Clone, Copy)]
struct Sighting {
    /// The position of the claim, `deadlock` last.
    claim: usize,
    fingerprint: u64,
    level: u32,
}

/// What was found so far.
struct Findings<M: Spec> {
    claims: Vec<Claim<M>>,
    /// By claim, `deadlock` last.
    sightings: Vec<Option<Sighting>>,
}

/// The claims that are still open.
struct Pending<M: Spec> {
    claims: Vec<usize>,
    tests: Vec<Test<M>>,
}

impl<M: Spec> Findings<M> {
    fn new(model: &M) -> Self {
        let decided_here = |claim: &Claim<M>| !claim.kind.is_live();
        let claims: Vec<_> = model.claims().into_iter().filter(decided_here).collect();
        Self { sightings: vec![None; claims.len() + 1], claims }
    }

    fn pending(&self) -> Pending<M> {
        let mut pending = Pending { claims: Vec::new(), tests: Vec::new() };
        for (index, claim) in self.claims.iter().enumerate() {
            let test = match claim.kind {
                ClaimKind::Always(predicate) => Test { predicate, wanted: false },
                ClaimKind::Sometimes(predicate) => Test { predicate, wanted: true },
                ClaimKind::LeadsTo { .. } => unreachable!("left out above"),
            };
            if self.sightings[index].is_none() {
                pending.claims.push(index);
                pending.tests.push(test);
            }
        }
        pending
    }

    /// Notes what a level brought; true if it violates a claim that held until then.
    fn settle(&mut self, pending: &Pending<M>, found: &[u64], level: u32) -> bool {
        let deadlock = self.claims.len();
        let mut violated = false;
        for (position, &fingerprint) in found.iter().enumerate() {
            let claim = pending.claims.get(position).copied().unwrap_or(deadlock);
            if fingerprint == NONE || self.sightings[claim].is_some() {
                continue;
            }
            // That a state has no successor shows when it is expanded, one level later than the rest.
            let level = if claim == deadlock { level - 1 } else { level };
            self.sightings[claim] = Some(Sighting { claim, fingerprint, level });
            violated |= !self.is_witness(claim);
        }
        violated
    }

    /// Whether the claim of this name, or `deadlock`, has its sighting.
    fn decided(&self, name: &str) -> bool {
        self.position(name).is_some_and(|claim| self.sightings[claim].is_some())
    }

    fn position(&self, name: &str) -> Option<usize> {
        let named = self.claims.iter().position(|claim| claim.name == name);
        named.or((name == DEADLOCK).then_some(self.claims.len()))
    }

    /// The sightings, for a checkpoint.
    fn save(&self) -> Vec<FoundBefore> {
        let save = |sighting: &Sighting| FoundBefore {
            claim: self.claims.get(sighting.claim).map_or(DEADLOCK, |claim| claim.name).to_owned(),
            fingerprint: sighting.fingerprint,
            level: sighting.level,
        };
        self.sightings.iter().flatten().map(save).collect()
    }

    /// Takes the sightings of a checkpoint.
    fn restore(&mut self, found: &[FoundBefore]) {
        for FoundBefore { claim, fingerprint, level } in found {
            if let Some(claim) = self.position(claim) {
                self.sightings[claim] = Some(Sighting { claim, fingerprint: *fingerprint, level: *level });
            }
        }
    }

    /// The sightings to show as a walk.
    fn shown(&self, options: &Options<'_>) -> Vec<Sighting> {
        let wanted = |sighting: &Sighting| {
            !self.is_witness(sighting.claim) || options.witness == Some(self.claims[sighting.claim].name)
        };
        self.sightings.iter().flatten().copied().filter(wanted).collect()
    }

    /// The verdicts, without walks.
    fn outcomes(&self, complete: bool) -> Vec<ClaimOutcome<M>> {
        let outcome = |(index, sighting): (usize, &Option<Sighting>)| {
            let witness = self.is_witness(index);
            let (name, clause, kind) = match self.claims.get(index) {
                None => (DEADLOCK, DEADLOCK_CLAUSE, DEADLOCK),
                Some(claim) => (claim.name, claim.clause, claim.kind.name()),
            };
            let verdict = match (sighting.is_some(), complete) {
                (false, false) => ClaimVerdict::Unknown,
                (sighted, _) if sighted == witness => ClaimVerdict::Holds,
                _ => ClaimVerdict::Violated,
            };
            ClaimOutcome { name, clause, kind, verdict, walk: None }
        };
        self.sightings.iter().enumerate().map(outcome).collect()
    }

    /// Whether the claim is one that a sighting confirms.
    fn is_witness(&self, claim: usize) -> bool {
        self.claims.get(claim).is_some_and(|claim| matches!(claim.kind, ClaimKind::Sometimes(_)))
    }
}

/// The fingerprints on the way to each sighting, and the memory that it took to find them.
fn trace<M: Spec>(
    model: &M,
    options: &Options<'_>,
    limits: Limits<'_>,
    sightings: &[Sighting],
    exchange: &mut Exchange<'_, M::State>,
) -> (Vec<Option<Vec<u64>>>, u64) {
    let last = sightings.iter().map(|sighting| sighting.level).max().unwrap_or(1);
    let mut children: Vec<u64> = sightings
        .iter()
        .filter(|sighting| sighting.level == last)
        .map(|sighting| sighting.fingerprint)
        .collect();
    children.sort_unstable();
    children.dedup();
    let mut sweep = Sweep::<M, true>::new(model, options, limits, Reporter::silent(), exchange);
    let mut found = Some(sweep.begin(&Quest::Links, exchange));
    // The last level is as large as all before it at times, and all that is asked of it is who led there.
    for level in 2..=last {
        if found.as_ref().is_some_and(|found| found.cut.is_some()) {
            break;
        }
        let quest = if level < last { Quest::Links } else { Quest::Parents(&children) };
        found = sweep.advance(&quest, exchange);
    }
    let parents = found.filter(|found| found.cut.is_none() && last > 1).map(|found| found.fingerprints);
    let mut chain_to = |sighting: &Sighting| {
        let mut chain = vec![sighting.fingerprint];
        let mut level = sighting.level;
        if level == last && last > 1 {
            let child = children.binary_search(&sighting.fingerprint).expect("collected above");
            chain.push(parents.as_ref()?[child]);
            level -= 1;
        }
        loop {
            let (known_level, parent) = link(&sweep, exchange, *chain.last().expect("never empty"))?;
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
    let chains = sightings.iter().map(&mut chain_to).collect();
    (chains, sweep.totals().memory_bytes_peak)
}

/// The level of a fingerprint and its parent, from whoever owns it.
fn link<M: Spec>(
    sweep: &Sweep<'_, M, true>,
    exchange: &mut Exchange<'_, M::State>,
    fingerprint: u64,
) -> Option<(u32, u64)> {
    let (level, parent) = sweep.link(fingerprint).unwrap_or((0, NONE));
    let said = exchange.ask(&[u64::from(level), parent])?;
    let known = said.iter().find(|said| said[0] != 0)?;
    Some((u32::try_from(known[0]).ok()?, known[1]))
}
