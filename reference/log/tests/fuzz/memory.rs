//! Limits on a decoder's memory and time for one input.

use std::alloc::System;
use std::time::{Duration, Instant};

use cap::Cap;

#[global_allocator]
static ALLOCATOR: Cap<System> = Cap::new(System, usize::MAX);

/// The fixed allocation budget of a run, including the harness's disks and buffers.
const BYTES_FIXED: usize = 16 << 20;
/// The additional budget per byte of input.
const BYTES_EACH: usize = 1000;
/// Far longer than any run takes, even on a busy machine.
const TIME: Duration = Duration::from_secs(5);

/// Runs a target, and prints the input if the target panics or exceeds its limits.
pub(crate) fn limited(name: &str, input: &[u8], run: fn(&[u8])) {
    let (before, began) = (ALLOCATOR.total_allocated(), Instant::now());
    let outcome = std::panic::catch_unwind(|| run(input));
    let (allocated, took) = (ALLOCATOR.total_allocated() - before, began.elapsed());
    let text: String = input.iter().map(|byte| format!("{byte:02x}")).collect();
    assert!(outcome.is_ok(), "{name} panics on {text}");
    assert!(
        allocated <= BYTES_FIXED + BYTES_EACH * input.len(),
        "{name} allocates {allocated} bytes for {text}"
    );
    assert!(took < TIME, "{name} takes {took:?} for {text}");
}
