"""The pictures in which partitions move: Re-replicate, a join and a drain."""

from __future__ import annotations

from collections.abc import Sequence

from cluster.values.members import NodeId
from tui.status.details.caption.moment import Caption, caption
from tui.status.details.pictures.detection import alive_rows
from tui.status.details.pictures.masters import master_copy_rows
from tui.status.details.pictures.model import Figure, Stage, StagePicture
from tui.status.details.pictures.parts import (
    DATA,
    arrival_remark,
    arrival_rows,
    arrows,
    gossip_rows,
    marks,
    nodes_of,
    note,
    partitions_figure,
    picture,
    total,
    unobserved,
    values_text,
    who,
)
from tui.status.details.write_steps import Remark, Step
from tui.view.episodes.model import END, START, KeyDelivery, Report
from tui.view.format import counted


def transfer_rows(stage: Stage) -> tuple[list[Step], list[Step]]:
    """Return the rows that count the copied partitions, and the rows that follow the key."""
    transfers = [each for each in stage.reports("transferred") if each.node]
    key_rows = _key_transfer_rows(stage, transfers)
    filled = [each for each in stage.reports("filled") if each.node]
    if not transfers or not filled:
        return [], key_rows
    if len(filled) == 1:
        receiver, count = filled[0].node, counted(filled[0].count, "partition")
        links = ((each.peer, receiver) for each in transfers if each.node == receiver)
        return [
            arrows(links, (f"{receiver} copies {count}", count), DATA, transfers[0].at)
        ], key_rows
    rows: list[Step] = []
    if not key_rows:
        example = max(transfers, key=lambda each: each.count)
        count = counted(example.count, "partition")
        rows.append(
            arrows([(example.peer, example.node)], (f"copy {count}", count), DATA, example.at)
        )

    def labels(report: Report) -> tuple[str, ...]:
        count = report.count
        return f"copies {counted(count, 'partition')}", f"copies {count}", f"+{count}"

    return [*rows, *marks(filled, labels, DATA)], key_rows


def _key_transfers(stage: Stage) -> list[KeyDelivery]:
    return [each for each in stage.deliveries if each.kind == "transfer"]


def _key_transfer_rows(stage: Stage, transfers: Sequence[Report]) -> list[Step]:
    changes = {each.node: arrival_remark(each) for each in stage.arrivals}
    began = {(each.peer, each.node): each.at for each in transfers}
    marked: set[NodeId] = set()
    rows: list[Step] = []
    for each in sorted(_key_transfers(stage)[:2], key=lambda e: began.get((e.source, e.target), 0)):
        pair, label = (each.source, each.target), f"copy {' / '.join(each.values)}"
        row = arrows([pair], (label,), DATA, began.get(pair, 0))
        if each.target not in marked:
            marked.add(each.target)
            new_replica = Remark(each.target, ("new replica",), "good")
            row = row._replace(remark=changes.get(each.target, new_replica))
        rows.append(row)
    return rows


def _transfers_and_result(stage: Stage) -> tuple[list[Step], list[Step]]:
    """Return all rows about the partitions that a stage moved, and their brief form."""
    rows, key_rows = transfer_rows(stage)
    filled = stage.reports("filled")
    if not filled:
        return key_rows, key_rows[:1]
    count, at = counted(total(filled), "partition"), max(each.last_at for each in filled)
    if stage.record.missing:
        missing = counted(stage.record.missing, "partition")
        result = note(f"✕ {missing} had no reachable replica", f"✕ {missing}", role="bad", at=at)
    elif not rows:
        result = note(f"{count} started without a transfer", count, role="warn", at=at)
    elif stage.is_running:
        result = note(f"{count} copied so far", at=at)
    else:
        variants = [f"✓ {count} copied in all", f"✓ {count}"]
        if stage.incident is not None and stage.subject and 0 < stage.record.count < total(filled):
            # The stage counts only the lost replicas, but a ring change moves others too.
            lost = f"{stage.record.count:,} that {stage.subject} had"
            variants.insert(0, f"✓ {count} copied, including the {lost}")
        result = note(*variants, role="good", at=at)
    return [*key_rows, *rows, result], [*key_rows[:1], result]


def _figure(stage: Stage, end: str) -> Figure | None:
    return partitions_figure(stage.episode.snapshots.get(START), stage.episode.snapshots.get(end))


