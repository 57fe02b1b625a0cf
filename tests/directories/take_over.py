"""Hands a node's directories from Kafka to Highwater and back, and does to both what operators do to a stopped node.

.ci/kafka-directories runs it. The node has two log directories, `a` and `b`.
"""

import argparse
import shutil
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path

JAVA = ["java", "-Xmx200m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1"]
CLUSTER = "dGFrZS1vdmVyLXRlc3RzLg"
METADATA = "__cluster_metadata-0"
WAIT_TIMEOUT = 300
LOG4J = """log4j.rootLogger=WARN, out
log4j.logger.kafka.server.KafkaRaftServer=INFO
log4j.logger.kafka.server.KafkaServer=INFO
log4j.appender.out=org.apache.log4j.ConsoleAppender
log4j.appender.out.layout=org.apache.log4j.SimpleLayout
"""
COMMON = """offsets.topic.replication.factor=1
offsets.topic.num.partitions=1
auto.create.topics.enable=false
transaction.state.log.replication.factor=1
transaction.state.log.min.isr=1
transaction.state.log.num.partitions=1
"""
ONLY_KAFKA = """log.cleaner.dedupe.buffer.size=2097152
log.cleaner.backoff.ms=200
log.segment.delete.delay.ms=3600000
"""
AUTHORIZER = """authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
super.users=User:ANONYMOUS
"""


def expect(what: str, found: object, expected: object) -> None:
    if found != expected:
        raise SystemExit(f"FAILED: {what}\n   found: {found}\nexpected: {expected}")


def until(what: str, is_so: Callable[[], bool]) -> None:
    deadline = time.monotonic() + WAIT_TIMEOUT
    while not is_so():
        expect(f"in {WAIT_TIMEOUT} s, {what}", time.monotonic() < deadline, True)
        time.sleep(0.1)


@contextmanager
def process(command: list[str], output: Path, ready: str) -> Iterator[bool]:
    """Runs a server, and stops it cleanly. Yields whether it started."""
    with output.open("w") as file, subprocess.Popen(command, stdout=file, stderr=file) as server:
        try:
            until(f"{output.name} has {ready!r}", lambda: server.poll() is not None or ready in output.read_text())
            yield server.poll() is None
            server.terminate()
            server.wait(WAIT_TIMEOUT)
        except BaseException:
            print(output.read_text()[-4000:], file=sys.stderr)
            raise
        finally:
            server.kill()


@dataclass
class Node:
    """One node, which either program can run."""

    highwater: str
    jars: Path
    work: Path
    ports: list[int]
    client: "subprocess.Popen[str]"
    on_zookeeper: bool = False
    directories: str = "ab"

    @property
    def home(self) -> Path:
        return self.work / "node"

    def ask(self, command: str) -> list[str]:
        assert self.client.stdin and self.client.stdout
        print(command, file=self.client.stdin, flush=True)
        lines: list[str] = []
        for line in self.client.stdout:
            if line == "done\n":
                return sorted(lines)
            lines.append(line.strip())
        raise SystemExit(f"FAILED: the client's command {command}")

    def properties(self, more: str) -> str:
        broker, other = (f"127.0.0.1:{port}" for port in self.ports)
        if self.on_zookeeper:
            text = f"broker.id=1\nzookeeper.connect={other}\nlisteners=PLAINTEXT://{broker}\n"
        else:
            text = (
                f"process.roles=broker,controller\nnode.id=1\ncontroller.quorum.voters=1@{other}\n"
                f"listeners=PLAINTEXT://{broker},CONTROLLER://{other}\ncontroller.listener.names=CONTROLLER\n"
            )
        directories = ",".join(str(self.home / name) for name in self.directories)
        file = self.work / "server.properties"
        file.write_text(f"{text}log.dirs={directories}\n{COMMON}{more}")
        return str(file)

    def java(self) -> list[str]:
        (self.work / "log4j.properties").write_text(LOG4J)
        logging = [f"-Dlog4j.configuration=file:{self.work}/log4j.properties", "-Dlog4j2.level=INFO"]
        return [*JAVA, *logging, "-cp", f"{self.jars}/*"]

    def format(self, program: str, *flags: str) -> None:
        tool = [*self.java(), "kafka.tools.StorageTool"] if program == "kafka" else [self.highwater, "storage"]
        command = [*tool, "format", "-t", CLUSTER, "-c", self.properties(""), "--ignore-formatted", *flags]
        done = subprocess.run(command, capture_output=True, text=True, timeout=WAIT_TIMEOUT, check=False)
        expect(f"the status of {program}'s format: {done.stdout}{done.stderr}", done.returncode, 0)

    @contextmanager
    def run(self, program: str, may_refuse: bool = False) -> Iterator[bool]:
        if program == "kafka":
            command = [*self.java(), "kafka.Kafka", self.properties(ONLY_KAFKA + ("" if self.on_zookeeper else AUTHORIZER))]
            ready = "id=1] started" if self.on_zookeeper else "Kafka Server started"
        else:
            # Kafka is to find everything in our snapshot, and not in its own part of the log.
            snapshots = "" if self.on_zookeeper else "metadata.log.max.record.bytes.between.snapshots=1\n"
            command, ready = [self.highwater, "broker", self.properties(snapshots)], "serves"
        with process(command, self.work / f"{program}.txt", ready) as started:
            expect(f"{program} starts", started or may_refuse, True)
            yield started

    def folders(self, pattern: str) -> list[Path]:
        return sorted(self.home.glob(f"*/{pattern}"))

    def save(self, name: str) -> None:
        shutil.rmtree(self.work / name, ignore_errors=True)
        shutil.copytree(self.home, self.work / name)


