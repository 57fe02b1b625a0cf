#!/usr/bin/env python3
"""Compares three of our servers with three of ZooKeeper's, which are warmed up first. Both stay up and take turns under the same client.

Measures start-up, memory, creates, sets and gets per second, CPU time, and the time from SIGKILL of the leader to the next successful write.
"""

import argparse
import contextlib
import sys
import time
from pathlib import Path

sys.path.append(str(Path(__file__).parent.parent / "zookeeper"))

from figures import HIGHWATER, Figures  # noqa: E402
from kazoo.exceptions import KazooException, NodeExistsError  # noqa: E402
from launched_cluster import run  # noqa: E402
from launched_ensemble import LaunchedEnsemble  # noqa: E402
from mixed import client  # noqa: E402


def load(figures: Figures, name: str, ensemble: LaunchedEnsemble, arguments: argparse.Namespace, is_measured: bool) -> None:
    with figures.attempt(f"{name}, load"):
        before = ensemble.processor_s()
        lines = run([arguments.load, ensemble.hosts(), str(arguments.znodes)]).splitlines()
        found = {f"{act.lower()}s a second": float(rate) for act, rate, *_ in map(str.split, lines)}
        found["servers' CPU µs per request"] = (ensemble.processor_s() - before) * 1e6 / arguments.znodes / len(lines)
        for figure, value in found.items():
            if name == "zookeeper":
                figures.trend(name, figure, value, is_measured)
            if is_measured:
                figures.add(name, figure, value)


def fail_over(ensemble: LaunchedEnsemble, turn: int) -> float:
    """Restarts the server that the last turn killed, and kills the leader."""
    for server in ensemble.ports.keys() - ensemble.pids.keys():
        ensemble.start(server)
    leader = ensemble.leader()
    writer = client(ensemble.hosts(*(server for server in ensemble.pids if server != leader)), timeout=20.0)
    writer.create(f"/before-{turn}")
    began = time.monotonic()
    ensemble.kill(leader)
    while True:
        try:
            writer.create(f"/after-{turn}")
            break
        except NodeExistsError:
            break
        except KazooException:
            continue
    took = time.monotonic() - began
    writer.stop()
    writer.close()
    return took


def parse() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--warm-up", type=int, default=60, metavar="SECONDS", help="of ZooKeeper (default: 60)")
    parser.add_argument("--znodes", type=int, default=30_000, help="that each round creates, sets and gets (default: 30000)")
    parser.add_argument("--markdown", type=Path, metavar="FILE", help="keep the tables there as they grow")
    parser.add_argument("--json", type=Path, metavar="FILE", help="likewise, the medians")
    parser.add_argument("work", help="a directory for data")
    parser.add_argument("lib", help="the directory of ZooKeeper's jars")
    parser.add_argument("load", help="the example `load` of reference/coordination")
    parser.add_argument("rounds", type=int)
    parser.add_argument("command", nargs=argparse.REMAINDER, help="`highwater coordination`, with any flags")
    arguments = parser.parse_args()
    if not arguments.command or min(arguments.rounds, arguments.znodes) < 1:
        parser.error("expected a command, and at least one round and one znode")
    return arguments


def main() -> None:
    arguments = parse()
    figures = Figures("zookeeper", arguments.markdown, arguments.json)
    with contextlib.ExitStack() as stack:
        ensembles = {}
        for name, kind in (HIGHWATER, "ours"), ("zookeeper", "zookeeper"):
            ensemble = ensembles[name] = stack.enter_context(LaunchedEnsemble(f"{arguments.work}/{name}", kind, arguments.command, arguments.lib))
            began = time.monotonic()
            ensemble.start()
            ensemble.leader()
            figures.add(name, "start of three servers, s", time.monotonic() - began)
            figures.add(name, "memory of a server, idle, MB", ensemble.memory_mb())
        warm_rounds, deadline = 0, time.monotonic() + arguments.warm_up
        while time.monotonic() < deadline and not figures.failures:
            load(figures, "zookeeper", ensembles["zookeeper"], arguments, is_measured=False)
            warm_rounds += 1
        # So that both trees have the same size.
        for _ in range(warm_rounds):
            load(figures, HIGHWATER, ensembles[HIGHWATER], arguments, is_measured=False)
        for turn in range(arguments.rounds):
            for name in sorted(ensembles, reverse=turn % 2 == 1):
                load(figures, name, ensembles[name], arguments, is_measured=True)
        for name, ensemble in ensembles.items():
            figures.add(name, f"memory of a server with {(warm_rounds + arguments.rounds) * arguments.znodes:,} znodes, MB", ensemble.memory_mb())
            with figures.attempt(f"{name}, fail-over"), ensemble:
                for turn in range(arguments.rounds):
                    figures.add(name, "kill -9 of the leader to the next write, s", fail_over(ensemble, turn))
    figures.finish()


if __name__ == "__main__":
    main()
