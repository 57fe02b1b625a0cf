//! DescribeTransactions (KIP-664): the state of transactional ids that this broker coordinates.

use highwater_core::transaction::{Transactions, by_topic};
use highwater_wire::acl::ResourceType;
use highwater_wire::messages::describe_transactions::response::{TopicData, TransactionState};
use highwater_wire::messages::{DescribeTransactionsRequest, DescribeTransactionsResponse};
use highwater_wire::{ErrorCode, Str};

use super::{Call, Handled, budget};
use crate::transaction::{self, error_code};

/// Answers DescribeTransactions.
pub(super) async fn respond(
    call: Call<'_>,
    request: DescribeTransactionsRequest,
) -> Handled<DescribeTransactionsResponse> {
    budget::repeats(call.header.api, request.transactional_ids.iter())?;
    let mut transaction_states = Vec::new();
    for id in request.transactional_ids {
        if let Err(error) = call.access.transactional_id(&id) {
            transaction_states.push(TransactionState {
                error_code: error.0,
                transactional_id: id,
                ..Default::default()
            });
            continue;
        }
        let partition = call.context.state.transactions.partition(&id);
        transaction_states.push(transaction::look(call.context, partition, |core| describe(core, id)).await?);
    }
    for state in &mut transaction_states {
        state.topics.retain(|of| call.access.includes(ResourceType::Topic, &of.topic));
    }
    Ok(DescribeTransactionsResponse { transaction_states, ..Default::default() })
}

fn describe(core: &Transactions, transactional_id: Str) -> TransactionState {
    let found = core.describe(&transactional_id).map_err(|error| error_code(error, true));
    let topic = |(name, partitions): (&str, _)| TopicData { topic: name.into(), partitions };
    match found.and_then(|found| found.ok_or(ErrorCode::TRANSACTIONAL_ID_NOT_FOUND)) {
        Ok(metadata) => TransactionState {
            error_code: 0,
            transactional_id,
            transaction_state: Str::from_static(metadata.state.name()),
            transaction_timeout_ms: metadata.timeout_ms,
            transaction_start_time_ms: metadata.start_timestamp_ms,
            producer_id: metadata.producer_id,
            producer_epoch: metadata.producer_epoch,
            topics: by_topic(&metadata.partitions).into_iter().map(topic).collect(),
        },
        Err(error) => TransactionState { error_code: error.0, transactional_id, ..Default::default() },
    }
}
