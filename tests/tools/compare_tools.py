"""compare_tools.py HIGHWATER JARS [names|highwater|kafka]...: see .ci/kafka-tools."""

import difflib
import os
import pty
import re
import shlex
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path

from both_tools import WAIT_TIMEOUT, Node, Result, Tools, node, succeeded, until
from tool_names import Names

# Both tools run each line. SIDE stands for a name of each one's own. `!` marks a line that must fail.
SAMPLE = r"""
topics --create --topic=SIDE.x --partitions=2 --config retention.ms=5000000 --config "cleanup.policy = compact,delete"
topics --create --topic SIDE.x --if-not-exists --if-not-exists
! topics --create --topic SIDE.x
! topics --alter --topic SIDE.x --partitions 3 --replication-factor 1
! topics --delete --topic SIDE.x --partitions 1
! topics --create --topic SIDE-y --replica-assignment 1,1 --partitions 3
! topics --delete --topic SIDE.x --topic t
topics -list -topic "t, w.*"
topics --list --topic "(?!__|by-)[a-z]{4}" --exclude-internal
topics --describe --topic wide --partition-size-limit-per-response 2
topics --describe --topic-id TOPIC_ID
topics --describe --topic-id TOPIC_ID --topic wide
topics --describe --topic-id -EXY6aqzQY-32P5TStzaFg --if-exists
! topics --describe --topic-id JEXY6aqzQY-32P5TStzaFg
topics --describe --topic t,wide --topics-with-overrides
topics --describe --topic t,wide --at-min-isr-partitions
topics --describe --under-replicated-partitions --unavailable-partitions
! topics --describe --topic none
configs --alter --topic SIDE.x --add-config "max.message.bytes=100000,cleanup.policy=[compact,delete]" --delete-config retention.ms
configs --alter --entity-type brokers --entity-default --add-config log.retention.ms=700000000
configs --describe --topic wide
configs --describe --topic wide --all
configs --describe --topic none
! configs --describe --topic none --all
configs --describe --broker 7
configs --describe --entity-type brokers
configs --describe --broker-defaults
configs --describe --broker 1 --bootstrap-controller CONTROLLER
configs --describe --entity-type brokers --bootstrap-controller CONTROLLER
configs --alter --broker-defaults --add-config log.retention.ms=700000000 --bootstrap-controller CONTROLLER
! configs --describe --broker one
! configs --describe --entity-type topics --entity-default
! configs --describe --topic t --broker 1
! configs --alter --topic t
configs --alter --user SIDE --add-config producer_byte_rate=20000000
configs --alter --entity-type users --entity-default --entity-type clients --entity-name SIDE --add-config consumer_byte_rate=1024
configs --alter --user SIDE --client SIDE --add-config consumer_byte_rate=1024
configs --alter --ip 127.0.9.9 --add-config connection_creation_rate=10
! configs --alter --client SIDE --add-config producer_byte_rate=0.5
! configs --alter --client SIDE --delete-config producer_byte_rate
configs --describe --user-defaults --client app
configs --describe --entity-type users --entity-name app --entity-type clients
acls --add --allow-principal User:SIDE --producer --idempotent --topic SIDE --transactional-id SIDE
acls --add --allow-principal User:SIDE --consumer --topic SIDE --group SIDE --resource-pattern-type prefixed
acls --add --deny-principal User:SIDE --deny-host 127.0.9.9 --operation DescribeConfigs --cluster --bootstrap-controller CONTROLLER
acls --add --allow-principal User:app --topic app --resource-pattern-type prefixed
acls --list --topic apple --resource-pattern-type match
acls --list --principal User:app
acls --remove --force --topic SIDE --resource-pattern-type any
! acls --add --allow-principal User:a --topic t --resource-pattern-type match
! acls --add --allow-principal User:a --consumer --topic t
consume --topic t --from-beginning --max-messages 4 ALL
consume --topic t --partition 0 --offset 1 --max-messages 2 --formatter-property print.delivery=true --formatter-property print.timestamp=true
consume --topic t --partition 0 --offset EARLIEST --max-messages 2 --formatter-property print.value=false
consume --include "t{1,2}" --from-beginning --max-messages 4 --formatter-property line.separator --formatter-property null.literal=-
consume --topic t --max-messages 1 --command-property auto.offset.reset=by_duration:P1D --isolation-level read_committed
consume --topic t --from-beginning --max-messages 1 --formatter org.apache.kafka.tools.consumer.NoOpMessageFormatter --enable-systest-events
consume --topic t --from-beginning --max-messages 1 ALL --key-deserializer S.FloatDeserializer --value-deserializer S.DoubleDeserializer
consume --topic t --from-beginning --max-messages 1 ALL --key-deserializer S.IntegerDeserializer --formatter-property headers.deserializer=S.BytesDeserializer
consume --topic t --from-beginning --max-messages 1 --value-deserializer S.IntegerDeserializer --formatter-property value.deserializer=S.LongDeserializer
consume --topic __consumer_offsets --partition 0 --offset 0 --max-messages 3 --formatter org.apache.kafka.tools.consumer.OffsetsMessageFormatter
consume --topic __consumer_offsets --partition 0 --offset 0 --max-messages 3 --formatter org.apache.kafka.tools.consumer.GroupMetadataMessageFormatter
! consume --topic t --from-beginning --command-property auto.offset.reset=latest
! consume --topic t --group a --command-property group.id=b
! consume --topic t --offset 1
groups --list
groups --list --state
groups --list --type CLASSIC --state stable,EMPTY
! groups --list --state sleepy
groups --describe --all-groups
groups --describe --all-groups --offsets --verbose
groups --describe --all-groups --members
groups --describe --all-groups --members --verbose
groups --describe --all-groups --state
groups --describe --all-groups --state --verbose
! groups --describe --group idle --state stable
! groups --delete --group idle --topic t
groups --validate-regex "a.*|\Qb(\E"
groups --reset-offsets --group idle --all-topics --shift-by -1 --dry-run
groups --reset-offsets --group idle --topic t:0 --to-offset 99
groups --reset-offsets --group idle --topic t --by-duration P1D --export
groups --reset-offsets --group SIDE --topic t --to-earliest --execute
groups --delete-offsets --group SIDE --topic t
groups --reset-offsets --group SIDE --topic t --to-latest --execute
groups --delete --group SIDE
consume --topic transactions --from-beginning --max-messages 4
consume --topic transactions --from-beginning --max-messages 2 --isolation-level read_committed
consume --topic transactions --from-beginning --max-messages 2 --command-property isolation.level=read_committed
consume --topic __transaction_state --partition 0 --offset 0 --max-messages 8 --formatter org.apache.kafka.tools.consumer.TransactionLogMessageFormatter
consume --topic t --group SIDE-new --from-beginning --max-messages 2 --command-property group.protocol=consumer
consume --include t --group SIDE-new --max-messages 2 --command-property group.protocol=CONSUMER --command-property group.remote.assignor=range
! consume --topic t --group SIDE-new --command-property group.remote.assignor=range
! consume --topic t --group SIDE-new --command-property group.protocol=consumer --command-property session.timeout.ms=10000
transactions list
transactions list --duration-filter 3600000
transactions list --duration-filter -1 --transactional-id-pattern "tr.*"
! transactions list --transactional-id-pattern "("
transactions describe --transactional-id transactions
! transactions describe --transactional-id none
transactions describe-producers --topic transactions --partition 0
transactions describe-producers --topic t --partition 0 --broker-id 1
transactions find-hanging --broker-id 1 --max-transaction-timeout 0
transactions find-hanging --topic by-kafka-hangs --partition 0
transactions find-hanging --topic by-kafka-hangs --max-transaction-timeout 600
! transactions find-hanging
! transactions find-hanging --topic none
! transactions abort --topic SIDE-hangs --partition 0 --start-offset 0
! transactions abort --topic SIDE-hangs --partition 0 --producer-id 7000
! transactions abort --topic SIDE-hangs --partition 0 --producer-id 7000 --producer-epoch 2 --coordinator-epoch -1
transactions abort --topic SIDE-hangs --partition 0 --start-offset 7
transactions find-hanging --topic SIDE-hangs
transactions abort --topic SIDE-hangs --partition 0 --producer-id 7000 --producer-epoch 3 --coordinator-epoch -1
transactions forceTerminateTransaction --transactionalId SIDE-hangs
transactions describe --transactional-id by-ours1-hangs
consume --topic SIDE-hangs --from-beginning --max-messages 3 --isolation-level read_committed --timeout-ms 60000
elect --election-type PREFERRED --topic t --partition 0
! elect --election-type preferred --topic t
reassign --list
reassign --verify --reassignment-json-file HOME/move.json
! reassign --execute --reassignment-json-file HOME/words
features describe
features describe --node-id 1
features --bootstrap-controller CONTROLLER describe --node-id 1
features upgrade --feature kraft.version=1 --dry-run
features version-mapping
features feature-dependencies --feature metadata.version=25 --feature eligible.leader.replicas.version=1 --feature transaction.version=2
! features feature-dependencies --feature group.version=2
storage info --config HOME/server.properties
storage @HOME/words
! storage version-mapping -r 2.8
! storage feature-dependencies -f other=1
dump-log --files LOG --print-data-log
dump-log --files LOG --key-decoder-class org.apache.kafka.tools.api.StringDecoder --skip-record-metadata
"""

