//! A state as JSON, for reports and for `--from`.
//!
//! A set of nodes is written `{1,2}`. In a voter set `3'` is n3 with its second directory id, and `{1,2}+{2,3}` is the joint
//! configuration of C-old and C-new. A record is its epoch, as in `@2`, after its voter set if it has one.

use bytemuck::Zeroable;
use serde::{Deserialize, Serialize};

use super::Machine;
use super::state::{LOG_MAX, Log, Node, Nodes, Record, State, Used, Voters, each, ghost, has, only, role};
use crate::family::ghost_flags;

/// A state, for display and for `--from`.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ReadableState {
    nodes: Vec<ReadableNode>,
    initial_voters: String,
    new_disks: String,
    committed: Vec<String>,
    committed_in: u8,
    epochs_won: Vec<u8>,
    used: Used,
    stains: Vec<String>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct ReadableNode {
    epoch: u8,
    role: String,
    log: Vec<String>,
    commit: u8,
    voters: String,
    snapshot: u8,
    snapshot_voters: String,
    heard: bool,
    forgot_vote: bool,
    contacts: String,
    new_disks: String,
    matched: Vec<u8>,
}

#[inline]
pub(super) fn set_text(nodes: Nodes, new_disks: Nodes) -> String {
    let name = |node| format!("{}{}", node + 1, if has(new_disks, node) { "'" } else { "" });
    format!("{{{}}}", each(nodes).map(name).collect::<Vec<_>>().join(","))
}

#[inline]
pub(super) fn voters_text(voters: Voters) -> String {
    let incoming = set_text(voters.incoming(), voters.new_disks());
    if voters.outgoing() == 0 { incoming } else { format!("{}+{incoming}", set_text(voters.outgoing(), 0)) }
}

#[inline]
fn log_text(log: Log) -> Vec<String> {
    let text = |record: Record| {
        format!("{}@{}", record.voters().map(voters_text).unwrap_or_default(), record.epoch())
    };
    (0..log.len()).map(|offset| text(log.get(offset))).collect()
}

impl Machine {
    #[inline]
    pub(super) fn to_readable(self, state: &State) -> ReadableState {
        let count = usize::from(self.bounds.nodes);
        let node = |node: &Node| ReadableNode {
            epoch: node.epoch,
            role: role::NAMES[usize::from(node.role)].to_owned(),
            log: log_text(node.log),
            commit: node.commit,
            voters: voters_text(node.voters),
            snapshot: node.snapshot,
            snapshot_voters: voters_text(node.snapshot_voters),
            heard: node.heard == 1,
            forgot_vote: node.forgot_vote == 1,
            contacts: set_text(node.contacts, 0),
            new_disks: set_text(node.new_disks, 0),
            matched: node.matched[..count].to_vec(),
        };
        ReadableState {
            nodes: state.nodes[..count].iter().map(node).collect(),
            initial_voters: voters_text(state.initial),
            new_disks: set_text(state.new_disks, 0),
            committed: log_text(state.committed),
            committed_in: state.committed_in,
            epochs_won: (1..8).filter(|&epoch| has(state.won, epoch.into())).collect(),
            used: state.used,
            stains: ghost_flags::names(ghost::NAMES, state.ghosts),
        }
    }

    #[inline]
    pub(super) fn state_of(&self, readable: &ReadableState) -> Result<State, String> {
        let (bounds, used) = (&self.bounds, readable.used);
        if readable.nodes.len() != usize::from(bounds.nodes) {
            return Err(format!("it has {0} nodes; use --nodes {0}", readable.nodes.len()));
        }
        at_most("used.changes", used.changes, bounds.changes, "--changes")?;
        at_most("used.records", used.records, bounds.records, "--records")?;
        at_most("used.snapshots", used.snapshots, bounds.snapshots, "--snapshots")?;
        at_most("used.transfers", used.transfers, bounds.transfers, "--transfers")?;
        let mut state = State {
            committed: self.log_of(&readable.committed)?,
            initial: self.voters_of(&readable.initial_voters)?,
            new_disks: self.set_of(&readable.new_disks)?.0,
            committed_in: self.epoch_of(readable.committed_in)?,
            used,
            ..State::zeroed()
        };
        for &epoch in &readable.epochs_won {
            state.won |= 1 << self.epoch_of(epoch)?;
        }
        for name in &readable.stains {
            state.ghosts |= ghost_flags::bit(ghost::NAMES, name)
                .ok_or_else(|| format!("there is no ghost flag {name:?}"))?;
        }
        for (index, node) in readable.nodes.iter().enumerate() {
            state.nodes[index] =
                self.node_of(node, used).map_err(|error| format!("n{}: {error}", index + 1))?;
        }
        Ok(state)
    }

