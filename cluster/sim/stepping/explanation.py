"""Builds the sentence that explains a step, from the events that the step caused."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable
from typing import Final

from msgspec import Struct

from cluster.sim.stepping.gate import Closure, Flight, party

_NOUNS: Final = {"ack": "an ack", "reply": "the reply", "request": "the request"}


class StepEvents(Struct):
    """What happened during one step."""

    sent: list[Flight] = []
    """The followed messages that were sent."""
    ended: list[Flight] = []
    """The messages that were delivered, dropped or lost."""
    closures: list[Closure] = []
    changes: list[tuple[str, str]] = []
    """The changes of disks and member lists, as (node, verb phrase)."""
    timers: list[str] = []
    """The labels of the timers that fired while messages were travelling."""
    results: list[str] = []
    """A clause for each operation that ended."""


def explain(action: str, events: StepEvents, otherwise: str) -> str:
    """Return one sentence with the user's action and its effects. `otherwise` is the clause to use
    if nothing happened.
    """
    timers = (f'the timer "{label}" fired meanwhile' for label in events.timers)
    clauses = [*_closed_connections(events), *timers, *_node_actions(events)]
    clauses = [*clauses, *_other_losses(events), *events.results] or [otherwise]
    effects = "; ".join(clauses) if len(clauses) > 2 else ", and ".join(clauses)
    return f"You {action}{'; ' * bool(effects)}{effects}."


def _closed_connections(events: StepEvents) -> Iterable[str]:
    for flight in events.ended:
        if flight.fate == "dropped" and flight.on_loss is not None:
            yield "the client's connection closed"
    for timed_out, how in ((False, "closed"), (True, "timed out")):
        closures = [closure for closure in events.closures if closure.timed_out == timed_out]
        links = {frozenset(closure.nodes): "-".join(closure.nodes) for closure in closures}
        lost = [f for f in events.ended if f.fate == "lost" and _was_on(f, closures)]
        noticed = _join(sorted({name for closure in closures for name in closure.noticed_by}))
        if links:
            subject = f"the {_join([*links.values()])} connection{'s' * (len(links) > 1)}"
            loss = f" and lost {_count(lost)}" if lost else ""
            yield f"{subject} {how}{loss}{f', which {noticed} noticed' * bool(noticed)}"


def _other_losses(events: StepEvents) -> Iterable[str]:
    for flight in events.ended:
        if flight.ruled:
            yield f"{flight.name} was dropped as you chose"
    followed = (f for f in events.ended if f.fate == "lost" and f.followed)
    if lost := [flight for flight in followed if not _was_on(flight, events.closures)]:
        yield f"{_count(lost)} {'were' if lost[1:] else 'was'} lost because a node is down"


def _was_on(flight: Flight, closures: list[Closure]) -> bool:
    ends = {flight.sender, flight.receiver}
    return flight.shares_connection and any(ends == set(closure.nodes) for closure in closures)


def _count(flights: list[Flight]) -> str:
    kinds = Counter(flight.kind if flight.followed else "background message" for flight in flights)
    return _join([f"{count} {kind}{'s' * (count > 1)}" for kind, count in kinds.items()])


def _node_actions(events: StepEvents) -> Iterable[str]:
    receivers: dict[tuple[str, str], list[str]] = {}
    for flight in events.sent:
        noun = _NOUNS.get(flight.kind, f"a {flight.kind}")
        receiver = party(flight.receiver)
        if owner := getattr(flight.body, "hint_for", ""):
            receiver += f" (a fallback for {owner})"
        receivers.setdefault((flight.sender, noun), []).append(receiver)
    sends = [
        (sender, f"sent {noun} to {_join(list(dict.fromkeys(names)))}")
        for (sender, noun), names in receivers.items()
    ]
    phrases: dict[str, list[str]] = {}
    for node, phrase in (*events.changes, *sends):
        phrases.setdefault(party(node), []).append(phrase)
    nodes: dict[str, list[str]] = {}
    for node, done in phrases.items():
        nodes.setdefault(_join(done), []).append(node)
    return [f"{_join(names)} {phrase}" for phrase, names in nodes.items()]


def _join(items: list[str]) -> str:
    return " and ".join(filter(None, (", ".join(items[:-1]), *items[-1:])))
