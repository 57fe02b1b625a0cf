//! Injects faults, records them, and waits for the cluster while it watches the nodes.

use std::collections::BTreeSet;
use std::time::Duration;

use highwater_conformance_history::operation::{Action, Fault, Node, Protocol};
use highwater_conformance_suite::scenario::Member;
use highwater_conformance_suite::targets::{self, Capability};
use tokio::time::{Instant, sleep, timeout};

use super::deadline::{Deadline, Expiry, POLL};
use super::{Context, Stop};
use crate::faults::Injection;
use crate::nodes::{Nodes, tells_of_taken_port};

/// How long a cluster without faults may take to serve, unless its nodes are known to start slowly.
const RECOVERY: Duration = Duration::from_secs(60);

/// A node that takes longer to stop is killed. It may be waiting for a quorum.
const STOP_TIMEOUT: Duration = Duration::from_secs(15);

/// The longest that one attempt in `until` may take.
const ATTEMPT_MAX: Duration = Duration::from_secs(30);

pub(super) type Link = (Node, Node);

pub(super) struct Nemesis<'a, T> {
    context: Context<T>,
    /// `None` for someone else's cluster.
    nodes: Option<Nodes>,
    can: BTreeSet<Capability>,
    goes_on: &'a dyn Fn() -> bool,
    /// When the round ends in any case.
    end: Instant,
    down: BTreeSet<Node>,
    paused: BTreeSet<Node>,
    cut: BTreeSet<Link>,
}

impl<'a, T: Protocol> Nemesis<'a, T> {
    pub(super) fn new(
        context: Context<T>,
        nodes: Option<Nodes>,
        can: BTreeSet<Capability>,
        goes_on: &'a dyn Fn() -> bool,
        end: Instant,
    ) -> Self {
        Self {
            context,
            nodes,
            can,
            goes_on,
            end,
            down: BTreeSet::new(),
            paused: BTreeSet::new(),
            cut: BTreeSet::new(),
        }
    }

    pub(super) fn all(&self) -> Vec<Node> {
        self.context.nodes()
    }

    pub(super) fn others(&self, node: Node) -> Vec<Node> {
        self.all().into_iter().filter(|other| *other != node).collect()
    }

    pub(super) fn can(&self, capability: Capability) -> bool {
        self.can.contains(&capability) && (capability != Capability::LostDisks || self.context.has_wipes)
    }

    fn record(&self, action: Action, nodes: Vec<Node>, links: Vec<Link>) -> super::recorder::Pending<T> {
        self.context.recorder.begin("", None, T::from_fault(Fault { action, nodes, links, text: None }))
    }

    /// Does something to each of these nodes, as one fault.
    fn apply(
        &mut self,
        action: Action,
        to: Vec<Node>,
        mut how: impl FnMut(&mut Nodes, Node) -> Result<(), targets::Fault>,
    ) -> Result<(), Stop> {
        if to.is_empty() {
            return Ok(());
        }
        // Otherwise a kill would hide that the node has exited.
        self.watch()?;
        let pending = self.record(action, to.clone(), Vec::new());
        for node in to {
            self.nodes
                .iter_mut()
                .try_for_each(|nodes| how(nodes, node))
                .map_err(|fault| Stop::Inconclusive(fault.to_string()))?;
        }
        pending.ok(|_| {});
        Ok(())
    }

    /// Marks running nodes as down, and returns them.
    fn take_down(&mut self, nodes: &[Node]) -> Vec<Node> {
        self.paused.retain(|node| !nodes.contains(node));
        nodes.iter().copied().filter(|node| self.down.insert(*node)).collect()
    }

    /// This and the other faults pass over nodes and links that are in that state already.
    pub(super) fn kill(&mut self, nodes: &[Node]) -> Result<(), Stop> {
        let running = self.take_down(nodes);
        self.apply(Action::Kill, running, Nodes::kill)
    }

    /// Stops a node cleanly if it can be, and otherwise kills it.
    pub(super) fn stop(&mut self, node: Node) -> Result<(), Stop> {
        let (running, is_clean) = (self.take_down(&[node]), self.can(Capability::GracefulStop));
        self.apply(Action::Stop, running, |nodes, node| {
            if is_clean { nodes.stop_within(node, STOP_TIMEOUT).map(drop) } else { nodes.kill(node) }
        })
    }

    pub(super) fn start(&mut self, nodes: &[Node]) -> Result<(), Stop> {
        let down = nodes.iter().copied().filter(|node| self.down.remove(node)).collect();
        self.apply(Action::Start, down, Nodes::start)
    }

    pub(super) fn wipe(&mut self, node: Node) -> Result<(), Stop> {
        self.down.remove(&node);
        self.paused.remove(&node);
        self.apply(Action::Wipe, vec![node], |nodes, node| nodes.inject(member(node), Injection::Wipe))
    }

    pub(super) fn pause(&mut self, nodes: &[Node]) -> Result<(), Stop> {
        let awake = nodes
            .iter()
            .copied()
            .filter(|node| !self.down.contains(node) && self.paused.insert(*node))
            .collect();
        self.apply(Action::Pause, awake, |nodes, node| nodes.inject(member(node), Injection::Pause))
    }

    pub(super) fn resume(&mut self, nodes: &[Node]) -> Result<(), Stop> {
        let paused = nodes.iter().copied().filter(|node| self.paused.remove(node)).collect();
        self.apply(Action::Resume, paused, |nodes, node| nodes.inject(member(node), Injection::Resume))
    }