    #[inline]
    fn node_of(&self, readable: &ReadableNode, used: Used) -> Result<Node, String> {
        let (bounds, log) = (&self.bounds, self.log_of(&readable.log)?);
        let role = role::NAMES.iter().position(|name| *name == readable.role);
        let role =
            role.ok_or_else(|| format!("the role {:?} is not one of {:?}", readable.role, role::NAMES))?;
        let mut node = Node {
            log,
            voters: self.voters_of(&readable.voters)?,
            snapshot_voters: self.voters_of(&readable.snapshot_voters)?,
            snapshot: at_most("snapshot", readable.snapshot, log.len(), "the log's length")?,
            epoch: self.epoch_of(readable.epoch)?,
            role: role as u8,
            commit: at_most("commit", readable.commit, LOG_MAX, "the longest log")?,
            heard: at_most("heard", readable.heard.into(), bounds.timers, "--timers")?,
            forgot_vote: readable.forgot_vote.into(),
            contacts: self.set_of(&readable.contacts)?.0,
            new_disks: self.set_of(&readable.new_disks)?.0,
            ..Node::zeroed()
        };
        if readable.matched.len() != usize::from(bounds.nodes) {
            return Err(format!("matched needs {} offsets, one for each node", bounds.nodes));
        }
        for (slot, &end) in node.matched.iter_mut().zip(&readable.matched) {
            *slot = at_most("matched", end, log.len(), "the log's length")?;
        }
        // These limits leave room in every log for all that the bounds still allow. A joint configuration is
        // still to be followed by C-new.
        let extra = used.records + used.changes * (1 + bounds.joint);
        for end in 0..=log.len() {
            let epoch = at_most("a record's epoch", log.epoch_before(end), node.epoch, "the node's epoch")?;
            let voters = if end == log.len() {
                node.voters
            } else {
                log.last_voters(end).map_or(Voters::NONE, |last| last.1)
            };
            let length = end + u8::from(voters.outgoing() != 0);
            at_most("the log's length", length, epoch + extra, "what its epochs and `used` account for")?;
        }
        if node.leads() && node.epoch == 0 || node.forgot_vote > node.epoch {
            return Err("nobody leads or votes in epoch 0".to_owned());
        }
        Ok(node)
    }

    #[inline]
    fn epoch_of(&self, epoch: u8) -> Result<u8, String> {
        at_most("an epoch", epoch, self.bounds.epochs, "--epochs")
    }

    #[inline]
    fn log_of(&self, records: &[String]) -> Result<Log, String> {
        if records.len() > usize::from(LOG_MAX) {
            return Err(format!("a log holds at most {LOG_MAX} records"));
        }
        records.iter().try_fold(Log::zeroed(), |log, text| {
            let parts = text.split_once('@').and_then(|(voters, epoch)| Some((voters, epoch.parse().ok()?)));
            let Some((voters, epoch @ 1..)) = parts else {
                return Err(format!("{text:?} is not a record such as \"@1\" or \"{{1,2}}@1\""));
            };
            let voters = if voters.is_empty() { Voters::NONE } else { self.voters_of(voters)? };
            Ok(log.with(Record::new(self.epoch_of(epoch)?, voters)))
        })
    }

    #[inline]
    fn voters_of(&self, text: &str) -> Result<Voters, String> {
        let (outgoing, incoming) = text.split_once('+').unwrap_or(("{}", text));
        match (self.set_of(incoming)?, self.set_of(outgoing)?.0) {
            ((0, _), _) => Err(format!("the voter set {text:?} is empty")),
            (_, 1..) if self.bounds.joint == 0 => {
                Err(format!("{text:?} is a joint configuration, which needs --joint 1"))
            }
            ((incoming, new_disks), outgoing) => Ok(Voters::new(incoming, outgoing, new_disks)),
        }
    }

    /// Parses a set of nodes. Returns them and the subset marked with a second directory id.
    #[inline]
    fn set_of(&self, text: &str) -> Result<(Nodes, Nodes), String> {
        let wrong =
            || format!("{text:?} is not a set of the nodes 1 to {}, such as \"{{1,2}}\"", self.bounds.nodes);
        let names = text.strip_prefix('{').and_then(|rest| rest.strip_suffix('}')).ok_or_else(wrong)?;
        names.split_terminator(',').map(str::trim).try_fold((0, 0), |(nodes, new_disks), name| {
            let id = name.strip_suffix('\'').unwrap_or(name).parse::<u8>().ok();
            let node = only(usize::from(
                id.filter(|id| (1..=self.bounds.nodes).contains(id)).ok_or_else(wrong)? - 1,
            ));
            Ok((nodes | node, if name.ends_with('\'') { new_disks | node } else { new_disks }))
        })
    }
}

#[inline]
fn at_most(what: &str, value: u8, max: u8, limit: &str) -> Result<u8, String> {
    if value <= max { Ok(value) } else { Err(format!("{what} is {value}, but {limit} is {max}")) }
}
