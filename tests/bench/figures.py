"""Collects measurements, and formats them as Markdown tables with their spread."""

import contextlib
import json
import os
import platform
import statistics
import subprocess
import time
from collections.abc import Iterator
from pathlib import Path

from launched_cluster import note

HIGHWATER = "highwater"
TITLES = {"kafka": "Kafka 4.3.1", "zookeeper": "ZooKeeper 3.9.5", "stateright": "Stateright", HIGHWATER: "Highwater", "kfake": "kfake, one copy in memory"}

# The samples of one figure, by system.
Row = dict[str, list[float]]


def number(value: float) -> str:
    return f"{value:,.0f}" if value >= 100 else f"{value:.3g}"


def spread(values: list[float]) -> str:
    """The median and the range."""
    if len(values) < 2:
        return "".join(map(number, values))
    return f"{number(statistics.median(values))} ({number(min(values))} to {number(max(values))})"


def ratio(row: Row, other: str) -> str:
    """Highwater's median over the other's."""
    if HIGHWATER not in row or not statistics.median(row.get(other, [0])):
        return ""
    return number(statistics.median(row[HIGHWATER]) / statistics.median(row[other]))


def machine() -> str:
    lines = Path("/proc/cpuinfo").read_text().splitlines()
    processor = next((line.split(":")[1].strip() for line in lines if line.startswith("model name")), platform.machine())
    memory = os.sysconf("SC_PAGE_SIZE") * os.sysconf("SC_PHYS_PAGES") / 2**30
    return f"{processor}, {os.cpu_count()} cores, {memory:.1f} GiB, Linux {platform.release()}, load {os.getloadavg()[0]:.1f} at the start"


class Figures:
    """Highwater beside `theirs`. The files are rewritten after each sample, so a run that is cut short keeps its results."""

    def __init__(self, theirs: str, markdown: Path | None, medians: Path | None = None) -> None:
        self.theirs, self.markdown, self.medians = theirs, markdown, medians
        self.tables: dict[str, dict[str, Row]] = {}
        self.trends: dict[str, list[str]] = {}
        self.failures: list[str] = []
        self.machine, self.began, self.is_finished = machine(), time.monotonic(), False

    def add(self, system: str, figure: str, value: float, table: str = "figure") -> None:
        self.tables.setdefault(table, {}).setdefault(figure, {}).setdefault(system, []).append(value)
        note(f"{system}: {self.name(table, figure)}: {number(value)}")
        self.save()

    def trend(self, system: str, figure: str, value: float, is_measured: bool = False) -> None:
        """Keeps a figure's values in order, from the start of the warm-up, to show whether it has levelled off."""
        values = self.trends.setdefault(f"{TITLES.get(system, system)}, {figure}", [])
        values.append(f"**{number(value)}**" if is_measured else number(value))
        if not is_measured:
            note(f"{system} warms up: {figure}: {'; '.join(values)}")
        self.save()

    @contextlib.contextmanager
    def attempt(self, what: str) -> Iterator[None]:
        """Lets the other measurements go on if this one fails. `finish` then fails."""
        try:
            yield
        except (SystemExit, OSError, subprocess.SubprocessError) as error:
            self.failures.append(f"FAILED: {what}: {str(error).removeprefix('FAILED: ').strip()}")
            note(self.failures[-1])
            self.save()

    @staticmethod
    def name(table: str, figure: str) -> str:
        return figure if table == "figure" else f"{figure}, {table}"

    def table(self, title: str) -> str:
        rows = self.tables[title]
        columns = {title: list(rows)}
        for system in self.theirs, HIGHWATER, "kfake", "limit":
            columns[TITLES.get(system, system)] = [spread(row.get(system, [])) for row in rows.values()]
            if system == HIGHWATER:
                columns["ratio"] = [ratio(row, self.theirs) for row in rows.values()]
        columns["ratio to the limit"] = [ratio(row, "limit") for row in rows.values()]
        columns["limit with five batches in flight"] = [spread(row.get("window", [])) for row in rows.values()]
        filled = [[heading, *cells] for heading, cells in columns.items() if any(cells)]
        head, *lines = (f"| {' | '.join(cells)} |" for cells in zip(*filled))
        return "\n".join([head, "|---" * len(filled) + "|", *lines])

    def text(self) -> str:
        state = "Finished" if self.is_finished else "UNFINISHED"
        blocks = [f"{self.machine}. {state} after {time.monotonic() - self.began:.0f} s. A cell has the median and the range.", *map(self.table, self.tables)]
        if self.trends:
            lines = [f"| {name} | {'; '.join(values)} |" for name, values in self.trends.items()]
            blocks.append("\n".join(["| warm-up | in order; the measured turns are bold |", "|---|---|", *lines]))
        return "\n\n".join(blocks + self.failures) + "\n"

    def save(self) -> None:
        if self.markdown:
            self.markdown.write_text(self.text())
        if self.medians:
            rows = {self.name(table, figure): row for table, rows in self.tables.items() for figure, row in rows.items()}
            self.medians.write_text(json.dumps({name: {system: statistics.median(row[system]) for system in row} for name, row in rows.items()}))

    def finish(self) -> None:
        self.is_finished = True
        self.save()
        print(f"\n{self.text()}", flush=True)
        if self.failures:
            raise SystemExit(f"FAILED: {len(self.failures)} of the measurements")
