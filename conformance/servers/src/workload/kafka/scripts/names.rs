//! A script with names as people choose them, with capitals and characters that are not ASCII.

use highwater_wire::ErrorCode;

use super::records::batch_of;
use super::script::Script;
use super::transactions::Producer;
use crate::client::now;
use crate::workload::scripts::{Stage, Step, same};

/// Any text may name a group or a transaction, and its case matters.
const IDS: [&str; 3] = ["a:b/c, é😀", "x", "X"];

/// Such a topic keeps its records and settings, and such groups their offsets.
pub(super) async fn unusual_names(s: &mut Script) -> Step {
    let mut topic = s.other("Orders.EU_v2-0");
    topic.create(&[("max.message.bytes", "1000")]).await?;
    let mut groups = Vec::new();
    for (offset, id) in (2..).zip(IDS) {
        let mut group = topic.other(id);
        group.ok("a group", group.commit(offset, id)).await?;
        groups.push((group, offset));
    }
    let writer = &mut groups[0].0;
    let mut producer = Producer::newest(writer).await?;
    producer.write(writer, "k").await?;
    producer.end(writer, true).await?;
    for stage in [Stage::Healthy, Stage::Restarted] {
        topic.await_stage(stage).await?;
        topic.await_stable().await?;
        same("the committed keys", topic.keys(true).await?.as_str(), "k")?;
        let large = topic.produce(batch_of("large", &[now(); 5]));
        topic.gets("a batch above the topic's limit", large, ErrorCode::MESSAGE_TOO_LARGE).await?;
        for (group, offset) in &mut groups {
            group.await_stage(stage).await?;
            same("a group's offsets", group.offsets().await?, vec![*offset])?;
        }
    }
    Ok(())
}
