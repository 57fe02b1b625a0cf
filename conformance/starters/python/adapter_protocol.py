"""Highwater's adapter protocol: one JSON request a line on standard input, one answer a line on standard output."""

import json
import os
import sys
import traceback
from typing import Any, Protocol

Request = dict[str, Any]


class Fault(Exception):
    """An error answer. `kind` is "refused", "in-doubt" or "unsupported"."""

    def __init__(self, kind: str, message: str) -> None:
        super().__init__(message)
        self.kind = kind


class Adapter(Protocol):
    def handle(self, act: str, request: Request) -> object: ...


def serve(name: str, capabilities: list[str], adapter: Adapter) -> None:
    """Answers requests until the suite says goodbye."""
    # Whatever the library prints goes to standard error, where it cannot break the protocol.
    answers = os.fdopen(os.dup(1), "w")
    os.dup2(2, 1)
    for line in sys.stdin.buffer:
        request: Request = json.loads(line)
        act = request["do"]
        answer: dict[str, object] = {"id": request["id"]}
        try:
            if act == "hello":
                answer["ok"] = {"version": 1, "name": name, "capabilities": capabilities}
            else:
                answer["ok"] = None if act == "bye" else adapter.handle(act, request)
        except Fault as fault:
            answer["error"] = {"kind": fault.kind, "message": str(fault)}
        except Exception as error:  # noqa: BLE001
            # A failure of the adapter or the library. The next "build" starts afresh.
            traceback.print_exc()
            answer["error"] = {"kind": "broken", "message": repr(error)}
        print(json.dumps(answer), file=answers, flush=True)
        if act == "bye":
            return
