"""Measures writing, opening and seeking in a one-hour recording at 1,000 facts per second.

    python -m tests.bench.timeline.recording [--minutes 60] [--read FILE.rec]

The budgets are 1 second to open the file, 50 ms per seek and 20 bytes per fact. The facts come from
`tests.bench.timeline.tape`.

Prints the bytes per fact (chunks, views and total), the cost of recording with and without the
fold, the added memory, and the CPU and elapsed times of opening and seeking. Finally, the benchmark
truncates the file, so that opening it requires a full scan.
"""

from __future__ import annotations

import argparse
import json
import os
import tempfile
from collections import Counter
from collections.abc import Callable
from pathlib import Path
from random import Random
from time import perf_counter, process_time

from cluster.observe.recording.reader import Recording
from cluster.observe.recording.rec_format import HEAD, MAGIC
from cluster.observe.recording.writer import Recorder
from tests.bench.timeline.tape import resident_mb, rounds
from tui.dashboard.heap import configure_gc

SEEKS = 300


def write(path: Path, minutes: int) -> dict[str, float]:
    """Write a recording of the given length."""
    before = 0.0
    began = process_time()
    with Recorder(path, "bench", 0) as recorder:
        for number, batch in enumerate(rounds(minutes * 60)):
            if batch:
                recorder.record_facts(batch, batch[-1].at)
            if number == 3_000:
                before = resident_mb()
        grown = resident_mb() - before
    spent = process_time() - began
    return {
        "facts": recorder.fact_count,
        "us_per_fact": round(spent / recorder.fact_count * 1e6, 1),
        "memory_grew_mb": round(grown, 1),
        "file_mb": round(path.stat().st_size / 1e6, 1),
        "bytes_per_fact": round(path.stat().st_size / recorder.fact_count, 1),
    }


def shares(path: Path, facts: int) -> dict[str, float]:
    """Return the bytes that each type of record takes in a recording, divided by the number of
    recorded events.
    """
    sizes: Counter[str] = Counter()
    with path.open("rb") as file:
        file.seek(len(MAGIC))
        while len(head := file.read(HEAD.size)) == HEAD.size:
            length, letter, _ = HEAD.unpack(head)
            sizes[letter.decode()] += HEAD.size + length
            file.seek(length, os.SEEK_CUR)
            if letter == b"Z":
                break
    return {f"{kind}_per_fact": round(size / facts, 2) for kind, size in sizes.items()}


def timed(act: Callable[[], object]) -> tuple[float, float]:
    """Return the elapsed time and the CPU time of a call, in milliseconds."""
    wall, cpu = perf_counter(), process_time()
    act()
    return (perf_counter() - wall) * 1e3, (process_time() - cpu) * 1e3


def read(path: Path) -> dict[str, float]:
    """Open a recording, and seek to several times."""
    configure_gc()
    opened: list[Recording] = []
    wall, cpu = timed(lambda: opened.append(Recording(path)))
    random = Random(2)
    with opened[0] as timeline:
        span = timeline.end_us - timeline.begin_us
        times = [
            timed(lambda: timeline.view_at(timeline.begin_us + random.randrange(span)))
            for _ in range(SEEKS)
        ]
        timeline.view(timeline.count - 40)
        steps = sorted(
            timed(lambda n=n: timeline.view(timeline.count - 40 - n))[1] for n in range(300)
        )
    walls = sorted(wall for wall, _ in times)
    cpus = sorted(cpu for _, cpu in times)
    return {
        "open_ms": round(wall),
        "open_cpu_ms": round(cpu),
        "seek_ms_p50": round(walls[SEEKS // 2], 1),
        "seek_ms_p95": round(walls[SEEKS * 95 // 100], 1),
        "seek_ms_max": round(walls[-1], 1),
        "seek_cpu_ms_p50": round(cpus[SEEKS // 2], 1),
        "seek_cpu_ms_p95": round(cpus[SEEKS * 95 // 100], 1),
        "seek_cpu_ms_max": round(cpus[-1], 1),
        "step_back_cpu_ms_p95": round(steps[285], 1),
    }


def torn(path: Path) -> dict[str, float]:
    """Truncate a recording, and measure the full scan that opening it requires."""
    os.truncate(path, path.stat().st_size - 1_000)
    opened: list[Recording] = []
    wall, cpu = timed(lambda: opened.append(Recording(path)))
    opened[0].close()
    return {"open_torn_ms": round(wall), "open_torn_cpu_ms": round(cpu)}


def main() -> None:
    """Run the benchmark and print its results."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--minutes", type=int, default=60)
    parser.add_argument("--read", type=Path, help="Existing recording to open and seek in")
    options = parser.parse_args()
    if options.read:
        print(json.dumps(read(options.read)))
        return
    with tempfile.TemporaryDirectory(prefix="masterless-bench-") as directory:
        path = Path(directory) / "hour.rec"
        figures = write(path, options.minutes)
        print(json.dumps(figures | shares(path, int(figures["facts"]))), flush=True)
        print(json.dumps(read(path)), flush=True)
        print(json.dumps(torn(path)))


if __name__ == "__main__":
    main()
