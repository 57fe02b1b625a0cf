//! The wall clock. Timeouts use the driver's monotonic time; timestamps and everything compared with them use this.

use highwater_core::Instant;
use highwater_log::disk::Disk;

use crate::node::Node;

impl<D: Disk> Node<D> {
    /// Tells the node that the wall clock shows `wall_ms` (milliseconds since 1970) at `now`. Call it before
    /// each step: the wall clock jumps when it is set and when the machine wakes from sleep. No timeout changes.
    pub fn set_clock(&mut self, now: Instant, wall_ms: i64) {
        self.config.set_clock(now, wall_ms);
        self.metadata.quorum.set_clock(now, wall_ms);
    }
}
