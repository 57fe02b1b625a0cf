//! Ordered channels between servers, and the messages held back on them.
//!
//! A connection is a stream, as in TCP: holding back a packet also holds back everything behind it, and data
//! blocked by a cut link is retransmitted once the link is healed. As in the real service, only the latest
//! undeliverable notification is kept.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use bytes::Bytes;
use highwater_core::coordination::{Loader, Settings};
use highwater_ensemble::{Flusher, LinkId};
use highwater_jute::codec::Record;
use highwater_jute::quorum::{QuorumPacket, packet};
use highwater_log::disk::SimulatedDisk;

use highwater_conformance_suite::scenario::{Kind, Member, MessageSelector};

/// The size of the signature that follows a snapshot on a stream: a string of ten letters.
const SIGNATURE: usize = 14;

/// The links that are cut, as (from, to).
type Cuts = BTreeSet<(Member, Member)>;

/// A one-way channel.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Channel {
    /// Election notifications.
    Election { from: Member, to: Member },
    /// To this end of a connection between a learner and its leader.
    Link { connection: u64, to: usize },
    /// Carries a server's writes to its disk.
    Disk { node: Member, life: u32 },
}

/// An item in flight.
pub(super) struct Piece {
    pub(super) kind: Kind,
    pub(super) load: Load,
}

pub(super) enum Load {
    /// A notification, or packets.
    Bytes(Bytes),
    /// The connection has closed.
    End,
    /// A flush, with the log end at the time it began.
    Flush(Flusher<SimulatedDisk>, u64),
}

/// The queue of one channel.
#[derive(Default)]
struct Line {
    waiting: VecDeque<Piece>,
    /// Whether the first item is explicitly held back. Otherwise it is waiting for the link.
    is_held: bool,
}

/// One end of a connection.
pub(super) struct End {
    pub(super) node: Member,
    pub(super) life: u32,
    pub(super) link: LinkId,
    is_open: bool,
    cutter: PacketSplitter,
}

#[derive(Default)]
pub(super) struct Network {
    lines: BTreeMap<Channel, Line>,
    connections: BTreeMap<u64, [End; 2]>,
    /// The next message that matches each of these is held back.
    holding: Vec<MessageSelector>,
    /// The latest notification from each server to each server that is down.
    kept: BTreeMap<(Member, Member), Bytes>,
    last_number: u64,
}

impl Network {
    fn number(&mut self) -> u64 {
        self.last_number += 1;
        self.last_number
    }

    /// Connects two servers, each given with its incarnation. The first is the one that dialled.
    pub(super) fn connect(&mut self, ends: [(Member, u32); 2]) -> [LinkId; 2] {
        let links = [LinkId(self.number()), LinkId(self.number())];
        let end =
            |(node, life), link| End { node, life, link, is_open: true, cutter: PacketSplitter::default() };
        let connection = self.number();
        self.connections.insert(connection, [end(ends[0], links[0]), end(ends[1], links[1])]);
        links
    }

    /// The sender and receiver of a channel.
    pub(super) fn ends_of(&self, way: Channel) -> Option<(Member, Member)> {
        match way {
            Channel::Election { from, to } => Some((from, to)),
            Channel::Link { connection, to } => {
                let ends = self.connections.get(&connection)?;
                Some((ends[1 - to].node, ends[to].node))
            }
            Channel::Disk { node, .. } => Some((node, node)),
        }
    }

    // ---- sending ----

    /// Splits the bytes that a server writes to a link into packets in flight.
    pub(super) fn send(&mut self, link: LinkId, bytes: &Bytes) -> Result<Vec<(Channel, Piece)>, String> {
        let Some((connection, from)) = self.end_of(link) else {
            // The connection was severed while the server was paused. Its output is still checked, on a
            // channel that leads nowhere.
            let nowhere = Channel::Link { connection: 0, to: 0 };
            return Ok(PacketSplitter::default()
                .cut(bytes)?
                .into_iter()
                .map(|piece| (nowhere, piece))
                .collect());
        };
        let Some(ends) = self.connections.get_mut(&connection) else { return Ok(Vec::new()) };
        let pieces = ends[from].cutter.cut(bytes)?;
        let way = Channel::Link { connection, to: 1 - from };
        Ok(pieces.into_iter().map(|piece| (way, piece)).collect())
    }

    /// Closes one server's end of a link.
    pub(super) fn close(&mut self, link: LinkId) -> Option<(Channel, Piece)> {
        let (connection, from) = self.end_of(link)?;
        self.close_end(connection, from)
    }

