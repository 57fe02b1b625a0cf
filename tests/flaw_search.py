#!/usr/bin/env python3
"""Looks for each safety flaw of the reference with the written cases off. specs/search.md has the method and the results."""

import argparse
import json
import re
import resource
import signal
import statistics
import subprocess
import sys
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
KINDS = {
    "quorum": "quorums",
    "partition": "clusters",
    "controller": "clusters",
    "zab": "ensembles",
    "coordination": "ensembles",
}
MODELS = {"quorums": ["kraft", "raft"], "voters": ["kraft-voters"], "clusters": ["isr"], "ensembles": ["zab", "zk-controller"]}
# These count against the score. A sample only guards against regressions, so it leaves them out.
KNOWN_SURVIVORS = {"B15", "C30", "E06"}
KILLED_MIN = 0.95
SPEED_MIN = 10


def safety_flaws() -> dict[str, str]:
    """Each safety flaw, with the kind of system that has it."""
    flaws = {
        flaw: "voters" if flaw.startswith("F") else kind
        for core, kind in KINDS.items()
        for flaw in re.findall(r'id: "(\w+)"', next(ROOT.glob(f"reference/core/*/src/{core}/flaws.rs")).read_text())
    }
    for line in (ROOT / "conformance/not-safety.txt").read_text().splitlines():
        if line and not line.startswith("#") and flaws.pop(line.split()[0], None) is None:
            sys.exit(f"conformance/not-safety.txt: the reference has no such flaw: {line}")
    return dict(sorted(flaws.items()))


def cpu_seconds() -> float:
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


def hunt(binary: str, flaw: str, words: list[str], limit: int) -> tuple[str | None, float]:
    """Returns which part fails and how, if one does within `limit` CPU seconds, and the CPU seconds used."""
    command = [binary, "conformance", "--target", "reference", "--flaw", flaw, "--threads", "1", "--shrink-runs", "0", "--json", "-", *words]
    began = cpu_seconds()
    result = subprocess.run(
        command, capture_output=True, text=True, check=False, preexec_fn=lambda: resource.setrlimit(resource.RLIMIT_CPU, (limit, limit))
    )
    used = cpu_seconds() - began
    if -result.returncode in (signal.SIGKILL, signal.SIGXCPU):
        return None, used
    if result.returncode not in (0, 1, 3):
        sys.exit(f"{' '.join(command)} ended with {result.returncode}: {result.stderr.strip()}")
    for case in json.loads(result.stdout)["cases"]:
        if case["violates"]:
            return f"{case['id']}: {case['failure'].get('invariant') or case['failure']['found'][:60]}", used
    return None, used


def kill(binary: str, flaws: dict[str, str], seed: str) -> bool:
    killed = 0
    for flaw, kind in flaws.items():
        parts = [f"generated-{model}" for model in MODELS[kind]] + [f"search-{kind}"]
        how, used = hunt(binary, flaw, ["--seed", seed, "--fail-fast", *parts], 600)
        killed += how is not None
        print(f"{flaw:5} {used:6.2f} s  {how or 'SURVIVES'}", flush=True)
    print(f"{killed} of {len(flaws)} safety flaws are killed; the minimum is {KILLED_MIN:.0%}")
    return killed >= KILLED_MIN * len(flaws)


def race(binary: str, old: str, flaws: dict[str, str], seed: str, limit: int) -> bool:
    """A random run that finds nothing counts with its limit, and a search that finds nothing as 0, so the median is a lower bound."""
    ratios = []
    for flaw, kind in flaws.items():
        if kind in ("ensembles", "voters"):  # --random has neither.
            continue
        found, slow = hunt(old, flaw, ["--seed", seed, "--random", "1000000000", "--of", kind], limit)
        if slow <= 1:
            continue
        how, fast = hunt(binary, flaw, ["--seed", seed, "--search-time", "1h", f"search-{kind}"], limit)
        ratios.append(slow / fast if how else 0)
        print(f"{flaw:5} random {'' if found else '>'}{slow:.2f} s, search {'' if how else '>'}{fast:.2f} s", flush=True)
    if not ratios:
        sys.exit("--random finds each of these flaws within a second, so there is nothing to compare")
    print(f"median over {len(ratios)} flaws: at least {statistics.median(ratios):.1f} times sooner; the minimum is {SPEED_MIN}")
    return statistics.median(ratios) >= SPEED_MIN


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("highwater", help="a build with --features flaws")
    parser.add_argument("--against", metavar="OLD", help="instead, compare the time to a first failure with --random of this build")
    parser.add_argument("--limit", type=int, default=10, help="CPU seconds for one flaw in that comparison")
    parser.add_argument("--every", type=int, default=1, metavar="N", help="take every Nth flaw, without the known survivors")
    parser.add_argument("--seed", default="1")
    options = parser.parse_args()
    flaws = dict(list(safety_flaws().items())[:: options.every])
    if options.every > 1:
        flaws = {flaw: kind for flaw, kind in flaws.items() if flaw not in KNOWN_SURVIVORS}
    if options.against:
        sys.exit(0 if race(options.highwater, options.against, flaws, options.seed, options.limit) else 1)
    sys.exit(0 if kill(options.highwater, flaws, options.seed) else 1)


if __name__ == "__main__":
    main()
