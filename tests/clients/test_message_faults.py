"""How an application copes with lost responses and errors from its brokers. An example to copy; run by .ci/current-clients.

    pip install pytest confluent-kafka
    pytest test_message_faults.py

It runs `highwater` from the PATH, or $HIGHWATER.
"""

import os
import subprocess
import tempfile
import uuid
from collections.abc import Iterator
from dataclasses import dataclass

import pytest
from confluent_kafka import Consumer, KafkaError, Producer, TopicPartition

HIGHWATER = os.environ.get("HIGHWATER", "highwater")
TIMEOUT = 45


@dataclass
class Cluster:
    directory: str
    address: str

    def fault(self, *words: str) -> str:
        """Runs `highwater cluster fault`, and returns what it prints."""
        command = [HIGHWATER, "cluster", "fault", *words, "--dir", self.directory]
        return subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True).stdout

    def consumer(self, group: str) -> Consumer:
        return Consumer({"bootstrap.servers": self.address, "group.id": group, "enable.auto.commit": False})

    def count(self, topic: str) -> int:
        """The number of records in a topic."""
        consumer = self.consumer("count")
        _, end = consumer.get_watermark_offsets(TopicPartition(topic, 0), TIMEOUT)
        consumer.close()
        return int(end)


@pytest.fixture(scope="session")
def cluster() -> Iterator[Cluster]:
    with tempfile.TemporaryDirectory() as directory:
        command = [HIGHWATER, "cluster", "--message-faults", "--nodes", "1", "--dir", directory]
        with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as process:
            try:
                # It prints a broker's address once that is serving.
                assert process.stdout and (address := process.stdout.readline().strip())
                yield Cluster(directory, address)
            finally:
                process.terminate()


@pytest.fixture
def topic(cluster: Cluster) -> Iterator[str]:
    """A new topic with one partition. The test's faults end with it."""
    name = f"orders-{uuid.uuid4()}"
    create = ["--bootstrap-server", cluster.address, "--create", "--topic", name, "--partitions", "1"]
    subprocess.run([HIGHWATER, "topics", *create], check=True)
    yield name
    cluster.fault("clear")


class Orders:
    """The application under test."""

    def __init__(self, address: str, topic: str, idempotent: bool = True) -> None:
        self.producer = Producer({"bootstrap.servers": address, "enable.idempotence": idempotent})
        self.producer.list_topics(topic, TIMEOUT)
        self.topic = topic
        self.outcomes: list[int] = []

    def place(self, order: bytes) -> None:
        self.producer.produce(self.topic, order, on_delivery=lambda error, _: self.outcomes.append(error.code() if error else 0))

    def finish(self) -> list[int]:
        assert self.producer.flush(TIMEOUT) == 0
        return self.outcomes


@pytest.mark.parametrize(("idempotent", "records"), [(True, 1), (False, 2)])
def test_lost_response_duplicates_an_order_unless_the_producer_is_idempotent(cluster: Cluster, topic: str, idempotent: bool, records: int) -> None:
    orders = Orders(cluster.address, topic, idempotent)
    cluster.fault("add", f"drop Produce response topic={topic}")
    orders.place(b"tea")
    assert orders.finish() == [0]
    assert "Produce response" in cluster.fault("wait")
    assert cluster.count(topic) == records


def test_refused_order_is_reported_and_not_written(cluster: Cluster, topic: str) -> None:
    orders = Orders(cluster.address, topic)
    cluster.fault("add", f"error TOPIC_AUTHORIZATION_FAILED Produce request topic={topic}")
    orders.place(b"tea")
    assert orders.finish() == [KafkaError.TOPIC_AUTHORIZATION_FAILED]
    assert cluster.count(topic) == 0


def test_order_is_not_confirmed_while_its_response_is_held(cluster: Cluster, topic: str) -> None:
    orders = Orders(cluster.address, topic)
    cluster.fault("add", f"hold Produce response topic={topic}")
    orders.place(b"tea")
    cluster.fault("wait")
    orders.producer.poll(0)
    assert (cluster.count(topic), orders.outcomes) == (1, [])
    cluster.fault("release")
    assert orders.finish() == [0]


def test_commit_is_retried_while_the_coordinator_loads(cluster: Cluster, topic: str) -> None:
    consumer = cluster.consumer("billing")
    cluster.fault("add", "error COORDINATOR_LOAD_IN_PROGRESS next 2 OffsetCommit request group=billing")
    consumer.commit(offsets=[TopicPartition(topic, 0, 7)], asynchronous=False)
    assert "(matched 2)" in cluster.fault("list")
    assert consumer.committed([TopicPartition(topic, 0)], TIMEOUT)[0].offset == 7
    consumer.close()
