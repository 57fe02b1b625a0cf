#!/usr/bin/env python3
"""Prints the CPU time per state of the plain specifications and of the packed models, on one thread.

Every search is exhaustive and must hold. The two of a pair run in turns, and each turn gives one ratio.
"""

import argparse
import json
import shlex
import subprocess
import tempfile
from dataclasses import dataclass
from pathlib import Path

from checker import cpu_seconds
from figures import spread

# The arguments of `cargo spec` and of `highwater check`. A packed model's steps are coarser, so where the same bounds would
# leave it too few states to outweigh its start, it gets larger ones.
PAIRS = [
    ("kraft --epochs 3 --records 1", "kraft --epochs 3 --records 1 --messages 1"),
    ("kraft --changes 2", "kraft-voters --changes 2 --wipes 0"),
    ("isr", "isr --epochs 2 --records 1 --messages 1 --changes 2 --crashes 1 --unfence 1"),
    ("zookeeper --messages 2", "zk-controller --partitions 1 --messages 2"),
    ("zookeeper-recipe", "zk-election --offers 4"),
]


@dataclass
class Search:
    """One run, with its numbers of visited and generated states."""

    states: dict[str, int]
    cpu_seconds: float


def search(command: list[str]) -> Search:
    with tempfile.TemporaryDirectory() as folder:
        report, before = Path(folder, "report.json"), cpu_seconds()
        try:
            done = subprocess.run([*command, "--threads", "1", "--json", str(report)], capture_output=True, text=True, check=False)
        except OSError as error:
            raise SystemExit(f"FAILED: cannot run {command[0]}: {error.strerror}") from error
        if done.returncode != 0 or not report.exists():
            raise SystemExit(f"FAILED: no pass from {shlex.join(command)} (exit code {done.returncode})\n{done.stdout}{done.stderr}")
        runs = json.loads(report.read_text())["runs"]
    return Search({kind: sum(run[kind] for run in runs) for kind in ("unique", "generated")}, cpu_seconds() - before)


def compared(turns: list[tuple[Search, Search]], kind: str) -> list[str]:
    """The cells for both costs per state of this kind, and for their ratio."""
    plain, packed = ([1e6 * run.cpu_seconds / run.states[kind] for run in side] for side in zip(*turns, strict=True))
    return [spread(plain), spread(packed), spread([one / other for one, other in zip(plain, packed, strict=True)])]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("spec", help="what `cargo spec` builds: target/release/examples/spec")
    parser.add_argument("highwater", help="a release build of the highwater command")
    parser.add_argument("--runs", type=int, default=3, help="runs of each, in turns (default: 3)")
    options = parser.parse_args()
    if options.runs < 1:
        parser.error("--runs must be at least 1")
    check = [options.highwater, "check", "--search", "safety", "--no-abstraction"]
    print("| model | states, plain | packed | µs per visited state, plain | packed | ratio | µs per generated state, plain | packed | ratio |")
    print("|---" * 9 + "|")
    for plain, packed in PAIRS:
        turns = [(search([options.spec, *plain.split()]), search([*check, *packed.split()])) for _ in range(options.runs)]
        states = [f"{run.states['unique']:,}" for run in turns[0]]
        cells = [f"`{packed.split()[0]}`", *states, *compared(turns, "unique"), *compared(turns, "generated")]
        print(f"| {' | '.join(cells)} |", flush=True)


if __name__ == "__main__":
    main()
