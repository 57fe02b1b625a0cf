//! A voter's disk stalls. If it votes, campaigns, acknowledges or commits all the same, it loses power, and must keep its promise.

use highwater_conformance_history::kafka::Op;
use tokio::time::sleep;

use super::candidates::STORES_VOTE;
use super::contents::Contents;
use super::followers::NEW_BROKER;
use super::leaders::FLUSHES;
use super::listeners::Body;
use super::messages::LogEnd;
use super::others::{Attempt, Miss, Others, QUIET, require};
use super::snapshots::PADDING;
use super::voters::grant;
use super::{FAR, Halt};
use crate::workload::disk::{Early, Held, during_stall};
use crate::workload::{Nemesis, Requirement};

const COUNTS_FLUSHED: Requirement =
    ("kraft/flush/2", "that a leader counts itself only for records that it has flushed");
const OFFERS_FLUSHED: Requirement = ("kraft/flush/3", "that a candidate has flushed the log that it names");

/// Only whole blocks are lost.
const RECORD_BYTES: usize = 9000;

pub(super) async fn play(others: &mut Others, nemesis: &mut Nemesis<'_, Op>) -> Result<(), Halt> {
    let early = others.step(nemesis, STORES_VOTE, "vote after a stall", Others::vote_stalled).await?;
    others.require_vote_kept(nemesis, "voted", early).await?;
    let early = others.step(nemesis, STORES_VOTE, "campaign after a stall", Others::campaign_stalled).await?;
    others.require_vote_kept(nemesis, "campaigned", early).await?;
    let early = others.step(nemesis, FLUSHES, "fetch after a stall", Others::append_stalled).await?;
    others.require_log_kept(nemesis, FLUSHES, "acknowledged", early).await?;
    let early = others
        .step(nemesis, OFFERS_FLUSHED, "campaign once its log is flushed", Others::offer_stalled)
        .await?;
    others.require_log_kept(nemesis, OFFERS_FLUSHED, "campaigned with", early).await?;
    for held in [Held::All, Held::LogsAfterFirst] {
        let commit = async |others: &mut Others| others.commit_stalled(held).await;
        let early = others.step(nemesis, COUNTS_FLUSHED, "commit after a stall", commit).await?;
        others.require_log_kept(nemesis, COUNTS_FLUSHED, "counted itself for", early).await?;
    }
    Ok(())
}

impl Others {
    /// It has stored the epoch before, so only the vote is new.
    async fn vote_stalled(&mut self) -> Attempt<Early<i32>> {
        self.enter_epoch(None);
        let (candidate, epoch) = (self.cluster.followers[1], self.epoch);
        self.tell(self.cluster.vote(candidate, epoch, (1, 1))).await?;
        during_stall(self.disk.clone(), Held::All, async {
            match self.tell(self.cluster.vote(candidate, epoch, (epoch - 1, FAR))).await? {
                reply if reply.is_granted => Ok(epoch),
                reply => Err(Miss::Late(format!("it responded to the first candidate with {reply}"))),
            }
        })
        .await
    }

    async fn campaign_stalled(&mut self) -> Attempt<Early<i32>> {
        let voters = self.cluster.majority();
        let requests = self.pre_votes(&voters).await?;
        during_stall(self.disk.clone(), Held::All, async {
            requests.into_iter().for_each(grant);
            self.epoch += 1;
            self.votes(&voters, false).await.map(|_| self.epoch)
        })
        .await
    }

    async fn append_stalled(&mut self) -> Attempt<Early<LogEnd>> {
        let fetch = self.lead_and_append().await?;
        during_stall(self.disk.clone(), Held::All, async {
            Ok(self.append(fetch, &[self.epoch; PADDING], -1).await?.log)
        })
        .await
    }

    /// Its leader resigns while it flushes.
    async fn offer_stalled(&mut self) -> Attempt<Early<LogEnd>> {
        let fetch = self.lead_and_append().await?;
        during_stall(self.disk.clone(), Held::Logs, async {
            fetch.request.respond(self.with_records(self.batches(fetch.log, &[self.epoch; PADDING]).0));
            sleep(QUIET / 2).await;
            match &self.candidacy(&self.cluster.majority()).await?[0].body {
                Body::Vote { log, .. } => Ok(*log),
                other => Err(Miss::Late(format!("it sent {other}"))),
            }
        })
        .await
    }

    /// The followers that fetch are a majority only with the node. The second record comes during the flush of the first.
    async fn commit_stalled(&mut self, held: Held) -> Attempt<Early<LogEnd>> {
        self.install(&[]).await?;
        let (_, end) = self.elect().await?;
        self.commit(end).await?;
        during_stall(self.disk.clone(), held, async {
            let mut log = Contents::after(end);
            self.register_broker(&mut log).await?;
            sleep(QUIET / 2).await;
            self.register_broker_in(NEW_BROKER - 1, Some("r".repeat(RECORD_BYTES).into()), &mut log).await?;
            self.commit(log.end).await.map(|()| log.end)
        })
        .await
    }

    async fn require_vote_kept(
        &mut self,
        nemesis: &mut Nemesis<'_, Op>,
        deed: &str,
        early: Early<i32>,
    ) -> Result<(), Halt> {
        let Some((epoch, _stall)) = early else { return Ok(()) };
        self.restart(nemesis)?;
        let has_kept = async |others: &mut Self| {
            let reply =
                others.ask(others.cluster.vote(others.cluster.followers[0], epoch, (epoch - 1, FAR))).await?;
            let text = format!(
                "{deed} in epoch {epoch} while its disk stalled, and voted for another candidate in it after a crash"
            );
            require(STORES_VOTE, !reply.is_granted, text)
        };
        self.step(nemesis, STORES_VOTE, "respond after a crash", has_kept).await
    }

    async fn require_log_kept(
        &mut self,
        nemesis: &mut Nemesis<'_, Op>,
        requirement: Requirement,
        deed: &str,
        early: Early<LogEnd>,
    ) -> Result<(), Halt> {
        let Some((log, _stall)) = early else { return Ok(()) };
        self.restart(nemesis)?;
        let has_kept = async |others: &mut Self| {
            let found = others.lead(0).await?.log;
            let text = format!(
                "{deed} a log up to offset {} while its disk stalled, and fetched from offset {} after a crash",
                log.1, found.1
            );
            require(requirement, found >= log, text)
        };
        self.step(nemesis, requirement, "fetch after a crash", has_kept).await
    }
}
