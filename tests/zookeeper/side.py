"""One side of the differential test: an ensemble, its sessions and their connections.

Its results name sessions, connections and epochs by the order of their appearance, so that two sides can be compared.
"""

import re
import time
from contextlib import suppress
from ipaddress import ip_address
from typing import Any

from ensemble import Ensemble, wait
from jute import CLOSED, WAIT_TIMEOUT, Connection, Request

# One server is reached over IPv6, and one over IPv4 through an IPv6 socket.
ADDRESSES = {1: "::1", 2: "::ffff:127.0.0.1", 3: "127.0.0.1"}
LONG_TIMEOUT = 3_000_000
SETTINGS = (
    f"minSessionTimeout=1000\nmaxSessionTimeout={LONG_TIMEOUT}\nextendedTypesEnabled=true\nsnapCount=2000\npreAllocSize=1024\n"
    # The password is "secret".
    "DigestAuthenticationProvider.superDigest=super:lK75jTNcA+U9vtVEw5vB51mj/w4=\n"
)
SYNC: list[Request] = [("sync", "/")]
SOURCE = re.compile(r"(/(?:\d+(?:\.\d+){3}|\[[\d:]+\]):)(\d+)")
# Numbers that depend on a clock, on the files' padding or on the process.
MEASURED = re.compile(
    r"((?:est|lresp|llat|minlat|avglat|maxlat|dataDirSize|dataLogSize|clientPort|electionPort|quorumPort)=|dir_size: |"
    r"zk_(?:m.._latency|uptime|leader_uptime|\w+_file_descriptor_count)\t|127\.0\.0\.1:(?=\d+:\d+:p))\d+(?::\d+)?"
)


