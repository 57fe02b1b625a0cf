"""A sequence that is drawn while it runs on Kafka and on other brokers. It keeps what all of them respond."""

import time
from collections.abc import Hashable, Iterator
from typing import Any

import batches
from layouts import SINGLE
from operations import TIMEOUT, Generator, Versions
from protocol import Field, Message
from values import LONG_MAX

from .messages import BROKER, NO_ID, OWN, SHARED, UNKNOWN_ID, mapped
from .patterns import UNSTABLE, NothingInCommon, mismatches, stable, widened
from .player import MAY_WAIT, PAUSE_SECONDS, Broker, Diverged, Player

LONG_MS = 900_000
GROUP_RESOURCE = 32
UNKNOWN_SERVER_ERROR = -1
# The topics that all sequences share, with their numbers of partitions. Their ids are $topic1 and so on.
SHARED_TOPICS = {f"{SHARED}-t": 2, f"{SHARED}-u": 3, f"{SHARED}-kept": 1}
# How long a group coordinator may take to notice a change that its broker has applied.
NOTICE_MS = 600
READS = ("Describe", "List", "Fetch", "Metadata", "OffsetFetch", "OffsetForLeaderEpoch", "ConsumerGroupDescribe")
# With these, no default of a launch file and no timer touches a topic.
SETTINGS = {"retention.ms": "-1", "min.insync.replicas": "1", "cleanup.policy": "delete", "compression.type": "producer", "message.timestamp.type": "CreateTime"}
SETTINGS |= dict.fromkeys(["segment.ms", "message.timestamp.after.max.ms"], str(LONG_MAX))


def leaves(value: Any, path: str = "") -> Iterator[tuple[str, Any]]:
    """Each primitive, and the length of each list."""
    if isinstance(value, dict):
        for name, item in value.items():
            yield from leaves(item, name)
    elif isinstance(value, list):
        yield path, min(len(value), 2)
        for item in value:
            yield from leaves(item, path)
    else:
        yield path, value


def codes(response: Message | None) -> frozenset[int]:
    return frozenset(value for name, value in leaves(response) if name.endswith("ErrorCode"))


def rough(value: Any) -> Hashable:
    """Values that probably take the same path through a broker are equal."""
    if isinstance(value, str):
        return value[:2] if value.startswith(("$", "~")) else value[:40]
    return min(value, 1) if isinstance(value, int) else None


def is_harmless(step: Message) -> bool:
    """Whether the request changes nothing."""
    return step["api"].startswith(READS) or any(step.get("request", {}).get(name) for name in ("ValidateOnly", "validateOnly"))


