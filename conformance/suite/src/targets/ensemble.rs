//! The interface to a coordination service: server state, client operations, and which client leads.
//!
//! The service speaks ZooKeeper's protocol, or is a model of one that does. As in a cluster, time passes by
//! itself and the suite polls for each expectation.

mod transition;
#[doc(hidden)]
pub mod tree;

use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

pub use self::transition::{Peer, Transition};
use super::Fault;
use crate::scenario::{Change, Client, ClientMessage, Member, Role, State, Value};

/// The state that a server reports.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct ServerView {
    /// Its role: leader, follower, observer, or unattached while it is not serving.
    pub role: Role,
    /// The zxid of the last transaction it delivered. The upper half is the epoch of the leader that proposed
    /// it.
    pub zxid: u64,
}

impl ServerView {
    /// The epoch of the last transaction it delivered.
    pub fn epoch(&self) -> u64 {
        self.zxid >> 32
    }
}

/// A server's progress through leader election and epoch establishment.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct ZabView {
    /// The last epoch it accepted: `acceptedEpoch`.
    pub accepted: u64,
    /// The last epoch whose leader it synchronized its history with: `currentEpoch`.
    pub current: u64,
    /// The last transaction in its log.
    pub logged: u64,
    /// Its current or most recent election round.
    pub round: u64,
    /// The leader it elected, established or not. Absent while it is looking for a leader.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub elected: Option<Member>,
}

/// A forged election notification.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct Notice {
    /// The claimed sender.
    pub from: Member,
    /// The receiver.
    pub to: Member,
    /// The sender's claimed state.
    pub state: State,
    /// The server it votes for or has elected.
    pub leader: Member,
    /// The round.
    pub round: u64,
    /// The epoch of the vote.
    pub epoch: u64,
    /// The last transaction of the server it votes for.
    pub zxid: u64,
}

/// A znode as one server sees it.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct Znode {
    /// Its data.
    pub value: Value,
    /// The zxid that created it.
    pub created: u64,
    /// The zxid that last changed its data.
    pub modified: u64,
    /// Whether it is deleted when its session ends.
    pub ephemeral: bool,
    /// The names of its children, sorted.
    pub children: Vec<String>,
}

/// The servers and their data tree.
pub trait Servers {
    /// Returns the state that a server reports, or `None` if it does not respond.
    fn server(&mut self, node: Member) -> Result<Option<ServerView>, Fault>;

    /// Returns a server's persisted epochs and elected leader, or `None` if it does not respond
    /// ([`Capability::Epochs`](super::Capability::Epochs)).
    fn zab(&mut self, node: Member) -> Result<Option<ZabView>, Fault> {
        Err(Fault::Unsupported(format!("the epochs of {node}")))
    }

    /// Immediately delivers a forged notification to a server
    /// ([`Capability::Forgeries`](super::Capability::Forgeries)).
    fn notify(&mut self, notice: &Notice) -> Result<(), Fault> {
        Err(Fault::Unsupported(format!("notifications in the name of {}", notice.from)))
    }

    /// Called once before a scenario with `judge: invariants`. The target may then record
    /// [`transitions`](Self::transitions). Its clients may also send extra requests that change no znode, if
    /// the target checks the responses itself.
    fn audit(&mut self) {}

    /// The classes of the messages that have arrived since the last call. Without them, only messages that a step delivers count as covered.
    fn transitions(&mut self) -> Vec<Transition> {
        Vec::new()
    }

    /// Returns a server's copy of a znode, or `None` if it has none at that path. Fails with
    /// [`Fault::InDoubt`] if the server does not respond.
    fn znode(&mut self, node: Member, path: &str) -> Result<Option<Znode>, Fault>;

    /// Changes znodes in one client request and returns the zxid. Waits up to `within` for a session. Fails
    /// with [`Fault::Refused`] and the ZooKeeper error name if the request definitely had no effect, and with
    /// [`Fault::InDoubt`] otherwise.
    fn change(&mut self, client: Client, changes: &[Change], within: Duration) -> Result<u64, Fault>;
}

/// Clients and their sessions.
pub trait Sessions {
    /// Opens a new session for a client, with only the server `to` if given. Returns once the session is open
    /// or the time is up.
    fn connect(&mut self, client: Client, to: Option<Member>, within: Duration) -> Result<(), Fault>;

    /// Closes a client's session and stops the client.
    fn close(&mut self, client: Client) -> Result<(), Fault>;

    /// Kills a client. Its session remains until it times out.
    fn kill(&mut self, client: Client) -> Result<(), Fault>;

    /// Makes the service expire a live client's session, and returns once it has.
    fn expire(&mut self, client: Client) -> Result<(), Fault>;
}

/// A candidate's current state.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
#[schemars(rename = "Standing")]
pub struct CandidateStatus {
    /// Whether it knows that it has an offer.
    pub offers: bool,
    /// Whether it has a watch for the deletion of the znode it last asked for.
    pub watches: bool,
    /// Its token, if it believes that it leads.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub leads: Option<u64>,
    /// The number of events it has received since it first connected.
    pub events: u64,
}

/// An interval during which a candidate believed that it led.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LeadershipInterval {
    /// The candidate.
    pub client: Client,
    /// Its token, which increases with each leader.
    pub token: u64,
    /// The start, on a clock shared by all candidates.
    pub from: Duration,
    /// The end, or `None` if it still believes that it leads.
    pub until: Option<Duration>,
}

/// Clients that elect a leader among themselves, using the recipe in `specs/zk-election.md`.
pub trait Candidates {
    /// Makes a client a candidate. It offers to lead, and offers again if its session ends.
    fn offer(&mut self, client: Client) -> Result<(), Fault>;

    /// Withdraws a candidate's offer, so that it is no longer a candidate. Returns once that is done or the
    /// time is up.
    fn resign(&mut self, client: Client, within: Duration) -> Result<(), Fault>;

    /// Returns a candidate's current state.
    fn standing(&mut self, client: Client) -> Result<CandidateStatus, Fault>;

    /// Returns the intervals during which candidates believed that they led, sorted by start.
    fn beliefs(&mut self) -> Result<Vec<LeadershipInterval>, Fault>;
}

/// The connections between clients and the service.
pub trait Lines {
    /// Blocks all traffic between a client and the service, without closing any connection.
    fn isolate(&mut self, client: Client) -> Result<(), Fault>;

    /// Unblocks the traffic, including what was in flight.
    fn heal(&mut self, client: Client) -> Result<(), Fault>;

    /// Holds back the next matching message, and everything after it in that direction except pings.
    fn hold(&mut self, message: ClientMessage) -> Result<(), Fault>;

    /// Whether a matching message is held back.
    fn is_held(&mut self, message: ClientMessage) -> Result<bool, Fault>;

    /// Delivers the held messages.
    fn deliver(&mut self, message: ClientMessage) -> Result<(), Fault>;

    /// Drops the held messages and their connection.
    fn lose(&mut self, message: ClientMessage) -> Result<(), Fault>;
}

// The former names.
#[doc(hidden)]
pub use {CandidateStatus as Standing, LeadershipInterval as Belief};
