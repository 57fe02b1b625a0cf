"""Runs operations on one broker, and makes its answers comparable.

Each broker picks its own topic ids, member ids and append times. Operations and answers therefore hold placeholders: a topic id is written
as the topic's name, a group's member id and generation as CURRENT, and a time near the present as "recent+N" or "append time".
"""

import hashlib
import shutil
import time
from typing import Any

import batches
from brokers import Broker
from operations import CURRENT, OFFSETS, Operation
from protocol import Message
from values import GROUPS

BARRIER = "differential-barrier"
MEMBER_ID_REQUIRED = 79
CHANGES_METADATA = {"CreateTopics", "DeleteTopics", "CreatePartitions", "AlterConfigs", "IncrementalAlterConfigs"}
RECENT_AGE_MS = 60_000


def error_codes(value: Any) -> list[int]:
    if isinstance(value, list):
        return [code for item in value for code in error_codes(item)]
    if isinstance(value, dict):
        return ([value["ErrorCode"]] if "ErrorCode" in value else []) + error_codes(list(value.values()))
    return []


def merged(topics: list[Message]) -> list[Message]:
    """One entry for each topic. A Fetch response may spread a topic's partitions over several."""
    found: dict[str | bytes, Message] = {}
    for topic in topics:
        found.setdefault(topic.get("TopicId") or topic["Topic"], {**topic, "Partitions": []})["Partitions"] += topic["Partitions"]
    return list(found.values())


