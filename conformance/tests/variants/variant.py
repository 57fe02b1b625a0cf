"""Adapters over variant_node.py, to test the suite itself: `variant.py [live] SWITCH...`.

Without `live` the suite moves each message. With it, the nodes run by their own timers, in simulated time.
"""

import json
import random
import sys
from typing import Any

from variant_node import BUGS, DESIGNS, Body, Node

TICK_MS = 10


class Failed(Exception):
    """An error answer: its kind and its message."""


class World:
    """Nodes and messages. Each act is a method."""

    def __init__(self, on: set[str]) -> None:
        self.on = on

    def capabilities(self) -> list[str]:
        declared = ["quorum", "timers", "messages", "processes", "lost-tails", "push", "votes"]
        declared.append("pre-vote" if "pre-vote" in self.on else "no-pre-vote")
        declared += [] if "no-opening" in self.on else ["opening-record"]
        declared += [] if "late-appends" in self.on else ["eager-appends"]
        return declared + (["check-quorum"] if "check-quorum" in self.on else [])

    def hello(self, **_: Any) -> Body:
        return {"version": 1, "name": "variant", "capabilities": self.capabilities()}

    def build(self, quorum: list[str], seed: int, **_: Any) -> None:
        self.down: set[str] = set()
        self.mail: dict[int, tuple[str, str, str, Body]] = {}
        self.sent = 0
        self.nodes = {name: Node(name, quorum, self.on, self.send) for name in quorum}

    def send(self, sender: str, to: str, kind: str, body: Body) -> None:
        self.sent += 1
        self.mail[self.sent] = (sender, to, kind, body)

    def up(self, name: str) -> Node:
        if name in self.down:
            raise Failed("refused", f"{name} is down")
        return self.nodes[name]

    def kill(self, node: str) -> None:
        self.down.add(self.up(node).name)

    crash = kill

    def start(self, node: str) -> None:
        if node not in self.down:
            raise Failed("refused", f"{node} is up")
        self.down.remove(node)
        self.nodes[node].restart()

    def append(self, node: str, value: str) -> None:
        if not self.up(node).accepts():
            raise Failed("refused", f"{node} takes no records")
        self.nodes[node].append(value)

    def bye(self) -> None:
        pass


class Stepped(World):
    def expire(self, node: str) -> None:
        self.up(node).expire()

    def beat(self, node: str) -> None:
        self.up(node).beat()

    def pending(self) -> list[Body]:
        return [{"id": id, "from": sender, "to": to, "kind": kind} for id, (sender, to, kind, _) in self.mail.items()]

    def lose(self, message: int) -> None:
        if self.mail.pop(message, None) is None:
            raise Failed("refused", f"there is no message {message}")

    def duplicate(self, message: int) -> None:
        if message not in self.mail:
            raise Failed("refused", f"there is no message {message}")
        sender, to, kind, body = self.mail[message]
        self.up(to).take(sender, kind, body)

    def deliver(self, message: int) -> None:
        self.duplicate(message)
        self.lose(message)

    def view(self, node: str) -> Body | None:
        at = self.nodes[node]
        view = {"role": at.role, "epoch": at.term, "leader": at.leader, "voted": at.voted, "log": at.log}
        return None if node in self.down else {**view, "committed": at.committed}


class Live(World):
    def capabilities(self) -> list[str]:
        return ["live", "processes", "lost-tails", "links", "pauses", "linearizable-reads"]

    def build(self, quorum: list[str], seed: int, **_: Any) -> None:
        super().build(quorum, seed)
        self.random, self.ticks = random.Random(seed), 0
        self.cuts: set[tuple[str, str]] = set()
        self.paused: set[str] = set()
        self.timers = {name: self.timer(name) for name in quorum}

    def timer(self, name: str) -> tuple[int, int]:
        return self.nodes[name].resets, self.ticks + self.random.randint(15, 30)

    def tick(self) -> None:
        self.ticks += 1
        still = self.down | self.paused
        arriving, self.mail = self.mail, {}
        for sender, to, kind, body in arriving.values():
            if to not in still and (sender, to) not in self.cuts:
                self.nodes[to].take(sender, kind, body)
        for name, node in self.nodes.items():
            resets, due = self.timers[name]
            if name not in still and self.ticks % 5 == 0:
                node.beat()
            if name not in still and resets == node.resets and self.ticks >= due:
                node.expire()
            if resets != node.resets or self.ticks >= due:
                self.timers[name] = self.timer(name)

    def pass_(self, ms: int) -> None:
        for _ in range(ms // TICK_MS):
            self.tick()

    def kill(self, node: str) -> None:
        super().kill(node)
        self.paused.discard(node)

    crash = kill

    def cut(self, to: str, **rest: str) -> None:
        self.cuts.add((rest["from"], to))

    def heal(self, to: str, **rest: str) -> None:
        self.cuts.discard((rest["from"], to))

    def pause(self, node: str) -> None:
        self.paused.add(node)

    def resume(self, node: str) -> None:
        self.paused.discard(node)

    def propose(self, node: str, value: str, within_ms: int) -> None:
        self.append(node, value)
        at = self.nodes[node]
        end, term = len(at.log), at.term
        for _ in range(within_ms // TICK_MS):
            self.tick()
            if at.committed >= end and at.log[end - 1]["epoch"] == term:
                return
        raise Failed("in-doubt", "timed out")

    def applied(self, node: str) -> list[str]:
        at = self.nodes[node]
        return [entry["value"] for entry in at.log[: at.committed] if entry.get("value")]

    def read(self, node: str, within_ms: int) -> list[str]:
        if "stale-read" not in self.on or not self.up(node).accepts():
            self.propose(node, "", within_ms)
        return self.applied(node)

    def status(self, node: str) -> Body | None:
        at = self.nodes[node]
        return None if node in self.down else {"leads": at.role == "leader", "term": at.term, "applied": self.applied(node)}


def main() -> None:
    on = set(sys.argv[1:])
    if unknown := on - {"live", *DESIGNS, *BUGS}:
        sys.exit(f"unknown switches: {' '.join(unknown)}")
    world = Live(on) if "live" in on else Stepped(on)
    for line in sys.stdin:
        request = {key.replace("-", "_"): value for key, value in json.loads(line).items()}
        answer, act = {"id": request.pop("id")}, request.pop("do")
        try:
            method = getattr(world, "pass_" if act == "pass" else act, None)
            if method is None:
                raise Failed("unsupported", f"no {act} here")
            answer["ok"] = method(**request)
        except Failed as failed:
            answer["error"] = {"kind": failed.args[0], "message": failed.args[1]}
        print(json.dumps(answer), flush=True)
        if act == "bye":
            return


if __name__ == "__main__":
    main()
