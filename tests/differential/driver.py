"""Runs operations on one cluster, and makes its answers comparable.

Each cluster picks its own topic ids, member ids, controller and append times. Operations and answers therefore hold placeholders: a topic id is written
as the topic's name, a group's member id and generation as CURRENT, and a time near the present as "recent+N" or "append time".
"""

import hashlib
import time
from typing import Any

import batches
from brokers import BROKER, CONTROLLER, Cluster, Endpoint
from coordinator_operations import MEMBERS
from layouts import AUTHORIZER
from operations import CURRENT, Operation
from protocol import Message
from settling import EARLIEST, PERMANENT, SOFTWARE, TOPIC_ALREADY_EXISTS, Partition, Settler, error_codes
from values import GROUPS

INVALID_REQUEST, MEMBER_ID_REQUIRED = 42, 79
# Kafka 3 on ZooKeeper serves these only on its controller.
FOR_CONTROLLER = {"CreateTopics", "DeleteTopics", "CreatePartitions", "ElectLeaders", "ListPartitionReassignments"}
CHANGES_METADATA = {"CreateTopics", "DeleteTopics", "CreatePartitions", "AlterConfigs", "IncrementalAlterConfigs", "UpdateFeatures", "UnregisterBroker"}
CHANGES_METADATA |= {"CreateAcls", "DeleteAcls", "AlterClientQuotas", "AlterUserScramCredentials"}
READS_REPLICAS = {"Fetch", "ListOffsets", "DescribeLogDirs", "DescribeProducers", "OffsetForLeaderEpoch"}
RECENT_AGE_MS = 60_000


def merged(topics: list[Message]) -> list[Message]:
    """One entry for each topic. A Fetch response may spread a topic's partitions over several."""
    found: dict[str | bytes, Message] = {}
    for topic in topics:
        found.setdefault(topic.get("TopicId") or topic["Topic"], {**topic, "Partitions": []})["Partitions"] += topic["Partitions"]
    return list(found.values())


def named_partitions(body: Message) -> list[Partition]:
    found = []
    for topic in body.get("Topics") or body.get("TopicData") or []:
        for one in topic.get("Partitions") or topic.get("PartitionData") or topic.get("PartitionIndexes") or []:
            found.append((topic["Name"], one if isinstance(one, int) else one.get("Index", one.get("Partition"))))
    return found


def named_group(body: Message) -> str:
    first = [body] if "GroupId" in body else body.get("Groups") or body.get("GroupsNames") or body.get("GroupIds") or [""]
    return str(first[0]["GroupId"] if isinstance(first[0], dict) else first[0])


