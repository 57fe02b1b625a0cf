//! A running node: the application loop around `RawNode`, and its state machine.
//!
//! Like a real application, it panics if the library breaks its API contract.

use std::collections::{BTreeSet, VecDeque};

use raft::eraftpb::{ConfState, Entry, EntryType, Message, MessageType, Snapshot};
use raft::{Config, INVALID_ID, RawNode, ReadState, StateRole};
use slog::{Discard, Logger, o};

use super::membership;
use super::settings::{Rng, Settings};
use crate::disk::{Disk, Write};

/// First byte of entries that carry a record from the suite. The state machine ignores other entries.
pub const RECORD: u8 = b'r';
pub const TICK_MS: u64 = 10;

/// A `Ready` that is being persisted.
struct Flush {
    due: u64,
    ready: u64,
    /// The last write to flush, if the library requires a sync.
    sync: Option<u64>,
    messages: Vec<Message>,
}

pub struct Replica {
    pub node: RawNode<Disk>,
    pub inbox: Vec<Message>,
    pub is_paused: bool,
    /// Role and term as reported by the last `Ready`.
    pub leads: bool,
    pub term: u64,
    pub reads: Vec<ReadState>,
    pub records: Vec<String>,
    pub applied: u64,
    pub members: ConfState,
    flushes: VecDeque<Flush>,
    /// Committed entries, each with the time at which to apply it.
    committed: VecDeque<(u64, Entry)>,
    next_tick: u64,
    next_ready: u64,
    /// The election timeout in ticks. The library would pick it with an unseeded RNG.
    timeout: usize,
}

impl Replica {
    pub fn start(
        id: u64,
        mut disk: Disk,
        now: u64,
        settings: &Settings,
        rng: &mut Rng,
    ) -> raft::Result<Self> {
        // The library assumes that everything it finds in storage is durable.
        disk.flush(u64::MAX);
        disk.fetches.get_mut().clear();
        disk.slow_reads = settings.slow_read_rate;
        let snapshot = disk.latest_snapshot().clone();
        let config = Config { id, applied: snapshot.get_metadata().index, ..settings.config.clone() };
        let node = RawNode::new(&config, disk, &Logger::root(Discard, o!()))?;
        let mut replica = Self {
            term: node.raft.term,
            node,
            inbox: Vec::new(),
            is_paused: false,
            leads: false,
            reads: Vec::new(),
            records: Vec::new(),
            applied: 0,
            members: ConfState::default(),
            flushes: VecDeque::new(),
            committed: VecDeque::new(),
            next_tick: now + 1 + rng.below(TICK_MS),
            next_ready: now,
            timeout: 0,
        };
        replica.draw_timeout(rng);
        replica.restore(&snapshot);
        Ok(replica)
    }

    /// Does the work that is due, and returns the messages to send.
    pub fn run(&mut self, now: u64, all: &[u64], settings: &Settings, rng: &mut Rng) -> Vec<Message> {
        let mut sent = Vec::new();
        for message in std::mem::take(&mut self.inbox) {
            if message.msg_type == MessageType::MsgTimeoutNow && self.must_not_campaign() {
                continue;
            }
            // Ignore errors, such as a response from a removed node. Raft tolerates the loss of any message.
            self.node.step(message).ok();
        }
        for context in self.node.store().fetches.take() {
            self.node.on_entries_fetched(context);
        }
        if now >= self.next_tick {
            self.next_tick = now + TICK_MS;
            if !self.must_not_campaign() {
                self.tick(all, settings, rng);
            }
        }
        if matches!(self.node.raft.state, StateRole::PreCandidate | StateRole::Candidate) {
            let unapplied = membership::count(&self.node, self.applied, self.node.raft.raft_log.committed);
            assert_eq!(unapplied, 0, "a candidate has applied all committed membership changes");
        }
        self.finish_flushes(now, &mut sent);
        if now < self.next_ready {
            return sent;
        }
        if settings.ready_time > 0 && self.node.has_ready() {
            self.next_ready = now + settings.duration(settings.ready_time, rng);
        }
        loop {
            while self.node.has_ready() {
                self.handle_ready(now, settings, rng, &mut sent);
            }
            if self.committed.front().is_none_or(|(due, _)| *due > now) {
                return sent;
            }
            self.apply_due(now, settings);
        }
    }

