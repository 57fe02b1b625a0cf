//! A cluster of Zab cores. Each step is checked against the properties of `specs/zab.md`.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{Hash, Hasher};

use highwater_core::zab::{
    Config, Effect, Input, Link, Notification, OpenError, Packet, Reason, RoleName, Rules, Timer, Zab,
};
use highwater_core::{ServerId, Zxid};
use highwater_lab::host::{ZabHost, ZabRecord};
use highwater_lab::invariant::{commits_agree, on_majority};
use highwater_lab::{Cluster, Lab};

use crate::zab::show;

/// A transaction. Values are unique.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) struct Txn {
    pub(crate) zxid: Zxid,
    pub(crate) value: String,
}

impl ZabRecord for Txn {
    fn zxid(&self) -> Zxid {
        self.zxid
    }
}

#[derive(Debug, Clone)]
pub(crate) struct Member {
    pub(crate) config: Config,
    pub(crate) host: ZabHost<Txn>,
    /// How many transactions it has applied.
    delivered: usize,
    /// The highest `delivered` at which it has begun serving since it started.
    delivered_most: usize,
    pub(crate) slow_disk: bool,
    starts: u32,
}

pub(crate) type Envelope = highwater_lab::transcript::Envelope<ServerId, Body>;

#[derive(Debug, Clone, Hash)]
pub(crate) enum Body {
    Notice(Notification),
    /// A connection attempt.
    Call,
    Packet {
        link: Link,
        packet: Packet,
        txns: Vec<Txn>,
    },
    /// The other end has closed the connection.
    End {
        link: Link,
    },
}

/// The violated property, and how.
pub(crate) type Violation = String;

#[derive(Debug, Clone)]
pub(crate) struct World {
    pub(crate) lab: Lab<ServerId, Envelope>,
    pub(crate) rules: Rules,
    pub(crate) members: BTreeMap<ServerId, Member>,
    links: BTreeMap<Link, (ServerId, ServerId)>,
    /// Connections so far for each pair, so that link numbers do not depend on other pairs.
    connections: BTreeMap<(ServerId, ServerId), u64>,
    /// All transactions that were ever delivered.
    pub(crate) committed: Vec<Txn>,
    /// The epoch in which each of these was first delivered.
    delivered_in: Vec<u32>,
    proposed: BTreeMap<Zxid, String>,
    /// The leader of each epoch.
    leaders: BTreeMap<u32, ServerId>,
    /// The servers that accepted an epoch, by epoch, leader and the leader's incarnation.
    accepted: BTreeMap<(u32, ServerId, u32), BTreeSet<ServerId>>,
    /// Connections on which the leader has received LearnerInfo.
    introduced: BTreeSet<Link>,
    values: u32,
}

impl World {
    pub(crate) fn new(rules: Rules) -> Self {
        Self {
            lab: Lab::new(0),
            rules,
            members: BTreeMap::new(),
            links: BTreeMap::new(),
            connections: BTreeMap::new(),
            committed: Vec::new(),
            delivered_in: Vec::new(),
            proposed: BTreeMap::new(),
            leaders: BTreeMap::new(),
            accepted: BTreeMap::new(),
            introduced: BTreeSet::new(),
            values: 0,
        }
    }

    /// Adds a server with a blank disk, which is not started.
    pub(crate) fn add(&mut self, config: Config) {
        let host = ZabHost::default();
        let member = Member { config, host, delivered: 0, delivered_most: 0, slow_disk: false, starts: 0 };
        self.members.insert(member.config.me, member);
    }

    pub(crate) fn member(&mut self, id: ServerId) -> &mut Member {
        self.members.get_mut(&id).expect("a member")
    }

    pub(crate) fn start(&mut self, id: ServerId) -> Result<(), OpenError> {
        let member = self.members.get_mut(&id).expect("a member");
        member.delivered = member.host.count_through(member.host.snapshot);
        member.delivered_most = member.delivered;
        member.starts += 1;
        let zab = member.host.open(member.config.clone(), self.rules, self.lab.now)?;
        self.lab.story.tell(|| format!("{id} starts with {}", show::state(zab)));
        self.lab.start(id);
        self.carry_out(id, &[]);
        Ok(())
    }

