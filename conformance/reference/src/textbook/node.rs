//! One server. It takes messages and the time as input, and leaves messages in its outbox. Indexes start at
//! 1, so 0 is the empty log.

use std::collections::BTreeMap;
use std::time::Duration;

use highwater_lab::Instant;
use highwater_model::reconfig::Rules;

use super::voters::{Config, Set};
use highwater_conformance_suite::scenario::{Member, Value};

pub(super) const HEARTBEAT: Duration = Duration::from_millis(20);
/// The shortest election timeout. The longest is twice that.
pub(super) const ELECTION: Duration = Duration::from_millis(100);
/// How long a response extends the lease, counted from when its request was sent.
const LEASE: Duration = Duration::from_millis(90);

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Content {
    NoOp,
    Record(Value),
    Config(Config),
}

#[derive(Debug, Clone)]
pub(super) struct Entry {
    term: u64,
    content: Content,
}

#[derive(Debug, Clone)]
pub(super) struct Message {
    pub(super) from: Member,
    pub(super) to: Member,
    term: u64,
    body: Body,
}

/// A response echoes the time at which its request was `sent`.
#[derive(Debug, Clone)]
enum Body {
    Vote { is_pre: bool, is_transfer: bool, last: (u64, usize), sent: Instant },
    Voted { is_pre: bool, is_granted: bool, sent: Instant },
    Append { previous: (u64, usize), entries: Vec<Entry>, commit: usize, sent: Instant },
    Appended { is_accepted: bool, index: usize, sent: Instant },
    TimeoutNow,
}

/// What a leader knows about a node.
#[derive(Debug, Default)]
struct Progress {
    next: usize,
    matched: usize,
    /// When the last request that it answered was sent.
    answered: Option<Instant>,
}

#[derive(Debug, Default)]
struct Leader {
    nodes: BTreeMap<Member, Progress>,
    /// The target of a transfer that has yet to catch up, and when the transfer times out.
    transfer: Option<(Member, Instant)>,
    /// No read uses the lease before this time.
    lease_suspended_until: Option<Instant>,
}

#[derive(Debug)]
enum Role {
    Follower,
    Candidate { is_pre: bool, since: Instant, votes: Set },
    Leader(Leader),
}

#[derive(Debug)]
pub(super) struct Node {
    id: Member,
    all: Set,
    rules: Rules,
    // Term, vote and log survive a restart.
    pub(super) term: u64,
    vote: Option<Member>,
    log: Vec<Entry>,
    role: Role,
    pub(super) commit: usize,
    /// A configuration that is still in use although its entry is deleted. Only a flaw sets it.
    deleted_config: Option<Config>,
    /// It rejects vote requests until this time.
    promised_until: Instant,
    pub(super) now: Instant,
    /// Its next election timeout.
    pub(super) timeout: Duration,
    pub(super) deadline: Instant,
    pub(super) outbox: Vec<Message>,
}

impl Node {
    pub(super) fn new(id: Member, all: Set, rules: Rules) -> Self {
        Self {
            id,
            all,
            rules,
            term: 0,
            vote: None,
            log: Vec::new(),
            role: Role::Follower,
            commit: 0,
            deleted_config: None,
            promised_until: Instant(0),
            now: Instant(0),
            timeout: ELECTION,
            deadline: Instant(0),
            outbox: Vec::new(),
        }
    }

    pub(super) fn start(&mut self) {
        (self.commit, self.deleted_config) = (0, None);
        self.promised_until = if self.rules.sticky_after_restart { self.now + ELECTION } else { self.now };
        self.follow();
    }

    pub(super) fn leads(&self) -> bool {
        matches!(self.role, Role::Leader(_))
    }

    pub(super) fn records(&self) -> Vec<Value> {
        let record = |entry: &Entry| match &entry.content {
            Content::Record(value) => Some(value.clone()),
            _ => None,
        };
        self.log.iter().take(self.commit).filter_map(record).collect()
    }

