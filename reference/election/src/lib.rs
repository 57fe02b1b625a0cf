//! Leader election among processes, by ephemeral sequential nodes on any ZooKeeper.
//!
//! Every candidate makes an **offer**, a node that vanishes with its session. The service numbers offers as they come; whoever owns the smallest
//! number leads, and each of the others watches the offer just below its own. A resource that the leader works on is shown the leader's
//! **token**, which is larger with every leader, and turns away whoever comes with a smaller one than it has seen.
//!
//! ```no_run
//! use highwater_election::{Election, Error, Token};
//!
//! # fn write(token: Token) {}
//! # async fn candidate() -> Result<(), Error> {
//! let election = Election::new("127.0.0.1:2181,127.0.0.1:2182", "/mailer/election").named("host-a");
//! loop {
//!     let mut offer = election.offer().await?;
//!     // Waits until this process leads; fails once the session is over: then a new offer has to be made.
//!     while let Ok(leadership) = offer.lead().await {
//!         tokio::select! {
//!             ended = leadership.ended() => eprintln!("leads no more: {ended}"),
//!             // All that only the leader may do, shown to the resource with the token.
//!             () = async { write(leadership.token()) } => {}
//!         }
//!     }
//! }
//! # }
//! ```
//!
//! # What is promised
//! The clauses are those of `specs/zk-election.md`; the model `zk-election` has searched what they allow.
//!
//! - An offer is a candidate's own only if its present session owns it (`zk-election/offer/2`). The name of an offer begins with the session's id, which no other
//!   session has, so that one whose create went unanswered is found again and not made twice (`zk-election/offer/3`), be it that the answer was lost or
//!   that nobody waited for it any more.
//! - Only the predecessor is watched (`zk-election/watch/1`), by the request that sees that it exists (`zk-election/watch/2`), and no event is taken for more than a reason to
//!   read the children again (`zk-election/watch/3`).
//! - Who leads is in doubt as soon as the connection is lost, or the service has not answered for three quarters of the session's time ([`Leadership::holds`]). It
//!   is never assumed that a session is over: [`Offer::lead`] says so once the service has (`zk-election/session/3`, `4`).
//! - Who resigns stops leading first (`zk-election/lead/3`): [`Offer::resign`] cannot be called while there is a [`Leadership`].
//!
//! # Why the token is needed
//! A process may stand still between asking whether it leads and writing, and its write may be long on the way. No service can close that
//! window; only the resource can (`zk-election/resource/1`), by remembering the largest token that it was shown.
//!
//! # What is not here
//! - An offer that somebody else deletes is noticed when its owner next asks the service, not at once: nobody watches their own.
//! - The service's counter has 31 bits. After two thousand million offers and deletions below one parent, take another parent.
//! - ACLs: offers are the world's. Open the session with a client of your own ([`Election::offer_on`]) to authenticate it.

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
