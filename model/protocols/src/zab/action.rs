//! The actions, and when each is enabled.

use super::Zab;
use super::rules::{Bounds, FailedSync, LastZxid, Oracle};
use super::state::{Mode, Plan, SERVERS_MAX, Server, State, phase};
use crate::family::tables::action_kinds;

/// One atomic step of a server, a link or the environment. Servers are indices from 0.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[expect(missing_docs, reason = "the fields are servers by index and what the variants say")]
pub enum Action {
    /// Two looking servers elect one of themselves. The other registers with it (FOLLOWERINFO), and the
    /// leader proposes an epoch.
    Elect { leader: u8, follower: u8 },
    /// A looking server finds a leader and registers with it.
    Join { leader: u8, follower: u8 },
    /// LEADERINFO arrives at a learner, which acknowledges the epoch.
    LeaderInfo { learner: u8 },
    /// ACKEPOCH arrives at the leader, which synchronises the learner. With `snapshot`, its log does not
    /// reach back far enough and it sends its whole state.
    AckEpoch { learner: u8, snapshot: bool },
    /// The first packet of a synchronisation arrives.
    Sync { learner: u8 },
    /// NEWLEADER arrives, along with the transactions before it.
    NewLeader { learner: u8 },
    /// The acknowledgement of NEWLEADER arrives at the leader.
    AckNewLeader { learner: u8 },
    /// UPTODATE arrives.
    UpToDate { learner: u8 },
    /// A client's request becomes a proposal.
    Propose { leader: u8 },
    /// A proposal arrives at a learner, which logs and acknowledges it.
    Proposal { learner: u8 },
    /// A leader flushes its proposals to its own disk.
    Log { leader: u8 },
    /// The acknowledgement of a proposal arrives at the leader.
    Ack { learner: u8 },
    /// A commit arrives at a learner.
    Commit { learner: u8 },
    /// The link between a learner and its leader breaks.
    Disconnect { learner: u8 },
    /// A leader steps down and its links close.
    GiveUp { leader: u8 },
    /// A server crashes and restarts, losing whatever was not on its disk.
    Restart { server: u8 },
    /// NEWLEADER arrives, and the learner crashes and restarts between its two writes.
    CrashInSync { learner: u8 },
    /// Full election: a notification arrives at a looking server.
    Notify { from: u8, to: u8 },
    /// Full election: a server has enough votes, and follows `leader` or leads itself.
    Decide { server: u8, leader: u8 },
    /// Full election: a server abandons its leader, or its own leadership, and starts looking again.
    Abandon { server: u8 },
    /// From now on nothing fails, except that `stopped` (from 1, or 0 for nobody) has stopped for good.
    Stabilise { stopped: u8 },
}

action_kinds! {
    pub(super) fn kind {
        Elect => "elect",
        Join => "join",
        LeaderInfo => "leader-info",
        AckEpoch => "ack-epoch",
        Sync => "sync",
        NewLeader => "new-leader",
        AckNewLeader => "ack-new-leader",
        UpToDate => "up-to-date",
        Propose => "propose",
        Proposal => "proposal",
        Log => "log",
        Ack => "ack",
        Commit => "commit",
        Disconnect => "disconnect",
        GiveUp => "give-up",
        Restart => "restart",
        CrashInSync => "crash-in-sync",
        Notify => "notify",
        Decide => "decide",
        Abandon => "abandon",
        Stabilise => "stabilise",
    }
}

impl Action {
    /// The weak-fairness class. There is one for each thing that a live server or an intact link must
    /// eventually do.
    pub(super) const fn fairness(self) -> Option<u8> {
        let servers = SERVERS_MAX as u8;
        match self {
            Self::Elect { .. } => Some(0),
            Self::Join { follower, .. } => Some(1 + follower),
            Self::LeaderInfo { learner }
            | Self::AckEpoch { learner, .. }
            | Self::Sync { learner }
            | Self::NewLeader { learner }
            | Self::AckNewLeader { learner }
            | Self::UpToDate { learner } => Some(4 + learner),
            Self::Proposal { learner } => Some(7 + learner),
            Self::Ack { learner } => Some(10 + learner),
            Self::Commit { learner } => Some(13 + learner),
            Self::Log { leader } => Some(16 + leader),
            Self::GiveUp { leader } => Some(19 + leader),
            Self::Notify { from, to } => Some(22 + servers * from + to),
            Self::Decide { server, .. } => Some(31 + server),
            Self::Abandon { server } => Some(34 + server),
            Self::Propose { .. }
            | Self::Disconnect { .. }
            | Self::Restart { .. }
            | Self::CrashInSync { .. }
            | Self::Stabilise { .. } => None,
        }
    }
}

/// Epochs reserved for after faults have stopped.
pub(super) const RESERVE: u8 = 2;

impl Zab {
    /// Collects the enabled actions.
    pub(super) fn enabled(&self, state: &State, actions: &mut Vec<Action>) {
        let bounds = &self.bounds;
        if bounds.is_full_election() {
            self.enabled_votes(state, actions);
        } else {
            self.enabled_elections(state, actions);
            for server in 0..bounds.servers {
                let at = &state.servers[usize::from(server)];
                if at.leads() {
                    self.enabled_leader(state, server, at, actions);
                } else if at.learns() {
                    self.enabled_learner(state, server, at, actions);
                }
                let volatile = at.log != at.disk || at.claimed != 0 || at.unlisted != 0;
                if volatile && !state.is_stable() && state.restarts < bounds.restarts {
                    actions.push(Action::Restart { server });
                }
            }
        }
        if bounds.stabilise != 0 && !state.is_stable() {
            actions.push(Action::Stabilise { stopped: 0 });
            if bounds.servers > 2 {
                actions.extend((1..=bounds.servers).map(|stopped| Action::Stabilise { stopped }));
            }
        }
    }

