"""Times `highwater validate` on synthetic traces of growing length: python3 tests/bench/validate.py target/release/highwater"""

import resource
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from itertools import count, islice
from pathlib import Path

NODES = range(1, 6)
QUORUM = '"quorum":["n1","n2","n3","n4","n5"]'
RECORDS_PER_EPOCH = 10
LENGTHS = (250_000, 500_000, 1_000_000)


def events() -> Iterator[tuple[int, str]]:
    """An endless valid run in which the voters take turns to lead."""
    numbers = dict.fromkeys(NODES, 0)
    end = last_epoch = 0

    def event(node: int, role: str, log: str = "") -> tuple[int, str]:
        numbers[node] += 1
        committed = end if role == "leader" else known[node]
        known[node] = committed
        after = f'"after":{{"epoch":{last_epoch},"end":{end}}}'
        state = f'{{"role":"{role}","epoch":{epoch},{after},"log":[{log}],"high-watermark":{committed}}}'
        return node, f'{{"node":"n{node}","number":{numbers[node]},"seen":{{"up":{state}}}}}'

    known = dict.fromkeys(NODES, 0)
    for epoch in count(1):
        leader = NODES[epoch % len(NODES)]
        others = [node for node in NODES if node != leader]
        yield event(leader, "candidate")
        yield from (event(node, "unattached") for node in others)
        for _ in range(RECORDS_PER_EPOCH):
            record = f'{{"epoch":{epoch},"value":"v{end}"}}'
            yield event(leader, "leader", record)
            yield from (event(node, "follower", record) for node in others)
            end, last_epoch = end + 1, epoch
            yield event(leader, "leader")
            known.update(dict.fromkeys(others, end))
            yield from (event(node, "follower") for node in others)


def cpu_seconds(command: str, texts: list[str]) -> float:
    with tempfile.TemporaryDirectory() as folder:
        paths = [Path(folder, str(number)) for number in range(len(texts))]
        for path, text in zip(paths, texts):
            path.write_text(text)
        before = resource.getrusage(resource.RUSAGE_CHILDREN)
        subprocess.run([command, "validate", *paths], check=True, stdout=subprocess.DEVNULL)
        after = resource.getrusage(resource.RUSAGE_CHILDREN)
    return after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime


def main(command: str) -> None:
    run = list(islice(events(), max(LENGTHS)))
    print("| events | one document | JSON Lines, a file per node |\n|---|---|---|")
    for length in LENGTHS:
        document = f'{{{QUORUM},"events":[{",".join(line for _, line in run[:length])}]}}'
        files = {node: [f'{{"highwater-trace":1,{QUORUM},"watched":["n{node}"]}}'] for node in NODES}
        for node, line in run[:length]:
            files[node].append(line)
        merged = cpu_seconds(command, ["\n".join(lines) for lines in files.values()])
        print(f"| {length:,} | {cpu_seconds(command, [document]):.2f} s | {merged:.2f} s |")


if __name__ == "__main__":
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    main(sys.argv[1])
