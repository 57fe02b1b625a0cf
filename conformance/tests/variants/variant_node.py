"""A Raft node with switches: sound designs that the suite has to accept, and bugs that it has to find."""

from collections.abc import Callable
from typing import Any

Body = dict[str, Any]

DESIGNS = {
    "bootstrap": "every log begins with a configuration entry of term 1",
    "bootstrap-one": "only n1's does, and n1 campaigns at once",
    "pre-vote": "pre-vote is always on",
    "sticky": "a node that has a leader ignores candidates",
    "leads-on": "a leader leads on after a restart",
    "ranked": "a voter changes to a higher candidate within a term",
    "chatty": "a leader answers every answer",
    "batches": "a message carries all records that are missing",
    "no-opening": "a leader writes no record of its own",
    "late-appends": "a leader refuses records until its own is committed",
    "durable-commit": "the commit index survives a restart",
    "lazy-commit": "the commit index travels only with records",
    "resends": "a candidate asks again at each beat",
    "paced": "a leader sends only at beats",
    "check-quorum": "a leader resigns if it heard no majority since its last timeout",
}

BUGS = {
    "forgets-vote": "the vote is not stored",
    "forgets-log": "the last entry is not stored",
    "any-log": "votes ignore the candidate's log",
    "longest-log": "votes compare only the length of logs",
    "half": "half of the voters count as a majority",
    "commits-alone": "a leader commits without its followers",
    "old-commit": "entries of earlier terms are committed by counting",
    "keeps-tail": "a follower keeps entries that conflict with its leader's",
    "never-backs-up": "a leader does not look for where a follower's log matches",
    "deaf-in-lease": "a node that has a leader ignores later leaders too",
    "stale-read": "a leader reads without asking a majority",
}


