//! `quorum-state`: epoch, leader and vote, which a voter must not forget (KIP-595, KIP-853).

use highwater_core::quorum::{ElectionState, ReplicaKey};
use highwater_core::{NodeId, Uuid};
use serde::Deserialize;

use super::uuid;
use crate::LogError;
use crate::disk::{Disk, join, read_whole, replace};

/// The file's name, in the directory of the metadata log.
pub const NAME: &str = "quorum-state";

const EXPECTED: &str = "one JSON object of data_version 0 or 1";
const VERSION_MAX: i16 = 1;
/// The id that means no leader or no vote.
const NOBODY: i32 = -1;

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Content {
    #[serde(rename = "data_version")]
    data_version: i16,
    leader_id: i32,
    leader_epoch: i32,
    voted_id: i32,
    voted_directory_id: Option<String>,
}

/// Parses the file in version 0 or 1, or describes what was found instead.
pub fn decode(bytes: &[u8]) -> Result<ElectionState, String> {
    let content: Content =
        serde_json::from_slice(bytes).map_err(|error| format!("something else: {error}"))?;
    if !(0..=VERSION_MAX).contains(&content.data_version) {
        return Err(format!("data_version {}", content.data_version));
    }
    if content.leader_epoch < 0 {
        return Err(format!("leaderEpoch {}", content.leader_epoch));
    }
    let node = |id: i32, name: &str| match id {
        NOBODY => Ok(None),
        0.. => Ok(Some(NodeId(id))),
        _ => Err(format!("{name} {id}")),
    };
    let directory = match content.voted_directory_id {
        Some(text) => uuid::parse(&text).ok_or_else(|| format!("votedDirectoryId {text:?}"))?,
        None => Uuid::ZERO,
    };
    let voted = node(content.voted_id, "votedId")?;
    Ok(ElectionState {
        epoch: content.leader_epoch,
        leader: node(content.leader_id, "leaderId")?,
        voted: voted.map(|id| ReplicaKey { id, directory }),
    })
}

/// Encodes the file in version 1.
pub fn encode(state: &ElectionState) -> Vec<u8> {
    let leader = state.leader.map_or(NOBODY, |id| id.0);
    let (voted, directory) = state.voted.map_or((NOBODY, Uuid::ZERO), |key| (key.id.0, key.directory));
    let directory = uuid::format(directory);
    let epoch = state.epoch;
    format!(
        "{{\"leaderId\":{leader},\"leaderEpoch\":{epoch},\"votedId\":{voted},\"votedDirectoryId\":\"{directory}\",\
         \"data_version\":1}}"
    )
    .into_bytes()
}

/// Encodes the file in version 0, which lists the voters and has no directory ids.
pub fn encode_version_0(state: &ElectionState, voters: &[NodeId]) -> Vec<u8> {
    let leader = state.leader.map_or(NOBODY, |id| id.0);
    let voted = state.voted.map_or(NOBODY, |key| key.id.0);
    let voters: Vec<String> = voters.iter().map(|id| format!("{{\"voterId\":{}}}", id.0)).collect();
    let (epoch, voters) = (state.epoch, voters.join(","));
    format!(
        "{{\"clusterId\":\"\",\"leaderId\":{leader},\"leaderEpoch\":{epoch},\"votedId\":{voted},\"appliedOffset\":0,\
         \"currentVoters\":[{voters}],\"data_version\":0}}"
    )
    .into_bytes()
}

/// Loads the file. Returns `None` if it does not exist, which only happens before the first election.
pub fn load<D: Disk>(disk: &D, directory: &str) -> Result<Option<ElectionState>, LogError> {
    let advice = "Restore the file. Without it this voter has forgotten its vote and must not take part. As a last resort, \
        remove the whole directory and let the node rejoin as a new voter.";
    super::load(disk, &join(directory, NAME), decode, EXPECTED, advice)
}

/// Saves the file durably and atomically. A file in version 0 stays in it, since Kafka before 3.8 reads no other. It gets the
/// vote's directory as an extra field, which those releases ignore.
pub fn save<D: Disk>(disk: &D, directory: &str, state: &ElectionState) -> Result<(), LogError> {
    let path = join(directory, NAME);
    let old = read_whole(disk, &path, super::SIZE_MAX).map_err(LogError::io(&path, "read it"))?;
    let old = old.and_then(|bytes| serde_json::from_slice::<Content>(&bytes).ok());
    let bytes = if old.is_some_and(|old| old.data_version == 0) {
        let voted = uuid::format(state.voted.map_or(Uuid::ZERO, |key| key.directory));
        [format!("{{\"votedDirectoryId\":\"{voted}\",").as_bytes(), &encode_version_0(state, &[])[1..]]
            .concat()
    } else {
        encode(state)
    };
    replace(disk, &path, &bytes).map_err(LogError::io(&path, "replace it"))
}
