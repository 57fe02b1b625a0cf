//! The groups and offsets that other scripts have left behind.

use std::collections::{BTreeMap, BTreeSet};

use highwater_wire::Str;
use highwater_wire::messages::list_groups::response::ListedGroup;
use highwater_wire::messages::offset_fetch::request::OffsetFetchRequestGroup;
use highwater_wire::messages::offset_fetch::response::OffsetFetchResponseGroup;
use highwater_wire::messages::{
    ConsumerGroupDescribeRequest, DescribeGroupsRequest, ListGroupsRequest, OffsetFetchRequest,
    consumer_group_describe, describe_groups,
};

use super::{Survey, ask_coordinators};
use crate::workload::kafka::scripts::consumer_groups::in_order;
use crate::workload::kafka::scripts::script::Script;
use crate::workload::scripts::Step;

/// The offset, leader epoch and metadata of each topic's partitions. `None` while a transaction has another one pending.
type Offsets = BTreeMap<(Str, i32), Option<(i64, i32, Option<Str>)>>;

#[derive(Debug, Default, PartialEq)]
struct Group {
    offsets: Offsets,
    consumer: Option<consumer_group_describe::response::DescribedGroup>,
    classic: Option<describe_groups::response::DescribedGroup>,
    listed: Option<ListedGroup>,
}

impl Group {
    fn members(&self) -> BTreeSet<&Str> {
        let classic = self.classic.iter().flat_map(|it| &it.members).map(|it| &it.member_id);
        classic.chain(self.consumer.iter().flat_map(|it| &it.members).map(|it| &it.member_id)).collect()
    }
}

fn offsets_of(group: OffsetFetchResponseGroup) -> Offsets {
    let mut all = Offsets::new();
    for topic in group.topics {
        for it in topic.partitions {
            let value = (it.committed_offset, it.committed_leader_epoch, it.metadata);
            all.insert((topic.name.clone(), it.partition_index), (it.error_code == 0).then_some(value));
        }
    }
    all
}

impl Survey {
    async fn listed_groups(&self, s: &mut Script) -> Step<BTreeMap<Str, ListedGroup>> {
        let mut all = BTreeMap::new();
        for node in s.client.nodes() {
            s.node = Some(node);
            let listed = s.ok("all groups", ListGroupsRequest::default()).await?.groups;
            all.extend(
                listed.into_iter().map(|it| (it.group_id.clone(), it)).filter(|it| self.covers(&it.0)),
            );
        }
        Ok(all)
    }

    /// These groups and the listed ones. Members are read first, so one that expires meanwhile is among them.
    async fn groups(&self, s: &mut Script, mut names: BTreeSet<Str>) -> Step<BTreeMap<Str, Group>> {
        names.extend(self.listed_groups(s).await?.into_keys());
        let ids: Vec<Str> = names.iter().cloned().collect();
        let one =
            |id: &Str| OffsetFetchRequestGroup { group_id: id.clone(), topics: None, ..Default::default() };
        // This waits until what a coordinator has written is committed.
        let request = OffsetFetchRequest { groups: ids.iter().map(one).collect(), ..s.fetch_all_offsets() };
        s.version = Some(9);
        let offsets = ask_coordinators(s, &names, request, |it| {
            it.groups.into_iter().map(|it| (it.group_id.clone(), it.error_code, offsets_of(it))).collect()
        })
        .await?;
        let mut consumers = BTreeMap::new();
        if s.client.shared.support().consumer_protocol {
            let request = ConsumerGroupDescribeRequest { group_ids: ids.clone(), ..Default::default() };
            consumers = ask_coordinators(s, &names, request, |it| {
                it.groups.into_iter().map(|it| (it.group_id.clone(), it.error_code, in_order(it))).collect()
            })
            .await?;
        }
        // Kafka 4.3.1 can list a member twice.
        consumers.values_mut().for_each(|it| it.members.dedup());
        let request = DescribeGroupsRequest { groups: ids, ..Default::default() };
        let mut classic = ask_coordinators(s, &names, request, |it| {
            it.groups.into_iter().map(|it| (it.group_id.clone(), it.error_code, it)).collect()
        })
        .await?;
        classic.values_mut().for_each(|it| it.members.sort_by_key(|it| it.member_id.clone()));
        let mut listed = self.listed_groups(s).await?;
        let group = |(id, offsets): (Str, Offsets)| {
            let consumer = consumers.remove(&id).filter(|it| it.error_code == 0);
            let classic = classic.remove(&id).filter(|it| it.error_code == 0);
            let group = Group { offsets, consumer, classic, listed: listed.remove(&id) };
            (id, group)
        };
        Ok(offsets.into_iter().map(group).collect())
    }
}

/// Each group has the same offsets, and the same description unless a member has expired. A deleted one stays deleted.
pub(in crate::workload::kafka::scripts) async fn reloaded_groups(s: &mut Script) -> Step {
    let (mut survey, _) = Survey::begin(s).await?;
    let (before, missing) = (survey.groups(s, BTreeSet::new()).await?, Group::default());
    while survey.needs_look(s).await? {
        for (id, new) in &survey.groups(s, before.keys().cloned().collect()).await? {
            let old = before.get(id).unwrap_or(&missing);
            survey.same(id, "another script's offsets", &new.offsets, &old.offsets);
            // A classic rebalance is not stored.
            let is_rebalancing = old.classic.as_ref().is_some_and(|it| it.group_state.ends_with("Rebalance"));
            // A group without members and offsets expires at the next check.
            let is_bare = new.members().is_empty() && new.offsets.is_empty();
            if !is_rebalancing && !is_bare && old.members().is_subset(&new.members()) {
                survey.same(id, "another script's group", new, old);
            }
        }
    }
    Ok(())
}
