#!/usr/bin/env python3
"""Measures Highwater beside Stateright, Kafka and ZooKeeper, and prints Markdown tables with the spread between runs.

It builds and fetches what it needs. Progress goes to standard error, the tables to standard output.
Each part also keeps its tables in a file as they grow. However it ends, its servers end too.
"""

import argparse
import contextlib
import json
import os
import shutil
import signal
import subprocess
import sys
import tempfile
from collections.abc import Callable
from pathlib import Path

from figures import HIGHWATER, TITLES, Figures
from launched import TIED

HERE = Path(__file__).resolve().parent
ROOT = HERE.parent.parent
MODELS = {"kip320": "kip320 (plain states)", "gossip": "gossip (heap states)", "election": "election (actors)"}

# Measures in the given directory, and writes its tables to the given file.
Part = Callable[[Path, Path], None]


def call(*command: str | Path, capture: bool = False) -> str:
    """Runs a command that is killed if this script exits."""
    words = [str(word) for word in command]
    done = subprocess.run([*TIED, *words], cwd=ROOT, stdout=subprocess.PIPE if capture else sys.stderr, text=True, check=False)
    if done.returncode != 0:
        raise SystemExit(f"FAILED: exit code {done.returncode} from {' '.join(words)}")
    return done.stdout or ""


def built(name: str, profile: str, *target: str) -> Path:
    """Builds an executable. `cargo install` uses the profile `release`, and `fast` optimises every crate."""
    lines = call("cargo", "build", "--profile", profile, "--message-format", "json-render-diagnostics", *target, capture=True)
    messages = [json.loads(line) for line in lines.splitlines()]
    return Path(next(message["executable"] for message in messages if message.get("executable") and message["target"]["name"] == name))


def fetch(*scripts: str) -> None:
    """Runs .ci scripts to fetch a system from its registry, unless it is already there."""
    call("bash", "-euo", "pipefail", "-c", "; ".join(f"source .ci/{script}" for script in scripts))


def stateright(arguments: argparse.Namespace) -> Part:
    program = arguments.any_model or built("any_model", "fast", "--package", "highwater-model", "--bench", "any_model")

    def run(_: Path, tables: Path) -> None:
        figures = Figures("stateright", tables)
        for model, title in list(MODELS.items()) * arguments.runs:
            found = {engine: json.loads(call(program, model, engine, "1", capture=True)) for engine in ("stateright", HIGHWATER)}
            counts = {(each["unique"], each["generated"]) for each in found.values()}
            if len(counts) != 1:
                raise SystemExit(f"FAILED: the counts of {model} differ: {found}")
            for key, unit in ("cpu_s", "CPU s"), ("memory_mb", "memory, MB"):
                for engine, each in found.items():
                    figures.add(engine, f"{title}, {each['unique']:,} states, {unit}", each[key])
        figures.finish()

    return run


def kafka(arguments: argparse.Namespace) -> Part:
    highwater = arguments.highwater or built("highwater", "release", "--package", "highwater")
    fetch("kafka-common")
    options = [f"--turns={arguments.runs}", *(["--quick", "--warm-up=12"] if arguments.quick else []), *arguments.kafka_option]

    def run(work: Path, tables: Path) -> None:
        call(sys.executable, HERE / "against_kafka.py", highwater, ROOT / "target/kafka/lib", work, "--markdown", tables, *options)

    return run


def zookeeper(arguments: argparse.Namespace) -> Part:
    highwater = arguments.highwater or built("highwater", "release", "--package", "highwater")
    load = arguments.load or built("load", "fast", "--package", "highwater-coordination", "--example", "load")
    fetch("zookeeper-common", "kazoo-common")
    options = [*(["--znodes=10000", "--warm-up=12"] if arguments.quick else []), *arguments.zookeeper_option]

    def run(work: Path, tables: Path) -> None:
        script = [ROOT / "target/kazoo/bin/python", HERE / "against_zookeeper.py"]
        call(*script, "--markdown", tables, *options, work, ROOT / "target/zookeeper/lib", load, str(arguments.runs), highwater, "coordination")

    return run


PARTS = {"stateright": stateright, "zookeeper": zookeeper, "kafka": kafka}


def parse() -> argparse.Namespace:
    def executable(path: str) -> Path:
        if not (os.path.isfile(path) and os.access(path, os.X_OK)):
            raise argparse.ArgumentTypeError(f"{path} is not an executable file")
        return Path(path).resolve()

    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("parts", nargs="*", metavar="PART", help=f"any of {', '.join(PARTS)}; all by default")
    parser.add_argument("--runs", type=int, default=3, help="of each measurement; the servers stay up between them (default: 3)")
    parser.add_argument("--quick", action="store_true", help="a third of the records, 1,000 partitions, and too little warm-up to be fair")
    parser.add_argument("--work", type=Path, default=ROOT / "target/bench", help="for the servers' data and the tables (default: target/bench)")
    parser.add_argument("--highwater", type=executable, help="use this command instead of building it")
    parser.add_argument("--load", type=executable, help="likewise, the example `load` of highwater-coordination")
    parser.add_argument("--any-model", type=executable, help="likewise, the benchmark `any_model` of highwater-model")
    parser.add_argument("--kafka-option", action="append", default=[], metavar="OPTION", help="for against_kafka.py, as in --kafka-option=--parts=load")
    parser.add_argument("--zookeeper-option", action="append", default=[], metavar="OPTION", help="likewise, for against_zookeeper.py")
    arguments = parser.parse_args()
    arguments.parts = list(dict.fromkeys(arguments.parts or PARTS))
    for part in arguments.parts:
        if part not in PARTS:
            parser.error(f"there is no part {part}; expected any of {', '.join(PARTS)}")
    if arguments.runs < 1:
        parser.error(f"--runs {arguments.runs}: expected at least 1")
    for tool, package in [("setpriv", "util-linux"), *([("java", "Java 17")] if arguments.parts != ["stateright"] else [])]:
        if not shutil.which(tool):
            parser.error(f"{tool} is not installed; install {package}")
    return arguments


def main() -> None:
    # Every child ends with its parent (TIED), so Ctrl-C needs no more clean-up than any other signal.
    signal.signal(signal.SIGINT, signal.SIG_DFL)
    arguments = parse()
    parts = {name: PARTS[name](arguments) for name in arguments.parts}
    arguments.work.mkdir(parents=True, exist_ok=True)
    work = Path(tempfile.mkdtemp(dir=arguments.work)).resolve()
    print(f"Data and logs are in {work} until the benchmark succeeds. The tables stay in {work}-*.md.", file=sys.stderr)
    failures = []
    for name, part in parts.items():
        tables = Path(f"{work}-{name}.md")
        tables.touch()
        try:
            with contextlib.redirect_stdout(sys.stderr):
                part(work / name, tables)
        except SystemExit as failure:
            failures.append(str(failure))
        print(f"## Against {TITLES[name]}\n\n{tables.read_text()}", flush=True)
    if failures:
        raise SystemExit("\n".join(failures))
    shutil.rmtree(work)


if __name__ == "__main__":
    main()
