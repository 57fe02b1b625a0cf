//! High watermarks, and the offsets that consumers may see.

use std::fmt::Display;

use super::Exchange;
use crate::checks::Outcome;
use crate::scenario::Member;
use crate::targets::cluster::ReplicaView;
use crate::targets::probe::{ProbeRequest, ProbeResponse};
use crate::{checks, ensure};

/// A node reports the offsets of its own replica.
pub(crate) struct ReportedReplica<'a> {
    pub(crate) topic: &'a str,
    pub(crate) node: Member,
    pub(crate) replica: ReplicaView,
}

fn high_watermark_is_within_log(&ReportedReplica { topic, node, replica }: &ReportedReplica<'_>) -> Outcome {
    let Some((end, high_watermark)) = replica.log_end.zip(replica.high_watermark) else { return Ok(()) };
    ensure!(
        high_watermark <= end,
        "a high watermark within the log",
        "{topic} at {node} with the high watermark {high_watermark} and the log end {end}"
    );
    Ok(())
}

/// A leader's offsets before and after a step, as far as they are known.
pub struct LeaderOffsets<'a> {
    /// The partition's topic.
    pub topic: &'a str,
    /// The leader.
    pub node: &'a dyn Display,
    /// Its log end.
    pub log_end: Option<(i64, i64)>,
    /// Its high watermark.
    pub high_watermark: Option<(i64, i64)>,
}

impl LeaderOffsets<'_> {
    fn never_falls(&self, name: &str, offsets: Option<(i64, i64)>) -> Outcome {
        let (Self { topic, node, .. }, Some((old, new))) = (self, offsets) else { return Ok(()) };
        ensure!(
            new >= old,
            "it never to fall within an epoch",
            "the {name} of {topic} falling from {old} to {new} at its leader {node}"
        );
        Ok(())
    }
}

fn log_end_never_falls(leader: &LeaderOffsets<'_>) -> Outcome {
    leader.never_falls("log end", leader.log_end)
}

fn high_watermark_never_falls(leader: &LeaderOffsets<'_>) -> Outcome {
    leader.never_falls("high watermark", leader.high_watermark)
}

/// A leader responds to ListOffsets(latest).
pub(crate) struct LatestOffset<'a> {
    pub(crate) exchange: Exchange<'a>,
    /// The highest offset in earlier responses.
    pub(crate) least: i64,
    /// Whether more replicas lost unflushed data than the protocol tolerates.
    pub(crate) may_have_lost_records: bool,
    /// The leader's high watermark after the response, if it is known.
    pub(crate) high_watermark: Option<i64>,
}

fn latest_offset_never_falls(latest: &LatestOffset<'_>) -> Outcome {
    let LatestOffset { exchange, least, may_have_lost_records, high_watermark } = *latest;
    ensure!(
        matches!(*exchange.response, ProbeResponse::Offset { offset, .. }
            if (offset >= least || may_have_lost_records) && high_watermark.is_none_or(|it| offset <= it)),
        "a committed offset of at least {least}, which clients were told before",
        "{exchange}"
    );
    Ok(())
}

/// A leader responds to a consumer's Fetch or ListOffsets.
pub(crate) struct ConsumerRead<'a> {
    pub(crate) exchange: Exchange<'a>,
    /// The leader's high watermark after the response, if it is known.
    pub(crate) high_watermark: Option<i64>,
}

fn reads_below_high_watermark(&ConsumerRead { exchange, high_watermark }: &ConsumerRead<'_>) -> Outcome {
    let end = match (exchange.request, exchange.response) {
        (ProbeRequest::Fetch { offset, .. }, ProbeResponse::Records { values }) if !values.is_empty() => {
            offset + values.len() as i64
        }
        (_, ProbeResponse::Offset { offset, .. }) => *offset,
        _ => return Ok(()),
    };
    ensure!(high_watermark.is_none_or(|it| end <= it), "nothing beyond the high watermark", "{exchange}");
    Ok(())
}

checks! {
    ReportedReplica<'_>: ["isr/commit/1" => high_watermark_is_within_log];
    LeaderOffsets<'_>: ["isr/safety/9" => log_end_never_falls, "isr/read/3" => high_watermark_never_falls];
    LatestOffset<'_>: ["isr/read/3" => latest_offset_never_falls];
    ConsumerRead<'_>: ["isr/read/1" => reads_below_high_watermark];
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checks::Observation;

    #[test]
    fn leader_whose_offsets_fall_is_found() {
        let clause = |log_end, high_watermark| {
            let offsets = LeaderOffsets { topic: "t", node: &Member(1), log_end, high_watermark };
            offsets.check().err().map(|violation| violation.invariant)
        };
        assert_eq!(clause(Some((3, 3)), Some((1, 2))), None);
        assert_eq!(clause(Some((3, 2)), Some((1, 2))), Some("isr/safety/9"));
        assert_eq!(clause(None, Some((2, 1))), Some("isr/read/3"));
    }
}
