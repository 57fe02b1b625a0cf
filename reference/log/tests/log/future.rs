//! Moves between log directories. The simulated disk is a single directory, so these use real ones, and a copy of them
//! stands for what `kill -9` would leave.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use highwater_core::producer::Producers;
use highwater_core::{NodeId, Uuid};
use highwater_log::disk::{Disk, QueuedDisk, RealDisk};
use highwater_log::files::meta_properties::MetaProperties;
use highwater_log::{Compaction, FutureLog, Log, Replacement, join_directories};

use crate::support::{Directory, NoCodecs, all, batch, open, small};

const NAME: &str = "topic-0";

type Queued = QueuedDisk<RealDisk>;
type Change = fn(&mut Log<Queued>, &Queued);

/// What can happen to a log during its move.
const CHANGES: [Change; 6] = [
    |log, _| append(log, 1, 1),
    |log, _| append(log, 1, 5),
    // The segment ends up with the same size.
    |log, _| {
        log.truncate(log.view().end() - 1).unwrap();
        append(log, 2, 1);
    },
    |log, _| log.forget_before(5).unwrap(),
    |log, _| log.restart(0, 1).unwrap(),
    |log, disk| {
        assert!(log.begin_compaction(&Compaction::default(), 0, log.view().end()).unwrap());
        while !log.compact(&Producers::default(), &NoCodecs).unwrap().is_done {
            disk.wait().unwrap();
        }
    },
];

fn append(log: &mut Log<Queued>, epoch: i32, count: usize) {
    (0..count).for_each(|_| log.append(&batch(log.view().end(), epoch, 1, 170)).unwrap());
}

fn join(home: &Path, descriptors: u64) -> RealDisk {
    let [a, b] = [("a", 100), ("b", 101)].map(|(name, id)| {
        let identity =
            MetaProperties { cluster_id: "c".into(), node_id: NodeId(1), directory_id: Some(Uuid(id)) };
        (RealDisk::open_with_descriptors(home.join(name), descriptors).unwrap(), identity)
    });
    join_directories(&a, &[b], true).unwrap()
}

/// Everything below a directory. A folder has no bytes.
fn tree(directory: &Path) -> BTreeMap<PathBuf, Option<Vec<u8>>> {
    let mut found = BTreeMap::new();
    for entry in fs::read_dir(directory).into_iter().flatten() {
        let name = PathBuf::from(entry.unwrap().file_name());
        let path = directory.join(&name);
        found.extend(tree(&path).into_iter().map(|(below, bytes)| (name.join(below), bytes)));
        found.insert(name, fs::read(path).ok());
    }
    found
}

/// A log of three segments on its way from `a` to `b`.
struct Move {
    disk: Queued,
    log: Log<Queued>,
    future: FutureLog,
    home: Directory,
}

impl Move {
    fn new(descriptors: u64) -> Self {
        let home = Directory::new();
        let disk = QueuedDisk::new(join(&home.0, descriptors));
        let (mut log, _) = open(&disk, small());
        append(&mut log, 1, 10);
        disk.start();
        Self { disk, log, future: FutureLog::create(&home.0.join("b"), NAME, Uuid(1)).unwrap(), home }
    }

    fn catch_up(&mut self) -> Replacement {
        self.disk.wait().unwrap();
        let files = self.log.files().unwrap();
        assert!(self.future.copy(&files, u64::MAX).unwrap().has_caught_up);
        self.future.open(files).unwrap()
    }

    /// Starts on a copy of the directories.
    fn after_kill(&self) -> (RealDisk, Directory) {
        let copy = Directory::new();
        for (path, bytes) in tree(&self.home.0) {
            let path = copy.0.join(path);
            bytes.map_or_else(|| fs::create_dir_all(&path), |bytes| fs::write(&path, bytes)).unwrap();
        }
        (join(&copy.0, 9), copy)
    }
}

