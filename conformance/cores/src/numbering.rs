//! Converts between the cores' ids and offsets and the models' small numbers.

use std::fmt;

use highwater_core::{Epoch, Instant, NO_EPOCH, NodeId};

/// The clock is frozen. The search decides when a timer fires.
pub(crate) const NOW: Instant = Instant(0);

/// The id of the node with this index.
pub(crate) fn id_of(index: u8) -> NodeId {
    NodeId(i32::from(index) + 1)
}

/// The index of the node with this id.
pub(crate) fn index_of(id: NodeId) -> u8 {
    small(id.0 - 1)
}

/// Narrows an offset, a length or another bounded number to the model's type.
pub(crate) fn small(number: impl TryInto<u8, Error: fmt::Debug>) -> u8 {
    number.try_into().expect("the bounds keep numbers small")
}

/// Formats the epoch of the record before an offset, as a suffix such as `@2`.
pub(crate) struct At(pub(crate) Epoch);

impl fmt::Display for At {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.0 == NO_EPOCH { Ok(()) } else { write!(f, "@{}", self.0) }
    }
}
