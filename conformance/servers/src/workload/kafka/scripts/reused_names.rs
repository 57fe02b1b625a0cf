//! A script about what a broker keeps under a topic's name: the checkpoints of its log, its producers and its transactions.

use highwater_conformance_history::kafka::{EARLIEST, LATEST};
use highwater_core::batch::BatchBuilder;
use highwater_wire::messages::FetchRequest;

use super::cleanup::{COMPACT, SEGMENTS};
use super::records::batch_from;
use super::script::Script;
use super::topics::{NO_ROLL_BY_AGE, SET};
use super::transactions::Producer;
use crate::client::now;
use crate::workload::scripts::{Stage, Step, eventually, same};

/// The first batch of an idempotent producer, which goes to both topics with a name.
struct Repeated {
    producer: i64,
    batch: Vec<u8>,
}

/// Leaves a log whose start, cleaner offset, recovery point and high watermark have all moved, at each node.
async fn create_former(s: &mut Script) -> Step<Repeated> {
    let (mut aborted, producer) = (Producer::newest(s).await?, s.producer_id().await?);
    let nodes = s.client.shared.context.nodes();
    s.create_segmented_on(Some(&nodes), &[(COMPACT[0].0, "compact,delete"), COMPACT[1]]).await?;
    for (offset, key) in (0..).zip(["x", "x", "y", "y", "z"]) {
        s.append(s.produce_one(key), offset).await?;
    }
    eventually!(s, "the keys of the former topic", s.keys(false).await?, "x y z".to_owned());
    let batch = batch_from(BatchBuilder::default().producer(producer, 0, 0), "a", &[now()]);
    s.append(s.produce(batch.clone()), 5).await?;
    aborted.write(s, "aborted").await?;
    aborted.end(s, false).await?;
    s.await_stable().await?;
    s.ok("the former topic", s.delete_records(3)).await?;
    Ok(Repeated { producer, batch })
}

/// The new topic has the same keys among its settings, since Kafka 4.3.1 may give it the others at a restart. It avoids the lost
/// node, where Kafka keeps the checkpoints of a log that it finds to be stray.
async fn replace(s: &mut Script, repeated: &Repeated, keys: &str) -> Step {
    s.ok("the former topic", s.delete_topic()).await?;
    let node = s.running_nodes(Stage::NodeLost)[0];
    let mut topic = s.assigned_topic(vec![vec![s.id_of(node)]]);
    topic.configs = s.topic(1, 1, &[(COMPACT[0].0, "delete"), COMPACT[1], SEGMENTS, NO_ROLL_BY_AGE]).configs;
    s.begin_topic(topic).await?;
    for (offset, key) in (0..).zip(keys.split(' ')) {
        let request = if offset == 0 { s.produce(repeated.batch.clone()) } else { s.produce_one(key) };
        // The lost node's last Metadata still has the former topic.
        s.node = Some(node);
        s.append(request, offset).await?;
    }
    Ok(())
}

async fn check(s: &mut Script, repeated: &Repeated, keys: &str) -> Step {
    let (start, end) = (s.offset(EARLIEST).await?, keys.split(' ').count() as i64);
    s.attempt.same_data("the start of a log whose name was used before", start, 0)?;
    eventually!(s, "the end of a log whose name was used before", s.offset(LATEST).await?, end);
    same("the keys of a log whose name was used before", s.keys(true).await?.as_str(), keys)?;
    let aborted =
        s.read("all records", FetchRequest { isolation_level: 1, ..s.fetch(0) }).await?.aborted_transactions;
    same("the aborted transactions of a new topic", aborted.unwrap_or_default(), Vec::new())?;
    let producers = s.producers().await?.into_iter().map(|it| it.0);
    same("the producers of a new topic", producers.collect(), vec![repeated.producer])?;
    s.append(s.produce_one("last"), end).await
}

/// Two topics are deleted and created again just before the restart. One new log is shorter than the former one's start, and the
/// other is longer than all of it.
pub(super) async fn reused_names(s: &mut Script) -> Step {
    const SHORT: &str = "a b";
    const LONG: &str = "a a b b c c d d e e f";
    let mut short = s.other("short");
    let (of_long, of_short) = tokio::try_join!(create_former(s), create_former(&mut short))?;

    s.await_stage(Stage::LastMoment).await?;
    tokio::try_join!(replace(s, &of_long, LONG), replace(&mut short, &of_short, SHORT))?;

    s.await_stage(Stage::Restarted).await?;
    tokio::try_join!(check(s, &of_long, LONG), check(&mut short, &of_short, SHORT))?;
    s.ok("another policy", s.alter(SET, COMPACT[0].0, COMPACT[0].1)).await?;
    eventually!(
        s,
        "the keys below a former cleaner offset",
        s.keys(false).await?,
        "a b c d e f last".to_owned()
    );
    Ok(())
}
