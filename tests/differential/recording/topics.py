"""Sequences that create, extend, configure, describe and delete a few topics."""

from typing import Any

from operations import TIMEOUT
from protocol import Message

from .messages import BROKER, OWN
from .sequence import Sequence, codes, is_harmless

UNKNOWN_BROKER = 9999
WEIGHTS = {"CreateTopics": 14, "DeleteTopics": 2, "CreatePartitions": 8, "Metadata": 5, "DescribeTopicPartitions": 6, "IncrementalAlterConfigs": 20}
WEIGHTS |= {"AlterConfigs": 6, "ElectLeaders": 3, "AlterPartitionReassignments": 4, "ListPartitionReassignments": 1}


class Topics(Sequence):
    ACTIONS = 80

    def begin(self) -> None:
        self.topics = [f"{OWN}-a.b", f"{OWN}-c"]
        for name in self.topics:
            self.create(name, self.pick(1, 2), {})
        self.await_metadata("broker")

    def topic(self) -> str:
        return self.mostly(self.pick(*self.topics), f"{OWN}-a_b", f"{OWN}-a_b", f"{OWN} b", f"{OWN}-é", "..", "n" * 250)

    def replicas(self, topic: str) -> list[Any]:
        choices: list[list[Any]] = [[BROKER, BROKER], [], [UNKNOWN_BROKER], [BROKER, UNKNOWN_BROKER], [-1]]
        return self.pick(*choices) if self.chance(0.2) else [BROKER]

    def body(self, api: str) -> Message:
        """Never lets the controller place a replica, and never asks about all topics."""
        validates, names = self.chance(0.7), self.distinct(self.topic) or self.topics
        match api:
            case "CreateTopics":
                topics = [self.new_topic(f"{name}-new" if validates and self.chance(0.8) else name, validates) for name in names]
                return {"Topics": topics, "validateOnly": validates, "timeoutMs": TIMEOUT["TimeoutMs"]}
            case "CreatePartitions":
                assignments = None if validates and self.chance(0.5) else [{"BrokerIds": self.replicas("")} for _ in range(self.pick(1, 1, 2))]
                return {"Topics": [{"Name": name, "Count": self.random.randint(0, 4), "Assignments": assignments} for name in names], "ValidateOnly": validates}
            case "Metadata":
                by_id = self.version >= 10 and self.chance(0.3)
                topics = [{"TopicId": name, "Name": None} if by_id else {"Name": name} for name in names]
                return {"Topics": topics, "AllowAutoTopicCreation": False, "IncludeTopicAuthorizedOperations": self.chance(0.3)}
            case "DescribeTopicPartitions":
                return self.describe_topic_partitions() | {"Topics": [{"Name": name} for name in self.pick(names, self.topics)]}
            case "IncrementalAlterConfigs" | "AlterConfigs":
                return {"Resources": [{"ResourceType": 2, "ResourceName": name, "Configs": self.settings(validates)} for name in names], "ValidateOnly": validates}
            case "ElectLeaders":
                return {"ElectionType": self.pick(0, 1), "TopicPartitions": self.partition_lists()}
            case "AlterPartitionReassignments":
                return {"Topics": self.by_partition(lambda: {"Replicas": self.pick(None, self.replicas(""))}), "AllowReplicationFactorChange": self.chance(0.5)}
            case "ListPartitionReassignments":
                return {"Topics": self.indexes()}
        return {"TopicNames": names, "Topics": [self.pick({"Name": name}, {"TopicId": name}) for name in names]}

    def new_topic(self, name: str, validates: bool) -> Message:
        topic = {"Name": name, "Configs": self.settings(validates)}
        if validates and self.chance(0.6):
            return topic | {"NumPartitions": self.mostly(2, 0, -2), "ReplicationFactor": self.mostly(1, 0, -2, 99)}
        assignments = [{"PartitionIndex": index, "BrokerIds": self.replicas(name)} for index in self.pick([0], [0, 1], [1, 0], self.pick([1], [0, 0], [0, 2]))]
        return topic | {"NumPartitions": self.mostly(-1, 1), "ReplicationFactor": self.mostly(-1, 1), "Assignments": assignments}

    def act(self) -> None:
        (api,) = self.random.choices(list(WEIGHTS), list(WEIGHTS.values()))
        version, body = self.choose_version(api, 4 if api == "Metadata" else 0), self.body(api) | TIMEOUT
        configs = [config for each in body.get("Resources") or body.get("Topics") or [] for config in each.get("Configs", [])]
        self.situation = next(((config["Name"], config["Value"]) for config in configs), None)
        # Each release has other settings.
        self.unstable.add("Configs")
        response = self.ask(api, version, "broker", body)
        self.unstable.remove("Configs")
        if is_harmless(self.steps[-1]) or 0 not in codes(response):
            return
        self.await_metadata("broker")
        if configs:
            keys = sorted({"cleanup.policy", *(config["Name"] for config in configs)})
            resources = [{"ResourceType": 2, "ResourceName": name, "ConfigurationKeys": keys} for name in self.topics]
            self.ask("DescribeConfigs", self.choose_version("DescribeConfigs"), "broker", {"Resources": resources})
        if not api.endswith("Configs"):
            listed = self.ask("Metadata", 12, "broker", {"Topics": [{"Name": name} for name in self.topics], "AllowAutoTopicCreation": False})["Topics"]
            self.ids |= {topic["Name"]: topic["TopicId"] for topic in listed if not topic["ErrorCode"]}