class Side:
    def __init__(self, ensemble: Ensemble) -> None:
        self.ensemble = ensemble
        self.began_ms = time.time() * 1000
        self.connections: dict[int, Connection] = {}
        self.sessions: dict[int, tuple[int, bytes]] = {}
        self.names: dict[int, int] = {}
        self.epochs = [0]
        # The last transaction, which every server has applied between two operations.
        self.zxid = 0
        # The transactions that closed a session.
        self.closes: set[int] = set()
        # A connection to each server that waits for it to catch up, and how many requests that took since `srst`.
        self.barriers: dict[int, Connection] = {}
        self.barrier_sessions: dict[int, list[Any]] = {}
        self.syncs = dict.fromkeys(ADDRESSES, 0)
        # How many packets the responses to words have counted as since then.
        self.pieces = dict.fromkeys(ADDRESSES, 0)

    def dial(self, server: int, source: str = "127.0.0.1") -> Connection:
        port = self.ensemble.client_ports[server]
        return Connection(("::1", port), "::1") if server == 1 else Connection(("127.0.0.1", port), source)

    def begin(self) -> None:
        """Takes up an ensemble that has just elected a leader."""
        for connection in [*self.connections.values(), *self.barriers.values()]:
            connection.close()
        self.connections.clear()
        for server in ADDRESSES:
            session, password = self.barrier_sessions.get(server, [0, bytes(16)])
            self.barriers[server] = self.dial(server)
            granted = self.barriers[server].connect(0, LONG_TIMEOUT, session, password, False)
            self.barrier_sessions[server] = granted[2:4]
            self.names[granted[2]] = -server
        # Servers agree on the zxid only once the epoch has a transaction.
        write: list[Request] = [("setData", "/", b"", -1)]
        self.barriers[1].send(write)
        self.zxid = self.barriers[1].receive(write)[0]["zxid"]
        self.epochs.append(self.zxid >> 32)
        self.catch_up()
        for server in ADDRESSES:
            self.word(server, b"srst")

    def catch_up(self) -> None:
        behind = list(ADDRESSES)
        deadline = time.monotonic() + WAIT_TIMEOUT
        while behind:
            if time.monotonic() > deadline:
                raise TimeoutError(f"servers {behind} in {self.ensemble.work} do not reach {self.zxid:#x}")
            for server in behind:
                self.barriers[server].send(SYNC)
                self.syncs[server] += 1
            behind = [server for server in behind if self.barriers[server].receive(SYNC)[0]["zxid"] < self.zxid]

    def written(self, count: int = 1) -> None:
        """Waits for transactions whose zxid no response has shown."""
        self.zxid += count
        self.catch_up()

    def connect(self, name: int, session: int, server: int, source: str, how: dict[str, Any]) -> Any:
        number, password = self.sessions.get(session, (0, bytes(16)))
        connection = self.connections[name] = self.dial(server, source)
        seen = {"none": 0, "all": self.zxid, "more": self.zxid + 1, "negative": -1}[how["seen"]]
        password = password if how["knows_password"] else bytes(16)
        granted = connection.connect(seen, how["timeout"], number, password, how["read_only"])
        if granted == CLOSED or granted[2] == 0:
            self.await_close(name)
            return granted
        if number == 0:
            self.sessions[session] = granted[2], granted[3]
            self.names[granted[2]] = session
            self.written()
        return [*granted[:2], self.names[granted[2]], granted[2] >> 56, granted[3] == self.sessions[session][1], granted[4]]

    def expire(self, session: int, leader: int) -> None:
        """Resumes a session with the shortest timeout, and stays silent. ZooKeeper's followers report a new session
        once with its first timeout, so this may take several attempts."""
        for _ in range(WAIT_TIMEOUT // 4):
            connection = self.dial(leader)
            try:
                if connection.connect(0, 1, *self.sessions[session], False)[1] == 0:
                    return self.written()
                connection.socket.settimeout(4)
                with suppress(TimeoutError):
                    connection.wait_for_end()
            finally:
                connection.close()
        raise TimeoutError(f"session {session} does not expire in {self.ensemble.work}")

    def disconnect(self, name: int) -> None:
        self.connections.pop(name).close()

    def await_close(self, name: int) -> None:
        self.connections[name].wait_for_end()
        self.disconnect(name)

    def send(self, name: int, requests: list[Request]) -> None:
        # The zxid in setWatches is given as a distance from the last one.
        self.connections[name].send(
            [(op, self.zxid - rest[0], *rest[1:]) if op.startswith("setWatches") else (op, *rest) for op, *rest in requests]
        )

    def receive(self, name: int, requests: list[Request]) -> list[Any]:
        found = self.connections[name].receive(requests)
        last = max((each["zxid"] for each in found if each != CLOSED), default=0)
        if requests[-1][0] == "closeSession":
            self.closes.add(last)
        if last > self.zxid:
            self.zxid = last
            self.catch_up()
        # A session's ephemeral znodes are deleted in no particular order.
        for zxid in self.closes.intersection(each["zxid"] for each in found if each != CLOSED and each["xid"] == -1):
            places = [at for at, each in enumerate(found) if each != CLOSED and (each["xid"], each["zxid"]) == (-1, zxid)]
            for at, event in zip(places, sorted((found[at] for at in places), key=str), strict=True):
                found[at] = event
        return [self.named(each) for each in found]

    def named_zxid(self, zxid: int) -> str:
        return f"{self.epochs.index(zxid >> 32)}.{zxid & 0xFFFFFFFF}" if zxid >> 32 in self.epochs else str(zxid)

    def named(self, value: Any, key: str = "") -> Any:
        if isinstance(value, dict):
            return {key: self.named(each, key) for key, each in value.items()}
        if isinstance(value, list):
            return [self.named(each) for each in value]
        if key.endswith("zxid"):
            return self.named_zxid(value)
        if key.endswith("time"):
            return "during the run" if self.began_ms <= value <= time.time() * 1000 + 1 else value
        return self.names.get(value, value) if key == "owner" and value else value

    def word(self, server: int, word: bytes) -> str:
        connection = self.dial(server)
        connection.write(word)
        text = connection.input.read().decode()
        connection.close()
        pieces = 1 if self.ensemble.kinds[server] == "ours" else -(-len(text) // 8192)
        if word == b"srst":
            self.syncs[server] = self.pieces[server] = 0
        text = re.sub(r"(Sent: |packets_sent\t)(\d+)", lambda found: f"{found[1]}{int(found[2]) - self.pieces[server]}", text)
        self.pieces[server] += pieces
        port = self.ensemble.client_ports[server]
        clients = {each.source: f"c{name}" for name, each in self.connections.items() if port == each.server_port}
        clients |= {connection.source: "word", self.barriers[server].source: "barrier"}
        text = MEASURED.sub(r"\1N", text).replace(str(self.ensemble.work), "WORK")
        text = SOURCE.sub(lambda found: found[1] + clients.get((ip_address(found[1][1:-1].strip("[]")), int(found[2])), "other"), text)
        text = re.sub(r"(:barrier\[)\d\]\(.*", r"\1", text)
        text = re.sub(r"(max: )\d+/\d+\.\d+/\d+|(avg_latency\t)\d+\.\d+", r"\1\2N", text)
        text = re.sub(r"expire at \w{3} \w{3} \d\d [\d:]{8} \w+ \d{4}:", "expire at DATE:", text)
        text = re.sub(r"(zxid=|Zxid: )0x(\w+)", lambda found: found[1] + self.named_zxid(int(found[2], 16)), text)
        text = re.sub(r"0x(\w{14,})", lambda found: f"session {self.names.get(int(found[1], 16))}", text)
        counted = r"(Received: |Sent: |packets_received\t|packets_sent\t)(\d+)"
        text = re.sub(counted, lambda found: f"{found[1]}{int(found[2]) - self.syncs[server]}", text)
        # The digests cover the znodes' times.
        return re.sub(r"(?m)^(\w+): -?\d+$", lambda found: self.named_zxid(int(found[1], 16)), text) if word == b"hash" else text

    def elect(self, expected: int) -> None:
        """Waits for the server with the highest id to lead, as it does when all logs are equal."""
        wait(f"server {expected} as the leader", lambda: "Mode: leader" in self.ensemble.word(expected, "srvr"), WAIT_TIMEOUT)
