"""Recognises the intended differences. The list, with the reasons, is the table in specs/kafka-compatibility.md; a test keeps the two in step."""

import re
from collections.abc import Callable
from dataclasses import dataclass
from fnmatch import fnmatchcase

from batches import RARE_FLAWS
from compare import ABSENT, Difference, identity
from operations import FOR_COORDINATOR, OFFSETS
from protocol import Message
from settling import error_codes

UNKNOWN_SERVER_ERROR, NONE, CORRUPT_MESSAGE, UNKNOWN_TOPIC, TOO_LARGE, INVALID_TOPIC, LARGER_THAN_SEGMENT = -1, 0, 2, 3, 10, 17, 18
INVALID_ACKS, ILLEGAL_GENERATION, INCONSISTENT_PROTOCOL, UNKNOWN_MEMBER, INVALID_TIMESTAMP, INVALID_ASSIGNMENT, INVALID_CONFIG = 21, 22, 23, 25, 32, 39, 40
INVALID_REQUEST, OUT_OF_ORDER, OLD_PRODUCER_EPOCH, GROUP_NOT_FOUND, UNSUPPORTED_COMPRESSION, INVALID_RECORD, UNKNOWN_TOPIC_ID = 42, 45, 47, 69, 76, 87, 100

NOT_LEADER, NOT_COORDINATOR, INVALID_GROUP_ID, INVALID_SESSION_TIMEOUT, NOT_CONTROLLER = 6, 16, 24, 26, 41
METADATA_TOO_LARGE, STALE_MEMBER_EPOCH = 12, 113
TOPIC_DENIED, CLUSTER_DENIED = 29, 31
STALE = [STALE_MEMBER_EPOCH, ILLEGAL_GENERATION]
BAD_BATCH = [INVALID_RECORD, CORRUPT_MESSAGE, UNSUPPORTED_COMPRESSION]

SUBTRACT = 3
# On ZooKeeper, a field that is as the current Kafka has it and not as Kafka 3 does. pair.py recognises this one.
KAFKA_3 = "kafka-three"

PRODUCE_ERROR = "Produce.Responses.PartitionResponses.ErrorCode"
CREATE_ERROR = "CreateTopics.Topics.ErrorCode"
ALTER_ERROR = "*AlterConfigs.Responses.ErrorCode"
GROW_ERROR = "CreatePartitions.Results.ErrorCode"
LISTED_OFFSET = ["ListOffsets.*.Offset", "ListOffsets.*.Timestamp", "ListOffsets.*.LeaderEpoch"]

# Kafka's complaints about values that Highwater accepts.
TOLERATED_SETTINGS = re.compile(
    r"Invalid value (1000|1048575) for configuration segment\.bytes"
    r"|Invalid value 0 for configuration compression\.gzip\.level"
    r"|replication\.throttled\.replicas"
    r"|min\.compaction\.lag\.ms \(\d+\) > max\.compaction\.lag\.ms"
    r"|'cleanup\.policy' values must not be empty"
)


@dataclass
class Rule:
    name: str
    paths: list[str]
    applies: Callable[[Difference], bool]
    # The brokers hold different data afterwards, so the sequence ends.
    diverges: bool = False


def codes(kafka: list[int], highwater: list[int]) -> Callable[[Difference], bool]:
    return lambda d: d.kafka in kafka and d.highwater in highwater


def restarts(d: Difference) -> list[Message]:
    return [operation.body for operation in d.history if operation.api == "Restart"]


def had_outage(d: Difference) -> bool:
    return any(operation.api == "Stop" for operation in d.history)


def epoch_after_restart(d: Difference) -> bool:
    if d.path.endswith("EndOffset"):
        return any(not restart["Kafka"] for restart in restarts(d)) and 0 <= d.highwater < d.kafka
    # A request for all topics includes those that Kafka keeps from one sequence to the next.
    all_topics = d.operation.api in ("Metadata", "DescribeTopicPartitions") and not d.operation.body["Topics"]
    return min(d.kafka, d.highwater) >= 0 and (bool(restarts(d)) or had_outage(d) or all_topics)


def created_at_once(d: Difference) -> bool:
    return d.operation.body["AllowAutoTopicCreation"] and d.kafka == UNKNOWN_TOPIC and d.highwater in (NONE, INVALID_TOPIC)


def colliding_names(d: Difference) -> bool:
    """Kafka alone has topics that collide with one that the same request created in both."""
    both = {topic["Name"] for topic in d.operation.body["Topics"] or []} & set(d.highwater_parent["Afterwards"])
    spellings = {name.replace(".", "_") for name in both}
    return not d.highwater and all(name.replace(".", "_") in spellings for name in d.kafka)


