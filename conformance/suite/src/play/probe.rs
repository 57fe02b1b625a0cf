//! Probes of a quorum, and code shared with cluster probes.

use super::environment::not_yet;
use super::steps::{down, wrong};
use super::{Act, End, Player, ProbeExchange, unsupported};
use crate::checks::isr::Exchange;
use crate::scenario::{Base, Forged, Kind, Member, MessageSelector, NumberKind, ProbeStep, Term};
use crate::targets::probe::{ProbeRequest, ProbeResponse, Probes};
use crate::targets::{Capability, Fault, System};
use crate::wording::prefixed;

/// What is expected of a term that has no value, or none yet.
pub(super) const A_NUMBER: &str = "a number to ask with";

pub(super) fn probes(system: &mut dyn System) -> Result<&mut dyn Probes, Fault> {
    system.probes().ok_or_else(|| unsupported(Capability::Probes))
}

/// Resolves a probe's request and expected response, using the node's current numbers.
pub(super) fn resolve(
    system: &mut dyn System,
    members: &[Member],
    node: Member,
    ask: &ProbeStep,
) -> Result<(ProbeRequest, ProbeResponse), End> {
    let other = members.iter().copied().find(|member| *member != node).unwrap_or(node);
    let mut number = |sort: NumberKind, of: Option<Member>, term: &Term| {
        let base = match term.landmark(sort, of).map_err(|why| not_yet(why, A_NUMBER))? {
            None => 0,
            Some(parameter) => {
                probes(system)?.landmark(node, ask.question.topic(), &parameter)?.ok_or_else(|| {
                    let error = system.partitions().and_then(|partitions| partitions.last_error(node));
                    not_yet(format!("no {term} at {node}{}", prefixed(", which ", error)), A_NUMBER)
                })?
            }
        };
        Ok::<i64, End>(base.saturating_add(term.plus))
    };
    let question = ask.question.resolve(other, &mut number)?;
    // Resolve this before sending, since the expectation refers to the state at that time.
    let expected = ask.answer.resolve(&mut number)?;
    Ok((question, expected))
}

impl ProbeExchange {
    /// Describes the response as what was found.
    pub(super) fn finding(&self) -> String {
        Exchange { node: self.node, request: &self.question, response: &self.answer }.to_string()
    }
}

/// Describes what was found and what was expected.
pub(super) fn mismatch(
    exchange: &ProbeExchange,
    expected: &ProbeResponse,
    ask: &ProbeStep,
) -> (String, String) {
    let (expected, written) = (expected.to_string(), ask.answer.to_string());
    let meaning = if expected == written { String::new() } else { format!(", which is {written}") };
    (exchange.finding(), format!("{expected}{meaning}"))
}

impl Player {
    /// Answers a fetch with forged records.
    pub(super) fn forge(&mut self, leader: Member, follower: Member, records: &[Forged]) -> Result<(), End> {
        let fetch = self.find(MessageSelector { kind: Kind::Position, from: follower, to: leader })?;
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
        self.acting()
            .forgeries()
            .ok_or_else(|| unsupported(Capability::Forgeries))?
            .forge(fetch.id, &forged)?;
        // The original receiver never sees the fetch.
        self.acts.push(Act::Lost(fetch));
        self.look()
    }

    /// A quorum responds immediately, since nothing happens on its own.
    pub(super) fn ask(&mut self, ask: &ProbeStep) -> Result<(), End> {
        let node = ask.node.member().ok_or_else(super::steps::of_clusters)?;
        if self.down.contains(&node) {
            return Err(down(node));
        }
        let (question, expected) =
            resolve(self.system.as_mut(), &self.members, node, ask).map_err(|end| match end {
                End::NotYet { found, expected } => wrong(found, expected),
                other => other,
            })?;
        self.judge.blind = true;
        let answer = probes(self.acting())?.ask(node, &question)?;
        let exchange = ProbeExchange { node, question, answer };
        self.acts.push(Act::Asked(exchange.clone()));
        if expected.is_met_by(&exchange.answer) {
            return Ok(());
        }
        let (found, expected) = mismatch(&exchange, &expected, ask);
        Err(End::Wrong { found, expected })
    }
}
