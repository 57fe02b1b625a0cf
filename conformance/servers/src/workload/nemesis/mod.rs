//! Injects faults, records them, and waits for the cluster while it watches the nodes.

mod clients;
mod disks;
mod security;

use std::collections::BTreeSet;
use std::pin::pin;
use std::time::Duration;

use fastrand::Rng;
use highwater_conformance_history::operation::{Action, Fault, Node, Outcome, Protocol};
use highwater_conformance_suite::scenario::Member;
use highwater_conformance_suite::targets::workload::WorkloadObserver;
use highwater_conformance_suite::targets::{self, Capability};
use highwater_proxy::{Messages, Rule, RuleId, Violation};
use tokio::time::{Instant, sleep, timeout};

use super::deadline::{Deadline, Expiry, POLL};
use super::files::{Files, compaction, torn};
use super::own_rule::OwnRule;
use super::servers::Servers;
use super::throttle::Throttle;
use super::{Completed, Context, KEEPS_RUNNING, RECOVERS, Requirement, Stop};
use crate::faults::Injection;
use crate::nodes::{Exit, Logs, Nodes, tells_of_taken_port};

/// How long a cluster without faults may take to serve, unless its nodes are known to start slowly.
pub(super) const RECOVERY: Duration = Duration::from_secs(60);

/// A node that takes longer to stop is killed. It may be waiting for a quorum.
const STOP_TIMEOUT: Duration = Duration::from_secs(15);

/// A wait in `until` that takes longer throttles the clients.
const THROTTLE_AFTER: Duration = Duration::from_secs(15);

pub(super) type Link = (Node, Node);

pub(super) struct Nemesis<'a, T> {
    context: Context<T>,
    /// `None` for someone else's cluster.
    nodes: Option<Servers>,
    can: BTreeSet<Capability>,
    goes_on: &'a dyn Fn() -> bool,
    pub(super) observer: &'a dyn WorkloadObserver,
    /// When the round ends in any case.
    end: Instant,
    down: BTreeSet<Node>,
    paused: BTreeSet<Node>,
    cut: BTreeSet<Link>,
    /// Whether a cut was checked for connections that bypass it.
    is_audited: bool,
    has_power_losses: bool,
    messages: Option<Messages>,
    /// The last rule, while any is set.
    rule: Option<RuleId>,
}

impl<'a, T: Protocol> Nemesis<'a, T> {
    pub(super) fn new(
        context: Context<T>,
        mut nodes: Option<Servers>,
        can: BTreeSet<Capability>,
        goes_on: &'a dyn Fn() -> bool,
        observer: &'a dyn WorkloadObserver,
        end: Instant,
    ) -> Self {
        nodes.iter_mut().filter_map(Servers::launched).for_each(Nodes::trust_cuts);
        Self {
            messages: nodes.as_ref().and_then(Servers::messages),
            rule: None,
            is_audited: false,
            has_power_losses: false,
            context,
            nodes,
            can,
            goes_on,
            observer,
            end,
            down: BTreeSet::new(),
            paused: BTreeSet::new(),
            cut: BTreeSet::new(),
        }
    }

    pub(super) fn all(&self) -> Vec<Node> {
        self.context.all_nodes()
    }

    /// Tells the user what the cluster is doing.
    pub(super) fn show(&self, activity: &str) {
        self.observer.progress(&format!("seed {}: {activity}", self.context.seed));
    }

    /// How many of the first nodes vote.
    pub(super) fn voters(&self) -> usize {
        self.context.voters
    }

    pub(super) fn others(&self, node: Node) -> Vec<Node> {
        self.all().into_iter().filter(|other| *other != node).collect()
    }

    pub(super) fn dedicated_controllers(&self) -> Vec<Node> {
        self.context.dedicated_controllers()
    }

    /// The other nodes. With dedicated controllers, only those with this one's role.
    pub(super) fn peers(&self, node: Node) -> Vec<Node> {
        let role = |node| self.context.is_only_controller(node);
        self.others(node).into_iter().filter(|other| role(*other) == role(node)).collect()
    }

    pub(super) fn can(&self, capability: Capability) -> bool {
        self.can.contains(&capability) && (capability != Capability::LostDisks || self.may_lose_data())
    }

