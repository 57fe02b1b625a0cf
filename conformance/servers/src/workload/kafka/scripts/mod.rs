//! The [scripts](crate::workload::scripts) of Kafka's protocol. Each has a topic, a group and a transactional id to itself.

mod acls;
mod adding_replicas;
mod admin_requests;
mod admin_results;
mod authorization;
mod broker_settings;
mod bursts;
mod cleaner_passes;
mod cleanup;
mod cluster;
mod cluster_denials;
mod codec_formats;
mod compacted_logs;
mod compaction_gaps;
mod connections;
mod consumer_groups;
mod controllers;
mod credentials;
mod descriptions;
mod distant_logs;
mod drawn_settings;
mod envelopes;
mod epoch_ends;
mod expiry;
mod features;
mod fetches;
mod follower_sessions;
mod followers;
mod frames;
mod group_assignments;
mod group_changes;
mod group_codes;
mod group_failover;
mod group_fences;
mod group_joins;
mod group_leftovers;
mod group_metadata;
mod group_refusals;
mod group_responses;
mod group_timers;
mod groups;
mod indexes;
mod internal_logs;
mod isr;
mod isr_changes;
mod large_offsets;
mod large_passes;
mod listings;
mod log_starts;
mod logs;
mod lost_broker;
mod lowered_limits;
mod malformed_batches;
mod markers;
mod mixed_permissions;
mod moves;
mod names;
mod neighbours;
mod odd_reads;
mod offsets;
mod old_transactions;
mod own_settings;
mod pairs;
mod pending_offsets;
mod principals;
mod producer_limits;
mod producer_snapshots;
mod producer_states;
mod purgatory;
mod quorum;
mod quotas;
mod random_consumers;
mod raw_connection;
mod recorded;
mod records;
mod releases;
mod reloads;
mod requests;
mod response_fields;
mod reused_names;
mod revocations;
mod rewrites;
mod roles;
mod rolled_partitions;
mod script;
mod segment_bounds;
mod session_transitions;
mod setting_values;
mod several;
mod slow_coordinators;
mod slow_readers;
mod stable_groups;
mod stale_names;
mod steadiness;
mod stored_keys;
mod stored_transactions;
mod stored_values;
mod throttling;
mod topics;
mod transaction_clocks;
mod transaction_failover;
mod transaction_lists;
mod transaction_races;
mod transaction_requests;
mod transaction_states;
mod transaction_versions;
mod transaction_writes;
mod transactional_offsets;
mod transactions;
mod uncommitted_records;
mod uniform_assignor;

use std::time::Duration;

use highwater_conformance_history::kafka::Op;

use super::Kafka;
use super::client::Failure;
use crate::workload::nemesis::RECOVERY;
use crate::workload::scripts::{self, Attempt, Scripted, Table, table};
use crate::workload::{Context, Nemesis, Requirement, Stop};
pub(super) use acls::{Acl, creating_acls, deleting_acls};
pub(super) use broker_settings::other_settings;
pub(super) use cluster::BROKER;
pub(super) use requests::Request;
pub(super) use script::LONG_MS;
use script::Script;
pub(super) use topics::{APPEND, DELETE, NO_ROLL_BY_AGE, PREFERRED, SET, UNCLEAN};

const RECORDS: Requirement = ("clients/responses/1", "that writes, reads and lookups get Kafka's responses");
const CLEANUP: Requirement = (
    "clients/responses/2",
    "that retention and compaction remove what the topic's settings say, and no more",
);
pub(super) const TOPICS: Requirement =
    ("clients/responses/3", "that requests about topics get Kafka's responses");
pub(super) const GROUPS: Requirement =
    ("clients/responses/4", "that requests about groups get Kafka's responses");
pub(super) const TRANSACTIONS: Requirement =
    ("clients/responses/5", "that requests about transactions get Kafka's responses");
pub(super) const REPLICAS: Requirement =
    ("clients/responses/9", "that replicas are elected, truncate and catch up as in Kafka");
pub(super) const ACLS: Requirement =
    ("clients/responses/10", "that ACLs allow and deny what they do in Kafka");

impl Scripted for Kafka {
    type Script = Script;

