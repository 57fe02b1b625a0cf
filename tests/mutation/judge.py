"""Plays the default conformance run on a mutant, skipping the stages that never execute the mutated function."""

import json
import os
import resource
import shlex
import tempfile
from abc import ABC, abstractmethod
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Any

from . import Failure, note
from .build import Work, digest
from .listing import Mutant
from .process import WALL_SECONDS, Ended, run
from .subjects import TIKV, Subject
from .switch import EXECUTED

KILLED = ("violated", "crashed", "hung", "unstarted")
OUTCOMES = (*KILLED, "inconclusive", "survived", "unreached")
WRITTEN = "written"
FUZZ = "fuzz"
# A search starts from what the generated tests of its kind reached, so they run together.
PARTS = {
    "live": ["search-live"],
    "quorums": ["generated-kraft", "generated-raft", "search-quorums"],
    "voters": ["generated-kraft-voters", "search-voters"],
    "clusters": ["generated-isr", "search-clusters"],
    "ensembles": ["generated-zab", "generated-zk-election", "generated-zk-controller", "search-ensembles"],
}
# A stage hangs if it takes this many times its usual CPU time, plus the grace.
SLOWDOWN = 4
GRACE_SECONDS = 1


@dataclass(frozen=True)
class Result:
    outcome: str
    stage: str = ""
    detail: str = ""
    # For a server: the violated clause, and the time until the verdict.
    clause: str = ""
    seconds: float = 0


class Results(ABC):
    """A judge's stored results. They hold for one build only."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        folder.mkdir(parents=True, exist_ok=True)

    def prepare(self) -> None:
        """Work that runs beside the first mutants, and must succeed for their results to count."""

    @abstractmethod
    def decide(self, mutant: Mutant) -> Result: ...

    def known(self, mutant: Mutant) -> Result | None:
        path = self.folder / f"{mutant.number}.json"
        return Result(**json.loads(path.read_text())) if path.exists() else None

    def judge(self, mutant: Mutant) -> Result:
        result = self.known(mutant) or self.decide(mutant)
        partial = self.folder / f"{mutant.number}.partial"
        partial.write_text(json.dumps(asdict(result)))
        partial.replace(partial.with_suffix(".json"))
        return result


@dataclass(frozen=True)
class Baseline:
    """A written case, the fuzzing of a core, or the parts for one kind of system, without a mutant."""

    stage: str
    ids: list[str]
    cpu_seconds: float
    functions: list[int]


def children_seconds() -> float:
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


def result_of(stage: str, ended: Ended) -> Result:
    if ended.code is None:
        return Result("hung", stage)
    if ended.code < 0 or ended.code == 101:
        return Result("crashed", stage, f"exit status {ended.code}")
    if ended.code not in (0, 1, 3):
        raise Failure(f"the suite does not start: {ended.stderr}")
    cases: list[dict[str, Any]] = json.loads(ended.stdout)["cases"]
    doubts = [case for case in cases if case["verdict"] == "inconclusive"]
    for case in [case for case in cases if case["violates"]] + doubts:
        found = case["failure"]["found"] if "failure" in case else case.get("because", "")
        outcome = "violated" if case["violates"] else "inconclusive"
        if "a panic" in found or "panicked at" in found:
            outcome = "crashed"
        return Result(outcome, stage if stage == WRITTEN else case["id"], f"{case['id']}: {found}")
    return Result("survived")


class Judge(Results):
    def __init__(self, work: Work, subject: Subject, seed: int, schedules: int | None) -> None:
        self.work, self.subject, self.seed, self.schedules = work, subject, seed, schedules
        super().__init__(work.folder / "results" / f"{subject.name}-{digest(work.binaries(subject))}-{seed}-{schedules or 'all'}")
        path = self.folder / "baselines.json"
        if not path.exists():
            path.write_text(json.dumps([asdict(one) for one in self.measure_all()]))
        self.baselines = [Baseline(**fields) for fields in json.loads(path.read_text())]

    def play(self, words: list[str], variables: dict[str, str], cpu_seconds: float = WALL_SECONDS) -> Ended:
        target = f"exec:{shlex.quote(str(self.work.adapter))}" if self.subject == TIKV else "reference"
        options = [f"--target={target}", "--fail-fast", "--shrink-runs=0", "--threads=1", "--json=-"]
        options.append(f"--seed={self.seed}")
        if self.schedules and any(word.startswith("search-") for word in words) and words != PARTS["live"]:
            options.append(f"--schedules={self.schedules}")
        return run([str(self.work.command), "conformance", *options, *words], variables, cpu_seconds)

    def measure_all(self) -> list[Baseline]:
        note(f"{self.subject.name}: recording which functions each stage executes")
        brief = self.play(["--search-time=1ms"], {})
        if brief.code not in (0, 3):
            raise Failure(f"the suite fails without a mutant: {result_of(WRITTEN, brief)}")
        parts = {part for ids in PARTS.values() for part in ids}
        cases = [case for case in json.loads(brief.stdout)["cases"] if case["id"] not in parts]
        ids = [case["id"] for case in cases if case["verdict"] != "skip"]
        if unknown := [one for one in ids if one.startswith(("generated-", "search-"))]:
            raise Failure(f"add {unknown} to PARTS in {__file__}")
        singles = [self.measure(FUZZ if one.startswith(f"{FUZZ}-") else WRITTEN, [one]) for one in ids]
        return singles + [self.measure(*part) for part in PARTS.items() if part[0] in self.subject.stages]

    def measure(self, stage: str, ids: list[str]) -> Baseline:
        with tempfile.NamedTemporaryFile("r") as executed:
            before = children_seconds()
            result = result_of(stage, self.play(ids, {EXECUTED: executed.name}))
            if result.outcome != "survived":
                raise Failure(f"the suite fails without a mutant: {result}")
            return Baseline(stage, ids, children_seconds() - before, sorted(set(map(int, executed))))

    def decide(self, mutant: Mutant) -> Result:
        worst = Result("unreached")
        for stage in [FUZZ, WRITTEN, *sorted(self.subject.stages, key=lambda kind: kind != self.subject.kind(mutant.file))]:
            reaching = [one for one in self.baselines if one.stage == stage and mutant.function in one.functions]
            if not reaching:
                continue
            limit = GRACE_SECONDS + SLOWDOWN * sum(one.cpu_seconds for one in reaching)
            ids = [name for one in reaching for name in one.ids]
            result = result_of(stage, self.play(ids, {self.subject.variable: str(mutant.number)}, limit))
            if result.outcome in KILLED:
                return result
            if worst.outcome != "inconclusive":
                worst = result
        return worst

    def fails_simulation(self, number: int, seeds: int) -> bool:
        """A second opinion for whoever labels a survivor. It is no part of the score."""
        command = [str(self.work.command), "simulate", "--threads=1", "--shrink-runs=0", f"--seeds={seeds}"]
        ended = run([*command, "--write", os.devnull], {self.subject.variable: str(number)}, WALL_SECONDS)
        if ended.code == 2:
            raise Failure(f"the simulation does not start: {ended.stderr}")
        return ended.code not in (0, 3)
