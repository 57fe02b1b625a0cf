//! The quorum core's state, startup, inputs and outputs.

use alloc::collections::VecDeque;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::hash::{Hash, Hasher};
use core::time::Duration;

use super::role::{
    Candidate, ElectionTimer, Follower, InFlightRequest, Leaderless, Observer, Resigned, Role, RoleName,
    Search, Unattached, Voted,
};
use super::voters::Voters;
use super::{
    Candidates, Config, Effect, ElectionState, FetchRequest, Input, Membership, NotLeader, OpenError,
    QuorumRules, ReplicaKey, Request, Response, RestartRole, SnapshotId, VoteMemory,
};
use crate::batch::Voter;
use crate::{Epoch, Extent, Instant, InvalidMessage, LastInvalid, LogView, NodeId, Offset, Rng, Token};

/// One node of the quorum, either a voter or an observer.
///
/// - `high_watermark <= log.end()`, and it never moves back.
/// - `epoch >= log.last_epoch()`, and it never moves back.
/// - The value of [`Quorum::election`] is emitted in an [`Effect::SaveElection`] before any message that
///   depends on it.
/// - A fetching voter and a candidate requesting votes have fully flushed logs.
///
/// Two cores are equal if they will behave the same. Under [`Config::timeless`] with a stopped clock, only
/// protocol state is compared.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Quorum {
    pub(super) constant: Constant,
    pub(super) rng: Rng,
    pub(super) log: LogView,
    /// The target offset of the flush in progress.
    pub(super) flushing: Option<Offset>,
    /// The latest snapshot.
    pub(super) snapshot: Option<SnapshotId>,
    pub(super) epoch: Epoch,
    pub(super) high_watermark: Option<Offset>,
    pub(super) role: Role,
    pub(super) saved: ElectionState,
    pub(super) effects: VecDeque<Effect>,
    pub(super) invalid: LastInvalid,
}

/// State that changes only with the voter set, shared between clones of a core. Only the recorded voter sets
/// are hashed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Constant(Arc<Settings>);

#[derive(Debug, Clone, PartialEq, Eq)]
struct Settings {
    config: Config,
    membership: Membership,
    rules: QuorumRules,
    voters: Voters,
    /// The index of this node among the voters, if it is one.
    own: Option<usize>,
}

impl Settings {
    /// The current voters, and this node's index among them.
    fn voters(
        config: &Config,
        membership: &Membership,
        rules: QuorumRules,
    ) -> Result<(Voters, Option<usize>), OpenError> {
        let voters = match membership.history.last() {
            Some((_, voters)) => Voters::recorded(voters)?,
            None => Voters::configured(config)?,
        };
        let own = voters.index_of(config.me, rules.identity()).filter(|_| !membership.never_votes);
        Ok((voters, own))
    }

    fn reload(&mut self) {
        let voters = Self::voters(&self.config, &self.membership, self.rules);
        (self.voters, self.own) = voters.expect("every voter set was checked when it came");
    }
}

impl Constant {
    /// Edits the recorded voter sets, each of which must already be validated.
    pub(super) fn edit_history(&mut self, edit: impl FnOnce(&mut Vec<(Offset, Vec<Voter>)>)) {
        let settings = Arc::make_mut(&mut self.0);
        edit(&mut settings.membership.history);
        settings.reload();
    }

    pub(super) fn rules(&self) -> QuorumRules {
        self.0.rules
    }

    pub(super) fn me(&self) -> ReplicaKey {
        self.0.config.me
    }
}

impl Hash for Constant {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.0.membership.history.iter().for_each(|set| set.hash(state));
    }
}

