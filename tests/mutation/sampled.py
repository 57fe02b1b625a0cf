"""Builds one program with both servers: with all their planted bugs and their first mechanical mutants, or with one later sample."""

import json
import math
import shutil
from collections.abc import Iterable
from dataclasses import asdict, dataclass, replace
from pathlib import Path
from typing import Any

from . import ROOT, Failure, note
from .build import Work, digest, mirror, sources, write, write_switched
from .listing import HALVES, Mutant, half, shuffled
from .operators import Source, rust_parser
from .planted import FOLDER, bugs_of
from .subjects import SERVERS, Subject

PACKAGE = "highwater-mutated-servers"
MANIFEST = f"""
[package]
name = "{PACKAGE}"
edition.workspace = true

[dependencies]
highwater-coordination.path = "../reference/coordination"
highwater-server.path = "../reference/server"
tokio = {{ version = "1", features = ["macros", "rt", "signal"] }}
tracing-subscriber = {{ version = "0.3", default-features = false, features = ["fmt", "ansi"] }}
"""
PACKAGES = {name: folder for subject in SERVERS for name, folder in subject.packages.items()}
# More mutants are tried than are wanted, because some do not compile.
SURPLUS = 1.3


@dataclass(frozen=True)
class Later:
    """A sample behind those that have been read. It is built alone, since all before it would make the build many times slower."""

    key: str
    # Places in the order of the draw. Mutants that do not compile have one too.
    start: int
    end: int


def key(subject: Subject, which: str) -> str:
    return f"{subject.name} {which}"


def numbered(mutants: list[Mutant]) -> list[Mutant]:
    """Numbers them in the order of the draw, so that a number says nothing about a held-out bug."""
    functions: dict[tuple[str, int], int] = {}
    return [
        replace(one, number=number, function=functions.setdefault((one.file, one.function_start), number))
        for number, one in enumerate(shuffled(mutants), 1)
    ]


def propose(folder: Path, sizes: dict[str, int], later: Later | None) -> list[Mutant]:
    parser, mutants = rust_parser(folder), []
    for subject in SERVERS:
        paths = sorted(path for source in subject.packages.values() for path in (ROOT / source).rglob("*.rs"))
        files = [file for path in paths if subject.kind(file := str(path.relative_to(ROOT)))]
        parsed = {file: Source(parser, file) for file in files}
        mutants += [parsed[bug.file].planted(bug) for bug in bugs_of(subject) if not later]
        listed = shuffled([one for source in parsed.values() for one in source.mechanical(subject)])
        note(f"{subject.name}: {len(listed)} mechanical mutants in {len({one.file for one in listed})} files")
        for which in HALVES:
            drawn = [replace(one, place=place) for place, one in enumerate(one for one in listed if half(one) == which)]
            if not later:
                mutants += drawn[: math.ceil(SURPLUS * sizes[key(subject, which)])]
            elif later.key == key(subject, which):
                mutants += drawn[later.start : later.end]
    return numbered(mutants)


def copy_workspace(tree: Path, skipped: Iterable[str] = ()) -> None:
    """Adds the package of the small program. The folders in `skipped` are left as they are."""
    own = {
        "Cargo.toml": (ROOT / "Cargo.toml").read_bytes().replace(b"\nmembers = [", b'\nmembers = ["mutated",', 1),
        "mutated/Cargo.toml": MANIFEST.encode(),
        "mutated/src/main.rs": Path(__file__).with_name("servers.rs").read_bytes(),
    }
    for name, content in own.items():
        write(tree / name, content)
    mirror(ROOT, tree, sources(ROOT) | set(own), (*own, *skipped))


def compile_in(work: Work, proposed: list[Mutant], profile: str, rejected: set[str]) -> list[Mutant]:
    """Builds the program, and returns the mutants in it. Adds the names of those that do not compile to `rejected`."""
    tree = work.folder / "servers-tree"
    copy_workspace(tree, PACKAGES.values())
    package = "highwater" if work.has_suite else PACKAGE
    words = ["build", f"--package={package}"]
    # As in a shipped build, a mutant must do its damage rather than trip a check.
    for check in ("debug-assertions", "overflow-checks"):
        words += [f"--config=profile.{profile}.package.{name}.{check}=false" for name in PACKAGES]
    # Type checking finds nearly all errors, and a pass takes a fraction of a build's time.
    commands = [["check", *(word for subject in SERVERS for word in subject.selection())], words]
    while True:
        mutants = [one for one in proposed if one.name not in rejected]
        note(f"cargo {commands[0][0]} with {len(mutants)} of {len(proposed)} mutants in {tree}")
        lines = write_switched(ROOT, tree, PACKAGES.values(), mutants, SERVERS[0].variable, len(proposed) + 1)
        errors = work.rejected(tree, tree, lines, commands[0], profile)
        if not errors:
            commands.pop(0)
        if not commands:
            shutil.copy(work.folder / "target" / {"dev": "debug"}.get(profile, profile) / package, work.servers)
            return mutants
        for one in mutants:
            if one.number in errors and one.planted:
                # The error would show a held-out bug.
                log = work.folder / "planted.log"
                log.write_text("".join(f"{bug.name}\n{errors[bug.number]}" for bug in mutants if bug.planted and bug.number in errors))
                raise Failure(f"a planted bug of the {one.planted} half does not compile; see {log}, and correct it in {FOLDER}")
        rejected.update(one.name for one in mutants if one.number in errors)


def file_digest(mutant_name: str) -> str:
    path = ROOT / mutant_name.split()[0]
    return digest([path] if path.exists() else [])


def build_servers(work: Work, profile: str | None, wanted: dict[str, int], later: Later | None) -> None:
    """Does nothing if the last build will do. `wanted` has the sizes of samples, by `key`, that may exceed the usual."""
    path = work.folder / "servers.json"
    last: dict[str, Any] = json.loads(path.read_text()) if path.exists() else {}
    names = sorted(sources(ROOT))
    rules = [Path(__file__).with_name(name) for name in ("subjects.py", "operators.py", "switch.py", "servers.rs")]
    usual = {key(subject, which): size for subject in SERVERS for which, size in zip(HALVES, subject.samples)}
    state: dict[str, Any] = {
        "sources": digest(ROOT / name for name in names if name.startswith(("reference/", "Cargo."))),
        "suite": digest(ROOT / name for name in names if work.has_suite and name.startswith(("conformance/", "src/"))),
        "rules": digest(rules + sorted(FOLDER.glob("*.toml"))),
        "profile": profile or last.get("profile", "release"),
        "sizes": {name: max(size, wanted.get(name, 0), last.get("sizes", {}).get(name, 0)) for name, size in usual.items()},
        "later": later and asdict(later),
    }
    if work.servers.exists() and all(last.get(name) == value for name, value in state.items()):
        return
    work.servers.unlink(missing_ok=True)
    # A mutant that did not compile is tried again once its file has changed.
    rejected = {name for name, version in last.get("rejected_in", {}).items() if version == file_digest(name)}
    try:
        mutants = compile_in(work, propose(work.folder, state["sizes"], later), state["profile"], rejected)
    finally:
        write(path, json.dumps(state | {"rejected_in": {name: file_digest(name) for name in sorted(rejected)}}).encode())
    for subject in SERVERS:
        work.index(subject).write_text(json.dumps({"mutants": [asdict(one) for one in mutants if subject.kind(one.file)]}))
