"""The pictures of a failure's detection: Silent, Suspect and Dead."""

from __future__ import annotations

from collections.abc import Sequence

from cluster.observe.health.statements import sorted_nodes
from cluster.observe.traces.message_wording import indirect_probe_labels, unanswered_ping_labels
from cluster.observe.view.episodes.model import Report
from cluster.util.grammar import counted, singular_or_plural
from tui.explain.caption.moment import Caption, caption
from tui.explain.meaning import Meaning
from tui.explain.stage_pictures.model import StageContext, StagePicture
from tui.explain.stage_pictures.parts import (
    GOSSIP,
    arrows,
    gossip_rows,
    marks,
    no_report,
    nodes_of,
    note,
    opinion_meaning,
    opinions_figure,
    picture,
    reporters,
    unobserved,
    who,
)
from tui.explain.write_steps import DiagramRow, Link, Remark


def silent(stage: StageContext) -> StagePicture:
    """Draw the first missed probe with its indirect probes, and count the other nodes' misses."""
    misses = stage.reports("missed probe")
    if not misses:
        return _silent_without_probe(stage)
    miss = misses[0]
    prober, target = miss.node, miss.peer
    ping = _unanswered_ping(miss)
    requests = [each for each in stage.reports("asked") if each.node == prober]
    helpers = sorted_nodes(miss.helpers or [each.peer for each in requests])
    relayed = [each for each in stage.reports("relayed probe") if each.node in helpers]
    asked = Meaning("probe request", (prober,), helpers, target)
    steps = [ping, *(_indirect_probe_rows(requests, relayed) or _request_rows(asked, miss.at))]
    brief = steps[:2]
    unanswered = [
        each for each in (*relayed[1:], *misses) if each.node != prober and each.peer == target
    ]
    if others := nodes_of(each for each in unanswered if each.node not in nodes_of(relayed[:1])):
        gets = singular_or_plural(others, "gets", "get")
        steps.append(
            note(
                Meaning("unanswered ping", others, (target,), target),
                f"{who(others)} {gets} no reply from {target} either",
                f"{who(others)} {gets} no reply either",
                "no reply either",
            )
        )
    first = f"{prober} sent {target} a ping, and got no reply."
    missed = Meaning("unanswered ping", (prober,), (target,), target)
    second = "Nodes check each other with such a probe."
    text = caption("probe", "warn", (first, second)).stating(missed)
    if helpers:
        text = caption(
            "indirect probe",
            "warn",
            (first, f"It asked {who(helpers)} to try too, which is called an indirect probe."),
            (first, "It asked others to try, with an indirect probe."),
        ).stating(missed, asked)
    return picture(steps, brief, text, opinions_figure(stage))


def _indirect_probe_rows(requests: Sequence[Report], relayed: Sequence[Report]) -> list[DiagramRow]:
    """Return one request for an indirect probe, and the ping that it caused if that was reported."""
    followed = [each for each in requests if each.peer in nodes_of(relayed[:1])] or requests
    if not followed:
        return []
    request = followed[0]
    labels = indirect_probe_labels(request.about)
    meaning = Meaning("probe request", about=request.about)
    rows = [arrows(meaning, [(request.node, request.peer)], labels, GOSSIP, request.at)]
    return rows + [_unanswered_ping(each) for each in relayed[:1]]


def _request_rows(asked: Meaning, at: int) -> list[DiagramRow]:
    """Return a mark for requests of which none is known to have arrived, or no row if none was sent."""
    if not asked.targets:
        return []
    helpers = who(asked.targets)
    labels = f"asks {helpers} to ping {asked.about}", f"asks {helpers}", "asks others", "asks"
    return [
        DiagramRow(role=GOSSIP, marks=(Remark(asked.nodes[0], labels, GOSSIP, True, asked),), at=at)
    ]


def _unanswered_ping(report: Report) -> DiagramRow:
    labels = unanswered_ping_labels(report.peer)
    link, meaning = (
        Link(report.node, report.peer, "lost"),
        Meaning("unanswered ping", about=report.peer),
    )
    return DiagramRow((link,), labels, GOSSIP, at=report.at, meaning=meaning)


def _silent_without_probe(stage: StageContext) -> StagePicture:
    if stage.is_running:
        steps = [no_report("unanswered ping", "no node has noticed yet", "not noticed yet")]
        first = "The network has split, but no node has noticed yet."
        if stage.subject:
            first = f"{stage.subject} is silent, but no node has noticed yet."
        if stage.view.is_stopped:
            steps = [no_report("unanswered ping", "no node is running")]
            first = "No node is left to notice the failure."
        text = caption("probe", "warn", (first, "A node finds out when its probe gets no reply."))
        return picture(steps, steps, text.without_report("unanswered ping"))
    return unobserved("unanswered ping", "a missed probe")


def suspect(stage: StageContext) -> StagePicture:
    suspicions = stage.reports("suspect")
    if not suspicions:
        return unobserved("opinion", "a suspicion")
    own = [each for each in suspicions if not each.peer]
    decided = marks(
        "opinion",
        own,
        lambda each: (f"suspects {each.about}", "suspects", f"◐ {each.about}"),
        "suspect",
    )
    told = gossip_rows(suspicions, _gossip_labels)
    steps = decided + told
    brief = steps[:1]
    drawn = opinion_meaning(own or suspicions, stage.subject)
    text = _suspicion_caption(stage, drawn, has_gossip=bool(own and told)).stating(drawn)
    incident = stage.incident
    if incident is not None and (incident.false_alarm or incident.is_network_wide):
        denials = stage.reports("refuted", across_return=True)
        steps += marks("denial", denials, lambda _: ("refutes it", "refutes"), "good")
        brief = [*brief, *steps[-1:]] if denials else brief
        if not incident.is_network_wide:
            steps += alive_rows(stage.reports("alive", across_return=True))
        if denials:
            accused = opinion_meaning(suspicions, stage.subject)
            denied = Meaning("denial", nodes_of(denials))
            text = _false_alarm_caption(stage, accused, denied).stating(accused, denied)
    return picture(steps, brief, text, opinions_figure(stage))


