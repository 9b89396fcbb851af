"""The rows, figures and phrases that several pictures share."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from typing import Final

from cluster.observe.health.statements import sorted_nodes
from cluster.observe.view.episodes.model import ClusterSnapshot, KeyArrival, Report
from cluster.observe.wording.sees import ALL_ALIVE, sees_texts
from cluster.util.grammar import counted
from cluster.values.members import NOBODY, MemberState, NodeId
from tui.explain.background import OTHER_CLIENTS, is_mostly_background
from tui.explain.caption.moment import Caption, caption, names
from tui.explain.meaning import MarkKind, Meaning
from tui.explain.stage_pictures.model import Cell, Figure, StageContext, StagePicture
from tui.explain.write_steps import DiagramRow, Link, Remark

ROWS_MAX: Final = 4
"""Maximum number of similar arrows that get a row each."""
GOSSIP: Final = "gossip"
DATA: Final = "accent"
HINT: Final = "warn"
"""The colour roles of membership messages, of data, and of the followed hint."""
Labels = Callable[[Report], tuple[str, ...]]
_STATE_ROLES: Final = {
    MemberState.ALIVE: "alive",
    MemberState.SUSPECT: "suspect",
    MemberState.DEAD: "dead",
    MemberState.REMOVED: "dead",
    MemberState.LEFT: "muted",
}


def nodes_of(reports: Iterable[Report]) -> tuple[NodeId, ...]:
    return sorted_nodes(each.node for each in reports if each.node)


def who(nodes: Sequence[NodeId]) -> str:
    """Return "n1 and n2", or "4 nodes" if there are many."""
    return names(nodes) if len(nodes) <= 3 else counted(len(nodes), "node")


def reporters(stage: StageContext, nodes: Sequence[NodeId]) -> str:
    """Return the nodes that did some work, which further nodes might have done without a report."""
    return bounded(stage, who(nodes))


def bounded(stage: StageContext, amount: str) -> str:
    """Return an amount such as "40 hints", to which further nodes might have added without a report."""
    return amount if stage.has_all_reports else f"at least {amount}"


def total(reports: Iterable[Report]) -> int:
    return sum(each.count for each in reports)


def total_meaning(kind: MarkKind, reports: Sequence[Report]) -> Meaning:
    """Return the meaning of the sum of some reports, whose nodes acted."""
    return Meaning(kind, nodes_of(reports), count=total(reports))


def with_cause(stage: StageContext, meaning: Meaning) -> Meaning:
    """Mark a total of hints or of repaired keys if other clients' writes account for most of it."""
    entries = stage.episode.arrivals if meaning.kind == "keys repaired" else stage.episode.hints
    own = sum(each.key == stage.key for each in entries)
    is_background = is_mostly_background(stage.view, meaning.count, own)
    return meaning._replace(code=OTHER_CLIENTS) if is_background else meaning


def opinion_meaning(reports: Sequence[Report], subject: NodeId) -> Meaning:
    """Return the meaning of reports that all give a state to `subject`, or to the other side."""
    return Meaning("opinion", nodes_of(reports), about=subject, code=reports[0].kind)


def values_text(values: Sequence[str]) -> str:
    return " and ".join(values) if len(values) <= 2 else counted(len(values), "value")


def note(meaning: Meaning, *variants: str, role: str | None = None, at: int = 0) -> DiagramRow:
    """Return a text across the lifelines. It is dim unless it has a colour role."""
    return DiagramRow(
        role=role or "muted", note=variants, at=at, meaning=meaning, is_dim=role is None
    )


def no_report(kind: MarkKind, *variants: str) -> DiagramRow:
    """Return a note that no node has reported work of this kind."""
    return note(Meaning("no report", code=kind), *variants)


def marks(kind: MarkKind, reports: Sequence[Report], labels: Labels, role: str) -> list[DiagramRow]:
    """Return a row with a mark on each node that made a report, or no row if there is none."""
    if not reports:
        return []
    each_node: dict[NodeId, Remark] = {}
    for each in reports:
        meaning = Meaning(kind, about=each.about or each.peer, count=each.count, code=each.kind)
        each_node[each.node] = Remark(each.node, labels(each), role, True, meaning)
    remarks = tuple(each_node.values())
    return [DiagramRow(role=role, marks=remarks, at=reports[0].at, last_at=reports[-1].at)]


def arrows(
    meaning: Meaning,
    links: Iterable[tuple[NodeId, NodeId]],
    labels: tuple[str, ...],
    role: str,
    at: int,
) -> DiagramRow:
    unique = tuple(Link(*each) for each in dict.fromkeys(links))
    weight = "notable" if meaning.kind == "followed hint" else "usual"
    return DiagramRow(unique, labels, role, at=at, meaning=meaning, weight=weight)