    /// Whether one node of a healthy cluster may lose data.
    pub(super) fn may_lose_data(&self) -> bool {
        self.context.has_wipes
    }

    /// Rules that out, for a cluster that keeps something on one node only.
    pub(super) fn keep_disks(&mut self) {
        self.context.has_wipes = false;
    }

    fn launched(&mut self) -> Option<&mut Nodes> {
        self.nodes.as_mut()?.launched()
    }

    pub(super) fn open_logs(&mut self) -> Logs {
        self.launched().map(|nodes| nodes.open_logs()).unwrap_or_default()
    }

    /// Whether the launch file, if there is one, lets the suite send `srvr`.
    pub(super) fn may_send_srvr(&mut self) -> bool {
        self.launched().is_none_or(|nodes| nodes.file().has_srvr())
    }

    fn exit(&mut self) -> Option<Exit> {
        self.launched()?.exit
    }

    fn record(&self, action: Action, nodes: Vec<Node>, links: Vec<Link>) -> super::recorder::Pending<T> {
        self.context.recorder.begin("", None, T::from_fault(Fault { action, nodes, links, text: None }))
    }

    /// Does something to each of these nodes, as one fault.
    fn apply(&mut self, action: Action, to: Vec<Node>, injection: Injection) -> Result<(), Stop> {
        if to.is_empty() {
            return Ok(());
        }
        // Otherwise a wipe would hide that the node has exited.
        self.watch()?;
        let pending = self.record(action, to.clone(), Vec::new());
        self.inject(&to, injection)?;
        pending.ok(|_| {});
        Ok(())
    }

    fn inject(&mut self, to: &[Node], injection: Injection) -> Result<(), Stop> {
        let Some(servers) = &mut self.nodes else { return Ok(()) };
        Ok(to.iter().try_for_each(|node| servers.inject(member(*node), injection))?)
    }

    /// Marks running nodes as down, and returns them.
    fn take_down(&mut self, nodes: &[Node]) -> Vec<Node> {
        self.paused.retain(|node| !nodes.contains(node));
        nodes.iter().copied().filter(|node| self.down.insert(*node)).collect()
    }

    /// From now on, each node that is killed or stopped also loses power, if it can. Returns whether that was so before.
    pub(super) fn set_power_losses(&mut self, are_on: bool) -> bool {
        let are_on = are_on && self.can(Capability::LostTails);
        std::mem::replace(&mut self.has_power_losses, are_on)
    }

    /// Returns a line for the history.
    fn lose_power(&mut self, down: &[Node]) -> Result<Option<String>, Stop> {
        let Some(servers) = self.nodes.as_mut().filter(|_| self.has_power_losses) else { return Ok(None) };
        if let Servers::Launched(nodes) = servers
            && let Some(why) = nodes.nothing_to_lose()?
        {
            self.context.statuses.leave_out(format!("power losses ({why})"));
            return Ok(None);
        }
        Ok(Some(servers.lose_unflushed(down)?))
    }

    /// This and the other faults pass over nodes and links that are in that state already.
    pub(super) fn kill(&mut self, nodes: &[Node]) -> Result<(), Stop> {
        self.kill_during(nodes, "", |_| Ok(0)).map(drop)
    }

    /// Kills nodes in a power loss.
    pub(super) fn crash(&mut self, nodes: &[Node]) -> Result<(), Stop> {
        let before = self.set_power_losses(true);
        self.kill(nodes)?;
        self.set_power_losses(before);
        Ok(())
    }

    /// Kills nodes that serve, and leaves a [torn write](torn) in each of their logs.
    pub(super) fn kill_while_writing(&mut self, nodes: &[Node], rng: &mut Rng) -> Result<Completed, Stop> {
        let count = self.kill_during(nodes, "end in a torn write", |files| torn::tear(files, rng))?;
        let why = "no log under {{dir}} ends in an entry in Kafka's or ZooKeeper's format";
        Ok(if count > 0 { Ok(()) } else { Err(why.into()) })
    }

    /// Kills nodes, and leaves an [interrupted compaction](compaction) in each of their logs that has been cleaned.
    pub(super) fn kill_while_compacting(&mut self, nodes: &[Node], rng: &mut Rng) -> Result<(), Stop> {
        let what = "have the files of an interrupted compaction";
        let bytes_max = compaction::bytes_max(self.context.addresses.len(), &self.context.settings);
        self.kill_during(nodes, what, |files| compaction::interrupt(files, bytes_max, rng)).map(drop)
    }

