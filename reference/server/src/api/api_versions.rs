//! ApiVersions: the APIs and versions that this listener serves, and the cluster's features (KIP-35, KIP-511,
//! KIP-584).

use std::sync::Arc;

use bytes::Bytes;
use highwater_core::controller::{MetadataVersion, TOLERATED_FEATURES};
use highwater_log::disk::RealDisk;
use highwater_node::{KRAFT_FEATURE, KRAFT_VERSION, Node};
use highwater_wire::frame::Frame;
use highwater_wire::header::ApiHeader;
use highwater_wire::messages::ApiVersionsRequest;
use highwater_wire::messages::api_versions::response::{
    ApiVersion, ApiVersionsResponse, FinalizedFeatureKey, SupportedFeatureKey,
};
use highwater_wire::{ApiKey, ErrorCode, Str};

use super::{Client, Context, ListenerKind, ResponseAction, decode, is_served, ready};

/// The first version in which clients identify their software and receive features.
const SOFTWARE_SINCE: i16 = 3;
/// The first version in which a feature's minimum level may be 0. Older clients fail on it (KIP-1022).
const LEVEL_0_SINCE: i16 = 4;

/// The features that this broker supports, with their minimum and maximum levels.
pub(crate) fn features() -> impl Iterator<Item = (&'static str, i16, i16)> {
    let own = [
        (MetadataVersion::FEATURE, MetadataVersion::LOWEST.0, MetadataVersion::HIGHEST.0),
        ("eligible.leader.replicas.version", 0, 1),
        (KRAFT_FEATURE, 0, KRAFT_VERSION),
    ];
    own.into_iter().chain(TOLERATED_FEATURES.map(|(name, highest)| (name, 0, highest)))
}

/// Answers ApiVersions.
pub(super) async fn begin(
    context: &Arc<Context>,
    client: &mut Client,
    header: &ApiHeader,
    body: Bytes,
) -> Result<ResponseAction, ResponseAction> {
    let request: ApiVersionsRequest = decode(header, body)?;
    if header.version < SOFTWARE_SINCE {
        let response = ApiVersionsResponse { api_keys: served(client.kind), ..Default::default() };
        return ready::<ApiVersionsRequest>(header, &response);
    }
    let (name, version) = (request.client_software_name, request.client_software_version);
    if !is_software(&name) || !is_software(&version) {
        let response = ApiVersionsResponse { error_code: ErrorCode::INVALID_REQUEST.0, ..Default::default() };
        return ready::<ApiVersionsRequest>(header, &response);
    }
    client.software = Some((name, version));
    let supported = features().filter(|(_, least, _)| *least > 0 || header.version >= LEVEL_0_SINCE);
    let supported =
        supported.filter(|(name, ..)| *name != KRAFT_FEATURE || client.kind != ListenerKind::OnZooKeeper);
    let supported = supported.map(|(name, min_version, max_version)| SupportedFeatureKey {
        name: Str::from_static(name),
        min_version,
        max_version,
    });
    let (finalized_features_epoch, finalized_features) = context.node.look(finalized).await?;
    let response = ApiVersionsResponse {
        api_keys: served(client.kind),
        supported_features: supported.collect(),
        finalized_features_epoch,
        finalized_features,
        ..Default::default()
    };
    ready::<ApiVersionsRequest>(header, &response)
}

/// Tells a client that used an unknown version which versions are supported.
pub(super) fn unsupported(kind: ListenerKind, correlation: i32) -> ResponseAction {
    let api_keys = served(kind).into_iter().filter(|api| api.api_key == ApiKey::ApiVersions.key()).collect();
    let error_code = ErrorCode::UNSUPPORTED_VERSION.0;
    let response = ApiVersionsResponse { error_code, api_keys, ..Default::default() };
    match Frame::response::<ApiVersionsRequest>(&response, 0, correlation) {
        Ok(frame) => ResponseAction::Ready(frame),
        Err(error) => ResponseAction::Close(format!("the ApiVersions response has {error}")),
    }
}

/// The cluster's finalized feature levels, and the metadata offset they were read at.
fn finalized(node: &Node<RealDisk>) -> (i64, Vec<FinalizedFeatureKey>) {
    let features = node.image().features().iter().map(|(name, level)| (name.as_str(), *level));
    let features = features.chain([(KRAFT_FEATURE, node.kraft_version())]).filter(|(_, level)| *level > 0);
    let features = features.map(|(name, level)| FinalizedFeatureKey {
        name: name.into(),
        max_version_level: level,
        min_version_level: level,
    });
    (node.metadata_applied() - 1, features.collect())
}

/// Whether this is a valid client software name or version: letters, digits, dots and hyphens, starting and
/// ending with a letter or digit.
fn is_software(text: &str) -> bool {
    let is_inner = |byte: u8| byte.is_ascii_alphanumeric() || b".-".contains(&byte);
    let ends = [text.bytes().next(), text.bytes().next_back()];
    text.bytes().all(is_inner) && ends.iter().all(|end| end.is_some_and(|end| end.is_ascii_alphanumeric()))
}

fn served(kind: ListenerKind) -> Vec<ApiVersion> {
    let apis = ApiKey::ALL.iter().filter(|api| is_served(kind, **api));
    let apis = apis.map(|api| match api {
        // Like Kafka, advertise Produce from version 0 without serving it: otherwise older librdkafka silently turns compression off (KAFKA-18659).
        ApiKey::Produce => (api.key(), 0..=*api.versions().end()),
        // Kafka marks version 6 as unstable, and does not advertise it.
        ApiKey::InitProducerId => (api.key(), 0..=5),
        _ => (api.key(), api.versions()),
    });
    let refused = super::unsupported::apis(kind).iter().map(|api| (api.key, api.versions.clone()));
    let mut all = Vec::new();
    for (api_key, versions) in apis.chain(refused) {
        all.push(ApiVersion { api_key, min_version: *versions.start(), max_version: *versions.end() });
    }
    all.sort_by_key(|api| api.api_key);
    all
}
