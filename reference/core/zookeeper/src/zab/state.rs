//! The Zab core's state, startup, inputs and outputs.

use alloc::collections::VecDeque;
use alloc::sync::Arc;
use core::hash::{Hash, Hasher};
use core::time::Duration;

use super::role::{Phase, Role, Stage};
use super::servers::{ServerSet, Servers};
use super::{
    Config, Effect, Epochs, FailedSync, History, Input, Link, OpenError, Packet, Reason, RoleName, Rules,
    Saved, Vote,
};
use crate::{Instant, InvalidMessage, LastInvalid, ServerId, Zxid, invariant};

/// One server of the ensemble, either a participant or an observer.
///
/// - `committed <= history.last()`. Committed transactions are never truncated. Only a leader's snapshot
///   replaces them, and it includes them unless a quorum has lost its disks.
/// - `epochs.current <= epochs.accepted`. Neither moves back, and each is saved by an effect before anything
///   that depends on it.
/// - A serving leader, and a learner that has acknowledged NEWLEADER, had its whole history on disk at that
///   point.
///
/// Two cores are equal if they will behave the same.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Zab {
    pub(super) constant: Constant,
    pub(super) epochs: Epochs,
    /// The latest epoch that any server is known to have accepted.
    pub(super) accepted_max: u32,
    pub(super) history: History,
    pub(super) committed: Zxid,
    /// Whether this server's log could not be truncated as a leader requested.
    pub(super) wants_snapshot: bool,
    /// Learners whose history ends before this zxid get a snapshot, even if the log would do.
    pub(super) log_from: Zxid,
    /// The round of the last election.
    pub(super) round: u64,
    /// The vote that elected the current leader, with the new epoch once that is established. `None` while
    /// looking.
    pub(super) elected: Option<Vote>,
    pub(super) role: Role,
    /// Participants known to be unreachable.
    pub(super) unreachable: ServerSet,
    /// Whether a flush is in progress.
    flushing: bool,
    /// How many times the log was truncated or replaced during a flush.
    turn: u32,
    pub(super) effects: VecDeque<Effect>,
    pub(super) invalid: LastInvalid,
}

/// State that never changes while a core is open. It is shared between clones and not hashed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Constant(Arc<Settings>);

#[derive(Debug, PartialEq, Eq)]
struct Settings {
    config: Config,
    rules: Rules,
    servers: Servers,
}

impl Constant {
    pub(super) fn config(&self) -> &Config {
        &self.0.config
    }

    pub(super) fn rules(&self) -> Rules {
        self.0.rules
    }

    pub(super) fn servers(&self) -> &Servers {
        &self.0.servers
    }
}

impl Hash for Constant {
    fn hash<H: Hasher>(&self, _state: &mut H) {}
}

impl Zab {
    /// Opens the core from the state found on disk, and starts looking for a leader. A sole participant is
    /// already leading when this returns.
    ///
    /// # Errors
    /// If the arguments are inconsistent, in which case nothing is changed. See [`OpenError`].
    pub fn open(config: Config, rules: Rules, saved: Saved, now: Instant) -> Result<Self, OpenError> {
        let servers = Servers::configured(&config)?;
        let Saved { epochs, history, committed } = saved;
        let last = history.last();
        let found = if epochs == Epochs::default() {
            // Without the epoch files, derive the epochs from the log (`zab/log/4`).
            Epochs { accepted: last.epoch, current: last.epoch }
        } else {
            epochs
        };
        if found.accepted < found.current {
            return Err(OpenError::AcceptedBeforeCurrent {
                accepted: found.accepted,
                current: found.current,
            });
        }
        if found.accepted < last.epoch {
            return Err(OpenError::AcceptedBeforeLog { accepted: found.accepted, last });
        }

        let committed = committed.clamp(history.base(), last);
        let mut zab = Self {
            constant: Constant(Arc::new(Settings { config, rules, servers })),
            epochs,
            accepted_max: 0,
            history,
            committed,
            wants_snapshot: false,
            log_from: Zxid::ZERO,
            round: 0,
            elected: None,
            role: Role::start(now),
            unreachable: ServerSet::default(),
            flushing: false,
            turn: 0,
            effects: VecDeque::new(),
            invalid: LastInvalid::default(),
        };
        if found.accepted > epochs.accepted {
            zab.save_accepted(found.accepted);
        }
        // A crash during synchronisation can leave transactions from an epoch later than the current one. A
        // server that has one of them also has everything before it, like any server of that epoch.
        let current = found.current.max(last.epoch);
        if current > epochs.current {
            zab.save_current(current);
        }
        let before = zab.before();
        zab.start_round(now);
        zab.assert_invariants(before);
        Ok(zab)
    }

