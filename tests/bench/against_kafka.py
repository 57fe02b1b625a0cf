#!/usr/bin/env python3
"""Compares Highwater with the real Kafka in one run: three combined nodes each, on the same machine, with the same client.

against_kafka.py HIGHWATER LIB WORK [--quick] [--only highwater|kafka] [--parts PART,…] [--baseline HIGHWATER] …

HIGHWATER is the command, LIB holds Kafka's jars, and WORK is a data directory. The load comes from Kafka's own ProducerPerformance and
ConsumerPerformance: one partition, three replicas, 100-byte records and default client settings. Both systems stay up and take turns under load, so that
background noise affects both. Each figure is the median of its turns. Failover and many partitions are measured on one system at a time, with a client
that retries at once (kafka_wire.py), because real clients wait and back off.

The part `coordinators` measures transactions (Load.java) and rebalances (rebalance/, which needs Go). The part `plain` is a short form of `load` and
`consuming`, meant for --baseline. The part `tls` is `plain` with TLS for clients and replication; it needs openssl. In these three, Kafka has
the JVM settings of its own start script.

A run leaves about 100,000 small files in WORK. Remove them, but not just before a run: for five minutes, ext4 inspects every deleted inode when it
allocates a new one, and file creation then dominates the results.

Prints the machine and one table. Fails if something does not work, never because something is slow.
"""

import argparse
import contextlib
import itertools
import json
import os
import pathlib
import platform
import re
import resource
import statistics
import subprocess
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import kafka_wire
from launched import TIED
from launched_cluster import NODE, OURS, TLS_NODE, LaunchedCluster, Probe, fail, note

HERE = pathlib.Path(__file__).resolve().parent
PARTS = ["load", "consuming", "tls", "coordinators", "fail-over", "partitions"]
ARGUMENTS = argparse.ArgumentParser()
ARGUMENTS.add_argument("highwater")
ARGUMENTS.add_argument("lib", type=os.path.abspath)
ARGUMENTS.add_argument("work", type=lambda path: pathlib.Path(path).resolve())
ARGUMENTS.add_argument("--quick", action="store_true", help="one turn, a third of the records, 1,000 partitions")
ARGUMENTS.add_argument("--only", choices=["highwater", "kafka"], help="one system, while tuning it")
ARGUMENTS.add_argument("--parts", default=",".join(PARTS), help="any of %(default)s, which are the default, and plain")
ARGUMENTS.add_argument("--baseline", metavar="HIGHWATER", help="another build of Highwater, to compare with instead of Kafka")
ARGUMENTS.add_argument("--warm-up", type=int, metavar="SECONDS", help="of transactions on Kafka, before they are measured: 330, or 6 with --quick")
ARGUMENTS.add_argument("--half-load", type=int, help="records/s for latencies, instead of half of what Kafka does with acks=all")
ARGUMENTS.add_argument("--set", action="append", default=[], metavar="KEY=VALUE", help="a property of Highwater's, while tuning it")
ARGUMENTS.add_argument("--turns", type=int, help="instead of 3, or 1 with --quick")
ARGUMENTS.add_argument("--json", type=pathlib.Path, metavar="FILE", help="also write the figures there, for run.py")
ARGUMENTS = ARGUMENTS.parse_args()
QUICK = ARGUMENTS.quick
TURNS = ARGUMENTS.turns or (1 if QUICK else 3)
RECORDS = {"all": 300_000 if QUICK else 1_000_000, "1": 500_000 if QUICK else 2_000_000}
CONSUMED = 2_000_000 if QUICK else 6_000_000
# The number of concurrent readers, and whether they are raw readers, which discard the records.
READERS = {"one consumer": (1, False), "ten consumers": (10, False), "one raw reader": (1, True), "ten raw readers": (10, True)}
HALF_LOAD_S, WARM_S = (8, 3) if QUICK else (20, 5)
THOUSAND = 1_000
TOPICS = 1 if QUICK else 10  # Kafka rejects a request that creates 10,000 partitions at once.
STARTED = time.strftime("%m%d-%H%M%S")
JAVA = ["java", "-XX:+UseSerialGC", "-cp", f"{ARGUMENTS.lib}/*"]
BROKER = ["-Xms32m", "-XX:TieredStopAtLevel=4", "-Xss512k"]
HEAP = {"load": "-Xmx256m", "consuming": "-Xmx256m", "fail-over": "-Xmx256m", "partitions": "-Xmx1g"}
# What kafka-server-start.sh and kafka-run-class.sh pass to the JVM, for the other parts.
SHIPPED = ["-Xms1G", "-Xmx1G", "-server", "-XX:+UseG1GC", "-XX:MaxGCPauseMillis=20", "-XX:InitiatingHeapOccupancyPercent=35",
           "-XX:+ExplicitGCInvokesConcurrent", "-XX:MaxInlineLevel=15"]
