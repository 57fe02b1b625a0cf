//! The checks of a Kafka history, by clause.

mod commits;
mod compaction;
mod consumer_groups;
mod errors;
mod fencing;
mod groups;
mod members;
mod metadata;
mod offsets;
mod producers;
mod records;
mod stale_retries;
mod transactions;

use std::collections::BTreeMap;

use super::index::{GroupOperations, Index};
use super::log::Log;
use super::reads::{Observed, Reads};
use super::transaction::Transaction;
use super::{Metadata, Op, cycles};
use crate::anomaly::{Checked, Table, table};
use crate::operation::{Operation, Protocol};
use crate::{Anomaly, Check, Findings};

const OF_PARTITIONS: Table<fn(&Log<'_>) -> Checked> = table![
    "isr/safety/3" => records::acknowledged_records_keep_their_offsets,
    "isr/safety/5" => records::reads_agree,
    "clients/records/1" => records::only_sent_records_are_read,
    "clients/producer/1" => producers::records_are_stored_once,
    "isr/safety/3" => records::no_record_is_skipped,
    "isr/safety/3" => records::acknowledged_batches_are_in_the_log,
    "clients/records/3" => compaction::compaction_keeps_the_latest_records,
    "clients/records/2" => records::fetches_are_in_order,
    "clients/records/2" => producers::batches_are_whole,
    "clients/records/2" => producers::later_batches_get_higher_offsets,
    "isr/produce/5" => producers::sequences_have_no_gaps,
    "isr/produce/2" => producers::acknowledgements_need_enough_replicas,
    "isr/read/1" => records::reads_are_below_the_high_watermark,
    "transactions/read/2" => records::committed_reads_are_below_the_stable_offset,
    "clients/offsets/4" => offsets::only_deleted_records_are_gone,
    "clients/offsets/1" => offsets::end_offset_never_decreases,
    "clients/offsets/4" => offsets::committed_offsets_are_in_range,
    "isr/truncate/5" => offsets::deleted_records_stay_deleted,
    "clients/producer/2" => producers::leader_knows_the_producer,
    "clients/offsets/2" => offsets::records_keep_their_timestamps,
    "clients/offsets/2" => offsets::lookups_find_the_first_record,
    "clients/offsets/2" => offsets::largest_timestamp_is_found,
    "clients/offsets/3" => offsets::leader_epochs_follow_the_log,
    "clients/offsets/3" => offsets::epochs_end_after_their_last_record,
    "clients/metadata/2" => metadata::epoch_has_one_leader,
    "clients/metadata/2" => metadata::epochs_never_decrease,
];

const OF_EACH_TRANSACTION: Table<fn(&Transaction<'_>, &Reads) -> Checked> = table![
    "transactions/coordinator/7" => transactions::decision_is_final,
    "transactions/safety/1" => transactions::only_committed_records_are_read,
    "transactions/safety/3" => transactions::transaction_is_not_torn,
    "transactions/safety/2" => transactions::committed_transaction_is_not_lost,
    "groups/commit/4" => transactions::only_committed_offsets_are_read,
];

const OF_TRANSACTIONS: Table<fn(&Observed<'_>) -> Checked> = table![
    "transactions/safety/4" => fencing::zombies_are_fenced,
    "transactions/safety/5" => transactions::input_is_processed_exactly_once,
    "transactions/read/1" => transactions::stable_offset_stops_at_open_transactions,
    "groups/commit/5" => commits::pending_offsets_are_awaited,
    "transactions/liveness/1" => transactions::stable_offset_advances,
    "transactions/coordinator/2" => fencing::new_producer_gets_a_new_epoch,
    "transactions/coordinator/3" => fencing::commit_is_refused_only_for_a_cause,
];

type OfGroup = fn(&Index<'_>, &GroupOperations<'_>) -> Checked;

const OF_CONSUMER_GROUPS: Table<OfGroup> = table![
    "groups/safety/1" => consumer_groups::partition_is_revoked_before_it_moves,
    "groups/safety/3" => consumer_groups::former_owners_cannot_commit,
    "groups/safety/3" => consumer_groups::only_current_members_can_commit,
    "groups/consumer/4" => consumer_groups::heartbeat_needs_the_member_epoch,
    "groups/consumer/4" => consumer_groups::older_epochs_are_fenced,
];