    /// Handles an input.
    pub fn handle(&mut self, now: Instant, input: Input) {
        let mut before = self.before();
        if let Input::Packet { packet: Packet::Snapshot { through }, .. } = input {
            before.committed = before.committed.min(through);
        }
        match input {
            Input::Notification { from, notification } => self.handle_notification(now, from, &notification),
            Input::Unreachable { server } => self.miss(now, server),
            Input::Connected { link, to } => self.handle_connected(now, link, to),
            Input::Refused { to } => self.handle_refused(now, to),
            Input::Broken { link } if self.is_leader_link(link) => self.lose_leader(now),
            Input::Broken { link } => self.lose_learner(now, link),
            Input::Packet { link, packet } if self.is_leader_link(link) => {
                self.handle_leader(now, link, packet);
            }
            Input::Packet { link, packet } => self.handle_learner(now, link, packet),
            Input::Heard { link } if self.is_leader_link(link) => self.hear_leader(now),
            Input::Heard { link } => self.hear_learner(link),
            Input::Flushed { through, turn } => self.handle_flushed(now, through, turn),
            Input::Sync { token } => self.handle_sync(token),
            Input::Resign => self.resign(now),
        }
        self.assert_invariants(before);
    }

    /// Drops the committed transactions up to `base`, and returns the new base. The driver has them in a
    /// snapshot and may delete the files.
    pub fn forget_through(&mut self, base: Zxid) -> Zxid {
        let before = self.before();
        self.history.forget_through(base.min(self.committed));
        self.assert_invariants(before);
        self.history.base()
    }

    /// Sends a snapshot instead of transactions to learners whose history ends before `zxid`, because that is
    /// less data (`zab/sync/17`). By default they get transactions whenever the log reaches back far enough.
    /// Call this before passing in a [`Packet::AckEpoch`].
    pub fn send_log_from(&mut self, zxid: Zxid) {
        self.log_from = zxid;
    }

    /// Returns the next effect.
    pub fn poll(&mut self) -> Option<Effect> {
        self.effects.pop_front()
    }

    /// Takes the latest notification that was refused as invalid. Call it after each input, to log and count
    /// them. An invalid packet closes its connection instead, with a [`Reason`].
    pub fn take_invalid_message(&mut self) -> Option<InvalidMessage> {
        self.invalid.take()
    }
}

/// Accessors.
impl Zab {
    /// The server's role.
    pub fn role(&self) -> RoleName {
        match &self.role {
            Role::Looking(_) => RoleName::Looking,
            Role::Learning(learning) if !learning.stage.serves() => RoleName::Joining,
            Role::Learning(_) if self.is_participant() => RoleName::Following,
            Role::Learning(_) => RoleName::Observing,
            Role::Leading(leading) if leading.serves() => RoleName::Leading,
            Role::Leading(_) => RoleName::Elected,
        }
    }

    /// Its durable epochs.
    pub fn epochs(&self) -> Epochs {
        self.epochs
    }

    /// The epoch that it leads or has joined, while it serves.
    pub fn established(&self) -> Option<u32> {
        match &self.role {
            Role::Learning(learning) => match learning.stage {
                Stage::Serving { epoch } => Some(epoch),
                _ => None,
            },
            Role::Leading(leading) => match leading.phase {
                Phase::Broadcast { epoch } => Some(epoch),
                _ => None,
            },
            Role::Looking(_) => None,
        }
    }

    /// The leader that it has elected or joined, which may be itself.
    pub fn leader(&self) -> Option<ServerId> {
        match &self.role {
            Role::Looking(_) => None,
            Role::Learning(learning) => Some(learning.leader),
            Role::Leading(_) => Some(self.me()),
        }
    }

    /// The round of the last election (the logical clock).
    pub fn round(&self) -> u64 {
        self.round
    }

    /// The shape of its log.
    pub fn history(&self) -> &History {
        &self.history
    }

    /// The last zxid that this server knows to be committed, as reported in [`Effect::Committed`].
    pub fn committed(&self) -> Zxid {
        self.committed
    }

    /// The settings.
    pub fn config(&self) -> &Config {
        self.constant.config()
    }

