"""Transactions (Load.java) and rebalances (rebalance/). The systems take turns."""

import itertools
import subprocess
from pathlib import Path

from figures import Figures
from launched import TIED
from launched_cluster import LaunchedCluster, fail, run

TABLE = "transactions and rebalances"
PRODUCERS = {"one producer": 1, "eight producers": 8}
PROTOCOLS, GROUP_PARTITIONS = ["classic", "consumer"], 200
# With the default of 5 s, a rebalance would measure only that. For the same reason neither system waits a second between two assignments.
HEARTBEATS = ["group.consumer.heartbeat.interval.ms=100", "group.consumer.min.heartbeat.interval.ms=100", "group.consumer.assignment.interval.ms=0"]


def in_turn(index: int) -> list[int]:
    """A partition's replicas, the same in both systems."""
    return [(index + place) % 3 + 1 for place in range(3)]


def transactions(figures: Figures, clusters: list[LaunchedCluster], lib: str, turns: int, seconds: int, warm_up: int) -> None:
    most, committed = max(PRODUCERS.values()), dict.fromkeys(clusters, 0.0)
    java = ["java", "-XX:+UseSerialGC", "-Xms512m", "-Xmx512m", "-Dlog4j2.level=OFF", "-cp", f"{lib}/*"]
    with subprocess.Popen([*TIED, *java, Path(__file__).with_name("Load.java")], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as client:

        def ask(verb: str, cluster: LaunchedCluster, *numbers: int) -> list[float]:
            assert client.stdout
            print(verb, cluster.hosts(), *numbers, file=client.stdin, flush=True)
            return [float(word) for word in client.stdout.readline().split()] or fail(f"{cluster.name}: Load.java failed in {verb}")

        def transact(cluster: LaunchedCluster, producers: int, seconds: int) -> tuple[float, float, float]:
            before = cluster.processor_s()
            rate, p99, count = ask("transactions", cluster, producers, seconds)
            committed[cluster] += count
            return rate, p99, (cluster.processor_s() - before) * 1000 / count

        for cluster in clusters:
            cluster.create("perf", most, in_turn)
            cluster.wait_in_sync({"perf": most})
            # Left to itself, only one system might have the coordinator on the leader of the single producer's partition.
            cluster.create("__transaction_state", 1, lambda _: in_turn(1))
            # On Highwater only the client has to warm up.
            for _ in range(6 if cluster.name == "kafka" else 1):
                figures.trend(cluster.name, "transactions a second", transact(cluster, most, max(1, warm_up // 6))[0])
        for _, (who, producers), cluster in itertools.product(range(turns), PRODUCERS.items(), clusters):
            for what, value in zip(["a second", "p99, ms", "CPU ms of all nodes for each"], transact(cluster, producers, seconds)):
                figures.add(cluster.name, f"transactions of 100 records, {who}, {what}", value, TABLE)
        for cluster, count in committed.items():
            # The last markers may still be on their way.
            cluster.wait_for(f"exactly {count * 100:.0f} committed records", lambda: ask("committed", cluster)[0] == count * 100)


def rebalances(figures: Figures, clusters: list[LaunchedCluster], highwater: str, members: Path, turns: int) -> None:
    """The first turn warms up."""
    for cluster in clusters:
        cluster.create("shared", GROUP_PARTITIONS, lambda index: in_turn(index)[:1])
        cluster.wait_in_sync({"shared": GROUP_PARTITIONS}, live=1)
    for turn, protocol, cluster in itertools.product(range(turns + 1), PROTOCOLS, clusters):
        times = run([members, cluster.hosts(), "shared", str(GROUP_PARTITIONS), protocol]).split()
        for what, value in zip(["all join", "one leaves or joins"], times if turn else []):
            figures.add(cluster.name, f"100 members, {protocol} protocol, {what}, ms", float(value), TABLE)
    for cluster in clusters:
        # The client falls back to the classic protocol without a word.
        if "consumer-" not in run([highwater, "groups", "--bootstrap-server", cluster.hosts(), "--list", "--type", "consumer"]):
            fail(f"{cluster.name}: no group used the consumer protocol")
