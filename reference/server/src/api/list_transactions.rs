//! ListTransactions (KIP-664, KIP-994, KIP-1152): the transactional ids that this broker coordinates.

use std::collections::BTreeSet;
use std::sync::Arc;

use highwater_core::transaction::{TransactionError, TransactionMetadata, TransactionState, Transactions};
use highwater_wire::acl::ResourceType;
use highwater_wire::messages::list_transactions::response::TransactionState as Listed;
use highwater_wire::messages::{ListTransactionsRequest, ListTransactionsResponse};
use highwater_wire::{ErrorCode, Str};

use super::{Call, Handled};
use crate::pattern::compile;
use crate::server::wall_ms;
use crate::transaction::{self, error_code};

/// States that a filter may name, though no id is ever listed in them.
const TRANSIENT_STATES: [&str; 2] = ["Dead", "PrepareEpochFence"];

/// Which ids to list. An empty set allows all.
struct Filter {
    states: BTreeSet<Str>,
    producer_ids: BTreeSet<i64>,
    started_before_ms: Option<i64>,
}

/// Queries all coordinators on this broker.
pub(super) async fn respond(
    call: Call<'_>,
    request: ListTransactionsRequest,
) -> Handled<ListTransactionsResponse> {
    let refused =
        |error: ErrorCode| Ok(ListTransactionsResponse { error_code: error.0, ..Default::default() });
    let pattern = request.transactional_id_pattern.filter(|pattern| !pattern.is_empty());
    let Ok(pattern) = pattern.map(|text| compile(&text, true).or_else(|_| compile(&text, false))).transpose()
    else {
        return refused(ErrorCode::INVALID_REGULAR_EXPRESSION);
    };
    let filter = Arc::new(Filter {
        states: request.state_filters.into_iter().collect(),
        producer_ids: request.producer_id_filters.into_iter().collect(),
        started_before_ms: (request.duration_filter >= 0).then(|| wall_ms() - request.duration_filter),
    });
    let mut transaction_states = Vec::new();
    for partition in call.context.state.transactions.led() {
        let filter = filter.clone();
        match transaction::look(call.context, Some(partition), move |core| filter.list(core)).await? {
            Ok(listed) => transaction_states.extend(listed),
            // Its leadership is changing, so the list could be incomplete.
            Err(TransactionError::NotCoordinator) => return refused(ErrorCode::COORDINATOR_LOAD_IN_PROGRESS),
            Err(error) => return refused(error_code(error, true)),
        }
    }
    transaction_states
        .retain(|listed| call.access.includes(ResourceType::TransactionalId, &listed.transactional_id));
    if let Some(pattern) = pattern {
        transaction_states.retain(|listed| pattern.is_match(listed.transactional_id.as_bytes()));
    }
    let known = TransactionState::ALL.iter().map(|state| state.name()).chain(TRANSIENT_STATES);
    let unknown = filter.states.iter().filter(|name| known.clone().all(|known| **name != known));
    let unknown_state_filters = unknown.cloned().collect();
    Ok(ListTransactionsResponse { unknown_state_filters, transaction_states, ..Default::default() })
}

impl Filter {
    fn list(&self, core: &Transactions) -> Result<Vec<Listed>, TransactionError> {
        let listed =
            core.list()?.filter(|(_, metadata)| self.allows(metadata)).map(|(id, metadata)| Listed {
                transactional_id: id.into(),
                producer_id: metadata.producer_id,
                transaction_state: Str::from_static(metadata.state.name()),
            });
        Ok(listed.collect())
    }

    fn allows(&self, metadata: &TransactionMetadata) -> bool {
        (self.states.is_empty() || self.states.contains(metadata.state.name()))
            && (self.producer_ids.is_empty() || self.producer_ids.contains(&metadata.producer_id))
            && self.started_before_ms.is_none_or(|before| metadata.start_timestamp_ms < before)
    }
}
