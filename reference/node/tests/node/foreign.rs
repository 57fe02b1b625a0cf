//! Metadata that only Kafka writes, and the directory ids that Kafka reserves.

use std::time::Duration;

use highwater_core::batch::BatchBuilder;
use highwater_core::controller::{
    AbortTransactionRecord, BeginTransactionRecord, ControllerRequest, EndTransactionRecord,
    FeatureLevelRecord, KeptRecord, MetadataRecord, MetadataVersion,
};
use highwater_core::quorum::SnapshotId;
use highwater_core::{NodeId, Uuid};
use highwater_log::METADATA;
use highwater_log::disk::{Disk, File, SimulatedDisk, replace};
use highwater_log::files::snapshot::{self, SnapshotReader};
use highwater_node::Roles;

use crate::cluster::Cluster;

const MINUTE: Duration = Duration::from_secs(60);

fn framed(api_key: u8, fields: &[&[u8]]) -> Vec<u8> {
    [&[1, api_key, 0][..], &fields.concat(), &[0]].concat()
}

fn quota(entity: [&[u8]; 2], rate: f64, remove: bool) -> Vec<u8> {
    framed(14, &[&[3], entity[0], entity[1], b"\x05rate", &rate.to_be_bytes(), &[remove.into()]])
}

fn acl(id: u128) -> Vec<u8> {
    framed(18, &[&id.to_be_bytes(), &[2], b"\x02t", &[3], b"\x07User:a", b"\x02*", &[3, 3]])
}

fn credential(mechanism: u8) -> Vec<u8> {
    framed(11, &[b"\x02a", &[mechanism], b"\x02s", b"\x02k", b"\x02l", &4096_i32.to_be_bytes()])
}

fn token(id: &[u8]) -> Vec<u8> {
    framed(10, &[b"\x02o", b"\x02r", b"\x02\x02n", &[0; 24], id])
}

fn encoded(record: impl Into<MetadataRecord>) -> Vec<u8> {
    let mut bytes = Vec::new();
    record.into().encode(0, &mut bytes);
    bytes
}

fn feature(name: &str, level: i16) -> Vec<u8> {
    encoded(FeatureLevelRecord { name: name.to_owned(), level })
}

/// A stopped node with these records at the end of its metadata log.
fn with_records(records: &[Vec<u8>]) -> (Cluster, SimulatedDisk) {
    let mut cluster = Cluster::start([(1, Roles::COMBINED)], |_| {});
    cluster.settle();
    cluster.shut_down(1, MINUTE);
    let log = cluster.node(1).metadata().log.clone();
    let mut batch = BatchBuilder::new(log.end(), log.last_epoch());
    for record in records {
        batch.record(0, None, Some(record));
    }
    let disk = cluster.disks[&NodeId(1)].clone();
    let segment = disk.open(&format!("{METADATA}/{:020}.log", 0)).expect("there");
    segment.write_at(segment.size().expect("a size"), &batch.build()).expect("written");
    (cluster, disk)
}

#[test]
fn records_without_effect_here_are_reported_and_outlive_snapshots() {
    let (user, client): (&[u8], &[u8]) = (b"\x05user\x02a\0", b"\x0aclient-id\0\0");
    let other: &[u8] = b"\x05user\x02b\0";
    let kept = [
        framed(21, &[&[3]]),
        quota([client, user], 2.0, false),
        acl(1),
        acl(4),
        credential(1),
        token(b"\x02x"),
    ];
    let history = [
        vec![framed(21, &[&[1]]), quota([user, client], 1.0, false), quota([other, client], 1.0, false)],
        vec![quota([client, other], 0.0, true), acl(2), framed(19, &[&2_u128.to_be_bytes()])],
        vec![credential(2), framed(22, &[b"\x02a", &[2]]), token(b"\x02y"), framed(26, &[b"\x02y"])],
        vec![
            encoded(BeginTransactionRecord { name: None }),
            acl(3),
            encoded(AbortTransactionRecord { reason: None }),
        ],
        vec![encoded(BeginTransactionRecord { name: None })],
        kept.to_vec(),
        vec![encoded(EndTransactionRecord {})],
    ];
    let (mut cluster, disk) = with_records(&history.concat());
    cluster.configs.get_mut(&NodeId(1)).expect("there").metadata_snapshot_bytes = 1;
    // The first start finds them in the log, and the second in a snapshot.
    for _ in 0..2 {
        cluster.reports.clear();
        cluster.restart(1).expect("it starts");
        cluster.settle();
        cluster.shut_down(1, MINUTE);
        assert_eq!(cluster.reports.iter().filter(|(_, report)| report.contains("NOT ENFORCED")).count(), 1);
        let latest = snapshot::latest(&disk, METADATA).expect("listed").expect("a snapshot");
        let mut found = Vec::new();
        let reader = SnapshotReader::open(&disk, METADATA, latest).expect("opened").expect("there");
        reader.load(|record| found.extend(record.value.map(<[u8]>::to_vec))).expect("sound");
        found.retain(|bytes| KeptRecord::decode(bytes).expect("sound").is_some());
        assert_eq!(found, kept);
    }
    for record in &kept {
        assert!((0..record.len()).all(|end| KeptRecord::decode(&record[..end]).is_err()), "{record:?}");
    }
}

