"""Reads the fork from the painted Keys tab, and judges it by the simulator's disks and links."""

from __future__ import annotations

import re
from collections.abc import Iterator
from functools import reduce
from itertools import groupby, permutations, product
from statistics import mode
from typing import Any, Final, NamedTuple

from msgspec.structs import replace

from cluster.config import SECOND
from cluster.facts.envelope import Fact
from cluster.facts.observer import CopyObserved, DisksAudited
from cluster.observe.fold.fold import fold
from cluster.protocol.messages import DeleteRequest, PutRequest
from cluster.protocol.records.versions import (
    EMPTY,
    Sibling,
    Versions,
    contains_or_supersedes,
    live_siblings,
    merge,
    node_of_actor,
)
from cluster.protocol.store.ring import partition_of
from cluster.sim.interactive.commands import ObserveKey, SimCommand
from cluster.values.replicas import Context
from tests.system.truth.judges.number_checks import panels
from tests.system.truth.runs.delivery import StreamedCluster
from tests.system.truth.runs.polled_copies import INTERVAL_US, REPLICATION_US
from tui.draw.frame import Frame, style_by_id

TITLE: Final = "Why siblings?"
_COUNTER: Final = r"n\d(?:\(\w+\))?"


class ForkCluster(StreamedCluster):
    """A cluster that remembers each state of the followed key on any disk.

    With a `poll_us`, the dashboard gets only each node's latest copy, at that interval.
    """

    def __init__(self, poll_us: int = 0, **options: Any) -> None:
        self.stored: list[Versions] = []
        self.stored_at: list[int] = []
        self.cut_off: dict[Sibling, set[str]] = {}
        """The nodes that the writer of each version couldn't reach at the time."""
        self.world = None
        self._poll_us, self._polled_at = poll_us, 0
        self._unpolled: dict[str, Fact] = {}
        options = {"profile": "interactive", "partitions": 8, "rotate_writes": True} | options
        super().__init__(**options)
        self.send(ObserveKey("cart"))

    def send(self, command: SimCommand) -> bool:
        if self.world is None:
            self.world = self.session.simulation.world
            self.world.watchers.append(self._look_at_disk)
        is_done = super().send(command)
        if self.now >= self._polled_at + self._poll_us:
            facts = sorted(self._unpolled.values(), key=lambda fact: fact.seq)
            self.view = fold(self.view, [replace(fact, at=self.now) for fact in facts])
            self._polled_at, self._unpolled = self.now, {}
        return is_done

    def observed(self, fact: Fact) -> Fact | None:
        if self._poll_us and isinstance(fact.payload, DisksAudited):
            return None  # Its sequence number would make the delayed copies look like repeats.
        if not self._poll_us or not isinstance(fact.payload, CopyObserved):
            return fact
        self._unpolled[fact.payload.subject] = fact
        return None

    def on_disk(self, node: str) -> Versions:
        partition = partition_of(b"cart", self.world.config.ring.partitions)
        record = self.world.hosts[node].disk.record(partition, b"cart")
        return record.versions if record else EMPTY

    def _look_at_disk(self, fact: Fact) -> None:
        if fact.node not in self.world.hosts or self.on_disk(fact.node) in self.stored:
            return
        self.stored.append(self.on_disk(fact.node))
        self.stored_at.append(self.world.now)
        for sibling in self.stored[-1].siblings:
            writer = node_of_actor(sibling.actor)
            cut_off = {name for name in self.world.hosts if self.world.network.is_cut(writer, name)}
            self.cut_off.setdefault(sibling, cut_off)

    def write(self, node: str, value: str | None, *, is_blind: bool = False) -> ForkCluster:
        """Replace what a node stores. A value of None is a deletion."""
        context = {} if is_blind else self.on_disk(node).context
        request = DeleteRequest(b"cart", context, w=1)
        if value is not None:
            request = PutRequest(b"cart", value.encode(), context=context, w=1)
        self.world.ask(node, request, lambda _: None)
        self.advance(SECOND // 4)
        return self


class DrawnCard(NamedTuple):
    x: int
    title: str
    value: str
    counters: dict[str, int]
    marked: set[str]


def fork_text(frame: Frame) -> str:
    return next((panel for panel in panels(frame) if panel.startswith(TITLE)), "")


def drawn_versions(frame: Frame) -> list[DrawnCard]:
    """Return the fork's cards that have a value, from left to right."""
    lines, cards = frame.lines(), []
    fills = [[style_by_id(ink).bg for ink in row] for row in frame.inks]
    top = next((y for y, line in enumerate(lines) if TITLE in line), 0)
    for y in range(top, top + fork_text(frame).count("\n")):
        for fill, run in groupby(range(frame.width), fills[y].__getitem__):
            if fill not in ("done.bg", "gossip"):
                continue
            left, *_, last = run
            title, value, *below = (line[left : last + 1] for line in lines[y - 1 : y + 3])
            card = DrawnCard(left, title.strip(), value.strip(), {}, set())
            for row, text in enumerate(below, y + 1):
                for entry in re.finditer(rf"({_COUNTER}):(\d+)", text):
                    card.counters[entry[1]] = int(entry[2])
                    if fills[row][left + entry.start()] == "warn":
                        card.marked.add(entry[1])
            cards.append(card)
    return sorted(cards, key=lambda card: card.x)


def _values(versions: Versions) -> list[str]:
    return sorted((each.value or b"tombstone").decode() for each in versions.siblings)


def _actor(name: str, context: Context) -> str:
    """Return the actor that a name such as n4(2nd) stands for."""
    actors = [actor for actor in context if node_of_actor(actor) == name[:2]]
    actors.sort(key=lambda actor: [int(part, 16) for part in actor.split(".")[1:]])
    return actors[int(re.sub(r"\D", "", name[2:]) or 1) - 1]


def fork_faults(cluster: ForkCluster, frame: Frame) -> list[str]:
    """Return what is false in the fork. A card can stand for any stored state with its value."""
    cards = drawn_versions(frame)
    if not cards:
        return []
    candidates = [[each for each in cluster.stored if _is_value_of(card, each)] for card in cards]
    readings = (
        list(_faults(cluster, fork_text(frame), cards, each)) for each in product(*candidates)
    )
    return min(readings, key=len, default=["no disk had the value of a card"])


def _is_value_of(card: DrawnCard, versions: Versions) -> bool:
    is_count = card.value == f"{len(versions.siblings)} values"
    return is_count or sorted(re.split(" ?/ ?", card.value)) == _values(versions)


def _faults(
    cluster: ForkCluster, text: str, cards: list[DrawnCard], records: tuple[Versions, ...]
) -> Iterator[str]:
    column = mode(card.x for card in cards)
    drawn = list(zip(cards, records, strict=True))
    branches = [record for card, record in drawn if card.x == column]
    merged, known = reduce(merge, branches), reduce(merge, records).context
    try:
        actors = {name: _actor(name, known) for name in cards[0].counters}
    except IndexError:
        yield "a counter doesn't exist"
        return
    if len(live_siblings(merged)) != len(branches):
        yield "a read wouldn't return each branch"
    shared = {actor: min(each.context.get(actor, 0) for each in branches) for actor in known}
    for card, record in drawn:
        if card.counters != {name: record.context.get(actor, 0) for name, actor in actors.items()}:
            yield f"{card} has the wrong counters"
        others = reduce(merge, (each for each in branches if each is not record)).context
        if card.marked != {
            n for n, count in card.counters.items() if count > others.get(actors[n], 0)
        }:
            yield f"{card} has the wrong marks"
        if card.x < column:
            is_in_place = all(record.context.get(actor, 0) == n for actor, n in shared.items())
        elif card.title.startswith("kept"):
            is_in_place = record.siblings == merged.siblings
        else:
            is_in_place = card.title == f"{node_of_actor(record.siblings[0].actor)} wrote"
            is_in_place &= card.x == column or contains_or_supersedes(record, merged)
        if not is_in_place:
            yield f"{card} is in the wrong place"

    hidden = known.keys() - actors.values()
    are_equal = all(len({each.context.get(actor) for each in records}) == 1 for actor in hidden)
    writes = [each.siblings[0] for each in branches]
    later_writes = sum(known.values()) - sum(merged.context.values())
    claims = {
        "nothing shared": not any(shared.values()),
        "not observed": any(shared.values()),
        "split": all(
            node_of_actor(b.actor) in cluster.cut_off[a] for a, b in permutations(writes, 2)
        ),
        "Equal counters": are_equal,
        "both": len(branches) == 2,
        "resolved at": later_writes > 0,
        "did so": (later_writes > 1) == ("Later writes" in text),
    }
    yield from (
        f"{claim!r} is false" for claim, holds in claims.items() if claim in text and not holds
    )
    if bool(hidden) != ("left out" in text):
        yield "the note about omitted counters is wrong"
    yield from _comparison_faults(text, [card for card in cards if card.x == column])
    for name, cause in re.findall(rf"({_COUNTER}) is a new counter, begun after n\d (\w+)", text):
        process, _, serial = actors[name].rpartition(".")
        serials = [int(each.rpartition(".")[2], 16) for each in known if each.startswith(process)]
        if (cause == "restarted") != (int(serial, 16) == min(serials)):
            yield f"{name} has another cause"


def _comparison_faults(text: str, branches: list[DrawnCard]) -> Iterator[str]:
    clauses = re.findall(rf"(\w+)(?: is ahead)? in counter ({_COUNTER})( \(\d+ > \d+\))?", text)
    if "Each value is ahead" in text:
        return
    for card, (value, name, numbers) in zip(branches, clauses, strict=True):
        rival = max(each.counters[name] for each in branches if each is not card)
        has_true_numbers = numbers in ("", f" ({card.counters[name]} > {rival})")
        if value != card.value or name not in card.marked or not has_true_numbers:
            yield f"the sentence about {value} is false"


def staleness_faults(cluster: ForkCluster, frame: Frame) -> Iterator[str]:
    """Check that an unresolved fork has the present siblings. The copies must have been polled."""
    text, cards = fork_text(frame), drawn_versions(frame)
    disks = [cluster.on_disk(name) for name in cluster.world.hosts]
    present = _values(reduce(merge, disks))
    if "resolved at" in text:
        if len(present) > 1:
            yield f"the disks have the siblings {present}"
    elif text and present != sorted(card.value for card in cards if "wrote" in card.title):
        yield f"the disks have {present}"
    polled_until = cluster.now - INTERVAL_US - REPLICATION_US
    states = zip(cluster.stored, cluster.stored_at, strict=True)
    polled = [each for each, at in states if at <= polled_until and each in disks]
    if "not merged yet" in text and present in map(_values, polled):
        yield "a disk has merged the values"