const OF_CLASSIC_GROUPS: Table<OfGroup> = table![
    "clients/group/3" => groups::partition_has_one_owner,
    "clients/group/3" => groups::members_get_what_the_leader_assigned,
    "clients/group/4" => groups::older_generations_cannot_commit,
    "clients/group/4" => groups::only_members_can_commit,
    "clients/group/4" => groups::replaced_static_members_cannot_commit,
    "clients/group/4" => members::unknown_generations_cannot_commit,
    "clients/group/5" => groups::generations_never_decrease,
    "clients/group/7" => members::older_generations_are_told_to_rejoin,
    "clients/group/7" => members::heartbeats_keep_a_member,
    "clients/group/8" => members::new_subscription_starts_a_rebalance,
];

const OF_GROUPS: Table<OfGroup> = table![
    "clients/group/4" => members::members_that_left_cannot_commit,
    "clients/group/1" => commits::latest_commit_is_returned,
    "groups/safety/2" => consumer_groups::no_partition_is_forgotten,
];

const OF_CLUSTERS: Table<fn(&Index<'_>) -> Checked> = table![
    "isr/produce/5" => producers::producer_ids_are_unique,
    "clients/metadata/3" => metadata::topic_changes_stay,
    "clients/metadata/3" => metadata::settings_stay,
    "clients/metadata/3" => metadata::settings_go_with_their_topic,
    "clients/errors/1" => errors::coordinators_translate_log_errors,
];

pub(crate) fn all() -> impl Iterator<Item = Check> {
    let of_partitions = OF_PARTITIONS.iter().map(|(check, _)| *check);
    of_partitions
        .chain(OF_EACH_TRANSACTION.iter().map(|(check, _)| *check))
        .chain(OF_TRANSACTIONS.iter().map(|(check, _)| *check))
        .chain(OF_CONSUMER_GROUPS.iter().chain(OF_CLASSIC_GROUPS).chain(OF_GROUPS).map(|(check, _)| *check))
        .chain(OF_CLUSTERS.iter().map(|(check, _)| *check))
}

pub(crate) fn run(operations: &[Operation<Op>]) -> Findings {
    let index = Index::of(operations);
    let findings = run_tables(operations, &index);
    let (stale, warnings) =
        if findings.anomalies.is_empty() { Default::default() } else { stale_retries::find(&index) };
    if stale.is_empty() {
        return findings;
    }
    let operations = stale_retries::as_unknown(operations, &stale);
    let mut findings = run_tables(&operations, &Index::of(&operations));
    findings.warnings.extend(warnings);
    findings
}

