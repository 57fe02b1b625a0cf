"""Draws the requests of the differential test."""

import base64
import hashlib
from random import Random
from typing import Any

from jute import Request

NAMES = ["a", "b", "c"]
BAD_PATHS = ["", "a", "/a/", "//a", "/a//b", "/a/.", "/a/../b", "/a\0", "/a\x01", "/\ue000", "/zookeeper", "/"]
USERS = ["ann:secret", "bob:secret", "ann:other", "nobody", "", "super:secret"]
ADDRESSES = (
    "127.0.0.1 127.0.0.2 127.0.0.0/8 127.0.0.2/31 127.0.1.0/24 127.000.0.01 0.0.0.0/0 +127.0.0.1/+32 10.0.0.0/8 127.0.0.1/33 127.0.0.1/ 127.0.0.1/-1 "
    "127.0.0 127.0.0.256 localhost ::1 0:0:0:0:0:0:0:1 ::/0 ::/127 ::2/127 ::1/129 FE80::/10 ::ffff:127.0.0.1 ::ffff:7f00:1 1::2::3 1:2:3:4::5:6:7:8 [::1]"
).split()
OPEN = [(31, "world", "anyone")]
# Rejected, these use up a zxid too.
WRITES = {"create", "create2", "createContainer", "createTTL", "delete", "setData", "setACL", "multi"}


def digest(user: str) -> str:
    return f"{user.split(':')[0]}:{base64.b64encode(hashlib.sha1(user.encode()).digest()).decode()}"


class Workload:
    def __init__(self, random: Random) -> None:
        self.random = random
        # Znodes with generated names. Containers are among them, and get no children: each side would delete an
        # emptied one at its own time.
        self.leaves: list[str] = []

    def tree_path(self) -> str:
        return "".join("/" + self.random.choice(NAMES) for _ in range(self.random.choice([1, 1, 2, 2, 2, 3])))

    def path(self) -> str:
        draw = self.random.random()
        if draw < 0.04:
            return self.random.choice(BAD_PATHS)
        return self.random.choice(self.leaves) if draw < 0.15 and self.leaves else self.tree_path()

    def paths(self) -> list[str]:
        return [self.tree_path() for _ in range(self.random.randrange(3))]

    def data(self) -> bytes | None:
        return self.random.choice([None, b"", self.random.randbytes(self.random.randrange(40))])

    def version(self) -> int:
        return self.random.choice([-1, -1, -1, -1, 0, 0, 1, 2, -2])

    def acl(self) -> list[tuple[int, str, str]] | None:
        random = self.random
        if random.random() < 0.6:
            return random.choice([OPEN] * 30 + [[], None])

        def entry() -> tuple[int, str, str]:
            who = random.choice(
                [("world", "anyone"), ("auth", ""), ("digest", digest(random.choice(USERS)))] * 3
                + [("ip", random.choice(ADDRESSES))] * 8
                + [random.choice([("world", "all"), ("digest", "ann"), ("digest", "a:b:c"), ("digest", "a:b:"), ("sasl", "ann"), ("super", "")])]
            )
            return (random.choice([31, 31, random.randrange(32)]), *who)

        return [entry() for _ in range(random.choice([1, 1, 2, 3]))]

    def write(self, in_multi: bool = False) -> Request:
        random = self.random
        kinds = {"create": 6, "create2": 4, "createContainer": 1, "createTTL": 1, "delete": 12, "setData": 8}
        kinds |= {"check": 4} if in_multi else {"setACL": 3, "multi": 6}
        name = random.choices(list(kinds), list(kinds.values()))[0]
        path = random.choice(BAD_PATHS) if random.random() < 0.04 else self.tree_path()
        match name:
            case "create" | "create2":
                flags = random.choice([0] * 8 + [1, 1, 2, 3] + ([] if in_multi else [random.choice([4, 5, 7, -1])]))
                return name, path, self.data(), self.acl(), flags
            case "createContainer":
                return name, self.tree_path() + "-container", self.data(), self.acl(), 4
            case "createTTL":
                return name, path, self.data(), self.acl(), random.choice([5, 5, 6]), random.choice([10**9] * 4 + [0, -1, 1 << 40])
            case "setData":
                return name, self.path(), self.data(), self.version()
            case "setACL":
                return name, random.choice([self.tree_path(), "/a/", "a"] + [self.tree_path()] * 9), self.acl(), self.version()
            case "multi":
                parts = [self.write(True) for _ in range(random.choice([0, 1, 2, 2, 3, 5]))]
                # ZooKeeper cannot parse a null ACL here.
                return name, [part for part in parts if not (part[0].startswith("create") and part[3] is None)]
        return name, self.path(), self.version()

    def read(self) -> Request:
        random = self.random
        watch = random.random() < 0.5
        requests: list[Request] = [
            *((name, self.path(), watch) for name in ["exists", "getData", "getChildren", "getChildren2"] * 2),
            *((name, self.path()) for name in ["getACL", "sync"]),
            ("getAllChildrenNumber", self.path() or "/"),
            ("getEphemerals", random.choice([self.path(), " / ", None])),
            (random.choice(["checkWatches", "removeWatches"]), self.tree_path(), random.choice([1, 2, 3, 3, 4, 5, 0, 6])),
            ("addWatch", random.choice([self.tree_path()] * 5 + ["/"]), random.choice([0, 0, 0, 1, 1, 2])),
            ("multiRead", [(random.choice(["getData", "getChildren"]), self.path(), watch) for _ in range(random.randrange(4))]),
            random.choice([("ping",), ("whoAmI",), ("getData without its fields",)]),
        ]
        return random.choice(requests)

    def set_watches(self) -> Request:
        name, lists = self.random.choice([("setWatches", 3), ("setWatches2", 5)])
        return name, self.random.choice([0, 1, 10, 100]), *(self.paths() for _ in range(lists))

    def auth(self) -> Request:
        random = self.random
        if random.random() < 0.85:
            return "auth", 0, "digest", random.choice(USERS).encode()
        odd: list[Request] = [("auth", 0, "ip", b"10.0.0.1"), ("auth", 0, "ip", None), ("auth", 0, "digest", None), ("auth", 0, "world", b""), ("sasl", b"")]
        return random.choice(odd)

    def note(self, request: Request, response: Any) -> None:
        """Remembers a znode whose name cannot be guessed."""
        if request[0].startswith("create") and response["error"] == 0 and response["body"][0][-2:] not in ("/a", "/b", "/c"):
            self.leaves = [*self.leaves[-30:], response["body"][0]]
