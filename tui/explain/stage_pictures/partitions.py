"""The pictures in which partitions move: Re-replicate, a join and a drain."""

from __future__ import annotations

from cluster.observe.view.episodes.model import END, START, EpisodeId, Report
from cluster.observe.view.model import ClusterView
from cluster.util.grammar import counted
from tui.explain.caption.moment import Caption, caption
from tui.explain.meaning import ALL_COPIED, Meaning
from tui.explain.stage_pictures.detection import alive_rows
from tui.explain.stage_pictures.key_repairs import example_rows, key_repairs, repair_rows
from tui.explain.stage_pictures.masters import master_copy_rows
from tui.explain.stage_pictures.model import Figure, StageContext, StagePicture
from tui.explain.stage_pictures.parts import (
    DATA,
    GOSSIP,
    arrows,
    gossip_rows,
    marks,
    note,
    opinion_meaning,
    partitions_figure,
    picture,
    reporters,
    total_meaning,
    unobserved,
    values_text,
    who,
)
from tui.explain.write_steps import DiagramRow, Remark


def replicas(count: int) -> str:
    """Return a number of copied partitions. They are replicas, which can outnumber the partitions.
    A count of 0 stands for an unknown number.
    """
    return counted(count, "replica") if count else "replicas"


def received_replicas(stage: StageContext) -> Meaning | None:
    """Return the replicas that the nodes received in a stage, or None if none is known. Without all
    reports, the count is 0 unless the ring shows it.
    """
    received = total_meaning("replicas copied", stage.reports("filled"))
    is_counted = _has_every_transfer(stage)
    if share := _share_of_empty_node(stage):
        received = received._replace(nodes=(stage.subject,), count=share)
    elif not is_counted:
        received = received._replace(count=0)
    # A node can skip a transfer only if it finds no replica, and it then reports the loss.
    might_start_empty = is_counted or any(n.lost_partitions for n in stage.view.nodes.values())
    if might_start_empty and not stage.reports("transferred"):
        received = received._replace(kind="replicas started")
    return received if received.nodes else None


def _has_every_transfer(stage: StageContext) -> bool:
    return stage.was_streamed(
        (stage.other("back") if stage.is_after_return else stage).record.began
    )


def _share_of_empty_node(stage: StageContext) -> int:
    """Return the number of replicas that the ring has given to a node that began without any, or 0.
    Such a node copies them at its start, before an observer can connect to it.
    """
    incident = stage.incident
    began_empty = stage.episode.id.kind == "join"
    if incident is not None and stage.is_after_return:
        began_empty = incident.removed or incident.wiped or incident.returned_empty
    if not (began_empty and stage.is_complete and stage.architecture == "masterless"):
        return 0
    nodes = stage.snapshot.nodes if stage.snapshot else ()
    return sum(node.partitions for node in nodes if node.name == stage.subject and node.sees)


def missing_replicas(stage: StageContext) -> list[Meaning]:
    return [Meaning("replicas missing", count=stage.record.missing)] if stage.record.missing else []


def transfer_example(stage: StageContext) -> list[DiagramRow]:
    """Return the message that carried the followed key, or else the first transfer. A join shows
    every source of the new node.
    """
    transfers = [each for each in stage.reports("transferred") if each.peer]
    if rows := example_rows(key_repairs(stage)):
        return rows
    if not transfers or stage.record.missing:  # A source might have had no replica to send.
        return []
    is_join = stage.episode.id.kind == "join"
    shown = [each for each in transfers if is_join and each.node == stage.subject] or transfers[:1]
    links = [(each.peer, each.node) for each in shown]
    labels: tuple[str, ...] = "copy one of the replicas", "copy a replica", "copy"
    if len(set(links)) > 1:
        labels = "replicas from several nodes", "copy replicas", "copy"
    return [arrows(Meaning("followed copy"), links, labels, DATA, shown[0].at)]


def receiver_rows(stage: StageContext) -> list[DiagramRow]:
    """Return a row with the number of replicas that each node copied, if several nodes did."""
    filled = [each for each in stage.reports("filled") if each.node]
    if len(filled) < 2 or not stage.reports("transferred") or not _has_every_transfer(stage):
        return []

    def labels(report: Report) -> tuple[str, ...]:
        return f"copies {replicas(report.count)}", f"copies {report.count}", f"+{report.count}"

    return marks("replicas copied", filled, labels, DATA)