fn run_tables(operations: &[Operation<Op>], index: &Index<'_>) -> Findings {
    let (mut found, mut unverified) = (Vec::new(), Vec::new());
    let mut add = |check: &Check, checked: Checked, context: &dyn Fn() -> Vec<usize>| {
        if let Err(anomaly) = checked {
            let rank = all().position(|one| one == *check);
            let last = anomaly.operations.iter().map(|at| operations[*at].end).max();
            found.push((
                (rank, last),
                Anomaly { clause: check.clause, context: [context(), anomaly.context].concat(), ..*anomaly },
            ));
        }
    };
    let mut as_in_kafka =
        vec![("clients/metadata/3", metadata::settings_go_with_their_topic_on_all_nodes(index))];
    let mut logs = BTreeMap::new();
    for (name, of_partition) in &index.partitions {
        let log = Log::new(index, *name, of_partition);
        OF_PARTITIONS
            .iter()
            .for_each(|(check, function)| add(check, function(&log), &|| context(index, &log)));
        as_in_kafka.push(("clients/offsets/2", offsets::lookups_find_the_first_record_on_all_nodes(&log)));
        let unread = log.unread();
        if unread > 0 {
            unverified.push(format!("{unread} acknowledged records of {log} were never read; read each partition to its end after the last write"));
        }
        logs.extend((!index.transactions.all.is_empty()).then_some((*name, log)));
    }
    let observed = Observed::new(index, logs);
    for (check, function) in OF_EACH_TRANSACTION {
        let (mut first, mut explained) = (Ok(()), Ok(()));
        for one in index.transactions.all.iter().filter(|one| one.late_end.is_none()) {
            let Err(mut anomaly) = function(one, observed.reads(one)) else { continue };
            let Some(metadata) = skipped_marker(one, &anomaly, operations) else {
                first = Err(anomaly);
                break;
            };
            anomaly.found = format!(
                "{}; {}-{} may have had no leader when it ended",
                anomaly.found, metadata.topic, metadata.partition
            );
            explained = explained.and(Err(anomaly));
        }
        add(check, first, &Vec::new);
        as_in_kafka.push((check.clause, explained));
    }
    as_in_kafka.push(("transactions/safety/1", transactions::aborted_transactions_are_listed(&observed)));
    OF_TRANSACTIONS.iter().for_each(|(check, function)| add(check, function(&observed), &Vec::new));
    for group in index.groups.values() {
        let heartbeat = group.consumer_heartbeats.iter().find(|one| !one.is_failed());
        for (check, function) in
            if heartbeat.is_some() { OF_CONSUMER_GROUPS } else { OF_CLASSIC_GROUPS }.iter().chain(OF_GROUPS)
        {
            add(check, function(index, group), &|| heartbeat.iter().map(|one| one.at).collect());
        }
        as_in_kafka.extend(commits::no_join_hides_a_commit(&observed, group));
    }
    OF_CLUSTERS.iter().for_each(|(check, function)| add(check, function(index), &Vec::new));
    if !operations.iter().any(|operation| operation.is_ok() && operation.op.as_fault().is_none()) {
        unverified.push("no operation succeeded".to_owned());
    }
    found.sort_by_key(|(order, _)| *order);
    let anomalies: Vec<Anomaly> =
        found.into_iter().map(|(_, anomaly)| anomaly).chain(after_late_ends(&observed)).collect();
    as_in_kafka.retain(|(clause, _)| anomalies.iter().all(|anomaly| anomaly.clause != *clause));
    let warnings = as_in_kafka
        .into_iter()
        .filter_map(|(clause, checked)| Some(Anomaly { clause, ..*checked.err()? }))
        .collect();
    Findings { anomalies, unverified, warnings, cycles: cycles::find(&observed) }
}

/// A skipped marker explains only what consumers saw in its partition, after the producer's next transaction began.
fn skipped_marker<'a>(
    transaction: &Transaction<'a>,
    anomaly: &Anomaly,
    operations: &[Operation<Op>],
) -> Option<&'a Metadata> {
    let next = transaction.next_start?;
    let mut shown = anomaly.operations.iter().map(|at| &operations[*at]).filter(|one| one.ended() >= next);
    shown.find_map(|read| {
        transaction.leaderless.iter().copied().find(|it| super::leaderless::decides(it, &read.op))
    })
}

/// The anomalies that a late EndTxn explains. Every broker has them below transaction version 2, so they must hide no others.
fn after_late_ends(observed: &Observed<'_>) -> Vec<Anomaly> {
    let first = |(check, function): &(Check, fn(&Transaction<'_>, &Reads) -> Checked)| {
        observed.index.transactions.all.iter().find_map(|one| {
            let (end, _) = one.late_end?;
            let anomaly = function(one, observed.reads(one)).err()?;
            let found = format!(
                "{}. A late EndTxn of {} had the same epoch (KAFKA-17754)",
                anomaly.found, end.op.transaction
            );
            let expected = format!(
                "{}. This needs transaction.version 2, in which each transaction has its own epoch",
                anomaly.expected
            );
            Some(Anomaly { clause: check.clause, found, expected, ..*anomaly })
        })
    };
    OF_EACH_TRANSACTION.iter().filter_map(first).collect()
}

/// The topic's settings, the partition's leaders, and its deletions.
fn context(index: &Index<'_>, log: &Log<'_>) -> Vec<usize> {
    let settings = index
        .topics
        .get(log.topic())
        .into_iter()
        .flat_map(|topic| topic.creations.iter().chain(&topic.changes).chain(&topic.descriptions));
    let leaders = log.leaders.values().map(|one| one.at);
    settings
        .map(|one| one.at)
        .chain(leaders)
        .chain(log.operations.deletions.iter().map(|one| one.at))
        .collect()
}
