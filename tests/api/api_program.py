"""Writes a program that uses every public item of a workspace in the ways that a user could."""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import dataclass, replace

from rustdoc_json import Crate, Export, Generics, Json, Printer, UnnameableError, Workspace, angled, identifier, tagged

# Stable Rust cannot name these.
UNSTABLE_TRAITS = {"Freeze", "StructuralPartialEq", "TrivialClone", "UnsafeUnpin"}
# The name that an elided lifetime gets where it needs one.
ELIDED = "'elided"


@dataclass(frozen=True)
class Use:
    """One line of the program. A guess is something that rustdoc does not tell; it is kept if the release compiles it."""

    what: str
    code: str
    is_guess: bool = False


def function(generics: Generics, parameters: str, result: str, body: str, qualifier: str = "", name: str = "f") -> str:
    result = f" -> {result}" if result else ""
    if ELIDED in parameters + result + body + generics.where:
        generics = Generics((ELIDED,)) + generics
    return f"{qualifier}fn {name}{generics.declared}({parameters}){result}{generics.where} {{ {body} }}"


def holds(generics: Generics, predicate: str) -> str:
    """Compiles if the bounds of `generics` imply the predicate."""
    required = function(generics + Generics(predicates=(predicate,)), "", "", "", name="g")
    return f"{required} {function(generics, '', '', f'g{generics.turbofish}()')}" if generics.names or ELIDED in predicate else required


def same_type(generics: Generics, one: str, other: str) -> str:
    return function(generics, f"x: *mut *mut {one}", f"*mut *mut {other}", "x")


def has_type(reference: str, expected: str) -> str:
    """A raw pointer, because a reference would also accept whatever dereferences to the type."""
    return f"let _: *const ({expected}) = {reference};"


def is_exhaustive(item: Json) -> bool:
    return "non_exhaustive" not in item["attrs"]


def calls(printer: Printer, outer: Generics, path: str, what: str, inner: Json) -> Iterator[Use]:
    """Calls a function from one with the same signature."""
    own = printer.generics(inner["generics"])
    inputs, output, header = inner["sig"]["inputs"], inner["sig"]["output"], inner["header"]
    types = [printer.type(one) for _, one in inputs]
    if inputs and inputs[0][0] == "self" and "&" in types[0]:
        # `self` becomes a plain parameter, so the result must name its lifetime.
        receiver = inputs[0][1].get("borrowed_ref", {})
        printer = replace(printer, elided=receiver.get("lifetime") or ELIDED)
        types[0] = printer.type(inputs[0][1])
    parameters = ", ".join(f"a{index}: {one}" for index, one in enumerate(types))
    call = f"{path}{own.turbofish}({', '.join(f'a{index}' for index in range(len(types)))})"
    result = printer.type(output) if output else ""
    if header["is_async"]:
        yield Use(what, function(outer + own, parameters, result, f"{call}.await", "async "))
    else:
        yield Use(what, function(outer + own, parameters, result, call, "const " * header["is_const"]))
    if header["is_async"] or result.startswith("impl "):
        for trait in ("Send", "Sync"):
            yield Use(f"{what} returns a value that is {trait}", function(outer + own, parameters, f"impl {trait}", call), is_guess=True)


def member(printer: Printer, generics: Generics, path: str, what: str, item: Json) -> Iterator[Use]:
    """Uses a function, a constant or a static."""
    kind, inner = tagged(item["inner"])
    try:
        if kind == "function":
            yield from calls(printer, generics, path, what, inner)
        else:
            expected = replace(printer, elided="'static").type(inner["type"])
            yield Use(what, function(generics, "", "", has_type(f"&{path}", expected)))
            if kind != "static":
                yield Use(f"{what} is a constant", function(generics, "", expected, path, "const "))
    except UnnameableError:
        yield Use(what, function(generics, "", "", f"let _ = {path};"))


def pattern(printer: Printer, path: str, item: Json) -> tuple[str, str]:
    """A pattern for a struct or a variant, and statements that check the types of its fields."""
    kind, inner = tagged(tagged(item["inner"])[1]["kind"])
    numbers = [] if inner is None else inner if kind == "tuple" else inner["fields"]
    fields = [printer.crate.item(number) for number in numbers if number is not None]
    is_whole = is_exhaustive(item) and None not in numbers and not (isinstance(inner, dict) and inner["has_stripped_fields"])
    checks = []
    for index, one in enumerate(fields):
        try:
            checks.append(has_type(f"v{index}", printer.type(one["inner"]["struct_field"])))
        except UnnameableError:
            checks.append(f"let _ = v{index};")
    if is_whole and inner is None:
        return f"&{path}", ""
    if is_whole and kind == "tuple":
        return f"{path}({', '.join(f'v{index}' for index in range(len(fields)))})", " ".join(checks)
    bindings = [f"{identifier(one['name'])}: v{index}" for index, one in enumerate(fields)]
    return f"{path} {{ {', '.join(bindings + ['..'] * (not is_whole))} }}", " ".join(checks)


