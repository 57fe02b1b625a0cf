//! Helps an adapter's author by trying each declared capability, act by act, and checking each response.
//!
//! This is not a conformance test: the cases decide whether elections are safe. It checks that the adapter
//! itself can be trusted: roles match the acts performed, epochs increase, a delivered message is gone,
//! message ids are never reused, acts on things that do not exist are refused, a down node has no view, the
//! same seed gives the same run, and `build` leaves nothing of the previous system.
//!
//! [`Inspector`] checks every response against everything known so far. Each kind of system has its own file
//! of checks. The first malformed response ends the check, since later responses cannot be matched to their
//! requests.
//!
//! **Not here**: whether writes reach the disk. A crash that loses nothing looks like one that had nothing to
//! lose.

mod cluster;
mod ensemble;
mod live;
mod quorum;
mod voters;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::process::{Exchange, Limits, Misbehaviour, Process};
use super::protocol::{Act, ErrorKind, VERSION};
use super::{AdapterInfo, EnvironmentAct, hello_of, typed};
use crate::scenario::{Kind, Member, Role};
use crate::targets::{Capability, Capability as C, Envelope, NodeView, Setup};

const ONE: Member = Member(1);
const TWO: Member = Member(2);
const THREE: Member = Member(3);
const ALL: [Member; 3] = [ONE, TWO, THREE];

/// The maximum number of polls, 100 ms apart.
const LOOKS_MAX: usize = 600;

/// The client timeout.
const WITHIN_MS: u64 = 20_000;
/// The maximum number of consecutive flushes.
const FLUSHES_MAX: usize = 20;

/// The result of checking an adapter.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub struct Report {
    /// The system's name, if the adapter got as far as reporting it.
    pub name: Option<String>,
    /// The capabilities it declares.
    pub capabilities: BTreeSet<Capability>,
    /// One finding per act.
    pub findings: Vec<Finding>,
    /// The error that ended the check early.
    pub broke: Option<String>,
}

/// An act, its response, and the judgement on it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub struct Finding {
    /// The part of the check that was running.
    pub part: &'static str,
    /// The line sent.
    pub sent: String,
    /// The line received.
    pub came: String,
    /// Whether the response is valid.
    pub judgement: Validity,
}

/// Whether a response is valid.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Validity {
    /// Valid.
    Sense,
    /// Invalid. Holds what was expected.
    Nonsense(String),
}

impl Report {
    /// Whether everything that the adapter declares passed the check.
    pub fn is_fine(&self) -> bool {
        self.broke.is_none() && self.wrong().count() == 0
    }

    /// The findings with an invalid response.
    pub fn wrong(&self) -> impl Iterator<Item = &Finding> {
        self.findings.iter().filter(|finding| finding.judgement != Validity::Sense)
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let words = |promised: bool| {
            let listed = Capability::ALL.iter().filter(|one| self.capabilities.contains(one) == promised);
            let words: Vec<&str> = listed.map(|one| one.word()).collect();
            if words.is_empty() { "nothing".to_owned() } else { words.join(", ") }
        };
        let name = self.name.as_deref().unwrap_or("an adapter without a name");
        writeln!(f, "{name}, protocol version {VERSION}")?;
        writeln!(f, "promises:         {}", words(true))?;
        writeln!(f, "does not promise: {}", words(false))?;
        let mut part = "";
        for finding in &self.findings {
            if finding.part != part {
                part = finding.part;
                writeln!(f, "\n{part}")?;
            }
            writeln!(f, "{finding}")?;
        }
        writeln!(f)?;
        for finding in self.wrong() {
            writeln!(f, "{finding}")?;
        }
        if let Some(broke) = &self.broke {
            writeln!(f, "BROKE OFF: {broke}")?;
        }
        let wrong = self.wrong().count();
        let sense = self.findings.len() - wrong;
        write!(f, "{} responses: {sense} make sense, {wrong} do not", self.findings.len())
    }
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { part, sent, came, judgement } = self;
        match judgement {
            Validity::Sense => write!(f, "  ok     {sent}\n         {came}"),
            Validity::Nonsense(expected) => {
                write!(f, "  WRONG  {sent}\n         {came}\n         expected {expected} ({part})")
            }
        }
    }
}

