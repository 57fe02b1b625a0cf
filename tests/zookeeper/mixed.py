"""Runs our servers and ZooKeeper's in one ensemble. They elect, synchronise, serve and replace each other.

    mixed.py WORK LIB COMMAND…      LIB: the jars of ZooKeeper; COMMAND: starts a server of ours, given a zoo.cfg
"""

import logging
import shutil
import sys
from pathlib import Path

from ensemble import Ensemble, wait
from kazoo.client import KazooClient
from kazoo.exceptions import NoAuthError
from kazoo.handlers.threading import KazooTimeoutError
from kazoo.retry import KazooRetry

# Dropped connections are expected here.
logging.getLogger("kazoo").setLevel(logging.CRITICAL)


def client(hosts, timeout=4.0):
    """A client that retries operations interrupted by a leader change."""
    retry = KazooRetry(max_tries=-1, delay=0.05, max_delay=0.5)
    one = KazooClient(hosts=hosts, timeout=timeout, connection_retry=retry, command_retry=retry)
    for _ in range(20):
        try:
            one.start(timeout=10)
            return one
        except KazooTimeoutError:
            continue
    raise SystemExit(f"FAILED: no session at {hosts}")


def tree(ensemble, server):
    """Returns the data and stat of each readable node on this server, except under /zookeeper."""
    one = client(ensemble.hosts(server))
    one.sync("/")
    nodes, paths = {}, ["/"]
    while paths:
        path = paths.pop()
        if path.startswith("/zookeeper"):
            continue
        try:
            data, stat = one.get(path)
        except NoAuthError:
            nodes[path] = "another's"
            continue
        nodes[path] = (data, tuple(stat))
        paths += [f"{path.rstrip('/')}/{child}" for child in one.get_children(path)]
    one.stop()
    one.close()
    return nodes


def same_everywhere(ensemble):
    """Checks that every server has the same tree."""
    trees = {server: tree(ensemble, server) for server in ensemble.processes}
    first = next(iter(trees.values()))
    for server, found in trees.items():
        for path in sorted(first.keys() | found.keys()):
            if first.get(path) != found.get(path):
                raise SystemExit(f"FAILED: server {server} has {path} as {found.get(path)}, another as {first.get(path)}")
    return len(first)


def write(ensemble, name, count=60):
    """Creates nodes through every server, and reads each from the next server."""
    servers = sorted(ensemble.processes)
    clients = [client(ensemble.hosts(server)) for server in servers]
    clients[0].ensure_path(f"/{name}")
    for number in range(count):
        here, there = number % len(clients), (number + 1) % len(clients)
        path = clients[here].create(f"/{name}/n-", str(number).encode(), sequence=True)
        clients[here].set(path, f"{number} again".encode())

        def is_read():
            clients[there].sync(path)
            data, stat = clients[there].get(path)
            return data == f"{number} again".encode() and stat.version == 1

        if ensemble.kinds[servers[there]] == "ours":
            assert is_read(), f"{path}: a sync did not bring what was acknowledged before"
        else:
            # A ZooKeeper leader answers a sync before it has applied everything that it has committed.
            wait(f"{path} is read", is_read)
    for one in clients:
        one.stop()
        one.close()


def play(work, lib, command, kinds):
    print(f"\n-- {', '.join(kinds)}", flush=True)
    shutil.rmtree(work, ignore_errors=True)
    with Ensemble(work, kinds, command, lib, settings="snapCount=300\n") as ensemble:
        ensemble.start()
        leader = ensemble.serving()
        print(f"server {leader} leads ({ensemble.kinds[leader]})", flush=True)
        write(ensemble, "a")

        # A session and its ephemeral node outlive the leader.
        holder = client(ensemble.hosts(), timeout=8.0)
        holder.create("/held", ephemeral=True)
        session = holder.client_id[0]
        ensemble.kill(leader)
        successor = ensemble.serving()
        print(f"server {successor} leads ({ensemble.kinds[successor]}) after the end of {leader}", flush=True)
        write(ensemble, "b")
        wait("the session goes on", lambda: holder.connected)
        assert holder.client_id[0] == session and holder.exists("/held").ephemeralOwner == session
        ensemble.start(leader)
        ensemble.serving()
        print(f"{same_everywhere(ensemble)} nodes are the same on all, server {leader} caught up", flush=True)

        # A server with an empty disk gets a snapshot.
        follower = next(server for server in ensemble.processes if server != ensemble.leader())
        ensemble.kill(follower)
        shutil.rmtree(Path(work) / f"data-{follower}" / "version-2")
        write(ensemble, "c", 20)
        ensemble.start(follower)
        ensemble.serving()
        print(f"{same_everywhere(ensemble)} nodes are the same on all, server {follower} began anew", flush=True)

        # Every server is replaced by one of the other kind, on the same directory.
        holder.stop()
        holder.close()
        wait("the ephemeral node ends with its session", lambda: "/held" not in tree(ensemble, follower))
        for server in sorted(ensemble.kinds):
            ensemble.kill(server)
            ensemble.kinds[server] = {"ours": "zookeeper", "zookeeper": "ours"}[ensemble.kinds[server]]
            ensemble.start(server)
            ensemble.serving()
            write(ensemble, f"d{server}", 10)
        print(f"{same_everywhere(ensemble)} nodes are the same on all, each server replaced by the other kind", flush=True)


def observe(work, lib, command, kinds):
    """The third server observes, goes down for a while, and catches up."""
    print(f"\n-- {', '.join(kinds)}: the last is an observer", flush=True)
    shutil.rmtree(work, ignore_errors=True)
    with Ensemble(work, kinds, command, lib, observers=[3]) as ensemble:
        ensemble.start()
        ensemble.serving()
        assert ensemble.mode(3) == "observer", ensemble.mode(3)
        write(ensemble, "a", 30)
        ensemble.kill(3)
        write(ensemble, "b", 30)
        ensemble.start(3)
        ensemble.serving()
        print(f"{same_everywhere(ensemble)} nodes are the same on all", flush=True)


def main():
    work, lib, *command = sys.argv[1:]
    for kinds in (["zookeeper", "zookeeper", "ours"], ["ours", "ours", "zookeeper"]):
        observe(work, lib, command, kinds)
    for kinds in (["zookeeper", "ours", "zookeeper"], ["ours", "zookeeper", "ours"]):
        play(work, lib, command, kinds)


if __name__ == "__main__":
    main()
