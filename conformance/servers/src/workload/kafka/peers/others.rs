//! The other voters of the only node that runs, as that node reaches them. They choose the response to each of its requests.
//!
//! The node's timers may spoil an attempt at a step. Each attempt begins a new epoch, so it does not depend on the last one.

use std::sync::atomic::Ordering;
use std::time::Duration;

use highwater_conformance_history::kafka::Op;
use highwater_wire::ErrorCode;
use tokio::time::{Instant, sleep, timeout_at};

use super::candidates::{ADOPTS_EPOCH, STRIDE};
use super::followers::observer;
use super::listeners::{Body, Listeners, Request};
use super::messages::{LogEnd, QuorumRequest, Replica, Reply};
use super::{Cluster, Halt, PATIENCE, Peers, violated};
use crate::features::api_versions;
use crate::workload::disk::Disk;
use crate::workload::kafka::client::{Client, Failure, TIMEOUT};
use crate::workload::{Nemesis, Requirement, Stop};

const KEEPS_ROLE: Requirement =
    ("kraft/observers/1", "that a controller neither joins nor leaves the voters unless it is told to");
const NAMES_REPLICAS: Requirement =
    ("kraft/voters/8", "that a request to the quorum identifies its sender, and the voter that it is for");

/// How long an attempt waits for what needs no timeout of the node.
pub(super) const PROMPTLY: Duration = Duration::from_secs(5);

/// Time for the node to act on a response that it must ignore. A slower one may pass although it is wrong.
pub(super) const QUIET: Duration = Duration::from_millis(60);

/// Kafka exits if it cannot register within a minute of its start. So no step begins later than this.
const UPTIME_MAX: Duration = Duration::from_secs(20);

/// Why an attempt ends early.
pub(super) enum Miss {
    /// A timer may be the cause, so it counts only if no attempt gets through.
    Late(String),
    Wrong(Requirement, String),
    /// The node may be right, but the suite cannot tell.
    Unsupported(String),
}

impl From<Failure> for Miss {
    fn from(failure: Failure) -> Self {
        match failure.is_unsupported() {
            true => Self::Unsupported(failure.to_string()),
            false => Self::Late(failure.to_string()),
        }
    }
}

impl Miss {
    /// Says what came before.
    pub(super) fn after(self, event: &str) -> Self {
        match self {
            Self::Late(why) => Self::Late(format!("{event}, and then {why}")),
            other => other,
        }
    }
}

pub(super) type Attempt<T = ()> = Result<T, Miss>;

pub(super) fn require(requirement: Requirement, holds: bool, found: impl Into<String>) -> Attempt {
    if holds { Ok(()) } else { Err(Miss::Wrong(requirement, found.into())) }
}

pub(super) struct Others {
    pub(super) cluster: Cluster,
    pub(super) client: Client,
    listeners: Listeners,
    /// The epoch that they are in, and the one of them that leads it.
    pub(super) epoch: i32,
    pub(super) leader: Option<Replica>,
    /// Where the node's log has ended during this attempt. A fetch that it has repeated may still name any of them.
    pub(super) log_ends: Vec<LogEnd>,
    /// The highest offset that the node has fetched from.
    pub(super) longest_log: i64,
    /// The node's, during a step.
    pub(super) disk: Option<Disk<Op>>,
    started: Instant,
}

