"""Lists the mutants of the servers with tree-sitter: cargo-mutants' changes, deleted statements and dropped conditions."""

import importlib
import re
import subprocess
import sys
from collections import Counter
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from . import ROOT, Failure, note
from .listing import Mutant
from .planted import Bug
from .subjects import Subject

PACKAGES = ("tree-sitter==0.27.0", "tree-sitter-rust==0.24.2")

# tree-sitter is installed on first use, so its types are unknown to the linter.
Node = Any
# The node, its replacement, and the change in words.
Change = tuple[Node, str, str]

OPERATORS = {
    "==": "!=", "!=": "==", "<": "== > <=", ">": "== < >=", "<=": ">", ">=": "<", "&&": "||", "||": "&&",
    "+": "- *", "-": "+ /", "*": "+ /", "/": "% *", "%": "/ +", "&": "| ^", "|": "& ^", "^": "| &", "<<": ">>", ">>": "<<",
    "+=": "-= *=", "-=": "+= /=", "*=": "+= /=", "/=": "%= *=", "|=": "&=", "&=": "|=",
}  # fmt: skip
# The operand that has no effect.
NEUTRAL = {"&&": "true", "||": "false"}
# What a function returns instead of running, by its return type.
VALUES = {
    "": ["()"],
    "bool": ["true", "false"],
    r"[iu](\d+|size)|Offset|Epoch": ["0", "1"],
    "Option<.*>": ["None"],
    "Vec<.*>": ["Default::default()"],
    r"(io::)?Result<\(\)(, .*)?>": ["Ok(())"],
    "Result<bool, .*>": ["Ok(true)", "Ok(false)"],
    "Result<Option<.*>": ["Ok(None)"],
}
STATEMENTS = ("call_expression", "try_expression", "await_expression", "assignment_expression", "compound_assignment_expr")
EXITS = ("return_expression", "continue_expression", "break_expression")
NOT_SHIPPED = re.compile(r'#\[(test|deprecated|cfg\((test|loom|feature = "flaws"|all\(test))')


def rust_parser(folder: Path) -> Any:
    folder /= "+".join(PACKAGES)
    if not folder.exists():
        note(f"installing {' and '.join(PACKAGES)}")
        subprocess.run([sys.executable, "-m", "pip", "install", "--quiet", f"--target={folder}", *PACKAGES], check=True)
    sys.path.insert(0, str(folder))
    sitter, rust = map(importlib.import_module, ("tree_sitter", "tree_sitter_rust"))
    return sitter.Parser(sitter.Language(rust.language()))


def text(node: Node) -> str:
    return " ".join(node.text.decode().split()) if node else ""


def quoted(node: Node) -> str:
    """Code as part of a name, in which ` # ` would begin a label."""
    return f"`{text(node)[:70].replace('#', '')}`"


def code(node: Node) -> list[Node]:
    """Its children, without comments and without what a shipped build leaves out."""
    children, attributes = [], ""
    for child in node.named_children:
        if child.type == "attribute_item":
            attributes += text(child)
        elif not child.type.endswith("_comment"):
            if not NOT_SHIPPED.search(attributes):
                children.append(child)
            attributes = ""
    return children


def functions(node: Node, owner: str = "") -> Iterator[tuple[str, Node]]:
    """The outermost functions, named as cargo-mutants names them."""
    for child in code(node):
        field = child.child_by_field_name
        if child.type == "function_item":
            yield owner + text(field("name")), child
        elif child.type in ("impl_item", "trait_item", "mod_item") and field("body"):
            name = text(field("type") or field("name")).partition("<")[0]
            yield from functions(field("body"), f"<impl {text(field('trait'))} for {name}>::" if field("trait") else f"{name}::")


def is_guard(node: Node) -> bool:
    """Whether it is an `if` without `else` that leaves the function or the loop."""
    if node.type != "if_expression" or node.child_by_field_name("alternative"):
        return False
    last = code(node.child_by_field_name("consequence"))[-1:]
    return any(one.type in EXITS or one.type == "expression_statement" and code(one)[0].type in EXITS for one in last)


