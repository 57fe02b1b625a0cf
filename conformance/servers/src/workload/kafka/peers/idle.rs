//! Observes the metadata log of a healthy cluster whose clients have stopped.

use std::time::Duration;

use highwater_conformance_history::kafka::Op;
use highwater_core::controller::MetadataRecord;
use highwater_wire::messages::FetchRequest;
use highwater_wire::messages::fetch::response::PartitionData as Fetched;
use tokio::time::sleep;

use super::contents::Contents;
use super::followers::observer;
use super::messages::{LogEnd, QuorumRequest};
use super::others::{Attempt, Miss};
use super::{Cluster, FAR};
use crate::workload::kafka::client::{Client, TIMEOUT, check};
use crate::workload::{Completed, Nemesis, Requirement, Stop};

const RESTS: Requirement =
    ("clients/responses/9", "that the nodes of an idle cluster stop changing its metadata");

/// One such span without a change is enough.
const REST: Duration = Duration::from_millis(400);

pub(super) async fn run(client: &mut Client, nemesis: &mut Nemesis<'_, Op>) -> Result<Completed, Stop> {
    let is_decided = async || match observe(client).await {
        Ok(()) => Ok(Ok(())),
        Err(Miss::Unsupported(why)) => Ok(Err(why.into())),
        Err(Miss::Late(why) | Miss::Wrong(_, why)) => Err(why),
    };
    nemesis.require(RESTS, "the metadata log to come to rest", is_decided).await
}

async fn observe(client: &mut Client) -> Attempt {
    let (cluster, mut peer) = (Cluster::of(client).await?, client.peer());
    let end = fetch(&mut peer, &cluster, (cluster.epoch, FAR)).await?.diverging_epoch.end_offset;
    let mut log = Contents::after((cluster.epoch, end));
    sleep(REST).await;
    let fetched = fetch(&mut peer, &cluster, log.end).await?;
    if fetched.snapshot_id.end_offset >= 0 {
        return Err(Miss::Late("a snapshot has replaced its latest records".to_owned()));
    }
    log.read(&fetched.records.unwrap_or_default(), |error| {
        Miss::Late(format!("it has an invalid batch: {error}"))
    })?;
    // ISRs keep changing on a slow machine.
    log.metadata.retain(|it| !matches!(it, MetadataRecord::NoOp(_) | MetadataRecord::PartitionChange(_)));
    match (log.metadata.first(), log.voters()) {
        (Some(record), _) => Err(Miss::Late(format!("the controller appended {record:?}"))),
        (None, Some(voters)) => Err(Miss::Late(format!("the controller appended the voters {voters:?}"))),
        (None, None) => Ok(()),
    }
}

pub(super) async fn fetch(peer: &mut Client, cluster: &Cluster, log: LogEnd) -> Attempt<Fetched> {
    let request = cluster.fetch(observer(0), cluster.epoch, log);
    let reply = FetchRequest::reply(peer.ask(cluster.node, request, i16::MAX, TIMEOUT).await?);
    check(reply.code)?;
    Ok(reply.fetched)
}
