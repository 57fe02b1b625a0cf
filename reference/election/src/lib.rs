//! Leader election among processes, by ephemeral sequential nodes on any ZooKeeper.
//!
//! Every candidate makes an **offer**: a node that is deleted when its session ends. The service numbers
//! offers in order. The owner of the smallest number leads, and every other candidate watches the offer just
//! below its own. The leader passes its fencing **token**, which grows with each new leader, to the resource
//! that it works on. The resource rejects any token smaller than the largest it has seen.
//!
//! ```no_run
//! use highwater_election::{Election, Error, Token};
//!
//! # fn write(token: Token) {}
//! # async fn candidate() -> Result<(), Error> {
//! let election = Election::new("127.0.0.1:2181,127.0.0.1:2182", "/mailer/election").named("host-a");
//! loop {
//!     let mut offer = election.offer().await?;
//!     // Waits until this process leads; fails once the session has ended, and a new offer is needed.
//!     while let Ok(leadership) = offer.lead().await {
//!         tokio::select! {
//!             ended = leadership.ended() => eprintln!("no longer the leader: {ended}"),
//!             // Do the leader's work, passing the token to the resource.
//!             () = async { write(leadership.token()) } => {}
//!         }
//!     }
//! }
//! # }
//! ```
//!
//! # Guarantees
//! The clauses are in `specs/zk-election.md`, and the model `zk-election` checks them.
//!
//! - An offer belongs to a candidate only if its current session owns it (`zk-election/offer/2`). An offer's
//!   name begins with the unique session id. So if the response to a create is lost, or the call is
//!   cancelled, the offer is found again instead of created twice (`zk-election/offer/3`).
//! - A candidate watches only its predecessor (`zk-election/watch/1`), using the same request that checks
//!   that it exists (`zk-election/watch/2`). An event only prompts it to read the children again
//!   (`zk-election/watch/3`).
//! - Leadership is in doubt as soon as the connection is lost, or the service has not responded for three
//!   quarters of the session timeout ([`Leadership::holds`]). A session is never assumed to have expired:
//!   [`Offer::lead`] reports that only once the service has (`zk-election/session/3`, `4`).
//! - A leader stops leading before it resigns (`zk-election/lead/3`): [`Offer::resign`] cannot be called
//!   while a [`Leadership`] exists.
//!
//! # Why the token is needed
//! A process may pause between checking that it leads and writing, and its write may be delayed. No
//! coordination service can close that window. Only the resource can (`zk-election/resource/1`), by
//! remembering the largest token that it has seen.
//!
//! # Limitations
//! - A candidate does not watch its own offer. If another client deletes it, the owner notices only at its
//!   next request.
//! - The service's counter has 31 bits. After two billion offers and deletions under one parent, switch to
//!   another parent.
//! - Offers have a world-accessible ACL. To authenticate the session, open it with your own client
//!   ([`Election::offer_on`]).

#[cfg(feature = "flaws")]
mod flaws;
mod leadership;
mod names;
mod offer;
mod rules;

use std::time::Duration;

#[cfg(feature = "flaws")]
pub use flaws::FLAWS;
pub use leadership::{Ended, Leadership, Token};
pub use offer::Offer;
#[doc(hidden)]
pub use rules::Rules;
pub use zookeeper_client;
use zookeeper_client::{Acls, Client, CreateMode};

/// Why an offer could not be made, or no longer exists.
#[derive(Debug, Clone, PartialEq, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// No server responded within the session timeout.
    #[error("{servers}: no session: {cause}; are these servers up, and do they have a quorum?")]
    Unreachable {
        /// The servers that were tried.
        servers: String,
        /// The client's error.
        cause: zookeeper_client::Error,
    },
    /// The session has ended, and its offer is gone. Make a new one.
    #[error("the session has ended, and its offer is gone; make a new offer")]
    SessionOver,
    /// The session is alive, but its offer was deleted. Make a new one.
    #[error("the offer {0} was deleted; make a new one")]
    OfferGone(String),
    /// The service rejected a request.
    #[error("{path}: {cause}")]
    Refused {
        /// The node's path.
        path: String,
        /// The service's error.
        cause: zookeeper_client::Error,
    },
}

/// An election: its servers and parent node, and the candidate's settings.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Election {
    servers: String,
    parent: String,
    name: Vec<u8>,
    session: Duration,
    rules: Rules,
}

impl Election {
    /// The default session timeout.
    pub const SESSION: Duration = Duration::from_secs(6);

    /// An election under the node `parent`, which need not exist. `servers` is a comma-separated list of
    /// `HOST:PORT`.
    pub fn new(servers: impl Into<String>, parent: impl Into<String>) -> Self {
        let mut parent = parent.into();
        parent.truncate(parent.trim_end_matches('/').len());
        Self {
            servers: servers.into(),
            parent,
            name: Vec::new(),
            session: Self::SESSION,
            rules: Rules::default(),
        }
    }

    /// Sets the candidate's name, which others can read as the data of its offer.
    #[must_use]
    pub fn named(self, name: impl Into<Vec<u8>>) -> Self {
        Self { name: name.into(), ..self }
    }

    /// Sets the session timeout. The service applies its own bounds.
    #[must_use]
    pub fn session(self, session: Duration) -> Self {
        Self { session, ..self }
    }

    /// Uses other rules, for the suite's tests. Release builds have only the correct rules.
    #[doc(hidden)]
    #[must_use]
    pub fn under(self, rules: Rules) -> Self {
        Self { rules, ..self }
    }

    /// Opens a session and makes an offer in it. The session ends with the offer.
    ///
    /// # Errors
    /// [`Error::Unreachable`] if no server responds within the session timeout; otherwise see
    /// [`Election::offer_on`].
    pub async fn offer(&self) -> Result<Offer, Error> {
        let client = Client::connector().with_session_timeout(self.session).connect(&self.servers).await;
        let client = client.map_err(|cause| Error::Unreachable { servers: self.servers.clone(), cause })?;
        self.offer_on(&client).await
    }

    /// Makes an offer in an existing session, or finds the one that it already has: a session has at most one
    /// (`zk-election/safety/6`). If the connection is lost, waits for it to return.
    ///
    /// # Errors
    /// [`Error::SessionOver`], or [`Error::Refused`] if this client may not write there.
    pub async fn offer_on(&self, client: &Client) -> Result<Offer, Error> {
        let refused = |cause| Error::Refused { path: self.parent.clone(), cause };
        let directory = CreateMode::Persistent.with_acls(Acls::anyone_all());
        offer::retry(client, || client.mkdir(&self.parent, &directory)).await?.map_err(refused)?;
        Offer::make(client.clone(), &self.parent, &self.name, self.rules).await
    }
}

#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct Readme;
