"""Runs a console tool of Kafka's or of ours, and a broker for them."""

import json
import socket
import subprocess
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from ports import free_ports

JAVA = ["java", "-Xmx256m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-Dlog4j2.level=OFF"]
WAIT_TIMEOUT = 180

MAINS = {
    "topics": "org.apache.kafka.tools.TopicCommand",
    "produce": "org.apache.kafka.tools.ConsoleProducer",
    "consume": "org.apache.kafka.tools.consumer.ConsoleConsumer",
    "groups": "org.apache.kafka.tools.consumer.group.ConsumerGroupCommand",
    "transactions": "org.apache.kafka.tools.TransactionsCommand",
    "configs": "kafka.admin.ConfigCommand",
    "acls": "org.apache.kafka.tools.AclCommand",
    "quorum": "org.apache.kafka.tools.MetadataQuorumCommand",
    "features": "org.apache.kafka.tools.FeatureCommand",
    "elect": "org.apache.kafka.tools.LeaderElectionCommand",
    "reassign": "org.apache.kafka.tools.reassign.ReassignPartitionsCommand",
    "storage": "kafka.tools.StorageTool",
    "dump-log": "org.apache.kafka.tools.DumpLogSegments",
    "metadata": "org.apache.kafka.shell.MetadataShell",
}


@dataclass
class Result:
    exit: int
    out: str
    err: str


class Tools:
    """Both sets of tools. A command line starts with the name of our subcommand."""

    def __init__(self, highwater: str, lib: Path) -> None:
        self.highwater, self.lib = highwater, lib
        source = Path(__file__).with_name("KafkaTools.java")
        self.java = subprocess.Popen([*JAVA, "-cp", f"{lib}/*", source], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        self.names: dict[str, list[str]] = json.loads(self.answer())

    def answer(self) -> str:
        assert self.java.stdout
        line: str = self.java.stdout.readline()
        assert line, "Kafka's tools have exited"
        return line

    def kafka(self, words: list[str], text: str = "") -> Result:
        if words[0] == "metadata":
            # Its parser ends the JVM.
            done = subprocess.run([*JAVA, "-cp", f"{self.lib}/*", MAINS[words[0]], *words[1:]], input=text, capture_output=True, text=True, timeout=WAIT_TIMEOUT, check=False)
            return Result(done.returncode, done.stdout, done.stderr)
        assert self.java.stdin
        print(json.dumps({"main": MAINS.get(words[0], words[0]), "words": words[1:], "input": text}), file=self.java.stdin, flush=True)
        return Result(**json.loads(self.answer()))

    def ours(self, words: list[str], text: str = "") -> Result:
        done = subprocess.run([self.highwater, *words], input=text.encode(), capture_output=True, timeout=WAIT_TIMEOUT, check=False)
        return Result(done.returncode, done.stdout.decode(errors="replace"), done.stderr.decode(errors="replace"))


def succeeded(result: Result) -> str:
    assert result.exit == 0, result
    return result.out


def until(what: str, is_done: Callable[[], bool]) -> None:
    deadline = time.monotonic() + WAIT_TIMEOUT
    while not is_done():
        assert time.monotonic() < deadline, f"waited {WAIT_TIMEOUT} s for {what}"
        time.sleep(0.1)


@dataclass
class Node:
    is_kafka: bool
    server: str
    controller: str
    home: Path


@contextmanager
def node(tools: Tools, home: Path, is_kafka: bool) -> Iterator[Node]:
    """A broker that is also the controller."""
    ports = free_ports(2)
    server, controller = (f"127.0.0.1:{port}" for port in ports)
    home.mkdir()
    file = home / "server.properties"
    file.write_text(
        f"process.roles=broker,controller\nnode.id=1\ncontroller.quorum.bootstrap.servers={controller}\ncontroller.listener.names=CONTROLLER\n"
        f"listeners=PLAINTEXT://{server},CONTROLLER://{controller}\nlog.dirs={home}/a,{home}/b\ngroup.initial.rebalance.delay.ms=0\n"
        "offsets.topic.replication.factor=1\noffsets.topic.num.partitions=1\nlog.cleaner.enable=false\nbroker.session.timeout.ms=120000\n"
        "transaction.state.log.replication.factor=1\ntransaction.state.log.min.isr=1\ntransaction.state.log.num.partitions=1\n"
        "offsets.retention.check.interval.ms=3600000\n"
        "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer\nsuper.users=User:ANONYMOUS\n"
        # Without verification, a transaction can be made to hang.
        "transaction.partition.verification.enable=false\n"
    )
    succeeded((tools.kafka if is_kafka else tools.ours)(["storage", "format", "--standalone", "-t", "JEXY6aqzQY-32P5TStzaFg", "-c", str(file)]))
    command = [*JAVA, "-cp", f"{tools.lib}/*", "kafka.Kafka"] if is_kafka else [tools.highwater, "broker"]
    with (home / "log").open("w") as log, subprocess.Popen([*command, file], stdout=log, stderr=log) as process:

        def serves() -> bool:
            assert process.poll() is None, (home / "log").read_text()
            with socket.socket() as probe:
                if probe.connect_ex(("127.0.0.1", ports[0])):
                    return False
            return "broker 1 " in tools.ours(["configs", "--bootstrap-server", server, "--describe", "--broker", "1"]).out

        try:
            until("the broker", serves)
            yield Node(is_kafka, server, controller, home)
        finally:
            process.kill()
