"""Sequences of one transactional id, with its topic and its group."""

from coordinator_operations import VERSION_2
from protocol import Message
from values import INT_MAX

from .messages import OWN, OWN_PRODUCER
from .records import PARTITIONS, Records
from .sequence import LONG_MS

CONCURRENT_TRANSACTIONS, TRANSACTIONAL_ID_NOT_FOUND = 51, 105


class Transactions(Records):
    ACTIONS = 70
    RESTARTS = 0.4

    def begin(self) -> None:
        self.producer: Message = {"ProducerId": OWN_PRODUCER, "ProducerEpoch": 0}
        # Whether it uses the second part of KIP-890.
        self.is_version_2 = self.chance(0.5)
        self.last: tuple[str, int, Message] | None = None
        self.create_own({})
        self.await_metadata("group", "transaction")
        self.resume()
        self.keep_group()
        self.coordinate("InitProducerId", 4, {"TransactionalId": OWN, "TransactionTimeoutMs": LONG_MS})

    def resume(self) -> None:
        self.await_leader(OWN, PARTITIONS)
        self.await_group()
        self.describe(True)
        # An unplanned election may have come before the restart too.
        self.unstable.add("LeaderEpoch")

    def describe(self, may_write_markers: bool) -> None:
        body = {"TransactionalIds": [OWN]}
        if may_write_markers:
            ended = {"ErrorCode": {"oneOf": [0, TRANSACTIONAL_ID_NOT_FOUND]}, "TransactionState": {"noneOf": ["PrepareCommit", "PrepareAbort", "PrepareEpochFence"]}}
            self.until("DescribeTransactions", 0, "transaction", body, {"TransactionStates": [ended]})
        (self.described,) = self.ask("DescribeTransactions", 0, "transaction", body)["TransactionStates"]
        self.state = self.described["TransactionState"], self.is_version_2

    def coordinate(self, api: str, version: int, body: Message) -> None:
        self.last = api, version, body
        response = self.ask(api, version, "group" if api == "TxnOffsetCommit" else "transaction", body)
        if response.get("ErrorCode") == 0 and "ProducerId" in response:
            self.producer = {name: response[name] for name in self.producer}
        self.describe(api in ("InitProducerId", "EndTxn"))
        if response.get("ErrorCode") == CONCURRENT_TRANSACTIONS and self.chance(0.7):
            self.coordinate(api, version, body)

    def act(self) -> None:
        self.is_version_2 ^= self.chance(0.02)
        adds = 3 if self.is_version_2 else 14
        weights = {"InitProducerId": 7, "AddPartitionsToTxn": adds, "AddOffsetsToTxn": adds // 2, "Produce": 20, "TxnOffsetCommit": 9, "EndTxn": 14}
        weights |= {"repeat": 6, "read": 14, "OffsetFetch": 8, "OffsetCommit": 3, "OffsetDelete": 1}
        if self.described["ProducerEpoch"] != self.producer["ProducerEpoch"]:
            weights["InitProducerId"] = 50
        (api,) = self.random.choices(list(weights), list(weights.values()))
        epoch = max(0, self.producer["ProducerEpoch"] + self.mostly(self.mostly(0, -1), -1, -2, 1))
        producer = OWN_PRODUCER if self.chance(0.02) else self.producer["ProducerId"]
        self.situation = self.state, api, epoch - self.described["ProducerEpoch"], self.last and self.last[0]
        if api == "repeat" and self.last:
            return self.coordinate(*self.last)
        if api == "read":
            return self.read()
        if api == "OffsetFetch":
            return self.fetch_offsets()
        first = VERSION_2.get(api)
        version = self.choose_version(api) if first is None else self.choose_version(api, first) if self.is_version_2 else self.choose_version(api, 0, first - 1)
        body = {"TransactionalId": OWN, "ProducerId": producer, "ProducerEpoch": epoch, "GroupId": OWN, "Topics": self.by_partition(self.committed)}
        match api:
            case "OffsetCommit" | "OffsetDelete":
                self.ask(api, version, "group", body)
            case "Produce":
                # A newer epoch in a partition would fence the coordinator's markers. How many batches a restart remembers depends on its kind.
                epoch = min(epoch, self.described["ProducerEpoch"])
                sent = {index: self.next_batch(producer, epoch, index, 1) | {"Transactional": not self.chance(0.04)} for index in self.pick([0], [0], [1], [0, 1])}
                self.write(version, sent, TransactionalId=OWN)
                self.describe(False)
            case "InitProducerId":
                anew = self.pick({}, {"ProducerId": -1, "ProducerEpoch": -1})
                self.coordinate(api, version, body | anew | {"TransactionTimeoutMs": self.mostly(LONG_MS - self.pick(0, 1), 0, LONG_MS + 1)})
            case "AddPartitionsToTxn":
                body |= {"Topics": self.partition_lists(), "VerifyOnly": self.chance(0.3)}
                self.coordinate(api, version, {f"V3AndBelow{name}": value for name, value in body.items()} | {"Transactions": [body]})
            case _:
                epoch = min(epoch, self.described["ProducerEpoch"]) if api == "TxnOffsetCommit" else epoch
                self.coordinate(api, version, body | {"Committed": self.chance(0.55), "ProducerEpoch": epoch})

    def finish(self) -> None:
        self.coordinate("InitProducerId", 4, {"TransactionalId": OWN, "TransactionTimeoutMs": LONG_MS})
        topics = [{"Topic": OWN, "Partitions": [{"Partition": index, "PartitionMaxBytes": INT_MAX} for index in range(PARTITIONS)]}]
        self.ask("Fetch", 12, "broker", {"IsolationLevel": 1, "Topics": topics})
        self.ask("OffsetFetch", 7, "group", {"GroupId": OWN, "Topics": None, "RequireStable": True})
