"""Shrinks a failing sequence: first by dropping operations, then by dropping parts of those that remain."""

from collections.abc import Callable, Iterator
from dataclasses import replace
from typing import Any

from operations import Operation


def smaller(value: Any) -> Iterator[Any]:
    """Every copy of `value` that lacks one list element."""
    if isinstance(value, list):
        for index, item in enumerate(value):
            yield value[:index] + value[index + 1 :]
            yield from ([*value[:index], less, *value[index + 1 :]] for less in smaller(item))
    elif isinstance(value, dict):
        for name, item in value.items():
            yield from ({**value, name: less} for less in smaller(item))


def simpler(operation: Operation) -> Iterator[Operation]:
    if operation.quirk:
        yield replace(operation, quirk=None)
    yield from (replace(operation, body=body) for body in smaller(operation.body))


def shrink(operations: list[Operation], fails: Callable[[list[Operation]], bool]) -> list[Operation]:
    """The last operation is the one that shows the failure, and stays."""
    *before, last = operations
    # Most APIs have nothing to do with a given failure. Restarts go first because they are slow.
    for api in sorted({one.api for one in before}, key=lambda api: (api not in ("Restart", "Stop"), api)):
        rest = [one for one in before if one.api != api]
        if fails([*rest, last]):
            before = rest
    size = len(before) // 2
    while size:
        for start in reversed(range(0, len(before), size)):
            rest = before[:start] + before[start + size :]
            if fails([*rest, last]):
                before = rest
        size //= 2
    result = [*before, last]
    for index in range(len(result)):
        while found := next((one for one in simpler(result[index]) if fails([*result[:index], one, *result[index + 1 :]])), None):
            result[index] = found
    return result
