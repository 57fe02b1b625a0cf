#!/usr/bin/env python3
"""Tests that no server outlives run.py after SIGTERM, SIGINT or SIGKILL.

    signals.py HIGHWATER                      with three brokers of ours
    signals.py HIGHWATER SERVERS ARGUMENT…    once run.py, with these arguments, has started so many servers
"""

import contextlib
import os
import select
import signal
import subprocess
import sys
import tempfile
import time
from pathlib import Path

WAIT_TIMEOUT_S = 300
GRACE_S = 30
OURS_ALONE = ["3", "kafka", "--kafka-option=--only=highwater", "--kafka-option=--parts=fail-over"]


def descendants(pid: int) -> list[int]:
    children: list[int] = []
    # A thread or process may end while it is read.
    with contextlib.suppress(OSError):
        for thread in Path(f"/proc/{pid}/task").iterdir():
            children += [int(child) for child in (thread / "children").read_text().split()]
    return [each for child in children for each in (child, *descendants(child))]


def command(pid: int) -> list[str]:
    try:
        return Path(f"/proc/{pid}/cmdline").read_text().rstrip("\0").split("\0")
    except OSError:
        return []


def servers(pid: int) -> int:
    """Counts configuration files, since a server's guard may name the same one."""
    commands = [words for words in map(command, descendants(pid)) if words and "format" not in words]
    return len({words[-1] for words in commands if words[-1].endswith(("server.properties", "zoo.cfg"))})


def survivors(number: signal.Signals, wanted: int, arguments: list[str]) -> list[str]:
    with tempfile.TemporaryDirectory() as work, tempfile.TemporaryFile("w+") as log:
        run = subprocess.Popen([sys.executable, Path(__file__).with_name("run.py"), "--work", work, *arguments], stdout=log, stderr=log)
        deadline = time.monotonic() + WAIT_TIMEOUT_S
        while servers(run.pid) < wanted:
            if run.poll() is not None or time.monotonic() > deadline:
                run.kill()
                log.seek(0)
                raise SystemExit(f"FAILED: run.py did not start {wanted} servers:\n{log.read()}")
            time.sleep(0.05)
        # A pidfd keeps referring to its process even if the pid is reused.
        watched: dict[int, str] = {}
        for pid in descendants(run.pid):
            with contextlib.suppress(ProcessLookupError):
                watched[os.pidfd_open(pid)] = " ".join(command(pid))
        run.send_signal(number)
        if run.wait(GRACE_S) != -number:
            raise SystemExit(f"FAILED: run.py exited with {run.returncode} after {number.name}")
        deadline = time.monotonic() + GRACE_S
        left = [each for each in watched if not select.select([each], [], [], max(0, deadline - time.monotonic()))[0]]
        for each in left:
            signal.pidfd_send_signal(each, signal.SIGKILL)
        print(f"{number.name}: {len(left)} of {len(watched)} processes are left")
        return [watched[each] for each in left]


def main() -> None:
    if len(sys.argv) < 2:
        raise SystemExit(__doc__)
    wanted, *arguments = sys.argv[2:] or OURS_ALONE
    for number in signal.SIGTERM, signal.SIGINT, signal.SIGKILL:
        if left := survivors(number, int(wanted), ["--highwater", sys.argv[1], *arguments]):
            raise SystemExit(f"FAILED: after {number.name} these still ran:\n" + "\n".join(left))


if __name__ == "__main__":
    main()
