"""Reads a cluster's state, and waits until all its nodes have acted on a change, so that no comparison depends on timing."""

from collections.abc import Callable, Iterator
from functools import partial
from typing import Any

from brokers import CONTROLLER, Cluster
from operations import METADATA_LEVEL, OFFSETS, TRANSACTIONS
from protocol import Message

BARRIER = "differential-barrier"
# The topics that stay from one sequence to the next.
PERMANENT = {BARRIER, OFFSETS, TRANSACTIONS}
SOFTWARE = {"ClientSoftwareName": "differential", "ClientSoftwareVersion": "1"}
QUORUM = {"Topics": [{"TopicName": "__cluster_metadata", "Partitions": [{"PartitionIndex": 0}]}]}
TIMEOUT = {"TimeoutMs": 60_000}
EARLIEST, LATEST = -2, -1
TOPIC, BROKER_RESOURCE = 2, 4
TOPIC_ALREADY_EXISTS, TRANSACTIONAL_ID_NOT_FOUND = 36, 105

# A topic's name and a partition's index.
Partition = tuple[str, int]


def error_codes(value: Any) -> list[int]:
    if isinstance(value, list):
        return [code for item in value for code in error_codes(item)]
    if isinstance(value, dict):
        return [value[name] for name in ("ErrorCode", "PartitionErrorCode") if name in value] + error_codes(list(value.values()))
    return []


def java_hash(text: str) -> int:
    units = text.encode(errors="surrogateescape").decode(errors="replace").encode("utf-16-be")
    code = 0
    for at in range(0, len(units), 2):
        code = (code * 31 + int.from_bytes(units[at : at + 2])) & 0xFFFF_FFFF
    return code - (code >> 31 << 32)


