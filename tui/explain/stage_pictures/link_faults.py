"""The pictures of a cut link and of a slow node, which have no stages."""

from __future__ import annotations

from functools import lru_cache
from typing import Final

from cluster.observe.traces.message_wording import indirect_probe_labels, unanswered_ping_labels
from cluster.observe.view.episodes.link_faults import LinkEpisode, LinkFault, ProbeMessage
from cluster.observe.view.model import ClusterView
from cluster.util.quantities import latency
from cluster.values.members import NodeId
from tui.explain.caption.faults import cut_caption, slow_caption
from tui.explain.caption.moment import Caption
from tui.explain.meaning import Meaning
from tui.explain.stage_pictures.model import StagePicture
from tui.explain.stage_pictures.parts import GOSSIP, picture
from tui.explain.write_steps import DiagramRow, Link, Remark

_TITLES: Final = {
    "one-way cut": ("the cut from {0} to {1}", "the one-way cut"),
    "cut": ("the cut between {0} and {1}", "the cut"),
    "delay": ("pings to the slow node {0}", "the slow node"),
}


def link_fault_titles(fault: LinkFault) -> tuple[str, ...]:
    return tuple(title.format(*fault.nodes) for title in _TITLES[fault.kind])


def link_fault_picture(view: ClusterView, episode: LinkEpisode, now: int) -> StagePicture:
    """Return a probe that met the fault. Until one is traced, the picture has only the fault itself."""
    steps = _rows(episode)
    return picture(steps, steps, _caption(view, episode.fault, now))


def _caption(view: ClusterView, fault: LinkFault, now: int) -> Caption:
    if fault.kind == "delay":
        return slow_caption(view, now, fault.nodes)
    return cut_caption(*fault.nodes, is_one_way=fault.kind == "one-way cut")


@lru_cache(maxsize=4)
def _rows(episode: LinkEpisode) -> tuple[DiagramRow, ...]:
    fault, messages = episode.fault, episode.messages
    if fault.kind == "delay":
        return _slow_rows(fault.nodes[0], messages)
    if messages:
        return tuple(_probe_row(message, messages[0].target) for message in messages)
    links = [fault.nodes] if fault.kind == "one-way cut" else [fault.nodes, fault.nodes[::-1]]
    return tuple(_dropped_packets_row(*link) for link in links)


def _dropped_packets_row(source: NodeId, target: NodeId) -> DiagramRow:
    labels = "packets are dropped", "dropped", "cut"
    return DiagramRow(
        (Link(source, target, "lost"),), labels, "bad", meaning=Meaning("fault", code="cut")
    )


def _arrow(message: ProbeMessage, labels: tuple[str, ...], role: str) -> DiagramRow:
    link = Link(message.source, message.target, "arrived" if message.has_arrived else "lost")
    meaning = Meaning("message", code=message.kind)
    return DiagramRow((link,), labels, role, is_reply=message.kind == "ack", meaning=meaning)


def _probe_row(message: ProbeMessage, target: NodeId) -> DiagramRow:
    """Return one message of a probe across a cut."""
    if message.kind == "pingreq":
        row = _arrow(message, (*indirect_probe_labels(target), f"{target}?"), GOSSIP)
        return row._replace(meaning=Meaning("probe request", about=target))
    if message.kind == "ping" and not message.has_arrived:
        return _arrow(message, unanswered_ping_labels(target), "bad")
    if message.kind == "ping":
        return _arrow(message, ("ping",), GOSSIP)
    if message.source == target:
        return _arrow(message, ("reply is dropped", "reply", "ack"), "bad")
    row = _arrow(message, (f"{target} has replied", f"{target} is up", f"{target} up"), "good")
    return row._replace(meaning=Meaning("message", about=target, code=message.kind))


def _slow_rows(slow: NodeId, messages: tuple[ProbeMessage, ...]) -> tuple[DiagramRow, ...]:
    """Mark only the slow node. The reply of another node shows the usual time."""
    labels = "sends every packet late", "sends late", "slow"
    mark = Remark(slow, labels, "warn", True, Meaning("fault", code="slow"))
    rows = [DiagramRow(role="warn", marks=(mark,))]
    for message in messages:
        if message.kind == "ack":
            took = latency(message.round_trip_us)
            is_slow = message.source == slow
            role = "warn" if is_slow else "good"
            row = _arrow(message, (f"reply after {took}", f"after {took}", took), role)
            meaning = Meaning("round trip", count=message.round_trip_us)
            rows.append(row._replace(meaning=meaning, weight="notable" if is_slow else "usual"))
        elif len(messages) == 1:
            rows.append(_arrow(message, ("ping, no reply in time", "ping"), GOSSIP))
        else:
            rows.append(_arrow(message, ("ping",), GOSSIP))
    return tuple(rows)
