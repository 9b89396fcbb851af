"""Reads the rates, latencies, hints and outages from painted screens, and compares them with a ledger."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator
from typing import Final, NamedTuple

from msgspec.structs import replace

from cluster.config import MS, SECOND
from cluster.observe.view.screen_names import TAB_DIGITS
from masterless.cli.text.json_text import to_json
from masterless.cli.text.status_report import build_status
from tests.system.truth.judges.figure_ledger import CLIENTS, Ledger
from tui.scene import Scene
from tui.tabs.registry import paint_screen

ALL: Final = "all nodes"
_NUMBER: Final = r"(\d[\d,]*(?:\.\d+)?)"
_TIME: Final = rf"{_NUMBER} (m?s)"
_PATTERNS: Final = (
    (CLIENTS, "saved", rf"{_NUMBER} writes/s"),
    (CLIENTS, "lowest", rf"writes/s .* min {_NUMBER}"),
    (CLIENTS, "outage", rf"outage (?:of )?{_TIME}"),
    (ALL, "served", rf"{_NUMBER} operations/s"),
    (ALL, "data", rf" data {_NUMBER} "),
    (ALL, "probe", rf" probes {_NUMBER} "),
    (ALL, "gossip", rf" gossip {_NUMBER} "),
    (ALL, "repair", rf" repair {_NUMBER} "),
    (ALL, "writes p99", rf"write p99 {_TIME}"),
    (ALL, "writes p50", rf"write p50 {_TIME}"),
    (ALL, "reads p99", rf"read p99 {_TIME}"),
)
_NODE_LABELS: Final = {
    "ops/s": "ops",
    "writes/s": "writes",
    "reads/s": "reads",
    "messages/s": "messages",
    "p50 ms": "ops p50",
    "p99 ms": "ops p99",
    "hints": "hints",
}


class Painted(NamedTuple):
    screen: str
    source: str
    quantity: str
    value: float
    """A time is in milliseconds."""


def _value(number: str, unit: str = "") -> float:
    return float(number.replace(",", "")) * (1_000 if unit == "s" else 1)


def painted_figures(scene: Scene, size: tuple[int, int]) -> Iterator[Painted]:
    texts = {tab: "\n".join(paint_screen(tab, scene, *size).lines()) for tab in TAB_DIGITS}
    for screen, text in [*texts.items(), ("status", to_json(build_status(scene.view, scene.now)))]:
        for source, quantity, pattern in _PATTERNS:
            for match in re.finditer(pattern, text):
                yield Painted(screen, source, quantity, _value(*match.groups()))
    source = CLIENTS if "workload's writes" in texts["metrics"] else ALL
    for word, number in re.findall(rf" (saved|served|failed) {_NUMBER} +│", texts["metrics"]):
        yield Painted("metrics", source, word, _value(number))
    for label in ("ops/s", "hints"):
        for name, value in row_of_columns(texts["overview"], label).items():
            yield Painted("overview", name, _NODE_LABELS[label], value)
    yield from _members_table(texts["members"])
    for name in scene.view.nodes:
        text = "\n".join(paint_screen("node", replace(scene, selected=name), *size).lines())
        for label, quantity in _NODE_LABELS.items():
            if match := re.search(rf"│ {label} [^\w│]* {_NUMBER} │", text):
                yield Painted("node", name, quantity, _value(match[1]))


def row_of_columns(text: str, label: str) -> dict[str, float]:
    """Return the numbers in a row below the cards, each with the name at the top of its column."""
    lines = text.splitlines()
    for y, line in enumerate(lines):
        if row := re.search(rf"│ {{0,2}}{label}  [^│]*", line):
            top = max(n for n in range(y) if lines[n].startswith("╭", row.start())) + 1
            names = {m.start(): m[0] for m in re.compile(r"n\d").finditer(lines[top], *row.span())}
            numbers = re.compile(_NUMBER).finditer(line, *row.span())
            return {
                names[min(names, key=lambda x: abs(x - m.start()))]: _value(m[0]) for m in numbers
            }
    return {}


def _members_table(text: str) -> Iterator[Painted]:
    header = re.search(r"(?m)^│ node  state.*", text)
    if header is None:
        return
    ends = {m[0]: m.end() for m in re.finditer("hints|p99 ms|ops/s.*(?= │)", header[0])}
    for row in re.finditer(r"(?m)^│.(n\d) .*", text[header.end() :]):
        for label, end in ends.items():
            if cell := re.search(f"{_NUMBER}$", row[0][:end]):
                yield Painted("members", row[1], _NODE_LABELS.get(label, "ops"), _value(cell[0]))


def end_of_last_second(now: int) -> int:
    return (now - 300 * MS) // SECOND * SECOND


class FigureJudge(NamedTuple):
    ledger: Ledger
    scene: Scene
    interrupted: Collection[str] = ()
    """The nodes that didn't run for the whole of the last two seconds."""
    slack: float = 0.51
    """The permitted error of a rate."""

    def true_range(self, figure: Painted) -> tuple[float, float] | None:
        """Return the values that a figure may have, or None if no figure may be shown."""
        end = end_of_last_second(self.scene.now)
        sources = list(self.scene.view.nodes) if figure.source == ALL else [figure.source]
        kind, _, percent = figure.quantity.partition(" p")
        if percent and figure.source != ALL:  # A node's figure is the end of a histogram's bucket.
            reports = (ended for _, ended in self.ledger.reported[figure.source])
            end = max(ended for ended in reports if ended <= self.scene.now)
            ms = self.ledger.latency_ms(sources, kind, end, int(percent), 10 * SECOND)
            return None if ms is None else (0.95 * ms - 0.06, 1.18 * ms + 0.06)
        if percent:  # A histogram's error is at most one sixteenth, and the figure is rounded.
            ms = self.ledger.latency_ms(sources, kind, end, int(percent))
            return None if ms is None else (0.88 * ms - 0.06, 1.12 * ms + 0.06)
        if kind == "outage":  # It begins with the first request after a success.
            ms = self.ledger.longest_silence_us(CLIENTS, self.scene.now) / MS
            return ms - 500, ms + 50
        if kind == "lowest":
            return self._lowest_write_rate(end)
        return self.rate(sources, kind, end)

    def rate(self, sources: list[str], kind: str, end: int) -> tuple[float, float] | None:
        low = high = 0.0
        for source in sources:
            count, covered = self.ledger.reported_count(source, kind, end)
            if covered:
                low += count if source in self.interrupted else count / covered
                high += count / covered
            elif source not in self.interrupted:
                return None
        return low - self.slack, high + self.slack

    def _lowest_write_rate(self, end: int) -> tuple[float, float]:
        """The graph covers the incident, and can continue after its end."""
        incident = self.scene.view.incidents[-1]
        ends = range((incident.began // SECOND + 1) * SECOND, end + 1, SECOND)
        rates = {at: rate for at in ends if (rate := self.rate([CLIENTS], "saved", at))}
        during = [rate for at, rate in rates.items() if at <= (incident.ended or end)]
        return min(rates.values())[0], min(during)[1]


def disagreements(figures: Collection[Painted]) -> list[tuple[Painted, Painted]]:
    """Return the figures that have the same label as another figure, but not the same value."""
    first: dict[tuple[str, str], Painted] = {}
    pairs = [(first.setdefault((each.source, each.quantity), each), each) for each in figures]
    return [(one, other) for one, other in pairs if one.value != other.value]
