//! Tests the client against in-process servers, over real sockets.

mod failing_over;
mod groups;
mod serving;
mod support;
