"""Producing and consuming with the raw generator (raw/) and with kcat: rates, CPU time and latency."""

# mypy: allow-untyped-calls

import contextlib
import copy
import itertools
import json
import os
import resource
import statistics
import time
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from figures import HIGHWATER, Figures
from launched_cluster import WAIT_TIMEOUT_S, LaunchedCluster, fail, note, run

RATE, CPU, CLIENT = "thousand records a second", "servers' CPU s per million records", "client's CPU, % of a core"
ALL, ONE, CONSUME, REPLICATED = "acks=all", "acks=1", "consume", "acks=1, until replicated"

# What the raw generator prints.
Result = dict[str, float]


@dataclass(frozen=True)
class Workload:
    name: str
    # For the raw generator.
    options: tuple[str, ...] = ()
    is_kcat: bool = False
    is_tls: bool = False
    # Whether so little is in flight that the nodes wait for each other.
    has_small_window: bool = False


BASE, KCAT = Workload("base", has_small_window=True), Workload("kcat", is_kcat=True)
VARIED = [
    Workload("100 partitions", ("-partitions=100",)),
    Workload("100 clients", ("-clients=100",)),
    Workload("16 kB records", ("-record-bytes=16000",), has_small_window=True),
    Workload("1 MB batches", ("-batch-bytes=1000000",)),
]
TLS, KCAT_TLS = Workload("TLS", is_tls=True), Workload("kcat, TLS", is_kcat=True, is_tls=True)