THEIRS = "baseline" if ARGUMENTS.baseline else "kafka"
PRODUCERS = {"one producer": 1, "eight producers": 8}
TRANSACTIONS_S = 1 if QUICK else 4
TRANSACTIONS_WARM_S = (6 if QUICK else 330) if ARGUMENTS.warm_up is None else ARGUMENTS.warm_up

PROTOCOLS, GROUP_PARTITIONS = ["classic", "consumer"], 200
# With the default of 5 s, a rebalance would measure only that. For the same reason neither system waits a second between two assignments.
HEARTBEATS = ["group.consumer.heartbeat.interval.ms=100", "group.consumer.min.heartbeat.interval.ms=100", "group.consumer.assignment.interval.ms=0"]
KEYSTORE = ARGUMENTS.work / "keystore.pem"
TRUST = ["ssl.truststore.type=PEM", f"ssl.truststore.location={KEYSTORE}"]

# The unit of each figure.
UNITS = {
    "acks=all": "records/s",
    "acks=1": "records/s",
    **{
        figure: unit
        for who in READERS
        for figure, unit in [
            (f"consuming, {who}", "records/s"),
            (f"processor time of all nodes a million records, {who}", "s"),
        ]
    },
    "p99 at half of Kafka's acks=all": "ms",
    "the same, linger.ms=0": "ms",
    "the same, acks=0: the client's own part": "ms",
    "processor time of all nodes a million records, acks=all": "s",
    "processor time of all nodes a million records, acks=1": "s",
    "processor time of the producer a million records, acks=all": "s",
    "processor time of the producer a million records, acks=1": "s",
    **{
        f"transactions of 100 records, {who}{what}": unit
        for who in PRODUCERS
        for what, unit in [("", "a second"), (", p99", "ms"), (", processor time of all nodes for each", "ms")]
    },
    **{f"100 members, {protocol} protocol, {what}": "ms" for protocol in PROTOCOLS for what in ("all join", "one leaves or joins")},
    **{f"plain {who}{what}": unit for who in ("producer", "consumer", "raw reader") for what, unit in [("", "records/s"), (", processor time a million records", "s")]},
    **{f"tls {who}{what}": unit for who in ("producer", "consumer") for what, unit in [("", "records/s"), (", processor time a million records", "s")]},
    "start to the first acknowledged record": "s",
    "memory of a node, idle": "MB",
    "memory of a node, at half of Kafka's acks=all": "MB",
    "memory of a node, at full load": "MB",
    "kill -9 of a leader to an acknowledged record, 1 partition": "s",
    "the same, 1,000 partitions that it led": "s",
    "the same, 1 partition, of the active controller": "s",
    "{many} partitions created, and known to each broker": "s",
    "{many} partitions have each taken a record, acks=all": "s",
    "memory of a node with {many} partitions": "MB",
    "acks=all beside {many} idle partitions": "records/s",
}
MANY = f"{TOPICS * THOUSAND:,}"


def run(command, seconds=600):
    done = subprocess.run([*TIED, *command], capture_output=True, text=True, timeout=seconds)
    if done.returncode != 0:
        fail(f"{' '.join(command[:12])}…: {done.stderr[-2000:]}{done.stdout[-2000:]}")
    return done.stdout


def tools_processor_s() -> float:
    """The CPU time of the commands that have exited, including JVM startup."""
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


def tool(name, *options):
    return run([*JAVA, "-Xmx512m", f"org.apache.kafka.tools.{name}", *options])


