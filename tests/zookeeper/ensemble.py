"""Starts, kills and queries an ensemble of three local server processes, each either ours or ZooKeeper's."""

import signal
import socket
import subprocess
import sys
import time
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Any

sys.path.append(str(Path(__file__).resolve().parents[1]))
from ports import free_ports

# Flags for fast startup and little memory. Benchmarks use ZooKeeper's own flags.
QUICK_JAVA = ("java", "-Xms32m", "-Xmx192m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1")


def wait(what: str, condition: Callable[[], Any], seconds: float = 30) -> Any:
    """Waits until `condition` returns a true value, and returns that value."""
    deadline = time.monotonic() + seconds
    while True:
        found = condition()
        if found:
            return found
        if time.monotonic() > deadline:
            raise SystemExit(f"FAILED: {what}: not within {seconds} s")
        time.sleep(0.02)


class Ensemble:
    """Servers 1, 2, …. `kinds` gives "ours" or "zookeeper" for each, and `addresses` where some of them listen for clients."""

    def __init__(
        self,
        work: Path | str,
        kinds: Sequence[str],
        command: Sequence[str],
        lib: Path | str,
        tick_ms: int = 500,
        settings: str = "",
        java: Sequence[str] = QUICK_JAVA,
        observers: Sequence[int] = (),
        addresses: Mapping[int, str] | None = None,
        limits: tuple[int, int] = (20, 6),
    ) -> None:
        self.addresses = {server: "127.0.0.1" for server in range(1, len(kinds) + 1)} | dict(addresses or {})
        self.work, self.kinds, self.command, self.lib = Path(work), dict(enumerate(kinds, 1)), command, lib
        self.java = java
        ports = free_ports(3 * len(kinds))
        self.client_ports = {server: ports[3 * server - 3] for server in self.kinds}
        lines = "".join(
            f"server.{server}=127.0.0.1:{ports[3 * server - 2]}:{ports[3 * server - 1]}"
            f"{':observer' if server in observers else ''}\n"
            for server in self.kinds
        )
        self.processes: dict[int, subprocess.Popen[bytes]] = {}
        for server in self.kinds:
            data = self.work / f"data-{server}"
            data.mkdir(parents=True)
            (data / "myid").write_text(f"{server}\n")
            role = "peerType=observer\n" if server in observers else ""
            (self.work / f"{server}.cfg").write_text(
                f"dataDir={data}\nclientPort={self.client_ports[server]}\nclientPortAddress={self.addresses[server]}\n"
                f"tickTime={tick_ms}\ninitLimit={limits[0]}\nsyncLimit={limits[1]}\nmaxClientCnxns=0\n"
                f"4lw.commands.whitelist=*\nadmin.enableServer=false\n{settings}{role}{lines}"
            )

    def hosts(self, *servers):
        """The client connection string."""
        return ",".join(f"127.0.0.1:{self.client_ports[server]}" for server in servers or self.kinds)

    def start(self, *servers: int) -> None:
        for server in servers or self.kinds:
            configuration = str(self.work / f"{server}.cfg")
            main = "org.apache.zookeeper.server.quorum.QuorumPeerMain"
            command = {
                "ours": [*self.command, configuration],
                "zookeeper": [*self.java, "-cp", f"{self.lib}/*", main, configuration],
            }[self.kinds[server]]
            log = open(self.work / f"{server}.txt", "ab")
            self.processes[server] = subprocess.Popen(command, stdout=log, stderr=log, stdin=subprocess.DEVNULL)

    def kill(self, *servers: int, how: int = signal.SIGKILL) -> None:
        for server in servers:
            process = self.processes.pop(server)
            process.send_signal(how)
            process.wait()

    def stop(self) -> None:
        self.kill(*self.processes)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.stop()

    def word(self, server: int, word: str, timeout: float = 2) -> str:
        """Returns the response to a four-letter word, or an empty string if there is none."""
        try:
            with socket.create_connection((self.addresses[server], self.client_ports[server]), timeout) as connection:
                connection.sendall(word.encode())
                answer = b""
                while part := connection.recv(65536):
                    answer += part
                return answer.decode()
        except OSError:
            return ""

    def mode(self, server):
        """Returns the mode, such as leader or follower, or an empty string if the server is not serving."""
        for line in self.word(server, "srvr").splitlines():
            if line.startswith("Mode: "):
                return line.removeprefix("Mode: ")
        return ""

    def leader(self):
        """Returns the leader, if one is serving."""
        return next((server for server in self.processes if self.mode(server) == "leader"), None)

    def serving(self, seconds: float = 40) -> Any:
        """Waits until all running servers are serving, one of them as leader."""

        def settled():
            modes = [self.mode(server) for server in self.processes]
            return all(modes) and modes.count("leader") == 1

        try:
            wait(f"an ensemble of {', '.join(self.kinds.values())}", settled, seconds)
        except SystemExit:
            for server in self.processes:
                print(f"-- {server} ({self.kinds[server]}): {self.mode(server) or 'does not serve'}")
                print("".join((self.work / f"{server}.txt").read_text(errors="replace").splitlines(True)[-25:]))
            raise
        return self.leader()

    def memory_kb(self, server):
        """The server's current resident memory."""
        status = Path(f"/proc/{self.processes[server].pid}/status").read_text()
        return next(int(line.split()[1]) for line in status.splitlines() if line.startswith("VmRSS:"))
