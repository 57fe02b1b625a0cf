"""Labels of survivors, and the score."""

import math
import re
import statistics
from collections import Counter, defaultdict

from . import ROOT, Failure
from .judge import KILLED, OUTCOMES, Result
from .listing import HALVES, Mutant
from .planted import bugs_of
from .subjects import Subject

SURVIVORS = ROOT / "tests/mutants.survivors"
EXCUSED = ("equivalent:", "harmless:")
# A slow machine must not fail a run, so neither can a server that is only slower.
NO_DAMAGE = ("other-setup:", "slower:")
INVISIBLE = (*EXCUSED, *NO_DAMAGE)
UNLABELLED = "UNLABELLED"


def read_labels() -> dict[str, str]:
    labels = {}
    for number, line in enumerate(SURVIVORS.read_text().splitlines(), 1):
        if line and not line.startswith("#"):
            name, _, label = line.partition(" # ")
            if not re.match(r"(equivalent|harmless|other-setup|slower|no-clause|breaks \S+): \S", label):
                raise Failure(f"{SURVIVORS}:{number}: expected NAME # equivalent|harmless|other-setup|slower|no-clause|breaks CLAUSE: REASON")
            labels[name] = label
    return labels


def share(killed: int, total: int) -> str:
    """With Wilson's 95 % interval."""
    if not total:
        return "no mutants"
    z = 1.96
    centre = (killed + z * z / 2) / (total + z * z)
    margin = z * math.sqrt(killed * (total - killed) / total + z * z / 4) / (total + z * z)
    interval = f"{max(0, centre - margin):.1%} to {centre + margin:.1%}"
    return f"{killed} of {total} = {killed / total:.1%} (95% interval {interval})"


def is_hidden(mutant: Mutant, reveal: bool) -> bool:
    """Held-out planted bugs are few, and measure nothing once their names have been read."""
    return mutant.planted == HALVES[1] and not reveal


def line_of(mutant: Mutant, result: Result, reveal: bool) -> str:
    seconds = f"after {result.seconds:.0f} s:" if result.seconds else ""
    clause, name = ("", "") if is_hidden(mutant, reveal) else (result.clause, mutant.name)
    return " ".join(filter(None, [result.outcome, result.stage, clause, seconds, str(mutant.number), name]))


def print_kills(results: dict[Mutant, Result]) -> None:
    kills = [result for result in results.values() if result.outcome in KILLED]
    stages = Counter(result.stage for result in kills)
    print("\nkilled by: " + (", ".join(f"{stage} {count}" for stage, count in stages.most_common()) or "nothing"))
    if seconds := [result.seconds for result in kills if result.seconds]:
        print(f"seconds until the kill: median {statistics.median(seconds):.0f}, most {max(seconds):.0f}")


def report_planted(subject: Subject, results: dict[Mutant, Result], reveal: bool) -> bool:
    """A client can see the damage of every planted bug, so survivors have no labels."""
    bugs = {bug.name: bug for bug in bugs_of(subject)}
    for mutant, result in results.items():
        print(line_of(mutant, result, reveal))
        if result.outcome not in KILLED and not is_hidden(mutant, reveal) and (bug := bugs.get(mutant.name)):
            print(f"    damage: {bug.damage}\n    needs: {bug.needs}")
    print_kills(results)
    killed = sum(result.outcome in KILLED for result in results.values())
    print(f"killed: {share(killed, len(results))}; the minimum is {subject.minimum:.0%}")
    return killed >= subject.minimum * len(results)


def print_table(subject: Subject, results: dict[Mutant, Result]) -> None:
    rows: dict[str, Counter[str]] = defaultdict(Counter)
    for mutant, result in results.items():
        part = subject.kind(mutant.file) if subject.launch else None
        rows[part or re.split(r"[/.]", mutant.file.partition("src/")[2])[0]][result.outcome] += 1
    print(f"\n| module | mutants | {' | '.join(OUTCOMES)} |\n|{'---|' * (len(OUTCOMES) + 2)}")
    for module, row in [*sorted(rows.items()), ("all", Counter(one.outcome for one in results.values()))]:
        print(f"| {module} | {row.total()} | {' | '.join(str(row[outcome]) for outcome in OUTCOMES)} |")


def report(subject: Subject, results: dict[Mutant, Result], labels: dict[str, str]) -> bool:
    """Prints survivors and shares. Returns whether the share is high enough and the labels are in order."""
    excused = no_clause = unlabelled = mislabelled = 0
    for mutant, result in sorted(results.items(), key=lambda item: item[0].number):
        label = labels.get(mutant.name, UNLABELLED)
        if result.outcome not in KILLED:
            excused += label.startswith(EXCUSED)
            no_clause += label.startswith("no-clause:")
            unlabelled += label == UNLABELLED
        elif label.startswith("equivalent:"):
            mislabelled += 1
        else:
            continue
        print(f"{result.outcome} {mutant.number}, line {mutant.line}: {mutant.name} # {label}")
    print_table(subject, results)
    print_kills(results)
    outcomes = Counter(result.outcome for result in results.values())
    killed, total = sum(outcomes[outcome] for outcome in KILLED), len(results)
    print(f"raw: {share(killed, total)}")
    print(f"in executed functions: {share(killed, total - outcomes['unreached'])}")
    print(f"adjusted: {share(killed, total - excused)}")
    breaking = total - excused - no_clause
    print(f"clause-breaking, without {no_clause} in features that have no clause: {share(killed, breaking)}")
    # A client can see a server's damage whether or not a clause covers it.
    visible = [result for mutant, result in results.items() if not labels.get(mutant.name, "").startswith(INVISIBLE)]
    judged, count = ("visible", len(visible)) if subject.launch else ("clause-breaking", breaking)
    if subject.launch:
        # Kills are left out by their labels too, so that `--visible` gives the same share.
        killed = sum(result.outcome in KILLED for result in visible)
        print(f"visible, without {total - count} that are labelled otherwise: {share(killed, count)}")
    print(f"the minimum is {subject.minimum:.0%}, {judged}")
    print(f"{excused} survivors are model-labelled equivalent or harmless, {unlabelled} are unlabelled")
    if mislabelled:
        print(f"{mislabelled} mutants labelled equivalent were killed: correct {SURVIVORS.name}")
    return killed > 0 and killed >= subject.minimum * count and not unlabelled and not mislabelled
