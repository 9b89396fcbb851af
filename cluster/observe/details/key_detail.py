"""Formats the versions and values of one key, and builds the key's history.

A dot identifies one write: n1:3 is the third write of the key that n1 coordinated.
"""

from __future__ import annotations

import re
from base64 import b64decode
from binascii import Error as Base64Error
from codecs import getincrementaldecoder
from collections.abc import Iterable
from operator import attrgetter
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from cluster.config import MS
from cluster.facts.envelope import Fact
from cluster.facts.node import HintStored, OperationFinished, ReadRepaired, SiblingsKept
from cluster.observe.details.counter_names import counter_names
from cluster.observe.traces.trace_index import TraceIndex
from cluster.observe.view.followed_key import FollowedKey
from cluster.observe.view.key_inspection import KeyCopy, KeyInspection
from cluster.observe.view.status_line import StatusLine, Tone
from cluster.observe.view.trace import Trace
from cluster.protocol.records.versions import join_contexts
from cluster.protocol.store.ring import key_hash, partition_of
from cluster.util.grammar import counted, join_spaced
from cluster.util.printable import printable_text
from cluster.values.members import NodeId
from cluster.values.replicas import Context, ReplicaJson, SiblingJson
from cluster.values.snapshot import RingTable
from cluster.values.typed_text import typed_text

_BINARY_CONTROLS: Final = re.compile("[\x00-\x08\x0b\x0c\x0e-\x1f\x7f-\x9f]")
"""The control characters other than tabs and line breaks."""


def merge_causal_contexts(copies: tuple[KeyCopy, ...]) -> Context:
    """Merge the causal contexts (version vectors) of all replicas of a key."""
    known: Context = {}
    for copy in copies:
        if copy.held is not None:
            known = join_contexts(known, copy.held.context)
    return known


def is_mergeable(held: ReplicaJson) -> bool:
    """Return whether a record is a typed value, whose concurrent versions a read merges."""
    kinds = {sibling.kind for sibling in held.siblings} - {"deleted"}
    return len(kinds) == 1 and kinds.isdisjoint(("value", "room"))


def format_context(context: Context, among: Iterable[Context] = ()) -> str:
    """Format a version vector, such as "n1:3 n1(2nd):1 n7:5". `among` has the vectors beside it."""
    names = counter_names([context, *among])
    return " ".join(f"{name}:{context[actor]}" for actor, name in names.items() if actor in context)


def value_text(sibling: SiblingJson, quote: str = '"') -> str:
    """Return a short description of a value. Text is enclosed in `quote`."""
    match sibling.kind:
        case "deleted":
            return "deleted"
        case "room" if sibling.room is not None:
            room = sibling.room
            state = "failed" if room.failed else "no state" if room.bytes < 0 else f"{room.bytes} B"
            return f"{room.behaviour}, token {room.token} of {room.node or 'no node'}, {state}"
        case _ if sibling.size and not sibling.value:  # The observer withheld the value.
            return f"{sibling.size} bytes"
        case "value" | "room":
            text = _decode_text(sibling)
            if text is None:
                return f"{sibling.size} bytes"
            ellipsis = "…" if sibling.size > len(text.encode()) else ""
            return f"{quote}{printable_text(text)}{quote}{ellipsis}"
        case kind:
            return f"{kind} {printable_text(typed_text(kind, sibling.value))}"


def _decode_text(sibling: SiblingJson) -> str | None:
    """Return the start of a value as text, or None if the value is binary."""
    try:
        start = b64decode(sibling.value)
        # A node shortens a long value by bytes, so its last character can be incomplete.
        text = getincrementaldecoder("utf-8")().decode(start, final=len(start) >= sibling.size)
    except (Base64Error, ValueError):
        return None
    return None if _BINARY_CONTROLS.search(text) else text


def key_hash_partition_and_owners(
    key: str, ring: RingTable | None
) -> tuple[int, int, tuple[NodeId, ...]]:
    """Return a key's hash, its partition, and its owners in order of preference."""
    raw = key.encode()
    if ring is None:
        return key_hash(raw), -1, ()
    partition = partition_of(raw, ring.partitions)
    return key_hash(raw), partition, tuple(ring.members[i] for i in ring.owners[partition])


def missing_values_reason(inspection: KeyInspection) -> StatusLine:
    """Say why there are no values to show for the inspected key."""
    if not inspection.key:
        return StatusLine("No key is selected yet.", "plain")
    if inspection.why_not:
        return StatusLine(inspection.why_not, "muted")
    if inspection.copies:
        return StatusLine("No node responded.", "warn")
    return StatusLine("Querying the nodes…", "plain")


def query_unavailable_reason(is_connected: bool, shows_present: bool, simulated: bool) -> str:
    """Return the reason why the nodes can't be queried now, or an empty string if they can."""
    if simulated:
        return "This view can't query simulated nodes, so it shows only where the key belongs."
    if not shows_present:
        return "Stored values are available only live, so this shows where the key belonged."
    return "" if is_connected else "No node is reachable, so this shows only where the key belongs."


# --- the history of a key ----------------------------------------------------------------------------
#
# The replicas report each value that is still stored, with its coordinator and the time of its write, but
# not when they received it. That is known only for the followed key, from the observer. The trace adds the
# sampled operations of the last seconds, with their siblings, read repairs and hints. Each time is from
# the clock of the node that reported it.

