#!/usr/bin/env python3
"""Compares Highwater with the real Kafka, on the JVM settings of its start script: three combined nodes each, on the same machine, with the same clients.

The parts:
  load          producing, with the raw generator and kcat, beside kfake and the limit; latency at a fixed rate
  consuming     consuming what those workloads produce
  tls           producing and consuming over TLS
  plain         only the base workload and kcat, meant for --baseline
  fail-over     kill -9 of a leader
  coordinators  transactions and rebalances
  partitions    ten topics of 1,000 partitions
The first five share one cluster of each system, which also gives start-up time and memory. specs/benchmarks.md has the method.

`partitions` leaves about 100,000 small files in WORK. Remove them, but not just before a run: for five minutes, ext4 inspects every deleted inode when it
allocates a new one, and file creation then dominates the results.

Prints each sample, and then Markdown tables. Fails if something does not work, never because something is slow.
"""

import argparse
import contextlib
import os
import resource
import shutil
import time
from pathlib import Path

from coordinators import HEARTBEATS, rebalances, transactions
from figures import HIGHWATER, Figures
from launched import toml
from launched_cluster import NODE, OURS, TLS_NODE, LaunchedCluster, note, run
from partitions import fail_over, many_partitions
from throughput import ALL, BASE, CONSUME, KCAT, KCAT_TLS, ONE, TLS, VARIED, Clients, Throughput, Workload

HERE = Path(__file__).resolve().parent
PARTS = ["load", "consuming", "tls", "fail-over", "coordinators", "partitions"]
# What kafka-server-start.sh and kafka-run-class.sh pass to the JVM.
SHIPPED = ["-Xms1G", "-Xmx1G", "-server", "-XX:+UseG1GC", "-XX:MaxGCPauseMillis=20", "-XX:InitiatingHeapOccupancyPercent=35",
           "-XX:+ExplicitGCInvokesConcurrent", "-XX:MaxInlineLevel=15", "-Djava.awt.headless=true"]
# Kafka would keep a deleted topic's files for a minute. Highwater removes them at once.
DELETE_SOON = ["log.segment.delete.delay.ms=100", "log.initial.task.delay.ms=100"]


def parse() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("highwater", help="the command")
    parser.add_argument("lib", type=os.path.abspath, help="the directory of Kafka's jars")
    parser.add_argument("work", type=lambda path: Path(path).resolve(), help="a directory for data")
    parser.add_argument("--quick", action="store_true", help="one turn, a third of the records, 1,000 partitions, and too little warm-up to be fair")
    parser.add_argument("--only", choices=[HIGHWATER, "kafka"], help="one system, while tuning it")
    parser.add_argument("--parts", default=",".join(PARTS), type=lambda text: set(text.split(",")), help="default: %(default)s")
    parser.add_argument("--baseline", metavar="HIGHWATER", help="another build of Highwater, to compare with instead of Kafka")
    parser.add_argument("--warm-up", type=int, metavar="SECONDS", help="of Kafka: 180, and 330 for transactions; 6 with --quick")
    parser.add_argument("--half-load", type=int, help="records/s for latencies, instead of half of the slowest system's rate with acks=all")
    parser.add_argument("--set", action="append", default=[], metavar="KEY=VALUE", help="a property of Highwater's, while tuning it")
    parser.add_argument("--turns", type=int, help="instead of 3, or 1 with --quick")
    parser.add_argument("--seconds", type=float, help="the longest that the raw generator produces at a time, instead of 1")
    parser.add_argument("--megabytes", type=int, help="the most that it produces at a time, instead of 250; kcat sends 2,000 records for each")
    parser.add_argument("--topic-partitions", type=int, default=1000, help="of the large topics in fail-over and partitions (default: 1000)")
    parser.add_argument("--tls-replication", action="store_true", help="with --parts tls: TLS between the brokers too")
    parser.add_argument("--markdown", type=Path, metavar="FILE", help="keep the tables there as they grow")
    parser.add_argument("--json", type=Path, metavar="FILE", help="likewise, the medians")
    arguments = parser.parse_args()
    if unknown := arguments.parts - {*PARTS, "plain"}:
        parser.error(f"--parts: found {', '.join(unknown)}, expected any of {', '.join(PARTS)}, plain")
    if arguments.tls_replication and arguments.parts != {"tls"}:
        parser.error("--tls-replication would change the other parts' figures; add --parts tls")
    for option, full, quick in ("turns", 3, 1), ("seconds", 1, 0.33), ("megabytes", 250, 80):
        if getattr(arguments, option) is None:
            setattr(arguments, option, quick if arguments.quick else full)
        elif getattr(arguments, option) <= 0:
            parser.error(f"--{option}: expected a positive number")
    for tool, is_needed in ("go", arguments.parts - {"fail-over"}), ("kcat", workloads(arguments.parts)), ("openssl", "tls" in arguments.parts):
        if is_needed and not shutil.which(tool):
            parser.error(f"{tool} is not installed; install it, or choose other --parts")
    return arguments


