//! Checks the votes, epochs and high watermarks that pass the proxies.
//!
//! A proxy sees a message after it was sent and before it is received, but connections overtake each other. So two messages
//! are known to have been sent in order only if they share a connection, or if one responds to a request that passed after
//! the other. Every check relies on one of these, or on no order at all.

mod brokers;
mod kraft;
mod partitions;
mod zab;

use std::collections::BTreeMap;
use std::fmt;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use highwater_supervisor::proxy::Direction;
use highwater_wire::{ApiKey, Uuid};

use crate::message::{Fields, Kind, Message, Peer};
pub(crate) use brokers::Exit;

/// The most violations that are kept for a clause.
const VIOLATIONS_MAX: usize = 3;

/// How many of the latest epochs are remembered.
const EPOCHS_MAX: usize = 256;

const UNEXPECTED_IDS: &str = "their ids are not consecutive, or differ between clusters";

/// Given the address of a node's port, describes a connection that reaches the same port of any node without a proxy.
pub(crate) struct BypassSearch(pub(crate) Box<dyn Fn(SocketAddr) -> Option<String> + Send>);

impl fmt::Debug for BypassSearch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("BypassSearch")
    }
}

/// Messages that contradict a clause of the specifications.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Violation {
    /// The clause, such as `kraft/vote/1`.
    pub clause: &'static str,
    /// What happened.
    pub what: String,
    /// The messages that show it, oldest first.
    pub messages: Vec<PassedMessage>,
}

/// A message that has passed a proxy.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct PassedMessage {
    /// When it passed.
    pub at: Instant,
    /// A node such as `n1`, or `client`.
    pub from: String,
    /// Likewise.
    pub to: String,
    /// Its kind and fields, such as `Vote request epoch=3`.
    pub text: String,
}

impl fmt::Display for PassedMessage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} -> {}: {}", self.from, self.to, self.text)
    }
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.clause, self.what)?;
        let first = self.messages.first().map(|first| first.at);
        for message in &self.messages {
            let after = first.map_or(Duration::ZERO, |first| message.at.saturating_duration_since(first));
            write!(f, "\n  +{:.3}s {message}", after.as_secs_f64())?;
        }
        Ok(())
    }
}

/// One part of a message that has passed.
#[derive(Debug, Clone)]
struct Seen {
    from: Peer,
    to: Peer,
    /// Without its other parts.
    message: Arc<Message>,
}

impl Seen {
    fn new(from: Peer, to: Peer, message: &Arc<Message>, part: Option<&Fields>) -> Self {
        let is_small =
            message.parts.len() <= 1 && message.request.as_ref().is_none_or(|one| one.parts.len() <= 1);
        let message = match is_small {
            true => message.clone(),
            false => Arc::new(Message {
                common: message.common.clone(),
                parts: part.into_iter().cloned().collect(),
                at: message.at,
                ..Message::new(message.kind, message.side)
            }),
        };
        Self { from, to, message }
    }

    fn at(&self) -> Instant {
        self.message.at
    }

    /// The request that this responds to.
    fn request(&self) -> Option<Self> {
        Some(Self { from: self.to, to: self.from, message: self.message.request.clone()? })
    }
}

/// A value, and the message that showed it.
type Shown<T = i64> = (T, Seen);

/// What the checks remember of one connection.
#[derive(Debug)]
pub(crate) struct Link {
    server: i32,
    /// The server's own address.
    target: SocketAddr,
    accepted: Instant,
    /// Whether it has carried a message between nodes that the checks read.
    is_checked: bool,
    kraft: kraft::Link,
    partitions: partitions::Link,
    zab: zab::Link,
}

impl Link {
    pub(crate) fn new(server: i32, target: SocketAddr, accepted: Instant) -> Self {
        let (kraft, partitions, zab) = Default::default();
        Self { server, target, accepted, is_checked: false, kraft, partitions, zab }
    }
}

/// What the checks of all protocols share.
#[derive(Debug, Default)]
struct Findings {
    /// The nodes' numbers, by their ids in messages.
    nodes: BTreeMap<i32, i32>,
    /// When each node last lost its disk.
    wiped: BTreeMap<i32, Instant>,
    /// Whether majorities cannot be counted, because the voters can change or a message has passed unread.
    is_uncounted: bool,
    checked: BTreeMap<&'static str, u64>,
    violations: Vec<Violation>,
    /// Violations in the latest message that a connection which bypasses the proxies would explain.
    unconfirmed: Vec<Violation>,
}

