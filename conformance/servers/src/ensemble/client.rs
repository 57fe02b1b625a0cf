//! A client of the service, optionally an election candidate, behind its own proxies.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use highwater_conformance_suite::scenario::{Change, Client as Name};
use highwater_conformance_suite::targets::Fault;
use highwater_conformance_suite::targets::ensemble::{CandidateStatus, LeadershipInterval};
use highwater_election::zookeeper_client::{
    Acls, Client as Session, CreateMode, EnsembleUpdate, Error as Cause, SessionState,
};
use highwater_election::{Election, Offer, Rules};
use tokio::sync::watch;
use tokio::task::JoinHandle;

use super::line::Line;
use super::version::ProtocolVersion;
use crate::settings::ClientSettings;

/// The session timeout.
const SESSION: Duration = Duration::from_secs(4);
/// The parent znode of the candidates' offers.
const PARENT: &str = "/election";
/// The delay between attempts to reach the service.
const PAUSE: Duration = Duration::from_millis(50);

/// What all clients of a scenario share.
#[derive(Clone)]
pub(crate) struct Shared {
    /// The parent of all the scenario's znodes.
    pub(crate) root: String,
    pub(crate) edition: ProtocolVersion,
    /// The candidates' rules.
    rules: Rules,
    beliefs: Arc<Mutex<Vec<LeadershipInterval>>>,
    began: Instant,
}

impl Shared {
    pub(crate) fn new(rules: Rules) -> Self {
        let root = format!("/highwater-{:016x}", fastrand::u64(..));
        Self {
            root,
            edition: ProtocolVersion::Current,
            rules,
            beliefs: Arc::default(),
            began: Instant::now(),
        }
    }

    /// The intervals during which clients believed that they led.
    pub(crate) fn beliefs(&self) -> MutexGuard<'_, Vec<LeadershipInterval>> {
        self.beliefs.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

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
    offers: AtomicBool,
    shared: Shared,
}

impl Client {
    /// Creates a client of these servers.
    pub(crate) async fn new(name: Name, servers: &[String], shared: Shared) -> Result<Self, Fault> {
        let line = Line::open(servers).await?;
        let servers = line.connect_string() + &shared.root;
        let actor = Actor { name, servers, session: Default::default(), offers: false.into(), shared };
        Ok(Self { line, actor: Arc::new(actor), campaign: None })
    }

    /// Returns its session, opening one if it has no live session.
    pub(crate) async fn session(&self, within: Duration) -> Result<Session, Fault> {
        let session = self.actor.session_within(within).await;
        self.line.check().and(session)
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

    pub(crate) fn standing(&self) -> CandidateStatus {
        let beliefs = self.actor.shared.beliefs();
        let own =
            beliefs.iter().find(|interval| interval.client == self.actor.name && interval.until.is_none());
        let line = self.line.state.borrow();
        CandidateStatus {
            watches: line.watches,
            offers: self.actor.offers.load(Ordering::SeqCst),
            leads: own.map(|interval| interval.token),
            events: line.events,
        }
    }

    /// Closes its session, and returns once the service has seen that.
    pub(crate) async fn close(mut self) -> Result<(), Fault> {
        self.stop().await;
        let session = self.actor.session.lock().await.take();
        if let Some(mut states) = session.map(|session| session.state_watcher()) {
            // An unreachable service never sees the close, and the client ends as if killed.
            let closed = async { while !states.changed().await.is_terminated() {} };
            let _ = tokio::time::timeout(SESSION, closed).await;
        }
        self.line.check()
    }

    /// Kills the client without closing its session.
    pub(crate) async fn kill(mut self) -> Result<(), Fault> {
        // Block whatever the session sends as it shuts down.
        self.line.state.send_modify(|state| state.isolated = true);
        self.stop().await;
        self.line.check()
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
        let changed = tokio::time::timeout(within, change(&session, changes, settings)).await;
        self.line.check()?;
        match changed {
            Ok(Ok(())) => Ok(self.line.state.borrow().zxid),
            Ok(Err(cause)) => Err(fault_of(cause)),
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
        let connector = self.shared.edition.connector().with_session_timeout(SESSION);
        Ok(session.insert(connector.connect(&self.servers).await?).clone())
    }

    /// Keeps offering to lead until it is told to resign.
    async fn campaign(self: Arc<Self>, mut resigned: watch::Receiver<bool>) {
        let election = Election::new(self.servers.as_str(), PARENT).named(self.name.to_string());
        let election = election.under(self.shared.rules);
        while !*resigned.borrow() {
            let made = async {
                let session = self.open().await.ok()?;
                election.offer_on(&session).await.ok()
            };
            let offer = tokio::select! {
                offer = made => offer,
                () = resignation(&mut resigned) => None,
            };
            let Some(mut offer) = offer else {
                tokio::time::sleep(PAUSE).await;
                continue;
            };
            self.offers.store(true, Ordering::SeqCst);
            let offered = scopeguard::guard((), |()| self.offers.store(false, Ordering::SeqCst));
            tokio::select! {
                () = self.lead(&mut offer) => {}
                () = resignation(&mut resigned) => {
                    drop(offered);
                    // An offer that it cannot withdraw ends with its session.
                    let _ = offer.resign().await;
                    return;
                }
            }
        }
        // Its create may still succeed. In a live session that offer would block all other candidates.
        self.session.lock().await.take();
    }

    /// Leads whenever it can, until the offer ends.
    async fn lead(&self, offer: &mut Offer) {
        while let Ok(leadership) = offer.lead().await {
            let token = u64::try_from(leadership.token().0).unwrap_or(0);
            let now = || self.shared.began.elapsed();
            let interval = LeadershipInterval { client: self.name, token, from: now(), until: None };
            self.shared.beliefs().push(interval);
            // The belief also ends if the task is aborted.
            scopeguard::defer! {
                for open in self.shared.beliefs().iter_mut().filter(|it| it.client == self.name) {
                    open.until.get_or_insert_with(now);
                }
            }
            leadership.ended().await;
        }
    }
}

/// Waits until a candidate is told to resign.
async fn resignation(resigned: &mut watch::Receiver<bool>) {
    // If the sender is gone, nobody is waiting for the candidate either.
    let _ = resigned.wait_for(|resigned| *resigned).await;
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
                let options = options(*ephemeral, *sequential);
                return session.create(path, value.as_bytes(), &options).await.map(drop);
            }
            Change::Set { path, value, .. } if settings.reconfig && path == "/zookeeper/config" => {
                let update = EnsembleUpdate::New { ensemble: value.split(',') };
                return session.update_ensemble(update, None).await.map(drop);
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
fn fault_of(cause: Cause) -> Fault {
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
