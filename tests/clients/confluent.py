"""confluent-kafka (librdkafka) against the broker at $BOOTSTRAP. Run by .ci/current-clients."""

import os
import socket
import time
import unittest
import uuid
from collections.abc import Callable
from concurrent.futures import Future
from typing import Any

from confluent_kafka import OFFSET_INVALID, Consumer, ConsumerGroupTopicPartitions, KafkaError, KafkaException, Message, Producer, ShareConsumer, TopicPartition, admin

BROKER = {"bootstrap.servers": os.environ["BOOTSTRAP"]}
WAIT_TIMEOUT = 45


def only(futures: dict[Any, Future[Any]]) -> Any:
    (future,) = futures.values()
    return future.result(WAIT_TIMEOUT)


def until(what: str, look: Callable[[], Any]) -> Any:
    deadline = time.monotonic() + WAIT_TIMEOUT
    while time.monotonic() < deadline:
        if (found := look()) is not None:
            return found
    raise AssertionError(f"timed out waiting for {what}")


def receive(consumer: Consumer) -> Message:
    message = until("a message or an error", lambda: consumer.poll(0.1))
    if message.error():
        raise KafkaException(message.error())
    return message


class Confluent(unittest.TestCase):
    def setUp(self) -> None:
        self.admin = admin.AdminClient(BROKER)
        self.topic = self.group = f"confluent-{uuid.uuid4()}"
        only(self.admin.create_topics([admin.NewTopic(self.topic, 1)]))

    def produce(self, values: list[bytes], settings: dict[str, Any] | None = None) -> None:
        producer = Producer(BROKER | (settings or {}))
        producer.list_topics(self.topic, WAIT_TIMEOUT)
        errors: list[KafkaError | None] = []
        for value in values:
            producer.produce(self.topic, value, b"key", headers={"h": b"1"}, on_delivery=lambda error, _: errors.append(error))
        producer.flush(WAIT_TIMEOUT)
        self.assertEqual(errors, [None] * len(values))

    def consumer(self, settings: dict[str, Any] | None = None, subscription: str | None = None) -> Consumer:
        consumer = Consumer(BROKER | {"group.id": self.group, "auto.offset.reset": "earliest", "check.crcs": True} | (settings or {}))
        self.addCleanup(consumer.close)
        consumer.subscribe([subscription or self.topic])
        return consumer

    def test_lists_all_topics(self) -> None:
        self.assertIn(self.topic, self.admin.list_topics(timeout=WAIT_TIMEOUT).topics)

    def test_subscribes_by_pattern(self) -> None:
        self.produce([b"matched"])
        self.assertEqual(receive(self.consumer(subscription=f"^{self.topic[:-3]}.*")).value(), b"matched")

    def test_every_codec_round_trips(self) -> None:
        codecs = ["none", "gzip", "snappy", "lz4", "zstd"]
        for codec in codecs:
            self.produce([codec.encode() * 100], {"compression.type": codec, "enable.idempotence": codec == "zstd"})
        consumer = self.consumer()
        for codec in codecs:
            message = receive(consumer)
            self.assertEqual((message.key(), message.value(), message.headers()), (b"key", codec.encode() * 100, [("h", b"1")]))

    def test_group_resumes_at_its_commit(self) -> None:
        self.produce([b"first", b"second"])
        settings = {"enable.auto.commit": False, "partition.assignment.strategy": "cooperative-sticky"}
        consumer = self.consumer(settings)
        consumer.commit(receive(consumer), asynchronous=False)
        self.assertEqual(len(only(self.admin.describe_consumer_groups([self.group])).members), 1)
        self.assertIn(self.group, [group.group_id for group in self.admin.list_consumer_groups().result(WAIT_TIMEOUT).valid])
        committed = only(self.admin.list_consumer_group_offsets([ConsumerGroupTopicPartitions(self.group)]))
        self.assertEqual([one.offset for one in committed.topic_partitions], [1])
        consumer.close()
        self.assertEqual(receive(self.consumer(settings)).value(), b"second")

    def test_administers_a_topic(self) -> None:
        self.produce([b"a", b"b", b"c"])
        self.assertEqual(only(self.admin.delete_records([TopicPartition(self.topic, 0, 2)])).low_watermark, 2)
        self.assertEqual(only(self.admin.list_offsets({TopicPartition(self.topic, 0): admin.OffsetSpec.earliest()})).offset, 2)
        entry = admin.ConfigEntry("retention.ms", "3600000", incremental_operation=admin.AlterConfigOpType.SET)
        only(self.admin.incremental_alter_configs([admin.ConfigResource("topic", self.topic, incremental_configs=[entry])]))
        resource = admin.ConfigResource("topic", self.topic)
        until("the setting", lambda: only(self.admin.describe_configs([resource]))["retention.ms"].value == "3600000" or None)
        only(self.admin.create_partitions([admin.NewPartitions(self.topic, 3)]))
        until("the partitions", lambda: self.admin.list_topics(self.topic, WAIT_TIMEOUT).topics[self.topic].partitions.get(2))
        only(self.admin.delete_topics([self.topic]))

    def test_large_fetch_min_bytes_does_not_stall_on_a_backlog(self) -> None:
        self.produce([b"v" * 1000] * 1000, {"batch.num.messages": 7})
        # A single fetch that waits would time the test out.
        waits = {"fetch.wait.max.ms": 200_000, "socket.timeout.ms": 300_000}
        consumer = self.consumer({"fetch.min.bytes": 100_000, "max.partition.fetch.bytes": 100_000} | waits)
        self.assertEqual([receive(consumer).offset() for _ in range(800)], list(range(800)))

    def test_with_too_many_connections_the_broker_can_still_open_files(self) -> None:
        host, port = BROKER["bootstrap.servers"].split(":")
        connections = [self.enterContext(socket.create_connection((host, int(port)), WAIT_TIMEOUT)) for _ in range(260)]
        self.assertEqual(connections[-1].recv(1), b"")
        only(self.admin.create_topics([admin.NewTopic(self.topic + "-more", 1)]))

    def test_members_of_both_protocols_share_partitions(self) -> None:
        topic = self.topic + "-wide"
        only(self.admin.create_topics([admin.NewTopic(topic, 6)]))
        members: list[Consumer] = []

        def is_even() -> bool | None:
            self.assertEqual([member.poll(0.05) for member in members], [None] * len(members))
            shares = [[one.partition for one in member.assignment()] for member in members]
            owned = sorted(partition for share in shares for partition in share)
            return (owned == list(range(6)) and len(set(map(len, shares))) == 1) or None

        modern = {"group.protocol": "consumer"}
        for settings, subscription in [({"heartbeat.interval.ms": 200}, topic), (modern, topic), (modern, f"^{self.topic}-w.*")]:
            members.append(self.consumer(settings, subscription))
            until(f"even shares of {len(members)} members", is_even)
        self.assertEqual(only(self.admin.describe_consumer_groups([self.group])).type.name, "CONSUMER")
        while len(members) > 1:
            members.pop().close()
            until(f"even shares of the remaining {len(members)} members", is_even)
        self.assertEqual(only(self.admin.describe_consumer_groups([self.group])).type.name, "CLASSIC")

    def test_unknown_assignor_is_refused(self) -> None:
        with self.assertRaisesRegex(KafkaException, "assignor"):
            receive(self.consumer({"group.protocol": "consumer", "group.remote.assignor": "none"}))

    def test_share_groups_are_refused(self) -> None:
        consumer = ShareConsumer(BROKER | {"group.id": self.group})
        consumer.subscribe([self.topic])
        with self.assertRaisesRegex(KafkaException, "not supported"):
            until("an error", lambda: consumer.poll(0.1) or None)

    def transactional(self) -> Producer:
        producer = Producer(BROKER | {"transactional.id": self.topic})
        producer.list_topics(self.topic, WAIT_TIMEOUT)
        producer.init_transactions(WAIT_TIMEOUT)
        return producer

    def begin(self, producer: Producer, value: bytes) -> None:
        producer.begin_transaction()
        producer.produce(self.topic, value)
        self.assertEqual(producer.flush(WAIT_TIMEOUT), 0)

    def test_records_and_offsets_commit_or_abort_together(self) -> None:
        self.produce([b"input"])
        producer, consumer = self.transactional(), self.consumer({"group.protocol": "consumer", "enable.auto.commit": False})
        self.assertEqual(receive(consumer).value(), b"input")
        for value, end, offset in [(b"aborted", producer.abort_transaction, OFFSET_INVALID), (b"committed", producer.commit_transaction, 1)]:
            self.begin(producer, value)
            producer.send_offsets_to_transaction([TopicPartition(self.topic, 0, 1)], consumer.consumer_group_metadata(), WAIT_TIMEOUT)
            end(WAIT_TIMEOUT)
            self.assertEqual(consumer.committed([TopicPartition(self.topic, 0)], WAIT_TIMEOUT)[0].offset, offset)
        self.assertEqual(receive(consumer).value(), b"committed")

    def test_a_new_producer_fences_the_old_one(self) -> None:
        zombie = self.transactional()
        self.begin(zombie, b"zombie")
        successor = self.transactional()
        self.begin(successor, b"successor")
        with self.assertRaisesRegex(KafkaException, "FENCED"):
            zombie.commit_transaction(WAIT_TIMEOUT)
        successor.commit_transaction(WAIT_TIMEOUT)
        self.assertEqual(receive(self.consumer()).value(), b"successor")

    def test_there_are_no_acls_and_no_scram_credentials(self) -> None:
        anything = (admin.ResourceType.ANY, None, admin.ResourcePatternType.ANY, None, None, admin.AclOperation.ANY, admin.AclPermissionType.ANY)
        # librdkafka drops the response's SECURITY_DISABLED.
        self.assertEqual(self.admin.describe_acls(admin.AclBindingFilter(*anything)).result(WAIT_TIMEOUT), [])
        self.assertEqual(self.admin.describe_user_scram_credentials().result(WAIT_TIMEOUT), {})


if __name__ == "__main__":
    unittest.main()