def names_collide(d: Difference) -> bool:
    names = {topic["Name"] for topic in d.operation.body["Topics"]}
    return len({name.replace(".", "_") for name in names}) < len(names)


def vacant_group(d: Difference) -> bool:
    if d.path == "ListGroups.Groups":
        return not d.highwater and all(group["GroupId"] not in d.used_groups for group in d.kafka)
    group = (d.operation.body | d.kafka_parent).get("GroupId", "")
    if d.operation.api == "OffsetCommit":
        unknown = d.kafka == UNKNOWN_MEMBER and d.highwater in (GROUP_NOT_FOUND, ILLEGAL_GENERATION)
    elif d.operation.api == "JoinGroup":
        unknown = (d.kafka, d.highwater) == (INCONSISTENT_PROTOCOL, UNKNOWN_MEMBER)
    else:
        unknown = (d.kafka, d.highwater) in (("Empty", "Dead"), (NONE, GROUP_NOT_FOUND))
    return unknown and group.encode(errors="surrogateescape").decode(errors="replace") not in d.used_groups


def repeated_refusal(d: Difference) -> bool:
    both_refuse = all(INVALID_REQUEST in error_codes(answer) for answer in (d.kafka_parent, d.highwater_parent))
    return both_refuse and set(error_codes([d.kafka, d.highwater])) <= {INVALID_REQUEST}


def repeated_delete(d: Difference) -> bool:
    names = d.operation.body["TopicNames"]
    return len(set(names)) < len(names)


def segments_resized(d: Difference) -> bool:
    return any("'Name': 'segment." in str(operation.body) and not operation.body["ValidateOnly"] for operation in d.history)


def deleted_records(d: Difference) -> bool:
    return any(operation.api == "DeleteRecords" for operation in d.history)


def lookup_past_deleted(d: Difference) -> bool:
    return d.kafka_parent["Offset"] == -1 and d.highwater_parent["Offset"] > 0 and segments_resized(d) and deleted_records(d)


def older_duplicate(d: Difference) -> bool:
    # Kafka answers a duplicate with the timestamp of the original.
    is_duplicate = d.kafka == NONE and d.kafka_parent["LogAppendTimeMs"] != -1
    return is_duplicate and d.highwater == OUT_OF_ORDER and any(not restart["Kafka"] for restart in restarts(d))


def producer_of_deleted_records(d: Difference) -> bool:
    killed = any(restart["Kill"] for restart in restarts(d))
    trimmed = deleted_records(d) and d.kafka_parent.get("LogStartOffset") != 0
    if d.operation.api == "DescribeProducers":
        return killed and trimmed and not d.highwater
    remembered = d.kafka_parent["ErrorCode"] in (NONE, OUT_OF_ORDER, OLD_PRODUCER_EPOCH) and d.highwater_parent["ErrorCode"] == NONE
    return killed and trimmed and remembered and any("ProducerId" in batch for batch in batches_sent(d))


def segment_boundary(d: Difference) -> bool:
    return segments_resized(d) and bool(d.kafka_parent["Records"] and d.highwater_parent["Records"])


def deleted_max_timestamp(d: Difference) -> bool:
    return d.kafka_parent["Offset"] in range(d.kafka_parent.get("LogStart", 0))


def batches_sent(d: Difference) -> list[Message]:
    partitions = [partition for topic in d.operation.body["TopicData"] for partition in topic["PartitionData"]]
    return [partition["Records"] for partition in partitions if d.kafka_parent.get("Index") in (None, partition["Index"])]


def misleading_batch(d: Difference) -> bool:
    refused = d.highwater in (True, INVALID_RECORD, INVALID_TIMESTAMP) or d.kafka in (True, UNKNOWN_SERVER_ERROR)
    return refused and any(batch.get("Flaw") in RARE_FLAWS for batch in batches_sent(d))


def batch_with_two_faults(d: Difference) -> bool:
    flaws = [{batch.get("Flaw"), "empty" if not batch["Entries"] else "no sequence" if batch.get("Sequence") == -1 else None} for batch in batches_sent(d)]
    malformed = any(found & {"empty", "no sequence", "base offset", "cut short", "two batches", "count too high", "checksum", "control"} for found in flaws)
    # One broker names that fault. The other names the batch's size, codec, timestamps or topic, or the request's acks.
    others = {TOO_LARGE, UNSUPPORTED_COMPRESSION, INVALID_TIMESTAMP, INVALID_TOPIC, INVALID_ACKS}
    both = {d.kafka, d.highwater}
    if both == {INVALID_RECORD, CORRUPT_MESSAGE}:
        return any({"empty", "checksum"} <= found for found in flaws)
    return malformed and bool(both & {INVALID_RECORD, CORRUPT_MESSAGE} and both & others)


