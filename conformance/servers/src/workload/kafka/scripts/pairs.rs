//! Scripts that pipeline each pair of a coordinator's writes, so that the second finds the first in flight.
//!
//! Kafka handles the requests of a connection one at a time. A broker that overlaps them must come to the same result.

use std::pin::Pin;
use std::time::Duration;

use highwater_conformance_history::operation::Node;
use highwater_wire::ErrorCode;
use highwater_wire::messages::{DescribeTransactionsRequest, OffsetFetchRequest};

use super::connections::interrupted;
use super::requests::Request;
use super::script::{LONG_MS, OFFSET_FETCH_BY_NAME, Script, is_temporary};
use super::transactions::Producer;
use crate::workload::kafka::client::Failure;
use crate::workload::kafka::commits::GROUP_KEY;
use crate::workload::kafka::txn_producer::OLD_END;
use crate::workload::kafka::view::OFFSETS_TOPIC;
use crate::workload::scripts::{Stage, Step, eventually, same, together};

/// The error code that a request will get.
type Sent = Pin<Box<dyn Future<Output = Result<ErrorCode, Failure>> + Send>>;

impl Script {
    /// Sends a request without waiting for its response.
    async fn submit<R: Request>(&mut self, node: Node, request: R) -> Step<Sent> {
        self.attempt.note_wait(format!("a pipelined {:?}: no response", R::API_KEY))?;
        let highest = self.version.take().unwrap_or(R::HIGHEST);
        let sent = self.client.send(node, request, highest).await.map_err(|it| interrupted(self, it))?;
        Ok(Box::pin(async move {
            let response = sent.response(Duration::from_millis(LONG_MS as u64)).await?;
            Ok(R::part(response).ok_or_else(|| Failure::missing("entry"))?.0)
        }))
    }

    async fn code_of(&mut self, sent: Sent) -> Step<ErrorCode> {
        sent.await.map_err(|it| interrupted(self, it))
    }
}

#[derive(Debug, Clone, Copy)]
enum OffsetWrite {
    Commit,
    TxnCommit,
    OffsetDelete,
    GroupDelete,
    CommitMarker,
    AbortMarker,
}

/// Each pair begins with these partitions: without an offset, with a committed one, with a pending one, and with both.
const PARTITIONS: [i32; 4] = [0, 1, 2, 3];
const COMMITTED: [i32; 2] = [1, 3];
const PENDING: [i32; 2] = [2, 3];

/// A group, and what its coordinator must have.
struct Offsets {
    producer: Producer,
    node: Node,
    /// The group's partition of `__consumer_offsets`.
    index: i32,
    /// Offsets grow with each write, so the greater one wins.
    last: i64,
    /// The committed and the pending offset of each partition.
    model: [(Option<i64>, Option<i64>); PARTITIONS.len()],
}

impl Offsets {
    /// Sends a write to these partitions, and applies it to the model.
    async fn submit(&mut self, s: &mut Script, write: OffsetWrite, indexes: &[i32]) -> Step<Sent> {
        self.last += 1;
        for (committed, pending) in
            self.model.iter_mut().zip(0..).filter_map(|(it, index)| indexes.contains(&index).then_some(it))
        {
            (*committed, *pending) = match write {
                OffsetWrite::Commit => (Some(self.last), *pending),
                OffsetWrite::TxnCommit => (*committed, Some(self.last)),
                OffsetWrite::OffsetDelete | OffsetWrite::GroupDelete => (None, None),
                OffsetWrite::CommitMarker => ((*committed).max(*pending), None),
                OffsetWrite::AbortMarker => (*committed, None),
            };
        }
        macro_rules! for_each_partition {
            ($request:expr) => {{
                let mut request = $request;
                let partitions = &mut request.topics[0].partitions;
                *partitions = vec![partitions[0].clone(); indexes.len()];
                partitions.iter_mut().zip(indexes).for_each(|(it, index)| it.partition_index = *index);
                s.submit(self.node, request).await
            }};
        }
        match write {
            OffsetWrite::Commit => for_each_partition!(s.commit(self.last, "")),
            OffsetWrite::TxnCommit => {
                s.version = Some(OLD_END);
                for_each_partition!(self.producer.commit(s, self.last))
            }
            OffsetWrite::OffsetDelete => for_each_partition!(s.delete_offset()),
            OffsetWrite::GroupDelete => s.submit(self.node, s.delete_group()).await,
            OffsetWrite::CommitMarker | OffsetWrite::AbortMarker => {
                let mut request = s.abort_marker((self.producer.id, self.producer.epoch), 0);
                let marker = &mut request.markers[0];
                marker.transaction_result = matches!(write, OffsetWrite::CommitMarker);
                (marker.topics[0].name, marker.topics[0].partition_indexes) =
                    (OFFSETS_TOPIC.into(), vec![self.index]);
                s.submit(self.node, request).await
            }
        }
    }

