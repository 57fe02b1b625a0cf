"""The share of mutants that the default conformance run kills; specs/mutants.md has the method.

Exit code 1: the share is too low or a survivor has no label; 2: no score could be given.
"""

import argparse
import os
import shlex
import signal
import subprocess
from concurrent.futures import Future, ThreadPoolExecutor, as_completed
from contextlib import suppress
from pathlib import Path
from typing import Any

from . import ROOT, Failure, note
from .build import Work
from .coverage import build_instrumented, llvm_tool, report_coverage
from .judge import KILLED, Judge, Result, Results
from .listing import HALVES, Mutant, half, shuffled
from .planted import bugs_of
from .process import STOP
from .report import INVISIBLE, line_of, read_labels, report, report_planted
from .sampled import Later, build_servers, key
from .server_judge import Run, ServerJudge
from .subjects import REFERENCE, SERVERS, SUBJECTS, TIKV, Subject

SERVER_OPTIONS = ("planted", "visible", "simulated", "or_real", "clusters", "parts", "launch", "suite_options", "limit", "profile", "reveal", "show", "coverage")
# Twice the time that the default run may take.
LIMIT_SECONDS = 600
# How long a simulated cluster gets faults.
CLUSTER_SECONDS = 40


def positive(text: str) -> int:
    if int(text) < 1:
        raise ValueError(text)
    return int(text)


def words(text: str) -> list[str]:
    return [word for word in text.split(",") if word]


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
    add("--only", type=words, metavar="NUMBER,…", help="only these mutants; planted bugs also by name")
    add("--every", type=positive, default=1, metavar="N", help="only each Nth mutant")
    add("--seeds", type=positive, metavar="N", help="also simulate N seeds on each survivor, outside the score")
    add("--jobs", type=positive, default=os.cpu_count(), metavar="N", help="mutants at a time (default: all cores)")
    add("--work", type=Path, default=ROOT / "target/mutants", metavar="DIR", help="for builds and results")
    add("--command", type=Path, metavar="FILE", help="the unmutated highwater that runs the suite; it saves building the suite")
    add("--opt-level", type=int, choices=range(4), default=1, help="of the suite (default: 1)")
    add("--keep", action="store_true", help="use the last build, even if the sources have changed")
    server = parser.add_argument_group("for broker and coordination").add_argument
    server("--planted", action="store_true", help="the planted bugs instead of the mechanical mutants")
    server("--visible", action="store_true", help="leave out the sample's mutants whose labels say that no client sees damage")
    server("--simulated", action="store_true", help="run the workload on simulated servers: quicker, and repeatable")
    server("--or-real", action="store_true", help="where the simulation hangs or does not reach a mutant, play one cluster of real processes")
    server("--clusters", type=positive, metavar="N", help="how many are simulated (default: for as much time under faults as a real run has on two cores)")
    server("--parts", type=words, metavar="CASE,…", help="only these cases or parts of the suite, such as workload")
    server("--launch", type=Path, metavar="FILE", help="instead of the subject's file in conformance/launch")
    server("--suite-options", type=shlex.split, metavar="TEXT", help="more options for highwater conformance: --suite-options='--strict'")
    server("--limit", type=positive, metavar="SECONDS", help=f"a longer run is inconclusive; CPU time in simulation (default: {LIMIT_SECONDS})")
    server("--profile", metavar="NAME", help="cargo's profile, such as dev (default: that of the last build, or release)")
    server("--reveal", action="store_true", help="name the held-out planted bugs, which are then no longer unseen")
    mode = parser.add_mutually_exclusive_group().add_argument
    mode("--build-only", action="store_true", help="judge nothing")
    mode("--report", action="store_true", help="print the stored results of the last build with today's labels")
    mode("--show", action="store_true", help="play the one mutant of --only on a server, with the suite's output and exit code")
    mode("--coverage", action="store_true", help="list the code of a server that the run of --command never reaches")
    mode("--check", action="store_true", help="only check that the text of every planted bug is still in its file")
    arguments = parser.parse_args()
    if not SUBJECTS[arguments.subject].launch:
        for option in filter(vars(arguments).get, SERVER_OPTIONS):
            parser.error(f"--{option.replace('_', '-')}: add --subject broker or --subject coordination")
    elif arguments.simulated:
        if arguments.command or arguments.launch:
            parser.error("--simulated builds the suite with the mutants; remove --command and --launch")
    elif arguments.clusters or arguments.or_real:
        parser.error("--clusters and --or-real: add --simulated")
    if arguments.coverage and not arguments.command:
        parser.error("--coverage: name the highwater that runs the suite with --command")
    if arguments.show and len(arguments.only or []) != 1:
        parser.error("--show: name one mutant with --only")
    if arguments.seeds and arguments.subject != REFERENCE.name:
        parser.error("--seeds: only for --subject reference; a server takes --simulated")
    if arguments.command and arguments.subject == REFERENCE.name:
        parser.error("--command: the reference's mutants are built into highwater; choose another --subject")
    arguments.half = arguments.half or ("both" if arguments.only else HALVES[0])
    return arguments


