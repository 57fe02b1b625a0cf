"""Type-checks programs against a workspace, by running rustc on the metadata that cargo has written."""

from __future__ import annotations

import json
import os
import subprocess
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any


def cargo(root: Path, *arguments: str, env: dict[str, str] | None = None) -> str:
    command = [os.environ.get("CARGO", "cargo"), *arguments]
    done = subprocess.run(command, cwd=root, env=os.environ | (env or {}), stdout=subprocess.PIPE, text=True, check=False)
    if done.returncode != 0:
        raise SystemExit(f"FAILED: {' '.join(command)}")
    return done.stdout


def packages(root: Path) -> list[Any]:
    return list(json.loads(cargo(root, "metadata", "--no-deps", "--format-version=1"))["packages"])


def library(package: Any) -> str | None:
    return next((target["name"] for target in package["targets"] if "lib" in target["kind"]), None)


def series(version: str) -> str:
    """The part that compatible versions share: `1` of 1.4.2, and `0.22` of 0.22.1."""
    parts = version.lstrip("^=~").split(".")
    return ".".join(parts[: 2 if parts[0] == "0" else 1])


def built(root: Path, command: list[str]) -> dict[str, dict[str, Path]]:
    """Runs a cargo command. Returns the metadata of each library, by its name and its series."""
    found: dict[str, dict[str, Path]] = {}
    for message in map(json.loads, cargo(root, command[0], "--message-format=json-render-diagnostics", *command[1:]).splitlines()):
        if message["reason"] == "compiler-artifact" and not message["profile"]["test"]:
            kinds, files = message["target"]["kind"], message["filenames"]
            # A library with an rlib was built for a macro or a build script.
            if "proc-macro" in kinds or ("lib" in kinds and all(file.endswith(".rmeta") for file in files)):
                version = message["package_id"].replace("#", "@").split("@")[-1]
                found.setdefault(message["target"]["name"], {})[series(version)] = Path(files[0])
    return found


def select(libraries: dict[str, dict[str, Path]], own: list[str], versions: dict[str, str]) -> dict[str, Path]:
    """The crates that a user of the release could name."""
    crates = {name: path for name in own for path in libraries.get(name, {}).values()}
    return crates | {name: libraries[name][version] for name, version in versions.items() if version in libraries.get(name, {})}


def lines_of(span: Any, file: Path) -> Iterator[int]:
    """Where a span is in `file`, also if it comes from a macro."""
    if span["file_name"] == str(file):
        yield span["line_start"] - 1
    elif span["expansion"]:
        yield from lines_of(span["expansion"]["span"], file)


@dataclass
class Compiler:
    root: Path
    crates: dict[str, Path]

    def errors(self, file: Path, *flags: str) -> list[Any]:
        command = ["rustc", str(file), "--crate-name=user", "--edition=2024", "--emit=metadata", "--cap-lints=allow", "--error-format=json"]
        command += [f"--out-dir={file.parent}", *flags]
        command += [f"-Ldependency={folder}" for folder in {path.parent for path in self.crates.values()}]
        command += [f"--extern={name}={path}" for name, path in self.crates.items()]
        done = subprocess.run(command, cwd=self.root, stderr=subprocess.PIPE, text=True, check=False)
        messages = [json.loads(line) for line in done.stderr.splitlines() if line.startswith("{")]
        errors = [one for one in messages if one["level"] == "error" and not one["message"].startswith("aborting due to")]
        if done.returncode != 0 and not errors:
            raise SystemExit(f"FAILED: rustc {file}\n{done.stderr}")
        return errors

    def failing_lines(self, file: Path, lines: list[str]) -> dict[int, str]:
        """Compiles independent lines. One error can hide another, so it tries again without the lines that failed."""
        failed: dict[int, str] = {}
        while True:
            modules = ("" if number in failed else f"mod m{number} {{ {line} }}" for number, line in enumerate(lines))
            file.write_text("\n".join(modules) + "\n")
            errors = self.errors(file, "--crate-type=lib")
            if not errors:
                return failed
            before = len(failed)
            for error in errors:
                for span in (span for span in error["spans"] if span["is_primary"]):
                    for number in lines_of(span, file):
                        failed.setdefault(number, error["message"] + (f": {span['label']}" if span["label"] else ""))
            if len(failed) == before:
                raise SystemExit("".join(error["rendered"] for error in errors) + f"FAILED: rustc {file}")