    fn end_of(&self, link: LinkId) -> Option<(u64, usize)> {
        // `connect` numbers the two ends and then the connection.
        let (connection, place) = (link.0.next_multiple_of(3), (link.0 + 2) % 3);
        self.connections.contains_key(&connection).then_some((connection, place as usize))
    }

    fn close_end(&mut self, connection: u64, place: usize) -> Option<(Channel, Piece)> {
        let ends = self.connections.get_mut(&connection)?;
        let was_open = std::mem::replace(&mut ends[place].is_open, false);
        self.lines.remove(&Channel::Link { connection, to: place });
        if ends.iter().all(|end| !end.is_open) {
            self.connections.remove(&connection);
            self.lines.remove(&Channel::Link { connection, to: 1 - place });
            return None;
        }
        let end = Piece { kind: Kind::Other, load: Load::End };
        was_open.then_some((Channel::Link { connection, to: 1 - place }, end))
    }

    /// Keeps a notification for a server that is down.
    pub(super) fn keep(&mut self, from: Member, to: Member, frame: Bytes) {
        self.kept.insert((from, to), frame);
    }

    /// Handles a server's start by sending the notifications kept for it.
    pub(super) fn begins(&mut self, node: Member) -> Vec<(Channel, Piece)> {
        let piece = |frame: &Bytes| Piece { kind: Kind::Notification, load: Load::Bytes(frame.clone()) };
        let own = self.kept.iter().filter(|((_, to), _)| *to == node);
        let own = own.map(|(&(from, to), frame)| (Channel::Election { from, to }, piece(frame))).collect();
        self.kept.retain(|(_, to), _| *to != node);
        own
    }

    /// Handles a server's exit. Messages in flight to it are lost. Those it sent still arrive, and then its
    /// connections close.
    pub(super) fn ends(&mut self, node: Member) -> Vec<(Channel, Piece)> {
        self.kept.retain(|(from, _), _| *from != node);
        self.lines.retain(|way, _| match way {
            Channel::Election { to, .. } => *to != node,
            Channel::Disk { node: of, .. } => *of != node,
            Channel::Link { .. } => true,
        });
        let own = |(connection, ends): (&u64, &[End; 2])| {
            Some((*connection, ends.iter().position(|end| end.node == node)?))
        };
        let own: Vec<(u64, usize)> = self.connections.iter().filter_map(own).collect();
        own.into_iter().filter_map(|(connection, place)| self.close_end(connection, place)).collect()
    }

    // ---- receiving ----

    /// Handles an item that has reached the end of its channel. Returns it unless something blocks it.
    pub(super) fn admit(&mut self, way: Channel, piece: Piece, cuts: &Cuts) -> Option<Piece> {
        let (from, to) = self.ends_of(way)?;
        let is_cut = cuts.contains(&(from, to));
        if !is_cut
            && !self.lines.contains_key(&way)
            && !self.holding.contains(&MessageSelector { kind: piece.kind, from, to })
        {
            return Some(piece);
        }
        let line = self.lines.entry(way).or_default();
        if is_cut && matches!(way, Channel::Election { .. }) && !line.is_held {
            line.waiting.clear();
        }
        line.waiting.push_back(piece);
        if line.waiting.len() > 1 { None } else { self.next(way, cuts) }
    }

    /// Takes the next item from a channel, unless it is blocked.
    pub(super) fn next(&mut self, way: Channel, cuts: &Cuts) -> Option<Piece> {
        let (from, to) = self.ends_of(way)?;
        let line = self.lines.get_mut(&way)?;
        if line.is_held || cuts.contains(&(from, to)) {
            return None;
        }
        let kind = line.waiting.front()?.kind;
        let wanted = self.holding.iter().position(|selector| *selector == MessageSelector { kind, from, to });
        if let Some(place) = wanted {
            self.holding.remove(place);
            line.is_held = true;
            return None;
        }
        line.waiting.pop_front()
    }

    /// Returns the receiving end of a connection if it is open. Closes it if `is_end`, which means that the
    /// other end has closed.
    pub(super) fn reach(&mut self, way: Channel, is_end: bool) -> Option<(Member, u32, LinkId)> {
        let Channel::Link { connection, to } = way else { return None };
        let end = self.connections.get(&connection)?.get(to).filter(|end| end.is_open)?;
        let reached = (end.node, end.life, end.link);
        if is_end {
            self.close_end(connection, to);
        }
        Some(reached)
    }

    /// The channels that have a queue, to be drained once a link is healed.
    pub(super) fn ways(&self) -> Vec<Channel> {
        self.lines.keys().copied().collect()
    }

    // ---- held messages ----

    pub(super) fn hold(&mut self, selector: &MessageSelector) {
        self.holding.push(*selector);
    }

