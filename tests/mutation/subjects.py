"""What is mutated, and the rule that leaves out code that is not protocol logic."""

import re
from dataclasses import dataclass

# Functions that only format or hash a value.
PRESENTATION = re.compile(r"\b(Display|Debug|Error|Hash) for |::describe$")


@dataclass(frozen=True)
class Subject:
    name: str
    # The crates, each with its source folder.
    packages: dict[str, str]
    # Path prefixes, each with the kind of system that exercises it most directly.
    kinds: dict[str, str]
    # The searches that apply to it, as `judge.PARTS` names them.
    stages: tuple[str, ...]
    excluded_files: str
    # The environment variable that switches a mutant on.
    variable: str

    def kind(self, file: str) -> str | None:
        return next((kind for prefix, kind in self.kinds.items() if file.startswith(prefix)), None)

    def selection(self) -> list[str]:
        """The arguments that make cargo select its crates."""
        return [f"--package={package}" for package in self.packages]

    def includes(self, file: str, function: str) -> bool:
        excluded = re.search(self.excluded_files, file) or PRESENTATION.search(function)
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

SUBJECTS = {subject.name: subject for subject in (REFERENCE, TIKV)}