def names_leader_for_bad_batch(d: Difference) -> bool:
    """Only Highwater refuses the batch because it does not lead, so only Highwater says who does."""
    kafka = set(error_codes(d.kafka_parent))
    return NOT_LEADER not in kafka and bool(kafka & set(BAD_BATCH)) and NOT_LEADER in error_codes(d.highwater_parent)


def other_features(d: Difference) -> bool:
    return ABSENT not in (d.kafka, d.highwater) and "metadata.version" not in map(identity, d.kafka + d.highwater)


def invalid_voter(d: Difference) -> bool:
    body = d.operation.body
    has_listener = d.operation.api != "AddRaftVoter" or any(listener["Name"] == "CONTROLLER" for listener in body["Listeners"])
    is_valid = body["VoterId"] >= 0 and body["VoterDirectoryId"] and has_listener
    return not is_valid and INVALID_REQUEST in (d.kafka, d.highwater) and NONE not in (d.kafka, d.highwater)


def refused_by_standby(d: Difference) -> bool:
    """Kafka's standby looks at some requests first, and may find a fault or nothing to do."""
    if d.operation.node != "standby" or set(error_codes(d.highwater_parent)) != {NOT_CONTROLLER}:
        return False
    return NONE not in error_codes(d.kafka_parent) or d.operation.body.get("TopicPartitions") == []


def highwater_says(d: Difference, pattern: str) -> bool:
    return bool(re.search(pattern, d.highwater_parent["ErrorMessage"] or ""))


def tolerated_setting(d: Difference) -> bool:
    return d.kafka == INVALID_CONFIG and bool(TOLERATED_SETTINGS.search(d.kafka_parent["ErrorMessage"]))


def spaced_list_item(d: Difference) -> bool:
    resources = [resource for operation in d.history for resource in operation.body.get("Resources") or operation.body.get("Topics") or []]
    configs = [config for resource in resources if isinstance(resource, dict) for config in resource.get("Configs") or []]
    policies = [config for config in configs if config["Name"] == "cleanup.policy"]
    subtracted = any(policy.get("ConfigOperation") == SUBTRACT for policy in policies)
    spaced = any(" " in (policy["Value"] or "") for policy in policies)
    if d.path == PRODUCE_ERROR:
        lacks_key = any(entry["Key"] is None for batch in batches_sent(d) for entry in batch["Entries"])
        return subtracted and spaced and lacks_key and (d.kafka, d.highwater) == (INVALID_RECORD, NONE)
    return subtracted and spaced and "compact" in str(d.kafka) and "compact" not in str(d.highwater)


def default_synonym(d: Difference) -> bool:
    synonyms = d.kafka + d.highwater if d.path.endswith("Synonyms") else [d.kafka_parent, d.highwater_parent]
    return all(synonym["Source"] == 5 for synonym in synonyms)


def set_in_other_unit(d: Difference) -> bool:
    """Broker 1's file has log.retention.hours."""
    if d.path.endswith("Synonyms"):
        return not d.kafka and any(synonym["Name"] == "log.retention.hours" for synonym in d.highwater)
    return (d.layout, d.kafka_parent["Name"], d.kafka, d.highwater) == ("separate", "retention.ms", 5, 4)


def late_commit(d: Difference) -> bool:
    return d.kafka_parent.get("IsLate", False) and d.kafka in (NONE, METADATA_TOO_LARGE) and d.highwater in STALE


