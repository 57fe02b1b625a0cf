#!/usr/bin/env python3
"""Measures three Highwater nodes at a large size and at a tenth of it, to show whether time and memory grow faster than the work.

It fails if something does not work, never because something is slow. specs/benchmarks.md has the method and the results.
"""

# mypy: allow-untyped-calls

import argparse
import os
import resource
import shutil
import struct
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

import kafka_wire
from kafka_wire import Node, text
from launched import TIED, Launched
from launched_cluster import OURS, LaunchedCluster, Probe, fail, note
from launched_ensemble import LaunchedEnsemble

OFFSET_COMMIT, FIND_COORDINATOR, JOIN_GROUP, HEARTBEAT, SYNC_GROUP = 8, 10, 11, 12, 14
TOPIC_PARTITIONS = 1_000
ROUNDS = 20


class Run:
    """One part at one size."""

    def __init__(self, arguments: argparse.Namespace, work: Path, size: int) -> None:
        self.highwater, self.load, self.work, self.size = arguments.highwater, arguments.load, work, size
        self.figures: dict[str, float] = {}

    def note(self, figure: str, value: float) -> None:
        self.figures[figure] = value
        note(f"{figure}: {value:,.2f}")

    @contextmanager
    def timed(self, what: str, servers: Launched) -> Iterator[None]:
        began, spent = time.monotonic(), servers.processor_s()
        yield
        self.note(f"{what}, s", time.monotonic() - began)
        self.note(f"{what}, CPU s of the servers", servers.processor_s() - spent)

    @contextmanager
    def cluster(self) -> Iterator[LaunchedCluster]:
        # Kafka's default timeouts, since a large step may keep a node busy for seconds.
        settings = ["broker.session.timeout.ms=9000", "broker.heartbeat.interval.ms=2000"]
        with LaunchedCluster("highwater", self.highwater, self.work, OURS, settings) as cluster:
            cluster.start_all()
            yield cluster


