"""Measures the CPU time of the slides that wait without a cluster, and of the list of lessons.

    python -m tests.bench.waiting [--rounds 1] [--seconds 3] [--slides 1,25]

Each screen runs as `./demo.sh` starts it, on a 120x36 pseudo-terminal, and receives no input. The
figure is the CPU time of the main process, divided by that of a minimal Textual app that changes one
line 30 times per second. The baseline runs at the same time, so both are under the same load.

Most of these slides keep a cluster and its workload running for a later slide, and the main process
sends that workload's requests. The title slide has no cluster yet, and only that slide has a budget.

Prints one JSON line per figure, and exits with status 1 if the budget is exceeded.
"""

from __future__ import annotations

import argparse
import os
import select
import signal
import tempfile
from collections.abc import Generator, Sequence
from contextlib import contextmanager
from statistics import median
from time import monotonic
from typing import NamedTuple

from masterless.cli.commands.talk_deck import BUNDLED_DECK
from talk.deck.model import diagrams_of
from talk.deck.parser import open_deck
from talk.slideshow.performance import has_python_cluster
from tests.bench.dashboard import ROOT, drain, processor_s, spawn, wait_for_exit
from tests.bench.figures import figure

BASELINE = ("-m", "tests.bench.dashboard", "--child", "bare", "--seconds", "86400")
SETTLING_S = 3.0
"""Seconds between a program's first frame and its measurement."""
FULL_SCREEN = b"\x1b[?1049h"
TITLE_RATIO_MAX = 1.0
RELATIVE = "relative to a minimal Textual app"


class Program(NamedTuple):
    pid: int
    terminal: int


@contextmanager
def running(argv: Sequence[str]) -> Generator[Program]:
    """Run a program, and yield it once it has taken over its terminal."""
    program = Program(*spawn(list(argv)))
    try:
        seen = b""
        while FULL_SCREEN not in seen:
            if not (data := drain(program.terminal)):
                raise SystemExit(f"{' '.join(argv)} showed no frame: {seen[-400:]!r}")
            seen += data
        yield program
    finally:
        os.kill(program.pid, signal.SIGTERM)
        wait_for_exit(*program)


def core_shares(programs: Sequence[Program], seconds: float) -> list[float]:
    """Read the programs' output for some time, and return the share of a core that each used."""
    began, before = monotonic(), [processor_s(program.pid) for program in programs]
    terminals = [program.terminal for program in programs]
    while (left_s := began + seconds - monotonic()) > 0:
        for terminal in select.select(terminals, [], [], left_s)[0]:
            if not drain(terminal):
                raise SystemExit("a program exited during its measurement")
    used = [processor_s(each.pid) - start for each, start in zip(programs, before, strict=True)]
    return [used_s / (monotonic() - began) for used_s in used]


def measure(name: str, words: Sequence[str], rounds: int, seconds: float) -> list[float]:
    """Print the cost of a waiting command, and return its ratio to the baseline in each round."""
    with tempfile.TemporaryDirectory(prefix="masterless-bench-") as state:
        os.environ["XDG_STATE_HOME"] = state  # Otherwise, the talk would offer to resume.
        command = ("-S", str(ROOT / "masterless/__main__.py"), *words)
        with running(command) as program, running(BASELINE) as baseline:
            core_shares((program, baseline), SETTLING_S)
            samples = [core_shares((program, baseline), seconds) for _ in range(rounds)]
    figure(name, [100 * share for share, _ in samples], "% of a core")
    ratios = [share / least for share, least in samples]
    figure(f"{name} {RELATIVE}", ratios, "times")
    return ratios


def slides_without_cluster() -> list[int]:
    """Return the numbers of the bundled slides that use neither masterless nor Erlang nodes."""
    deck = open_deck(str(BUNDLED_DECK))
    numbers: list[int] = []
    for slide in deck.slides:
        uses_erlang = any(diagram.kind == "beam" for diagram in diagrams_of(slide))
        if not uses_erlang and not has_python_cluster(deck, slide):
            numbers.append(slide.number)
    return numbers


def main() -> int:
    """Measure the selected slides and the list of lessons."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rounds", type=int, default=1)
    parser.add_argument("--seconds", type=float, default=3.0)
    parser.add_argument("--slides", default=",".join(map(str, slides_without_cluster())))
    args = parser.parse_args()
    ratios: dict[str, list[float]] = {}
    for number in args.slides.split(","):
        words = ("talk", "--slide", number)
        ratios[number] = measure(f"slide {number}", words, args.rounds, args.seconds)
    measure("list of lessons", ("learn",), args.rounds, args.seconds)
    figure(f"all slides {RELATIVE}", [median(each) for each in ratios.values()], "times")
    if "1" not in ratios:
        return 0
    name = f"title slide {RELATIVE}"
    return 0 if figure(name, ratios["1"], "times", budget=TITLE_RATIO_MAX, worst=False) else 1


if __name__ == "__main__":
    raise SystemExit(main())
