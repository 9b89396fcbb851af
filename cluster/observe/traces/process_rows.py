"""Converts an application's messages and process events to the rows of a sequence diagram."""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from msgspec.structs import replace

from cluster.facts.envelope import Fact
from cluster.facts.observer import MessagesObserved
from cluster.observe.state.process_ends import ProcessEnd, short_node_name
from cluster.observe.traces.sequence_row import RowKind, RowShape, SequenceRow
from cluster.observe.view.application import TrackedMessage
from cluster.util.quantities import duration, format_bytes, latency
from cluster.values.members import NodeId
from cluster.values.observer.process_messages import AUDIT, MessageKind, ProcessMessage

MessageText = Callable[[ProcessMessage], str]
"""Returns a message's content, with its values if the viewer may see them."""
_CLIPPED_WIDTHS: Final = (64, 48, 36, 28, 20)


def kind_label(kind: MessageKind) -> str:
    return "DOWN" if kind == "down" else kind


def note_row(
    at: int, node: NodeId, labels: tuple[str, ...], role: str, shape: RowShape = "note"
) -> SequenceRow:
    """Return a chip on a node's lifeline."""
    return SequenceRow(_fact(at, node), shape, node, node, labels, role, topic="", explanation=())


def _fact(at: int, node: NodeId, *messages: ProcessMessage) -> Fact:
    """Return a fact for one row, because the reported facts are batches with a common time."""
    return Fact(node, epoch=0, seq=0, at=at, hlc=at, payload=MessagesObserved(messages))


def message_row(tracked: TrackedMessage, text_of: MessageText) -> SequenceRow:
    message = tracked.message
    outcomes = _outcome_labels(tracked)
    labels = _content_labels(message, text_of(message))
    if outcomes:
        labels = [f"{label} ({outcome})" for label in labels for outcome in outcomes]
        labels.append(outcomes[-1])
    return SequenceRow(
        _fact(message.at, message.sender.node, message),
        "reply" if message.kind in ("reply", "down") else "request",
        message.sender.node,
        message.receiver.node,
        labels=tuple(labels),
        role=_role(tracked),
        topic=f"{kind_label(message.kind)} {message.tag}".strip(),
        explanation=_explain(tracked, text_of(message)),
        lost=tracked.delivery == "lost",
        in_flight=tracked.delivery == "held",
        kind=_row_kind(tracked),
    )


def exchange_rows(
    tracked: TrackedMessage, reply: TrackedMessage | None, text_of: MessageText
) -> list[SequenceRow]:
    """Return the rows of a message and of its reply.

    A reply is amber if it arrives after its call was reported as unanswered.
    """
    if reply is not None and _ended_without_reply(tracked, reply):
        tracked = replace(tracked, answer="unanswered", reply_id=0)
    rows = [message_row(tracked, text_of)]
    if reply is not None:
        row = message_row(reply, text_of)
        if tracked.abandoned_at and reply.message.kind == "reply" and not reply.problem:
            row = replace(row, role="warn", kind="delayed message")
        rows.append(row)
    return rows


def _ended_without_reply(call: TrackedMessage, response: TrackedMessage) -> bool:
    if not call.abandoned_at:
        return False
    if response.message.kind == "down" and call.answer == "unanswered":
        return True
    return response.delivery in ("held", "lost")


def _content_labels(message: ProcessMessage, text: str) -> list[str]:
    kind = kind_label(message.kind)
    contents = [text, *(f"{text[:width]}…" for width in _CLIPPED_WIDTHS if len(text) > width + 1)]
    brief = message.tag or kind
    if message.kind == "reply":
        if not message.tag:
            contents = [f"{kind} {content}".strip() for content in contents]
        return [*contents, brief]
    has_ended = message.kind == "down" or message.linked
    name = message.sender.name if has_ended else message.receiver.name
    if message.kind == "exit" and not has_ended:
        name = ""  # After the word "exit", a name would read as the reason.
    lead = kind
    if message.library == AUDIT:
        lead = f"{AUDIT} {kind}"
    elif message.library and message.kind in ("send", "cast"):
        lead, name = message.library, ""
    forms = [(lead, name, content) for content in contents]
    forms += [(lead, content) for content in contents]
    forms += [(lead, name, message.tag), (lead, message.tag), (brief,), (lead,), (kind,)]
    return list(dict.fromkeys(" ".join(filter(None, form)) for form in forms))


def _outcome_labels(tracked: TrackedMessage) -> tuple[str, ...]:
    message = tracked.message
    states: tuple[str, ...] = ()
    if tracked.delivery == "late":
        states = (f"{duration(tracked.released_at - message.at)} late", "late")
    elif tracked.delivery != "delivered":
        states = (tracked.delivery,)
    if tracked.answer == "unanswered" and not tracked.reply_id:
        if states:
            return (f"{states[0]}, no reply", *states)
        return (f"no reply in {duration(tracked.abandoned_at - message.at)}", "no reply")
    if states:
        return states
    if tracked.answer == "unknown":
        return ("reply not decoded", "sampled")
    if tracked.answer == "unseen":
        return ("reply not visible", "reply?")
    if tracked.answer == "waiting":
        return ("waiting",)
    if message.kind == "reply" and message.call_id:
        return (latency(message.latency_us),)
    return ()


def _row_kind(tracked: TrackedMessage) -> RowKind:
    if tracked.problem:
        return "delayed message"
    if tracked.message.kind in ("exit", "down") and tracked.message.tag != ":normal":
        return "abnormal exit"
    return "plain"


def _role(tracked: TrackedMessage) -> str:
    message = tracked.message
    if tracked.problem:
        return "warn"
    if message.kind in ("exit", "down"):
        return "bad" if _row_kind(tracked) == "abnormal exit" else "muted"
    if message.kind == "reply":
        return "good"
    return "gossip" if message.library else "accent"


def _explain(tracked: TrackedMessage, text: str) -> tuple[str, ...]:
    message = tracked.message
    sender = f"{message.sender.label} on {short_node_name(message.sender.node)}"
    receiver = f"{message.receiver.label} on {short_node_name(message.receiver.node)}"
    sentences: list[str] = []
    delay = duration(tracked.released_at - message.at)
    if tracked.delivery == "held":
        sentences.append("A fault is holding it back.")
    elif tracked.delivery == "late":
        sentences.append(f"Held for {delay}, and then delivered.")
    elif tracked.delivery == "lost":
        sentences.append(f"Lost with its connection after {delay}.")
    if tracked.abandoned_at:
        sentences.append(f"No reply in {duration(tracked.abandoned_at - message.at)}.")
    elif tracked.answer == "unseen":
        sentences.append("A process on the caller's own node replied, or the caller gave up.")
    sentences.append(f"From {sender} to {receiver}, {format_bytes(message.size)}: {text}")
    return tuple(sentences)


def end_row(end: ProcessEnd) -> SequenceRow:
    process = end.life.process
    match end.how:
        case "killed":
            what = f"killed by {end.signal_sender}"
        case "exited":
            what = f"exits with {end.reason}" if end.reason else "exits"
        case "node-stopped":
            what = "ends with its node"
        case "unregistered":
            what = "loses its name"
    labels = (f"{process.name} {what}", what, end.verb)
    if end.is_normal:
        return note_row(end.at, process.node, labels, "muted")
    return note_row(end.at, process.node, labels, "bad", "decision")