    const SCRIPTS: Table<Script> = table! {
        GROUPS => recorded::{recorded_groups};
        TRANSACTIONS => recorded::{recorded_transactions};
        RECORDS => recorded::{recorded_records};
        TOPICS => recorded::{recorded_topics};
        RECORDS => fetches::{session_partitions, large_responses, redirections};
        RECORDS => purgatory::{waiting_retries, closed_segment, trickling_writes, concurrent_fetches};
        RECORDS => records::{versions, leader_epochs, fetch_limits, fetch_session, validation, sequences};
        RECORDS => records::{invalid_writes, special_offsets};
        RECORDS => several::{several_partitions};
        RECORDS => neighbours::{neighbouring_partitions};
        RECORDS => purgatory::{summed_fetch, stable_fetch, partial_timeout, demoted_fetches};
        RECORDS => uncommitted_records::{uncommitted_reads};
        RECORDS => rewrites::{recompression, append_time, topic_codecs, checked_records, garbled_neighbour};
        RECORDS => producer_snapshots::{remembered_producers};
        RECORDS => producer_states::{random_producers};
        RECORDS => connections::{pipelining, session_updates, large_requests};
        RECORDS => slow_readers::{unread_responses, overtaken_fetches};
        RECORDS => malformed_batches::{unreadable_batches};
        RECORDS => rewrites::{extreme_records};
        RECORDS => codec_formats::{codec_formats, large_payloads};
        RECORDS => names::{unusual_names};
        RECORDS => frames::{invalid_frames, last_writes, last_response};
        GROUPS => frames::{share_heartbeat, streams_heartbeat};
        RECORDS => drawn_settings::{largest_fetch, largest_request};
        RECORDS => odd_reads::{odd_reads};
        RECORDS => epoch_ends::{unwritten_epoch};
        RECORDS => stale_names::{stale_names};
        RECORDS => indexes::{sparse_indexes};
        RECORDS => indexes::{distant_times};
        RECORDS => response_fields::{fetch_fields, replica_ids};
        RECORDS => segment_bounds::{stable_segments};
        RECORDS => rolled_partitions::{closed_partitions, pipelined_rolls};
        RECORDS => throttling::{throttled_producer, throttled_consumer};
        CLEANUP => segment_bounds::{earlier_batches, zero_timestamp, joined_segments};
        CLEANUP => segment_bounds::{young_duplicates, emptied_batches, reopened_segment};
        CLEANUP => segment_bounds::{reloaded_segment, freed_segments};
        CLEANUP => indexes::{full_indexes, reopened_indexes, compacted_times};
        CLEANUP => markers::{empty_transactions};
        CLEANUP => large_passes::{large_pass, full_map};
        CLEANUP => large_offsets::{compacted_gap};
        RECORDS => lowered_limits::{lowered_batch_size};
        CLEANUP => own_settings::{longer_retention, revoked_cleanup, inherited_retention};
        CLEANUP => reused_names::{reused_names};
        CLEANUP => compaction_gaps::{emptied_segments, compacted_backlog, missed_tombstone};
        CLEANUP => cleaner_passes::{delete_horizons, expired_markers, compacted_tail};
        CLEANUP => cleaner_passes::{open_compaction, compacted_epochs, rewritten_batches, similar_keys};
        CLEANUP => log_starts::{copied_start, deleted_epochs, active_aborts, closed_aborts};
        CLEANUP => log_starts::{trimmed_batches, trimmed_transactions, emptied_log, checkpointed_start};
        CLEANUP => log_starts::{dotted_directory};
        CLEANUP => cleanup::{dirty_ratio, overdue_segment, both_policies};
        CLEANUP => cleanup::{segment_age, compaction_deadline};
        CLEANUP => cleanup::{retained_producer, uncommitted_cleanup, former_compaction};
        CLEANUP => compacted_logs::{kept_tombstones, expired_tombstones};
        CLEANUP => cleanup::{retention, compaction, compaction_lag, producer_expiry};
        CLEANUP => cleanup::{sole_segment, compacted_segments};
        TOPICS => setting_values::{list_settings, setting_bounds, shared_minimum};
        TOPICS => setting_values::{default_values};
        TOPICS => topics::{creation, settings, deletion, automatic_creation};
        TOPICS => topics::{topic_names, replaced_settings, many_partitions, discarded_settings};
        TOPICS => reloads::{reloaded_topics};
        TOPICS => descriptions::{described_topics, described_brokers, refused_changes};
        TOPICS => drawn_settings::{default_counts, racks, largest_page};
        TOPICS => features::{features};
        TOPICS => controllers::{controller_listeners};
        TOPICS => envelopes::{envelopes, refused_voters, forwarded_failover};
        TOPICS => lost_broker::{starting_broker};
        TOPICS => admin_requests::{feature_updates, group_settings, resource_results};
        TOPICS => admin_requests::{described_directories, entry_limits};
        TOPICS => listings::{metadata_versions, topic_selections, internal_topics, api_versions};
        TOPICS => admin_results::{creation_results, deletion_versions, election_results, listed_moves};
        TOPICS => credentials::{scram_credentials, disabled_acls, misplaced_sasl};
        TOPICS => quotas::{stored_quotas};
        TOPICS => steadiness::{unmoved_replica};
        TOPICS => several::{several_topics};
        TOPICS => cluster::{brokers, pages, cluster_default, overridden_limits};
        TOPICS => lost_broker::{offline_partitions, pending_reassignments, minimum_isr, fenced_placement};
        REPLICAS => isr_changes::{refused_isr_changes, pending_expansion, abandoned_join};
        REPLICAS => isr_changes::{unheard_follower, fenced_follower, failed_fetches, fetch_backoff};
        REPLICAS => isr_changes::{ineligible_follower};
        REPLICAS => logs::{trimmed_tail, whole_tail};
        REPLICAS => adding_replicas::{frozen_watermark, low_watermarks, repeated_move};
        REPLICAS => logs::{recovered_log, long_tail, short_tail, unreplaced_tail, committed_tail, deleted_backlog};
        REPLICAS => logs::{marker_tail, large_tail, large_offsets};
        REPLICAS => indexes::{truncated_times, truncated_abort};
        REPLICAS => producer_snapshots::{truncated_producer};
        REPLICAS => isr::{lagging_replica, clean_election, eligible_replica, lowered_minimum, enabled_election};
        REPLICAS => isr::{produce_timeouts, bumped_epoch, handover, deposed_leader, partial_move};
        REPLICAS => isr::{deleted_while_waiting};
        REPLICAS => uncommitted_records::{mixed_timeouts, overlapping_deletions};
        REPLICAS => distant_logs::{trimmed_follower, emptied_follower};
        REPLICAS => quorum::{undone_decisions};
        REPLICAS => followers::{uncounted_fetches, follower_pace, idle_follower, diverging_followers};
        REPLICAS => follower_sessions::{follower_session};
        REPLICAS => steadiness::{sole_controller};
        REPLICAS => lost_broker::{crashed_replica};
        REPLICAS => moves::{leader_throttle, follower_throttle, cancelled_move, shrinking_move, returned_replica};
        REPLICAS => quorum::{described_quorum, deposed_controller, missed_metadata, restored_metadata};
        GROUPS => group_metadata::{unequal_members, shared_pattern, consumer_expiry, unchanged_topics};
        GROUPS => group_fences::{classic_fences, consumer_fences};
        GROUPS => revocations::{widened_revocation, abandoned_revocation, static_revocation};
        GROUPS => several::{several_groups};
        GROUPS => neighbours::{neighbouring_offsets};
        GROUPS => groups::{missing_group, waiting_members, other_protocol, rebalance_causes};
        GROUPS => consumer_groups::{assignors, classic_members, full_group, cooperative_upgrade};
        GROUPS => offsets::{commits, offset_expiry, random_offsets, recreated_offsets};
        GROUPS => group_failover::{deposed_group_coordinator, refused_group_writes, inherited_groups};
        GROUPS => group_failover::{timed_out_group_writes, abandoned_group_writes};
        GROUPS => slow_coordinators::{late_assignment, queued_offsets, queued_deletion};
        GROUPS => pairs::{offset_pairs};
        GROUPS => group_joins::{full_classic_group, repeated_requests, absent_instances};
        GROUPS => group_refusals::{invalid_group_requests, wrong_group_coordinator, unreadable_subscription};
        GROUPS => group_refusals::{long_names};
        GROUPS => group_responses::{classic_versions, consumer_fields, subscription_versions, offset_lists};
        GROUPS => group_timers::{silent_members, silent_consumers, renewed_sessions};
        GROUPS => group_timers::{slow_members, longest_timeout};
        GROUPS => group_changes::{converted_members, mixed_successor, ordered_ranges, removed_consumers};
        GROUPS => group_changes::{reloaded_downgrade};
        GROUPS => group_leftovers::{deleted_groups, reused_groups};
        GROUPS => group_leftovers::{expired_groups};
        GROUPS => stable_groups::{stable_groups};
        GROUPS => stored_keys::{stored_keys};
        GROUPS => stored_values::{stored_values, stored_consumers};
        GROUPS => uniform_assignor::{uniform_targets};
        GROUPS => offsets::{subscribed_offsets, stored_lengths, unseen_deletion};
        GROUPS => reloads::{reloaded_groups};
        GROUPS => steadiness::{unrenewed_timers, unstored_generation};
        GROUPS => random_consumers::{random_consumers};
        GROUPS => group_assignments::{delayed_target, group_epochs, awaited_partitions};
        GROUPS => group_assignments::{converting_successors, common_protocols};
        GROUPS => groups::{rebalances, static_member, rebalance_timeout, session_timeout};
        GROUPS => consumer_groups::{reconciliation, static_consumer, subscriptions, revocation_timeout, migration};
        TRANSACTIONS => transactional_offsets::{deleted_pending_offsets};
        TRANSACTIONS => transaction_requests::{listed_transaction, several_markers};
        TRANSACTIONS => transaction_requests::{fenced_versions, undisturbed_transaction};
        TRANSACTIONS => transactions::{version_1, version_2, producer_epochs};
        TRANSACTIONS => transactional_offsets::{pending_offsets, overlapping_offsets, pending_expiry};
        TRANSACTIONS => transactions::{interleaving, transaction_timeout, retried_markers, resumed_markers};
        TRANSACTIONS => transactions::{resumed_abort, invalid_transactions};
        TRANSACTIONS => reloads::{reloaded_transactions};
        TRANSACTIONS => transaction_clocks::{inherited_timeouts, renewed_producer};
        TRANSACTIONS => transaction_failover::{deposed_transaction_coordinator, uncommitted_marker, long_ids};
        TRANSACTIONS => transaction_races::{unverified_offsets};
        TRANSACTIONS => pairs::{transaction_pairs};
        TRANSACTIONS => expiry::{aged_producer};
        TRANSACTIONS => bursts::{quiet_bursts};
        TRANSACTIONS => producer_limits::{first_producer, last_epoch, last_timeout};
        TRANSACTIONS => transaction_lists::{transaction_lists};
        TRANSACTIONS => transaction_versions::{offset_versions, refused_offsets};
        TRANSACTIONS => transaction_writes::{mixed_producers, misdirected_writes};
        TRANSACTIONS => markers::{offset_markers};
        TRANSACTIONS => response_fields::{batched_additions, producer_fields, unverified_epochs};
        TRANSACTIONS => transaction_states::{transaction_states};
        TRANSACTIONS => transaction_races::{refused_markers, prepared_transaction, late_verification};
        TRANSACTIONS => transaction_races::{awaited_markers, partial_markers, unreachable_coordinator};
        TRANSACTIONS => stored_transactions::{stored_transactions};
        TRANSACTIONS => pending_offsets::{random_pending_offsets};
        TRANSACTIONS => transaction_races::{first_writes, isolated_coordinator, growing_transaction, producer_ids};
        TRANSACTIONS => transaction_races::{stalled_transactions};
    };

