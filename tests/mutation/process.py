"""Runs a command under limits on time and memory. Linux only."""

import os
import signal
import subprocess
import threading
import time
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

MEMORY_BYTES = 2 << 30
# For a command that hangs without using the CPU.
WALL_SECONDS = 900

# Once set, all commands end with InterruptedError.
STOP = threading.Event()


@dataclass(frozen=True)
class Ended:
    # None if it ran out of time.
    code: int | None
    stdout: str
    stderr: str


def session(leader: int) -> dict[int, float]:
    """CPU seconds by process id, of a command and its adapters, which have process groups of their own."""
    seconds = {}
    for pid in map(int, filter(str.isdigit, os.listdir("/proc"))):
        with suppress(ProcessLookupError, FileNotFoundError):
            if os.getsid(pid) == leader:
                fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
                # utime, stime, cutime and cstime of proc_pid_stat(5).
                seconds[pid] = sum(map(int, fields[11:15])) / os.sysconf("SC_CLK_TCK")
    return seconds


def end(leader: int) -> None:
    for pid in session(leader):
        with suppress(ProcessLookupError):
            os.kill(pid, signal.SIGKILL)


def run(command: list[str], variables: dict[str, str], cpu_seconds: float) -> Ended:
    return watch(["prlimit", f"--as={MEMORY_BYTES}", "--core=0", *command], variables, WALL_SECONDS, cpu_seconds)


def watch(
    command: list[str],
    variables: dict[str, str],
    wall_seconds: float,
    cpu_seconds: float | None = None,
    directory: str | None = None,
    shown: bool = False,
) -> Ended:
    """The output of a command that is `shown` goes to ours, and is not returned."""
    deadline = time.monotonic() + wall_seconds
    with subprocess.Popen(
        command,
        cwd=directory,
        env=os.environ | variables,
        stdin=subprocess.DEVNULL,
        stdout=None if shown else subprocess.PIPE,
        stderr=None if shown else subprocess.PIPE,
        text=True,
        errors="replace",
        start_new_session=True,
    ) as child:
        try:
            while not STOP.is_set():
                with suppress(subprocess.TimeoutExpired):
                    stdout, stderr = child.communicate(timeout=0.25)
                    return Ended(child.returncode, stdout or "", stderr or "")
                if time.monotonic() > deadline or cpu_seconds and sum(session(child.pid).values()) > cpu_seconds:
                    end(child.pid)
                    stdout, stderr = child.communicate()
                    return Ended(None, stdout or "", stderr or "")
            raise InterruptedError
        finally:
            end(child.pid)