impl Quorum {
    /// Opens the core from the state found on disk.
    ///
    /// `saved` is the value of the last [`Effect::SaveElection`] ([`ElectionState::default`] on a blank
    /// disk), `log` must be fully flushed, and `snapshot` is the latest complete snapshot. A log that ends
    /// before its snapshot is dropped, as after [`Effect::RestartFromSnapshot`], since a snapshot holds only
    /// committed records.
    ///
    /// [`Config::voters`] applies only while `membership` has no history, and may be empty if there are contacts.
    ///
    /// # Errors
    /// If the arguments are inconsistent, in which case nothing is changed. See [`OpenError`].
    #[expect(clippy::too_many_arguments, reason = "the settings, and each part of the disk")]
    pub fn open_under(
        config: Config,
        mut membership: Membership,
        rules: QuorumRules,
        saved: ElectionState,
        log: LogView,
        snapshot: Option<SnapshotId>,
        rng: Rng,
        now: Instant,
    ) -> Result<Self, OpenError> {
        Voters::configured(&config)?;
        if !rules.restart_reads_voters() {
            membership.history.retain(|(offset, _)| *offset < log.start());
        }
        // `kraft/snapshot/5`: a crash may have come after a snapshot was fetched, but before the log was discarded.
        let installing = snapshot.filter(|snapshot| !log.holds(snapshot.end, snapshot.epoch));
        membership.history.retain(|(offset, _)| installing.is_none_or(|snapshot| *offset < snapshot.end));
        for (_, voters) in &membership.history {
            Voters::recorded(voters)?;
        }
        let (voters, own) = Settings::voters(&config, &membership, rules)?;
        if voters.count() == 0 && membership.contacts.is_empty() {
            return Err(OpenError::NoVoters);
        }
        // After an upgrade the node may have followed or voted for a new voter, and then lost the upgrade's
        // record. In that case it has no record from that epoch.
        let may_be_behind = membership.may_be_upgraded && log.last_epoch() < saved.epoch;
        let is_static = membership.history.is_empty() && !config.voters.is_empty() && !may_be_behind;
        check_saved(&config, is_static.then_some(&voters), &saved, rules)?;
        let snapshot_end = snapshot.map(|snapshot| snapshot.end);
        if log.start() > 0 && snapshot_end.is_none_or(|end| end < log.start()) {
            return Err(OpenError::MissingSnapshot { log_start: log.start(), snapshot_end });
        }

        let search = Search { next: own.map_or(0, |own| (own + 1) % voters.count()), retry: now };
        let epoch = saved.epoch.max(log.last_epoch()).max(snapshot.map_or(0, |snapshot| snapshot.epoch));
        let role = Role::Observer(Observer::Searching(search));
        let mut quorum = Self {
            constant: Constant(Arc::new(Settings { config, membership, rules, voters, own })),
            rng,
            log,
            flushing: None,
            snapshot,
            epoch,
            high_watermark: snapshot_end,
            role,
            saved,
            effects: VecDeque::new(),
            invalid: LastInvalid::default(),
        };
        if let Some(snapshot) = installing {
            quorum.log = LogView::empty_from(snapshot.end, snapshot.epoch);
            quorum.effects.push_back(Effect::RestartFromSnapshot(snapshot));
        }
        quorum.resume(now, search);
        quorum.save_election();
        quorum.assert_invariants(quorum.before());
        Ok(quorum)
    }

    /// Handles an input.
    pub fn handle(&mut self, now: Instant, input: Input) {
        let before = self.before();
        match input {
            Input::Request { token, request } => self.handle_request(now, token, request),
            Input::Response { from, request, response } => self.handle_response(now, from, request, response),
            Input::Failed { to, request } => self.handle_failed(now, to, &request),
            Input::Flushed { through } => self.handle_flushed(now, through),
            Input::Snapshot(snapshot) => self.handle_snapshot(now, snapshot),
            Input::Resign => self.resign(now),
        }
        self.resign_if_removed(now);
        self.assert_invariants(before);
    }

    /// Appends `count` (non-zero) state machine records, if this node leads exactly this epoch. The driver
    /// writes them at the returned extent, then polls for effects.
    ///
    /// # Errors
    /// If this node is not currently the leader of that epoch.
    pub fn append(&mut self, _now: Instant, epoch: Epoch, count: u32) -> Result<Extent, NotLeader> {
        assert!(count > 0, "an extent is never empty");
        if !matches!(self.role, Role::Leader(_)) || epoch != self.epoch {
            return Err(NotLeader { epoch: self.epoch, leader: self.leader() });
        }
        let (before, base) = (self.before(), self.log.end());
        let extent = Extent { epoch, base, end: base.saturating_add(i64::from(count)) };
        self.append_own(extent);
        self.answer_held();
        self.assert_invariants(before);
        Ok(extent)
    }

