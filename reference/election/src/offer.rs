//! An offer: created once, however often the response is lost, and watched only by its successor.

use std::time::Duration;

use tokio::time::{Instant, sleep};
use zookeeper_client::{Acls, Client, CreateMode, Error as Cause, SessionState, StateWatcher};

use crate::Error;
use crate::leadership::{Leadership, Token};
use crate::names::{self, Place};
use crate::rules::Rules;

/// The delay before retrying a failed request. Without a connection, or in a process that is exiting,
/// requests fail immediately, possibly before the session state shows it. Retrying at once would spin and
/// keep anything else from ending the task.
const PAUSE: Duration = Duration::from_millis(20);

/// A candidate's offer to lead.
///
/// It ends with its session: when the session's last client is dropped or, if the process dies, after the
/// session timeout.
#[derive(Debug)]
pub struct Offer {
    client: Client,
    parent: String,
    name: String,
    token: Token,
    rules: Rules,
    /// Whether it has ever led.
    has_led: bool,
}

impl Offer {
    /// Finds this session's offer, or creates one.
    pub(crate) async fn make(client: Client, parent: &str, data: &[u8], rules: Rules) -> Result<Self, Error> {
        let made = |client, name, token| Self {
            client,
            parent: parent.to_owned(),
            name,
            token,
            rules,
            has_led: false,
        };
        let prefix = names::prefix(client.session_id());
        let options = CreateMode::EphemeralSequential.with_acls(Acls::anyone_all());
        loop {
            if rules.offer_sought()
                && let Some((name, token)) = find(&client, parent, &prefix).await?
            {
                return Ok(made(client, name, token));
            }
            let path = format!("{parent}/{prefix}");
            let refused = |cause| Error::Refused { path: path.clone(), cause };
            match client.create(&path, data, &options).await {
                Ok((stat, number)) if stat.czxid > 0 => {
                    return Ok(made(client, format!("{prefix}{number}"), Token(stat.czxid)));
                }
                // Older servers do not return the zxid, so look the offer up.
                Ok(_) => {}
                Err(cause) if is_over(&cause) => return Err(Error::SessionOver),
                // The create may have succeeded, so look for the offer before retrying
                // (`zk-election/offer/3`).
                Err(cause) if is_doubt(&cause) => {}
                Err(cause) => return Err(refused(cause)),
            }
        }
    }

    /// The path of its node.
    pub fn path(&self) -> String {
        format!("{}/{}", self.parent, self.name)
    }

    /// The token that it will lead with.
    pub fn token(&self) -> Token {
        self.token
    }

    /// The client of its session.
    pub fn client(&self) -> &Client {
        &self.client
    }