    /// Returns how many logs `change` has changed in all. The history says `what` they now do.
    pub(super) fn kill_during(
        &mut self,
        nodes: &[Node],
        what: &str,
        mut change: impl FnMut(&dyn Files) -> std::io::Result<usize>,
    ) -> Result<usize, Stop> {
        // Otherwise a kill would hide that the node has exited.
        self.watch()?;
        let (running, mut count) = (self.take_down(nodes), 0);
        if running.is_empty() {
            return Ok(0);
        }
        let pending = self.record(Action::Kill, running.clone(), Vec::new());
        self.inject(&running, Injection::Kill)?;
        let mut texts = Vec::from_iter(self.lose_power(&running)?);
        for node in running {
            count += self.with_files(node, &mut change)?;
        }
        texts.extend((count > 0).then(|| format!("{count} logs {what}")));
        pending.ok(|op| describe(op, (!texts.is_empty()).then(|| texts.join("; "))));
        Ok(count)
    }

    /// Stops a node cleanly if it can be, and otherwise kills it. Returns whether it has exited by itself.
    pub(super) async fn stop(&mut self, node: Node) -> Result<bool, Stop> {
        self.stop_within(node, STOP_TIMEOUT).await
    }

    /// Like [`Self::stop`], with another time until the kill.
    pub(super) async fn stop_within(&mut self, node: Node, time: Duration) -> Result<bool, Stop> {
        if !self.can(Capability::GracefulStop) {
            return self.kill(&[node]).map(|()| false);
        }
        if self.take_down(&[node]).is_empty() {
            return Ok(false);
        }
        self.watch()?;
        let pending = self.record(Action::Stop, vec![node], Vec::new());
        let stopped = match &mut self.nodes {
            Some(nodes) => nodes.stop_within(node, time).await,
            None => Ok(true),
        };
        let has_exited = stopped?;
        let text = self.lose_power(&[node])?;
        let described = |op: &mut T| describe(op, text);
        match has_exited {
            true => pending.ok(described),
            false => {
                pending.end(Outcome::Unknown, Some("it did not exit, and was killed".to_owned()), described)
            }
        }
        Ok(has_exited)
    }

    /// A node that is down loses power, if it can.
    pub(super) fn power_off(&mut self, node: Node) -> Result<(), Stop> {
        let before = self.set_power_losses(true);
        let text = self.lose_power(&[node]);
        self.set_power_losses(before);
        if let Some(text) = text? {
            self.record(Action::Stop, vec![node], Vec::new()).ok(|op| describe(op, Some(text)));
        }
        Ok(())
    }

    pub(super) fn start(&mut self, nodes: &[Node]) -> Result<(), Stop> {
        let down = nodes.iter().copied().filter(|node| self.down.remove(node)).collect();
        self.apply(Action::Start, down, Injection::Start)
    }

    pub(super) fn wipe(&mut self, node: Node) -> Result<(), Stop> {
        self.down.remove(&node);
        self.paused.remove(&node);
        self.apply(Action::Wipe, vec![node], Injection::Wipe)
    }

    pub(super) fn pause(&mut self, nodes: &[Node]) -> Result<(), Stop> {
        let awake = nodes
            .iter()
            .copied()
            .filter(|node| !self.down.contains(node) && self.paused.insert(*node))
            .collect();
        self.apply(Action::Pause, awake, Injection::Pause)
    }

    pub(super) fn resume(&mut self, nodes: &[Node]) -> Result<(), Stop> {
        let paused = nodes.iter().copied().filter(|node| self.paused.remove(node)).collect();
        self.apply(Action::Resume, paused, Injection::Resume)
    }

    pub(super) fn cut(&mut self, links: &[Link]) -> Result<(), Stop> {
        let whole = links.iter().copied().filter(|link| self.cut.insert(*link)).collect();
        self.set_links(Action::Cut, whole, Injection::Cut)?;
        let is_first = !self.cut.is_empty() && !std::mem::replace(&mut self.is_audited, true);
        if let Some(why) = is_first.then(|| self.leaking_cut()).flatten() {
            self.can.remove(&Capability::Links);
            self.context.statuses.leave_out(why);
        }
        Ok(())
    }

