"""Runs clusters on loopback: Highwater's nodes as processes, and Kafka's in one JVM for each release."""

import select
import shutil
import socket
import subprocess
import sys
import time
from collections.abc import Callable
from pathlib import Path

from layouts import KAFKA_SETTINGS, SETTINGS, Layout
from protocol import LOCALHOST, Connection, Message, Schemas

sys.path.append(str(Path(__file__).resolve().parents[1]))
from ports import free_ports

CLUSTER_ID = "ZGlmZmVyZW50aWFsLXRlcw"
RELEASE = "4.0-IV3"
WAIT_TIMEOUT_SECONDS = 180
BROKER, CONTROLLER = "PLAINTEXT", "CONTROLLER"

# A node's id and the name of one of its listeners.
Endpoint = tuple[int, str]


class BrokerFailure(Exception):
    """A node exited, or never reached the expected state."""


def failure(name: str, what: str, log: Path) -> BrokerFailure:
    return BrokerFailure(f"{name} {what}. Its log ends with:\n{log.read_text(errors='replace')[-1500:]}")


class Jvm:
    """Nodes.java, with the jars in `lib`."""

    def __init__(self, lib: Path, log: Path) -> None:
        self.log = log
        options = ["-Xms128m", "-Xmx1g", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-Dzookeeper.forceSync=no"]
        if any(lib.glob("reload4j-*.jar")):
            options.append(f"-Dlog4j.configuration={Path(__file__).resolve().with_name('log4j.properties').as_uri()}")
        command = ["java", *options, "-cp", f"{lib}/*", str(Path(__file__).with_name("Nodes.java"))]
        with log.open("wb") as errors:
            self.process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=errors, bufsize=0)

    def do(self, *words: object) -> None:
        assert self.process.stdin and self.process.stdout
        if self.process.poll() is None:
            self.process.stdin.write("\t".join(map(str, words)).encode() + b"\n")
        if not select.select([self.process.stdout], [], [], WAIT_TIMEOUT_SECONDS)[0] or self.process.stdout.readline() != b"done\n":
            raise failure("Kafka's JVM", f"did not finish {words}", self.log)

    def start_zookeeper(self, work: Path) -> str:
        """Starts the ZooKeeper server that comes with Kafka 3, and returns its address."""
        (port,) = free_ports(1)
        file = work / "zoo.cfg"
        file.write_text(f"tickTime=3000\ndataDir={work}/zookeeper-data\nclientPort={port}\nclientPortAddress=127.0.0.1\nadmin.enableServer=false\n")
        self.do("zookeeper", file)
        deadline = time.monotonic() + WAIT_TIMEOUT_SECONDS
        while time.monotonic() < deadline and self.process.poll() is None:
            with socket.socket() as probe:
                if probe.connect_ex(("127.0.0.1", port)) == 0:
                    return f"127.0.0.1:{port}"
            time.sleep(0.1)
        raise failure("ZooKeeper", "did not start", self.log)

    def close(self) -> None:
        self.process.kill()
        self.process.wait()


