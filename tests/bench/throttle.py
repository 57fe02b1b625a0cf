"""Drains a broker at several throttles, and fails unless each move is within 10 % of its rate: python3 tests/bench/throttle.py target/release/highwater"""

import subprocess
import sys
import tempfile
import time
from pathlib import Path

from launched_cluster import OURS, LaunchedCluster, fail

SECONDS = 30
RECORD = b"x" * 99_999 + b"\n"


def run(highwater: str, cluster: LaunchedCluster, words: str, text: bytes = b"") -> None:
    command = [highwater, *words.split(), "--bootstrap-server", cluster.hosts()]
    subprocess.run(command, input=text, stdout=subprocess.DEVNULL, check=True, timeout=20 * SECONDS)


def measure(highwater: str, cluster: LaunchedCluster, rate: int, partitions: int) -> float:
    """The bytes per second that leave broker 1, from the tool's start to its end."""
    topic = f"moved-{rate}"
    cluster.create(topic, partitions, lambda _: [1])
    run(highwater, cluster, f"produce --topic {topic}", RECORD * (rate * SECONDS // len(RECORD)))
    size = sum(path.stat().st_size for path in cluster.work.glob(f"data-1/{topic}-*/*.log"))
    began = time.monotonic()
    run(highwater, cluster, f"reassign --drain 1 --execute --throttle {rate}")
    return size / (time.monotonic() - began)


def main(highwater: str) -> None:
    with tempfile.TemporaryDirectory() as work, LaunchedCluster("highwater", highwater, Path(work) / "cluster", OURS, []) as cluster:
        cluster.start_all()
        run(highwater, cluster, "topics --delete --topic first")
        for rate, partitions in [(1_000_000, 1), (3_000_000, 50), (10_000_000, 6)]:
            found = measure(highwater, cluster, rate, partitions)
            print(f"{partitions} partitions at {rate} B/s: {found:.0f} B/s ({found / rate - 1:+.1%})", flush=True)
            if abs(found / rate - 1) > 0.1:
                fail("the move is not within 10 % of its throttle")


if __name__ == "__main__":
    main(str(Path(sys.argv[1]).resolve()))
