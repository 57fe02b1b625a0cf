"""Times `highwater history` on a generated Kafka history of a million operations: python3 tests/bench/histories.py target/release/highwater"""

import json
import random
import resource
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from itertools import count, islice

OPERATIONS = 1_000_000
CLIENTS = 10


def operations(partitions: int) -> Iterator[dict[str, object]]:
    """A valid run of overlapping requests. One in a hundred writes times out, and is stored anyway."""
    draw = random.Random(1)
    logs: list[list[dict[str, object]]] = [[] for _ in range(partitions)]
    for step in count():
        partition = step // 5 % partitions
        log, client = logs[partition], draw.randrange(CLIENTS)
        now = 1000 + 100 * step
        line = {"client": f"c{client}", "start": now - draw.randrange(900), "end": now + draw.randrange(900), "node": 1, "outcome": "ok"}
        line |= {"topic": "t", "partition": partition}
        match step % 5:
            case 0 | 1:
                records = [{"value": f"v{step}.{number}", "timestamp": step} for number in range(2)]
                result: dict[str, object] = {"offset": len(log)} if draw.randrange(100) else {"outcome": "unknown"}
                yield line | {"op": "produce", "records": records} | result
                log.extend([record | {"offset": len(log) + number, "leader_epoch": 0} for number, record in enumerate(records)])
            case 2:
                yield line | {"op": "fetch", "offset": len(log) - 4, "records": log[-4:], "high_watermark": len(log)}
            case 3:
                yield line | {"op": "list-offsets", "timestamp": -1, "offset": len(log)}
            case _:
                yield line | {"op": "offset-commit", "group": "g", "offset": len(log)}


def main(command: str) -> None:
    print("| history | size | CPU time | memory |\n|---|---|---|---|")
    for partitions in (100, 1):
        with tempfile.NamedTemporaryFile("w") as file:
            file.write('{"history":"kafka"}\n')
            file.writelines(json.dumps(line, separators=(",", ":")) + "\n" for line in islice(operations(partitions), OPERATIONS))
            file.flush()
            before = resource.getrusage(resource.RUSAGE_CHILDREN)
            subprocess.run([command, "history", file.name], check=True, stdout=subprocess.DEVNULL)
            after = resource.getrusage(resource.RUSAGE_CHILDREN)
            seconds = after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime
            print(f"| Kafka, {partitions} partitions | {file.tell() / 1e6:.0f} MB | {seconds:.1f} s | {after.ru_maxrss / 1e6:.1f} GB |")


if __name__ == "__main__":
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    main(sys.argv[1])