    /// Pipelines writes and a stable fetch, which must see them. Returns whether their outcome is known.
    async fn write(&mut self, s: &mut Script, writes: &[(OffsetWrite, &[i32])]) -> Step<bool> {
        let (mut all, mut is_known) = (Vec::new(), true);
        for (write, indexes) in writes {
            all.push(self.submit(s, *write, indexes).await?);
        }
        let mut fetch = s.fetch_offset(true);
        fetch.groups[0].topics.iter_mut().flatten().for_each(|it| it.partition_indexes = PARTITIONS.into());
        let fetch =
            s.client.send(self.node, fetch, OFFSET_FETCH_BY_NAME).await.map_err(|it| interrupted(s, it))?;
        for sent in all {
            is_known &= matches!(s.code_of(sent).await?, ErrorCode::NONE | ErrorCode::GROUP_ID_NOT_FOUND);
        }
        s.attempt.note_wait("a pipelined OffsetFetch: no response".to_owned())?;
        let response = fetch.response(Duration::from_millis(LONG_MS as u64)).await;
        let found = OffsetFetchRequest::part(response.map_err(|it| interrupted(s, it))?);
        if is_known && let Some((code @ (ErrorCode::NONE | ErrorCode::UNSTABLE_OFFSET_COMMIT), found)) = found
        {
            let stable = self.model.map(|(committed, pending)| committed.filter(|_| pending.is_none()));
            same(
                &format!("the offsets in a stable fetch behind {writes:?}, and whether one is unstable"),
                (Vec::from_iter(found.iter().map(|it| it.1)), code.is_error()),
                (stable.map(|it| it.unwrap_or(-1)).to_vec(), self.model.iter().any(|it| it.1.is_some())),
            )?;
        }
        Ok(is_known)
    }

    async fn compare(&self, s: &mut Script, step: &str) -> Step {
        let found = s.ok(step, OffsetFetchRequest { require_stable: false, ..s.fetch_all_offsets() }).await?;
        let expected = (0..).zip(self.model).filter_map(|(index, (committed, _))| Some((index, committed?)));
        same(step, Vec::from_iter(found.into_iter().map(|it| (it.0, it.1))), expected.collect())
    }
}