RULES = [
    Rule("error-text", ["*ErrorMessage"], lambda d: True),
    Rule("refusal-details", ["Produce.*.RecordErrors", "Produce.*.LogStartOffset"], lambda d: d.kafka_parent["ErrorCode"] != NONE and d.highwater in ([], -1)),
    Rule("several-faults", [PRODUCE_ERROR], codes([UNKNOWN_TOPIC, UNKNOWN_TOPIC_ID, UNSUPPORTED_COMPRESSION], [INVALID_ACKS, UNSUPPORTED_COMPRESSION])),
    Rule("several-faults", [PRODUCE_ERROR], batch_with_two_faults),
    Rule("several-faults", [CREATE_ERROR], lambda d: d.kafka != NONE and highwater_says(d, "without a gap|has no value")),
    Rule("several-faults", [PRODUCE_ERROR], codes(BAD_BATCH, [NOT_LEADER])),
    Rule("several-faults", ["Produce.NodeEndpoints", "Produce.*.CurrentLeader*"], names_leader_for_bad_batch),
    Rule("several-faults", [ALTER_ERROR], lambda d: d.kafka in (UNKNOWN_TOPIC, INVALID_TOPIC) and highwater_says(d, "has no value")),
    Rule("several-faults", [ALTER_ERROR], codes([INVALID_CONFIG, INVALID_REQUEST], [UNKNOWN_TOPIC, INVALID_TOPIC])),
    Rule("several-faults", [ALTER_ERROR], lambda d: d.highwater == INVALID_CONFIG and "duplicate config keys" in str(d.kafka_parent["ErrorMessage"])),
    Rule("several-faults", [ALTER_ERROR], lambda d: (d.kafka, d.highwater, identity(d.kafka_parent)) == (INVALID_CONFIG, INVALID_REQUEST, "")),
    Rule("several-faults", [f"{api}.*ErrorCode" for api in FOR_COORDINATOR], codes([INVALID_GROUP_ID, INVALID_SESSION_TIMEOUT], [NOT_COORDINATOR])),
    Rule("several-faults", ["*RaftVoter.ErrorCode"], invalid_voter),
    Rule("several-faults", ["*.ErrorCode", "*.Topics", "*.Results", "*.Responses", "ElectLeaders.ReplicaElectionResults*"], refused_by_standby),
    Rule("refusal-details", ["DescribeQuorum.Topics.Partitions.*"], lambda d: d.kafka == 0 and d.kafka_parent.get("ErrorCode", NONE) != NONE),
    Rule("refusal-details", ["JoinGroup.First.MemberId"], lambda d: d.kafka == "" and d.kafka_parent["ErrorCode"] == NOT_COORDINATOR),
    Rule("refusal-details", ["ShareGroupHeartbeat.MemberId", "StreamsGroupHeartbeat.Status"], lambda d: not d.kafka and not d.highwater),
    Rule("refusal-details", ["ListPartitionReassignments.Topics"], lambda d: d.kafka_parent["ErrorCode"] == CLUSTER_DENIED and not d.highwater),
    Rule("several-faults", ["*Acls.Closed"], lambda d: set(error_codes(d.highwater_parent)) == {CLUSTER_DENIED}),
    Rule("several-faults", [ALTER_ERROR], codes([INVALID_REQUEST], [TOPIC_DENIED])),
    Rule("several-faults", [PRODUCE_ERROR], codes([TOPIC_DENIED], [INVALID_ACKS])),
    Rule("several-faults", [CREATE_ERROR], lambda d: d.highwater == TOPIC_DENIED and identity(d.kafka_parent) == "__cluster_metadata"),
    Rule("filter-as-acl", ["CreateAcls.Results.ErrorCode"], codes([UNKNOWN_SERVER_ERROR], [INVALID_REQUEST])),
    Rule("filter-as-acl", ["CreateAcls.Results.ErrorCode"], codes([UNKNOWN_SERVER_ERROR], [NONE]), diverges=True),
    Rule("null-setting", [ALTER_ERROR], lambda d: d.kafka == INVALID_REQUEST and highwater_says(d, "has no value")),
    Rule("null-setting", [ALTER_ERROR], lambda d: d.operation.node == "controller" and highwater_says(d, "has no value"), diverges=True),
    Rule(
        "repeated-refusal",
        ["ListOffsets.Topics", "DescribeTopicPartitions.Topics", "CreateTopics.Topics", "CreatePartitions.Results", "*AlterConfigs.Responses"],
        repeated_refusal,
    ),
    Rule("repeated-setting", [ALTER_ERROR], lambda d: d.operation.node == "controller" and highwater_says(d, "is named twice"), diverges=True),
    Rule("empty-election", ["ElectLeaders.ErrorCode"], lambda d: d.operation.body["TopicPartitions"] == [] and d.operation.body["ElectionType"] > 1),
    Rule("repeated-delete", ["DeleteTopics.*"], repeated_delete, diverges=True),
    Rule("kafka-internal-error", ["DescribeGroups.Groups.ErrorCode", "DescribeTopicPartitions.Topics.ErrorCode"], lambda d: d.kafka == UNKNOWN_SERVER_ERROR),
    Rule("kafka-internal-error", ["DescribeTopicPartitions.*"], lambda d: (d.kafka_parent.get("NextCursor") or d.kafka_parent).get("PartitionIndex", 0) < 0),
    # Kafka then fails the whole request, with one entry each time that a topic is named.
    Rule("kafka-internal-error", ["DescribeTopicPartitions.Topics"], lambda d: not d.highwater and all(topic["ErrorCode"] == UNKNOWN_SERVER_ERROR for topic in d.kafka)),
    Rule("created-at-once", ["Metadata.Topics.ErrorCode"], created_at_once),
    Rule("colliding-names", ["Metadata.Afterwards"], colliding_names, diverges=True),
    Rule("colliding-names", ["Metadata.Placed*"], names_collide, diverges=True),
    Rule("missing-feature", ["ApiVersions.ApiKeys*", "ApiVersions.SupportedFeatures*"], lambda d: True),
    Rule("missing-feature", ["ApiVersions.FinalizedFeatures"], other_features),
    Rule("missing-feature", ["ApiVersions.FinalizedFeatures*"], lambda d: d.layout == "zookeeper"),
    Rule("no-fenced-brokers", ["DescribeCluster.Brokers"], lambda d: d.layout == "zookeeper" and not d.highwater and all(one["IsFenced"] for one in d.kafka)),
    Rule("internal-partitions", [GROW_ERROR], lambda d: identity(d.kafka_parent) == OFFSETS and d.highwater == INVALID_TOPIC),
    Rule("empty-assignment", [GROW_ERROR], lambda d: d.highwater == NONE and "only 0 assignment" in d.kafka_parent["ErrorMessage"], diverges=True),
    Rule("tolerated-setting", [CREATE_ERROR, ALTER_ERROR], tolerated_setting, diverges=True),
    Rule("spaced-list-item", ["Audit.Topics.Settings.cleanup.policy", "DescribeConfigs.*.Value", PRODUCE_ERROR], spaced_list_item, diverges=True),
    Rule("default-synonym", ["DescribeConfigs.*.Synonyms*"], default_synonym),
    Rule("source-in-other-unit", ["DescribeConfigs.*.ConfigSource", "DescribeConfigs.*.Synonyms"], set_in_other_unit),
    Rule("batch-over-segment", [PRODUCE_ERROR], codes([LARGER_THAN_SEGMENT], [NONE]), diverges=True),
    Rule("misleading-batch", [PRODUCE_ERROR, "Produce.Closed"], misleading_batch, diverges=True),
    Rule("segment-boundary", ["Fetch.Responses.Partitions.Records"], segment_boundary),
    Rule("deleted-max-timestamp", LISTED_OFFSET, deleted_max_timestamp),
    Rule("lookup-past-deleted", LISTED_OFFSET, lookup_past_deleted),
    Rule("producer-after-restart", [PRODUCE_ERROR], older_duplicate),
    Rule("producer-after-restart", [PRODUCE_ERROR, "Produce.*.BaseOffset", "Produce.*.LogAppendTimeMs"], producer_of_deleted_records, diverges=True),
    Rule("producer-after-restart", ["DescribeProducers.*.ActiveProducers"], producer_of_deleted_records),
    Rule("no-aborted-list", ["Fetch.*.AbortedTransactions"], lambda d: (d.kafka, d.highwater, d.kafka_parent["Records"]) == (None, [], [])),
    Rule("epoch-after-restart", ["*.LeaderEpoch", "OffsetForLeaderEpoch.*.EndOffset"], epoch_after_restart),
    Rule("waiting-member", ["ConsumerGroupHeartbeat.HeartbeatIntervalMs"], codes([5000], [500])),
    Rule("unsettled-upgrade", ["ConsumerGroupHeartbeat.MemberEpoch"], lambda d: d.kafka_parent["UpgradesUnsettled"] and d.highwater == d.kafka + 1, diverges=True),
    Rule("late-commit", ["*OffsetCommit.Topics.Partitions.ErrorCode"], late_commit, diverges=True),
    Rule("vacant-group", ["ListGroups.Groups", "DescribeGroups.Groups.*", "DeleteGroups.*Code", "OffsetDelete.ErrorCode", "OffsetCommit.*Code", "JoinGroup.*Code"], vacant_group),
]


def rule_for(difference: Difference) -> Rule | None:
    matching = (rule for rule in RULES if any(fnmatchcase(difference.path, path) for path in rule.paths))
    return next((rule for rule in matching if rule.applies(difference)), None)
