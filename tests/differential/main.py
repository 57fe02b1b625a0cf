"""Sends the same seeded operations to Kafka and to Highwater. Exits with 1 if answers differ in a way that is not listed as intended."""

import argparse
import json
import shutil
import signal
import sys
import tempfile
import time
from contextlib import ExitStack
from dataclasses import asdict
from pathlib import Path

import brokers
from compare import Difference, brief
from driver import Driver
from operations import Generator, Operation
from pair import Pair, Tally
from protocol import Schemas
from shrink import shrink

OUTPUT = Path("target/differential")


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
    parser.add_argument("--highwater", type=Path, required=True, help=argparse.SUPPRESS)
    parser.add_argument("--kafka", type=Path, required=True, help=argparse.SUPPRESS)
    parser.add_argument("--operations", type=int, default=2000, help="compare at least this many operations (default: %(default)s)")
    parser.add_argument("--seed", type=int, default=0, help="the seed of the first sequence; the following ones count up (default: %(default)s)")
    parser.add_argument("--keep-going", action="store_true", help="after a difference, go on with the next seed; each kind is reported once")
    parser.add_argument("--shrink-seconds", type=float, default=120, help="the time for shrinking one difference (default: %(default)s)")
    parser.add_argument("--replay", type=sequence_file, metavar="FILE", help="run a saved sequence instead")
    options = parser.parse_args()
    if options.operations < 1:
        parser.error("--operations must be at least 1")
    return options


def report(pair: Pair, seed: int, difference: Difference, seconds: float) -> None:
    deadline = time.monotonic() + seconds

    def fails(operations: list[Operation]) -> bool:
        nonlocal difference
        found = next(pair.play(operations, Tally()), None) if time.monotonic() < deadline else None
        if found is None or found.kind != difference.kind:
            return False
        difference = found
        return True

    print(f"\nSeed {seed} differs at operation {len(difference.history) + 1}.", flush=True)
    operations = shrink([*difference.history, difference.operation], fails)
    path = OUTPUT / f"seed-{seed}.jsonl"
    path.write_text("".join(json.dumps(asdict(one)) + "\n" for one in operations))
    print(f"{difference}\nShrunk to {len(operations)} operations (.ci/differential --replay {path}), ending with:")
    for one in operations[-8:]:
        print(f"  {one.api} v{one.version} {brief(one.body, 600)} {one.quirk or ''}", flush=True)


def explore(pair: Pair, schemas: Schemas, options: argparse.Namespace) -> bool:
    tally, seed, began = Tally(), options.seed, time.monotonic()
    kinds: set[str] = set()
    while tally.operations.total() < options.operations and (options.keep_going or not kinds):
        difference = next(pair.play(Generator(schemas, seed).sequence(), tally), None)
        if difference and difference.kind in kinds:
            print(f"Seed {seed} also differs in {difference.kind}.", flush=True)
        elif difference:
            kinds.add(difference.kind)
            report(pair, seed, difference, options.shrink_seconds)
        seed += 1
        if seed % 40 == 0:
            print(f"{tally.operations.total()} operations after {time.monotonic() - began:.0f} s", flush=True)
    print("Operations (without an error/all):", ", ".join(f"{api} {tally.succeeded[api]}/{count}" for api, count in tally.operations.most_common()))
    print("Intended differences:", ", ".join(f"{name} {count}" for name, count in tally.intended.most_common()))
    print(f"{tally.operations.total()} operations, seeds {options.seed} to {seed - 1}, {time.monotonic() - began:.0f} s: {len(kinds)} kinds of unlisted difference")
    return not kinds


def main() -> bool:
    options = arguments()
    signal.signal(signal.SIGTERM, lambda number, _: sys.exit(128 + number))
    OUTPUT.mkdir(parents=True, exist_ok=True)
    schemas = Schemas(options.kafka)
    with ExitStack() as cleanup:
        work = Path(cleanup.enter_context(tempfile.TemporaryDirectory(prefix="differential-")))
        both = brokers.both(schemas, work, options.kafka, options.highwater)
        for broker in both:
            broker.log.touch()
            cleanup.callback(shutil.copy, broker.log, OUTPUT)
            cleanup.callback(broker.stop, kill=True)
        pair = Pair(*map(Driver, both))
        pair.kafka.start_empty()
        if not options.replay:
            return explore(pair, schemas, options)
        difference = next(pair.play(options.replay, Tally()), None)
        print(difference or "No unlisted difference.")
        return difference is None


if __name__ == "__main__":
    try:
        sys.exit(0 if main() else 1)
    except brokers.BrokerFailure as failure:
        sys.exit(f"FAILED: {failure}")
