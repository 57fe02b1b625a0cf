"""Three combined Kafka nodes for the benchmarks, ours or Kafka's, and a producer that retries at once."""

# mypy: allow-untyped-calls

import re
import subprocess
import time
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any, NoReturn

import kafka_wire
from launched import TIED, Launched, toml

# The commands that format and run a node.
Commands = tuple[list[str], list[str]]
OURS: Commands = (["{{highwater}}", "storage"], ["{{highwater}}", "broker"])
WAIT_TIMEOUT_S = 120

# The rest of the launch file, after [node]'s commands.
NODE = """\
ports = ["client", "controller"]
ready_timeout = "120s"
files."server.properties" = '''
process.roles=broker,controller
node.id={{id}}
controller.quorum.voters={{list.voters}}
listeners=PLAINTEXT://{{host}}:{{port.client}},CONTROLLER://{{host}}:{{port.controller}}
advertised.listeners=PLAINTEXT://{{host}}:{{port.client}}
listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT
controller.listener.names=CONTROLLER
inter.broker.listener.name=PLAINTEXT
log.dirs={{here}}/data-{{id}}
default.replication.factor=3
min.insync.replicas=2
offsets.topic.replication.factor=3
offsets.topic.num.partitions=1
transaction.state.log.num.partitions=1
share.coordinator.state.topic.num.partitions=1
log.cleaner.dedupe.buffer.size=8388608
auto.leader.rebalance.enable=false
group.initial.rebalance.delay.ms=0
broker.session.timeout.ms=3000
broker.heartbeat.interval.ms=500
controller.quorum.election.timeout.ms=1000
controller.quorum.fetch.timeout.ms=2000
{{settings}}
'''

[lists.voters]
each = "{{id}}@{{host}}:{{port.controller}}"
"""

# The same with a TLS listener besides.
TLS_NODE = (
    NODE.replace('"controller"]', '"controller", "tls"]')
    .replace("listeners=", "listeners=SSL://{{host}}:{{port.tls}},")
    .replace("protocol.map=", "protocol.map=SSL:SSL,")
)


def fail(what: str) -> NoReturn:
    raise SystemExit(f"FAILED: {what}")


def note(what: str) -> None:
    print(f"  {time.strftime('%H:%M:%S')} {what}", flush=True)


def run(command: Sequence[str | Path], seconds: int = 600) -> str:
    """Runs a client, and returns its output."""
    done = subprocess.run([*TIED, *command], capture_output=True, text=True, timeout=seconds, check=False)
    if done.returncode != 0:
        fail(f"{' '.join(map(str, command))}: {done.stderr[-2000:]}{done.stdout[-2000:]}")
    return done.stdout


