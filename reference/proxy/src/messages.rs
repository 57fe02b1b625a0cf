//! The handle on a cluster's proxies: its rules, the messages that they hold, and the results of the checks.

use std::collections::BTreeMap;
use std::fmt;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Condvar, Mutex, PoisonError, mpsc};
use std::time::Duration;

use highwater_supervisor::links::Links;
use highwater_supervisor::proxy::{Route, serve_with};
use highwater_wire::Uuid;
use tokio::net::TcpListener;
use tokio::sync::{Notify, Semaphore, oneshot};

use crate::checks::{BypassSearch, Checks, Exit, Violation};
use crate::message::{Field, Message, Peer, Value};
use crate::protocols::{Topics, election_dialler};
use crate::rule::Action;
use crate::{Rule, lock};

/// The bytes that all large messages in memory may have together.
const LARGE_BYTES_MAX: usize = 256 << 20;

/// The most messages that are held. If one more is to be held, the oldest is dropped.
const HELD_MAX: usize = 1024;

/// The most connections that repeat a request at one time.
const REPEATS_MAX: usize = 64;

/// The number of a rule. They count from 1.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RuleId(pub u64);

impl fmt::Display for RuleId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// Identifies a held message.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct HeldId(u64);

/// A rule, and what it has matched.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct RuleStatus {
    /// Its number.
    pub id: RuleId,
    /// The rule.
    pub rule: Rule,
    /// How many messages it has matched.
    pub matched: u64,
    /// The first of them, such as `n2 -> n3: NEWLEADER-ACK zxid=0x200000000 epoch=2`.
    pub first: Option<String>,
    /// The node that sent that message, unless a client did.
    pub sender: Option<i32>,
    /// The node that it was sent to, unless that was a client.
    pub receiver: Option<i32>,
}

/// A message that is held or delayed.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Held {
    /// Identifies it.
    pub id: HeldId,
    /// The rule that holds it.
    pub rule: RuleId,
    /// Its description.
    pub message: String,
    /// Whether its receiver has closed the connection, so that it can no longer be delivered.
    pub is_lost: bool,
    /// Its fields `last-epoch` and `offset`. In a vote or a fetch request they tell where the sender's log ends.
    #[doc(hidden)]
    pub log_end: Option<(u64, u64)>,
}

/// Tells the holder of a message to deliver it, and takes its confirmation. Dropping this drops the message.
type Release = oneshot::Sender<mpsc::Sender<()>>;

/// The holder's end of a [`Release`].
pub(crate) struct Holding {
    pub(crate) id: HeldId,
    pub(crate) release: oneshot::Receiver<mpsc::Sender<()>>,
}

#[derive(Debug, Default)]
struct State {
    rules: BTreeMap<RuleId, RuleStatus>,
    held: BTreeMap<HeldId, (Held, Release)>,
    last_rule: u64,
    last_held: u64,
}

impl State {
    fn active(&mut self) -> impl Iterator<Item = &mut RuleStatus> {
        self.rules.values_mut().filter(|status| status.rule.count.is_none_or(|count| status.matched < count))
    }

    /// Releases the held messages of one rule, or of all. Returns how many were not lost.
    fn release(&mut self, rule: Option<RuleId>) -> usize {
        let (released, kept): (BTreeMap<_, _>, _) = std::mem::take(&mut self.held)
            .into_iter()
            .partition(|(_, (held, _))| rule.is_none_or(|rule| held.rule == rule));
        self.held = kept;
        released.into_values().filter_map(|(_, release)| release.send(mpsc::channel().0).ok()).count()
    }
}

#[derive(Debug)]
pub(crate) struct Shared {
    state: Mutex<State>,
    /// Whether any rule can still match.
    has_rules: AtomicBool,
    /// These two wake the threads and the tasks that wait for a match.
    changed: (Condvar, Notify),
    pub(crate) checks: Mutex<Checks>,
    pub(crate) topics: Topics,
    pub(crate) large_bytes: Arc<Semaphore>,
    pub(crate) repeats: Arc<Semaphore>,
}

impl Shared {
    fn change<T>(&self, change: impl FnOnce(&mut State) -> T) -> T {
        let mut state = lock(&self.state);
        let result = change(&mut state);
        self.has_rules.store(state.active().next().is_some(), Ordering::SeqCst);
        self.changed.0.notify_all();
        self.changed.1.notify_waiters();
        result
    }

    pub(crate) fn has_rules(&self) -> bool {
        self.has_rules.load(Ordering::SeqCst)
    }

    /// Whether a rule matches a message, as far as its peers are known.
    pub(crate) fn may_match(&self, message: &Message, from: Option<Peer>, to: Option<Peer>) -> bool {
        lock(&self.state).active().any(|status| status.rule.matches(message, from, to))
    }