def has_ledger(node: Node, early: int, late: int) -> bool:
    """Whether read_committed sees exactly so many records of the transactions of `begin`, and the last one's offset."""
    values = sorted(line.split()[-1] for line in node.ask("committed") if line.startswith("ledger"))
    expect("aborted records that were read", values.count("aborted"), 0)
    return values == ["early"] * early + ["late"] * late and node.ask("ledger") == ["late" if late == early else "early"]


def begin_transactions(node: Node, turn: int) -> None:
    node.ask("begin")
    until("the markers are written", lambda: has_ledger(node, turn, turn - 1))


def end_transactions(node: Node, turn: int) -> None:
    """The same producers end what they began on the other program."""
    expect("the open transactions are hidden", has_ledger(node, turn, turn - 1), True)
    node.ask("end")
    until("the open transactions have ended", lambda: has_ledger(node, turn, turn))


def unchanging(node: Node, questions: list[str]) -> list[list[str]]:
    return [[line for line in node.ask(question) if not line.startswith(("plain", "ledger"))] for question in questions]


def hand_over(node: Node, release: tuple[int, ...]) -> None:
    has_scram = release >= (3, 5) and not node.on_zookeeper
    questions = ["committed"] + ["security"] * (not node.on_zookeeper) + ["credentials"] * has_scram
    if not node.on_zookeeper:
        node.format("kafka", *["--add-scram", "SCRAM-SHA-256=[name=alice,password=secret]"] * has_scram)
    with node.run("kafka"):
        node.ask("fill")
        begin_transactions(node, 1)
        if not node.on_zookeeper:
            node.ask("secure")
            until("Kafka has one quota and one ACL", lambda: ["kept" in line for line in node.ask("security")] == [True] * 2)
        until("Kafka compacts", lambda: any("table" in file.read_text() for file in node.folders("cleaner-offset-checkpoint")))
        until("Kafka marks a log for deletion", lambda: bool(node.folders("*-delete")))
        written = [node.ask("records"), node.ask("offsets")]
        kafkas = unchanging(node, questions)
    expect("the number of records and offsets", [len(each) for each in written], [4 * 6 + 2 + 3 + 4, 1])
    node.save("older")
    [index] = node.folders("transactions-0/*.txnindex")
    entries = index.read_bytes()
    index.unlink()

    with node.run("highwater"):
        expect("what Highwater serves", [node.ask("records"), node.ask("offsets")], written)
        expect("the rebuilt index of aborted transactions", index.read_bytes(), entries)
        expect("what Highwater serves as committed", unchanging(node, ["committed"]), kafkas[:1])
        end_transactions(node, 1)
        begin_transactions(node, 2)
        node.ask("more")
        written = [node.ask("records"), node.ask("offsets")]
    expect("folders marked for deletion, and strays", node.folders("*-delete") + node.folders("*-stray"), [])
    if not node.on_zookeeper:
        warnings = [line for line in (node.work / "highwater.txt").read_text().splitlines() if "NOT ENFORCED" in line]
        expect(f"the number of warnings in {warnings}", len(warnings), 1)
        expect("there is a snapshot", bool(node.folders(f"{METADATA}/*.checkpoint")), True)
    node.save("highwater")

    if release < (3, 7):
        # These releases want the same meta.properties in every directory.
        for file in node.folders("meta.properties"):
            file.write_text("".join(line for line in file.read_text().splitlines(True) if not line.startswith("directory.id")))
    with node.run("kafka"):
        if node.on_zookeeper:
            until("Kafka's controller has told it of the topics", lambda: bool(node.ask("records")))
        expect("what Kafka serves again", [node.ask("records"), node.ask("offsets")], written)
        expect("what Kafka had before", unchanging(node, questions), kafkas)
        end_transactions(node, 2)
    node.save("kafka")


