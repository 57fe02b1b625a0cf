//! Leaders, topics and settings, as the nodes describe them.

use std::collections::BTreeMap;

use crate::anomaly::{Checked, ensure};
use crate::kafka::index::{Index, Seen, TopicOperations, ok};
use crate::kafka::log::Log;
use crate::kafka::{ListTopics, Metadata, Op, Topic};
use crate::operation::{NEVER, Node, Operation};

pub(super) fn epoch_has_one_leader(log: &Log<'_>) -> Checked {
    for view in ok(&log.operations.metadata) {
        let Metadata { leader: Some(leader), leader_epoch: Some(epoch), isr, .. } = view.op else { continue };
        let Some(first) = log.leaders.get(epoch) else { continue };
        ensure!(
            first.op.leader == Some(*leader),
            [*first, view],
            "one leader in each leader epoch",
            "{} names n{leader} as the leader of {log} in epoch {epoch}, and {} named n{}",
            view.place(),
            first.place(),
            first.op.leader.unwrap_or_default()
        );
        ensure!(
            isr.is_empty() || isr.contains(leader),
            [view],
            "a leader from the ISR",
            "{} names n{leader} as the leader of {log}, with the ISR {isr:?}",
            view.place()
        );
    }
    Ok(())
}

pub(super) fn epochs_never_decrease(log: &Log<'_>) -> Checked {
    let mut last: BTreeMap<Option<Node>, (i32, Seen<'_, Metadata>)> = BTreeMap::new();
    // With ZooKeeper, Kafka gives no epoch for a partition without a leader.
    for view in ok(&log.operations.metadata).filter(|view| view.op.leader.is_some()) {
        let Some(epoch) = view.op.leader_epoch else { continue };
        let Some((before, earlier)) = last.insert(view.node, (epoch, view)) else { continue };
        ensure!(
            epoch >= before
                || earlier.ended() >= view.start
                || log.faults.may_restart(view.node, earlier.start, view.ended()),
            [earlier, view],
            "that a running node never goes back to an older leader epoch",
            "{} gives epoch {epoch} for {log}, after epoch {before}",
            view.place()
        );
    }
    Ok(())
}

/// The creation that started last among those of the listed topics. Nodes apply changes in one order, so the listing's node has
/// applied every change that was acknowledged before that.
fn newest_creation<'a>(index: &Index<'a>, listing: Seen<'a, ListTopics>) -> Option<Seen<'a, Topic>> {
    creations(index, listing).max_by_key(|creation| creation.start)
}

fn creations<'a>(index: &Index<'a>, listing: Seen<'a, ListTopics>) -> impl Iterator<Item = Seen<'a, Topic>> {
    listing.op.topics.keys().filter_map(|topic| index.topics.get(topic.as_str())?.creations.first().copied())
}

/// Like [`newest_creation`], for the moment at which the node collected the names, and with the listing that shows it. Kafka
/// describes the topics only afterwards, so a name that was used before may be listed for its earlier topic's sake.
fn newest_named<'a>(
    index: &Index<'a>,
    listing: Seen<'a, ListTopics>,
) -> Option<(Seen<'a, Topic>, Seen<'a, ListTopics>)> {
    let of_new_names = creations(index, listing).filter(|one| !one.op.topic.contains('#'));
    let earlier = last_listing(index, &listing).and_then(|last| Some((newest_creation(index, last)?, last)));
    earlier.into_iter().chain(of_new_names.map(|one| (one, listing))).max_by_key(|(one, _)| one.start)
}

pub(super) fn topic_changes_stay(index: &Index<'_>) -> Checked {
    for listing in ok(&index.listings) {
        let Some(newest) = newest_creation(index, listing) else { continue };
        let is_applied = |change: &Seen<'_, Topic>| change.ended() < newest.start;
        let (node, later, named) = (listing.place(), &newest.op.topic, newest_named(index, listing));
        for (name, topic) in &index.topics {
            let count = listing.op.topics.get(*name).copied();
            if let Some(deletion) = ok(&topic.deletions).find(is_applied) {
                ensure!(
                    count.is_none()
                        || topic.creations.iter().any(|one| !one.is_ok() || one.ended() >= deletion.start),
                    [deletion, newest, listing],
                    "that a deleted topic stays deleted",
                    "{node} lists {name}, and also {later}, which was created after {name} was deleted"
                );
            }
            if topic.deletions.iter().any(|deletion| deletion.start <= listing.ended()) {
                continue;
            }
            let Some((newest, shown)) = count.map(|_| (newest, listing)).or(named) else { continue };
            let changes = ok(&topic.creations).chain(ok(&topic.extensions));
            for change in changes.filter(|change| change.ended() < newest.start) {
                let (wanted, later) = (change.op.partitions.unwrap_or(0), &newest.op.topic);
                ensure!(
                    count >= Some(wanted),
                    [change, newest, Some(shown).filter(|one| one.at != listing.at), listing],
                    "that an acknowledged topic or partition is never lost",
                    "{node} knows {later}, but lists {} of the {wanted} partitions of {name} that were created before it",
                    count.unwrap_or(0)
                );
            }
        }
    }
    Ok(())
}