class LaunchedCluster(Launched):
    """Three combined nodes of one system. Without `commands`, `node` has its own."""

    def __init__(self, name: str, highwater: str, work: Path, commands: Commands | None, settings: list[str], node: str = NODE) -> None:
        self.name, self.work = name, work
        if commands:
            storage, broker = commands
            properties = "{{dir}}/server.properties"
            setup = [*storage, "format", "-t", "{{cluster_id}}", "-c", properties]
            node = f"setup = {toml(setup)}\ncommand = {toml([*broker, properties])}\n{node}"
        super().__init__(highwater, work, f"cuts = []\n[node]\n{node}", settings)

    def tls_hosts(self) -> str:
        """The addresses of the listeners that TLS_NODE adds."""
        files = "".join(path.read_text() for path in sorted(self.work.glob("hw-*/*/server.properties")))
        return ",".join(re.findall(r"^listeners=SSL://([^,]+)", files, re.MULTILINE)) or fail(f"{self.name}: no node has TLS")

    def start_all(self) -> float:
        """Starts the nodes and returns the seconds until the first record is acknowledged with acks=all."""
        begin = time.monotonic()
        self.start()
        if not Probe(self).acknowledged({"first": 1}, create=True):
            fail(f"{self.name} does not start")
        return time.monotonic() - begin

    def asked(self, ask: Callable[[kafka_wire.Node], Any], seconds: int = 60) -> Any:
        """Returns the response of the first node that gives one."""
        deadline = time.monotonic() + seconds
        while time.monotonic() < deadline:
            for node in list(self.pids):
                try:
                    connection = kafka_wire.Node(self.ports[node], seconds)
                except OSError:
                    continue
                try:
                    return ask(connection)
                except OSError:
                    continue
                finally:
                    connection.close()
            time.sleep(0.01)
        fail(f"{self.name}: no node answers")

    def create(self, topic: str, partitions: int = 1, leader_of: Callable[[int], list[int]] | None = None) -> None:
        error, message = self.asked(lambda node: node.create(topic, partitions, leader_of))
        if error not in (0, 36):  # The topic may already exist if a response was lost.
            fail(f"{self.name}: creating {topic}: error {error}, {message}")

    def connect(self, node: int, deadline: float) -> kafka_wire.Node:
        """Waits for a node that has just been started."""
        while True:
            try:
                connection = kafka_wire.Node(self.ports[node], WAIT_TIMEOUT_S)
                connection.metadata([])
                return connection
            except OSError as error:
                if time.monotonic() > deadline:
                    fail(f"{self.name}: node {node} does not answer: {error}")
                time.sleep(0.05)

    def wait_for(self, what: str, is_done: Callable[[], bool]) -> None:
        deadline = time.monotonic() + 60
        while not is_done():
            if time.monotonic() > deadline:
                fail(f"{self.name}: waited a minute for {what}")
            time.sleep(0.02)

    def high_watermark(self, topic: str) -> int:
        """Of partition 0."""
        return int(self.asked(lambda node: node.high_watermark(topic)))

    def wait_in_sync(self, topics: dict[str, int], live: int = 3) -> None:
        """Waits until all live brokers report a leader and `live` in-sync replicas for each partition."""

        def is_there(node: kafka_wire.Node, topic: str) -> bool:
            states = node.metadata([topic])[1][topic].values()
            return len(states) == topics[topic] and all(leader > 0 and len(isr) >= live for leader, isr in states)

        deadline = time.monotonic() + 3 * WAIT_TIMEOUT_S
        for node in self.pids:
            connection = self.connect(node, deadline)
            # Polling all topics at once would load the servers in proportion to the square of their number.
            for topic in topics:
                while not is_there(connection, topic):
                    if time.monotonic() > deadline:
                        fail(f"{self.name}: {topic} is not in sync on node {node}")
                    time.sleep(0.02)
            connection.close()


class Probe:
    """Produces to the current leaders with acks=all, and retries at once."""

    def __init__(self, cluster: LaunchedCluster) -> None:
        self.cluster = cluster
        self.connections: dict[int, kafka_wire.Node] = {}
        self.records = kafka_wire.batch(b"probe", int(time.time() * 1000))

    def connection(self, node: int) -> kafka_wire.Node:
        if node not in self.connections:
            self.connections[node] = kafka_wire.Node(self.cluster.ports[node], 60)
        return self.connections[node]

    def drop(self, node: int) -> None:
        if node in self.connections:
            self.connections.pop(node).close()

    def acknowledged(self, topics: dict[str, int], create: bool = False) -> bool:
        """Returns whether every partition accepted a record in time. `topics` maps each topic to its partition count."""
        left = {(topic, index) for topic, count in topics.items() for index in range(count)}
        deadline = time.monotonic() + WAIT_TIMEOUT_S
        while left and time.monotonic() < deadline:
            taken = self.round(left, create)
            left.difference_update(taken)
            if left and not taken:
                time.sleep(0.004)
        for node in list(self.connections):
            self.drop(node)
        if left:
            note(f"{self.cluster.name}: {len(left)} partitions took no record within {WAIT_TIMEOUT_S} s")
        return not left

    def round(self, left: set[tuple[str, int]], create: bool) -> list[tuple[str, int]]:
        found = self.leaders(sorted({topic for topic, _ in left}), create)
        wanted: dict[int, dict[str, list[int]]] = {}
        for topic, index in sorted(left):
            leader = found.get(topic, {}).get(index, (-1, []))[0]
            if leader in self.cluster.pids:
                wanted.setdefault(leader, {}).setdefault(topic, []).append(index)
        sent, taken = [], []
        for node, topics in wanted.items():
            try:
                self.connection(node).send_produce(self.records, topics)
                sent.append(node)
            except OSError:
                self.drop(node)
        for node in sent:
            try:
                taken += self.connections[node].receive_produced()
            except OSError:
                self.drop(node)
        return taken

    def leaders(self, topics: list[str], create: bool) -> Any:
        for node in list(self.cluster.pids):
            try:
                return self.connection(node).metadata(topics, create)[1]
            except OSError:
                self.drop(node)
        return {}
