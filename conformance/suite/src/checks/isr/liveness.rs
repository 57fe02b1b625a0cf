//! What must come true once faults stop. The player repeats these observations until they pass or time runs
//! out.

use crate::checks::Outcome;
use crate::{checks, ensure};

/// The log ends and high watermarks of a topic's replicas, all of which are in the ISR.
pub(crate) struct ReplicaOffsets<'a> {
    pub(crate) topic: &'a str,
    pub(crate) offsets: &'a [u64],
}

impl ReplicaOffsets<'_> {
    /// The clause that is also violated if the replicas never all join the ISR.
    pub(crate) const CLAUSE: &'static str = "isr/liveness/1";
}

fn replicas_converge(&ReplicaOffsets { topic, offsets }: &ReplicaOffsets<'_>) -> Outcome {
    ensure!(
        offsets.windows(2).all(|pair| pair[0] == pair[1]),
        "equal logs, fully committed",
        "the log ends and high watermarks {offsets:?} of {topic}"
    );
    Ok(())
}

checks! {
    ReplicaOffsets<'_>: ["isr/liveness/1" => replicas_converge];
}
