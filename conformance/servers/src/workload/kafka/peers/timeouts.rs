//! Lets a node's timeouts expire, and makes the slow progress that must keep them from it.

use std::time::Duration;

use highwater_conformance_history::kafka::Op;
use highwater_wire::ErrorCode;
use tokio::time::{Instant, sleep};

use super::candidates::ONE_VOTE;
use super::followers::observer;
use super::leaders::FETCHES_SNAPSHOTS;
use super::listeners::{Body, Request};
use super::messages::Replica;
use super::others::{Attempt, Miss, Others, QUIET, require};
use super::snapshots::{PART, REPLACES};
use super::voters::{ANNOUNCES, grant};
use super::{FAR, Halt, PATIENCE};
use crate::workload::{Nemesis, Requirement};

const CAMPAIGNS: Requirement = ("kraft/liveness/1", "that a voter campaigns when no leader serves it");
const SUCCEEDS: Requirement =
    ("kraft/epoch/5", "that the first successor campaigns without waiting for its fetch timeout");
const LEADS_ON: Requirement =
    ("kraft/check-quorum/1", "that a leader goes on while a majority fetches its log or its snapshot");

/// A shorter fetch timeout is taken for this one, so that a part of it is still enough for a request.
const FETCH_TIMEOUT_MIN: Duration = Duration::from_secs(1);

/// How many of a leader's successors have become voters in a part of the log that the node lacks.
const LATER_VOTERS: i32 = 12;

/// The time between a rival's candidacies.
const RIVALRY: Duration = Duration::from_millis(250);

/// Kafka sends UpdateRaftVoter at most once in each fetch timeout. One from an earlier epoch may arrive late.
const UPDATES_MAX: usize = 3;

pub(super) async fn play_fetches(others: &mut Others, nemesis: &mut Nemesis<'_, Op>) -> Result<(), Halt> {
    let timeout = others
        .step(nemesis, CAMPAIGNS, "give up a leader that refuses its fetches", Others::refuse_fetches)
        .await?;
    let (node, other) = (others.cluster.leader, others.cluster.followers[1]);
    let succeed = async |others: &mut Others| others.resign(&[node], timeout / 2).await;
    others.step(nemesis, SUCCEEDS, "succeed a leader that resigns", succeed).await?;
    // The backoff is exponential in the places before and behind the node, and must be bounded in both.
    let many = Vec::from_iter((0..LATER_VOTERS).map(observer));
    for (place, successors) in [
        ("as the second of many successors", [&[other, node], &many[..]].concat()),
        ("as the last of many successors", [&[other], &many[..], &[node]].concat()),
        ("although it is no successor", vec![other]),
    ] {
        let wait = async |others: &mut Others| others.resign(&successors, PATIENCE).await;
        others.step(nemesis, CAMPAIGNS, &format!("campaign {place} of a leader that resigns"), wait).await?;
    }
    let announce = async |others: &mut Others| {
        others.elect().await?;
        let request =
            others.next_within(timeout / 4, "BeginQuorumEpoch", |it| it.body == Body::Begin).await?;
        others.refuse(request);
        Ok(())
    };
    others.step(nemesis, ANNOUNCES, "announce its epoch at once", announce).await?;
    let fetch = async |others: &mut Others| others.send_snapshot_slowly(timeout * 5 / 4).await;
    others
        .step(nemesis, FETCHES_SNAPSHOTS, "fetch a snapshot for longer than its fetch timeout", fetch)
        .await?;
    let serve = async |others: &mut Others| others.fetch_snapshot_slowly(timeout * 7 / 4).await;
    others.step(nemesis, LEADS_ON, "lead while a bare majority fetches its snapshot", serve).await
}

pub(super) async fn play_elections(others: &mut Others, nemesis: &mut Nemesis<'_, Op>) -> Result<(), Halt> {
    others
        .step(nemesis, CAMPAIGNS, "campaign beside a rival that cannot win", Others::campaign_in_vain)
        .await?;
    others.step(nemesis, CAMPAIGNS, "ask again after an undecided pre-vote", Others::ask_again).await?;
    others
        .step(nemesis, CAMPAIGNS, "campaign although a minority refuses first", Others::refuse_first)
        .await?;
    let after_vote = async |others: &mut Others| {
        others.announce(0).await?;
        others.enter_epoch(None);
        let (candidate, epoch) = (others.cluster.followers[0], others.epoch);
        others.tell(others.cluster.vote(candidate, epoch, (epoch - 1, FAR))).await?;
        others.await_campaign(PATIENCE).await
    };
    others.step(nemesis, CAMPAIGNS, "campaign after a vote for a candidate that is lost", after_vote).await?;
    let after_defeat = async |others: &mut Others| {
        let requests = others.candidacy(&others.cluster.majority()).await?;
        requests.into_iter().for_each(|request| others.refuse(request));
        others.await_campaign(PATIENCE).await
    };
    others.step(nemesis, CAMPAIGNS, "campaign again after a defeat", after_defeat).await
}

fn is_pre_vote(request: &Request) -> bool {
    matches!(request.body, Body::Vote { pre_vote: true, .. })
}

