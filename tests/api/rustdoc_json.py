"""Reads the rustdoc JSON of a workspace: finds every public path, and prints types as a user would write them."""

from __future__ import annotations

import json
from collections.abc import Iterator
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

Json = Any
# An item in every crate's JSON: its kind, and the path of its definition.
Key = tuple[str, tuple[str, ...]]

FORMAT_VERSION = 57
KEYWORDS = {"as", "async", "await", "box", "dyn", "final", "fn", "gen", "in", "loop", "match", "mod", "move", "override", "ref", "try", "type", "use", "yield"}


class UnnameableError(Exception):
    """A type or trait has no public path."""


def tagged(value: Json) -> tuple[str, Json]:
    """The variant and content of a serialised enum."""
    return (value, None) if isinstance(value, str) else next(iter(value.items()))


def identifier(name: str) -> str:
    return f"r#{name}" if name in KEYWORDS else name


def angled(parts: list[str]) -> str:
    return f"<{', '.join(parts)}>" if parts else ""


class Crate:
    def __init__(self, file: Path) -> None:
        self.json = json.loads(file.read_text())
        if self.json["format_version"] != FORMAT_VERSION:
            raise SystemExit(f"{file}: format {self.json['format_version']}; {Path(__file__).name} reads format {FORMAT_VERSION}")
        self.root = self.item(self.json["root"])
        self.name: str = self.root["name"]

    def item(self, number: int) -> Json:
        return self.json["index"][str(number)]

    def key(self, number: int) -> Key:
        summary = self.json["paths"].get(str(number))
        if summary is None:
            raise UnnameableError(f"item {number} of {self.name}")
        return summary["kind"], tuple(summary["path"])


@dataclass
class Export:
    """An item and its public paths, the shortest path in its own crate first. `item` is None if it is not the workspace's."""

    crate: Crate
    item: Json
    paths: list[str] = field(default_factory=list)


class Workspace:
    def __init__(self, files: list[Path]) -> None:
        self.crates = {crate.name: crate for crate in map(Crate, files)}
        self.defined: dict[Key, tuple[Crate, Json]] = {}
        for crate in self.crates.values():
            for number, summary in crate.json["paths"].items():
                if summary["crate_id"] == 0 and number in crate.json["index"]:
                    self.defined[crate.key(number)] = crate, crate.item(number)
        self.exports: dict[Key, Export] = {}
        for crate in self.crates.values():
            self.walk(crate, crate.root, [crate.name], [])
        for key, export in self.exports.items():
            export.paths.sort(key=lambda path: (not path.startswith(f"{key[1][0]}::"), path.count(":"), not path.endswith(f":{key[1][-1]}"), path))
        # Public paths for the items of other crates, by the paths of their definitions. Printing a type adds to it.
        self.foreign: dict[tuple[str, ...], str] = {}

    def members(self, crate: Crate, parent: Json, globbed: tuple[tuple[Crate, Json], ...] = ()) -> Iterator[tuple[str, Key]]:
        """The names in a module or an enum."""
        kind, inner = tagged(parent["inner"])
        named: list[tuple[str, Key]] = []
        globs: list[tuple[Crate, Json]] = []
        for item in map(crate.item, inner["variants" if kind == "enum" else "items"]):
            use = item["inner"].get("use")
            if use is None:
                named.append((item["name"], crate.key(item["id"])))
            elif use["is_glob"]:
                # A private module is only in its own crate's index.
                is_local = str(use["id"]) in crate.json["index"] and crate.item(use["id"])["crate_id"] == 0
                globs.append((crate, crate.item(use["id"])) if is_local else self.defined[crate.key(use["id"])])
            elif use["name"] != "_":
                named.append((use["name"], crate.key(use["id"])))
        yield from named
        shadowed = {(name, namespace(key)) for name, key in named}
        for glob in globs:
            if glob not in globbed:
                members = self.members(*glob, (*globbed, glob))
                yield from ((name, key) for name, key in members if (name, namespace(key)) not in shadowed)

    def walk(self, crate: Crate, module: Json, path: list[str], enclosing: list[Key]) -> None:
        for name, key in dict.fromkeys(self.members(crate, module)):
            if key[1][0] in self.crates and key not in self.defined:
                raise SystemExit(f"{'::'.join(path)}::{name}: no definition of {key}")
            home, item = self.defined.get(key, (crate, None))
            here = [*path, identifier(name)]
            self.exports.setdefault(key, Export(home, item)).paths.append("::".join(here))
            if key[0] == "module" and item and key not in enclosing:
                self.walk(home, item, here, [*enclosing, key])

    def name(self, key: Key) -> str:
        if key[1][0] not in self.crates:
            return self.foreign.setdefault(key[1], "::".join(key[1]))
        if key not in self.exports:
            raise UnnameableError("::".join(key[1]))
        return self.exports[key].paths[0]


def namespace(key: Key) -> str:
    return {"function": "value", "constant": "value", "static": "value", "macro": "macro"}.get(key[0], "type")


