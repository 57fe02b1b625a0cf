//! Plays a cluster with each step chosen from the current state, judged only by what clients observed.

use super::{IN_THE_END, Player, View, creations};
use crate::checks::isr::is_record_loss;
use crate::play::environment::HasEnvironment;
use crate::play::online::{OnlineRun, Situation, StepOutcome};
use crate::play::{Act, End, Played, Verdict, caught, verdict};
use crate::scenario::{Line, MessageSelector, Scenario, Step};
use crate::targets::probe::ProbeRequest;
use crate::targets::{Builder, Fault, System};

/// Plays the steps of a scenario that is checked only by invariants.
pub(super) fn play_what_can_be(system: Box<dyn System>, scenario: &Scenario) -> Played {
    let mut lines = scenario.steps.iter();
    let mut last_line = 0;
    let mut online_run = play_online(system, scenario, &mut |_| {
        let line = lines.next()?;
        last_line = line.line;
        Some(line.step.clone())
    });
    if let Verdict::Fail(failure) = &mut online_run.played.verdict
        && lines.len() == 0
        && failure.step != IN_THE_END
    {
        failure.line = last_line;
    }
    online_run.judged()
}

/// Plays the steps from `next` until it returns `None` or an invariant fails. Then repairs all faults and
/// reads back every acknowledged record.
pub(in crate::play) fn play_online(
    system: Box<dyn System>,
    head: &Scenario,
    next: &mut dyn FnMut(&Situation) -> Option<Step>,
) -> OnlineRun {
    run(system, head, &mut |player| Ok(next(&player.situation())))
}

/// What the search sees between two steps.
pub(crate) struct Observed<'a> {
    pub(crate) view: &'a View,
    /// The held messages.
    pub(crate) held: &'a [MessageSelector],
    /// The transition classes that the target reports for the last step.
    pub(crate) transitions: &'a [String],
}

/// Like [`play_online`], but on a fresh system built for `head`, and with more state exposed.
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
        Err(verdict) => Played::new(verdict, Vec::new()),
    }
}

fn run(
    system: Box<dyn System>,
    head: &Scenario,
    next: &mut impl FnMut(&mut Player) -> Result<Option<Step>, End>,
) -> OnlineRun {
    let (mut player, mut taken) = (Player::new(system, head), Vec::new());
    let created = creations(head).find_map(|line| {
        let result = player.perform(&line.step);
        player.close(&line, result)
    });
    let verdict = created.unwrap_or_else(|| player.follow(next, &mut taken));
    OnlineRun { played: player.environment.played(verdict), taken }
}

impl Player {
    /// Plays the steps from `next`, adding them to `taken`, and then the final checks.
    fn follow(
        &mut self,
        next: &mut impl FnMut(&mut Self) -> Result<Option<Step>, End>,
        taken: &mut Vec<Step>,
    ) -> Verdict {
        let chosen = loop {
            let line = match next(self) {
                Ok(Some(step)) => Line::unnumbered(step),
                last => break last,
            };
            let mut went = None;
            let ended = self.guarded(&line, |player| {
                let verdict = player.take_and_close(&line, &mut went)?;
                Some(player.unless_by_right(verdict))
            });
            if let Some(verdict) = ended {
                taken.push(line.step);
                return verdict;
            }
            taken.extend(went);
        };
        // A controller on a blank disk is another voter, so the quorum may be gone for good.
        let is_voter = |node: Option<_>| node.is_none_or(|node| self.controllers.contains(&node));
        let must_converge =
            !taken.iter().any(|step| matches!(step, Step::Wipe { node } if is_voter(node.member())));
        let line = Line::unnumbered(Step::Heal { node: None });
        // Repair everything, whatever was broken and whichever nodes still claim to lead.
        let ended = caught(|| match chosen.and_then(|_| self.repair()) {
            Ok(()) => self.in_the_end(must_converge),
            Err(end) => self.ended(&line, end),
        });
        self.unless_by_right(ended.unwrap_or_else(|end| verdict(&line, end)))
    }
    /// Excuses legitimate data loss: all replicas of a partition may fail uncleanly at once, and one that
    /// lost its tail may then be elected. A case's author knows this in advance, but for generated steps it
    /// is determined afterwards. Violations reported by the target itself still count.
    fn unless_by_right(&mut self, verdict: Verdict) -> Verdict {
        let Verdict::Fail(failure) = &verdict else { return verdict };
        if self.target_objects || !failure.invariant.as_deref().is_some_and(is_record_loss) {
            return verdict;
        }
        let topics: Vec<String> = self.topics.iter().map(|topic| topic.name.clone()).collect();
        let Ok(partitions) = self.partitions() else { return verdict };
        let Some(why) = topics.iter().find_map(|topic| partitions.lost_by_right(topic)) else {
            return verdict;
        };
        if let Some(last) = self.environment.scenes.last_mut() {
            last.acts.push(Act::PassedOver(format!("no further checks apply: {why}")));
        }
        Verdict::Pass
    }

