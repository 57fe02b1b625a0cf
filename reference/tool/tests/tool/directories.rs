//! A broker with several log directories.

use std::fs;
use std::path::Path;

use crate::broker::Broker;

const TWO: &str = "log.dirs=HOME/a,HOME/b";

fn partitions(directory: &Path) -> usize {
    (0..4).filter(|index| directory.join(format!("t-{index}")).exists()).count()
}

/// Creates the topic `t` with two records in each partition.
fn fill(broker: &Broker, partitions: usize) {
    broker.run(&format!("topics --create --topic t --partitions {partitions}"));
    broker.feed(
        "produce --topic t --producer-property partitioner.class=roundrobin",
        "x\n".repeat(2 * partitions).as_bytes(),
    );
}

fn consume(broker: &Broker, count: usize) -> String {
    broker.run(&format!("consume --topic t --from-beginning --timeout-ms 60000 --max-messages {count} --property print.offset=true"))
}

#[test]
fn partitions_are_spread_and_found_again_in_any_order() {
    let home = tempfile::tempdir().unwrap();
    let counts = || ["a", "b", "."].map(|name| partitions(&home.path().join(name)));
    let broker = Broker::start_with(home.path(), &format!("{TWO}\nmetadata.log.dir=HOME")).unwrap();
    fill(&broker, 4);
    broker.stop();
    assert_eq!(counts(), [2, 2, 0]);

    let broker = Broker::start_with(home.path(), "log.dirs=HOME/b,HOME/a\nmetadata.log.dir=HOME").unwrap();
    assert_eq!(consume(&broker, 8).lines().count(), 8);
    assert_eq!(broker.registered_directories(), 3);
    broker.run("topics --delete --topic t");
    fill(&broker, 2);
    broker.stop();
    assert_eq!(counts(), [1, 1, 0]);
}

#[test]
fn broker_does_not_start_on_part_of_its_data() {
    let home = tempfile::tempdir().unwrap();
    let broker = Broker::start_with(home.path(), TWO).unwrap();
    fill(&broker, 2);
    broker.stop();
    let refusal = |lines| Broker::start_with(home.path(), lines).err().expect(lines);
    assert!(refusal("log.dirs=HOME/a").contains("is missing"));
    assert!(refusal("log.dirs=HOME/a,HOME/blank").contains("is missing"));
    assert!(refusal("log.dirs=HOME/b,HOME/a").contains("first in log.dirs"));
    assert!(refusal("log.dirs=HOME/b").contains("the main directory goes first"));
    assert!(refusal("log.dirs=HOME/blank,HOME/b").contains("main directory"));
    assert!(refusal("log.dirs=HOME/c,HOME/c/disk-1").contains("mistaken for a partition"));
    for name in ["b/t-0", "b/t-1"] {
        fs::create_dir_all(home.path().join(name)).unwrap();
    }
    assert!(refusal(TWO).contains("in both"));
}

#[test]
fn directory_with_checkpoints_of_its_own_as_kafka_leaves_it_is_adopted() {
    let home = tempfile::tempdir().unwrap();
    let broker = Broker::start_with(home.path(), TWO).unwrap();
    fill(&broker, 1);
    broker.stop();
    fs::rename(home.path().join("a/t-0"), home.path().join("b/t-0")).unwrap();
    fs::write(home.path().join("b/log-start-offset-checkpoint"), "0\n1\nt 0 1\n").unwrap();
    for _ in 0..2 {
        let broker = Broker::start_with(home.path(), TWO).unwrap();
        assert_eq!(consume(&broker, 1), "Offset:1\tx\n");
        assert_eq!(broker.registered_directories(), 2);
        broker.stop();
    }
}
