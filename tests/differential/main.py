"""Sends the same seeded operations to Kafka and to Highwater. Exits with 1 if answers differ in a way that is not listed as intended."""

import argparse
import json
import signal
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import asdict
from pathlib import Path

import access
from advertised import Uncovered, advertised, to_exercise
from brokers import BrokerFailure, Highwater, Jvm, Kafka
from compare import Difference, brief
from coordinator_driver import CoordinatorDriver
from coordinator_operations import CoordinatorGenerator
from layouts import AUTHORIZER, LAYOUTS, ZOOKEEPER_ON_KRAFT, Layout
from operations import Generator, Operation, Versions
from pair import Pair, Tally
from protocol import Schemas
from reassignment_operations import ReassignmentGenerator
from shrink import shrink

OUTPUT = Path("target/differential")
GENERATORS = {"seed": Generator, "coordinators-seed": CoordinatorGenerator, "reassignments-seed": ReassignmentGenerator}
# The fixed sequences must draw these errors from Kafka, or they no longer test what they are for.
REFUSALS = {
    25: "UNKNOWN_MEMBER_ID", 47: "INVALID_PRODUCER_EPOCH", 48: "INVALID_TXN_STATE", 49: "INVALID_PRODUCER_ID_MAPPING", 51: "CONCURRENT_TRANSACTIONS",
    90: "PRODUCER_FENCED", 110: "FENCED_MEMBER_EPOCH", 112: "UNSUPPORTED_ASSIGNOR", 120: "TRANSACTION_ABORTABLE", 128: "INVALID_REGULAR_EXPRESSION",
}


def sequence_file(path: str) -> list[Operation]:
    try:
        operations = [Operation(**json.loads(line)) for line in Path(path).read_text().splitlines()]
    except (OSError, ValueError, TypeError) as error:
        raise argparse.ArgumentTypeError(f"{path} is not a sequence saved by this test: {error}") from error
    if not operations:
        raise argparse.ArgumentTypeError(f"{path} holds no operations")
    return operations


def arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog=".ci/differential", description=__doc__)
    for name in ("--highwater", "--kafka", "--kafka-3"):
        parser.add_argument(name, type=Path, required=True, help=argparse.SUPPRESS)
    parser.add_argument("--layout", action="append", choices=LAYOUTS, help="run only this layout; may be repeated (default: all but authorizer)")
    parser.add_argument("--operations", type=int, default=750, help="compare at least this many operations, shared among the layouts (default: %(default)s)")
    parser.add_argument("--seed", type=int, default=0, help="the seed of the first sequence; the following ones count up (default: %(default)s)")
    parser.add_argument("--keep-going", action="store_true", help="after a difference, go on with the next seed; each kind is reported once")
    parser.add_argument("--shrink-seconds", type=float, default=120, help="the time for shrinking one difference (default: %(default)s)")
    parser.add_argument("--replay", type=sequence_file, metavar="FILE", help="run a saved sequence instead, on the given layout (default: single)")
    options = parser.parse_args()
    if options.operations < 1:
        parser.error("--operations must be at least 1")
    options.layout = list(dict.fromkeys(options.layout or (["single"] if options.replay else [name for name in LAYOUTS if name != AUTHORIZER.name])))
    return options


def report(pair: Pair, name: str, difference: Difference, seconds: float) -> None:
    deadline, layout = time.monotonic() + seconds, pair.layout.name

    def fails(operations: list[Operation]) -> bool:
        nonlocal difference
        found = next(pair.play(operations, Tally()), None) if time.monotonic() < deadline else None
        if found is None or found.kind != difference.kind:
            return False
        difference = found
        return True

    print(f"\n{name} differs at operation {len(difference.history) + 1}.", flush=True)
    operations = [*difference.history, difference.operation]
    if seconds > 0:
        operations = shrink(operations, fails)
    path = OUTPUT / f"{layout}-{name}.jsonl"
    path.write_text("".join(json.dumps(asdict(one)) + "\n" for one in operations))
    print(f"{difference}\nShrunk to {len(operations)} operations (.ci/differential --layout {layout} --replay {path}), ending with:")
    for one in operations[-8:]:
        print(f"  {one.api} v{one.version} at {one.node} from {one.source} {brief(one.body, 600)} {one.quirk or ''}", flush=True)


def sequences(layout: Layout, versions: Versions, tally: Tally, options: argparse.Namespace) -> Iterator[tuple[str, list[Operation]]]:
    """With their names: the seeded sequences, the fixed ones, and then every version that those left out."""
    seed = options.seed
    if layout is AUTHORIZER:
        yield from access.sequences(layout, versions, seed)
        return
    while tally.operations.total() * len(options.layout) < options.operations:
        yield from ((f"{name}-{seed}", generator(layout, versions, seed).sequence()) for name, generator in GENERATORS.items())
        seed += 1
    print(f"Played seeds {options.seed} to {seed - 1}.")
    if not layout.replicated:
        fixed = CoordinatorGenerator(layout, versions, seed)
        yield from fixed.wrong_producers()
        yield "ConsumerGroupHeartbeat", fixed.wrong_members()
    for name, generator in GENERATORS.items():
        while missing := sorted(one for one in every_version(versions) - tally.sent if one[1] in generator(layout, versions, seed).apis):
            yield f"{name}-{seed}", generator(layout, versions, seed).tour(missing)
            seed += 1


