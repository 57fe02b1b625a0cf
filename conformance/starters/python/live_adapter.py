"""An adapter for a Raft library with its own threads and timers. Replace toy_library with yours at the lines marked YOURS.

The replicated state machine is a list of strings.
"""

from adapter_protocol import Fault, Request, serve
from toy_library import Node, NotLeader
from toy_raft import Message, Storage

# YOURS: leave out "links" if you cannot filter the library's messages.
CAPABILITIES = ["live", "processes", "links"]


class Adapter:
    def __init__(self) -> None:
        self.storage: dict[str, Storage] = {}
        self.running: dict[str, Node] = {}
        self.applied: dict[str, list[str]] = {}
        self.cuts: set[tuple[str, str]] = set()

    def handle(self, act: str, request: Request) -> object:
        match act:
            case "build":
                for name in list(self.running):
                    self.kill(name)
                self.storage = {name: Storage() for name in request["quorum"]}  # YOURS: empty storage
                self.cuts.clear()
                for name in self.storage:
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
                self.propose(request["node"], request["value"], request["within-ms"])
            case "status":
                return self.status(request["node"])
            case _:
                raise Fault("unsupported", f"this adapter has no {act}")
        return None

    def node(self, name: str) -> Node:
        if name not in self.running:
            raise Fault("refused", f"{name} is down")
        return self.running[name]

    def start(self, name: str) -> None:
        if name in self.running:
            raise Fault("refused", f"{name} is up")
        applied = self.applied[name] = []
        self.running[name] = Node(name, list(self.storage), self.storage[name], self.send, applied.append)  # YOURS

    def kill(self, name: str) -> None:
        self.node(name).shutdown()  # YOURS: keep the storage
        del self.running[name]

    def send(self, message: Message) -> None:
        """YOURS: the transport. It drops what goes over a cut link."""
        receiver = self.running.get(message.to)
        if receiver is not None and (message.sender, message.to) not in self.cuts:
            receiver.inbox.put(message)

    def propose(self, name: str, value: str, within_ms: int) -> None:
        """YOURS: submit the record once. Answer "refused" only if it can never be committed."""
        try:
            committed = self.node(name).propose(value, within_ms / 1000)
        except NotLeader:
            raise Fault("refused", f"{name} does not lead") from None
        if not committed:
            raise Fault("in-doubt", "not committed in time")

    def status(self, name: str) -> object:
        if name not in self.running:
            return None
        leads, term = self.running[name].status()  # YOURS
        return {"leads": leads, "term": term, "applied": list(self.applied[name])}


if __name__ == "__main__":
    serve("my-raft", CAPABILITIES, Adapter())
