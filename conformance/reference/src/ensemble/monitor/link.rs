//! One end of a connection between a learner and its leader, and the traffic seen on it.

use highwater_conformance_suite::scenario::Member;
use highwater_ensemble::LinkId;
use highwater_jute::codec::Record;
use highwater_jute::quorum::{QuorumPacket, packet};

use crate::checks::zab::observed::number;

pub(super) struct Packet {
    pub(super) kind: i32,
    pub(super) zxid: u64,
    pub(super) data: Vec<u8>,
}

impl Packet {
    /// The current epoch in an ACKEPOCH. One that must not be counted has none.
    pub(super) fn current_epoch(&self) -> Option<u64> {
        Some(number(&self.data, 0, 4)).filter(|epoch| epoch >> 31 == 0)
    }
}

/// The packets in one piece of the stream, as split by the network. A piece with a snapshot holds nothing
/// else.
pub(super) fn packets(mut bytes: &[u8]) -> impl Iterator<Item = Packet> {
    std::iter::from_fn(move || {
        if bytes.is_empty() {
            return None;
        }
        let QuorumPacket { kind, zxid, data, .. } = QuorumPacket::read(&mut bytes).ok()?;
        if kind == packet::SNAP {
            bytes = &[];
        }
        Some(Packet { kind, zxid: zxid.cast_unsigned(), data: data.unwrap_or_default() })
    })
}

pub(super) struct Link {
    pub(super) id: LinkId,
    /// Whether this is the learner's end.
    pub(super) to_leader: bool,
    /// The other end. `n0` until a learner has identified itself.
    pub(super) peer: Member,
    pub(super) is_open: bool,
    pub(super) has_backlog: bool,
    pub(super) heard_at: u64,
    /// When the learner last acknowledged something, or had nothing to acknowledge.
    pub(super) owes_since: u64,
    pub(super) learner: FromLearner,
    pub(super) leader: FromLeader,
}

/// What the learner has sent.
#[derive(Default, Clone, Copy)]
pub(super) struct FromLearner {
    /// From FOLLOWERINFO.
    pub(super) accepted: u64,
    /// From ACKEPOCH.
    pub(super) last: Option<u64>,
    /// Whether its ACKEPOCH counts towards a quorum.
    pub(super) counts: bool,
    /// Whether it has acknowledged NEWLEADER.
    pub(super) synced: bool,
    pub(super) acked: u64,
}

/// What the leader has sent.
#[derive(Default, Clone, Copy)]
pub(super) struct FromLeader {
    /// From LEADERINFO.
    pub(super) epoch: u64,
    /// Where the learner's log ends once it has handled everything.
    pub(super) proposed: u64,
    pub(super) committed: u64,
    /// What was committed at NEWLEADER.
    pub(super) history: Option<u64>,
    pub(super) up_to_date: bool,
}

impl Link {
    pub(super) fn new(id: LinkId, dialled: Option<Member>) -> Self {
        Self {
            id,
            to_leader: dialled.is_some(),
            peer: dialled.unwrap_or(Member(0)),
            is_open: true,
            has_backlog: false,
            heard_at: 0,
            owes_since: 0,
            learner: FromLearner::default(),
            leader: FromLeader::default(),
        }
    }

    pub(super) fn note_from_leader(&mut self, &Packet { kind, zxid, .. }: &Packet) {
        let sent = &mut self.leader;
        match kind {
            packet::LEADER_INFO => sent.epoch = zxid >> 32,
            packet::DIFF => {
                sent.proposed = self.learner.last.unwrap_or(0);
                sent.committed = sent.proposed.min(zxid);
            }
            packet::TRUNC | packet::SNAP | packet::INFORM => (sent.proposed, sent.committed) = (zxid, zxid),
            packet::PROPOSAL => sent.proposed = sent.proposed.max(zxid),
            packet::COMMIT => sent.committed = sent.committed.max(zxid),
            packet::NEW_LEADER => sent.history = Some(sent.committed),
            packet::UP_TO_DATE => sent.up_to_date = true,
            _ => {}
        }
    }
}