@dataclass(frozen=True)
class Printer:
    """Prints the types of one crate. `own` stands for `Self`, and `elided` for a lifetime that is left out."""

    workspace: Workspace
    crate: Crate
    own: str = "Self"
    elided: str = "'_"

    def lifetime(self, name: str | None) -> str:
        return self.elided if name is None or name == "'_" else name

    def type(self, value: Json) -> str:
        kind, inner = tagged(value)
        match kind:
            case "resolved_path":
                return self.path(inner)
            case "generic":
                return self.own if inner == "Self" else str(inner)
            case "primitive":
                return "!" if inner == "never" else str(inner)
            case "tuple":
                return f"({''.join(f'{self.type(part)},' for part in inner)})"
            case "slice":
                return f"[{self.type(inner)}]"
            case "array":
                return f"[{self.type(inner['type'])}; {inner['len']}]"
            case "borrowed_ref":
                return f"&{self.lifetime(inner['lifetime'])} {'mut ' * inner['is_mutable']}{self.pointee(inner['type'])}"
            case "raw_pointer":
                return f"*{'mut' if inner['is_mutable'] else 'const'} {self.pointee(inner['type'])}"
            case "impl_trait":
                return f"impl {self.bounds(inner)}"
            case "dyn_trait":
                traits = [self.binder(one) + self.path(one["trait"]) for one in inner["traits"]]
                return "dyn " + " + ".join(traits + ([self.lifetime(inner["lifetime"])] if inner["lifetime"] else []))
            case "function_pointer":
                signature = inner["sig"]
                return f"{self.binder(inner)}fn{self.call([one for _, one in signature['inputs']], signature['output'])}"
            case "qualified_path":
                return f"{self.qualifier(inner)}::{inner['name']}{self.arguments(inner['args'])}"
        raise SystemExit(f"unknown kind of type: {value}")

    def qualifier(self, projection: Json) -> str:
        base, trait = self.type(projection["self_type"]), projection["trait"]
        # For `T::Name`, rustdoc leaves out the trait's arguments.
        is_short = trait is None or (not trait["path"] and base.isidentifier())
        return base if is_short else f"<{base} as {self.path(trait)}>"

    def pointee(self, value: Json) -> str:
        return f"({self.type(value)})" if tagged(value)[0] in ("dyn_trait", "impl_trait") else self.type(value)

    def call(self, inputs: list[Json], output: Json) -> str:
        inside = replace(self, elided="'_")
        return f"({', '.join(map(inside.type, inputs))})" + (f" -> {inside.pointee(output)}" if output else "")

    def path(self, path: Json, constraints: tuple[str, ...] = ()) -> str:
        return self.workspace.name(self.crate.key(path["id"])) + self.arguments(path["args"], constraints)

    def arguments(self, arguments: Json, constraints: tuple[str, ...] = ()) -> str:
        if arguments is None:
            return angled(list(constraints))
        kind, inner = tagged(arguments)
        if kind == "parenthesized":
            return self.call(inner["inputs"], inner["output"])
        parts = []
        for kind, value in map(tagged, inner["args"]):
            parts.append(self.lifetime(value) if kind == "lifetime" else self.type(value) if kind == "type" else value["expr"])
        for constraint in inner["constraints"]:
            kind, value = tagged(constraint["binding"])
            name = constraint["name"] + self.arguments(constraint["args"])
            parts.append(f"{name} = {self.type(value['type'])}" if kind == "equality" else f"{name}: {self.bounds(value)}")
        return angled([*parts, *constraints])

    def binder(self, bound: Json) -> str:
        names = [parameter["name"] for parameter in bound["generic_params"]]
        return f"for{angled(names)} " if names else ""

    def bounds(self, bounds: list[Json]) -> str:
        parts = []
        for kind, inner in map(tagged, bounds):
            if kind == "trait_bound":
                parts.append(self.binder(inner) + "?" * (inner["modifier"] == "maybe") + self.path(inner["trait"]))
            elif kind == "outlives":
                parts.append(self.lifetime(inner))
            else:
                parts.append(f"use<{', '.join(tagged(captured)[1] for captured in inner)}>")
        return " + ".join(parts)

    def generics(self, generics: Json) -> Generics:
        lifetimes, others, predicates = [], [], []
        for parameter in generics["params"]:
            name = parameter["name"]
            kind, inner = tagged(parameter["kind"])
            if kind == "lifetime":
                lifetimes.append(name)
                predicates += [f"{name}: {longer}" for longer in inner["outlives"]]
            elif kind == "const":
                others.append((name, f"const {name}: {self.type(inner['type'])}"))
            elif not inner["is_synthetic"]:
                others.append((name, name))
                if inner["bounds"]:
                    predicates.append(f"{name}: {self.bounds(inner['bounds'])}")
        for kind, inner in map(tagged, generics["where_predicates"]):
            if kind == "bound_predicate":
                predicates.append(f"{self.binder(inner)}{self.type(inner['type'])}: {self.bounds(inner['bounds'])}")
            elif kind == "lifetime_predicate":
                predicates.append(f"{inner['lifetime']}: {' + '.join(inner['outlives'])}")
            else:
                raise SystemExit(f"unknown kind of predicate: {inner}")
        return Generics(tuple(lifetimes), tuple(others), tuple(predicates))


@dataclass(frozen=True)
class Generics:
    """Lifetimes; the name and declaration of each other parameter; and all bounds."""

    lifetimes: tuple[str, ...] = ()
    others: tuple[tuple[str, str], ...] = ()
    predicates: tuple[str, ...] = ()

    def __add__(self, other: Generics) -> Generics:
        return Generics(self.lifetimes + other.lifetimes, self.others + other.others, self.predicates + other.predicates)

    @property
    def names(self) -> list[str]:
        return [*self.lifetimes, *(name for name, _ in self.others)]

    @property
    def declared(self) -> str:
        return angled([*self.lifetimes, *(declaration for _, declaration in self.others)])

    @property
    def turbofish(self) -> str:
        return "::" + angled([name for name, _ in self.others]) if self.others else ""

    @property
    def where(self) -> str:
        return f" where {', '.join(self.predicates)}" if self.predicates else ""
