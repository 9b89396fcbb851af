"""The rows, figures and phrases that several pictures share."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from typing import Final

from cluster.values.members import MemberState, NodeId
from tui.status.details.caption.moment import Caption, caption, names
from tui.status.details.pictures.model import Cell, Figure, Stage, StagePicture
from tui.status.details.write_steps import Link, Remark, Step
from tui.view.episodes.model import ClusterSnapshot, KeyArrival, Report
from tui.view.format import counted

ROWS_MAX: Final = 4
"""Maximum number of similar arrows that get a row each."""
GOSSIP: Final = "gossip"
DATA: Final = "accent"
"""The colour roles of membership messages and of data."""
_STATE_ROLES: Final = {
    MemberState.ALIVE: "alive",
    MemberState.SUSPECT: "suspect",
    MemberState.DEAD: "dead",
    MemberState.REMOVED: "dead",
    MemberState.LEFT: "muted",
}
_STATE_SYMBOLS: Final = dict(zip(MemberState, "●◐✕✕○", strict=True))


def nodes_of(reports: Iterable[Report]) -> list[NodeId]:
    return sorted({each.node for each in reports if each.node}, key=lambda name: (len(name), name))


def who(nodes: Sequence[NodeId]) -> str:
    """Return "n1 and n2", or "4 nodes" if there are many."""
    return names(nodes) if len(nodes) <= 3 else counted(len(nodes), "node")


def total(reports: Iterable[Report]) -> int:
    return sum(each.count for each in reports)


def values_text(values: Sequence[str]) -> str:
    return " and ".join(values) if len(values) <= 2 else counted(len(values), "value")


def note(*variants: str, role: str = "muted", at: int = 0) -> Step:
    return Step(role=role, note=variants, at=at)


def marks(reports: Sequence[Report], labels: Callable[[Report], tuple[str, ...]], role: str) -> list[Step]:  # fmt: skip
    """Return a row with a mark on each node that made a report, or no row if there is none."""
    if not reports:
        return []
    each_node = {each.node: Remark(each.node, labels(each), role, True) for each in reports}
    return [Step(role=role, marks=tuple(each_node.values()), at=reports[0].at)]


def arrows(links: Iterable[tuple[NodeId, NodeId]], labels: tuple[str, ...], role: str, at: int) -> Step:  # fmt: skip
    return Step(tuple(Link(*each) for each in dict.fromkeys(links)), labels, role, at=at)


def gossip_rows(reports: Sequence[Report], labels: Callable[[Report], tuple[str, ...]]) -> list[Step]:  # fmt: skip
    """Return an arrow to each node that another node told, with one row for each teller and news."""
    by_teller: dict[tuple[NodeId, NodeId], list[Report]] = {}
    for each in reports:
        if each.peer:
            by_teller.setdefault((each.peer, each.about), []).append(each)
    groups = list(by_teller.values())
    shown = groups if len(groups) <= ROWS_MAX else groups[:1]
    rows = [
        arrows(((each.peer, each.node) for each in group), labels(group[0]), GOSSIP, group[0].at)
        for group in shown
    ]
    if rest := [each for group in groups[len(shown) :] for each in group]:
        count = counted(len(rest), "more node")
        rows.append(note(f"gossip reaches {count}", count, at=min(each.at for each in rest)))
    return rows


def arrival_remark(arrival: KeyArrival) -> Remark:
    """Return "milk → tea" for a node whose copy has changed."""
    after = " / ".join(arrival.after)
    before = " / ".join(arrival.before) or "nothing"
    labels = f"{before} → {after}", f"→ {after}", f"→ {counted(len(arrival.after), 'value')}", "new"
    return Remark(arrival.node, labels, "good")


def arrival_rows(arrivals: Sequence[KeyArrival], role: str = "good") -> list[Step]:
    """Return a row that marks the changes which no known message explains."""
    if not arrivals:
        return []
    changes = tuple(arrival_remark(each)._replace(role=role, is_decision=True) for each in arrivals)
    return [Step(role=role, marks=changes, at=min(each.at for each in arrivals))]


def opinions_figure(stage: Stage) -> Figure | None:
    """Return the state in which each node saw the incident's nodes when the stage ended."""
    snapshot = stage.episode.snapshots.get(stage.record.name)
    if snapshot is None:
        return None
    cells: dict[NodeId, Cell] = {}
    for node in snapshot.nodes:
        states = [state for state in MemberState if node.count_seen_as(state)]
        if not states:
            continue
        worst = states[-1]
        count = node.count_seen_as(worst)
        if stage.record.name == "suspected" and node.name in nodes_of(
            stage.reports_until_end("suspect")
        ):
            worst = min(worst, MemberState.SUSPECT)  # The first verdict belongs to the next stage.
        texts = f"{stage.subject} {worst.label}", f"{_STATE_SYMBOLS[worst]} {stage.subject}"
        if not stage.subject and worst is MemberState.ALIVE:
            texts = "all alive", "alive"
        elif not stage.subject:
            texts = (
                f"{counted(count, 'node')} {worst.label}",
                f"{count} {worst.label}",
                worst.label,
            )
        cells[node.name] = Cell(texts, _STATE_ROLES[worst])
    return Figure("sees", cells)


def partitions_figure(before: ClusterSnapshot | None, after: ClusterSnapshot | None) -> Figure | None:  # fmt: skip
    if before is None or after is None:
        return None
    earlier = {node.name: node.partitions for node in before.nodes}
    cells = {node.name: change_cell(earlier.get(node.name, 0), node.partitions) for node in after.nodes}  # fmt: skip
    return Figure("partitions", cells)


def change_cell(before: int, after: int) -> Cell:
    if before == after:
        return Cell((f"{after:,}",), "muted")
    return Cell((f"{before:,} → {after:,}", f"{before}→{after}", f"→{after}"), "accent")


def picture(
    steps: Sequence[Step],
    brief_steps: Sequence[Step],
    text: Caption,
    figure: Figure | None = None,
    *,
    shows_key: bool = False,
) -> StagePicture:
    return StagePicture(tuple(steps), tuple(brief_steps), text, figure, shows_key=shows_key)


def unobserved(work: str) -> StagePicture:
    """Return the picture of a stage whose `work`, such as "a missed probe", no node reported."""
    steps = (note("not observed"),)
    text = caption("node", "muted", ("This stage wasn't observed.", f"No node reported {work}."))
    return StagePicture(steps, steps, text, is_observed=False)