def every_version(versions: Versions) -> set[tuple[str, str, int]]:
    return {(listener, api, version) for listener, apis in versions.items() for api, each in apis.items() for version in each}


def explore(pair: Pair, options: argparse.Namespace) -> tuple[int, int]:
    """Returns the numbers of operations and of kinds of unlisted difference."""
    layout, tally, began = pair.layout, Tally(), time.monotonic()
    generated = {api for generator in GENERATORS.values() for api in generator(layout, {}, 0).apis}
    versions = to_exercise(advertised(pair.highwater.cluster), advertised(pair.kafka.cluster), generated)
    wanted = every_version(versions)
    kinds: set[str] = set()
    for number, (name, operations) in enumerate(sequences(layout, versions, tally, options), 1):
        try:
            difference = next(pair.play(operations, tally), None)
        except BrokerFailure as failure:
            raise BrokerFailure(f"{name}: {failure}") from failure
        if difference and difference.kind in kinds:
            print(f"{name} also differs in {difference.kind}.", flush=True)
        elif difference:
            kinds.add(difference.kind)
            report(pair, name, difference, options.shrink_seconds)
        if kinds and not options.keep_going:
            break
        if number % 20 == 0:
            print(f"{tally.operations.total()} operations after {time.monotonic() - began:.0f} s", flush=True)
    if layout is AUTHORIZER:
        if not kinds and (open_to_all := sorted({api for _, api, _ in wanted} - tally.denied - access.NEVER_DENIED)):
            raise Uncovered(f"Kafka never denied {', '.join(open_to_all)}")
    elif not kinds and not layout.replicated and (unseen := [name for code, name in REFUSALS.items() if code not in tally.codes]):
        raise Uncovered(f"no operation drew {', '.join(unseen)} from Kafka")
    print("Operations (without an error/all):", ", ".join(f"{api} {tally.succeeded[api]}/{count}" for api, count in tally.operations.most_common()))
    print("Intended differences:", ", ".join(f"{name} {count}" for name, count in tally.intended.most_common()))
    print(f"Exercised {len(wanted & tally.sent)} of {len(wanted)} advertised versions.")
    print(f"{tally.operations.total()} operations, {time.monotonic() - began:.0f} s: {len(kinds)} kinds of unlisted difference")
    return tally.operations.total(), len(kinds)


@contextmanager
def started(layout: Layout, jvm: Jvm, work: Path, options: argparse.Namespace) -> Iterator[Pair]:
    schemas, zookeeper, kafka_3 = Schemas(options.kafka), "", None
    with ExitStack() as cleanup:
        if not layout.controllers:
            old = Jvm(options.kafka_3, OUTPUT / "kafka-3.log")
            cleanup.callback(old.close)
            zookeeper = old.start_zookeeper(work)
            kafka_3 = CoordinatorDriver(Kafka(old, layout, schemas, work, zookeeper))
        kafka = Kafka(jvm, layout if layout.controllers else ZOOKEEPER_ON_KRAFT, schemas, work)
        highwater = Highwater(options.highwater, layout, schemas, work, OUTPUT / f"{layout.name}-highwater.log", zookeeper)
        cleanup.callback(highwater.stop_all)
        yield Pair(CoordinatorDriver(highwater), CoordinatorDriver(kafka), kafka_3)
    # After the last layout, the JVM is simply killed.
    if layout.name != options.layout[-1]:
        kafka.stop_all()


def main() -> bool:
    options = arguments()
    signal.signal(signal.SIGTERM, lambda number, _: sys.exit(128 + number))
    OUTPUT.mkdir(parents=True, exist_ok=True)
    operations = kinds = 0
    with ExitStack() as cleanup:
        work = Path(cleanup.enter_context(tempfile.TemporaryDirectory(prefix="differential-")))
        jvm = Jvm(options.kafka, OUTPUT / "kafka.log")
        cleanup.callback(jvm.close)
        for name in options.layout:
            print(f"\n-- {name}", flush=True)
            with started(LAYOUTS[name], jvm, work, options) as pair:
                if options.replay:
                    difference = next(pair.play(options.replay, Tally()), None)
                    print(difference or "No unlisted difference.")
                    played, found = len(options.replay), int(difference is not None)
                else:
                    played, found = explore(pair, options)
            operations, kinds = operations + played, kinds + found
            if kinds and not options.keep_going:
                break
    print(f"\nIn all, {operations} operations and {kinds} kinds of unlisted difference.")
    return not kinds


if __name__ == "__main__":
    try:
        sys.exit(0 if main() else 1)
    except (BrokerFailure, Uncovered) as failure:
        sys.exit(f"FAILED: {failure}")