    const SNAPSHOT_SCRIPT: &str = "restored-metadata";
    const PATIENCE: Duration = RECOVERY;

    /// The recorded sequences are shared out one by one.
    fn is_shared_out(name: &str, requirement: Requirement) -> bool {
        ![TOPICS, REPLICAS].contains(&requirement) && !name.starts_with("recorded-")
    }

    fn context(&self) -> &Context<Op> {
        &self.shared.context
    }

    fn script(&self, name: &str, attempt: Attempt) -> Script {
        Script::new(self.client("script"), name, attempt)
    }

    async fn clean_up(script: Script) {
        script.clean_up().await;
    }
}

/// These come after [`super::last_settings`] has changed the cluster.
pub(super) const LAST_SCRIPTS: Table<Script> = table! {
    GROUPS => expiry::{aged_offsets};
    GROUPS => group_failover::{refused_deletions};
    GROUPS => lowered_limits::{lowered_classic_group_size, lowered_consumer_group_size};
    TRANSACTIONS => expiry::{forgotten_producer};
    TRANSACTIONS => stored_transactions::{oversized_transaction};
    TRANSACTIONS => old_transactions::{old_timeout, old_successor, old_transactions, old_epochs};
};

/// These run while [`super::other_settings`] has changed the cluster.
pub(super) const SETTING_SCRIPTS: Table<Script> = table! {
    RECORDS => broker_settings::{idle_connections, unfinished_requests, session_slots};
    CLEANUP => broker_settings::{early_producer_expiry, lowered_cleaner_backoff};
    TOPICS => broker_settings::{disabled_deletion, disabled_creation};
    TOPICS => admin_results::{cluster_election};
    REPLICAS => broker_settings::{leader_rebalance};
    GROUPS => broker_settings::{initial_delay, group_limits, sole_assignor, migration_policy};
    GROUPS => group_changes::{one_way_migration};
    TRANSACTIONS => broker_settings::{longest_transaction, disabled_verification};
};

/// These run while a single node has an [authorizer](super::authorizer).
pub(super) const ACL_SCRIPTS: Table<Script> = table! {
    ACLS => acls::{acl_filters, invalid_acls, acl_patterns, stored_acls};
    ACLS => authorization::{topic_permissions, group_permissions, transaction_permissions, cluster_permissions};
    ACLS => authorization::{missing_topic_permissions};
    ACLS => principals::{forwarded_principals};
    ACLS => mixed_permissions::{mixed_topics, mixed_offsets, mixed_subscriptions, mixed_groups};
    ACLS => cluster_denials::{cluster_denials};
};

pub(super) async fn run(kafka: &Kafka, nemesis: &mut Nemesis<'_, Op>) -> Result<(), Stop> {
    if !kafka.shared.support().is_current {
        kafka.client("script").leave_out("scripts", &Failure::Unsupported("Produce v13"));
        return Ok(());
    }
    scripts::run(kafka, nemesis).await
}
