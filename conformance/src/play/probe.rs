//! Probes of a quorum, and code shared with cluster probes.

use super::steps::wrong;
use super::{Act, Asked, End, Player, unsupported};
use crate::scenario::{Ask, Base, Forged, Kind, Member, Post, Sort, Term};
use crate::targets::probe::{Answer, Probes, Question};
use crate::targets::{Capability, Fault, System};

/// The reason a number that a probe needs is unavailable.
pub(super) enum Missing {
    /// The described number does not exist, or not yet.
    Number(String),
    /// The target returned a fault.
    Fault(Fault),
}

impl From<Fault> for Missing {
    fn from(fault: Fault) -> Self {
        Self::Fault(fault)
    }
}

pub(super) fn probes(system: &mut dyn System) -> Result<&mut dyn Probes, Fault> {
    system.probes().ok_or_else(|| unsupported(Capability::Probes))
}

/// Evaluates a term at a node.
fn reckon(
    system: &mut dyn System,
    (node, topic): (Member, Option<&str>),
    sort: Sort,
    of: Option<Member>,
    term: &Term,
) -> Result<i64, Missing> {
    let landmark = term.landmark(sort, of).map_err(Missing::Number)?;
    let base = match landmark {
        None => 0,
        Some(landmark) => {
            let found = probes(system)?.landmark(node, topic, &landmark)?;
            found.ok_or_else(|| Missing::Number(format!("no {term} at {node}")))?
        }
    };
    Ok(base.saturating_add(term.plus))
}

/// Resolves a probe's request and expected response, using the node's current numbers.
pub(super) fn resolve(
    system: &mut dyn System,
    members: &[Member],
    node: Member,
    ask: &Ask,
) -> Result<(Question, Answer), Missing> {
    let other = members.iter().copied().find(|member| *member != node).unwrap_or(node);
    let at = (node, ask.question.topic());
    let mut number = |sort: Sort, of: Option<Member>, term: &Term| reckon(system, at, sort, of, term);
    let question = ask.question.resolve(other, &mut number)?;
    // Resolve this before sending, since the expectation refers to the state at that time.
    let expected = ask.answer.resolve(&mut number)?;
    Ok((question, expected))
}

/// Describes what was found and what was expected.
pub(super) fn told(asked: &Asked, expected: &Answer, ask: &Ask) -> (String, String) {
    let Asked { node, question, answer } = asked;
    let (expected, written) = (expected.to_string(), ask.answer.to_string());
    let meaning = if expected == written { String::new() } else { format!(", which is {written}") };
    (format!("{node}, which answers \"{question}\" with: {answer}"), format!("{expected}{meaning}"))
}

impl Player {
    /// Answers a fetch with forged records.
    pub(super) fn forge(&mut self, leader: Member, follower: Member, records: &[Forged]) -> Result<(), End> {
        let fetch = self.find(Post { kind: Kind::Position, from: follower, to: leader })?;
        let current = i64::try_from(self.up(follower)?.epoch).unwrap_or(i64::MAX);
        // A correct follower drops records from a later epoch, so it learns nothing from them.
        self.judge.blind |= !self.judge.is_to_leader(fetch.id)
            || !records.iter().all(|record| record.epoch.base == Base::Current && record.epoch.plus > 0);
        let mut forged = Vec::new();
        for Forged { value, epoch } in records {
            let from = if epoch.base == Base::Current { current } else { 0 };
            let number = u64::try_from(from.saturating_add(epoch.plus))
                .map_err(|_| wrong(format!("the epoch {epoch}, which is before 0"), "an epoch"))?;
            forged.push((value.clone(), number));
        }
        let forgeries =
            self.acting().forgeries().ok_or_else(|| unsupported(Capability::Forgeries)).map_err(End::from)?;
        forgeries.forge(fetch.id, &forged)?;
        // The original receiver never sees the fetch.
        self.acts.push(Act::Lost(fetch));
        self.look()
    }

    /// A quorum responds immediately, since nothing happens on its own.
    pub(super) fn ask(&mut self, ask: &Ask) -> Result<(), End> {
        let node = ask.node.member().ok_or_else(super::steps::of_clusters)?;
        if self.down.contains(&node) {
            return Err(wrong(format!("{node} down"), "a node that is up"));
        }
        let resolved = resolve(self.system.as_mut(), &self.members, node, ask);
        let (question, expected) = resolved.map_err(|missing| match missing {
            Missing::Number(what) => wrong(what, "a number to ask with"),
            Missing::Fault(fault) => fault.into(),
        })?;
        self.judge.blind = true;
        let answer = probes(self.acting())?.ask(node, &question)?;
        let asked = Asked { node, question, answer };
        self.acts.push(Act::Asked(asked.clone()));
        if expected.is_met_by(&asked.answer) {
            return Ok(());
        }
        let (found, expected) = told(&asked, &expected, ask);
        Err(End::Wrong { found, expected })
    }
}