    /// Describes a connection that bypasses one of the current cuts. Looking takes too long to do it for each cut.
    fn leaking_cut(&mut self) -> Option<String> {
        match self.launched()?.audit() {
            Err(targets::Fault::Unsupported(why)) => Some(why),
            _ => None,
        }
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

    pub(super) fn has_cuts(&self) -> bool {
        !self.cut.is_empty()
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
            self.inject(&[from], injection(member(to)))?;
        }
        pending.ok(|_| {});
        Ok(())
    }

    /// See [`Servers::files`].
    pub(super) fn files(&self, node: Node) -> Option<Box<dyn Files>> {
        self.nodes.as_ref()?.files(node)
    }

    /// The host and number of a port in the launch file, without its proxy.
    pub(super) fn port(&self, node: Node, name: &str) -> Option<(String, u16)> {
        self.nodes.as_ref()?.port(node, name)
    }

    /// See [`ProxyPorts::close`](crate::proxy_ports::ProxyPorts::close).
    pub(super) fn close_proxies(&self, node: Node, name: &str) -> Vec<(String, u16)> {
        self.nodes.iter().flat_map(|nodes| nodes.close_proxies(node, name)).collect()
    }

    /// Whether the nodes' messages pass through proxies.
    pub(super) fn has_proxies(&self) -> bool {
        self.messages.is_some()
    }

    pub(super) fn messages(&self) -> Option<Messages> {
        self.messages.clone()
    }

    /// Sets a rule for single messages, in the text form of `highwater-proxy`. It lasts until [`release`](Self::release).
    pub(super) fn add_rule(&mut self, text: &str) -> Result<(), Stop> {
        let rule = self.record_rule(text)?;
        self.rule = self.messages.as_ref().map(|messages| messages.add(rule));
        Ok(())
    }

    /// Like [`Self::add_rule`], for a rule that must end before the others.
    pub(super) fn add_own_rule(&mut self, text: &str) -> Result<OwnRule, Stop> {
        let messages =
            self.messages().ok_or_else(|| Stop::Inconclusive(format!("no proxies for {text:?}")))?;
        Ok(OwnRule::new(messages, self.record_rule(text)?))
    }

    /// Writes into the history that the caller's own rules have ended. Some checks wait for that.
    pub(super) fn record_release(&self) {
        self.record_text(Action::Release, None);
    }

    /// Writes a rule into the history, for a caller that sets it itself.
    pub(super) fn record_rule(&self, text: &str) -> Result<Rule, Stop> {
        let rule: Rule = text
            .parse()
            .map_err(|error| Stop::Inconclusive(format!("the suite's rule {text:?}: {error}")))?;
        self.record_text(Action::Rule, Some(rule.to_string()));
        Ok(rule)
    }

    /// Waits until the last rule has matched, for at most `limit`. Returns the message's sender and receiver, if they are nodes.
    pub(super) async fn await_match(&mut self, limit: Duration) -> Option<Vec<Node>> {
        let status = timeout(limit, self.messages.as_ref()?.until_matched(self.rule?)).await.ok()??;
        Some(
            status
                .sender
                .into_iter()
                .chain(status.receiver)
                .filter(|node| self.all().contains(node))
                .collect(),
        )
    }

    /// Clears all rules, and delivers what they held.
    pub(super) fn release(&mut self) {
        if let (Some(messages), Some(rule)) = (self.messages.clone(), self.rule.take()) {
            let status = messages.remove(rule);
            messages.clear();
            self.record_text(
                Action::Release,
                Some(format!(
                    "messages that the rule matched: {}",
                    status.map_or(0, |status| status.matched)
                )),
            );
        }
    }

    fn record_text(&self, action: Action, text: Option<String>) {
        let fault = Fault { action, nodes: Vec::new(), links: Vec::new(), text };
        self.context.recorder.begin("", None, T::from_fault(fault)).ok(|_| {});
    }

    /// What the proxies found wrong in the messages between the nodes.
    pub(super) fn violations(&self) -> Vec<Violation> {
        self.messages.as_ref().map(Messages::violations).unwrap_or_default()
    }

    /// See [`Nodes::checks_left_out`].
    pub(super) fn checks_left_out(&mut self) -> Option<String> {
        self.launched()?.checks_left_out()
    }