class Cluster(LaunchedCluster):
    """The nodes of one system, for one part of the benchmark."""

    def __init__(self, name, purpose):
        if name == "kafka":
            storage = [*JAVA, "-XX:TieredStopAtLevel=1", "kafka.tools.StorageTool"]
            java = [*JAVA, *BROKER, HEAP[purpose]] if purpose in HEAP else ["java", *SHIPPED, "-cp", f"{ARGUMENTS.lib}/*"]
            commands, settings = (storage, [*java, "kafka.Kafka"]), []
        else:
            commands, settings = OURS, ARGUMENTS.set
        highwater = ARGUMENTS.baseline if name == "baseline" else ARGUMENTS.highwater
        settings = settings + HEARTBEATS * (purpose == "coordinators")
        settings += [*TRUST, "ssl.keystore.type=PEM", f"ssl.keystore.location={KEYSTORE}"] * (purpose == "tls")
        super().__init__(name, highwater, ARGUMENTS.work / f"{STARTED}-{name}-{purpose}", commands, settings, TLS_NODE if purpose == "tls" else NODE)

    def __exit__(self, *_):
        super().__exit__()
        # Delete only the large files. See above for how deleting many files slows down file creation.
        for log in self.work.glob("data-*/perf-*/*.log"):
            log.unlink()


class Peak:
    """Tracks the peak memory of any node in a cluster."""

    def __init__(self, cluster):
        self.cluster, self.mb, self.over = cluster, 0.0, threading.Event()
        self.thread = threading.Thread(target=self.look)

    def look(self):
        while not self.over.wait(0.1):
            self.mb = max(self.mb, self.cluster.memory_mb())

    def __enter__(self):
        self.thread.start()
        return self

    def __exit__(self, *_):
        self.over.set()
        self.thread.join()


class Figures:
    """The measurements of each figure. The median is reported."""

    def __init__(self):
        self.seen = {}

    def note(self, figure, value):
        if figure not in UNITS:
            fail(f"there is no figure {figure!r}")
        self.seen.setdefault(figure, []).append(value)
        note(f"{figure.format(many=MANY)}: {number(value)} {UNITS[figure]}")

    def of(self, figure):
        return statistics.median(self.seen[figure]) if figure in self.seen else None


def produce(cluster, acks, records, throughput=-1, *more):
    """Returns records per second and 99th-percentile latency, as the producer reports them after JIT warm-up."""
    warm = WARM_S * throughput if throughput > 0 else records // 4
    out = tool("ProducerPerformance", "--topic", "perf", "--num-records", str(records), "--record-size", "100", "--throughput", str(throughput),
               "--warmup-records", str(warm), "--bootstrap-server", cluster.hosts(),
               "--command-property", f"acks={acks}", "enable.idempotence=false", *more)
    last = out.strip().splitlines()[-1]
    if "steady state" not in last:
        fail(f"expected the steady state as the producer's last line, found {last!r}")
    return float(re.search(r"([\d.]+) records/sec", last)[1]), float(re.search(r"([\d.]+) ms 99th", last)[1])


def consume(cluster, records):
    """Records per second once the group has formed."""
    out = tool("ConsumerPerformance", "--bootstrap-server", cluster.hosts(), "--topic", "perf", "--messages", str(records), "--hide-header",
               "--timeout", "60000")
    # Start, end, MB, MB/s, records, records/s, rebalance ms, fetch ms, fetch MB/s, fetch records/s.
    fields = [field.strip() for field in out.strip().splitlines()[-1].split(",")]
    if len(fields) < 10 or int(fields[4]) < records:
        fail(f"{cluster.name}: expected {records} records to be consumed, found {out!r}")
    return float(fields[9])


def read_raw(cluster, passes, records=CONSUMED):
    """Records per second over `passes` reads of the whole log."""
    leader = cluster.asked(lambda node: node.metadata(["perf"]))[1]["perf"][0][0]
    connection, began = kafka_wire.Node(cluster.ports[leader], 60), time.monotonic()
    for _ in range(passes):
        connection.read_through("perf", records)
    connection.close()
    return passes * records / (time.monotonic() - began)


def consuming(figures):
    """Readers of one partition that is in the page cache: the systems take turns."""
    with contextlib.ExitStack() as stack:
        clusters = {name: stack.enter_context(Cluster(name, "consuming")) for name in figures}
        for cluster in clusters.values():
            cluster.start_all()
            cluster.create("perf")
            produce(cluster, "all", CONSUMED)
            # Warm up the JIT.
            read_raw(cluster, 10)
            consume(cluster, CONSUMED)
        os.sync()
        for turn, (who, (count, is_raw)), name in itertools.product(range(TURNS), READERS.items(), figures):
            note(f"{name}, turn {turn + 1} of {TURNS}")
            cluster, passes = clusters[name], 10 // count if is_raw else 1
            before, began = cluster.processor_s(), time.monotonic()
            with ThreadPoolExecutor(count) as pool:
                readers = [pool.submit(read_raw, cluster, passes) if is_raw else pool.submit(consume, cluster, CONSUMED) for _ in range(count)]
            rates, records = [reader.result() for reader in readers], count * passes * CONSUMED
            figures[name].note(f"consuming, {who}", rates[0] if count == 1 else records / (time.monotonic() - began))
            figures[name].note(f"processor time of all nodes a million records, {who}", (cluster.processor_s() - before) * 1e6 / records)


