"""Resident memory of the dashboard over 55 minutes.

    nice -n 19 python -m tests.bench.memory [--minutes 55] [--recording FILE.rec] [--real-time]

By default the benchmark records the demo for a few seconds and repeats the healthy part of that
recording, with later times and sequence numbers in each round. The real dashboard runs on a
pseudo-terminal of 120x36. It receives one second of facts in each tick, repaints in each tick, and
opens every tab in turn. `--real-time` runs the demo itself instead, which takes the full time.

The benchmark prints one JSON line per minute. It exits with status 1 if memory varies by more than
10% after minute 15, when the history is full.
"""

from __future__ import annotations

import argparse
import asyncio
import json
import os
import sys
import tempfile
import time
from collections import Counter
from collections.abc import Generator, Iterator
from contextlib import contextmanager
from itertools import count, cycle, groupby
from pathlib import Path
from typing import Final

import msgspec
from msgspec.structs import replace

from cluster.facts.envelope import Fact
from cluster.facts.node import MessageReceived, MessageSent
from cluster.observe.recording.reader import Recording
from cluster.observe.view.screen_names import TAB_DIGITS
from cluster.runtime import clock
from tests.bench.dashboard import ROOT, drain, spawn
from tests.bench.figures import figure
from tui.dashboard.app import MasterlessApp
from tui.dashboard.feed import FactSink, FactSource
from tui.dashboard.heap import configure_gc

SECOND: Final = 1_000_000
FULL_AFTER_MINUTES: Final = 15
VARIATION_MAX_PERCENT: Final = 10.0
STARTUP_S: Final = 5
"""Length in seconds of the first part of the recording, which is played only once."""
ROUND_S: Final = 6
"""Length in seconds of the part of the recording that is played in a loop."""
TAB_S: Final = 10
"""Seconds for which each tab stays open."""
_MESSAGE_NUMBERS_PER_ROUND: Final = 100_000
_FACTS: Final = msgspec.msgpack.Decoder(list[Fact])


def resident_mb(pid: int) -> float:
    pages = int(Path(f"/proc/{pid}/statm").read_text().split()[1])
    return round(pages * os.sysconf("SC_PAGE_SIZE") / 1e6, 1)


def _shift_times(value: object, times: range, by_us: int) -> object:
    """Add `by_us` to every integer of a decoded MessagePack value that lies in `times`."""
    if isinstance(value, list):
        return [_shift_times(item, times, by_us) for item in value]
    if isinstance(value, dict):
        return {key: _shift_times(item, times, by_us) for key, item in value.items()}
    return value + by_us if type(value) is int and value in times else value


def _renumber(fact: Fact, round_number: int, facts_per_round: Counter[str]) -> Fact:
    payload = fact.payload
    if isinstance(payload, MessageSent | MessageReceived):
        number = payload.number + round_number * _MESSAGE_NUMBERS_PER_ROUND
        payload = replace(payload, number=number)
    causes = tuple(
        cause._replace(seq=cause.seq + round_number * facts_per_round[cause.node])
        for cause in fact.causes
    )
    seq = fact.seq + round_number * facts_per_round[fact.node]
    return replace(fact, seq=seq, payload=payload, causes=causes)