    /// Restarts a server. It is a violation if it rejects its own disk.
    pub(crate) fn restart(&mut self, id: ServerId) {
        if let Err(error) = self.start(id) {
            self.violate("epochs-in-order", format!("{id} cannot start: {error}"));
        }
    }

    /// Stops a server. It loses its unflushed transactions, but the messages that it sent stay in flight.
    pub(crate) fn crash(&mut self, id: ServerId) {
        let host = self.host_mut(id);
        let lost = host.crash(host.log.flushed);
        self.lab.crash(id);
        let losing = if lost.is_empty() { String::new() } else { format!(", losing {}", show::txns(&lost)) };
        self.lab.story.tell(|| format!("{id} stops{losing}"));
        self.lab.queue.retain(|envelope| {
            envelope.to != id && !matches!(envelope.body, Body::Call if envelope.from == id)
        });
        let links: Vec<Link> = self
            .links
            .iter()
            .filter(|(_, ends)| ends.0 == id || ends.1 == id)
            .map(|(&link, _)| link)
            .collect();
        links.into_iter().for_each(|link| self.hang_up(link, id));
    }

    /// Breaks a connection. Its messages are lost, and both ends find out.
    pub(crate) fn cut(&mut self, link: Link) {
        if let Some((learner, leader)) = self.links.remove(&link) {
            self.lab.queue.retain(|envelope| envelope.body.link() != Some(link));
            for (from, to) in [(learner, leader), (leader, learner)] {
                self.lab.send(Envelope { from, to, body: Body::End { link } });
            }
        }
    }

    pub(crate) fn open_links(&self) -> Vec<Link> {
        self.links.keys().copied().collect()
    }

    pub(crate) fn link_between(&self, one: ServerId, other: ServerId) -> Option<Link> {
        let joins = |ends: &(ServerId, ServerId)| *ends == (one, other) || *ends == (other, one);
        self.links.iter().find(|(_, ends)| joins(ends)).map(|(&link, _)| link)
    }

    pub(crate) fn expire(&mut self, id: ServerId, timer: Timer) {
        self.act(id, &[], |zab, now| zab.expire(now, timer));
    }

    pub(crate) fn input(&mut self, id: ServerId, input: Input) {
        self.act(id, &[], |zab, now| zab.handle(now, input));
    }

    /// Proposes transactions. Returns false if the server does not lead.
    pub(crate) fn propose(&mut self, id: ServerId, values: &[&str]) -> bool {
        let (count, mut values) = (values.len() as u32, values.iter());
        let txn = |zxid| Txn { zxid, value: values.next().expect("a value for each").to_string() };
        let appended = self.call(id, |host, now| host.append(now, count, txn).map(<[Txn]>::to_vec));
        if let Some(txns) = &appended {
            self.lab.story.tell(|| format!("{id} proposes {}", show::txns(txns)));
            for txn in txns {
                if let Some(known) = self.proposed.insert(txn.zxid, txn.value.clone()) {
                    self.violate("integrity", format!("{} is {known} and {}", txn.zxid, txn.value));
                }
            }
        }
        self.carry_out(id, &[]);
        appended.is_some()
    }

    /// Proposes one transaction of a new value.
    pub(crate) fn propose_any(&mut self, id: ServerId) -> bool {
        self.values += 1;
        let value = format!("v{}", self.values);
        self.propose(id, &[&value])
    }

    /// Takes a snapshot, and drops the log that it covers.
    pub(crate) fn snapshot(&mut self, id: ServerId) {
        let host = self.host_mut(id);
        let Some(zab) = &mut host.core else { return };
        // A snapshot must not be ahead of the log on disk.
        let through = zab.committed().min(zab.history().flushed());
        host.snapshot = host.snapshot.max(zab.forget_through(through));
        let through = host.snapshot;
        self.lab.story.tell(|| format!("{id} has a snapshot through {through}"));
    }

    /// Makes this server send a snapshot to learners that lack anything committed so far.
    pub(crate) fn spare_log(&mut self, id: ServerId) {
        if let Some(zab) = &mut self.host_mut(id).core {
            zab.send_log_from(zab.committed());
        }
    }

