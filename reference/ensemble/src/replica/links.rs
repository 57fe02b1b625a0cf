//! Streams between a learner and its leader.
//!
//! Outgoing packets from the core are queued. Runs of transactions are read from the log, and snapshots from
//! the tree, only as they are sent, so a learner that is far behind costs no memory.

use std::collections::VecDeque;

use bytes::Bytes;
use highwater_core::zab::{Input as ZabInput, Link, Packet, Run};
use highwater_core::{ServerId, Zxid};
use highwater_jute::quorum::packet;
use highwater_jute::snapshot::SessionTimeout;
use highwater_jute::{Id, Transaction};
use highwater_log::LogError;
use highwater_log::disk::Disk;

use super::snapshots::{Receiving, Sending};
use super::{Replica, Role};
use crate::message::{ClientId, LinkId, Output};
use crate::wire::{LearnerNames, ReceivedPacket, Stream, read_packet, write_data, write_packet};

/// How many bytes to send before waiting for the link to drain.
const SEND_BYTES: usize = 1 << 20;

/// An entry in the send queue.
#[derive(Debug)]
enum Item {
    /// A packet from the core.
    Packet(Packet),
    /// Encoded packets that bypass the core.
    Written(Vec<u8>),
}

/// A connection to another server.
#[derive(Debug)]
pub(super) struct LinkState<D: Disk> {
    /// The peer, once known.
    pub(super) server: Option<ServerId>,
    /// Whether this server is the learner.
    is_learner: bool,
    stream: Stream,
    /// The send queue.
    line: VecDeque<Item>,
    sending: Option<Sending>,
    /// Encoded bytes ready to send.
    out: Vec<u8>,
    /// Whether sending is paused until the driver has drained the link.
    pub(super) waits: bool,
    pub(super) receiving: Option<Receiving<D>>,
    /// Clients whose syncs the leader has not answered.
    pub(super) syncs: VecDeque<ClientId>,
}

impl<D: Disk> LinkState<D> {
    pub(super) fn new(dialled: Option<ServerId>) -> Self {
        Self {
            server: dialled,
            is_learner: dialled.is_some(),
            stream: Stream::default(),
            line: VecDeque::new(),
            sending: None,
            out: Vec::new(),
            waits: false,
            receiving: None,
            syncs: VecDeque::new(),
        }
    }

    /// Queues a packet from the core.
    pub(super) fn send(&mut self, packet: Packet) {
        if let Some(Item::Packet(last)) = self.line.back_mut()
            && extend(last, packet)
        {
            return;
        }
        self.line.push_back(Item::Packet(packet));
    }

    /// Queues a packet that bypasses the core.
    pub(super) fn write(&mut self, kind: i32, data: &[u8], identities: &[Id]) {
        if !matches!(self.line.back(), Some(Item::Written(_))) {
            self.line.push_back(Item::Written(Vec::new()));
        }
        if let Some(Item::Written(out)) = self.line.back_mut() {
            write_data(kind, Zxid { epoch: u32::MAX, counter: u32::MAX }, Some(data), identities, out);
        }
    }
}

fn follows(last: Run, next: Run) -> bool {
    last.epoch == next.epoch && last.last.checked_add(1) == Some(next.first)
}

impl<D: Disk> Replica<D> {
    pub(super) fn write_link(&mut self, link: Link, kind: i32, data: &[u8], identities: &[Id]) {
        if let Some(link) = self.links.get_mut(&link) {
            link.write(kind, data, identities);
        }
    }

    /// Removes a link. Returns whether it existed.
    pub(super) fn drop_link(&mut self, link: Link) -> Result<bool, LogError> {
        let Some(state) = self.links.remove(&link) else { return Ok(false) };
        if let Some(Sending(snapshot)) = state.sending {
            self.database.finish_snapshot(snapshot);
        }
        state.receiving.map_or(Ok(()), Receiving::discard)?;
        Ok(true)
    }

    // ---- sending ----

    pub(super) fn send_links(&mut self) -> Result<(), LogError> {
        let ready = |(link, state): (&Link, &LinkState<D>)| {
            let has_more = !state.line.is_empty() || state.sending.is_some();
            (!state.out.is_empty() || (has_more && !state.waits)).then_some(*link)
        };
        let links: Vec<Link> = self.links.iter().filter_map(ready).collect();
        links.into_iter().try_for_each(|link| self.send_link(link))
    }

