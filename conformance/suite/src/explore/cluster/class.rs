//! Transition classes for a partition. The generator uses them to label the model's steps, and the search to
//! label a target's.

use std::cmp::Ordering;
use std::fmt;

use crate::wording::{displayed, when};

displayed! {
    /// A replica's role, as it sees it.
    #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
    pub enum Role {
        /// Leader of the latest epoch.
        Leader = "leader",
        /// Leader of an earlier epoch.
        Deposed = "deposed leader",
        /// A follower.
        Follower = "follower",
        /// Knows of no leader.
        Idle = "leaderless replica",
    }
}

impl Role {
    /// Derives a replica's role. `outdated` is whether its epoch is stale.
    pub fn of(leads: bool, follows: bool, outdated: bool) -> Self {
        match (leads, follows) {
            (true, _) if outdated => Self::Deposed,
            (true, _) => Self::Leader,
            (false, true) => Self::Follower,
            (false, false) => Self::Idle,
        }
    }
}

displayed! {
    /// How a follower's log compares with the receiver's.
    #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
    pub enum Position {
        /// It is not a prefix of the receiver's log.
        Diverging = "diverging",
        /// It lacks committed records.
        BelowHighWatermark = "below HW",
        /// It lacks records of earlier epochs.
        BelowEpochStart = "below epoch start",
        /// It lacks newer records.
        Behind = "behind",
        /// The logs are equal.
        AtEnd = "at log end",
    }
}

impl Position {
    /// Classifies a fetch from `offset`.
    pub fn of<T: Ord>(matches: bool, offset: T, high_watermark: T, epoch_start: T, end: T) -> Self {
        let marks = [
            (high_watermark, Self::BelowHighWatermark),
            (epoch_start, Self::BelowEpochStart),
            (end, Self::Behind),
        ];
        let below = marks.into_iter().find(|(mark, _)| offset < *mark);
        if matches { below.map_or(Self::AtEnd, |(_, position)| position) } else { Self::Diverging }
    }
}

displayed! {
    /// The content of a fetch response.
    #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
    pub enum Content {
        /// Records.
        Records = "records",
        /// Only the high watermark.
        Nothing = "empty answer",
        /// The point where the logs diverge.
        Divergence = "divergence",
        /// An error.
        Error = "fetch error",
    }
}

displayed! {
    /// The reason an AlterPartition must be rejected.
    #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
    pub enum Defect {
        /// Its sender has registered again.
        SenderRestarted = "sender restarted",
        /// Its leader epoch is stale.
        LeaderEpoch = "older leader epoch",
        /// Its partition epoch is stale.
        PartitionEpoch = "older partition epoch",
        /// No leader would send it to this controller.
        Invalid = "invalid",
        /// A member is fenced.
        MemberFenced = "member fenced",
        /// A member has registered again.
        MemberRestarted = "member restarted",
    }
}

displayed! {
    /// A replica's status according to the controller.
    #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
    pub enum ReplicaStatus {
        /// The leader.
        Leader = "leader",
        /// An ISR member other than the leader.
        InSync = "ISR member",
        /// In the ELR.
        Eligible = "ELR member",
        /// In neither the ISR nor the ELR.
        Outside = "outsider",
    }
}

/// A class of transitions. `change` compares the new ISR size with the old one, and `size` compares the ISR
/// size with `min.insync.replicas`. `inherited` means that the leader's high watermark is below the start of
/// its epoch.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
#[allow(missing_docs, reason = "the fields are explained above, and by Display")]
pub enum Class {
    /// A replica receives a fetch.
    Fetch { role: Role, epoch: Ordering, position: Position, member: bool, restarted: bool },
    /// A replica receives a fetch response.
    Answer { role: Role, epoch: Ordering, content: Content, high_watermark: Ordering },
    /// A leader proposes an ISR.
    Propose { role: Role, change: Ordering, size: Ordering, inherited: bool },
    /// The controller receives a proposal.
    Alter { change: Ordering, defect: Option<Defect> },
    /// A leader's high watermark advances.
    Commit { role: Role, proposed: Option<Ordering>, inherited: bool },
    /// The controller changes a replica's standing.
    Move { from: ReplicaStatus, to: ReplicaStatus, size: Ordering },
    /// A replica receives a producer's record.
    Produce { role: Role, size: Ordering },
    /// A replica's process stops.
    End { standing: ReplicaStatus, clean: bool, uncommitted: bool },
    /// A replica's process starts.
    Start { standing: ReplicaStatus, led: bool },
}

const EPOCH: [&str; 3] = ["older epoch", "same epoch", "newer epoch"];
const CHANGE: [&str; 3] = ["smaller ISR", "ISR of equal size", "larger ISR"];
const SIZE: [&str; 3] = ["below min ISR", "at min ISR", "above min ISR"];
const INHERITED: &str = ", HW below epoch start";

fn word(order: Ordering, [less, equal, greater]: [&str; 3]) -> &str {
    match order {
        Ordering::Less => less,
        Ordering::Equal => equal,
        Ordering::Greater => greater,
    }
}

impl fmt::Display for Class {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Self::Fetch { role, epoch, position, member, restarted } => {
                write!(f, "{role} gets fetch, {}", word(epoch, EPOCH))?;
                if matches!(role, Role::Leader | Role::Deposed) {
                    write!(f, ", {position}{}", when(!member, ", from outside ISR"))?;
                }
                f.write_str(when(restarted, ", sender restarted"))
            }
            Self::Answer { role, epoch, content, high_watermark } => {
                let high_watermark = word(high_watermark, ["lower", "same", "higher"]);
                write!(f, "{role} gets {content}, {}, {high_watermark} HW", word(epoch, EPOCH))
            }
            Self::Propose { role, change, size, inherited } => {
                let (change, size) = (word(change, CHANGE), word(size, SIZE));
                write!(f, "{role} proposes {change}, {size}{}", when(inherited, INHERITED))
            }
            Self::Alter { change, defect } => {
                write!(f, "controller gets proposal of {}", word(change, CHANGE))?;
                defect.map_or(Ok(()), |defect| write!(f, ", {defect}"))
            }
            Self::Commit { role, proposed, inherited } => {
                write!(f, "{role} commits{}", when(inherited, INHERITED))?;
                proposed.map_or(Ok(()), |change| write!(f, ", {} proposed", word(change, CHANGE)))
            }
            Self::Move { from, to, size } => write!(f, "{from} becomes {to}, {}", word(size, SIZE)),
            Self::Produce { role, size } => write!(f, "{role} gets record, {}", word(size, SIZE)),
            Self::End { standing: status, clean, uncommitted } => {
                let verb = if clean { "shuts down" } else { "fails" };
                write!(f, "{status} {verb}{}", when(uncommitted, ", log beyond HW"))
            }
            Self::Start { standing: status, led } => {
                write!(f, "{status} starts{}", when(!led, ", no leader"))
            }
        }
    }
}

// The former name.
#[doc(hidden)]
pub use ReplicaStatus as Standing;
