//! The damage that Kafka notices in the files of a broker that has stopped cleanly. It does not check the records of a partition then.

use highwater_conformance_history::kafka::Op;
use highwater_conformance_history::operation::Node;

use super::Kafka;
use super::admin::{describe, metadata_records, set_configs};
use super::client::{Client, TIMEOUT};
use super::settings::{SNAPSHOT_BYTES, USUAL_SNAPSHOT_BYTES};
use crate::workload::corruption::Corruption;
use crate::workload::files::damage;
use crate::workload::schedule::FAILOVER;
use crate::workload::{Completed, Nemesis, Reason, Stop, Workload};

/// A setting that has no effect with this value, or with one bit of it flipped.
const KEY: &str = "max.compaction.lag.ms";
const VALUE: &str = "7351982640913570";

/// So many records make a snapshot due.
const PADDING: usize = 100;

pub(super) const LOST_INDEXES: &str = "lost-indexes";

/// The reads and lookups that follow show whether the node has rebuilt them.
pub(super) fn remove_indexes(client: &mut Client, nemesis: &Nemesis<'_, Op>, node: Node) -> Result<(), Stop> {
    let mut completed = nemesis.can_corrupt();
    let what = "segments that lose indexes";
    // Kafka 2.2 goes on with empty indexes, and then returns aborted records.
    let rebuilds_all = client.shared.support().is_current;
    if completed.is_ok()
        && nemesis
            .change_files(node, what, |files| damage::remove_indexes(files, rebuilds_all, &mut client.rng))?
            == 0
    {
        completed = Err("no segment under {{dir}} has an index with Kafka's name".into());
    }
    client.shared.context.statuses.record_sequence(LOST_INDEXES, completed.err());
    Ok(())
}

/// Flips a bit of a topic's setting in a node's latest metadata snapshot.
pub(super) async fn damage_snapshot(kafka: &Kafka, nemesis: &mut Nemesis<'_, Op>) -> Result<(), Stop> {
    let context = &kafka.shared.context;
    let bytes = context.settings.get(SNAPSHOT_BYTES).and_then(|it| it.parse().ok());
    let completed = match nemesis.can_corrupt() {
        Err(why) => Err(why),
        _ if !kafka.shared.support().is_current => Err("it needs the APIs of Kafka 4.1".into()),
        // Larger clusters take longest as it is.
        _ if context.nodes().len() > 2 && !context.is_alone
            || bytes.is_none_or(|it: u32| it >= USUAL_SNAPSHOT_BYTES) =>
        {
            Err(Reason::needs("a small cluster with frequent metadata snapshots"))
        }
        Ok(()) => play(kafka, nemesis).await?,
    };
    context.statuses.record_sequence("damaged-snapshot", completed.err());
    Ok(())
}

fn is_snapshot(name: &str) -> bool {
    name.ends_with(".checkpoint") && name.starts_with('0')
}

async fn play(kafka: &Kafka, nemesis: &mut Nemesis<'_, Op>) -> Result<Completed, Stop> {
    nemesis.show("damaged files");
    kafka.await_health(nemesis).await?;
    let (mut client, partition, context) =
        (kafka.client("admin"), &kafka.partitions[0], &kafka.shared.context);
    let node = client.any_node();
    if let Err(failure) =
        set_configs(&mut client, node, partition.name.clone(), &[(KEY, VALUE.to_owned())]).await
    {
        return Ok(Err(format!("setting {KEY}: {failure}").into()));
    }
    let files = nemesis.files(node);
    let is_saved = async || {
        let padding =
            metadata_records(&format!("{}tail", context.prefix), PADDING, context.recorder.now() / 1000);
        // The node may be removing a snapshot that is being read.
        client.ask(node, padding, i16::MAX, TIMEOUT).await.is_ok()
            && files
                .as_ref()
                .is_some_and(|it| matches!(damage::find(&**it, is_snapshot, VALUE.as_bytes()), Ok(Some(_))))
    };
    if !nemesis.wait_for(FAILOVER, is_saved).await? {
        return Ok(Err("no metadata snapshot with Kafka's name got a new setting".into()));
    }
    let read =
        async || match describe(&mut client, node, partition, KEY).await.map_err(|it| it.to_string())? {
            found if found.starts_with(&VALUE[..VALUE.len() - 1]) => Ok(format!("{KEY}={found}")),
            // A node may lag.
            found => Err(format!("it returns {found}")),
        };
    let corruption = Corruption {
        node,
        file: ("metadata snapshot", is_snapshot),
        value: VALUE,
        expected: &format!("{KEY}={VALUE}"),
    };
    let played = corruption.play(nemesis, read).await?;
    kafka.await_health(nemesis).await.map(|()| played)
}
