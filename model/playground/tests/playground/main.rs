//! Tests the engine and the server. `.ci/playground` tests the page.

mod engine;
mod server;
