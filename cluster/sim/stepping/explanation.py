"""Builds the sentence that explains a step, from the events that the step caused."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable
from typing import Final

from msgspec import Struct

from cluster.sim.stepping.contents import join_words
from cluster.sim.stepping.gate import (
    ClosedConnection,
    SentMessage,
    endpoint_label,
    message_kind_label,
)

_SENDS: Final = {
    "ack": "sent an ack", "reply": "sent the reply", "request": "sent the request",
    "forward": "forwarded the request", "result": "returned the result", "value": "sent its value",
}  # fmt: skip


class StepEvents(Struct):
    """What happened during one step."""

    sent: list[SentMessage] = []
    """The followed messages that were sent."""
    ended: list[SentMessage] = []
    """The messages that were delivered, dropped or lost."""
    closures: list[ClosedConnection] = []
    changes: list[tuple[str, str]] = []
    """The changes of disks and member lists, as (node, verb phrase)."""
    timers: list[str] = []
    """The labels of the timers that fired while messages were travelling."""
    results: list[str] = []
    """A clause for each operation that ended."""
    down: set[str] = set()
    """The nodes that are down at the end of the step."""


def explain_step(action: str, events: StepEvents, no_effect_text: str) -> str:
    """Return one sentence with the user's action and its effects. `no_effect_text` is the clause to use
    if nothing happened.
    """
    timers = (f"the {label} expired meanwhile" for label in events.timers)
    clauses = [*_describe_closed_connections(events), *timers, *_describe_node_actions(events)]
    clauses = [*clauses, *_describe_dropped_messages(events), *events.results] or [no_effect_text]
    is_simple = len(clauses) <= 2 and not any(", and " in clause for clause in clauses)
    effects = (", and " if is_simple else "; ").join(clauses)
    return f"You {action}{'; ' * bool(effects)}{effects}."


def _describe_closed_connections(events: StepEvents) -> Iterable[str]:
    for flight in events.ended:
        if flight.fate == "dropped" and flight.on_loss is not None:
            yield "the client's connection closed"
    for timed_out, how in ((False, "closed"), (True, "timed out")):
        closures = [closure for closure in events.closures if closure.timed_out == timed_out]
        links = {frozenset(closure.nodes): "-".join(closure.nodes) for closure in closures}
        lost = [
            f for f in events.ended if f.fate == "lost" and _was_on_closed_connection(f, closures)
        ]
        noticed = join_words(sorted({name for closure in closures for name in closure.noticed_by}))
        if links:
            subject = f"the {join_words([*links.values()])} connection{'s' * (len(links) > 1)}"
            yield f"{subject} {how}{f', which {noticed} noticed' * bool(noticed)}"
            if lost:
                yield f"{_describe_lost_messages(lost)} with {'them' if len(links) > 1 else 'it'}"


def _describe_dropped_messages(events: StepEvents) -> Iterable[str]:
    for flight in events.ended:
        if flight.ruled:
            yield f"{flight.description} was dropped as you chose"
    followed = (f for f in events.ended if f.fate == "lost" and f.followed)
    if lost := [
        flight for flight in followed if not _was_on_closed_connection(flight, events.closures)
    ]:
        down = sorted({end for f in lost for end in (f.sender, f.receiver)} & events.down)
        reason = (
            f"{join_words(down)} {'are' if down[1:] else 'is'} down" if down else "a node restarted"
        )
        yield f"{_describe_lost_messages(lost)} because {reason}"


def _was_on_closed_connection(message: SentMessage, closures: list[ClosedConnection]) -> bool:
    ends = {message.sender, message.receiver}
    return message.uses_peer_tcp and any(ends == set(closure.nodes) for closure in closures)


def _describe_lost_messages(messages: list[SentMessage]) -> str:
    kinds = Counter(
        message_kind_label(f.kind) if f.followed else "background message" for f in messages
    )
    counts = join_words([f"{count} {kind}{'s' * (count > 1)}" for kind, count in kinds.items()])
    return f"{counts.replace('replys', 'replies')} {'were' if messages[1:] else 'was'} lost"


def _describe_node_actions(events: StepEvents) -> Iterable[str]:
    receivers: dict[tuple[str, str], list[str]] = {}
    for flight in events.sent:
        verb = _SENDS.get(flight.kind, f"sent a {message_kind_label(flight.kind)}")
        receiver = endpoint_label(flight.receiver)
        if owner := getattr(flight.body, "hint_for", ""):
            receiver += f" (a fallback for {owner})"
        receivers.setdefault((flight.sender, verb), []).append(receiver)
    sends = [
        (sender, f"{verb} to {join_words(list(dict.fromkeys(names)))}")
        for (sender, verb), names in receivers.items()
    ]
    phrases: dict[str, list[str]] = {}
    for node, phrase in (*events.changes, *sends):
        phrases.setdefault(endpoint_label(node), []).append(phrase)
    nodes: dict[str, list[str]] = {}
    for node, done in phrases.items():
        nodes.setdefault(join_words(done), []).append(node)
    return [f"{join_words(names)} {phrase}" for phrase, names in nodes.items()]