def plain_in_b(node: Node) -> Path:
    return min((node.home / "b").glob("plain-*"))


def lose_metadata(node: Node) -> None:
    shutil.rmtree(node.home / "a" / METADATA)


def lose_partition(node: Node) -> None:
    shutil.rmtree(plain_in_b(node))


def replace_directory(node: Node) -> None:
    shutil.rmtree(node.home / "b")
    node.format("highwater")


def add_directory(node: Node) -> None:
    node.directories = "abc"
    node.format("highwater")


def reorder(node: Node) -> None:
    node.directories = "ba"


def move_metadata(node: Node) -> None:
    shutil.move(node.home / "a" / METADATA, node.home / "b")
    reorder(node)


def drain(node: Node) -> None:
    for folder in (node.home / "b").glob("*-[0-9]"):
        shutil.move(folder, node.home / "a")
    node.directories = "a"


def restore_directory(node: Node) -> None:
    shutil.rmtree(node.home / "b")
    shutil.copytree(node.work / "older" / "b", node.home / "b")


def copy_partition(node: Node) -> None:
    shutil.copytree(plain_in_b(node), node.home / "a" / plain_in_b(node).name)


def back_up_partition(node: Node) -> None:
    shutil.copytree(node.folders("plain-0")[0], node.home / "a" / "plain.backup-0")


def foreign_folder(node: Node) -> None:
    (node.home / "a" / "notes").mkdir()


OPERATIONS = {
    operation.__name__: operation
    for operation in [
        lose_metadata, lose_partition, replace_directory, add_directory, reorder, move_metadata, drain, restore_directory,
        copy_partition, back_up_partition, foreign_folder,
    ]
}  # fmt: skip


def operate(node: Node, name: str) -> None:
    """Each program gets the directories as it left them."""
    served: dict[str, list[str] | None] = {}
    for program in ["kafka", "highwater"]:
        shutil.rmtree(node.home)
        shutil.copytree(node.work / program, node.home)
        node.directories = "ab"
        OPERATIONS[name](node)
        segments = {file.read_bytes() for file in node.folders("plain*/*.log")}
        with node.run(program, may_refuse=True) as started:
            if started and program == "kafka":
                # Kafka elects no leader for a replica whose new directory it learns of after the broker is unfenced.
                until("Kafka's partitions have leaders", lambda: not node.ask("elect"))
            served[program] = node.ask("records") if started else None
        expect(f"segments that {program} destroyed", len(segments - {file.read_bytes() for file in node.folders("*/*.log")}), 0)
    kafka = served["kafka"]
    if name == "drain" and kafka:
        # Kafka leaves the start offsets behind in the drained directory, and serves the deleted records again.
        kafka = [line for line in kafka if not line.startswith("plain") or int(line.split()[2]) >= 14]
    last = (node.work / "highwater.txt").read_text().splitlines()[-1]
    expect(f"what Highwater serves, beside Kafka. It last said: {last}", served["highwater"], kafka)
    print("   both refuse to start" if kafka is None else f"   both serve {len(kafka)} records", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--highwater", required=True)
    parser.add_argument("--ports", type=int, nargs=2, required=True)
    parser.add_argument("--client", required=True, help="the class path of Kafka's clients")
    parser.add_argument("--operations", nargs="*", default=[], choices=["all", *OPERATIONS], help="done on the last release")
    parser.add_argument("releases", nargs="+", help="VERSION=JARS, or VERSION+zookeeper=JARS")
    arguments = parser.parse_args()
    source = str(Path(__file__).with_name("DirectoryClient.java"))
    command = [*JAVA, "-Dlog4j2.level=OFF", "-cp", arguments.client, source, f"127.0.0.1:{arguments.ports[0]}"]
    with ExitStack() as stack:
        work = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        client = stack.enter_context(subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True))
        stack.callback(client.kill)
        for release in arguments.releases:
            name, jars = release.split("=", 1)
            print(f"-- from Kafka {name} and back", flush=True)
            (work / name).mkdir()
            node = Node(arguments.highwater, Path(jars), work / name, arguments.ports, client, name.endswith("+zookeeper"))
            with ExitStack() as servers:
                if node.on_zookeeper:
                    file = node.work / "zoo.cfg"
                    file.write_text(f"dataDir={node.work}/zookeeper\nclientPort={node.ports[1]}\n")
                    zookeeper = process([node.highwater, "coordination", str(file)], node.work / "zookeeper.txt", "serves")
                    expect("the coordination server starts", servers.enter_context(zookeeper), True)
                hand_over(node, tuple(int(part) for part in name.split(".")[:2]))
        for name in OPERATIONS if "all" in arguments.operations else arguments.operations:
            print(f"-- {name.replace('_', ' ')}", flush=True)
            operate(node, name)


if __name__ == "__main__":
    main()
