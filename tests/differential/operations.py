"""Seeded sequences of operations. A sequence depends only on its seed, never on a broker's answers, so any part of it can be replayed."""

import random
from collections import Counter
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from typing import Any, TypeVar

import values
from batches import FLAWS, RARE_FLAWS
from layouts import Layout
from protocol import LOCALHOST, QUIRKS, Message
from values import INT_MAX, LONG_MAX

T = TypeVar("T")

OFFSETS, TRANSACTIONS = "__consumer_offsets", "__transaction_state"
CURRENT = "<current>"
LENGTH = 250
# Stopping and starting Kafka takes as long as hundreds of requests. A single Kafka restarts only in seeds that are multiples of this, and Highwater in all.
KAFKA_RESTART_SEEDS = 10
# In these seeds, a cluster runs without one of its brokers for a while.
OUTAGE_SEEDS = 4
OUTAGE_LENGTH = 50
# Clusters are upgraded to this metadata.version when they start. There is no way back, so operations only validate higher levels.
METADATA_LEVEL = 26
TIMEOUT = {"TimeoutMs": 30_000}
FOR_LEADER = {"Produce", "Fetch", "ListOffsets", "DeleteRecords", "OffsetForLeaderEpoch", "DescribeProducers", "WriteTxnMarkers"}
FOR_COORDINATOR = {"OffsetCommit", "OffsetFetch", "OffsetDelete", "JoinGroup", "SyncGroup", "Heartbeat", "LeaveGroup", "DescribeGroups", "DeleteGroups"}
FOR_COORDINATOR |= {"TxnOffsetCommit", "ConsumerGroupHeartbeat", "ConsumerGroupDescribe"}

# The versions to use, by kind of listener ("broker" or "controller") and API.
Versions = dict[str, dict[str, list[int]]]


@dataclass
class Operation:
    """A request, or "Restart", "Stop", "Start" or "Audit". The body may hold the fields of all versions; those of other versions are not sent."""

    api: str
    version: int = 0
    body: Message = field(default_factory=dict)
    quirk: str | None = None
    # A broker's id, the "leader" of the first partition named, the "coordinator" of the first group, that of "transactions", the active "controller", or a "standby".
    node: str = "1"
    # The address that it comes from.
    source: str = LOCALHOST

    @property
    def listener(self) -> str:
        return "controller" if self.node in ("controller", "standby") else "broker"


