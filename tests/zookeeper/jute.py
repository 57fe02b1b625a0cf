"""ZooKeeper's client protocol, without a client library, which would hide reconnects and refuse bad requests."""

import socket
import struct
from collections.abc import Iterable
from ipaddress import IPv4Address, IPv6Address, ip_address
from typing import Any

WAIT_TIMEOUT = 120
CLOSED = "closed"

# Each operation's number, and the fields of its request and of its response. i, l: integers; ?: a flag; s: text; b: bytes;
# t: a stat; S, A, I: lists of texts, ACL entries and identities; M: the parts of a multi.
OPERATIONS = {
    "create": (1, "sbAi", "s"),
    "delete": (2, "si", ""),
    "exists": (3, "s?", "t"),
    "getData": (4, "s?", "bt"),
    "setData": (5, "sbi", "t"),
    "getACL": (6, "s", "At"),
    "setACL": (7, "sAi", "t"),
    "getChildren": (8, "s?", "S"),
    "sync": (9, "s", "s"),
    "ping": (11, "", ""),
    "getChildren2": (12, "s?", "St"),
    "check": (13, "si", ""),
    "multi": (14, "M", "M"),
    "create2": (15, "sbAi", "st"),
    "reconfig": (16, "sssl", "bt"),
    "checkWatches": (17, "si", ""),
    "removeWatches": (18, "si", ""),
    "createContainer": (19, "sbAi", "st"),
    "createTTL": (21, "sbAil", "st"),
    "multiRead": (22, "M", "M"),
    "auth": (100, "isb", ""),
    "setWatches": (101, "lSSS", ""),
    "sasl": (102, "b", "b"),
    "getEphemerals": (103, "s", "S"),
    "getAllChildrenNumber": (104, "s", "i"),
    "setWatches2": (105, "lSSSSS", ""),
    "addWatch": (106, "si", "i"),
    "whoAmI": (107, "", "I"),
    "closeSession": (-11, "", ""),
    "error": (-1, "", "i"),
    "unknown": (4711, "", ""),
    "getData without its fields": (4, "", "bt"),
}
NAMES = {number: name for name, (number, _, _) in reversed(OPERATIONS.items())}
XIDS = {"ping": -2, "auth": -4, "setWatches": -8, "setWatches2": -8}
NUMBERS = {"i": ">i", "l": ">q", "?": ">?"}
STAT = struct.Struct(">qqqqiiiqiiq")
STAT_FIELDS = "czxid mzxid ctime mtime version cversion aversion owner length children pzxid".split()

Request = tuple[Any, ...]
"""An operation's name, then its fields."""


def encode(kinds: str, values: Iterable[Any]) -> bytes:
    out = b""
    for kind, value in zip(kinds, values, strict=True):
        if kind in NUMBERS:
            out += struct.pack(NUMBERS[kind], value)
        elif value is None:
            out += encode("i", [-1])
        elif kind in "sb":
            data = value.encode() if kind == "s" else value
            out += encode("i", [len(data)]) + data
        elif kind == "M":
            for name, *fields in value:
                out += encode("i?i" + OPERATIONS[name][1], [OPERATIONS[name][0], False, -1, *fields])
            out += encode("i?i", [-1, True, -1])
        else:
            out += encode("i", [len(value)])
            out += b"".join(encode("s", [each]) if kind == "S" else encode("iss", each) for each in value)
    return out


class Reader:
    def __init__(self, data: bytes) -> None:
        self.data, self.at = data, 0

    def take(self, length: int) -> bytes:
        self.at += length
        if self.at > len(self.data):
            raise ValueError(f"a frame that ends within a field: {self.data!r}")
        return self.data[self.at - length : self.at]

    def fields(self, kinds: str) -> list[Any]:
        return [self.field(kind) for kind in kinds]

    def field(self, kind: str) -> Any:
        if kind in NUMBERS:
            return struct.unpack(NUMBERS[kind], self.take(struct.calcsize(NUMBERS[kind])))[0]
        if kind == "t":
            return dict(zip(STAT_FIELDS, STAT.unpack(self.take(STAT.size)), strict=True))
        if kind == "M":
            parts = []
            while not (head := self.fields("i?i"))[1]:
                parts.append([NAMES[head[0]], head[2], *self.fields(OPERATIONS[NAMES[head[0]]][2])])
            return parts
        length = self.field("i")
        if length < 0:
            return None
        if kind in "sb":
            return self.take(length).decode() if kind == "s" else self.take(length)
        # ZooKeeper takes these lists, and the identities that `auth` stands for, from hash sets.
        return sorted(self.fields({"S": "s", "A": "iss", "I": "ss"}[kind]) for _ in range(length))


class Connection:
    """A connection from the address `source`."""

    def __init__(self, address: tuple[str, int], source: str) -> None:
        self.socket = socket.create_connection(address, WAIT_TIMEOUT, (source, 0))
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        host, port = self.socket.getsockname()[:2]
        # Connections from different addresses may get the same port.
        self.source: tuple[IPv4Address | IPv6Address, int] = (ip_address(host), port)
        self.server_port = address[1]
        self.input = self.socket.makefile("rb")
        self.xid = 0

    def close(self) -> None:
        self.input.close()
        self.socket.close()

    def write(self, data: bytes) -> None:
        try:
            self.socket.sendall(data)
        except ConnectionError:
            # The next read reports it.
            pass

    def frame(self) -> Reader | None:
        """The next frame, or None if the server has closed the connection."""
        try:
            head = self.input.read(4)
            return Reader(self.input.read(int.from_bytes(head))) if head else None
        except ConnectionError:
            return None

    def connect(self, seen: int, timeout: int, session: int, password: bytes, read_only: bool | None) -> Any:
        """Returns the protocol version, the timeout, the session, the password and whatever follows."""
        flag = b"" if read_only is None else bytes([read_only])
        self.write(encode("b", [encode("ililb", [0, seen, timeout, session, password]) + flag]))
        frame = self.frame()
        return [*frame.fields("iilb"), frame.data[frame.at :]] if frame else CLOSED

    def send(self, requests: list[Request]) -> None:
        frames = b""
        for name, *fields in requests:
            self.xid += name not in XIDS
            number, kinds, _ = OPERATIONS[name]
            frames += encode("b", [encode("ii" + kinds, [XIDS.get(name, self.xid), number, *fields])])
        self.write(frames)

    def receive(self, requests: list[Request]) -> list[Any]:
        """The responses to these requests, and the events that arrive before them."""
        found: list[Any] = []
        for name, *_ in requests:
            while True:
                if (frame := self.frame()) is None:
                    return [*found, CLOSED]
                xid, zxid, error = frame.fields("ili")
                body = frame.fields("iis" if xid == -1 else "" if error else OPERATIONS[name][2])
                found.append({"xid": xid, "zxid": zxid, "error": error, "body": body, "rest": frame.data[frame.at :]})
                if xid != -1:
                    break
        return found

    def wait_for_end(self) -> None:
        while self.frame():
            pass