# What our broker cannot serve.
KAFKA_SAMPLE = r"""
configs --alter --broker-logger 1 --add-config root=ERROR
configs --alter --client-metrics SIDE --add-config interval.ms=60000
configs --describe --client-metrics metrics
configs --describe --client-metrics none
configs --describe --group live
configs --describe --group none
features upgrade --release-version 4.3 --dry-run
"""

# Reader properties, and the lines that both producers read. The same records must arrive, up to the first line that fails.
HEADERS = "parse.headers=true parse.key=true null.marker=NULL"
LINES = [
    (HEADERS, "NULL\tk\tv\na:NULL,a::,,\tNULL\tNULL\n,\t\t\r\nNULL:1\tk\tv\n"),
    (HEADERS, "a:1\tk\tv\n\tk\tv\n"),
    (f"{HEADERS} ignore.error=true", "v\nNULL\n\n\tv\na,NULL\tk\tv\tw\n"),
    (rf"{HEADERS} headers.separator=\|+ headers.delimiter=:: headers.key.separator== key.separator", "a=1||b==::k\tv"),
    ("parse.key=true key.separator=→ null.marker=", "→\nk→→\nno key\n"),
    ("headers.separator=:", "v\n"),
]

ALL = " ".join(f"--formatter-property print.{field}=true" for field in ["partition", "offset", "headers", "key"])


