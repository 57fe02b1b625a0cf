"""Writes records, remembers which were acknowledged, and finds them again: through a broker, and in the files."""

import itertools
import struct
import threading
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, Producer, TopicPartition  # type: ignore[import-not-found]

WAIT_TIMEOUT = 180
COMPACTED = "table"
PartitionId = tuple[str, int]
# Key and value by offset.
Records = dict[int, tuple[bytes, bytes]]


def client(*ports: int) -> dict[str, Any]:
    return {
        "bootstrap.servers": ",".join(f"127.0.0.1:{port}" for port in ports),
        "log_level": 0,
        "reconnect.backoff.max.ms": 500,
        "socket.connection.setup.timeout.ms": 5000,
        "socket.timeout.ms": 5000,
        "topic.metadata.refresh.interval.ms": 1000,
    }


class Ledger:
    """The acknowledged records, and where each partition's log should start."""

    def __init__(self) -> None:
        self.acknowledged: dict[PartitionId, Records] = {}
        self.starts: dict[PartitionId, int] = {}
        self.errors: list[str] = []
        self.lock = threading.Lock()

    def note(self, error: Any, message: Any) -> None:
        with self.lock:
            if error:
                self.errors.append(f"a record for {message.topic()}-{message.partition()} failed: {error}")
                return
            records = self.acknowledged.setdefault((message.topic(), message.partition()), {})
            # A duplicate is acknowledged without an offset.
            if message.offset() is not None and message.offset() >= 0:
                if message.offset() in records:
                    self.errors.append(f"offset {message.offset()} of {message.topic()}-{message.partition()} was acknowledged twice")
                records[message.offset()] = (message.key(), message.value())

    def copy(self) -> dict[PartitionId, Records]:
        with self.lock:
            if self.errors:
                raise SystemExit(f"FAILED: {self.errors[0]}")
            return {partition: dict(records) for partition, records in self.acknowledged.items()}

    def producer(self, *ports: int, **more: Any) -> Any:
        return Producer({**client(*ports), "enable.idempotence": True, "message.timeout.ms": 0, "on_delivery": self.note, **more})

    def check(self, port: int) -> int:
        """Reads every partition from its leader, and returns how many acknowledged records were checked."""
        acknowledged = self.copy()
        for partition, found in read(port, {partition: max(records) for partition, records in acknowledged.items()}).items():
            start = self.starts.get(partition, 0)
            if partition[0] != COMPACTED and min(found) != start:
                raise SystemExit(f"FAILED: {partition} starts at {min(found)}, expected {start}")
            newest = {key: offset for offset, (key, _) in sorted(found.items())}
            for offset, record in acknowledged[partition].items():
                is_replaced = partition[0] == COMPACTED and offset not in found and newest.get(record[0], -1) > offset
                if offset >= start and found.get(offset) != record and not is_replaced:
                    raise SystemExit(f"FAILED: offset {offset} of {partition} was acknowledged, and is lost or changed")
            if len({value for _, value in found.values()}) < len(found):
                raise SystemExit(f"FAILED: {partition} has a record twice")
        return sum(map(len, acknowledged.values()))


def flush(producer: Any) -> None:
    if left := producer.flush(WAIT_TIMEOUT):
        raise SystemExit(f"FAILED: {left} records were not acknowledged within {WAIT_TIMEOUT} s")


def read(port: int, lasts: dict[PartitionId, int]) -> dict[PartitionId, Records]:
    """Reads each partition from its start, at least up to the given offset."""
    settings = {"group.id": "unused", "enable.auto.commit": False, "check.crcs": True, "isolation.level": "read_uncommitted"}
    consumer = Consumer({**client(port), **settings, "fetch.wait.max.ms": 100})
    consumer.assign([TopicPartition(*partition, OFFSET_BEGINNING) for partition in lasts])
    found: dict[PartitionId, Records] = {partition: {} for partition in lasts}
    unread, deadline = set(lasts), time.monotonic() + WAIT_TIMEOUT
    while unread:
        if time.monotonic() > deadline:
            raise SystemExit(f"FAILED: {sorted(unread)} end before their last acknowledged record")
        for message in consumer.consume(1000, 0.1):
            if message.error():
                if message.error().code() not in (KafkaError._TRANSPORT, KafkaError._TIMED_OUT):
                    raise SystemExit(f"FAILED: reading: {message.error()}")
                continue
            partition = (message.topic(), message.partition())
            found[partition][message.offset()] = (message.key(), message.value())
            if message.offset() >= lasts[partition]:
                unread.discard(partition)
    consumer.close()
    return found


class Load(threading.Thread):
    """Writes to these partitions until it is told to finish."""

    def __init__(self, ledger: Ledger, ports: list[int], partitions: list[PartitionId]) -> None:
        super().__init__(daemon=True)
        self.producer = ledger.producer(*ports, **{"linger.ms": 50, "compression.type": "lz4"})
        self.partitions, self.enough = partitions, threading.Event()

    def run(self) -> None:
        for turn in itertools.count():
            if self.enough.wait(0.02):
                return
            for topic, index in self.partitions:
                self.producer.produce(topic, b"load %d" % turn, b"%d" % (turn % 50), partition=index)
            self.producer.poll(0)

    def finish(self) -> None:
        self.enough.set()
        self.join()
        flush(self.producer)


def batches(folder: Path) -> Iterator[tuple[int, bytes]]:
    """The batches in a replica's files, each with its end offset."""
    for segment in sorted(folder.glob("*.log")):
        data, position = segment.read_bytes(), 0
        while position < len(data):
            base, length, last_delta = struct.unpack_from(">qi11xi", data, position)
            yield base + last_delta + 1, data[position : position + 12 + length]
            position += 12 + length
