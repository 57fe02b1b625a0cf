//! Kafka's follower ignores the high watermark in a response with a diverging epoch, and its leader's fetch session does not
//! send that value again. So the follower hides committed records from consumers until the next write. This is a warning.

use std::time::Duration;

use highwater_conformance_history::kafka::Op;
use highwater_conformance_history::operation::Node;
use highwater_proxy::Messages;
use tokio::time::Instant;

use super::client::{Client, Failure};
use super::lookups::{end_of_epoch, range};
use super::readers::{Position, fetch};
use super::topics::Partition;
use crate::workload::{Nemesis, RECOVERS};

/// A follower that is only slow gets this long.
const PATIENCE: Duration = Duration::from_secs(5);

/// A wait for a follower to return the last records of idle partitions.
pub(super) struct FollowerWait {
    messages: Option<Messages>,
    follower: Node,
    began: Instant,
}

impl FollowerWait {
    pub(super) fn new(nemesis: &Nemesis<'_, Op>, follower: Node) -> Self {
        Self { messages: nemesis.messages(), follower, began: Instant::now() }
    }

    /// Whether Kafka's defect explains why the follower returns too little. If so, the report gets a warning.
    pub(super) async fn is_excused(&self, client: &mut Client, partition: &Partition) -> bool {
        if self.began.elapsed() < PATIENCE {
            return false;
        }
        // After a failure the wait goes on, and reports its own cause.
        let Ok(Some((kept, end))) = self.stale_offsets(client, partition).await else { return false };
        let found = format!(
            "the in-sync follower n{} kept the high watermark {kept} of {partition}, while its leader had {end}",
            self.follower
        );
        client.shared.context.statuses.warn(RECOVERS.0, found);
        true
    }

    /// The high watermarks of the follower and the leader, if they differ as they can in Kafka.
    async fn stale_offsets(
        &self,
        client: &mut Client,
        partition: &Partition,
    ) -> Result<Option<(i64, i64)>, Failure> {
        let (follower, (leader, epoch)) = (self.follower, partition.known_leader(client)?);
        let is_in_sync = partition.newest(client).is_some_and(|view| view.isr.contains(&follower));
        let has_diverged = self
            .messages
            .as_ref()
            .and_then(|it| it.has_just_diverged(follower, partition.id, partition.index));
        let may_have_diverged = follower != leader && has_diverged != Some(false);
        let Some(epoch) = epoch.filter(|epoch| *epoch > 0 && is_in_sync && may_have_diverged) else {
            return Ok(None);
        };
        // A record of the leader's epoch would have brought the high watermark with it.
        let (_, end) = range(client, partition).await?;
        if end_of_epoch(client, leader, partition, epoch - 1).await? < end {
            return Ok(None);
        }
        let position = Position { offset: end - 1, epoch: Some(epoch), bytes: 1 };
        let kept = fetch(client, follower, partition, position).await?.high_watermark;
        Ok((kept < end).then_some((kept, end)))
    }
}