class Driver(Settler):
    def __init__(self, cluster: Cluster) -> None:
        super().__init__(cluster)
        self.began_ms = 0
        # A deleted topic keeps its entry until the name is reused, so requests also carry stale ids.
        self.topic_ids: dict[str, bytes] = {}
        self.members: dict[str, tuple[str, int]] = {}
        self.placeholders: dict[bytes | str, str] = {}
        # By broker, the topics that were written to since it was last seen to be level with their leaders.
        self.behind: dict[int, set[str]] = {node: set() for node in self.layout.brokers}

    def agrees(self) -> bool:
        agreed = super().agrees()
        for name, topic in self.topics.items():
            self.topic_ids[name] = topic["TopicId"]
            self.placeholders[topic["TopicId"]] = name
        return agreed

    def names(self) -> list[str]:
        """The topics that operations created."""
        return sorted(self.topics.keys() - PERMANENT)

    def groups(self) -> list[tuple[Message, Message]]:
        """Each group as listed, with its committed offsets."""
        found = []
        for node in self.cluster.brokers:
            listed = {group["GroupId"]: group for group in self.ask("ListGroups", 4, {}, node)["Groups"]}
            asked = [{"GroupId": name, "Topics": None} for name in listed]
            found += [(listed[group["GroupId"]], group) for group in (self.ask("OffsetFetch", 8, {"Groups": asked}, node)["Groups"] if asked else [])]
        return found

    def used_groups(self) -> set[str]:
        """The groups that hold offsets or have had a member."""
        return {listed["GroupId"] for listed, committed in self.groups() if committed["Topics"] or listed["ProtocolType"]}

    def reset(self, now_ms: int) -> None:
        """Deletes all topics, groups, quotas, credentials and ACLs, which is much cheaper than a new cluster."""
        self.start_stopped()
        if any(one["LeaderId"] != one["ReplicaNodes"][0] for _, one in self.partitions()):
            self.elect_preferred()
        answers = []
        for node in self.cluster.brokers:
            groups = [group["GroupId"] for group in self.ask("ListGroups", 4, {}, node)["Groups"]]
            for group in self.ask("DescribeGroups", 5, {"Groups": groups}, node)["Groups"]:
                if group["Members"]:
                    self.ask("LeaveGroup", 4, group, node)
            answers.append(self.ask("DeleteGroups", 2, {"GroupsNames": groups}, node))
            if self.cluster.is_kafka:
                # A refused commit can leave a group in Kafka that ListGroups does not show yet.
                self.ask("DeleteGroups", 2, {"GroupsNames": [*GROUPS, *MEMBERS]}, node)
        self.agrees()
        answers.append(self.administer("DeleteTopics", 5, {"TopicNames": self.names()}))
        if self.layout.controllers and (quotas := self.ask("DescribeClientQuotas", 1, {})["Entries"]):
            entries = [one | {"Ops": [value | {"Remove": True} for value in one["Values"]]} for one in quotas]
            answers.append(self.ask("AlterClientQuotas", 1, {"Entries": entries}))
        for user in self.ask("DescribeUserScramCredentials", 0, {})["Results"] if self.layout.controllers else []:
            answers += [self.ask("AlterUserScramCredentials", 0, {"Deletions": [one | {"Name": user["User"]}]}) for one in user["CredentialInfos"]]
        if self.layout is AUTHORIZER:
            # Those of User:ANONYMOUS are the same in every sequence.
            every = {"ResourceTypeFilter": 1, "ResourceNameFilter": None, "PatternTypeFilter": 1, "HostFilter": None, "Operation": 1, "PermissionType": 1}
            answers.append(self.ask("DeleteAcls", 3, {"Filters": [every | {"PrincipalFilter": name} for name in ("User:a", "Group:a")]}))
        if any(error_codes(answers)):
            raise self.cluster.failure(f"refused to delete its topics and groups: {answers}")
        self.settle(lambda: not self.names())
        self.began_ms, self.topic_ids, self.members = now_ms, {}, {}
        self.placeholders = {bytes(16): "no id", "": "", "stranger": "stranger"}
        self.agrees()

    def elect_preferred(self) -> None:
        def is_done() -> bool:
            self.administer("ElectLeaders", 2, {"TopicPartitions": None})
            return self.agrees() and all(one["LeaderId"] == one["ReplicaNodes"][0] for _, one in self.partitions())

        self.wait("it had elected the preferred leaders", is_done)
        self.wait_until_ready()

    def catch_up(self, nodes: list[int], topics: set[str] | None = None) -> None:
        for node in nodes:
            wanted = self.behind[node] & (self.topics.keys() if topics is None else topics)
            self.wait_for_follower(node, wanted)
            self.behind[node] -= wanted

    def stop(self, node: int, kill: bool) -> None:
        self.catch_up(self.cluster.brokers)
        if self.cluster.is_kafka and self.layout.controllers:
            self.wait_for_snapshot(node)
        self.cluster.stop(node, kill)

    def start_stopped(self) -> None:
        stopped = [node for node in self.layout.brokers if node not in self.cluster.running]
        for node in stopped:
            self.cluster.start(node)
            self.behind[node] = set(self.topics)
        if stopped:
            self.wait_until_ready()

    def restart(self, kill: bool) -> None:
        """Restarts the only node."""
        (node,) = self.layout.nodes
        self.stop(node, kill)
        if kill:
            # A killed broker must wait until its old session expires. Recover with a short session, then return to one that survives a busy machine.
            self.cluster.start(node, session_ms=500)
            self.wait_until_ready()
            self.cluster.stop(node, kill=False)
        self.start_stopped()

    def run(self, operation: Operation) -> Message:
        match operation.api:
            case "Audit":
                return dict(self.abstract(self.audit()))
            case "Restart":
                if not self.cluster.is_kafka or operation.body["Kafka"]:
                    self.restart(operation.body["Kill"])
            case "Stop":
                self.stop(int(operation.node), kill=False)
                self.wait_until_ready()
            case "Start":
                self.start_stopped()
            case _:
                at = self.endpoint(operation)
                try:
                    return dict(self.abstract(self.request(operation, at)))
                except ConnectionError:
                    self.wait("it accepted a connection", lambda: self.ask("ApiVersions", 3, SOFTWARE, at))
                    self.wait_for_high_watermarks()
                    return {"Closed": True}
        return {}

    def endpoint(self, operation: Operation) -> Endpoint:
        """Where an operation goes. If there is no such node, or it is stopped, that is the first broker that runs."""
        node: int | None
        match operation.node:
            case "controller":
                return self.controller(), CONTROLLER
            case "standby":
                return min(set(self.layout.controllers) - {self.controller()}), CONTROLLER
            case _ if self.is_kafka_3 and operation.api in FOR_CONTROLLER:
                node = self.controller()
            case "leader":
                node = next((self.leader(*partition) for partition in named_partitions(operation.body)), None)
            case "coordinator":
                node = self.coordinator(named_group(operation.body))
            case _:
                node = int(operation.node)
        return node if node in self.cluster.brokers else self.cluster.brokers[0], BROKER

    def request(self, operation: Operation, at: Endpoint) -> Message:
        api, version, group = operation.api, operation.version, operation.body.get("GroupId", "")
        body = self.concrete(operation.body, self.members.get(group, ("", -1)))
        if api in READS_REPLICAS and at[1] == BROKER:
            self.catch_up([at[0]], {name for name, _ in named_partitions(body)} or None)
        elif api == "ConsumerGroupHeartbeat" and self.layout is AUTHORIZER:
            # A member must not return to an older connection.
            self.cluster.disconnect(at)
        elif api in ("ElectLeaders", "AlterPartitionReassignments"):
            self.catch_up(self.cluster.brokers)
        elif api in ("Produce", "DeleteRecords"):
            for topics in self.behind.values():
                topics.update(name for name, _ in named_partitions(body))
        answer = self.ask(api, version, body, at, operation.quirk, operation.source)
        if api in CHANGES_METADATA and 0 in error_codes(answer) and not (body.get("ValidateOnly") and (api, version) != ("UpdateFeatures", 0)):
            self.follow_change(api, body, answer)
        elif api == "Metadata" and body["AllowAutoTopicCreation"] and body["Topics"]:
            self.follow_creation(body, answer, at[0])
        elif api == "ElectLeaders":
            self.follow_election(answer)
        elif api == "AlterPartitionReassignments":
            self.settle()
            self.wait_until_ready()
            self.behind = {node: set(self.names()) for node in self.behind}
        elif api == "Produce":
            if body["Acks"] == 0:
                # An error closes the connection, which the next request finds.
                self.ask("Metadata", 1, {"Topics": []}, at, source=operation.source)
            if body["Acks"] in (0, 1):
                self.wait_for_high_watermarks()
            # No two batches get the same append time.
            time.sleep(0.001)
        elif api == "ListOffsets":
            self.note_max_timestamp_queries(body, answer)
        elif api == "Fetch":
            answer["Responses"] = merged(answer["Responses"])
        elif api == "JoinGroup":
            return self.finish_join(version, body, answer, at)
        elif api == "LeaveGroup" and not any(error_codes(answer)) and (version < 3 or body["Members"]):
            self.members.pop(group, None)
        elif api == "DescribeAcls":
            answer["Resources"] = [resource | {"Acls": acl} for resource in answer["Resources"] for acl in resource["Acls"]]
        elif api == "DescribeQuorum":
            self.abstract_quorum(answer)
        elif api == "DescribeLogDirs":
            self.abstract_sizes(answer)
        elif api == "DescribeCluster" and at[1] == CONTROLLER and answer["ControllerId"] == self.controller():
            answer["ControllerId"] = "active controller"
        if api.endswith("ClientQuotas") and answer["Entries"]:
            # Neither the entities nor their parts have an order.
            answer["Entries"] = sorted(({**one, "Entity": sorted(map(str, one["Entity"]))} for one in answer["Entries"]), key=lambda one: one["Entity"])
        return answer

    def follow_change(self, api: str, body: Message, answer: Message) -> None:
        before = self.topics
        results = answer.get("Topics") or answer.get("Responses") or answer.get("Results") or []
        done = {result.get("Name") for result in results if not result["ErrorCode"]}

        def shows() -> bool:
            if api == "CreatePartitions":
                return all(len(self.topics[topic["Name"]]["Partitions"]) == topic["Count"] for topic in body["Topics"] if topic["Name"] in done)
            return done <= self.topics.keys() if api == "CreateTopics" else api != "DeleteTopics" or not done & self.topics.keys()

        self.settle(shows)
        if api in ("CreateTopics", "CreatePartitions"):
            self.place_alike(before, {topic["Name"] for topic in body["Topics"] if topic.get("Assignments")}, answer)

    def follow_creation(self, body: Message, answer: Message, node: int) -> None:
        """Kafka answers Metadata before it creates the topics. It forwards a broker's requests in order, so the barrier goes through the same one."""
        before, missing = self.topics, {topic["Name"] for topic in body["Topics"]} - self.topics.keys() - {None}
        tried = [{"Name": topic["Name"], "NumPartitions": 1, "ReplicationFactor": 1} for topic in answer["Topics"] if topic["Name"] in missing]

        def shows() -> bool:
            """Whether each topic is there, or cannot be created."""
            if self.layout.controllers or any(topic["ErrorCode"] == INVALID_REQUEST for topic in answer["Topics"]):
                return True
            results = self.administer("CreateTopics", 4, {"Topics": tried, "validateOnly": True})["Topics"]
            return all(topic["Name"] in self.topics for topic in results if topic["ErrorCode"] in (0, TOPIC_ALREADY_EXISTS))

        if missing:
            self.settle(shows, node)
        answer["Afterwards"] = self.names()
        self.place_alike(before, set(), answer)

    def follow_election(self, answer: Message) -> None:
        results = answer["ReplicaElectionResults"]
        elected = {(topic["Topic"], one["PartitionId"]) for topic in results for one in topic["PartitionResult"] if not one["ErrorCode"]}
        if elected:
            self.settle(lambda: all(one["LeaderId"] == one["ReplicaNodes"][0] for key, one in self.partitions() if key in elected))
            self.wait_until_ready()

    def place_alike(self, before: dict[str, Message], assigned: set[str], answer: Message) -> None:
        """A controller places replicas at random. This adds the shape of each topic that it placed to the answer, and recreates it on fixed brokers."""
        placed = [name for name in self.names() if name not in assigned and self.topics[name] != before.get(name)]
        if not placed or not self.layout.replicated:
            return
        shapes = {name: [len(set(one["ReplicaNodes"])) for one in self.topics[name]["Partitions"]] for name in placed}
        settings = {name: self.settings(name) for name in placed}
        self.administer("DeleteTopics", 5, {"TopicNames": placed})
        if not self.layout.controllers:
            self.settle(lambda: not self.topics.keys() & placed)
        errors = {name: self.create(name, self.spread(len(name), len(shape), shape[0]), settings[name]) for name, shape in shapes.items()}
        self.settle(lambda: all(name in self.topics for name in placed if errors[name] == [0]))
        answer["Placed"] = [{"Name": name, "Shape": shapes[name], "Recreated": errors[name]} for name in placed]

    def note_max_timestamp_queries(self, body: Message, answer: Message) -> None:
        """Adds the log start to each answer about the maximum timestamp, to show whether the record found was deleted."""
        asked = {(topic["Name"], one["PartitionIndex"]) for topic in body["Topics"] for one in topic["Partitions"] if one["Timestamp"] == -3}
        starts = self.offsets(EARLIEST, {name for name, _ in asked})
        for topic in answer["Topics"]:
            for one in topic["Partitions"]:
                if (key := (topic["Name"], one["PartitionIndex"])) in asked:
                    one["LogStart"] = starts[key]["Offset"] if key in starts else -1

    def abstract_quorum(self, answer: Message) -> None:
        """The two metadata logs hold different records, so only the members are compared, and whether each number is known."""
        for partition in (one for topic in answer["Topics"] for one in topic["Partitions"] if not one["ErrorCode"]):
            partition["LeaderId"] = "active controller" if partition["LeaderId"] == self.controller() else partition["LeaderId"]
            partition |= {name: partition[name] > 0 for name in ("LeaderEpoch", "HighWatermark")}
            for replica in partition["CurrentVoters"] + partition["Observers"]:
                replica |= {name: replica[name] > 0 for name in ("LogEndOffset", "LastFetchTimestamp", "LastCaughtUpTimestamp") if name in replica}
                replica.pop("ReplicaDirectoryId", None)

    def abstract_sizes(self, answer: Message) -> None:
        """Compressors differ, so only whether a log is empty is compared. The internal topics also hold the records of earlier sequences."""
        for directory in answer["Results"]:
            directory["LogDir"] = directory["LogDir"].removeprefix(str(self.cluster.home))
            directory |= {name: directory[name] > 0 for name in ("TotalBytes", "UsableBytes") if name in directory}
            for topic in directory["Topics"]:
                for partition in topic["Partitions"]:
                    partition["PartitionSize"] = topic["Name"] in PERMANENT or partition["PartitionSize"] > 0

    def finish_join(self, version: int, body: Message, first: Message, at: Endpoint) -> Message:
        """Completes the rebalance, as a consumer would. A group has one classic member at most, so nothing waits."""
        answers, joined = {"First": first}, first
        if first["ErrorCode"] == MEMBER_ID_REQUIRED:
            joined = answers["Second"] = self.ask("JoinGroup", version, {**body, "MemberId": first["MemberId"]}, at)
        if not joined["ErrorCode"]:
            self.members[body["GroupId"]] = joined["MemberId"], joined["GenerationId"]
            assignments = [{"MemberId": joined["MemberId"], "Assignment": body.get("Assignment", "assigned")}]
            answers["Sync"] = self.ask("SyncGroup", max(0, version - 4), {**body, **joined, "Assignments": assignments}, at)
        return answers

    def audit(self) -> Message:
        """Everything the cluster holds: the records of every replica, topic settings and committed offsets."""
        self.catch_up(self.cluster.brokers)
        topics: dict[str, Message] = {name: {"Name": name, "Settings": self.settings(name), "Partitions": []} for name in self.names()}
        starts = self.offsets(EARLIEST)
        for key, one in self.partitions():
            if key in starts:
                nodes = [node for node in one["ReplicaNodes"] if node in self.cluster.running]
                replicas = [{"NodeId": node, "Log": self.read_log(key, starts[key]["Offset"], node)} for node in nodes]
                topics[key[0]]["Partitions"].append({**starts[key], "LeaderId": one["LeaderId"], "Replicas": replicas})
        return {"Topics": list(topics.values()), "Groups": [group for _, group in self.groups() if group["Topics"] or group["ErrorCode"]]}

    def read_log(self, partition: Partition, offset: int, node: int) -> list[Message]:
        log: list[Message] = []
        while True:
            answer = self.fetch(partition, offset, node, 1 << 24)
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
        if name == "VoterDirectoryId":
            return bytes([value] * 16)
        if name == "Path":
            return f"{self.cluster.home}{value}"
        if name == "Port":
            return self.cluster.ports[self.layout.controllers[0], CONTROLLER]
        if name == "ClusterId" and value == CURRENT:
            return self.cluster_id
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
            case "Port":
                return next((f"port of {at}" for at, port in self.cluster.ports.items() if port == value), value)
            case "ClusterId" if value == self.cluster_id:
                return "own id"
            case "ControllerId" if value in self.cluster.brokers:
                return "a running broker"
            case "FinalizedFeaturesEpoch":
                return value >= 0
            case "ProducerId" if 0 <= value < 1 << 40:
                return "generated id"
        return value