def load(figures):
    """Throughput, latency and memory: the systems take turns."""
    clusters = {}
    try:
        for name, seen in figures.items():
            note(name)
            clusters[name] = Cluster(name, "load")
            seen.note("start to the first acknowledged record", clusters[name].start_all())
            clusters[name].create("perf")
        time.sleep(3)
        for name, seen in figures.items():
            note(name)
            seen.note("memory of a node, idle", clusters[name].memory_mb())
            produce(clusters[name], "all", RECORDS["all"] // 4)  # Warm up the JIT.
        half = ARGUMENTS.half_load
        for turn in range(TURNS):
            for name, seen in figures.items():
                note(f"{name}, turn {turn + 1} of {TURNS}")
                cluster = clusters[name]
                with Peak(cluster) as peak:
                    for acks, records in RECORDS.items():
                        before, client = cluster.processor_s(), tools_processor_s()
                        seen.note(f"acks={acks}", produce(cluster, acks, records)[0])
                        spent = cluster.processor_s() - before
                        seen.note(f"processor time of all nodes a million records, acks={acks}", spent * 1e6 / records)
                        seen.note(f"processor time of the producer a million records, acks={acks}", (tools_processor_s() - client) * 1e6 / records)
                seen.note("memory of a node, at full load", peak.mb)
        half = half or int(next(iter(figures.values())).of("acks=all") / 2)
        for turn in range(TURNS):
            for name, seen in figures.items():
                note(f"{name}, {half:,} records/s, turn {turn + 1} of {TURNS}")
                with Peak(clusters[name]) as peak:
                    records = half * HALF_LOAD_S
                    seen.note("p99 at half of Kafka's acks=all", produce(clusters[name], "all", records, half)[1])
                    seen.note("the same, linger.ms=0", produce(clusters[name], "all", records, half, "linger.ms=0")[1])
                    seen.note("the same, acks=0: the client's own part", produce(clusters[name], "0", records, half)[1])
                seen.note("memory of a node, at half of Kafka's acks=all", peak.mb)
        return half
    finally:
        for cluster in clusters.values():
            cluster.__exit__()


@contextlib.contextmanager
def with_java_client(figures, purpose, partitions):
    """Starts the systems and Load.java. Gives the clusters, and a function that runs a command of Load.java on one."""
    with contextlib.ExitStack() as stack:
        command = [*TIED, *JAVA, "-Xms512m", "-Xmx512m", "-Dlog4j2.level=OFF", HERE / "Load.java"]
        command += ["security.protocol=SSL", "ssl.cipher.suites=TLS_AES_256_GCM_SHA384", *TRUST] * (purpose == "tls")
        client = stack.enter_context(subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True))

        def ask(verb, cluster, *numbers):
            print(verb, cluster.tls_hosts() if purpose == "tls" else cluster.hosts(), *numbers, file=client.stdin, flush=True)
            return [float(word) for word in client.stdout.readline().split()] or fail(f"{cluster.name}: Load.java failed in {verb}")

        clusters = [stack.enter_context(Cluster(name, purpose)) for name in figures]
        for cluster in clusters:
            cluster.start_all()
            cluster.create("perf", partitions, in_turn)
            cluster.wait_in_sync({"perf": partitions})
        yield clusters, ask


def in_turn(index):
    """A partition's replicas, the same in both systems."""
    return [(index + place) % 3 + 1 for place in range(3)]


def tls(figures: dict[str, Figures]) -> None:
    """`plain` with a self-signed certificate."""
    ARGUMENTS.work.mkdir(parents=True, exist_ok=True)
    KEYSTORE.write_text(run("openssl req -x509 -newkey rsa:2048 -nodes -keyout - -subj /CN=node -addext subjectAltName=IP:127.0.0.1".split()))
    plain(figures, "tls")


