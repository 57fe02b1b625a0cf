//! A log's bounds, published to other threads.

use highwater_core::Offset;

use crate::sync::{AtomicBool, AtomicI64, Ordering};

/// A log's high watermark and end, as last published by its owner.
///
/// - Every read has `high_watermark <= end`, and the high watermark never decreases between reads.
///
/// To ensure this, the owner raises the end before the high watermark, and a reader loads the high watermark
/// before the end. If the high watermark must decrease (an unclean election lost committed records), no
/// ordering works, so the owner retires this instance and publishes a new one.
#[derive(Debug)]
#[deprecated(note = "no server reads a log from another thread; use `Log::view`")]
pub struct Published {
    end: AtomicI64,
    high_watermark: AtomicI64,
    retired: AtomicBool,
}

/// A log's high watermark and end.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct Bounds {
    /// Records below this offset are committed.
    pub high_watermark: Offset,
    /// The log end offset, which is at least the high watermark.
    pub end: Offset,
}

impl Published {
    /// Publishes these bounds, capping the high watermark at the end.
    pub fn new(bounds: Bounds) -> Self {
        Self {
            end: AtomicI64::new(bounds.end),
            high_watermark: AtomicI64::new(bounds.high_watermark.min(bounds.end)),
            retired: AtomicBool::new(false),
        }
    }

    /// Returns the bounds, or `None` if this instance was retired and the caller must get its replacement.
    pub fn bounds(&self) -> Option<Bounds> {
        let high_watermark = self.high_watermark.load(Ordering::Acquire);
        let end = self.end.load(Ordering::Acquire);
        (!self.retired.load(Ordering::Acquire)).then_some(Bounds { high_watermark, end })
    }

    /// Sets the end after an append or a truncation. To truncate below the high watermark, the owner must
    /// [`Published::retire`] this instance instead.
    pub fn set_end(&self, end: Offset) {
        debug_assert!(
            end >= self.high_watermark.load(Ordering::Relaxed),
            "the end stays above the high watermark"
        );
        self.end.store(end, Ordering::Release);
    }

    /// Raises the high watermark. The value is clamped between the previous high watermark and the end.
    pub fn raise_high_watermark(&self, high_watermark: Offset) {
        // Only the owner stores, so what it loads is what it stored last.
        let end = self.end.load(Ordering::Relaxed);
        let before = self.high_watermark.load(Ordering::Relaxed);
        self.high_watermark.store(high_watermark.min(end).max(before), Ordering::Release);
    }

    /// Retires this instance before the high watermark decreases. Its holders must get the replacement.
    pub fn retire(&self) {
        self.retired.store(true, Ordering::Release);
    }
}
