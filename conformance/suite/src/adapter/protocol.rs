//! The message types of the adapter protocol. `specs/adapter.md` describes the protocol, and
//! `specs/adapter.schema.json` is generated from these types.

use std::collections::BTreeSet;
use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Value as Json, json};

use super::{ClusterAct, EnsembleAct, EnvironmentAct, LiveAct, ReportedLeadership, VoterAct};
use crate::scenario::{Member, Value};
use crate::targets::cluster::{PartitionView, ReplicaView};
use crate::targets::design::Quirk;
use crate::targets::ensemble::{CandidateStatus, ServerView, ZabView, Znode};
use crate::targets::events::Event;
use crate::targets::live::{Status, Timing};
use crate::targets::voters::VoterView;
use crate::targets::{Capability, Envelope, Fault, NodeView, Setup, probe};

/// The version of the protocol that the suite speaks.
pub const VERSION: u32 = 1;

/// One line: a request from the suite or a response from the adapter.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(untagged)]
pub enum Message {
    /// To the adapter, on its standard input.
    Request(Request),
    /// From the adapter, on its standard output.
    Answer(Response),
}

/// The JSON schema of [`Message`], with aliases for the definitions that only earlier releases had.
pub fn schema() -> schemars::Schema {
    let mut schema = schemars::schema_for!(Message);
    let definitions = schema.get_mut("$defs").expect("the schema has definitions");
    let acts = definitions["Request"]["anyOf"].as_array().map_or(0, Vec::len);
    let acts = Vec::from_iter((0..acts).map(|act| json!({ "$ref": format!("#/$defs/Request/anyOf/{act}") })));
    definitions["Act"] = json!({ "deprecated": true, "anyOf": acts });
    definitions["AnyOutcome"] = json!({ "deprecated": true, "$ref": "#/$defs/Outcome" });
    definitions["Extension"] = json!({ "deprecated": true, "$ref": "#/$defs/Capability" });
    schema
}

/// A line on the adapter's standard input.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Request {
    /// The request id, one higher than the previous request's.
    pub id: u64,
    /// The act to perform.
    #[serde(flatten)]
    pub act: Act,
}

/// An act to perform.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(tag = "do", rename_all = "kebab-case", rename_all_fields = "kebab-case")]
#[non_exhaustive]
pub enum Act {
    /// The first request. Returns a [`Hello`].
    Hello {
        /// The versions of the protocol that the suite speaks.
        versions: Vec<u32>,
    },
    /// Replaces the current system with a new one: all nodes running, disks empty, and no messages in flight.
    Build(Setup),
    /// Like `build`, for an adapter that declares both `quorum` and `live`. The new group runs on its own
    /// timers, in simulated time.
    BuildLive(Setup),
    /// Like `build`, with voters that can change. The nodes in `observers` are not voters at first.
    BuildDynamic(Setup),
    /// Kills a node's process. Everything it wrote survives.
    Kill {
        /// The node.
        node: Member,
    },
    /// Crashes a node's machine. Unflushed data is lost.
    Crash {
        /// The node.
        node: Member,
    },
    /// Restarts a down node from its disk.
    Start {
        /// The node.
        node: Member,
    },
    /// Wipes a node's disk. Afterwards the node is running on an empty one.
    Wipe {
        /// The node.
        node: Member,
    },
    /// Shuts a node down gracefully.
    Stop {
        /// The node.
        node: Member,
    },
    /// Fires a node's election timeout.
    Expire {
        /// The node.
        node: Member,
    },
    /// Runs a node's periodic work other than elections.
    Beat {
        /// The node.
        node: Member,
    },
    /// Returns the messages in flight as a list of [`Envelope`]s, oldest first.
    Pending,
    /// Delivers a message.
    Deliver {
        /// Its id.
        message: u64,
    },
    /// Drops a message.
    Lose {
        /// Its id.
        message: u64,
    },
    /// Delivers a message and leaves a copy in flight.
    Duplicate {
        /// Its id.
        message: u64,
    },
    /// Submits a client record to a node, without waiting for it to commit.
    Append {
        /// The node.
        node: Member,
        /// The record.
        value: Value,
    },
    /// A leader resigns gracefully.
    Resign {
        /// The node.
        node: Member,
    },
    /// Returns a node's state and log as a [`NodeView`], or `null` if it is down.
    View {
        /// The node.
        node: Member,
    },
    /// Answers a follower's fetch in its receiver's name, with records of the given epochs. The fetch is then
    /// no longer in flight.
    Forge {
        /// The fetch's id.
        message: u64,
        /// The records, each with its epoch.
        records: Vec<(Value, u64)>,
    },
    /// Returns the list of [`Event`]s that the nodes have recorded since the last `events` request.
    Events,
    /// Returns the brokers' addresses as a list of `HOST:PORT`, in the order of the nodes in `build`.
    Brokers,
    /// The last request. The adapter responds and exits.
    Bye,
    /// An act on voters or snapshots.
    #[serde(untagged)]
    Voters(VoterAct),
    /// An act on a library that runs its own timers.
    #[serde(untagged)]
    Live(LiveAct),
    /// An act on machines or the network between them.
    #[serde(untagged)]
    Ground(EnvironmentAct),
    /// An act on a cluster of brokers.
    #[serde(untagged)]
    Cluster(ClusterAct),
    /// An act on a coordination service.
    #[serde(untagged)]
    Ensemble(EnsembleAct),
}

