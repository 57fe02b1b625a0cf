//! Reads the values of offsets and groups in `__consumer_offsets`, as lag monitors do.

use highwater_wire::messages::OffsetCommitRequest;
use highwater_wire::{ApiKey, Uuid};

use super::consumer_groups::Consumer;
use super::groups::Member;
use super::offsets::{COMMIT_BY_ID, WITH_RETENTION};
use super::script::{HOUR_MS, LONG_MS, Script, needs};
use super::stored_keys::{Key, Log};
use crate::workload::scripts::{Step, eventually, same, wrong};

/// The first flexible version of the values of offsets and classic groups, and the last one known.
const FLEXIBLE: i16 = 4;

/// The states of a consumer group's member.
const STABLE: u8 = 0;
const UNREVOKED_PARTITIONS: u8 = 1;
const UNRELEASED_PARTITIONS: u8 = 2;

/// A value whose fields are compared in order.
struct Value {
    version: i16,
    is_flexible: bool,
    /// Its record's timestamp.
    written: i64,
    rest: Vec<u8>,
}

impl Value {
    async fn read(log: &mut Log, key: Key) -> Step<Self> {
        log.catch_up().await?;
        let found = log.keys.get(&key).and_then(|it| Some((it.0, it.1.split_first_chunk()?)));
        let (written, (version, rest)) = found.ok_or_else(|| wrong("a stored value", &"none", &key))?;
        let version = i16::from_be_bytes(*version);
        Ok(Self { version, is_flexible: version >= FLEXIBLE, written, rest: rest.to_vec() })
    }

    async fn of_consumers(log: &mut Log, key: Key) -> Step<Self> {
        let value = Self::read(log, key).await?;
        needs(value.version == 0, "version 0 of a consumer group's records")?;
        Ok(Self { is_flexible: true, ..value })
    }

    fn take(&mut self, count: usize) -> Vec<u8> {
        self.rest.drain(..count.min(self.rest.len())).collect()
    }

    fn has(&mut self, field: &str, expected: &[u8]) -> Step {
        same(&format!("the bytes of the stored {field}"), &self.take(expected.len())[..], expected)
    }

    /// In a flexible version it must be shorter than 127 bytes.
    fn has_string(&mut self, field: &str, text: Option<&str>) -> Step {
        let length = text.map_or(-1, |it| it.len() as i16);
        let prefix = if self.is_flexible { vec![(length + 1) as u8] } else { length.to_be_bytes().into() };
        self.has(field, &[&prefix, text.unwrap_or_default().as_bytes()].concat())
    }

    /// Whether a structure ends with a tagged field, as some do from Kafka 4.3. It must have the tag 0 and this length.
    fn has_tag(&mut self, field: &str, length: u8) -> Step<bool> {
        let is_tagged = self.take(1) != [0];
        if is_tagged {
            self.has(&format!("tag and length of the {field}"), &[0, length])?;
        }
        Ok(is_tagged)
    }

    /// A list that is empty, or has partition 0 of a topic, perhaps with the epoch in which that was assigned.
    fn has_partitions(&mut self, field: &str, owned: Option<(Uuid, i32)>) -> Step {
        let Some((topic, epoch)) = owned else { return self.has(field, &[1]) };
        self.has(field, &[&[2][..], &topic.0.to_be_bytes(), &[2, 0, 0, 0, 0]].concat())?;
        if self.has_tag("assignment epochs", 5)? {
            self.has("assignment epochs", &[&[2][..], &epoch.to_be_bytes()].concat())?;
        }
        Ok(())
    }

    fn timestamp(&mut self, field: &str) -> Step<i64> {
        let time = self.take(8).try_into().map_or(-1, i64::from_be_bytes);
        let hours = time.saturating_sub(self.written) / HOUR_MS;
        same(&format!("the hours between a record and its {field}"), hours, 0).map(|()| time)
    }
}

async fn check_offset(s: &mut Script, log: &mut Log, version: i16) -> Step {
    let has_id = version == COMMIT_BY_ID && s.has_version(ApiKey::OffsetCommit, version).await?;
    let (offset, expires) = (i64::from(version), version == WITH_RETENTION);
    let retention_time_ms = if expires { HOUR_MS } else { -1 };
    s.version = Some(version);
    s.ok("an offset", OffsetCommitRequest { retention_time_ms, ..s.commit(offset, "m") }).await?;
    let mut value = Value::read(log, Key::OffsetCommit).await?;
    needs(value.version <= FLEXIBLE, "a known version of OffsetCommitValue")?;
    same("whether a stored offset has the version with an expiry", value.version == 1, expires)?;
    value.has("offset", &offset.to_be_bytes())?;
    if !expires {
        value.has("leader epoch", &[0; 4])?;
    }
    value.has_string("metadata", Some("m"))?;
    let committed = value.timestamp("commit time")?;
    if expires {
        value.has("expiry time", &committed.saturating_add(HOUR_MS).to_be_bytes())?;
    }
    if has_id {
        // One tagged field, with the tag 0 and 16 bytes.
        value.has("topic id", &[&[1, 0, 16][..], &s.partition.id.0.to_be_bytes()].concat())?;
    }
    Ok(())
}

/// Returns the value from its first member on. The group has only its leader, or is empty.
async fn check_group(log: &mut Log, generation: i32, leader: Option<&str>) -> Step<Value> {
    let mut value = Value::read(log, Key::GroupMetadata).await?;
    needs(value.version < FLEXIBLE, "version 3 of GroupMetadataValue")?;
    value.has_string("protocol type", Some("consumer"))?;
    value.has("generation", &generation.to_be_bytes())?;
    value.has_string("protocol", leader.map(|_| "range"))?;
    value.has_string("leader", leader)?;
    value.timestamp("state's time")?;
    value.has("number of members", &i32::from(leader.is_some()).to_be_bytes())?;
    Ok(value)
}

