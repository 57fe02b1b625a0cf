"""An adapter for a synchronous Raft core. Replace toy_raft with yours at the lines marked YOURS.

The adapter is the network and the clock: nothing happens between two requests.
"""

from adapter_protocol import Fault, Request, serve
from toy_raft import Message, Raft, Storage

# YOURS: declare only what is true of your core. Cases that need more are skipped.
CAPABILITIES = ["quorum", "timers", "messages", "processes", "lost-tails", "votes", "push", "no-pre-vote", "opening-record", "eager-appends"]


class Adapter:
    def __init__(self) -> None:
        self.storage: dict[str, Storage] = {}
        self.running: dict[str, Raft] = {}
        self.in_flight: dict[int, Message] = {}
        self.last_id = 0

    def handle(self, act: str, request: Request) -> object:
        match act:
            case "build":
                self.storage = {name: Storage() for name in request["quorum"]}  # YOURS: empty storage
                self.running, self.in_flight, self.last_id = {}, {}, 0
                for name in self.storage:
                    self.start(name)
            case "start":
                self.start(request["node"])
            case "kill" | "crash":  # YOURS: a crash also loses what was not flushed
                self.node(request["node"])
                del self.running[request["node"]]
            case "expire":
                self.node(request["node"]).campaign()  # YOURS: the election timer runs out
            case "beat":
                self.node(request["node"]).heartbeat()  # YOURS: the heartbeat timer runs out
            case "append":
                if not self.node(request["node"]).propose(request["value"]):  # YOURS
                    raise Fault("refused", "this node does not lead")
            case "deliver" | "duplicate" | "lose":
                message = self.in_flight.get(request["message"])
                if message is None:
                    raise Fault("refused", "no such message is in flight")
                if act != "lose":
                    self.node(message.to).receive(message)  # YOURS
                if act != "duplicate":
                    del self.in_flight[request["message"]]
            case "pending":
                return [describe(number, message) for number, message in self.in_flight.items()]
            case "view":
                node = self.running.get(request["node"])
                return None if node is None else view(node)
            case _:
                raise Fault("unsupported", f"this adapter has no {act}")
        self.collect()
        return None

    def node(self, name: str) -> Raft:
        if name not in self.running:
            raise Fault("refused", f"{name} is down")
        return self.running[name]

    def start(self, name: str) -> None:
        if name in self.running:
            raise Fault("refused", f"{name} is up")
        self.running[name] = Raft(name, list(self.storage), self.storage[name])  # YOURS

    def collect(self) -> None:
        """YOURS: finish all pending work of each node, persist its state, and take the messages that it sends."""
        for node in self.running.values():
            for message in node.outbox:
                self.last_id += 1
                self.in_flight[self.last_id] = message
            node.outbox.clear()


def describe(number: int, message: Message) -> object:
    """YOURS: the kind is "vote", "vote-answer", "records" (AppendEntries), "position" (its response) or "other"."""
    text = f"term {message.term}, index {message.index}"
    return {"id": number, "kind": message.kind, "from": message.sender, "to": message.to, "text": text}


def view(node: Raft) -> object:
    """YOURS: an epoch is a term, and `committed` is the commit index. Only a client's entry has a value."""
    return {
        "role": "unattached" if node.role == "follower" and node.leader is None else node.role,
        "epoch": node.storage.term,
        "leader": node.leader,
        "voted": node.storage.voted,
        "log": [{"epoch": entry.term, "value": entry.value} for entry in node.storage.log],
        "committed": node.commit,
    }


if __name__ == "__main__":
    serve("my-raft", CAPABILITIES, Adapter())
