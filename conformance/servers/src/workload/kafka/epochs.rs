//! Uses up the epochs of a few transactional ids during the faults, for [the scripts](super::scripts)
//! about the last one.
//!
//! Each epoch takes a write of the coordinator, so only a single broker has the time.

use highwater_wire::Str;
use highwater_wire::messages::InitProducerIdRequest;

use super::client::{Client, Failure, TIMEOUT, check};
use super::commits::{TRANSACTION_KEY, find_coordinator};
use super::txn_producer::{INIT_STABLE, LONG_TIMEOUT_MS};
use super::{Kafka, TRANSACTION_REPLICAS};

const NAME: &str = "ager";

/// The last epoch that a producer gets. The next is only for markers.
pub(super) const LAST_EPOCH: i16 = i16::MAX - 1;

/// How many requests are pipelined at most.
const WINDOW: i16 = 100;

/// Requests that were given up may still take this many epochs.
const MARGIN: i16 = 5 * WINDOW;

pub(super) fn aged_ids(client: &Client) -> [Str; 3] {
    [1, 2, 3].map(|number| format!("{}aged-{number}", client.shared.context.prefix).as_str().into())
}

/// Takes some more epochs after `epoch`, but none after `goal`. Returns the last.
pub(super) async fn advance(client: &mut Client, id: &Str, epoch: i16, goal: i16) -> Result<i16, Failure> {
    let node = find_coordinator(client, id, TRANSACTION_KEY).await?;
    let request = InitProducerIdRequest {
        transactional_id: Some(id.clone()),
        transaction_timeout_ms: LONG_TIMEOUT_MS,
        ..Default::default()
    };
    let (mut sent, mut last) = (Vec::new(), Ok(epoch));
    for _ in 0..goal.saturating_sub(epoch).min(WINDOW) {
        sent.push(client.send(node, request.clone(), INIT_STABLE).await?);
    }
    for request in sent {
        let response = request.response(TIMEOUT).await?;
        last = check(response.error_code).map(|()| response.producer_epoch);
    }
    last
}

pub(super) fn start(kafka: &mut Kafka) {
    let (support, context) = (kafka.shared.support(), &kafka.shared.context);
    let has_script =
        support.is_current && support.version_2 && context.settings.contains_key(TRANSACTION_REPLICAS);
    if has_script && context.nodes().len() == 1 {
        kafka.spawn(NAME.to_owned(), true, run);
        kafka.shared.context.statuses.exempt(NAME);
    }
}

async fn run(mut client: Client) {
    let [first, second, third] =
        aged_ids(&client).map(|id| age(Client::new(NAME, &client.shared, client.rng.fork()), id));
    tokio::join!(first, second, third);
}

async fn age(mut client: Client, id: Str) {
    let (mut epoch, goal) = (0, LAST_EPOCH - MARGIN);
    while epoch < goal {
        client.pause(60).await;
        epoch = advance(&mut client, &id, epoch, goal).await.unwrap_or(epoch);
    }
}