/// Starts an adapter, checks everything it declares, and stops it.
pub fn check(command: &str, limits: Limits) -> Report {
    let report = Report { name: None, capabilities: BTreeSet::new(), findings: Vec::new(), broke: None };
    let process = match Process::start(command, limits) {
        Ok(process) => process,
        Err(misbehaviour) => return Report { broke: Some(misbehaviour.to_string()), ..report },
    };
    let known = Known::default();
    let mut inspector = Inspector { process, part: "hello", report, known, sleeps: false };
    let broke = inspector.try_all().err();
    Report { broke: broke.map(|misbehaviour| misbehaviour.to_string()), ..inspector.report }
}

/// What is known about the most recently built system.
#[derive(Default)]
struct Known {
    /// The last view of each node.
    views: BTreeMap<Member, NodeView>,
    /// Every message that has ever been in flight.
    messages: BTreeMap<u64, Envelope>,
    /// The ids of those that are no longer in flight.
    gone: BTreeSet<u64>,
}

/// All nodes except one.
fn others(node: Member) -> Vec<Member> {
    ALL.into_iter().filter(|other| *other != node).collect()
}

/// Sends requests and checks the responses.
struct Inspector {
    process: Process,
    part: &'static str,
    report: Report,
    known: Known,
    /// Whether the adapter may leave `pass` to the suite, as a live library may.
    sleeps: bool,
}

/// The first malformed response ends the check.
type CheckResult<T> = Result<T, Misbehaviour>;

impl Inspector {
    fn has(&self, capability: Capability) -> bool {
        self.report.capabilities.contains(&capability)
    }

    fn try_all(&mut self) -> CheckResult<()> {
        let exchange = self.call(Act::Hello { versions: vec![VERSION] })?;
        let AdapterInfo { hello, .. } =
            hello_of(&exchange).map_err(|expected| self.process.rejects(&exchange, &expected))?;
        (self.report.name, self.report.capabilities) = (Some(hello.name), hello.capabilities);
        self.consistency();
        if self.has(C::Quorum) {
            self.try_quorum()?;
            if self.has(C::VoterChanges) {
                self.try_voters()?;
            }
        }
        if self.has(C::Live) {
            self.try_live()?;
        }
        if self.has(C::Cluster) {
            self.try_cluster()?;
        }
        if self.has(C::Ensemble) || self.has(C::Candidates) {
            self.try_ensemble()?;
        }
        self.leave()
    }

    /// Checks that capabilities that belong together are declared together.
    fn consistency(&mut self) {
        let is_live = self.has(C::Live);
        self.judge(
            is_live || [C::Quorum, C::Cluster, C::Ensemble, C::Candidates].iter().any(|kind| self.has(*kind)),
            "one of the capabilities quorum, live, cluster, ensemble and candidates; without one, nothing can be checked",
        );
        self.judge(
            !self.has(C::Messages) || self.has(C::Pull) != self.has(C::Push),
            "one of pull and push: who sends first when records are replicated",
        );
        self.judge(
            !self.has(C::Timers) || self.has(C::PreVote) || self.has(C::NoPreVote),
            "pre-vote, no-pre-vote or both: how candidates begin",
        );
        self.judge(
            !self.has(C::LostTails) || self.has(C::Processes),
            "processes, which lost-tails needs: a crashed node must restart",
        );
    }

    fn call(&mut self, call: impl Into<Act>) -> CheckResult<Exchange> {
        let exchange = self.process.ask(call.into())?;
        self.record(exchange.sent.clone(), exchange.came());
        Ok(exchange)
    }