impl Act {
    /// The act's name in `do`, and the capabilities that each imply support for it. Every adapter supports
    /// `hello`, `build` and `bye`.
    pub fn promise(&self) -> (&'static str, &'static [Capability]) {
        use Capability as C;
        match self {
            Self::Hello { .. } => ("hello", &[]),
            Self::Build(_) => ("build", &[]),
            Self::BuildLive(_) => ("build-live", &[C::Live]),
            Self::BuildDynamic(_) => ("build-dynamic", &[C::VoterChanges]),
            Self::Kill { .. } => ("kill", &[C::Processes]),
            Self::Crash { .. } => ("crash", &[C::LostTails]),
            Self::Start { .. } => ("start", &[C::Processes]),
            Self::Wipe { .. } => ("wipe", &[C::LostDisks]),
            Self::Stop { .. } => ("stop", &[C::GracefulStop]),
            Self::Expire { .. } => ("expire", &[C::Timers]),
            Self::Beat { .. } => ("beat", &[C::Timers]),
            Self::Pending => ("pending", &[C::Messages]),
            Self::Deliver { .. } => ("deliver", &[C::Messages]),
            Self::Lose { .. } => ("lose", &[C::Messages]),
            Self::Duplicate { .. } => ("duplicate", &[C::Messages]),
            Self::Append { .. } => ("append", &[C::Quorum]),
            Self::Resign { .. } => ("resign", &[C::Resign]),
            Self::View { .. } => ("view", &[C::Quorum]),
            Self::Forge { .. } => ("forge", &[C::Forgeries]),
            Self::Events => ("events", &[C::Events]),
            Self::Brokers => ("brokers", &[C::KafkaProtocol]),
            Self::Bye => ("bye", &[]),
            Self::Voters(act) => act.promise(),
            Self::Live(act) => act.promise(),
            Self::Ground(act) => act.promise(),
            Self::Cluster(act) => act.promise(),
            Self::Ensemble(act) => act.promise(),
        }
    }

    /// How long the act takes, according to its arguments. The response timeout is extended by this much.
    pub(super) fn takes(&self) -> Duration {
        match self {
            Self::Live(act) => act.takes(),
            Self::Ground(act) => act.takes(),
            Self::Cluster(act) => act.takes(),
            Self::Ensemble(act) => act.takes(),
            _ => Duration::ZERO,
        }
    }

    /// Whether the act starts or stops processes, which takes seconds on some systems.
    pub(super) fn is_slow(&self) -> bool {
        matches!(
            self,
            Self::Hello { .. }
                | Self::Build(_)
                | Self::BuildLive(_)
                | Self::BuildDynamic(_)
                | Self::Kill { .. }
                | Self::Crash { .. }
                | Self::Start { .. }
                | Self::Stop { .. }
                | Self::Wipe { .. }
        )
    }
}

impl From<LiveAct> for Act {
    fn from(act: LiveAct) -> Self {
        Self::Live(act)
    }
}

impl From<VoterAct> for Act {
    fn from(act: VoterAct) -> Self {
        Self::Voters(act)
    }
}

/// Serializes a result for the response line.
pub(super) fn json(result: Result<impl Serialize, Fault>) -> Result<Json, Fault> {
    serde_json::to_value(result?).map_err(|error| Fault::Broken(error.to_string()))
}

/// The fault for an act that a target does not support.
pub(super) fn missing(word: &str) -> Fault {
    Fault::Unsupported(format!("no {word}"))
}

/// A line on the adapter's standard output.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(untagged)]
#[schemars(rename = "Answer")]
pub enum Response {
    /// Success.
    Done(Done),
    /// Failure.
    Failed(Failed),
}

// The former name.
#[doc(hidden)]
pub use Response as Answer;

/// The response to an act that succeeded.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Done {
    /// The request's id.
    pub id: u64,
    /// The result.
    #[schemars(with = "Outcome")]
    pub ok: Json,
}

