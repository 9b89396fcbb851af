"""The pictures of a failure's detection: Silent, Suspect and Dead."""

from __future__ import annotations

from collections.abc import Sequence

from tui.status.details.caption.moment import Caption, caption
from tui.status.details.pictures.model import Stage, StagePicture
from tui.status.details.pictures.parts import (
    GOSSIP,
    arrows,
    gossip_rows,
    marks,
    nodes_of,
    note,
    opinions_figure,
    picture,
    unobserved,
    who,
)
from tui.status.details.write_steps import Link, Step
from tui.view.episodes.model import Report
from tui.view.format import counted, singular_or_plural


def silent(stage: Stage) -> StagePicture:
    """Draw the first missed probe with its indirect probes, and count the other nodes' misses."""
    misses = stage.reports("missed probe")
    if not misses:
        return _silent_without_probe(stage)
    miss = misses[0]
    prober, target = miss.node, miss.peer
    ping = _unanswered_ping(miss)
    requests = [each for each in stage.reports("asked") if each.node == prober]
    helpers = sorted(each.peer for each in requests)
    relayed = [each for each in stage.reports("relayed probe") if each.node in helpers]
    steps = [ping, *_indirect_probe_rows(requests, relayed)]
    in_time = stage.reports_until_end("missed probe")
    unanswered = [
        each for each in (*relayed[1:], *in_time) if each.node != prober and each.peer == target
    ]
    if others := nodes_of(each for each in unanswered if each.node not in nodes_of(relayed[:1])):
        gets = singular_or_plural(others, "gets", "get")
        steps.append(
            note(
                f"{who(others)} {gets} no reply from {target} either",
                f"{who(others)} {gets} no reply either",
            )
        )
    first = f"{prober} sent {target} a ping, and got no reply."
    text = caption("probe", "warn", (first, "Nodes check each other with such a probe."))
    if helpers:
        text = caption(
            "indirect probe",
            "warn",
            (first, f"It asked {who(helpers)} to try too, which is called an indirect probe."),
            (first, "It asked others to try, with an indirect probe."),
        )
    return picture(steps, [ping], text, opinions_figure(stage))


def _indirect_probe_rows(requests: Sequence[Report], relayed: Sequence[Report]) -> list[Step]:
    """Return one request for an indirect probe, and the ping that it caused if that was reported."""
    followed = [each for each in requests if each.peer in nodes_of(relayed[:1])] or requests
    if not followed:
        return []
    request = followed[0]
    label = f"ping {request.about} for me"
    rows = [arrows([(request.node, request.peer)], (label,), GOSSIP, request.at)]
    return rows + [_unanswered_ping(each) for each in relayed[:1]]


def _unanswered_ping(report: Report) -> Step:
    labels = f"ping {report.peer}, no reply", f"ping {report.peer}"
    return Step((Link(report.node, report.peer, "lost"),), labels, GOSSIP, at=report.at)


def _silent_without_probe(stage: Stage) -> StagePicture:
    if stage.is_running:
        steps = [note("no node has noticed yet")]
        first = "The network has split, but no node has noticed yet."
        if stage.subject:
            first = f"{stage.subject} is silent, but no node has noticed yet."
        text = caption("probe", "warn", (first, "A node finds out when its probe gets no reply."))
        return picture(steps, steps, text)
    return unobserved("a missed probe")


def suspect(stage: Stage) -> StagePicture:
    suspicions = stage.reports_until_end("suspect")
    if not suspicions:
        return unobserved("a suspicion")
    own = [each for each in suspicions if not each.peer]
    decided = marks(
        own, lambda each: (f"suspects {each.about}", "suspects", f"◐ {each.about}"), "suspect"
    )
    told = gossip_rows(suspicions, lambda each: _gossip_labels(stage, each, "suspect"))
    steps = decided + told
    brief = steps[:1]
    text = _suspicion_caption(stage, suspicions)
    incident = stage.incident
    if incident is not None and (incident.false_alarm or incident.is_network_wide):
        denials = stage.episode.reports_of("refuted")
        steps += marks(denials, lambda _: ("denies it", "denies"), "good")
        brief = [*brief, *steps[-1:]] if denials else brief
        if not incident.is_network_wide:
            steps += alive_rows(stage.episode.reports_of("alive"))
        text = _false_alarm_caption(stage, suspicions, denials) if denials else text
    return picture(steps, brief, text, opinions_figure(stage))