    fn record(&mut self, sent: String, came: String) {
        self.report.findings.push(Finding { part: self.part, sent, came, judgement: Validity::Sense });
    }

    /// Unless `is_so`, marks the last response as wrong and records what was expected.
    fn judge(&mut self, is_so: bool, expected: impl Into<String>) {
        if let Some(last) = self.report.findings.last_mut().filter(|_| !is_so) {
            last.judgement = match std::mem::replace(&mut last.judgement, Validity::Sense) {
                Validity::Sense => Validity::Nonsense(expected.into()),
                Validity::Nonsense(earlier) => Validity::Nonsense(format!("{earlier}; {}", expected.into())),
            };
        }
    }

    /// Performs an act that must succeed, and returns its result.
    fn get<T: DeserializeOwned>(&mut self, call: impl Into<Act>) -> CheckResult<Option<T>> {
        let result = match self.call(call)?.answer {
            Ok(ok) => typed(&ok),
            Err(_) => Err("success: the capability is declared, and nothing prevents it".to_owned()),
        };
        Ok(result.map_err(|expected| self.judge(false, expected)).ok())
    }

    /// Performs an act that must succeed.
    fn done(&mut self, act: impl Into<Act>) -> CheckResult<bool> {
        self.get::<()>(act).map(|done| done.is_some())
    }

    /// Performs an act that must be refused.
    fn refused(&mut self, act: impl Into<Act>, why: &str) -> CheckResult<()> {
        let exchange = self.call(act)?;
        let is_refused = exchange.answer.is_err_and(|error| error.kind == ErrorKind::Refused);
        self.judge(is_refused, format!("an error of the kind refused: {why}"));
        Ok(())
    }

    /// Builds a new quorum.
    fn build(&mut self, pre_vote: bool) -> CheckResult<bool> {
        self.build_of(&Setup { quorum: ALL.to_vec(), pre_vote, seed: 1, ..Setup::default() })
    }

    /// Builds a new system.
    fn build_of(&mut self, setup: &Setup) -> CheckResult<bool> {
        self.known = Known::default();
        let is_built = self.done(Act::Build(setup.clone()))?;
        self.judge(is_built, "a system, which the other checks need");
        Ok(is_built)
    }

    /// Lets 100 ms pass before the next poll, and discards the findings since `so_far`.
    fn passes(&mut self, so_far: usize) -> CheckResult<bool> {
        self.report.findings.truncate(so_far);
        let pass = EnvironmentAct::Pass { ms: 100 };
        let passes = if self.sleeps {
            if self.call(pass)?.answer.is_err() {
                std::thread::sleep(std::time::Duration::from_millis(100));
            }
            true
        } else {
            self.done(pass)?
        };
        if passes {
            self.report.findings.truncate(so_far);
        }
        Ok(passes)
    }

    /// Polls, letting time pass, until the response is as expected. Only the last poll is recorded.
    fn wait<T: DeserializeOwned>(
        &mut self,
        call: impl Into<Act>,
        expected: &str,
        is_so: impl Fn(&T) -> bool,
    ) -> CheckResult<Option<T>> {
        let (call, so_far) = (call.into(), self.report.findings.len());
        for _ in 0..LOOKS_MAX {
            let exchange = self.call(call.clone())?;
            let found = exchange.answer.ok().and_then(|ok| typed(&ok).ok()).filter(&is_so);
            if found.is_some() {
                return Ok(found);
            }
            if !self.passes(so_far)? {
                return Ok(None);
            }
        }
        self.call(call)?;
        self.judge(false, format!("{expected}, within {} s", LOOKS_MAX / 10));
        Ok(None)
    }

    /// Delivers all pending flushes, then checks and returns the messages in flight.
    fn pending(&mut self) -> CheckResult<Vec<Envelope>> {
        let mut pending = self.under_way()?;
        for _ in 0..FLUSHES_MAX {
            let flush = pending.iter().find(|envelope| envelope.kind == Kind::Flush).cloned();
            let Some(flush) = flush else { break };
            self.deliver(&flush)?;
            pending = self.under_way()?;
        }
        Ok(pending)
    }

