//! Voter changes. The other checks count majorities in the voter sets that are checked here.

use std::fmt::{self, Display};

use super::state::{Membership, NodeState};
use crate::checks::{Mismatch, Outcome};
use crate::scenario::Member;
use crate::targets::voters::{Voter, VotersRecord, set_text};
use crate::{checks, ensure};

/// The voters among which a node counts a majority.
#[derive(Clone, Copy)]
pub enum VoterSet<'a> {
    /// Only their number matters.
    Count(usize),
    /// They can change, so a message lists them.
    Listed(&'a [Voter]),
}

impl VoterSet<'_> {
    pub(crate) fn count(self) -> usize {
        match self {
            Self::Count(count) => count,
            Self::Listed(voters) => voters.len(),
        }
    }
}

impl Display for VoterSet<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Count(count) => write!(f, "{count}"),
            Self::Listed(voters) => f.write_str(&set_text(voters)),
        }
    }
}

/// A voter set that a node reports to be in its log.
pub(crate) struct ReportedRecord<'a> {
    pub(crate) node: Member,
    pub(crate) state: &'a NodeState,
    pub(crate) record: &'a VotersRecord,
    /// The first set seen anywhere with that offset and epoch.
    pub(crate) first_seen: Option<&'a [Voter]>,
}

impl Display for ReportedRecord<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { node, record, .. } = self;
        write!(f, "{node} with the voters {} at offset {}", set_text(&record.voters), record.offset)
    }
}

fn record_is_in_the_log(reported: &ReportedRecord<'_>) -> Outcome {
    let entry = reported.state.entry(reported.record.offset);
    ensure!(entry.is_some(), "only voter sets that are in its log", "{reported}");
    Ok(())
}

fn offset_and_epoch_identify_a_voter_set(reported: &ReportedRecord<'_>) -> Outcome {
    let Some(voters) = reported.first_seen else { return Ok(()) };
    let first = VoterSet::Listed(voters);
    ensure!(*voters == reported.record.voters, "{first}, as before", "{reported}");
    Ok(())
}

/// A new voter set has appeared for the first time, which is in the log of the leader that wrote it.
pub(crate) struct VoterChange<'a> {
    pub(crate) node: Member,
    pub(crate) epoch: u64,
    /// The epoch that it led before the step, and its high watermark then.
    pub(crate) led: Option<u64>,
    pub(crate) committed: u64,
    /// The epoch of the last record that it knew to be committed then.
    pub(crate) committed_in: Option<u64>,
    pub(crate) old: &'a [Voter],
    /// The offset of the old set, if that is in its log.
    pub(crate) old_offset: Option<u64>,
    pub(crate) new: &'a [Voter],
    /// The new voters that it may have seen with a record of its epoch. `None` unless the target is KRaft.
    pub(crate) caught_up: Option<&'a [Voter]>,
}

impl Display for VoterChange<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (from, to) = (set_text(self.old), set_text(self.new));
        write!(f, "{} in epoch {}, changing the voters from {from} to {to}", self.node, self.epoch)
    }
}

impl VoterChange<'_> {
    fn added(&self) -> impl Iterator<Item = &Voter> {
        self.new.iter().filter(|voter| !self.old.contains(voter))
    }

    /// How many voters it adds or removes.
    pub(crate) fn size(&self) -> usize {
        self.added().count() + self.old.iter().filter(|voter| !self.new.contains(voter)).count()
    }
}

fn one_voter_at_a_time(change: &VoterChange<'_>) -> Outcome {
    ensure!(change.size() <= 1, "one voter to be added or removed at a time", "{change}");
    Ok(())
}

fn own_epoch_is_committed_first(change: &VoterChange<'_>) -> Outcome {
    ensure!(
        change.led.is_some() && change.committed_in == change.led,
        "a leader to commit a record of its own epoch first",
        "{change}"
    );
    Ok(())
}

fn previous_change_is_committed_first(change: &VoterChange<'_>) -> Outcome {
    ensure!(
        change.old_offset.is_none_or(|offset| offset < change.committed),
        "the previous change to be committed first",
        "{change}"
    );
    Ok(())
}