    /// Drops the records before `start` that the latest snapshot covers, and returns the new log start. The
    /// driver may delete everything before it.
    pub fn forget_before(&mut self, start: Offset) -> Offset {
        let (before, held) = (self.before(), self.snapshot.map_or(0, |snapshot| snapshot.end));
        self.log.forget_before(start.min(held).min(self.log.end()));
        self.forget_old_voters();
        self.assert_invariants(before);
        self.log.start()
    }

    /// Returns the next effect.
    pub fn poll(&mut self) -> Option<Effect> {
        self.effects.pop_front()
    }

    /// Takes the latest message that was refused as invalid. Call it after each input, to log and count them.
    pub fn take_invalid_message(&mut self) -> Option<InvalidMessage> {
        self.invalid.take()
    }
}

/// Accessors.
impl Quorum {
    /// The node's role.
    pub fn role(&self) -> RoleName {
        match self.role {
            Role::Unattached(_) | Role::Voted(_) | Role::Follower(_) | Role::Resigned(_)
                if !self.is_voter() && self.is_dynamic() =>
            {
                RoleName::Observer
            }
            Role::Unattached(_) => RoleName::Unattached,
            Role::Voted(_) => RoleName::Voted,
            Role::Prospective(_) => RoleName::Prospective,
            Role::Candidate(_) => RoleName::Candidate,
            Role::Leader(_) => RoleName::Leader,
            Role::Follower(_) => RoleName::Follower,
            Role::Resigned(_) => RoleName::Resigned,
            Role::Observer(_) => RoleName::Observer,
        }
    }

    /// The highest epoch seen.
    pub fn epoch(&self) -> Epoch {
        self.epoch
    }

    /// The epoch's leader, if known and not known to have resigned.
    pub fn leader(&self) -> Option<NodeId> {
        match &self.role {
            Role::Leader(_) => Some(self.me().id),
            Role::Follower(follower) => (!follower.resigned).then_some(follower.leader),
            Role::Prospective(prospective) => {
                prospective.leader.filter(|&leader| leader != self.me().id && !prospective.resigned)
            }
            Role::Observer(Observer::Following { leader, .. }) => Some(*leader),
            Role::Unattached(_)
            | Role::Voted(_)
            | Role::Candidate(_)
            | Role::Resigned(_)
            | Role::Observer(_) => None,
        }
    }

    /// The state this node must persist: epoch, leader and vote.
    pub fn election(&self) -> ElectionState {
        let me = self.me();
        let (leader, voted) = match &self.role {
            Role::Unattached(_) => (None, None),
            Role::Voted(voted) => (None, Some(voted.candidate)),
            Role::Prospective(prospective) => (prospective.leader, prospective.voted),
            Role::Candidate(_) => (None, Some(me)),
            Role::Leader(_) | Role::Resigned(_) => (Some(me.id), Some(me)),
            Role::Follower(follower) => (Some(follower.leader), follower.voted),
            Role::Observer(_) => (self.leader(), None),
        };
        ElectionState { epoch: self.epoch, leader, voted }
    }

    /// The log.
    pub fn log(&self) -> &LogView {
        &self.log
    }

    /// The offset below which everything is known to be committed.
    pub fn high_watermark(&self) -> Option<Offset> {
        self.high_watermark
    }

    /// The latest snapshot.
    pub fn snapshot(&self) -> Option<SnapshotId> {
        self.snapshot
    }

    /// The voters.
    pub fn voters(&self) -> &Voters {
        &self.constant.0.voters
    }

    /// The settings.
    pub fn config(&self) -> &Config {
        &self.constant.0.config
    }

    /// Whether this node is one of the voters, by id and directory.
    pub fn is_voter(&self) -> bool {
        self.constant.0.own.is_some()
    }

    /// Whether the state machine leads, that is, between [`Effect::Lead`] and [`Effect::Unlead`].
    pub fn is_active(&self) -> bool {
        matches!(&self.role, Role::Leader(leader) if self.committed_end() > leader.start)
    }

    /// On a leader, the offset of its LeaderChange record.
    pub fn epoch_start(&self) -> Option<Offset> {
        match &self.role {
            Role::Leader(leader) => Some(leader.start),
            _ => None,
        }
    }

