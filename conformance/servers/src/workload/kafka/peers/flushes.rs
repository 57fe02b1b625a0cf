//! A voter's disk stalls or fails. If it votes, campaigns, acknowledges or commits all the same, it loses power, and must keep its promise.

use highwater_conformance_history::kafka::Op;
use tokio::time::sleep;

use super::candidates::STORES_VOTE;
use super::followers::NEW_BROKER;
use super::leaders::FLUSHES;
use super::listeners::Body;
use super::messages::LogEnd;
use super::others::{Attempt, Miss, Others, QUIET, require};
use super::snapshots::PADDING;
use super::voters::grant;
use super::{FAR, Halt};
use crate::workload::disk::{Early, Held, any_file, during_stall, is_log};
use crate::workload::{Nemesis, Requirement};

const COUNTS_FLUSHED: Requirement =
    ("kraft/flush/2", "that a leader counts itself only for records that it has flushed");
const OFFERS_FLUSHED: Requirement = ("kraft/flush/3", "that a candidate has flushed the log that it names");

/// Its clause, what the node must do, and what it has then done.
type Step = (Requirement, &'static str, &'static str);

const VOTE: Step = (STORES_VOTE, "vote", "voted");
const CAMPAIGN: Step = (STORES_VOTE, "campaign", "campaigned");
const APPEND: Step = (FLUSHES, "fetch", "acknowledged");
const INSTALL: Step = (FLUSHES, "install a snapshot", "acknowledged, with a snapshot,");
const OFFER: Step = (OFFERS_FLUSHED, "campaign with a flushed log", "campaigned with");
const COMMIT: Step = (COUNTS_FLUSHED, "commit", "counted itself for");

/// Only whole blocks are lost.
const RECORD_BYTES: usize = 9000;

pub(super) async fn play(others: &mut Others, nemesis: &mut Nemesis<'_, Op>) -> Result<(), Halt> {
    others.require_vote_kept(nemesis, VOTE, Held::All, Others::vote_stalled).await?;
    others.require_vote_kept(nemesis, CAMPAIGN, Held::All, Others::campaign_stalled).await?;
    others.require_log_kept(nemesis, APPEND, Held::All, Others::append_stalled).await?;
    others.require_log_kept(nemesis, OFFER, Held::Logs, Others::offer_stalled).await?;
    for held in [Held::All, Held::LogsAfterFirst] {
        others.require_log_kept(nemesis, COMMIT, held, Others::commit_stalled).await?;
    }
    Ok(())
}

/// The quorum state and a snapshot usually get their names by renames.
pub(super) async fn play_renames(others: &mut Others, nemesis: &mut Nemesis<'_, Op>) -> Result<(), Halt> {
    for held in [Held::Nothing, Held::Directories] {
        others.require_vote_kept(nemesis, VOTE, held, Others::vote_stalled).await?;
    }
    others.require_log_kept(nemesis, INSTALL, Held::Nothing, Others::install_stalled).await
}

pub(super) async fn play_errors(others: &mut Others, nemesis: &mut Nemesis<'_, Op>) -> Result<(), Halt> {
    for &error in others.client.shared.context.disk_errors() {
        others.require_vote_kept(nemesis, VOTE, Held::Failing(error, any_file), Others::vote_stalled).await?;
        others
            .require_log_kept(nemesis, APPEND, Held::Failing(error, is_log), Others::append_stalled)
            .await?;
        others
            .require_log_kept(nemesis, COMMIT, Held::Failing(error, is_log), Others::commit_stalled)
            .await?;
    }
    Ok(())
}

impl Others {
    /// It has stored the epoch before, so only the vote is new.
    async fn vote_stalled(&mut self, held: Held) -> Attempt<Early<i32>> {
        self.enter_epoch(None);
        let (candidate, epoch) = (self.cluster.followers[1], self.epoch);
        self.tell(self.cluster.vote(candidate, epoch, (1, 1))).await?;
        during_stall(self.disk.clone(), held, async {
            match self.tell(self.cluster.vote(candidate, epoch, (epoch - 1, FAR))).await? {
                reply if reply.is_granted => Ok(epoch),
                reply => Err(Miss::Late(format!("it responded to the first candidate with {reply}"))),
            }
        })
        .await
    }

