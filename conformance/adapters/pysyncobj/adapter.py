"""PySyncObj at the live level, made from the starter of `highwater conformance init`.

Nodes have the library's own threads and journal files, and a transport in memory. With the argument `snapshots` they compact their logs often.
"""

import pickle
import queue
import shutil
import sys
import tempfile
from collections.abc import Callable
from pathlib import Path

from pysyncobj import SyncObj, SyncObjConf, SyncObjException  # type: ignore[import-not-found]
from pysyncobj.batteries import ReplList  # type: ignore[import-not-found]
from pysyncobj.node import Node  # type: ignore[import-not-found]
from pysyncobj.transport import Transport  # type: ignore[import-not-found]

sys.path.append(str(Path(__file__).resolve().parents[2] / "starters" / "python"))
from adapter_protocol import Fault, Request, serve

CAPABILITIES = ["live", "processes", "links"]


class Member(Transport):  # type: ignore[misc]
    """A running node, and its transport. Messages arrive in order, on the node's own thread, as they do over TCP."""

    def __init__(self, name: str, others: list[str], folder: Path, transmit: Callable[[str, str, bytes], None]) -> None:
        super().__init__(None, None, None)
        self.name, self.transmit = name, transmit
        self.inbox: queue.SimpleQueue[tuple[str, bytes]] = queue.SimpleQueue()
        self.applied = ReplList()
        settings = SyncObjConf(
            journalFile=str(folder / f"{name}.journal"),
            fullDumpFile=str(folder / f"{name}.dump"),
            useFork=False,
            autoTickPeriod=0.01,
            appendEntriesPeriod=0.04,
            raftMinTimeout=0.2,
            raftMaxTimeout=0.5,
            logCompactionMinEntries=8 if "snapshots" in sys.argv[1:] else 5000,
        )
        self.raft = SyncObj(Node(name), map(Node, others), settings, [self.applied], Node, self)
        for other in others:
            self._onNodeConnected(Node(other))
        self.raft.addOnTickCallback(self.receive)

    def send(self, node: Node, message: object) -> bool:
        self.transmit(self.name, node.id, pickle.dumps(message))
        return True

    def receive(self) -> None:
        for _ in range(self.inbox.qsize()):
            sender, message = self.inbox.get()
            self._onMessageReceived(Node(sender), pickle.loads(message))


class Adapter:
    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.voters: list[str] = []
        self.running: dict[str, Member] = {}
        self.cuts: set[tuple[str, str]] = set()

    def handle(self, act: str, request: Request) -> object:
        match act:
            case "build":
                self.clear()
                self.folder.mkdir()
                self.voters = request["quorum"]
                for name in self.voters:
                    self.start(name)
            case "start":
                self.start(request["node"])
            case "kill":
                self.kill(request["node"])
            case "cut":
                self.cuts.add((request["from"], request["to"]))
            case "heal":
                self.cuts.discard((request["from"], request["to"]))
            case "propose":
                try:
                    self.member(request["node"]).applied.append(request["value"], sync=True, timeout=request["within-ms"] / 1000)
                except SyncObjException as error:
                    raise Fault("in-doubt", f"error {error.errorCode}") from None
            case "status":
                if member := self.running.get(request["node"]):
                    return {"leads": member.raft._isLeader(), "term": member.raft.raftCurrentTerm, "applied": list(member.applied.rawData())}
            case _:
                raise Fault("unsupported", f"this adapter has no {act}")
        return None

    def member(self, name: str) -> Member:
        if name not in self.running:
            raise Fault("refused", f"{name} is down")
        return self.running[name]

    def start(self, name: str) -> None:
        if name in self.running:
            raise Fault("refused", f"{name} is up")
        self.running[name] = Member(name, [other for other in self.voters if other != name], self.folder, self.transmit)

    def kill(self, name: str) -> None:
        self.member(name).raft.destroy_synchronous()
        del self.running[name]

    def clear(self) -> None:
        for name in list(self.running):
            self.kill(name)
        self.cuts.clear()
        if self.folder.exists():
            shutil.rmtree(self.folder)

    def transmit(self, sender: str, to: str, message: bytes) -> None:
        receiver = self.running.get(to)
        if receiver is not None and (sender, to) not in self.cuts:
            receiver.inbox.put((sender, message))


if __name__ == "__main__":
    with tempfile.TemporaryDirectory(prefix="highwater-adapter") as home:
        adapter = Adapter(Path(home) / "nodes")
        serve("PySyncObj", CAPABILITIES, adapter)
        adapter.clear()