def seconds_of_facts(path: Path) -> Iterator[list[Fact]]:
    """Replay a recording in an endless loop, and yield its events in batches of one second. Every
    event is a newly decoded object.
    """
    recording = Recording(path)
    begin = recording.begin_us + STARTUP_S * SECOND
    first, last = recording.seq_at_time(begin), recording.seq_at_time(begin + ROUND_S * SECOND)
    startup, repeated = recording.facts_between(0, first), recording.facts_between(first, last)
    del recording
    yield startup
    facts_per_round = Counter[str](fact.node for fact in repeated)
    times = range(begin - 60 * SECOND, begin + 60 * SECOND)
    seconds = [
        msgspec.msgpack.encode([fact for _, fact in group])
        for _, group in groupby(enumerate(repeated), lambda it: it[0] * ROUND_S // (last - first))
    ]
    del startup, repeated
    for round_number in count():
        for encoded in seconds:
            later = _shift_times(
                msgspec.msgpack.decode(encoded), times, round_number * ROUND_S * SECOND
            )
            facts = _FACTS.decode(msgspec.msgpack.encode(later))
            yield [_renumber(fact, round_number, facts_per_round) for fact in facts]


def run_dashboard(recording: Path, minutes: int, report: Path) -> None:
    """Run the dashboard in accelerated time, and append one line to `report` per minute."""
    seconds, tabs = seconds_of_facts(recording), cycle(TAB_DIGITS)

    class Idle:
        async def run(self, take: FactSink) -> None:
            await asyncio.Event().wait()

    async def begin(_take: FactSink) -> tuple[FactSource, None]:
        configure_gc()
        return Idle(), None

    class Accelerated(MasterlessApp):
        elapsed_s = 0

        def tick(self) -> None:
            if self.elapsed_s >= minutes * 60:
                self.exit()
                return
            if self.elapsed_s % TAB_S == 0:
                self.state.selection = replace(self.state.selection, screen=next(tabs))
            self.elapsed_s += 1
            self.feed.facts.extend(next(seconds))
            super().tick()
            if self.elapsed_s % 60 == 0:
                self._report()

        def _report(self) -> None:
            buffer = self.feed.playback.buffer
            assert buffer is not None
            line = {
                "minute": self.elapsed_s // 60,
                "resident_mb": resident_mb(os.getpid()),
                "history_mb": round(buffer._bytes / 1e6, 1),
                "history_minutes": round((buffer.end_us - buffer.begin_us) / 60e6, 1),
                "facts": buffer.count,
                "frames": self.frames,
                "cpu_s": round(time.process_time()),
            }
            with report.open("a") as file:
                file.write(json.dumps(line) + "\n")

    app = Accelerated(begin, now=lambda view: view.at)
    started = clock.now()
    clock.now = lambda: started + app.elapsed_s * SECOND
    app.run()
    if app.failure is not None:
        raise app.failure


def _watch(terminal: int, until: float) -> None:
    while time.monotonic() < until:
        if not drain(terminal):
            raise SystemExit("the demo exited early or stopped drawing")


@contextmanager
def running_demo() -> Generator[tuple[int, int]]:
    """Run the demo on a pseudo-terminal, and yield its process id and the terminal."""
    pid, terminal = spawn([str(ROOT / "masterless/__main__.py"), "demo", "--partitions", "64"])
    try:
        yield pid, terminal
        os.write(terminal, b"q")
        while drain(terminal):
            pass
    finally:
        os.close(terminal)
        os.waitpid(pid, 0)


def record_demo(directory: Path) -> Path:
    """Run the demo in `directory` for 25 seconds, press `R` to save a recording, and return the
    recording's path.
    """
    previous = Path.cwd()
    os.chdir(directory)
    try:
        with running_demo() as (_, terminal):
            _watch(terminal, time.monotonic() + 25)
            os.write(terminal, b"R")
            _watch(terminal, time.monotonic() + 1)
    finally:
        os.chdir(previous)
    return next(directory.glob("*.rec"))


def measure_accelerated(recording: Path | None, minutes: int) -> Iterator[dict[str, float]]:
    with tempfile.TemporaryDirectory(prefix="masterless-bench-") as directory:
        if recording is None:
            recording = record_demo(Path(directory))
        report = Path(directory, "report.jsonl")
        report.touch()
        options = ["--recording", str(recording), "--minutes", str(minutes)]
        pid, terminal = spawn(["-m", "tests.bench.memory", *options, "--report", str(report)])
        output, reported = b"", 0
        with report.open() as lines:
            while data := drain(terminal, within=600):
                output = (output + data)[-4_000:]
                for line in lines:
                    reported += 1
                    yield json.loads(line)
        os.close(terminal)
        os.waitpid(pid, 0)
        if reported < minutes:
            raise SystemExit(f"the dashboard exited early:\n{output.decode(errors='replace')}")


def measure_real_time(minutes: int) -> Iterator[dict[str, float]]:
    digits = cycle(digit for screen, digit in TAB_DIGITS.items() if screen != "key")
    with running_demo() as (pid, terminal):
        started = time.monotonic()
        for second in range(TAB_S, minutes * 60 + 1, TAB_S):
            _watch(terminal, started + second)
            os.write(terminal, next(digits).encode())
            if second % 60 == 0:
                yield {"minute": second // 60, "resident_mb": resident_mb(pid)}


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--minutes", type=int, default=55, help="Minutes of facts (default: 55)")
    parser.add_argument("--recording", type=Path, help="Recording of the demo to repeat")
    parser.add_argument("--real-time", action="store_true", help="Run the demo itself")
    parser.add_argument("--report", type=Path, help=argparse.SUPPRESS)
    options = parser.parse_args()
    if options.report:
        run_dashboard(options.recording, options.minutes, options.report)
        return 0
    samples = (
        measure_real_time(options.minutes)
        if options.real_time
        else measure_accelerated(options.recording, options.minutes)
    )
    when_full: list[float] = []
    for sample in samples:
        print(json.dumps(sample), flush=True)
        if sample["minute"] >= FULL_AFTER_MINUTES:
            when_full.append(sample["resident_mb"])
    if not when_full:
        return 0
    figure("resident memory with a full history", when_full, "MB")
    variation = 100 * (max(when_full) / min(when_full) - 1)
    return 0 if figure("variation of memory", [variation], "%", budget=VARIATION_MAX_PERCENT) else 1


if __name__ == "__main__":
    sys.exit(main())
