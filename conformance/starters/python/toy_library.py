"""A small Raft library that stands in for yours. Each node has a thread and its own timers."""

import queue
import random
import threading
import time
from collections.abc import Callable

from toy_raft import Message, Raft, Storage

TICK_SECONDS = 0.02


class NotLeader(Exception):
    """The node does not lead, and did not take the record."""


class Node:
    def __init__(
        self, name: str, voters: list[str], storage: Storage, send: Callable[[Message], None], apply: Callable[[str], None]
    ) -> None:
        self.raft, self.send, self.apply = Raft(name, voters, storage), send, apply
        self.inbox: queue.SimpleQueue[Message] = queue.SimpleQueue()
        self.changed = threading.Condition()
        self.stopped = threading.Event()
        self.applied = 0
        self.thread = threading.Thread(target=self.run, daemon=True)
        self.thread.start()

    def shutdown(self) -> None:
        self.stopped.set()
        self.thread.join()

    def status(self) -> tuple[bool, int]:
        """Whether it leads, and its term."""
        with self.changed:
            return self.raft.role == "leader", self.raft.storage.term

    def propose(self, value: str, seconds: float) -> bool:
        """Returns whether the record was committed in time."""
        with self.changed:
            if not self.raft.propose(value):
                raise NotLeader
            index, term = len(self.raft.storage.log), self.raft.storage.term
            self.flush()
            return self.changed.wait_for(lambda: self.applied >= index, seconds) and self.raft.term_at(index) == term

    def run(self) -> None:
        next_tick, ticks_left = time.monotonic(), election_ticks()
        while not self.stopped.is_set():
            try:
                message = self.inbox.get(timeout=max(0, next_tick - time.monotonic()))
            except queue.Empty:
                message = None
            with self.changed:
                if message is not None and self.raft.receive(message):
                    ticks_left = election_ticks()
                if time.monotonic() >= next_tick:
                    next_tick, ticks_left = time.monotonic() + TICK_SECONDS, ticks_left - 1
                    self.raft.heartbeat()
                    if ticks_left == 0:
                        ticks_left = election_ticks()
                        self.raft.campaign()
                self.flush()

    def flush(self) -> None:
        for message in self.raft.outbox:
            self.send(message)
        self.raft.outbox.clear()
        for entry in self.raft.storage.log[self.applied : self.raft.commit]:
            if entry.value is not None:
                self.apply(entry.value)
        self.applied = self.raft.commit
        self.changed.notify_all()


def election_ticks() -> int:
    return random.randrange(8, 16)
