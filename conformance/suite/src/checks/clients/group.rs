//! Consumer groups keep their committed offsets and their members.

use crate::checks::Outcome;
use crate::scenario::Member;
use crate::targets::cluster::application::Membership;
use crate::{checks, ensure};

/// Errors meaning that a member is not in the generation it named.
pub(crate) const EVICTED: [&str; 4] =
    ["UNKNOWN_MEMBER_ID", "ILLEGAL_GENERATION", "REBALANCE_IN_PROGRESS", "GROUP_ID_NOT_FOUND"];

/// A coordinator responds to OffsetFetch.
pub(crate) struct FetchedOffset<'a> {
    pub(crate) node: Member,
    pub(crate) group: &'a str,
    pub(crate) topic: &'a str,
    /// The offset that the group committed last.
    pub(crate) committed: u64,
    pub(crate) fetched: Option<u64>,
}

fn committed_offset_stays(
    &FetchedOffset { node, group, topic, committed, fetched }: &FetchedOffset<'_>,
) -> Outcome {
    ensure!(
        fetched == Some(committed),
        "offset {committed}",
        "the coordinator {node}, which has {} of {group} for {topic}",
        fetched.map_or_else(|| "no offset".to_owned(), |offset| format!("offset {offset}"))
    );
    Ok(())
}

/// A coordinator responds with an error to the only member of a group.
pub(crate) struct MemberError<'a> {
    pub(crate) node: Member,
    /// The name of the API.
    pub(crate) request: &'a str,
    pub(crate) error: &'a str,
}

fn member_is_not_evicted(&MemberError { node, request, error }: &MemberError<'_>) -> Outcome {
    ensure!(
        !EVICTED.contains(&error),
        "the member to stay in its generation",
        "the coordinator {node}, which responds to the member's {request} with {error}"
    );
    Ok(())
}

/// A member joins its group again.
pub(crate) struct Rejoin<'a> {
    pub(crate) group: &'a str,
    pub(crate) before: &'a Membership,
    pub(crate) now: &'a Membership,
}

fn generation_grows(&Rejoin { group, before, now }: &Rejoin<'_>) -> Outcome {
    let (was, generation) = (before.generation, now.generation);
    ensure!(
        before.id != now.id || generation >= was,
        "at least {was}, as before",
        "the member of {group} in generation {generation}"
    );
    Ok(())
}

/// A coordinator returns a member's assignment again, in the same generation.
pub(crate) struct Assignment<'a> {
    pub(crate) node: Member,
    pub(crate) group: &'a str,
    /// The topic that was assigned when the member joined.
    pub(crate) topic: &'a str,
    pub(crate) has_topic: bool,
}

fn assignment_stays(&Assignment { node, group, topic, has_topic }: &Assignment<'_>) -> Outcome {
    ensure!(
        has_topic,
        "{topic}, as before",
        "the coordinator {node}, which gives the member of {group} another assignment"
    );
    Ok(())
}

checks! {
    FetchedOffset<'_>: ["clients/group/1" => committed_offset_stays];
    MemberError<'_>: ["clients/group/2" => member_is_not_evicted];
    Rejoin<'_>: ["clients/group/2" => generation_grows];
    Assignment<'_>: ["clients/group/2" => assignment_stays];
}
