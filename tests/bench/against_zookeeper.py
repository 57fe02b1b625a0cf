#!/usr/bin/env python3
"""Runs three of our servers and three of ZooKeeper's in turn, with the same client. Measures startup, memory, creates, sets and gets per second, and the time from SIGKILL of the leader to
the next successful write.

    against_zookeeper.py [--json FILE] WORK LIB LOAD ROUNDS COMMAND…    LOAD: the example `load` of reference/coordination; COMMAND: `highwater coordination`, with any flags
"""

import json
import os
import platform
import statistics
import subprocess
import sys
import time
from pathlib import Path

sys.path.insert(0, str(Path(__file__).parent.parent / "zookeeper"))

from kazoo.exceptions import KazooException, NodeExistsError  # noqa: E402
from launched import TIED  # noqa: E402
from launched_ensemble import LaunchedEnsemble  # noqa: E402
from mixed import client  # noqa: E402


def measure(work, lib, load, command, kind):
    found = {}
    with LaunchedEnsemble(work, kind, command, lib) as ensemble:
        began = time.monotonic()
        ensemble.start()
        ensemble.leader()
        found["start, s"] = time.monotonic() - began
        found["memory idle, MB"] = ensemble.memory_mb()
        told = subprocess.run([*TIED, load, ensemble.hosts(), "30000"], capture_output=True, text=True, check=True)
        for line in told.stdout.splitlines():
            act, rate, *_ = line.split()
            found[f"{act.lower()}, 1/s"] = float(rate)
        found["memory after load, MB"] = ensemble.memory_mb()
        leader = ensemble.leader()
        writer = client(ensemble.hosts(*(server for server in ensemble.pids if server != leader)), timeout=20.0)
        writer.create("/before")
        began = time.monotonic()
        ensemble.kill(leader)
        while True:
            try:
                writer.create("/after")
                break
            except NodeExistsError:
                break
            except KazooException:
                continue
        found["write after the leader's end, s"] = time.monotonic() - began
        writer.stop()
        writer.close()
    return found


def main():
    report = Path(sys.argv[2]) if sys.argv[1:2] == ["--json"] else None
    work, lib, load, rounds, *command = sys.argv[3 if report else 1:]
    results = {"zookeeper": [], "ours": []}
    for _ in range(int(rounds)):
        for kind, found in results.items():
            found.append(measure(work, lib, load, command, kind))
            print(kind, {what: round(value, 3) for what, value in found[-1].items()}, flush=True)
    cpu = next((line.split(": ")[1] for line in open("/proc/cpuinfo") if line.startswith("model name")), "?").strip()
    print(f"\n{cpu}, {os.cpu_count()} cores for servers and client, Linux {platform.release()}; median of {rounds}\n")
    print("| | ZooKeeper 3.9.5 | Highwater |\n|---|---|---|")
    figures = {}
    for what in results["ours"][0]:
        middle = [statistics.median(each[what] for each in results[kind]) for kind in ("zookeeper", "ours")]
        print(f"| {what} | {middle[0]:.{0 if middle[0] > 20 else 2}f} | {middle[1]:.{0 if middle[1] > 20 else 2}f} |")
        figures[what] = dict(zip(("zookeeper", "highwater"), middle))
    if report:
        report.write_text(json.dumps(figures))


if __name__ == "__main__":
    main()
