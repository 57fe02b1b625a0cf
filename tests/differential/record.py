"""Records Kafka's responses to random sequences of requests, into conformance/servers/recordings (specs/recordings.md)."""

import argparse
import gzip
import json
import re
import signal
import sys
import tempfile
from collections import Counter
from collections.abc import Callable, Hashable
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from functools import partial
from pathlib import Path

from brokers import BrokerFailure, Cluster, Highwater, Jvm, Kafka
from layouts import SINGLE
from operations import Versions
from protocol import Message, Schemas, version_range
from recording.groups import Groups
from recording.messages import EMBEDDED, EMBEDDED_VERSIONS, SHARED, layout
from recording.player import Broker, Diverged, Player
from recording.records import Records
from recording.sequence import SHARED_TOPICS, Sequence
from recording.topics import Topics
from recording.transactions import Transactions

ROOT = Path(__file__).resolve().parents[2]
OUTPUT = ROOT / "target/differential"
# Each subject's sequences, how many are drawn, and how many steps are kept.
SUBJECTS: dict[str, tuple[type[Sequence], int, int]] = {
    "groups": (Groups, 1000, 18_000), "transactions": (Transactions, 150, 5000), "records": (Records, 80, 2800), "topics": (Topics, 50, 1600),
}
THREADS = 32

# Plays a sequence up to the restart, or after it. Returns whether it has a second part.
Run = Callable[[bool], bool]


def await_coordinators(cluster: Cluster) -> None:
    def are_there() -> bool:
        return not any(cluster.ask("FindCoordinator", 1, {"Key": "any", "KeyType": kind})["ErrorCode"] for kind in (0, 1))

    cluster.wait_until("it had coordinators", lambda: are_there() and not cluster.ask("InitProducerId", 0, {"TransactionalId": None})["ErrorCode"])


def started(cluster: Cluster) -> Broker:
    cluster.start_empty()
    await_coordinators(cluster)
    broker = Broker(cluster)
    for number, (name, partitions) in enumerate(SHARED_TOPICS.items(), 1):
        topic = {"Name": name.replace(SHARED, "shared"), "NumPartitions": partitions, "ReplicationFactor": 1}
        broker.shared[f"$topic{number}"] = cluster.ask("CreateTopics", 7, {"Topics": [topic]})["Topics"][0]["TopicId"]
    return broker


def versions_of(cluster: Cluster) -> Versions:
    versions = {}
    for one in cluster.ask("ApiVersions", 0, {})["ApiKeys"]:
        api = cluster.schemas.names()[one["ApiKey"]]
        valid = version_range(cluster.schemas.spec(api + "Request")["validVersions"])
        versions[api] = [version for version in valid if one["MinVersion"] <= version <= one["MaxVersion"]]
    return {"broker": versions}


def run_all(runs: list[Run], brokers: list[Broker]) -> None:
    with ThreadPoolExecutor(THREADS) as pool:
        unfinished = [run for run, goes_on in zip(runs, pool.map(lambda run: run(False), runs)) if goes_on]
        for broker in brokers if unfinished else []:
            broker.cluster.stop(1, kill=False)
            broker.cluster.start(1)
            await_coordinators(broker.cluster)
        list(pool.map(lambda run: run(True), unfinished))


def replay(sequence: Sequence, player: Player, is_after_restart: bool) -> bool:
    """A sequence that does not repeat is dropped."""
    steps = sequence.steps
    restart = len(steps) if sequence.restart is None else min(sequence.restart, len(steps))
    for number in range(restart, len(steps)) if is_after_restart else range(restart):
        try:
            player.replay(number, steps[number])
        except Diverged as why:
            sequence.differences.append((f"in a replay, {why}", steps[: number + 1]))
            sequence.steps = []
            break
    goes_on = not is_after_restart and restart < len(sequence.steps)
    player.disconnect() if goes_on else player.close()
    return goes_on


def select(drawn: list[Sequence], steps: int) -> list[Sequence]:
    """Takes those with the most new combinations for their length."""
    new: dict[Sequence, set[Hashable]] = {one: {each for each, step in one.covered.items() if step < len(one.steps)} for one in drawn if one.steps}
    chosen = []
    while new and steps > 0:
        # Setting a sequence up costs as much as a few dozen steps.
        best = max(new, key=lambda one: len(new[one]) / (len(one.steps) + 30))
        covered = new.pop(best)
        new = {one: rest for one, each in new.items() if (rest := each - covered)}
        chosen.append(best)
        steps -= len(best.steps)
    return chosen