    /// Drops a message. If it is on a connection, the connection breaks.
    pub(crate) fn lose(&mut self, index: usize) {
        if let Some(link) = self.lab.queue[index].body.link() {
            return self.cut(link);
        }
        let envelope = self.lab.queue.remove(index);
        self.lab.story.tell(|| envelope.show("-x"));
        if matches!(envelope.body, Body::Call) {
            self.input(envelope.from, Input::Refused { to: envelope.to });
        }
    }

    fn other_end(&self, link: Link, id: ServerId) -> Option<ServerId> {
        self.links.get(&link).map(|&(learner, leader)| if learner == id { leader } else { learner })
    }

    /// One end closes a connection. The other receives what is in flight, and then finds out.
    fn hang_up(&mut self, link: Link, id: ServerId) {
        if let Some(other) = self.other_end(link, id) {
            self.links.remove(&link);
            self.lab.send(Envelope { from: id, to: other, body: Body::End { link } });
        }
        self.lab.queue.retain(|envelope| envelope.to != id || envelope.body.link() != Some(link));
    }

    /// A line for each server.
    pub(crate) fn status(&self) -> String {
        let line = |(id, member): (&ServerId, &Member)| {
            let state = member.host.core.as_ref().map_or_else(|| "down".to_owned(), show::state);
            let epochs = member.host.epochs;
            let committed =
                member.host.log.records[..member.delivered.min(member.host.log.records.len())].last();
            let committed = committed.map_or(Zxid::ZERO, |txn| txn.zxid);
            let log = show::txns(&member.host.log.records);
            format!(
                "{id} {state}, epochs {}/{}, log {log}, committed {committed}\n",
                epochs.accepted, epochs.current
            )
        };
        self.members.iter().map(line).collect()
    }
}

impl Cluster for World {
    type Id = ServerId;
    type Event = Envelope;
    type Host = ZabHost<Txn>;

    fn lab_mut(&mut self) -> &mut Lab<ServerId, Envelope> {
        &mut self.lab
    }

    fn host(&self, id: ServerId) -> &Self::Host {
        &self.members[&id].host
    }

    fn host_mut(&mut self, id: ServerId) -> &mut Self::Host {
        &mut self.member(id).host
    }

    fn has_slow_disk(&self, id: ServerId) -> bool {
        self.members[&id].slow_disk
    }

    fn role(zab: &Zab) -> Option<String> {
        Some(show::state(zab))
    }

    /// A cut delays messages, and a connection delivers them in order.
    fn can_happen(&self, index: usize) -> bool {
        let envelope = &self.lab.queue[index];
        let link = envelope.body.link();
        let is_before = |earlier: &Envelope| earlier.to == envelope.to && earlier.body.link() == link;
        self.lab.reaches(envelope.from, envelope.to)
            && (link.is_none() || !self.lab.queue.iter().take(index).any(is_before))
    }

    fn on_event(&mut self, envelope: Envelope) {
        let (from, to) = (envelope.from, envelope.to);
        let is_up = self.core(to).is_some();
        self.lab.story.tell(|| envelope.show(if is_up { "->" } else { "-x" }));
        match envelope.body {
            Body::Notice(notification) if is_up => self.input(to, Input::Notification { from, notification }),
            Body::Notice(_) => self.input(from, Input::Unreachable { server: to }),
            Body::Call if is_up => {
                let count = self.connections.entry((from, to)).or_default();
                *count += 1;
                let link = Link(u64::from(from.0) << 40 | u64::from(to.0) << 32 | *count);
                self.links.insert(link, (from, to));
                self.input(from, Input::Connected { link, to });
            }
            Body::Call => self.input(from, Input::Refused { to }),
            Body::Packet { link, packet, txns } => {
                self.note_packet((from, to), link, &packet);
                self.act(to, &txns, |zab, now| zab.handle(now, Input::Packet { link, packet }));
            }
            Body::End { link } => self.input(to, Input::Broken { link }),
        }
    }

