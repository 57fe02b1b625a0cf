//! The [scripts](crate::workload::scripts) of Kafka's protocol. Each has a topic, a group and a transactional id to itself.

mod cleanup;
mod cluster;
mod consumer_groups;
mod groups;
mod lost_broker;
mod offsets;
mod records;
mod requests;
mod script;
mod several;
mod topics;
mod transactions;

use std::time::Duration;

use highwater_conformance_history::kafka::Op;
use highwater_wire::messages::ProduceRequest;

use super::Kafka;
use super::client::Failure;
use crate::workload::nemesis::RECOVERY;
use crate::workload::scripts::{self, Attempt, Scripted, Table, table};
use crate::workload::{Context, Nemesis, Requirement, Stop};
use script::Script;

/// The version of Produce in Kafka 4.1. Earlier releases differ in many error codes.
const CURRENT_PRODUCE: i16 = 13;

const RECORDS: Requirement = ("clients/responses/1", "that writes, reads and lookups get Kafka's responses");
const CLEANUP: Requirement = (
    "clients/responses/2",
    "that retention and compaction remove what the topic's settings say, and no more",
);
const TOPICS: Requirement = ("clients/responses/3", "that requests about topics get Kafka's responses");
const GROUPS: Requirement = ("clients/responses/4", "that requests about groups get Kafka's responses");
const TRANSACTIONS: Requirement =
    ("clients/responses/5", "that requests about transactions get Kafka's responses");

impl Scripted for Kafka {
    type Script = Script;

    const SCRIPTS: Table<Script> = table! {
        RECORDS => records::{versions, leader_epochs, fetch_limits, fetch_session, validation, sequences};
        RECORDS => records::{invalid_writes, special_offsets};
        RECORDS => several::{several_partitions};
        CLEANUP => cleanup::{segment_age, compaction_deadline};
        CLEANUP => cleanup::{retention, compaction, compaction_lag, producer_expiry};
        TOPICS => topics::{creation, settings, deletion, automatic_creation};
        TOPICS => topics::{topic_names, replaced_settings};
        TOPICS => several::{several_topics};
        TOPICS => cluster::{brokers, pages, cluster_default};
        TOPICS => lost_broker::{offline_partitions, pending_reassignments, minimum_isr};
        GROUPS => several::{several_groups};
        GROUPS => groups::{missing_group, waiting_members, other_protocol};
        GROUPS => consumer_groups::{assignors, classic_members, full_group};
        GROUPS => offsets::{commits, offset_expiry};
        GROUPS => groups::{rebalances, static_member, rebalance_timeout, session_timeout};
        GROUPS => consumer_groups::{reconciliation, static_consumer, subscriptions, revocation_timeout, migration};
        TRANSACTIONS => transactions::{version_1, version_2, producer_epochs, pending_offsets};
        TRANSACTIONS => transactions::{interleaving, transaction_timeout, retried_markers, resumed_markers};
        TRANSACTIONS => transactions::{invalid_transactions};
    };

    const PATIENCE: Duration = RECOVERY;

    fn context(&self) -> &Context<Op> {
        &self.shared.context
    }

    fn script(&self, name: &str, attempt: Attempt) -> Script {
        Script::new(self.client("script"), name, attempt)
    }
}

pub(super) async fn run(kafka: &Kafka, nemesis: &mut Nemesis<'_, Op>) -> Result<(), Stop> {
    let mut client = kafka.client("script");
    let (node, is_clean) = (client.any_node(), client.rng.bool());
    let version = async || {
        client.version::<ProduceRequest>(node, i16::MAX).await.map_err(|failure| failure.to_string())
    };
    if nemesis.until("the brokers' API versions", version).await? < CURRENT_PRODUCE {
        client.leave_out("scripts", &Failure::Unsupported("Produce v13"));
        return Ok(());
    }
    scripts::run(kafka, nemesis, is_clean).await
}