def structure(printer: Printer, generics: Generics, export: Export) -> Iterator[Use]:
    """A pattern without `..` compiles exactly where a literal does."""
    has_constructor = tagged(export.item["inner"]["struct"]["kind"])[0] != "plain"
    # A type alias would not bring the constructor along.
    for path in export.paths if has_constructor else export.paths[:1]:
        fields, checks = pattern(printer, path, export.item)
        yield Use(f"the fields of {path}", function(generics, f"x: &{printer.own}", "", f"let {fields} = x; {checks}"))


def enumeration(printer: Printer, generics: Generics, export: Export) -> Iterator[Use]:
    path, inner = export.paths[0], export.item["inner"]["enum"]
    variants = [printer.crate.item(number) for number in inner["variants"]]
    for variant in variants:
        name = f"{path}::{variant['name']}"
        fields, checks = pattern(printer, name, variant)
        yield Use(name, function(generics, f"x: &{printer.own}", "", f"if let {fields} = x {{ {checks} }}"))
    # A type alias would not allow this import.
    for other in export.paths:
        yield Use(f"importing the variants of {other}", f"use {other}::*;")
    if not is_exhaustive(export.item) or inner["has_stripped_variants"]:
        return
    arms = " ".join(f"{path}::{variant['name']} {{ .. }} => {{}}" for variant in variants)
    yield Use(f"an exhaustive match of {path}", function(generics, f"x: &{printer.own}", "", f"match *x {{ {arms} }}"))
    if variants and all(variant["inner"]["variant"]["kind"] == "plain" and is_exhaustive(variant) for variant in variants):
        value, assertions = -1, []
        for variant in variants:
            given = variant["inner"]["variant"]["discriminant"]
            value = int(given["value"]) if given else value + 1
            assertions.append(f"assert!({path}::{variant['name']} as i128 == {value});")
        yield Use(f"the discriminants of {path}", f"const _: () = {{ {' '.join(assertions)} }};")


def defaults(printer: Printer, generics: Generics, export: Export) -> Iterator[Use]:
    """Leaves out the type parameters that have defaults."""
    parameters = tagged(export.item["inner"])[1]["generics"]["params"]
    given = {one["name"]: one["kind"]["type"]["default"] for one in parameters if one["kind"].get("type", {}).get("default")}
    if given:
        required = tuple(one for one in generics.others if one[0] not in given)
        predicates = tuple(one for one in generics.predicates if one.split(":")[0] not in given)
        short = Generics(generics.lifetimes, required, predicates)
        full = [printer.type(given[name]) if name in given else name for name in generics.names]
        path = export.paths[0]
        yield Use(f"the default parameters of {path}", same_type(short, path + angled(short.names), path + angled(full)))


def data_type(printer: Printer, export: Export) -> Iterator[Use]:
    path = export.paths[0]
    kind, inner = tagged(export.item["inner"])
    arguments = angled([one["name"] for one in inner["generics"]["params"]])
    printer = replace(printer, own=path + arguments)
    generics = printer.generics(inner["generics"])
    if kind == "type_alias":
        # An alias need not declare the bound that `<T as Trait>::Name` requires.
        generics += Generics(predicates=tuple(f"{name}: {trait}" for name, trait in re.findall(r"<(\w+) as ([\w:]+)>", printer.type(inner["type"]))))
    for other in export.paths[1:]:
        yield Use(f"{other} is {path}", same_type(generics, other + arguments, printer.own))
    yield from defaults(printer, generics, export)
    if kind == "struct":
        yield from structure(printer, generics, export)
    elif kind == "enum":
        yield from enumeration(printer, generics, export)
    else:
        yield Use(f"what {path} stands for", same_type(generics, printer.own, printer.pointee(inner["type"])))


def definition(printer: Printer, item: Json) -> str:
    """A function or a constant in an implementation of its trait."""
    kind, inner = tagged(item["inner"])
    if kind == "assoc_const":
        return f"const {item['name']}: {printer.type(inner['type'])} = panic!();"
    parameters = ", ".join(f"{'self' if name == 'self' else '_'}: {printer.type(one)}" for name, one in inner["sig"]["inputs"])
    result = printer.type(inner["sig"]["output"]) if inner["sig"]["output"] else ""
    body = "loop {}"
    if result.startswith("impl "):
        body = "async { loop {} }" if "::Future<" in result else "std::iter::from_fn(|| loop {})"
    generics = printer.generics(inner["generics"])
    return function(generics, parameters, result, body, "async " * inner["header"]["is_async"], identifier(item["name"]))


def implementation(printer: Printer, trait: str, inner: Json, items: list[Json]) -> str:
    """Implements a trait for a type of which only the supertraits are known. Each associated type is a parameter."""
    associated = {item["name"]: item["inner"]["assoc_type"] for item in items if "assoc_type" in item["inner"]}
    names = ["User", *(f"User{name}" for name in associated)]
    predicates = [f"User{name}: {printer.bounds(one['bounds'])}" for name, one in associated.items()]
    predicates.append(f"Self: {printer.bounds(inner['bounds'])}")
    generics = printer.generics(inner["generics"]) + Generics((), tuple((name, name) for name in names), tuple(predicates))
    members = [f"type {name} = User{name};" for name in associated]
    members += [definition(printer, item) for item in items if "assoc_type" not in item["inner"]]
    declaration = f"struct S{angled(names)}({', '.join(names)});"
    return f"{declaration} impl{generics.declared} {trait} for S{angled(names)}{generics.where} {{ {' '.join(members)} }}"