    /// Whether `run` has work to do other than that triggered by a call into the library.
    pub fn is_due(&self, now: u64) -> bool {
        !self.inbox.is_empty()
            || now >= self.next_tick
            || now == self.next_ready
            || self.flushes.front().is_some_and(|flush| flush.due <= now)
            || self.committed.front().is_some_and(|(due, _)| *due <= now)
    }

    /// Whether this node sees all nodes as voters, with no change pending.
    pub fn has_only_voters(&self, all: &[u64]) -> bool {
        self.members.voters.len() == all.len() && self.has_settled_members(all)
    }

    /// Whether this node sees every node as a voter or a learner, with no change pending. One of the
    /// adapter's own changes may have removed a node, or be about to.
    pub fn has_settled_members(&self, all: &[u64]) -> bool {
        self.members.voters.len() + self.members.learners.len() == all.len()
            && self.members.voters_outgoing.is_empty()
            && self.pending_changes() == 0
    }

    /// Library bug: a follower that has become the only voter wins immediately, and panics if it has
    /// unpersisted entries.
    fn must_not_campaign(&self) -> bool {
        let raft = &self.node.raft;
        raft.state != StateRole::Leader
            && BTreeSet::from_iter(self.members.voters.iter().chain(&self.members.voters_outgoing))
                == [&raft.id].into()
            && raft.raft_log.persisted < raft.raft_log.last_index()
    }

    fn pending_changes(&self) -> usize {
        membership::count(&self.node, self.applied, self.node.raft.raft_log.last_index())
    }

    fn draw_timeout(&mut self, rng: &mut Rng) {
        let least = self.node.raft.election_timeout();
        self.timeout = least + rng.below(least as u64) as usize;
    }

    fn tick(&mut self, all: &[u64], settings: &Settings, rng: &mut Rng) {
        let allowed = settings.config.min_election_tick()..settings.config.max_election_tick();
        let drawn = self.node.raft.randomized_election_timeout();
        assert!(allowed.contains(&drawn), "an election timeout of {drawn} ticks, outside {allowed:?}");
        self.node.raft.set_randomized_election_timeout(self.timeout);
        if self.node.tick() {
            self.draw_timeout(rng);
        }
        if self.leads && rng.one_in(settings.resize_rate) {
            let window = settings.config.max_inflight_msgs;
            let size = 1 + rng.below(2 * window as u64) as usize;
            self.node.raft.adjust_max_inflight_msgs(rng.pick(all), size);
            if rng.one_in(4) {
                self.node.raft.maybe_free_inflight_buffers();
            }
        }
        if self.node.raft.state == StateRole::Leader && rng.one_in(settings.change_rate) {
            let pending = self.pending_changes();
            // A change rejected by the uncommitted-bytes limit counts as pending until the next entry is
            // applied.
            let is_idle =
                self.applied == self.node.raft.raft_log.last_index() && !self.node.raft.has_pending_conf();
            let restores = settings.is_steady || settings.relents;
            // The leader may drop this proposal. Another one will follow.
            let proposed = membership::propose(&mut self.node, &self.members, all, restores, rng);
            if is_idle && proposed == Some(Ok(())) {
                assert_eq!(
                    self.pending_changes(),
                    1,
                    "a leader that has applied its log accepts a membership change"
                );
            }
            assert!(
                self.pending_changes() <= pending.max(1),
                "a leader accepts one membership change at a time"
            );
        }
    }

