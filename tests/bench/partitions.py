"""How soon partitions accept records: after their leader is killed, and after thousands are created."""

# mypy: allow-untyped-calls

import time

import kafka_wire
from figures import Figures
from launched_cluster import LaunchedCluster, Probe, fail
from throughput import ALL, BASE, RATE, Clients


def fail_over(figures: Figures, cluster: LaunchedCluster, many: int) -> None:
    """Leaves one node dead."""
    kills = [
        ("kill -9 of a leader to an acknowledged record, 1 partition, s", 1, False),
        ("the same, 1 partition, led by the active controller, s", 1, True),
        (f"the same, leader of {many:,} partitions, s", many, False),
    ]
    for number, (figure, partitions, of_controller) in enumerate(kills, 1):
        cluster.wait_for("an active controller", lambda: cluster.asked(kafka_wire.Node.active_controller) in cluster.ports)
        controller = cluster.asked(kafka_wire.Node.active_controller)
        victim = next(node for node in cluster.ports if (node == controller) == of_controller)
        others = [node for node in cluster.ports if node != victim]
        name = f"led-{number}"
        topic = {name: partitions}
        cluster.create(name, partitions, lambda index: [victim, *(others if index % 2 else others[::-1])])
        cluster.wait_in_sync(topic)
        if not Probe(cluster).acknowledged(topic):
            fail(f"{name} accepts no records")
        if any(leader != victim for leader, _ in cluster.asked(lambda node: node.metadata([name]))[1][name].values()):
            fail(f"node {victim} lost the leadership of {name} before it was killed")
        begin = time.monotonic()
        cluster.kill(victim)
        if not Probe(cluster).acknowledged(topic):
            fail("leadership did not come back")
        figures.add(cluster.name, figure, time.monotonic() - begin)
        if number < len(kills):
            cluster.start(victim)
            Probe(cluster).acknowledged(topic)
            time.sleep(1)
            cluster.wait_in_sync({"first": 1, **topic})


def many_partitions(figures: Figures, cluster: LaunchedCluster, clients: Clients, topics: dict[str, int]) -> None:
    table, begin = f"with {sum(topics.values()):,} partitions", time.monotonic()
    for topic, partitions in topics.items():
        cluster.create(topic, partitions)
    cluster.wait_in_sync(topics)
    figures.add(cluster.name, "create them, s", time.monotonic() - begin, table)
    if not Probe(cluster).acknowledged(topics):
        fail("not all partitions accept records")
    figures.add(cluster.name, "until each has accepted a record with acks=all, s", time.monotonic() - begin, table)
    time.sleep(2)
    figures.add(cluster.name, "memory of a node, MB", cluster.memory_mb(), table)
    figures.add(cluster.name, f"{ALL} while they are idle, {RATE}", clients.play(cluster, BASE, [ALL])[ALL]["records_per_s"] / 1000, table)
