//! Follows a group's keys in `__consumer_offsets`. A key that lacks its tombstone is never compacted away, and can bring a
//! member or a group back once the records around it are.

use std::collections::{BTreeMap, BTreeSet};

use super::consumer_groups::Consumer;
use super::groups::Member;
use super::internal_logs::InternalLog;
use super::script::{Script, needs};
use crate::application::consumer_protocol;
use crate::records::Decoded;
use crate::workload::kafka::consumer_members::{LEAVE, LEAVE_STATIC};
use crate::workload::kafka::view::OFFSETS_TOPIC;
use crate::workload::scripts::{Step, same};

/// The types of a group's keys, with the member id or the pattern.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Key {
    OffsetCommit,
    GroupMetadata,
    ConsumerGroupMetadata,
    MemberMetadata(String),
    TargetAssignmentMetadata,
    TargetAssignmentMember(String),
    CurrentMemberAssignment(String),
    RegularExpression(String),
}

const CLASSIC: &[Key] = &[Key::OffsetCommit, Key::GroupMetadata];

impl Key {
    /// `None` for another group or type.
    fn decode(bytes: &[u8], group: &str) -> Option<Self> {
        let (kind, rest) = bytes.split_first_chunk()?;
        let (_, rest) = split_string(rest).filter(|it| it.0 == group.as_bytes())?;
        let name = split_string(rest).map(|it| String::from_utf8_lossy(it.0).into_owned());
        match i16::from_be_bytes(*kind) {
            1 => Some(Self::OffsetCommit),
            2 => Some(Self::GroupMetadata),
            3 => Some(Self::ConsumerGroupMetadata),
            5 => name.map(Self::MemberMetadata),
            6 => Some(Self::TargetAssignmentMetadata),
            7 => name.map(Self::TargetAssignmentMember),
            8 => name.map(Self::CurrentMemberAssignment),
            16 => name.map(Self::RegularExpression),
            _ => None,
        }
    }
}

fn split_string(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    let (length, rest) = bytes.split_first_chunk()?;
    rest.split_at_checked(u16::from_be_bytes(*length).into())
}

/// The keys of a consumer group whose members all have partitions.
fn consumer_keys(members: &[&Consumer]) -> Vec<Key> {
    let mut all = vec![Key::OffsetCommit, Key::ConsumerGroupMetadata, Key::TargetAssignmentMetadata];
    for Consumer { join, .. } in members {
        let kinds = [Key::MemberMetadata, Key::TargetAssignmentMember, Key::CurrentMemberAssignment];
        all.extend(kinds.map(|kind| kind(join.member_id.to_string())));
        all.extend(join.subscribed_topic_regex.iter().map(|it| Key::RegularExpression(it.to_string())));
    }
    all
}

/// A group's records in `__consumer_offsets`.
pub(super) struct Log {
    group: Script,
    records: InternalLog,
    /// The group's keys whose last record is no tombstone, with that record's timestamp and value.
    pub(super) keys: BTreeMap<Key, (i64, Vec<u8>)>,
    /// The keys of its records since [`Self::take_written`].
    written: BTreeSet<Key>,
}

impl Log {
    /// Creates the group, which must not exist yet, with an offset.
    pub(super) async fn open(group: &mut Script) -> Step<Self> {
        let records = InternalLog::open_at_end(group, OFFSETS_TOPIC).await?;
        let mut log = Self { group: group.fork(), records, keys: BTreeMap::new(), written: BTreeSet::new() };
        group.ok("a new group", group.commit(1, "")).await?;
        log.catch_up().await?;
        needs(log.keys.contains_key(&Key::OffsetCommit), "Kafka's records in __consumer_offsets")?;
        Ok(log)
    }

