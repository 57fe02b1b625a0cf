//! Mapping of groups to partitions. The expected values are `Utils.abs(id.hashCode()) % partitions`, computed
//! in Java.

use highwater_core::group::partition_of;

#[test]
fn partition_of_a_group_is_kafkas() {
    assert_eq!(partition_of("g", 50), 3);
    assert_eq!(partition_of("console-consumer-12345", 50), 6);
    assert_eq!(partition_of("", 50), 0);
    assert_eq!(partition_of("gr\u{fc}ppe-\u{1f680}", 50), 36, "the hash counts UTF-16 units");
    assert_eq!(partition_of("my-group", 50), 12, "a negative hash counts by its absolute value");
    assert_eq!(partition_of("polygenelubricants", 50), 0, "the hash -2147483648 has no absolute value");
}
