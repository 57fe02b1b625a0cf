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

/// Why there is no offer, or none any more.
#[derive(Debug, Clone, PartialEq, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// No server answered within the session's time.
    #[error("{servers}: no session: {cause}; are these servers up, and do they have a quorum?")]
    Unreachable {
        /// Where it was looked for.
        servers: String,
        /// What the client says.
        cause: zookeeper_client::Error,
    },
    /// The session is over, and its offer with it. Make a new one.
    #[error("the session has ended, and its offer is gone; make a new offer")]
    SessionOver,
    /// The session lives, but somebody has deleted its offer. Make a new one.
    #[error("the offer {0} was deleted; make a new one")]
    OfferGone(String),
    /// The service refused.
    #[error("{path}: {cause}")]
    Refused {
        /// Which node it was about.
        path: String,
        /// What it said.
        cause: zookeeper_client::Error,
    },
}

/// An election: where it is held, and how a candidate comes to it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Election {
    servers: String,
    parent: String,
    name: Vec<u8>,
    session: Duration,
    rules: Rules,
}

impl Election {
    /// So long does a session live without its client, if nothing else is said.
    pub const SESSION: Duration = Duration::from_secs(6);

    /// An election below the node `parent` of a service: `HOST:PORT`, with commas between several. The node need not exist.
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

    /// What others are told of this candidate: the data of its offer.
    #[must_use]
    pub fn named(self, name: impl Into<Vec<u8>>) -> Self {
        Self { name: name.into(), ..self }
    }

    /// How long a session is to live without its client. The service has bounds of its own for that.
    #[must_use]
    pub fn session(self, session: Duration) -> Self {
        Self { session, ..self }
    }

    /// By other rules, for the suite's tests: there are none in what ships.
    #[doc(hidden)]
    #[must_use]
    pub fn under(self, rules: Rules) -> Self {
        Self { rules, ..self }
    }

    /// Opens a session and makes an offer in it. Both end with the offer.
    ///
    /// # Errors
    /// [`Error::Unreachable`] if no server answers within the session's time; otherwise see [`Election::offer_on`].
    pub async fn offer(&self) -> Result<Offer, Error> {
        let client = Client::connector().with_session_timeout(self.session).connect(&self.servers).await;
        let client = client.map_err(|cause| Error::Unreachable { servers: self.servers.clone(), cause })?;
        self.offer_on(&client).await
    }

    /// Makes an offer in a session that there is, or finds the one that it has: a session has one at most (`zk-election/safety/6`). A lost connection is waited out.
    ///
    /// # Errors
    /// [`Error::SessionOver`], and [`Error::Refused`] by a service that does not let this client write there.
    pub async fn offer_on(&self, client: &Client) -> Result<Offer, Error> {
        let refused = |cause| Error::Refused { path: self.parent.clone(), cause };
        let directory = CreateMode::Persistent.with_acls(Acls::anyone_all());
        offer::insist(client, || client.mkdir(&self.parent, &directory)).await?.map_err(refused)?;
        Offer::make(client.clone(), &self.parent, &self.name, self.rules).await
    }
}

#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct Readme;