class Generator:
    def __init__(self, layout: Layout, versions: Versions, seed: int) -> None:
        self.layout, self.versions, self.seed, self.random = layout, versions, seed, random.Random(seed)
        self.topics = self.random.sample(values.TOPICS, 3)
        self.groups = self.random.sample(values.GROUPS, 2)
        self.factors = {name: self.random.randint(1, len(layout.brokers)) for name in self.topics}
        self.sequences: Counter[tuple[str, int]] = Counter()
        self.version = 0
        # While a broker is stopped, no topic is created or deleted: Kafka 3 would wait for the broker, and Kafka 4 would mix up settings when it returns.
        self.stopped: int | None = None
        # Each API's weight, and the maker of its bodies.
        self.apis: dict[str, tuple[int, Callable[[], Message]]] = {
            "Produce": (60, self.produce),
            "Fetch": (30, self.fetch),
            "ListOffsets": (20, self.list_offsets),
            "DeleteRecords": (8, lambda: {"Topics": self.by_partition(lambda: {"Offset": self.offset()}), **TIMEOUT}),
            "OffsetForLeaderEpoch": (2, lambda: {"ReplicaId": -1, "Topics": self.by_partition(lambda: {"LeaderEpoch": self.pick(0, -1, 1000)})}),
            "DescribeProducers": (2, lambda: {"Topics": self.indexes()}),
            "InitProducerId": (1, lambda: {"TransactionalId": None, "ProducerId": self.mostly(-1, 5), "ProducerEpoch": self.mostly(-1, 0)}),
            "CreateTopics": (12, self.create_topics),
            "DeleteTopics": (3, self.delete_topics),
            "CreatePartitions": (3, self.create_partitions),
            "Metadata": (8, self.metadata),
            "DescribeTopicPartitions": (2, self.describe_topic_partitions),
            "IncrementalAlterConfigs": (8, lambda: self.alter_configs(self.some(self.topic))),
            # Kafka never answers an AlterConfigs that names a topic twice.
            "AlterConfigs": (2, lambda: self.alter_configs(self.distinct(self.topic))),
            "DescribeConfigs": (4, self.describe_configs),
            "OffsetCommit": (14, self.offset_commit),
            "OffsetFetch": (10, self.offset_fetch),
            "OffsetDelete": (2, lambda: {"GroupId": self.group(), "Topics": self.by_partition(dict)}),
            "FindCoordinator": (1, lambda: {"Key": self.group(), "CoordinatorKeys": self.some(self.group)}),
            "JoinGroup": (4, self.join_group),
            "Heartbeat": (2, self.member),
            "LeaveGroup": (3, lambda: {**(member := self.member()), "Members": [member]}),
            "DescribeGroups": (2, lambda: {"Groups": self.some(self.group), "IncludeAuthorizedOperations": self.chance(0.3)}),
            "ListGroups": (2, lambda: {"StatesFilter": self.pick([], ["Empty"], [" stable"], ["x"]), "TypesFilter": self.mostly([], ["Classic"], ["consumer"])}),
            "DeleteGroups": (2, lambda: {"GroupsNames": self.some(self.group)}),
            "DescribeCluster": (2, lambda: {
                "IncludeClusterAuthorizedOperations": self.chance(0.5), "EndpointType": self.mostly(self.pick(1, 1, 2), 9), "IncludeFencedBrokers": self.chance(0.5),
            }),
            "SyncGroup": (2, lambda: {**self.member(), "ProtocolType": self.mostly("consumer", None, "connect"), "ProtocolName": self.mostly("range", None, "x")}),
            "DescribeLogDirs": (2, lambda: {"Topics": self.pick(None, self.partition_lists())}),
            # A broker's only directory is named after its id, so nothing moves.
            "AlterReplicaLogDirs": (0, lambda: {"Dirs": self.some(lambda: {"Path": self.mostly("/1", "/2", "/1/", ""), "Topics": self.partition_lists()})}),
            "ElectLeaders": (4, lambda: {"ElectionType": self.mostly(0, 1, 1, 2), "TopicPartitions": self.mostly(self.partition_lists(), None), **TIMEOUT}),
            "ListPartitionReassignments": (1, lambda: {"Topics": self.pick(None, self.indexes()), **TIMEOUT}),
            "DescribeQuorum": (1, self.describe_quorum),
            "UpdateFeatures": (2, self.update_features),
            "UnregisterBroker": (1, lambda: {"BrokerId": self.stopped or self.pick(9, -1)}),
            "AddRaftVoter": (1, self.voter),
            "RemoveRaftVoter": (1, self.voter),
            "ApiVersions": (1, lambda: {"ClientSoftwareName": self.mostly("differential", "", "a b"), "ClientSoftwareVersion": self.mostly("1.0", "1.")}),
            "DescribeAcls": (1, self.acl),
            "CreateAcls": (1, lambda: {"Creations": self.some(self.acl)}),
            "DeleteAcls": (1, lambda: {"Filters": self.some(self.acl)}),
            # access.py has a sequence of these two.
            "DescribeClientQuotas": (0, lambda: {"Components": self.quota_entity(), "Strict": self.chance(0.3)}),
            "AlterClientQuotas": (0, self.alter_client_quotas),
            "SaslHandshake": (1, lambda: {"Mechanism": self.pick("PLAIN", "")}),
            "SaslAuthenticate": (0, lambda: {"AuthBytes": "x"}),
            "DescribeUserScramCredentials": (0, lambda: {"Users": self.pick(None, [], self.some(self.credential), self.some(self.credential))}),
            "AlterUserScramCredentials": (0, self.alter_credentials),
            "StreamsGroupHeartbeat": (1, lambda: {"GroupId": self.group(), "MemberId": "stranger"}),
            "ShareGroupHeartbeat": (1, lambda: {"GroupId": self.group(), "MemberId": "stranger", "SubscribedTopicNames": self.topics}),
        }

    def sequence(self) -> list[Operation]:
        at = self.random.randrange(LENGTH // 3, LENGTH - 2 * OUTAGE_LENGTH)
        operations = self.first_topics() + self.requests(at)
        if not self.layout.replicated:
            with_kafka = self.seed % KAFKA_RESTART_SEEDS == 0
            operations += [Operation("Restart", body={"Kafka": with_kafka, "Kill": self.chance(0.5) and not with_kafka}), Operation("Audit")]
        elif self.seed % OUTAGE_SEEDS == 0:
            self.stopped = self.pick(*self.layout.brokers)
            operations += [Operation("Stop", node=str(self.stopped)), *self.requests(OUTAGE_LENGTH), Operation("Start"), Operation("Audit")]
            self.stopped = None
        return [*operations, *self.requests(LENGTH - 1 - len(operations)), Operation("Audit")]

    def tour(self, wanted: list[tuple[str, str, int]]) -> list[Operation]:
        """One request for each listener, API and version."""
        requests = [self.request(api, version, listener) for listener, api, version in self.random.sample(wanted, len(wanted))]
        return [*self.first_topics(), *requests, Operation("Audit")]

    def first_topics(self) -> list[Operation]:
        return [self.request("CreateTopics") for _ in range(6)]

    def requests(self, count: int) -> list[Operation]:
        apis = [api for api in self.apis if api in self.versions["broker"] and not (self.stopped and api == "DeleteTopics")]
        return [self.request(api) for api in self.random.choices(apis, [self.apis[api][0] for api in apis], k=count)]

    def request(self, api: str, version: int | None = None, listener: str | None = None) -> Operation:
        listener = listener or ("controller" if api in self.versions.get("controller", {}) and self.chance(0.2) else "broker")
        versions = self.versions[listener][api]
        self.version = self.pick(versions[-1], self.pick(*versions), self.pick(*versions)) if version is None else version
        node = str(self.pick(*self.layout.brokers))
        if listener == "controller":
            node = "standby" if len(self.layout.controllers) > 1 and self.chance(0.3) else "controller"
        elif api in FOR_LEADER | FOR_COORDINATOR and self.chance(0.75):
            node = "leader" if api in FOR_LEADER else "coordinator"
        return Operation(api, self.version, self.apis[api][1](), self.mostly(None, *QUIRKS), node)

    def chance(self, probability: float) -> bool:
        return self.random.random() < probability

    def pick(self, *choices: T) -> T:
        return self.random.choice(choices)

    def mostly(self, usual: T, *rare: T) -> T:
        return self.pick(*rare) if self.chance(0.08) else usual

    def some(self, make: Callable[[], Any]) -> list[Any]:
        return [make() for _ in range(self.mostly(1, 0, 2, 2, 3))]

    def distinct(self, make: Callable[[], Any]) -> list[Any]:
        return list(dict.fromkeys(self.some(make)))

    def topic(self) -> str:
        return self.mostly(self.pick(*self.topics), *values.BAD_TOPICS)

    def group(self) -> str:
        return self.pick(*self.groups)

    def partition(self) -> int:
        return self.mostly(self.pick(0, 0, 0, 0, 1), -1, 2, 10, INT_MAX)

    def offset(self) -> int:
        return self.mostly(self.pick(0, self.random.randrange(4), self.random.randrange(16)), -1, -1, -2, 1000, LONG_MAX)

    def epoch(self) -> int:
        """The first leader epoch is stale once the leader has changed. Elsewhere, restarts and ZooKeeper mode count epochs differently."""
        return self.mostly(self.pick(-1, -1, 0) if self.layout.replicated and self.layout.controllers else -1, 1000)

    def timestamp(self) -> int | str:
        return self.mostly(f"recent+{self.random.randrange(20)}", *values.TIMESTAMPS)

    def by_partition(self, make: Callable[[], Message]) -> list[Message]:
        def partitions() -> list[Message]:
            return [{"Partition": index, "PartitionIndex": index, **make()} for index in self.distinct(self.partition) or [0]]

        return [{"Name": name, "Topic": name, "TopicId": name, "Partitions": partitions()} for name in self.distinct(self.topic)]

    def indexes(self) -> list[Message]:
        return [{"Name": name, "TopicId": name, "PartitionIndexes": self.distinct(self.partition)} for name in self.distinct(self.topic)]

    def partition_lists(self) -> list[Message]:
        return [{"Name": name, "Topic": name, "Partitions": self.distinct(self.partition)} for name in self.distinct(self.topic)]

    def replicas(self, topic: str) -> list[int]:
        # On ZooKeeper, Kafka 3 accepts a partition without a known broker. It then hangs on requests about it, and cannot delete it.
        leaderless = [[], [9]] if self.layout.controllers else []
        return self.mostly(self.random.sample(self.layout.brokers, self.factors.get(topic, 1)), [1, 1], [1], *leaderless)

    def record(self) -> Message:
        value = self.mostly(f"v{self.random.randrange(1000)}", None, "", 127, 128, 5000, self.mostly(20_000, 600_000, 1_100_000))
        headers = self.mostly([], [{"Key": "", "Value": None}], [{"Key": "h", "Value": "1"}, {"Key": "h", "Value": ""}])
        return {"Timestamp": self.timestamp(), "Key": self.mostly("k", None, None, ""), "Value": value, "Headers": headers}

    def batch(self, topic: str, partition: int, acks: int) -> Message:
        entries = [self.record() for _ in range(self.mostly(self.pick(1, 2, 3), 0, 10, 10))]
        batch = {"Entries": entries, "Codec": self.pick(0, self.random.randrange(5))}
        if self.chance(0.15):
            batch["Flaw"] = self.pick("no max timestamp", self.pick(*FLAWS), self.mostly(self.pick(*FLAWS), *RARE_FLAWS))
        elif acks == -1 and self.chance(0.2):
            # A producer whose last batch has an old timestamp is expired by a timer.
            for entry in entries:
                entry["Timestamp"] = f"recent+{self.random.randrange(20)}"
            expected = self.sequences[topic, partition]
            sequence = self.mostly(self.pick(expected, expected, 0), -1, (expected + 1) & INT_MAX, INT_MAX)
            self.sequences[topic, partition] = (sequence + len(entries)) & INT_MAX
            batch |= {"ProducerId": 1 << 40, "ProducerEpoch": self.mostly(0, 1, 2), "Sequence": sequence}
        return batch

    def produce(self) -> Message:
        # Below the minimum ISR, records that were accepted with fewer acks would stay uncommitted.
        acks = -1 if self.stopped else self.mostly(-1, 0, 0, 0, 1, 1, 1, 2)

        def partitions(name: str) -> list[Message]:
            return [{"Index": index, "Records": self.batch(name, index, acks)} for index in self.distinct(self.partition) or [0]]

        names = [OFFSETS] if self.chance(0.01) else self.distinct(self.topic)
        topics = [{"Name": name, "TopicId": name, "PartitionData": partitions(name)} for name in names]
        return {"Acks": acks, "TopicData": topics, **TIMEOUT}

    def fetch(self) -> Message:
        def partition() -> Message:
            return {"FetchOffset": self.offset(), "PartitionMaxBytes": self.mostly(1 << 24, 0, 1, INT_MAX), "CurrentLeaderEpoch": self.epoch()}

        return {
            "ReplicaId": self.mostly(-1, -2, -5), "MaxWaitMs": self.mostly(0, -1, 1), "MinBytes": self.mostly(1, -1, 0, INT_MAX),
            "MaxBytes": self.mostly(INT_MAX, 0, 1), "IsolationLevel": self.pick(0, 1), "RackId": self.mostly("", "rack"),
            "Topics": self.by_partition(partition),
        }

    def list_offsets(self) -> Message:
        def partition() -> Message:
            timestamp = self.mostly(self.pick(-1, -2, -3, self.timestamp(), self.timestamp()), -4, -5, -6, -7, LONG_MAX)
            return {"Timestamp": timestamp, "CurrentLeaderEpoch": self.epoch()}

        topics = self.by_partition(partition) * (2 if self.chance(0.02) else 1)
        return {"ReplicaId": self.mostly(-1, -2, 0), "IsolationLevel": self.pick(0, 1), "Topics": topics, **TIMEOUT}

    def settings(self, edgy: bool) -> list[Message]:
        """Edge values go only into requests that validate, so that a value only one broker accepts does not end the sequence."""

        def setting() -> Message:
            name = self.pick(*self.pick([*values.SETTINGS], [*values.SETTINGS] if edgy else values.PRODUCE_SETTINGS))
            good, edges = values.SETTINGS[name]
            if edgy:
                pool: Sequence[str | None] = self.pick(good, edges, edges, values.ODD_VALUES)
                value = self.pick(*pool)
                return {"Name": self.mostly(name, *values.UNKNOWN_SETTINGS), "Value": value, "ConfigOperation": self.mostly(0, 1, 2, 3)}
            operation = self.pick(0, 0, 1, 2, 3) if name == "cleanup.policy" else self.pick(0, 0, 1)
            return {"Name": name, "Value": self.pick(*good), "ConfigOperation": operation}

        return [setting() for _ in range(self.pick(0, 1, 1, 2))]

    def create_topics(self) -> Message:
        validate = self.chance(0.25) or bool(self.stopped)

        def topic() -> Message:
            name = OFFSETS if self.chance(0.02) else "validated" if validate and self.chance(0.7) else self.topic()
            topic = {"Name": name, "Configs": self.settings(validate)}
            if self.chance(0.7 if self.layout.replicated else 0.1):
                indexes = self.pick([0], [0, 1], [1, 0], self.pick([0, 1], [1], [0, 0]))
                assignments = [{"PartitionIndex": index, "BrokerIds": self.replicas(name)} for index in indexes]
                return topic | {"NumPartitions": self.mostly(-1, 1), "ReplicationFactor": self.mostly(-1, 1), "Assignments": assignments}
            factor = self.mostly(self.pick(self.factors.get(name, 1), -1), 0, len(self.layout.brokers) + 1, -2)
            return topic | {"NumPartitions": self.mostly(self.pick(-1, 2, 2), 0, -2, 11), "ReplicationFactor": factor}

        return {"Topics": self.some(topic), "validateOnly": validate, "ValidateOnly": validate}

    def delete_topics(self) -> Message:
        names = self.some(self.topic)
        topics = [self.mostly(self.pick({"Name": name}, {"TopicId": name}), {}, {"Name": name, "TopicId": name}) for name in names]
        return {"TopicNames": names, "Topics": topics, **TIMEOUT}

    def create_partitions(self) -> Message:
        validate = self.chance(0.3) or bool(self.stopped)

        def topic() -> Message:
            name = self.mostly(self.topic(), OFFSETS) if validate else self.topic()
            assignments = self.mostly(self.pick(None, [{"BrokerIds": self.replicas(name)}]), [])
            return {"Name": name, "Count": self.mostly(self.pick(2, 3), -1, 0, 1, 11), "Assignments": assignments}

        return {"Topics": self.some(topic), "ValidateOnly": validate, **TIMEOUT}

    def metadata(self) -> Message:
        by_id = self.version >= 10 and self.chance(0.2)
        topics = [{"TopicId": name, "Name": None} if by_id else {"Name": name} for name in self.some(self.topic)]
        may_create = self.version < 4 or self.chance(0.4)
        return {
            "Topics": None if may_create and self.stopped else self.mostly(topics, None), "AllowAutoTopicCreation": may_create,
            "IncludeTopicAuthorizedOperations": self.chance(0.2), "IncludeClusterAuthorizedOperations": self.chance(0.2),
        }

    def describe_topic_partitions(self) -> Message:
        names = self.pick(self.some(self.topic), self.topics)
        cursor = self.pick(None, None, {"TopicName": self.topic(), "PartitionIndex": self.partition()})
        return {"Topics": [{"Name": name} for name in names], "ResponsePartitionLimit": self.pick(2000, 2000, 0, 1, 2), "Cursor": cursor}

    def alter_configs(self, names: list[str]) -> Message:
        validate = self.chance(0.5)
        resources = [{"ResourceType": 2, "ResourceName": name, "Configs": self.settings(validate)} for name in names]
        return {"Resources": resources, "ValidateOnly": validate}

    def describe_configs(self) -> Message:
        keys = self.pick(None, self.some(lambda: self.pick(*values.SETTINGS, *values.UNKNOWN_SETTINGS)), values.PRODUCE_SETTINGS)
        resources = [{"ResourceType": 2, "ResourceName": name, "ConfigurationKeys": keys} for name in self.distinct(self.topic)]
        return {"Resources": resources, "IncludeSynonyms": self.chance(0.3)}

    def member(self) -> Message:
        generation = self.mostly(CURRENT, -1, -2, 0, 1000)
        return {
            "GroupId": self.group(), "MemberId": self.mostly(CURRENT, "", "stranger"), "GroupInstanceId": self.mostly(None, "static"),
            "GenerationId": generation, "GenerationIdOrMemberEpoch": generation,
        }

    def offset_commit(self) -> Message:
        def partition() -> Message:
            metadata = self.pick("", "m", self.pick(None, "m" * 4096, "m" * 4097, "é" * 4096, "caf\udce9"))
            return {"CommittedOffset": self.offset(), "CommittedLeaderEpoch": self.mostly(-1, -2, 0, INT_MAX), "CommittedMetadata": metadata}

        return {**self.member(), "Topics": self.by_partition(partition)}

    def offset_fetch(self) -> Message:
        def group(name: str) -> Message:
            return {"GroupId": name, "Topics": self.pick(None, self.indexes(), self.indexes())}

        groups = [group(name) for name in self.distinct(self.group) or self.groups]
        return {"RequireStable": self.chance(0.5), **({"Groups": groups} if self.version >= 8 else groups[0])}

    def join_group(self) -> Message:
        topic = min(self.topics, key=len)[:100]
        subscription = f"\0\0\0\0\0\1\0{chr(len(topic))}{topic}\0\0\0\0"
        return {
            "GroupId": self.group(), "MemberId": self.mostly(CURRENT, "stranger"), "GroupInstanceId": self.mostly(None, "static"),
            "SessionTimeoutMs": self.mostly(1_800_000, -1, 5999, 1_800_001), "RebalanceTimeoutMs": 30_000,
            "ProtocolType": self.mostly("consumer", "", "connect"), "Protocols": self.mostly([{"Name": "range", "Metadata": subscription}], []),
        }

    def describe_quorum(self) -> Message:
        partitions = [{"PartitionIndex": self.mostly(0, 1)}]
        return {"Topics": [{"TopicName": self.mostly("__cluster_metadata", "t"), "Partitions": partitions}]}

    def update_features(self) -> Message:
        validate = self.version > 0 and self.chance(0.6)

        def update() -> Message:
            level = self.pick(METADATA_LEVEL, self.pick(-1, 0, 7, 99), self.pick(METADATA_LEVEL + 1, 30) if validate else METADATA_LEVEL)
            feature = self.mostly("metadata.version", "", "no.such.feature")
            return {"Feature": feature, "MaxVersionLevel": level, "AllowDowngrade": self.chance(0.3), "UpgradeType": self.pick(1, 1, 1, 2, 3, self.pick(0, 4))}

        return {"FeatureUpdates": self.some(update), "ValidateOnly": validate, **TIMEOUT}

    def voter(self) -> Message:
        """The quorums are static, so every change is refused. The driver fills in the port of one of its controllers."""
        listeners = [{"Name": self.mostly("CONTROLLER", "OTHER"), "Host": "127.0.0.1", "Port": CURRENT}]
        return {
            "ClusterId": self.mostly(CURRENT, None, "other"), "VoterId": self.mostly(self.pick(11, 13), -1), "VoterDirectoryId": self.mostly(7, 0),
            "Listeners": self.mostly(listeners, []), "AckWhenCommitted": self.chance(0.5), **TIMEOUT,
        }

    def acl(self) -> Message:
        """An entry, or a filter for it."""
        kind, name, pattern = self.mostly(2, 0, 1, 4, 99), self.topic(), self.mostly(3, 0, 1, 4)
        return {
            "ResourceType": kind, "ResourceName": name, "ResourcePatternType": pattern, "Principal": "User:a", "Host": "*",
            "ResourceTypeFilter": kind, "ResourceNameFilter": self.pick(name, None), "PatternTypeFilter": pattern, "PrincipalFilter": None, "HostFilter": "*",
            "Operation": self.mostly(3, 0, 1), "PermissionType": self.mostly(3, 0, 2),
        }

    def alter_credentials(self) -> Message:
        """Never deletes one user and adds another: Kafka's brokers lose the new one if the other was the last of its mechanism."""
        return dict.fromkeys(self.pick(["Upsertions"], ["Upsertions"], ["Deletions"], ["Deletions", "Upsertions"]), self.some(self.credential))

    def credential(self) -> Message:
        return {
            "Name": self.mostly(self.pick("a", "b", "c,=é"), ""), "Mechanism": self.mostly(self.pick(1, 2), 0, 3),
            "Iterations": self.mostly(self.pick(4096, 16384), 4095, 16385, -1), "Salt": self.mostly("salt", ""), "SaltedPassword": "salted",
        }

    def quota_entity(self) -> list[Message]:
        """An entity, or a filter for it."""

        def part(kind: str) -> Message:
            name = self.mostly(self.pick(None, "127.0.9.9"), "")
            return {"EntityType": kind, "EntityName": name, "Match": name, "MatchType": self.mostly(self.pick(1, 2) if name is None else 0, 0, 1, 3)}

        return [part(kind) for kind in self.mostly(self.pick(["user"], ["client-id"], ["client-id", "user"], ["ip"]), [], ["user", "ip"], ["x"], [""])]

    def alter_client_quotas(self) -> Message:
        """The rates are too high to throttle anything."""
        keys = self.distinct(lambda: self.mostly(self.pick("producer_byte_rate", "consumer_byte_rate", "connection_creation_rate"), "request_percentage", "x"))
        changes = [{"Key": key, "Value": self.mostly(self.pick(1e9, 2e9), 0, -1, 1e9 + 0.5, 1e30), "Remove": self.chance(0.3)} for key in keys]
        return {"Entries": [{"Entity": self.quota_entity(), "Ops": changes}], "ValidateOnly": self.chance(0.2)}
