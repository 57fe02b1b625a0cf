//! Generates scenarios from the `kraft` and `raft` models.
//!
//! Stale and duplicated messages make their state graphs infinite, so the guided search explores them until
//! it stops finding new classes. The model's transitions are classified by the same code as a target's, and
//! every one must pass the checks of single steps.

mod kraft;
mod network;
mod raft;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use fastrand::Rng;
use highwater_conformance_suite::explore::archive::Archive;
use highwater_conformance_suite::explore::domain::{Domain, Job, scenario};
use highwater_conformance_suite::explore::quorum::{Quorums, head};
use highwater_conformance_suite::explore::set::Set;
use highwater_conformance_suite::play::Verdict;
use highwater_conformance_suite::scenario::{Line, Member, NodeRef, Scenario, Step};
use highwater_conformance_suite::targets::Builder;

/// Exploration stops after this many schedules without a new class.
const IDLE_SCHEDULES_MAX: usize = 2000;
/// Number of paths to each class that are kept as candidates for the cover.
const CHOICES: usize = 4;

type Candidate = (Scenario, BTreeSet<String>);

pub(crate) fn kraft() -> Result<Set, String> {
    let heads =
        [1, 2, 3, 3, 3, 4].into_iter().flat_map(|voters| [false, true].map(|on| head(voters, Some(on))));
    let mut walks = cover(&mut kraft::KraftModel, heads)?;
    let of_five: Vec<Candidate> =
        walks.iter().filter(|(walk, _)| walk.quorum.len() == 4).map(with_fifth_down).collect();
    walks.extend(of_five);
    Ok(Set::covering("kraft", walks))
}

pub(crate) fn raft() -> Result<Set, String> {
    let heads = [1, 2, 3, 3, 3, 4, 5].into_iter().map(|voters| head(voters, None));
    Ok(Set::covering("raft", cover(&mut raft::RaftModel::default(), heads)?))
}

/// The model supports at most four voters. Three is also a majority of five, so each four-voter path is a
/// five-voter path with the fifth down.
fn with_fifth_down((walk, classes): &Candidate) -> Candidate {
    let mut walk = walk.clone();
    walk.quorum.push(Member(5));
    walk.steps.insert(0, Line { line: 0, step: Step::Kill { node: NodeRef::Node(Member(5)) } });
    let sized = classes.iter().filter(|class| class.contains("among 4"));
    (walk, sized.map(|class| class.replace("among 4", "among 5")).collect())
}

fn explore(model: &mut dyn Builder, starts: &[Job]) -> Result<Vec<Candidate>, String> {
    let (mut archive, mut rng) = (Archive::default(), Rng::with_seed(1));
    let (mut candidates, mut counts, mut idle) = (Vec::new(), BTreeMap::<String, usize>::new(), 0);
    while idle < IDLE_SCHEDULES_MAX {
        let job = archive.job(starts, &mut rng);
        let mut run = Quorums.run(&job, model, 1);
        match &run.verdict {
            Verdict::Pass => {}
            Verdict::Inconclusive { .. } => {
                run.steps.pop();
                run.classes.retain(|_, steps| *steps <= run.steps.len());
            }
            other => {
                return Err(format!(
                    "the model does not pass: {other:?}\n{}",
                    scenario(&job.head, &run.steps)
                ));
            }
        }
        // Guide the search by classes only.
        run.states.clear();
        archive.add(&job.head, &run);
        let (known, mut length) = (counts.len(), 0);
        for (class, steps) in &run.classes {
            let count = counts.entry(class.clone()).or_default();
            *count += 1;
            length = if *count <= CHOICES { length.max(*steps) } else { length };
        }
        idle = if counts.len() > known { 0 } else { idle + 1 };
        if length > 0 {
            run.classes.retain(|_, steps| *steps <= length);
            candidates.push((scenario(&job.head, &run.steps[..length]), run.classes.into_keys().collect()));
        }
    }
    Ok(candidates)
}

/// Picks a small set of paths that reach all classes, and removes the steps that no class depends on.
fn cover(model: &mut dyn Builder, heads: impl Iterator<Item = Scenario>) -> Result<Vec<Candidate>, String> {
    let starts: Vec<Job> = heads.map(|head| Job::of(&head)).collect();
    let set = Set::covering("walk", explore(model, &starts)?);
    let (mut missing, mut walks) = (set.classes, Vec::new());
    for walk in &set.scenarios {
        let job = Job::of(walk);
        let mut best = Quorums.run(&job, model, 1);
        let owed: Vec<String> =
            best.classes.keys().filter(|class| missing.contains(*class)).cloned().collect();
        for size in [8, 2] {
            for at in (0..best.steps.len()).step_by(size).rev() {
                let fewer = best.steps.iter().take(at).chain(best.steps.iter().skip(at + size));
                let run = Quorums.run(&Job::exactly(&job.head, fewer.cloned().collect()), model, 1);
                if run.verdict == Verdict::Pass && owed.iter().all(|class| run.classes.contains_key(class)) {
                    best = run;
                }
            }
        }
        missing.retain(|class| !best.classes.contains_key(class));
        walks.push((scenario(&job.head, &best.steps), best.classes.into_keys().collect()));
    }
    Ok(walks)
}
