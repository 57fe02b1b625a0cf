"""Rewrites Rust source so that one build holds all mutants: each function becomes a `match` with an arm per mutant."""

import re
from itertools import groupby

from . import Failure
from .listing import Mutant

# Names a file to which each function adds its number when it is first executed.
EXECUTED = "HIGHWATER_EXECUTED"


def with_runtime(library: str, variable: str, functions: int) -> str:
    """The crate's lib.rs with the function that tells which mutant is on; 0 is none."""
    if "#![no_std]" in library:
        library += "#[macro_use(vec)] extern crate std;"
    return f"""#![allow(warnings, unconditional_panic, arithmetic_overflow)]
{library.replace("#![deny(", "#![allow(")}
use std::sync::atomic::{{AtomicU32, Ordering::Relaxed}};
static MUTANTS: [AtomicU32; {functions}] = [const {{ AtomicU32::new(u32::MAX) }}; {functions}];

#[inline(always)]
pub(crate) fn mutant(function: usize) -> u32 {{
    match MUTANTS[function].load(Relaxed) {{
        u32::MAX => first_call(function),
        number => number,
    }}
}}

#[cold]
#[inline(never)]
fn first_call(function: usize) -> u32 {{
    if let Some(path) = std::env::var_os("{EXECUTED}") {{
        let mut file = std::fs::OpenOptions::new().append(true).open(path).unwrap();
        std::io::Write::write_all(&mut file, std::format!("{{}}\\n", function).as_bytes()).unwrap();
    }}
    let number = std::env::var("{variable}").map_or(0, |number| number.parse().unwrap());
    MUTANTS[function].store(number, Relaxed);
    number
}}
"""


def body(text: str, mutant: Mutant) -> tuple[int, int]:
    """The range of the function's body, without its braces."""
    depth = 0
    for token in re.compile(r"//.*|[][(){]").finditer(text, mutant.function_start, mutant.function_end):
        depth += {"(": 1, "[": 1, ")": -1, "]": -1}.get(token[0], 0)
        if token[0] == "{" and depth == 0:
            return token.end(), mutant.function_end - 1
    raise Failure(f"{mutant.name}: the function has no body")


def switched(text: str, mutants: list[Mutant]) -> tuple[str, dict[int, range]]:
    """The file with its mutants built in, and the lines of each. Mutants of nested functions are left out."""
    out, done, lines = "", 0, {}
    for _, group in groupby(sorted(mutants, key=lambda one: one.function_start), lambda one: one.function):
        arms = list(group)
        start = arms[0].function_start
        if start < done:
            continue
        begin, end = body(text, arms[0])
        signature = re.sub(r"\bconst fn\b", "fn", text[start:begin])
        # All arms need one type, and no two closures have the same.
        unify = ".collect::<std::vec::Vec<_>>().into_iter()" if "-> impl Iterator" in signature else ""
        out += f"{text[done:start]}{signature}match crate::mutant({arms[0].function}) {{\n"
        # The original comes first, so that the compiler blames a type mismatch on the mutant.
        numbers = " | ".join(str(one.number) for one in arms)
        out += f"mutant if !matches!(mutant, {numbers}) => ({{{text[begin:end]}\n}}){unify},\n"
        for one in arms:
            first = out.count("\n") + 1
            mutated = f"{text[begin : one.start]}{one.replacement} {text[one.end : end]}"
            out += f"{one.number} => ({{{mutated}\n}}){unify},\n"
            lines[one.number] = range(first, out.count("\n") + 1)
        out += "_ => unreachable!(),\n}\n"
        done = end
    return out + text[done:], lines