    /// Waits until this candidate leads, even across lost connections.
    ///
    /// # Errors
    /// [`Error::SessionOver`] and [`Error::OfferGone`]: the candidate has to make a new offer.
    pub async fn lead(&mut self) -> Result<Leadership<'_>, Error> {
        let mut states = self.client.state_watcher();
        let rules = self.rules;
        let mut is_woken = false;
        loop {
            connected(&mut states).await?;
            if self.has_led && !rules.offer_kept() {
                let path = self.path();
                let gone = retry(&self.client, || self.client.delete(&path, None)).await?;
                return Err(gone.map_or_else(|cause| self.refused(cause), |()| Error::OfferGone(path)));
            }
            let sent_at = Instant::now();
            let before = match self.place().await? {
                Some(Place::First) => return Ok(self.begin(sent_at, states)),
                Some(Place::Behind(_)) if !rules.lead_order() || is_woken && !rules.children_reread() => {
                    return Ok(self.begin(sent_at, states));
                }
                Some(Place::Behind(before)) => format!("{}/{before}", self.parent),
                Some(Place::Gone) => return Err(Error::OfferGone(self.path())),
                None => continue,
            };
            match self.client.check_and_watch_stat(&before).await {
                // Reread the children whatever the event is (`zk-election/watch/3`).
                Ok((Some(_), watcher)) => {
                    drop(watcher.changed().await);
                    is_woken = true;
                }
                // The predecessor was deleted after the children were read.
                Ok((None, _)) if rules.seen_by_watch() => {}
                Ok((None, watcher)) => drop(watcher.changed().await),
                Err(cause) => self.pause_if_retriable(cause).await?,
            }
        }
    }

    fn begin(&mut self, sent_at: Instant, states: StateWatcher) -> Leadership<'_> {
        self.has_led = true;
        Leadership::begin(&self.client, &self.path(), self.token, sent_at, states, self.rules)
    }

    /// The data of the current leader's offer; `None` if there is no offer.
    ///
    /// # Errors
    /// As [`lead`](Self::lead).
    pub async fn leader(&self) -> Result<Option<Vec<u8>>, Error> {
        loop {
            let children = retry(&self.client, || self.client.list_children(&self.parent)).await?;
            let children = children.map_err(|cause| self.refused(cause))?;
            let numbered = children.iter().filter_map(|child| Some((names::number(child)?, child)));
            let Some((_, first)) = numbered.min() else { return Ok(None) };
            let path = format!("{}/{first}", self.parent);
            match retry(&self.client, || self.client.get_data(&path)).await? {
                Ok((data, _)) => return Ok(Some(data)),
                Err(Cause::NoNode) => {}
                Err(cause) => return Err(self.refused(cause)),
            }
        }
    }

    /// Withdraws the offer, so that the next candidate leads at once.
    ///
    /// # Errors
    /// [`Error::Refused`] if this client may not delete the offer. It then ends with its session.
    pub async fn resign(self) -> Result<(), Error> {
        let path = self.path();
        match retry(&self.client, || self.client.delete(&path, None)).await {
            Ok(Ok(()) | Err(Cause::NoNode)) | Err(Error::SessionOver) => Ok(()),
            Ok(Err(cause)) => Err(self.refused(cause)),
            Err(error) => Err(error),
        }
    }

    /// Returns the offer's position, or `None` if the request must be retried.
    async fn place(&self) -> Result<Option<Place>, Error> {
        match self.client.list_children(&self.parent).await {
            Ok(children) => Ok(Some(names::place(&self.name, &children))),
            Err(Cause::NoNode) => Ok(Some(Place::Gone)),
            Err(cause) => self.pause_if_retriable(cause).await.map(|()| None),
        }
    }

    /// Pauses and returns `Ok` if the request's outcome is merely unknown. Fails on any other error.
    async fn pause_if_retriable(&self, cause: Cause) -> Result<(), Error> {
        match cause {
            cause if is_over(&cause) => Err(Error::SessionOver),
            cause if is_doubt(&cause) => {
                sleep(PAUSE).await;
                Ok(())
            }
            cause => Err(self.refused(cause)),
        }
    }

    fn refused(&self, cause: Cause) -> Error {
        Error::Refused { path: self.path(), cause }
    }
}

/// Returns this session's offer, if it has one.
async fn find(client: &Client, parent: &str, prefix: &str) -> Result<Option<(String, Token)>, Error> {
    let refused = |cause| Error::Refused { path: parent.to_owned(), cause };
    // An unanswered create may not have reached the current server yet.
    retry(client, || client.sync(parent)).await?.map_err(refused)?;
    let children = retry(client, || client.list_children(parent)).await?.map_err(refused)?;
    for name in children.into_iter().filter(|child| child.starts_with(prefix)) {
        let path = format!("{parent}/{name}");
        let stat = retry(client, || client.check_stat(&path)).await?.map_err(refused)?;
        // The name alone does not prove ownership (`zk-election/offer/2`).
        if let Some(stat) = stat.filter(|stat| stat.ephemeral_owner == client.session_id().0) {
            return Ok(Some((name, Token(stat.czxid))));
        }
    }
    Ok(None)
}

/// Retries a request until its outcome is known. The request must be safe to repeat.
///
/// # Errors
/// [`Error::SessionOver`].
pub(crate) async fn retry<T, F: Future<Output = Result<T, Cause>>>(
    client: &Client,
    ask: impl Fn() -> F,
) -> Result<Result<T, Cause>, Error> {
    let mut states = client.state_watcher();
    loop {
        connected(&mut states).await?;
        match ask().await {
            Err(cause) if is_over(&cause) => return Err(Error::SessionOver),
            Err(cause) if is_doubt(&cause) => sleep(PAUSE).await,
            answer => return Ok(answer),
        }
    }
}

/// Waits until the session has a connection, and consumes all its states up to then.
async fn connected(states: &mut StateWatcher) -> Result<(), Error> {
    loop {
        match states.state() {
            SessionState::SyncConnected | SessionState::ConnectedReadOnly => return Ok(()),
            SessionState::Disconnected => drop(states.changed().await),
            _ => return Err(Error::SessionOver),
        }
    }
}

/// Whether this error means that the session has ended.
fn is_over(cause: &Cause) -> bool {
    matches!(cause, Cause::SessionExpired | Cause::SessionMoved | Cause::ClientClosed | Cause::AuthFailed)
}

/// Whether this error leaves the request's outcome unknown.
pub(crate) fn is_doubt(cause: &Cause) -> bool {
    matches!(cause, Cause::ConnectionLoss | Cause::Timeout | Cause::Custom(_) | Cause::UnexpectedError(_))
}