    /// Sends as much as flow control allows.
    pub(super) fn send_link(&mut self, link: Link) -> Result<(), LogError> {
        let Some(mut state) = self.links.remove(&link) else { return Ok(()) };
        let is_whole = self.fill(&mut state)?;
        if !state.out.is_empty() {
            let bytes = std::mem::take(&mut state.out).into();
            self.outputs.push_back(Output::LinkSend { link: LinkId(link.0), bytes, report: state.waits });
        }
        self.links.insert(link, state);
        if !is_whole {
            self.close_link(link, "it needs transactions that are no longer in the log")?;
        }
        Ok(())
    }

    /// Encodes queued packets. Returns false if their transactions are no longer in the log.
    fn fill(&mut self, state: &mut LinkState<D>) -> Result<bool, LogError> {
        while !state.waits {
            if state.out.len() >= SEND_BYTES {
                state.waits = true;
                break;
            }
            if let Some(sending) = &mut state.sending {
                if !sending.write(&mut self.database, SEND_BYTES, &mut state.out)
                    && let Some(Sending(snapshot)) = state.sending.take()
                {
                    self.database.finish_snapshot(snapshot);
                }
                continue;
            }
            let next = match state.line.pop_front() {
                Some(Item::Packet(next)) => next,
                Some(Item::Written(bytes)) => {
                    state.out.extend_from_slice(&bytes);
                    continue;
                }
                None => break,
            };
            match next {
                Packet::Proposals(run) | Packet::Informs(run) => {
                    let is_proposal = matches!(next, Packet::Proposals(_));
                    let kind = if is_proposal { packet::PROPOSAL } else { packet::INFORM };
                    let before = Zxid { epoch: run.epoch, counter: run.first - 1 };
                    let read = self.log.read(before, run.end(), SEND_BYTES)?;
                    if read.first().map(|(zxid, _)| *zxid) != Some(run.begin()) {
                        return Ok(false);
                    }
                    let last = read.last().map_or(run.last, |(zxid, _)| zxid.counter);
                    for (zxid, transaction) in read {
                        write_data(kind, zxid, Some(&transaction), &[], &mut state.out);
                    }
                    if last < run.last {
                        let rest = Run { first: last + 1, ..run };
                        let rest = if is_proposal { Packet::Proposals(rest) } else { Packet::Informs(rest) };
                        state.line.push_front(Item::Packet(rest));
                    }
                }
                _ => {
                    let names =
                        LearnerNames { members: &self.config.members, members_version: self.members_version };
                    let touched: Vec<SessionTimeout> = match next {
                        Packet::Ping { .. } if state.is_learner => {
                            let touched = self.clients.take_touched().into_iter();
                            touched
                                .map(|(session_id, timeout)| SessionTimeout { session_id, timeout })
                                .collect()
                        }
                        _ => Vec::new(),
                    };
                    write_packet(next, self.config.id, names, &touched, &mut state.out);
                    if let Packet::Snapshot { .. } = next {
                        state.sending = Some(Sending(self.database.begin_snapshot()));
                    }
                }
            }
        }
        Ok(true)
    }

    // ---- receiving ----

    pub(super) fn read_link(&mut self, link: Link, bytes: &Bytes) -> Result<(), LogError> {
        if let Some(state) = self.links.get_mut(&link) {
            state.stream.push(bytes);
        }
        self.go_on_reading(link)
    }

