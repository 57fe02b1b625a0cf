#!/usr/bin/env python3
"""Opens ten thousand sessions with ephemeral nodes on three servers, then drops all clients at once, each within a second of its last contact. Measures how long after the timeout the
last node is gone from each server, the time from the first deletion to the last, and the latency of other clients meanwhile.

    sessions.py WORK LIB SESSIONS KIND COUNT COMMAND…   SESSIONS: the example of reference/coordination; KIND: ours or zookeeper;
                                                        COMMAND: `highwater coordination`, with any flags
"""

import re
import resource
import subprocess
import sys
import threading
import time
from pathlib import Path

sys.path.insert(0, str(Path(__file__).parent.parent / "zookeeper"))

from ensemble import wait  # noqa: E402
from launched import TIED  # noqa: E402
from launched_ensemble import LaunchedEnsemble  # noqa: E402
from mixed import client  # noqa: E402

# The session timeout.
TIMEOUT_S = 10


class Other(threading.Thread):
    """A client that repeats an operation and records each latency."""

    def __init__(self, act):
        super().__init__(daemon=True)
        self.act, self.took, self.is_over = act, [], False

    def run(self):
        while not self.is_over:
            began = time.monotonic()
            self.act()
            self.took.append(time.monotonic() - began)
            time.sleep(0.005)

    def told(self):
        """Summarises the latencies since the last call."""
        took, self.took = sorted(self.took), []
        return f"{took[len(took) // 2] * 1000:.1f} ms, one in a hundred {took[len(took) * 99 // 100] * 1000:.1f}, the longest {took[-1] * 1000:.1f}"


def main():
    work, lib, sessions, kind, count, *command = sys.argv[1:]
    count = int(count)
    _, most = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
    with LaunchedEnsemble(work, kind, command, lib) as ensemble:
        ensemble.start()
        leader = ensemble.leader()
        holder = subprocess.Popen(
            [*TIED, sessions, ensemble.hosts(), str(count), str(TIMEOUT_S * 1000)], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True
        )
        told = holder.stdout.readline().strip()
        memory = ensemble.memory_mb()
        print(f"{told or 'FAILED: not all sessions could be opened'}; {memory:.0f} MB a server", flush=True)

        def left(server):
            found = re.search(r"zk_ephemerals_count\s+(\d+)", ensemble.word(server, "mntr", 10))
            return int(found.group(1)) if found else count

        wait("all nodes are on all servers", lambda: all(left(server) == count for server in ensemble.pids))
        writer, reader = client(ensemble.hosts(leader), 20.0), client(ensemble.hosts(*(ensemble.pids.keys() - {leader})), 20.0)
        writer.create("/other")
        others = {"write": Other(lambda: writer.set("/other", b"x")), "read": Other(lambda: reader.get("/other"))}
        for other in others.values():
            other.start()
        time.sleep(3)
        holder.communicate("\n")
        over = time.monotonic() + TIMEOUT_S
        before = {what: other.told() for what, other in others.items()}
        first, last = {}, {}

        def are_gone():
            for server in ensemble.pids.keys() - last.keys():
                now, there = time.monotonic(), left(server)
                if there < count:
                    first.setdefault(server, now)
                if there == 0:
                    last[server] = time.monotonic()
            return len(last) == len(ensemble.pids)

        time.sleep(TIMEOUT_S - 1)
        for other in others.values():
            other.told()
        wait("all have expired", are_gone, 60)
        for server in ensemble.pids:
            role = "leader" if server == leader else "follower"
            after, took = last[server] - over, last[server] - first[server]
            print(f"{role}: the last node was gone {after:.2f} s after the time-out, {took:.2f} s after the first", flush=True)
        for what, other in others.items():
            print(f"another client's {what}: {other.told()}; before: {before[what]}", flush=True)
            other.is_over = True
            other.join()


if __name__ == "__main__":
    main()
