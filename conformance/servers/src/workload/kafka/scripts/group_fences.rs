//! Scripts about how each request checks the member that it names.

use highwater_wire::ErrorCode;
use highwater_wire::messages::{
    ConsumerGroupHeartbeatRequest, OffsetCommitRequest, SyncGroupRequest, TxnOffsetCommitRequest,
};

use super::consumer_groups::Consumer;
use super::group_codes::{FENCED, ILLEGAL, STALE, UNKNOWN};
use super::groups::{Member, SHORT_MS};
use super::script::Script;
use super::transactions::Producer;
use crate::workload::scripts::{Step, same, sorted};

/// A step, a member id, an instance id, a generation, and the results of OffsetCommit and TxnOffsetCommit.
type Case<'a> = (&'a str, &'a str, Option<&'a str>, i32, [ErrorCode; 2]);

async fn check_commits(s: &mut Script, producer: &Producer, cases: &[Case<'_>]) -> Step {
    for &(step, id, instance, generation, codes) in cases {
        let mut plain = OffsetCommitRequest { generation_id_or_member_epoch: generation, ..s.commit(2, "") };
        (plain.member_id, plain.group_instance_id) = (id.into(), instance.map(Into::into));
        s.gets(step, plain, codes[0]).await?;
        let mut pending = TxnOffsetCommitRequest { generation_id: generation, ..producer.commit(s, 3) };
        (pending.member_id, pending.group_instance_id) = (id.into(), instance.map(Into::into));
        s.gets(step, pending, codes[1]).await?;
    }
    Ok(())
}

pub(super) async fn classic_fences(s: &mut Script) -> Step {
    let mut producer = Producer::newest(s).await?;
    s.create_partitions(1).await?;
    check_commits(s, &producer, &[("no such group", "", None, 0, [ErrorCode::GROUP_ID_NOT_FOUND, ILLEGAL])])
        .await?;
    s.ok("a new group", s.commit(1, "")).await?;
    check_commits(s, &producer, &[("an empty group", "stranger", None, 0, [UNKNOWN; 2])]).await?;
    let instance = Some("instance");
    let mut member = Member::new(s, instance);
    member.join(s).await?;
    let (id, generation) = (&*member.join.member_id, member.generation);
    let cases = [
        (
            "a member without an assignment",
            id,
            instance,
            generation,
            [ErrorCode::REBALANCE_IN_PROGRESS, ErrorCode::NONE],
        ),
        ("an older generation", id, instance, generation.wrapping_sub(1), [ILLEGAL; 2]),
        ("a member id alone", id, None, -1, [ILLEGAL; 2]),
        ("an instance id alone", "", instance, -1, [FENCED; 2]),
        ("a generation alone", "", None, generation, [UNKNOWN; 2]),
        ("another member's instance", "stranger", instance, generation, [FENCED; 2]),
        ("an unknown instance", id, Some("stranger"), generation, [UNKNOWN; 2]),
    ];
    check_commits(s, &producer, &cases).await?;
    // Unlike a plain commit, one in a transaction renews no session.
    member.take_assignment(s, &[&member]).await?;
    member.join.session_timeout_ms = SHORT_MS.into();
    member.join(s).await?;
    s.whole("the leader", member.sync(&[&member])).await?;
    let (member_id, generation_id) = (member.join.member_id, member.generation);
    let pending = TxnOffsetCommitRequest { member_id, generation_id, ..producer.commit(s, 3) };
    s.until("a member that only commits in a transaction", pending, UNKNOWN).await?;
    producer.end(s, false).await?;
    same("the offsets after refused commits", s.offsets().await?, vec![1])
}

/// The group has a member of each protocol.
pub(super) async fn consumer_fences(s: &mut Script) -> Step {
    let mut producer = Producer::newest(s).await?;
    s.create_consumer_group(2).await?;
    check_commits(s, &producer, &[("an empty group", "stranger", None, 0, [UNKNOWN; 2])]).await?;
    let (mut new, mut classic) = (Consumer::new(s, "new"), Member::new(s, Some("instance")));
    s.settle(&mut [&mut new], &[2]).await?;
    s.share_with(&mut classic, &mut new).await?;
    let types = s
        .describe_consumers()
        .await?
        .members
        .into_iter()
        .map(|it| (it.instance_id.is_none(), it.member_type));
    same("the members' types", sorted(types), vec![(false, 0), (true, 1)])?;
    let id = &*classic.join.member_id;
    let cases = [
        ("a member", "new", None, new.epoch, [ErrorCode::NONE; 2]),
        ("the next epoch", "new", None, new.epoch.wrapping_add(1), [STALE, ILLEGAL]),
        ("epoch 0", "new", None, 0, [STALE, ILLEGAL]),
        ("a member id alone", "new", None, -1, [STALE, ILLEGAL]),
        ("a classic member", id, None, classic.generation, [ErrorCode::NONE; 2]),
        ("the next generation", id, None, classic.generation.wrapping_add(1), [ILLEGAL; 2]),
        ("an unknown member", "stranger", None, new.epoch, [UNKNOWN; 2]),
    ];
    check_commits(s, &producer, &cases).await?;
    s.ok("no member", producer.commit(s, 3)).await?;
    producer.end(s, false).await?;
    for (step, id, _, epoch, [code, _]) in cases {
        let mut request = s.fetch_offset(false);
        (request.groups[0].member_id, request.groups[0].member_epoch) = (Some(id.into()), epoch);
        s.gets(step, request, code).await?;
    }
    s.version = Some(8);
    s.ok("a classic member's older version", classic.commit(s)).await?;

    let mut other = Member::new(s, None);
    (other.join.member_id, other.generation) = ("new".into(), new.epoch);
    s.gets("a member of the other protocol", other.heartbeat(), UNKNOWN).await?;
    s.gets("a member of the other protocol", other.sync(&[]), UNKNOWN).await?;
    for (step, instance, code) in
        [("another member's instance", "instance", FENCED), ("an unknown instance", "stranger", UNKNOWN)]
    {
        other.join.group_instance_id = Some(instance.into());
        s.gets(step, other.join.clone(), code).await?;
        s.gets(step, other.sync(&[]), code).await?;
        s.gets(step, other.leave(), code).await?;
        s.gets(
            step,
            ConsumerGroupHeartbeatRequest { instance_id: Some(instance.into()), ..new.full() },
            code,
        )
        .await?;
    }
    let sync = SyncGroupRequest { protocol_type: Some("connect".into()), ..classic.sync(&[]) };
    s.gets("another protocol type", sync, ErrorCode::INCONSISTENT_GROUP_PROTOCOL).await?;
    s.gets(
        "a join with partitions",
        ConsumerGroupHeartbeatRequest { member_epoch: 0, ..new.full() },
        ErrorCode::INVALID_REQUEST,
    )
    .await?;
    s.ok("a group that nobody has left", classic.heartbeat()).await.map(drop)
}
