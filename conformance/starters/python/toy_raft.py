"""A small Raft core that stands in for yours. It has no clock, threads or I/O."""

from dataclasses import dataclass, field


@dataclass(frozen=True)
class Entry:
    term: int
    value: str | None = None  # None in the no-op that a new leader appends


@dataclass
class Storage:
    """What survives a restart."""

    term: int = 0
    voted: str | None = None
    log: list[Entry] = field(default_factory=list)


@dataclass(frozen=True)
class Message:
    kind: str  # "vote", "vote-answer", "records" (AppendEntries) or "position" (its response)
    sender: str
    to: str
    term: int
    index: int = 0
    log_term: int = 0  # the term of the entry at `index`
    entry: Entry | None = None
    commit: int = 0
    ok: bool = False


class Raft:
    def __init__(self, name: str, voters: list[str], storage: Storage) -> None:
        self.name, self.storage = name, storage
        self.peers = [voter for voter in voters if voter != name]
        self.role = "follower"
        self.leader: str | None = None
        self.commit = 0
        self.outbox: list[Message] = []
        self.votes: set[str] = set()
        self.matched: dict[str, int] = {}
        self.sent_from: dict[str, int] = {}

    def campaign(self) -> None:
        if self.role == "leader":
            return
        self.storage.term += 1
        self.storage.voted = self.name
        self.role, self.leader, self.votes = "candidate", None, set()
        end = len(self.storage.log)
        for peer in self.peers:
            self.outbox.append(Message("vote", self.name, peer, self.storage.term, end, self.term_at(end)))
        self.count_vote(self.name)

    def heartbeat(self) -> None:
        if self.role == "leader":
            for peer in self.peers:
                self.replicate(peer)

    def propose(self, value: str | None) -> bool:
        """Returns False if this node does not lead."""
        if self.role != "leader":
            return False
        self.storage.log.append(Entry(self.storage.term, value))
        self.advance_commit()
        self.heartbeat()
        return True

    def receive(self, message: Message) -> bool:
        """Returns whether the election timer starts again."""
        if message.term > self.storage.term:
            self.storage.term, self.storage.voted = message.term, None
            self.role, self.leader = "follower", None
        current = message.term == self.storage.term
        if message.kind == "vote":
            end = len(self.storage.log)
            up_to_date = (message.log_term, message.index) >= (self.term_at(end), end)
            granted = current and up_to_date and self.storage.voted in (None, message.sender)
            if granted:
                self.storage.voted = message.sender
            self.respond(message, "vote-answer", granted, 0)
            return granted
        if message.kind == "records" and current:
            self.append_entries(message)
            return True
        if message.kind == "vote-answer" and current and self.role == "candidate" and message.ok:
            self.count_vote(message.sender)
        if message.kind == "position" and current and self.role == "leader":
            self.track(message)
        return False

    def term_at(self, index: int) -> int:
        return self.storage.log[index - 1].term if index else 0

    def respond(self, request: Message, kind: str, ok: bool, index: int) -> None:
        self.outbox.append(Message(kind, self.name, request.sender, self.storage.term, index, ok=ok))

    def count_vote(self, voter: str) -> None:
        self.votes.add(voter)
        if len(self.votes) * 2 > len(self.peers) + 1:
            self.role, self.leader = "leader", self.name
            self.matched = dict.fromkeys(self.peers, 0)
            self.sent_from = dict.fromkeys(self.peers, len(self.storage.log))
            self.propose(None)

    def replicate(self, peer: str) -> None:
        index, log = self.sent_from[peer], self.storage.log
        entry = log[index] if index < len(log) else None
        term = self.storage.term
        self.outbox.append(Message("records", self.name, peer, term, index, self.term_at(index), entry, self.commit))

    def append_entries(self, message: Message) -> None:
        self.role, self.leader = "follower", message.sender
        end, log = message.index, self.storage.log
        if end > len(log) or self.term_at(end) != message.log_term:
            self.respond(message, "position", False, end)
            return
        if message.entry is not None:
            if end == len(log) or log[end].term != message.entry.term:
                log[end:] = [message.entry]
            end += 1
        self.commit = max(self.commit, min(message.commit, end))
        self.respond(message, "position", True, end)

    def track(self, message: Message) -> None:
        peer = message.sender
        if message.ok and message.index > self.matched[peer]:
            self.matched[peer] = self.sent_from[peer] = message.index
            self.advance_commit()
            if message.index < len(self.storage.log):
                self.replicate(peer)
        elif not message.ok and message.index == self.sent_from[peer] > self.matched[peer]:
            self.sent_from[peer] -= 1
            self.replicate(peer)

    def advance_commit(self) -> None:
        ends = sorted([len(self.storage.log), *self.matched.values()], reverse=True)
        on_majority = ends[len(ends) // 2]
        if on_majority > self.commit and self.term_at(on_majority) == self.storage.term:
            self.commit = on_majority