def operator_changes(node: Node) -> Iterator[Change]:
    field = node.child_by_field_name
    if node.type in ("binary_expression", "compound_assignment_expr"):
        old = text(field("operator"))
        for new in OPERATORS.get(old, "").split():
            yield field("operator"), new, f"replace {old} with {new}"
    elif node.type == "unary_expression" and text(node.children[0]) in ("!", "-"):
        yield node.children[0], "", f"delete {text(node.children[0])}"
    elif node.type == "match_block":
        *arms, last = code(node) or [None]
        if last and text(last.child_by_field_name("pattern")) == "_":
            for arm in arms:
                yield arm, "", f"delete match arm {quoted(arm.child_by_field_name('pattern'))}"


def deletions(node: Node) -> Iterator[Change]:
    if node.type == "expression_statement" and code(node)[0].type in STATEMENTS:
        yield node, "", f"delete statement {quoted(node)}"
    elif is_guard(node):
        yield node, "{}", f"delete guard {quoted(node.child_by_field_name('condition'))}"


def dropped_conditions(node: Node) -> Iterator[Change]:
    operator = "&&" if node.type == "let_chain" else text(node.child_by_field_name("operator"))
    condition = node.child_by_field_name("condition")
    if operator in NEUTRAL:
        for operand in code(node):
            # In `a && b && c`, the operands of the inner `&&` are dropped one by one.
            if operand.type != "let_condition" and text(operand.child_by_field_name("operator")) != operator:
                yield operand, NEUTRAL[operator], f"drop condition {quoted(operand)}"
    elif node.type in ("if_expression", "match_pattern") and condition and not condition.type.startswith("let_"):
        # A guard that never holds is among the deletions.
        for value in ["true"] if is_guard(node) else ["true", "false"]:
            yield condition, value, f"replace if {quoted(condition)} with {value}"


def changes(function: Node) -> Iterator[Change]:
    body, returned = function.child_by_field_name("body"), text(function.child_by_field_name("return_type"))
    # A constant cannot read the switch, and two closures or futures never have the same type.
    if re.match(r"(pub(\(.*?\))? )?const ", text(function)) or re.search(r"impl (?!Iterator)", returned):
        return
    for value in next((values for pattern, values in VALUES.items() if re.fullmatch(pattern, returned)), []):
        if code(body) and [text(one) for one in code(body)] != [value]:
            yield body, value, f"return {value}"
    pending = [body]
    while pending:
        node = pending.pop()
        for operator in (operator_changes, deletions, dropped_conditions):
            yield from operator(node)
        # Macros are not parsed, which leaves out log lines and assertions.
        pending += [child for child in reversed(code(node)) if child.type not in ("macro_invocation", "const_item", "static_item")]


class Source:
    """A parsed file. Its mutants have no numbers yet."""

    def __init__(self, parser: Any, file: str, root: Path = ROOT) -> None:
        self.file, self.bytes = file, (root / file).read_bytes()
        self.functions = list(functions(parser.parse(self.bytes).root_node))

    def span(self, node: Node) -> tuple[int, int]:
        """In characters."""
        start = len(self.bytes[: node.start_byte].decode())
        return start, start + len(node.text.decode())

    def mutant(self, name: str, span: tuple[int, int], function: Node, replacement: str, planted: str = "") -> Mutant:
        line = self.bytes.decode().count("\n", 0, span[0]) + 1
        return Mutant(0, name, self.file, line, *span, *self.span(function), 0, replacement, planted)

    def mechanical(self, subject: Subject) -> Iterator[Mutant]:
        ranks: Counter[str] = Counter()
        for function_name, function in self.functions:
            if not subject.includes(self.file, function_name) or function.has_error:
                continue
            for node, replacement, change in changes(function):
                name = f"{self.file} {function_name}: {change}"
                ranks[name] += 1
                start, end = self.span(node)
                # A function keeps its braces.
                span = (start + 1, end - 1) if node == function.child_by_field_name("body") else (start, end)
                yield self.mutant(f"{name} [{ranks[name]}]", span, function, replacement)

    def planted(self, bug: Bug) -> Mutant:
        start, end = bug.span()
        for _, function in self.functions:
            first, last = self.span(function.child_by_field_name("body"))
            if first < start and end < last:
                return self.mutant(bug.name, (start, end), function, bug.replacement, bug.half)
        raise Failure(f"{bug.name}: its text must lie within the body of one function of {bug.file}")
