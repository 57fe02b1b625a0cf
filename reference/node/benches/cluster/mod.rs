//! The test cluster, on real disks in a temporary directory.

#[allow(dead_code, reason = "the tests use the rest")]
#[path = "../../tests/node/cluster/driver.rs"]
mod driver;
#[allow(dead_code, reason = "the tests use the rest")]
#[path = "../../tests/node/cluster/requests.rs"]
pub(crate) mod requests;

use std::path::PathBuf;
use std::time::Duration;

use highwater_core::quorum::ReplicaKey;
use highwater_core::{NodeId, Uuid};
use highwater_log::disk::RealDisk;
use highwater_node::message::TopicPartition;
use highwater_node::{Node, NodeConfig, Role, Roles};

pub(crate) type Cluster = driver::Cluster<RealDisk>;

fn root() -> PathBuf {
    std::env::temp_dir().join(format!("highwater-node-{}", std::process::id()))
}

fn disk(id: i32) -> RealDisk {
    RealDisk::open(root().join(id.to_string())).expect("a directory")
}

/// Removes the cluster's directory when it is dropped.
pub(crate) struct Scratch;

impl Drop for Scratch {
    fn drop(&mut self) {
        std::fs::remove_dir_all(root()).expect("a directory that can be removed");
    }
}

impl Cluster {
    /// Starts nodes 0, 1, ..., each a broker and a controller.
    pub(crate) fn start(count: i32, adapt: impl Fn(&mut NodeConfig)) -> (Scratch, Self) {
        let key = |id: i32| ReplicaKey { id: NodeId(id), directory: Uuid(0x1000 + id as u128) };
        let voters: Vec<ReplicaKey> = (0..count).map(key).collect();
        let (scratch, mut cluster) = (Scratch, Self::new(Duration::from_micros(100)));
        (cluster.flushes_elsewhere, cluster.keeps_requests) = (true, false);
        for key in &voters {
            let mut config =
                NodeConfig::new(key.id, Roles::COMBINED, "figures", key.directory, voters.clone());
            config.default_replication_factor = 1;
            adapt(&mut config);
            Node::format(&config, &disk(key.id.0)).expect("formatted");
            cluster.configs.insert(key.id, config);
            cluster.open(key.id.0);
        }
        cluster.settle();
        (scratch, cluster)
    }

    /// Starts a node on a newly opened disk, as a new process would.
    pub(crate) fn open(&mut self, id: i32) {
        self.disks.insert(NodeId(id), disk(id));
        self.restart(id).expect("opened");
        self.disks.clear();
    }

    pub(crate) fn stop(&mut self, id: i32) {
        self.shut_down(id, Duration::from_secs(60));
        assert_eq!(self.stopped.get(&NodeId(id)).and_then(Option::as_ref), None, "{id} failed");
        self.remove(id);
    }

    pub(crate) fn create_topic(&mut self, name: &str, count: i32, replicas: i16) -> Vec<TopicPartition> {
        let made = self.create(0, requests::new_topic(name, count, replicas), count);
        let last = made[made.len() - 1];
        self.run_until("all replicas", Duration::from_secs(60), |cluster| {
            cluster.nodes.values().filter(|node| node.replica(last).is_some()).count() == replicas as usize
        });
        made
    }

    pub(crate) fn led_by(&self, id: i32) -> usize {
        self.nodes[&NodeId(id)].replicas().filter(|replica| replica.role == Role::Leader).count()
    }
}

/// The resident memory of this process in bytes, or 0 if unknown.
pub(crate) fn memory() -> u64 {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:"));
    line.and_then(|line| line.split_whitespace().next()?.parse::<u64>().ok())
        .map_or(0, |kibibytes| kibibytes << 10)
}

/// The number of files that this process has open, or 0 if unknown.
pub(crate) fn files() -> usize {
    std::fs::read_dir("/proc/self/fd").map_or(0, Iterator::count)
}
