//! What operators do to the directories of a stopped node. `.ci/kafka-directories` does the same beside Kafka.

mod site;

use std::fs;
use std::time::Duration;

use highwater_core::{NodeId, Rng};
use highwater_log::METADATA;
use highwater_log::disk::Disk;
use highwater_node::Roles;
use site::{Served, Site};

use crate::cluster::{Cluster, orders};

/// A running node with the topic `t`, and what it serves. `t-0` is in `a`, and `t-1` in `b`.
fn filled(test: &str) -> (Site, Served) {
    let mut site = Site::new(test);
    site.create("t");
    let served = site.served();
    assert_eq!(served.values().map(Vec::len).collect::<Vec<_>>(), [2, 2]);
    (site, served)
}

#[test]
fn logs_that_the_metadata_does_not_know_are_kept_and_return_with_it() {
    let (mut site, served) = filled("lost-metadata");
    site.restart_after(|site| site.rename(&site.find(METADATA), "backup"));
    assert!(site.served().is_empty() && site.reported("-stray"));
    site.create("t");
    let second = site.served();
    site.restart_after(|site| {
        site.remove(&site.find(METADATA));
        site.rename("backup", &format!("a/{METADATA}"));
    });
    assert_eq!(site.served(), served);
    assert!(second.values().flatten().all(|value| site.keeps(value)));
}

#[test]
fn metadata_from_an_older_copy_keeps_newer_topics_and_takes_records_again() {
    let (mut site, _) = filled("older-metadata");
    site.restart_after(|site| site.copy(&site.find(METADATA), "backup"));
    for _ in 0..3 {
        site.restart_after(|_| {});
    }
    site.fill("t");
    site.create("u");
    let mut served = site.served();
    site.restart_after(|site| {
        site.remove(&site.find(METADATA));
        site.rename("backup", &format!("a/{METADATA}"));
    });
    site.cluster.run_for(Duration::from_secs(1));
    assert!(served.split_off("u").values().flatten().all(|value| site.keeps(value)));
    assert_eq!(site.served(), served);
    assert!(site.reported("older copy"));
    site.fill("t");
}

#[test]
fn topic_that_was_deleted_while_a_broker_was_down_becomes_a_stray_only_there() {
    let (mut cluster, partition) = orders(&[1, 2, 3]);
    cluster.commit(1, partition, "a");
    cluster.shut_down(3, Duration::from_secs(60));
    cluster.remove(3);
    cluster.run_for(Duration::from_secs(10));
    cluster.delete_topic("orders");
    cluster.run_for(Duration::from_secs(1));
    cluster.restart(3).expect("it starts");
    cluster.settle();
    let left = |id| {
        let names = cluster.disks[&NodeId(id)].list("").expect("listed");
        names.into_iter().filter(|name| name.starts_with("orders")).collect::<Vec<_>>()
    };
    assert_eq!([left(1), left(3)], [vec![], vec![format!("orders-0.{:032x}-stray", partition.topic.0)]]);
}

#[test]
fn broker_whose_log_was_removed_does_not_lead_with_an_empty_one() {
    let mut cluster = Cluster::start([(1, Roles::BROKER), (2, Roles::BROKER), (3, Roles::COMBINED)], |_| {});
    cluster.settle();
    let partition = cluster.create_topic_with(1, "t", &[&[1, 2]], &[("min.insync.replicas", "2")])[0];
    cluster.commit(1, partition, "a");
    for id in [2, 1] {
        cluster.shut_down(id, Duration::from_secs(60));
    }
    cluster.disks[&NodeId(1)].remove_directory("t-0").expect("removed");
    for id in [1, 2] {
        cluster.restart(id).expect("it starts");
        cluster.run_until("it serves", Duration::from_secs(60), |cluster| !cluster.node(id).fenced());
    }
    cluster.run_until_isr(partition, &[1, 2]);
    let leader = cluster.leader(partition).expect("a leader");
    cluster.commit(leader, partition, "b");
    assert_eq!(cluster.consume(leader, partition).0, ["a", "b"]);
}