    fn on_effect(&mut self, id: ServerId, effect: Effect, arrived: &[Txn]) {
        if self.lab.story.is_recording()
            && let Some(text) = show::effect(&effect)
        {
            self.lab.story.tell(|| format!("  {id} {text}"));
        }
        let member = self.member(id);
        match effect {
            Effect::Truncate { .. } if member.delivered > member.host.log.records.len() => {
                self.violate("committed-log-monotonicity", format!("{id} cuts what it has delivered"));
            }
            Effect::Restore { .. } => member.delivered = arrived.len(),
            Effect::Committed { through } => {
                member.delivered = member.host.count_through(through);
                self.note_delivered(id);
            }
            Effect::Notify { to, notification } => {
                let body = Body::Notice(notification);
                if !self.lab.reaches(id, to) {
                    // Only the latest undeliverable notification is kept.
                    let is_same = |old: &Envelope| {
                        old.from == id && old.to == to && matches!(old.body, Body::Notice(_))
                    };
                    self.lab.queue.retain(|old| !is_same(old));
                }
                self.lab.send(Envelope { from: id, to, body });
            }
            Effect::Connect { to } => self.lab.send(Envelope { from: id, to, body: Body::Call }),
            Effect::Send { link, packet } => {
                let txns = member.host.read(&packet, member.delivered);
                if let Packet::LeaderInfo { epoch } = packet {
                    self.note_proposed_epoch(id, epoch);
                }
                if let Some(to) = self.other_end(link, id) {
                    self.lab.send(Envelope { from: id, to, body: Body::Packet { link, packet, txns } });
                }
            }
            Effect::Close { link, reason } => {
                if matches!(reason, Reason::Gap | Reason::Unexpected | Reason::CannotTruncate) {
                    self.violate("stream-continuous", format!("{id} closes: {reason}"));
                }
                self.hang_up(link, id);
            }
            Effect::Lead { epoch } => self.note_leader(id, epoch),
            Effect::Follow { .. } => self.note_serving(id),
            _ => {}
        }
    }
}

/// The properties.
impl World {
    /// Returns the first violation. Also checks that every delivered transaction is on disk at a quorum.
    pub(crate) fn check(&mut self) -> Result<(), Violation> {
        self.lab.check()?;
        let voters = &self.members.values().next().expect("a member").config.participants;
        let logs: Vec<&[Txn]> = voters.iter().map(|id| self.members[id].host.log.durable()).collect();
        if on_majority(&self.committed, &logs) {
            return Ok(());
        }
        Err(format!("committed-durable: fewer than a quorum hold all {} transactions", self.committed.len()))
    }

    fn violate(&mut self, property: &str, how: String) {
        self.lab.report(Err(format!("{property}: {how}")));
    }

    fn note_delivered(&mut self, id: ServerId) {
        let member = &self.members[&id];
        let delivered = member.host.log.records[..member.delivered].to_vec();
        if !commits_agree(&mut self.committed, &delivered) {
            let how =
                format!("{id} delivers {}, not {}", show::txns(&delivered), show::txns(&self.committed));
            self.violate("process-consistency", how);
        }
        let follows = |pair: &[Txn]| {
            let (one, next) = (pair[0].zxid, pair[1].zxid);
            next.epoch == one.epoch && next.counter == one.counter + 1
                || next.epoch > one.epoch && next.counter == 1
        };
        if !delivered.windows(2).all(follows) {
            self.violate("primary-order", format!("{id} delivers {}", show::txns(&delivered)));
        }
        self.delivered_in.resize(self.committed.len(), self.members[&id].host.epochs.current);
    }

    /// A server that starts serving must have everything that it delivered before.
    fn note_serving(&mut self, id: ServerId) {
        let member = self.member(id);
        let (now, before) = (member.delivered, member.delivered_most);
        member.delivered_most = now.max(before);
        if now < before {
            self.violate(
                "committed-log-monotonicity",
                format!("{id} had delivered {before}, serves with {now}"),
            );
        }
    }

