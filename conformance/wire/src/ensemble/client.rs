//! A client of the service, optionally an election candidate, behind its own proxies.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use highwater_conformance::scenario::{Change, Client as Name};
use highwater_conformance::targets::Fault;
use highwater_conformance::targets::ensemble::{Belief, Standing};
use highwater_election::zookeeper_client::{
    Acls, Client as Session, CreateMode, EnsembleUpdate, Error as Cause, SessionState,
};
use highwater_election::{Election, Offer, Rules};
use tokio::sync::watch;
use tokio::task::JoinHandle;

use super::edition::Edition;
use super::line::Line;
use crate::settings::ClientSettings;

/// The session timeout.
const SESSION: Duration = Duration::from_secs(4);
/// The parent znode of the candidates' offers.
const PARENT: &str = "/election";
/// The delay between attempts to reach the service.
const PAUSE: Duration = Duration::from_millis(50);

/// The intervals during which clients believed that they led.
pub(crate) type Beliefs = Arc<Mutex<Vec<Belief>>>;

/// A client.
pub(crate) struct Client {
    pub(crate) line: Line,
    actor: Arc<Actor>,
    campaign: Option<(watch::Sender<bool>, JoinHandle<()>)>,
}

/// State shared by a client's tasks.
struct Actor {
    name: Name,
    servers: String,
    session: tokio::sync::Mutex<Option<Session>>,
    offers: Mutex<bool>,
    beliefs: Beliefs,
    began: Instant,
    rules: Rules,
    edition: Edition,
}

impl Client {
    /// Creates a client of these servers, with its tree under the znode `root`.
    pub(crate) async fn new(
        name: Name,
        servers: &[String],
        root: &str,
        beliefs: &Beliefs,
        began: Instant,
        rules: Rules,
        edition: Edition,
    ) -> Result<Self, Fault> {
        let line = Line::open(servers).await;
        let line = line.map_err(|error| Fault::Broken(format!("cannot open a proxy for {name}: {error}")))?;
        let proxies: Vec<String> = line.proxies.iter().map(ToString::to_string).collect();
        let actor = Actor {
            name,
            servers: format!("{}{root}", proxies.join(",")),
            session: tokio::sync::Mutex::default(),
            offers: Mutex::new(false),
            beliefs: beliefs.clone(),
            began,
            rules,
            edition,
        };
        Ok(Self { line, actor: Arc::new(actor), campaign: None })
    }

    /// Returns its session, opening one if it has no live session.
    pub(crate) async fn session(&self, within: Duration) -> Result<Session, Fault> {
        self.actor.session_within(within).await
    }

    /// Makes it a candidate.
    pub(crate) fn offer(&mut self) {
        let (resign, resigned) = watch::channel(false);
        let task = tokio::spawn(self.actor.clone().campaign(resigned));
        if let Some((_, former)) = self.campaign.replace((resign, task)) {
            former.abort();
        }
    }

    /// Withdraws its offer.
    pub(crate) async fn resign(&mut self, within: Duration) -> Result<(), Fault> {
        let Some((resign, task)) = self.campaign.take() else { return Ok(()) };
        resign.send_replace(true);
        let done = tokio::time::timeout(within, task).await;
        done.map(drop).map_err(|_| Fault::InDoubt(format!("{} failed to resign", self.actor.name)))
    }

    pub(crate) fn standing(&self) -> Standing {
        let beliefs = self.actor.beliefs.lock().unwrap_or_else(PoisonError::into_inner);
        let own = beliefs.iter().find(|belief| belief.client == self.actor.name && belief.until.is_none());
        let line = self.line.state.borrow();
        Standing {
            watches: line.watches,
            offers: *self.actor.offers.lock().unwrap_or_else(PoisonError::into_inner),
            leads: own.map(|belief| belief.token),
            events: line.events,
        }
    }

    /// Closes its session, and returns once the service has seen that.
    pub(crate) async fn close(mut self) {
        self.stop().await;
        let Some(session) = self.actor.session.lock().await.take() else { return };
        let mut states = session.state_watcher();
        drop(session);
        // An unreachable service never sees the close, and the client ends as if killed.
        let _ =
            tokio::time::timeout(SESSION, async { while !states.changed().await.is_terminated() {} }).await;
    }