KEY_EVENTS_MAX: Final = 40
"""The number of traced facts that the history of a key keeps."""
SAME_LINE_US: Final = 300 * MS
"""Nodes that were seen with a value within this time share one line of the history."""
KEY_TARGET: Final = "key:"
"""The prefix of the click target of a key."""


class KeyEvent(Struct, frozen=True):
    """One line in the history of a key."""

    at: int
    node: NodeId
    text: str
    tone: Tone = "plain"
    dot: str = ""
    """Short identifier of the value, if this event concerns a value that is still stored."""


def key_history(
    copies: tuple[KeyCopy, ...],
    trace: Trace,
    key: str,
    now: int,
    followed: FollowedKey | None = None,
    *,
    has_master: bool = False,
) -> list[KeyEvent]:
    """Return the known events of a key up to `now`, oldest first."""
    facts = TraceIndex(trace).facts_about(key)
    lines = [_event_for_fact(fact) for fact in facts if fact.at <= now]
    by_time = attrgetter("at", "node", "dot")
    events = sorted(filter(None, lines), key=by_time)[-KEY_EVENTS_MAX:]
    contexts = [merge_causal_contexts(copies)]
    if followed is not None and followed.key == key:
        correct = followed.clocks.corrected
        copies = tuple(replace(c, held=correct(c.held)) if c.held else c for c in copies)
        contexts += [copy.held.context for copy in followed.copies.values() if copy.held]
        for sibling in _siblings_by_version(copies).values():
            events += _events_for_holders(sibling, followed, contexts)
    writes = _events_for_stored_values(copies, contexts, has_master=has_master)
    return sorted([*writes, *events], key=attrgetter("at"))


def _siblings_by_version(copies: tuple[KeyCopy, ...]) -> dict[tuple[str, int], SiblingJson]:
    return {(s.actor, s.counter): s for c in copies if c.held for s in c.held.siblings}


def _events_for_stored_values(
    copies: tuple[KeyCopy, ...], contexts: list[Context], *, has_master: bool
) -> list[KeyEvent]:
    """Return a history entry for the write of each stored value of a key. The entry also names the
    replicas on which the value has since been overwritten.

    A master gives its own version to a value that it recovers or merges, so that version doesn't
    identify the node that wrote the value.
    """
    events: list[KeyEvent] = []
    for dot, sibling in _siblings_by_version(copies).items():
        holders = [c.node for c in copies
                   if c.held and dot in {(s.actor, s.counter) for s in c.held.siblings}]  # fmt: skip
        replaced_on = [c.node for c in copies
                if c.held and c.node not in holders and c.held.context.get(dot[0], 0) >= dot[1]]  # fmt: skip
        newer = f", since replaced on {join_spaced(replaced_on)}" if replaced_on else ""
        label = format_context({sibling.actor: sibling.counter}, contexts)
        if has_master:
            text = f"{value_text(sibling)} was written, and now has version {label}{newer}"
        else:
            text = f"{sibling.replica} wrote {value_text(sibling)} as version {label}{newer}"
        tone = "muted" if replaced_on else "plain"
        events.append(KeyEvent(sibling.written_at, NodeId(sibling.replica), text, tone, label))
    return events


def _events_for_holders(
    sibling: SiblingJson, followed: FollowedKey, contexts: list[Context]
) -> list[KeyEvent]:
    """Return the times at which the observer saw a value on each node. A line with several nodes has
    the time of the last one, so that no node is listed before it had the value.
    """
    version = sibling.actor, sibling.counter
    sightings = sorted(
        (max(copy.changed_at, sibling.written_at), name)
        for name, copy in followed.copies.items()
        if copy.held and any((s.actor, s.counter) == version for s in copy.held.siblings)
    )
    events: list[KeyEvent] = []
    while sightings:
        line = [each for each in sightings if each[0] <= sightings[0][0] + SAME_LINE_US]
        sightings = sightings[len(line) :]
        text = f"{value_text(sibling)} was seen on {join_spaced([name for _, name in line])}"
        label = format_context({sibling.actor: sibling.counter}, contexts)
        events.append(KeyEvent(line[-1][0], NodeId(sibling.replica), text, dot=label))
    return events


_OUTCOMES: Final = {"ok": "saved", "not written": "refused", "maybe written": "outcome unknown"}


def _event_for_fact(fact: Fact) -> KeyEvent | None:
    """Convert a reported event into an entry of a key's history. Return None for routine events,
    such as a read that found a single value.
    """
    node, at = fact.node, fact.at
    match fact.payload:
        case OperationFinished(kind="get", siblings=siblings):
            if siblings < 2:
                return None
            return KeyEvent(at, node, f"{node} returned {siblings} siblings to a read", "warn")
        case OperationFinished(kind=kind, outcome=outcome, replicas=replicas):
            tone: Tone = "plain" if outcome in ("ok", "absent") else "warn"
            result = _OUTCOMES.get(outcome, outcome)
            request = "" if kind == "put" else f" to the {kind}"
            acknowledgements = f", acknowledged by {join_spaced(replicas)}" if replicas else ""
            text = f'{node} replied "{result}"{request}'
            return KeyEvent(at, node, text + acknowledgements, tone)
        case SiblingsKept(count=count):
            return KeyEvent(
                at, node, f"{node} keeps concurrent writes as {counted(count, 'sibling')}", "warn"
            )
        case ReadRepaired(replicas=replicas):
            return KeyEvent(
                at, node, f"{node} started read repair on {join_spaced(replicas)}", "good"
            )
        case HintStored(target=target):
            return KeyEvent(at, node, f"{node} stored a hint for {target}")
        case _:
            return None