class Node:
    """One replica. `term`, `voted` and `log` are on disk."""

    def __init__(self, name: str, names: list[str], on: set[str], transmit: Callable[[str, str, str, Body], None]) -> None:
        self.name, self.names, self.on, self.transmit = name, names, on, transmit
        self.others = [other for other in names if other != name]
        self.term, self.committed, self.role = 0, 0, "unattached"
        self.voted: str | None = None
        self.leader: str | None = None
        self.log: list[Body] = []
        self.votes: set[str] = set()
        self.heard: set[str] = set()
        self.match: dict[str, int] = {}
        self.next: dict[str, int] = {}
        self.is_pre = False
        # Counts the events that reset the election timer.
        self.resets = 0
        first = "bootstrap-one" in on and name == "n1"
        if "bootstrap" in on or first:
            self.term, self.log = 1, [{"epoch": 1}]
        if first:
            self.expire()

    def restart(self) -> None:
        if "forgets-vote" in self.on:
            self.voted = None
        if "forgets-log" in self.on:
            del self.log[-1:]
        self.committed = min(self.committed, len(self.log)) if "durable-commit" in self.on else 0
        if self.role == "leader" and "leads-on" in self.on:
            self.lead()
        else:
            self.follow(self.term, None)

    def send(self, to: str, kind: str, **body: Any) -> None:
        self.transmit(self.name, to, kind, {"term": self.term, **body})

    def follow(self, term: int, leader: str | None) -> None:
        if term > self.term:
            self.term, self.voted = term, None
        self.role, self.leader = "follower" if leader else "unattached", leader

    def last(self) -> list[int]:
        return [self.log[-1]["epoch"] if self.log else 0, len(self.log)]

    def is_majority(self, count: int) -> bool:
        return 2 * count + ("half" in self.on) > len(self.names)

    def expire(self) -> None:
        if self.role != "leader":
            self.campaign("pre-vote" in self.on)
        elif "check-quorum" in self.on:
            if not self.is_majority(len(self.heard) + 1):
                self.follow(self.term, None)
            self.heard = set()

    def campaign(self, pre: bool) -> None:
        self.follow(self.term + (not pre), None)
        self.role, self.is_pre, self.votes = "candidate", pre, {self.name}
        if not pre:
            self.voted = self.name
        self.ask()
        self.count()

    def ask(self) -> None:
        for other in self.others:
            if other not in self.votes:
                self.send(other, "vote", last=self.last(), pre=self.is_pre)

    def count(self) -> None:
        if not self.is_majority(len(self.votes)):
            return
        if self.is_pre:
            self.campaign(False)
            return
        self.lead()
        if "no-opening" not in self.on:
            self.append(None)

    def lead(self) -> None:
        self.role, self.leader, self.heard = "leader", self.name, set(self.others)
        self.match = dict.fromkeys(self.others, 0)
        self.next = dict.fromkeys(self.others, len(self.log))

    def accepts(self) -> bool:
        is_open = self.committed > 0 and self.log[self.committed - 1]["epoch"] == self.term
        return self.role == "leader" and (is_open or "late-appends" not in self.on)

    def append(self, value: str | None) -> None:
        self.log.append({"epoch": self.term} if value is None else {"epoch": self.term, "value": value})
        if "paced" not in self.on:
            self.beat()
        self.commit()

    def beat(self) -> None:
        if self.role == "candidate" and "resends" in self.on:
            self.ask()
        for other in self.others if self.role == "leader" else []:
            self.send_records(other)

    def send_records(self, to: str) -> None:
        at = self.next[to]
        records = self.log[at:] if "batches" in self.on else self.log[at : at + 1]
        committed = self.committed if records or "lazy-commit" not in self.on else 0
        self.send(to, "records", at=at, before=self.log[at - 1]["epoch"] if at else 0, records=records, committed=committed)

    def commit(self) -> None:
        for end in range(len(self.log), self.committed, -1):
            copies = 1 + sum(match >= end for match in self.match.values())
            is_own = self.log[end - 1]["epoch"] == self.term or "old-commit" in self.on
            if is_own and (self.is_majority(copies) or "commits-alone" in self.on):
                self.committed = end
                return

    def take(self, sender: str, kind: str, body: Body) -> None:
        if kind == "vote" and self.leader and "sticky" in self.on:
            return
        if body["term"] > self.term and self.leader and "deaf-in-lease" in self.on:
            return
        if body["term"] > self.term and not (kind == "vote" and body["pre"]):
            self.follow(body["term"], None)
        if kind == "vote":
            self.vote(sender, body)
        elif body["term"] < self.term and not body.get("pre"):
            if kind == "records":
                self.send(sender, "position", fits=False, at=-1, end=0)
        elif kind == "vote-answer":
            if self.role == "candidate" and body["granted"] and (body["pre"], body["asked"]) == (self.is_pre, self.term):
                self.votes.add(sender)
                self.count()
        elif kind == "records":
            self.follow(self.term, sender)
            self.resets += 1
            self.take_records(sender, body)
        elif self.role == "leader":
            self.take_position(sender, body)

    def vote(self, sender: str, body: Body) -> None:
        start = 1 if "longest-log" in self.on else 0
        granted = body["term"] >= self.term and (body["last"][start:] >= self.last()[start:] or "any-log" in self.on)
        if not body["pre"]:
            outranks = "ranked" in self.on and sender > (self.voted or "")
            granted = granted and (self.voted in (None, sender) or outranks)
            if granted and self.voted != sender:
                self.follow(self.term, None)
                self.voted = sender
                self.resets += 1
        self.send(sender, "vote-answer", granted=granted, pre=body["pre"], asked=body["term"])

    def take_records(self, sender: str, body: Body) -> None:
        at = body["at"]
        if at > len(self.log) or (at and self.log[at - 1]["epoch"] != body["before"] and "keeps-tail" not in self.on):
            self.send(sender, "position", fits=False, at=at, end=min(len(self.log), at - 1))
            return
        for place, record in enumerate(body["records"], at):
            if place < len(self.log) and self.log[place]["epoch"] != record["epoch"] and "keeps-tail" not in self.on:
                del self.log[place:]
            if place == len(self.log):
                self.log.append(record)
        end = at + len(body["records"])
        self.committed = max(self.committed, min(body["committed"], end))
        self.send(sender, "position", fits=True, at=at, end=end)

    def take_position(self, sender: str, body: Body) -> None:
        self.heard.add(sender)
        before = self.next[sender]
        if body["fits"]:
            self.match[sender] = max(self.match[sender], body["end"])
            self.next[sender] = max(before, self.match[sender])
            self.commit()
        elif body["at"] == before and "never-backs-up" not in self.on:
            self.next[sender] = max(body["end"], self.match[sender])
        has_more = before != self.next[sender] < len(self.log)
        if "chatty" in self.on or (has_more and "paced" not in self.on):
            self.send_records(sender)
