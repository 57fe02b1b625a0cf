"""Shows a deposed PySyncObj leader applying and acknowledging a record that was never committed. specs/verdicts/raft-libraries.md has the cause.

Three nodes are ticked by hand, with one message each per tick. It exits with 0 only if that happens.
"""

import time
from collections import deque
from collections.abc import Callable

from pysyncobj import FAIL_REASON, SyncObj, SyncObjConf  # type: ignore[import-not-found]
from pysyncobj.batteries import ReplList  # type: ignore[import-not-found]
from pysyncobj.node import Node  # type: ignore[import-not-found]
from pysyncobj.transport import Transport  # type: ignore[import-not-found]

NAMES = ["n1", "n2", "n3"]
isolated: set[str] = set()


class Member(Transport):  # type: ignore[misc]
    def __init__(self, name: str, timeout: float) -> None:
        super().__init__(None, None, None)
        self.name, self.applied = name, ReplList()
        self.inbox: deque[tuple[str, object]] = deque()
        others = [Node(other) for other in NAMES if other != name]
        settings = SyncObjConf(autoTick=False, useFork=False, raftMinTimeout=timeout, raftMaxTimeout=timeout + 0.1, connectionTimeout=999, leaderFallbackTimeout=999)
        self.raft = SyncObj(Node(name), others, settings, [self.applied], Node, self)
        for other in others:
            self._onNodeConnected(other)

    def send(self, node: Node, message: object) -> bool:
        if not isolated & {self.name, node.id}:
            members[node.id].inbox.append((self.name, message))
        return True


def until(holds: Callable[[], object]) -> None:
    deadline = time.monotonic() + 30
    while not holds():
        if time.monotonic() > deadline:
            raise SystemExit("FAILED: the defect did not show within 30 s")
        for member in members.values():
            if member.inbox:
                sender, message = member.inbox.popleft()
                member._onMessageReceived(Node(sender), message)
            member.raft.doTick(0.001)


members = {name: Member(name, timeout) for name, timeout in zip(NAMES, [0.5, 3, 900], strict=True)}
n1, n2 = members["n1"], members["n2"]
until(lambda: n1.raft._isLeader() and n2.raft.raftLastApplied == 2)
isolated.add("n1")
answers: list[int] = []
n1.applied.append("lost", callback=lambda _, error: answers.append(error))
until(n2.raft._isLeader)
for value in "abc":
    n2.applied.append(value)
until(lambda: len(n2.applied) == 3)
n2.raft.forceLogCompaction()
until(lambda: n2.raft.getStatus()["log_len"] == 2)
isolated.clear()
until(lambda: answers == [FAIL_REASON.SUCCESS])
print(f"n1 has applied and acknowledged {n1.applied.rawData()}, and the others have committed {n2.applied.rawData()}")