    /// Handles all complete packets. Consecutive packets of the same kind reach the core as one.
    pub(super) fn go_on_reading(&mut self, link: Link) -> Result<(), LogError> {
        let mut run: Option<Packet> = None;
        let mut carried = Vec::new();
        loop {
            let Some(state) = self.links.get_mut(&link) else { return Ok(()) };
            if let Some(receiving) = &mut state.receiving {
                let (used, is_whole) = match receiving.read(state.stream.bytes())? {
                    Ok(read) => read,
                    Err(found) => return self.refuse_link(link, &found),
                };
                state.stream.advance(used);
                if is_whole {
                    self.received(link)?;
                }
                self.zab.handle(self.now, ZabInput::Heard { link });
                return self.carry_out_all();
            }
            let heard = match state.stream.next() {
                Ok(Some(raw)) => read_packet(raw, !state.is_learner),
                Ok(None) => break,
                Err(found) => Err(found),
            };
            let heard = match heard {
                Ok(heard) => heard,
                Err(found) => return self.refuse_link(link, &found),
            };
            if let ReceivedPacket::Zab(packet, data) = &heard {
                if let Packet::LearnerInfo { from, .. } = packet {
                    state.server = Some(*from);
                }
                if let Some(data) = data {
                    match Transaction::read(data) {
                        Ok(transaction) if packet_zxid(packet) == Some(transaction.header.zxid.into()) => {
                            if !run.as_mut().is_some_and(|run| extend(run, *packet)) {
                                let before = run.replace(*packet);
                                let carried = std::mem::take(&mut carried);
                                before.map_or(Ok(()), |before| self.hand_over(link, before, carried))?;
                            }
                            carried.push((transaction, data.clone()));
                            continue;
                        }
                        Ok(transaction) => {
                            let found = format!(
                                "transaction {} in a packet with another zxid",
                                transaction.header.zxid
                            );
                            return self.refuse_link(link, &found);
                        }
                        Err(error) => return self.refuse_link(link, &format!("a transaction: {error}")),
                    }
                }
                if run.as_mut().is_some_and(|run| extend(run, *packet)) {
                    continue;
                }
            }
            // Handle the preceding run first.
            if let Some(before) = run.take() {
                self.hand_over(link, before, std::mem::take(&mut carried))?;
            }
            match heard {
                ReceivedPacket::Zab(packet, _) => run = Some(packet),
                other => self.take_other(link, other)?,
            }
        }
        run.map_or(Ok(()), |run| self.hand_over(link, run, carried))
    }

    fn take_other(&mut self, link: Link, heard: ReceivedPacket) -> Result<(), LogError> {
        match heard {
            ReceivedPacket::Zab(packet, _) => return self.hand_over(link, packet, []),
            ReceivedPacket::Snapshot(zxid) => return self.begin_receiving(link, zxid),
            ReceivedPacket::Touched(packet, sessions) => {
                if let Role::Leading(leading) = &mut self.role {
                    for SessionTimeout { session_id, timeout } in sessions {
                        leading.proposer.touch(session_id, timeout, self.now);
                    }
                }
                return self.hand_over(link, packet, []);
            }
            ReceivedPacket::Request { session, cxid, op, body, identities } => {
                self.take_forwarded(link, session, cxid, op, &body, &identities)?;
            }
            ReceivedPacket::Revalidate(data) => self.revalidate(link, &data),
            ReceivedPacket::Synced => {
                let client = self.links.get_mut(&link).and_then(|link| link.syncs.pop_front());
                if let Some(client) = client {
                    self.client_synced(client);
                }
            }
        }
        self.zab.handle(self.now, ZabInput::Heard { link });
        self.carry_out_all()
    }

    /// Closes a link that received invalid data.
    pub(super) fn refuse_link(&mut self, link: Link, found: &str) -> Result<(), LogError> {
        self.metrics.invalid_messages += 1;
        self.close_link(link, &format!("found {found}"))
    }

    fn close_link(&mut self, link: Link, why: &str) -> Result<(), LogError> {
        if self.drop_link(link)? {
            self.outputs.push_back(Output::CloseLink { link: LinkId(link.0) });
            self.report(format!("closed a connection to another server: {why}"));
            self.zab.handle(self.now, ZabInput::Broken { link });
            self.has_updates = true;
        }
        self.carry_out_all()
    }
}

/// Returns the zxid of a packet that carries a single transaction.
fn packet_zxid(packet: &Packet) -> Option<Zxid> {
    match packet {
        Packet::Proposals(run) | Packet::Informs(run) => Some(run.begin()),
        _ => None,
    }
}

/// Merges `next` into `last` if it continues that run.
fn extend(last: &mut Packet, next: Packet) -> bool {
    let (last, next) = match (last, next) {
        (Packet::Proposals(last), Packet::Proposals(next))
        | (Packet::Informs(last), Packet::Informs(next))
        | (Packet::Commits(last), Packet::Commits(next))
        | (Packet::Acks(last), Packet::Acks(next)) => (last, next),
        _ => return false,
    };
    let goes_on = follows(*last, next);
    if goes_on {
        last.last = next.last;
    }
    goes_on
}