    /// On a leader, each connected learner's id, whether it is serving, and the last proposal it has
    /// acknowledged.
    pub fn learners(&self) -> impl Iterator<Item = (ServerId, bool, Zxid)> {
        let learners = match &self.role {
            Role::Leading(leading) => &leading.learners[..],
            _ => &[],
        };
        learners.iter().map(|learner| (learner.id, learner.step == super::role::Step::Serving, learner.acked))
    }
}

/// Helpers shared by the core's modules.
impl Zab {
    pub(super) fn me(&self) -> ServerId {
        self.config().me
    }

    pub(super) fn rules(&self) -> Rules {
        self.constant.rules()
    }

    pub(super) fn servers(&self) -> &Servers {
        self.constant.servers()
    }

    pub(super) fn is_participant(&self) -> bool {
        self.servers().participates(self.me())
    }

    pub(super) fn init_limit(&self) -> Duration {
        self.config().tick * self.config().init_limit
    }

    pub(super) fn sync_limit(&self) -> Duration {
        self.config().tick * self.config().sync_limit
    }

    pub(super) fn send(&mut self, link: Link, packet: Packet) {
        self.assert_may_send(packet);
        self.effects.push_back(Effect::Send { link, packet });
    }

    pub(super) fn close(&mut self, link: Link, reason: Reason) {
        self.effects.push_back(Effect::Close { link, reason });
    }

    pub(super) fn save_accepted(&mut self, epoch: u32) {
        self.epochs.accepted = epoch;
        self.effects.push_back(Effect::SaveAccepted { epoch });
    }

    pub(super) fn save_current(&mut self, epoch: u32) {
        self.epochs.current = epoch;
        self.effects.push_back(Effect::SaveCurrent { epoch });
    }

    /// Writes the established epoch into the vote, so that all servers report the same vote to one that joins
    /// later (`zab/vote/8`).
    pub(super) fn establish_vote(&mut self, epoch: u32) {
        self.elected = self.elected.map(|vote| Vote { epoch, ..vote });
    }

    /// Commits everything up to `through`.
    pub(super) fn commit(&mut self, through: Zxid) {
        invariant!(self.established().is_some(), "zab/sync/13", "it commits {through} as {:?}", self.role());
        if through > self.committed {
            self.committed = through;
            self.effects.push_back(Effect::Committed { through });
        }
    }

    /// Leaves the current role and starts looking for a leader.
    pub(super) fn look(&mut self, now: Instant) {
        let notify = now + self.config().notification_min;
        let (looking, links) = match &mut self.role {
            Role::Looking(_) => return,
            Role::Learning(learning) => {
                if let Stage::Serving { epoch } = learning.stage {
                    self.effects.push_back(Effect::Unfollow { epoch });
                } else if self.constant.rules().failed_sync() == FailedSync::MemoryCounts {
                    self.history.flush_to(self.history.last());
                }
                (learning.look(notify), learning.link.into_iter().collect())
            }
            Role::Leading(leading) => {
                if let Phase::Broadcast { epoch } = leading.phase {
                    self.effects.push_back(Effect::Unlead { epoch });
                }
                let links = leading.learners.iter().map(|learner| learner.link).collect();
                (leading.look(notify), links)
            }
        };
        let links: alloc::vec::Vec<Link> = links;
        self.role = Role::Looking(looking);
        self.elected = None;
        links.into_iter().for_each(|link| self.close(link, Reason::RoleChanged));
        self.flush();
        self.start_round(now);
    }

    /// Requests a flush of the whole log, unless one is in progress.
    pub(super) fn flush(&mut self) {
        let through = self.history.last();
        if self.history.flushed() < through && !self.flushing {
            self.flushing = true;
            self.effects.push_back(Effect::Flush { through, turn: self.turn });
        }
    }

    /// Invalidates any flush in progress after the log is truncated or replaced, since it does not cover
    /// later writes.
    pub(super) fn renew_log(&mut self) {
        if self.flushing {
            let begins_anew = u64::from(self.turn) >= self.config().round_max;
            self.turn = if begins_anew { 0 } else { self.turn.wrapping_add(1) };
        }
        self.flushing = false;
    }

    fn handle_flushed(&mut self, now: Instant, through: Zxid, turn: u32) {
        if turn != self.turn {
            return;
        }
        self.flushing = false;
        self.history.flush_to(through);
        // More may have been appended meanwhile.
        self.flush();
        self.acknowledge();
        self.begin_synchronisation(now);
        self.advance();
    }

    fn is_leader_link(&self, link: Link) -> bool {
        matches!(&self.role, Role::Learning(learning) if learning.link == Some(link))
    }

    fn resign(&mut self, now: Instant) {
        self.look(now);
    }
}