def select(mutants: list[Mutant], arguments: argparse.Namespace) -> list[Mutant]:
    if unknown := set(arguments.only or []) - {word for one in mutants for word in (str(one.number), one.name)}:
        raise Failure(f"--only: the last build of {arguments.subject} has no mutant {', '.join(sorted(unknown))}")
    chosen = [
        mutant
        for mutant in mutants
        if arguments.half in ("both", half(mutant))
        and any(part in mutant.file for part in arguments.files.split(","))
        and ({str(mutant.number), mutant.name} & set(arguments.only) if arguments.only else bool(mutant.planted) == arguments.planted)
    ]
    drawn = shuffled(chosen[:: arguments.every])
    if later := later_sample(SUBJECTS[arguments.subject], arguments):
        return [one for one in drawn if one.place in range(later.start, later.end)]
    return drawn[arguments.skip :]


def later_sample(subject: Subject, arguments: argparse.Namespace) -> Later | None:
    if not (subject.launch and arguments.skip) or arguments.planted:
        return None
    if arguments.half not in HALVES:
        raise Failure("--skip: add --half development or --half held-out")
    size = arguments.sample or subject.samples[HALVES.index(arguments.half)]
    return Later(key(subject, arguments.half), arguments.skip, arguments.skip + size)


def judge_all(judge: Results, mutants: list[Mutant], jobs: int, reveal: bool) -> None:
    pool = ThreadPoolExecutor(jobs)
    try:
        prepared = pool.submit(judge.prepare)
        judged: dict[Future[Any], Mutant] = {pool.submit(judge.judge, mutant): mutant for mutant in mutants}
        count = 0
        with suppress(InterruptedError):
            for done in as_completed([prepared, *judged]):
                if result := done.result():
                    count += 1
                    note(f"{count}/{len(mutants)} {line_of(judged[done], result, reveal)}")
    except Failure:
        STOP.set()
        raise
    finally:
        pool.shutdown(cancel_futures=True)


def finished_prefix(judge: Results, mutants: list[Mutant]) -> dict[Mutant, Result]:
    """Results behind a gap are not counted: they would favour mutants that die quickly."""
    results = {}
    for mutant in mutants:
        if (result := judge.known(mutant)) is None:
            break
        results[mutant] = result
    return results


def build(work: Work, subject: Subject, arguments: argparse.Namespace) -> None:
    rebuild = not (arguments.keep or arguments.report)
    if subject.launch:
        later = later_sample(subject, arguments)
        size = 0 if arguments.planted or later else sample_size(subject, arguments) or 0
        if rebuild or not work.servers.exists():
            build_servers(work, arguments.profile, {key(subject, arguments.half): size}, later)
        return
    if not arguments.command and (rebuild or not work.command.exists()):
        work.build_reference(arguments.opt_level)
    if subject == TIKV and (rebuild or not work.adapter.exists()):
        work.build_tikv()


def sample_size(subject: Subject, arguments: argparse.Namespace) -> int | None:
    is_usual = subject.launch and not arguments.planted and not arguments.only
    return arguments.sample or (dict(zip(HALVES, subject.samples)).get(arguments.half) if is_usual else None)


