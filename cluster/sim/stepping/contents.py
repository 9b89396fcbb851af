"""The kind of each message, and its content in words."""

from __future__ import annotations

from typing import Final

from cluster.protocol import messages as m
from cluster.protocol.records.crdt import CounterAdd, LwwSet, SetAdd, SetRemove, Update
from cluster.protocol.records.merged_values import merged_value, readable_values
from cluster.protocol.records.versions import Versions, node_of_actor
from cluster.sim.stepping.steps import MessageKind
from cluster.values.key_names import format_key, name_of_key
from cluster.values.key_requests import RequestVerb
from cluster.values.members import MemberState
from cluster.values.replicas import TOMBSTONE
from cluster.values.typed_text import subtotals_text

_KINDS: Final[dict[type, MessageKind]] = {
    m.Forward: "forward", m.Relay: "forward", m.Forwarded: "result", m.Relayed: "result",
    m.Accept: "write", m.ReplicaWritten: "ack", m.Accepted: "ack", m.ReplicaRead: "read",
    m.ReplicaValue: "value", m.Ping: "ping", m.Ack: "ping-ack", m.PingReq: "ping-req", m.Nack: "nack",
    m.Heartbeat: "heartbeat", m.HeartbeatAck: "heartbeat-ack", m.VoteRequest: "vote-request",
    m.Vote: "vote", m.Gossip: "gossip",
}  # fmt: skip


def message_kind(body: object) -> MessageKind:
    """Return the kind of a message between nodes."""
    if isinstance(body, m.ReplicaWrite):  # A repair has the number 0, and a hint a negative one.
        return "write" if body.number > 0 else "hint" if body.number else "repair"
    return _KINDS.get(type(body), "other")


def message_key(body: object) -> bytes:
    """Return the key that a message names, or no bytes. A response doesn't name its key."""
    return getattr(getattr(body, "request", body), "key", b"")


def display_values(versions: Versions) -> tuple[str, ...]:
    """Return the values of a key for display, one for each sibling."""
    return tuple(format_key(value) or '""' for value in readable_values(versions))


def stored_values(versions: Versions) -> tuple[str, ...]:
    """Return the values of a key followed by its tombstone, which a read doesn't return."""
    has_tombstone = any(each.value is None for each in versions.siblings)
    return display_values(versions) + (TOMBSTONE,) * has_tombstone


def format_subtotals(versions: Versions) -> str:
    """Return the subtotals of a counter, or an empty string for any other value."""
    merged = merged_value(versions)
    return subtotals_text(merged.subtotals) if merged is not None and merged.subtotals else ""


def format_values(versions: Versions) -> str:
    return " | ".join(display_values(versions)) or "no value"


def format_stored(versions: Versions) -> str:
    return " | ".join(stored_values(versions)) or "no value"


def format_version_vector(versions: Versions) -> str:
    entries = (f"{node_of_actor(actor)}:{count}" for actor, count in versions.context.items())
    return " ".join(sorted(entries)) or "none"


def format_state(state: MemberState) -> str:
    """Return a member's state as an adjective."""
    return "departed" if state is MemberState.LEFT else state.label


def join_words(items: list[str]) -> str:
    """Join items as in "a, b and c". A comma precedes the last item if an item is itself a list."""
    last = ", and " if any(" and " in item for item in items) else " and "
    return last.join(filter(None, (", ".join(items[:-1]), *items[-1:])))


def message_label(kind: MessageKind, body: object, *, answers_write: bool = False) -> str:
    """Return the label of a message, in the words of the dashboard's other diagrams."""
    content = getattr(body, "request", getattr(body, "response", body))
    match content:
        case m.PutRequest(_, value) if kind == "forward":
            return f"forward {format_key(value)}"
        case m.Refusal(error=error) if answers_write:
            return f"refused ({error})"
        case m.ReplicaWrite(hint_for=owner) if owner:
            return f"hint {format_stored(content.versions)} for {owner}"
        case m.ReplicaWrite() | m.Accept():
            return f"{kind} {format_stored(content.versions)}"
        case _:
            summary = summarize_message(body)
    if not summary:
        return kind
    if kind in ("request", "reply"):
        return summary
    return f"{kind}: {summary}" if kind in ("forward", "result") else f"{kind} {summary}"


def summarize_message(body: object) -> str:
    """Return the main content of a message, request or response in a few words."""
    match body:
        case m.Forward(_, inner) | m.Relay(_, inner) | m.Forwarded(_, inner) | m.Relayed(_, inner):
            return summarize_message(inner)
        case m.PutRequest(key, value):
            return f"put {name_of_key(key).label} = {format_key(value)}"
        case m.GetRequest(key) | m.DeleteRequest(key):
            verb = "get" if isinstance(body, m.GetRequest) else "delete"
            return f"{verb} {name_of_key(key).label}"
        case m.UpdateRequest(key, update):
            return _update_label(name_of_key(key).label, update)
        case m.ReplicaRead():
            return name_of_key(body.key).label
        case m.ReplicaValue():
            return format_stored(body.versions) if body.versions.siblings else "(none)"
        case m.ReadResponse():
            return (
                f"got {format_values(body.versions)}"
                if display_values(body.versions)
                else "not found"
            )
        case m.WriteResponse():
            return "saved" if body.outcome == "ok" else "unknown"
        case m.Refusal():
            return f"failed ({body.error})"
        case m.ReplicaWritten() | m.Accepted():
            return "(rejected)" if body.refused else ""
        case m.PingReq() | m.Nack():
            return f"for {body.target}"
        case _:
            return ""


def _update_label(key: str, update: Update) -> str:
    verb: RequestVerb
    match update:
        case CounterAdd(value):
            verb = "increment"
        case SetAdd((value,)):
            verb = "insert"
        case SetRemove((value,)):
            verb = "remove"
        case LwwSet(value):
            verb = "lww"
        case _:
            return f"update {key}"
    return f"{verb} {key} {format_key(str(value).encode())}"


def message_fields(body: object) -> tuple[tuple[str, str], ...]:
    """Return the fields of a message that matter to a reader, as (name, value)."""
    body = getattr(body, "request", getattr(body, "response", body))
    versions, outcome = getattr(body, "versions", None), getattr(body, "outcome", "")
    fields = {
        "key": name_of_key(message_key(body)).label,
        "value": format_stored(versions) if versions else format_key(getattr(body, "value", b"")),
        "subtotals": format_subtotals(versions) if versions else "",
        "version": format_version_vector(versions) if versions else "",
        "hint for": getattr(body, "hint_for", ""),
        "term": str(getattr(body, "term", "")),
        "round": str(getattr(body, "round", "")),
        "probe of": getattr(body, "target", ""),
        "outcome": {"ok": "saved", "maybe written": "unknown"}.get(outcome, outcome),
        "acks from" if outcome else "read from": ", ".join(getattr(body, "replicas", ())),
        "error": getattr(body, "refused", "") or getattr(body, "detail", ""),
    }
    if isinstance(body, m.PutRequest | m.DeleteRequest):
        fields["replaces"] = format_version_vector(Versions(body.context, ()))
    return tuple((name, value) for name, value in fields.items() if value)
