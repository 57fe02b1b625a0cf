"""Plays a sequence on both brokers."""

import time
from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass, field, replace

from brokers import BrokerFailure
from compare import Difference, differences
from driver import Driver, error_codes
from intended import rule_for
from operations import Operation
from protocol import Message


@dataclass
class Tally:
    """Counts of operations compared and of those that succeeded on Kafka, by API, and of intended differences, by rule."""

    operations: Counter[str] = field(default_factory=Counter)
    succeeded: Counter[str] = field(default_factory=Counter)
    intended: Counter[str] = field(default_factory=Counter)


def perform(driver: Driver, operation: Operation) -> Message:
    if operation.api != "Restart":
        return driver.run(operation)
    if driver.broker.name != "kafka" or operation.body["Kafka"]:
        driver.restart(operation.body["Kill"])
    return {}


@dataclass
class Pair:
    kafka: Driver
    highwater: Driver

    def play(self, operations: list[Operation], tally: Tally) -> Iterator[Difference]:
        """The unlisted differences, starting from brokers without topics or groups."""
        self.highwater.start_empty()
        now_ms = int(time.time() * 1000)
        self.kafka.reset(now_ms)
        self.highwater.reset(now_ms)
        for index, operation in enumerate(operations):
            used = self.kafka.used_groups() if "Group" in operation.api or "GroupId" in operation.body else set()
            theirs = perform(self.kafka, operation)
            tally.operations[operation.api] += 1
            tally.succeeded[operation.api] += "Closed" not in theirs and not any(error_codes(theirs))
            try:
                ours = perform(self.highwater, operation)
            except BrokerFailure as failure:
                yield Difference(operation, "BrokerFailure", "runs", str(failure), {}, {}, operations[:index])
                return
            found = [(one, rule_for(replace(one, used_groups=used))) for one in differences(operation, operations[:index], theirs, ours)]
            tally.intended.update({rule.name for _, rule in found if rule})
            yield from (one for one, rule in found if not rule)
            if any(rule and rule.diverges for _, rule in found) and not operation.body.get("ValidateOnly"):
                return
