"""Sequences that move partitions. A move stays in progress only while a broker is stopped, so that is when targets change and moves are cancelled."""

from layouts import Layout
from operations import OUTAGE_SEEDS, TIMEOUT, Generator, Operation, Versions
from protocol import Message

ALTER, LIST = "AlterPartitionReassignments", "ListPartitionReassignments"


class ReassignmentGenerator(Generator):
    def __init__(self, layout: Layout, versions: Versions, seed: int) -> None:
        super().__init__(layout, versions, seed)
        self.topics = ["moved-a", "moved-b"]
        self.apis = {api: self.apis[api] for api in ("Produce", "Fetch", "ElectLeaders", LIST)} | {ALTER: (120, self.alter)}

    def first_topics(self) -> list[Operation]:
        def topic(factor: int, name: str) -> Message:
            assignments = [{"PartitionIndex": index, "BrokerIds": self.brokers(factor)} for index in range(2)]
            return {"Name": name, "NumPartitions": -1, "ReplicationFactor": -1, "Assignments": assignments, "Configs": []}

        return [Operation("CreateTopics", 4, {"Topics": [topic(*one) for one in enumerate(self.topics, 1)], **TIMEOUT})]

    def sequence(self) -> list[Operation]:
        if ALTER not in self.versions["broker"]:
            return []
        operations = self.first_topics() + self.observed(10)
        # The other sequences have their outage in these seeds.
        if self.layout.replicated and self.seed % OUTAGE_SEEDS:
            operations += [Operation("Stop", node=str(self.pick(*self.layout.brokers))), *self.observed(40), Operation("Start"), *self.observed(10)]
        return [*operations, Operation("Audit")]

    def observed(self, count: int) -> list[Operation]:
        """Requests, each followed by a look at the moves in progress and at the replicas."""
        named = {"Topics": [{"Name": name} for name in self.topics], "AllowAutoTopicCreation": False}
        looks = [Operation(LIST, 0, {"Topics": None, **TIMEOUT}), Operation("Metadata", 9, named)]
        return [one for request in self.requests(count) for one in (request, *looks)]

    def brokers(self, at_most: int) -> list[int]:
        return self.random.sample(self.layout.brokers, min(at_most, len(self.layout.brokers)))

    def alter(self) -> Message:
        def target() -> Message:
            return {"Replicas": None if self.chance(0.2) else self.mostly(self.brokers(self.pick(1, 2, 2, 3)), [], [1, 1], [9], [-1])}

        return {"Topics": self.by_partition(target), "AllowReplicationFactorChange": self.chance(0.8), **TIMEOUT}
