//! The roles and their transitions. A transition that is not a method here does not compile.

use alloc::collections::VecDeque;
use alloc::vec::Vec;

use super::servers::ServerSet;
use super::{Link, ServerState, Vote};
use crate::{Instant, ServerId, Token, Zxid};

/// A server's role, without the role's state. See the table in the [module docs](super).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum RoleName {
    /// It is looking for a leader.
    Looking,
    /// It was elected, and its epoch is not established yet.
    Elected,
    /// It leads an established epoch.
    Leading,
    /// It has found a leader, and does not serve yet.
    Joining,
    /// It follows, votes, and serves.
    Following,
    /// It observes, and serves.
    Observing,
}

/// A role and its state.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) enum Role {
    Looking(Looking),
    Learning(Learning),
    Leading(Leading),
}

/// Prevents roles from being constructed outside this module.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
struct Seal;

/// A server that is looking for a leader.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) struct Looking {
    /// Its current vote. An observer has none until it adopts one, and that vote is never counted.
    pub(super) vote: Option<Vote>,
    /// Each participant's latest ballot in this round, including this server's, sorted by id.
    pub(super) round: Vec<Ballot>,
    /// The latest ballot of each participant that is not looking, from any round, sorted by id.
    pub(super) settled: Vec<Ballot>,
    /// When the vote becomes final unless a better one arrives. Set while a quorum shares it.
    pub(super) conclude: Option<Instant>,
    /// When to resend the notification.
    pub(super) notify: Instant,
    /// How many times it has been resent since the search began. Stops counting once the backoff is at its
    /// maximum.
    pub(super) repeats: u8,
    /// Learners that finished their election first and already see this server as their leader, sorted by id.
    pub(super) early: Vec<EarlyLearner>,
    seal: Seal,
}

/// A server's latest notification.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) struct Ballot {
    pub(super) from: ServerId,
    pub(super) state: ServerState,
    pub(super) vote: Vote,
    pub(super) round: u64,
}

/// A learner that connected before its leader knew it was elected.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) struct EarlyLearner {
    pub(super) link: Link,
    pub(super) from: ServerId,
    pub(super) observer: bool,
    pub(super) accepted: u32,
}

/// A server that has found a leader, and is or is about to be a follower or observer.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) struct Learning {
    pub(super) leader: ServerId,
    /// The connection to it, if there is one.
    pub(super) link: Option<Link>,
    pub(super) stage: Stage,
    /// When to try to connect again.
    pub(super) retry: Option<Instant>,
    /// The number of failed connection attempts.
    pub(super) refused: u8,
    /// When to give up if nothing arrives from the leader.
    pub(super) deadline: Instant,
    /// The last zxid in this server's log that the leader is known to have committed.
    pub(super) committed: Zxid,
    /// The last proposal it has acknowledged.
    pub(super) acked: Zxid,
    seal: Seal,
}

/// A learner's progress in joining its leader.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Stage {
    /// It is connecting.
    Connecting,
    /// It has identified itself and is waiting for the epoch.
    Introduced,
    /// It has acknowledged the epoch and is waiting for DIFF, TRUNC or SNAP.
    Acknowledged { epoch: u32 },
    /// It is receiving what it lacks.
    Synchronising { epoch: u32 },
    /// It has received everything and is flushing before it acknowledges.
    Flushing { epoch: u32, through: Zxid },
    /// It is waiting for the epoch to be established.
    Synchronised { epoch: u32 },
    /// It is serving.
    Serving { epoch: u32 },
}

/// A server that was elected.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) struct Leading {
    pub(super) phase: Phase,
    /// When to give up if the phase has not ended. `None` once the epoch is established.
    pub(super) deadline: Option<Instant>,
    /// When to ping.
    pub(super) beat: Instant,
    /// Whether the leader checks for a quorum on this beat.
    pub(super) counts: bool,
    /// Its last zxid when it was elected: the end of the initial history of its epoch.
    pub(super) initial: Zxid,
    /// Its current epoch when it was elected.
    pub(super) current: u32,
    /// The participants that have reported their accepted epochs.
    pub(super) introduced: ServerSet,
    /// Those that have acknowledged the new epoch.
    pub(super) in_epoch: ServerSet,
    /// Those that have acknowledged NEWLEADER.
    pub(super) in_sync: ServerSet,
    /// Those that elected this server and have yet to connect.
    pub(super) expected: ServerSet,
    /// The connected learners, sorted by id.
    pub(super) learners: Vec<Learner>,
    /// Pending syncs in order, each with the zxid that must be committed first.
    pub(super) syncs: VecDeque<(Zxid, Token)>,
    seal: Seal,
}

/// A leader's current phase.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Phase {
    /// It is waiting for a quorum to report its accepted epochs.
    Introduction,
    /// It is waiting for a quorum to acknowledge the new epoch.
    Discovery { epoch: u32 },
    /// It is synchronising a quorum with its own history.
    Synchronisation { epoch: u32 },
    /// It leads an established epoch.
    Broadcast { epoch: u32 },
}

/// A learner as its leader sees it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) struct Learner {
    pub(super) link: Link,
    pub(super) id: ServerId,
    /// Whether it is an observer, which counts towards no quorum.
    pub(super) observer: bool,
    pub(super) step: Step,
    /// How many beats it has been silent for.
    pub(super) silent: u32,
    /// The last proposal it has acknowledged on this connection. The history it is synchronised with counts
    /// as acknowledged, since all of that is committed before any acknowledgement is counted.
    pub(super) acked: Zxid,
    /// A proposal that it has yet to acknowledge, and for how many beats that has been outstanding.
    owes: Option<(Zxid, u32)>,
}

