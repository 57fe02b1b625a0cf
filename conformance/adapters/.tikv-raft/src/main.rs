//! Conformance adapter for tikv's `raft`. It implements version 1 of `specs/adapter.md`.
//!
//! | act | in the library |
//! |---|---|
//! | `expire` | `RawNode::campaign`; a leader has no such timer because `check_quorum` is off |
//! | `beat` | `RawNode::ping`, which sends heartbeats on a leader; a follower waits |
//! | `append` | `RawNode::propose`, on a leader only |
//! | `deliver` | `RawNode::step` |
//! | `view` | the state of `RawNode::raft`, and the disk |
//!
//! After each act, every `Ready` is handled as the library requires. Entries and hard state are written, and
//! flushed if `must_sync` is set, before the messages that depend on them are sent. There is no clock and no
//! randomness.
//!
//! The `production` argument selects TiKV's configuration: `pre_vote`, `check_quorum` with its leases, and
//! multiple entries per message. `expire` on a leader then ticks it for one election timeout.
//!
//! After `build-live`, the nodes run on their own ticks in simulated time ([`live`]). The seed picks the
//! library's options and whether the group uses snapshots, asynchronous writes, leadership transfers and
//! membership changes. With the `lease-reads` argument, reads use `ReadOnlyOption::LeaseBased` and the suite
//! finds stale reads.
//!
//! The adapter does not use `request_snapshot`, priorities or group commit. It does not support `wipe`,
//! because reusing an id with a blank disk is not allowed.

mod disk;
mod live;
mod protocol;
mod world;

use std::io::{self, BufRead, Write};

use protocol::{Answer, Request};
use world::World;

fn main() -> io::Result<()> {
    let has = |argument| std::env::args().any(|word| word == argument);
    let mut world = World::new(has("production"), has("lease-reads"));
    for line in io::stdin().lock().lines() {
        let request: Request = serde_json::from_str(&line?)?;
        let is_last = request.act == "bye";
        let answer = Answer::new(request.id, world.act(&request));
        let mut out = io::stdout().lock();
        writeln!(out, "{}", serde_json::to_string(&answer)?)?;
        out.flush()?;
        if is_last {
            break;
        }
    }
    Ok(())
}