def judge_for(work: Work, subject: Subject, arguments: argparse.Namespace) -> Results:
    return server_judge(work, subject, arguments) if subject.launch else Judge(work, subject, arguments.seed, arguments.schedules)


def server_judge(work: Work, subject: Subject, arguments: argparse.Namespace) -> ServerJudge:
    options = [f"--seed={arguments.seed}", *([f"--schedules={arguments.schedules}"] if arguments.schedules else [])]
    if arguments.simulated:
        options.append(f"--workload-time={CLUSTER_SECONDS * (arguments.clusters or subject.clusters)}s")
    options += [*(arguments.suite_options or []), *(arguments.parts or ([subject.workload] if arguments.simulated else []))]
    launch = arguments.launch or ROOT / "conformance/launch" / subject.launch
    one_cluster = [f"--seed={arguments.seed}", "--threads=1", f"--workload-time={CLUSTER_SECONDS}s", subject.workload]
    real = ServerJudge(work, subject, Run(launch, one_cluster, LIMIT_SECONDS)) if arguments.or_real else None
    return ServerJudge(work, subject, Run(None if arguments.simulated else launch, options, arguments.limit or LIMIT_SECONDS), real)


def score(arguments: argparse.Namespace) -> bool:
    subject, labels = SUBJECTS[arguments.subject], read_labels()
    work = Work(arguments.work.resolve(), arguments.command and arguments.command.resolve(), subject in SERVERS and not arguments.command)
    build(work, subject, arguments)
    if arguments.build_only:
        return True
    population = select(work.mutants(subject), arguments)
    if not population:
        raise Failure("--half, --files, --only and --skip leave no mutant")
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGALRM):
        signal.signal(number, lambda *_: STOP.set())
    judge, sample = judge_for(work, subject, arguments), population[: sample_size(subject, arguments)]
    if arguments.visible:
        sample = [mutant for mutant in sample if not labels.get(mutant.name, "").startswith(INVISIBLE)]
        if not sample:
            raise Failure("--visible leaves no mutant")
    if arguments.show and isinstance(judge, ServerJudge):
        raise SystemExit(judge.show(sample[0]))
    if not arguments.report:
        signal.alarm(arguments.seconds or 0)
        judge_all(judge, sample, arguments.jobs, arguments.reveal)
    results = finished_prefix(judge, sample)
    if not results:
        raise Failure("no mutant of this build has been judged")
    print(f"{subject.name}, {arguments.half}: {len(results)} of {len(population)} mutants judged")
    if isinstance(judge, ServerJudge):
        print(f"without a mutant: {judge.unmutated()}\nthe suite's output is in {judge.folder}")
    print()
    is_planted = all(mutant.planted for mutant in results)
    passed = report_planted(subject, results, arguments.reveal) if is_planted else report(subject, results, labels)
    if arguments.seeds and isinstance(judge, Judge):
        if judge.fails_simulation(0, arguments.seeds):
            raise Failure("the simulation fails without a mutant")
        for mutant, result in results.items():
            if result.outcome not in KILLED and judge.fails_simulation(mutant.number, arguments.seeds):
                print(f"the simulation kills survivor {mutant.number}: {mutant.name}")
    return passed


def cover(arguments: argparse.Namespace) -> None:
    # The build and the run take many minutes, so a missing tool is reported first.
    for tool in ("llvm-profdata", "llvm-cov"):
        llvm_tool(tool)
    work = Work(arguments.work.resolve() / "coverage", arguments.command.resolve())
    if not (arguments.keep and work.servers.exists()):
        build_instrumented(work)
    report_coverage(server_judge(work, SUBJECTS[arguments.subject], arguments), arguments.files.split(","))


def main() -> int:
    try:
        arguments = parse()
        if arguments.check:
            spans = [bug.span() for subject in SERVERS for bug in bugs_of(subject)]
            print(f"{len(spans)} planted bugs apply")
            return 0
        if arguments.coverage:
            cover(arguments)
            return 0
        return 0 if score(arguments) else 1
    except InterruptedError:
        note("mutants: interrupted")
    except (Failure, OSError, subprocess.CalledProcessError) as error:
        note(f"mutants: {error}")
    return 2
