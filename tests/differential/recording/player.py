"""Sends the steps of one sequence to one broker."""

import itertools
import select
import time
from dataclasses import dataclass, field
from typing import Any

from brokers import BROKER, Cluster
from protocol import Connection, Message

from .messages import Placeholders, mapped
from .patterns import mismatches

# A request that has no response after this time is taken to wait for other members.
PAUSE_SECONDS = 0.15
MAY_WAIT = ("JoinGroup", "SyncGroup")
PATIENCE_SECONDS = 10
NUMBERS = itertools.count(100_000)


class Diverged(Exception):
    """From here on, the responses are not the same in every run."""


@dataclass
class Broker:
    cluster: Cluster
    # The ids of the topics that all sequences share.
    shared: dict[str, Any] = field(default_factory=dict)


class Player:
    def __init__(self, broker: Broker) -> None:
        self.cluster, self.schemas = broker.cluster, broker.cluster.schemas
        self.placeholders = Placeholders(self.schemas, f"own{next(NUMBERS)}", "shared", broker.shared)
        self.idle: list[Connection] = []
        # By the step's number.
        self.waiting: dict[int, tuple[Connection, Message]] = {}
        self.topics: set[str] = set()

    def send(self, number: int, step: Message) -> None:
        # All other requests keep to one connection, as a client's do.
        connection = self.idle.pop() if self.idle and step["api"] not in MAY_WAIT else Connection(self.schemas, self.cluster.ports[1, BROKER])
        fields = self.schemas.fields(step["api"] + "Request", step["version"])
        self.waiting[number] = connection, step
        connection.send(step["api"], step["version"], mapped(fields, step["request"], self.placeholders.concrete))

    def has_response(self, number: int, seconds: float) -> bool:
        poll = select.poll()
        poll.register(self.waiting[number][0].socket, select.POLLIN)
        return bool(poll.poll(1000 * max(0, seconds)))

    def receive(self, number: int) -> Message:
        connection, step = self.waiting[number]
        if not self.has_response(number, PATIENCE_SECONDS):
            raise Diverged(f"{step['api']}: no response from {self.cluster.name}")
        try:
            response = connection.receive(step["api"], step["version"])
        except ConnectionError as error:
            raise Diverged(f"{step['api']}: {self.cluster.name} closed the connection") from error
        del self.waiting[number]
        connection.close() if step["api"] in MAY_WAIT else self.idle.append(connection)
        if step["request"].get("validateOnly"):
            # These ids name nothing, and would shift the numbers of the variables.
            response["Topics"] = [{name: value for name, value in topic.items() if name != "TopicId"} for topic in response["Topics"]]
        elif step["api"] == "CreateTopics":
            self.topics.update(topic["Name"] for topic in response["Topics"] if not topic["ErrorCode"])
        return mapped(self.schemas.fields(step["api"] + "Response", step["version"]), response, self.placeholders.abstract)

    def replay(self, number: int, step: Message) -> None:
        deadline = time.monotonic() + PATIENCE_SECONDS
        while True:
            if "request" in step:
                if any(self.has_response(earlier, 0) for earlier in self.waiting) and not step.get("repeats"):
                    raise Diverged(f"an early response from {self.cluster.name}")
                self.send(number, step)
            if "response" not in step:
                time.sleep(PAUSE_SECONDS)
                return
            mismatch = next(mismatches(step["response"], self.receive(step.get("answers", number)), step["api"]), None)
            if not mismatch:
                time.sleep(step.get("pause_ms", 0) / 1000)
                return
            if not step.get("repeats") or time.monotonic() > deadline:
                raise Diverged(f"{mismatch}, from {self.cluster.name}")
            time.sleep(0.02)

    def disconnect(self) -> None:
        for connection in self.idle + [connection for connection, _ in self.waiting.values()]:
            connection.close()
        self.idle, self.waiting = [], {}

    def close(self) -> None:
        if self.topics:
            self.send(-1, {"api": "DeleteTopics", "version": 4, "request": {"TopicNames": sorted(self.topics), "TimeoutMs": 30_000}})
            self.receive(-1)
        self.disconnect()