/// The script itself sends the markers, in a transaction that stays open at its coordinator.
pub(super) async fn offset_pairs(s: &mut Script) -> Step {
    use OffsetWrite::{AbortMarker, Commit, CommitMarker, GroupDelete, OffsetDelete, TxnCommit};
    let producer = Producer::new(s, false, LONG_MS).await?;
    s.create_group(PARTITIONS.len()).await?;
    s.ok("a group", producer.add_group(s)).await?;
    let index = s.await_state("Ongoing").await?.topics[0].partitions[0];
    let node = s.coordinator(GROUP_KEY).await?;
    let mut group = Offsets { producer, node, index, last: 1, model: Default::default() };
    let all = &PARTITIONS[..];
    // No offset is pending yet.
    for write in [Commit, OffsetDelete, Commit, GroupDelete].repeat(2) {
        group.write(s, &[(write, all)]).await?;
    }
    let writes = [Commit, TxnCommit, OffsetDelete, GroupDelete, CommitMarker, AbortMarker];
    for pair in writes.map(|first| writes.map(|second| [first, second])).concat() {
        // A broker may refuse a write that it cannot overlap, such as a commit behind the group's deletion.
        if group.write(s, &[(OffsetDelete, all), (Commit, &COMMITTED), (TxnCommit, &PENDING)]).await?
            && group.write(s, &pair.map(|write| (write, all))).await?
        {
            group.compare(s, &format!("the offsets after {pair:?}")).await?;
            if group.write(s, &[(CommitMarker, all)]).await? {
                group.compare(s, &format!("the offsets after {pair:?} and a commit marker")).await?;
            }
        }
    }
    group.producer.end(s, false).await?;
    s.await_state("CompleteAbort").await?;
    let served = s.offsets().await?;
    s.await_stage(Stage::Restarted).await?;
    same("the offsets that the last coordinator served", s.offsets().await?, served)
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum TxnWrite {
    Init,
    Bump,
    Add,
    Commit,
    Abort,
}

/// Whether both writes succeeded, then the transaction's state, its partitions and how far its epoch has grown.
type Outcome = ([bool; 2], String, usize, i16);

impl TxnWrite {
    async fn submit(self, s: &mut Script, node: Node, producer: &Producer) -> Step<Sent> {
        match self {
            Self::Init => s.submit(node, s.init(LONG_MS, (-1, -1))).await,
            Self::Bump => s.submit(node, s.init(LONG_MS, (producer.id, producer.epoch))).await,
            Self::Add => s.submit(node, producer.add(s)).await,
            Self::Commit | Self::Abort => {
                let request = producer.decision(s, self == Self::Commit);
                s.submit(node, request).await
            }
        }
    }
}

/// Waits until no marker is due. Returns the state, the number of partitions and the epoch.
async fn settled(s: &mut Script) -> Step<(String, usize, i16)> {
    let request = DescribeTransactionsRequest { transactional_ids: vec![s.name.clone()] };
    let mut it;
    eventually!(
        s,
        "whether a transaction waits for its markers",
        {
            it = s.ok("a transactional id", request.clone()).await?;
            it.transaction_state.starts_with("Prepare")
        },
        false
    );
    Ok((
        it.transaction_state.to_string(),
        it.topics.iter().map(|it| it.partitions.len()).sum(),
        it.producer_epoch,
    ))
}

/// All writes but an Add begin in an open transaction. Only the second is retried.
async fn play(s: &mut Script, pair: [TxnWrite; 2], is_version_2: bool, is_pipelined: bool) -> Step<Outcome> {
    let (producer, node) =
        (Producer::new(s, is_version_2, LONG_MS).await?, s.transaction_coordinator().await?);
    s.partition.index = 0;
    if pair[0] != TxnWrite::Add {
        s.ok("a partition", producer.add(s)).await?;
    }
    let first = pair[0].submit(s, node, &producer).await?;
    s.partition.index = 1;
    let early = if is_pipelined { Some(pair[1].submit(s, node, &producer).await?) } else { None };
    let (first, mut second) = (s.code_of(first).await?, ErrorCode::CONCURRENT_TRANSACTIONS);
    if let Some(sent) = early {
        second = s.code_of(sent).await?;
    }
    while second == ErrorCode::CONCURRENT_TRANSACTIONS {
        settled(s).await?;
        let sent = pair[1].submit(s, node, &producer).await?;
        second = s.code_of(sent).await?;
    }
    if let Some(code) =
        [first, second].into_iter().find(|it| is_temporary(*it) && *it != ErrorCode::CONCURRENT_TRANSACTIONS)
    {
        return Err(interrupted(s, Failure::Code(code)));
    }
    let (state, partitions, epoch) = settled(s).await?;
    Ok((
        [first, second].map(|it| it == ErrorCode::NONE),
        state,
        partitions,
        epoch.wrapping_sub(producer.epoch),
    ))
}

/// Two transactional ids get each pair, one of them pipelined and the other in turn.
pub(super) async fn transaction_pairs(s: &mut Script) -> Step {
    async fn compare(mut s: Script, is_version_2: bool, first: TxnWrite) -> Step {
        let [pipelined, in_turn] =
            &mut ["a", "b"].map(|it| s.other(&format!("{first:?}-{is_version_2}-{it}")));
        for pair in ALL.map(|second| [first, second]) {
            let (found, expected) = tokio::try_join!(
                play(pipelined, pair, is_version_2, true),
                play(in_turn, pair, is_version_2, false)
            )?;
            let step = format!("the successes, state, partitions and epochs after a pipelined {pair:?}");
            same(&step, found, expected)?;
        }
        Ok(())
    }
    const ALL: [TxnWrite; 5] =
        [TxnWrite::Init, TxnWrite::Bump, TxnWrite::Add, TxnWrite::Commit, TxnWrite::Abort];
    s.needs_transactions()?;
    s.create_partitions(2).await?;
    // The older version differs only in EndTxn.
    let firsts =
        ALL.map(|it| (true, it)).into_iter().chain([TxnWrite::Commit, TxnWrite::Abort].map(|it| (false, it)));
    together(Vec::from_iter(firsts.map(|(is_version_2, first)| compare(s.fork(), is_version_2, first)))).await
}
