//! Single-server tests that create topics, write and read.

use std::collections::BTreeMap;
use std::time::Duration;

use highwater_client::admin::{Admin, ConfigResource, OffsetSpec};
use highwater_client::producer::{Acks, Record};
use highwater_client::{Cluster, ClusterConfig, Producer, ProducerConfig, TopicPartition};
use highwater_core::batch::Codec;
use highwater_wire::ErrorCode;

use crate::servers::topic;
use crate::support::{from_start, read, run, values, with_topic, write};

#[test]
fn records_in_every_compression_come_back_in_order() {
    with_topic(1, async |cluster| {
        let codecs = [Codec::None, Codec::Gzip, Codec::Snappy, Codec::Lz4, Codec::Zstd];
        for (at, codec) in (0_u32..).zip(codecs) {
            let config = ProducerConfig { compression: codec, ..ProducerConfig::default() };
            let producer = Producer::new(cluster.clone(), config).expect("a producer");
            write(&producer, "t", at * 1000..(at + 1) * 1000).await;
            producer.close().await;
        }
        let mut consumer = from_start(cluster, TopicPartition::new("t", 0));
        let expected: Vec<String> = (0..5000).map(|number| number.to_string()).collect();
        assert_eq!(values(&read(&mut consumer, 5000).await), expected);
    });
}

#[test]
fn record_with_key_and_headers_comes_back_whole_from_the_keys_partition() {
    with_topic(10, async |cluster| {
        let producer = Producer::new(cluster.clone(), ProducerConfig::default()).expect("a producer");
        let record = Record::new("t", "v").key("foobar").header("h", "1").header("h", "2");
        let written = producer.write(Record { timestamp: Some(1234), ..record }).await.expect("written");
        assert_eq!(written.partition.partition, (-790_332_482 & i32::MAX) % 10);
        let mut consumer = from_start(cluster, written.partition.clone());
        let records = read(&mut consumer, 1).await;
        assert_eq!(records[0].key.as_deref(), Some(&b"foobar"[..]));
        assert_eq!(records[0].timestamp, 1234);
        let headers: Vec<_> =
            records[0].headers.iter().map(|(name, value)| (&**name, value.as_deref())).collect();
        assert_eq!(headers, [("h", Some(&b"1"[..])), ("h", Some(&b"2"[..]))]);
    });
}

#[test]
fn acks_0_and_1_write_too() {
    with_topic(1, async |cluster| {
        for (at, acks) in [(0, Acks::None), (1, Acks::Leader)] {
            let config = ProducerConfig { acks, idempotence: false, ..ProducerConfig::default() };
            let producer = Producer::new(cluster.clone(), config).expect("a producer");
            write(&producer, "t", at * 100..(at + 1) * 100).await;
            producer.close().await;
        }
        let mut consumer = from_start(cluster, TopicPartition::new("t", 0));
        read(&mut consumer, 200).await;
    });
}

#[test]
fn offsets_by_end_and_by_time_are_found_and_sought() {
    with_topic(1, async |cluster| {
        let admin = Admin::new(cluster.clone());
        let producer = Producer::new(cluster.clone(), ProducerConfig::default()).expect("a producer");
        for number in 0..10 {
            let record = Record { timestamp: Some(1000 + number), ..Record::new("t", number.to_string()) };
            producer.write(record).await.expect("written");
        }
        let of = TopicPartition::new("t", 0);
        for (spec, expected) in
            [(OffsetSpec::Earliest, 0), (OffsetSpec::Latest, 10), (OffsetSpec::Timestamp(1004), 4)]
        {
            let listed = admin.list_offsets(&BTreeMap::from([(of.clone(), spec)])).await.expect("a response");
            assert_eq!(listed[&of].as_ref().map(|listed| listed.offset), Ok(expected), "{spec:?}");
        }
        let mut consumer = from_start(cluster, of.clone());
        consumer.seek(&of, 7).expect("sought");
        assert_eq!(values(&read(&mut consumer, 3).await), ["7", "8", "9"]);
    });
}

#[test]
fn topic_that_exists_is_refused_definitely() {
    with_topic(1, async |cluster| {
        let admin = Admin::new(cluster);

        let results = admin.create_topics(vec![topic("t", 1, 1)], false).await.expect("a response");
        assert_eq!(ErrorCode(results[0].error_code), ErrorCode::TOPIC_ALREADY_EXISTS);
        let configs = admin.describe_configs(&[ConfigResource::topic("t")], false).await.expect("a response");
        assert!(configs[0].configs.iter().any(|config| &*config.name == "retention.ms"));
    });
}

#[test]
fn nobody_listens_error_is_definite_and_says_where() {
    run(async {
        let mut config = ClusterConfig::new("127.0.0.1:1").expect("a place");
        config.connection.connect_timeout = Duration::from_secs(1);
        let error = Cluster::connect(config).await.expect_err("nobody listens");
        assert!(!error.is_in_doubt());
        assert!(error.to_string().contains("127.0.0.1:1 cannot be reached"), "{error}");
    });
}
