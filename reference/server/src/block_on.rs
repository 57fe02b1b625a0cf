//! tokio's scheduler loop, compiled with this crate.

use std::pin::{Pin, pin};

use tokio::runtime::Runtime;

/// Like [`Runtime::block_on`], for a caller that is compiled without optimisation. On a runtime with one thread, `block_on` contains the loop that
/// runs all tasks, and as a generic function it would be compiled at the caller's level.
pub fn block_on<T>(runtime: &Runtime, future: impl Future<Output = T>) -> T {
    let mut output = None;
    run(runtime, pin!(async { output = Some(future.await) }));
    output.expect("the future ran to its end")
}

#[inline(never)]
fn run(runtime: &Runtime, future: Pin<&mut dyn Future<Output = ()>>) {
    runtime.block_on(future);
}