/// The topic that was deleted before `NAME#2` was created is `NAME`, and so on.
fn predecessor<'a>(index: &'a Index<'a>, topic: &str) -> Option<&'a TopicOperations<'a>> {
    let (name, number) = topic.split_once('#')?;
    match number.parse::<u32>().ok()?.checked_sub(1)? {
        1 => index.topics.get(name),
        earlier => index.topics.get(format!("{name}#{earlier}").as_str()),
    }
}

/// Kafka 4.3.1 keeps a setting if it applies it in one step with the topic's deletion, as when it catches up. A node that has described
/// a setting of the earlier topic, with no fault since, cannot have done so.
pub(super) fn settings_go_with_their_topic(index: &Index<'_>) -> Checked {
    inherited_settings(index, true)
}

pub(super) fn settings_go_with_their_topic_on_all_nodes(index: &Index<'_>) -> Checked {
    inherited_settings(index, false)
}

fn inherited_settings(index: &Index<'_>, excuses_kafka: bool) -> Checked {
    for (name, topic) in &index.topics {
        let Some(earlier) = predecessor(index, name) else { continue };
        for description in ok(&topic.descriptions) {
            let listing = last_listing(index, &description).filter(|one| one.op.topics.contains_key(*name));
            for (key, value) in description.op.config.iter().filter(|_| listing.is_some()) {
                let source = earlier
                    .creations
                    .iter()
                    .chain(&earlier.changes)
                    .find(|one| one.op.config.get(key) == Some(value));
                let applied = ok(&earlier.descriptions).find(|one| {
                    one.node == description.node
                        && one
                            .op
                            .config
                            .get(key)
                            .is_some_and(|seen| earlier.values(key).any(|set| set == seen))
                        && !index.faults.change(one.start, description.ended())
                });
                ensure!(
                    source.is_none()
                        || topic.values(key).any(|own| own == value)
                        || excuses_kafka && applied.is_none(),
                    [
                        earlier.creations.clone(),
                        earlier.changes.clone(),
                        applied,
                        earlier.deletions.clone(),
                        topic.creations.clone(),
                        listing,
                        description
                    ],
                    "that a topic's settings are deleted with it",
                    "{} gives {key}={value} for {name}, which only an earlier topic with that name had",
                    description.place()
                );
            }
        }
    }
    Ok(())
}

/// What the node last listed before a request, unless it has restarted since.
fn last_listing<'a>(index: &Index<'a>, request: &Operation<Op>) -> Option<Seen<'a, ListTopics>> {
    let earlier = &index.listings[..index.listings.partition_point(|one| one.start < request.start)];
    let last =
        earlier.iter().rfind(|one| one.is_ok() && one.node == request.node && one.ended() < request.start);
    last.filter(|one| !index.faults.may_restart(one.node, one.start, request.ended())).copied()
}

pub(super) fn settings_stay(index: &Index<'_>) -> Checked {
    for (name, topic) in &index.topics {
        for description in ok(&topic.descriptions) {
            let Some(listing) = last_listing(index, &description) else { continue };
            let Some(newest) = newest_creation(index, listing) else { continue };
            for (key, value) in &description.op.config {
                let changes = || {
                    topic.creations.iter().chain(&topic.changes).filter(|one| one.op.config.contains_key(key))
                };
                let applied = changes()
                    .filter(|one| one.is_ok() && one.ended() < newest.start)
                    .max_by_key(|one| one.start);
                let Some(&applied) = applied else { continue };
                let may_follow =
                    |one: &Seen<'_, Topic>| (if one.is_ok() { one.ended() } else { NEVER }) >= applied.start;
                ensure!(
                    changes().any(|one| one.op.config[key] == *value && may_follow(one)),
                    [applied, newest, listing, description],
                    "that an acknowledged setting is never lost",
                    "{} gives {key}={value} for {name}, after it was set to {}",
                    description.place(),
                    applied.op.config[key]
                );
            }
        }
    }
    Ok(())
}
