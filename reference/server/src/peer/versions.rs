//! Adapts requests to a peer that runs an older release of Kafka (KIP-35).
//!
//! Requests are encoded in their newest version, and rewritten here if the peer lacks it. Votes and leader
//! announcements never are: an older version would turn a pre-vote into a vote.

use std::ops::RangeInclusive;

use bytes::Bytes;
use highwater_security::Stream;
use highwater_wire::frame::Frame;
use highwater_wire::header::{ApiHeader, decode_response};
use highwater_wire::messages::api_versions::response::ApiVersion;
use highwater_wire::messages::{
    AlterPartitionRequest, ApiVersionsRequest, BrokerHeartbeatRequest, BrokerRegistrationRequest,
    FetchRequest, FetchSnapshotRequest, UpdateFeaturesRequest,
};
use highwater_wire::{ApiKey, ApiRequest, Str};

use super::ask;

/// The versions that a peer serves.
#[derive(Debug, Default)]
pub(super) struct Versions(Vec<ApiVersion>);

impl Versions {
    /// Asks the peer on a new connection.
    pub(super) async fn of(stream: &mut Stream, client: &Str) -> Result<Self, String> {
        Ok(Self(ask(stream, &ApiVersionsRequest::default(), 0, client).await?.api_keys))
    }

    /// The newest version of an API that both sides have.
    pub(super) fn newest(&self, api: ApiKey) -> i16 {
        let ours = *api.versions().end();
        self.0.iter().find(|served| served.api_key == api.key()).map_or(ours, |it| ours.min(it.max_version))
    }

    /// Rewrites a request if the peer lacks its version. Fails if no older version means the same.
    pub(super) fn adapt(&self, frame: Frame) -> Result<Frame, String> {
        let first = frame.pieces.first().and_then(|piece| piece.get(4..8));
        let Some(&[a, b, c, d]) = first else { return Ok(frame) };
        let Some(api) = ApiKey::of_key(i16::from_be_bytes([a, b])) else { return Ok(frame) };
        let version = self.newest(api);
        if i16::from_be_bytes([c, d]) <= version {
            return Ok(frame);
        }
        match api {
            ApiKey::Fetch => rewrite(&frame, 13..=version, |request: &mut FetchRequest| {
                request.replica_id = request.replica_state.replica_id;
            }),
            ApiKey::FetchSnapshot => rewrite(&frame, 0..=version, |_: &mut FetchSnapshotRequest| {}),
            ApiKey::BrokerHeartbeat => rewrite(&frame, 0..=version, |_: &mut BrokerHeartbeatRequest| {}),
            // Older controllers fail on a range that begins at 0 (KAFKA-17011).
            ApiKey::BrokerRegistration => {
                rewrite(&frame, 0..=version, |request: &mut BrokerRegistrationRequest| {
                    request.features.retain(|feature| feature.min_supported_version > 0);
                })
            }
            ApiKey::AlterPartition => rewrite(&frame, 2..=version, |request: &mut AlterPartitionRequest| {
                for partition in request.topics.iter_mut().flat_map(|topic| &mut topic.partitions) {
                    partition.new_isr = partition.new_isr_with_epochs.iter().map(|it| it.broker_id).collect();
                }
            }),
            ApiKey::UpdateFeatures => rewrite(&frame, 1..=version, |_: &mut UpdateFeaturesRequest| {}),
            _ => Err(too_old(api, version)),
        }
    }

    /// Rewrites a response to UpdateFeatures in the newest version, which has one error for all features. The
    /// other responses to rewritten requests are the same in all their versions.
    pub(super) fn features_updated(&self, frame: Bytes) -> Result<Bytes, String> {
        let api = ApiKey::UpdateFeatures;
        let mut response = decode_response::<UpdateFeaturesRequest>(self.newest(api), frame)
            .map_err(|error| format!("the response to UpdateFeatures {error}"))?;
        if let Some(failed) = response.results.iter().find(|result| result.error_code != 0) {
            (response.error_code, response.error_message) = (failed.error_code, failed.error_message.clone());
        }
        let frame = Frame::response::<UpdateFeaturesRequest>(&response, *api.versions().end(), 0);
        frame.map(|frame| without_length(&frame)).map_err(|error| format!("UpdateFeatures has {error}"))
    }
}

/// Encodes a request again in the last of the `usable` versions, after `adjust` has filled in the older fields.
fn rewrite<R: ApiRequest>(
    frame: &Frame,
    usable: RangeInclusive<i16>,
    adjust: impl FnOnce(&mut R),
) -> Result<Frame, String> {
    let version = *usable.end();
    if usable.is_empty() {
        return Err(too_old(R::API_KEY, version));
    }
    let (header, body) = ApiHeader::decode(without_length(frame)).map_err(|error| error.to_string())?;
    let mut request = R::decode(header.version, body).map_err(|error| format!("{} {error}", R::NAME))?;
    adjust(&mut request);
    Frame::request(&request, version, header.correlation, header.client)
        .map_err(|error| format!("{} v{version} has {error}", R::NAME))
}

fn without_length(frame: &Frame) -> Bytes {
    Bytes::from(frame.to_bytes()).slice(size_of::<i32>()..)
}

fn too_old(api: ApiKey, version: i16) -> String {
    format!("it has {} only up to version {version}; upgrade it to Kafka 3.3 or later", api.name())
}
