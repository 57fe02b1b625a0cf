//! Checks the offsets reported to consumers: the log end, timestamp lookups and leader epochs.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::{error_name, tried};
use crate::checks::Observation;
use crate::checks::clients::offsets::{EndOffset, FetchedRecord, Lookup, PositionValidation};
use crate::checks::isr::Exchange;
use crate::play::End;
use crate::play::cluster::Player;
use crate::play::environment::{HasEnvironment, LOOK, not_yet, polled};
use crate::scenario::Member;
use crate::targets::Fault;
use crate::targets::cluster::application::Position;
use crate::targets::probe::{ProbeRequest, ProbeResponse};

/// Interval between end offset requests. A new leader's high watermark lags only until its followers have
/// fetched.
const PACE: Duration = Duration::from_millis(3);

/// Earlier responses for a topic.
#[derive(Default)]
pub(super) struct Reported {
    end: i64,
    /// By offset.
    records: BTreeMap<i64, Position>,
    /// The leader epoch returned by each timestamp's lookup.
    epochs: BTreeMap<i64, i32>,
}

impl Reported {
    /// Checks an end offset. `acknowledged` is the end of all records acknowledged to producers.
    pub(super) fn end(&mut self, node: Member, end: i64, acknowledged: i64) -> Result<(), End> {
        EndOffset { node, end, reported: self.end, acknowledged }.check()?;
        self.end = end;
        Ok(())
    }

    /// Checks the timestamps and epochs of the records returned to a consumer.
    pub(super) fn records(&mut self, records: &[Position]) -> Result<(), End> {
        let mut floor = -1;
        for &record in records {
            let first = *self.records.entry(record.offset).or_insert(record);
            FetchedRecord { record, first, floor }.check()?;
            floor = floor.max(record.epoch);
        }
        Ok(())
    }

    /// Checks the result of looking up a record's timestamp.
    pub(super) fn lookup(
        &mut self,
        node: Member,
        records: &[Position],
        time: i64,
        response: Position,
    ) -> Result<(), End> {
        let epoch_before = self.epochs.insert(time, response.epoch);
        Ok(Lookup { node, records, time, response, epoch_before }.check()?)
    }
}

impl Player {
    pub(super) fn offsets_hold(&mut self, topic: &str) -> Result<(), End> {
        let mut acknowledged = self.history.acknowledged_end(topic).cast_signed();
        if self.history.may_lose(topic) {
            self.memory.reported.remove(topic);
            acknowledged = 0;
        }
        let pace = if self.is_simulated { LOOK / 5 } else { PACE };
        let mut refused = BTreeSet::new();
        let (node, end) = self.wait_at(pace, |player| player.first_end(topic, &mut refused))?;
        self.reported(topic).end(node, end, acknowledged)?;
        self.wait(|player| player.lookups_hold(topic))
    }

    /// Returns the end offset from the first node that reports it as the leader. A node may lead before its
    /// Metadata says so, so one that earlier `refused` as a follower and now responds counts as the leader.
    fn first_end(&mut self, topic: &str, refused: &mut BTreeSet<Member>) -> Result<(Member, i64), End> {
        let mut last = not_yet(format!("no node that leads {topic}"), "a leader that gives the end offset");
        for node in self.environment.in_touch() {
            let leads = refused.contains(&node)
                || polled(self.leader_at(node, topic))?.is_ok_and(|leader| leader == node);
            let answer = self.applications()?.lookup(node, topic, None);
            let follows = error_name(&answer) == Some("NOT_LEADER_OR_FOLLOWER");
            match polled(tried(node, "ListOffsets", answer))? {
                Ok(end) if leads => return Ok((node, end.offset)),
                Err(_) if follows => drop(refused.insert(node)),
                Err(not_yet) if leads => last = not_yet,
                _ => {}
            }
        }
        Err(last)
    }

    fn reported(&mut self, topic: &str) -> &mut Reported {
        self.memory.reported.entry(topic.to_owned()).or_default()
    }

    fn lookups_hold(&mut self, topic: &str) -> Result<(), End> {
        let node = self.route(topic)?;
        let records = tried(node, "Fetch", self.applications()?.positions(topic))?;
        self.reported(topic).records(&records)?;
        for time in records.iter().map(|record| record.time).filter(|time| *time >= 0) {
            let answer = tried(node, "ListOffsets", self.applications()?.lookup(node, topic, Some(time)))?;
            self.reported(topic).lookup(node, &records, time, answer)?;
        }
        let lasts: BTreeMap<i32, i64> = records.iter().map(|record| (record.epoch, record.offset)).collect();
        for (epoch, last) in lasts.range(0..) {
            self.epoch_holds(node, topic, *epoch, *last)?;
        }
        Ok(())
    }

    /// Checks the epoch's end offset for a consumer that has read offset `last`.
    fn epoch_holds(&mut self, node: Member, topic: &str, epoch: i32, last: i64) -> Result<(), End> {
        let question =
            ProbeRequest::EndOffset { topic: topic.to_owned(), epoch: epoch.into(), current: None };
        let answer = match self.environment.system.probes().map(|probes| probes.ask(node, &question)) {
            // Consumers also manage without this request.
            None | Some(Err(Fault::Unsupported(_))) => return Ok(()),
            Some(Ok(ProbeResponse::Refused { error })) => Err(Fault::Refused(error)),
            Some(answer) => answer,
        };
        let response = &tried(node, "OffsetForLeaderEpoch", answer)?;
        Ok(PositionValidation { exchange: Exchange { node, request: &question, response }, last }.check()?)
    }
}