class Cluster:
    """The nodes of a layout, not started yet. Subclasses run them."""

    is_kafka = False

    def __init__(self, name: str, layout: Layout, schemas: Schemas, work: Path, log: Path, zookeeper: str) -> None:
        self.name, self.layout, self.schemas, self.log, self.zookeeper = name, layout, schemas, log, zookeeper
        self.home = work / f"{layout.name}-{name}"
        endpoints = [(node, BROKER) for node in layout.brokers] + [(node, CONTROLLER) for node in layout.controllers]
        self.ports = dict(zip(endpoints, free_ports(len(endpoints))))
        # By endpoint and source address.
        self.connections: dict[Endpoint, dict[str, Connection]] = {}
        self.running: set[int] = set()
        self.starts = 0

    def storage(self, arguments: list[str]) -> None:
        raise NotImplementedError

    def launch(self, node: int) -> None:
        raise NotImplementedError

    def end(self, node: int, kill: bool) -> None:
        raise NotImplementedError

    def processes(self) -> list[subprocess.Popen[bytes]]:
        raise NotImplementedError

    @property
    def brokers(self) -> list[int]:
        """Those that run."""
        return [node for node in self.layout.brokers if node in self.running]

    def data(self, node: int) -> Path:
        return self.home / str(node)

    def properties(self, node: int) -> Path:
        return self.home / f"{node}.properties"

    def settings(self, node: int, session_ms: int) -> str:
        layout = self.layout
        listeners = ",".join(f"{name}://127.0.0.1:{port}" for (owner, name), port in self.ports.items() if owner == node)
        text = f"{SETTINGS}{KAFKA_SETTINGS * self.is_kafka}{layout.settings}{layout.own.get(node, '')}log.dirs={self.data(node)}\nlisteners={listeners}\n"
        if not layout.controllers:
            return f"{text}broker.id={node}\nzookeeper.connect={self.zookeeper}/{self.name}-{self.starts}\n"
        roles = ",".join(role for role, nodes in (("broker", layout.brokers), ("controller", layout.controllers)) if node in nodes)
        voters = ",".join(f"{voter}@127.0.0.1:{self.ports[voter, CONTROLLER]}" for voter in layout.controllers)
        quorum = f"controller.quorum.voters={voters}\ncontroller.listener.names={CONTROLLER}\nbroker.session.timeout.ms={session_ms}\n"
        return f"{text}{quorum}node.id={node}\nprocess.roles={roles}\n"

    def start_empty(self) -> None:
        self.stop_all()
        if self.home.exists():
            shutil.rmtree(self.home)
        self.home.mkdir()
        self.starts += 1
        for node in self.layout.nodes:
            self.start(node)

    def start(self, node: int, session_ms: int = 60_000) -> None:
        self.properties(node).write_text(self.settings(node, session_ms))
        if self.layout.controllers and not self.data(node).exists():
            layout = self.layout
            levels = {"eligible.leader.replicas": int(layout.eligible_leader_replicas), "transaction": layout.transaction_version, "group": layout.group_version}
            features = [f"--feature={name}.version={level}" for name, level in levels.items()]
            self.storage(["format", "-t", CLUSTER_ID, "-c", str(self.properties(node)), "--release-version", RELEASE, *features])
        self.launch(node)
        self.running.add(node)

    def stop(self, node: int, kill: bool) -> None:
        for listener in (BROKER, CONTROLLER):
            self.disconnect((node, listener))
        self.running.remove(node)
        self.end(node, kill)

    def stop_all(self) -> None:
        for node in reversed(self.layout.nodes):
            if node in self.running:
                self.stop(node, kill=True)

    def disconnect(self, at: Endpoint) -> None:
        for connection in self.connections.pop(at, {}).values():
            connection.close()

    def failure(self, what: str) -> BrokerFailure:
        return failure(f"{self.name} ({self.layout.name})", what, self.log)

    def ask(self, api: str, version: int, body: Message, at: Endpoint | int | None = None, quirk: str | None = None, source: str = LOCALHOST) -> Message:
        """Asks at an endpoint, a broker, or the first broker that runs."""
        if not isinstance(at, tuple):
            at = (at or self.brokers[0], BROKER)
        try:
            connections = self.connections.setdefault(at, {})
            if source not in connections:
                connections[source] = Connection(self.schemas, self.ports[at], source)
            return connections[source].ask(api, version, body, quirk)
        except TimeoutError as error:
            self.disconnect(at)
            raise self.failure(f"did not answer {api} v{version} at node {at[0]}") from error
        except ConnectionError:
            self.disconnect(at)
            raise

    def wait_until(self, what: str, condition: Callable[[], object]) -> None:
        deadline, pause, last = time.monotonic() + WAIT_TIMEOUT_SECONDS, 0.001, ""
        while time.monotonic() < deadline:
            try:
                if condition():
                    return
            except ConnectionError as error:
                last = f" ({error})"
            if statuses := [process.returncode for process in self.processes() if process.poll() is not None]:
                raise self.failure(f"exited with status {statuses[0]}")
            time.sleep(pause)
            pause = min(pause * 1.5, 0.1)
        raise self.failure(f"timed out before {what}{last}")


class Kafka(Cluster):
    is_kafka = True

    def __init__(self, jvm: Jvm, layout: Layout, schemas: Schemas, work: Path, zookeeper: str = "", name: str = "kafka") -> None:
        super().__init__(name, layout, schemas, work, jvm.log, zookeeper)
        self.jvm = jvm

    def storage(self, arguments: list[str]) -> None:
        self.jvm.do("storage", *arguments)

    def launch(self, node: int) -> None:
        self.jvm.do("start", self.properties(node))

    def end(self, node: int, kill: bool) -> None:
        """Always shuts down cleanly, since the JVM lives on."""
        self.jvm.do("stop", self.properties(node))

    def processes(self) -> list[subprocess.Popen[bytes]]:
        return [self.jvm.process]


class Highwater(Cluster):
    def __init__(self, binary: Path, layout: Layout, schemas: Schemas, work: Path, log: Path, zookeeper: str = "") -> None:
        super().__init__("highwater", layout, schemas, work, log, zookeeper)
        self.binary = binary
        self.by_node: dict[int, subprocess.Popen[bytes]] = {}
        log.write_text("")

    def storage(self, arguments: list[str]) -> None:
        with self.log.open("ab") as log:
            if subprocess.run([self.binary, "storage", *arguments], stdout=log, stderr=log, check=False).returncode:
                raise self.failure("could not format its directory")

    def launch(self, node: int) -> None:
        with self.log.open("ab") as log:
            self.by_node[node] = subprocess.Popen([self.binary, "broker", self.properties(node)], stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def end(self, node: int, kill: bool) -> None:
        process = self.by_node.pop(node)
        process.kill() if kill else process.terminate()
        try:
            process.wait(WAIT_TIMEOUT_SECONDS)
        except subprocess.TimeoutExpired as error:
            process.kill()
            raise self.failure(f"did not stop node {node}") from error

    def processes(self) -> list[subprocess.Popen[bytes]]:
        return list(self.by_node.values())
