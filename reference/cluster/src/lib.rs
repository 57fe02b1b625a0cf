//! `highwater cluster`: runs a cluster of real processes on one machine. Nodes can be killed, paused and cut
//! off from each other.
//!
//! ```text
//! user ───── keys ───┐                         ┌── process: highwater broker node-1/server.properties
//! script ─── socket ─┴─► supervisor ── signals ┼── process: …
//!                            ▲                 └── process: …
//!              node status ──┘ watch ── client requests ──► each node
//!
//! node 1 ──► proxy (1 to 2) ─► controller of node 2        a cut blocks the proxy
//! node 1 ──► proxy to 2    ──► INTERNAL listener of node 2
//! node 1 ──► proxies (1 to 2) ► coordination server of node 2, without a quorum
//! client ────────────────────► PLAINTEXT listener of node 2     with --message-faults, through a proxy too
//! ```
//!
//! | part | does |
//! |---|---|
//! | [`layout`] | the nodes, and their ports, property files and data directories |
//! | process | reports the state of a node's process, which `highwater-supervisor` runs |
//! | [`links`] | traffic between nodes, and cuts; the proxies come from `highwater-supervisor` |
//! | supervisor | runs commands, and tracks each node's process |
//! | [`control`] | commands over a socket, one line of JSON each |
//! | faults | `highwater cluster fault`: rules for the proxies of `highwater-proxy` |
//! | watch | polls the nodes |
//! | [`state`] | the cluster's state, for the view, JSON and events |
//! | [`view`] | draws the state on a terminal, and handles keys |
//! | [`compare`] | `highwater compare`: times recovery after a controller is killed or paused |
//!
//! # Directory contents
//! `cluster.json` (ids and ports), `node-N/server.properties`, `node-N/data`, `node-N/coordination` (a
//! coordination server's data), `node-N.log`, `control.sock`, `lock`. Without `--dir` the directory is
//! temporary, and removed on exit. Property files are regenerated at each start, from the layout and
//! `--override`.
//!
//! # Invariants
//! - No node outlives the process that started it, even if that process is killed.
//! - A directory has at most one cluster process, which holds its lock.
//! - The view and commands never wait for a node, except for `stop`, which waits at most 20 s.
//! - Without a quorum each broker hosts a coordination server, or `--ensemble M` adds dedicated ones. Either
//!   way the server is killed, paused and cut with its node.
//! - Standard output gets one `HOST:PORT` line per broker once it is serving, and nothing else.
//! - A cut is silent and drops nothing: held data is delivered when the link is healed, or discarded with its
//!   connection.
//!
//! # Differences from a real network
//! - A proxy accepts a connection over a cut link and then stays silent, whereas a network would not respond
//!   at all. A one-way cut holds the bytes in one direction. A network would also lose the acknowledgements
//!   for the other.
//! - A connection that has been held for 30 s is closed, regardless of the operating system's own limits.
//! - Cuts never affect clients.
//! - A broker's proxy identifies nodes by the name in their first request (`node-N`). A peer with any other
//!   name is never cut off.
//!
//! # Not implemented
//! - Loss of single packets, rate limits. Clusters that span several machines.
//! - The view does not scroll. Partitions that do not fit are only counted, and those beyond 200 are not
//!   polled.
//! - Nodes cannot be added to a stored layout.

mod arguments;
pub mod compare;
pub mod control;
mod error;
mod faults;
pub mod layout;
mod ports;
mod process;
mod proxies;
mod run;
mod secure;
pub mod state;
mod status;
mod supervisor;
pub mod view;
mod watch;

pub use arguments::ClusterArguments;
pub use error::ClusterError;
pub use highwater_supervisor::links;
pub use run::run;