    /// On a leader, this voter's last known log end. For the leader itself, its flushed offset.
    pub fn reached(&self, voter: NodeId) -> Option<Offset> {
        let (Role::Leader(leader), Some(index)) = (&self.role, self.voters().index(voter)) else {
            return None;
        };
        Some(if Some(index) == self.own() { self.log.flushed() } else { leader.reached[index] })
    }

    /// On a candidate or prospective candidate, whether this voter has granted its vote.
    pub fn is_granted_by(&self, voter: NodeId) -> bool {
        let ballots = match &self.role {
            Role::Candidate(candidate) => candidate.ballots,
            Role::Prospective(prospective) => prospective.ballots,
            _ => return false,
        };
        self.voters().index(voter).is_some_and(|index| ballots.granted.contains(index))
    }

    /// On a follower or observer, whether it is waiting for its leader's response.
    pub fn is_fetching(&self) -> bool {
        match &self.role {
            Role::Follower(Follower { pull, .. }) | Role::Observer(Observer::Following { pull, .. }) => {
                matches!(pull.in_flight, InFlightRequest::Records | InFlightRequest::Snapshot { .. })
            }
            _ => false,
        }
    }

    /// On a leader, the replicas whose fetches it holds.
    pub fn held(&self) -> impl Iterator<Item = ReplicaKey> {
        let held = match &self.role {
            Role::Leader(leader) => &leader.held[..],
            _ => &[],
        };
        held.iter().map(|held| held.replica)
    }
}

/// Helpers shared by the core's modules.
impl Quorum {
    pub(super) fn me(&self) -> ReplicaKey {
        self.constant.me()
    }

    /// The index of this node among the voters, if it is one.
    pub(super) fn own(&self) -> Option<usize> {
        self.constant.0.own
    }

    pub(super) fn rules(&self) -> QuorumRules {
        self.constant.rules()
    }

    pub(super) fn membership(&self) -> &Membership {
        &self.constant.0.membership
    }

    /// The high watermark, or 0 while none is known.
    pub(super) fn committed_end(&self) -> Offset {
        self.high_watermark.unwrap_or(0)
    }

    /// Enters a role and saves the resulting election state.
    pub(super) fn become_role(&mut self, role: Role) {
        self.role = role;
        self.save_election();
    }

    pub(super) fn save_election(&mut self) {
        let mut election = self.election();
        if matches!(self.role, Role::Observer(_)) && self.membership().may_be_upgraded {
            election.voted = self.saved_vote();
        }
        let only_heard = election.voted.is_none() && election.leader.is_none();
        let saves = self.rules().durable_vote() && (self.rules().durable_epoch() || !only_heard);
        if election != self.saved && saves {
            self.saved = election;
            // Merge consecutive saves into one write.
            match self.effects.back_mut() {
                Some(Effect::SaveElection(pending)) => *pending = election,
                _ => self.effects.push_back(Effect::SaveElection(election)),
            }
        }
    }

    /// The stored vote, if it is from this epoch. An observer has one if it voted before it lost the record
    /// of an upgrade.
    pub(super) fn saved_vote(&self) -> Option<ReplicaKey> {
        self.saved.voted.filter(|_| self.saved.epoch == self.epoch)
    }

    pub(super) fn send(&mut self, to: NodeId, request: Request) {
        self.assert_may_send(&request);
        self.effects.push_back(Effect::Send { to, request });
    }

    pub(super) fn reply(&mut self, token: Token, response: Response) {
        self.assert_saved();
        self.effects.push_back(Effect::Reply { token, response });
    }