    /// Collects the steps of looking servers. The oracle decides which may lead, and knows the current
    /// leaders.
    fn enabled_elections(&self, state: &State, actions: &mut Vec<Action>) {
        for follower in 0..self.bounds.servers {
            if state.servers[usize::from(follower)].phase != phase::LOOKING {
                continue;
            }
            for leader in (0..self.bounds.servers).filter(|leader| *leader != follower) {
                let (leading, other) =
                    (&state.servers[usize::from(leader)], &state.servers[usize::from(follower)]);
                if leading.phase == phase::LOOKING
                    && (self.rules.oracle == Oracle::Anybody
                        || !self.is_ahead(other, leading.current, leading))
                    && self.next_epoch(leading, other) <= self.last_epoch(state)
                {
                    actions.push(Action::Elect { leader, follower });
                }
                if leading.leads() && self.may_join(state, leading, other) {
                    actions.push(Action::Join { leader, follower });
                }
            }
        }
    }

    /// The highest epoch that may be proposed in this state.
    fn last_epoch(&self, state: &State) -> u8 {
        let Bounds { epochs, stabilise, .. } = self.bounds;
        if stabilise != 0 && !state.is_stable() { epochs.saturating_sub(RESERVE) } else { epochs }
    }

    /// Whether a looking server would acknowledge this leader's epoch. Once faults have stopped, no server
    /// joins a leader that would reject it.
    fn may_join(&self, state: &State, leader: &Server, other: &Server) -> bool {
        let refused = leader.summary != 0 && self.is_ahead(other, leader.summary - 1, leader);
        leader.epoch >= other.accepted && !(state.is_stable() && refused)
    }

    fn enabled_leader(&self, state: &State, leader: u8, at: &Server, actions: &mut Vec<Action>) {
        if at.phase == phase::ESTABLISHED {
            if state.transactions < self.bounds.transactions && self.next_zxid(at).is_some() {
                actions.push(Action::Propose { leader });
            }
            if at.log != at.disk {
                actions.push(Action::Log { leader });
            }
        }
        if !state.is_stable() || self.is_hopeless(state, leader.into(), at) {
            actions.push(Action::GiveUp { leader });
        }
    }

    /// Whether a leader has no learner that can make progress, and no server could become one. Once faults
    /// have stopped, it times out only then.
    fn is_hopeless(&self, state: &State, leader: usize, at: &Server) -> bool {
        let counts = |server: &Server| at.phase != phase::DISCOVERING || server.accepted < at.epoch;
        let joins = |server: &Server| {
            server.phase == phase::LOOKING && self.may_join(state, at, server) && counts(server)
        };
        let stuck = |server: &Server| server.phase == phase::REPEATING && at.phase == phase::DISCOVERING;
        state.learners(leader).all(|learner| stuck(&state.servers[learner]))
            && !state.servers[..usize::from(self.bounds.servers)].iter().any(joins)
    }

    fn enabled_learner(&self, state: &State, learner: u8, at: &Server, actions: &mut Vec<Action>) {
        let bounds = &self.bounds;
        let leader = &state.servers[state.leader_of(learner.into())];
        match at.phase {
            phase::REGISTERED => actions.push(Action::LeaderInfo { learner }),
            // A learner that had already accepted the epoch waits until others have acknowledged it.
            phase::REPEATING if leader.phase == phase::DISCOVERING => {}
            phase::ACCEPTED | phase::REPEATING => {
                actions.push(Action::AckEpoch { learner, snapshot: false });
                let plan = self.plan(leader, at);
                if state.snapshots < bounds.snapshots && plan.mode == Mode::Diff && plan.from < plan.to {
                    actions.push(Action::AckEpoch { learner, snapshot: true });
                }
            }
            phase::SYNCING => actions.push(Action::Sync { learner }),
            phase::SYNCED => {
                actions.push(Action::NewLeader { learner });
                let writes = self.synchronised(leader, at).disk != at.disk;
                if writes && !state.is_stable() && state.restarts < bounds.restarts {
                    actions.push(Action::CrashInSync { learner });
                }
            }
            phase::READY => actions.push(Action::AckNewLeader { learner }),
            phase::JOINED if leader.phase == phase::ESTABLISHED => actions.push(Action::UpToDate { learner }),
            phase::SERVING => {
                if at.received < leader.log.len() {
                    actions.push(Action::Proposal { learner });
                }
                if at.acked < at.received {
                    actions.push(Action::Ack { learner });
                }
                if at.told < leader.delivered.min(at.received) {
                    actions.push(Action::Commit { learner });
                }
            }
            _ => {}
        }
        if !state.is_stable() {
            actions.push(Action::Disconnect { learner });
        }
    }

    /// Whether the first packet of a synchronisation has an effect of its own. If not, it arrives with the
    /// packets that follow.
    pub(super) fn opens_alone(&self, plan: Plan) -> bool {
        match plan.mode {
            Mode::Trunc => true,
            Mode::Snap => self.rules.failed_sync == FailedSync::MemoryCounts,
            Mode::Diff => self.rules.last_zxid == LastZxid::OfDiff && plan.from < plan.to,
        }
    }
}