def transfer_total(stage: StageContext) -> list[DiagramRow]:
    """Return a note about all the replicas that a stage moved, or no row if it moved none."""
    if (copied := received_replicas(stage)) is None:
        return []
    at = max((each.last_at for each in stage.reports("filled")), default=stage.record.began)
    count = replicas(copied.count)
    if missing := missing_replicas(stage):
        lost = counted(missing[0].count, "partition")
        return [
            note(missing[0], f"✕ {lost} had no reachable replica", f"✕ {lost}", role="bad", at=at)
        ]
    if copied.kind == "replicas started":
        reason = " without a transfer" if _has_every_transfer(stage) else ""
        return [note(copied, f"{count} started{reason}", count, role="warn", at=at)]
    text = f"{copied.nodes[0]} copied {count}" if len(copied.nodes) == 1 else f"{count} copied"
    if not stage.is_complete:
        progress = f"{text} so far" if copied.count else "replicas are being copied"
        return [note(copied, progress, count, at=at)]
    variants = [f"✓ {text}", f"✓ {count}"]
    if stage.record.name == "rebuilt" and stage.subject and 0 < stage.record.count < copied.count:
        # The stage counts only the lost replicas, but a ring change moves others too.
        copied = copied._replace(about=stage.subject, part=stage.record.count)
        variants.insert(0, f"✓ {text}, including the {copied.part:,} that {stage.subject} had")
    return [note(copied._replace(code=ALL_COPIED), *variants, role="good", at=at)]


def _transfers_and_total(stage: StageContext) -> tuple[list[DiagramRow], list[DiagramRow]]:
    """Return all rows about the replicas that a stage moved, and their brief form."""
    example, result = transfer_example(stage), transfer_total(stage)
    rows = repair_rows(key_repairs(stage), 2) or example
    return [*rows, *receiver_rows(stage), *result], [*example, *result]


def _figure(stage: StageContext, end: str) -> Figure | None:
    return partitions_figure(stage.episode.snapshots.get(START), stage.episode.snapshots.get(end))


def _copies_in_words(stage: StageContext, copied: Meaning) -> tuple[str, list[Meaning]]:
    """Return a clause such as "n3 got jam, and the nodes copied 41 replicas", and its meanings."""
    is_named = len(copied.nodes) <= 3 and copied.count
    nodes = who(copied.nodes) if is_named else "the nodes"
    clause = f"{nodes} copied {replicas(copied.count)}"
    example = key_repairs(stage).example
    if example is None or not example.values:
        return clause, [copied]
    result = f"{example.target} got {values_text(example.values)}"
    return f"{result}, and {clause}", [copied, example.meaning]


def re_replicate(stage: StageContext) -> StagePicture:
    removals = stage.reports("removed")
    if not removals and not stage.reports("filled"):
        return unobserved("replicas copied", "a change of the ring")
    absent = stage.subject or "the other side"
    steps: list[DiagramRow] = []
    if removals:
        removed = opinion_meaning(removals, stage.subject)
        variants = (
            f"{absent} is removed from the ring by {reporters(stage, removed.nodes)}",
            f"{absent} leaves the ring",
            "the ring shrinks",
        )
        steps.append(note(removed, *variants, role="warn", at=removals[0].at))
    rows, brief = _transfers_and_total(stage)
    text, figure = _rebuild_caption(stage, absent), _figure(stage, "rebuilt")
    kept = _kept_hint_rows(stage)
    return picture([*steps, *kept, *rows], brief or steps, text, figure)


def _kept_hint_rows(stage: StageContext) -> list[DiagramRow]:
    """Mark the new replica of the followed key if it needed no transfer, because it had the hint."""
    snapshot = stage.episode.snapshots.get("rebuilt")
    hints = [each for each in stage.episode.hints if each.key == stage.key]
    if snapshot is None or not hints or hints[-1].lost_at or not stage.subject:
        return []
    hint, repairs = hints[-1], key_repairs(stage)
    is_replica = snapshot.was_replica(hint.holder)
    if not is_replica or snapshot.followed.key != stage.key or repairs.known or repairs.unexplained:
        return []
    labels = "its hint becomes a replica", "hint → replica", "replica"
    mark = Remark(hint.holder, labels, "good", True, Meaning("fallback", about=hint.target))
    return [DiagramRow(role="good", marks=(mark,), at=stage.record.began)]


