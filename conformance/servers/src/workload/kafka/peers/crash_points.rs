//! A voter is killed at each change of its files as it votes, truncates and installs a snapshot. It must return with its epoch and its log.

use std::time::Duration;

use highwater_conformance_history::kafka::Op;
use tokio::time::Instant;

use super::candidates::STORES_VOTE;
use super::leaders::{FLUSHES, REPLICATES};
use super::messages::LogEnd;
use super::others::{Attempt, Others, require};
use super::{FAR, Halt};
use crate::workload::crash_points::{NO_CHANGE, Passes, record_end, unless_held};
use crate::workload::disk::RecordedStall;
use crate::workload::kafka::Kafka;
use crate::workload::{Completed, Nemesis};

/// No further kill is prepared after this time. Clusters that run at once share the changes out.
const TIME: Duration = Duration::from_secs(3);
const TIME_ALONE: Duration = Duration::from_secs(30);

pub(super) async fn play(others: &mut Others, nemesis: &mut Nemesis<'_, Op>) -> Result<Completed, Halt> {
    let end = Instant::now() + if others.client.shared.context.is_alone { TIME_ALONE } else { TIME };
    let (passes, mut completed) = (Passes::default(), Err(NO_CHANGE.into()));
    let has_points_left = loop {
        if completed.is_ok() && Instant::now() >= end {
            break true;
        }
        let what = "vote, truncate and install a snapshot";
        let reach = async |others: &mut Others| others.reach_change(&passes).await;
        let Some((epoch, log, stall)) = others.step(nemesis, REPLICATES, what, reach).await? else {
            if passes.has_more() {
                continue;
            }
            break false;
        };
        others.restart(nemesis)?;
        drop(stall);
        let has_kept = async |others: &mut Others| {
            let found = others.state().await?.epoch.unwrap_or(-1);
            let text = format!("voted in epoch {epoch}, and was in epoch {found} after a crash");
            require(STORES_VOTE, found >= epoch, text)?;
            let (end, found) = (log.1, others.lead(0).await?.log.1);
            let text = format!(
                "acknowledged a log up to offset {end}, and fetched from offset {found} after a crash"
            );
            require(FLUSHES, found >= end, text)
        };
        others.step(nemesis, FLUSHES, "fetch after a crash", has_kept).await?;
        completed = Ok(());
    };
    record_end(&others.client.shared.context.statuses, has_points_left);
    Ok(completed)
}

impl Others {
    /// Returns the epoch and the log that the node had before, if it is held at a change that is new to the run.
    async fn reach_change(&mut self, passes: &Passes) -> Attempt<Option<(i32, LogEnd, RecordedStall)>> {
        let log = self.lead_and_append().await?.log;
        let epoch = self.request_vote().await?;
        let stall = self.disk.as_ref().and_then(|disk| passes.hold::<Kafka>(disk, &mut self.client.rng));
        let Some(stall) = stall else { return Ok(None) };
        let changes = async {
            self.request_vote().await?;
            self.lead_and_append().await?;
            self.log_ends.clear();
            self.lead_from(log).await?;
            self.install(&[]).await
        };
        match unless_held(&stall, changes).await {
            Some(result) => result.map(|_| None),
            None => Ok(Some((epoch, log, stall))),
        }
    }

    /// Returns the candidate's epoch, which is a new one.
    async fn request_vote(&mut self) -> Attempt<i32> {
        self.enter_epoch(None);
        let request = self.cluster.vote(self.cluster.followers[1], self.epoch, (self.epoch - 1, FAR));
        self.tell(request).await.map(|_| self.epoch)
    }
}