    fn handle_ready(&mut self, now: u64, settings: &Settings, rng: &mut Rng, sent: &mut Vec<Message>) {
        let mut ready = self.node.ready();
        self.leads = ready.ss().map_or(self.leads, |soft| soft.raft_state == StateRole::Leader);
        self.term = ready.hs().map_or(self.term, |hard| hard.term);
        self.reads.extend(ready.take_read_states());
        // Library bug: a single voter wins at once, and its messages are released before its term is durable.
        // After a crash it would lead that term again, with other entries.
        let mut messages = ready.take_messages();
        if self.node.store().flushed_term() >= self.node.raft.term {
            sent.append(&mut messages);
        }
        let has_snapshot = !ready.snapshot().is_empty();
        let first_unwritten = match has_snapshot {
            true => Some(ready.snapshot().get_metadata().index + 1),
            false => ready.entries().first().map(|entry| entry.index),
        };
        let persisted = self.node.raft.raft_log.persisted;
        assert!(
            first_unwritten.is_none_or(|first| persisted < first),
            "entry {persisted} counts as persisted before it is written"
        );
        if has_snapshot {
            self.restore(ready.snapshot());
        }
        let last_write = self.node.mut_store().save(&ready);
        let mut committed = ready.take_committed_entries();
        let sync = ready.must_sync().then_some(last_write);
        messages.extend(ready.take_persisted_messages());
        if settings.flush_time == 0 || rng.one_in(settings.sync_rate) {
            // `advance_append` reports the earlier `Ready`s as persisted too.
            self.persist(u64::MAX, sent);
            self.node.mut_store().flush(sync.unwrap_or(0));
            sent.extend(messages);
            let mut light = self.node.advance_append(ready);
            if let Some(commit) = light.commit_index() {
                self.node.mut_store().write(Write::Commit(commit));
            }
            sent.extend(light.take_messages());
            committed.extend(light.take_committed_entries());
        } else {
            let due = now + sync.map_or(0, |_| settings.duration(settings.flush_time, rng));
            self.flushes.push_back(Flush { due, ready: ready.number(), sync, messages });
            self.node.advance_append_async(ready);
            // The library must not be ticked between receiving and applying a snapshot, so wait for the disk.
            self.finish_flushes(if has_snapshot { u64::MAX } else { now }, sent);
        }
        if has_snapshot {
            self.node.advance_apply_to(self.applied);
        }
        if !committed.is_empty() {
            let due = now + settings.duration(settings.apply_time, rng);
            self.committed.extend(committed.into_iter().map(|entry| (due, entry)));
        }
    }

    fn finish_flushes(&mut self, now: u64, sent: &mut Vec<Message>) {
        if let Some(ready) = self.persist(now, sent) {
            self.node.on_persist_ready(ready);
        }
    }

    /// Completes the flushes that are due and returns the number of the last `Ready` flushed.
    fn persist(&mut self, now: u64, sent: &mut Vec<Message>) -> Option<u64> {
        let count = self.flushes.iter().take_while(|flush| flush.due <= now).count();
        let mut last = None;
        for flush in self.flushes.drain(..count) {
            self.node.mut_store().flush(flush.sync.unwrap_or(0));
            sent.extend(flush.messages);
            last = Some(flush.ready);
        }
        last
    }

    fn restore(&mut self, snapshot: &Snapshot) {
        self.committed.clear();
        self.applied = snapshot.get_metadata().index;
        self.members = snapshot.get_metadata().get_conf_state().clone();
        if !snapshot.is_empty() {
            self.records = serde_json::from_slice(&snapshot.data).expect("a snapshot that a node has taken");
        }
    }

    fn apply_due(&mut self, now: u64, settings: &Settings) {
        let count = self.committed.iter().take_while(|(due, _)| *due <= now).count();
        let (mut term, mut has_changed) = (0, false);
        for (_, entry) in self.committed.drain(..count) {
            assert_eq!(entry.index, self.applied + 1, "committed entries come in order, each once");
            (self.applied, term) = (entry.index, entry.term);
            if entry.entry_type == EntryType::EntryNormal {
                let text = entry.data.strip_prefix(&[RECORD]).map(String::from_utf8_lossy);
                self.records.extend(text.map(|text| text.trim_end_matches('\0').to_owned()));
            } else {
                self.members = membership::apply(&mut self.node, &self.members, &entry);
                has_changed = true;
            }
        }
        self.node.advance_apply_to(self.applied);
        // The library leaves stepping down to the application. A learner that kept leading alongside a single
        // voter would serve stale reads.
        let raft = &mut self.node.raft;
        if raft.state == StateRole::Leader && !raft.promotable() {
            raft.become_follower(raft.term, INVALID_ID);
        }
        // A new member ignores a snapshot that does not list it.
        let since = self.applied - self.node.store().latest_snapshot().get_metadata().index;
        if has_changed || since >= settings.snapshot_interval {
            let data = serde_json::to_vec(&self.records).expect("strings are JSON");
            let mut snapshot = Snapshot { data: data.into(), ..Snapshot::default() };
            let metadata = snapshot.mut_metadata();
            (metadata.index, metadata.term) = (self.applied, term);
            metadata.set_conf_state(self.members.clone());
            let trailing = if since >= settings.snapshot_interval { settings.trailing } else { u64::MAX };
            self.node.mut_store().write(Write::Compact(snapshot, trailing));
        }
    }
}