fn added_voter_has_caught_up(change: &VoterChange<'_>) -> Outcome {
    ensure!(
        change.caught_up.is_none_or(|caught_up| change.added().all(|voter| caught_up.contains(voter))),
        "only an observer that has caught up to be added",
        "{change}"
    );
    Ok(())
}

/// The voters that a node acts on, and the voter sets that it has.
pub(crate) struct VotersInUse<'a> {
    pub(crate) node: Member,
    pub(crate) membership: &'a Membership,
    pub(crate) log_start: u64,
    /// Whether this step, which is no restart, has moved the start of its log.
    pub(crate) has_installed: bool,
}

impl VotersInUse<'_> {
    fn has_set_in_log(&self) -> bool {
        !self.membership.reported.records.is_empty()
    }

    fn acts_on_last_set(&self, place: &str) -> Outcome {
        let (used, last) = (&self.membership.reported.voters, self.membership.voters());
        // A node that was formatted without voters learns them from the log.
        if used == last || used.is_empty() && !self.has_set_in_log() && self.log_start == 0 {
            return Ok(());
        }
        let found = format!("{} acting on the voters {}", self.node, set_text(used));
        Err(Mismatch::new(found, format!("{}, {place}", set_text(last))))
    }
}

fn installed_snapshot_gives_the_voters(voters: &VotersInUse<'_>) -> Outcome {
    if voters.has_set_in_log() || !voters.has_installed {
        return Ok(());
    }
    voters.acts_on_last_set("those at the end of the snapshot that it has installed")
}

fn snapshot_holds_the_voters(voters: &VotersInUse<'_>) -> Outcome {
    if voters.has_set_in_log() || voters.log_start == 0 {
        return Ok(());
    }
    voters.acts_on_last_set("those at the end of its snapshot")
}

fn voters_are_the_last_set_in_the_log(voters: &VotersInUse<'_>) -> Outcome {
    voters.acts_on_last_set(match voters.has_set_in_log() {
        true => "the last in its log",
        false => "the initial ones, since its log has no others",
    })
}

/// A node's part in elections, and its place in its own voter set.
pub struct NodeRole<'a> {
    /// The node, its role and its voters.
    pub state: &'a dyn Display,
    /// Whether it has asked for votes or pre-votes in this step.
    pub campaigns: bool,
    /// Whether it leads.
    pub leads: bool,
    /// Whether its last voter set lists it.
    pub is_voter: bool,
    /// Whether that set removed it, and it does not know the set to be committed.
    pub is_leaving: bool,
}

fn only_voters_campaign(node: &NodeRole<'_>) -> Outcome {
    ensure!(!node.campaigns || node.is_voter || node.is_leaving, "only voters to campaign", "{}", node.state);
    Ok(())
}

fn removed_leader_resigns(node: &NodeRole<'_>) -> Outcome {
    ensure!(
        !node.leads || node.is_voter || node.is_leaving,
        "a leader to resign once its removal is committed",
        "{}",
        node.state
    );
    Ok(())
}

checks! {
    ReportedRecord<'_>: [
        "kraft/voters/2" => record_is_in_the_log,
        "kraft/safety/3" => offset_and_epoch_identify_a_voter_set,
    ];
    VoterChange<'_>: [
        "kraft/voters/1" => one_voter_at_a_time,
        "kraft/voters/3" => own_epoch_is_committed_first,
        "kraft/voters/1" => previous_change_is_committed_first,
        "kraft/voters/5" => added_voter_has_caught_up,
    ];
    VotersInUse<'_>: [
        "kraft/snapshot/5" => installed_snapshot_gives_the_voters,
        "kraft/voters/7" => snapshot_holds_the_voters,
        "kraft/voters/2" => voters_are_the_last_set_in_the_log,
    ];
    NodeRole<'_>: ["kraft/observers/1" => only_voters_campaign, "kraft/voters/4" => removed_leader_resigns];
}