/// A leader's progress with a learner.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Step {
    /// It has yet to be sent the epoch.
    Introduced,
    /// It has been sent the epoch.
    EpochSent,
    /// It has responded with the end of its history, and has yet to be synchronised.
    Answered { last: Zxid },
    /// It has been sent everything it lacks.
    Synchronising,
    /// It has that on disk.
    Synchronised,
    /// It has been told that it may serve.
    Serving,
}

impl Role {
    /// The role at startup.
    pub(super) fn start(notify: Instant) -> Self {
        Self::Looking(Looking::new(notify))
    }
}

impl Looking {
    fn new(notify: Instant) -> Self {
        Self {
            vote: None,
            round: Vec::new(),
            settled: Vec::new(),
            conclude: None,
            notify,
            repeats: 0,
            early: Vec::new(),
            seal: Seal,
        }
    }

    /// Starts following the leader that a quorum has elected or already follows.
    pub(super) fn learn(&self, leader: ServerId, deadline: Instant) -> Learning {
        Learning {
            leader,
            link: None,
            stage: Stage::Connecting,
            retry: None,
            refused: 0,
            deadline,
            committed: Zxid::ZERO,
            acked: Zxid::ZERO,
            seal: Seal,
        }
    }

    /// Starts leading after being elected by a quorum.
    pub(super) fn lead(
        &self,
        expected: ServerSet,
        initial: Zxid,
        current: u32,
        deadline: Instant,
        beat: Instant,
    ) -> Leading {
        Leading {
            phase: Phase::Introduction,
            deadline: Some(deadline),
            beat,
            counts: false,
            initial,
            current,
            introduced: ServerSet::default(),
            in_epoch: ServerSet::default(),
            in_sync: ServerSet::default(),
            expected,
            learners: Vec::new(),
            syncs: VecDeque::new(),
            seal: Seal,
        }
    }
}

impl Learning {
    /// Abandons its leader.
    pub(super) fn look(&self, notify: Instant) -> Looking {
        Looking::new(notify)
    }
}

impl Leading {
    /// Steps down.
    pub(super) fn look(&self, notify: Instant) -> Looking {
        Looking::new(notify)
    }
}

impl Stage {
    pub(super) fn serves(self) -> bool {
        matches!(self, Self::Serving { .. })
    }

    /// Whether transactions may arrive at this stage.
    pub(super) fn is_synchronising(self) -> bool {
        !matches!(self, Self::Connecting | Self::Introduced | Self::Acknowledged { .. })
    }
}

impl Phase {
    /// The epoch that the leader has proposed.
    pub(super) fn epoch(self) -> Option<u32> {
        match self {
            Self::Introduction => None,
            Self::Discovery { epoch } | Self::Synchronisation { epoch } | Self::Broadcast { epoch } => {
                Some(epoch)
            }
        }
    }
}

impl Leading {
    pub(super) fn serves(&self) -> bool {
        matches!(self.phase, Phase::Broadcast { .. })
    }

    /// Enters synchronisation once a quorum has acknowledged the epoch. Clears the discovery state, so that
    /// leaders that will behave the same compare equal.
    pub(super) fn begin_synchronisation(&mut self, epoch: u32) {
        self.phase = Phase::Synchronisation { epoch };
        (self.initial, self.current) = (Zxid::ZERO, 0);
        (self.introduced, self.in_epoch) = Default::default();
    }

    /// Enters broadcast once a quorum has the leader's history.
    pub(super) fn serve(&mut self, epoch: u32) {
        self.phase = Phase::Broadcast { epoch };
        self.deadline = None;
        (self.in_sync, self.expected) = Default::default();
    }

    pub(super) fn learner(&mut self, link: Link) -> Option<&mut Learner> {
        self.learners.iter_mut().find(|learner| learner.link == link)
    }

    /// The learners that count towards a quorum.
    pub(super) fn participants(&self) -> impl Iterator<Item = &Learner> {
        self.learners.iter().filter(|learner| !learner.observer)
    }
}

impl Learner {
    pub(super) fn new(link: Link, id: ServerId, observer: bool) -> Self {
        Self { link, id, observer, step: Step::Introduced, silent: 0, acked: Zxid::ZERO, owes: None }
    }

    /// Whether it is sent proposals and commits. That starts with its synchronisation or, with a flaw, only
    /// once it has acknowledged that.
    pub(super) fn gets(&self, since_ack: bool) -> bool {
        match self.step {
            Step::Introduced | Step::EpochSent | Step::Answered { .. } => false,
            Step::Synchronising => !since_ack,
            Step::Synchronised | Step::Serving => true,
        }
    }

    /// Returns how many beats it has left a proposal unacknowledged. `last` is the latest proposal. Call once
    /// per beat.
    pub(super) fn owes_for(&mut self, last: Zxid) -> u32 {
        self.owes = match self.owes {
            _ if self.observer || self.step != Step::Serving || self.acked >= last => None,
            Some((zxid, beats)) if self.acked < zxid => Some((zxid, beats + 1)),
            _ => Some((last, 0)),
        };
        self.owes.map_or(0, |(_, beats)| beats)
    }
}

impl Ballot {
    /// Whether two ballots are for the same leader. For servers that are not looking, zxids and rounds need
    /// not match (ZOOKEEPER-1805) unless `is_whole` is set (a flaw).
    pub(super) fn agrees(&self, other: &Self, is_whole: bool) -> bool {
        if is_whole || self.state == ServerState::Looking || other.state == ServerState::Looking {
            self.vote == other.vote && self.round == other.round
        } else {
            self.vote.leader == other.vote.leader && self.vote.epoch == other.vote.epoch
        }
    }
}
