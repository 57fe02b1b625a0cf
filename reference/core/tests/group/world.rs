//! A coordinator, its log, and the clients of its groups.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use highwater_core::group::{
    Config, Effect, GroupRecord, GroupRequest, GroupResponse, Groups, LoadError, Loaded, NO_GENERATION,
    OffsetCommit, OffsetCommitPartition, OffsetCommitTopic,
};
use highwater_core::partition::PartitionError;
use highwater_core::{Instant, Rng, Token};
use highwater_lab::Story;

use crate::group::show::{self, Names};

/// The wall-clock time at the start, in milliseconds since 1970.
pub(crate) const DAY_ONE: i64 = 1_700_000_000_000;

/// A key and a value.
pub(crate) type KeyValue = (Vec<u8>, Option<Vec<u8>>);

/// A coordinator and its environment.
pub(crate) struct World {
    pub(crate) core: Groups,
    pub(crate) now: Instant,
    /// The records in the log.
    pub(crate) log: Vec<KeyValue>,
    /// How many of them are committed.
    pub(crate) committed: usize,
    /// Writes that were requested but are not in the log yet.
    pub(crate) pending: VecDeque<(u64, Vec<GroupRecord>)>,
    /// Writes that are in the log but not committed yet, each with its end position.
    pub(crate) appended: VecDeque<(u64, usize)>,
    /// Whether writes stay pending until the test completes them.
    pub(crate) holds: bool,
    /// The number of failovers.
    pub(crate) epoch: i32,
    config: Config,
    next_token: Token,
    /// Pending requests, each with its client's name.
    pub(crate) waiting: BTreeMap<Token, (String, GroupRequest)>,
    /// Responses that have not been processed yet.
    pub(crate) answers: VecDeque<(String, GroupRequest, GroupResponse)>,
    pub(crate) names: Names,
    pub(crate) story: Story,
    /// Whether a response arrived for a request that was not pending.
    pub(crate) answered_twice: bool,
}

impl World {
    pub(crate) fn new(config: Config) -> Self {
        let now = Instant(0);
        let mut world = Self {
            core: Groups::open(config.clone(), Rng::new(0), now),
            now,
            log: Vec::new(),
            committed: 0,
            pending: VecDeque::new(),
            appended: VecDeque::new(),
            holds: false,
            epoch: 0,
            config,
            next_token: 0,
            waiting: BTreeMap::new(),
            answers: VecDeque::new(),
            names: Names::default(),
            story: Story::default(),
            answered_twice: false,
        };
        world.core.set_clock(now, DAY_ONE);
        world.core.lead(now, 0);
        world
    }

    pub(crate) fn tell(&mut self, line: impl FnOnce(&mut Names) -> String) {
        self.story.tell(|| line(&mut self.names));
    }

    pub(crate) fn ask(&mut self, who: &str, request: GroupRequest) {
        let token = self.next_token;
        self.next_token += 1;
        self.waiting.insert(token, (who.into(), request.clone()));
        self.core.handle(self.now, token, request);
        self.settle();
    }

    /// Performs effects until there are none left.
    pub(crate) fn settle(&mut self) {
        while let Some(effect) = self.core.poll() {
            match effect {
                Effect::Append { write, records, .. } => {
                    self.tell(|names| show::append(names, write, &records));
                    self.pending.push_back((write, records));
                    if !self.holds {
                        self.complete();
                    }
                }
                Effect::Reply { token, response } => match self.waiting.remove(&token) {
                    Some((who, request)) => {
                        self.tell(|names| show::response(names, &who, &response));
                        self.answers.push_back((who, request, response));
                    }
                    None => self.answered_twice = true,
                },
            }
        }
    }

    /// Appends or rejects the oldest write.
    pub(crate) fn append(&mut self, refusal: Option<PartitionError>) {
        let Some((write, records)) = self.pending.pop_front() else { return };
        if let Some(error) = refusal {
            self.core.written(self.now, write, Err(error));
            self.settle();
            return;
        }
        self.log.extend(records.iter().map(|record| (record.encode_key(), record.encode_value())));
        self.appended.push_back((write, self.log.len()));
    }

