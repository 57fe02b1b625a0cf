//! Sends a follower metadata transactions (KIP-868), commits them in parts, and elects it while the last is open.
//!
//! Clients can hardly make a real controller write one. Each of these changes one default of the brokers.

use highwater_conformance_history::kafka::Op;
use highwater_core::controller::{
    AbortTransactionRecord, BeginTransactionRecord, EndTransactionRecord, MetadataRecord, NoOpRecord,
};
use tokio::time::{Instant, sleep};

use super::Halt;
use super::contents::Contents;
use super::image::setting;
use super::leaders::{Fetch, REPLICATES};
use super::messages::LogEnd;
use super::others::{Attempt, Miss, Others, PROMPTLY, QUIET, require};
use super::snapshots::{PADDING, WRITING};
use crate::workload::kafka::client::Failure;
use crate::workload::kafka::scripts::BROKER;
use crate::workload::kafka::topic_settings::describe;
use crate::workload::{Completed, Nemesis, Requirement};

const IS_ATOMIC: Requirement =
    ("controller/log/1", "that a metadata transaction takes effect at its end, and never if it is aborted");
const ABORTS: Requirement = ("controller/log/1", "that a new controller aborts an open metadata transaction");

const KEY: &str = "log.retention.ms";

/// Its values, in the order of the log.
const BEFORE: &str = "900000000001";
const ENDED: &str = "900000000002";
const ABORTED: &str = "900000000003";
const LEFT_OPEN: &str = "900000000004";

pub(super) const NOT_SET: &str = "not set";

/// Changes the default that [`Others::await_value`] reads.
pub(super) fn set(value: &str) -> MetadataRecord {
    setting(BROKER, "", KEY, Some(value))
}

pub(super) async fn play(others: &mut Others, nemesis: &mut Nemesis<'_, Op>) -> Result<Completed, Halt> {
    if !others.cluster.metadata_version().has_transactions() {
        return Ok(Err("it needs metadata.version 3.6-IV1".into()));
    }
    let prepare = async |others: &mut Others| {
        let base = others.lead_and_append().await?.log;
        match others.value().await {
            Err(failure) if failure.is_unsupported() || matches!(failure, Failure::Code(_)) => {
                Ok(Err(failure))
            }
            Err(failure) => Err(Miss::Late(failure.to_string())),
            Ok(_) => Ok(Ok(base)),
        }
    };
    let base = match others.step(nemesis, REPLICATES, "append records", prepare).await? {
        Ok(base) => base,
        Err(failure) => return Ok(Err(format!("DescribeConfigs at a standby controller: {failure}").into())),
    };
    let send = async |others: &mut Others| others.send_transactions(base).await;
    let [before, begun, aborted, open] =
        others.step(nemesis, REPLICATES, "append transactions", send).await?;

    let apply = async |others: &mut Others| {
        others.commit_up_to(before).await?;
        others.await_value(&[BEFORE]).await
    };
    others.step(nemesis, IS_ATOMIC, "apply a committed record", apply).await?;
    let hold_back = async |others: &mut Others| {
        let fetch = others.commit_up_to((begun.0, begun.1 - 1)).await?;
        // A snapshot would now lack the start of the transaction. Some count the appended bytes towards one, and not the applied ones.
        others.append(fetch, &[others.epoch; PADDING], begun.1).await?;
        sleep(WRITING).await;
        others.require_hidden(ENDED, "before its end").await
    };
    others.step(nemesis, IS_ATOMIC, "hold a transaction back", hold_back).await?;
    others.restart(nemesis)?;
    let end = async |others: &mut Others| {
        others.commit_up_to(aborted).await?;
        others.await_value(&[ENDED, ABORTED]).await?;
        others.require_hidden(ABORTED, "that was aborted").await
    };
    others.step(nemesis, IS_ATOMIC, "apply a transaction that ends after its crash", end).await?;

    let take_over = async |others: &mut Others| others.await_abort(open).await;
    others.step(nemesis, ABORTS, "abort its predecessor's transaction", take_over).await?;
    // Without a restart, Kafka exits when another leader commits that abort.
    others.restart(nemesis)?;
    let discard = async |others: &mut Others| {
        let log = others.lead_and_append().await?.log;
        others.commit_up_to(log).await?;
        sleep(QUIET).await;
        others.await_value(&[ENDED, ABORTED, LEFT_OPEN]).await
    };
    // Kafka discards a transaction only if its abort is the last of the records that it loads at once.
    if others.step(nemesis, IS_ATOMIC, "discard an aborted transaction", discard).await? != ENDED {
        let found = "a controller applied an aborted metadata transaction, which was committed together with later records";
        others.client.shared.context.statuses.warn(IS_ATOMIC.0, found.to_owned());
    }
    Ok(Ok(()))
}

