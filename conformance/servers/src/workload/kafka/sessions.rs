//! Consumers that read all of a node's replicas in a fetch session.

use std::collections::BTreeMap;
use std::sync::Arc;

use highwater_conformance_history::operation::Node;
use highwater_wire::ErrorCode;
use highwater_wire::messages::FetchRequest;
use highwater_wire::messages::fetch::request::{FetchTopic, ForgottenTopic};

use super::client::{Client, Failure, TIMEOUT, check};
use super::readers::{FROM_FOLLOWERS, Position, SIZES, begin, data_of, fetch, received, request, topic};
use super::response_partitions::Partitions;
use super::responses::SAME_PARTITIONS;
use super::stale_high_watermarks::FollowerWait;
use super::topics::{Partition, Policy};
use crate::wire::FETCH_BY_NAME;
use crate::workload::recorder::lock;

/// A fetch session (KIP-227), and the position of each partition, by its place among the workload's.
#[derive(Debug, Default)]
struct Session {
    id: i32,
    epoch: i32,
    /// What the broker has cached.
    cached: BTreeMap<usize, Position>,
}

/// A consumer at one node. Its lists have the order of `partitions`.
pub(super) struct Reader {
    client: Client,
    node: Node,
    partitions: Arc<[Partition]>,
    offsets: Vec<i64>,
    /// The offsets that it must reach.
    goals: Vec<i64>,
    session: Session,
    /// `max.partition.fetch.bytes`.
    bytes: i32,
}

/// Follows every partition that a node can serve. It succeeds when it has caught up with all of them.
pub(super) async fn follow(mut client: Client, node: Node, partitions: Arc<[Partition]>) {
    let bytes = client.rng.choice(&SIZES[2..]).copied().unwrap_or(1);
    let mut reader = Reader {
        bytes,
        ..Reader::new(client, node, Arc::clone(&partitions), &vec![(0, 0); partitions.len()])
    };
    loop {
        reader.client.pause(80).await;
        let (rng, offsets) = (&mut reader.client.rng, &mut reader.offsets);
        // A seek, as after a rebalance.
        if rng.u8(..20) == 0 {
            let place = rng.usize(..partitions.len());
            offsets[place] =
                (offsets[place] - rng.i64(1..30)).max(partitions[place].start().min(offsets[place]));
        }
        if let Err(why) = reader.poll().await {
            reader.client.shared.context.statuses.failed(&reader.client.name, why);
            continue;
        }
        reader.client.report(node, "Fetch", &Ok(()));
        // An end may be that of a lost record, which only later writes make up for.
        let goal =
            |one: &Partition| if one.policy == Policy::Unclean || one.is_idle() { 0 } else { one.end() };
        reader.goals = partitions.iter().map(goal).collect();
        // Epoch 0 ends the session and begins a new one. That would also free a reader that is stuck.
        if reader.client.rng.u8(..100) == 0 {
            reader.session = Session { id: reader.session.id, ..Session::default() };
        }
    }
}

impl Reader {
    /// Reads each partition from one offset to another, in small fetches.
    pub(super) fn new(
        client: Client,
        node: Node,
        partitions: Arc<[Partition]>,
        ranges: &[(i64, i64)],
    ) -> Self {
        let (offsets, goals) = ranges.iter().copied().unzip();
        Self { client, node, partitions, offsets, goals, session: Session::default(), bytes: SIZES[1] }
    }

    /// Fetches until it has reached its goals, or gets no further.
    pub(super) async fn catch_up(&mut self, wait: &FollowerWait) -> Result<(), String> {
        loop {
            let (before, result) = (self.offsets.clone(), self.poll().await);
            if result.is_ok() {
                return result;
            }
            if self.offsets == before {
                self.drop_excused_goals(wait).await;
                return result;
            }
        }
    }

    async fn drop_excused_goals(&mut self, wait: &FollowerWait) {
        for &place in self.session.cached.keys() {
            let (offset, goal) = (self.offsets[place], &mut self.goals[place]);
            if offset < *goal && wait.is_excused(&mut self.client, &self.partitions[place]).await {
                *goal = offset;
            }
        }
    }