    fn under_way(&mut self) -> CheckResult<Vec<Envelope>> {
        let pending: Vec<Envelope> = self.get(Act::Pending)?.unwrap_or_default();
        let ids: BTreeSet<u64> = pending.iter().map(|envelope| envelope.id).collect();
        self.judge(ids.len() == pending.len(), "a unique id for each message");
        for envelope in &pending {
            let id = envelope.id;
            self.judge(
                !self.known.gone.contains(&id),
                format!("no message {id}, which was delivered or lost before"),
            );
            let first = self.known.messages.entry(id).or_insert_with(|| envelope.clone());
            let is_same = (first.kind, first.from, first.to) == (envelope.kind, envelope.from, envelope.to);
            let (kind, from, to) = (first.kind.word(), first.from, first.to);
            self.judge(is_same, format!("message {id} to be the same {kind} from {from} to {to}"));
            self.judge(
                (envelope.from == envelope.to) == (envelope.kind == Kind::Flush),
                format!("message {id} to go to another node than its sender, or to be a flush"),
            );
        }
        // A message that vanished without being delivered or lost went down with a node.
        let all: Vec<u64> = self.known.messages.keys().copied().collect();
        self.known.gone.extend(all.into_iter().filter(|id| !ids.contains(id)));
        Ok(pending)
    }

    /// Delivers a message and records it as gone.
    fn deliver(&mut self, envelope: &Envelope) -> CheckResult<bool> {
        let done = self.done(Act::Deliver { message: envelope.id })?;
        if done {
            self.known.gone.insert(envelope.id);
        }
        Ok(done)
    }

    /// Checks and returns the view of a running node.
    fn up(&mut self, node: Member) -> CheckResult<Option<NodeView>> {
        let Some(view) = self.get::<Option<NodeView>>(Act::View { node })? else { return Ok(None) };
        self.judge(view.is_some(), format!("a view of {node}, which is up"));
        let Some(view) = view else { return Ok(None) };
        let (start, end) = (view.log_start, view.log_end());
        self.judge(view.committed <= end, format!("committed to be at most {end}, where its log ends"));
        let epochs: Vec<u64> = view.log.iter().map(|entry| entry.epoch).collect();
        self.judge(epochs.is_sorted(), "epochs in the log that do not go back");
        self.judge(
            epochs.iter().all(|epoch| *epoch <= view.epoch),
            format!("no entry of a later epoch than its own, {}", view.epoch),
        );
        self.judge(
            view.role != Role::Leader || view.leader == Some(node),
            format!("a leader to name itself as the leader, {node}"),
        );
        self.judge(
            view.role != Role::Follower || view.leader.is_some(),
            "a follower to name its leader; one that knows no leader is unattached",
        );
        if let Some(before) = self.known.views.get(&node).cloned() {
            self.judge(
                view.epoch >= before.epoch,
                format!("an epoch of at least {}, as before", before.epoch),
            );
            self.judge(start >= before.log_start, format!("a log from {} on, or later", before.log_start));
        }
        self.known.views.insert(node, view.clone());
        Ok(Some(view))
    }

    /// Checks that a node is down.
    fn down(&mut self, node: Member) -> CheckResult<()> {
        if let Some(view) = self.get::<Option<NodeView>>(Act::View { node })? {
            self.judge(view.is_none(), format!("null, since {node} is down"));
        }
        Ok(())
    }

    /// The last check: the adapter answers `bye` and exits.
    fn leave(&mut self) -> CheckResult<()> {
        self.part = "bye";
        let (exchange, status) = self.process.bye()?;
        self.record(exchange.sent.clone(), format!("{}, and it ended ({status})", exchange.came()));
        let is_fine = exchange.answer.is_ok() && status.success();
        self.judge(is_fine, "\"ok\":null, and exit status 0");
        Ok(())
    }
}