    /// The last configuration among the first `count` entries, and its index.
    fn config_at(&self, count: usize) -> (usize, Config) {
        let mut entries = self.log.iter().enumerate().take(count).rev();
        let found = entries.find_map(|(place, entry)| match &entry.content {
            Content::Config(config) => Some((place + 1, config.clone())),
            _ => None,
        });
        found.unwrap_or_else(|| (0, Config::single(self.all.clone())))
    }

    pub(super) fn config(&self) -> Config {
        self.deleted_config.clone().unwrap_or_else(|| self.config_at(self.log.len()).1)
    }

    pub(super) fn is_config_committed(&self) -> bool {
        self.config_at(self.log.len()).0 <= self.commit
    }

    fn term_at(&self, index: usize) -> Option<u64> {
        index.checked_sub(1).map_or(Some(0), |place| self.log.get(place).map(|entry| entry.term))
    }

    fn last(&self) -> (u64, usize) {
        (self.log.last().map_or(0, |entry| entry.term), self.log.len())
    }

    fn send(&mut self, to: Member, term: u64, body: Body) {
        self.outbox.push(Message { from: self.id, to, term, body });
    }

    fn others(&self) -> Vec<Member> {
        self.all.iter().copied().filter(|node| *node != self.id).collect()
    }

    fn follow(&mut self) {
        self.role = Role::Follower;
        self.deadline = self.now + self.timeout;
    }

    fn promise(&mut self) {
        self.promised_until = self.now + ELECTION;
        self.follow();
    }

    /// Handles the deadline.
    pub(super) fn wake(&mut self) {
        if !self.leads() {
            self.follow();
            let is_leaving = self.rules.leaving_voter_campaigns && self.may_still_vote();
            if self.config().contains(self.id) || is_leaving {
                self.campaign(self.rules.pre_vote, false);
            }
        } else if self.hears_quorum(self.lease().max(ELECTION)) {
            self.replicate_to_all();
        } else {
            self.follow();
        }
    }

    /// Whether it is in the committed configuration or a later one.
    fn may_still_vote(&self) -> bool {
        let has_it =
            |entry: &Entry| matches!(&entry.content, Content::Config(config) if config.contains(self.id));
        self.config_at(self.commit).1.contains(self.id) || self.log.iter().skip(self.commit).any(has_it)
    }

    fn campaign(&mut self, is_pre: bool, is_transfer: bool) {
        let term = self.term + 1;
        if !is_pre {
            (self.term, self.vote) = (term, Some(self.id));
        }
        self.follow();
        self.role = Role::Candidate { is_pre, since: self.now, votes: Set::new() };
        for node in self.others() {
            self.send(node, term, Body::Vote { is_pre, is_transfer, last: self.last(), sent: self.now });
        }
        self.count_vote(self.id, is_pre, self.now);
    }

    fn count_vote(&mut self, voter: Member, is_pre_vote: bool, sent: Instant) {
        let config =
            if self.rules.elect_by_latest_set { self.config() } else { self.config_at(self.commit).1 };
        let Role::Candidate { is_pre, since, votes } = &mut self.role else { return };
        if (*is_pre, *since) != (is_pre_vote, sent) {
            return;
        }
        votes.insert(voter);
        if !config.is_quorum(&self.rules, self.rules.joint_election, |node| votes.contains(&node)) {
            return;
        }
        if is_pre_vote {
            return self.campaign(false, false);
        }
        let next = self.log.len() + 1;
        let progress = |node| Progress { next, matched: 0, answered: votes.contains(node).then_some(sent) };
        let nodes = self.all.iter().map(|node| (*node, progress(node))).collect();
        self.role = Role::Leader(Leader { nodes, ..Leader::default() });
        self.append(Content::NoOp);
    }

