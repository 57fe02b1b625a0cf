//! Every record must handle arbitrary bytes without panicking or allocating from an unchecked length. This is
//! a separate binary because it counts the process's allocations.

#[path = "records/samples.rs"]
mod samples;

use std::alloc::System;

use cap::Cap;
use highwater_jute::{Acl, decode};
use samples::samples;

#[global_allocator]
static ALLOCATOR: Cap<System> = Cap::new(System, usize::MAX);

/// Returns the total number of bytes that `run` allocates.
fn allocated<T>(run: impl FnOnce() -> T) -> usize {
    let before = ALLOCATOR.total_allocated();
    drop(run());
    ALLOCATOR.total_allocated() - before
}

#[test]
fn no_damage_panics_or_allocates_beyond_the_input() {
    let huge = i32::MAX.to_be_bytes();
    assert_eq!(allocated(|| decode::<Vec<u8>>(&huge)), 0);
    assert_eq!(allocated(|| decode::<Vec<Acl>>(&huge)), 0);

    let mut rng = fastrand::Rng::with_seed(7);
    let mut refused = 0;
    for (name, reader, bytes) in samples() {
        let mut check = |bytes: &[u8]| {
            let allocated = allocated(|| refused += usize::from(reader(bytes).is_err()));
            // A vector element takes at least 4 bytes encoded and up to 56 in memory. Each record is also
            // written and read again.
            let limit = 1024 + 64 * bytes.len();
            assert!(allocated <= limit, "{name} allocates {allocated} bytes for {bytes:02x?}");
        };
        for end in 0..bytes.len() {
            check(&bytes[..end]);
        }
        for _ in 0..500 {
            let mut damaged = bytes.clone();
            for _ in 0..rng.usize(1..4) {
                let at = rng.usize(..damaged.len());
                let extreme = [0, 1, 0x7f, 0x80, 0xff][rng.usize(..5)];
                damaged[at] = if rng.bool() { rng.u8(..) } else { extreme };
            }
            check(&damaged);
        }
    }
    assert!(refused > 1000, "damage is seen: {refused}");
}