def is_required(item: Json) -> bool:
    kind, inner = tagged(item["inner"])
    return not inner[{"function": "has_body", "assoc_const": "value", "assoc_type": "type"}[kind]]


def trait_uses(printer: Printer, export: Export) -> Iterator[Use]:
    path, inner = export.paths[0], export.item["inner"]["trait"]
    items = [printer.crate.item(number) for number in inner["items"]]
    user = replace(printer, own="User")
    own = user.generics(inner["generics"])
    trait = path + angled(own.names)
    generics = own + Generics((), (("User", "User"),), (f"User: {trait}",))
    for other in export.paths[1:]:
        yield Use(f"{other} is {path}", holds(replace(generics, predicates=(*own.predicates, f"User: {other}{angled(own.names)}")), f"User: {trait}"))
    for item in items:
        name = f"<User as {trait}>::{identifier(item['name'])}"
        if "assoc_type" in item["inner"]:
            yield Use(f"{path}::{item['name']}", holds(generics, f"{name}: {user.bounds(item['inner']['assoc_type']['bounds'])}"))
        else:
            yield from member(user, generics, name, f"{path}::{item['name']}", item)
    if inner["is_dyn_compatible"]:
        associated = [item["name"] for item in items if "assoc_type" in item["inner"]]
        dynamic = path + angled(own.names + [f"{name} = User::{name}" for name in associated])
        yield Use(f"dyn {path}", function(generics, "x: &User", "", f"let _: &dyn {dynamic} = x;"))
    if inner["bounds"]:
        yield Use(f"the supertraits of {path}", holds(generics, f"User: {user.bounds(inner['bounds'])}"))
    if any("generic" in printer.crate.item(number)["inner"]["impl"]["for"] for number in inner["implementations"]):
        # A user's implementation would overlap with the one for all types.
        return
    required = list(filter(is_required, items))
    for other in export.paths:
        yield Use(f"implementing the required items of {other}", implementation(printer, other + angled(own.names), inner, required))
    if required != items:
        yield Use(f"implementing all items of {path}", implementation(printer, trait, inner, items))


def impl_uses(printer: Printer, inner: Json) -> Iterator[Use]:
    """Calls the methods of an inherent `impl`, or requires the trait of another."""
    named = replace(printer, elided="'anonymous")
    own = named.type(inner["for"])
    printer, named = replace(printer, own=own), replace(named, own=own)
    generics = printer.generics(inner["generics"])
    items = [printer.crate.item(number) for number in inner["items"] if str(number) in printer.crate.json["index"]]
    trait = ""
    if inner["trait"]:
        types = [(item["name"], item["inner"]["assoc_type"]) for item in items if "assoc_type" in item["inner"]]
        trait = named.path(inner["trait"], tuple(f"{name} = {named.type(one['type'])}" for name, one in types))
    if named.elided in own + trait:
        generics = Generics((named.elided,)) + generics
    if trait:
        # Rustdoc's bounds on an auto trait are an approximation.
        yield Use(f"{own}: {trait}", holds(generics, f"{own}: {trait}"), is_guess=inner["is_synthetic"] and bool(generics.names))
    else:
        for item in items:
            yield from member(printer, generics, f"<{own}>::{identifier(item['name'])}", f"{own}::{item['name']}", item)


def impls(crate: Crate) -> Iterator[Json]:
    for item in crate.json["index"].values():
        inner = item["inner"].get("impl")
        if inner and item["crate_id"] == 0 and not inner["blanket_impl"] and not inner["is_negative"]:
            if not inner["trait"] or inner["trait"]["path"].split("::")[-1] not in UNSTABLE_TRAITS:
                yield inner


def export_uses(workspace: Workspace, kind: str, export: Export) -> Iterator[Use]:
    printer = Printer(workspace, export.crate)
    for path in export.paths:
        if export.item and kind in ("function", "constant", "static"):
            yield from member(printer, Generics(), path, path, export.item)
        else:
            yield Use(path, f"use {path}{'::{self as _}' if kind == 'module' else ' as _'};")
    if export.item and kind in ("struct", "enum", "type_alias"):
        yield from data_type(printer, export)
    elif export.item and kind == "trait":
        yield from trait_uses(printer, export)


def uses(workspace: Workspace) -> list[Use]:
    sources = [export_uses(workspace, key[0], export) for key, export in workspace.exports.items()]
    sources += [impl_uses(Printer(workspace, crate), inner) for crate in workspace.crates.values() for inner in impls(crate)]
    found: set[Use] = set()
    for source in sources:
        try:
            for use in source:
                found.add(use)
        except UnnameableError:
            # Nor can a user write the rest: it implements a sealed trait, or names a private type.
            continue
    return sorted(found, key=lambda use: (use.what, use.code))