    /// Restores the role at startup. This saves nothing new except possibly a higher epoch.
    fn resume(&mut self, now: Instant, search: Search) {
        let saved = self.saved;
        let current = saved.epoch == self.epoch;
        let me = self.me();
        let leader = saved.leader.filter(|_| current);
        let voted = saved.voted.filter(|_| current);
        let fetch = now + self.config().fetch_timeout;
        if !self.may_be_counted() {
            if let Some(leader) = leader.filter(|&leader| leader != me.id) {
                self.role = Role::Observer(Observer::follow(leader, now, fetch));
            }
            return;
        }
        let election = now + self.first_election_timeout();
        let election_timer = ElectionTimer::Until(election);
        self.role = match (leader, voted) {
            (Some(leader), _) if leader == me.id => match self.rules().restart_role() {
                RestartRole::Resigned => Role::Resigned(Resigned::restarted(election_timer, now)),
                RestartRole::Unattached => Role::Unattached(Unattached::new(election_timer, search)),
                RestartRole::Leader => self.resume_leading(now),
            },
            (Some(leader), voted) => {
                let voted = voted.filter(|_| self.rules().vote_memory() == VoteMemory::WholeEpoch);
                Role::Follower(Follower::restarted(leader, voted, now, fetch))
            }
            (None, Some(candidate)) if candidate.id == me.id => {
                Role::Candidate(Candidate::restarted(self.own(), election, now))
            }
            (None, Some(candidate)) => Role::Voted(Voted::restarted(candidate, election_timer, search)),
            (None, None) => Role::Unattached(Unattached::new(election_timer, search)),
        };
    }

    /// Moves to `epoch`, with no leader and no vote, if it is later than the current one. An observer does
    /// not, because it adopts an epoch only together with its leader. See [`Quorum::learn`].
    pub(super) fn hear(&mut self, now: Instant, epoch: Epoch) {
        if epoch <= self.epoch {
            return;
        }
        if !self.rules().step_down() && matches!(self.role, Role::Leader(_)) {
            self.epoch = epoch;
            self.save_election();
            return;
        }
        let search = self.search_from(now);
        let waits_until = match &self.role {
            Role::Unattached(Unattached { election_timer, .. })
            | Role::Voted(Voted { election_timer, .. })
            | Role::Prospective(super::role::Prospective { election_timer, .. })
            | Role::Candidate(Candidate { election_timer, .. })
            | Role::Resigned(Resigned { election_timer, .. }) => election_timer.deadline(),
            Role::Leader(_) | Role::Follower(_) => None,
            Role::Observer(_) => return,
        };
        // A former leader or follower starts a new election timeout. So does a node with a postponed
        // campaign, which was aimed at the old epoch.
        let moment = waits_until.unwrap_or_else(|| now + self.election_timeout());
        let election_timer = ElectionTimer::Until(moment);
        let left = self.leave_lead();
        self.epoch = epoch;
        self.become_role(Role::Unattached(Unattached::new(election_timer, search)));
        self.refuse_held(left);
    }

    /// Starts following the node named as this epoch's leader, unless a leader is already known.
    pub(super) fn follow(&mut self, now: Instant, leader: NodeId) {
        if self.accept(now, leader) {
            self.pull(now);
        }
    }

    /// Accepts the node named as this epoch's leader, unless a leader is already known.
    pub(super) fn accept(&mut self, now: Instant, leader: NodeId) -> bool {
        if !self.may_follow(leader) {
            return false;
        }
        let me = self.me();
        let deadline = now + self.config().fetch_timeout;
        let mut follower = match &self.role {
            Role::Unattached(unattached) => unattached.follow(me, leader, now, deadline),
            Role::Voted(voted) => voted.follow(me, leader, now, deadline),
            Role::Candidate(candidate) => candidate.follow(me, leader, now, deadline),
            // A node that resigned knows that no other node leads its epoch. A leader that announced its
            // resignation no longer leads, though others may not know that yet.
            Role::Prospective(prospective)
                if !prospective.resigned && prospective.leader.is_none_or(|known| known == leader) =>
            {
                prospective.follow(me, leader, now, deadline)
            }
            Role::Observer(Observer::Searching(_)) => {
                self.become_role(Role::Observer(Observer::follow(leader, now, deadline)));
                return true;
            }
            _ => return false,
        };
        if self.rules().vote_memory() == VoteMemory::UntilFollowing {
            follower.voted = None;
        }
        self.become_role(Role::Follower(follower));
        true
    }

    fn may_follow(&self, leader: NodeId) -> bool {
        let may_lead = self.is_dynamic() || self.membership().may_be_upgraded;
        leader != self.me().id && (may_lead || self.voters().index(leader).is_some())
    }

