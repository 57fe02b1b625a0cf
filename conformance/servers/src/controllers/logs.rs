//! Reads the epochs of controllers, and the logs of their leaders, as an observer.

use highwater_conformance_suite::scenario::{Member, Role};
use highwater_conformance_suite::targets::{Entry, Fault, NodeView};
use highwater_core::batch::batches;
use highwater_wire::messages::fetch::response::PartitionData as Fetched;

use crate::probe::position;
use crate::wire::{Listener, Wire, describe_quorum, if_any};

/// No node has this id.
const OBSERVER: i32 = 1000;

/// The last epoch and the end offset of a log.
pub(super) type End = (i32, i64);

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

    /// The end of the log, if a node leads, has committed all of it, and every voter has it.
    pub(super) async fn common_end(&mut self, node: Member) -> Result<Option<End>, Fault> {
        let response = self.send_to(node, Listener::Controller, &describe_quorum(), i16::MAX, None).await;
        let topics = if_any(response)?.into_iter().flat_map(|response| response.topics);
        let quorum = topics.flat_map(|topic| topic.partitions).find(|it| it.error_code == 0);
        let quorum =
            quorum.filter(|it| it.current_voters.iter().all(|one| one.log_end_offset == it.high_watermark));
        Ok(quorum.filter(|it| it.high_watermark > 0).map(|it| (it.leader_epoch, it.high_watermark)))
    }

    /// A node's state, with its log from the record before `start` on if it leads.
    pub(super) async fn controller_view(
        &mut self,
        node: Member,
        start: End,
    ) -> Result<Option<NodeView>, Fault> {
        let unsigned = |number: i64| u64::try_from(number).unwrap_or(0);
        let entry = |epoch: i32| Entry { epoch: unsigned(epoch.into()), value: None };
        // The response to a fetch in an old epoch names the current one.
        let fenced = self.observe(node, 1, (0, 0)).await?.filter(|it| it.current_leader.leader_epoch > 0);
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
                let batch = batch
                    .map_err(|error| Fault::Broken(format!("{node} returns an invalid batch: {error}")))?;
                let header = batch.header();
                let next = header.base_offset + i64::from(header.last_offset_delta) + 1;
                view.log.extend((end.1..next).map(|_| entry(header.leader_epoch)));
                end = (header.leader_epoch, next);
            }
            if end == from {
                return Ok(Some(NodeView {
                    committed: unsigned(fetched.high_watermark.max(start.1)),
                    ..view
                }));
            }
        }
        Ok(Some(other))
    }
}
