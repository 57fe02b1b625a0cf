//! Steps.

use std::fmt;

use highwater_conformance_suite::scenario::{
    ClientAction, Election, Expectation, Forged, ForgedNotification, LiveStep, Member, MessageSelector,
    NodeRef, ProbeStep, Produce, Step as Current, Topic, Usage, Value, VoterStep, stored,
};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The key of a [`Step::Configure`] whose value is a step that this enum lacks, as JSON.
const LATER: &str = "highwater.step";

/// An action or an expectation.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(tag = "do", rename_all = "kebab-case", deny_unknown_fields)]
pub enum Step {
    /// Kills the process. Everything it wrote survives, flushed or not.
    Kill {
        /// The node.
        node: NodeRef,
    },
    /// Crashes the machine. Unflushed data is lost.
    Crash {
        /// The node.
        node: NodeRef,
    },
    /// Shuts the node down gracefully. Clusters only.
    Stop {
        /// The node.
        node: NodeRef,
    },
    /// Restarts the node from its disk.
    Start {
        /// The node.
        node: NodeRef,
    },
    /// Wipes the node's disk, so that it comes back empty.
    Wipe {
        /// The node.
        node: NodeRef,
    },
    /// Cuts the link in one direction. Messages in flight on it are lost too.
    Cut {
        /// The sender.
        from: NodeRef,
        /// The receiver.
        to: NodeRef,
    },
    /// Cuts all links to and from the node.
    Isolate {
        /// The node.
        node: NodeRef,
    },
    /// Restores the node's links, or all links if no node is given.
    Heal {
        /// The node.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        node: Option<NodeRef>,
    },
    /// Fires the node's timeout for not hearing from a leader or a majority. The messages it sends stay in
    /// flight.
    Expire {
        /// The node.
        node: Member,
    },
    /// Runs the node's periodic work other than elections: a fetch, a heartbeat or a retry. The messages it
    /// sends stay in flight.
    Beat {
        /// The node.
        node: Member,
    },
    /// Fires the node's timeout and delivers all election messages on working links. Repeats until the node
    /// leads.
    Campaign {
        /// The node.
        node: Member,
        /// Whether the node must lose. If so, its timeout fires only once.
        #[serde(default)]
        loses: bool,
    },
    /// Delivers the oldest message of a kind from one node to another. Held messages go first.
    Deliver(MessageSelector),
    /// Delivers the latest message of a kind. If none is in flight, the sender first beats to produce one.
    /// The messages it overtakes are lost.
    Bring(MessageSelector),
    /// Drops a message.
    Drop(MessageSelector),
    /// Holds back the next message of a kind from one node to another, until a step explicitly delivers or
    /// drops it.
    Hold(MessageSelector),
    /// Duplicates the next message of a kind to arrive from one node at another. The copy is held back until
    /// a step explicitly delivers or drops it.
    Copy(MessageSelector),
    /// Delivers all messages between two nodes, until nothing changes or only held messages remain. No
    /// election timeout fires.
    Exchange {
        /// One node.
        one: Member,
        /// The other node.
        other: Member,
    },
    /// Submits a client record to a node.
    Append {
        /// The node.
        node: Member,
        /// The record.
        value: Value,
        /// Whether the node must refuse it.
        #[serde(default)]
        refused: bool,
    },
    /// Catches a follower up with its leader, using as many messages as needed. With `until`, stops once the
    /// follower has that record and the leader knows it.
    Replicate {
        /// The leader.
        leader: Member,
        /// The follower.
        follower: Member,
        /// The record to stop at.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        until: Option<Value>,
    },
    /// A leader resigns gracefully.
    Resign {
        /// The node.
        node: Member,
    },
    /// Lets every node send and delivers everything on working links, until nothing changes. No election
    /// timeout fires.
    Settle,
    /// Pauses the process. Clusters only, like all the following steps except expectations.
    Pause {
        /// The node.
        node: NodeRef,
    },
    /// Resumes a paused process.
    Resume {
        /// The node.
        node: NodeRef,
    },
    /// Creates a topic and waits until all running nodes know it.
    Create(Topic),
    /// A producer writes. Without a topic, a client proposes records to a live library.
    Produce(Produce),
    /// Requests a leader election.
    Elect {
        /// The topic whose partition elects a leader.
        topic: String,
        /// The election type.
        election: Election,
        /// The Kafka error name, if the request must be refused.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        refused: Option<String>,
    },
    /// Deletes a topic and waits until no running node knows it. The name is not reused.
    Delete {
        /// The topic.
        topic: String,
    },
    /// Changes a topic setting.
    Configure {
        /// The topic.
        topic: String,
        /// The setting's key.
        key: String,
        /// The new value.
        value: String,
        /// The Kafka error name, if the request must be refused.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        refused: Option<String>,
    },
    /// Sends a crafted request to a node, which must give the specified response.
    Ask(Box<ProbeStep>),
    /// Answers a follower's in-flight fetch in its leader's name, with records that follow the end of its
    /// log. The leader never sees the fetch. Quorums only.
    Forge {
        /// The leader to impersonate.
        leader: Member,
        /// The follower whose fetch is answered.
        follower: Member,
        /// The records, each in its own batch.
        records: Vec<Forged>,
    },
    /// Sends an ensemble server a forged message in another server's name.
    Rumour(ForgedNotification),
    /// An action by or on a client of an ensemble.
    Client(ClientAction),
    /// Checks an expectation.
    Expect(Expectation),
}