    pub(super) fn receive(&mut self, Message { from, term, body, .. }: Message) {
        // A pre-vote, and a response that grants it, carry a term that nobody is in yet.
        let is_real = !matches!(
            body,
            Body::Vote { is_pre: true, .. } | Body::Voted { is_pre: true, is_granted: true, .. }
        );
        let has_leader = self.leads() || self.rules.sticky_leader && self.now < self.promised_until;
        if has_leader && matches!(body, Body::Vote { is_transfer: false, .. }) {
            return;
        }
        if is_real && term > self.term {
            (self.term, self.vote) = (term, None);
            if !matches!(self.role, Role::Follower) {
                self.follow();
            }
        }
        match body {
            Body::Vote { is_pre, last, sent, .. } => self.on_vote(from, term, is_pre, last, sent),
            Body::Voted { is_pre, is_granted: true, sent } => self.count_vote(from, is_pre, sent),
            Body::Append { sent, .. } if term < self.term => {
                self.send(from, self.term, Body::Appended { is_accepted: false, index: 0, sent });
            }
            _ if term < self.term => {}
            Body::Append { previous, entries, commit, sent } => {
                self.promise();
                let (is_accepted, index) = self.store(previous, entries, commit);
                self.send(from, term, Body::Appended { is_accepted, index, sent });
            }
            Body::Appended { is_accepted, index, sent } => self.on_appended(from, is_accepted, index, sent),
            Body::TimeoutNow => self.campaign(false, true),
            Body::Voted { .. } => {}
        }
    }

    fn on_vote(&mut self, from: Member, term: u64, is_pre: bool, last: (u64, usize), sent: Instant) {
        let config = self.config();
        let is_free = term > self.term || term == self.term && self.vote.is_none_or(|vote| vote == from);
        let is_granted = is_free
            && last >= self.last()
            && (self.rules.votes_for_outsiders || config.contains(from))
            && (self.rules.observers_vote || config.contains(self.id));
        if is_granted && !is_pre {
            self.vote = Some(from);
            self.promise();
        }
        self.send(from, if is_granted { term } else { self.term }, Body::Voted { is_pre, is_granted, sent });
    }

    /// Returns whether the entries were accepted, and the index up to which the logs match or may match.
    fn store(&mut self, (term, previous): (u64, usize), entries: Vec<Entry>, commit: usize) -> (bool, usize) {
        if self.term_at(previous) != Some(term) {
            return (false, self.commit.min(previous.saturating_sub(1)));
        }
        let matched = previous + entries.len();
        for (place, entry) in (previous..).zip(entries) {
            if self.term_at(place + 1) == Some(entry.term) {
                continue;
            }
            let (index, config) = self.config_at(self.log.len());
            if index > place && !self.rules.truncation_reverts_voters {
                self.deleted_config = Some(config);
            }
            self.log.truncate(place);
            self.push(entry);
        }
        self.commit = self.commit.max(commit.min(matched));
        (true, matched)
    }

    fn push(&mut self, entry: Entry) {
        if matches!(entry.content, Content::Config(_)) {
            self.deleted_config = None;
        }
        self.log.push(entry);
    }

    // ---- the leader ----

    /// Appends an entry, sends it, and returns its index.
    pub(super) fn append(&mut self, content: Content) -> usize {
        self.push(Entry { term: self.term, content });
        let index = self.log.len();
        self.replicate_to_all();
        self.advance();
        index
    }

    fn replicate_to_all(&mut self) {
        self.deadline = self.now + HEARTBEAT;
        self.others().into_iter().for_each(|node| self.replicate(node));
    }

    fn replicate(&mut self, to: Member) {
        let Role::Leader(leader) = &self.role else { return };
        let previous = (leader.nodes[&to].next - 1).min(self.log.len());
        let (term, entries) = (self.term_at(previous).unwrap_or(0), self.log[previous..].to_vec());
        let body = Body::Append { previous: (term, previous), entries, commit: self.commit, sent: self.now };
        self.send(to, self.term, body);
    }

    fn on_appended(&mut self, from: Member, is_accepted: bool, index: usize, sent: Instant) {
        let Role::Leader(leader) = &mut self.role else { return };
        let progress = leader.nodes.entry(from).or_default();
        progress.answered = progress.answered.max(Some(sent));
        if is_accepted {
            progress.matched = progress.matched.max(index);
            progress.next = progress.matched + 1;
            self.hand_over();
            self.advance();
        } else {
            progress.next = index + 1;
            self.replicate(from);
        }
    }