    pub(super) async fn catch_up(&mut self) -> Step {
        let Self { group, records, keys, written } = self;
        // This waits until what the coordinator has written is committed.
        group.offsets().await?;
        let keep = |record: Decoded<'_>| {
            if let Some(key) = record.key.and_then(|key| Key::decode(key, &group.name)) {
                written.insert(key.clone());
                match record.value {
                    Some(value) => keys.insert(key, (record.time, value.to_vec())),
                    None => keys.remove(&key),
                };
            }
        };
        records.read_on(keep).await
    }

    /// The keys that have got a record or a tombstone since the last call.
    pub(super) async fn take_written(&mut self) -> Step<Vec<Key>> {
        self.catch_up().await?;
        Ok(Vec::from_iter(std::mem::take(&mut self.written)))
    }

    async fn has(&mut self, step: &str, expected: &[Key]) -> Step {
        self.catch_up().await?;
        let step = format!("the group's keys in {OFFSETS_TOPIC} after {step}");
        same(&step, self.keys.keys().collect(), BTreeSet::from_iter(expected))
    }
}

/// After each change of members or protocol, the log has exactly the keys of what is left.
pub(super) async fn stored_keys(s: &mut Script) -> Step {
    s.create_group(2).await?;
    let s = &mut s.other("stored");
    let mut log = Log::open(s).await?;
    s.lengthen_sessions().await?;
    let [mut first, mut successor, mut upgrading, mut last] = ["a", "b", "c", "d"].map(|id| {
        let mut member = Consumer::new(s, id);
        member.join.instance_id = Some("instance".into());
        member
    });
    let mut pattern = Consumer::new(s, "pattern");
    pattern.join.subscribed_topic_names = Some(Vec::new());
    pattern.join.subscribed_topic_regex = Some(s.partition.name.clone());
    s.settle(&mut [&mut first, &mut pattern], &[1, 1]).await?;
    log.has("two joins", &consumer_keys(&[&first, &pattern])).await?;
    s.ok("leaving", pattern.bare(LEAVE)).await?;
    s.settle(&mut [&mut first], &[2]).await?;
    s.ok("leaving for a while", first.bare(LEAVE_STATIC)).await?;
    successor.beat(s).await?;
    log.has("a departure and a replacement", &consumer_keys(&[&successor])).await?;

    let mut classic = Member::new(s, Some("instance"));
    classic.join.protocols[0].metadata = consumer_protocol(&[&s.partition.name], None);
    classic.join(s).await?;
    log.has("a downgrade by a successor", CLASSIC).await?;
    upgrading.beat(s).await?;
    log.has("an upgrade by a successor", &consumer_keys(&[&upgrading])).await?;

    // Only the downgrade deletes the pattern of the last consumer.
    pattern = Consumer { join: pattern.join, ..Consumer::new(s, "pattern") };
    s.ok("leaving", upgrading.bare(LEAVE)).await?;
    s.settle(&mut [&mut pattern], &[2]).await?;
    classic = Member::new(s, None);
    classic.join(s).await?;
    s.ok("leaving", pattern.bare(LEAVE)).await?;
    log.has("a downgrade by a departure", CLASSIC).await?;

    s.ok("the last member", classic.leave()).await?;
    s.settle(&mut [&mut last], &[2]).await?;
    s.ok("leaving", last.bare(LEAVE)).await?;
    log.has("an empty group's upgrade", &consumer_keys(&[])).await?;
    classic = Member::new(s, None);
    classic.join_alone(s).await?;
    log.has("an empty group's downgrade", CLASSIC).await?;
    s.ok("a group that has had one generation", s.first_heartbeat()).await?;
    log.catch_up().await?;
    same("whether an upgraded group has its classic key", log.keys.contains_key(&Key::GroupMetadata), false)?;
    s.ok("leaving", Consumer::new(s, "first").bare(LEAVE)).await?;

    s.ok("the last member", classic.leave()).await?;
    s.ok("an empty classic group", s.first_heartbeat()).await?;
    s.ok("leaving", Consumer::new(s, "first").bare(LEAVE)).await?;
    s.ok("an empty group", s.delete_group()).await?;
    log.has("its deletion", &[]).await
}
