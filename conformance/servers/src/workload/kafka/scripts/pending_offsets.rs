//! Compares the offsets that several transactions have pending with a model.

use highwater_wire::ErrorCode;
use highwater_wire::messages::TxnOffsetCommitRequest;

use super::script::Script;
use super::transactions::Producer;
use crate::workload::scripts::{Stage, Step, same};

const PRODUCERS: usize = 3;
const STEPS: usize = 20;

/// A partition's offsets. Each write has a higher one than the last.
#[derive(Default)]
struct Model {
    committed: Option<i64>,
    pending: [Option<i64>; PRODUCERS],
}

impl Model {
    async fn check(&self, group: &mut Script) -> Step {
        let committed = self.committed.unwrap_or(-1);
        let (step, code, stable) = match self.pending.iter().any(Option::is_some) {
            true => ("a stable offset while another is pending", ErrorCode::UNSTABLE_OFFSET_COMMIT, -1),
            false => ("a stable offset while none is pending", ErrorCode::NONE, committed),
        };
        let found = group.gets(step, group.fetch_offset(true), code).await?;
        same(step, found.first().map(|it| it.1), Some(stable))?;
        let found = group.ok("any offset", group.fetch_offset(false)).await?;
        same(
            "the last offset written among the committed ones",
            found.first().map(|it| it.1),
            Some(committed),
        )
    }
}

/// Transactions write one offset, and commit or abort in any order, among plain commits and deletions.
pub(super) async fn random_pending_offsets(s: &mut Script) -> Step {
    let mut producers = Vec::new();
    for number in 0..PRODUCERS {
        let mut id = s.other(&number.to_string());
        producers.push((Producer::newest(&mut id).await?, id, false));
    }
    s.create_partitions(2).await?;
    let (mut group, mut model, mut offset) = (s.moving_group("group").await?, Model::default(), 1);
    // The other partition's offset keeps the group.
    group.partition.index = 1;
    for (stage, steps) in [(Stage::Healthy, STEPS), (Stage::Rejoined, STEPS), (Stage::Restarted, 0)] {
        group.await_stage(stage).await?;
        producers.iter_mut().for_each(|it| it.1.disconnect());
        model.check(&mut group).await?;
        let rng = &mut s.client.rng;
        let plan = match steps {
            0 => Vec::from_iter((0..PRODUCERS).filter(|by| producers[*by].2).map(|by| (by, rng.u8(2..7)))),
            _ => Vec::from_iter((0..steps).map(|_| (rng.usize(..PRODUCERS), rng.u8(..10)))),
        };
        for (by, choice) in plan {
            let (producer, id, is_open) = &mut producers[by];
            offset += 1;
            match choice {
                0 => {
                    group.ok("an offset", group.delete_offset()).await?;
                    model = Model::default();
                }
                1 => {
                    group.ok("an offset", group.commit(offset, "")).await?;
                    model.committed = Some(offset);
                }
                2..7 if *is_open => {
                    let commits = choice < 5;
                    producer.end(id, commits).await?;
                    id.await_state(if commits { "CompleteCommit" } else { "CompleteAbort" }).await?;
                    model.committed = model.committed.max(model.pending[by].take().filter(|_| commits));
                    *is_open = false;
                }
                _ => {
                    let request = TxnOffsetCommitRequest {
                        transactional_id: id.name.clone(),
                        group_id: group.name.clone(),
                        ..producer.commit(&group, offset)
                    };
                    group.ok("an offset", request).await?;
                    (model.pending[by], *is_open) = (Some(offset), true);
                }
            }
            model.check(&mut group).await?;
        }
    }
    Ok(())
}