def plain(figures, part="plain"):
    """Producing with the client's defaults, and consuming. The first turn warms up, and the order alternates."""
    records = RECORDS["all"]
    with with_java_client(figures, part, 1) as (clusters, ask):
        steps = [
            ("producer", 1, lambda cluster: ask("produce", cluster, records)[0]),
            ("consumer", 3, lambda cluster: ask("consume", cluster, records)[0]),
            ("raw reader", 10, lambda cluster: read_raw(cluster, 1, records)),
        ]
        for turn in range(TURNS + 1):
            clusters.reverse()
            for cluster in clusters:
                note(f"{cluster.name}, turn {turn} of {TURNS}")
                for who, passes, step in steps[:2] if part == "tls" else steps:
                    before = cluster.processor_s()
                    rate = statistics.harmonic_mean([step(cluster) for _ in range(passes)])
                    if turn:
                        figures[cluster.name].note(f"{part} {who}", rate)
                        figures[cluster.name].note(f"{part} {who}, processor time a million records", (cluster.processor_s() - before) * 1e6 / records / passes)


def coordinators(figures):
    """Transactions, then rebalances: the systems take turns."""
    members = ARGUMENTS.work / "rebalance"
    run(["go", "build", "-C", str(HERE / "rebalance"), "-buildvcs=false", "-o", str(members), "."])
    with with_java_client(figures, "coordinators", max(PRODUCERS.values())) as (clusters, ask):
        for cluster in clusters:
            # Left to itself, only one system might have the coordinator on the leader of the single producer's partition.
            cluster.create("__transaction_state", 1, lambda _: in_turn(1))
        transactions(figures, clusters, ask)
        rebalances(figures, clusters, members)


