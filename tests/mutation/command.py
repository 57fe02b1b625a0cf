"""The share of mechanical mutants that the default conformance run kills; specs/mutants.md has the method.

Exit code 1: the share is too low or a survivor has no label; 2: no score could be given.
"""

import argparse
import os
import signal
import subprocess
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path

from . import ROOT, Failure, note
from .build import Work
from .judge import KILLED, Judge, Result
from .listing import HALVES, Mutant, half, shuffled
from .process import STOP
from .report import read_labels, report
from .subjects import REFERENCE, SUBJECTS, TIKV


def positive(text: str) -> int:
    if int(text) < 1:
        raise ValueError(text)
    return int(text)


def numbers(text: str) -> set[int]:
    return {positive(number) for number in text.split(",") if number}


def parse() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    add = parser.add_argument
    add("--subject", choices=SUBJECTS, default=REFERENCE.name, help="what is mutated (default: reference)")
    add("--half", choices=[*HALVES, "both"], help="default: development, or both with --only")
    add("--sample", type=positive, metavar="N", help="the first N mutants of the seeded random order")
    add("--skip", type=positive, metavar="N", help="start after the first N, such as those that have been read")
    add("--schedules", type=positive, metavar="N", help="shorten each search but search-live to N schedules; this lowers the score")
    add("--seed", type=positive, default=1, metavar="N", help="of the conformance run (default: 1)")
    add("--seconds", type=positive, metavar="N", help="stop judging after N seconds, and report")
    add("--files", default="", metavar="PART,…", help="only paths that contain one of these")
    add("--only", type=numbers, metavar="NUMBER,…", help="only these mutants")
    add("--every", type=positive, default=1, metavar="N", help="only each Nth mutant")
    add("--seeds", type=positive, metavar="N", help="also simulate N seeds on each survivor, outside the score")
    add("--jobs", type=positive, default=os.cpu_count(), metavar="N", help="mutants at a time (default: all cores)")
    add("--work", type=Path, default=ROOT / "target/mutants", metavar="DIR", help="for builds and results")
    add("--command", type=Path, metavar="FILE", help="for tikv: use this highwater instead of building one")
    add("--opt-level", type=int, choices=range(4), default=1, help="of the suite (default: 1)")
    add("--keep", action="store_true", help="use the last build, even if the sources have changed")
    mode = parser.add_mutually_exclusive_group().add_argument
    mode("--build-only", action="store_true", help="judge nothing")
    mode("--report", action="store_true", help="print the stored results of the last build with today's labels")
    arguments = parser.parse_args()
    if arguments.seeds and arguments.subject != REFERENCE.name:
        parser.error("--seeds: only the reference can be simulated")
    if arguments.command and arguments.subject != TIKV.name:
        parser.error("--command: the reference's mutants are built into highwater; add --subject tikv")
    arguments.half = arguments.half or ("both" if arguments.only else HALVES[0])
    return arguments


def select(mutants: list[Mutant], arguments: argparse.Namespace) -> list[Mutant]:
    chosen = [
        mutant
        for mutant in mutants
        if arguments.half in ("both", half(mutant))
        and any(part in mutant.file for part in arguments.files.split(","))
        and (not arguments.only or mutant.number in arguments.only)
    ]
    return shuffled(chosen[:: arguments.every])[arguments.skip :]


def judge_all(judge: Judge, mutants: list[Mutant], jobs: int) -> None:
    pool = ThreadPoolExecutor(jobs)
    try:
        with suppress(InterruptedError):
            for count, (mutant, result) in enumerate(zip(mutants, pool.map(judge.judge, mutants)), 1):
                note(f"{count}/{len(mutants)} {result.outcome} {result.stage} {mutant.number} {mutant.name}")
    finally:
        pool.shutdown(cancel_futures=True)


def finished_prefix(judge: Judge, mutants: list[Mutant]) -> dict[Mutant, Result]:
    """Results behind a gap are not counted: they would favour mutants that die quickly."""
    results = {}
    for mutant in mutants:
        if (result := judge.known(mutant)) is None:
            break
        results[mutant] = result
    return results


def score(arguments: argparse.Namespace) -> bool:
    work = Work(arguments.work.resolve(), arguments.command and arguments.command.resolve())
    subject, labels = SUBJECTS[arguments.subject], read_labels()
    rebuild = not (arguments.keep or arguments.report)
    if not arguments.command and (rebuild or not work.command.exists()):
        work.build_reference(arguments.opt_level)
    if subject == TIKV and (rebuild or not work.adapter.exists()):
        work.build_tikv()
    if arguments.build_only:
        return True
    population = select(work.mutants(subject), arguments)
    if not population:
        raise Failure("--half, --files, --only and --skip leave no mutant")
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGALRM):
        signal.signal(number, lambda *_: STOP.set())
    judge, sample = Judge(work, subject, arguments.seed, arguments.schedules), population[: arguments.sample]
    if not arguments.report:
        signal.alarm(arguments.seconds or 0)
        judge_all(judge, sample, arguments.jobs)
    results = finished_prefix(judge, sample)
    if not results:
        raise Failure("no mutant of this build has been judged")
    print(f"{subject.name}, {arguments.half}: {len(results)} of {len(population)} mutants judged\n")
    passed = report(results, labels)
    if arguments.seeds:
        if judge.fails_simulation(0, arguments.seeds):
            raise Failure("the simulation fails without a mutant")
        for mutant, result in results.items():
            if result.outcome not in KILLED and judge.fails_simulation(mutant.number, arguments.seeds):
                print(f"the simulation kills survivor {mutant.number}: {mutant.name}")
    return passed


def main() -> int:
    try:
        return 0 if score(parse()) else 1
    except InterruptedError:
        note("mutants: interrupted")
    except (Failure, OSError, subprocess.CalledProcessError) as error:
        note(f"mutants: {error}")
    return 2
