"""Runs real clients on three of our servers. The leader gets SIGKILL while they write, and no acknowledged write may be lost.

    clients.py WORK LIB COMMAND…    LIB: the jars of ZooKeeper's client and Curator; COMMAND: starts a server, given a zoo.cfg
"""

import shutil
import subprocess
import sys
import threading
from pathlib import Path

from ensemble import Ensemble, wait
from kazoo.exceptions import ConnectionLoss, NodeExistsError, SessionExpiredError
from kazoo.handlers.threading import KazooTimeoutError
from mixed import client, same_everywhere

COUNT = 3000


def write(hosts, path, acknowledged):
    """Creates numbered nodes, and records each number that is acknowledged."""
    one = client(hosts)
    one.ensure_path(path)
    for number in range(COUNT):
        while True:
            try:
                one.create(f"{path}/{number}", str(number).encode())
                break
            except NodeExistsError:
                # Only the response was lost.
                break
            except (ConnectionLoss, SessionExpiredError, KazooTimeoutError):
                continue
        acknowledged.append(number)
    one.stop()
    one.close()


def main():
    work, lib, *command = sys.argv[1:]
    shutil.rmtree(work, ignore_errors=True)
    java = ["java", "-Xmx128m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-cp", f"{lib}/*:{work}"]
    with Ensemble(work, ["ours"] * 3, command, lib, tick_ms=500) as ensemble:
        subprocess.run(["javac", "-cp", f"{lib}/*", "-d", work, Path(__file__).parent / "Clients.java"], check=True)
        ensemble.start()
        ensemble.serving()
        # Curator would create a container, which the leader could delete while the trees are compared.
        one = client(ensemble.hosts())
        one.ensure_path("/latch")
        one.stop()
        one.close()
        for arguments in (["surface", ensemble.hosts()], ["edges", ensemble.hosts()], ["latch", ensemble.hosts(), "/latch"]):
            subprocess.run([*java, "Clients", *arguments], check=True, timeout=120)

        acknowledged = {"/kazoo": [], "/java": []}
        kazoo = threading.Thread(target=write, args=(ensemble.hosts(), "/kazoo", acknowledged["/kazoo"]), daemon=True)
        kazoo.start()
        writer = subprocess.Popen(
            [*java, "Clients", "write", ensemble.hosts(), "/java", str(COUNT)], stdout=subprocess.PIPE, text=True
        )

        def listen():
            for line in writer.stdout:
                acknowledged["/java"].append(int(line))

        listener = threading.Thread(target=listen, daemon=True)
        listener.start()
        for share in (4, 2):
            wait("writing goes on", lambda: all(len(each) >= COUNT // share for each in acknowledged.values()), 120)
            leader = ensemble.leader() or ensemble.serving()
            ensemble.kill(leader)
            print(f"server {leader}, the leader, killed after {[len(each) for each in acknowledged.values()]} nodes", flush=True)
            ensemble.serving()
            ensemble.start(leader)
            ensemble.serving()
        wait("all is written", lambda: all(len(each) == COUNT for each in acknowledged.values()), 120)
        kazoo.join()
        listener.join()
        assert writer.wait(30) == 0
        print(f"{same_everywhere(ensemble)} nodes are the same on all", flush=True)
        # All at once, as after a power failure.
        ensemble.kill(*list(ensemble.processes))
        ensemble.start()
        ensemble.serving()
        reader = client(ensemble.hosts())
        for path, numbers in acknowledged.items():
            there = set(map(int, reader.get_children(path)))
            lost = set(numbers) - there
            if lost:
                raise SystemExit(f"FAILED: {path}: {len(lost)} nodes were acknowledged and are lost: {sorted(lost)[:10]}")
            assert len(there) == COUNT
        reader.stop()
        reader.close()
        print(f"nothing lost of {sum(map(len, acknowledged.values()))} acknowledged nodes, two leaders and then all killed")


if __name__ == "__main__":
    main()
