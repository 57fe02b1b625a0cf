//! Committed records are not lost.

use std::collections::{BTreeMap, BTreeSet};

use crate::checks::Outcome;
use crate::scenario::{Member, Value};
use crate::{checks, ensure};

/// A record that was acknowledged with acks=all, or read.
#[derive(Debug)]
pub(crate) struct Committed {
    pub(crate) value: Value,
    pub(crate) acknowledged: bool,
}

/// A consumer reads up to or past the offset of a committed record.
pub(crate) struct Reread<'a> {
    pub(crate) offset: u64,
    pub(crate) committed: &'a Committed,
    /// What it was given at that offset.
    pub(crate) read: Option<&'a Value>,
}

fn record_never_changes(&Reread { offset, committed, read }: &Reread<'_>) -> Outcome {
    let (Committed { value, acknowledged }, Some(read)) = (committed, read) else { return Ok(()) };
    let before = if *acknowledged { "was acknowledged there" } else { "was read there before" };
    ensure!(read == value, "{value}, which {before}", "{read} read at offset {offset}");
    Ok(())
}

fn acknowledged_record_stays(&Reread { offset, committed, read }: &Reread<'_>) -> Outcome {
    let Committed { value, acknowledged } = committed;
    ensure!(
        read.is_some() || !acknowledged,
        "{value}, which was acknowledged there",
        "nothing read at offset {offset}, and more beyond"
    );
    Ok(())
}

fn read_record_stays(&Reread { offset, committed, read }: &Reread<'_>) -> Outcome {
    let Committed { value, acknowledged } = committed;
    ensure!(
        read.is_some() || *acknowledged,
        "{value}, which was read there before",
        "nothing read at offset {offset}, and more beyond"
    );
    Ok(())
}

/// A read at the end of a scenario. The player repeats it until it passes or time runs out.
pub(crate) struct FinalRead<'a> {
    pub(crate) topic: &'a str,
    /// By offset.
    pub(crate) committed: &'a BTreeMap<u64, Committed>,
    pub(crate) read: &'a [(u64, Value)],
}

impl FinalRead<'_> {
    /// The clause that is also violated if no read succeeds.
    pub(crate) const CLAUSE: &'static str = "isr/safety/4";
}

fn records_are_durable(&FinalRead { topic, committed, read }: &FinalRead<'_>) -> Outcome {
    let read: BTreeSet<u64> = read.iter().map(|(offset, _)| *offset).collect();
    for (offset, Committed { value, acknowledged }) in committed {
        let before = if *acknowledged { "acknowledged" } else { "read before" };
        ensure!(
            read.contains(offset),
            "all that was {before}",
            "a consumer of {topic} that is not given {value} at offset {offset}"
        );
    }
    Ok(())
}

/// A member of the latest ISR that has never stopped, at the same instant as its leader.
pub(crate) struct IsrMember<'a> {
    pub(crate) topic: &'a str,
    pub(crate) member: Member,
    pub(crate) log_end: u64,
    /// The leader's.
    pub(crate) high_watermark: u64,
}

fn member_has_committed_records(
    &IsrMember { topic, member, log_end, high_watermark }: &IsrMember<'_>,
) -> Outcome {
    ensure!(
        log_end >= high_watermark,
        "every record below the leader's high watermark, {high_watermark}",
        "{member} in the ISR of {topic} with log end {log_end}"
    );
    Ok(())
}

checks! {
    Reread<'_>: [
        "isr/safety/6" => record_never_changes,
        "isr/safety/3" => acknowledged_record_stays,
        "isr/safety/5" => read_record_stays,
    ];
    FinalRead<'_>: ["isr/safety/4" => records_are_durable];
    IsrMember<'_>: ["isr/safety/1" => member_has_committed_records];
}