class Driver:
    def __init__(self, broker: Broker) -> None:
        self.broker, self.ask = broker, broker.ask
        self.barriers = self.began_ms = 0
        # A deleted topic keeps its entry until the name is reused, so requests also carry stale ids.
        self.topic_ids: dict[str, bytes] = {}
        self.members: dict[str, tuple[str, int]] = {}
        self.placeholders: dict[bytes | str, str] = {}

    def start_empty(self) -> None:
        self.broker.stop(kill=True)
        if self.broker.data.exists():
            shutil.rmtree(self.broker.data)
        self.broker.start()
        self.wait_until_ready()

    def restart(self, kill: bool) -> None:
        if self.broker.name == "kafka":
            self.wait_for_snapshot()
        self.broker.stop(kill)
        if kill:
            # A killed broker must wait until its old session expires. Recover with a short session, then return to one that survives a busy machine.
            self.broker.start(session_ms=500)
            self.wait_until_ready()
            self.broker.stop(kill=False)
        self.broker.start()
        self.wait_until_ready()

    def wait_for_snapshot(self) -> None:
        """Kafka 4.3.1 gives a topic the settings of deleted topics of its name if a start replays their deletion. A fresh snapshot avoids the replay."""
        applied = self.ask("ApiVersions", 3, {"ClientSoftwareName": "differential", "ClientSoftwareVersion": "1"})["FinalizedFeaturesEpoch"]
        directory = self.broker.data / "__cluster_metadata-0"
        self.broker.wait_until("it had taken a snapshot", lambda: any(int(path.name[:20]) > applied for path in directory.glob("0*.checkpoint")))

    def wait_until_ready(self) -> None:
        wait = self.broker.wait_until
        wait("it served", lambda: self.ask("Metadata", 12, {"Topics": []})["Brokers"])
        wait("it had a topic", lambda: not any(error_codes(self.ask("Metadata", 12, {"Topics": [{"Name": BARRIER}]}))))
        wait("it had a coordinator", lambda: not self.ask("FindCoordinator", 3, {"Key": "a"})["ErrorCode"])
        wait("it had producer ids", lambda: not self.ask("InitProducerId", 0, {"TransactionalId": None})["ErrorCode"])
        # These two groups fall in the two partitions of the offsets topic.
        groups = {"Groups": [{"GroupId": "a"}, {"GroupId": "b"}]}
        wait("it had loaded its groups", lambda: not any(error_codes(self.ask("OffsetFetch", 8, groups))))
        wait("it led every partition", lambda: not any(error_codes(self.offsets(self.topics(), -1))))

    def topics(self) -> list[Message]:
        topics = self.ask("Metadata", 12, {"Topics": None})["Topics"]
        for topic in topics:
            self.topic_ids[topic["Name"]] = topic["TopicId"]
            self.placeholders[topic["TopicId"]] = topic["Name"]
        return [topic for topic in topics if topic["Name"] not in (BARRIER, OFFSETS)]

    def offsets(self, topics: list[Message], timestamp: int) -> list[Message]:
        asked = [{**topic, "Partitions": [{**partition, "Timestamp": timestamp} for partition in topic["Partitions"]]} for topic in topics]
        return list(self.ask("ListOffsets", 3, {"ReplicaId": -1, "Topics": asked})["Topics"])

    def used_groups(self) -> set[str]:
        """The groups that hold offsets or have had a member."""
        groups = [{**group, "Topics": None} for group in self.ask("ListGroups", 4, {})["Groups"]]
        committed = self.ask("OffsetFetch", 8, {"Groups": groups})["Groups"] if groups else []
        return {group["GroupId"] for group in groups + committed if group["Topics"] or group.get("ProtocolType")}

    def settle(self) -> None:
        """Waits until the broker has applied everything the controller decided.

        Kafka shows new metadata before it acts on it, so this makes two changes. Once the second shows, all up to the first have taken effect.
        """
        resource = {"ResourceType": 2, "ResourceName": BARRIER, "ConfigurationKeys": ["retention.bytes"]}

        def shown() -> object:
            return self.ask("DescribeConfigs", 1, {"Resources": [resource]})["Results"][0]["Configs"][0]["Value"]

        for _ in range(2 if self.broker.name == "kafka" else 1):
            self.barriers += 1
            change = {"Name": "retention.bytes", "Value": str(self.barriers)}
            self.ask("IncrementalAlterConfigs", 1, {"Resources": [{**resource, "Configs": [change]}]})
            self.broker.wait_until("it had applied a change", lambda: shown() == str(self.barriers))
        self.topics()

    def reset(self, now_ms: int) -> None:
        """Deletes all topics and groups, which is much cheaper than a new Kafka."""
        groups = [group["GroupId"] for group in self.ask("ListGroups", 4, {})["Groups"]]
        for group in self.ask("DescribeGroups", 5, {"Groups": groups})["Groups"]:
            if group["Members"]:
                self.ask("LeaveGroup", 4, group)
        answers = [
            self.ask("DeleteGroups", 2, {"GroupsNames": groups}),
            self.ask("DeleteTopics", 5, {"TopicNames": [topic["Name"] for topic in self.topics()], "TimeoutMs": 60_000}),
        ]
        if any(error_codes(answers)):
            raise self.broker.failure(f"refused to delete its topics and groups: {answers}")
        if self.broker.name == "kafka":
            # A refused commit can leave a group in Kafka that ListGroups does not show yet.
            self.ask("DeleteGroups", 2, {"GroupsNames": GROUPS})
        self.began_ms, self.topic_ids, self.members = now_ms, {}, {}
        self.placeholders = {bytes(16): "no id", "": "", "stranger": "stranger"}
        self.settle()

    def run(self, operation: Operation) -> Message:
        try:
            return dict(self.abstract(self.audit() if operation.api == "Audit" else self.request(operation)))
        except ConnectionError:
            self.broker.wait_until("it accepted a connection", lambda: self.ask("Metadata", 1, {"Topics": []}))
            self.wait_for_high_watermarks()
            return {"Closed": True}

    def request(self, operation: Operation) -> Message:
        api, version, group = operation.api, operation.version, operation.body.get("GroupId", "")
        body = self.concrete(operation.body, self.members.get(group, ("", -1)))
        answer = self.ask(api, version, body, operation.quirk)
        if api in CHANGES_METADATA and 0 in error_codes(answer) and not body.get("ValidateOnly"):
            self.settle()
        elif api == "Metadata" and body["AllowAutoTopicCreation"] and body["Topics"]:
            known = all(topic.get("TopicId") in self.placeholders and not topic["ErrorCode"] for topic in answer["Topics"])
            if not known:
                self.settle()
            answer["Afterwards"] = sorted(topic["Name"] for topic in self.topics())
        elif api == "Produce":
            if body["Acks"] == 0:
                # An error closes the connection, which the next request finds.
                self.ask("Metadata", 1, {"Topics": []})
            if body["Acks"] in (0, 1):
                self.wait_for_high_watermarks()
            # No two batches get the same append time.
            time.sleep(0.001)
        elif api == "ListOffsets":
            self.note_max_timestamp_queries(body, answer)
        elif api == "Fetch":
            answer["Responses"] = merged(answer["Responses"])
        elif api == "JoinGroup":
            return self.finish_join(version, body, answer)
        elif api == "LeaveGroup" and not any(error_codes(answer)) and (version < 3 or body["Members"]):
            self.members.pop(group, None)
        return answer

    def note_max_timestamp_queries(self, body: Message, answer: Message) -> None:
        """Adds the log start to each answer about the maximum timestamp, to show whether the record found was deleted."""
        asked = {(topic["Name"], one["PartitionIndex"]) for topic in body["Topics"] for one in topic["Partitions"] if one["Timestamp"] == -3}
        for topic in answer["Topics"]:
            for one in topic["Partitions"]:
                if (topic["Name"], one["PartitionIndex"]) in asked:
                    one["LogStart"] = self.offsets([{**topic, "Partitions": [one]}], -2)[0]["Partitions"][0]["Offset"]

    def wait_for_high_watermarks(self) -> None:
        """With acks=0 or acks=1, the answer may come before consumers can see the records."""
        topics = [{**topic, "Partitions": [{**partition, "Timestamp": -1} for partition in topic["Partitions"]]} for topic in self.topics()]
        ends = self.ask("ListOffsets", 1, {"ReplicaId": -2, "Topics": topics})
        self.broker.wait_until("it had committed all records", lambda: self.ask("ListOffsets", 1, {"ReplicaId": -1, "Topics": topics}) == ends)

    def finish_join(self, version: int, body: Message, first: Message) -> Message:
        """Completes the rebalance, as a consumer would. A group has one member at most, so nothing waits."""
        answers, joined = {"First": first}, first
        if first["ErrorCode"] == MEMBER_ID_REQUIRED:
            joined = answers["Second"] = self.ask("JoinGroup", version, {**body, "MemberId": first["MemberId"]})
        if not joined["ErrorCode"]:
            self.members[body["GroupId"]] = joined["MemberId"], joined["GenerationId"]
            assignments = [{"MemberId": joined["MemberId"], "Assignment": b"assigned"}]
            answers["Sync"] = self.ask("SyncGroup", max(0, version - 4), {**body, **joined, "Assignments": assignments})
        return answers

    def audit(self) -> Message:
        """Everything the broker holds: records, topic settings and committed offsets."""
        topics = self.offsets(self.topics(), -2)
        for topic in topics:
            resource = {"ResourceType": 2, "ResourceName": topic["Name"], "ConfigurationKeys": None}
            configs = self.ask("DescribeConfigs", 1, {"Resources": [resource]})["Results"][0]["Configs"]
            topic["Settings"] = {config["Name"]: config["Value"] for config in configs if config["ConfigSource"] == 1}
            for partition in topic["Partitions"]:
                partition["Log"] = self.read_log(topic["Name"], partition["PartitionIndex"], partition["Offset"])
        groups = [{**group, "Topics": None} for group in self.ask("ListGroups", 4, {})["Groups"]]
        committed = self.ask("OffsetFetch", 8, {"Groups": groups})["Groups"] if groups else []
        return {"Topics": topics, "Groups": [group for group in committed if group["Topics"] or group["ErrorCode"]]}

    def read_log(self, topic: str, partition: int, offset: int) -> list[Message]:
        log: list[Message] = []
        while True:
            wanted = {"Partition": partition, "FetchOffset": offset, "PartitionMaxBytes": 1 << 24}
            answer = self.ask("Fetch", 12, {"Topics": [{"Topic": topic, "Partitions": [wanted]}]})["Responses"][0]["Partitions"][0]
            found = batches.parse(answer["Records"] or b"")
            if not found:
                return [*log, {"ErrorCode": answer["ErrorCode"], "HighWatermark": answer["HighWatermark"]}]
            log += found
            offset = max(offset, found[-1]["LastOffset"]) + 1

    def concrete(self, value: Any, member: tuple[str, int], name: str = "") -> Any:
        """Replaces the placeholders of a request."""
        if isinstance(value, dict):
            fields = {key: self.concrete(item, member, key) for key, item in value.items()}
            return batches.build(fields) if name == "Records" else fields
        if isinstance(value, list):
            return [self.concrete(item, member) for item in value]
        if name == "TopicId":
            unknown = hashlib.sha256(ascii(value).encode()).digest()[:16]
            self.placeholders[unknown] = f"unknown id for {value!a}"
            return self.topic_ids.get(value, unknown)
        if name == "Timestamp" and isinstance(value, str):
            return self.began_ms - RECENT_AGE_MS + int(value.removeprefix("recent+"))
        if value == CURRENT:
            return member[0] if name == "MemberId" else member[1]
        return value

    def abstract(self, value: Any, name: str = "") -> Any:
        """Puts placeholders into an answer."""
        if isinstance(value, dict):
            return {key: self.abstract(item, key) for key, item in value.items()}
        if isinstance(value, list):
            return [self.abstract(item) for item in value]
        match name:
            case "Records" if value is not None:
                return self.abstract(batches.parse(value))
            case "TopicId" | "MemberId" | "Leader" if value is not None:
                return self.placeholders.get(value, "generated id")
            case "Timestamp" | "LogAppendTimeMs" | "LastTimestamp" if self.began_ms - RECENT_AGE_MS <= value <= time.time() * 1000 + 1000:
                since = value - self.began_ms + RECENT_AGE_MS
                return f"recent+{since}" if since < RECENT_AGE_MS // 2 else "append time"
            case "Port" if value == self.broker.port:
                return "own port"
            case "ProducerId" if 0 <= value < 1 << 40:
                return "generated id"
        return value