    /// Fetches once. Fails unless it has reached its goals.
    async fn poll(&mut self) -> Result<(), String> {
        // A paused partition leaves the session, and returns with the next fetch. That would free one that is stuck.
        let paused = Some(self.client.rng.usize(..8 * self.partitions.len())).filter(|&place| {
            self.session.cached.contains_key(&place) && self.offsets[place] >= self.goals[place]
        });
        let (node, errors) = (self.node, self.fetch_all(paused).await);
        let errors = errors.map_err(|failure| {
            self.session = Session::default();
            format!("Fetch at n{node}: {failure}")
        })?;
        // A broker need not serve consumers as a follower.
        let is_declined = |place: usize| {
            errors.get(&place).is_some_and(|error| error.is(ErrorCode::NOT_LEADER_OR_FOLLOWER))
                && lock(&self.client.shared.view)
                    .at(node, &self.partitions[place])
                    .is_some_and(|view| view.leader != Some(node))
        };
        let mut served = self.session.cached.keys().copied();
        let Some(place) =
            served.find(|&place| self.offsets[place] < self.goals[place] && !is_declined(place))
        else {
            return Ok(());
        };
        Err(format!(
            "Fetch of {} in a session at n{node}, from offset {}, below the acknowledged {}: {}",
            self.partitions[place],
            self.offsets[place],
            self.goals[place],
            errors.get(&place).map_or_else(|| "no records".to_owned(), Failure::to_string)
        ))
    }

    /// Returns the errors of single partitions.
    async fn fetch_all(&mut self, paused: Option<usize>) -> Result<BTreeMap<usize, Failure>, Failure> {
        let (node, bytes, Self { client, partitions, offsets, session, .. }) = (self.node, self.bytes, self);
        let version = client
            .version::<FetchRequest>(
                node,
                partitions.iter().map(|one| one.highest(FETCH_BY_NAME)).min().unwrap_or(0),
            )
            .await?;
        let position = |(place, partition): (usize, &Partition)| {
            let view = lock(&client.shared.view).at(node, partition).cloned()?;
            let is_served =
                view.leader == Some(node) || version >= FROM_FOLLOWERS && view.replicas.contains(&node);
            (is_served && paused != Some(place))
                .then_some((place, Position { offset: offsets[place], epoch: view.epoch, bytes }))
        };
        let wanted: BTreeMap<usize, Position> = partitions.iter().enumerate().filter_map(position).collect();
        if session.id == 0 {
            *session = Session::default();
        }
        let mut topics: Vec<FetchTopic> = Vec::new();
        for (place, position) in
            wanted.iter().filter(|(place, position)| session.cached.get(place) != Some(position))
        {
            let next = topic(&partitions[*place], *position);
            match topics.last_mut().filter(|last| last.topic == next.topic) {
                Some(last) => last.partitions.extend(next.partitions),
                None => topics.push(next),
            }
        }
        let forgotten = session
            .cached
            .keys()
            .filter(|place| !wanted.contains_key(place))
            .map(|place| &partitions[*place]);
        let forgotten_topics_data = forgotten
            .map(|one| ForgottenTopic {
                topic: one.name.clone(),
                topic_id: one.id,
                partitions: vec![one.index],
            })
            .collect();
        let max_bytes = client.rng.choice(&SIZES[2..]).copied().unwrap_or(1);
        let request = FetchRequest {
            session_id: session.id,
            session_epoch: session.epoch,
            forgotten_topics_data,
            max_bytes,
            ..request(client, topics)
        };
        let pending: Vec<_> = wanted
            .iter()
            .map(|(place, position)| {
                (*place, begin(client, node, &partitions[*place], *position, (&request, version)))
            })
            .collect();
        let response = client.ask(node, request, version, TIMEOUT).await.and_then(|response| {
            check(response.error_code)?;
            let held = Vec::from_iter(wanted.keys().map(|place| &partitions[*place]));
            let Some(others) = Partitions::outside_session(&response, version, &held) else {
                return Ok(response);
            };
            let found = format!("a response to Fetch about {others}, outside its session");
            Err(client.exchange(node).reject(SAME_PARTITIONS, "session", found))
        });

        let (mut errors, mut ahead) = (BTreeMap::new(), Vec::new());
        for (place, pending) in pending {
            let partition = &partitions[place];
            let Some(data) = response.as_ref().ok().and_then(|response| data_of(response, partition)) else {
                pending.discard();
                continue;
            };
            match received(client, pending, partition, offsets[place], data) {
                Ok(progress) => {
                    let is_ahead = progress.next > offsets[place].max(progress.high_watermark);
                    ahead.extend(is_ahead.then(|| {
                        (
                            partition,
                            Position { offset: progress.high_watermark - 1, bytes: 1, ..wanted[&place] },
                        )
                    }));
                    offsets[place] = progress.next;
                }
                Err(failure) => {
                    if failure.is(ErrorCode::OFFSET_OUT_OF_RANGE) {
                        offsets[place] = if partition.policy == Policy::Unclean {
                            (offsets[place] - 50).max(0)
                        } else {
                            offsets[place].max(partition.start())
                        };
                    }
                    errors.insert(place, failure);
                }
            }
        }
        // Records above the response's high watermark prove nothing, unless they are still above it in the next response.
        for (partition, position) in ahead {
            drop(fetch(client, node, partition, position).await);
        }
        *session = Session { id: response?.session_id, epoch: session.epoch + 1, cached: wanted };
        Ok(errors)
    }
}
