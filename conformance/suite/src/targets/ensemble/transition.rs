//! Classes of Zab's transitions. The generator computes them from model states, and the search from its
//! observations of a target.

use std::cmp::Ordering;
use std::fmt;

use super::{Notice, ZabView};
use crate::scenario::{Kind, Member, State};

/// A server's state when a message arrives.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Peer {
    /// The server.
    pub node: Member,
    /// Its epochs, log and leader.
    pub zab: ZabView,
    /// Whether it serves clients.
    pub serves: bool,
    /// Whether it is an observer.
    pub observes: bool,
    /// Whether it has restarted and not served since.
    pub restarted: bool,
}

const ROLES: [&str; 5] = ["looking", "elected", "leading", "joining", "following"];

impl Peer {
    /// Its index in `ROLES`.
    pub fn role(&self) -> u8 {
        match self.zab.elected {
            None => 0,
            Some(leader) if leader.0 == self.node.0 => 1 + self.serves as u8,
            Some(_) => 3 + self.serves as u8,
        }
    }
}

/// The class of a message's arrival. Comparisons put the sender first.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Transition {
    role: u8,
    kind: Kind,
    /// For a notification, its state and round.
    ballot: Option<(State, Ordering)>,
    epoch: Ordering,
    log: Ordering,
    /// Which of `REMARKS` apply.
    remarks: [bool; 4],
}

const REMARKS: [&str; 4] = [" by an epoch", ", with an observer", ", late", ", after a restart"];

impl Transition {
    /// Classifies the arrival of a packet or a flush. It is late if its sender has since elected another
    /// leader, or has none.
    pub fn of_packet(kind: Kind, from: &Peer, to: &Peer) -> Self {
        let (theirs, own) = (&from.zab, &to.zab);
        let epoch = match kind {
            Kind::FollowerInfo | Kind::LeaderInfo => theirs.accepted.cmp(&own.accepted),
            _ => theirs.current.cmp(&own.current),
        };
        let remarks = [
            theirs.logged >> 32 != own.logged >> 32,
            from.observes || to.observes,
            theirs.elected != own.elected,
            to.restarted,
        ];
        Self { role: to.role(), kind, ballot: None, epoch, log: theirs.logged.cmp(&own.logged), remarks }
    }

    /// Classifies the arrival of a notification. If the receiver is looking, the vote is compared with its
    /// history.
    pub fn of_notice(notice: &Notice, to: &Peer) -> Self {
        let own = &to.zab;
        let (epoch, log) = match own.elected {
            None => (notice.epoch.cmp(&own.current), notice.zxid.cmp(&own.logged)),
            Some(_) => (Ordering::Equal, Ordering::Equal),
        };
        let ballot = Some((notice.state, notice.round.cmp(&own.round)));
        Self { role: to.role(), kind: Kind::Notification, ballot, epoch, log, remarks: [false; 4] }
    }

    /// A number unique to this class.
    pub fn number(&self) -> u64 {
        let (state, round) = match self.ballot {
            Some((state, round)) => (state as u8, round as u8),
            None => (0, 0),
        };
        let remarks = &self.remarks;
        let remarks =
            remarks[0] as u8 | (remarks[1] as u8) << 1 | (remarks[2] as u8) << 2 | (remarks[3] as u8) << 3;
        u64::from_le_bytes([
            self.role,
            self.kind as u8,
            state,
            round,
            self.epoch as u8,
            self.log as u8,
            remarks,
            0,
        ])
    }
}

impl fmt::Display for Transition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let place = |order: Ordering| (order as i8 + 1) as usize;
        let age = |order| ["older", "same", "newer"][place(order)];
        write!(f, "{} gets {}", ROLES[usize::from(self.role)], self.kind.word())?;
        if let Some((state, round)) = self.ballot {
            write!(f, " ({}), {} round", state.word(), age(round))?;
            if self.role != 0 {
                return Ok(());
            }
        }
        write!(f, ", {} epoch, log {}", age(self.epoch), ["behind", "equal", "ahead"][place(self.log)])?;
        REMARKS
            .iter()
            .zip(self.remarks)
            .try_for_each(|(remark, applies)| if applies { f.write_str(remark) } else { Ok(()) })
    }
}