    /// Appends and commits the oldest write.
    pub(crate) fn complete(&mut self) {
        self.append(None);
        self.commit_as(None);
    }

    /// Completes all writes in flight.
    pub(crate) fn complete_all(&mut self) {
        while !self.pending.is_empty() || !self.appended.is_empty() {
            self.complete();
        }
    }

    /// Commits the oldest write in the log, possibly with an error for too few replicas.
    pub(crate) fn commit_as(&mut self, error: Option<PartitionError>) {
        let Some((write, end)) = self.appended.pop_front() else { return };
        self.committed = self.committed.max(end);
        self.core.written(self.now, write, error.map_or(Ok(end as i64), Err));
        self.settle();
    }

    /// Times out a write that is in the log.
    pub(crate) fn time_out(&mut self, index: usize) {
        if let Some((write, _)) = self.appended.remove(index) {
            self.core.written(self.now, write, Err(PartitionError::RequestTimedOut));
            self.settle();
        }
    }

    /// Advances time, one deadline at a time.
    pub(crate) fn elapse(&mut self, time: Duration) {
        let end = self.now + time;
        while let Some(deadline) = self.core.deadline().filter(|deadline| *deadline <= end) {
            self.now = self.now.max(deadline);
            self.core.elapse(self.now);
            self.settle();
        }
        self.now = end;
    }

    /// Fails over to a broker that has the first `keep` records, which must include all committed ones. All
    /// of them become committed.
    pub(crate) fn fail_over(&mut self, keep: usize) -> Result<Loaded, LoadError> {
        assert!(keep >= self.committed);
        self.core.unlead(self.now);
        self.settle();
        self.log.truncate(keep);
        self.committed = keep;
        self.pending.clear();
        self.appended.clear();
        self.epoch += 1;
        let (core, loaded) = self.fresh()?;
        self.core = core;
        Ok(loaded)
    }

    /// A new leading coordinator, loaded only from the log.
    pub(crate) fn fresh(&self) -> Result<(Groups, Loaded), LoadError> {
        let mut core = Groups::open(self.config.clone(), Rng::new(self.epoch as u64), self.now);
        core.set_clock(self.now, DAY_ONE + self.now.0 as i64 / 1000);
        core.begin_load(self.now);
        let loaded = core.load(self.log.iter().map(|(key, value)| (Some(&key[..]), value.as_deref())))?;
        core.lead(self.now, self.epoch);
        Ok((core, loaded))
    }
}

/// Sends a coordinator a request that it answers immediately.
pub(crate) fn look(core: &mut Groups, now: Instant, request: GroupRequest) -> GroupResponse {
    core.handle(now, Token::MAX, request);
    match core.poll() {
        Some(Effect::Reply { token: Token::MAX, response }) => response,
        other => panic!("a response, not {other:?}"),
    }
}

/// The ids of all groups.
pub(crate) fn group_ids(core: &mut Groups, now: Instant) -> BTreeSet<String> {
    match look(core, now, GroupRequest::List(Default::default())) {
        GroupResponse::List(list) => list.groups.into_iter().map(|group| group.group_id).collect(),
        other => panic!("a list, not {other:?}"),
    }
}

/// A request from outside the group to commit offsets.
pub(crate) fn offset_commit(group_id: &str, topics: Vec<OffsetCommitTopic>) -> OffsetCommit {
    OffsetCommit {
        group_id: group_id.into(),
        generation_id: NO_GENERATION,
        member_id: String::new(),
        group_instance_id: None,
        retention_time_ms: -1,
        names_missing_group: true,
        topics,
    }
}

/// The offset of one partition, without a leader epoch.
pub(crate) fn one_offset(topic: &str, index: i32, offset: i64, metadata: Option<&str>) -> OffsetCommitTopic {
    let partition = OffsetCommitPartition {
        partition_index: index,
        committed_offset: offset,
        committed_leader_epoch: -1,
        committed_metadata: metadata.map(Into::into),
    };
    OffsetCommitTopic { name: topic.into(), partitions: vec![partition], ..Default::default() }
}
