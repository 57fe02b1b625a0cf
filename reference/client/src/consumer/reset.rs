//! Where a consumer starts if it has no valid offset.

use std::collections::BTreeMap;
use std::time::{Duration, UNIX_EPOCH};

use highwater_wire::ErrorCode;

use super::{Consumer, OffsetReset};
use crate::admin::{OffsetSpec, list_offsets};
use crate::cluster::TopicPartition;
use crate::error::ClientError;

impl Consumer {
    /// `auto.offset.reset=by_duration:…`: resets go to the first record that is at most this old (KIP-1106).
    pub fn reset_by_duration(mut self, age: Duration) -> Self {
        self.reset_age = Some(age);
        self
    }

    /// Looks up the position of each assigned partition that has none, without waiting for the next poll.
    ///
    /// # Errors
    /// If a lookup fails, or there is no committed offset and no reset policy.
    pub async fn locate(&mut self) -> Result<(), ClientError> {
        self.find_positions().await
    }

    /// Resets positions according to `auto_offset_reset`.
    pub(super) async fn reset(
        &mut self,
        partitions: Vec<TopicPartition>,
        why: ErrorCode,
    ) -> Result<(), ClientError> {
        let since = self.reset_age.map(|age| UNIX_EPOCH.elapsed().unwrap_or_default().saturating_sub(age));
        let spec = match self.config.auto_offset_reset {
            _ if since.is_some() => {
                OffsetSpec::Timestamp(since.unwrap_or_default().as_millis().try_into().unwrap_or(i64::MAX))
            }
            OffsetReset::Earliest => OffsetSpec::Earliest,
            OffsetReset::Latest => OffsetSpec::Latest,
            OffsetReset::None => {
                let Some(partition) = partitions.first() else { return Ok(()) };
                if why == ErrorCode::OFFSET_OUT_OF_RANGE {
                    return Err(ClientError::broker("Fetch", format!("partition {partition}"), why.0, None));
                }
                return Err(ClientError::Invalid(format!(
                    "nothing is committed for {partition}, and auto.offset.reset is none; set it to earliest or latest, or seek"
                )));
            }
        };
        if partitions.is_empty() {
            return Ok(());
        }
        // The end is looked up first, so that a record written in between is not skipped.
        let specs = if since.is_some() { &[OffsetSpec::Latest, spec][..] } else { &[spec] };
        let mut positions = BTreeMap::new();
        for spec in specs {
            let requested = partitions.iter().map(|partition| (partition.clone(), *spec)).collect();
            for (partition, found) in
                list_offsets(&self.cluster, self.fetcher.read_committed, &requested).await?
            {
                let offset = found?.offset;
                // A lookup by time finds nothing if no record is that recent.
                if offset >= 0 {
                    positions.insert(partition, offset);
                }
            }
        }
        for (partition, offset) in positions {
            self.place(&partition, offset);
        }
        Ok(())
    }
}
