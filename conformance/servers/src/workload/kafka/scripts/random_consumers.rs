//! Members with the consumer protocol (KIP-848) take random steps, one at a time, at one coordinator after another.

use std::collections::BTreeMap;

use highwater_wire::{ErrorCode, Uuid};

use super::consumer_groups::{Consumer, Partitions};
use super::group_failover::TERMS;
use super::script::{Script, needs};
use crate::workload::kafka::consumer_members::{LEAVE, LEAVE_STATIC};
use crate::workload::kafka::topics::Partition;
use crate::workload::scripts::{Step, eventually, same, sorted};

const PARTITIONS: i32 = 3;
const MEMBERS: usize = 3;
const STEPS: usize = 30;

struct Member {
    consumer: Consumer,
    has_lost_response: bool,
    /// The epoch in which it learned of each partition, and whether it cannot have had it earlier.
    since: BTreeMap<(Uuid, i32), (i32, bool)>,
}

struct Group {
    s: Script,
    topics: [Partition; 2],
    /// The first is static. One with the epoch 0 has not joined.
    members: Vec<Member>,
}

impl Group {
    fn new_member(&mut self, place: usize) -> Member {
        let id = self.s.client.unique();
        let mut consumer = Consumer::new(&self.s, &id);
        consumer.join.instance_id = (place == 0).then(|| "instance".into());
        Member { consumer, has_lost_response: false, since: BTreeMap::new() }
    }

    /// A member takes new partitions at once. Nobody else may own them.
    async fn beat(&mut self, place: usize, is_full: bool) -> Step {
        let Member { consumer, has_lost_response, since } = &mut self.members[place];
        let is_informed = !std::mem::take(has_lost_response) && consumer.epoch > 0;
        let old = consumer.clone();
        consumer
            .send(&mut self.s, if is_full || !is_informed { old.full() } else { old.bare(old.epoch) })
            .await?;
        same("whether a member's epoch went back", consumer.epoch < old.epoch, false)?;
        since.extend(
            consumer.assigned.difference(&old.assigned).map(|it| (*it, (consumer.epoch, is_informed))),
        );
        consumer.owned.extend(&consumer.assigned);
        let all = sorted(self.members.iter().flat_map(|it| &it.consumer.owned));
        same("a partition with two owners", all.windows(2).find(|pair| pair[0] == pair[1]), None)
    }

    async fn step(&mut self) -> Step {
        let (place, choice) = (self.s.client.rng.usize(..MEMBERS), self.s.client.rng.u8(..12));
        let (s, Member { consumer, has_lost_response, .. }) = (&mut self.s, &mut self.members[place]);
        match choice {
            _ if consumer.epoch == 0 => {}
            0 => {
                s.ask("leaving", consumer.bare(LEAVE), ErrorCode::NONE).await?;
                self.members[place] = self.new_member(place);
                return Ok(());
            }
            1 => {
                if consumer.join.instance_id.is_some() {
                    s.ok("leaving for a while", consumer.bare(LEAVE_STATIC)).await?;
                    consumer.join.member_id = s.client.unique().as_str().into();
                }
                (consumer.epoch, consumer.owned, consumer.assigned) = Default::default();
            }
            2..6 => {
                let topics = [&self.topics[..1], &self.topics[1..], &self.topics][s.client.rng.usize(..3)];
                consumer.join.subscribed_topic_names = Some(sorted(topics.iter().map(|it| it.name.clone())));
            }
            6..8 => return self.beat(place, false).await,
            _ => consumer.owned.clone_from(&consumer.assigned),
        }
        if consumer.epoch > 0 && !*has_lost_response && s.client.rng.u8(..3) == 0 {
            *has_lost_response = true;
            return s.ok("a response that is lost", consumer.full()).await.map(drop);
        }
        self.beat(place, true).await
    }

    /// A commit is valid from the epoch in which its partition was assigned (KIP-1251).
    async fn check_commits(&mut self) -> Step {
        let s = &mut self.s;
        for Member { consumer, since, .. } in &self.members {
            for (&(id, index), &(epoch, is_exact)) in since.iter().filter(|it| consumer.owned.contains(it.0))
            {
                s.partition = self.topics[usize::from(id == self.topics[1].id)].clone();
                s.partition.index = index;
                s.ok("the epoch in which a partition came", consumer.commit(s, epoch)).await?;
                if is_exact {
                    s.gets(
                        "the epoch before it came",
                        consumer.commit(s, epoch - 1),
                        ErrorCode::STALE_MEMBER_EPOCH,
                    )
                    .await?;
                }
            }
        }
        Ok(())
    }

    /// All follow their assignments. Returns whether each subscribed partition then has an owner that subscribes to it.
    async fn settle(&mut self) -> Step<bool> {
        for place in (0..MEMBERS).cycle().take(2 * MEMBERS) {
            let consumer = &mut self.members[place].consumer;
            consumer.owned.clone_from(&consumer.assigned);
            self.beat(place, true).await?;
        }
        let subscribed = |member: &Member| -> Partitions {
            let names = member.consumer.join.subscribed_topic_names.as_deref().unwrap_or_default();
            let topics = self.topics.iter().filter(|it| names.contains(&it.name));
            topics.flat_map(|it| (0..PARTITIONS).map(|index| (it.id, index))).collect()
        };
        let owned: Partitions = self.members.iter().flat_map(|it| it.consumer.owned.clone()).collect();
        Ok(owned == self.members.iter().flat_map(subscribed).collect()
            && self
                .members
                .iter()
                .all(|it| !it.consumer.owned.is_empty() && it.consumer.owned.is_subset(&subscribed(it))))
    }
}

pub(super) async fn random_consumers(s: &mut Script) -> Step {
    let mut second = s.other("second");
    for topic in [&mut *s, &mut second] {
        topic.create_partitions(PARTITIONS as usize).await?;
    }
    needs(s.is_kafka_4_3(), "assignment epochs (KIP-1251)")?;
    let topics = [s.partition.clone(), second.partition];
    let mut group = Group { s: s.moving_group("group").await?, topics, members: Vec::new() };
    group.s.lengthen_sessions().await?;
    group.members = (0..MEMBERS).map(|place| group.new_member(place)).collect();
    for stage in TERMS {
        let before = group.s.describe_consumers().await?;
        let found =
            before.members.iter().map(|it| (&it.member_id, &it.rack_id, Some(&it.subscribed_topic_names)));
        let joins = group.members.iter().filter(|it| it.consumer.epoch > 0).map(|it| &it.consumer.join);
        let expected = joins.map(|it| (&it.member_id, &it.rack_id, it.subscribed_topic_names.as_ref()));
        same("the members, racks and subscriptions", sorted(found), sorted(expected))?;
        group.s.await_coordinator(stage).await?;
        same("the group's description", group.s.describe_consumers().await?, before)?;
        group.check_commits().await?;
        for place in 0..MEMBERS {
            group.beat(place, false).await?;
        }
        eventually!(s, "whether the members share what they subscribe to", group.settle().await?, true);
        for _ in 0..STEPS {
            group.step().await?;
        }
    }
    Ok(())
}
