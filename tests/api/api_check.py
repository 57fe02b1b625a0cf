"""Checks that programs written against the last release still compile. `.ci/api` runs it."""

from __future__ import annotations

import argparse
import io
import json
import shutil
import subprocess
import sys
import tarfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from api_compiler import Compiler, built, packages, select
from api_record import describe, record

ROOT = Path(__file__).resolve().parents[2]
ARCHIVE = ROOT / "tests/api/generated.tar.xz"
SCRATCH = ROOT / "target/api"

CHECK = ["check", "--workspace", "--lib", "--examples", "--all-features"]
# The same as in .ci/run, so that cargo finds nothing to do.
CLIPPY = ["clippy", "--workspace", "--all-targets", "--all-features", "--", "-D", "warnings"]


def emptied(folder: Path) -> Path:
    if folder.exists():
        shutil.rmtree(folder)
    folder.mkdir(parents=True)
    return folder


def write_archive(files: dict[str, str]) -> None:
    with tarfile.open(ARCHIVE, "w:xz") as archive:
        for name, text in sorted(files.items()):
            entry = tarfile.TarInfo(name)
            entry.size = len(text.encode())
            archive.addfile(entry, io.BytesIO(text.encode()))


def enabled_by(features: dict[str, list[str]], name: str) -> set[str]:
    return {name}.union(*(enabled_by(features, one) for one in features[name]))


def broken_packages(release: Any) -> Iterator[str]:
    today = {package["name"]: describe(ROOT, package) for package in packages(ROOT)}
    for name, old in release["packages"].items():
        new = today.get(name)
        if new is None:
            yield f"the package {name} is gone"
            continue
        for part in ("folder", "library"):
            if old[part] and old[part] != new[part]:
                yield f"the {part} of {name} was {old[part]}, and is {new[part]}"
        for feature, enabled in old["features"].items():
            if feature not in new["features"]:
                yield f"{name} has lost the feature {feature}"
            elif lost := set(enabled) - enabled_by(new["features"], feature):
                yield f"the feature {feature} of {name} no longer enables {', '.join(sorted(lost))}"


def broken_items(compiler: Compiler, folder: Path) -> Iterator[str]:
    lines = [line.partition(" // ") for line in (folder / "api.rs").read_text().splitlines()[1:]]
    failed = compiler.failing_lines(folder / "modules.rs", [code for code, _, _ in lines])
    for number, error in sorted(failed.items()):
        yield f"{lines[number][2]}\n    {error}\n    {(folder / 'api.rs').relative_to(ROOT)}:{number + 2}"
    print(f"{len(lines) - len(failed)} of {len(lines)} uses of public items compile")


def broken_examples(compiler: Compiler, folder: Path, examples: list[str]) -> Iterator[str]:
    for example in examples:
        if errors := compiler.errors(folder / example, *["--test"] * example.endswith("/lib.rs")):
            yield f"the example {example}\n" + "".join(error["rendered"] for error in errors)


def check(command: list[str]) -> int:
    folder = emptied(SCRATCH / "release")
    subprocess.run(["tar", "-xf", ARCHIVE, "-C", folder], check=True)
    release = json.loads((folder / "release.json").read_text())
    own = [package["library"] for package in release["packages"].values() if package["library"]]
    compiler = Compiler(ROOT, select(built(ROOT, command), own, release["dependencies"]))
    breaks = [*broken_packages(release), *broken_items(compiler, folder), *broken_examples(compiler, folder, release["examples"])]
    for one in breaks:
        print(f"broken: {one}")
    if breaks:
        print(f"FAILED: {len(breaks)} breaks of what {release['commit']} offered", file=sys.stderr)
        return 1
    print(f"{len(release['packages'])} packages and {len(release['examples'])} examples of {release['commit']} are still supported")
    return 0


def main() -> int:
    parser = argparse.ArgumentParser(prog=".ci/api", description=__doc__)
    choice = parser.add_mutually_exclusive_group()
    choice.add_argument("--after-clippy", action="store_true", help="use what the clippy step of .ci/run has compiled")
    choice.add_argument("--record", metavar="COMMIT", help="make COMMIT the release to compare with")
    parser.add_argument("--checkout", type=Path, help="with --record: an existing checkout of COMMIT")
    arguments = parser.parse_args()
    if not arguments.record:
        return check(CLIPPY if arguments.after_clippy else CHECK)
    write_archive(record(arguments.checkout.resolve(), arguments.record, emptied(SCRATCH / "record")))
    return 0


if __name__ == "__main__":
    sys.exit(main())
