"""Judges a mutant of a server by what clients see: on real processes through a launch file, or on simulated ones."""

import hashlib
import json
import os
import resource
import tempfile
import threading
import time
from dataclasses import asdict, dataclass, replace
from pathlib import Path
from typing import Any

from . import Failure, note
from .build import Work, digest
from .judge import KILLED, Result, Results
from .listing import Mutant
from .process import MEMORY_BYTES, Ended, watch
from .subjects import Subject
from .switch import EXECUTED

# The start of the node's command in a launch file. Its other commands keep the unmutated program.
COMMAND = 'command = ["{{program}}"'
# A mutant may write without end.
FILE_BYTES = 1 << 30
# A simulated run is limited by its CPU time, and may take this many times longer by the clock.
LOAD_MAX = 20
LIMITED = ["prlimit", f"--data={MEMORY_BYTES}", f"--fsize={FILE_BYTES}", "--core=0"]


@dataclass(frozen=True)
class Run:
    """What the suite is asked to do with each mutant."""

    # None in simulation.
    launch: Path | None
    # Options and parts, for `highwater conformance`.
    words: list[str]
    limit_seconds: int


def isolated(command: list[str]) -> list[str]:
    """In namespaces of its own. Its ports meet no other run's, and all its processes end with it."""
    user = ["--map-root-user"] if os.geteuid() else []
    namespaces = ["--net", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc"]
    # The shell stays as process 1, which reaps orphans.
    return ["unshare", *user, *namespaces, "bash", "-c", 'ip link set lo up || exit 2; "$@"; exit', "bash", *command]


def verdict(ended: Ended, seconds: float, is_simulated: bool) -> Result:
    """Only the suite's own verdict kills. Running out of time, or a crash of the suite, is no verdict."""
    if ended.code == 2:
        return Result("unstarted", "start", ended.stderr.strip()[-2000:], seconds=seconds)
    if ended.code not in (0, 1, 3) or not ended.stdout.startswith("{"):
        cause = "out of time" if ended.code is None else f"exit status {ended.code}: {ended.stderr.strip()[-2000:]}"
        return Result("inconclusive", "", cause, seconds=seconds)
    cases: list[dict[str, Any]] = json.loads(ended.stdout)["cases"]
    # The target `reference` always opens, so a simulated cluster that does not start shows only here.
    if is_simulated and len(cases) == 1 and (because := cases[0].get("because") or "").startswith("the target is broken"):
        return Result("unstarted", "start", because, seconds=seconds)
    doubts = [case for case in cases if case["verdict"] == "inconclusive"]
    for case in [case for case in cases if case["violates"]] + doubts:
        failure = case.get("failure") or {}
        clause = failure.get("invariant") or " ".join(case.get("clauses", []))
        found = failure.get("found") or case.get("because", "")
        return Result("violated" if case["violates"] else "inconclusive", case["id"], found, clause, seconds)
    return Result("survived", seconds=seconds) if ended.code == 0 else Result("inconclusive", "", "nothing was played", seconds=seconds)


def mutated_launch(launch: Path, text: str, servers: Path, variables: dict[str, str]) -> str:
    """The text of a launch file, with the mutated program as its node. Only the node gets the variables."""
    if text.count(COMMAND) != 1:
        raise Failure(f"{launch}: expected one line that starts with {COMMAND}")
    # `highwater` raises its own limit on open files.
    files = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    limited = ["env", *map("=".join, variables.items()), *LIMITED, f"--nofile={files}", str(servers)]
    return text.replace(COMMAND, f"command = {json.dumps(limited)[:-1]}").replace("{{here}}", str(launch.resolve().parent))


class ServerJudge(Results):
    def __init__(self, work: Work, subject: Subject, run: Run, real: "ServerJudge | None" = None) -> None:
        """`real` judges the mutants on which a simulation gives no verdict."""
        self.work, self.subject, self.run, self.real = work, subject, run, real
        # Read once: after an edit that the suite refuses, every mutant would count as killed.
        self.launch_text = run.launch.read_text() if run.launch else ""
        text = mutated_launch(run.launch, self.launch_text, work.servers, {}) if run.launch else ""
        asked = hashlib.sha256(repr((text, run.words, run.limit_seconds, bool(real))).encode()).hexdigest()[:8]
        super().__init__(work.folder / "results" / f"{subject.name}-{digest(work.binaries(subject))}-{asked}")
        self.measuring = threading.Lock()
        self.false_alarm: Failure | None = None

    def suite(self, name: str, variables: dict[str, str], scratch: str | None) -> Ended:
        """Runs the suite with these variables for the servers. Without a scratch directory, its output is shown."""
        options, own = (["--shrink-runs=0", "--json=-"], {"TMPDIR": scratch}) if scratch else ([], {})
        suite, limit = [str(self.work.command), "conformance", "--fail-fast", *options, *self.run.words], self.run.limit_seconds
        if not self.run.launch:
            return watch([*LIMITED, *suite, "--target=reference", "--threads=1"], variables | own, LOAD_MAX * limit, limit, scratch, not scratch)
        launch = self.folder / f"{name}.toml"
        launch.write_text(mutated_launch(self.run.launch, self.launch_text, self.work.servers, variables))
        return watch(isolated([*suite, f"--target=launch:{launch}"]), own, limit, None, scratch, not scratch)

    def play(self, name: str, variables: dict[str, str]) -> Result:
        """Keeps the suite's output as NAME.log."""
        with tempfile.TemporaryDirectory(prefix="mutant-") as scratch:
            began = time.monotonic()
            ended = self.suite(name, variables, scratch)
            seconds = round(time.monotonic() - began, 1)
        (self.folder / f"{name}.log").write_text(ended.stderr + ended.stdout)
        return verdict(ended, seconds, not self.run.launch)

    def show(self, mutant: Mutant) -> int:
        """Plays one mutant with the suite's usual output, and returns its exit code. Stores no result."""
        code = self.suite(str(mutant.number), {self.subject.variable: str(mutant.number)}, None).code
        if code is None:
            raise Failure(f"no verdict within {self.run.limit_seconds} s; raise --limit")
        return code

    def baseline(self) -> set[int]:
        """The functions that a run without a mutant executes. That run must raise no alarm."""
        path = self.folder / "baseline.json"
        with self.measuring:
            if self.false_alarm:
                raise self.false_alarm
            if not path.exists():
                with tempfile.NamedTemporaryFile("r") as executed:
                    result = self.play("baseline", {EXECUTED: executed.name})
                    functions = sorted(set(map(int, executed)))
                note("without a mutant: " + ("holds" if result.outcome == "survived" else f"{result.outcome} {result.stage}: {result.detail}"))
                if result.outcome in KILLED or result.outcome != "survived" and not result.stage:
                    self.false_alarm = Failure(f"the suite fails without a mutant; see {self.folder / 'baseline.log'}")
                    raise self.false_alarm
                path.write_text(json.dumps({"result": asdict(result), "functions": functions}))
            return set(json.loads(path.read_text())["functions"])

    def unmutated(self) -> str:
        """The baseline's outcome, without which kills could be false alarms."""
        path = self.folder / "baseline.json"
        if not path.exists():
            raise Failure("the run without a mutant has not passed, so no result counts; repeat the command without --report")
        result = Result(**json.loads(path.read_text())["result"])
        outcome = "holds" if result.outcome == "survived" else f"{result.stage} is inconclusive"
        return f"{outcome}, after {result.seconds:.0f} s"

    def prepare(self) -> None:
        self.baseline()

    def decide(self, mutant: Mutant) -> Result:
        # A planted bug may need a fault that the baseline happened not to draw.
        is_reached = mutant.planted or mutant.function in self.baseline()
        result = self.play(str(mutant.number), {self.subject.variable: str(mutant.number)}) if is_reached else Result("unreached")
        # A server that spins or aborts takes the simulation with it, and some code runs only with real files and sockets.
        if self.real and result.outcome in ("inconclusive", "unreached"):
            self.real.prepare()
            if (real := self.real.judge(mutant)).outcome != "unreached":
                return replace(real, stage=f"{real.stage} on real processes".strip())
        return result