    /// Kills the client without closing its session.
    pub(crate) async fn kill(mut self) {
        // Block whatever the session sends as it shuts down.
        self.line.state.send_modify(|state| state.isolated = true);
        self.stop().await;
    }

    async fn stop(&mut self) {
        if let Some((_, task)) = self.campaign.take() {
            task.abort();
            // Wait for the task, so that its belief has ended.
            let _ = task.await;
        }
    }

    /// Changes znodes in one request.
    pub(crate) async fn change(
        &self,
        changes: &[Change],
        settings: &ClientSettings,
        within: Duration,
    ) -> Result<u64, Fault> {
        let session = self.session(within).await?;
        match tokio::time::timeout(within, change(&session, changes, settings)).await {
            Ok(Ok(())) => Ok(self.line.state.borrow().zxid),
            Ok(Err(cause)) => Err(told(cause)),
            Err(_) => Err(Fault::InDoubt(format!("no response within {} s", within.as_secs()))),
        }
    }
}

impl Actor {
    async fn session_within(&self, within: Duration) -> Result<Session, Fault> {
        let opened = tokio::time::timeout(within, async {
            loop {
                match self.open().await {
                    Ok(session) if is_connected(&session).await => return session,
                    _ => tokio::time::sleep(PAUSE).await,
                }
            }
        });
        opened.await.map_err(|_| {
            Fault::Refused(format!("{} got no session within {} s", self.name, within.as_secs()))
        })
    }

    async fn open(&self) -> Result<Session, Cause> {
        let mut session = self.session.lock().await;
        if let Some(session) = session.as_ref().filter(|session| !is_over(session.state())) {
            return Ok(session.clone());
        }
        let fresh = self.edition.connector().with_session_timeout(SESSION).connect(&self.servers).await?;
        Ok(session.insert(fresh).clone())
    }

    /// Keeps offering to lead until it is told to resign.
    async fn campaign(self: Arc<Self>, mut resigned: watch::Receiver<bool>) {
        let election =
            Election::new(self.servers.as_str(), PARENT).named(self.name.to_string()).under(self.rules);
        while !*resigned.borrow() {
            let made = async {
                let session = self.open().await.ok()?;
                election.offer_on(&session).await.ok()
            };
            let offer = tokio::select! {
                offer = made => offer,
                () = told_to(&mut resigned) => return,
            };
            let Some(mut offer) = offer else {
                tokio::time::sleep(PAUSE).await;
                continue;
            };
            let offered = Offered::new(&self);
            tokio::select! {
                () = self.lead(&mut offer) => {}
                () = told_to(&mut resigned) => {
                    drop(offered);
                    // An offer that it cannot withdraw ends with its session.
                    let _ = offer.resign().await;
                    return;
                }
            }
        }
    }

    /// Leads whenever it can, until the offer ends.
    async fn lead(&self, offer: &mut Offer) {
        while let Ok(leadership) = offer.lead().await {
            let token = u64::try_from(leadership.token().0).unwrap_or(0);
            let believing = Believing::new(self, token);
            leadership.ended().await;
            drop(believing);
        }
    }
}

/// Waits until a candidate is told to resign.
async fn told_to(resigned: &mut watch::Receiver<bool>) {
    // If the sender is gone, nobody is waiting for the candidate either.
    let _ = resigned.wait_for(|resigned| *resigned).await;
}

/// A guard that marks a candidate as having an offer.
struct Offered<'a>(&'a Actor);

impl<'a> Offered<'a> {
    fn new(actor: &'a Actor) -> Self {
        *actor.offers.lock().unwrap_or_else(PoisonError::into_inner) = true;
        Self(actor)
    }
}

impl Drop for Offered<'_> {
    fn drop(&mut self) {
        *self.0.offers.lock().unwrap_or_else(PoisonError::into_inner) = false;
    }
}

/// A guard that marks a candidate as believing that it leads.
struct Believing<'a>(&'a Actor);

impl<'a> Believing<'a> {
    fn new(actor: &'a Actor, token: u64) -> Self {
        let belief = Belief { client: actor.name, token, from: actor.began.elapsed(), until: None };
        actor.beliefs.lock().unwrap_or_else(PoisonError::into_inner).push(belief);
        Self(actor)
    }
}

