"""The shapes of cluster that are compared, and each node's settings."""

from dataclasses import dataclass, field

NEVER_MS = 10**9

# Retention, compaction and expiry run on timers, so two clusters would never agree on when. They are off.
SETTINGS = f"""
offsets.topic.replication.factor=1
offsets.topic.num.partitions=2
offsets.retention.check.interval.ms={NEVER_MS}
offsets.commit.timeout.ms=60000
group.initial.rebalance.delay.ms=0
group.consumer.assignment.interval.ms=0
group.consumer.session.timeout.ms={NEVER_MS}
group.consumer.max.session.timeout.ms={NEVER_MS}
transaction.state.log.replication.factor=1
transaction.state.log.min.isr=1
transaction.state.log.num.partitions=1
auto.leader.rebalance.enable=false
log.retention.check.interval.ms={NEVER_MS}
log.roll.ms={10**13}
log.index.size.max.bytes=65536
log.segment.delete.delay.ms=1000
"""
# A follower takes up a new partition only after its current fetch. The long timeouts keep a busy machine from changing leaders or ISRs.
REPLICATED = """
replica.fetch.wait.max.ms=100
replica.fetch.backoff.ms=20
replica.lag.time.max.ms=180000
"""
QUORUM = """
controller.quorum.fetch.timeout.ms=60000
broker.heartbeat.interval.ms=250
"""
KAFKA_SETTINGS = f"""
group.consumer.assignor.offload.enable=false
group.coordinator.append.linger.ms=0
group.coordinator.threads=1
controller.quorum.append.linger.ms=0
log.initial.task.delay.ms={NEVER_MS}
metadata.log.max.snapshot.interval.ms=2000
log.cleaner.enable=false
num.io.threads=2
num.network.threads=1
background.threads=2
"""


@dataclass
class Layout:
    name: str
    brokers: list[int]
    # None on ZooKeeper.
    controllers: list[int]
    settings: str
    # Further settings by node.
    own: dict[int, str] = field(default_factory=dict)
    # With eligible leader replicas, the controller's min.insync.replicas overrides the brokers'.
    eligible_leader_replicas: bool = False
    transaction_version: int = 2
    group_version: int = 1

    @property
    def nodes(self) -> list[int]:
        return list(dict.fromkeys(self.controllers + self.brokers))

    @property
    def replicated(self) -> bool:
        return len(self.brokers) > 1


SINGLE = Layout("single", [1], [1], "controller.quorum.election.timeout.ms=100\nbroker.heartbeat.interval.ms=100\n", eligible_leader_replicas=True)

# The files disagree on every setting that either a broker or a controller might apply, so the answers show whose value counts.
OF_CONTROLLERS = "num.partitions=2\ndefault.replication.factor=3\nlog.retention.ms=700000000\nmessage.max.bytes=2000\nauto.create.topics.enable=false\n"
SEPARATE = Layout(
    "separate",
    [1, 2, 3],
    [11, 12],
    REPLICATED + QUORUM,
    {
        1: "broker.rack=a\nnum.partitions=3\ndefault.replication.factor=2\ndelete.topic.enable=false\nlog.retention.hours=100\n",
        2: "broker.rack=b\nnum.partitions=1\nmessage.max.bytes=500000\nunclean.leader.election.enable=true\noffset.metadata.max.bytes=100\n",
        3: "broker.rack=c\nmin.insync.replicas=2\ncompression.type=gzip\nmax.request.partition.size.limit=3\n",
        11: OF_CONTROLLERS,
        12: OF_CONTROLLERS,
    },
    transaction_version=1,
)

DEFAULTS = "num.partitions=2\ndefault.replication.factor=2\n"
ZOOKEEPER = Layout("zookeeper", [1, 2, 3], [], f"{REPLICATED}{DEFAULTS}zookeeper.session.timeout.ms=60000\n", transaction_version=0, group_version=0)
# The same brokers on KRaft. Kafka 4 has no ZooKeeper mode, so this shows what it answers where Kafka 3 answers otherwise.
ZOOKEEPER_ON_KRAFT = Layout("zookeeper-on-kraft", [1, 2, 3], [11], REPLICATED + QUORUM + DEFAULTS, transaction_version=0, group_version=0)

# Everyone may do everything until access.py has added its ACLs.
WITH_ACLS = "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer\nallow.everyone.if.no.acl.found=true\n"
AUTHORIZER = Layout("authorizer", [1], [11], QUORUM + WITH_ACLS)

LAYOUTS = {layout.name: layout for layout in (SINGLE, SEPARATE, ZOOKEEPER, AUTHORIZER)}
