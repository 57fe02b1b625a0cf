//! A lone node on real log directories, which a test changes while the node is stopped.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use highwater_core::controller::{ControllerRequest, TopicReference};
use highwater_core::partition::Acks;
use highwater_core::quorum::ReplicaKey;
use highwater_core::{NodeId, Offset, Uuid};
use highwater_log::disk::RealDisk;
use highwater_log::files::meta_properties::{self, MetaProperties};
use highwater_log::{MainDirectory, join_log_directories};
use highwater_node::message::TopicPartition;
use highwater_node::{NodeConfig, Roles};

use crate::cluster::driver::Cluster;
use crate::cluster::{fetch_request, fetched, new_topic, produce_request, produced, values_of};
use crate::offsets::{delete_request, deleted};

const MINUTE: Duration = Duration::from_secs(60);

/// The records that each partition serves, by the name of its folder.
pub(super) type Served = BTreeMap<String, Vec<String>>;

pub(super) struct Site {
    home: PathBuf,
    /// `log.dirs`.
    pub(super) directories: Vec<String>,
    pub(super) cluster: Cluster<RealDisk>,
    /// The last directory id or record number.
    serial: u32,
}

impl Site {
    /// Starts a node on the directories `a` and `b`.
    pub(super) fn new(test: &str) -> Self {
        let home = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("{test}-{}", std::process::id()));
        let directories = vec!["a".to_owned(), "b".to_owned()];
        let mut site =
            Self { home, directories, cluster: Cluster::new(Duration::from_millis(1)), serial: 1000 };
        site.start().expect("it starts");
        site
    }

    pub(super) fn path(&self, path: &str) -> PathBuf {
        self.home.join(path)
    }

    /// The path of a folder in whichever directory has it.
    pub(super) fn find(&self, folder: &str) -> String {
        let mut paths = self.directories.iter().map(|directory| format!("{directory}/{folder}"));
        paths.find(|path| self.path(path).exists()).unwrap_or_else(|| panic!("no {folder}"))
    }

    pub(super) fn rename(&self, from: &str, to: &str) {
        fs::create_dir_all(self.path(to).parent().expect("a parent")).expect("made");
        fs::rename(self.path(from), self.path(to)).expect("renamed");
    }

    pub(super) fn copy(&self, from: &str, to: &str) {
        for (path, bytes) in self.files(from) {
            let path = self.path(to).join(path);
            fs::create_dir_all(path.parent().expect("a parent")).expect("made");
            fs::write(path, bytes).expect("written");
        }
    }

    pub(super) fn remove(&self, path: &str) {
        fs::remove_dir_all(self.path(path)).expect("removed");
    }

    /// All files below a path.
    pub(super) fn files(&self, path: &str) -> BTreeMap<PathBuf, Vec<u8>> {
        let (top, mut files) = (self.path(path), BTreeMap::new());
        let mut left = vec![top.clone()];
        while let Some(path) = left.pop() {
            if path.is_dir() {
                left.extend(fs::read_dir(path).expect("listed").map(|entry| entry.expect("listed").path()));
            } else {
                files.insert(
                    path.strip_prefix(&top).expect("below").to_owned(),
                    fs::read(&path).expect("read"),
                );
            }
        }
        files
    }

    /// Whether a segment in one of the node's directories has this record.
    pub(super) fn keeps(&self, value: &str) -> bool {
        let files = self.directories.iter().flat_map(|directory| self.files(directory));
        let mut segments = files.filter(|(path, _)| path.extension().is_some_and(|kind| kind == "log"));
        segments.any(|(_, bytes)| bytes.windows(value.len()).any(|part| part == value.as_bytes()))
    }

    /// Formats the directories that need it, starts the node, and waits until it leads all its partitions.
    pub(super) fn start(&mut self) -> Result<(), String> {
        let mut opened = Vec::new();
        for directory in &self.directories {
            let disk = RealDisk::open(self.home.join(directory)).expect("a directory");
            if meta_properties::load(&disk).expect("read").is_none() {
                self.serial += 1;
                let directory_id = Some(Uuid(self.serial.into()));
                let new = MetaProperties { cluster_id: "c".to_owned(), node_id: NodeId(1), directory_id };
                meta_properties::save(&disk, &new).expect("formatted");
            }
            let identity = meta_properties::load(&disk).expect("read").expect("formatted");
            opened.push((disk, identity));
        }
        let (disk, _) = join_log_directories(&opened[0], &opened[1..], MainDirectory::default())?;
        let voters = vec![ReplicaKey { id: NodeId(1), directory: Uuid::ZERO }];
        let id = opened[0].1.directory_id.expect("an id");
        let mut config = NodeConfig::new(NodeId(1), Roles::COMBINED, "c", id, voters);
        config.metadata_snapshot_bytes = 2_000;
        self.cluster.configs.insert(NodeId(1), config);
        self.cluster.disks.insert(NodeId(1), disk);
        let started = self.cluster.restart(1);
        self.cluster.disks.clear();
        started.map_err(|error| error.to_string())?;
        self.cluster.run_until("it leads", MINUTE, |cluster| {
            let (node, mut hosted) = (cluster.node(1), cluster.node(1).image().hosted_by(NodeId(1)));
            !node.fenced()
                && hosted
                    .all(|(topic, partition)| cluster.leader(TopicPartition { topic, partition }).is_some())
        });
        Ok(())
    }

    pub(super) fn stop(&mut self) {
        self.cluster.shut_down(1, MINUTE);
        self.cluster.remove(1);
    }

    /// Stops the node, lets `change` work on its directories, and starts it.
    pub(super) fn restart_after(&mut self, change: impl FnOnce(&mut Self)) {
        self.stop();
        change(self);
        self.start().expect("it starts");
    }

    /// The error of a start that must fail and change nothing.
    pub(super) fn refusal(&mut self) -> String {
        let before = self.files("");
        let refusal = self.start().expect_err("a refusal");
        assert!(self.files("") == before, "something changed before: {refusal}");
        refusal
    }

    pub(super) fn reported(&self, text: &str) -> bool {
        self.cluster.reports.iter().any(|(_, report)| report.contains(text))
    }

    /// Creates a topic with two partitions, and fills it.
    pub(super) fn create(&mut self, topic: &str) {
        let partitions = self.cluster.create(1, new_topic(topic, 2, 1), 2);
        self.cluster.run_until("leaders", MINUTE, |cluster| {
            partitions.iter().all(|id| cluster.leader(*id).is_some())
        });
        self.fill(topic);
    }

    pub(super) fn delete(&mut self, topic: &str) {
        let request = ControllerRequest::DeleteTopics(vec![TopicReference::Name(topic.to_owned())]);
        self.cluster.controller_request(1, request).expect("a response");
    }

    /// Appends three records to each partition, and deletes all but the last two.
    pub(super) fn fill(&mut self, topic: &str) {
        let topic = self.cluster.node(1).image().topic_id(topic).expect("a topic");
        for id in [0, 1].map(|partition| TopicPartition { topic, partition }) {
            let values = [1, 2, 3].map(|n| format!("record {}.", self.serial + n));
            self.serial += 3;
            let request = produce_request(id, Acks::All, &values.each_ref().map(String::as_str));
            let start = produced(self.cluster.ask(1, request)).expect("acknowledged") + 1;
            assert_eq!(deleted(self.cluster.ask(1, delete_request(id, Some(start), 30_000))), Ok(start));
        }
    }

    pub(super) fn served(&mut self) -> Served {
        let hosted: Vec<_> = self.cluster.node(1).image().hosted_by(NodeId(1)).collect();
        let mut served = Served::new();
        for id in hosted.into_iter().map(|(topic, partition)| TopicPartition { topic, partition }) {
            let node = self.cluster.node(1);
            let name = format!("{}-{}", node.image().topics()[&id.topic].name, id.partition);
            let start: Offset = node.replica(id).expect("a replica").log.start();
            let (answer, bytes) = fetched(self.cluster.ask(1, fetch_request(id, start, 0)));
            assert_eq!(answer.error, None, "{name}");
            // The first batch may begin before the start.
            let values = values_of(&bytes);
            let count = usize::try_from(answer.high_watermark - start).expect("a count");
            served.insert(name, values[values.len() - count..].to_vec());
        }
        served
    }
}

impl Drop for Site {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.home);
    }
}
