"""Requests to one chosen broker. A client library would pick the broker itself."""

import io
import socket
import struct
from collections.abc import Mapping, Sequence
from dataclasses import dataclass

TIMEOUT_MS = 10_000
# What a repeated request gets if the first took effect.
UNKNOWN_TOPIC, TOPIC_ALREADY_EXISTS, INVALID_PARTITIONS = 3, 36, 37


class Refused(Exception):
    pass


def text(value: str) -> bytes:
    return struct.pack(">h", len(value)) + value.encode()


def number(value: int) -> bytes:
    return struct.pack(">i", value)


def array(*items: bytes) -> bytes:
    return number(len(items)) + b"".join(items)


class Response(io.BytesIO):
    def number(self, size: int = 4) -> int:
        return int.from_bytes(self.read(size), "big", signed=True)

    def text(self) -> str:
        return self.read(max(self.number(2), 0)).decode()

    def numbers(self) -> list[int]:
        return [self.number() for _ in range(self.number())]

    def topic(self) -> "Response":
        """Skips the throttle time, the number of topics and the name of the first."""
        self.read(8)
        self.text()
        return self

    def check(self, allowed: int = 0) -> None:
        code = self.number(2)
        if code not in (0, allowed):
            raise Refused(f"error {code}: {self.read()!r}")


@dataclass
class Partition:
    leader: int
    replicas: list[int]
    isr: list[int]


@dataclass
class Metadata:
    brokers: list[int]
    controller: int
    partitions: dict[tuple[str, int], Partition]


@dataclass
class Broker:
    port: int

    def ask(self, key: int, version: int, body: bytes) -> Response:
        request = struct.pack(">hhi", key, version, 1) + text("mixed") + body
        with socket.create_connection(("127.0.0.1", self.port), 20) as connection, connection.makefile("rb") as stream:
            connection.sendall(number(len(request)) + request)
            response = stream.read(int.from_bytes(stream.read(4), "big"))
        if not response:
            raise Refused("the connection was closed")
        return Response(response[4:])

    def metadata(self) -> Metadata:
        response = self.ask(3, 4, number(-1) + b"\0")
        response.read(4)
        brokers = [(response.number(), response.text(), response.number(), response.text())[0] for _ in range(response.number())]
        response.text()
        metadata = Metadata(sorted(brokers), response.number(), {})
        for _ in range(response.number()):
            _, name, _ = response.number(2), response.text(), response.read(1)
            for _ in range(response.number()):
                _, index = response.number(2), response.number()
                metadata.partitions[name, index] = Partition(response.number(), response.numbers(), response.numbers())
        return metadata

    def create_topic(self, name: str, replicas: Sequence[Sequence[int]], configs: Mapping[str, str]) -> None:
        assignments = array(*(number(index) + array(*map(number, ids)) for index, ids in enumerate(replicas)))
        topic = text(name) + struct.pack(">ih", -1, -1) + assignments + array(*(text(key) + text(value) for key, value in configs.items()))
        self.ask(19, 4, array(topic) + number(TIMEOUT_MS) + b"\0").topic().check(TOPIC_ALREADY_EXISTS)

    def delete_topic(self, name: str) -> None:
        self.ask(20, 3, array(text(name)) + number(TIMEOUT_MS)).topic().check(UNKNOWN_TOPIC)

    def add_partition(self, name: str, count: int, replicas: Sequence[int]) -> None:
        topic = text(name) + number(count) + array(array(*map(number, replicas)))
        self.ask(37, 1, array(topic) + number(TIMEOUT_MS) + b"\0").topic().check(INVALID_PARTITIONS)

    def configure(self, name: str, key: str, value: str) -> None:
        response = self.ask(44, 0, array(b"\2" + text(name) + array(text(key) + b"\0" + text(value))) + b"\0")
        response.read(8)
        response.check()

    def setting(self, name: str, key: str) -> str:
        response = self.ask(32, 1, array(b"\2" + text(name) + array(text(key))) + b"\0")
        response.read(8)
        response.check()
        response.text(), response.read(1), response.text(), response.read(4), response.text()
        return response.text()

    def elect_preferred_leaders(self, partitions: Sequence[tuple[str, int]]) -> None:
        names = sorted({name for name, _ in partitions})
        topics = array(*(text(name) + array(*(number(index) for of, index in partitions if of == name)) for name in names))
        response = self.ask(43, 1, b"\0" + topics + number(TIMEOUT_MS))
        response.read(4)
        response.check()

    def delete_records(self, name: str, index: int, before: int) -> None:
        response = self.ask(21, 1, array(text(name) + array(struct.pack(">iq", index, before))) + number(TIMEOUT_MS)).topic()
        response.read(16)
        response.check()

    def end_of_epoch(self, name: str, index: int, epoch: int) -> int:
        response = self.ask(23, 2, array(text(name) + array(struct.pack(">iii", index, -1, epoch)))).topic()
        response.read(4)
        response.check()
        response.read(8)
        return response.number(8)

    def move_replica(self, name: str, index: int, directory: str) -> None:
        response = self.ask(34, 1, array(text(directory) + array(text(name) + array(number(index))))).topic()
        response.read(8)
        response.check()
