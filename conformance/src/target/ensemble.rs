//! What the suite asks of a coordination service: what its servers say, what its clients can do, and who of them leads.
//!
//! The service speaks ZooKeeper's protocol, or is a model of one. Time moves by itself, as in a cluster: whatever is expected is asked for again and again.

mod transition;
pub(crate) mod tree;

use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

pub use self::transition::{Peer, Transition};
use super::Fault;
use crate::scenario::{Change, Client, Letter, Member, Role, State, Value};

/// What a server says of itself.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct ServerView {
    /// What it is: leader, follower, observer, or unattached while it serves nobody.
    pub role: Role,
    /// The last transaction that it has delivered. The upper half is the epoch of the leader that proposed it.
    pub zxid: u64,
}

impl ServerView {
    /// The epoch of the last transaction that it has delivered.
    pub fn epoch(&self) -> u64 {
        self.zxid >> 32
    }
}

/// Where a server is on its way to a leader and its epoch.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct ZabView {
    /// The last epoch that it has accepted: `acceptedEpoch`.
    pub accepted: u64,
    /// The last in whose leader's history it has its own: `currentEpoch`.
    pub current: u64,
    /// The last transaction in its log.
    pub logged: u64,
    /// The round of the election in which it is, or was last.
    pub round: u64,
    /// Whom it has elected, be it established or not; nobody while it looks for a leader.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub elected: Option<Member>,
}

/// A notification of the election that no server has sent.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct Notice {
    /// In whose name.
    pub from: Member,
    /// Who is told.
    pub to: Member,
    /// What that one does.
    pub state: State,
    /// For whom it votes, or whom it has elected.
    pub leader: Member,
    /// The round.
    pub round: u64,
    /// The epoch of the vote.
    pub epoch: u64,
    /// The last transaction of whom it votes for.
    pub zxid: u64,
}

/// A node of the tree, as a server has it.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct Znode {
    /// Its data.
    pub value: Value,
    /// The zxid that created it.
    pub created: u64,
    /// The zxid that changed its data last.
    pub modified: u64,
    /// Whether it ends with a session.
    pub ephemeral: bool,
    /// The names of its children, in the order of names.
    pub children: Vec<String>,
}

/// The servers, and the tree that they keep.
pub trait Servers {
    /// What a server says of itself; nothing if it does not answer.
    ///
    /// # Errors
    /// See [`Fault`].
    fn server(&mut self, node: Member) -> Result<Option<ServerView>, Fault>;

    /// Which epochs a server has on its disk, and whom it has elected; nothing if it does not answer ([`Capability::Epochs`](super::Capability::Epochs)).
    ///
    /// # Errors
    /// See [`Fault`].
    fn zab(&mut self, node: Member) -> Result<Option<ZabView>, Fault> {
        Err(Fault::Unsupported(format!("the epochs of {node}")))
    }

    /// A server is told something in another's name, at once ([`Capability::Forgeries`](super::Capability::Forgeries)).
    ///
    /// # Errors
    /// See [`Fault`].
    fn notify(&mut self, notice: &Notice) -> Result<(), Fault> {
        Err(Fault::Unsupported(format!("notifications in the name of {}", notice.from)))
    }

    /// Called once before a scenario with `judge: invariants`. From now on the target may record [`transitions`](Self::transitions), and
    /// its clients may send further requests that change no node, if the target checks the answers itself.
    fn audit(&mut self) {}

    /// The classes of the messages that have arrived since the last call. Without them, only messages that a step delivers count as covered.
    fn transitions(&mut self) -> Vec<Transition> {
        Vec::new()
    }

    /// A node as a server has it; nothing if it has none there. [`Fault::InDoubt`] if the server does not answer.
    ///
    /// # Errors
    /// See [`Fault`].
    fn znode(&mut self, node: Member, path: &str) -> Result<Option<Znode>, Fault>;

