"""Judges the Overview's bars, key row and Ownership table by the rings of the simulated nodes."""

from __future__ import annotations

import re
from collections.abc import Iterator
from hashlib import blake2b

from tests.system.truth.judges.number_checks import WatchedCluster, panels
from tui.draw.frame import Frame

BAR = re.compile(
    r"(?P<mark>✕?) ?(?P<name>n\d+) +(?P<bar>[▇✕+▒╌]*) +(?:(?P<done>\d+)/)?(?P<count>\d+)"
)
REST = re.compile(r"(\d+) more(?: nodes?)?(?:[,:] (\d+)(?:–(\d+))?)?")
KEY_ROW = re.compile(r"(\S+) → partition (\d+)(.*)", re.DOTALL)
TABLE_ROW = re.compile(r"^ (n\d+) +([■·✕◆◌ ]+)$", re.MULTILINE)


def panel_text(frame: Frame, title: str) -> str:
    return next((text for text in panels(frame) if text.startswith(title)), "")


def true_ownership(cluster: WatchedCluster) -> dict[str, set[int]]:
    """Return each member's partitions in its own ring, or in that of its peers if it has stopped."""
    witness = cluster.running["n1"]
    opinions = cluster.tap.changes("n1", "opinions")[-1][1]
    owned = {}
    for name in cluster.tap.world.hosts:
        if opinions.get(name) != "left":
            owners = cluster.running.get(name, witness).placement.ring.owners
            owned[name] = {partition for partition, each in enumerate(owners) if name in each}
    return owned


def bar_faults(cluster: WatchedCluster, ring: str, before: dict[str, set[int]]) -> Iterator[str]:
    """Judge a picture without colour. `before` is the ownership before a change that is still shown."""
    owned = true_ownership(cluster)
    bars = {bar["name"]: bar for bar in BAR.finditer(ring)}
    hidden = [len(each) for name, each in owned.items() if name not in bars]
    rest = REST.search(ring)
    if not bars or not bars.keys() <= owned.keys() or len(hidden) != (int(rest[1]) if rest else 0):
        yield f"the bars of {list(bars)} and their last line don't cover {list(owned)}"
        return
    if rest and (rest[2], rest[3] or rest[2]) != (str(min(hidden)), str(max(hidden))):
        yield f"{rest[0]!r} stands for {hidden}"
    lengths = {name: max(len(owned[name]), len(before.get(name, ()))) for name in bars}
    scale = max(len(bar["bar"]) for bar in bars.values()) / max(lengths.values())
    for name, bar in bars.items():
        change, is_up = len(owned[name]) - len(before.get(name, ())), name in cluster.running
        claims = {
            "count": int(bar["count"]) == len(owned[name]),
            "length": abs(len(bar["bar"]) - lengths[name] * scale) <= 1,
            "mark": bool(bar["mark"]) != is_up,
            "death": ("✕" in bar["bar"]) == (not is_up and bool(owned[name])),
            "gain": ("+" in bar["bar"]) == (change > 0 and is_up),
            "loss": ("╌" in bar["bar"]) == (change < 0),
            "transfer": "▒" not in bar["bar"] and bar["done"] is None,
        }
        yield from (f"wrong {claim} in {bar[0]!r}" for claim, holds in claims.items() if not holds)
    for name in owned.keys() - bars.keys():
        if name not in cluster.running or name not in before:
            yield f"{name} has failed or is new, but has no bar"


def key_row_faults(cluster: WatchedCluster, ring: str) -> Iterator[str]:
    row = KEY_ROW.search(BAR.sub("", ring.rpartition("\n")[0]))
    if row is None:
        yield "the key has no row"
        return
    partitions = cluster.running["n1"].placement.ring.partitions
    partition = int(blake2b(cluster.tap.key, digest_size=4).hexdigest(), 16) * partitions // 2**32
    expected = {
        name if name in cluster.running else f"✕{name}"
        for name, owned in true_ownership(cluster).items()
        if partition in owned
    }
    if (int(row[2]), set(re.findall(r"✕?n\d+", row[3]))) != (partition, expected):
        yield f"{row[0]!r} should lead to {partition} and {expected}"


def table_faults(cluster: WatchedCluster, table: str) -> Iterator[str]:
    owned, rows, rest = true_ownership(cluster), TABLE_ROW.findall(table), REST.search(table)
    if len(rows) + (int(rest[1]) if rest else 0) != len(owned):
        yield f"the table doesn't cover {list(owned)}"
    for name, cells in rows:
        marks = {index: mark for index, mark in enumerate(cells.replace(" ", "")) if mark != "·"}
        allowed = "■◆" if name in cluster.running else "✕"
        if marks.keys() != owned[name] or not set(marks.values()) <= set(allowed):
            yield f"wrong row for {name}: {cells!r}"