impl Peers<'_, '_> {
    /// The suite takes the place of the other voters' proxies, or else of their own ports.
    pub(super) async fn listen(&mut self) -> Result<Others, Halt> {
        let (mut client, cluster, mut ports) = (self.client.peer(), self.cluster.clone(), Vec::new());
        for voter in &cluster.followers {
            let node = client.node_of(voter.id).unwrap_or_default();
            let proxies = self.nemesis.close_proxies(node, "controller");
            let own = self.nemesis.port(node, "controller").filter(|_| proxies.is_empty());
            let transcript = client.shared.context.statuses.played_peers().writer_for(node);
            ports.extend(proxies.into_iter().chain(own).map(|port| (voter.id, transcript.clone(), port)));
        }
        let ask = async || {
            client.ask(cluster.node, api_versions(), i16::MAX, TIMEOUT).await.map_err(|it| it.to_string())
        };
        let versions = self.nemesis.until("a response to ApiVersions", ask).await?;
        let mut bound = Err(std::io::ErrorKind::TimedOut.into());
        let is_bound = async || {
            bound = Listeners::bind(&cluster, &ports, versions.clone());
            bound.is_ok()
        };
        self.nemesis.wait_for(PROMPTLY, is_bound).await?;
        let listeners = bound.map_err(|error| {
            Halt::LeftOut(format!("the suite cannot listen in place of the voters: {error}"))
        })?;
        let (epoch, log_ends, started) = (cluster.epoch, Vec::new(), self.started);
        let mut others = Others {
            cluster,
            client,
            listeners,
            epoch,
            leader: None,
            log_ends,
            longest_log: 0,
            disk: None,
            started,
        };
        let state = others.step(self.nemesis, ADOPTS_EPOCH, "name its epoch", Others::state).await?;
        others.epoch = state.epoch.unwrap_or(epoch) + STRIDE;
        self.ask(self.cluster.end(self.cluster.followers[0], others.epoch)).await?;
        if !self.nemesis.wait_for(PATIENCE, async || !others.listeners.received.is_empty()).await? {
            return Err(Halt::LeftOut(
                "no request reached the suite at the voters' controller ports".to_owned(),
            ));
        }
        Ok(others)
    }
}

/// To hear of a later epoch would end a round in which the node may still be counting pre-votes.
fn refuse_in_its_epoch(request: Request) {
    let is_fetch = matches!(request.body, Body::Fetch { .. } | Body::FetchSnapshot { .. });
    let code = if is_fetch { ErrorCode::NOT_LEADER_OR_FOLLOWER } else { ErrorCode::NONE };
    let reply = Reply::new(code.0, request.epoch, -1);
    request.respond(reply);
}

impl Cluster {
    /// Its response names the node's epoch and leader, and changes neither.
    fn fenced_fetch(&self) -> impl QuorumRequest + use<> {
        self.fetch(observer(0), 1, (0, 0))
    }
}

impl Others {
    /// Repeats a step until it gets through. `what` the node must do follows "to".
    pub(super) async fn step<T>(
        &mut self,
        nemesis: &mut Nemesis<'_, Op>,
        requirement: Requirement,
        what: &str,
        attempt: impl AsyncFn(&mut Self) -> Attempt<T>,
    ) -> Result<T, Halt> {
        if self.started.elapsed() > UPTIME_MAX {
            self.restart(nemesis)?;
        }
        let node = self.cluster.node;
        self.disk = nemesis.disk(node).or_else(|_| nemesis.failing_disk(node)).ok();
        let is_decided = async || {
            self.log_ends.clear();
            let result = attempt(self).await;
            let changes = self.listeners.voter_requests.changes.load(Ordering::Relaxed);
            let misnamed = self.listeners.misnamed.get().cloned();
            match require(KEEPS_ROLE, changes == 0, "sent AddRaftVoter or RemoveRaftVoter by itself")
                .and(require(NAMES_REPLICAS, misnamed.is_none(), misnamed.unwrap_or_default()))
                .and(result)
            {
                Ok(result) => Ok(Ok(result)),
                Err(Miss::Wrong(requirement, found)) => Ok(Err(violated(node, requirement, &found).into())),
                Err(Miss::Unsupported(why)) => Ok(Err(Halt::LeftOut(why))),
                Err(Miss::Late(why)) => Err(why),
            }
        };
        let what = format!("n{node} to {what}, with the suite in place of the other voters");
        nemesis.require(requirement, &what, is_decided).await?
    }

    pub(super) fn restart(&mut self, nemesis: &mut Nemesis<'_, Op>) -> Result<(), Stop> {
        self.started = super::restart(nemesis, &mut self.client, self.cluster.node)?;
        Ok(())
    }

    /// How often the node has sent UpdateRaftVoter.
    pub(super) fn updates(&self) -> usize {
        self.listeners.voter_requests.updates.load(Ordering::Relaxed)
    }

    pub(super) fn enter_epoch(&mut self, leader: Option<Replica>) {
        (self.epoch, self.leader) = (self.epoch + STRIDE, leader);
    }

    /// A response in their epoch. It has no high watermark, like that of a leader that has committed nothing yet.
    pub(super) fn reply(&self, code: ErrorCode) -> Reply {
        let mut reply = Reply::new(code.0, self.epoch, self.leader.map_or(-1, |it| it.id));
        reply.fetched.high_watermark = -1;
        reply
    }