#[test]
fn deleted_records_stay_deleted_when_the_main_directory_changes() {
    for is_of_an_earlier_version in [false, true] {
        let (mut site, served) = filled("new-main");
        site.restart_after(|site| {
            let is_copy = |path: &str| path.ends_with("offset-checkpoint") || path == ".kafka_cleanshutdown";
            for path in site.files("b").keys().filter_map(|path| path.to_str()) {
                if is_of_an_earlier_version && is_copy(path) {
                    fs::remove_file(site.path("b").join(path)).expect("removed");
                }
            }
            site.rename(&site.find(METADATA), &format!("b/{METADATA}"));
            site.directories.reverse();
        });
        assert_eq!(site.served(), served);
    }
}

#[test]
fn kafka_finds_the_start_offsets_and_the_marker_in_each_directory() {
    let (mut site, _) = filled("own-checkpoints");
    site.stop();
    for (directory, line) in [("a", "t 0 1\n"), ("b", "t 1 1\n")] {
        let starts = fs::read_to_string(site.path(directory).join("log-start-offset-checkpoint"));
        assert!(starts.expect("there").contains(line));
        assert!(site.path(directory).join(".kafka_cleanshutdown").exists());
    }
}

#[test]
fn missing_directory_is_refused_until_it_is_replaced() {
    let (mut site, mut served) = filled("lost-directory");
    site.stop();
    site.remove("b");
    site.directories.pop();
    assert!(site.refusal().contains("is missing, and so is t-1"));
    site.directories.push("b".to_owned());
    site.start().expect("it starts");
    served.insert("t-1".to_owned(), Vec::new());
    assert_eq!(site.served(), served);
    assert!(site.reported("t-1 is gone"));
}

#[test]
fn folders_may_move_to_a_newly_formatted_directory() {
    let (mut site, served) = filled("new-disk");
    site.restart_after(|site| {
        for name in ["t-0", "t-1", METADATA, "log-start-offset-checkpoint"] {
            site.rename(&site.find(name), &format!("c/{name}"));
        }
        site.directories = vec!["c".to_owned()];
    });
    assert_eq!(site.served(), served);
}

#[test]
fn partition_in_two_directories_is_refused_unless_the_topics_differ() {
    let (mut site, old) = filled("twice");
    site.stop();
    site.copy("a/t-0", "b/t-0");
    assert!(site.refusal().contains("t-0 in both"));
    site.rename("b/t-0", "backup");
    site.start().expect("it starts");
    site.delete("t");
    site.create("t");
    let served = site.served();
    site.restart_after(|site| site.rename("backup", "b/t-0"));
    assert_eq!(site.served(), served);
    assert!(site.keeps(&old["t-0"][0]));
}

#[test]
fn link_to_a_disk_that_is_not_mounted_is_refused() {
    let (mut site, served) = filled("link");
    site.restart_after(|site| {
        site.rename("b/t-1", "elsewhere");
        std::os::unix::fs::symlink("../elsewhere", site.path("b/t-1")).expect("linked");
    });
    assert_eq!(site.served(), served);
    site.stop();
    site.remove("elsewhere");
    assert!(site.start().expect_err("a refusal").contains("t-1 is a link to nothing"));
}