#[test]
fn copy_follows_each_change_and_never_replaces_a_log_that_differs() {
    for (index, change) in CHANGES.into_iter().enumerate() {
        let mut it = Move::new(99);
        let outdated = it.catch_up();
        change(&mut it.log, &it.disk);
        it.disk.wait().unwrap();
        assert_eq!(it.log.replace_with_future(outdated).unwrap(), None, "change {index}");
        let (replacement, expected) = (it.catch_up(), all(&it.log));
        let old = it.log.replace_with_future(replacement).unwrap().expect("replaced");
        it.disk.wait().unwrap();
        assert!(tree(&it.home.0.join("b").join(NAME)) == tree(&old), "change {index}");
        assert_eq!(all(&it.log), expected);
    }
}

#[test]
fn change_during_a_step_or_before_the_renames_reaches_the_new_folder() {
    for (change, is_early) in CHANGES.into_iter().flat_map(|change| [(change, true), (change, false)]) {
        let mut it = Move::new(if is_early { 0 } else { 99 });
        if is_early {
            let files = it.log.files().unwrap();
            change(&mut it.log, &it.disk);
            it.disk.wait().unwrap();
            it.future.copy(&files, u64::MAX).unwrap();
        }
        let replacement = it.catch_up();
        it.log.replace_with_future(replacement).unwrap().expect("replaced");
        if !is_early {
            change(&mut it.log, &it.disk);
        }
        it.disk.wait().unwrap();
        let (disk, _home) = it.after_kill();
        let (mut found, _) = open(&disk, small());
        found.forget_before(it.log.view().start()).unwrap();
        assert_eq!((all(&found), disk.directory_id_of(NAME)), (all(&it.log), Some(Uuid(101))));
    }
}

#[test]
fn log_is_readable_and_survives_a_kill_at_each_step() {
    let mut it = Move::new(0);
    let (expected, mut holders) = (all(&it.log), Vec::new());
    let mut check = |it: &Move| {
        let (disk, _home) = it.after_kill();
        assert!(all(&it.log) == expected && all(&open(&disk, small()).0) == expected);
        assert_eq!(it.disk.list(NAME).unwrap(), disk.list(NAME).unwrap());
        holders.push((disk.directory_id_of(NAME).unwrap().0, FutureLog::find(&disk).unwrap().len()));
    };
    it.future.copy(&it.log.files().unwrap(), 1500).unwrap();
    assert_eq!((it.future.size(), it.future.end()), (1500, Some(6)));
    check(&it);
    let replacement = it.catch_up();
    it.log.replace_with_future(replacement).unwrap().expect("replaced");
    check(&it);
    let work = it.disk.work().unwrap();
    while work.step() {
        check(&it);
    }
    assert_eq!(holders, [[(100, 1); 3], [(101, 0); 3]].concat());
}

#[test]
fn incomplete_copy_of_a_deleted_log_is_removed_at_start() {
    let mut it = Move::new(99);
    it.future.copy(&it.log.files().unwrap(), 1500).unwrap();
    it.disk.inner().remove_directory(NAME).unwrap();
    let (_, home) = it.after_kill();
    assert_eq!(tree(&home.0).keys().find(|path| path.to_string_lossy().contains(NAME)), None);
}

#[test]
fn damaged_copy_fails_only_the_move() {
    let mut it = Move::new(99);
    let (expected, target) = (all(&it.log), it.home.0.join("b"));
    it.catch_up();
    let segment = tree(&target).into_keys().find(|path| path.extension().is_some_and(|it| it == "log"));
    fs::write(target.join(segment.unwrap()), "").unwrap();
    let error = it.future.open(it.log.files().unwrap()).unwrap_err();
    assert!(error.to_string().contains("found 0 bytes"), "{error}");
    it.future.remove().unwrap();
    assert!(tree(&target).values().all(Option::is_some), "no folder is left");
    assert_eq!(all(&it.log), expected);
}