    pub(super) async fn ask<R: QuorumRequest>(&mut self, request: R) -> Attempt<Reply> {
        let response = self.client.ask(self.cluster.node, request, i16::MAX, TIMEOUT).await;
        response.map(R::reply).map_err(|failure| Miss::Late(failure.to_string()))
    }

    /// Like [`Self::ask`], for a request that must succeed.
    pub(super) async fn tell<R: QuorumRequest>(&mut self, request: R) -> Attempt<Reply> {
        match self.ask(request).await? {
            reply if reply.code == 0 => Ok(reply),
            reply => Err(Miss::Late(format!("it responded to {:?} with {reply}", R::API_KEY))),
        }
    }

    /// The node's epoch and leader, a moment from now.
    pub(super) async fn state(&mut self) -> Attempt<Reply> {
        sleep(QUIET).await;
        match self.ask(self.cluster.fenced_fetch()).await? {
            reply if reply.epoch >= Some(0) => Ok(reply),
            reply => Err(Miss::Late(format!("it names no epoch, and responds with {reply}"))),
        }
    }

    /// Waits until the node knows their epoch and leader. It gets no further response that could tell it.
    pub(super) async fn await_adoption(&mut self, after: &str) -> Attempt {
        let (began, expected) = (Instant::now(), self.reply(ErrorCode::FENCED_LEADER_EPOCH));
        loop {
            let found = self.state().await?;
            if (found.epoch, found.leader) == (expected.epoch, expected.leader) {
                return Ok(());
            }
            if began.elapsed() > PROMPTLY {
                return Err(Miss::Late(format!(
                    "after {after} it responds with {found}, instead of {expected}"
                )));
            }
        }
    }

    /// The next wanted request in their epoch. Those before it are refused.
    pub(super) async fn next(
        &mut self,
        what: &str,
        is_wanted: impl Fn(&Request) -> bool,
    ) -> Attempt<Request> {
        self.next_within(PROMPTLY, what, is_wanted).await
    }

    pub(super) async fn next_within(
        &mut self,
        limit: Duration,
        what: &str,
        is_wanted: impl Fn(&Request) -> bool,
    ) -> Attempt<Request> {
        let (deadline, mut why) = (Instant::now() + limit, format!("it sent no {what}"));
        while let Ok(Some(received)) = timeout_at(deadline, self.listeners.received.recv()).await {
            match received {
                Ok(request) if request.epoch == self.epoch && is_wanted(&request) => return Ok(request),
                Ok(request) if request.epoch < self.epoch => refuse_in_its_epoch(request),
                Ok(request) => self.refuse(request),
                Err(error) => why = format!("it sent no {what}, and an invalid request: {error}"),
            }
        }
        Err(Miss::Late(why))
    }

    /// One wanted request for each of these voters, in their order.
    pub(super) async fn one_each(
        &mut self,
        voters: &[Replica],
        what: &str,
        is_wanted: impl Fn(&Body) -> bool,
    ) -> Attempt<Vec<Request>> {
        let mut requests = Vec::from_iter(voters.iter().map(|_| None));
        let place = |request: &Request| voters.iter().position(|it| it.id == request.to);
        let began = Instant::now();
        while let Some(missing) = requests.iter().position(Option::is_none) {
            let what = format!("{what} to voter {}", voters[missing].id);
            if began.elapsed() > PROMPTLY {
                return Err(Miss::Late(format!("it sent no {what}")));
            }
            let request = self.next(&what, |it| place(it).is_some() && is_wanted(&it.body)).await?;
            let place = place(&request).unwrap_or_default();
            requests[place] = Some(request);
        }
        Ok(requests.into_iter().flatten().collect())
    }

    /// Gives neither a vote nor a record.
    pub(super) fn refuse(&self, request: Request) {
        let reply = match request.body {
            _ if request.epoch < self.epoch => self.reply(ErrorCode::FENCED_LEADER_EPOCH),
            _ if request.epoch > self.epoch => return,
            Body::Fetch { .. } | Body::FetchSnapshot { .. } => self.reply(ErrorCode::NOT_LEADER_OR_FOLLOWER),
            Body::Begin | Body::End { .. } => Reply::new(0, self.epoch, self.cluster.leader.id),
            Body::Vote { .. } => self.reply(ErrorCode::NONE),
        };
        request.respond(reply);
    }
}