    fn situation(&self) -> Situation {
        Situation {
            members: self.environment.members.clone(),
            down: self.environment.down.clone(),
            paused: self.environment.paused.clone(),
            cut: self.environment.cut.clone(),
            ..Situation::default()
        }
    }

    /// Takes a step if possible, and stores it as played in `went`. Then checks the whole cluster, and returns
    /// the verdict if the run is over.
    fn take_and_close(&mut self, line: &Line, went: &mut Option<Step>) -> Option<Verdict> {
        let result = self.take(&line.step).map(|taken| match taken {
            StepOutcome::As(step) => *went = Some(step),
            StepOutcome::Not(because) => self.environment.acts.push(Act::PassedOver(because)),
        });
        let result = result.and_then(|()| Ok(self.environment.system.self_check()?));
        self.close(line, result).or_else(|| self.audit_and_close(line))
    }

    /// Audits the replicas as part of the last scene. No audit follows a fault, so consecutive faults stay
    /// simultaneous.
    fn audit_and_close(&mut self, line: &Line) -> Option<Verdict> {
        use Step::{Copy, Crash, Cut, Heal, Hold, Isolate, Kill, Pause};
        let is_of_links = matches!(line.step, Cut { .. } | Isolate { .. } | Heal { .. } | Hold(_) | Copy(_));
        if is_of_links || matches!(line.step, Kill { .. } | Crash { .. } | Pause { .. }) {
            return None;
        }
        let audited = self.audit();
        if matches!(audited, Ok(false)) {
            return None;
        }
        self.environment
            .acts
            .splice(..0, self.environment.scenes.pop().into_iter().flat_map(|scene| scene.acts));
        self.close(line, audited.map(drop))
    }

    fn take(&mut self, step: &Step) -> Result<StepOutcome, End> {
        if let Step::Elect { topic, election, .. } = step {
            // Try only once, since waiting for an election that no replica can win takes a long time.
            let refused = match self.partitions()?.elect(topic, *election) {
                Ok(()) => None,
                Err(Fault::Refused(why)) => {
                    let name = why.split(|c: char| !c.is_ascii_uppercase() && c != '_').next();
                    name.filter(|name| !name.is_empty()).map(str::to_owned)
                }
                Err(fault) => return End::from(fault).reason_to_skip().map(StepOutcome::Not),
            };
            return Ok(StepOutcome::As(Step::Elect { topic: topic.clone(), election: *election, refused }));
        }
        let performed = match step {
            // Also only once, since a deletion that timed out has taken effect at the leader.
            Step::Ask(ask) if matches!(ask.question, ProbeRequest::DeleteRecords { .. }) => {
                self.resolve(ask.node).and_then(|node| self.ask_once(node, ask))
            }
            _ => self.perform(step),
        };
        match performed {
            Ok(()) => Ok(StepOutcome::As(step.clone())),
            Err(end @ End::Wrong { .. }) if matches!(step, Step::Expect(_)) => Err(end),
            Err(end @ End::Wrong { .. }) if matches!(step, Step::Application(usage) if usage.is_expectation()) => {
                Err(end)
            }
            Err(end) => end.reason_to_skip().map(StepOutcome::Not),
        }
    }
}
