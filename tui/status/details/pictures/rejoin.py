"""The pictures of a return, apart from the hints: Rejoin, Anti-entropy and Converged."""

from __future__ import annotations

from collections.abc import Sequence

from tui.status.details.caption.moment import Caption, caption
from tui.status.details.pictures.detection import alive_rows
from tui.status.details.pictures.hints import catch_up_arrivals
from tui.status.details.pictures.masters import repair_by_master
from tui.status.details.pictures.model import Stage, StagePicture
from tui.status.details.pictures.parts import (
    DATA,
    ROWS_MAX,
    arrival_rows,
    arrows,
    nodes_of,
    note,
    opinions_figure,
    picture,
    total,
    unobserved,
    values_text,
    who,
)
from tui.status.details.write_steps import Remark, Step
from tui.view.episodes.model import KeyArrival, Report
from tui.view.format import counted


def rejoin(stage: Stage) -> StagePicture:
    reports = stage.reports("alive")
    steps = alive_rows(reports)
    if not steps:
        return _rejoin_without_news(stage)
    learners = who(nodes_of(reports))
    if not stage.subject:
        first = f"The network has healed, and {learners} saw the others alive again."
        short = "The nodes can reach each other again."
    else:
        first = f"{stage.subject} announced that it is alive, and the news reached {learners}."
        short = f"{stage.subject} announced that it is alive."
    second = "Nodes pass such news on to each other, which is called gossip."
    text = caption("gossip", "good", (first, second), (short, "Such news spreads by gossip."))
    if stage.subject and all(each.peer == stage.subject for each in reports):
        first = f"{stage.subject} told {learners} that it is alive."
        text = caption("gossip", "good", (first, "No node had to pass that on by gossip."))
    return picture(steps, steps[:1], text, opinions_figure(stage))


def _rejoin_without_news(stage: Stage) -> StagePicture:
    returned = f"{stage.subject} is back" if stage.subject else "The network has healed"
    if stage.is_running:
        steps = [note("no node has reported the return yet")]
        second = "The news will spread by gossip."
        return picture(steps, steps, caption("gossip", "plain", (f"{returned}.", second)))
    if stage.incident is None or stage.incident.stage("suspected").began:
        return unobserved("the return")
    steps = [note("no node had noticed the fault")]
    second = "No node had marked another node as suspect."
    return picture(steps, steps, caption("suspect", "good", (f"{returned}.", second)), opinions_figure(stage))  # fmt: skip


def anti_entropy(stage: Stage) -> StagePicture:
    """Draw the comparisons of hash trees, and the number of keys that each of them repaired."""
    repairs = stage.reports("repaired")
    pairs = {(each.node, each.peer): each for each in (*repairs, *stage.reports("compared"))}
    comparisons = [each for each in pairs.values() if each.node]
    if not comparisons:
        if not stage.is_running:
            return unobserved("a comparison")
        steps = [note("waiting for the first comparison", "waiting")]
        first = "The replicas will now compare their data."
        return picture(steps, steps, caption("anti-entropy", "plain", (first, "That is called anti-entropy.")))  # fmt: skip
    shown = comparisons if len(comparisons) <= ROWS_MAX else comparisons[: ROWS_MAX - 1]
    steps = sorted((_comparison_row(each, repairs) for each in shown), key=lambda row: row.at)
    if rest := len(comparisons) - len(shown):
        steps.append(note(f"{rest} more pairs of nodes compare their data", f"{rest} more pairs"))
    elsewhere = catch_up_arrivals(stage)
    arrivals = [each for each in stage.arrivals if each not in elsewhere]
    changes = arrival_rows(arrivals)
    result = _anti_entropy_result(stage, total(repairs))
    text = _anti_entropy_caption(stage, total(repairs), arrivals)
    brief = [steps[0], *changes] if changes else [steps[0], result]
    return picture([*steps, *changes, result], brief, text, shows_key=bool(changes))


def _comparison_row(comparison: Report, repairs: Sequence[Report]) -> Step:
    one, other = comparison.node, comparison.peer
    labels = ("compare",)
    if comparison.kind == "compared":
        labels = (
            f"compare {counted(comparison.count, 'shared partition')}",
            "compare data",
            "compare",
        )
    row = arrows([(one, other), (other, one)], labels, DATA, comparison.at)
    if count := total(each for each in repairs if (each.node, each.peer) == (one, other)):
        keys = counted(count, "key")
        return row._replace(remark=Remark(other, (f"{keys} repaired", keys), "good"))
    return row


def _anti_entropy_result(stage: Stage, repaired: int) -> Step:
    keys = counted(repaired, "key") if repaired else "no key"
    if stage.is_running:
        return note(f"{keys} repaired so far")
    variants = f"✓ the replicas match; {keys} needed a repair", f"✓ {keys} repaired"
    return note(*variants, role="good", at=stage.record.ended)


def _anti_entropy_caption(stage: Stage, repaired: int, arrivals: Sequence[KeyArrival]) -> Caption:
    compared = "The replicas are comparing their data" if stage.is_running else "The replicas compared their data"  # fmt: skip
    short = f"{compared}."
    first = short if stage.is_running else f"{compared}, and found nothing to repair."
    if repaired:
        keys = counted(repaired, "key")
        first, short = f"The replicas compared their data, and repaired {keys}.", f"The replicas repaired {keys}."  # fmt: skip
    if arrivals:
        first = (
            f"{short[:-1]}, and {arrivals[-1].node} now stores {values_text(arrivals[-1].after)}."
        )
    second = "Such anti-entropy finds the writes that no hint has delivered."
    return caption("anti-entropy", "good", (first, second), (short, "That is called anti-entropy."))


def converged(stage: Stage) -> StagePicture:
    """Mark the nodes that agree. Under a master, first draw the repair that this stage waits for."""
    snapshot = stage.episode.snapshots.get("one view")
    agreeing = [node.name for node in snapshot.nodes if node.sees] if snapshot is not None else []
    topic = "the ring" if stage.architecture in ("masterless", "primary") else "the master"
    if stage.is_running:
        steps = [note("the nodes don't all agree yet")]
        first = f"The nodes don't all agree on the members and {topic} yet."
        text = caption("gossip", "plain", (first, "They exchange their views by gossip."))
    elif not agreeing:
        return unobserved("its view at that time")
    else:
        ticks = tuple(Remark(name, ("✓ agrees", "✓"), "good", True) for name in agreeing)
        steps = [Step(role="good", marks=ticks, at=stage.record.ended)]
        text = _agreement_caption(stage, len(agreeing), topic)
    repair = repair_by_master(stage) if stage.architecture != "masterless" else None
    if repair is None:
        return picture(steps, steps, text, opinions_figure(stage))
    return repair._replace(steps=tuple(sorted((*repair.steps, *steps), key=lambda row: row.at or float("inf"))))  # fmt: skip


def _agreement_caption(stage: Stage, count: int, topic: str) -> Caption:
    nodes = "Both running nodes" if count == 2 else f"All {count} running nodes"
    first, short = f"{nodes} agree on the members and {topic}.", f"{nodes} agree."
    if count == 1:
        first = short = "The only running node has a settled view."
    second = "The cluster has converged, so the recovery is over."
    if stage.record.missing:
        missing = counted(stage.record.missing, "partition")
        second = f"They have converged, but {missing} lack data."
    elif stage.incident is not None and not stage.incident.returned:
        second = f"The cluster has converged without {stage.subject}."
    tone = "bad" if stage.record.missing else "good"
    return caption("converged", tone, (first, second), (short, second))