class Settler:
    def __init__(self, cluster: Cluster) -> None:
        self.cluster, self.layout, self.ask, self.wait = cluster, cluster.layout, cluster.ask, cluster.wait_until
        self.is_kafka_3 = cluster.is_kafka and not self.layout.controllers
        self.barriers = 0
        self.cluster_id = ""
        # The metadata of all topics when the cluster last settled.
        self.topics: dict[str, Message] = {}

    def partitions(self) -> Iterator[tuple[Partition, Message]]:
        return (((name, one["PartitionIndex"]), one) for name, topic in self.topics.items() for one in topic["Partitions"])

    def leader(self, topic: str, index: int) -> int | None:
        leaders = [one["LeaderId"] for one in self.topics.get(topic, {}).get("Partitions", []) if one["PartitionIndex"] == index]
        return next((leader for leader in leaders if leader in self.cluster.brokers), None)

    def coordinator(self, group: str) -> int | None:
        return self.leader(OFFSETS, abs(java_hash(group)) % 2)

    def controller(self) -> int:
        """The active controller, which on ZooKeeper is a broker."""
        found: list[int] = []

        def is_known() -> bool:
            if self.layout.controllers:
                answers = (self.ask("DescribeQuorum", 0, QUORUM, (node, CONTROLLER)) for node in self.layout.controllers)
                found.extend(node for node, answer in zip(self.layout.controllers, answers) if not any(error_codes(answer)))
            else:
                found.extend({self.ask("Metadata", 1, {"Topics": []})["ControllerId"]} & self.cluster.running)
            return bool(found)

        self.wait("it had a controller", is_known)
        return found[0]

    def administer(self, api: str, version: int, body: Message) -> Message:
        """Sends a request that the controller decides. Kafka 3 on ZooKeeper does not forward those."""
        return self.ask(api, version, {**body, **TIMEOUT}, self.controller() if self.is_kafka_3 else None)

    def create(self, name: str, replicas: list[list[int]], settings: dict[str, str]) -> list[int]:
        assignments = [{"PartitionIndex": index, "BrokerIds": nodes} for index, nodes in enumerate(replicas)]
        configs = [{"Name": key, "Value": value} for key, value in settings.items()]
        topic = {"Name": name, "NumPartitions": -1, "ReplicationFactor": -1, "Assignments": assignments, "Configs": configs}
        return error_codes(self.administer("CreateTopics", 4, {"Topics": [topic]}))

    def spread(self, first: int, count: int, factor: int) -> list[list[int]]:
        nodes = self.layout.brokers
        return [[nodes[(first + index + place) % len(nodes)] for place in range(factor)] for index in range(count)]

    def settings(self, topic: str) -> dict[str, str]:
        """A topic's own settings."""
        resource = {"ResourceType": TOPIC, "ResourceName": topic, "ConfigurationKeys": None}
        configs = self.ask("DescribeConfigs", 1, {"Resources": [resource]})["Results"][0]["Configs"]
        return {config["Name"]: config["Value"] for config in configs if config["ConfigSource"] == 1}

    def start_empty(self) -> None:
        self.cluster.start_empty()
        self.wait_for_brokers()
        self.cluster_id = self.ask("Metadata", 2, {"Topics": []})["ClusterId"]
        everywhere = len(self.layout.brokers)
        # With one broker, FindCoordinator creates the internal topics. With more, both clusters must have the same coordinators.
        for name, count in [(BARRIER, 1), (OFFSETS, 2), (TRANSACTIONS, 1)][: 1 + 2 * self.layout.replicated]:
            settings = {"cleanup.policy": "compact"} if name != BARRIER else {}
            self.wait(f"it had created {name}", partial(self.is_created, name, self.spread(0, count, everywhere), settings))
        for key_type in (0, 1):
            self.wait("it had a coordinator", partial(self.succeeds, "FindCoordinator", 3, {"Key": "a", "KeyType": key_type}, None))
        if self.layout.controllers:
            update = {"Feature": "metadata.version", "MaxVersionLevel": METADATA_LEVEL, "UpgradeType": 1}
            if any(error_codes(answer := self.administer("UpdateFeatures", 1, {"FeatureUpdates": [update]}))):
                raise self.cluster.failure(f"refused to upgrade metadata.version through a broker: {answer}")
        self.wait_until_ready()

    def is_created(self, name: str, replicas: list[list[int]], settings: dict[str, str]) -> bool:
        return self.create(name, replicas, settings) in ([0], [TOPIC_ALREADY_EXISTS])

    def wait_for_brokers(self) -> None:
        def knows_all(node: int) -> bool:
            return sorted(one["NodeId"] for one in self.ask("Metadata", 1, {"Topics": []}, node)["Brokers"]) == self.cluster.brokers

        self.wait("every broker knew the others", lambda: all(map(knows_all, self.cluster.brokers)))

    def wait_until_ready(self) -> None:
        """Waits until the cluster has recovered from a change of brokers or leaders."""
        self.wait_for_brokers()
        self.wait("its replicas were in sync", lambda: self.agrees() and PERMANENT <= self.topics.keys() and self.is_in_sync())
        self.settle()
        for node in self.cluster.brokers:
            self.wait("it had producer ids", partial(self.succeeds, "InitProducerId", 0, {"TransactionalId": None}, node))
        # These two groups fall in the two partitions of the offsets topic.
        for group in "ab":
            self.wait("it had loaded its groups", partial(self.succeeds, "OffsetFetch", 8, {"Groups": [{"GroupId": group}]}, self.coordinator(group)))
        describe = partial(self.ask, "DescribeTransactions", 0, {"TransactionalIds": ["a"]}, self.leader(TRANSACTIONS, 0))
        self.wait("it had loaded its transactions", lambda: error_codes(describe()) == [TRANSACTIONAL_ID_NOT_FOUND])
        self.wait("it led every partition", lambda: not any(error_codes(list(self.offsets(LATEST).values()))))

    def succeeds(self, api: str, version: int, body: Message, node: int | None) -> bool:
        return not any(error_codes(self.ask(api, version, body, node)))

    def is_in_sync(self) -> bool:
        def is_whole(partition: Message) -> bool:
            running = set(partition["ReplicaNodes"]) & self.cluster.running
            # A reassignment can add running replicas to a partition whose only complete one is stopped.
            if partition["LeaderId"] == -1 and set(partition["IsrNodes"]) - self.cluster.running:
                return True
            return partition["LeaderId"] in running and running == set(partition["IsrNodes"]) if running else partition["LeaderId"] == -1

        return all(is_whole(partition) for _, partition in self.partitions())

    def agrees(self) -> bool:
        """Reads the metadata again. Returns whether all brokers have the same."""

        def view(node: int) -> dict[str, Message]:
            topics = self.ask("Metadata", 12, {"Topics": None}, node)["Topics"]
            return {topic["Name"]: {**topic, "Partitions": sorted(topic["Partitions"], key=lambda one: one["PartitionIndex"])} for topic in topics}

        self.topics, *others = map(view, self.cluster.brokers)
        return all(other == self.topics for other in others)

    def settle(self, shows: Callable[[], bool] = lambda: True, through: int | None = None) -> None:
        """Waits until every node has applied everything the controller decided.

        KRaft orders all changes, so it is enough to see a later one. Kafka shows new metadata before it acts on it, so it gets two.
        On ZooKeeper that covers only settings, and `shows` must recognise other changes.
        """
        before = set(self.topics)
        for _ in range(2 if self.cluster.is_kafka and not self.is_kafka_3 else 1):
            self.pass_barrier(through)
        self.wait("its brokers agreed on a change", lambda: self.agrees() and shows())
        if not self.layout.controllers:
            self.wait("it led every partition", lambda: not any(error_codes(list(self.offsets(EARLIEST).values()))))
        if self.is_kafka_3 and (deleted := before - self.topics.keys()):
            # A topic leaves the metadata before it leaves ZooKeeper, and cannot be created again in between.
            trial = {"Topics": [{"Name": name, "NumPartitions": 1, "ReplicationFactor": 1} for name in deleted], "validateOnly": True}
            self.wait("it had finished deleting", lambda: TOPIC_ALREADY_EXISTS not in error_codes(self.administer("CreateTopics", 4, trial)))
            # This waits in the controller's queue, behind the last step of the deletion.
            self.administer("ListPartitionReassignments", 0, {"Topics": None})

    def pass_barrier(self, through: int | None) -> None:
        self.barriers += 1
        value = str(1_000_000 + self.barriers)
        # Kafka 3 describes a topic's settings from ZooKeeper, whether or not it has applied them. A broker's settings come through the same queue.
        kind, name, key = (BROKER_RESOURCE, "", "max.connections.per.ip") if self.is_kafka_3 else (TOPIC, BARRIER, "retention.bytes")
        change = {"Resources": [{"ResourceType": kind, "ResourceName": name, "Configs": [{"Name": key, "Value": value}]}]}
        self.wait("it had accepted a change", partial(self.succeeds, "IncrementalAlterConfigs", 1, change, through))

        def is_shown(at: int | tuple[int, str]) -> bool:
            resource = {"ResourceType": kind, "ResourceName": name or str(at), "ConfigurationKeys": [key]}
            configs = self.ask("DescribeConfigs", 1, {"Resources": [resource]}, at)["Results"][0]["Configs"]
            return [config["Value"] for config in configs] == [value]

        for node in self.layout.nodes:
            if node in self.cluster.running:
                self.wait("it had applied a change", partial(is_shown, node if node in self.layout.brokers else (node, CONTROLLER)))

    def offsets(self, timestamp: int, only: set[str] | None = None, replica: int = -1) -> dict[Partition, Message]:
        """Asks the leaders of the test's partitions, or of those of some topics."""
        asked: dict[int, dict[str, list[Message]]] = {}
        for (name, index), one in self.partitions():
            if name not in PERMANENT and (only is None or name in only) and one["LeaderId"] in self.cluster.running:
                asked.setdefault(one["LeaderId"], {}).setdefault(name, []).append({"PartitionIndex": index, "Timestamp": timestamp})
        found: dict[Partition, Message] = {}
        for leader, topics in asked.items():
            body = {"ReplicaId": replica, "Topics": [{"Name": name, "Partitions": partitions} for name, partitions in topics.items()]}
            for topic in self.ask("ListOffsets", 3, body, leader)["Topics"]:
                found |= {(topic["Name"], one["PartitionIndex"]): one for one in topic["Partitions"]}
        return found

    def fetch(self, partition: Partition, offset: int, node: int, size: int) -> Message:
        wanted = {"Partition": partition[1], "FetchOffset": offset, "PartitionMaxBytes": size}
        answer: Message = self.ask("Fetch", 12, {"Topics": [{"Topic": partition[0], "Partitions": [wanted]}]}, node)["Responses"][0]["Partitions"][0]
        return answer

    def wait_for_high_watermarks(self) -> None:
        """With acks=0 or acks=1, the answer may come before consumers can see the records."""
        ends = self.offsets(LATEST, replica=-2)
        self.wait("it had committed all records", lambda: self.offsets(LATEST) == ends)

    def wait_for_follower(self, node: int, topics: set[str]) -> None:
        """Waits until a broker has its leaders' high watermarks and log start offsets."""
        followed = [key for key, one in self.partitions() if key[0] in topics and node in one["ReplicaNodes"] and one["LeaderId"] not in (node, -1)]
        if not followed:
            return
        starts, ends = self.offsets(EARLIEST, topics), self.offsets(LATEST, topics)

        def is_level(partition: Partition) -> bool:
            answer = self.fetch(partition, ends[partition]["Offset"], node, 0)
            return (answer["LogStartOffset"], answer["HighWatermark"]) == (starts[partition]["Offset"], ends[partition]["Offset"])

        for partition in followed:
            if partition in ends:
                self.wait(f"broker {node} had caught up on {partition}", partial(is_level, partition))

    def wait_for_snapshot(self, node: int) -> None:
        """Kafka 4.3.1 gives a topic the settings of deleted topics of its name if a start replays their deletion. A fresh snapshot avoids the replay."""
        applied = self.ask("ApiVersions", 3, SOFTWARE, node)["FinalizedFeaturesEpoch"]
        directory = self.cluster.data(node) / "__cluster_metadata-0"
        self.wait("it had taken a snapshot", lambda: any(int(path.name[:20]) > applied for path in directory.glob("0*.checkpoint")))
