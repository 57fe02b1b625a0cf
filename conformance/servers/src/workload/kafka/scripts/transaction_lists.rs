//! A script that lists and describes transactional ids in each lasting state, at every broker.

use highwater_conformance_history::operation::Node;
use highwater_wire::messages::describe_transactions::response::TransactionState;
use highwater_wire::messages::{DescribeTransactionsRequest, ListTransactionsRequest};
use highwater_wire::{ErrorCode, Str};

use super::script::{HOUR_MS, LONG_MS, Script};
use super::transactions::Producer;
use crate::workload::scripts::{Stage, Step, eventually, same, sorted};

const LASTING: [&str; 4] = ["Empty", "Ongoing", "CompleteCommit", "CompleteAbort"];
const PASSING: [&str; 4] = ["PrepareCommit", "PrepareAbort", "PrepareEpochFence", "Dead"];

/// A transactional id, its producer id and its state.
type Listed = (Str, i64, Str);

fn listed(it: &TransactionState) -> Listed {
    (it.transactional_id.clone(), it.producer_id, it.transaction_state.clone())
}

/// What all brokers together list of these ids.
async fn list(
    s: &mut Script,
    ids: &[Str],
    version: i16,
    request: &ListTransactionsRequest,
) -> Step<Vec<Listed>> {
    let mut all = Vec::new();
    for node in s.client.shared.context.nodes() {
        (s.node, s.version) = (Some(node), Some(version));
        let response = s.ok("filters", request.clone()).await?;
        same("the unknown states", response.unknown_state_filters, vec![])?;
        let own = response.transaction_states.into_iter().filter(|it| ids.contains(&it.transactional_id));
        all.extend(own.map(|it| (it.transactional_id, it.producer_id, it.transaction_state)));
    }
    Ok(sorted(all))
}

/// What a node says of these ids, without those that another one coordinates.
async fn describe(s: &mut Script, node: Node, ids: &[Str]) -> Step<Vec<TransactionState>> {
    s.node = Some(node);
    let request = DescribeTransactionsRequest { transactional_ids: ids.to_vec() };
    let mut all = s.whole("several ids", request).await?.transaction_states;
    same("the described ids", sorted(all.iter().map(|it| &it.transactional_id)), sorted(ids))?;
    all.retain(|it| it.error_code != ErrorCode::NOT_COORDINATOR.0);
    Ok(all)
}

/// Each id is known to exactly one broker, with the same description after a restart.
pub(super) async fn transaction_lists(s: &mut Script) -> Step {
    s.create_partitions(1).await?;
    let mut described = Vec::new();
    for (state, timeout_ms) in LASTING.into_iter().zip(LONG_MS..) {
        let one = &mut s.other(&state.to_lowercase());
        let mut producer = Producer::new(one, state != "CompleteCommit", timeout_ms).await?;
        if state != "Empty" {
            one.ok("a partition", producer.add(one)).await?;
        }
        if state.starts_with("Complete") {
            producer.end(one, state == "CompleteCommit").await?;
        }
        described.push(one.await_state(state).await?);
    }
    let ids: Vec<_> = described.iter().map(|it| it.transactional_id.clone()).collect();
    let producer_ids = vec![described[3].producer_id, described[0].producer_id];
    let states = |names: &[&'static str]| ListTransactionsRequest {
        state_filters: names.iter().copied().map(Str::from_static).collect(),
        ..Default::default()
    };
    let pattern =
        |text: &str| ListTransactionsRequest { transactional_id_pattern: Some(text.into()), ..states(&[]) };
    let older = |duration_filter| ListTransactionsRequest { duration_filter, ..states(&[]) };
    // A filter, the version of its request, and the places in `LASTING` of the ids that pass it.
    let filters: [(&str, i16, ListTransactionsRequest, &[usize]); 10] = [
        ("no filter in version 0", 0, states(&[]), &[0, 1, 2, 3]),
        ("no filter", 2, states(&[]), &[0, 1, 2, 3]),
        ("complete states", 0, states(&LASTING[2..]), &[2, 3]),
        ("passing states", 2, states(&PASSING), &[]),
        (
            "producer ids",
            0,
            ListTransactionsRequest { producer_id_filters: producer_ids, ..states(&[]) },
            &[0, 3],
        ),
        ("any duration", 1, older(0), &[0, 1, 2, 3]),
        // An id without a transaction has the start time -1.
        ("a long duration", 1, older(24 * HOUR_MS), &[0]),
        ("a pattern with alternatives", 2, pattern(".*-empty|.*-complete|.*abort"), &[0, 3]),
        ("a pattern for the end of an id", 2, pattern("ongoing"), &[]),
        ("a pattern for the start of an id", 2, pattern(&s.name), &[]),
    ];
    for stage in [Stage::Healthy, Stage::Restarted] {
        s.await_stage(stage).await?;
        for (name, version, request, places) in &filters {
            let expected = sorted(places.iter().map(|place| listed(&described[*place])));
            eventually!(
                s,
                &format!("the ids for {name}"),
                &list(s, &ids, *version, request).await?,
                &expected
            );
        }
        eventually!(
            s,
            "the descriptions at all brokers",
            &{
                let mut all = Vec::new();
                for node in s.client.shared.context.nodes() {
                    all.extend(describe(s, node, &ids).await?);
                }
                all.sort_by_key(|it| ids.iter().position(|id| *id == it.transactional_id));
                all
            },
            &described
        );
    }
    s.gets("an invalid pattern", pattern("("), ErrorCode::INVALID_REGULAR_EXPRESSION).await?;

    let (step, code, node) = ("an empty id", ErrorCode::INVALID_REQUEST, s.client.any_node());
    let (producer, nameless) = (Producer::default(), &mut s.fork());
    (nameless.name, nameless.node) = (Str::default(), Some(node));
    nameless
        .gets(step, DescribeTransactionsRequest { transactional_ids: vec![Str::default()] }, code)
        .await?;
    nameless.node = Some(node);
    nameless.gets(step, producer.add(nameless), code).await?;
    nameless.node = Some(node);
    producer.try_end(nameless, step, false, code).await.map(drop)
}
