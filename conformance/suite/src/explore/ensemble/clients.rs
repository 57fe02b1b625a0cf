//! Transition classes of the models `zk-election` and `zk-controller`, computed from steps and their outcomes.

use std::collections::{BTreeMap, BTreeSet};

use crate::scenario::{Change, Changes, Client, ClientAction, NodeRef, Step};
use crate::targets::ensemble::CandidateStatus;

/// Classifies what happens to candidates.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub struct Candidates {
    /// The client that is cut off or has a message held, and what is stalled.
    hindered: Option<(Client, &'static str)>,
    /// The client killed in the previous step, whose session still exists.
    killed: Option<Client>,
}

impl Candidates {
    /// Classifies a step, given the candidates' standings before it.
    pub fn class(&mut self, step: &Step, statuses: &BTreeMap<Client, CandidateStatus>) -> Option<String> {
        let (hindered, killed) = (self.hindered, self.killed.take());
        let (client, verb) = match step {
            Step::Client(ClientAction::Offer { client }) if killed == Some(*client) => {
                (client, "offers after a restart")
            }
            Step::Client(ClientAction::Offer { client }) => (client, "offers"),
            Step::Client(ClientAction::Resign { client }) => (client, "resigns"),
            Step::Client(ClientAction::Expire { client }) => (client, "loses its session"),
            Step::Stop { node: NodeRef::Client(client) } => (client, "stops"),
            Step::Kill { node: NodeRef::Client(client) } => (&*self.killed.insert(*client), "is killed"),
            _ => {
                self.hindered = match step {
                    Step::Isolate { node: NodeRef::Client(client) } => Some((*client, "connection")),
                    Step::Client(ClientAction::Hold(message)) => Some((message.client, message.kind.word())),
                    _ => None,
                };
                return None;
            }
        };
        let role =
            statuses.get(client).map_or("new", |own| if own.leads.is_some() { "leading" } else { "waiting" });
        Some(match hindered {
            Some((whose, what)) => format!(
                "{role} candidate {verb}, {} {what} stalled",
                if whose == *client { "its own" } else { "another's" }
            ),
            None => format!(
                "{role} candidate {verb}, {} others",
                statuses.keys().filter(|other| *other != client).count()
            ),
        })
    }
}

/// Classifies the writes of clients that act as Kafka's brokers.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub struct Brokers {
    controller: Option<Client>,
    winners: BTreeSet<Client>,
    expired: BTreeSet<Client>,
}

impl Brokers {
    /// Classifies a step. `refusal` is empty unless the step is a failed write.
    pub fn class(&mut self, step: &Step, refusal: &str) -> Option<String> {
        let (client, action) = match step {
            Step::Client(ClientAction::Expire { client }) if !self.winners.is_empty() => {
                (client, "loses its session")
            }
            Step::Client(ClientAction::Change(Changes { client, changes, .. })) => match changes.first()? {
                Change::Create { path, .. } if path == "/controller" => (client, "races"),
                Change::Create { path, .. } if path.starts_with("/brokers/") => (client, "registers"),
                Change::Check { path, .. } if path == "/controller_epoch" => (client, "elects a leader"),
                Change::Set { path, .. } if path == "/partition" => (client, "shrinks the ISR"),
                _ => return None,
            },
            _ => return None,
        };
        let role = match (self.controller, self.winners.contains(client)) {
            (Some(controller), _) if controller == *client => "controller",
            (Some(_), true) => "deposed controller with a successor",
            (None, true) => "deposed controller",
            (Some(_), false) => "broker under a controller",
            (None, false) => "broker without a controller",
        };
        let session = if self.expired.contains(client) { " in a later session" } else { "" };
        if matches!(step, Step::Client(ClientAction::Expire { .. })) {
            self.expired.insert(*client);
            self.controller.take_if(|controller| controller == client);
        } else if action == "races" && refusal.is_empty() {
            self.controller = Some(*client);
            self.winners.insert(*client);
        }
        let outcome = refusal.split(' ').next().filter(|name| !name.is_empty()).unwrap_or("done");
        Some(format!("{role}{session} {action}: {outcome}"))
    }
}