    async fn campaign_stalled(&mut self, held: Held) -> Attempt<Early<i32>> {
        let voters = self.cluster.majority();
        let requests = self.pre_votes(&voters).await?;
        during_stall(self.disk.clone(), held, async {
            requests.into_iter().for_each(grant);
            self.epoch += 1;
            self.votes(&voters, false).await.map(|_| self.epoch)
        })
        .await
    }

    async fn append_stalled(&mut self, held: Held) -> Attempt<Early<LogEnd>> {
        let fetch = self.lead_and_append().await?;
        during_stall(self.disk.clone(), held, async {
            Ok(self.append(fetch, &[self.epoch; PADDING], -1).await?.log)
        })
        .await
    }

    async fn install_stalled(&mut self, held: Held) -> Attempt<Early<LogEnd>> {
        during_stall(self.disk.clone(), held, async { Ok(self.install(&[]).await?.log) }).await
    }

    /// Its leader resigns while it flushes.
    async fn offer_stalled(&mut self, held: Held) -> Attempt<Early<LogEnd>> {
        let fetch = self.lead_and_append().await?;
        during_stall(self.disk.clone(), held, async {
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
        let mut log = self.activate_with(&[]).await?;
        during_stall(self.disk.clone(), held, async {
            self.register_broker(&mut log).await?;
            sleep(QUIET / 2).await;
            self.register_broker_in(NEW_BROKER - 1, Some("r".repeat(RECORD_BYTES).into()), &mut log).await?;
            self.commit(log.end).await.map(|()| log.end)
        })
        .await
    }

    /// Plays a step, and returns what it has promised without its disk. After that, or after errors, the node loses power.
    async fn promised<T>(
        &mut self,
        nemesis: &mut Nemesis<'_, Op>,
        (requirement, what, _): Step,
        held: Held,
        attempt: impl AsyncFn(&mut Self, Held) -> Attempt<Early<T>>,
    ) -> Result<Option<T>, Halt> {
        let what = if held.has_errors() { what.to_owned() } else { format!("{what} after a stall") };
        let early =
            self.step(nemesis, requirement, &what, async |others| attempt(others, held).await).await?;
        self.disk.as_ref().filter(|_| held.has_errors()).inspect(|disk| disk.record_played_errors(&what));
        if early.is_some() || held.has_errors() {
            self.restart(nemesis)?;
        }
        Ok(early.map(|(promise, _)| promise))
    }

    async fn require_vote_kept(
        &mut self,
        nemesis: &mut Nemesis<'_, Op>,
        step: Step,
        held: Held,
        attempt: impl AsyncFn(&mut Self, Held) -> Attempt<Early<i32>>,
    ) -> Result<(), Halt> {
        let Some(epoch) = self.promised(nemesis, step, held, attempt).await? else { return Ok(()) };
        let ((.., deed), when) = (step, held.when());
        let has_kept = async |others: &mut Self| {
            let reply =
                others.ask(others.cluster.vote(others.cluster.followers[0], epoch, (epoch - 1, FAR))).await?;
            let text = format!(
                "{deed} in epoch {epoch} {when}, and voted for another candidate in it after a crash"
            );
            require(STORES_VOTE, !reply.is_granted, text)
        };
        self.step(nemesis, STORES_VOTE, "respond after a crash", has_kept).await
    }

    async fn require_log_kept(
        &mut self,
        nemesis: &mut Nemesis<'_, Op>,
        step: Step,
        held: Held,
        attempt: impl AsyncFn(&mut Self, Held) -> Attempt<Early<LogEnd>>,
    ) -> Result<(), Halt> {
        let Some(log) = self.promised(nemesis, step, held, attempt).await? else { return Ok(()) };
        let ((requirement, _, deed), when) = (step, held.when());
        let has_kept = async |others: &mut Self| {
            let found = others.lead(0).await?.log;
            let text = format!(
                "{deed} a log up to offset {} {when}, and fetched from offset {} after a crash",
                log.1, found.1
            );
            require(requirement, found >= log, text)
        };
        self.step(nemesis, requirement, "fetch after a crash", has_kept).await
    }
}