    /// Ends all faults but the rules for messages.
    pub(super) fn repair(&mut self) -> Result<(), Stop> {
        self.heal()?;
        self.resume(&self.all())?;
        self.start(&self.all())
    }

    /// Records that every replica is in sync, and that only clean restarts follow.
    pub(super) fn recovered(&self) {
        self.record_text(Action::Recovered, None);
    }

    /// Fails if the round cannot go on.
    fn watch(&mut self) -> Result<(), Stop> {
        let checked = self.nodes.as_mut().map_or(Ok(()), Servers::check);
        let why = match checked {
            Err(targets::Fault::Broken(why))
                if why.contains("exited unexpectedly")
                    && self.exit() != Some(Exit::Killed)
                    && (self.exit() == Some(Exit::Crashed) || !tells_of_taken_port(&why)) =>
            {
                return Err(Stop::Violated(KEEPS_RUNNING, why));
            }
            Err(fault) => return Err(fault.into()),
            Ok(()) if !(self.goes_on)() => "the run was interrupted".to_owned(),
            Ok(()) if self.context.recorder.is_full() => {
                "the servers returned more data than a history can hold".to_owned()
            }
            Ok(()) if Instant::now() >= self.end => {
                return Err(Stop::Overloaded(
                    "the servers are too slow to finish the round in time".to_owned(),
                ));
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
        attempt: impl AsyncFnMut() -> Result<R, String>,
    ) -> Result<R, Stop> {
        self.require(RECOVERS, what, attempt).await
    }

    /// Like [`Self::until`], for another clause.
    pub(super) async fn require<R>(
        &mut self,
        requirement: Requirement,
        what: &str,
        attempt: impl AsyncFnMut() -> Result<R, String>,
    ) -> Result<R, Stop> {
        self.require_within(RECOVERY, requirement, what, attempt).await
    }

    /// Like [`Self::require`], with another limit.
    pub(super) async fn require_within<R>(
        &mut self,
        limit: Duration,
        requirement: Requirement,
        what: &str,
        mut attempt: impl AsyncFnMut() -> Result<R, String>,
    ) -> Result<R, Stop> {
        let mut deadline = Deadline::new(
            limit.max(self.launched().map_or(Duration::ZERO, |nodes| nodes.ready_timeout()) / 2),
        );
        let mut throttle = None;
        loop {
            self.watch().map_err(|stop| match stop {
                // Kafka exits if it cannot register within a minute. No delay explains a crash.
                Stop::Violated(_, why)
                    if throttle.is_some() && deadline.was_slow() && self.exit() != Some(Exit::Crashed) =>
                {
                    Stop::Overloaded(format!("the machine was overloaded, and {why}"))
                }
                stop => stop,
            })?;
            if deadline.elapsed() > THROTTLE_AFTER {
                throttle.get_or_insert_with(Throttle::new);
                self.show(&format!("has waited {} s for {what}", deadline.elapsed().as_secs()));
            }
            let cause = match deadline.attempt(pin!(attempt()), &mut || self.launched()?.run_delays()).await {
                Some(Ok(result)) => return Ok(result),
                Some(Err(cause)) => cause,
                None => "no response".to_owned(),
            };
            if let Err(expiry) = deadline.wait(&mut || self.launched()?.run_delays()).await {
                let found = format!("waited {} s for {what}: {cause}", deadline.elapsed().as_secs());
                return Err(match expiry {
                    // Someone else's cluster may have faults of its own.
                    Expiry::Due if self.nodes.is_none() => Stop::Inconclusive(found),
                    Expiry::Due => match self.leaking_cut() {
                        Some(why) => Stop::Inconclusive(format!("{found}. That may be due to {why}")),
                        None => Stop::Violated(requirement, found),
                    },
                    Expiry::Overloaded => Stop::Overloaded(format!(
                        "{found}; the machine was overloaded, so run it again on a quieter one"
                    )),
                });
            }
        }
    }
}

fn describe<T: Protocol>(op: &mut T, text: Option<String>) {
    if let Some(fault) = op.as_fault() {
        *op = T::from_fault(Fault { text, ..fault.clone() });
    }
}

fn member(node: Node) -> Member {
    Member(u8::try_from(node).unwrap_or(u8::MAX))
}