impl Findings {
    /// Records a check. If it fails, `failure` says what happened and gives the messages.
    fn check(&mut self, clause: &'static str, holds: bool, failure: impl FnOnce() -> (String, Vec<Seen>)) {
        let violation = self.new_violation(clause, holds, failure);
        self.violations.extend(violation);
    }

    /// Like [`Self::check`], for a check that relies on seeing all messages between the nodes.
    fn check_counted(
        &mut self,
        clause: &'static str,
        holds: bool,
        failure: impl FnOnce() -> (String, Vec<Seen>),
    ) {
        if !self.is_uncounted {
            let violation = self.new_violation(clause, holds, failure);
            self.unconfirmed.extend(violation);
        }
    }

    fn new_violation(
        &mut self,
        clause: &'static str,
        holds: bool,
        failure: impl FnOnce() -> (String, Vec<Seen>),
    ) -> Option<Violation> {
        *self.checked.entry(clause).or_default() += 1;
        if holds || self.violations.iter().filter(|other| other.clause == clause).count() >= VIOLATIONS_MAX {
            return None;
        }
        let (what, mut shown) = failure();
        shown.sort_by_key(Seen::at);
        let describe = |seen: &Seen| seen.message.describe(seen.from, seen.to, &seen.message.parts);
        let is_new = !self.violations.iter().any(|other| other.what == what);
        is_new.then(|| Violation { clause, what, messages: shown.iter().map(describe).collect() })
    }

    /// Checks that a value is at least the previous one, which it then replaces.
    fn check_order(
        &mut self,
        clause: &'static str,
        last: &mut Option<Shown>,
        now: Shown,
        what: impl Fn() -> String,
    ) {
        if let Some((before, earlier)) = last {
            self.check(clause, now.0 >= *before, || {
                (
                    format!("{} went back from {before} to {}", what(), now.0),
                    vec![earlier.clone(), now.1.clone()],
                )
            });
        }
        *last = Some(now);
    }

    /// Checks that a leader is the one that was seen first.
    fn check_leader(
        &mut self,
        clause: &'static str,
        first: &Shown<i32>,
        now: &Shown<i32>,
        of: impl Fn() -> String,
    ) {
        self.check(clause, first.0 == now.0, || {
            (format!("n{} and n{} both lead {}", first.0, now.0, of()), vec![first.1.clone(), now.1.clone()])
        });
    }

    /// The node with this id.
    fn node(&self, id: Option<i64>) -> Option<i32> {
        self.nodes.get(&id?.try_into().ok()?).copied()
    }

    /// Whether a node still has the disk that it had when a connection was opened.
    fn has_same_disk(&self, node: i32, opened: Instant) -> bool {
        self.wiped.get(&node).is_none_or(|wiped| *wiped < opened)
    }
}

/// What is known of the latest epochs.
#[derive(Debug, Default)]
struct Epochs<T> {
    known: BTreeMap<i64, T>,
    /// The latest epoch when a node last lost its disk. It may vote again in all epochs up to this one.
    forgotten: Option<i64>,
}

impl<T: Default> Epochs<T> {
    /// `None` for an epoch that is too old.
    fn get(&mut self, epoch: i64) -> Option<&mut T> {
        self.known.entry(epoch).or_default();
        if self.known.len() > EPOCHS_MAX {
            self.known.pop_first();
        }
        self.known.get_mut(&epoch)
    }

    fn wiped(&mut self) {
        self.forgotten = self.known.keys().next_back().copied();
    }

    /// Whether every voter remembers what it did in an epoch.
    fn is_remembered(&self, epoch: i64) -> bool {
        Some(epoch) > self.forgotten
    }
}

/// A message between two nodes.
struct Passing<'a> {
    dialler: i32,
    server: i32,
    /// When their connection was opened.
    opened: Instant,
    direction: Direction,
    message: &'a Arc<Message>,
}

impl Passing<'_> {
    fn sender(&self) -> i32 {
        if self.direction == Direction::There { self.dialler } else { self.server }
    }

    fn seen(&self, part: Option<&Fields>) -> Seen {
        let receiver = if self.direction == Direction::There { self.server } else { self.dialler };
        Seen::new(Peer::Node(self.sender()), Peer::Node(receiver), self.message, part)
    }

    fn is(&self, api: ApiKey) -> bool {
        self.message.kind == Kind::Api(api.key())
    }
}

