"""The client for .ci/mixed-brokers: mixed_brokers.py BOOTSTRAP brokers N | controller [ID…] | create | in-sync | write N | read N"""

import sys
import time

from kafka import KafkaConsumer, KafkaProducer, TopicPartition
from kafka.admin import KafkaAdminClient, NewTopic

BOOTSTRAP, ACTION, *REST = sys.argv[1:]
TOPIC = "mixed"
# Each broker leads, and each kind follows the other.
REPLICAS = {0: [1, 3, 4], 1: [2, 4, 1], 2: [3, 1, 2], 3: [4, 2, 3]}
PATIENCE = 120


def until(what, look):
    """Waits until `look` succeeds, ignoring errors while brokers come and go."""
    deadline, last = time.monotonic() + PATIENCE, None
    while time.monotonic() < deadline:
        try:
            last = look()
            if last:
                return last
        except Exception as error:  # pylint: disable=broad-except
            last = error
        time.sleep(0.2)
    sys.exit(f"mixed-brokers: {what}: not within {PATIENCE} s: {last!r}")


def admin():
    return KafkaAdminClient(bootstrap_servers=BOOTSTRAP)


def brokers(count):
    until(f"{count} brokers", lambda: len(admin().describe_cluster()["brokers"]) == count)


def controller():
    return until("a controller", lambda: admin().describe_cluster()["controller_id"])


def create():
    admin().create_topics([NewTopic(TOPIC, -1, -1, replica_assignments=REPLICAS)])


def in_sync():
    def all_are():
        partitions = admin().describe_topics([TOPIC])[0]["partitions"]
        isrs = [partition.get("isr_nodes", partition.get("isr")) for partition in partitions]
        return len(isrs) == len(REPLICAS) and all(len(isr) == 3 for isr in isrs)

    until("three replicas in sync everywhere", all_are)


def write(count):
    producer = KafkaProducer(bootstrap_servers=BOOTSTRAP, acks="all", enable_idempotence=True)
    sent = [producer.send(TOPIC, b"%d" % number, partition=number % len(REPLICAS)) for number in range(count)]
    for future in sent:
        future.get(timeout=PATIENCE)


def read(count):
    consumer = KafkaConsumer(bootstrap_servers=BOOTSTRAP, auto_offset_reset="earliest", consumer_timeout_ms=10_000)
    consumer.assign([TopicPartition(TOPIC, partition) for partition in REPLICAS])
    consumer.seek_to_beginning()
    found = sum(1 for _ in consumer)
    if found != count:
        sys.exit(f"mixed-brokers: found {found} records, expected {count}")
    print(f"mixed-brokers: {count} records acknowledged, all there")


if ACTION == "brokers":
    brokers(int(REST[0]))
elif ACTION == "controller":
    found = controller()
    if REST and str(found) not in REST:
        sys.exit(f"mixed-brokers: the controller is {found}, expected {' or '.join(REST)}")
    print(found)
elif ACTION == "create":
    create()
elif ACTION == "in-sync":
    in_sync()
elif ACTION == "write":
    write(int(REST[0]))
elif ACTION == "read":
    read(int(REST[0]))
else:
    sys.exit(__doc__)