    /// A client changes nodes in one request, and is told the zxid. Waits for a session for as long as it may.
    /// [`Fault::Refused`] with ZooKeeper's name of the error if it is known that nothing happened, [`Fault::InDoubt`] otherwise.
    ///
    /// # Errors
    /// See [`Fault`].
    fn change(&mut self, client: Client, changes: &[Change], within: Duration) -> Result<u64, Fault>;
}

/// Clients and their sessions.
pub trait Sessions {
    /// A client opens a new session, with one server alone if it is named. Returns when it has it, or the time is up.
    ///
    /// # Errors
    /// See [`Fault`].
    fn connect(&mut self, client: Client, to: Option<Member>, within: Duration) -> Result<(), Fault>;

    /// A client closes its session and ends.
    ///
    /// # Errors
    /// See [`Fault`].
    fn close(&mut self, client: Client) -> Result<(), Fault>;

    /// A client ends without a word: its session stays until the service has waited for it long enough.
    ///
    /// # Errors
    /// See [`Fault`].
    fn kill(&mut self, client: Client) -> Result<(), Fault>;

    /// The service ends the session of a client that lives. Returns when it has.
    ///
    /// # Errors
    /// See [`Fault`].
    fn expire(&mut self, client: Client) -> Result<(), Fault>;
}

/// What a candidate is at a moment.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct Standing {
    /// Whether it knows of an offer of its own.
    pub offers: bool,
    /// Whether the service tells it when the node goes that it asked for last.
    pub watches: bool,
    /// The token that it believes to lead with, if it does.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub leads: Option<u64>,
    /// How many events have reached it since it was first connected.
    pub events: u64,
}

/// That a candidate believed to lead.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Belief {
    /// Who.
    pub client: Client,
    /// With which token: larger with every leader.
    pub token: u64,
    /// From when on, by one clock for all.
    pub from: Duration,
    /// Until when; it does still, if there is nothing.
    pub until: Option<Duration>,
}

/// Clients that elect a leader among themselves, by the recipe of `specs/zk-election.md`.
pub trait Candidates {
    /// A client becomes a candidate. It offers to lead, and again should its session end.
    ///
    /// # Errors
    /// See [`Fault`].
    fn offer(&mut self, client: Client) -> Result<(), Fault>;

    /// A candidate withdraws its offer, and is none any more. Returns when it has, or the time is up.
    ///
    /// # Errors
    /// See [`Fault`].
    fn resign(&mut self, client: Client, within: Duration) -> Result<(), Fault>;

    /// What a candidate is now.
    ///
    /// # Errors
    /// See [`Fault`].
    fn standing(&mut self, client: Client) -> Result<Standing, Fault>;

    /// Who believed to lead, and when, in the order in which it began.
    ///
    /// # Errors
    /// See [`Fault`].
    fn beliefs(&mut self) -> Result<Vec<Belief>, Fault>;
}

/// The lines between clients and the service.
pub trait Lines {
    /// Nothing that a client and the service say to each other arrives from now on, and no connection breaks by it.
    ///
    /// # Errors
    /// See [`Fault`].
    fn isolate(&mut self, client: Client) -> Result<(), Fault>;

    /// It does again, what was on its way included.
    ///
    /// # Errors
    /// See [`Fault`].
    fn heal(&mut self, client: Client) -> Result<(), Fault>;

    /// The next of these is held back, and what follows it on that way, but for signs of life.
    ///
    /// # Errors
    /// See [`Fault`].
    fn hold(&mut self, letter: Letter) -> Result<(), Fault>;

    /// Whether one of these is held back.
    ///
    /// # Errors
    /// See [`Fault`].
    fn is_held(&mut self, letter: Letter) -> Result<bool, Fault>;

    /// What is held back arrives.
    ///
    /// # Errors
    /// See [`Fault`].
    fn deliver(&mut self, letter: Letter) -> Result<(), Fault>;

    /// What is held back is lost, and the connection with it.
    ///
    /// # Errors
    /// See [`Fault`].
    fn lose(&mut self, letter: Letter) -> Result<(), Fault>;
}