def save(path: Path, schemas: Schemas, sequences: list[Sequence]) -> None:
    layouts: Message = {}
    for api, version in sorted({(step["api"], step["version"]) for one in sequences for step in one.steps}):
        for message in (api + "Request", api + "Response"):
            header = {"key": schemas.spec(message)["apiKey"], "flexible": schemas.is_flexible(api, version)}
            layouts[f"{message} {version}"] = header | {"fields": layout(schemas.fields(message, version))}
    layouts |= {f"{name} {version}": {"fields": layout(schemas.fields(name, version))} for name in EMBEDDED.values() for version in EMBEDDED_VERSIONS}
    lines = [layouts, *({"seed": one.seed, "restart": min(one.restart or len(one.steps), len(one.steps)), "steps": one.steps} for one in sequences)]
    path.write_bytes(gzip.compress("".join(json.dumps(line, separators=(",", ":")) + "\n" for line in lines).encode(), mtime=0))


def report(subject: str, drawn: list[Sequence], kept: list[Sequence]) -> None:
    """Lists where the brokers differ, and saves the shortest example of each kind."""
    found = sorted((each for one in drawn for each in one.differences), key=lambda each: -len(each[1]))
    kinds = [(why if "ErrorCode:" in why else re.sub(r": .* instead of .*?(?=, from|$)", "", why), why, steps) for why, steps in found]
    path = OUTPUT / f"recording-{subject}.json"
    path.write_text(json.dumps({kind: [why, *map(json.dumps, steps)] for kind, why, steps in kinds}, indent=1))
    drawn_steps, kept_steps = (sum(len(one.steps) for one in each) for each in (drawn, kept))
    print(f"\n{subject}: kept {len(kept)} of {len(drawn)} sequences, {kept_steps} of {drawn_steps} steps. Differences, with examples in {path}:")
    for kind, count in Counter(kind for kind, _, _ in kinds).most_common():
        print(f"{count:6} {kind}")


def main() -> None:
    parser = argparse.ArgumentParser(prog=".ci/differential record", description=__doc__)
    parser.add_argument("--highwater", type=Path, required=True, help="the command")
    parser.add_argument("--kafka", type=Path, required=True, help="the folder with Kafka's jars")
    parser.add_argument("--also", type=Path, action="append", default=[], help="the jars of another release of Kafka, which must pass too")
    parser.add_argument("--subject", choices=SUBJECTS, action="append", help="default: all")
    parser.add_argument("--sequences", type=int, help="how many are drawn for each subject")
    parser.add_argument("--into", type=Path, default=ROOT / "conformance/servers/recordings", help="the folder for the recordings")
    options = parser.parse_args()
    for lib in [options.kafka, *options.also]:
        if not any(lib.glob("kafka-clients-*.jar")):
            parser.error(f"{lib} has no kafka-clients-*.jar; name the folder with a release's jars")
    signal.signal(signal.SIGTERM, lambda number, _: sys.exit(128 + number))
    for folder in (OUTPUT, options.into):
        folder.mkdir(parents=True, exist_ok=True)
    with ExitStack() as cleanup:
        work, schemas = Path(cleanup.enter_context(tempfile.TemporaryDirectory(prefix="recording-"))), Schemas(options.kafka)
        brokers = []
        for lib in [options.kafka, *options.also]:
            name = next(lib.glob("kafka-clients-*.jar")).stem.replace("-clients", "")
            jvm = Jvm(lib, OUTPUT / f"recording-{name}.log")
            cleanup.callback(jvm.close)
            brokers.append(started(Kafka(jvm, SINGLE, schemas, work, name=name)))
        ours = Highwater(options.highwater, SINGLE, schemas, work, OUTPUT / "recording-highwater.log")
        cleanup.callback(ours.stop_all)
        brokers.append(started(ours))
        versions, drawn = versions_of(ours), {}
        for subject in options.subject or SUBJECTS:
            kind, count, _ = SUBJECTS[subject]
            drawn[subject] = [kind(brokers, versions, seed) for seed in range(options.sequences or count)]
        run_all([one.run for each in drawn.values() for one in each], brokers)
        chosen = {subject: select(each, SUBJECTS[subject][2]) for subject, each in drawn.items()}
        run_all([partial(replay, one, Player(broker)) for each in chosen.values() for one in each for broker in brokers], brokers)
        for subject, each in chosen.items():
            kept = [one for one in each if one.steps]
            report(subject, drawn[subject], kept)
            if not kept:
                sys.exit(f"FAILED: no sequence about {subject} gave the same responses each time")
            save(options.into / f"{subject}.jsonl.gz", schemas, kept)


if __name__ == "__main__":
    try:
        main()
    except (BrokerFailure, Diverged) as failure:
        sys.exit(f"FAILED: {failure}")
