//! What a consumer needs of a successful JoinGroup or SyncGroup (clients/protocol/3).

use std::collections::BTreeSet;

use bytes::{Buf, Bytes};
use highwater_wire::Str;
use highwater_wire::messages::{JoinGroupResponse, SyncGroupResponse};

use crate::application::{ASSIGNOR, PROTOCOL_TYPE};
use crate::workload::Requirement;

pub(super) const USABLE: Requirement = (
    "clients/protocol/3",
    "the member's id and protocol, and for the leader each member once, with its subscription",
);

/// What is wrong with a response, in a group whose members all subscribe to this topic.
pub(super) fn check_join(response: &JoinGroupResponse, topic: &str, is_static: bool) -> Result<(), String> {
    if response.member_id.is_empty() {
        return Err("has no member id".to_owned());
    }
    check_protocol(
        response.protocol_type.as_ref(),
        Some(&response.protocol_name.clone().unwrap_or_default()),
    )?;
    // Clients ignore the members unless they lead.
    if response.leader != response.member_id {
        return Ok(());
    }
    let mut listed = BTreeSet::new();
    for member in &response.members {
        let id = &member.member_id;
        if !listed.insert(id) {
            return Err(format!("lists {id} twice"));
        }
        if subscribes(member.metadata.clone(), topic) != Some(true) {
            return Err(format!("lists {id} without its subscription to {topic}"));
        }
    }
    // Kafka decides whether a returning static member gets the list before it stores that member, and names the leader afterwards.
    match is_static || listed.contains(&response.member_id) {
        true => Ok(()),
        false => Err("makes it the leader, and does not list it among the members".to_owned()),
    }
}

pub(super) fn check_sync(response: &SyncGroupResponse) -> Result<(), String> {
    check_protocol(response.protocol_type.as_ref(), response.protocol_name.as_ref())
}

/// Older versions have neither field.
fn check_protocol(kind: Option<&Str>, name: Option<&Str>) -> Result<(), String> {
    for (field, found, own) in [("protocol type", kind, PROTOCOL_TYPE), ("protocol", name, ASSIGNOR)] {
        if let Some(other) = found.filter(|found| **found != own) {
            return Err(format!("has the {field} \"{other}\" in place of \"{own}\""));
        }
    }
    Ok(())
}

/// Every version of a subscription begins with its number and the topics. `None` if it is cut off.
fn subscribes(mut subscription: Bytes, topic: &str) -> Option<bool> {
    subscription.try_get_i16().ok()?;
    let mut is_listed = false;
    for _ in 0..subscription.try_get_i32().ok()? {
        let length = usize::from(subscription.try_get_u16().ok()?);
        is_listed |= subscription.get(..length)? == topic.as_bytes();
        subscription.advance(length);
    }
    Some(is_listed)
}

#[cfg(test)]
mod tests {
    use highwater_wire::messages::join_group::response::JoinGroupResponseMember;

    use super::*;
    use crate::application::consumer_protocol;

    /// The problem with a response that makes `a` the leader of `a` and `b`, after this change.
    fn problem(change: fn(&mut JoinGroupResponse)) -> String {
        let members = ["a", "b"].map(|id| JoinGroupResponseMember {
            member_id: id.into(),
            group_instance_id: None,
            metadata: consumer_protocol(&["other", "t"], None),
        });
        let mut response = JoinGroupResponse {
            protocol_name: Some(ASSIGNOR),
            leader: "a".into(),
            member_id: "a".into(),
            members: members.into(),
            ..Default::default()
        };
        change(&mut response);
        check_join(&response, "t", false).err().unwrap_or_default()
    }

    #[test]
    fn leader_needs_each_member_once_with_its_subscription() {
        assert_eq!(problem(|_| {}), "");
        assert_eq!(problem(|it| it.members[1].member_id = "a".into()), "lists a twice");
        assert_eq!(
            problem(|it| it.members[1].metadata.truncate(15)),
            "lists b without its subscription to t"
        );
        assert!(problem(|it| it.members[0].metadata = consumer_protocol(&["u"], None)).contains("a without"));
        assert!(problem(|it| drop(it.members.remove(0))).contains("does not list it"));
        assert_eq!(problem(|it| (it.leader, it.members) = ("b".into(), Vec::new())), "");
    }

    #[test]
    fn member_needs_its_id_and_its_own_protocol() {
        assert_eq!(problem(|it| it.member_id = Str::default()), "has no member id");
        assert!(problem(|it| it.protocol_name = None).starts_with("has the protocol \"\""));
        assert!(problem(|it| it.protocol_type = Some("connect".into())).contains("protocol type"));
        let sync =
            |protocol_name| check_sync(&SyncGroupResponse { protocol_name, ..Default::default() }).is_ok();
        assert_eq!([None, Some(ASSIGNOR), Some("other".into())].map(sync), [true, true, false]);
    }
}
