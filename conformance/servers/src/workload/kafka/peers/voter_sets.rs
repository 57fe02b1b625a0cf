//! Sends a follower voter sets that are never committed (KIP-853). The votes that it then needs show which set it acts on.

use std::time::Duration;

use highwater_conformance_history::kafka::Op;
use highwater_core::NodeId;
use highwater_core::batch::{ControlRecord, Voter, control_batch};
use highwater_core::quorum::ReplicaKey;
use tokio::time::timeout;

use super::contents::ids;
use super::leaders::{Fetch, REPLICATES};
use super::messages::{LogEnd, Replica, pre};
use super::others::{Attempt, Others, require};
use super::voters::grant;
use super::{FAR, Halt, played_uuid};
use crate::client::now;
use crate::workload::{Nemesis, Requirement};

pub(super) const USES_LAST_SET: Requirement = (
    "kraft/voters/2",
    "that a node's voters are those of the last VotersRecord in its log, committed or not",
);
const LEAVES_ITSELF_OUT: Requirement =
    ("kraft/voters/4", "that a candidate outside its voter set does not count its own vote");
const VOTES_OUTSIDE_SET: Requirement =
    ("kraft/voters/6", "that a controller votes although its voter set lacks the candidate, or itself");

/// The id of a voter that no node is.
const NEW_VOTER: i32 = 8_998;

/// How long a removed voter gets to campaign. Kafka never does.
const CAMPAIGN: Duration = Duration::from_secs(1);

pub(super) async fn play(others: &mut Others, nemesis: &mut Nemesis<'_, Op>) -> Result<(), Halt> {
    let old = others.cluster.voters.clone();
    let new = others.with_other_majority();
    let append = async |others: &mut Others| Ok(others.lead_and_append().await?.log);
    let base = others.step(nemesis, REPLICATES, "append records", append).await?;

    let change = async |others: &mut Others| {
        let (epoch, end) = others.replace_tail(base, &new).await?;
        others.require_majority_of(&new, "a change that is not committed").await.map(|()| (epoch, end - 1))
    };
    let before_change =
        others.step(nemesis, USES_LAST_SET, "win a majority of a new voter set", change).await?;
    others.restart(nemesis)?;
    let has_kept = async |others: &mut Others| others.require_majority_of(&new, "a change and a crash").await;
    others.step(nemesis, USES_LAST_SET, "win a majority of a new voter set after a crash", has_kept).await?;
    let revert = async |others: &mut Others| {
        // The VotersRecord is the first record that goes.
        others.lead_from(before_change).await?;
        others.require_vote_for(new_voter(), "a candidate outside its voter set").await?;
        others.require_majority_of(&old, "the truncation of a change").await
    };
    others
        .step(nemesis, USES_LAST_SET, "win a majority of the voters before a truncated change", revert)
        .await?;
    let remove = async |others: &mut Others| others.remove_node(base).await;
    others.step(nemesis, VOTES_OUTSIDE_SET, "vote after its removal", remove).await
}

pub(super) fn new_voter() -> Replica {
    Replica { id: NEW_VOTER, directory: played_uuid(NEW_VOTER) }
}

impl Others {
    /// The new voter shares the last one's address.
    pub(super) fn new_entry(&self) -> Voter {
        let key = ReplicaKey { id: NodeId(NEW_VOTER), directory: new_voter().directory };
        Voter { key, ..self.cluster.voters[self.place_of_last()].clone() }
    }

    pub(super) fn place_of_last(&self) -> usize {
        let last = self.cluster.followers.last().map(|it| it.id);
        self.cluster.voters.iter().position(|it| Some(it.key.id.0) == last).unwrap_or_default()
    }

    /// One voter more or less, whichever changes the size of a majority.
    pub(super) fn with_other_majority(&self) -> Vec<Voter> {
        let mut voters = self.cluster.voters.clone();
        if voters.len().is_multiple_of(2) {
            voters.remove(self.place_of_last());
        } else {
            voters.push(self.new_entry());
        }
        voters
    }

    /// A new leader truncates the node's log to `base`, and sends a voter set. Returns the end of its record.
    async fn replace_tail(&mut self, base: LogEnd, voters: &[Voter]) -> Attempt<LogEnd> {
        let fetch = self.lead_from(base).await?;
        Ok(self.append_voters(fetch, voters).await?.log)
    }

    pub(super) async fn append_voters(&mut self, fetch: Fetch, voters: &[Voter]) -> Attempt<Fetch> {
        let base = fetch.log;
        // Kafka 4.3.1 never reads a VotersRecord at an offset that it has truncated (voters-unread-after-truncation).
        let padding = vec![self.epoch; (self.longest_log - base.1).clamp(1, 1000) as usize];
        let (mut records, (epoch, offset)) = self.batches(base, &padding);
        records.extend(control_batch(offset, epoch, now(), &[ControlRecord::Voters(voters.to_vec())]));
        fetch.request.respond(self.with_records(records));
        self.fetch_from(REPLICATES, (epoch, offset + 1), "a VotersRecord").await
    }

    /// The node needs a bare majority of these voters to lead, and commits nothing with less. It is one of them.
    pub(super) async fn require_majority_of(&mut self, voters: &[Voter], after: &str) -> Attempt {
        let needed = self.cluster.followers[..voters.len() / 2].to_vec();
        let too_few = format!("{} of {} voters, after {after}", needed.len(), voters.len());
        self.log_ends.clear();
        let tail = self.lead(0).await?.log;
        let mut requests = self.candidacy(&needed).await?;
        requests.drain(1..).for_each(grant);
        self.require_defeat(USES_LAST_SET, &too_few).await?;
        requests.into_iter().for_each(grant);
        let end = self.await_own_record(tail).await?;

        let mut removed = self.cluster.followers.clone();
        removed.retain(|it| voters.iter().all(|voter| voter.key.id.0 != it.id));
        self.fetch_in_vain(USES_LAST_SET, &[&needed[1..], &removed].concat(), (tail, end), &ids(voters)).await
    }

    async fn remove_node(&mut self, base: LogEnd) -> Attempt {
        let (mut voters, all) = (self.cluster.voters.clone(), self.cluster.followers.clone());
        voters.retain(|it| it.key.id.0 != self.cluster.leader.id);
        self.replace_tail(base, &voters).await?;
        self.require_vote_for(all[0], "a candidate, after a removal of itself that is not committed").await?;
        let Ok(requests) = timeout(CAMPAIGN, self.candidacy(&all)).await else { return Ok(()) };
        let mut requests = requests?;
        requests.drain(..all.len() / 2).for_each(grant);
        let too_few = format!("{} of the {} voters that are left without it", all.len() / 2, all.len());
        self.require_defeat(LEAVES_ITSELF_OUT, &too_few).await
    }

    /// The candidate is the first of its epoch, and has the better log.
    async fn require_vote_for(&mut self, candidate: Replica, who: &str) -> Attempt {
        self.enter_epoch(None);
        let vote = self.cluster.vote(candidate, self.epoch, (self.epoch - 1, FAR));
        for (kind, request) in [("vote", vote.clone()), ("pre-vote", pre(vote))] {
            let reply = self.ask(request).await?;
            require(VOTES_OUTSIDE_SET, reply.is_granted, format!("refused its {kind} to {who}: {reply}"))?;
        }
        Ok(())
    }
}