/// Each field has what the requests said, also where no response shows it.
pub(super) async fn stored_values(s: &mut Script) -> Step {
    s.create_group(1).await?;
    let s = &mut s.other("stored");
    let log = &mut Log::open(s).await?;
    for version in [WITH_RETENTION, 9, COMMIT_BY_ID] {
        check_offset(s, log, version).await?;
    }
    for version in [0, 1, 9] {
        let instance = (version == 9).then_some("instance");
        let mut member = Member::new(s, instance);
        // The second join changes both timeouts.
        for session_ms in [LONG_MS, LONG_MS - 2] {
            (member.join.session_timeout_ms, member.join.rebalance_timeout_ms) = (session_ms, session_ms - 1);
            s.version = Some(version);
            member.join_alone(s).await?;
            let id = Some(&*member.join.member_id);
            let mut value = check_group(log, member.generation, id).await?;
            let described = s.ok("a group", s.describe_group()).await?.members;
            value.has_string("member id", id)?;
            value.has_string("instance id", instance)?;
            value.has_string("client id", Some(&s.client.name))?;
            value.has_string("client host", described.first().map(|it| &*it.client_host))?;
            // Version 0 has one timeout for both.
            value.has("rebalance timeout", &(session_ms - i32::from(version > 0)).to_be_bytes())?;
            value.has("session timeout", &session_ms.to_be_bytes())?;
            for (field, bytes) in
                [("subscription", &member.join.protocols[0].metadata), ("assignment", &member.assignment)]
            {
                value.has(field, &[&(bytes.len() as i32).to_be_bytes(), &bytes[..]].concat())?;
            }
        }
        s.ok("the last member", member.leave()).await?;
        check_group(log, member.generation.wrapping_add(1), None).await?;
    }
    Ok(())
}

/// The previous epoch is compared only if it is given, since it depends on when the coordinator computes a target.
async fn check_assignment(
    log: &mut Log,
    member: &Consumer,
    previous: Option<i32>,
    state: u8,
    [assigned, revoking]: [Option<(Uuid, i32)>; 2],
) -> Step {
    let key = Key::CurrentMemberAssignment(member.join.member_id.to_string());
    let mut value = Value::of_consumers(log, key).await?;
    value.has("member epoch", &member.epoch.to_be_bytes())?;
    match previous {
        Some(epoch) => value.has("previous member epoch", &epoch.to_be_bytes())?,
        None => drop(value.take(4)),
    }
    value.has("member state", &[state])?;
    value.has_partitions("assigned partitions", assigned)?;
    value.has_partitions("partitions pending revocation", revoking)
}

/// The records of a consumer group, while its only partition passes from one member to another.
pub(super) async fn stored_consumers(s: &mut Script) -> Step {
    s.create_group(1).await?;
    let s = &mut s.other("stored");
    let log = &mut Log::open(s).await?;
    s.lengthen_sessions().await?;
    let [mut first, mut second] = ["a", "b"].map(|id| Consumer::new(s, id));
    first.join.instance_id = Some("instance".into());
    first.join.server_assignor = Some("uniform".into());
    s.settle(&mut [&mut first], &[1]).await?;
    let (epoch, owned) = (first.epoch, Some((s.partition.id, first.epoch)));
    check_assignment(log, &first, None, STABLE, [owned, None]).await?;

    let described = s.describe_consumers().await?.members;
    let mut value = Value::of_consumers(log, Key::MemberMetadata("a".to_owned())).await?;
    value.has_string("instance id", Some("instance"))?;
    value.has_string("rack", Some("rack"))?;
    value.has_string("client id", Some(&s.client.name))?;
    value.has_string("client host", described.first().map(|it| &*it.client_host))?;
    value.has("number of subscribed topics", &[2])?;
    value.has_string("subscribed topic", Some(&s.partition.name))?;
    value.has_string("regular expression", Some(""))?;
    value.has("rebalance timeout", &LONG_MS.to_be_bytes())?;
    value.has_string("assignor", Some("uniform"))?;

    first.join.subscribed_topic_names = Some(Vec::new());
    first.send(s, first.full()).await?;
    eventually!(s, "the partitions of a member without topics", first.beat(s).await?, 0);
    check_assignment(log, &first, None, UNREVOKED_PARTITIONS, [None, owned]).await?;
    eventually!(
        s,
        "a new member's epoch",
        {
            second.beat(s).await?;
            second.epoch
        },
        s.describe_consumers().await?.group_epoch
    );
    check_assignment(log, &second, None, UNRELEASED_PARTITIONS, [None, None]).await?;

    let newest = second.epoch.to_be_bytes();
    Value::of_consumers(log, Key::ConsumerGroupMetadata).await?.has("group epoch", &newest)?;
    let mut value = Value::of_consumers(log, Key::TargetAssignmentMetadata).await?;
    value.has("assignment epoch", &newest)?;
    if value.has_tag("assignment's time", 8)? {
        value.timestamp("assignment's time")?;
    }
    for (id, target) in [("a", None), ("b", owned)] {
        let key = Key::TargetAssignmentMember(id.to_owned());
        Value::of_consumers(log, key).await?.has_partitions("target", target)?;
    }

    first.owned.clear();
    first.beat(s).await?;
    check_assignment(log, &first, Some(epoch), STABLE, [None, None]).await
}