def gossip_rows(reports: Sequence[Report], labels: Labels) -> list[DiagramRow]:
    """Return an arrow to each node that another node told, with one row for each teller and news."""
    by_teller: dict[tuple[NodeId, NodeId], list[Report]] = {}
    for each in reports:
        if each.peer:
            by_teller.setdefault((each.peer, each.about), []).append(each)
    groups = list(by_teller.values())
    shown = groups if len(groups) <= ROWS_MAX else groups[:1]
    rows: list[DiagramRow] = []
    for group in shown:
        first, links = group[0], [(each.peer, each.node) for each in group]
        news = Meaning("news", about=first.about, code=first.kind)
        row = arrows(news, links, labels(first), GOSSIP, first.at)
        rows.append(row._replace(last_at=group[-1].at))
    if rest := [each for group in groups[len(shown) :] for each in group]:
        learned = opinion_meaning(rest, NOBODY)
        at = min(each.at for each in rest)
        rows.append(note(learned, "gossip reaches further nodes", "more gossip", at=at))
    return rows


def arrival_meaning(arrival: KeyArrival) -> Meaning:
    if arrival.after == arrival.before:  # A merge can leave a typed value as it was.
        return Meaning("stores", (arrival.node,), values=arrival.after)
    return Meaning("value changed", (arrival.node,), values=arrival.after, before=arrival.before)


def arrival_remark(arrival: KeyArrival, role: str = "good") -> Remark:
    """Return "milk → tea" for a node whose copy has changed."""
    after = " / ".join(arrival.after)
    before = " / ".join(arrival.before) or ("nothing" if arrival.was_empty else "old")
    unnamed = f"{len(arrival.after)} values" if len(arrival.after) > 1 else "new"
    labels = f"{before} → {after}", f"→ {after}", "/".join(arrival.after), unnamed, "new"
    if arrival.after == arrival.before:
        labels = f"still {after}", "same"
    return Remark(arrival.node, labels, role, True, arrival_meaning(arrival))


def arrival_rows(arrivals: Sequence[KeyArrival], role: str = "good") -> list[DiagramRow]:
    """Return a row that marks the changes which no known message explains."""
    if not arrivals:
        return []
    changes = tuple(arrival_remark(each, role) for each in arrivals)
    return [DiagramRow(role=role, marks=changes, at=min(each.at for each in arrivals))]


def opinions_figure(stage: StageContext) -> Figure | None:
    """Return the state in which each node saw the incident's nodes when the stage ended."""
    snapshot = stage.episode.snapshots.get(stage.record.name)
    if snapshot is None:
        return None
    cells: dict[NodeId, Cell] = {}
    is_suspicion = stage.record.name == "suspected" and stage.subject
    suspecting = nodes_of(stage.reports("suspect")) if is_suspicion else ()
    for node in snapshot.nodes:
        if (worst := node.worst_state) is None:
            continue
        count, peers = (
            node.count_seen_as(worst),
            (stage.subject,) if stage.subject else node.accused,
        )
        if node.name in suspecting:
            worst = min(worst, MemberState.SUSPECT)  # The first verdict belongs to the next stage.
        is_content = worst is MemberState.ALIVE and not stage.subject
        are_stopped = stage.incident is not None and stage.incident.is_announced
        texts = (
            ALL_ALIVE if is_content else sees_texts(worst, count, peers, are_stopped=are_stopped)
        )
        meaning = Meaning("opinion", targets=peers, count=count, code=worst.label)
        cells[node.name] = Cell(texts, _STATE_ROLES[worst], meaning)
    return Figure("sees", cells)


def partitions_figure(before: ClusterSnapshot | None, after: ClusterSnapshot | None) -> Figure | None:  # fmt: skip
    if before is None or after is None:
        return None
    earlier = {node.name: node.partitions for node in before.nodes}
    cells: dict[NodeId, Cell] = {}
    for node in after.nodes:
        had = earlier.get(node.name, 0)
        now, meaning = node.partitions, Meaning("partitions owned", count=node.partitions, part=had)
        cells[node.name] = Cell((f"{now:,}",), "muted", meaning)
        if now != had:
            texts = f"{had:,} → {now:,}", f"{had}→{now}", f"→{now}"
            cells[node.name] = Cell(texts, DATA, meaning)
    return Figure("partitions", cells)


def picture(
    steps: Sequence[DiagramRow],
    brief_steps: Sequence[DiagramRow],
    text: Caption,
    figure: Figure | None = None,
) -> StagePicture:
    return StagePicture(tuple(steps), tuple(brief_steps), text, figure)


def unobserved(kind: MarkKind, work: str) -> StagePicture:
    """Return the picture of a stage whose `work`, such as "a missed probe", no node reported."""
    steps = (no_report(kind, "not observed"),)
    text = caption("node", "muted", ("This stage wasn't observed.", f"No node reported {work}."))
    return StagePicture(steps, steps, text.without_report(kind), is_observed=False)
