//! The coordination core from outside: transcripts, one behaviour each; random requests against a tree that is as simple as can be; snapshots that are taken while
//! transactions go on. What the real ZooKeeper says to the same requests is seen in `.ci/zookeeper-tree`.

#[cfg(feature = "flaws")]
mod flaws;
mod naive;
mod paths;
mod random;
mod requests;
mod script;
mod sessions;
mod snapshots;
mod world;