def alive_rows(reports: Sequence[Report]) -> list[DiagramRow]:
    """Return the arrows by which nodes learned that a node is alive."""

    def labels(report: Report) -> tuple[str, ...]:
        if report.peer == report.about:
            return "I am alive", "alive"
        return f"gossip: {report.about} is alive", f"{report.about} is alive", "gossip"

    return gossip_rows(reports, labels)


def _suspicion_caption(stage: StageContext, accused: Meaning, *, has_gossip: bool) -> Caption:
    """An episode keeps only each node's first suspicion, so a fault of the network names no nodes."""
    if stage.subject:
        accusers = reporters(stage, accused.nodes)
        first = f"{stage.subject} was marked as suspect by {accusers}."
        long = f"{stage.subject} didn't answer, so {accusers} marked it as suspect."
        if has_gossip:
            long = f"{first[:-1]}, and gossip spread that."
    elif stage.is_split:
        first = "Nodes marked the other side as suspect."
        long = "No ping crosses the split, so nodes marked peers beyond it as suspect."
    else:
        first = "Nodes marked a running peer as suspect."
        long = "Pings are lost or late, so nodes marked a running peer as suspect."
    return caption(
        "suspect",
        "warn",
        (long, "A suspect might only be slow, so it gets time to refute the suspicion."),
        (first, "A running suspect can refute that."),
    )


def _false_alarm_caption(stage: StageContext, accused: Meaning, denied: Meaning) -> Caption:
    accusers, deniers = who(accused.nodes), who(denied.nodes)
    if not stage.subject:
        first = f"The network is unreliable, so {accusers} marked a running node as suspect."
        second = f"{deniers} refuted a suspicion, which made it a false alarm."
        return caption(
            "suspect", "warn", (first, second), ("Running nodes became suspect.", second)
        )
    return caption(
        "suspect",
        "good",
        (f"{accusers} marked {stage.subject} as suspect, but it refuted that in time.", "It was a false alarm, so no node declared it dead."),
        (f"{stage.subject} was suspect, but it refuted that in time.", "It was a false alarm, so it is alive again."),
    )  # fmt: skip


def _gossip_labels(report: Report) -> tuple[str, ...]:
    about, state = report.about, report.kind
    return f"gossip: {about} is {state}", f"gossip: {about} {state}", f"{about} {state}", "gossip"


def dead(stage: StageContext) -> StagePicture:
    verdicts = stage.reports("dead")
    if stage.subject:  # An earlier verdict has another cause, such as a split.
        verdicts = [each for each in verdicts if each.at >= stage.record.began]
    if not verdicts:
        return unobserved("opinion", "a dead node")
    if stage.incident is not None and stage.incident.is_announced:
        return _announced_stop(stage, verdicts)
    own = [each for each in verdicts if not each.peer]
    decided = marks("opinion", own, _dead_labels, "dead")
    told = gossip_rows(verdicts, _gossip_labels)
    steps = decided + told
    text = _verdict_caption(stage, own, [each for each in verdicts if each.peer])
    return picture(steps, [*decided, *told][:2], text, opinions_figure(stage))


def _announced_stop(stage: StageContext, reports: Sequence[Report]) -> StagePicture:
    told = gossip_rows(reports, lambda each: (f"{each.about} is stopping", "stopping"))
    first = f"{stage.subject} announced by gossip that it is stopping."
    text = caption("gossip", "warn", (first, "It remains a member, and keeps its data."))
    text = text.stating(opinion_meaning(reports, stage.subject))
    return picture(told, told[:2], text, opinions_figure(stage))


def _dead_labels(report: Report) -> tuple[str, ...]:
    return f"{report.about} is dead", f"{report.about} dead", f"✕ {report.about}"


def _verdict_caption(stage: StageContext, own: Sequence[Report], told: Sequence[Report]) -> Caption:
    # An episode keeps only each node's first verdict, so a split has no count of the deciders.
    second = "A node decides by its own timeout, or learns by gossip."
    if stage.subject:
        deciders = reporters(stage, nodes_of(own or told))
        long = f"{stage.subject} didn't answer before the timeout, so {deciders} declared it dead."
        short = f"{stage.subject} didn't answer, so {deciders} declared it dead."
        if stage.has_all_reports:
            second = _how_nodes_decided(own, told)
    else:
        dead_nodes = "the other side" if stage.is_complete else "a peer"
        long = f"No reply crossed the split, so nodes declared {dead_nodes} dead."
        short = f"Nodes declared {dead_nodes} dead."
    meanings = (opinion_meaning(group, stage.subject) for group in (own, told) if group)
    return caption("gossip", "bad", (long, second), (short, second)).stating(*meanings)


def _how_nodes_decided(own: Sequence[Report], told: Sequence[Report]) -> str:
    if own and told:
        learners = counted(len(told), "other node") if len(told) > 3 else who(nodes_of(told))
        return f"{learners} learned of that by gossip."
    if told:
        return "The news reached them by gossip."
    if len(own) > 1:
        return "Their timeouts expired before gossip brought the news."
    return "It decided by its own timeout, and not by gossip."
