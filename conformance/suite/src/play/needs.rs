//! The capabilities that a scenario requires of a target.

use std::collections::BTreeSet;

use crate::scenario::{
    ClientAction, EnsembleExpectation, Expectation, Kind, MessageSelector, NodeRef, OfTopic,
    PartitionExpectation, Scenario, ScenarioKind, Step,
};
use crate::targets::{Capability, Capability as C};

/// Returns the capabilities that a scenario declares, plus those that its steps require.
pub fn needs(scenario: &Scenario) -> BTreeSet<Capability> {
    let mut needs = scenario.needs.clone();
    let (is_cluster, is_live) = (scenario.is_of_cluster(), scenario.is_live());
    needs.extend(scenario.pre_vote.map(|is_on| if is_on { C::PreVote } else { C::NoPreVote }));
    needs.extend((!scenario.controllers.is_empty()).then_some(C::BrokersAlone));
    needs.extend((!scenario.observers.is_empty() && !scenario.is_dynamic()).then_some(C::Observers));
    match scenario.about() {
        ScenarioKind::Quorum => needs.extend((!is_live).then_some(C::Quorum)),
        ScenarioKind::Cluster => needs.extend([C::Cluster]),
        ScenarioKind::Ensemble => return of_ensemble(scenario, needs),
    }
    for line in &scenario.steps {
        needs.extend(of_machines(&line.step));
        needs.extend::<&[Capability]>(match &line.step {
            Step::Expire { .. } | Step::Beat { .. } => &[C::Timers],
            Step::Settle if is_cluster || is_live => &[],
            Step::Campaign { .. } if is_live => &[C::LeaderTransfer],
            Step::Live(step) => step.needs(),
            Step::Voters(step) => step.needs(),
            Step::Campaign { .. }
            | Step::Replicate { .. }
            | Step::Exchange { .. }
            | Step::Settle
            | Step::Bring(_) => &[C::Timers, C::Messages],
            Step::Cut { .. } | Step::Isolate { .. } | Step::Heal { .. } if is_cluster || is_live => {
                &[C::Links]
            }
            Step::Cut { .. } | Step::Isolate { .. } | Step::Heal { .. } => &[C::Messages],
            Step::Deliver(_) | Step::Drop(_) | Step::Hold(_) | Step::Copy(_) if is_cluster => {
                &[C::LateMessages]
            }
            Step::Deliver(_) | Step::Drop(_) | Step::Hold(_) | Step::Copy(_) => &[C::Messages],
            Step::Resign { .. } => &[C::Resign],
            Step::Ask(_) => &[C::Probes],
            Step::Forge { .. } => &[C::Forgeries, C::Messages],
            Step::Expect(Expectation::Held(_) | Expectation::NotHeld { .. }) => &[C::LateMessages],
            Step::Expect(Expectation::Voted { .. }) => &[C::Votes],
            Step::Expect(Expectation::Topic(OfTopic {
                sight: PartitionExpectation::Reads(_),
                at: Some(_),
                ..
            })) => &[C::FollowerReads],
            Step::Expect(Expectation::Topic(OfTopic { sight: PartitionExpectation::Elr(_), .. })) => {
                &[C::EligibleLeaders]
            }
            // `of_machines` covers these.
            Step::Kill { .. }
            | Step::Crash { .. }
            | Step::Stop { .. }
            | Step::Start { .. }
            | Step::Wipe { .. }
            | Step::Pause { .. }
            | Step::Resume { .. } => &[],
            Step::Append { .. }
            | Step::Create(_)
            | Step::Produce(_)
            | Step::Elect { .. }
            | Step::Delete { .. }
            | Step::Configure { .. }
            | Step::Application(_)
            | Step::ForgeNotification(_)
            | Step::Client(_)
            | Step::Expect(_) => &[],
        });
    }
    needs
}

/// The capability for a step that stops or starts a node, in any kind of system.
fn of_machines(step: &Step) -> Option<Capability> {
    Some(match step {
        Step::Kill { .. } | Step::Start { .. } => C::Processes,
        Step::Crash { .. } => C::LostTails,
        Step::Wipe { .. } => C::LostDisks,
        Step::Stop { .. } => C::GracefulStop,
        Step::Pause { .. } | Step::Resume { .. } => C::Pauses,
        _ => return None,
    })
}

/// Adds an ensemble's requirements. Steps that involve only candidates can be played without servers.
fn of_ensemble(scenario: &Scenario, mut needs: BTreeSet<Capability>) -> BTreeSet<Capability> {
    // Clients that are not candidates need the servers.
    let elects =
        scenario.steps.iter().any(|line| matches!(line.step, Step::Client(ClientAction::Offer { .. })));
    let of_clients = if elects { C::Candidates } else { C::Ensemble };
    for line in &scenario.steps {
        let need = match &line.step {
            Step::Kill { node: NodeRef::Client(_) } | Step::Stop { node: NodeRef::Client(_) } => of_clients,
            Step::Isolate { node: NodeRef::Client(_) } | Step::Heal { node: Some(NodeRef::Client(_)) } => {
                C::Lines
            }
            Step::Cut { .. } | Step::Isolate { .. } => C::Links,
            Step::Client(ClientAction::Hold(_) | ClientAction::Deliver(_) | ClientAction::Drop(_)) => {
                C::Lines
            }
            // Otherwise the step is skipped where flushes cannot be held, as on real servers.
            Step::Hold(MessageSelector { kind: Kind::Flush, .. }) if scenario.judge.is_steps() => C::Flushes,
            Step::Hold(_) | Step::Deliver(_) | Step::Drop(_) => C::LateMessages,
            Step::Expect(Expectation::Held(_) | Expectation::NotHeld { .. }) => C::LateMessages,
            Step::ForgeNotification(_) => C::Forgeries,
            Step::Client(ClientAction::Expire { .. }) => of_clients,
            Step::Client(ClientAction::Offer { .. } | ClientAction::Resign { .. }) => C::Candidates,
            Step::Expect(Expectation::Ensemble(of)) => match of.prospect {
                EnsembleExpectation::Leads(_)
                | EnsembleExpectation::Waits(_)
                | EnsembleExpectation::OneLeads
                | EnsembleExpectation::NobodyLeads
                | EnsembleExpectation::Woken(_) => C::Candidates,
                EnsembleExpectation::Held(_) => C::Lines,
                EnsembleExpectation::Accepted(_)
                | EnsembleExpectation::Current(_)
                | EnsembleExpectation::Elected(_)
                | EnsembleExpectation::Looking => C::Epochs,
                _ => C::Ensemble,
            },
            // Healing needs nothing beyond what the earlier cut needed.
            Step::Heal { .. } => continue,
            step => of_machines(step).unwrap_or(C::Ensemble),
        };
        if !matches!(need, C::Candidates | C::Lines) {
            // Everything else involves the servers.
            needs.insert(C::Ensemble);
        }
        needs.insert(need);
    }
    needs
}