    /// Commits what a quorum has, and takes the next step of a membership change.
    fn advance(&mut self) {
        let (config, Role::Leader(leader)) = (self.config(), &self.role) else { return };
        let is_safe = |index: &usize| {
            let has_it = |node| node == self.id || leader.nodes[&node].matched >= *index;
            self.term_at(*index) == Some(self.term)
                && config.is_quorum(&self.rules, self.rules.joint_commit, has_it)
        };
        self.commit = (self.commit + 1..=self.log.len()).rev().find(is_safe).unwrap_or(self.commit);
        if config.old.is_some() && (self.is_config_committed() || !self.rules.joint_committed_first) {
            self.append(Content::Config(Config::single(config.new)));
        } else if self.is_config_committed() && !config.contains(self.id) {
            self.follow();
        }
    }

    fn has_committed_in_term(&self) -> bool {
        self.term_at(self.commit) == Some(self.term)
    }

    /// Starts the change to these voters, or returns the reason it cannot.
    pub(super) fn reconfigure(&mut self, voters: Set) -> Result<(), &'static str> {
        let config = self.config();
        if config.old.is_some() || self.rules.one_change_at_a_time && !self.is_config_committed() {
            return Err("another change is under way");
        }
        if self.rules.own_epoch_commit && !self.has_committed_in_term() {
            return Err("it has committed nothing in its term");
        }
        let differences = (&config.new ^ &voters).len();
        if differences > 0 {
            let old = (differences > 1 && self.rules.one_voter_per_change).then_some(config.new);
            self.append(Content::Config(Config { old, new: voters }));
        }
        Ok(())
    }

    pub(super) fn transfer(&mut self, to: Member) -> Result<(), &'static str> {
        let is_possible = to != self.id && self.config().contains(to);
        let (Role::Leader(leader), true) = (&mut self.role, is_possible) else {
            return Err("the target is not another voter");
        };
        leader.transfer = Some((to, self.now + ELECTION));
        self.hand_over();
        Ok(())
    }

    /// Sends TimeoutNow once the target of a transfer has the whole log.
    fn hand_over(&mut self) {
        let Role::Leader(leader) = &mut self.role else { return };
        let is_ready =
            |(to, until): &(Member, Instant)| self.now < *until && leader.nodes[to].matched == self.log.len();
        let Some((to, until)) = leader.transfer.filter(is_ready) else { return };
        leader.transfer = None;
        if self.rules.transfer_ends_lease {
            let until = if self.rules.no_lease_after_transfer { Instant(u64::MAX) } else { until };
            leader.lease_suspended_until = Some(until);
        }
        self.send(to, self.term, Body::TimeoutNow);
    }

    /// Whether a quorum has answered a request that was sent less than `time` ago.
    fn hears_quorum(&self, time: Duration) -> bool {
        let (config, Role::Leader(leader)) = (self.config(), &self.role) else { return false };
        let is_heard = |node: Member| {
            node == self.id || leader.nodes[&node].answered.is_some_and(|sent| self.now < sent + time)
        };
        let counts = |node: &&Member| {
            let is_exempt = match **node == self.id {
                true => !self.rules.check_quorum_without_removed_leader,
                false => !self.rules.check_quorum_voters_only,
            };
            is_heard(**node) && (config.contains(**node) || is_exempt)
        };
        let by_count = config.old.is_none() && 2 * self.all.iter().filter(counts).count() > config.new.len();
        !self.rules.check_quorum || by_count || config.is_quorum(&self.rules, true, is_heard)
    }

    /// Whether it may serve a read locally.
    pub(super) fn has_lease(&self) -> bool {
        let Role::Leader(leader) = &self.role else { return false };
        leader.lease_suspended_until.is_none_or(|until| until <= self.now)
            && (self.has_committed_in_term() || !self.rules.read_after_own_commit)
            && self.hears_quorum(self.lease())
    }

    fn lease(&self) -> Duration {
        if self.rules.lease_within_timeout { LEASE } else { 3 * ELECTION }
    }
}