/// Writes both conversions, from the variants that the enums share.
macro_rules! shared {
    ($($named:ident { $($field:ident),* })*; $($wrapping:ident)*) => {
        impl From<Current> for Step {
            fn from(step: Current) -> Self {
                match stored::packed(&step).unwrap_or(step) {
                    $(Current::$named { $($field),* } => Self::$named { $($field),* },)*
                    $(Current::$wrapping(inner) => Self::$wrapping(inner),)*
                    Current::ForgeNotification(inner) => Self::Rumour(inner),
                    later => {
                        let value = serde_json::to_string(&later).expect("a step is JSON");
                        Self::Configure { topic: String::new(), key: LATER.to_owned(), value, refused: None }
                    }
                }
            }
        }

        impl From<Step> for Current {
            fn from(step: Step) -> Self {
                unpacked(match step {
                    $(Step::$named { $($field),* } => Self::$named { $($field),* },)*
                    $(Step::$wrapping(inner) => Self::$wrapping(inner),)*
                    Step::Rumour(inner) => Self::ForgeNotification(inner),
                })
            }
        }
    };
}

shared! {
    Kill { node }
    Crash { node }
    Stop { node }
    Start { node }
    Wipe { node }
    Cut { from, to }
    Isolate { node }
    Heal { node }
    Expire { node }
    Beat { node }
    Campaign { node, loses }
    Exchange { one, other }
    Append { node, value, refused }
    Replicate { leader, follower, until }
    Resign { node }
    Pause { node }
    Resume { node }
    Elect { topic, election, refused }
    Delete { topic }
    Configure { topic, key, value, refused }
    Forge { leader, follower, records }
    Settle {};
    Deliver Bring Drop Hold Copy Create Produce Ask Client Expect
}

/// The step that a `configure` stands for. One whose value is no such step changes a setting, as it says.
fn unpacked(step: Current) -> Current {
    let inner = match &step {
        Current::Configure { key, value, .. } if key == LATER => Some(serde_json::from_str(value)),
        _ => stored::unpacked(&step),
    };
    inner.and_then(Result::ok).unwrap_or(step)
}

impl Step {
    pub(crate) fn current(&self) -> Current {
        self.clone().into()
    }

    /// The nodes that the step names explicitly.
    pub fn members(&self) -> Vec<Member> {
        self.current().members()
    }

    /// This step as a [`Usage`], if it is one.
    pub fn usage(&self) -> Option<Usage> {
        if let Current::Application(inner) = self.current() { Some(inner) } else { None }
    }

    /// This step as a [`VoterStep`], if it is one.
    pub fn voter_step(&self) -> Option<VoterStep> {
        if let Current::Voters(inner) = self.current() { Some(inner) } else { None }
    }

    /// This step as a [`LiveStep`], if it is one.
    pub fn live_step(&self) -> Option<LiveStep> {
        if let Current::Live(inner) = self.current() { Some(inner) } else { None }
    }
}

impl From<Usage> for Step {
    fn from(step: Usage) -> Self {
        Current::from(step).into()
    }
}

impl From<VoterStep> for Step {
    fn from(step: VoterStep) -> Self {
        Current::from(step).into()
    }
}

impl From<LiveStep> for Step {
    fn from(step: LiveStep) -> Self {
        Current::from(step).into()
    }
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.current().fmt(f)
    }
}