/// The response to an act that failed, or whose outcome is unknown.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Failed {
    /// The request's id.
    pub id: u64,
    /// The error.
    pub error: Error,
}

/// The result of an act.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(untagged)]
#[non_exhaustive]
pub enum Outcome {
    /// For `hello`.
    Hello(Hello),
    /// For `pending`.
    Pending(Vec<Envelope>),
    /// For `view` on a running node.
    View(NodeView),
    /// For `events`.
    Events(Vec<Event>),
    /// For `partition`.
    Partition(PartitionView),
    /// For `server`.
    Server(ServerView),
    /// For `epochs`.
    Epochs(ZabView),
    /// For `znode`.
    Znode(Znode),
    /// For `standing`.
    Standing(CandidateStatus),
    /// For `beliefs`.
    Beliefs(Vec<ReportedLeadership>),
    /// For `ask`.
    Asked(probe::ProbeResponse),
    /// For `replica`.
    Replica(ReplicaView),
    /// For `consume`.
    Consumed(Vec<(u64, Value)>),
    /// For `produce`.
    Produced(Vec<u64>),
    /// For `controller`.
    Controller(Member),
    /// For `status` on a running node.
    Status(Status),
    /// For `steady`.
    Timing(Timing),
    /// For `voters` on a running node.
    Voters(VoterView),
    /// For `read`, `members` and `brokers`.
    List(Vec<String>),
    /// For `lost-by-right`.
    Why(String),
    /// For `elapsed`, `held`, `landmark` and `change`.
    Number(i64),
    /// For `letter-held`.
    Whether(bool),
    /// `null`, if the requested item does not exist, and for every other act.
    Nothing(()),
}

/// An adapter's description of itself.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Hello {
    /// The protocol version it will speak, chosen from those offered.
    pub version: u32,
    /// The system's name in reports.
    pub name: String,
    /// Its features and design choices.
    #[schemars(with = "BTreeSet<Declared>")]
    pub capabilities: BTreeSet<Capability>,
}

/// Any capability.
#[derive(JsonSchema)]
#[serde(untagged)]
#[expect(dead_code, reason = "only its schema is used")]
enum Declared {
    Capability(Capability),
    Quirk(Quirk),
    Textbook(#[schemars(extend("const" = Quirk::NONE))] String),
}

/// Removes the `design:` entries from the capabilities in the answer to `hello`. Returns the design they
/// declare, if there are any.
pub(super) fn take_design(hello: &mut Json) -> Option<BTreeSet<Quirk>> {
    let declared = hello.get_mut("capabilities")?.as_array_mut()?;
    let (count, mut quirks) = (declared.len(), BTreeSet::new());
    declared.retain(|word| {
        *word != Quirk::NONE && Quirk::deserialize(word).map(|one| quirks.insert(one)).is_err()
    });
    (declared.len() < count).then_some(quirks)
}

/// Why an act failed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct Error {
    /// The kind of failure.
    pub kind: ErrorKind,
    /// A human-readable reason.
    pub message: String,
}

/// The kind of an act's failure.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum ErrorKind {
    /// The system does not support the act.
    Unsupported,
    /// The system refused, and nothing happened.
    Refused,
    /// The act may have taken effect, or may still do so.
    InDoubt,
    /// The system failed.
    Broken,
}

