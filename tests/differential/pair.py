"""Plays a sequence on Kafka and on Highwater."""

import time
from collections import Counter
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor, wait
from dataclasses import dataclass, field, replace
from typing import TypeVar

from access import DENIALS
from advertised import advertised
from brokers import BrokerFailure
from compare import Difference, differences
from driver import Driver
from intended import KAFKA_3, rule_for
from operations import FOR_COORDINATOR, Operation
from protocol import Message
from settling import error_codes

T = TypeVar("T")

WRITES = {"Produce", "DeleteRecords", "CreateTopics", "DeleteTopics", "CreatePartitions", "AlterConfigs", "IncrementalAlterConfigs", "OffsetCommit", "JoinGroup"}


@dataclass
class Tally:
    """Counts of operations compared and of those that succeeded on Kafka, by API, and of intended differences, by rule."""

    operations: Counter[str] = field(default_factory=Counter)
    succeeded: Counter[str] = field(default_factory=Counter)
    intended: Counter[str] = field(default_factory=Counter)
    # Kafka's error codes.
    codes: set[int] = field(default_factory=set)
    # The APIs that Kafka's authorizer denied.
    denied: set[str] = field(default_factory=set)
    # The listener, API and version of each request.
    sent: set[tuple[str, str, int]] = field(default_factory=set)


def overlap(one: Difference, other: Difference) -> bool:
    """Whether two differences concern the same field. A difference in the outcome hides all that is beside it."""
    paths = [path.removesuffix(".ErrorCode").removesuffix(".Closed") + "." for path in (one.path, other.path)]
    return paths[0].startswith(paths[1]) or paths[1].startswith(paths[0])


class Pair:
    """Highwater and the current Kafka. On ZooKeeper there is also Kafka 3, and each field must be as one of the two has it."""

    def __init__(self, highwater: Driver, kafka: Driver, kafka_3: Driver | None) -> None:
        self.highwater, self.kafka, self.kafka_3, self.layout = highwater, kafka, kafka_3, highwater.layout
        self.references = [kafka, kafka_3] if kafka_3 else [kafka]
        # The clusters do much of their waiting at the same time.
        self.threads = ThreadPoolExecutor()
        self.is_broken = False
        self.each([highwater, *self.references], Driver.start_empty)
        self.old_versions = advertised(kafka_3.cluster)["broker"] if kafka_3 else {}

    def each(self, drivers: list[Driver], task: Callable[[Driver], T]) -> list[T]:
        futures = [self.threads.submit(task, driver) for driver in drivers]
        wait(futures)
        return [future.result() for future in futures]

    def perform(self, operation: Operation, references: list[Driver]) -> list[tuple[Message, set[str]]]:
        """Each cluster's answer, and its used groups before the operation. Highwater comes first. Kafka 3 skips the versions that it lacks."""
        is_request = operation.api not in ("Audit", "Restart", "Stop", "Start")
        is_old = not is_request or operation.version in self.old_versions.get(operation.api, [])

        def run(driver: Driver) -> tuple[Message, set[str]]:
            if driver is self.highwater:
                try:
                    return driver.run(operation), set()
                except BrokerFailure as failure:
                    return {"Failure": str(failure)}, set()
            used = driver.used_groups() if operation.api in FOR_COORDINATOR or operation.api == "ListGroups" else set()
            if driver is self.kafka_3 and not is_old:
                # It must still hold the same data, so it gets its newest version.
                versions = self.old_versions.get(operation.api)
                return driver.run(replace(operation, version=versions[-1])) if versions and operation.api in WRITES else {}, used
            return driver.run(operation), used

        return self.each([self.highwater, *references], run)[: 3 if is_old else 2]

    def play(self, operations: list[Operation], tally: Tally) -> Iterator[Difference]:
        """The unlisted differences, starting from clusters without topics or groups."""
        if self.is_broken or not self.layout.replicated:
            self.highwater.start_empty()
        self.is_broken, now_ms = False, int(time.time() * 1000)
        self.each([self.highwater, *self.references], lambda driver: driver.reset(now_ms))
        # Kafka 3 lacks the second part of KIP-890, so its epochs would part from the others'.
        has_coordinators = any("Producer" in one.body or one.api.startswith("ConsumerGroup") for one in operations)
        references = [self.kafka] if has_coordinators else self.references
        for index, operation in enumerate(operations):
            try:
                (ours, _), *theirs = self.perform(operation, references)
            except BrokerFailure as failure:
                raise BrokerFailure(f"at operation {index}, {str(operation)[:1000]}: {failure}") from failure
            tally.operations[operation.api] += 1
            tally.succeeded[operation.api] += "Closed" not in theirs[0][0] and not any(error_codes(theirs[0][0]))
            tally.codes.update(error_codes(theirs[0][0]))
            if DENIALS.intersection(error_codes(theirs[0][0])):
                tally.denied.add(operation.api)
            tally.sent.add((operation.listener, operation.api, operation.version))
            if "Failure" in ours:
                self.is_broken = True
                yield Difference(operation, "BrokerFailure", "runs", ours["Failure"], {}, {}, operations[:index])
                return
            found = [
                [(one, rule_for(replace(one, used_groups=used, layout=self.layout.name))) for one in differences(operation, operations[:index], answer, ours)]
                for answer, used in theirs
            ]
            diverges = any(rule and rule.diverges for _, rule in found[0])
            # What is placed follows from what is created.
            found = [[(one, rule) for one, rule in each if not (diverges and ".Placed" in one.path)] for each in found]
            current, *old = [[one for one, rule in each if not rule] for each in found]
            unlisted = [one for one in current if all(any(overlap(one, other) for other in others) for others in old)]
            tally.intended.update({rule.name for _, rule in found[0] if rule} | ({KAFKA_3} if any(old) and not unlisted else set()))
            yield from unlisted
            # Where Highwater wrote as Kafka 3 does and not as the current Kafka, those two hold different data.
            parted = operation.api in WRITES and any(one.path.endswith("ErrorCode") and 0 in (one.kafka, one.highwater) for one in current)
            if (parted or diverges) and not operation.body.get("ValidateOnly"):
                return
