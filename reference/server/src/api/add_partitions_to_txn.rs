//! AddPartitionsToTxn: from a client for its own transaction (KIP-98), or from a partition leader for several
//! (KIP-890).

use std::sync::Arc;

use highwater_core::controller::{INTERNAL_TOPICS, Image};
use highwater_core::transaction::Partitions;
use highwater_wire::ErrorCode;
use highwater_wire::messages::add_partitions_to_txn::request::AddPartitionsToTxnTransaction;
use highwater_wire::messages::add_partitions_to_txn::response::AddPartitionsToTxnResult;
use highwater_wire::messages::{AddPartitionsToTxnRequest, AddPartitionsToTxnResponse};

use super::{Call, Handled, ResponseAction, budget};
use crate::authorizer::Access;
use crate::transaction::partitions::{self, Adding, OF_BROKERS_SINCE, Results};

/// Hands each transaction to its coordinator.
pub(super) async fn begin(call: Call<'_>, request: AddPartitionsToTxnRequest) -> Handled<ResponseAction> {
    let version = call.header.version;
    let is_client = version < OF_BROKERS_SINCE;
    let mut transactions = request.transactions;
    if is_client {
        transactions.push(AddPartitionsToTxnTransaction {
            transactional_id: request.v3_and_below_transactional_id,
            producer_id: request.v3_and_below_producer_id,
            producer_epoch: request.v3_and_below_producer_epoch,
            verify_only: false,
            topics: request.v3_and_below_topics,
        });
    }
    let topics = transactions.iter().flat_map(|transaction| &transaction.topics);
    budget::partitions(call.header.api, topics.map(|topic| (topic.name.len(), topic.partitions.len())))?;
    budget::repeats(call.header.api, transactions.iter().map(|transaction| &transaction.transactional_id))?;
    let named: Vec<Partitions> = transactions.iter().map(partitions::named).collect();
    let access = call.access.clone();
    let checked = call.context.node.look(move |node| {
        named
            .into_iter()
            .map(|partitions| check(node.image(), partitions, is_client, &access))
            .collect::<Vec<_>>()
    });
    let mut pending = Vec::new();
    for (transaction, checked) in transactions.into_iter().zip(checked.await?) {
        let id = transaction.transactional_id.clone();
        let denial = |error| partitions::results(&partitions::named(&transaction), |_| error);
        let checked = call.access.transactional_id(&id).map_err(denial).and(checked);
        let adding = match checked {
            Ok(named) => partitions::begin(call.context, transaction, named, version).await?,
            Err(results) => Adding::Known(results),
        };
        pending.push((id, adding));
    }
    call.defer::<AddPartitionsToTxnRequest>(async move {
        let mut response = AddPartitionsToTxnResponse::default();
        for (transactional_id, adding) in pending {
            let topic_results = adding.finish().await?;
            if is_client {
                response.results_by_topic_v3_and_below = topic_results;
            } else {
                response
                    .results_by_transaction
                    .push(AddPartitionsToTxnResult { transactional_id, topic_results });
            }
        }
        Ok(response)
    })
}

/// Refuses all partitions if one does not exist or is denied, or if a client names an internal one.
fn check(image: &Image, named: Partitions, is_client: bool, access: &Access) -> Result<Partitions, Results> {
    let error = |(topic, index): &(Arc<str>, i32)| {
        if is_client && INTERNAL_TOPICS.contains(&&**topic) {
            return Some(ErrorCode::TOPIC_AUTHORIZATION_FAILED);
        }
        if let Err(error) = access.topic(topic) {
            return Some(error);
        }
        let found = image.topic_id(topic).and_then(|id| image.partition(id, *index));
        found.is_none().then_some(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION)
    };
    if named.iter().all(|partition| error(partition).is_none()) {
        return Ok(named);
    }
    Err(partitions::results(&named, |partition| {
        error(partition).unwrap_or(ErrorCode::OPERATION_NOT_ATTEMPTED)
    }))
}
