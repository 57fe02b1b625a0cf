//! Plays a case on one node if the target has no cluster of the case's size, and the case needs none.

use crate::case::SOURCES;
use crate::scenario::{
    Action, Expectation, Member, NodeRef, PartitionExpectation, Scenario, ScenarioKind, Step, parse,
};

const ONLY: Member = Member(1);

/// The same scenario on n1 alone. `None` if it relies on other nodes, or if another case has these steps on
/// one node already.
pub(super) fn reduced(scenario: &Scenario) -> Option<Scenario> {
    let is_plain = scenario.observers.is_empty() && scenario.controllers.is_empty() && !scenario.is_dynamic();
    if scenario.about() == ScenarioKind::Quorum
        || scenario.members().len() == 1
        || !is_plain
        || !scenario.steps.iter().all(|line| needs_no_other_node(&line.step))
    {
        return None;
    }
    let mut reduced = scenario.clone();
    reduced.cluster.truncate(1);
    reduced.ensemble.truncate(1);
    for topic in &mut reduced.topics {
        (topic.replicas, topic.min_isr) = (vec![ONLY], 1);
    }
    let steps = |one: &Scenario| one.steps.iter().map(|line| line.step.clone()).collect::<Vec<_>>();
    let is_same = |other: Scenario| {
        other.members() == [ONLY] && other.config == reduced.config && steps(&other) == steps(&reduced)
    };
    let small = SOURCES.iter().filter(|source| !source.text.contains("n2"));
    (!small.filter_map(|source| parse(source.text).ok()).any(is_same)).then_some(reduced)
}

fn needs_no_other_node(step: &Step) -> bool {
    let is_of_clients = match step {
        Step::Kill { node }
        | Step::Stop { node }
        | Step::Isolate { node }
        | Step::Heal { node: Some(node) } => {
            matches!(node, NodeRef::Client(_))
        }
        Step::Ask(ask) => ask.question.topic().is_some() && ask.node != NodeRef::Controller,
        Step::Application(usage) => !matches!(usage.action, Action::Locate(_)),
        Step::Expect(Expectation::Topic(of)) => !matches!(
            of.sight,
            PartitionExpectation::LeaderNot(_)
                | PartitionExpectation::IsrLacks(_)
                | PartitionExpectation::NoLeader
        ),
        Step::Produce(_)
        | Step::Configure { .. }
        | Step::Client(_)
        | Step::Expect(Expectation::Ensemble(_)) => true,
        _ => false,
    };
    is_of_clients && step.members().iter().all(|member| *member == ONLY)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_cases_without_faults_of_servers_and_without_a_twin_are_reduced() {
        let cases = crate::case::cases().expect("cases");
        let reduced = |id| reduced(&cases.iter().find(|case| case.id == id).expect("a case").scenario);
        for id in ["RQ-04", "RQ-10", "ZE-07", "ZR-01"] {
            assert_eq!(reduced(id).expect(id).members(), [ONLY]);
        }
        for id in ["IC-01", "DT-18", "KE-16", "ZE-13", "CL-06b", "CL-01", "KH-01"] {
            assert_eq!(reduced(id), None, "{id}");
        }
    }
}
