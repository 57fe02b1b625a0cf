//! Tells the releases of Kafka apart, by the versions that they advertise.

use highwater_wire::ApiKey;
use highwater_wire::messages::{ApiVersionsRequest, ApiVersionsResponse};

use super::script::Script;
use crate::workload::scripts::Step;

pub(super) struct Advertised(ApiVersionsResponse);

impl Advertised {
    pub(super) fn has(&self, key: i16, version: i16) -> bool {
        self.0
            .api_keys
            .iter()
            .any(|it| it.api_key == key && (it.min_version..=it.max_version).contains(&version))
    }
}

impl Script {
    /// It retries, so that a failed connection is not taken for an older release.
    pub(super) async fn advertised(&mut self) -> Step<Advertised> {
        self.version = Some(0);
        self.ok("a broker", ApiVersionsRequest::default()).await.map(Advertised)
    }

    pub(super) async fn has_version(&mut self, api: ApiKey, version: i16) -> Step<bool> {
        Ok(self.advertised().await?.has(api.key(), version))
    }

    /// Or a later one. It has assignment intervals, and lets a member commit what it has kept in an older epoch too (KIP-1251).
    pub(super) fn is_kafka_4_3(&self) -> bool {
        self.client.shared.support().is_kafka_4_3
    }

    /// Or a later one. Its cleaner keeps the batch before the high watermark, in place of the last one of a pass.
    pub(super) async fn is_kafka_4_4(&mut self) -> Step<bool> {
        self.has_version(ApiKey::DeleteGroups, 3).await
    }
}
