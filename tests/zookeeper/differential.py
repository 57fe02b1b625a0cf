"""Sends the same seeded operations to three ZooKeeper servers and to three of ours, and compares all that comes back."""

import argparse
import difflib
import shutil
import signal
import sys
import tempfile
import time
from collections import Counter, deque
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path
from random import Random
from typing import Any

import differences
from ensemble import QUICK_JAVA, Ensemble
from jute import CLOSED, WAIT_TIMEOUT, Request
from side import ADDRESSES, LONG_TIMEOUT, SETTINGS, Side
from workload import OPEN, WRITES, Workload

WORDS = "conf cons crst dirs dump envi gtmk hash isro mntr ruok srst srvr stat stmk wchc wchp wchs".split()
SOURCES = ["127.0.0.1", "127.0.0.2", "127.0.0.3", "127.0.1.1"]
SESSIONS = 8
USUAL = {"seen": "all", "knows_password": True, "timeout": LONG_TIMEOUT, "read_only": False}
AUTH_FAILED = -115
# By default ZooKeeper logs every request.
LOGGING = """<configuration>
<appender name="out" class="ch.qos.logback.core.ConsoleAppender"><encoder><pattern>%d %level %msg%n%ex{1}</pattern></encoder></appender>
<root level="WARN"><appender-ref ref="out"/></root>
</configuration>"""


class Difference(Exception):
    pass


def differing(ours: list[str], theirs: list[str]) -> str:
    return "\n".join(difflib.unified_diff(theirs, ours, "ZooKeeper", "Highwater", lineterm="", n=1))


