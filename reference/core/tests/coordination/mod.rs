//! Black-box tests of the coordination core: one transcript per behaviour, random requests checked against a
//! naive tree, and snapshots taken while transactions continue. `.ci/zookeeper-tree` sends the same requests
//! to a real ZooKeeper.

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