    fn note_leader(&mut self, id: ServerId, epoch: u32) {
        self.note_serving(id);
        if let Some(other) = self.leaders.insert(epoch, id) {
            self.violate("established-leader-unique", format!("{other} and {id} lead epoch {epoch}"));
        }
        // The last acknowledgement may arrive long after others have delivered more in a later epoch.
        let earlier = self.delivered_in.iter().take_while(|&&delivered_in| delivered_in < epoch).count();
        if self.members[&id].delivered < earlier {
            self.violate(
                "leader-log-completeness",
                format!("{id} leads epoch {epoch} without all that was delivered in earlier ones"),
            );
        }
    }

    /// No leader proposes an epoch that a quorum has accepted from another. The exception is harmless: a learner's LearnerInfo may still
    /// count after it has left for another leader, but then the epoch cannot get a quorum.
    fn note_proposed_epoch(&mut self, id: ServerId, epoch: u32) {
        let (starts, voters) = (self.members[&id].starts, self.members[&id].config.participants.len());
        self.accepted.entry((epoch, id, starts)).or_default().insert(id);
        let (introduced, links) = (&self.introduced, &self.links);
        let is_learner = |by: &ServerId| introduced.iter().any(|link| links.get(link) == Some(&(*by, id)));
        let others = self.accepted.range((epoch, ServerId(0), 0)..=(epoch, ServerId(255), u32::MAX));
        let mut others = others.filter(|((_, other, life), by)| {
            (*other, *life) != (id, starts)
                && by.len() * 2 > voters
                && by.iter().any(|by| *by == id || is_learner(by))
        });
        if let Some(((_, other, _), _)) = others.next() {
            let how = format!("{id} proposes epoch {epoch}, which a quorum has accepted from {other}");
            self.violate("epoch-proposed-once", how);
        }
    }

    fn note_packet(&mut self, (from, to): (ServerId, ServerId), link: Link, packet: &Packet) {
        match packet {
            Packet::LearnerInfo { .. } => {
                self.introduced.insert(link);
            }
            Packet::AckEpoch { current: Some(_), .. }
                if self.members[&to].config.participants.contains(&from) =>
            {
                let Some(epoch) = self.core(from).map(|zab| zab.epochs().accepted) else { return };
                let starts = self.members[&to].starts;
                self.accepted.entry((epoch, to, starts)).or_default().insert(from);
            }
            _ => {}
        }
    }
}

/// Worlds with equal hashes behave the same, as far as the properties can tell.
impl Hash for World {
    fn hash<H: Hasher>(&self, state: &mut H) {
        for member in self.members.values() {
            (&member.host, member.delivered, member.delivered_most).hash(state);
        }
        // Messages are ordered only within a connection.
        let mut network: Vec<&Envelope> = self.lab.queue.iter().collect();
        network.sort_by_key(|envelope| (envelope.from, envelope.to, envelope.body.link()));
        (network, &self.links, &self.committed, &self.delivered_in, &self.leaders, &self.accepted)
            .hash(state);
    }
}

impl Body {
    pub(crate) fn link(&self) -> Option<Link> {
        match self {
            Self::Packet { link, .. } | Self::End { link } => Some(*link),
            Self::Notice(_) | Self::Call => None,
        }
    }
}

/// Creates participants s1, s2, ..., followed by the observers, without starting them.
pub(crate) fn ensemble(
    rules: Rules,
    participants: u8,
    observers: u8,
    configure: impl Fn(&mut Config),
) -> World {
    let mut world = World::new(rules);
    let voters: Vec<ServerId> = (1..=participants).map(ServerId).collect();
    for id in (1..=participants + observers).map(ServerId) {
        let mut config = Config::new(id, voters.clone());
        config.observers = (participants + 1..=participants + observers).map(ServerId).collect();
        configure(&mut config);
        world.add(config);
    }
    world
}

/// The leader, if there is exactly one.
pub(crate) fn leader(world: &World) -> Option<ServerId> {
    let leads = |id: &&ServerId| world.core(**id).is_some_and(|zab| zab.role() == RoleName::Leading);
    let leaders: Vec<&ServerId> = world.members.keys().filter(leads).collect();
    match leaders[..] {
        [&leader] => Some(leader),
        _ => None,
    }
}