def transactions(figures, clusters, ask):
    committed = dict.fromkeys(clusters, 0)

    def transact(cluster, producers, seconds):
        before = cluster.processor_s()
        rate, p99, count = ask("transactions", cluster, producers, seconds)
        committed[cluster] += count
        return rate, p99, (cluster.processor_s() - before) * 1000 / count

    for cluster in clusters:
        # On Highwater only the client has to warm up.
        for _ in range(6 if cluster.name == "kafka" else 1):
            rate, _, _ = transact(cluster, max(PRODUCERS.values()), max(1, TRANSACTIONS_WARM_S // 6))
            note(f"{cluster.name} warms up: {rate:.0f} transactions a second")
    for turn, (who, producers), cluster in itertools.product(range(TURNS), PRODUCERS.items(), clusters):
        note(f"{cluster.name}, turn {turn + 1} of {TURNS}")
        for what, value in zip(["", ", p99", ", processor time of all nodes for each"], transact(cluster, producers, TRANSACTIONS_S)):
            figures[cluster.name].note(f"transactions of 100 records, {who}{what}", value)
    for cluster, count in committed.items():
        # The last markers may still be on their way.
        deadline = time.monotonic() + 60
        while (found := ask("committed", cluster)[0]) != count * 100:
            if time.monotonic() > deadline:
                fail(f"{cluster.name}: found {found:.0f} committed records, expected {count * 100:.0f}")


def rebalances(figures, clusters, members):
    """The first turn warms up."""
    for cluster in clusters:
        cluster.create("shared", GROUP_PARTITIONS, lambda index: in_turn(index)[:1])
        cluster.wait_in_sync({"shared": GROUP_PARTITIONS}, live=1)
    for turn, protocol, cluster in itertools.product(range(TURNS + 1), PROTOCOLS, clusters):
        note(f"{cluster.name}, turn {turn} of {TURNS}")
        times = run([str(members), cluster.hosts(), "shared", str(GROUP_PARTITIONS), protocol]).split()
        for what, value in zip(["all join", "one leaves or joins"], times if turn else []):
            figures[cluster.name].note(f"100 members, {protocol} protocol, {what}", float(value))
    for cluster in clusters:
        # The client falls back to the classic protocol without a word.
        if "consumer-" not in run([ARGUMENTS.highwater, "groups", "--bootstrap-server", cluster.hosts(), "--list", "--type", "consumer"]):
            fail(f"{cluster.name}: no group used the consumer protocol")


def fail_over(name, seen):
    """Measures the seconds from kill -9 of the leader until its partitions accept records again."""
    with Cluster(name, "fail-over") as cluster:
        cluster.start_all()
        one = "kill -9 of a leader to an acknowledged record, 1 partition"
        kills = [(one, 1, False)] * TURNS + [("the same, 1,000 partitions that it led", THOUSAND, False)]
        kills += [("the same, 1 partition, of the active controller", 1, True)]
        for number, (figure, partitions, of_controller) in enumerate(kills):
            controller = cluster.asked(kafka_wire.Node.active_controller)
            victim = next(node for node in cluster.ports if (node == controller) == of_controller)
            others = [node for node in cluster.ports if node != victim]
            topic = {f"led-{number}": partitions}
            cluster.create(*topic, partitions, lambda index: [victim, *(others if index % 2 else others[::-1])])
            cluster.wait_in_sync(topic)
            Probe(cluster).acknowledged(topic)
            begin = time.monotonic()
            cluster.kill(victim)
            if not Probe(cluster).acknowledged(topic):
                fail(f"{name}: leadership did not come back")
            seen.note(figure, time.monotonic() - begin)
            cluster.start(victim)
            Probe(cluster).acknowledged(topic)
            time.sleep(1)
            cluster.wait_in_sync({"first": 1, **topic})


def many_partitions(name, seen):
    """Measures the time and resources needed to create many partitions."""
    with Cluster(name, "partitions") as cluster:
        cluster.start_all()
        topics = {f"many-{number}": THOUSAND for number in range(TOPICS)}
        begin = time.monotonic()
        for topic, partitions in topics.items():
            cluster.create(topic, partitions)
        cluster.wait_in_sync(topics)
        seen.note("{many} partitions created, and known to each broker", time.monotonic() - begin)
        if Probe(cluster).acknowledged(topics):
            seen.note("{many} partitions have each taken a record, acks=all", time.monotonic() - begin)
        time.sleep(2)
        seen.note("memory of a node with {many} partitions", cluster.memory_mb())
        cluster.create("perf")
        seen.note("acks=all beside {many} idle partitions", produce(cluster, "all", 50_000)[0])


def number(value):
    if value is None:
        return ""
    return f"{value:,.0f}" if value >= 1000 else f"{value:.3g}" if value < 100 else f"{value:.0f}"


def table(figures):
    print(f"\n| figure | {'baseline' if ARGUMENTS.baseline else 'Kafka 4.3.1'} | Highwater | ratio |\n|---|---|---|---|")
    for figure, unit in UNITS.items():
        kafka, ours = (figures[name].of(figure) if name in figures else None for name in (THEIRS, "highwater"))
        if kafka is None and ours is None:
            continue
        ratio = f"{ours / kafka:.2f}" if kafka and ours else ""
        print(f"| {figure.format(many=MANY)}, {unit} | {number(kafka)} | {number(ours)} | {ratio} |")


def main():
    # Each partition keeps files open, so raise the limit for both systems.
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    model = next((line.split(":")[1].strip() for line in open("/proc/cpuinfo") if line.startswith("model name")), platform.machine())
    memory = os.sysconf("SC_PAGE_SIZE") * os.sysconf("SC_PHYS_PAGES") / 2**30
    busy = os.getloadavg()[0]
    print(f"{model}, {os.cpu_count()} cores, {memory:.1f} GiB, Linux {platform.release()}, load {busy:.1f} before; {time.strftime('%Y-%m-%d %H:%M')}")
    began = time.monotonic()
    figures = {name: Figures() for name in ([ARGUMENTS.only] if ARGUMENTS.only else [THEIRS, "highwater"])}
    parts = ARGUMENTS.parts.split(",")
    if unknown := set(parts) - {*PARTS, "plain"}:
        fail(f"--parts: found {', '.join(unknown)}, expected any of {', '.join(PARTS)}, plain")
    half = load(figures) if "load" in parts else None
    for measure in (consuming, plain, tls, coordinators):
        if measure.__name__ in parts:
            measure(figures)
    for part, measure in [("fail-over", fail_over), ("partitions", many_partitions)]:
        for name, seen in figures.items():
            if part in parts:
                note(f"{name}, {part}")
                measure(name, seen)
    table(figures)
    if ARGUMENTS.json:
        rows = {f"{figure.format(many=MANY)}, {unit}": {name: seen.of(figure) for name, seen in figures.items() if figure in seen.seen}
                for figure, unit in UNITS.items()}
        ARGUMENTS.json.write_text(json.dumps({row: found for row, found in rows.items() if found}))
    if half:
        print(f"\nLatencies at {half:,} records/s.", end=" ")
    print(f"{TURNS} turns, of which the median; {time.monotonic() - began:.0f} s in all.")


if __name__ == "__main__":
    main()
