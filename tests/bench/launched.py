"""Servers for the benchmarks, run by `highwater launch`. They exit with the script, however it ends."""

import json
import os
import subprocess
import time
from pathlib import Path
from typing import Self

# Prefix for a client's command, so that it exits with the script too.
TIED = ["setpriv", "--pdeathsig", "KILL"]


class Launched:
    """Nodes 1, 2 and 3 of a launch file, set up but not started. The file and the nodes' logs stay in `work`."""

    def __init__(self, highwater: str, work: Path, launch_file: str, settings: list[str]) -> None:
        work.mkdir(parents=True)
        (work / "launch.toml").write_text(launch_file)
        self.supervisor = subprocess.Popen(
            [highwater, "launch", "--down", str(work / "launch.toml"), *(f"--override={setting}" for setting in settings)],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
            env={**os.environ, "TMPDIR": str(work.resolve()), "HIGHWATER_LAUNCH_LOGS": str(work)},
        )
        self.ports: dict[int, int] = {}
        # Process ids of the running nodes.
        self.pids: dict[int, int] = {}
        self.read_answer()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        if self.supervisor.returncode is None:
            self.supervisor.communicate()

    def read_answer(self) -> None:
        assert self.supervisor.stdout
        line = self.supervisor.stdout.readline()
        if not line:
            raise SystemExit(f"FAILED: highwater launch exited with {self.supervisor.wait()}")
        answer = json.loads(line)
        if answer["error"]:
            raise SystemExit(f"FAILED: {answer['error']}")
        self.ports = {node["id"]: int(node["address"].rsplit(":", 1)[1]) for node in answer["nodes"]}
        self.pids = {node["id"]: node["pid"] for node in answer["nodes"] if node["pid"]}

    def order(self, verb: str, *nodes: int) -> None:
        assert self.supervisor.stdin
        print(verb, *(f"n{node}" for node in nodes), file=self.supervisor.stdin, flush=True)
        self.read_answer()

    def start(self, *nodes: int) -> None:
        """Starts these nodes, or all, without waiting for them."""
        self.order("start", *(nodes or self.ports))

    def kill(self, node: int) -> None:
        self.order("kill", node)

    def hosts(self, *nodes: int) -> str:
        """The addresses of these nodes, or of all, as a client connection string."""
        return ",".join(f"127.0.0.1:{self.ports[node]}" for node in nodes or self.ports)

    def memory_mb(self, field: str = "VmRSS") -> float:
        """The resident set of the largest node, or with "VmHWM" its peak."""
        return max(int(Path(f"/proc/{pid}/status").read_text().split(f"{field}:")[1].split()[0]) for pid in self.pids.values()) / 1024

    def processor_s(self) -> float:
        """User and system time of all nodes."""
        # The clock that clock_getcpuclockid gives. /proc counts in steps of 10 ms, which is all that some measurements take.
        return sum(time.clock_gettime(~pid << 3 | 2) for pid in self.pids.values())


def toml(value: str | list[str]) -> str:
    """Formats a string, or a command as a list of words, for a launch file."""
    return json.dumps(value, ensure_ascii=False)
