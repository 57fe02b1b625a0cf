"""What is mutated, and the rule that leaves out code that is not protocol logic."""

import re
from dataclasses import dataclass

# Functions that only format or hash a value.
PRESENTATION = re.compile(r"\b(Display|Debug|Error|Hash) for |::describe$")
# In a server, also those that only log, count or assert.
UNSEEN = re.compile(PRESENTATION.pattern + r"|(^|::)(describe|report|assert|metrics|status)(_\w+)?$")
# Tests, switches and assertions; configuration; errors, metrics and views for operators.
UNSEEN_FILES = r"tests\.rs$|/(flaws|rules|invariants|invalid|configs?|topic_config|settings|error|damage|metrics)(\.rs$|/)"


@dataclass(frozen=True)
class Subject:
    name: str
    # The crates, each with its source folder.
    packages: dict[str, str]
    # Path prefixes, each with the kind of system that exercises it most directly, or with the part of a server.
    kinds: dict[str, str]
    # The searches that apply to it, as `judge.PARTS` names them.
    stages: tuple[str, ...]
    excluded_files: str
    # The environment variable that switches a mutant on.
    variable: str
    excluded_functions: re.Pattern[str] = PRESENTATION
    # The share of clause-breaking mutants that must be killed; for a server, of those that a client can see.
    minimum: float = 0.98
    # For a server: its file in conformance/launch, its workload, and the sizes of the development and held-out samples.
    launch: str = ""
    workload: str = ""
    samples: tuple[int, int] = (0, 0)
    # How many simulated clusters have about as much time under faults as a default run on two cores.
    clusters: int = 0

    def kind(self, file: str) -> str | None:
        return next((kind for prefix, kind in self.kinds.items() if file.startswith(prefix)), None)

    def selection(self) -> list[str]:
        """The arguments that make cargo select its crates."""
        return [f"--package={package}" for package in self.packages]

    def includes(self, file: str, function: str) -> bool:
        excluded = re.search(self.excluded_files, file) or self.excluded_functions.search(function)
        return self.kind(file) is not None and not excluded


REFERENCE = Subject(
    name="reference",
    packages={f"highwater-core-{side}": f"reference/core/{side}/src" for side in ("kafka", "zookeeper")},
    kinds={
        "reference/core/kafka/src/quorum/membership.rs": "voters",
        "reference/core/kafka/src/quorum/": "quorums",
        "reference/core/kafka/src/partition/": "clusters",
        "reference/core/kafka/src/controller/": "clusters",
        "reference/core/zookeeper/src/zab/": "ensembles",
    },
    stages=("quorums", "voters", "clusters", "ensembles"),
    excluded_files=r"/(flaws|rules|invariants|error|config|configs|topic_config)\.rs$|/record/",
    variable="HIGHWATER_MUTANT",
)

TIKV = Subject(
    name="tikv",
    packages={"raft": "src"},
    kinds={"src/": "live"},
    stages=("live", "quorums"),
    excluded_files=r"/(lib|errors|config|status|storage)\.rs$",
    variable="HIGHWATER_TIKV_MUTANT",
)

BROKER = Subject(
    name="broker",
    packages={"highwater-core-kafka": "reference/core/kafka/src"}
    | {f"highwater-{name}": f"reference/{name}/src" for name in ("log", "quorum", "node", "server")},
    kinds={f"reference/core/kafka/src/{name}/": name for name in ("controller", "group", "partition", "producer", "quorum", "transaction")}
    | {f"reference/{name}/src/": name for name in ("log", "node", "server")}
    | {"reference/core/kafka/src/log_view.rs": "log", "reference/quorum/src/log/": "quorum", "reference/quorum/src/kafka/": "quorum"},
    stages=(),
    excluded_files="|".join(
        [
            UNSEEN_FILES,
            r"/(view|trace|reconfigure|alter_configs|acls|(update_)?features|describe_\w+)\.rs$",
            # Not in the launch file's broker: ZooKeeper mode, several directories, the simulation, the client's assignors.
            r"/zookeeper|/join/|/spread\.rs$|/log/future|/(log_)?directories\.rs$|/assign_replicas|/simulated/|/shared/|/group/assign/",
            # Nor does it authenticate, authorize or limit its clients.
            r"/authorizer/|/(authentication|sasl|scram_credentials|security|principal|denied|requester|(client_)?quotas)\.rs$",
            # For data directories that Kafka or an earlier version wrote.
            r"/(foreign|overwritten|unidentified|kept)\.rs$",
        ]
    ),
    variable="HIGHWATER_SERVER_MUTANT",
    excluded_functions=UNSEEN,
    minimum=0.9,
    launch="reference.toml",
    workload="workload-kafka",
    samples=(60, 120),
    clusters=12,
)

COORDINATION = Subject(
    name="coordination",
    packages={"highwater-core-zookeeper": "reference/core/zookeeper/src"}
    | {f"highwater-{name}": f"reference/{name}/src" for name in ("ensemble", "coordination")},
    kinds={
        "reference/core/zookeeper/src/coordination/": "coordination",
        "reference/core/zookeeper/src/zab/": "zab",
        "reference/ensemble/src/": "ensemble",
        "reference/coordination/src/": "server",
    },
    stages=(),
    excluded_files=UNSEEN_FILES + r"|/words/|/(stats|digest)\.rs$",
    variable=BROKER.variable,
    excluded_functions=UNSEEN,
    minimum=0.9,
    launch="coordination.toml",
    workload="workload-zookeeper",
    samples=(30, 60),
    clusters=16,
)

# They share one build.
SERVERS = (BROKER, COORDINATION)
SUBJECTS = {subject.name: subject for subject in (REFERENCE, TIKV, *SERVERS)}
