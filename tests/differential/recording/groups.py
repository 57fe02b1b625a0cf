"""Sequences of one group: classic members, members with the consumer protocol, or both."""

import time
from dataclasses import dataclass, field

from operations import TIMEOUT
from protocol import Message

from .messages import BROKER, OWN, SHARED
from .player import Diverged
from .sequence import LONG_MS, NOTICE_MS, Sequence, codes

UNKNOWN_MEMBER_ID, MEMBER_ID_REQUIRED, FENCED_INSTANCE_ID, FENCED_MEMBER_EPOCH = 25, 79, 82, 110
T, U, LATE = f"{SHARED}-t", f"{SHARED}-u", f"{OWN}-late"


@dataclass(eq=False)
class Member:
    is_classic: bool
    instance: str | None
    topics: list[str]
    id: str = ""
    epoch: int = 0
    owned: list[Message] = field(default_factory=list)
    # Of a classic member: its next request, its protocols, and its last successful join.
    next: str = "JoinGroup"
    protocols: list[str] = field(default_factory=lambda: ["range"])
    joined: Message = field(default_factory=dict)


class Groups(Sequence):
    ACTIONS = 45
    RESTARTS = 0.4

    def begin(self) -> None:
        kinds = self.pick([True] * 3, [True] * 2, [False] * 3, [True, False], [True, False], [True, False, False], [True, True, False])
        self.changes_topics = not all(kinds) and self.chance(0.25)
        self.late_partitions = 0
        self.members = [Member(is_classic, self.pick(None, None, "i", self.pick("j", "k")), self.subscribed()) for is_classic in kinds]
        if kinds == [True, True, False]:
            self.members[0].instance = self.pick("i", "j")
        self.subscription_version, self.is_cooperative = self.pick(0, 1, 2, 3, 3), self.chance(0.5)
        self.senders: dict[int, Member] = {}
        self.group_now: Message = {"Members": []}
        # The leader of a classic group, unless the coordinator had a choice.
        self.leader: str | None = None
        self.had_choice = False
        self.set_for_group({"consumer.assignment.interval.ms": "0", "consumer.session.timeout.ms": str(LONG_MS)})
        self.await_metadata("group")
        self.await_group()
        self.found_group()

    def found_group(self) -> None:
        first = self.members[-1]
        if first.is_classic or self.chance(0.6):
            self.keep_group()
        else:
            first.epoch, first.topics = 0, [T]
            self.consumer_heartbeat(first, {})
            self.keep_group(first.id, first.epoch)
        self.describe()

    def resume(self) -> None:
        self.senders.clear()
        self.leader = None if self.had_choice else self.leader
        self.await_group()
        self.describe()

    def finish(self) -> None:
        self.ask("OffsetFetch", 7, "group", {"GroupId": OWN, "Topics": None})

    def topic(self) -> str:
        return self.mostly(self.pick(T, T, LATE if self.changes_topics else U), LATE)

    def subscribed(self) -> list[str]:
        return ([] if self.steps and self.chance(0.1) else self.pick([T], [T], [T, U], [U])) + [LATE] * self.chance(0.8 if self.changes_topics else 0.05)

    def act(self) -> None:
        member = self.pick(*self.members)
        if member in self.senders.values() and self.chance(0.8):
            member = self.pick(*([one for one in self.members if one not in self.senders.values()] or self.members))
        described: Message = next((one for one in self.group_now["Members"] if one["MemberId"] == member.id), {})
        is_behind = described.get("MemberEpoch") != self.group_now.get("GroupEpoch")
        is_taken = any(self.identity(one) == member.instance for one in self.group_now["Members"])
        standing = bool(described), is_behind, described.get("Assignment") == described.get("TargetAssignment"), self.leader in (member.id, member.instance or "")
        actions = {self.proceed: 46, self.resubscribe: 7, self.replace: 6, self.leave: 7, self.misbehave: 12, self.commit: 10, self.fetch_as: 4, self.administer: 6}
        actions[self.change_topic] = 7 * self.changes_topics
        (action,) = self.random.choices(list(actions), list(actions.values()))
        self.situation = self.state, action.__name__, member.is_classic, bool(member.instance), is_taken, standing, len(self.group_now["Members"]) > 1
        first = len(self.steps)
        action(member)
        if action not in (self.commit, self.fetch_as):
            self.describe(any(step["api"] == "JoinGroup" and 0 in codes(step.get("response")) for step in self.steps[first:]))

    @staticmethod
    def identity(described: Message) -> str:
        return str(described.get("GroupInstanceId") or described.get("InstanceId") or described["MemberId"])

    def describe(self, has_named_leader: bool = False) -> None:
        """Reads the group, and keeps clear of what Kafka decides by hashes of random ids."""
        length, before = len(self.steps), self.group_now
        # Kafka responds to some requests of classic members before their records are committed.
        time.sleep(0.02)
        (group,) = self.ask("ConsumerGroupDescribe", 1, "group", {"GroupIds": [OWN]})["Groups"]
        if is_classic := bool(group["ErrorCode"]):
            del self.steps[length:]
            (group,) = self.ask("DescribeGroups", 5, "group", {"Groups": [OWN]})["Groups"]
        if not self.steps[-1]["response"]:
            raise Diverged("the descriptions differ")
        if group == before and self.restart is None and self.chance(0.7):
            self.steps.pop()
        self.group_now, self.state = group, (is_classic, group["GroupState"])
        names = [self.identity(one) for one in group["Members"]]
        if not is_classic:
            self.leader = None
            if len(names) > 1 and (group["AssignorName"] != "range" or sum(name.startswith("$") for name in names) > 1):
                raise Diverged("by design: an assignment that depends on ids")
        elif len(names) < 2:
            self.had_choice |= self.leader is not None and names != [self.leader]
            self.leader = next(iter(names), None)
        elif self.leader not in names:
            if has_named_leader:
                raise Diverged("by design: a leader that depends on ids")
            self.had_choice = True
            self.ask("LeaveGroup", 4, "group", {"GroupId": OWN, "Members": sorted(group["Members"], key=self.identity)[1:]})
            self.describe()

    def send(self, member: Member, api: str, version: int, body: Message) -> None:
        # Kafka never responds to a request that its member has sent again.
        if body["MemberId"] and any(self.steps[one]["api"] == api and body["MemberId"] == sender.id for one, sender in self.senders.items()):
            return
        number = len(self.steps)
        self.senders[number] = member
        if self.ask(api, version, "group", body):
            self.senders.pop(number, None)

    def received(self, number: int, response: Message) -> None:
        if not (member := self.senders.pop(number, None)):
            return
        api, request, code = self.steps[number]["api"], self.steps[number]["request"], response["ErrorCode"]
        if code in (UNKNOWN_MEMBER_ID, FENCED_INSTANCE_ID, FENCED_MEMBER_EPOCH) and request["MemberId"] == member.id and self.chance(0.8):
            member.id, member.epoch, member.owned, member.next = "" if member.is_classic else member.id, 0, [], "JoinGroup"
        elif code:
            member.next = "JoinGroup"
            member.id = response["MemberId"] if code == MEMBER_ID_REQUIRED else member.id
        elif api == "ConsumerGroupHeartbeat":
            member.epoch = max(0, response["MemberEpoch"])
            member.owned = response["Assignment"]["TopicPartitions"] if response["Assignment"] else member.owned
        elif api == "JoinGroup":
            member.id, member.epoch, member.joined, member.next = response["MemberId"], response["GenerationId"], response, "SyncGroup"
        elif api == "SyncGroup":
            member.owned, member.next = response["Assignment"]["AssignedPartitions"] if response["Assignment"] else [], "Heartbeat"

    def proceed(self, member: Member) -> None:
        """What a client would do next."""
        if member.is_classic:
            self.classic_request(member, member.next, {})
        elif member.epoch and self.chance(0.4):
            unchanged = {"RebalanceTimeoutMs": -1, "ServerAssignor": None, "SubscribedTopicNames": None, "TopicPartitions": None, "InstanceId": None}
            self.consumer_heartbeat(member, {name: value for name, value in unchanged.items() if self.chance(0.6)})
        else:
            self.consumer_heartbeat(member, {})

    def resubscribe(self, member: Member) -> None:
        member.next = "JoinGroup"
        if member.is_classic and self.chance(0.4):
            # All prefer them in one order, since Kafka breaks a tie by hashes.
            member.protocols = self.pick(["range"], ["range", "sticky"], ["range", "sticky"], ["sticky"])
        else:
            member.topics = self.subscribed()
        self.proceed(member)

    def replace(self, member: Member) -> None:
        """A static member restarts, and another joins again."""
        if member.instance:
            if not member.is_classic and member.epoch and self.chance(0.7):
                self.consumer_heartbeat(member, {"MemberEpoch": -2})
            member.id = ""
        member.epoch, member.owned, member.next = 0, [], "JoinGroup"
        (self.resubscribe if self.chance(0.3) else self.proceed)(member)

    def leave(self, member: Member) -> None:
        if not member.is_classic and self.chance(0.8):
            return self.consumer_heartbeat(member, {"MemberEpoch": self.pick(-1, -2) if member.instance else -1})
        leaving = [member, *(one for one in self.members if one is not member and self.chance(0.15))]
        entries = [{"MemberId": self.mostly(self.pick(one.id, "") if one.instance else one.id, "~stranger"), "GroupInstanceId": one.instance} for one in leaving]
        self.ask("LeaveGroup", self.choose_version("LeaveGroup"), "group", {"GroupId": OWN, "MemberId": member.id, "Members": entries})

    def wrong_sender(self, member: Member) -> Message:
        epoch = self.pick(member.epoch - 1, member.epoch - 1, member.epoch - 2, member.epoch + 1)
        epochs: Message = dict.fromkeys(["GenerationId", "GenerationIdOrMemberEpoch", "MemberEpoch"], epoch)
        instances: Message = dict.fromkeys(["GroupInstanceId", "InstanceId"], self.pick("i", "j", "x"))
        other = self.pick(*self.members)
        return self.pick(epochs, epochs, instances if member.epoch else {}, {"MemberId": other.id or "~stranger"} if member.epoch else {})

    def misbehave(self, member: Member) -> None:
        if member.is_classic:
            faults: list[Message] = [{"ProtocolName": "x"}, {"ProtocolName": None, "Assignments": []}, {"Protocols": []}, {"RebalanceTimeoutMs": LONG_MS + 1}]
            faults += [{"ProtocolType": "connect"}] if len(self.group_now["Members"]) > 1 else []
            return self.classic_request(member, self.pick("JoinGroup", "SyncGroup", "Heartbeat"), self.pick({}, self.wrong_sender(member), self.pick(*faults)))
        owned = [{"TopicId": self.pick(T, U), "Partitions": self.pick([0], [1], [0, 1])}]
        faults = [{"TopicPartitions": owned}, {"TopicPartitions": []}, {"RackId": self.pick("a", "b")}, {"RebalanceTimeoutMs": LONG_MS + 1}]
        self.consumer_heartbeat(member, self.pick({}, self.wrong_sender(member)) | self.pick({}, *faults))

    def consumer_heartbeat(self, member: Member, change: Message) -> None:
        # The range assignor sorts the members, and these ids come after any that a broker generates.
        member.id = member.id or f"~{self.random.randrange(10_000)}"
        body = {
            "GroupId": OWN, "MemberId": member.id, "MemberEpoch": member.epoch, "InstanceId": member.instance, "RebalanceTimeoutMs": LONG_MS,
            "ServerAssignor": "range", "SubscribedTopicNames": member.topics, "TopicPartitions": member.owned if member.epoch else [],
        }
        self.send(member, "ConsumerGroupHeartbeat", self.choose_version("ConsumerGroupHeartbeat"), body | change)

    def classic_request(self, member: Member, api: str, change: Message) -> None:
        # With a member id, Kafka would lose the group (specs/verdicts/workloads.md).
        if api == "JoinGroup" and self.state == (False, "Empty"):
            member.id, change = "", {}
        subscription = {
            "Version": self.subscription_version, "Topics": member.topics, "UserData": None, "RackId": member.instance,
            "OwnedPartitions": member.owned if self.is_cooperative else [], "GenerationId": member.epoch if self.is_cooperative else -1,
        }
        body = {
            "GroupId": OWN, "MemberId": member.id, "GenerationId": member.epoch, "GroupInstanceId": member.instance, "SessionTimeoutMs": LONG_MS,
            "RebalanceTimeoutMs": LONG_MS, "ProtocolType": "consumer", "Protocols": [{"Name": name, "Metadata": subscription} for name in member.protocols],
            "ProtocolName": member.joined.get("ProtocolName", "range"), "Assignments": self.assignments(member.joined.get("Members", [])),
        }
        self.send(member, api, self.choose_version(api, (5 if api == "JoinGroup" else 3) if member.instance else 0), body | change)

    def assignments(self, members: list[Message]) -> list[Message]:
        owned: dict[str, dict[str, list[int]]] = {name: {} for name in sorted(one["MemberId"] for one in members)}
        for topic, count in ((T, 2), (U, 3), (LATE, self.late_partitions)):
            readers = sorted(one["MemberId"] for one in members if one["Metadata"] and topic in one["Metadata"]["Topics"])
            for index in range(count if readers else 0):
                if self.chance(0.9):
                    owned[self.pick(*readers)].setdefault(topic, []).append(index)
        lists = {name: [{"Topic": topic, "Partitions": indexes} for topic, indexes in topics.items()] for name, topics in owned.items()}
        return [{"MemberId": name, "Assignment": {"Version": self.subscription_version, "AssignedPartitions": each, "UserData": None}} for name, each in lists.items()]

    def commit(self, member: Member) -> None:
        sender = {"MemberId": member.id, "GenerationIdOrMemberEpoch": member.epoch, "GroupInstanceId": member.instance}
        sender = self.pick(sender, sender, sender, sender | self.wrong_sender(member), {})
        topics = self.by_partition(self.committed)
        # Only Highwater refuses a late commit for a partition that the member does not own.
        if member.owned and self.state != (False, "Stable") and (owned := self.pick(*member.owned))["Partitions"]:
            name = owned.get("Topic") or next((name for name, known in self.ids.items() if known == owned["TopicId"]), LATE)
            topics = [{"Name": name, "TopicId": name, "Partitions": [{"PartitionIndex": max(owned["Partitions"])} | self.committed()]}]
        elif self.state == (False, "Reconciling") and sender:
            return self.fetch_as(member)
        self.ask("OffsetCommit", self.choose_version("OffsetCommit", 0 if member.is_classic else 8), "group", {"GroupId": OWN, "Topics": topics} | sender)

    def fetch_as(self, member: Member) -> None:
        sender = {"MemberId": member.id, "MemberEpoch": member.epoch}
        self.fetch_offsets(**self.pick({}, sender, sender | self.wrong_sender(member)))

    def administer(self, _: Member) -> None:
        api = self.pick("OffsetDelete", "OffsetDelete", "DeleteGroups", "DescribeGroups", "ConsumerGroupDescribe")
        body = {"GroupId": OWN, "Topics": self.by_partition(dict), "IncludeAuthorizedOperations": self.chance(0.3)}
        response = self.ask(api, self.choose_version(api), "group", body | dict.fromkeys(["Groups", "GroupIds", "GroupsNames"], [OWN]))
        if api == "DeleteGroups" and codes(response) == {0}:
            self.fetch_offsets()
            self.found_group()

    def change_topic(self, _: Member) -> None:
        if not self.late_partitions:
            self.late_partitions = self.pick(1, 2)
            self.create(LATE, self.late_partitions, {})
        elif self.chance(0.5):
            self.late_partitions += 1
            topic = {"Name": LATE, "Count": self.late_partitions, "Assignments": [{"BrokerIds": [BROKER]}]}
            self.ask("CreatePartitions", 3, "broker", {"Topics": [topic]} | TIMEOUT)
        else:
            self.late_partitions = 0
            self.ask("DeleteTopics", 5, "broker", {"TopicNames": [LATE]} | TIMEOUT)
        self.await_metadata("group", pause_ms=NOTICE_MS)
        # The deletion of its offsets is committed before this write.
        self.ask("OffsetDelete", 0, "group", {"GroupId": OWN, "Topics": []})