def _rebuild_caption(stage: StageContext, absent: str) -> Caption:
    first = f"The ring dropped {absent}, which stayed dead, and chose new replicas."
    short = f"The ring dropped {absent}."
    if missing := missing_replicas(stage):
        lost = counted(missing[0].count, "partition")
        second = f"Re-replication found no reachable replica of {lost}."
        return caption("Re-replication", "bad", (first, second), (short, second)).stating(*missing)
    copied = received_replicas(stage)
    if copied is None or copied.kind != "replicas copied":
        second = "No node has reported any re-replication."
        if not stage.is_running and _has_every_transfer(stage):
            second = "No node copied data, so there was no re-replication."
        return caption("re-replication", "warn", (short, second)).without_report("replicas copied")
    clause, meanings = _copies_in_words(stage, copied)
    count = replicas(copied.count)
    return caption(
        "re-replication",
        "warn" if stage.is_running else "good",
        (first, f"Then {clause}, which is re-replication."),
        (f"Without {absent}, the nodes copied {count}.", "That is called re-replication."),
    ).stating(*meanings)


def join(stage: StageContext) -> StagePicture:
    announcement = alive_rows(stage.reports("alive"))
    rows, brief = _transfers_and_total(stage)
    copy = master_copy_rows([e for e in stage.reports("copied master") if e.node == stage.subject])
    steps = [*announcement, *copy, *rows]
    if not steps:
        return unobserved("news", "the new node")
    brief = [*announcement[:1], *(copy[:1] or brief)]
    text = _join_caption(stage, bool(copy)).about("running", [stage.subject])
    return picture(steps, brief, text, _figure(stage, END))


def _join_caption(stage: StageContext, has_copied_master: bool) -> Caption:
    name, copied = stage.subject, received_replicas(stage)
    joined = f"{name} joined the cluster."
    if has_copied_master:
        return caption("master", "plain", (joined, "It copies the data of the master."))
    if copied is None or copied.kind != "replicas copied":
        return caption("gossip", "plain", (joined, "The nodes pass the news on by gossip."))
    return caption(
        "rebalancing",
        "plain",
        (f"{name} joined, and copied {replicas(copied.count)} from other nodes.", "Moving replicas to a new node is called rebalancing."),
        (f"{name} joined, and copied {replicas(copied.count)}.", "That is called rebalancing."),
    ).stating(copied)  # fmt: skip


def is_leave(view: ClusterView, episode_id: EpisodeId) -> bool:
    """Return whether an episode is a drain after which its node ends its membership."""
    if episode_id.kind != "drain":
        return False
    node, episode = view.nodes.get(episode_id.subject), view.episodes.find(episode_id)
    is_leaving = node is not None and node.drain is not None and node.drain.leaving
    return is_leaving or (episode is not None and bool(episode.reports_of("left")))


def drain(stage: StageContext) -> StagePicture:
    name, departures = stage.subject, stage.reports("left")
    variants = f"{name} gives up its partitions", f"{name} drains"
    start = [note(Meaning("drain", (name,)), *variants, at=stage.record.began)]
    rows, brief = _transfers_and_total(stage)
    drained = marks("drained", stage.reports("drained"), lambda _: ("drained",), "good")
    goodbye = gossip_rows(departures, lambda each: ("I am leaving", "leaving", "bye") if each.peer == name else (f"gossip: {name} has left", f"{name} left", "gossip"))  # fmt: skip
    steps = [*start, *rows, *drained, *goodbye] if rows or not goodbye else goodbye
    first = f"{name} is moving its data to the other nodes."
    if departures:
        first = f"{name} has left the cluster."
    elif drained:
        first = f"{name} is running, but it owns no partitions any more."
    second = "After a drain, a node can stop safely."
    text = caption("drain", "plain", (first, second))
    if (copied := received_replicas(stage)) is not None and copied.kind == "replicas copied":
        clause, meanings = _copies_in_words(stage, copied)
        during = f"During its drain, {clause}."
        text = caption("drain", "plain", (first, during), (first, second)).stating(*meanings)
    text = text.about("absent" if departures else "drain", [name])
    # A node that has left has no column, so its peers' marks stand in for its last message.
    learned = marks("opinion", departures, lambda _: (f"{name} has left", f"{name} left"), GOSSIP)
    result = learned or drained
    brief = [*brief, *result] if brief else result or steps[:2]
    return picture(steps, brief, text, _figure(stage, END))