def partitions(run: Run) -> None:
    topics = {f"many-{number}": TOPIC_PARTITIONS for number in range(run.size // TOPIC_PARTITIONS)}

    def produce() -> None:
        if not Probe(cluster).acknowledged(topics):
            fail("not every partition takes a record")

    with run.cluster() as cluster:
        # A replica is in sync before its files exist. Only a record waits for them.
        with run.timed("create, and a first record to each", cluster):
            for topic, count in topics.items():
                cluster.create(topic, count)
            cluster.wait_in_sync(topics)
            produce()
        # The kernel would write back only the larger size's files during the next step.
        os.sync()
        produce()
        with run.timed("five more records to each", cluster):
            for _ in range(5):
                produce()
        run.note("memory of a node, MB", cluster.memory_mb())
        cluster.wait_in_sync(topics)
        began = time.monotonic()
        cluster.kill(3)
        produce()
        run.note("kill -9 a node, until each has taken a record, s", time.monotonic() - began)
        began = time.monotonic()
        cluster.start(3)
        cluster.wait_in_sync(topics)
        run.note("restart it, until all are in sync, s", time.monotonic() - began)


def connections(run: Run) -> None:
    with run.cluster() as cluster:
        port = cluster.ports[cluster.asked(lambda node: node.metadata(["first"]))[1]["first"][0][0]]
        with run.timed("connect to one node", cluster):
            clients = []
            for _ in range(run.size):
                clients.append(Node(port, 60))
                clients[-1].metadata(["first"])
        records = kafka_wire.batch(b"x" * 50, int(time.time() * 1000))
        with run.timed(f"{ROUNDS} records from each, acks=all", cluster):
            for _ in range(ROUNDS):
                for client in clients:
                    client.send_produce(records, {"first": [0]})
                if not all(client.receive_produced() for client in clients):
                    fail("a record was refused")
        run.note("memory of a node, MB", cluster.memory_mb())
        for client in clients:
            client.close()


def checked(what: str, error: int) -> None:
    if error:
        fail(f"{what}: error {error}")


def join(cluster: LaunchedCluster, group: str) -> tuple[Node, bytes]:
    """Forms a group of one member. Returns its connection, and the group, generation and member as requests name them."""
    deadline = time.monotonic() + 60
    while True:
        found = cluster.asked(lambda node: node.ask(FIND_COORDINATOR, 0, text(group)))
        error, coordinator = found.take("hi")
        if not error:
            node = Node(cluster.ports[coordinator], 60)
            protocols = text("consumer") + struct.pack(">i", 1) + text("range") + struct.pack(">i", 0)
            joined = node.ask(JOIN_GROUP, 2, text(group) + struct.pack(">ii", 60_000, 60_000) + text("") + protocols)
            _, error, generation = joined.take("ihi")
            if not error:
                break
            node.close()
        if time.monotonic() > deadline:
            fail(f"joining {group}: error {error}")
        time.sleep(0.01)
    *_, member = joined.text(), joined.text(), joined.text()
    names: bytes = text(group) + struct.pack(">i", generation) + text(member)
    checked("SyncGroup", node.ask(SYNC_GROUP, 0, names + struct.pack(">i", 1) + text(member) + struct.pack(">i", 0)).take("h"))
    return node, names


def groups(run: Run) -> None:
    with run.cluster() as cluster:
        join(cluster, "creates-the-offsets-topic")
        with run.timed("form", cluster):
            members = [join(cluster, f"group-{number}") for number in range(run.size)]
        with run.timed(f"{10 * ROUNDS} commits and heartbeats from each", cluster):
            for offset in range(10 * ROUNDS):
                commit = struct.pack(">qi", -1, 1) + text("first") + struct.pack(">iiq", 1, 0, offset) + text("")
                for node, names in members:
                    node.send(OFFSET_COMMIT, 2, names + commit)
                    node.send(HEARTBEAT, 0, names)
                for node, _ in members:
                    checked("OffsetCommit", int.from_bytes(node.receive().data[-2:]))
                    checked("Heartbeat", node.receive().take("h"))
        run.note("memory of a node, MB", cluster.memory_mb())
        for node, _ in members:
            node.close()


def znodes(run: Run) -> None:
    with LaunchedEnsemble(str(run.work), "ours", [run.highwater, "coordination"], "") as ensemble:
        ensemble.start()
        ensemble.leader()
        with run.timed("create, set and get each", ensemble):
            # Its nodes, clients, requests in flight for each, and bytes of data.
            load = [run.load, ensemble.hosts(), str(run.size), "9", "256", "16"]
            note(subprocess.run([*TIED, *load], stdout=subprocess.PIPE, text=True, check=True).stdout.strip())
        run.note("memory of a node, MB", ensemble.memory_mb())
        follower = next(server for server in ensemble.pids if server != ensemble.leader())
        began = time.monotonic()
        ensemble.kill(follower)
        ensemble.start(follower)
        ensemble.leader()
        run.note("kill -9 and restart a server, until it follows, s", time.monotonic() - began)


PARTS: dict[str, tuple[Callable[[Run], None], int]] = {
    "partitions": (partitions, 100_000),
    "connections": (connections, 10_000),
    "groups": (groups, 1_000),
    "znodes": (znodes, 10_000_000),
}


def parse() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("highwater", help="an optimised build of the command")
    parser.add_argument("parts", nargs="*", metavar="PART", help=f"any of {', '.join(PARTS)}; all by default")
    parser.add_argument("--load", help="the example `load` of highwater-coordination, which znodes needs")
    parser.add_argument("--work", type=Path, default=Path("target/bench"), help="where the servers keep their data (default: target/bench)")
    parser.add_argument("--quick", action="store_true", help="a tenth of each size")
    parser.add_argument("--size", type=int, help="the larger size, instead of each part's own; for partitions a multiple of 10,000")
    arguments = parser.parse_args()
    arguments.parts = arguments.parts or list(PARTS)
    for part in arguments.parts:
        if part not in PARTS:
            parser.error(f"there is no part {part}; expected any of {', '.join(PARTS)}")
    step = 10 * TOPIC_PARTITIONS if "partitions" in arguments.parts else 10
    if arguments.size is not None and (arguments.size < step or arguments.size % step):
        parser.error(f"--size: found {arguments.size}, expected a positive multiple of {step}")
    if "znodes" in arguments.parts and not arguments.load:
        parser.error("znodes needs --load; build it with `cargo build --profile fast -p highwater-coordination --example load`")
    return arguments


def main() -> None:
    arguments = parse()
    files = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (files, files))
    arguments.work.mkdir(parents=True, exist_ok=True)
    work = Path(tempfile.mkdtemp(dir=arguments.work)).resolve()
    print(f"Data and logs are in {work} until the benchmark succeeds.")
    rows = []
    try:
        for part in arguments.parts:
            measure, size = PARTS[part]
            size = arguments.size or (size // 10 if arguments.quick else size)
            small, large = (Run(arguments, work / f"{part}-{each}", each) for each in (size // 10, size))
            for run in small, large:
                note(f"-- {run.size:,} {part}")
                measure(run)
            for figure, value in large.figures.items():
                before = small.figures[figure]
                rows.append(f"| {size:,} {part} | {figure} | {before:,.2f} | {value:,.2f} | {f'{value / before:.1f}' if before else ''} |")
    finally:
        print("\n| size | figure | at a tenth | at this size | ratio |\n|---|---|---|---|---|", *rows, sep="\n", flush=True)
    shutil.rmtree(work)


if __name__ == "__main__":
    main()