def megabytes_without_write_back() -> int:
    """How much a step may produce, so that three replicas of two steps stay below the kernel's threshold for write-back."""
    counters = dict(line.split() for line in Path("/proc/vmstat").read_text().splitlines())
    return max(1, int(counters["nr_dirty_background_threshold"]) * os.sysconf("SC_PAGE_SIZE") // 7_000_000)


def children_processor_s() -> float:
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


class Clients:
    """Runs the raw generator and kcat. `seconds` and `megabytes` bound one step."""

    def __init__(self, generator: Path, work: Path, certificate: Path, seconds: float, megabytes: int) -> None:
        self.generator, self.work, self.certificate, self.seconds = generator, work, certificate, seconds
        self.megabytes = min(megabytes, megabytes_without_write_back())
        note(f"a step produces for {seconds} s or {self.megabytes} MB")
        self.topics = (f"load{index}" for index in itertools.count())
        self.lines, self.kcat_records = work / "records.txt", self.megabytes * 2_000
        self.lines.write_bytes((b"x" * 100 + b"\n") * self.kcat_records)
        os.sync()

    def longer(self) -> "Clients":
        """With longer steps, so that a warm-up spends its time under load rather than on creating topics."""
        clients = copy.copy(self)
        clients.seconds *= 3
        return clients

    def generate(self, verb: str, *options: str) -> Result:
        bounds = [f"-seconds={self.seconds / 2}"] if verb == "consume" else [f"-seconds={self.seconds}", f"-megabytes={self.megabytes}"]
        result: Result = json.loads(run([self.generator, verb, *bounds, *options]))
        return result

    def copy(self, *options: str) -> Result:
        return self.generate("copy", f"-directory={self.work}", *options)

    def raw(self, cluster: LaunchedCluster, topic: str, workload: Workload, verb: str, *options: str) -> Result:
        where = [f"-bootstrap={cluster.tls_hosts()}", f"-tls={self.certificate}"] if workload.is_tls else [f"-bootstrap={cluster.hosts()}"]
        return self.generate(verb, *where, f"-topic={topic}", f"-pids={','.join(map(str, cluster.pids.values()))}", *workload.options, *options)

    def kcat(self, cluster: LaunchedCluster, topic: str, workload: Workload, step: str) -> Result:
        command = ["kcat", "-q", "-t", topic, "-p0", "-b", cluster.tls_hosts() if workload.is_tls else cluster.hosts()]
        command += ["-Xsecurity.protocol=SSL", f"-Xssl.ca.location={self.certificate}"] * workload.is_tls
        records, end = self.kcat_records, cluster.high_watermark(topic)
        servers, client, began = cluster.processor_s(), children_processor_s(), time.monotonic()
        if step == CONSUME:
            # Once its queue is full, librdkafka stops fetching for up to a second.
            queue = ["-Xqueued.min.messages=10000000", "-Xqueued.max.messages.kbytes=2000000"]
            if (found := len(run([*command, *queue, "-C", "-e", f"-o{end - records}", f"-c{records}", "-f."], WAIT_TIMEOUT_S))) != records:
                fail(f"kcat consumed {found} records, expected {records}")
        else:
            run([*command, "-P", f"-X{step}", "-l", self.lines], WAIT_TIMEOUT_S)
            end += records
        took = time.monotonic() - began
        cluster.wait_for(f"the high watermark {end}", lambda: cluster.high_watermark(topic) == end)
        spent = {"server_cpu_s": cluster.processor_s() - servers, "client_cpu_s": children_processor_s() - client}
        return {"records": records, "seconds": took, "records_per_s": records / took, **spent}

    @contextlib.contextmanager
    def topic(self, cluster: LaunchedCluster) -> Iterator[str]:
        """Names a new topic, and afterwards frees its pages before the kernel writes them."""
        topic = next(self.topics)
        try:
            yield topic
        finally:
            if cluster.asked(lambda node: node.metadata([topic]))[1][topic]:
                self.raw(cluster, topic, BASE, "delete")
                cluster.wait_for(f"the files of {topic} to go", lambda: not any(cluster.work.glob(f"data-*/{topic}-*")))

    def play(self, cluster: LaunchedCluster, workload: Workload, steps: list[str]) -> dict[str, Result]:
        with self.topic(cluster) as topic:
            if workload.is_kcat:
                # Creates the topic, and waits until the followers fetch it.
                self.raw(cluster, topic, BASE, "produce", "-megabytes=1")
                return {step: self.kcat(cluster, topic, workload, step) for step in steps}
            return {step: self.raw(cluster, topic, workload, *([step] if step == CONSUME else ["produce", f"-{step}"])) for step in steps}


class Throughput:
    """The clusters take turns under each workload. `plan` has each workload's steps, which share a topic."""

    def __init__(self, figures: Figures, clients: Clients, clusters: list[LaunchedCluster], plan: dict[Workload, list[str]]) -> None:
        self.figures, self.clients, self.clusters, self.plan = figures, clients, clusters, plan

    def in_order(self, turn: int) -> list[LaunchedCluster]:
        return self.clusters[::-1] if turn % 2 else self.clusters

    def settle(self) -> None:
        """Waits up to a second until the servers are idle, since a JVM goes on compiling after its turn."""
        for _ in range(10):
            before = sum(cluster.processor_s() for cluster in self.clusters)
            time.sleep(0.1)
            if sum(cluster.processor_s() for cluster in self.clusters) - before < 0.025:
                return
        note("the servers are still busy")

    def prepare(self) -> None:
        self.settle()
        # A virtual machine returns free pages to its host within seconds. Their next use costs a fault there, which no system should pay for.
        self.clients.copy(f"-megabytes={2 * self.clients.megabytes}", "-seconds=10")

    def play(self, cluster: LaunchedCluster, workload: Workload, is_measured: bool) -> None:
        if cluster.name == "kfake" and workload.is_tls:
            return
        with self.figures.attempt(f"{cluster.name}, {workload.name}"):
            if is_measured:
                self.prepare()
            clients = self.clients if is_measured else self.clients.longer()
            for step, result in clients.play(cluster, workload, self.plan[workload]).items():
                if cluster.name == "kafka" and workload in (BASE, TLS):
                    self.figures.trend(cluster.name, f"{workload.name}, {step}, {RATE}", result["records_per_s"] / 1000, is_measured)
                if is_measured:
                    self.add(cluster.name, f"{workload.name}, {step}", result)
                    if (workload, step) == (BASE, ONE):
                        self.figures.add(cluster.name, f"{BASE.name}, {REPLICATED}", result["replicated_records_per_s"] / 1000, RATE)

    def add(self, system: str, figure: str, result: Result) -> None:
        self.figures.add(system, figure, result["records_per_s"] / 1000, RATE)
        self.figures.add(system, figure, result["server_cpu_s"] * 1e6 / result["records"], CPU)
        if system in (self.figures.theirs, HIGHWATER):
            self.figures.add(system, figure, result["client_cpu_s"] * 100 / result["seconds"], CLIENT)

    def warm_up(self, seconds: float) -> None:
        """Kafka plays all workloads, with those that show its progress in between. A native broker plays one."""
        shown = [workload for workload in self.plan if workload in (BASE, TLS)]
        cycle = [workload for other in self.plan if other not in shown for workload in (*shown, other)]
        for cluster in self.clusters:
            deadline = time.monotonic() + (seconds if cluster.name == "kafka" else 0)
            for workload in itertools.cycle(cycle):
                self.play(cluster, workload, is_measured=False)
                if time.monotonic() > deadline:
                    break

    def measure(self, turns: int) -> None:
        for turn in range(turns):
            note(f"turn {turn + 1} of {turns}")
            os.sync()
            for place, workload in enumerate(self.plan):
                for cluster in self.in_order(turn + place):
                    self.play(cluster, workload, is_measured=True)
                if not (workload.is_kcat or workload.is_tls):
                    self.prepare()
                    self.add("limit", f"{workload.name}, {ALL}", self.clients.copy(*workload.options))
                    if workload.has_small_window:
                        self.add("window", f"{workload.name}, {ALL}", self.clients.copy(*workload.options, "-window"))

    def latency(self, turns: int, rate: int | None) -> None:
        """The base workload at a fixed rate: by default, half of what the slowest system reached."""
        if not rate:
            reached = self.figures.tables[RATE][f"{BASE.name}, {ALL}"]
            rate = int(float(f"{min(map(statistics.median, reached.values())) * 1000 / 2:.2g}"))
        for turn in range(turns):
            for cluster in self.in_order(turn):
                with self.figures.attempt(f"{cluster.name}, latency"), self.clients.topic(cluster) as topic:
                    self.settle()
                    result = self.clients.raw(cluster, topic, BASE, "produce", f"-rate={rate}", f"-seconds={2 * self.clients.seconds}")
                    for figure in "p50", "p99":
                        self.figures.add(cluster.name, figure, result[f"{figure}_ms"], f"latency at {rate:,} records a second, {ALL}, ms")
                    self.clients.raw(cluster, topic, BASE, "consume", "-verify", f"-megabytes={int(result['megabytes']) + 2}", "-seconds=60")