def workloads(parts: set[str]) -> dict[Workload, list[str]]:
    plan: dict[Workload, list[str]] = {}
    if parts & {"load", "consuming"}:
        plan = dict.fromkeys([BASE, *VARIED, KCAT], [ALL] + [ONE] * ("load" in parts) + [CONSUME] * ("consuming" in parts))
    if "plain" in parts:
        plan |= dict.fromkeys([BASE, KCAT], [ALL, ONE, CONSUME])
    if "tls" in parts:
        plan |= dict.fromkeys([TLS, KCAT_TLS], [ALL, CONSUME])
    return plan


class Comparison:
    """Starts the clusters and the clients that each part needs."""

    def __init__(self, arguments: argparse.Namespace) -> None:
        self.arguments = arguments
        self.work: Path = arguments.work / time.strftime("%m%d-%H%M%S")
        self.work.mkdir(parents=True)
        self.keystore = self.work / "keystore.pem"
        self.figures = Figures("baseline" if arguments.baseline else "kafka", arguments.markdown, arguments.json)
        self.systems: list[str] = [arguments.only] if arguments.only else [HIGHWATER, self.figures.theirs]

    def built(self, module: Path) -> Path:
        note(f"building {module.name}")
        run(["go", "build", "-C", module, "-buildvcs=false", "-o", self.work / module.name, "."])
        return self.work / module.name

    def clients(self) -> Clients:
        return Clients(self.built(HERE / "raw"), self.work, self.keystore, self.arguments.seconds, self.arguments.megabytes)

    def warm_up_s(self, full: int) -> int:
        return (6 if self.arguments.quick else full) if self.arguments.warm_up is None else int(self.arguments.warm_up)

    def cluster(self, name: str, purpose: str, settings: list[str], node: str = NODE) -> LaunchedCluster:
        note(f"starting {name}")
        commands, own = OURS, self.arguments.set
        if name == "kafka":
            java = ["java", "-cp", f"{self.arguments.lib}/*"]
            commands, own = ([*java, "-XX:TieredStopAtLevel=1", "kafka.tools.StorageTool"], [*java, *SHIPPED, "kafka.Kafka"]), DELETE_SOON
        highwater = self.arguments.baseline if name == "baseline" else self.arguments.highwater
        return LaunchedCluster(name, highwater, self.work / f"{name}-{purpose}", commands, settings + own, node)

    def kfake(self) -> LaunchedCluster:
        """One broker, since kfake keeps one copy of a record however many it has."""
        command = [str(self.built(HERE.parent.parent / "conformance/launch/kfake")), "-port={{port.client}}"]
        cluster = LaunchedCluster("kfake", self.arguments.highwater, self.work / "kfake-load", None, [], f"command = {toml(command)}\n")
        cluster.start(1)
        cluster.connect(1, time.monotonic() + 60).close()
        cluster.ports = {1: cluster.ports[1]}
        return cluster

    def tls(self) -> tuple[list[str], str]:
        """The settings and the launch file for a listener with a self-signed certificate."""
        self.keystore.write_text(run("openssl req -x509 -newkey rsa:2048 -nodes -keyout - -subj /CN=node -addext subjectAltName=IP:127.0.0.1".split()))
        stores = [f"ssl.{store}.{setting}" for store in ("keystore", "truststore") for setting in ("type=PEM", f"location={self.keystore}")]
        node = TLS_NODE.replace("listener.name=PLAINTEXT", "listener.name=SSL") if self.arguments.tls_replication else TLS_NODE
        return [*stores, "ssl.cipher.suites=TLS_AES_256_GCM_SHA384"], node

    def shared_parts(self) -> None:
        arguments, figures = self.arguments, self.figures
        settings, node = self.tls() if "tls" in arguments.parts else ([], NODE)
        with contextlib.ExitStack() as stack:
            clusters = []
            for name in self.systems:
                clusters.append(stack.enter_context(self.cluster(name, "load", settings, node)))
                figures.add(name, "start to the first acknowledged record, s", clusters[-1].start_all())
                clusters[-1].wait_in_sync({"first": 1})
            time.sleep(3)
            for cluster in clusters:
                figures.add(cluster.name, "memory of a node, idle, MB", cluster.memory_mb())
            if workloads(arguments.parts):
                with figures.attempt("producing and consuming"):
                    self.throughput(clusters)
            for cluster in clusters if "fail-over" in arguments.parts else []:
                with figures.attempt(f"{cluster.name}, fail-over"), cluster:
                    fail_over(figures, cluster, arguments.topic_partitions)

    def throughput(self, clusters: list[LaunchedCluster]) -> None:
        arguments = self.arguments
        with contextlib.ExitStack() as stack:
            others = []
            if arguments.parts & {"load", "consuming"} and not (arguments.only or arguments.baseline):
                with self.figures.attempt("starting kfake"):
                    others.append(stack.enter_context(self.kfake()))
            throughput = Throughput(self.figures, self.clients(), clusters + others, workloads(arguments.parts))
            throughput.warm_up(self.warm_up_s(180))
            throughput.measure(arguments.turns)
            if "load" in arguments.parts:
                throughput.latency(arguments.turns, arguments.half_load)
        for cluster in clusters:
            self.figures.add(cluster.name, "memory of a node, peak of all workloads, MB", cluster.memory_mb("VmHWM"))

    def coordinators(self) -> None:
        arguments, members = self.arguments, self.built(HERE / "rebalance")
        with contextlib.ExitStack() as stack:
            clusters = [stack.enter_context(self.cluster(name, "coordinators", HEARTBEATS)) for name in self.systems]
            for cluster in clusters:
                cluster.start_all()
            transactions(self.figures, clusters, arguments.lib, arguments.turns, 1 if arguments.quick else 4, self.warm_up_s(330))
            rebalances(self.figures, clusters, arguments.highwater, members, arguments.turns)

    def partitions(self) -> None:
        # Kafka rejects a request that creates 10,000 partitions at once.
        topics = {f"many-{number}": self.arguments.topic_partitions for number in range(1 if self.arguments.quick else 10)}
        clients = self.clients()
        for name in self.systems:
            with self.figures.attempt(f"{name}, partitions"), self.cluster(name, "partitions", []) as cluster:
                cluster.start_all()
                many_partitions(self.figures, cluster, clients, topics)


def main() -> None:
    arguments = parse()
    # Each partition keeps files open, so raise the limit for both systems.
    _, most = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
    comparison = Comparison(arguments)
    shared = arguments.parts - {"coordinators", "partitions"}
    for parts, measure in (shared, comparison.shared_parts), ({"coordinators"}, comparison.coordinators), ({"partitions"}, comparison.partitions):
        if parts & arguments.parts:
            with comparison.figures.attempt(", ".join(sorted(parts))):
                measure()
    # Delete only the large files. See above for how deleting many files slows down file creation.
    for path in [*comparison.work.glob("*/data-*/perf-*/*.log"), *comparison.work.glob("records.txt")]:
        path.unlink()
    comparison.figures.finish()


if __name__ == "__main__":
    main()
