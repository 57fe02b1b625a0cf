//! A script whose writes fill several batches of a coordinator at once, while no other script writes.

use super::script::Script;
use super::transactions::Producer;
use crate::workload::kafka::commits::{GROUP_KEY, TRANSACTION_KEY};
use crate::workload::scripts::{Stage, Step, same, together};

/// So many names of this length fill several batches of 16 KiB.
const WRITERS: usize = 12;
const NAME_BYTES: usize = 9000;

/// Each kind of write comes from all writers at once. A later write would set going one that is stuck.
pub(super) async fn quiet_bursts(s: &mut Script) -> Step {
    s.needs_transactions()?;
    s.create_group(1).await?;
    let (of_ids, of_groups) = (s.transaction_coordinator().await?, s.coordinator(GROUP_KEY).await?);
    let mut all = Vec::new();
    for number in 0..WRITERS {
        let [mut id, mut group] = [(); 2].map(|()| s.other(&format!("{number:0NAME_BYTES$}")));
        id.take_name_at(of_ids, TRANSACTION_KEY).await?;
        group.take_name_at(of_groups, GROUP_KEY).await?;
        all.push((id, group, Producer::default()));
    }

    s.await_stage(Stage::Quiet).await?;
    macro_rules! burst {
        ($writer:pat => $write:expr) => {{
            let mut writes = Vec::new();
            for $writer in &mut all {
                writes.push($write);
            }
            together(writes).await?;
        }};
    }
    burst!((id, _, producer) => async { Producer::newest(id).await.map(|it| *producer = it) });
    burst!((id, _, producer) => producer.write(id, "a"));
    burst!((id, _, producer) => producer.end(id, true));
    burst!((_, group, _) => group.ok("a burst", group.commit(1, "")));
    burst!((_, group, _) => group.ok("a burst", group.delete_group()));
    for (id, group, _) in &mut all {
        id.await_state("CompleteCommit").await?;
        same("the offsets of a group that was deleted in a burst", group.offsets().await?, vec![])?;
    }
    s.await_stable().await?;
    same("the committed keys", s.keys(true).await?, ["a"; WRITERS].join(" "))
}