    /// Adopts the epoch and leader named in a message.
    ///
    /// An observer does so only if the message names both. A node that has voted or campaigned in an epoch
    /// must know that epoch, but an observer has done neither. If it adopted the epoch of a candidate that
    /// stopped before any other node heard of it, it would be locked out until the others had a reason to
    /// hold an election.
    pub(super) fn learn(&mut self, now: Instant, epoch: Epoch, leader: Option<NodeId>) {
        if leader.is_none() && !self.may_campaign() {
            return;
        }
        if let (Role::Observer(_), Some(leader)) = (&self.role, leader)
            && epoch > self.epoch
            && self.may_follow(leader)
        {
            self.epoch = epoch;
            self.role = Role::Observer(Observer::Searching(self.search_from(now)));
        }
        self.hear(now, epoch);
        if let Some(leader) = leader
            && epoch == self.epoch
        {
            self.follow(now, leader);
        }
    }

    /// Requests a flush of the whole log, unless one is in progress. Returns whether anything is unflushed.
    pub(super) fn flush(&mut self) -> bool {
        let end = self.log.end();
        if self.log.flushed() >= end {
            return false;
        }
        if self.flushing.is_none() {
            self.flushing = Some(end);
            self.effects.push_back(Effect::Flush { through: end });
        }
        true
    }

    fn handle_flushed(&mut self, now: Instant, through: Offset) {
        self.log.flush_to(through);
        if self.flushing.is_some_and(|requested| requested <= through) {
            self.flushing = None;
        }
        if self.may_be_counted() {
            // More may have been appended meanwhile.
            self.flush();
        }
        match &self.role {
            Role::Leader(_) => {
                self.advance();
                self.answer_held();
            }
            _ if self.log.flushed() < self.log.end() => {}
            _ => {
                self.campaign_if_put_off(now);
                self.pull(now);
            }
        }
    }

    /// A random election timeout, so that voters do not all campaign at once.
    pub(super) fn election_timeout(&mut self) -> Duration {
        let least = self.config().election_timeout;
        least + self.random_up_to(least)
    }

    /// How long a starting voter waits for a leader to announce itself.
    fn first_election_timeout(&mut self) -> Duration {
        match self.config().first_election_timeout_max {
            Some(most) if self.config().pre_vote => self.random_up_to(most),
            _ => self.election_timeout(),
        }
    }

    pub(super) fn random_up_to(&mut self, bound: Duration) -> Duration {
        match u64::try_from(bound.as_micros()).unwrap_or(u64::MAX) {
            0 => Duration::ZERO,
            micros => Duration::from_micros(self.rng.below(micros)),
        }
    }

    /// Builds a fetch from the log's end.
    pub(super) fn fetch_request(&self, max_wait_ms: u32) -> Request {
        Request::Fetch(FetchRequest {
            replica: self.me(),
            epoch: self.epoch,
            offset: self.log.end(),
            last_epoch: self.log.last_epoch(),
            high_watermark: self.high_watermark,
            max_wait_ms,
        })
    }
}

/// Validates the saved state. `voters` is the static voter set, if any. A dynamic set cannot show which nodes
/// this one may have followed or voted for.
fn check_saved(
    config: &Config,
    voters: Option<&Voters>,
    saved: &ElectionState,
    rules: QuorumRules,
) -> Result<(), OpenError> {
    let me = config.me;
    if saved.epoch < 0 {
        return Err(OpenError::NegativeEpoch(saved.epoch));
    }
    let foreign = saved.voted.filter(|voted| voted.id == me.id && voted.directory != me.directory);
    let foreign = foreign.map_or(Ok(()), |found| Err(OpenError::ForeignVote { found, expected: me }));
    let Some(voters) = voters.filter(|_| rules.candidates() == Candidates::Voters) else { return foreign };
    let ids = || voters.ids().collect::<Vec<_>>();
    let names_me = saved.leader == Some(me.id) || saved.voted.is_some_and(|voted| voted.id == me.id);
    if names_me && voters.index(me.id).is_none() {
        return Err(OpenError::NotAVoter { me: me.id, voters: ids() });
    }
    if let Some(found) = saved.leader.filter(|&leader| voters.index(leader).is_none()) {
        return Err(OpenError::UnknownLeader { found, voters: ids() });
    }
    foreign?;
    if let Some(found) = saved.voted
        && voters.index_of(found, super::Identity::DirectoryId).is_none()
    {
        return Err(OpenError::UnknownCandidate { found, voters: ids() });
    }
    Ok(())
}
