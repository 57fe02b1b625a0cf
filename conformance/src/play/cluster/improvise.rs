//! Plays a cluster with each step chosen from the current state, judged only by what clients observed.

use super::{Act, End, Line, Played, Player, Scenario, Scene, Step, System, Verdict, View, caught, verdict};
use crate::play::ground::Grounded;
use crate::play::improvise::{Improvised, Situation, Went};
use crate::scenario::Post;
use crate::targets::probe::Question;
use crate::targets::{Builder, Fault};

/// Plays the steps of a scenario that is checked only by invariants.
pub(super) fn play_what_can_be(system: Box<dyn System>, scenario: &Scenario) -> Played {
    let mut lines = scenario.steps.iter();
    let mut said = 0;
    let mut improvised = improvise(system, scenario, &mut |_| {
        let line = lines.next()?;
        said = line.line;
        Some(line.step.clone())
    });
    if let Verdict::Fail(failure) = &mut improvised.played.verdict
        && lines.len() == 0
        && failure.step != IN_THE_END
    {
        failure.line = said;
    }
    improvised.judged()
}

/// The label used in place of a step for the final check.
const IN_THE_END: &str = "in the end all that was acknowledged is read";

/// Plays the steps from `next` until it returns `None` or an invariant fails. Then repairs all faults and
/// reads back every acknowledged record.
pub(in crate::play) fn improvise(
    system: Box<dyn System>,
    head: &Scenario,
    next: &mut dyn FnMut(&Situation) -> Option<Step>,
) -> Improvised {
    run(system, head, &mut |player| Ok(next(&player.situation())))
}

/// What the search sees between two steps.
pub(crate) struct Observed<'a> {
    pub(crate) view: &'a View,
    /// The held messages.
    pub(crate) held: &'a [Post],
    /// The transition classes that the target reports for the last step.
    pub(crate) transitions: &'a [String],
}

