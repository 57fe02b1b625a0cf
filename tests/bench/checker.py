#!/usr/bin/env python3
"""Runs `check` in two builds of Highwater, requires equal bounds and verdicts, and prints how much faster the second is.

The second build may run more searches than the first. Their time counts against it.
"""

import argparse
import json
import resource
import shlex
import statistics
import subprocess
import time
from dataclasses import dataclass
from typing import Any


@dataclass
class Check:
    """One run of `check`, with its searches by model, kind and bounds."""

    searches: dict[tuple[str, str, str], dict[str, Any]]
    seconds: float
    cpu_seconds: float


def cpu_seconds() -> float:
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


def check(binary: str, arguments: list[str]) -> Check:
    command = [binary, "check", *arguments, "--json", "-"]
    began, cpu_before = time.monotonic(), cpu_seconds()
    try:
        done = subprocess.run(command, stdout=subprocess.PIPE, text=True, check=False)
    except OSError as error:
        raise SystemExit(f"FAILED: cannot run {binary}: {error.strerror}; give the path of a highwater command") from error
    if done.returncode not in (0, 1):
        raise SystemExit(f"FAILED: exit code {done.returncode} from {shlex.join(command)}")
    searches = {(run["model"], run["search"], json.dumps(run["bounds"], sort_keys=True)): run for run in json.loads(done.stdout)["runs"]}
    return Check(searches, time.monotonic() - began, cpu_seconds() - cpu_before)


def verdicts(search: dict[str, Any]) -> set[tuple[str, str, int | None]]:
    return {("the search", search["verdict"], None)} | {(each["name"], each["verdict"], each.get("steps")) for each in search["properties"]}


def require_agreement(old: Check, new: Check) -> None:
    for key, search in old.searches.items():
        if key not in new.searches:
            raise SystemExit(f"FAILED: the second build does not run {' '.join(key)}")
        if missing := verdicts(search) - verdicts(new.searches[key]):
            raise SystemExit(f"FAILED: in {' '.join(key)} only the first build reports {sorted(missing)}")


def compared(old: list[float], new: list[float]) -> str:
    """The cells for two medians with their ranges, and their ratio."""
    cells = [f"{statistics.median(times):.1f} ({min(times):.1f} to {max(times):.1f})" if times else "" for times in (old, new)]
    return " | ".join([*cells, f"{statistics.median(old) / statistics.median(new):.1f}" if old else ""])


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("old", help="the first highwater command")
    parser.add_argument("new", help="the second")
    parser.add_argument("--runs", type=int, default=3, help="runs of each, in turns (default: 3)")
    parser.add_argument("--check", type=shlex.split, default=[], metavar="ARGUMENTS", help="arguments for check, as one string")
    options = parser.parse_args()
    if options.runs < 1:
        parser.error("--runs must be at least 1")
    old: list[Check] = []
    new: list[Check] = []
    for _ in range(options.runs):
        old.append(check(options.old, options.check))
        new.append(check(options.new, options.check))
        require_agreement(old[-1], new[-1])
    print("| search | states, old | new | seconds, old | new | speed-up |\n|---|---|---|---|---|---|")
    for key in new[0].searches:
        states = [f"{runs[0].searches[key]['unique']:,}" if key in runs[0].searches else "" for runs in (old, new)]
        before, after = ([run.searches[key]["seconds"] for run in runs if key in run.searches] for runs in (old, new))
        print(f"| {key[0]} {key[1]} | {' | '.join(states)} | {compared(before, after)} |")
    print(f"| all | | | {compared([run.seconds for run in old], [run.seconds for run in new])} |")
    print(f"| all, CPU time | | | {compared([run.cpu_seconds for run in old], [run.cpu_seconds for run in new])} |")


if __name__ == "__main__":
    main()