class Run:
    def __init__(self, seed: int, ours: Side, theirs: Side) -> None:
        self.random = Random(seed)
        self.workload = Workload(self.random)
        self.ours, self.theirs, self.sides = ours, theirs, (ours, theirs)
        self.thread = ThreadPoolExecutor(1)
        self.leader = 3
        # Each open connection's session and server. A session may have one on each server.
        self.open: dict[int, tuple[int, int]] = {}
        # The connection that each session was last resumed on.
        self.homes: dict[int, int] = {}
        self.live: list[int] = []
        self.ended: list[int] = []
        self.numbers = 0
        self.recent: deque[str] = deque(maxlen=12)
        self.done: Counter[str] = Counter()
        self.errors: Counter[str] = Counter()
        self.allowed: Counter[str] = Counter()

    def number(self) -> int:
        self.numbers += 1
        return self.numbers

    def on_both(self, act: Callable[[Side], Any]) -> tuple[Any, Any]:
        ours = self.thread.submit(act, self.ours)
        theirs = act(self.theirs)
        return ours.result(), theirs

    def same(self, ours: Any, theirs: Any) -> Any:
        if ours != theirs:
            raise Difference(differing(*([str(each) for each in side] if side != CLOSED else [side] for side in (ours, theirs))))
        return ours

    def await_close(self, names: list[int]) -> None:
        for name in names:
            for side in self.sides:
                side.await_close(name)
            del self.open[name]

    def of_session(self, session: int) -> list[int]:
        return [name for name, (its, _) in self.open.items() if its == session]

    def connect(self, session: int, server: int, **changes: Any) -> int | None:
        """Opens or resumes a session, and returns the connection if it stays open."""
        name, source, how = self.number(), self.random.choice(SOURCES), USUAL | changes
        self.recent.append(f"c{name}: connect session {session} to server {server} from {source}, {how}")
        self.done["connect"] += 1
        earlier = [other for other, place in self.open.items() if place == (session, server)]
        granted = self.same(*self.on_both(lambda side: side.connect(name, session, server, source, how)))
        if granted == CLOSED:
            return None
        if not how["knows_password"]:
            for other in earlier:
                self.allowed[differences.WRONG_PASSWORD] += 1
                self.theirs.await_close(other)
                self.ours.disconnect(other)
                del self.open[other]
        if granted[1] == 0:
            return None
        self.await_close(earlier)
        self.open[name] = session, server
        self.homes[session] = name
        if session not in self.live:
            self.live.append(session)
        return name

    def ask(self, name: int, *asked: Request) -> list[Any]:
        requests = list(asked)
        self.recent.append(f"c{name} (session and server {self.open[name]}): {requests}")
        self.done.update(request[0] for request in requests)
        for side in self.sides:
            side.send(name, requests)
        found: list[Any] = self.same(*self.on_both(lambda side: side.receive(name, requests)))
        self.done["event"] += sum(each != CLOSED and each["xid"] == -1 for each in found)
        responses = [each for each in found if each != CLOSED and each["xid"] != -1]
        for request, response in zip(requests, responses, strict=False):
            self.errors[str(response["error"])] += 1
            self.workload.note(request, response)
        if found[-1] == CLOSED:
            self.done["request of a moved session"] += 1
            self.await_close([name])
            if requests[0][0] in WRITES:
                for side in self.sides:
                    side.written()
        elif found[-1]["error"] == AUTH_FAILED or requests[0][0] in ("unknown", "check"):
            self.await_close([name])
        return responses

    def end(self, session: int) -> None:
        self.await_close(self.of_session(session))
        self.live.remove(session)
        self.ended = [*self.ended[-5:], session]

    def word(self, server: int, word: str) -> None:
        self.recent.append(f"{word} at server {server}")
        self.done[word] += 1
        asked = word.encode() + (self.random.randrange(1024).to_bytes(8) if word == "stmk" else b"")
        # A server counts what it has sent, and notices a closed connection, a moment after its client does.
        deadline = time.monotonic() + 30
        while True:
            ours, theirs = differences.compare(word, *self.on_both(lambda side: side.word(server, asked)), self.allowed)
            if word == "mntr" and self.done["election"] and ours != theirs:
                sizes = [[line for line in lines if line.startswith("zk_approximate_data_size")] for lines in (ours, theirs)]
                self.allowed[differences.DATA_SIZE] += sizes[0] != sizes[1]
                ours, theirs = ([line for line in lines if line not in size] for lines, size in zip((ours, theirs), sizes, strict=True))
            if ours == theirs:
                return
            if word == "hash" and self.done["election"] and differences.ends_alike(ours, theirs):
                self.allowed[differences.HASH] += 1
                return
            if differences.sent_alike(ours, theirs):
                self.allowed[differences.SENT] += 1
                return self.word(server, "srst")
            if time.monotonic() > deadline:
                raise Difference(differing(ours, theirs))
            time.sleep(0.05)

    def reconnect(self) -> None:
        random = self.random
        session = random.choice(self.live + self.ended[-1:])
        if random.random() < 0.5:
            for name in self.of_session(session):
                self.disconnect(name)
        changes: Any = random.choice(
            [{}] * 8 + [{"seen": random.choice(["none", "more", "negative"])}, {"knows_password": False}, {"read_only": random.choice([None, True])}]
            + [{"timeout": random.choice([LONG_TIMEOUT - 1, LONG_TIMEOUT + 1])}]
        )
        resumed = self.connect(session, random.randint(1, 3), **changes)
        if resumed and random.random() < 0.7:
            self.ask(resumed, self.workload.set_watches())

    def disconnect(self, name: int) -> None:
        # Without events in flight, both sides have sent the same.
        self.ask(name, ("ping",))
        if self.open.pop(name, None):
            for side in self.sides:
                side.disconnect(name)

    def expire(self) -> None:
        """Lets a session with an ephemeral znode expire. It gets its short timeout last, so that it cannot expire earlier."""
        session = self.number()
        name = self.connect(session, self.leader)
        assert name
        self.ask(name, ("create", "/expiring", None, OPEN, 1))
        self.recent.append(f"let session {session} expire")
        self.on_both(lambda side: side.expire(session, self.leader))
        self.end(session)
        self.done["expiry"] += 1
        self.word(self.leader, "srst")
        self.connect(session, self.random.randint(1, 3))

    def reconfig(self, name: int) -> None:
        requests: list[Request] = [("reconfig", None, "1", None, -1)]
        self.recent.append(f"c{name}: {requests}")
        self.done["reconfig"] += 1
        found = []
        for side in self.sides:
            side.send(name, requests)
            found.append([each | {"zxid": None} for each in side.receive(name, requests)])
        self.same(*found)
        self.allowed[differences.RECONFIG] += 1
        # A rejected write uses up the zxid on our side. The rest keeps the two sides' counters equal.
        for side, request in zip(self.sides, [("delete", "/", -1), ("sync", "/")], strict=True):
            side.send(name, [request])
            side.receive(name, [request])
        self.disconnect(name)
        for server in ADDRESSES:
            self.word(server, "srst")

    def kill_leader(self) -> None:
        self.recent.append(f"kill and restart the leader, server {self.leader}")
        self.done["election"] += 1
        killed, self.leader = self.leader, 5 - self.leader
        for side in self.sides:
            side.ensemble.kill(killed)
        self.begin(killed)

    def begin(self, last: int) -> None:
        """Starts the server `last` once the other two have a leader."""
        for side in self.sides:
            side.elect(self.leader)
            side.ensemble.start(last)
        for side in self.sides:
            side.ensemble.serving(WAIT_TIMEOUT)
            side.begin()
        self.open.clear()

    def clear(self) -> None:
        """Opens or deletes part of the tree as the superuser, so that ACLs and children do not lock it up."""
        session = self.number()
        name = self.connect(session, self.random.randint(1, 3))
        assert name
        self.ask(name, ("auth", 0, "digest", b"super:secret"))

        def delete(path: str) -> None:
            found = self.ask(name, ("getChildren", path, False))[0]
            for (child,) in found["body"][0] if found["error"] == 0 else []:
                if child != "zookeeper":
                    delete(f"{path.rstrip('/')}/{child}")
            self.ask(name, ("delete", path, -1))

        delete(self.random.choice(["/a", "/b", "/c"] * 2 + ["/"]))
        self.ask(name, ("closeSession",))
        self.end(session)

    def step(self) -> None:
        random, workload = self.random, self.workload
        if len(self.live) < SESSIONS:
            self.connect(self.number(), random.randint(1, 3), read_only=random.choice([False, False, True, None]))
            return
        if len(self.open) < SESSIONS // 2:
            self.reconnect()
            return
        name = random.choice(list(self.open))
        session = self.open[name][0]
        is_home = self.homes.get(session) == name
        weights = {"read": 200, "write": 200, "pipeline": 200, "auth": 40, "reconnect": 90, "word": 120, "close": 10, "unknown": 4, "reconfig": 2, "clear": 6}
        match random.choices(list(weights), list(weights.values()))[0]:
            case "write":
                self.ask(name, workload.write())
            case "pipeline" if is_home:
                requests = [workload.read() if random.randrange(2) == 0 else workload.write() for _ in range(random.choice([2, 3, 8, 30, 100]))]
                # Whether ZooKeeper applies an ACL that is still in flight depends on timing.
                self.ask(name, *(request for request in requests[:-1] if request[0] != "setACL"), requests[-1])
            case "auth":
                self.ask(name, workload.auth())
            case "reconnect":
                self.reconnect()
            case "word":
                self.word(random.randint(1, 3), random.choice(WORDS))
            case "close":
                self.ask(name, ("closeSession",))
                self.end(session)
            case "unknown":
                self.ask(name, random.choice([("unknown",), ("check", "/", -1)]))
            case "reconfig" if is_home:
                self.reconfig(name)
            case "clear":
                self.clear()
            case _:
                self.ask(name, workload.read())

    def run(self, operations: int) -> None:
        for side in self.sides:
            side.ensemble.start(2, 3)
        self.begin(1)
        # Each of these takes seconds.
        interval = min(operations // 4 + 1, 2500)
        rounds = 0
        while (done := self.done.total() - self.done["event"] - self.done["request of a moved session"]) < operations:
            if done // interval > rounds:
                rounds += 1
                print(f"{done} operations", flush=True)
                if rounds % 2:
                    self.expire()
                else:
                    self.kill_leader()
            self.step()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--highwater", required=True, help="the command under test")
    parser.add_argument("--zookeeper", required=True, help="the directory of ZooKeeper's jars")
    parser.add_argument("--operations", type=int, default=3000)
    parser.add_argument("--seed", type=int, default=1)
    arguments = parser.parse_args()
    page = (Path(__file__).resolve().parents[2] / "specs/zookeeper-compatibility.md").read_text()
    if missing := [name for name in differences.NAMES if f"| `{name}` |" not in page]:
        sys.exit(f"FAILED: specs/zookeeper-compatibility.md gives no reason for {', '.join(missing)}")
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    work = Path(tempfile.mkdtemp(prefix="zookeeper-differential-"))
    (work / "logback.xml").write_text(LOGGING)
    java = [*QUICK_JAVA, f"-Dlogback.configurationFile={work}/logback.xml"]
    with ExitStack() as stack:
        sides = []
        for kind in ("ours", "zookeeper"):
            command = [arguments.highwater, "coordination"]
            ensemble = Ensemble(work / kind, [kind] * 3, command, arguments.zookeeper, 1000, SETTINGS, java, addresses=ADDRESSES, limits=(60, 60))
            stack.callback(ensemble.stop)
            sides.append(Side(ensemble))
        run = Run(arguments.seed, *sides)
        try:
            run.run(arguments.operations)
        except (Difference, OSError, KeyboardInterrupt) as failure:
            print("\n".join(run.recent), file=sys.stderr)
            sys.exit(f"FAILED: seed {arguments.seed}, at the last of these operations (logs: {work}):\n{str(failure) or 'interrupted'}")
    shutil.rmtree(work)
    for title, counts in [("compared", run.done), ("error codes", run.errors), ("intended differences", run.allowed)]:
        print(f"{title}: {', '.join(f'{key} {count}' for key, count in sorted(counts.items()))}")
    print(f"{arguments.operations} operations with seed {arguments.seed}: no unlisted difference")


if __name__ == "__main__":
    main()
