//! The adapter protocol for coordination services: servers and their tree, clients and their sessions, and
//! which client leads.

use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value as Json;

use super::protocol::{Act, json, missing};
use super::{Remote, millis};
use crate::scenario::{Change, Client, ClientMessage, Member};
use crate::targets::ensemble::{
    CandidateStatus, Candidates, LeadershipInterval, Lines, Notice, ServerView, Servers, Sessions, ZabView,
    Znode,
};
use crate::targets::{Capability, Fault, System};

/// Client operations, client faults and queries on an ensemble.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(tag = "do", rename_all = "kebab-case", rename_all_fields = "kebab-case")]
pub enum EnsembleAct {
    /// Returns a server's [`ServerView`], or `null` if it does not respond.
    Server {
        /// The server.
        node: Member,
    },
    /// Returns a server's persisted epochs and elected leader as a [`ZabView`], or `null` if it does not
    /// respond.
    Epochs {
        /// The server.
        node: Member,
    },
    /// Returns a server's copy of a [`Znode`], or `null` if it has none at that path.
    Znode {
        /// The server.
        node: Member,
        /// The znode's path.
        path: String,
    },
    /// Delivers a forged notification to a server.
    Notify(Notice),
    /// A client changes znodes atomically. Returns the zxid.
    Change {
        /// The client.
        client: Client,
        /// The changes.
        changes: Vec<Change>,
        /// The timeout in milliseconds.
        within_ms: u64,
    },
    /// A client opens a new session.
    Connect {
        /// The client.
        client: Client,
        /// The only server to connect to. If omitted, any server.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        to: Option<Member>,
        /// The timeout in milliseconds.
        within_ms: u64,
    },
    /// A client closes its session and stops.
    Close {
        /// The client.
        client: Client,
    },
    /// A client dies without closing its session.
    Vanish {
        /// The client.
        client: Client,
    },
    /// The service expires a live client's session.
    ExpireSession {
        /// The client.
        client: Client,
    },
    /// A client becomes a candidate and offers to lead.
    Offer {
        /// The client.
        client: Client,
    },
    /// A candidate withdraws its offer.
    Withdraw {
        /// The client.
        client: Client,
        /// The timeout in milliseconds.
        within_ms: u64,
    },
    /// Returns a candidate's current [`CandidateStatus`].
    Standing {
        /// The client.
        client: Client,
    },
    /// Returns the intervals during which candidates believed that they led, as a list of [`ReportedLeadership`]s sorted
    /// by start.
    Beliefs,
    /// Blocks all traffic between a client and the service.
    Isolate {
        /// The client.
        client: Client,
    },
    /// Unblocks a client's traffic.
    Rejoin {
        /// The client.
        client: Client,
    },
    /// Holds back the next matching message, and everything after it in that direction.
    HoldLetter(ClientMessage),
    /// Returns whether a matching message is held back: `true` or `false`.
    LetterHeld(ClientMessage),
    /// Delivers the held messages.
    ReleaseLetter(ClientMessage),
    /// Drops the held messages and their connection.
    DiscardLetter(ClientMessage),
}

/// An interval during which a candidate believed that it led. Times are in microseconds, on a clock shared by
/// all candidates.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
#[schemars(rename = "Reign")]
pub struct ReportedLeadership {
    /// The candidate.
    pub client: Client,
    /// Its token, which increases with each leader.
    pub token: u64,
    /// The start.
    pub from_us: u64,
    /// The end. Omitted if it still believes that it leads.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub until_us: Option<u64>,
}

impl From<LeadershipInterval> for ReportedLeadership {
    fn from(LeadershipInterval { client, token, from, until }: LeadershipInterval) -> Self {
        let micros = |time: Duration| time.as_micros() as u64;
        Self { client, token, from_us: micros(from), until_us: until.map(micros) }
    }
}

impl From<ReportedLeadership> for LeadershipInterval {
    fn from(ReportedLeadership { client, token, from_us, until_us }: ReportedLeadership) -> Self {
        let (from, until) = (Duration::from_micros(from_us), until_us.map(Duration::from_micros));
        Self { client, token, from, until }
    }
}

impl EnsembleAct {
    /// The act's name in `do`, and the capabilities that each imply support for it.
    pub(super) fn promise(&self) -> (&'static str, &'static [Capability]) {
        use Capability as C;
        match self {
            Self::Server { .. } => ("server", &[C::Ensemble]),
            Self::Epochs { .. } => ("epochs", &[C::Epochs]),
            Self::Znode { .. } => ("znode", &[C::Ensemble]),
            Self::Notify(_) => ("notify", &[C::Forgeries]),
            Self::Change { .. } => ("change", &[C::Ensemble]),
            Self::Connect { .. } => ("connect", &[C::Ensemble, C::Candidates]),
            Self::Close { .. } => ("close", &[C::Ensemble, C::Candidates]),
            Self::Vanish { .. } => ("vanish", &[C::Ensemble, C::Candidates]),
            Self::ExpireSession { .. } => ("expire-session", &[C::Ensemble, C::Candidates]),
            Self::Offer { .. } => ("offer", &[C::Candidates]),
            Self::Withdraw { .. } => ("withdraw", &[C::Candidates]),
            Self::Standing { .. } => ("standing", &[C::Candidates]),
            Self::Beliefs => ("beliefs", &[C::Candidates]),
            Self::Isolate { .. } => ("isolate", &[C::Lines]),
            Self::Rejoin { .. } => ("rejoin", &[C::Lines]),
            Self::HoldLetter(_) => ("hold-letter", &[C::Lines]),
            Self::LetterHeld(_) => ("letter-held", &[C::Lines]),
            Self::ReleaseLetter(_) => ("release-letter", &[C::Lines]),
            Self::DiscardLetter(_) => ("discard-letter", &[C::Lines]),
        }
    }

