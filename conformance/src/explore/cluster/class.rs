//! The transition classes of a partition. The generator labels the model's steps with them, and the search a target's.

use std::cmp::Ordering;
use std::fmt;

/// What a replica takes itself for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Role {
    /// It leads the newest epoch.
    Leader,
    /// It leads an epoch that is over.
    Deposed,
    /// It follows.
    Follower,
    /// It knows no leader.
    Idle,
}

impl Role {
    /// The role of a replica whose epoch may be `outdated`.
    pub fn of(leads: bool, follows: bool, outdated: bool) -> Self {
        match (leads, follows) {
            (true, _) if outdated => Self::Deposed,
            (true, _) => Self::Leader,
            (false, true) => Self::Follower,
            (false, false) => Self::Idle,
        }
    }
}

/// How a follower's log compares with the receiver's.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Position {
    /// It is no prefix.
    Diverging,
    /// It lacks committed records.
    BelowHighWatermark,
    /// It lacks records of earlier epochs.
    BelowEpochStart,
    /// It lacks newer records.
    Behind,
    /// It is the same.
    AtEnd,
}

impl Position {
    /// The position of a fetch from `offset`.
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

/// What the answer to a fetch carries.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Content {
    /// Records.
    Records,
    /// The high watermark alone.
    Nothing,
    /// Where the logs part.
    Divergence,
    /// An error.
    Error,
}

/// Why an AlterPartition must be refused.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Defect {
    /// Its sender has registered again.
    SenderRestarted,
    /// Its leader epoch is over.
    LeaderEpoch,
    /// Its partition epoch is over.
    PartitionEpoch,
    /// No leader would ask this controller for it.
    Invalid,
    /// A member is fenced.
    MemberFenced,
    /// A member has registered again.
    MemberRestarted,
}

/// Where a replica stands with the controller.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Standing {
    /// It is the leader.
    Leader,
    /// It is another member of the ISR.
    InSync,
    /// It is in the ELR.
    Eligible,
    /// It is in neither.
    Outside,
}

/// A class of transitions. A `change` compares a new ISR's size with the old one's, a `size` the ISR's with `min.insync.replicas`.
/// `inherited` means that the leader's high watermark is below the start of its epoch.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
#[allow(missing_docs, reason = "the fields are explained above, and by Display")]
pub enum Class {
    /// A replica gets a fetch.
    Fetch { role: Role, epoch: Ordering, position: Position, member: bool, restarted: bool },
    /// A replica gets the answer to a fetch.
    Answer { role: Role, epoch: Ordering, content: Content, high_watermark: Ordering },
    /// A leader proposes an ISR.
    Propose { role: Role, change: Ordering, size: Ordering, inherited: bool },
    /// The controller gets a proposal.
    Alter { change: Ordering, defect: Option<Defect> },
    /// A leader's high watermark rises.
    Commit { role: Role, proposed: Option<Ordering>, inherited: bool },
    /// The controller changes a replica's standing.
    Move { from: Standing, to: Standing, size: Ordering },
    /// A replica gets a producer's record.
    Produce { role: Role, size: Ordering },
    /// A replica's process ends.
    End { standing: Standing, clean: bool, uncommitted: bool },
    /// A replica's process starts.
    Start { standing: Standing, led: bool },
}

impl fmt::Display for Role {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Leader => "leader",
            Self::Deposed => "deposed leader",
            Self::Follower => "follower",
            Self::Idle => "leaderless replica",
        })
    }
}

impl fmt::Display for Position {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Diverging => "diverging",
            Self::BelowHighWatermark => "below HW",
            Self::BelowEpochStart => "below epoch start",
            Self::Behind => "behind",
            Self::AtEnd => "at log end",
        })
    }
}

impl fmt::Display for Content {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Records => "records",
            Self::Nothing => "empty answer",
            Self::Divergence => "divergence",
            Self::Error => "fetch error",
        })
    }
}

impl fmt::Display for Defect {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::SenderRestarted => "sender restarted",
            Self::LeaderEpoch => "older leader epoch",
            Self::PartitionEpoch => "older partition epoch",
            Self::Invalid => "invalid",
            Self::MemberFenced => "member fenced",
            Self::MemberRestarted => "member restarted",
        })
    }
}

impl fmt::Display for Standing {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Leader => "leader",
            Self::InSync => "ISR member",
            Self::Eligible => "ELR member",
            Self::Outside => "outsider",
        })
    }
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

fn when(holds: bool, text: &str) -> &str {
    if holds { text } else { "" }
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
            Self::End { standing, clean, uncommitted } => {
                let verb = if clean { "shuts down" } else { "fails" };
                write!(f, "{standing} {verb}{}", when(uncommitted, ", log beyond HW"))
            }
            Self::Start { standing, led } => write!(f, "{standing} starts{}", when(!led, ", no leader")),
        }
    }
}
