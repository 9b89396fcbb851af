"""Decides how the followed key reached each node during a stage, and draws those repairs.

Every arrow and every caption that names the key's value reads `key_repairs`. A node's own report
decides. For nodes and recordings of earlier releases, the sender is inferred from the polls.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final, NamedTuple

from cluster.analysis.incidents.model import StageName
from cluster.observe.details.short_values import shortened
from cluster.observe.view.episodes.model import EARLY_RETURN_US, KeyArrival, KeyHint
from cluster.util.memo import cached
from cluster.values.key_names import escape_key
from cluster.values.members import NOBODY, NodeId
from cluster.values.replicas import ArrivalKind
from tui.explain.meaning import MarkKind, Meaning
from tui.explain.stage_pictures.model import StageContext
from tui.explain.stage_pictures.parts import DATA, HINT, arrival_remark, arrival_rows, arrows
from tui.explain.write_steps import DiagramRow, Remark


class Mechanism(NamedTuple):
    stage: StageName
    """The stage that draws the repair after a return."""
    mark: MarkKind
    label: str
    role: str
    name: str
    """The subject of a sentence about the repair."""


MECHANISMS: Final[dict[ArrivalKind, Mechanism]] = {
    "hint": Mechanism("returned", "followed hint", "hint", HINT, "A hint"),
    "transfer": Mechanism("returned", "followed copy", "copy", DATA, "A transfer"),
    "write": Mechanism("returned", "followed repair", "write", DATA, "A write"),
    "anti-entropy": Mechanism("trees clean", "followed repair", "send", "good", "Anti-entropy"),
    "read repair": Mechanism("trees clean", "followed repair", "repair", "good", "A read repair"),
    "own read": Mechanism("trees clean", "followed repair", "reply", "good", "A read repair"),
    "tombstone": Mechanism("trees clean", "followed repair", "repair", "good", "A repair"),
}
READ_REPAIRS: Final[tuple[ArrivalKind, ...]] = ("read repair", "own read")


class KeyRepair(NamedTuple):
    """A message that brought the followed key to a node."""

    kind: ArrivalKind
    source: NodeId
    target: NodeId
    at: int
    values: tuple[str, ...]
    """Empty if an inferred transfer might have carried an earlier value."""
    change: KeyArrival | None

    @property
    def meaning(self) -> Meaning:
        mark = MECHANISMS[self.kind].mark
        return Meaning(mark, (self.source,), (self.target,), values=self.values, code=self.kind)


class KeyRepairs(NamedTuple):
    known: list[KeyRepair]
    """The repairs with a known sender, oldest first."""
    unexplained: list[KeyArrival]
    """The changes whose sender is unknown."""

    @property
    def changes(self) -> list[KeyArrival]:
        """The latest change of each node."""
        changes = [*(each.change for each in self.known if each.change), *self.unexplained]
        changes.sort(key=lambda each: each.at)
        return list({each.node: each for each in changes}.values())

    @property
    def example(self) -> KeyRepair | None:
        """The first repair whose result no later repair of the same node has replaced."""
        final = [each for each in self.known if each.change in self.changes]
        return next(iter(final or self.known), None)


def key_repairs(stage: StageContext) -> KeyRepairs:
    """Return the repairs of the followed key that a stage draws."""
    known, unexplained = _inferred_repairs(stage)
    for each in stage.episode.arrivals:
        if each.kind is None or each.key != stage.key or not _is_drawn_in(stage, each):
            continue
        if each.sender:
            known.append(KeyRepair(each.kind, each.sender, each.node, each.at, each.gained, each))
        else:
            unexplained.append(each)
    return KeyRepairs(sorted(known, key=lambda each: each.at), unexplained)


@cached()
def repair_after_return(stage: StageContext) -> KeyRepair | None:
    """Return the repair that has brought a returned node up to date, in whichever stage."""
    repairs = (key_repairs(stage.other(name)).example for name in ("returned", "trees clean"))
    return max(filter(None, repairs), key=lambda each: each.at, default=None)


def _is_drawn_in(stage: StageContext, arrival: KeyArrival) -> bool:
    assert arrival.kind is not None
    if 0 < stage.record.ended < arrival.at:
        return False
    if stage.incident is None or not stage.is_after_return:
        is_receiver = (arrival.node == stage.subject) == (stage.episode.id.kind == "join")
        is_new_replica = arrival.kind == "transfer" or arrival.was_empty
        return is_receiver and is_new_replica and arrival.at >= stage.record.began
    returned_at = stage.incident.stage("back").began
    if not returned_at or stage.subject not in (arrival.node, NOBODY):
        return False
    if stage.subject or stage.incident.separates(arrival.sender, arrival.node):
        returned_at -= EARLY_RETURN_US
    catch_up = stage.incident.stage("returned")
    is_after_catch_up = catch_up.skipped or 0 < catch_up.ended < arrival.at
    name = "trees clean" if is_after_catch_up else MECHANISMS[arrival.kind].stage
    return arrival.at >= returned_at and name == stage.record.name


def _inferred_repairs(stage: StageContext) -> KeyRepairs:
    """Match the polled changes with the messages that might have made them."""
    targets = {each.target for each in stage.deliveries}
    partners = {name for each in stage.reports("repaired") for name in (each.node, each.peer)}
    compared = [each for each in stage.arrivals if each.node in partners - targets]
    if stage.record.name == "trees clean":
        changes, known = compared, list(_inferred_comparisons(stage, compared))
    else:
        changes = [each for each in stage.arrivals if each not in compared]
        if stage.is_after_return:
            changes = [each for each in changes if stage.subject in (each.node, NOBODY)]
        known = list(_inferred_deliveries(stage, changes))
    explained = [each.change for each in known]
    return KeyRepairs(known, [each for each in changes if each not in explained])


def _inferred_deliveries(stage: StageContext, changes: Sequence[KeyArrival]) -> Iterator[KeyRepair]:
    remaining = {each.node: each for each in changes}
    hints = stage.reports("hints delivered", across_return=True)
    times = {("hint", each.node, each.peer): each.at for each in hints}
    times |= {("transfer", e.peer, e.node): e.at for e in stage.reports("transferred")}
    for each in stage.deliveries:
        at = times.get((each.kind, each.source, each.target))
        if at is None:
            continue
        change = remaining.get(each.target)
        if change is not None and each.values and set(each.values).isdisjoint(change.after):
            change = None
        if change is not None:
            del remaining[each.target]
        yield KeyRepair(each.kind, each.source, each.target, at, each.values, change)


def _inferred_comparisons(
    stage: StageContext, changes: Sequence[KeyArrival]
) -> Iterator[KeyRepair]:
    """Yield the changes of the nodes that repaired keys with only one other holder of the key."""
    snapshot = stage.episode.snapshots.get("back")
    copies = snapshot.followed.copies if snapshot and snapshot.followed.key == stage.key else {}
    holders = {name for name, copy in copies.items() if copy.history}
    for change in changes:
        rounds = [
            each for each in stage.reports("repaired") if change.node in (each.node, each.peer)
        ]
        peers = {name: each.at for each in rounds for name in (each.node, each.peer)}
        sources = holders.intersection(peers) - {change.node}
        if len(sources) == 1 and stage.is_complete:
            source = sources.pop()
            gained = tuple(each for each in change.after if each not in change.before)
            yield KeyRepair("anti-entropy", source, change.node, peers[source], gained, change)


def loss_meaning(hint: KeyHint) -> Meaning:
    return Meaning("hint lost", (hint.holder,), about=hint.target)


def key_name(stage: StageContext) -> str:
    return shortened(escape_key(stage.key))


def lost_hint_row(stage: StageContext) -> DiagramRow | None:
    if (hint := stage.lost_hint) is None:
        return None
    key = key_name(stage).rpartition("/")[2] or key_name(stage)
    labels = f"✕ loses the hint of {key}", "✕ loses this hint", "✕ hint"
    mark = Remark(hint.holder, labels, "bad", True, loss_meaning(hint))
    return DiagramRow(role="bad", marks=(mark,), at=hint.lost_at)


def repair_row(repair: KeyRepair) -> DiagramRow:
    """Return the arrow of a repair, with the change that it made."""
    mechanism, value = MECHANISMS[repair.kind], " / ".join(repair.values)
    labels: tuple[str, ...] = (mechanism.label,)
    if value:
        labels = f"{mechanism.label} {value}", value, *labels
    if value and repair.kind == "anti-entropy":
        labels = f"send what differs: {value}", *labels
    row = arrows(
        repair.meaning, [(repair.source, repair.target)], labels, mechanism.role, repair.at
    )
    if repair.change is not None:
        return row._replace(remark=arrival_remark(repair.change))
    if repair.kind == "transfer":
        copied = repair.meaning._replace(values=())
        return row._replace(
            remark=Remark(repair.target, ("new replica", "new"), "good", True, copied)
        )
    return row


def repair_rows(repairs: KeyRepairs, limit: int) -> list[DiagramRow]:
    """Return the example and further arrows, at most `limit` in all. The changes without a sender
    come first, because below an arrow they would seem to be its effect.
    """
    example = repairs.example
    shown = sorted(repairs.known, key=lambda each: each is not example)[:limit]
    shown.sort(key=lambda each: each.at)
    return [*arrival_rows(repairs.unexplained), *map(repair_row, shown)]


def example_rows(repairs: KeyRepairs) -> list[DiagramRow]:
    """Return one arrow, or else the changes without a sender."""
    example = repairs.example
    return [repair_row(example)] if example is not None else arrival_rows(repairs.unexplained)