def alive_rows(reports: Sequence[Report]) -> list[Step]:
    """Return the arrows by which nodes learned that a node is alive."""

    def labels(report: Report) -> tuple[str, ...]:
        if report.peer == report.about:
            return ("I am alive",)
        return f"gossip: {report.about} is alive", f"{report.about} is alive"

    return gossip_rows(reports, labels)


def _suspicion_caption(stage: Stage, suspicions: Sequence[Report]) -> Caption:
    accusers = who(nodes_of(suspicions))
    if stage.subject:
        first = f"{accusers} marked {stage.subject} as suspect."
        long = f"{stage.subject} didn't answer pings, so {accusers} marked it as suspect."
    elif stage.is_split:
        first = f"{accusers} marked the other side as suspect."
        long = f"No ping crosses the split, so {first}"
    else:
        first = f"{accusers} marked a running node as suspect."
        long = f"Pings are lost or late, so {first}"
    return caption(
        "suspect",
        "warn",
        (long, "A suspect might only be slow, so it gets time to deny the suspicion."),
        (first, "A suspect might only be slow, so it can deny it."),
    )


def _false_alarm_caption(
    stage: Stage, suspicions: Sequence[Report], denials: Sequence[Report]
) -> Caption:
    accusers, deniers = who(nodes_of(suspicions)), who(nodes_of(denials))
    if not stage.subject:
        first = f"The network is unreliable, so {accusers} marked a running node as suspect."
        second = f"{deniers} denied a suspicion, which made it a false alarm."
        return caption(
            "suspect", "warn", (first, second), ("Running nodes became suspect.", second)
        )
    return caption(
        "suspect",
        "good",
        (f"{accusers} marked {stage.subject} as suspect, but it denied that in time.", "It was a false alarm, so no node declared it dead."),
        (f"{stage.subject} was suspect, but it denied that in time.", "It was a false alarm, so it is alive again."),
    )  # fmt: skip


def _gossip_labels(stage: Stage, report: Report, state: str) -> tuple[str, ...]:
    labels = f"gossip: {report.about} is {state}", f"gossip: {report.about} {state}"
    # The wall of a split can leave no room beside an arrow.
    return (*labels, "gossip") if stage.is_split else labels


def dead(stage: Stage) -> StagePicture:
    verdicts = stage.reports_until_end("dead")
    if not verdicts:
        return unobserved("a dead node")
    own = [each for each in verdicts if not each.peer]
    decided = marks(own, lambda each: (f"{each.about} is dead", f"{each.about} dead", f"✕ {each.about}"), "dead")  # fmt: skip
    if stage.is_split:
        decided = marks(
            own,
            lambda each: (
                "other side is dead",
                "others dead",
                f"{each.about} dead",
                f"✕ {each.about}",
            ),
            "dead",
        )
    told = gossip_rows(verdicts, lambda each: _gossip_labels(stage, each, "dead"))
    steps = decided + told
    text = _verdict_caption(stage, own, [each for each in verdicts if each.peer])
    return picture(steps, [*decided, *told][:2], text, opinions_figure(stage))


def _verdict_caption(stage: Stage, own: Sequence[Report], told: Sequence[Report]) -> Caption:
    deciders = who(nodes_of(own or told))
    if stage.subject:
        long = f"{stage.subject} didn't answer before the timeout, so {deciders} declared it dead."
        short = f"{stage.subject} didn't answer, so {deciders} declared it dead."
    else:
        long = f"No reply crossed the split, so {deciders} declared the other side dead."
        short = f"{deciders} declared the other side dead."
    if own and told:
        learners = counted(len(told), "other node") if len(told) > 3 else who(nodes_of(told))
        second = f"{learners} learned of that by gossip."
    elif told:
        second = "The news reached them by gossip."
    elif len(own) > 1:
        second = "Each node decided by itself, without any gossip."
    else:
        second = "It decided by itself, without any gossip."
    return caption("gossip", "bad", (long, second), (short, second))