#[test]
fn sample_of_format_7_opens_whole() {
    let mut site = Site::new("format-7");
    site.restart_after(|site| {
        site.remove("");
        site.copy(concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/formats/v7/strays"), "");
    });
    let records = || vec!["2".to_owned(), "3".to_owned()];
    assert_eq!(site.served(), Served::from(["T-0", "t-0"].map(|name| (name.to_owned(), records()))));
}

#[test]
fn copy_under_another_name_is_neither_served_nor_deleted() {
    let (mut site, old) = filled("copy");
    site.restart_after(|site| {
        ["a/backup-0", "a/the.backup-0"].into_iter().for_each(|to| site.copy("a/t-0", to))
    });
    site.fill("t");
    let served = site.served();
    site.restart_after(|_| {});
    assert_eq!(site.served(), served);
    site.delete("t");
    site.restart_after(|_| {});
    assert!(site.keeps(&old["t-0"][0]) && !site.keeps(&served["t-0"][0]));
}

#[test]
fn only_what_kafka_marked_for_deletion_is_removed() {
    let (mut site, served) = filled("foreign");
    let id = "0123456789abcdef0123456789abcdef";
    let marked = ["a", "b"].map(|directory| format!("{directory}/t-0.{id}-delete"));
    let others = [
        format!("b/t-0.{id}-future"),
        format!("b/t-0.{id}-stray"),
        "a/to-delete".into(),
        "b/lost+found".into(),
    ];
    site.restart_after(|site| {
        marked.iter().chain(&others).for_each(|folder| site.copy("a/t-0", folder));
        site.rename("b/t-1", &format!("b/t-1.{id}-future"));
        fs::create_dir(site.path("a/notes-2024")).expect("made");
        fs::write(site.path("a/notes-2024/plan.txt"), "a plan").expect("written");
    });
    assert_eq!(site.served(), served);
    assert!(!marked.iter().any(|folder| site.path(folder).exists()));
    assert!(others.iter().all(|folder| site.path(folder).exists()));
    site.stop();
    assert!(site.files("a").values().any(|bytes| bytes == b"a plan"));
}

#[test]
fn topics_whose_names_differ_in_case_get_their_own_logs_where_the_disk_ignores_case() {
    let (mut site, _) = filled("case");
    // Links stand in for such a disk, on which these names find existing folders.
    let links = |site: &Site| ["a/T-0", "a/T-1", "b/T-0", "b/T-1"].map(|link| site.path(link));
    for (link, target) in links(&site).iter().zip(["t-0", METADATA, "t-1", "t-1"]) {
        std::os::unix::fs::symlink(target, link).expect("linked");
    }
    site.create("T");
    let mut served = site.served();
    site.restart_after(|site| links(site).iter().for_each(|link| fs::remove_file(link).expect("removed")));
    assert_eq!(site.served(), served);
    site.delete("T");
    served.retain(|name, _| name.starts_with('t'));
    site.restart_after(|_| {});
    assert_eq!(site.served(), served);
}

/// Changes a stopped node's directories in a way that loses nothing.
fn rearrange(site: &mut Site, rng: &mut Rng, served: &Served, step: usize) {
    let mut pick = |count: usize| rng.below(count as u64) as usize;
    let (one, other) = (pick(site.directories.len()), pick(site.directories.len()));
    let move_to = |site: &Site, name: &str, index: usize| {
        site.rename(&site.find(name), &format!("{}/{name}", site.directories[index]));
    };
    match pick(5) {
        0 => site.directories.push(format!("added{step}")),
        1 => served.keys().skip(pick(2)).step_by(2).for_each(|name| move_to(site, name, one)),
        2 => {
            move_to(site, METADATA, one);
            site.directories.swap(0, one);
        }
        3 if one != other => {
            let drained = site.directories[one].clone();
            for name in served.keys().filter(|name| site.path(&drained).join(name).exists()) {
                move_to(site, name, other);
            }
            if one == 0 {
                move_to(site, METADATA, other);
                site.directories.swap(0, other);
            }
            site.directories.retain(|directory| *directory != drained);
        }
        3 => {
            let new = format!("moved{step}");
            site.rename(&site.directories[one], &new);
            site.directories[one] = new;
        }
        _ => {
            site.rename(&site.find(METADATA), "backup");
            site.start().expect("it starts without its metadata");
            site.stop();
            site.remove(&site.find(METADATA));
            site.rename("backup", &format!("{}/{METADATA}", site.directories[0]));
        }
    }
}

#[test]
fn no_rearrangement_loses_a_record_or_brings_a_deleted_one_back() {
    let effort: u64 = std::env::var("HIGHWATER_EFFORT").map_or(1, |effort| effort.parse().expect("a number"));
    for seed in 0..4 * effort {
        let ((mut site, _), mut rng) = (filled("rearranged"), Rng::new(seed));
        for step in 0..8 {
            match rng.below(3) {
                0 => site.create(&format!("u{step}")),
                1 => site.fill("t"),
                _ => {
                    site.delete("t");
                    site.create("t");
                }
            }
            let served = site.served();
            site.restart_after(|site| rearrange(site, &mut rng, &served, step));
            assert_eq!(site.served(), served, "seed {seed}, step {step}");
        }
    }
}
