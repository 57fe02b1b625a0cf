//! Scripts about the effect of settings in the nodes' files, which are drawn to differ from the defaults.

use std::fmt::Debug;
use std::str::FromStr;
use std::time::Duration;

use highwater_wire::messages::{DescribeTopicPartitionsRequest, FetchRequest, MetadataRequest};
use tokio::time::timeout;

use super::raw_connection::send;
use super::records::{batch_counts, batch_of};
use super::script::{LONG_MS, Script};
use super::topics::creating;
use crate::client::now;
use crate::workload::kafka::{
    AUTO_CREATION, FETCH_BYTES, PAGE_SIZE, PARTITIONS, RACK, REPLICAS, REQUEST_BYTES,
};
use crate::workload::scripts::{Step, eventually, same};

impl Script {
    /// The value that the nodes were given. Without one, the script is left out.
    pub(super) fn drawn<T: FromStr<Err: Debug>>(&self, key: &str) -> Step<T> {
        self.needs_setting(key)?;
        Ok(self.client.shared.context.settings[key].parse().expect("a drawn setting has its type"))
    }

    async fn await_counts(&mut self, (partitions, factor): (i32, i16)) -> Step {
        eventually!(
            self,
            "the number of each partition's replicas",
            Vec::from_iter(self.replicas().await?.iter().map(Vec::len)),
            vec![factor as usize; partitions as usize]
        );
        Ok(())
    }
}

/// A new topic gets the default for each count that its request omits, and both if it is created on demand (KIP-464).
pub(super) async fn default_counts(s: &mut Script) -> Step {
    s.needs_setting(AUTO_CREATION)?;
    let (partitions, factor): (i32, i16) = (s.drawn(PARTITIONS)?, s.drawn(REPLICAS)?);
    for (suffix, asked, expected) in [("counted", (1, -1), (1, factor)), ("single", (-1, 1), (partitions, 1))]
    {
        let mut other = s.other(suffix);
        let mut request = creating(other.topic(asked.0, asked.1, &[]));
        request.validate_only = true;
        let it = other.ok("validation", request).await?;
        same("the counts of a validated topic", (it.num_partitions, it.replication_factor), expected)?;
        other.create_as(other.topic(asked.0, asked.1, &[])).await?;
        other.await_counts(expected).await?;
    }
    // These versions cannot forbid the creation.
    s.version = Some(3);
    s.ok("a topic that may be created", MetadataRequest { allow_auto_topic_creation: true, ..s.metadata() })
        .await?;
    s.await_counts((partitions, factor)).await
}

/// Each broker has its rack. The script `brokers` compares the other APIs with Metadata.
pub(super) async fn racks(s: &mut Script) -> Step {
    let rack: String = s.drawn(RACK)?;
    let all = s.whole("the brokers", s.metadata()).await?.brokers;
    same("a broker with another rack", all.iter().find(|it| it.rack.as_deref() != Some(&rack)), None)
}

/// `fetch.max.bytes` limits a response, and how much a fetch may wait for (KIP-541).
pub(super) async fn largest_fetch(s: &mut Script) -> Step {
    const RECORDS: usize = 1100;
    let (limit, batch): (usize, _) = (s.drawn(FETCH_BYTES)?, batch_of("k", &[now(); RECORDS]));
    let fitting = limit / batch.len();
    s.create_replicas(&s.client.shared.context.nodes()[..1], &[]).await?;
    for place in 0..=fitting {
        s.append(s.produce(batch.clone()), (place * RECORDS) as i64).await?;
    }
    for min_bytes in [1, i32::MAX] {
        let mut request = FetchRequest { min_bytes, max_bytes: i32::MAX, max_wait_ms: LONG_MS, ..s.fetch(0) };
        request.topics[0].partitions[0].partition_max_bytes = i32::MAX;
        let found = batch_counts(s.ok("more than the broker's limit", request).await?);
        same("the batches within the broker's limit", found, vec![(0, fitting)])?;
    }
    s.ok("a large topic", s.delete_topic()).await
}

/// `max.request.partition.size.limit` ends a page before the request's own limit does.
pub(super) async fn largest_page(s: &mut Script) -> Step {
    let limit: usize = s.drawn(PAGE_SIZE)?;
    let request = DescribeTopicPartitionsRequest { response_partition_limit: i32::MAX, ..Default::default() };
    let page = s.whole("all topics", request).await?;
    let count: usize = page.topics.iter().map(|it| it.partitions.len()).sum();
    same("the partitions of a page", count, if page.next_cursor.is_some() { limit } else { count.min(limit) })
}

/// The length of a request may equal `socket.request.max.bytes`. A greater one ends the connection.
pub(super) async fn largest_request(s: &mut Script) -> Step {
    let limit: u32 = s.drawn(REQUEST_BYTES)?;
    s.attempt.note_wait(format!("the end of a connection after a length above {REQUEST_BYTES}"))?;
    let mut stream = send(s, &[&(limit + 1).to_be_bytes()]).await?;
    same("the response to a length above the limit", stream.receive(1).await, vec![])?;
    let mut stream = send(s, &[&limit.to_be_bytes()]).await?;
    let has_ended = timeout(Duration::from_millis(300), stream.receive(1)).await.is_ok();
    same("whether the greatest length ends a connection", has_ended, false)
}