def _copy_clause(stage: Stage, nodes: str) -> str:
    """Return a clause such as "4 nodes copied 41 partitions, with jam"."""
    clause = f"{nodes} copied {counted(total(stage.reports('filled')), 'partition')}"
    if deliveries := _key_transfers(stage):
        return f"{clause}, and {deliveries[0].target} got {values_text(deliveries[0].values)}"
    return clause


def re_replicate(stage: Stage) -> StagePicture:
    removals, filled = stage.reports("removed"), stage.reports("filled")
    if not removals and not filled:
        return unobserved("a change of the ring")
    absent = stage.subject or "the other side"
    steps: list[Step] = []
    if removals:
        removers = who(nodes_of(removals))
        variants = f"{absent} is removed from the ring by {removers}", f"{absent} leaves the ring"
        steps.append(note(*variants, role="warn", at=removals[0].at))
    rows, brief = _transfers_and_result(stage)
    first = f"{absent[0].upper() + absent[1:] if stage.is_split else absent} stayed dead, so the ring gave its partitions to other nodes."  # fmt: skip
    short = f"The ring dropped {absent}."
    if stage.record.missing:
        missing = counted(stage.record.missing, "partition")
        second = f"Re-replication found no reachable replica of {missing}."
        text = caption("Re-replication", "bad", (first, second), (short, second))
    elif filled:
        receivers = who(nodes_of(filled))
        text = caption(
            "re-replication",
            "warn" if stage.is_running else "good",
            (first, f"{_copy_clause(stage, receivers)}, which is re-replication."),
            (f"Without {absent}, {receivers} copied {counted(total(filled), 'partition')}.", "That is called re-replication."),
        )  # fmt: skip
    else:
        second = "No node has finished any re-replication yet."
        if not stage.is_running:
            second = "No node copied data, so there was no re-replication."
        text = caption("re-replication", "warn", (short, second))
    figure = _figure(stage, "rebuilt")
    return picture(steps + rows, brief or steps, text, figure, shows_key=bool(_key_transfers(stage)))  # fmt: skip


def join(stage: Stage) -> StagePicture:
    announcement = alive_rows(stage.reports("alive"))
    rows, brief = _transfers_and_result(stage)
    copy = master_copy_rows([e for e in stage.reports("copied master") if e.node == stage.subject])
    changes = [] if _key_transfers(stage) else arrival_rows(stage.arrivals)
    steps = [*announcement, *rows, *copy, *changes]
    if not steps:
        return unobserved("the new node")
    brief = [*announcement[:1], *(brief or copy)[:1]]
    return picture(steps, brief, _join_caption(stage, bool(copy)), _figure(stage, END))


def _join_caption(stage: Stage, has_copied_master: bool) -> Caption:
    name, filled = stage.subject, stage.reports("filled")
    joined = f"{name} joined the cluster."
    if has_copied_master:
        return caption("master", "plain", (joined, "It copies the data of the master."))
    if not filled:
        return caption("gossip", "plain", (joined, "The nodes pass the news on by gossip."))
    count = counted(total(filled), "partition")
    return caption(
        "rebalancing",
        "plain",
        (f"{name} joined, and copied {count} from the other nodes.", "That is called rebalancing, and no other partition moves."),
        (f"{name} joined, and copied {count}.", "That is called rebalancing."),
    )  # fmt: skip


def drain(stage: Stage) -> StagePicture:
    name, departures = stage.subject, stage.reports("left")
    start = [note(f"{name} gives up its partitions", f"{name} drains", at=stage.record.began)]
    rows, brief = _transfers_and_result(stage)
    drained = marks(stage.reports("drained"), lambda _: ("drained",), "good")
    goodbye = gossip_rows(departures, lambda each: ("I am leaving", "leaving") if each.peer == name else (f"gossip: {name} has left", f"{name} left"))  # fmt: skip
    steps = [*start, *rows, *drained, *goodbye] if rows or not goodbye else goodbye
    first = f"{name} is moving its data to the other nodes."
    if departures:
        first = f"{name} has left the cluster."
    elif drained:
        first = f"{name} is running, but it owns no partitions any more."
    second = "After a drain, a node can stop safely."
    wordings = [(first, second)]
    if filled := stage.reports("filled"):
        clause = _copy_clause(stage, who(nodes_of(filled)))
        wordings.insert(0, (first, f"During its drain, {clause}."))
    text = caption("drain", "plain", *wordings)
    return picture(steps, brief or steps[:2], text, _figure(stage, END))