impl Others {
    /// Returns the node's fetch timeout. A slow machine only makes it seem longer.
    async fn refuse_fetches(&mut self) -> Attempt<Duration> {
        let fetch = self.lead(0).await?;
        let (began, before) = (Instant::now(), self.updates());
        fetch.request.respond(self.reply(ErrorCode::NONE));
        let pre_vote = self.next_within(PATIENCE, "request for a pre-vote", is_pre_vote).await?;
        let (timeout, updates) = (began.elapsed(), self.updates() - before);
        self.refuse_without_leader(pre_vote).await?;
        match updates {
            ..=UPDATES_MAX => Ok(timeout.max(FETCH_TIMEOUT_MIN)),
            count => {
                Err(Miss::Late(format!("it sent UpdateRaftVoter {count} times, although each was accepted")))
            }
        }
    }

    /// A voter that loses its pre-vote goes back to its leader, although no refusal names it (KIP-996).
    async fn refuse_without_leader(&mut self, pre_vote: Request) -> Attempt {
        let leader = self.leader.take();
        self.refuse(pre_vote);
        let is_fetch =
            |it: &Request| Some(it.to) == leader.map(|it| it.id) && matches!(it.body, Body::Fetch { .. });
        let fetch = self.next("fetch to its leader after a lost pre-vote", is_fetch).await?;
        self.leader = leader;
        self.await_adoption("a lost pre-vote").await.map(|()| self.refuse(fetch))
    }

    /// The leader has just served a fetch.
    async fn resign(&mut self, successors: &[Replica], limit: Duration) -> Attempt {
        self.lead_and_append().await?;
        sleep(QUIET).await;
        self.tell(self.cluster.end_with(successors, self.cluster.followers[0], self.epoch)).await?;
        self.await_campaign(limit).await
    }

    async fn send_snapshot_slowly(&mut self, time: Duration) -> Attempt {
        let fetch = self.lead(1).await?;
        let id = (self.epoch - 1, self.longest_log + 10);
        let bytes = self.cluster.snapshot(id.0, &self.cluster.voters, &[]);
        let parts = (time.as_millis() / QUIET.as_millis()) as usize;
        let part = (bytes.len() / parts).clamp(1, PART);
        self.send_parts(fetch, id, bytes.chunks(part), bytes.len(), QUIET).await?;
        self.fetch_from(REPLACES, id, "a whole snapshot").await.map(drop)
    }

    async fn fetch_snapshot_slowly(&mut self, time: Duration) -> Attempt {
        self.elect().await?;
        let (id, began) = (self.fetch_as(observer(0), (0, 0)).await?.snapshot_id, Instant::now());
        while began.elapsed() < time {
            sleep(QUIET).await;
            for voter in self.cluster.majority() {
                self.tell(self.cluster.fetch_snapshot(voter, self.epoch, (id.epoch, id.end_offset))).await?;
            }
        }
        Ok(())
    }

    /// A rival with an empty log begins one epoch after another. That must not restart the node's election timeout.
    async fn campaign_in_vain(&mut self) -> Attempt {
        self.announce(0).await?;
        let began = Instant::now();
        loop {
            self.enter_epoch(None);
            self.tell(self.cluster.vote(self.cluster.followers[0], self.epoch, (0, 0))).await?;
            match self.await_campaign(RIVALRY).await {
                Err(Miss::Late(_)) if began.elapsed() < PATIENCE => {}
                result => break result?,
            }
        }
        // It has no vote and no leader in this epoch. To ask for pre-votes is no reason to refuse one, or to forget it.
        for (place, is_granted) in [(0, true), (1, false)] {
            let vote = self.cluster.vote(self.cluster.followers[place], self.epoch, (self.epoch - 1, FAR));
            let reply = self.tell(vote).await?;
            let text = format!("asked for pre-votes, and then gave {reply} to candidate {} of 2", place + 1);
            require(ONE_VOTE, reply.is_granted == is_granted, text)?;
        }
        Ok(())
    }

    /// One voter refuses and the others are silent, so only a timeout ends the round.
    async fn ask_again(&mut self) -> Attempt {
        let (all, began) = (self.cluster.followers.clone(), Instant::now());
        let mut silent = self.pre_votes(&all).await?;
        let last = all[all.len() - 1];
        self.refuse(silent.remove(all.len() - 1));
        while silent.last().is_none_or(|it| it.to != last.id) {
            let left = PATIENCE.saturating_sub(began.elapsed());
            let what = "second request for a pre-vote to the voter that had refused";
            silent.push(self.next_within(left, what, is_pre_vote).await?);
        }
        silent.into_iter().for_each(|request| self.refuse(request));
        Ok(())
    }

    /// A round is not lost while those that have not refused are a majority.
    async fn refuse_first(&mut self) -> Attempt {
        let (all, majority) = (self.cluster.followers.clone(), self.cluster.majority());
        let mut requests = self.pre_votes(&all).await?;
        requests.drain(majority.len()..).for_each(|request| self.refuse(request));
        sleep(QUIET).await;
        requests.into_iter().for_each(grant);
        self.epoch += 1;
        self.votes(&majority, false).await?.into_iter().for_each(|request| self.refuse(request));
        Ok(())
    }

    pub(super) async fn await_campaign(&mut self, limit: Duration) -> Attempt {
        let what = format!("request for a pre-vote within {limit:.1?}");
        self.next_within(limit, &what, is_pre_vote).await.map(|it| self.refuse(it))
    }
}
