//! Spawning a task without compiling tokio's task machinery for each future.

use std::pin::Pin;

use tokio::task::JoinHandle;

/// Like `tokio::spawn`, at the cost of one more allocation and an indirect call on each poll.
pub fn spawn(future: impl Future<Output = ()> + Send + 'static) -> JoinHandle<()> {
    spawn_boxed(Box::pin(future))
}

#[inline(never)]
fn spawn_boxed(future: Pin<Box<dyn Future<Output = ()> + Send>>) -> JoinHandle<()> {
    tokio::spawn(future)
}
