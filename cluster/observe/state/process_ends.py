"""Decides which named processes have ended, and how, from the observations about each process.

A process is only said to have exited if a message or the end of its node proves it. A name that
merely disappears from the polls is reported as that.

A process can trap any signal other than `:kill`, so such a signal is mentioned, but proves no exit. If
`:global` resolves a conflict on the process's own node, only the exit reason `:killed` is visible.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final, Literal, NamedTuple

from cluster.observe.view.application import ProcessLife, ProcessName, TrackedMessage
from cluster.observe.view.model import ClusterView, NodeView
from cluster.util.grammar import joined
from cluster.util.memo import IdentityCache
from cluster.values.members import NodeId

KILL: Final = ":kill"
EndKind = Literal["killed", "exited", "node-stopped", "unregistered"]


class ProcessEnd(NamedTuple):
    life: ProcessLife
    at: int
    how: EndKind
    reason: str = ""
    """The tag of the exit reason, if a message reported it."""
    signal: TrackedMessage | None = None
    """The exit signal that reached the process before it ended."""
    restarted_on: tuple[NodeId, ...] = ()
    """The nodes on which the name was registered again later."""

    @property
    def is_normal(self) -> bool:
        return self.reason == ":normal" and self.signal is None

    @property
    def verb(self) -> str:
        if self.how == "killed" or self.reason == ":killed":
            return "killed"
        return "gone" if self.how == "unregistered" else "ended"

    @property
    def signal_sender(self) -> str:
        if self.signal is None:
            return ""
        return self.signal.message.library or self.signal.message.sender.label


def is_responding(node: NodeView | None) -> bool:
    return node is not None and node.connected and not node.cannot_respond


def _end_of(life: ProcessLife, node_responds: bool) -> ProcessEnd | None:
    signal = life.exit_signal
    if signal is not None and signal.delivery in ("held", "lost"):
        signal = None
    signalled_at = max(signal.message.at, signal.released_at) if signal else 0
    if life.exit_report is not None:
        report = life.exit_report.message
        if signalled_at > report.at:
            signal = None
        is_killed = signal is not None and signal.message.tag == KILL and report.tag == ":killed"
        return ProcessEnd(life, report.at, "killed" if is_killed else "exited", report.tag, signal)
    if signal is not None and signal.message.tag == KILL:
        return ProcessEnd(life, signalled_at, "killed", signal=signal)
    left_earlier = not life.is_hidden and 0 < life.unlisted_at < life.node_stopped_at
    if life.node_stopped_at and not left_earlier:
        return ProcessEnd(life, life.node_stopped_at, "node-stopped")
    if life.unlisted_at and (node_responds or not life.is_hidden):
        return ProcessEnd(life, max(life.unlisted_at, signalled_at), "unregistered", signal=signal)
    return None


_ENDS: Final = IdentityCache[tuple[ProcessEnd, ...]](4)


def process_ends(view: ClusterView, lives: Sequence[ProcessLife]) -> tuple[ProcessEnd, ...]:
    """Return the ends of these processes, with unexplained and then normal ends last."""
    responding = frozenset(name for name, node in view.nodes.items() if is_responding(node))
    return _ENDS.get(lives, responding, lambda: _find_ends(lives, responding))


def _find_ends(
    lives: Sequence[ProcessLife], responding: frozenset[NodeId]
) -> tuple[ProcessEnd, ...]:
    starts: dict[ProcessName, list[ProcessLife]] = {}
    for life in sorted(lives, key=lambda each: each.registered_at):
        if not life.is_duplicate:
            starts.setdefault(life.name, []).append(life)
    ends: list[ProcessEnd] = []
    for life in lives:
        end = _end_of(life, life.process.node in responding)
        if end is None:
            continue
        for later in starts.get(life.name, ()):
            if later is not life and later.registered_at >= end.at:
                end = end._replace(restarted_on=(later.process.node,))
                break
        ends.append(end)
    ends.sort(key=lambda e: (e.is_normal, e.how == "unregistered", not e.signal, e.life.name, e.at))
    return tuple(ends)


def ends_since(view: ClusterView, began: int) -> list[ProcessEnd]:
    return [end for end in process_ends(view, view.application.lives) if end.at >= began]


def ends_during_loss(view: ClusterView) -> list[ProcessEnd]:
    """Return the processes that ended in the latest fault that lost writes."""
    loss = view.application.loss
    if loss is None:
        return []
    return [end for end in process_ends(view, loss.lives) if end.at >= loss.began]


def short_node_name(node: NodeId) -> NodeId:
    """Return a node's name without its host, which all nodes of `mix` share."""
    return NodeId(node.partition("@")[0])


def summarize_end(end: ProcessEnd) -> str:
    """Return a clause such as ":global killed :cart on n3"."""
    subject = f"{end.life.process.name} on {short_node_name(end.life.process.node)}"
    match end.how:
        case "killed":
            return f"{end.signal_sender} killed {subject}"
        case "exited":
            return f"{subject} exited with {end.reason}" if end.reason else f"{subject} exited"
        case "node-stopped":
            return f"{subject} ended with its node"
        case "unregistered":
            return f"{subject} lost its name"


def end_variants(end: ProcessEnd) -> list[str]:
    """Return the descriptions of the end of a process, longest first."""
    brief, process = summarize_end(end), end.life.process
    variants = [describe_end(end)]
    if end.signal is not None and end.how != "killed":
        signal = f"exit {end.signal.message.tag}"
        variants.append(f"{brief} after {signal} from {end.signal_sender}")
        variants.append(f"{process.name} on {short_node_name(process.node)} got {signal}")
    return [*variants, brief]


def describe_end(end: ProcessEnd) -> str:
    """Return all that was observed about the end of a process, as sentences."""
    text = summarize_end(end)
    if end.signal is not None:
        signal = end.signal.message
        what = f"exit {signal.tag or 'signal'}"
        node = short_node_name(signal.sender.node)
        if end.how == "killed":
            text += f", with {what} from {node}"
        else:
            text += f" after {what} from {end.signal_sender} on {node}"
    text += "."
    if end.how == "unregistered":
        text += " Its exit wasn't observed."
    if end.restarted_on:
        text += f" It restarted on {joined([short_node_name(n) for n in end.restarted_on])}."
    return text


def summarize_loss(view: ClusterView) -> str:
    """Return a clause about the processes that ended when writes were lost, or an empty string."""
    ends = [end for end in ends_during_loss(view) if not end.is_normal]
    if len(ends) > 1:
        return f"meanwhile, {len(ends):,} named processes ended or lost their names"
    return f"meanwhile, {summarize_end(ends[0])}" if ends else ""
