//! The capabilities that a scenario requires of a target.

use std::collections::BTreeSet;

use crate::scenario::{About, Deed, Expectation, Kind, OfTopic, Post, Prospect, Scenario, Sight, Step, Who};
use crate::targets::Capability;

/// Returns the capabilities that a scenario declares, plus those that its steps require.
pub fn needs(scenario: &Scenario) -> BTreeSet<Capability> {
    let mut needs: BTreeSet<Capability> = scenario.needs.iter().copied().collect();
    match scenario.pre_vote {
        Some(true) => needs.insert(Capability::PreVote),
        Some(false) => needs.insert(Capability::NoPreVote),
        None => false,
    };
    if !scenario.controllers.is_empty() {
        needs.insert(Capability::BrokersAlone);
    }
    if !scenario.observers.is_empty() && !scenario.is_dynamic() {
        needs.insert(Capability::Observers);
    }
    match scenario.about() {
        About::Quorum if scenario.is_live() => true,
        About::Quorum => needs.insert(Capability::Quorum),
        About::Cluster => needs.insert(Capability::Cluster),
        About::Ensemble => return of_ensemble(scenario, needs),
    };
    let is_of_cluster = scenario.is_of_cluster();
    let links = if is_of_cluster || scenario.is_live() { Capability::Links } else { Capability::Messages };
    let messages = if is_of_cluster { Capability::LateMessages } else { Capability::Messages };
    for line in &scenario.steps {
        match &line.step {
            Step::Kill { .. } | Step::Start { .. } => needs.insert(Capability::Processes),
            Step::Crash { .. } => needs.insert(Capability::LostTails),
            Step::Wipe { .. } => needs.insert(Capability::LostDisks),
            Step::Stop { .. } => needs.insert(Capability::GracefulStop),
            Step::Pause { .. } | Step::Resume { .. } => needs.insert(Capability::Pauses),
            Step::Expire { .. } | Step::Beat { .. } => needs.insert(Capability::Timers),
            Step::Settle if is_of_cluster || scenario.is_live() => true,
            Step::Campaign { .. } if scenario.is_live() => true,
            Step::Campaign { .. } | Step::Replicate { .. } | Step::Exchange { .. } | Step::Settle => {
                needs.extend([Capability::Timers, Capability::Messages]);
                true
            }
            Step::Cut { .. } | Step::Isolate { .. } | Step::Heal { .. } => needs.insert(links),
            Step::Deliver(_) | Step::Drop(_) | Step::Hold(_) | Step::Copy(_) => needs.insert(messages),
            Step::Expect(Expectation::Held(_) | Expectation::NotHeld { .. }) => {
                needs.insert(Capability::LateMessages)
            }
            Step::Expect(Expectation::Topic(OfTopic { sight: Sight::Reads(_), at: Some(_), .. })) => {
                needs.insert(Capability::FollowerReads)
            }
            Step::Bring(_) => {
                needs.extend([Capability::Timers, Capability::Messages]);
                true
            }
            Step::Resign { .. } => needs.insert(Capability::Resign),
            Step::Expect(Expectation::Voted { .. }) => needs.insert(Capability::Votes),
            Step::Expect(Expectation::Topic(OfTopic { sight: Sight::Elr(_), .. })) => {
                needs.insert(Capability::EligibleLeaders)
            }
            Step::Ask(_) => needs.insert(Capability::Probes),
            Step::Forge { .. } => {
                needs.extend([Capability::Forgeries, Capability::Messages]);
                true
            }
            Step::Append { .. }
            | Step::Create(_)
            | Step::Produce(_)
            | Step::Elect { .. }
            | Step::Delete { .. }
            | Step::Configure { .. }
            | Step::Rumour(_)
            | Step::Client(_)
            | Step::Expect(_) => true,
        };
    }
    needs
}

/// Adds an ensemble's requirements. Steps that involve only candidates can be played without servers.
fn of_ensemble(scenario: &Scenario, mut needs: BTreeSet<Capability>) -> BTreeSet<Capability> {
    // Clients that are not candidates need the servers.
    let elects = scenario.steps.iter().any(|line| matches!(line.step, Step::Client(Deed::Offer { .. })));
    let of_clients = if elects { Capability::Candidates } else { Capability::Ensemble };
    for line in &scenario.steps {
        let need = match &line.step {
            Step::Kill { node: Who::Client(_) } | Step::Stop { node: Who::Client(_) } => of_clients,
            Step::Isolate { node: Who::Client(_) } | Step::Heal { node: Some(Who::Client(_)) } => {
                Capability::Lines
            }
            Step::Kill { .. } | Step::Start { .. } => Capability::Processes,
            Step::Crash { .. } => Capability::LostTails,
            Step::Wipe { .. } => Capability::LostDisks,
            Step::Stop { .. } => Capability::GracefulStop,
            Step::Pause { .. } | Step::Resume { .. } => Capability::Pauses,
            Step::Cut { .. } | Step::Isolate { .. } => Capability::Links,
            Step::Client(Deed::Hold(_) | Deed::Deliver(_) | Deed::Drop(_)) => Capability::Lines,
            Step::Hold(Post { kind: Kind::Flush, .. }) => Capability::Flushes,
            Step::Hold(_) | Step::Deliver(_) | Step::Drop(_) => Capability::LateMessages,
            Step::Expect(Expectation::Held(_) | Expectation::NotHeld { .. }) => Capability::LateMessages,
            Step::Rumour(_) => Capability::Forgeries,
            Step::Client(Deed::Expire { .. }) => of_clients,
            Step::Client(Deed::Offer { .. } | Deed::Resign { .. }) => Capability::Candidates,
            Step::Expect(Expectation::Ensemble(of)) => match of.prospect {
                Prospect::Leads(_)
                | Prospect::Waits(_)
                | Prospect::OneLeads
                | Prospect::NobodyLeads
                | Prospect::Woken(_) => Capability::Candidates,
                Prospect::Held(_) => Capability::Lines,
                Prospect::Accepted(_) | Prospect::Current(_) | Prospect::Elected(_) | Prospect::Looking => {
                    Capability::Epochs
                }
                _ => Capability::Ensemble,
            },
            // Healing needs nothing beyond what the earlier cut needed.
            Step::Heal { .. } => continue,
            _ => Capability::Ensemble,
        };
        if !matches!(need, Capability::Candidates | Capability::Lines) {
            // Everything else involves the servers.
            needs.insert(Capability::Ensemble);
        }
        needs.insert(need);
    }
    needs
}
