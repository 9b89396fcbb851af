"""The pictures of the first and the last stage of a return: Rejoin and Converged."""

from __future__ import annotations

from cluster.observe.state.incident_accounts import unresolved_incidents
from cluster.observe.state.nodes.liveness import has_returned, liveness
from cluster.util.grammar import counted
from tui.explain.caption.moment import Caption, caption
from tui.explain.meaning import Meaning
from tui.explain.stage_pictures.detection import alive_rows
from tui.explain.stage_pictures.key_repairs import lost_hint_row
from tui.explain.stage_pictures.masters import repair_by_master
from tui.explain.stage_pictures.model import StageContext, StagePicture
from tui.explain.stage_pictures.partitions import missing_replicas
from tui.explain.stage_pictures.parts import (
    no_report,
    opinion_meaning,
    opinions_figure,
    picture,
    reporters,
    unobserved,
)
from tui.explain.write_steps import DiagramRow, Remark


def rejoin(stage: StageContext) -> StagePicture:
    reports = stage.reports("alive")
    steps = alive_rows(reports)
    if not steps:
        return _rejoin_without_news(stage)
    learned = opinion_meaning(reports, stage.subject)
    learners = reporters(stage, learned.nodes)
    if not stage.subject:
        first = f"The network has healed, and {learners} saw the others alive again."
        short = "The nodes can reach each other again."
    else:
        first = f"{stage.subject} announced that it is alive, and the news reached {learners}."
        short = f"{stage.subject} announced that it is alive."
    second = "Nodes pass such news on to each other, which is called gossip."
    text = caption("gossip", "good", (first, second), (short, "Such news spreads by gossip."))
    if (
        stage.subject
        and stage.has_all_reports
        and all(each.peer == stage.subject for each in reports)
    ):
        first = f"{stage.subject} told {learners} that it is alive."
        text = caption("gossip", "good", (first, "No node had to pass that on by gossip."))
        learned = learned._replace(kind="news", nodes=(stage.subject,), targets=learned.nodes)
    text = text.stating(learned)
    is_false_alarm = stage.incident is not None and stage.incident.false_alarm
    if stage.subject and is_false_alarm and stage.reports("refuted", across_return=True):
        first = f"{stage.subject} refuted the suspicion before the timeout."
        text = caption(
            "dead", "good", (first, "It was a false alarm, so no node declared it dead.")
        )
        text = text.about("denial", [stage.subject])
    return picture(steps, steps[:1], text, opinions_figure(stage))._replace(
        lost_hint=lost_hint_row(stage)
    )


def return_clause(stage: StageContext) -> str:
    """Return "n4 is back", or the past tense if the node has since stopped or fallen silent."""
    view, name, incident = stage.view, stage.subject, stage.incident
    if not name or incident is None or not has_returned(view, incident, view.at):
        return "The network has healed"
    state = liveness(view, name, view.at)
    has_reported = (
        name not in view.nodes or view.nodes[name].reported_at > incident.stage("back").began
    )
    is_past = state == "stopped" or (state == "unread" and has_reported)
    return f"{name} returned" if is_past else f"{name} is back"


def _rejoin_without_news(stage: StageContext) -> StagePicture:
    returned = return_clause(stage)
    if stage.is_running:
        steps = [no_report("news", "no node has reported the return yet", "no news yet")]
        second = "The news will spread by gossip."
        text = caption("gossip", "plain", (f"{returned}.", second))
        return picture(steps, steps, text.without_report("news"))
    if stage.incident is None or stage.incident.stage("suspected").began:
        return unobserved("news", "the return")
    steps = [no_report("opinion", "no node had noticed the fault", "not noticed")]
    second = "No node had marked another node as suspect."
    text = caption("suspect", "good", (f"{returned}.", second))
    return picture(steps, steps, text.without_report("opinion"), opinions_figure(stage))


def converged(stage: StageContext) -> StagePicture:
    """Mark the nodes that agree. Under a master, first draw the repair that this stage waits for."""
    snapshot = stage.episode.snapshots.get("one view")
    agreeing = [node.name for node in snapshot.nodes if node.sees] if snapshot is not None else []
    topic = "the ring" if stage.architecture in ("masterless", "primary") else "the master"
    if stage.is_running:
        steps = [no_report("agreement", "the nodes don't all agree yet", "no agreement yet")]
        first = f"The nodes don't all agree on the members and {topic} yet."
        text = caption("gossip", "plain", (first, "They exchange their views by gossip."))
        text = text.without_report("agreement")
    elif not agreeing or not stage.is_complete:
        return unobserved("agreement", "its view at that time")
    else:
        agreed = Meaning("agreement", tuple(agreeing))
        ticks = tuple(Remark(name, ("✓ agrees", "✓"), "good", True, agreed) for name in agreeing)
        steps = [DiagramRow(role="good", marks=ticks, at=stage.record.ended)]
        text = _agreement_caption(stage, len(agreeing), topic).stating(
            agreed, *missing_replicas(stage)
        )
    repair = repair_by_master(stage) if stage.architecture != "masterless" else None
    if repair is None:
        return picture(steps, steps, text, opinions_figure(stage))
    return repair._replace(steps=tuple(sorted((*repair.steps, *steps), key=lambda row: row.at or float("inf"))))  # fmt: skip


def _agreement_caption(stage: StageContext, count: int, topic: str) -> Caption:
    which = "running" if stage.has_all_reports else "reporting"
    if stage.view.sample is not None:
        which = "sampled"
    nodes = f"Both {which} nodes" if count == 2 else f"All {count} {which} nodes"
    first, short = f"{nodes} agree on the members and {topic}.", f"{nodes} agree."
    if count == 1:
        first = short = f"The only {which} node has a settled view."
    second = "The cluster has converged, so the recovery is over."
    if stage.record.missing:
        missing = counted(stage.record.missing, "partition")
        second = f"They have converged, but {missing} lack data."
    elif stage.incident is not None and not stage.incident.returned:
        second = f"The cluster has converged without {stage.subject}."
    elif unresolved_incidents(stage.view, stage.view.at):
        second = "This incident is over, but another one is still open."
    tone = "bad" if stage.record.missing else "good"
    return caption("converged", tone, (first, second), (short, second))
