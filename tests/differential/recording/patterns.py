"""The responses in a recording: patterns that lack some fields, and allow several values for others."""

from collections.abc import Iterator
from typing import Any

from compare import ORDERED, by_identity, by_position
from operations import OFFSETS

from .messages import FIRST_TIME

# These depend on the cluster, its settings or its past.
UNSTABLE = {"ErrorMessage", "BatchIndexErrorMessage", "ThrottleTimeMs", "ClientId", "ClientHost", "HeartbeatIntervalMs", "CoordinatorEpoch"}
UNSTABLE |= {"Brokers", "ClusterId", "ControllerId", "NodeEndpoints", "CurrentLeader", "Synonyms", "Documentation", "RecordErrors"}
# The suite refuses a batch in another format or with a wrong checksum.
UNSTABLE |= {"Magic", "Valid"}
TIMES = {"Timestamp", "LastTimestamp", "LogAppendTimeMs", "TransactionStartTimeMs"}
TOPIC_SOURCE = 1
# INVALID_TXN_STATE and TRANSACTION_ABORTABLE. Which one Kafka gives for a write outside a transaction depends on other producers' requests.
UNVERIFIED = [48, 120]


class NothingInCommon(Exception):
    pass


def stable(value: Any, unstable: set[str]) -> Any:
    """A response without what another cluster may answer differently."""
    if isinstance(value, list):
        return [stable(item, unstable) for item in value]
    if not isinstance(value, dict):
        return value
    if value.get("ConfigSource", TOPIC_SOURCE) != TOPIC_SOURCE:
        return {"Name": value["Name"], "ConfigSource": {"noneOf": [TOPIC_SOURCE]}}
    kept = {name: stable(item, unstable) for name, item in value.items() if name not in unstable}
    if value.get("ErrorCode") in UNVERIFIED:
        kept["ErrorCode"] = {"oneOf": UNVERIFIED}
    if value.get("GroupState") in ("PreparingRebalance", "CompletingRebalance"):
        kept["Members"] = stable(value["Members"], unstable | {"MemberAssignment"})
    if value.get("GroupState") == "Empty":
        kept.pop("AssignmentEpoch", None)
    if value.get("Topic") == OFFSETS:
        del kept["Partitions"]
    if value.get("AbortedTransactions"):
        # A broker may also list those that begin after the response's last record.
        last = max((batch["LastOffset"] for batch in value["Records"]), default=-1)
        if last + 1 < value["LastStableOffset"]:
            del kept["AbortedTransactions"]
    elif "AbortedTransactions" in value:
        kept["AbortedTransactions"] = {"oneOf": [None, []]}
    return kept | {name: {"noneOf": [-1, 0]} for name in TIMES & set(kept) if 0 < kept[name] < FIRST_TIME}


def is_choice(pattern: Any) -> bool:
    return isinstance(pattern, dict) and ("oneOf" in pattern or "noneOf" in pattern)


def paired(expected: list[Any], found: list[Any], name: str) -> list[tuple[Any, Any]]:
    pairs, *rest = (by_position if name in ORDERED else by_identity)(expected, found)
    return [*pairs, *zip(*rest)]


def mismatches(expected: Any, found: Any, path: str = "") -> Iterator[str]:
    if expected == found:
        return
    if is_choice(expected):
        if found not in expected.get("oneOf", [found]) or found in expected.get("noneOf", []):
            yield f"{path}: {found} instead of {expected}"
    elif isinstance(expected, dict) and isinstance(found, dict):
        for name in sorted(expected, key=lambda name: name != "ErrorCode"):
            yield from mismatches(expected[name], found.get(name), f"{path}.{name}")
    elif isinstance(expected, list) and isinstance(found, list) and len(expected) == len(found):
        for one, other in paired(expected, found, path.rpartition(".")[2]):
            yield from mismatches(one, other, path)
    else:
        yield f"{path}: {found!r:.60} instead of {expected!r:.60}"


def widened(expected: Any, found: Any, name: str = "") -> Any:
    """A pattern that also matches another broker's refusal. Any code then does, since the request may have several faults."""
    if not any(mismatches(expected, found, name)):
        return expected
    if isinstance(expected, list) and isinstance(found, list) and len(expected) == len(found):
        return [widened(one, other) for one, other in paired(expected, found, name)]
    if not isinstance(expected, dict) or not isinstance(found, dict) or is_choice(expected):
        raise NothingInCommon
    if not (expected.get("ErrorCode") and found["ErrorCode"]):
        return {key: widened(item, found.get(key), key) for key, item in expected.items()}
    same = {key: item for key, item in expected.items() if not any(mismatches(item, found.get(key), key))}
    return {"ErrorCode": {"noneOf": [0]}} | same