#[test]
fn metadata_that_cannot_be_served_is_refused_before_anything_changes() {
    for (record, reason) in [
        (framed(29, &[]), "record type 29"),
        (vec![1, 21, 1, 0, 0], "ZkMigrationStateRecord version 1"),
        (feature(MetadataVersion::FEATURE, 31), "metadata.version 31"),
        (framed(21, &[&[1]]), "migration from ZooKeeper"),
    ] {
        let (mut cluster, disk) = with_records(&[record]);
        // Indexes are rebuilt, since the log has grown behind their back.
        let files =
            || disk.files().into_iter().filter(|(name, _)| !name.ends_with("index")).collect::<Vec<_>>();
        let before = files();
        let refusal = cluster.restart(1).expect_err(reason).to_string();
        assert!(refusal.contains(reason), "{refusal}");
        assert_eq!(files(), before);
    }
}

#[test]
fn new_cluster_gets_the_features_that_kafka_formatted_and_loses_no_credential() {
    let mut cluster = Cluster::start([(1, Roles::COMBINED)], |_| {});
    cluster.kill(1);
    let disk = cluster.disks[&NodeId(1)].clone();
    disk.remove_directory(METADATA).expect("removed");
    let bootstrap = |records: &[Vec<u8>]| {
        let bytes = snapshot::encode(SnapshotId { end: 0, epoch: 0 }, 0, 0, records);
        replace(&disk, "bootstrap.checkpoint", &bytes).expect("written");
    };
    bootstrap(&[feature("group.version", 1), credential(1)]);
    cluster.restart(1).expect("it starts");
    cluster.settle();
    assert_eq!(cluster.node(1).image().features().get("group.version"), Some(&1));
    cluster.kill(1);
    bootstrap(&[credential(2)]);
    cluster.restart(1).expect("it starts");
    cluster.settle();
    assert_eq!(
        Vec::from_iter(cluster.node(1).kept().records()),
        [credential(1)],
        "the file has no effect any more"
    );
}

#[test]
fn replica_on_a_broker_without_directories_is_migrating_and_not_lost() {
    let mut cluster = Cluster::start([(1, Roles::BROKER), (2, Roles::CONTROLLER)], |config| {
        config.metadata_version = MetadataVersion(14);
        config.eligible_leader_replicas = false;
    });
    cluster.settle();
    let updates = vec![(MetadataVersion::FEATURE.to_owned(), 21)];
    cluster
        .controller_request(1, ControllerRequest::UpdateFeatures { updates, validate_only: false })
        .expect("a response");
    // The registration in the log has no directory.
    cluster.kill(2);
    cluster.restart(2).expect("it starts");
    cluster.run_for(Duration::from_secs(10));
    let id = cluster.create_topic(1, "t", &[1]);
    assert_eq!(cluster.node(1).image().registration(id.topic, 0).expect("there").directories, [Uuid::ZERO]);
}

#[test]
fn replica_that_an_earlier_version_recorded_as_lost_leads_and_is_corrected() {
    let (topic, me) = (Uuid(77), vec![NodeId(1)]);
    let mut partition = Vec::new();
    MetadataRecord::from(highwater_core::controller::PartitionRecord {
        partition: 0,
        topic,
        replicas: me.clone(),
        isr: me,
        removing: Vec::new(),
        adding: Vec::new(),
        leader: -1,
        leader_epoch: 1,
        partition_epoch: 1,
        directories: vec![Uuid(2)],
        recovery: 0,
        elr: None,
        last_known_elr: None,
    })
    .encode(2, &mut partition);
    let name = encoded(highwater_core::controller::TopicRecord { name: "t".to_owned(), topic });
    let (mut cluster, _) = with_records(&[name, partition]);
    cluster.restart(1).expect("it starts");
    cluster.settle();
    let found = cluster.node(1).image().registration(topic, 0).expect("there");
    assert_eq!(
        (found.state.leader, &found.directories[..]),
        (Some(NodeId(1)), &[cluster.configs[&NodeId(1)].directory_id][..])
    );
}