#[derive(Debug, Default)]
pub(crate) struct Checks {
    pub(crate) has_seen_zab: bool,
    has_seen_any: bool,
    pub(crate) bypass_search: Option<BypassSearch>,
    /// Why no majorities are counted, if the nodes could be set up so that they are.
    pub(crate) why_uncounted: Option<String>,
    findings: Findings,
    brokers: brokers::Brokers,
    kraft: kraft::Quorum,
    partitions: partitions::Partitions,
    zab: zab::Ensemble,
}

impl Checks {
    pub(crate) fn new(nodes: &[i32]) -> Self {
        Self {
            findings: Findings { nodes: nodes.iter().map(|id| (*id, *id)).collect(), ..Findings::default() },
            ..Self::default()
        }
    }

    pub(crate) fn observe(
        &mut self,
        link: &mut Link,
        dialler: Option<i32>,
        direction: Direction,
        message: &Arc<Message>,
    ) {
        self.has_seen_zab |= matches!(message.kind, Kind::Packet(_));
        self.has_seen_any = true;
        let findings = &mut self.findings;
        let is_vote = message.kind == Kind::Api(ApiKey::Vote.key());
        let is_to_node = findings.nodes.values().any(|node| *node == link.server);
        let Some(dialler) = dialler.filter(|_| is_to_node) else {
            findings.is_uncounted |= is_vote || matches!(message.kind, Kind::Packet(_));
            return;
        };
        let passing = Passing { dialler, server: link.server, opened: link.accepted, direction, message };
        match message.kind {
            Kind::Api(_) => {
                link.is_checked |= self.kraft.observe(findings, &mut link.kraft, &passing);
                self.partitions.observe(findings, &mut link.partitions, &passing);
                self.brokers.observe(findings, &passing);
            }
            Kind::Packet(_) | Kind::NewLeaderAck => {
                link.is_checked = true;
                self.zab.observe(findings, &mut link.zab, &passing);
            }
            _ => {}
        }
        self.confirm(link.target);
    }

    /// Looking for a bypass takes long, so it waits for a violation. The connection has then just been used.
    fn confirm(&mut self, target: SocketAddr) {
        let found = std::mem::take(&mut self.findings.unconfirmed);
        let search = self.bypass_search.as_ref().filter(|_| !found.is_empty());
        match search.and_then(|search| search.0(target)) {
            Some(bypass) => self.stop_counting_because(bypass),
            None => self.findings.violations.extend(found),
        }
    }

    fn stop_counting_because(&mut self, why: String) {
        self.stop_counting();
        self.why_uncounted.get_or_insert(why);
    }

    /// The node that a message means by this id.
    pub(crate) fn node(&self, id: i32) -> Option<i32> {
        self.findings.node(Some(id.into()))
    }

    pub(crate) fn set_ids(&mut self, ids: &BTreeMap<i32, i32>) {
        let nodes = BTreeMap::from_iter(ids.iter().map(|(node, id)| (*id, *node)));
        let findings = &mut self.findings;
        if findings.nodes.is_empty() || findings.nodes == nodes {
            return;
        }
        // What has passed so far was put down to the wrong nodes.
        (findings.nodes, findings.checked, findings.violations) = (nodes, BTreeMap::new(), Vec::new());
        (self.kraft, self.partitions, self.zab) = Default::default();
        self.brokers.forget();
        if self.has_seen_any {
            self.stop_counting_because(UNEXPECTED_IDS.to_owned());
        }
    }

    pub(crate) fn ignore_ids(&mut self) {
        self.findings.nodes.clear();
    }

    /// Notes that the rest of a connection passes unread.
    pub(crate) fn lose_sight_of(&mut self, link: &Link) {
        self.findings.is_uncounted |= link.is_checked;
    }

    pub(crate) fn stop_counting(&mut self) {
        self.findings.is_uncounted = true;
    }

    pub(crate) fn expect_eligible_leaders(&mut self) {
        self.brokers.has_eligible_leaders = true;
    }

    pub(crate) fn exited(&mut self, node: i32, exit: Exit) {
        self.brokers.exited(node, exit);
    }

    pub(crate) fn wiped(&mut self, node: i32) {
        self.brokers.exited(node, Exit::Unknown);
        self.findings.wiped.insert(node, highwater_net::event_time());
        self.kraft.wiped(node);
        self.zab.wiped(node);
    }

    pub(crate) fn has_just_diverged(&self, follower: i32, topic: Uuid, partition: i32) -> Option<bool> {
        self.partitions.has_just_diverged(follower, (topic, partition.into()))
    }

    pub(crate) fn violations(&self) -> Vec<Violation> {
        self.findings.violations.clone()
    }

    pub(crate) fn checked(&self) -> BTreeMap<&'static str, u64> {
        self.findings.checked.clone()
    }
}