impl Others {
    /// Returns where each part ends. None is committed.
    async fn send_transactions(&mut self, base: LogEnd) -> Attempt<[LogEnd; 4]> {
        let (begin, no_op) = (|| BeginTransactionRecord { name: None }.into(), || NoOpRecord {}.into());
        let (end, abort) = (EndTransactionRecord {}.into(), AbortTransactionRecord { reason: None }.into());
        let parts = [
            vec![set(BEFORE)],
            [vec![begin(), set(ENDED)], vec![no_op(); PADDING]].concat(),
            vec![end, begin(), set(ABORTED), abort],
            vec![begin(), set(LEFT_OPEN)],
        ];
        let fetch = self.lead_from(base).await?;
        let (mut records, mut log) = self.batches(base, &[self.epoch]);
        let ends = parts.map(|part| {
            for record in part {
                records.extend(self.cluster.batch_of(log, &[record]));
                log.1 += 1;
            }
            log
        });
        fetch.request.respond(self.with_records(records));
        self.fetch_from(REPLICATES, log, "three metadata transactions").await.map(|_| ends)
    }

    async fn commit_up_to(&mut self, (_, offset): LogEnd) -> Attempt<Fetch> {
        let fetch = self.lead(0).await?;
        self.append(fetch, &[], offset).await
    }

    /// Elects the node, and reads what it appends after `open`.
    async fn await_abort(&mut self, open: LogEnd) -> Attempt {
        let ((_, end), began, mut log) = (self.elect().await?, Instant::now(), Contents::after(open));
        while began.elapsed() < PROMPTLY {
            self.read_on(&mut log).await?;
            if log.metadata.iter().any(|it| matches!(it, MetadataRecord::AbortTransaction(_))) {
                return Ok(());
            }
            // An earlier attempt's abort must be found before it is committed.
            if log.end.1 >= end.1 {
                self.commit(end).await?;
            }
            sleep(QUIET / 4).await;
        }
        Err(Miss::Late("it leads, and has appended no AbortTransactionRecord".to_owned()))
    }

    async fn value(&mut self) -> Result<Option<String>, Failure> {
        let all = describe(&mut self.client, self.cluster.node, BROKER, "").await?;
        Ok(all.into_iter().find(|it| it.name == KEY).and_then(|it| Some(it.value?.to_string())))
    }

    /// Waits for one of these, of which the first is right.
    pub(super) async fn await_value(&mut self, values: &[&str]) -> Attempt<String> {
        let (began, expected) = (Instant::now(), values[0]);
        loop {
            let found = self.value().await.map_err(|failure| Miss::Late(failure.to_string()))?;
            match found.as_deref().unwrap_or(NOT_SET) {
                found if values.contains(&found) => return Ok(found.to_owned()),
                _ if began.elapsed() < PROMPTLY => sleep(QUIET / 4).await,
                found => {
                    return Err(Miss::Late(format!(
                        "its default of {KEY} is {found}, instead of {expected}"
                    )));
                }
            }
        }
    }

    async fn require_hidden(&mut self, value: &str, which: &str) -> Attempt {
        sleep(QUIET).await;
        let found = self.value().await.map_err(|failure| Miss::Late(failure.to_string()))?;
        require(IS_ATOMIC, found.as_deref() != Some(value), format!("applied a metadata transaction {which}"))
    }
}