/// Like [`improvise`], but on a fresh system built for `head`, and with more state exposed.
pub(crate) fn drive(
    head: &Scenario,
    builder: &mut dyn Builder,
    seed: u64,
    next: &mut dyn FnMut(&Observed<'_>) -> Option<Step>,
) -> Played {
    let mut choose = |player: &mut Player| {
        let (held, transitions) = (player.held()?, player.partitions()?.transitions());
        Ok(next(&Observed { view: &player.seen, held: &held, transitions: &transitions }))
    };
    match crate::play::open(head, builder, seed) {
        Ok(system) => run(system, head, &mut choose).played,
        Err(verdict) => Played { verdict, scenes: Vec::new(), events: Vec::new() },
    }
}

fn run(
    system: Box<dyn System>,
    head: &Scenario,
    next: &mut impl FnMut(&mut Player) -> Result<Option<Step>, End>,
) -> Improvised {
    let mut player = Player::new(system, head);
    let (mut scenes, mut taken) = (Vec::new(), Vec::new());
    for topic in &head.topics {
        let line = Line { line: 0, step: Step::Create(topic.clone()) };
        let result = player.perform(&line.step);
        if let Some(verdict) = player.close(&line, &mut scenes, result) {
            return Improvised { played: Played { verdict, scenes, events: Vec::new() }, taken };
        }
    }
    let chosen = loop {
        let step = match next(&mut player) {
            Ok(Some(step)) => step,
            last => break last,
        };
        let line = Line { line: 0, step };
        let played = caught(|| player.take_and_close(&line, &mut scenes));
        match played {
            Ok((went, None)) => taken.extend(went),
            Ok((_, Some(verdict))) => {
                taken.push(line.step);
                let verdict = player.unless_by_right(verdict, &mut scenes);
                return Improvised { played: Played { verdict, scenes, events: Vec::new() }, taken };
            }
            Err(end) => {
                taken.push(line.step.clone());
                return Improvised { played: player.panicked(&line, end, scenes), taken };
            }
        }
    };
    // A controller on a blank disk is another voter, so the quorum may be gone for good.
    let is_voter = |node: Option<_>| node.is_none_or(|node| player.controllers.contains(&node));
    let must_converge =
        !taken.iter().any(|step| matches!(step, Step::Wipe { node } if is_voter(node.member())));
    let line = Line { line: 0, step: Step::Heal { node: None } };
    // Repair everything, whatever was broken and whichever nodes still claim to lead.
    let ended = caught(|| match chosen.and_then(|_| player.mend()) {
        Ok(()) => player.in_the_end(&mut scenes, must_converge),
        Err(end) => player.ended(&line, end),
    });
    let verdict = ended.unwrap_or_else(|end| verdict(&line, end));
    let verdict = player.unless_by_right(verdict, &mut scenes);
    Improvised { played: Played { verdict, scenes, events: Vec::new() }, taken }
}

impl Player {
    /// Excuses legitimate data loss: all replicas of a partition may fail uncleanly at once, and one that
    /// lost its tail may then be elected. A case's author knows this in advance, but for generated steps it
    /// is determined afterwards. Violations reported by the target itself still count.
    fn unless_by_right(&mut self, verdict: Verdict, scenes: &mut [Scene]) -> Verdict {
        let Verdict::Fail(failure) = &verdict else { return verdict };
        let is_loss = |clause: &String| {
            ["isr/safety/4", "isr/safety/5", "isr/safety/6", "isr/produce/1"].contains(&clause.as_str())
        };
        if self.target_objects || !failure.invariant.as_ref().is_some_and(is_loss) {
            return verdict;
        }
        let topics: Vec<String> = self.topics.iter().map(|topic| topic.name.clone()).collect();
        let Ok(partitions) = self.partitions() else { return verdict };
        let Some(why) = topics.iter().find_map(|topic| partitions.lost_by_right(topic)) else {
            return verdict;
        };
        if let Some(last) = scenes.last_mut() {
            last.acts.push(Act::PassedOver(format!("no further checks apply: {why}")));
        }
        Verdict::Pass
    }

    fn situation(&self) -> Situation {
        Situation {
            members: self.ground.members.clone(),
            down: self.ground.down.clone(),
            paused: self.ground.paused.clone(),
            cut: self.ground.cut.clone(),
            ..Situation::default()
        }
    }

    /// Takes a step if possible, then checks the whole cluster. Returns the step as played, and the verdict
    /// if the run is over.
    fn take_and_close(&mut self, line: &Line, scenes: &mut Vec<Scene>) -> (Option<Step>, Option<Verdict>) {
        let (went, result) = match self.take(&line.step) {
            Ok(Went::As(step)) => (Some(step), Ok(())),
            Ok(Went::Not(because)) => {
                self.acts.push(Act::PassedOver(because));
                (None, Ok(()))
            }
            Err(end) => (None, Err(end)),
        };
        let result = result.and_then(|()| Ok(self.ground.system.self_check()?));
        let verdict = self.close(line, scenes, result).or_else(|| self.audit_and_close(line, scenes));
        (went, verdict)
    }

    /// Audits the replicas as part of the last scene. No audit follows a fault, so consecutive faults stay
    /// simultaneous.
    fn audit_and_close(&mut self, line: &Line, scenes: &mut Vec<Scene>) -> Option<Verdict> {
        use Step::{Copy, Crash, Cut, Heal, Hold, Isolate, Kill, Pause};
        if let Kill { .. }
        | Crash { .. }
        | Pause { .. }
        | Cut { .. }
        | Isolate { .. }
        | Heal { .. }
        | Hold(_)
        | Copy(_) = line.step
        {
            return None;
        }
        let audited = self.audit();
        if matches!(audited, Ok(false)) {
            return None;
        }
        self.acts.splice(..0, scenes.pop().into_iter().flat_map(|scene| scene.acts));
        self.close(line, scenes, audited.map(drop))
    }

    fn take(&mut self, step: &Step) -> Result<Went, End> {
        if let Step::Elect { topic, election, .. } = step {
            // Try only once, since waiting for an election that no replica can win takes a long time.
            return match self.partitions()?.elect(topic, *election) {
                Ok(()) => {
                    Ok(Went::As(Step::Elect { topic: topic.clone(), election: *election, refused: None }))
                }
                Err(Fault::Refused(why)) => {
                    let name = why.split(|c: char| !c.is_ascii_uppercase() && c != '_').next();
                    let refused = name.filter(|name| !name.is_empty()).map(str::to_owned);
                    Ok(Went::As(Step::Elect { topic: topic.clone(), election: *election, refused }))
                }
                Err(fault @ (Fault::InDoubt(_) | Fault::Unsupported(_))) => Ok(Went::Not(fault.to_string())),
                Err(fault) => Err(fault.into()),
            };
        }
        let performed = match step {
            // Also only once, since a deletion that timed out has taken effect at the leader.
            Step::Ask(ask) if matches!(ask.question, Question::DeleteRecords { .. }) => {
                let asked = self.resolve(ask.node).and_then(|node| self.ask_once(node, ask));
                asked.and_then(|done| {
                    done.map_err(|not| End::Wrong { found: not.found, expected: not.expected })
                })
            }
            _ => self.perform(step),
        };
        match performed {
            Ok(()) => Ok(Went::As(step.clone())),
            Err(end @ End::Wrong { .. }) if matches!(step, Step::Expect(_)) => Err(end),
            Err(end @ End::Wrong { .. }) if step.usage().is_some_and(|usage| usage.is_expectation()) => {
                Err(end)
            }
            Err(End::Wrong { found, expected }) => {
                Ok(Went::Not(format!("found {found}, expected {expected}")))
            }
            Err(End::Fault(fault @ (Fault::Refused(_) | Fault::InDoubt(_) | Fault::Unsupported(_)))) => {
                Ok(Went::Not(fault.to_string()))
            }
            Err(end) => Err(end),
        }
    }
}