    pub(super) fn cut(&mut self, links: &[Link]) -> Result<(), Stop> {
        let whole = links.iter().copied().filter(|link| self.cut.insert(*link)).collect();
        self.set_links(Action::Cut, whole, Injection::Cut)
    }

    /// Cuts all links between these nodes and the others.
    pub(super) fn isolate(&mut self, nodes: &[Node]) -> Result<(), Stop> {
        let others: Vec<Node> = self.all().into_iter().filter(|other| !nodes.contains(other)).collect();
        self.cut(
            &nodes
                .iter()
                .flat_map(|&node| others.iter().flat_map(move |&other| [(node, other), (other, node)]))
                .collect::<Vec<_>>(),
        )
    }

    /// Heals all links.
    pub(super) fn heal(&mut self) -> Result<(), Stop> {
        let cut = std::mem::take(&mut self.cut).into_iter().collect();
        self.set_links(Action::Heal, cut, Injection::Heal)
    }

    fn set_links(
        &mut self,
        action: Action,
        links: Vec<Link>,
        injection: fn(Member) -> Injection,
    ) -> Result<(), Stop> {
        if links.is_empty() {
            return Ok(());
        }
        let pending = self.record(action, Vec::new(), links.clone());
        for (from, to) in links {
            let done =
                self.nodes.iter_mut().try_for_each(|nodes| nodes.inject(member(from), injection(member(to))));
            self.tolerate_bypass(done).map_err(|fault| Stop::Inconclusive(fault.to_string()))?;
        }
        pending.ok(|_| {});
        Ok(())
    }

    /// No check relies on a cut, so one that leaks is only worth a note.
    fn tolerate_bypass(&mut self, result: Result<(), targets::Fault>) -> Result<(), targets::Fault> {
        let Err(targets::Fault::Unsupported(why)) = result else { return result };
        if self.can.remove(&Capability::Links) {
            self.context.statuses.leave_out(why);
        }
        Ok(())
    }

    /// Ends all faults.
    pub(super) fn repair(&mut self) -> Result<(), Stop> {
        self.heal()?;
        self.resume(&self.all())?;
        self.start(&self.all())
    }

    /// Records that every replica is in sync, and that only clean restarts follow.
    pub(super) fn recovered(&self) {
        self.record(Action::Recovered, Vec::new(), Vec::new()).ok(|_| {});
    }

    /// Fails if the round cannot go on.
    fn watch(&mut self) -> Result<(), Stop> {
        let checked = self.nodes.as_mut().map_or(Ok(()), Nodes::check);
        let why = match self.tolerate_bypass(checked) {
            // Signal 9 is the machine's doing, such as for lack of memory.
            Err(targets::Fault::Broken(why))
                if why.contains("exited unexpectedly")
                    && !why.contains("SIGKILL")
                    && !tells_of_taken_port(&why) =>
            {
                return Err(Stop::Exit(why));
            }
            Err(fault) => fault.to_string(),
            Ok(()) if !(self.goes_on)() => "the run was interrupted".to_owned(),
            Ok(()) if self.context.recorder.is_full() => {
                "the servers returned more data than a history can hold".to_owned()
            }
            Ok(()) if Instant::now() >= self.end => {
                "the servers are too slow to finish the round in time".to_owned()
            }
            Ok(()) => {
                return self.context.statuses.panic().map_or(Ok(()), |panic| Err(Stop::Inconclusive(panic)));
            }
        };
        Err(Stop::Inconclusive(why))
    }

    pub(super) async fn sleep(&mut self, time: Duration) -> Result<(), Stop> {
        let end = Instant::now() + time;
        while Instant::now() < end {
            self.watch()?;
            sleep(POLL.min(end - Instant::now())).await;
        }
        Ok(())
    }

    /// Waits until something is so, for at most `limit`. Returns whether it is.
    pub(super) async fn wait_for(
        &mut self,
        limit: Duration,
        mut is_so: impl AsyncFnMut() -> bool,
    ) -> Result<bool, Stop> {
        let end = Instant::now() + limit;
        while Instant::now() < end {
            if timeout(limit, is_so()).await == Ok(true) {
                return Ok(true);
            }
            self.sleep(POLL).await?;
        }
        Ok(false)
    }

    /// Repeats something that a cluster without faults must soon allow. `attempt` fails with the cause.
    pub(super) async fn until<R>(
        &mut self,
        what: &str,
        mut attempt: impl AsyncFnMut() -> Result<R, String>,
    ) -> Result<R, Stop> {
        let mut deadline =
            Deadline::new(RECOVERY.max(self.nodes.as_ref().map_or(Duration::ZERO, Nodes::ready_timeout) / 2));
        loop {
            self.watch()?;
            let cause = match timeout(ATTEMPT_MAX, attempt()).await {
                Ok(Ok(result)) => return Ok(result),
                Ok(Err(cause)) => cause,
                Err(_) => "no response".to_owned(),
            };
            if let Err(expiry) = deadline.wait().await {
                let found = format!("waited {} s for {what}: {cause}", deadline.elapsed().as_secs());
                return Err(match expiry {
                    // Someone else's cluster may have faults of its own.
                    Expiry::Due if self.nodes.is_none() => Stop::Inconclusive(found),
                    Expiry::Due => Stop::NoRecovery(found),
                    Expiry::Overloaded => Stop::Inconclusive(format!(
                        "{found}; the machine was overloaded, so run it again on a quieter one"
                    )),
                });
            }
        }
    }
}

fn member(node: Node) -> Member {
    Member(u8::try_from(node).unwrap_or(u8::MAX))
}
