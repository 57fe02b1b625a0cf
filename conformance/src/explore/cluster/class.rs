//! Transition classes for a partition. The generator uses them to label the model's steps, and the search to
//! label a target's.

use std::cmp::Ordering;
use std::fmt;

/// A replica's role, as it sees it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Role {
    /// Leader of the latest epoch.
    Leader,
    /// Leader of an earlier epoch.
    Deposed,
    /// A follower.
    Follower,
    /// Knows of no leader.
    Idle,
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

/// How a follower's log compares with the receiver's.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Position {
    /// It is not a prefix of the receiver's log.
    Diverging,
    /// It lacks committed records.
    BelowHighWatermark,
    /// It lacks records of earlier epochs.
    BelowEpochStart,
    /// It lacks newer records.
    Behind,
    /// The logs are equal.
    AtEnd,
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

/// The content of a fetch response.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Content {
    /// Records.
    Records,
    /// Only the high watermark.
    Nothing,
    /// The point where the logs diverge.
    Divergence,
    /// An error.
    Error,
}

/// The reason an AlterPartition must be rejected.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Defect {
    /// Its sender has registered again.
    SenderRestarted,
    /// Its leader epoch is stale.
    LeaderEpoch,
    /// Its partition epoch is stale.
    PartitionEpoch,
    /// No leader would send it to this controller.
    Invalid,
    /// A member is fenced.
    MemberFenced,
    /// A member has registered again.
    MemberRestarted,
}

/// A replica's status according to the controller.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Standing {
    /// The leader.
    Leader,
    /// An ISR member other than the leader.
    InSync,
    /// In the ELR.
    Eligible,
    /// In neither the ISR nor the ELR.
    Outside,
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
    Move { from: Standing, to: Standing, size: Ordering },
    /// A replica receives a producer's record.
    Produce { role: Role, size: Ordering },
    /// A replica's process stops.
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