class Sequence(Generator):
    # How many times `act` is called, and in which share of the sequences the broker restarts before the last third.
    ACTIONS = 40
    RESTARTS = 0.0

    def __init__(self, brokers: list[Broker], versions: Versions, seed: int) -> None:
        super().__init__(SINGLE, versions, seed)
        self.players = [Player(broker) for broker in brokers]
        self.steps: list[Message] = []
        self.restarts = self.chance(self.RESTARTS)
        # The number of the first step after the restart.
        self.restart: int | None = None
        self.ids = {name: f"$topic{number}" for number, name in enumerate(SHARED_TOPICS, 1)}
        self.unstable = set(UNSTABLE)
        # Each combination of state, request and outcome, with the first step that has it.
        self.covered: dict[Hashable, int] = {}
        self.state: Hashable = None
        self.situation: Hashable = None
        self.differences: list[tuple[str, list[Message]]] = []

    def begin(self) -> None:
        raise NotImplementedError

    def act(self) -> None:
        raise NotImplementedError

    def resume(self) -> None:
        """Waits until the broker has loaded what the sequence uses."""

    def finish(self) -> None:
        """Reads what the sequence has left."""

    def received(self, number: int, response: Message) -> None:
        """Called with the response to each step."""

    def run(self, is_after_restart: bool) -> bool:
        """Returns whether it goes on after a restart."""
        before = self.random.randrange(self.ACTIONS // 4, self.ACTIONS) if self.restarts else self.ACTIONS
        if is_after_restart:
            self.restart = len(self.steps)
            self.unstable.add("LeaderEpoch")
        goes_on = self.restarts and not is_after_restart
        actions = [self.resume, *[self.act] * (self.ACTIONS // 3)] if is_after_restart else [self.begin, *[self.act] * before]
        for action in actions if goes_on else [*actions, self.finish]:
            length = len(self.steps)
            try:
                action()
            except Diverged as why:
                self.differences.append((str(why), self.steps))
                self.steps, goes_on = self.steps[:length], False
                break
        for player in self.players:
            player.disconnect() if goes_on else player.close()
        return goes_on

    def choose_version(self, api: str, lowest: int = 0, highest: int = 99) -> int:
        versions = [version for version in self.versions["broker"][api] if lowest <= version <= highest]
        self.version = self.pick(versions[-1], self.pick(*versions))
        return self.version

    def step(self, api: str, version: int, to: str, body: Message) -> Message:
        def convert(field: Field, value: Any) -> Any:
            if field.kind == "records":
                batch = {"ProducerId": -1} | value
                return batch | {"Bytes": batches.build(batch | {"ProducerId": 0} if isinstance(batch["ProducerId"], str) else batch).hex()}
            is_name = field.kind == "uuid" and not value.startswith("$") and value != NO_ID
            return self.ids.get(value, UNKNOWN_ID) if is_name else value

        return {"api": api, "version": version, "to": to, "request": mapped(self.players[0].schemas.fields(api + "Request", version), body, convert)}

    def until(self, api: str, version: int, to: str, body: Message, response: Message, pause_ms: int = 0) -> None:
        """The response must come in the end whatever the sequence has done, since a replay waits for it without a limit of its own."""
        self.steps.append(self.step(api, version, to, body) | {"response": response, "repeats": True, "pause_ms": pause_ms})
        for player in self.players:
            player.replay(len(self.steps) - 1, self.steps[-1])

    def ask(self, api: str, version: int, to: str, body: Message) -> Message:
        """Returns Kafka's response, which is empty if the request waits."""
        number, step = len(self.steps), self.step(api, version, to, body)
        self.steps.append(step)
        for player in self.players:
            player.send(number, step)
        deadline, response = time.monotonic() + PAUSE_SECONDS, {}
        if api not in MAY_WAIT or self.has_response(number, deadline):
            response = self.receive(number, step)
        for earlier in [] if api.startswith(READS) else [one for one in self.players[0].waiting if one != number]:
            if self.has_response(earlier, deadline):
                self.steps.append({name: self.steps[earlier][name] for name in ("api", "version")} | {"answers": earlier})
                self.receive(earlier, self.steps[-1])
        outcome = api, codes(response)
        fields = {(name, rough(value)) for name, value in leaves(step["request"]) if name != "Bytes"}
        situation = self.situation, self.restart is None
        for each in [version, *((self.state, field) for field in fields), *([] if api.startswith(READS) else [situation])]:
            self.covered.setdefault((outcome, each), number)
        return response

    def has_response(self, number: int, deadline: float) -> bool:
        return any(player.has_response(number, deadline - time.monotonic()) for player in self.players)

    def receive(self, number: int, step: Message) -> Message:
        kafka, *others = (player.receive(number) for player in self.players)
        step["response"] = stable(kafka, self.unstable)
        for player, found in zip(self.players[1:], others):
            if not (mismatch := next(mismatches(step["response"], found, step["api"]), None)):
                continue
            why, example = f"{mismatch}, from {player.cluster.name}", [*self.steps[:-1], step.copy()]
            try:
                step["response"] = widened(step["response"], found)
                self.differences.append((f"in a refusal, {why}", example))
            except NothingInCommon:
                if not is_harmless(step):
                    raise Diverged(why) from None
                self.differences.append((why, example))
                step["response"] = {}
        # An exception in Kafka is nothing to hold another broker to.
        if UNKNOWN_SERVER_ERROR in codes(kafka):
            raise Diverged(f"{step['api']}: UNKNOWN_SERVER_ERROR")
        self.received(number, kafka)
        return kafka

    def set_for_group(self, settings: dict[str, str]) -> Message:
        resource = {"ResourceType": GROUP_RESOURCE, "ResourceName": OWN, "Configs": [{"Name": name, "Value": value} for name, value in settings.items()]}
        self.ask("IncrementalAlterConfigs", 1, "broker", {"Resources": [resource]})
        return resource

    def await_metadata(self, *nodes: str, pause_ms: int = 0) -> None:
        """A broker describes a change before its replicas and coordinators have applied it. So this waits for a later change."""
        name, value = "consumer.session.timeout.ms", str(LONG_MS + len(self.steps))
        resource = self.set_for_group({name: value}) | {"ConfigurationKeys": [name]}
        for to in nodes:
            self.until("DescribeConfigs", 4, to, {"Resources": [resource]}, {"Results": [{"Configs": [{"Name": name, "Value": value}]}]}, pause_ms)

    def create(self, name: str, partitions: int, settings: dict[str, str]) -> None:
        assignments = [{"PartitionIndex": index, "BrokerIds": [BROKER]} for index in range(partitions)]
        configs = [{"Name": key, "Value": value} for key, value in (SETTINGS | settings).items()]
        topic = {"Name": name, "NumPartitions": -1, "ReplicationFactor": -1, "Assignments": assignments, "Configs": configs}
        self.unstable.add("Configs")
        self.ids[name] = self.ask("CreateTopics", 7, "broker", {"Topics": [topic], "timeoutMs": TIMEOUT["TimeoutMs"]})["Topics"][0]["TopicId"]

    def await_leader(self, name: str, partitions: int) -> None:
        topic = {"Name": name, "Partitions": [{"PartitionIndex": index, "Timestamp": -1} for index in range(partitions)]}
        self.until("ListOffsets", 5, "broker", {"ReplicaId": -1, "Topics": [topic]}, {"Topics": [{"Partitions": [{"ErrorCode": 0}] * partitions}]})

    def await_group(self) -> None:
        self.until("DescribeGroups", 0, "group", {"Groups": [OWN]}, {"Groups": [{"ErrorCode": 0}]})

    def keep_group(self, member: str = "", epoch: int = -1) -> None:
        """Commits an offset that stays. Without one, a timer would delete the group whenever it is empty."""
        topics = [{"Name": f"{SHARED}-kept", "Partitions": [{"PartitionIndex": 0}]}]
        self.ask("OffsetCommit", 9, "group", {"GroupId": OWN, "MemberId": member, "GenerationIdOrMemberEpoch": epoch, "Topics": topics})

    def fetch_offsets(self, **member: object) -> None:
        version = self.choose_version("OffsetFetch")
        group = {"GroupId": OWN, "Topics": None if version > 1 and self.chance(0.6) else self.indexes()} | member
        self.ask("OffsetFetch", version, "group", group | {"Groups": [group], "RequireStable": self.chance(0.5)})

    def committed(self) -> Message:
        metadata = self.mostly(self.pick("", "m"), None, None, "m" * 4097)
        return {"CommittedOffset": len(self.steps), "CommittedLeaderEpoch": self.pick(-1, 3), "CommittedMetadata": metadata}