/// Parses a line as the response to request `id`.
///
/// # Errors
/// What was expected instead.
pub(super) fn read_answer(line: &str, id: u64) -> Result<Result<Json, Error>, String> {
    let form =
        || format!("{{\"id\":{id},\"ok\":…}} or {{\"id\":{id},\"error\":{{\"kind\":…,\"message\":…}}}}");
    let json: Json = line.parse().map_err(|error| format!("JSON, {} ({error})", form()))?;
    let Json::Object(mut fields) = json else { return Err(form()) };
    let found = fields.remove("id");
    match found.as_ref().and_then(Json::as_u64) {
        Some(found) if found == id => {}
        Some(earlier) if earlier < id => {
            return Err(format!(
                "the response to request {id}, not one more, or a late one, to request {earlier}"
            ));
        }
        _ => return Err(form()),
    }
    let answer = match (fields.remove("ok"), fields.remove("error")) {
        (Some(ok), None) => Ok(ok),
        (None, Some(error)) => {
            Err(serde_json::from_value(error).map_err(|error| format!("{} ({error})", form()))?)
        }
        _ => return Err(form()),
    };
    match fields.keys().next() {
        None => Ok(answer),
        Some(more) => Err(format!("{}, without {more:?}", form())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scenario::{Client, Kind, MessageSelector, Role};

    #[test]
    fn every_request_reads_as_it_is_written() {
        let node = Member(1);
        let acts = [
            Act::Hello { versions: vec![1] },
            Act::Build(Setup {
                quorum: vec![Member(1), Member(2)],
                pre_vote: true,
                seed: 7,
                ..Setup::default()
            }),
            Act::Kill { node },
            Act::Crash { node },
            Act::Start { node },
            Act::Wipe { node },
            Act::Stop { node },
            Act::Expire { node },
            Act::Beat { node },
            Act::Pending,
            Act::Deliver { message: 3 },
            Act::Lose { message: 3 },
            Act::Duplicate { message: 3 },
            Act::Append { node, value: "x".to_owned() },
            Act::Resign { node },
            Act::View { node },
            Act::Forge { message: 3, records: vec![("x".to_owned(), 2)] },
            Act::Events,
            EnvironmentAct::Pass { ms: 100 }.into(),
            EnvironmentAct::Release(MessageSelector { kind: Kind::Fetch, from: node, to: Member(2) }).into(),
            ClusterAct::Consume { node: None, topic: "t".to_owned(), within_ms: 5 }.into(),
            ClusterAct::Ask { node, question: probe::ProbeRequest::Metadata { topic: "t".to_owned() } }
                .into(),
            EnsembleAct::Beliefs.into(),
            EnsembleAct::Connect { client: Client(1), to: Some(node), within_ms: 5 }.into(),
            Act::Brokers,
            Act::BuildLive(Setup::default()),
            Act::BuildDynamic(Setup::default()),
            VoterAct::AddVoter { node, voter: Member(2) }.into(),
            LiveAct::Status { node }.into(),
            Act::Bye,
        ];
        for act in acts {
            let request = Request { id: 4, act };
            let line = serde_json::to_string(&request).expect("it can be written");
            assert_eq!(serde_json::from_str::<Request>(&line).expect("it can be read"), request, "{line}");
            assert!(line.contains(&format!("\"do\":\"{}\"", request.act.promise().0)), "{line}");
        }
    }

    #[test]
    fn request_is_written_as_the_page_says() {
        let act = Act::Build(Setup { quorum: vec![Member(1), Member(3)], seed: 1, ..Setup::default() });
        assert_eq!(
            serde_json::to_string(&Request { id: 2, act }).expect("it can be written"),
            r#"{"id":2,"do":"build","quorum":["n1","n3"],"pre-vote":false,"seed":1}"#
        );
    }

    #[test]
    fn answer_of_every_form_is_read() {
        assert_eq!(read_answer(r#"{"id":4,"ok":null}"#, 4), Ok(Ok(Json::Null)));
        let error = Error { kind: ErrorKind::InDoubt, message: "m".to_owned() };
        let line = r#"{"error":{"kind":"in-doubt","message":"m"},"id":4}"#;
        assert_eq!(read_answer(line, 4), Ok(Err(error)));
    }

    #[test]
    fn answer_that_is_none_says_what_was_expected() {
        let expected = |line: &str| read_answer(line, 4).expect_err("it is no response");
        assert!(expected("ready").contains("expected value"), "{}", expected("ready"));
        assert!(expected("[]").starts_with(r#"{"id":4,"ok":…}"#));
        assert!(expected(r#"{"id":3,"ok":null}"#).contains("a late one, to request 3"));
        assert!(expected(r#"{"id":5,"ok":null}"#).starts_with(r#"{"id":4"#));
        assert!(expected(r#"{"id":4}"#).starts_with(r#"{"id":4"#));
        assert!(expected(r#"{"id":4,"ok":null,"error":{"kind":"refused","message":""}}"#).contains("or"));
        assert!(expected(r#"{"id":4,"ok":null,"log":1}"#).ends_with("without \"log\""));
        assert!(expected(r#"{"id":4,"error":{"kind":"no","message":""}}"#).contains("unsupported"));
    }

    #[test]
    fn outcomes_are_told_apart() {
        let view = NodeView {
            role: Role::Leader,
            epoch: 1,
            leader: None,
            voted: None,
            log_start: 0,
            log: Vec::new(),
            committed: 0,
        };
        let text = String::new();
        let envelope = Envelope { id: 1, kind: Kind::Vote, from: Member(1), to: Member(2), text };
        let hello = Hello { version: 1, name: "a".to_owned(), capabilities: BTreeSet::new() };
        for outcome in [
            Outcome::Hello(hello),
            Outcome::Pending(vec![envelope]),
            Outcome::View(view),
            Outcome::Nothing(()),
        ] {
            let json = serde_json::to_string(&outcome).expect("it can be written");
            assert_eq!(serde_json::from_str::<Outcome>(&json).expect("it can be read"), outcome, "{json}");
        }
    }
}