    /// The channels on which a matching message is held back.
    fn held_ways(&self, selector: &MessageSelector) -> Vec<Channel> {
        let is_it = |(way, line): (&Channel, &Line)| {
            let kind = line.waiting.front().filter(|_| line.is_held)?.kind;
            let is_so = kind == selector.kind && self.ends_of(*way) == Some((selector.from, selector.to));
            is_so.then_some(*way)
        };
        self.lines.iter().filter_map(is_it).collect()
    }

    /// Whether nothing is held back.
    pub(super) fn is_clear(&self) -> bool {
        self.lines.values().all(|line| !line.is_held)
    }

    pub(super) fn held(&self, selector: &MessageSelector) -> usize {
        self.held_ways(selector).len()
    }

    /// Removes the oldest matching held message from its queue, and returns it with its channel.
    pub(super) fn release(&mut self, selector: &MessageSelector) -> Option<(Channel, Piece)> {
        let way = *self.held_ways(selector).first()?;
        let line = self.lines.get_mut(&way)?;
        line.is_held = false;
        Some((way, line.waiting.pop_front()?))
    }

    /// Breaks a connection. Both ends notice at once.
    pub(super) fn sever(&mut self, way: Channel) -> Vec<(Member, u32, LinkId)> {
        let Channel::Link { connection, .. } = way else { return Vec::new() };
        let ends = self.connections.remove(&connection).into_iter().flatten();
        (0..2).for_each(|to| drop(self.lines.remove(&Channel::Link { connection, to })));
        ends.filter(|end| end.is_open).map(|end| (end.node, end.life, end.link)).collect()
    }
}

/// Splits a server's output into packets. Except for snapshots, a server writes whole packets. Packets of one
/// kind that are written together stay together, so a run of proposals is one message, as it is in the core.
#[derive(Default)]
struct PacketSplitter {
    /// A SNAP with the part of its tree received so far, and how much of that has been parsed.
    tree: Option<(Vec<u8>, usize, Loader)>,
}

impl PacketSplitter {
    fn cut(&mut self, bytes: &Bytes) -> Result<Vec<Piece>, String> {
        let mut pieces: Vec<Piece> = Vec::new();
        // Where the last piece begins, unless it is a snapshot.
        let mut begin = 0;
        let mut rest = &bytes[..];
        while !rest.is_empty() {
            if let Some((received, read, loader)) = &mut self.tree {
                received.extend_from_slice(std::mem::take(&mut rest));
                let progress = loader.read(&received[*read..]).map_err(|error| error.to_string())?;
                *read += progress.used;
                let end = *read + SIGNATURE;
                if progress.is_complete && end <= received.len() {
                    // The same write also holds what follows the snapshot.
                    let behind = bytes.len() - (received.len() - end);
                    rest = &bytes[behind..];
                    received.truncate(end);
                    pieces
                        .push(Piece { kind: Kind::Snap, load: Load::Bytes(std::mem::take(received).into()) });
                    self.tree = None;
                }
                continue;
            }
            let before = rest;
            let packet = QuorumPacket::read(&mut rest).map_err(|error| error.to_string())?;
            let own = &before[..before.len() - rest.len()];
            if packet.kind == packet::SNAP {
                self.tree = Some((own.to_vec(), own.len(), Loader::new(Settings::default())));
                continue;
            }
            let (kind, end) = (kind_of(&packet), bytes.len() - rest.len());
            if pieces.last().is_some_and(|last| last.kind == kind) {
                pieces.pop();
            } else {
                begin = end - own.len();
            }
            pieces.push(Piece { kind, load: Load::Bytes(bytes.slice(begin..end)) });
        }
        Ok(pieces)
    }
}

fn kind_of(sent: &QuorumPacket) -> Kind {
    match sent.kind {
        packet::FOLLOWER_INFO | packet::OBSERVER_INFO => Kind::FollowerInfo,
        packet::LEADER_INFO => Kind::LeaderInfo,
        packet::ACK_EPOCH => Kind::AckEpoch,
        packet::DIFF => Kind::Diff,
        packet::TRUNC => Kind::Trunc,
        packet::PROPOSAL | packet::INFORM => Kind::Proposal,
        packet::COMMIT => Kind::Commit,
        packet::NEW_LEADER => Kind::NewLeader,
        // The ACK of NEWLEADER carries the zxid that begins the epoch.
        packet::ACK if sent.zxid.trailing_zeros() >= 32 => Kind::AckNewLeader,
        packet::ACK => Kind::Ack,
        packet::UP_TO_DATE => Kind::UpToDate,
        packet::PING => Kind::Ping,
        _ => Kind::Request,
    }
}