    /// Applies the oldest rule that matches and that `prepare` accepts. A message that is to be held is listed
    /// before anyone learns of the match.
    pub(crate) fn apply<T>(
        &self,
        message: &Message,
        (from, to): (Peer, Peer),
        mut prepare: impl FnMut(&Rule) -> Option<T>,
    ) -> Option<(Action, T, Option<Holding>)> {
        self.change(|state| {
            let describe = |rule: &Rule| {
                let chosen = message.parts.iter().filter(|part| rule.chooses(part, message));
                message.describe(from, to, &chosen.cloned().collect::<Vec<_>>()).to_string()
            };
            let node = |peer| if let Peer::Node(id) = peer { Some(id) } else { None };
            let number = |field| u64::try_from(message.parts.first()?.number(field)?).ok();
            let mut applied = None;
            for status in state.active().filter(|status| status.rule.matches(message, Some(from), Some(to))) {
                // A rule that only watches leaves the message to the others.
                if status.rule.action != Action::Watch {
                    let Some(prepared) = applied.is_none().then(|| prepare(&status.rule)).flatten() else {
                        continue;
                    };
                    applied = Some((status.id, status.rule.action, prepared, describe(&status.rule)));
                }
                status.matched += 1;
                if status.first.is_none() {
                    status.first = Some(describe(&status.rule));
                    (status.sender, status.receiver) = (node(from), node(to));
                }
            }
            let (rule, action, prepared, message) = applied?;
            let holding = matches!(action, Action::Hold | Action::Delay(_) | Action::Copy).then(|| {
                if state.held.len() >= HELD_MAX {
                    let lost =
                        state.held.values().find(|(_, release)| release.is_closed()).map(|(held, _)| held.id);
                    let oldest = lost.or_else(|| state.held.keys().next().copied());
                    oldest.and_then(|id| state.held.remove(&id));
                }
                state.last_held += 1;
                let (id, (sender, release)) = (HeldId(state.last_held), oneshot::channel());
                let log_end = number(Field::LastEpoch).zip(number(Field::Offset));
                state.held.insert(id, (Held { id, rule, message, is_lost: false, log_end }, sender));
                Holding { id, release }
            });
            Some((action, prepared, holding))
        })
    }

    /// Removes a message that is no longer held from the list.
    pub(crate) fn unlist(&self, id: HeldId) {
        lock(&self.state).held.remove(&id);
    }
}

/// The messages that pass the proxies of one cluster. Clones share them, and any thread can use one.
#[derive(Debug, Clone)]
pub struct Messages(Arc<Shared>);

impl Messages {
    /// Creates the handle for a cluster of these nodes. The ids must be those that the nodes use for themselves, and all
    /// their connections with each other must pass its proxies.
    pub fn new(nodes: &[i32]) -> Self {
        Self(Arc::new(Shared {
            state: Mutex::default(),
            has_rules: AtomicBool::new(false),
            changed: Default::default(),
            checks: Mutex::new(Checks::new(nodes)),
            topics: Topics::default(),
            large_bytes: Arc::new(Semaphore::new(LARGE_BYTES_MAX)),
            repeats: Arc::new(Semaphore::new(REPEATS_MAX)),
        }))
    }

    /// Runs a proxy until its task ends.
    pub async fn serve(self, listener: TcpListener, route: Route, links: Links) {
        self.serve_on(listener.into(), route, links).await;
    }

    /// Like [`Self::serve`], on a listener that may be simulated.
    pub async fn serve_on(self, listener: highwater_net::TcpListener, route: Route, links: Links) {
        let shared = self.0.clone();
        let sender = move |said: &[u8]| lock(&shared.checks).node(election_dialler(said)?);
        let forward = move |connection, read, ends| self.0.clone().forward(connection, read, ends);
        serve_with(listener, route, links, Arc::new(forward), Arc::new(sender)).await;
    }

    /// Adds a rule. If several match a message, the oldest applies.
    pub fn add(&self, rule: Rule) -> RuleId {
        self.0.change(|state| {
            state.last_rule += 1;
            let id = RuleId(state.last_rule);
            state
                .rules
                .insert(id, RuleStatus { id, rule, matched: 0, first: None, sender: None, receiver: None });
            id
        })
    }

    /// All rules that have not been removed, including those that have matched all their messages.
    pub fn rules(&self) -> Vec<RuleStatus> {
        lock(&self.0.state).rules.values().cloned().collect()
    }

    /// Blocks until a rule has matched. `None` if it has not within this time, or is removed.
    pub fn wait(&self, rule: RuleId, within: Duration) -> Option<RuleStatus> {
        let is_waiting = |state: &mut State| state.rules.get(&rule).is_some_and(|status| status.matched == 0);
        let waited = self.0.changed.0.wait_timeout_while(lock(&self.0.state), within, is_waiting);
        let (state, _) = waited.unwrap_or_else(PoisonError::into_inner);
        state.rules.get(&rule).filter(|status| status.matched > 0).cloned()
    }

    /// Like [`Self::wait`], for a task, and without a time limit.
    pub async fn until_matched(&self, rule: RuleId) -> Option<RuleStatus> {
        loop {
            let changed = self.0.changed.1.notified();
            match lock(&self.0.state).rules.get(&rule) {
                Some(status) if status.matched == 0 => {}
                status => return status.cloned(),
            }
            changed.await;
        }
    }