impl Drop for Believing<'_> {
    fn drop(&mut self) {
        let mut beliefs = self.0.beliefs.lock().unwrap_or_else(PoisonError::into_inner);
        let own = beliefs.iter_mut().filter(|belief| belief.client == self.0.name);
        for belief in own.filter(|belief| belief.until.is_none()) {
            belief.until = Some(self.0.began.elapsed());
        }
    }
}

/// Waits until the session connects to a server. Returns false if it has ended.
async fn is_connected(session: &Session) -> bool {
    let mut states = session.state_watcher();
    let mut state = states.state();
    while state == SessionState::Disconnected {
        state = states.changed().await;
    }
    !is_over(state)
}

fn is_over(state: SessionState) -> bool {
    matches!(state, SessionState::Expired | SessionState::Closed | SessionState::AuthFailed)
}

async fn change(session: &Session, changes: &[Change], settings: &ClientSettings) -> Result<(), Cause> {
    if let Some(address) = &settings.auth_ip {
        session.auth("ip", address.as_bytes()).await?;
    }
    let options = |ephemeral: bool, sequential: bool| {
        let mode = match (ephemeral, sequential) {
            (false, false) => CreateMode::Persistent,
            (false, true) => CreateMode::PersistentSequential,
            (true, false) => CreateMode::Ephemeral,
            (true, true) => CreateMode::EphemeralSequential,
        };
        let options = mode.with_acls(Acls::anyone_all());
        match settings.ttl_ms {
            Some(ttl) if sequential && !ephemeral => options.with_ttl(Duration::from_millis(ttl)),
            _ => options,
        }
    };
    let version = |version: &Option<u32>| version.and_then(|version| i32::try_from(version).ok());
    if let [change] = changes {
        match change {
            Change::Create { path, value, ephemeral, sequential } => {
                return session
                    .create(path, value.as_bytes(), &options(*ephemeral, *sequential))
                    .await
                    .map(drop);
            }
            Change::Set { path, value, .. } if settings.reconfig && path == "/zookeeper/config" => {
                return session
                    .update_ensemble(EnsembleUpdate::New { ensemble: value.split(',') }, None)
                    .await
                    .map(drop);
            }
            Change::Set { path, value, version: of } => {
                return session.set_data(path, value.as_bytes(), version(of)).await.map(drop);
            }
            Change::Delete { path, version: of } => return session.delete(path, version(of)).await,
            Change::Check { .. } => {}
        }
    }
    let mut multi = session.new_multi_writer();
    for change in changes {
        match change {
            Change::Create { path, value, ephemeral, sequential } => {
                multi.add_create(path, value.as_bytes(), &options(*ephemeral, *sequential))?;
            }
            Change::Set { path, value, version: of } => {
                multi.add_set_data(path, value.as_bytes(), version(of))?;
            }
            Change::Delete { path, version: of } => multi.add_delete(path, version(of))?,
            Change::Check { path, version } => {
                multi.add_check_version(path, i32::try_from(*version).unwrap_or(i32::MAX))?;
            }
        }
    }
    multi.commit().await.map(drop).map_err(Cause::from)
}

/// Converts an error to a fault. It is a refusal, under its ZooKeeper name, if the request definitely had no
/// effect.
pub(crate) fn told(cause: Cause) -> Fault {
    let name = match cause {
        Cause::NoNode => "NONODE",
        Cause::NodeExists => "NODEEXISTS",
        Cause::BadVersion => "BADVERSION",
        Cause::NotEmpty => "NOTEMPTY",
        Cause::NoChildrenForEphemerals => "NOCHILDRENFOREPHEMERALS",
        Cause::NoAuth => "NOAUTH",
        Cause::InvalidAcl => "INVALIDACL",
        Cause::BadArguments(why) => return Fault::Refused(format!("BADARGUMENTS {why}")),
        Cause::QuotaExceeded => "QUOTAEXCEEDED",
        Cause::ReconfigDisabled => "RECONFIGDISABLED",
        Cause::Unimplemented => "UNIMPLEMENTED",
        cause => return Fault::InDoubt(cause.to_string()),
    };
    Fault::Refused(name.to_owned())
}
