"""Sequences of writes, reads, lookups and deletions in one topic."""

from batches import FLAWS
from operations import TIMEOUT
from protocol import Message
from values import INT_MAX, LONG_MAX

from .messages import FIRST_TIME, OWN, OWN_PRODUCER
from .sequence import Sequence, codes

PARTITIONS = 2


class Records(Sequence):
    ACTIONS = 120

    def begin(self) -> None:
        settings = {"index.interval.bytes": self.pick("0", "150", "4096"), "segment.ms": self.pick("5", "12", str(LONG_MAX)), "max.message.bytes": "4000"}
        settings |= self.pick({}, {}, {"compression.type": self.pick("uncompressed", "gzip", "snappy", "lz4", "zstd")})
        if self.chance(0.15):
            settings |= {"message.timestamp.type": "LogAppendTime", "segment.ms": str(LONG_MAX)}
        self.create_own(settings)

    def create_own(self, settings: dict[str, str]) -> None:
        self.settings_now = settings
        self.start = self.end = 0
        # By producer id and partition: the batches that were accepted.
        self.accepted: dict[tuple[object, int], list[Message]] = {}
        # Only then do all brokers store the same number of bytes.
        self.is_uncompressed = "compression.type" not in settings and self.chance(0.6)
        self.create(OWN, PARTITIONS, settings)
        self.await_leader(OWN, PARTITIONS)

    def topic(self) -> str:
        return f"{OWN}-missing" if self.chance(0.02) else OWN

    def offset(self) -> int:
        return self.mostly(self.pick(self.start, self.end, *(self.random.randint(self.start, self.end) for _ in range(4))), self.start - 1, self.end + 1, -1, LONG_MAX)

    def epoch(self) -> int:
        return -1 if "LeaderEpoch" in self.unstable else self.mostly(self.pick(-1, 0), 1)

    def timestamp(self) -> int:
        return FIRST_TIME + self.pick(self.random.randint(0, self.end + 5), self.end + self.random.randrange(5))

    def entries(self) -> Message:
        def record() -> Message:
            headers = self.mostly([], [{"Key": "", "Value": None}], [{"Key": "h", "Value": "1"}, {"Key": "h", "Value": ""}])
            value = self.mostly(f"v{len(self.steps)}", None, "", 128, 5000 if self.is_uncompressed else 127)
            return {"Timestamp": self.timestamp(), "Key": self.mostly("k", None, ""), "Value": value, "Headers": headers}

        return {"Entries": [record() for _ in range(self.pick(1, 1, 2, 3))], "Codec": 0 if self.is_uncompressed else self.random.randrange(5)}

    def next_batch(self, producer: object, epoch: int, partition: int, retried: int) -> Message:
        """Mostly in sequence. It may repeat one of the last `retried` batches."""
        earlier = self.accepted.get((producer, partition), [])
        if earlier and self.chance(0.2):
            return self.pick(*earlier[-retried:])
        expected = earlier[-1]["Sequence"] + len(earlier[-1]["Entries"]) if earlier and earlier[-1]["ProducerEpoch"] == epoch else 0
        sequence = self.mostly(self.mostly(expected, 0, INT_MAX), expected + 1, expected - 1) & INT_MAX
        return self.entries() | {"ProducerId": producer, "ProducerEpoch": epoch, "Sequence": sequence}

    def any_batch(self, partition: int) -> Message:
        if self.chance(0.15):
            return self.entries() | {"Flaw": self.pick(*FLAWS)}
        if self.chance(0.3):
            return self.entries()
        producer = OWN_PRODUCER + self.pick(0, 0, 1)
        epoch = max((batch["ProducerEpoch"] for batch in self.accepted.get((producer, partition), [])), default=1)
        return self.next_batch(producer, self.mostly(epoch, max(0, epoch - 1), epoch + 1), partition, 7)

    def write(self, version: int, sent: dict[int, Message], **more: object) -> None:
        name = self.topic()
        topic = {"Name": name, "TopicId": name, "PartitionData": [{"Index": index, "Records": batch} for index, batch in sent.items()]}
        response = self.ask("Produce", version, "broker", {"Acks": -1, "TopicData": [topic]} | TIMEOUT | more)
        for one in (one for topic in response["Responses"] for one in topic["PartitionResponses"] if not one["ErrorCode"]):
            batch = sent[one["Index"]]
            if batch not in (earlier := self.accepted.setdefault((batch.get("ProducerId"), one["Index"]), [])):
                earlier.append(batch)
            if one["Index"] == 0:
                self.end = max(self.end, one["BaseOffset"] + len(batch["Entries"]))

    def fetch(self) -> Message:
        def limit() -> int:
            return self.pick(1, self.random.randrange(400), self.random.randrange(400)) if self.is_uncompressed else self.pick(0, 1, 1, INT_MAX)

        def partition() -> Message:
            epochs = {"CurrentLeaderEpoch": self.epoch(), "LastFetchedEpoch": self.pick(-1, self.epoch())}
            return {"FetchOffset": self.offset(), "PartitionMaxBytes": limit()} | epochs

        return {"MaxBytes": self.pick(INT_MAX, limit()), "IsolationLevel": self.pick(0, 1), "Topics": self.by_partition(partition)}

    def read(self) -> None:
        api = self.pick("Fetch", "Fetch", "Fetch", "ListOffsets", "ListOffsets", "ListOffsets", "DescribeProducers", "OffsetForLeaderEpoch")
        version, body = self.choose_version(api), self.apis[api][1]()
        # The broker's clock decides which record has the largest timestamp.
        is_by_clock = "message.timestamp.type" in self.settings_now or self.RESTARTS
        if api == "ListOffsets" and is_by_clock:
            body["Topics"] = self.by_partition(lambda: {"Timestamp": self.pick(-1, -1, -2, self.timestamp())})
        if api != "OffsetForLeaderEpoch" or "LeaderEpoch" not in self.unstable:
            self.ask(api, version, "broker", body)

    def act(self) -> None:
        self.state = self.start > 0, self.start == self.end, *(self.settings_now.get(name) for name in ("compression.type", "message.timestamp.type"))
        if self.chance(0.4):
            self.write(self.choose_version("Produce", 3), {index: self.any_batch(index) for index in self.distinct(self.partition) or [0, 1]})
        elif self.chance(0.05):
            offset = self.offset()
            topics = [{"Name": OWN, "Partitions": [{"PartitionIndex": 0, "Offset": offset}]}]
            # Once all records are deleted, a timer decides when the segment rolls.
            if offset not in (-1, self.end) and codes(self.ask("DeleteRecords", self.choose_version("DeleteRecords"), "broker", {"Topics": topics} | TIMEOUT)) == {0}:
                self.start = max(self.start, offset)
        else:
            self.read()
