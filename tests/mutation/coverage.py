"""Lists the code of a server that a run never executes, and the conditions that go only one way. A bug there is never found."""

import os
import re
import shutil
import subprocess
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path

from . import ROOT, Failure, note
from .build import Work, output
from .operators import Source, rust_parser
from .sampled import PACKAGE, PACKAGES, copy_workspace
from .server_judge import ServerJudge

# Nodes are killed, so their counters must be in a mapped file, which needs the last flag.
FLAGS = ["-Cinstrument-coverage", "-Zcoverage-options=condition", "-Cllvm-args=-runtime-counter-relocation"]


def build_instrumented(work: Work) -> None:
    tree, target = work.folder / "tree", work.folder / "target"
    copy_workspace(tree)
    note(f"building in {tree}")
    settings = (f"rustflags={FLAGS}", "opt-level=1", "codegen-units=4")
    options = [f"--config=profile.release.package.{name}.{setting}" for name in (PACKAGE, *PACKAGES) for setting in settings]
    command = [os.environ.get("CARGO", "cargo"), "-Zprofile-rustflags", "build", "--quiet", "--release", f"--package={PACKAGE}", *options]
    # Both -Z options are unstable.
    subprocess.run(command, cwd=tree, env=os.environ | {"CARGO_TARGET_DIR": str(target), "RUSTC_BOOTSTRAP": "1"}, check=True)
    shutil.copy(target / "release" / PACKAGE, work.servers)


def llvm_tool(name: str) -> str:
    """The format of the counters changes with LLVM's major version."""
    major = output(["rustc", "--version", "--verbose"], ROOT).partition("LLVM version: ")[2].partition(".")[0]
    own = Path(output(["rustc", "--print=target-libdir"], ROOT).strip()).with_name("bin") / name
    for path in filter(None, map(shutil.which, (str(own), f"{name}-{major}", name))):
        if re.search(rf"version {major}\.", subprocess.run([path, "--version"], capture_output=True, text=True, check=False).stdout):
            return path
    raise Failure(f"--coverage needs {name} of LLVM {major}; run `rustup component add llvm-tools`")


@dataclass
class Counts:
    """By line: how often it ran, and how often each of its conditions was true and then false."""

    lines: dict[int, int] = field(default_factory=dict)
    outcomes: dict[int, list[int]] = field(default_factory=dict)

    def gap(self, line: int) -> str:
        if self.lines.get(line) == 0:
            return "never run"
        outcomes = self.outcomes.get(line, [])
        pairs = enumerate(zip(outcomes[::2], outcomes[1::2]), 1)
        return ", ".join(f"condition {place} never {'false' if true else 'true'}" for place, (true, false) in pairs if not (true and false))


def parse_lcov(text: str) -> Iterator[tuple[Path, Counts]]:
    for record in text.split("end_of_record")[:-1]:
        counts = Counts({int(line): int(count) for line, count in re.findall(r"^DA:(\d+),(\d+)", record, re.MULTILINE)})
        for line, count in re.findall(r"^BRDA:(\d+),\d+,\d+,(\d*)", record, re.MULTILINE):
            counts.outcomes.setdefault(int(line), []).append(int(count or 0))
        yield Path(record.partition("SF:")[2].splitlines()[0]), counts


def measure(judge: ServerJudge) -> str:
    """Returns the counts in LCOV's format. Those of a run that did not hold are not kept, since it may have ended early."""
    raw, merged = judge.folder / "counters", judge.folder / "counters.profdata"
    if not merged.exists():
        shutil.rmtree(raw, ignore_errors=True)
        result = judge.play("coverage", {"LLVM_PROFILE_FILE": f"{raw}/%c%p.profraw"})
        if result.outcome != "survived":
            raise Failure(f"the run is {result.outcome}: {result.detail}; see {judge.folder / 'coverage.log'}")
        # A node that is killed as it starts leaves half a file.
        output([llvm_tool("llvm-profdata"), "merge", "--failure-mode=all", f"--output={merged}", str(raw)], ROOT)
        shutil.rmtree(raw)
    return output([llvm_tool("llvm-cov"), "export", "--format=lcov", f"--instr-profile={merged}", str(judge.work.servers)], ROOT)


def report_coverage(judge: ServerJudge, parts: list[str]) -> None:
    """Covers the functions that have mutants, in the files whose paths contain one of `parts`."""
    parser, tree = rust_parser(judge.work.folder), judge.work.folder / "tree"
    lines: list[int] = []
    outcomes: list[int] = []
    for path, counts in parse_lcov(measure(judge)):
        file = os.path.relpath(path, tree)
        if not judge.subject.kind(file) or not any(part in file for part in parts):
            continue
        source = Source(parser, file, tree)
        texts = source.bytes.decode().split("\n")
        for name, function in source.functions:
            if judge.subject.includes(file, name):
                own = range(function.start_point.row + 1, function.end_point.row + 2)
                counted = [counts.lines[line] for line in own if line in counts.lines]
                lines += counted
                outcomes += [count for line in own for count in counts.outcomes.get(line, [])]
                if counted and not any(counted):
                    print(f"{file}:{own[0]} {name}: never called")
                    continue
                for line in filter(counts.gap, own):
                    print(f"{file}:{line} {name}: {counts.gap(line)}: {texts[line - 1].strip()}")
    if not lines:
        raise Failure("--files leaves no code")
    for what, found in (("lines", lines), ("outcomes of conditions", outcomes)):
        reached = sum(map(bool, found))
        print(f"{what}: {reached} of {len(found)} = {reached / max(len(found), 1):.1%}")
