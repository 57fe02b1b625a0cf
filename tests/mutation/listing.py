"""The mutants that cargo-mutants proposes, their stable names, and the seeded draw."""

import hashlib
import json
import re
import subprocess
from collections import Counter
from dataclasses import dataclass
from pathlib import Path

from . import Failure
from .subjects import Subject

# Fixed before the first mutant ran. Another value would mix the halves.
SEED = "highwater-1"
HALVES = ("development", "held-out")


@dataclass(frozen=True)
class Mutant:
    # Switches it on. It holds for one build only.
    number: int
    # File, function, change, and its rank among equal changes in that function. No line number.
    name: str
    file: str
    line: int
    # Character offsets in the file.
    start: int
    end: int
    function_start: int
    function_end: int
    # The number of the function's first mutant.
    function: int
    replacement: str
    # The half of a planted bug, whose name is that in its file. Empty for a mechanical mutant.
    planted: str = ""
    # For a server's mechanical mutant: how many of its half are drawn before it.
    place: int | None = None


def draw(purpose: str, name: str) -> int:
    return int.from_bytes(hashlib.sha256(f"{SEED} {purpose} {name}".encode()).digest()[:8], "big")


def half_of(name: str) -> str:
    return HALVES[draw("half", name) % 2]


def half(mutant: Mutant) -> str:
    return mutant.planted or half_of(mutant.name)


def shuffled(mutants: list[Mutant]) -> list[Mutant]:
    """An order of which every prefix is a random sample."""
    return sorted(mutants, key=lambda mutant: draw("order", mutant.name))


def offsets(lines: list[str], span: dict[str, dict[str, int]]) -> tuple[int, int]:
    def offset(place: dict[str, int]) -> int:
        return sum(map(len, lines[: place["line"] - 1])) + place["column"] - 1

    return offset(span["start"]), offset(span["end"])


def listed(subject: Subject, source: Path) -> list[Mutant]:
    command = ["cargo", "mutants", "--list", "--json", "--no-shuffle", *subject.selection()]
    command += [f"--file={prefix}**" for prefix in subject.kinds]
    result = subprocess.run(command, cwd=source, capture_output=True, text=True, check=False)
    if result.returncode:
        raise Failure(f"{result.stderr.strip()}\nTo install it: cargo install --debug --locked cargo-mutants@27.1.0")
    mutants = []
    ranks: Counter[str] = Counter()
    functions: dict[tuple[str, int], int] = {}
    for number, entry in enumerate(json.loads(result.stdout), 1):
        file, function = entry["file"], entry["function"]
        if not function or not subject.includes(file, function["function_name"]):
            continue
        change = re.sub(r"^\S+:\d+:\d+: ", "", entry["name"]).removesuffix(f" in {function['function_name']}")
        if entry["genre"] == "FnValue":
            change = f"return {entry['replacement']}"
        # The draw depends on the name, so it leaves out which of the cores' crates holds the file.
        stable = re.sub(r"^reference/core/\w+/src", "reference/core/src", file)
        name = " ".join(f"{stable} {function['function_name']}: {change}".split())
        ranks[name] += 1
        lines = (source / file).read_text().splitlines(keepends=True)
        around = offsets(lines, function["span"])
        mutants.append(
            Mutant(
                number,
                f"{name} [{ranks[name]}]",
                file,
                entry["span"]["start"]["line"],
                *offsets(lines, entry["span"]),
                *around,
                functions.setdefault((file, around[0]), number),
                entry["replacement"],
            )
        )
    return mutants