    /// The messages that are held or delayed, oldest first.
    pub fn held(&self) -> Vec<Held> {
        let current =
            |(held, release): &(Held, Release)| Held { is_lost: release.is_closed(), ..held.clone() };
        lock(&self.0.state).held.values().map(current).collect()
    }

    /// Releases the messages that a rule holds, and returns how many of them can be delivered. The rule stays.
    pub fn release(&self, rule: RuleId) -> usize {
        lock(&self.0.state).release(Some(rule))
    }

    /// Releases one message, and blocks until it has been sent on. Returns false if it is lost, or not sent in time.
    pub fn deliver(&self, message: HeldId, within: Duration) -> bool {
        let (confirm, confirmed) = mpsc::channel();
        let held = lock(&self.0.state).held.remove(&message);
        held.is_some_and(|(_, release)| release.send(confirm).is_ok())
            && confirmed.recv_timeout(within).is_ok()
    }

    /// Drops a held message. If it is still on its connection, that closes.
    pub fn discard(&self, message: HeldId) {
        self.0.unlist(message);
    }

    /// Removes a rule, and releases what it holds. Returns its final status.
    pub fn remove(&self, rule: RuleId) -> Option<RuleStatus> {
        self.0.change(|state| {
            state.release(Some(rule));
            state.rules.remove(&rule)
        })
    }

    /// Removes all rules, and releases all messages.
    pub fn clear(&self) {
        self.0.change(|state| {
            state.release(None);
            state.rules.clear();
        });
    }

    /// Removes all rules, and drops all held messages.
    pub fn discard_all(&self) {
        self.0.change(|state| {
            state.held.clear();
            state.rules.clear();
        });
    }

    /// Tells the checks that a node has lost its disk. Call it while the node is down.
    pub fn wiped(&self, node: i32) {
        lock(&self.0.checks).wiped(node);
    }

    /// Tells the checks that a node was killed. Call it while the node is down.
    #[doc(hidden)]
    pub fn killed(&self, node: i32) {
        lock(&self.0.checks).exited(node, Exit::Killed);
    }

    /// Like [`Self::killed`], for a node that was told to stop. If it has not exited by itself, it was killed after that.
    #[doc(hidden)]
    pub fn stopped(&self, node: i32, has_exited: bool) {
        lock(&self.0.checks).exited(node, if has_exited { Exit::Stopped } else { Exit::Unknown });
    }

    /// Tells the checks that the cluster has eligible leader replicas, so that a broker must report a clean stop (KIP-966).
    #[doc(hidden)]
    pub fn expect_eligible_leaders(&self) {
        lock(&self.0.checks).expect_eligible_leaders();
    }

    /// Turns off the checks that count a majority, because the voters can change.
    pub fn allow_voter_changes(&self) {
        lock(&self.0.checks).stop_counting();
    }

    /// Sets what is asked when a count of votes or fetches falls short. `search` gets the address of the port at which that
    /// happened. If it describes a connection that bypasses the proxies there, nothing is violated, and the counting ends.
    #[doc(hidden)]
    pub fn search_bypasses_with(&self, search: impl Fn(SocketAddr) -> Option<String> + Send + 'static) {
        lock(&self.0.checks).bypass_search = Some(BypassSearch(Box::new(search)));
    }

    /// Why no majorities are counted, if a bypass or unexpected ids are the cause.
    #[doc(hidden)]
    pub fn why_uncounted(&self) -> Option<String> {
        lock(&self.0.checks).why_uncounted.clone()
    }

    /// Gives each node's id in messages, if that is not its number. If this corrects the ids after a message has passed, the checks
    /// begin anew, without those that count a majority. It does not undo [`Self::ignore_ids`].
    #[doc(hidden)]
    pub fn set_ids(&self, ids: &BTreeMap<i32, i32>) {
        lock(&self.0.checks).set_ids(ids);
    }

    /// Lets rules match a topic by its name in messages that have only its id, even if no message with both has passed.
    #[doc(hidden)]
    pub fn name_topic(&self, id: Uuid, name: &str) {
        self.0.topics.learn(id, Value::text(name));
    }

    /// Turns off all checks, and stops trusting the ids in messages. For nodes that call themselves by other ids than their
    /// proxies do, or that get forged messages.
    pub fn ignore_ids(&self) {
        lock(&self.0.checks).ignore_ids();
    }

    /// The first few violations of each clause.
    pub fn violations(&self) -> Vec<Violation> {
        lock(&self.0.checks).violations()
    }

    /// Whether a packet between a ZooKeeper leader and a learner has passed.
    pub fn has_seen_zab(&self) -> bool {
        lock(&self.0.checks).has_seen_zab
    }

    /// Whether the last response to a follower about a partition had a diverging epoch. `None` if none has passed.
    #[doc(hidden)]
    pub fn has_just_diverged(&self, follower: i32, topic: Uuid, partition: i32) -> Option<bool> {
        lock(&self.0.checks).has_just_diverged(follower, topic, partition)
    }

    /// How often each clause has been checked.
    pub fn checked(&self) -> BTreeMap<&'static str, u64> {
        lock(&self.0.checks).checked()
    }
}