def comparable(words: list[str], text: str) -> list[str]:
    """Removes the differences that specs/tools.md lists."""
    lines = text.rstrip("\n").splitlines()
    if "--export" in words:
        lines = [line.replace('"', "") for line in lines]
    if "--topic-id" in words:
        lines = [line.replace("N/A", "") for line in lines]
    if words[0] == "acls":
        lines = sorted(line.lstrip(" ") for line in lines)
    if words[0] == "features":
        # It grows with the metadata log.
        lines = [re.sub(r"Epoch: \d+", "Epoch: N", line) for line in lines]
    if words[0] == "transactions" and lines and (duration := re.search(r"\S*Duration\S*", lines[0])):
        # It grows between the two calls.
        lines[1:] = [line[: duration.start()] + re.sub(r"^\d+ *", "N", line[duration.start() :]) for line in lines[1:]]
    if words[0] == "transactions" or (words[0] == "groups" and "--list" in words):
        lines.sort()
    return [re.sub(r"(?<=\tConfigs: ).*", lambda found: ",".join(sorted(found[0].split(","))), line) for line in lines]


class Sample:
    def __init__(self, tools: Tools, node: Node) -> None:
        self.tools, self.node = tools, node
        self.values = {"ALL": ALL, " S.": " org.apache.kafka.common.serialization.", "=S.": "=org.apache.kafka.common.serialization."}
        self.values |= {"CONTROLLER": node.controller, "HOME": str(node.home)}

    def words(self, line: str, side: str = "") -> list[str]:
        for name, value in {**self.values, "SIDE": side}.items():
            line = line.replace(name, value)
        tool, *words = shlex.split(line)
        is_placed = tool in ("storage", "dump-log") or "--bootstrap-controller" in words
        return [tool, *([] if is_placed else ["--bootstrap-server", self.node.server]), *words]

    def ours(self, line: str, text: str = "") -> str:
        return succeeded(self.tools.ours(self.words(line), text))

    def create(self, topic: str, more: str = "") -> None:
        self.ours(f"topics --create --topic {topic} {more}")
        self.known(topic)

    def known(self, topic: str) -> None:
        """Kafka's brokers learn of a topic after they confirm it."""
        until(f"the topic {topic}", lambda: self.ours(f"topics --list --topic {topic}") != "")

    def prepare(self) -> None:
        self.ours("acls --add --allow-principal User:app --topic app --resource-pattern-type prefixed")
        for entity in ("--user-defaults --client app", "--user app --client-defaults"):
            self.ours(f"configs --alter {entity} --add-config producer_byte_rate=20000000")
        self.create("t")
        self.create("wide", "--partitions 5 --config retention.ms=5000000")
        properties = " ".join(f"--reader-property {pair}" for pair in HEADERS.split())
        self.ours(f"produce --topic t {properties}", "h:é\\,n:NULL\tfour\teight  b\nNULL\tNULL\tv\nNULL\tk\tNULL\nNULL\t\t\n")
        self.ours("consume --topic t --group idle --from-beginning --max-messages 2")
        succeeded(self.tools.kafka(["KafkaTools$Member", self.node.server, "t", "live", "classic"]))
        self.values["TOPIC_ID"] = re.findall(r"TopicId: (\S+)", self.ours("topics --describe --topic t"))[0]
        self.values["LOG"] = str(next(self.node.home.glob("*/t-0/*.log")))
        (self.node.home / "move.json").write_text('{"version": 1, "partitions": [{"topic": "t", "partition": 0, "replicas": [1]}]}')
        (self.node.home / "words").write_text("version-mapping\n--release-version\n3.9.1\n")
        self.ours("configs --alter --broker-defaults --add-config log.retention.ms=700000000")
        for topic in ("transactions", "by-kafka-hangs", "by-ours1-hangs"):
            self.create(topic)
            succeeded(self.tools.kafka(["KafkaTools$Transactions", self.node.server, topic]))
            if topic.endswith("hangs"):
                succeeded(self.tools.kafka(["KafkaTools$Hanging", self.node.server, topic]))
                self.ours(f"produce --topic {topic}", "behind both\n")
                assert "7000" in self.ours(f"transactions find-hanging --topic {topic}")
        succeeded(self.tools.kafka(["KafkaTools$Member", self.node.server, "t", "modern", "consumer"]))
        until("a stable group", lambda: "Stable" in self.ours("groups --describe --group modern --state"))
        if self.node.is_kafka:
            self.ours("configs --alter --client-metrics metrics --add-config interval.ms=60000")
            until("the subscription", lambda: "60000" in self.ours("configs --describe --client-metrics metrics"))

    def compare(self, line: str) -> Iterator[str]:
        fails, line = line.startswith("!"), line.removeprefix("! ")
        # Names of the same length keep the columns alike.
        results = {side: run(self.words(line, side)) for side, run in [("by-kafka", self.tools.kafka), ("by-ours1", self.tools.ours)]}
        theirs, ours = (comparable(self.words(line), result.out.replace(side, "SIDE" if "SIDE" in line else side)) for side, result in results.items())
        if any(bool(result.exit) != fails for result in results.values()):
            yield f"{line}: expected {'failure' if fails else 'success'} of both: {results}"
        elif not fails and theirs != ours:
            yield "\n".join([line, *difflib.unified_diff([*map(repr, theirs)], [*map(repr, ours)], "kafka", "ours", lineterm="", n=0)])
        if "--create" in line and not fails:
            self.known("by-ours1.x")

    def read(self, number: int, properties: str, text: str) -> Iterator[str]:
        found: list[Result] = []
        for side, run in [("kafka", self.tools.kafka), ("ours", self.tools.ours)]:
            topic = f"{side}-lines-{number}"
            self.create(topic)
            words = self.words(f"produce --topic {topic} --sync --socket-buffer-size 65536 --request-timeout-ms 60000")
            result = run(words + [word for pair in properties.split() for word in ["--reader-property", pair]], text)
            self.ours(f"produce --topic {topic}", "end\n" * 9)
            found.append(Result(min(result.exit, 1), self.ours(f"consume --topic {topic} --from-beginning --max-messages 9 ALL"), ""))
        if found[0] != found[1]:
            yield f"produce with {properties} on {text!r}: Kafka's, then ours: {found}"

    def on_terminal(self) -> Iterator[str]:
        """What is escaped only on a terminal. tests/command/terminal.rs checks the rest."""
        name = "a\x1b[2J\nb"
        export = self.words("groups --reset-offsets --topic t --to-earliest --export --dry-run --group idle --group")
        for words in [[*export, name], ["topics", name], ["replay", name]]:
            screen, terminal = pty.openpty()
            subprocess.run([self.tools.highwater, *words], stdout=terminal, stderr=terminal, timeout=WAIT_TIMEOUT, check=False)
            os.close(terminal)
            shown = os.read(screen, 1 << 16)
            os.close(screen)
            if b"\x1b[2J" in shown or rb"a\u{1b}[2J" not in shown:
                yield f"{words} shows {shown!r}"

    def problems(self) -> Iterator[str]:
        self.prepare()
        lines = (SAMPLE + KAFKA_SAMPLE * self.node.is_kafka).split("\n")
        lines += [f"storage version-mapping -r {release}" for release in ["3.3", "3.8", "4.0-IV0", "4.0-IV1", "4.0-IV2", "4.0", "4.1-IV0", "4.2-IV0", "4.2"]]
        for line in filter(None, lines):
            yield from self.compare(line)
        if "open" in self.ours("consume --topic transactions --from-beginning --isolation-level read_committed --timeout-ms 2000"):
            yield "read_committed shows a transaction that is still open"
        for run in (self.tools.kafka, self.tools.ours):
            if not run(self.words("produce --topic t --command-property transactional.id=console"), "v\n").exit:
                yield f"{run.__name__}: produce works with a transactional id"
        if not self.node.is_kafka:
            for number, (properties, text) in enumerate(LINES):
                yield from self.read(number, properties, text)
            yield from self.on_terminal()
        print(f"{sum(map(bool, lines))} command lines on {'Kafka' if self.node.is_kafka else 'Highwater'}")


def main() -> int:
    highwater, lib, *parts = sys.argv[1:]
    tools, count = Tools(highwater, Path(lib)), 0
    try:
        for part in parts or ["names", "highwater", "kafka"]:
            assert part in ("names", "highwater", "kafka"), __doc__
            with tempfile.TemporaryDirectory() as home, node(tools, Path(home, part), part == "kafka") as running:
                check = Names(tools, running) if part == "names" else Sample(tools, running)
                for problem in check.problems():
                    print(f"FAILED ({part}): {problem}", flush=True)
                    count += 1
    finally:
        tools.java.kill()
        tools.java.wait()
    return min(count, 1)


if __name__ == "__main__":
    sys.exit(main())
