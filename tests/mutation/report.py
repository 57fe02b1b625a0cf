"""Labels of survivors, and the score."""

import math
import re
from collections import Counter, defaultdict

from . import ROOT, Failure
from .judge import KILLED, OUTCOMES, Result
from .listing import Mutant

SURVIVORS = ROOT / "tests/mutants.survivors"
EXCUSED = ("equivalent:", "harmless:")
UNLABELLED = "UNLABELLED"
SHARE_MIN = 0.98


def read_labels() -> dict[str, str]:
    labels = {}
    for number, line in enumerate(SURVIVORS.read_text().splitlines(), 1):
        if line and not line.startswith("#"):
            name, _, label = line.partition(" # ")
            if not re.match(r"(equivalent|harmless|no-clause|breaks \S+): \S", label):
                raise Failure(f"{SURVIVORS}:{number}: expected NAME # equivalent|harmless|no-clause|breaks CLAUSE: REASON")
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


def print_table(results: dict[Mutant, Result]) -> None:
    rows: dict[str, Counter[str]] = defaultdict(Counter)
    for mutant, result in results.items():
        rows[re.split(r"[/.]", mutant.file.partition("src/")[2])[0]][result.outcome] += 1
    print(f"\n| module | mutants | {' | '.join(OUTCOMES)} |\n|{'---|' * (len(OUTCOMES) + 2)}")
    for module, row in [*sorted(rows.items()), ("all", Counter(one.outcome for one in results.values()))]:
        print(f"| {module} | {row.total()} | {' | '.join(str(row[outcome]) for outcome in OUTCOMES)} |")


def report(results: dict[Mutant, Result], labels: dict[str, str]) -> bool:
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
    print_table(results)
    outcomes = Counter(result.outcome for result in results.values())
    stages = Counter(result.stage for result in results.values() if result.outcome in KILLED)
    killed, total = stages.total(), len(results)
    print("\nkilled by: " + ", ".join(f"{stage} {count}" for stage, count in stages.most_common()))
    print(f"raw: {share(killed, total)}")
    print(f"in executed functions: {share(killed, total - outcomes['unreached'])}")
    print(f"adjusted: {share(killed, total - excused)}")
    breaking = total - excused - no_clause
    print(f"clause-breaking, without {no_clause} in features that have no clause: {share(killed, breaking)}; the minimum is {SHARE_MIN:.0%}")
    print(f"{excused} survivors are model-labelled equivalent or harmless, {unlabelled} are unlabelled")
    if mislabelled:
        print(f"{mislabelled} mutants labelled equivalent were killed: correct {SURVIVORS.name}")
    return killed > 0 and killed >= SHARE_MIN * breaking and not unlabelled and not mislabelled
