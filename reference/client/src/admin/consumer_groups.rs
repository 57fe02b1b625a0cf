//! The groups of KIP-848, which DescribeGroups reports as missing.

use highwater_wire::messages::consumer_group_describe::{ConsumerGroupDescribeRequest, response};
use highwater_wire::{ErrorCode, Str};

use super::Admin;
use crate::error::{ClientError, check};

impl Admin {
    /// Describes a group of KIP-848. Returns `None` if there is no such group, or the cluster has none at all.
    ///
    /// # Errors
    /// If there is no response, or the response is another error.
    pub async fn describe_consumer_group(
        &self,
        group: &Str,
    ) -> Result<Option<response::DescribedGroup>, ClientError> {
        const API: &str = "ConsumerGroupDescribe";
        let request = ConsumerGroupDescribeRequest { group_ids: vec![group.clone()], ..Default::default() };
        let ask = || async {
            let coordinator = self.broker(self.cluster().coordinator(group).await?).await?;
            let Some(found) = coordinator.ask(&request).await?.groups.pop() else {
                return Ok(None);
            };
            check(API, || format!("group {group}"), found.error_code, found.error_message.clone())?;
            Ok(Some(found))
        };
        match self.cluster().retry(API, true, ask).await {
            Err(
                ClientError::Unsupported { .. }
                | ClientError::Broker {
                    code: ErrorCode::GROUP_ID_NOT_FOUND | ErrorCode::UNSUPPORTED_VERSION,
                    ..
                },
            ) => Ok(None),
            described => described,
        }
    }
}
