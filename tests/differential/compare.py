"""Finds where two responses differ."""

import re
from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Any

from operations import Operation
from protocol import Message

# The protocol gives no order to topics, partitions, groups or settings, so list elements are matched by the first of these fields they have.
IDENTITY = ["Name", "Topic", "TopicId", "ResourceName", "GroupId", "Key", "Index", "Partition", "PartitionIndex", "PartitionId", "NodeId", "BrokerId", "ReplicaId", "ApiKey"]
IDENTITY += ["TransactionalId", "MemberId", "User", "Mechanism", "TopicName"]
ORDERED = {"Records", "Log", "Entries", "Synonyms", "ReplicaNodes"}
ABSENT = "<absent>"

# The matched pairs of two lists, and the unmatched elements of each.
Matched = tuple[list[tuple[Any, Any]], list[Any], list[Any]]


@dataclass
class Difference:
    operation: Operation
    path: str
    kafka: Any
    highwater: Any
    # The structures that hold the two values.
    kafka_parent: Message
    highwater_parent: Message
    # The operations that came before.
    history: list[Operation]
    layout: str = "single"
    # Kafka's groups that hold offsets or have had a member, just before the operation.
    used_groups: set[str] = field(default_factory=set)

    @property
    def kind(self) -> str:
        """What shrinking preserves."""
        return f"{self.path} {self.kafka}/{self.highwater}" if self.path.endswith("ErrorCode") else self.path

    def __str__(self) -> str:
        return f"{self.path}\n  Kafka:     {brief(self.kafka)} in {brief(self.kafka_parent)}\n  Highwater: {brief(self.highwater)} in {brief(self.highwater_parent)}"


def brief(value: Any, length: int = 250) -> str:
    text = re.sub(r"(.)\1{19,}", lambda run: f"<{len(run[0])}*{run[1]}>", repr(value))
    return text if len(text) <= length else text[:length] + "..."


def identity(item: Any) -> Any:
    return next((item[name] for name in IDENTITY if item.get(name) is not None), None) if isinstance(item, dict) else item


def by_position(theirs: list[Any], ours: list[Any]) -> Matched:
    return list(zip(theirs, ours)), theirs[len(ours) :], ours[len(theirs) :]


def by_identity(theirs: list[Any], ours: list[Any]) -> Matched:
    pairs, only_theirs, only_ours = [], [], sorted(ours, key=repr)
    for one in sorted(theirs, key=repr):
        index = next((index for index, other in enumerate(only_ours) if identity(one) == identity(other)), None)
        if index is None:
            only_theirs.append(one)
        else:
            pairs.append((one, only_ours.pop(index)))
    return pairs, only_theirs, only_ours


def differences(operation: Operation, history: list[Operation], kafka: Message, highwater: Message) -> Iterator[Difference]:
    def walk(path: str, theirs: Any, ours: Any, parents: tuple[Message, Message]) -> Iterator[Difference]:
        if theirs == ours:
            return
        if isinstance(theirs, dict) and isinstance(ours, dict):
            # If the outcomes differ, differences in the other fields add nothing.
            outcome = [name for name in ("Closed", "ErrorCode") if theirs.get(name) != ours.get(name)]
            for name in outcome[:1] or {**theirs, **ours}:
                yield from walk(f"{path}.{name}", theirs.get(name, ABSENT), ours.get(name, ABSENT), (theirs, ours))
        elif isinstance(theirs, list) and isinstance(ours, list):
            pairs, only_theirs, only_ours = (by_position if path.rpartition(".")[2] in ORDERED else by_identity)(theirs, ours)
            for one, other in pairs:
                yield from walk(path, one, other, parents)
            if only_theirs or only_ours:
                yield Difference(operation, path, only_theirs, only_ours, *parents, history)
        else:
            yield Difference(operation, path, theirs, ours, *parents, history)

    return walk(operation.api, kafka, highwater, ({}, {}))
