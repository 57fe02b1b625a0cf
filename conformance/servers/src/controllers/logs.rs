//! Reads the epochs of controllers, and the logs of their leaders, as an observer.

use std::fmt::Display;

use highwater_conformance_suite::scenario::{Member, Role};
use highwater_conformance_suite::targets::{Entry, Fault, NodeView};
use highwater_core::Uuid;
use highwater_core::batch::{ControlRecord, RecordBatch, batches};
use highwater_wire::messages::fetch::response::PartitionData as Fetched;

use crate::probe::position;
use crate::wire::Wire;

/// No node has this id.
const OBSERVER: i32 = 1000;

/// The last epoch and the end offset of a log.
pub(super) type End = (i32, i64);

/// A replica's node id and directory id.
pub(super) type Key = (i32, Uuid);

/// The offset and the voters of each VotersRecord.
pub(super) type VoterSets = Vec<(u64, Vec<Key>)>;

fn voter_sets(batch: &RecordBatch<'_>) -> Result<VoterSets, Box<dyn std::error::Error>> {
    let (mut sets, kind) = (Vec::new(), ControlRecord::Voters(Vec::new()).key());
    for record in batch.header().is_control().then(|| batch.records()).transpose()?.into_iter().flatten() {
        let record = record?;
        if record.key == Some(&kind)
            && let ControlRecord::Voters(voters) = ControlRecord::decode(&record)?
        {
            sets.push((
                record.offset.try_into()?,
                voters.iter().map(|it| (it.key.id.0, it.key.directory)).collect(),
            ));
        }
    }
    Ok(sets)
}

impl Wire {
    async fn observe(
        &mut self,
        node: Member,
        epoch: i32,
        (last, offset): End,
    ) -> Result<Option<Fetched>, Fault> {
        match self.fetch_metadata(node, position(epoch, offset, last), OBSERVER).await {
            Err(Fault::InDoubt(_)) => Ok(None),
            fetched => fetched.map(Some),
        }
    }

    /// A node's state, with its log from the record before `start` on if it leads.
    pub(super) async fn controller_view(
        &mut self,
        node: Member,
        start: End,
    ) -> Result<Option<(NodeView, VoterSets)>, Fault> {
        let unsigned = |number: i64| u64::try_from(number).unwrap_or(0);
        let entry = |epoch: i32| Entry { epoch: unsigned(epoch.into()), value: None };
        // The response to a fetch in an old epoch names the current one.
        let fenced = self.observe(node, 1, (0, 0)).await?.filter(|it| it.current_leader.leader_epoch >= 0);
        let Some(fenced) = fenced else { return Ok(None) };
        let (epoch, leader) =
            (fenced.current_leader.leader_epoch, self.member(fenced.current_leader.leader_id)?);
        let other = NodeView {
            role: if leader.is_some_and(|it| it != node) { Role::Follower } else { Role::Unattached },
            epoch: unsigned(epoch.into()),
            leader: leader.filter(|it| *it != node),
            voted: None,
            log_start: unsigned(start.1 - 1),
            log: vec![entry(start.0)],
            committed: unsigned(start.1),
        };
        // One that has resigned names itself too, and refuses the fetch.
        let (mut view, mut end) = (NodeView { role: Role::Leader, leader, ..other.clone() }, start);
        let invalid =
            |error: &dyn Display| Fault::Broken(format!("{node} returns an invalid batch: {error}"));
        let mut sets = Vec::new();
        while leader == Some(node) {
            let Some(fetched) = self.observe(node, epoch, end).await?.filter(|it| it.error_code == 0) else {
                break;
            };
            if fetched.diverging_epoch.end_offset >= 0 {
                let (last, offset) = end;
                return Err(Fault::Violated(format!(
                    "{}: found {node}, leader of epoch {epoch}, without offset {} of epoch {last}; expected it to keep that record",
                    if end == start { "kraft/safety/5" } else { "kraft/safety/2" },
                    offset - 1
                )));
            }
            let from = end;
            for batch in batches(fetched.records.as_deref().unwrap_or_default()) {
                let batch = batch.map_err(|error| invalid(&error))?;
                sets.extend(voter_sets(&batch).map_err(|error| invalid(&error))?);
                let header = batch.header();
                let next = header.base_offset + i64::from(header.last_offset_delta) + 1;
                view.log.extend((end.1..next).map(|_| entry(header.leader_epoch)));
                end = (header.leader_epoch, next);
            }
            if end == from {
                view.committed = unsigned(fetched.high_watermark.max(start.1));
                return Ok(Some((view, sets)));
            }
        }
        Ok(Some((other, Vec::new())))
    }
}