    /// The longest the act may take, according to its arguments.
    pub(super) fn takes(&self) -> Duration {
        match self {
            Self::Change { within_ms, .. }
            | Self::Connect { within_ms, .. }
            | Self::Withdraw { within_ms, .. } => Duration::from_millis(*within_ms),
            _ => Duration::ZERO,
        }
    }

    /// Performs the act on one of the suite's targets.
    pub(super) fn answer(self, system: &mut dyn System) -> Result<Json, Fault> {
        let (word, _) = self.promise();
        let missing = || missing(word);
        let within = self.takes();
        match self {
            Self::Server { node } => json(system.servers().ok_or_else(missing)?.server(node)),
            Self::Epochs { node } => json(system.servers().ok_or_else(missing)?.zab(node)),
            Self::Znode { node, path } => json(system.servers().ok_or_else(missing)?.znode(node, &path)),
            Self::Notify(notice) => json(system.servers().ok_or_else(missing)?.notify(&notice)),
            Self::Change { client, changes, .. } => {
                json(system.servers().ok_or_else(missing)?.change(client, &changes, within))
            }
            Self::Connect { client, to, .. } => {
                json(system.sessions().ok_or_else(missing)?.connect(client, to, within))
            }
            Self::Close { client } => json(system.sessions().ok_or_else(missing)?.close(client)),
            Self::Vanish { client } => json(system.sessions().ok_or_else(missing)?.kill(client)),
            Self::ExpireSession { client } => json(system.sessions().ok_or_else(missing)?.expire(client)),
            Self::Offer { client } => json(system.candidates().ok_or_else(missing)?.offer(client)),
            Self::Withdraw { client, .. } => {
                json(system.candidates().ok_or_else(missing)?.resign(client, within))
            }
            Self::Standing { client } => json(system.candidates().ok_or_else(missing)?.standing(client)),
            Self::Beliefs => {
                let beliefs = system.candidates().ok_or_else(missing)?.beliefs()?;
                json(Ok(beliefs.into_iter().map(ReportedLeadership::from).collect::<Vec<_>>()))
            }
            Self::Isolate { client } => json(system.lines().ok_or_else(missing)?.isolate(client)),
            Self::Rejoin { client } => json(system.lines().ok_or_else(missing)?.heal(client)),
            Self::HoldLetter(message) => json(system.lines().ok_or_else(missing)?.hold(message)),
            Self::LetterHeld(message) => json(system.lines().ok_or_else(missing)?.is_held(message)),
            Self::ReleaseLetter(message) => json(system.lines().ok_or_else(missing)?.deliver(message)),
            Self::DiscardLetter(message) => json(system.lines().ok_or_else(missing)?.lose(message)),
        }
    }
}

impl From<EnsembleAct> for Act {
    fn from(act: EnsembleAct) -> Self {
        Self::Ensemble(act)
    }
}

impl Servers for Remote {
    requests! {
        fn server(node: Member) -> Option<ServerView> = EnsembleAct::Server { node };
        fn zab(node: Member) -> Option<ZabView> = EnsembleAct::Epochs { node };
        fn notify(notice: &Notice) = EnsembleAct::Notify(*notice);
        fn znode(node: Member, path: &str) -> Option<Znode> =
            EnsembleAct::Znode { node, path: path.to_owned() };
        fn change(client: Client, changes: &[Change], within: Duration) -> u64 =
            EnsembleAct::Change { client, changes: changes.to_vec(), within_ms: millis(within) };
    }
}

impl Sessions for Remote {
    requests! {
        fn connect(client: Client, to: Option<Member>, within: Duration) =
            EnsembleAct::Connect { client, to, within_ms: millis(within) };
        fn close(client: Client) = EnsembleAct::Close { client };
        fn kill(client: Client) = EnsembleAct::Vanish { client };
        fn expire(client: Client) = EnsembleAct::ExpireSession { client };
    }
}

impl Candidates for Remote {
    requests! {
        fn offer(client: Client) = EnsembleAct::Offer { client };
        fn resign(client: Client, within: Duration) =
            EnsembleAct::Withdraw { client, within_ms: millis(within) };
        fn standing(client: Client) -> CandidateStatus = EnsembleAct::Standing { client };
    }

    fn beliefs(&mut self) -> Result<Vec<LeadershipInterval>, Fault> {
        let leaderships: Vec<ReportedLeadership> = self.ask(EnsembleAct::Beliefs)?;
        Ok(leaderships.into_iter().map(LeadershipInterval::from).collect())
    }
}

impl Lines for Remote {
    requests! {
        fn isolate(client: Client) = EnsembleAct::Isolate { client };
        fn heal(client: Client) = EnsembleAct::Rejoin { client };
        fn hold(message: ClientMessage) = EnsembleAct::HoldLetter(message);
        fn is_held(message: ClientMessage) -> bool = EnsembleAct::LetterHeld(message);
        fn deliver(message: ClientMessage) = EnsembleAct::ReleaseLetter(message);
        fn lose(message: ClientMessage) = EnsembleAct::DiscardLetter(message);
    }
}
