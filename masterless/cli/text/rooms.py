"""Text and JSON output of `rooms` and `room`, and detection of duplicate room instances.

The node that receives `GET /rooms` queries every other node. The nodes respond at slightly
different times, so a room that is moving can appear on two nodes. Before reporting a duplicate, a
caller must repeat the request and keep only the rooms that `find_duplicate_rooms` returns both times.
"""

from __future__ import annotations

import json
from collections.abc import Sequence
from typing import Any

import msgspec
from msgspec import Struct

from cluster.observe.wording.layout import format_table
from cluster.runtime.http_api.routes_rooms import FencingTokenJson, RoomJson, RoomListJson
from cluster.util.grammar import counted, joined, with_verb
from cluster.util.input_limits import parse_json
from cluster.util.undecodable import UNDECODABLE
from cluster.values.members import NodeId
from cluster.values.room_jobs import escape_unprintable
from cluster.values.rooms import DIVERGED

LISTED_ROOMS_MAX = 3
"""Maximum number of room names to list in the summary. For more rooms, the summary gives a count.
"""

_decoder = msgspec.json.Decoder(RoomListJson)


class NodeRooms(Struct, frozen=True):
    """Room counts and resource usage of one node."""

    node: str
    rooms: int
    serving: int
    starting: int
    moving: int
    failed: int
    queued: int
    """Total number of messages in the mailboxes of the node's rooms."""
    longest: int
    """Number of messages in the fullest mailbox."""
    bytes: int
    """Total size of the state of the node's rooms, in bytes."""


class RoomsReport(Struct, frozen=True):
    """The output of `rooms --json`. Scripts depend on its field names."""

    sentence: str
    """One-line summary for display."""
    fine: bool
    """Whether every node responded and no room is duplicated, failed, blocked or unable to run."""
    names: int
    """Number of distinct open rooms."""
    twice: list[str]
    """Rooms that two processes are serving at the same time."""
    failed: list[str]
    """Rooms that their supervisor stopped restarting, or that have diverged. They stay failed until
    a client opens or resolves them.
    """
    blocked: list[str]
    """Rooms that cannot acknowledge changes, because their node cannot reach enough replicas."""
    silent: list[str]
    """Nodes that did not respond. Their rooms are missing from the report."""
    unasked: list[str]
    """Nodes that were not queried because they are marked as dead. If such a node is only
    partitioned, it might be running second instances of the listed rooms.
    """
    removed: list[str]
    """Nodes that were not queried because they were removed from the ring. They don't affect
    `fine`, although they might also still be running rooms.
    """
    nodes: list[NodeRooms]
    rooms: list[RoomJson]
    digest: str
    """Digest of the name, node and fencing token of every room."""


def parse_room_listing(body: bytes) -> RoomListJson | None:
    """Decode a response to `GET /rooms`. Return None if the body is not a valid response."""
    try:
        return _decoder.decode(body)
    except UNDECODABLE:
        return None


def explain_missing_rooms(listing: RoomListJson, node: str) -> str:
    """Return the reason that a node's rooms cannot be listed, or an empty string if they can."""
    known = {row.node for row in listing.rooms}.union(listing.heard)
    if node in known:
        return ""
    if node in listing.silent:
        return f"{node} did not respond"
    if node in (*listing.unasked, *listing.removed):
        return f"cannot query {node} because it is stopped or marked as dead"
    return f"{node} is not a member of the cluster (members: {' '.join(sorted(known, key=_node_sort_key))})"


def find_duplicate_rooms(listing: RoomListJson) -> list[str]:
    """Return the rooms that are running in two processes at once.

    A room that is running on one node and still starting on another doesn't count, because it is
    only being moved.
    """
    seen: set[str] = set()
    duplicates: dict[str, None] = {}
    for row in listing.rooms:
        if row.state == "serving":
            if row.room in seen:
                duplicates[row.room] = None
            seen.add(row.room)
    return list(duplicates)


def build_rooms_report(
    listing: RoomListJson, *, known_duplicates: Sequence[str] | None = None, node: str = ""
) -> RoomsReport:
    """Build the report for the whole cluster. If `node` is given, list only that node's rooms.

    `known_duplicates` lists the duplicate rooms that a second request has confirmed. By default, the
    duplicates are taken from `listing`.
    """
    duplicates = (
        find_duplicate_rooms(listing) if known_duplicates is None else list(known_duplicates)
    )
    failed = [row.room for row in listing.rooms if row.state == "failed"]
    # A starting room without a behaviour has been requested, but might never have been opened.
    names = len({row.room for row in listing.rooms if row.behaviour})
    blocked = list(
        dict.fromkeys(row.room for row in listing.rooms if row.blocked and row.behaviour)
    )
    node_names = {row.node for row in listing.rooms}.union(listing.heard)
    return RoomsReport(
        sentence=_format_summary(listing, names, duplicates, failed, blocked),
        fine=not (has_unhealthy_room(listing, duplicates) or listing.silent or listing.unasked),
        names=names,
        twice=duplicates,
        failed=failed,
        blocked=blocked,
        silent=listing.silent,
        unasked=listing.unasked,
        removed=listing.removed,
        nodes=[
            _summarize_node(n, listing)
            for n in sorted(node_names, key=_node_sort_key)
            if node in ("", n)
        ],
        rooms=[row for row in listing.rooms if node in ("", row.node)],
        digest=listing.digest,
    )


def has_unhealthy_room(listing: RoomListJson, duplicates: Sequence[str]) -> bool:
    """Return whether a listed room is duplicated, failed, blocked or unable to run."""
    is_stuck = any(
        row.state == "failed" or (row.blocked and row.behaviour) for row in listing.rooms
    )
    return is_stuck or bool(duplicates or _find_unrunnable_rooms(listing))


def _find_unrunnable_rooms(listing: RoomListJson) -> list[str]:
    """Return the rooms that can't run, because their node doesn't have the room's class or has no
    worker process.
    """
    return list(
        dict.fromkeys(row.room for row in listing.rooms if row.error and row.state != "failed")
    )


def _node_sort_key(name: str) -> tuple[int, str]:
    return len(name), name


def _summarize_node(name: str, listing: RoomListJson) -> NodeRooms:
    rows = [row for row in listing.rooms if row.node == name]
    states = [row.state for row in rows]
    return NodeRooms(
        node=name,
        rooms=len(rows),
        serving=states.count("serving"),
        starting=states.count("starting"),
        moving=states.count("moving"),
        failed=states.count("failed"),
        queued=sum(row.queue for row in rows),
        longest=max((row.queue for row in rows), default=0),
        bytes=sum(row.bytes for row in rows),
    )


def _format_summary(
    listing: RoomListJson,
    room_count: int,
    duplicates: list[str],
    failed: list[str],
    blocked: list[str],
) -> str:
    node_names = {row.node for row in listing.rooms if row.behaviour}
    no_rooms = "No rooms found" if listing.silent or listing.unasked else "No rooms are open"
    summary = counted(room_count, "room") if room_count else no_rooms
    if node_names:
        summary += f" on {counted(len(node_names), 'node')}"
    served = {row.room for row in listing.rooms if row.state == "serving"}
    unrunnable = _find_unrunnable_rooms(listing)
    stopped = {*failed, *unrunnable, *blocked}
    waiting = len({row.room for row in listing.rooms if row.behaviour} - served - stopped)
    parts: list[str] = []
    if duplicates:
        parts.append(f"{_format_room_names_with_verb(duplicates, 'runs', 'run')} on MULTIPLE nodes")
    diverged = [row.room for row in listing.rooms if row.error == DIVERGED]
    if diverged:
        parts.append(f"{_format_room_names_with_verb(diverged, 'has', 'have')} diverged")
    if crashed := [name for name in failed if name not in diverged]:
        is_user_defined = any(row.detail for row in listing.rooms if row.room in crashed)
        verb = "quarantined" if is_user_defined else "stopped"
        parts.append(
            f"{_format_room_names_with_verb(crashed, 'was', 'were')} {verb} after too many crashes"
        )
    if unrunnable:
        parts.append(f"{_format_room_names_with_verb(unrunnable, 'cannot', 'cannot')} run")
    if blocked:
        parts.append(
            f"{_format_room_names_with_verb(blocked, 'is', 'are')} waiting for unreachable replicas"
        )
    if waiting:
        starts = "is starting or moving" if waiting == 1 else "are starting or moving"
        parts.append(f"{waiting:,} {starts}")
    if room_count and not parts:
        scope = " on the reachable nodes" if listing.unasked else ""
        parts.append(f"{'each ' if room_count > 1 else ''}with exactly one instance{scope}")
    parts += _describe_missing_nodes(listing)
    return f"{summary}, {'; '.join(parts)}." if parts else f"{summary}."


def _describe_missing_nodes(listing: RoomListJson) -> list[str]:
    """Describe the nodes whose rooms are missing from the response."""
    parts: list[str] = []
    if listing.silent:
        parts.append(f"{' '.join(listing.silent)} did not respond, so the list might be incomplete")
    if listing.unasked:
        their_rooms = "its rooms" if len(listing.unasked) == 1 else "their rooms"
        node_names = joined([NodeId(name) for name in listing.unasked])
        parts.append(f"{node_names} could not be queried, so {their_rooms} are not listed")
    if listing.removed:
        subject = with_verb([NodeId(name) for name in listing.removed], "was", "were")
        parts.append(f"{subject} removed from the ring and not queried")
    return parts


def _format_room_names_with_verb(names: list[str], singular: str, plural: str) -> str:
    *others, last = dict.fromkeys(names)
    if not others:
        return f"{last} {singular}"
    if len(others) >= LISTED_ROOMS_MAX:
        return f"{len(others) + 1:,} rooms {plural}"
    return f"{', '.join(others)} and {last} {plural}"


def rooms_text(report: RoomsReport) -> list[str]:
    """Format the report as a summary line, a table of nodes and a table of rooms."""
    lines = [report.sentence]
    if not report.rooms and not any(node.rooms for node in report.nodes):
        return lines
    head = [
        ["node", "rooms", "serving", "starting", "moving", "failed", "queued", "longest", "bytes"]
    ]
    lines += format_table(
        head + [[node.node, *map(str, msgspec.structs.astuple(node)[1:])] for node in report.nodes]
    )
    lines.append("")
    rows = [["room", "node", "token", "keep", "state", "queue", "bytes"]]
    rows += [
        [
            row.room,
            row.node,
            format_fencing_token(row.token),
            row.keep or "-",
            _format_state(row),
            str(row.queue),
            str(row.bytes),
        ]
        for row in report.rooms
    ]
    lines += format_table(rows)
    lines += [f"{row.room}: {escape_unprintable(row.detail)}" for row in report.rooms if row.detail]
    lines.append(
        f"registry digest {report.digest} (identical on all nodes that have the same room list)"
    )
    return lines


def _format_state(row: RoomJson) -> str:
    if row.error == DIVERGED:
        return DIVERGED
    state = f"{row.state} to {row.to}" if row.to else row.state
    return f"{state}, waiting for replicas" if row.blocked else state


def format_fencing_token(token: FencingTokenJson) -> str:
    """Format a fencing token as its number and node, for example "3 of n2"."""
    return f"{token.number} of {token.node}" if token.number else "none"


class RoomReply(Struct, frozen=True):
    """A node's HTTP response to a request for a room."""

    room: str
    act: str
    status: int
    node: str
    token: str
    """The room's fencing token, as the JSON text from the response header."""
    body: bytes


def reply_json(reply: RoomReply) -> str:
    """Format a room's response as JSON. Scripts depend on the field names."""
    body = _json_or_text(reply.body)
    has_reply = reply.act in ("call", "states") and reply.status == 200
    return json.dumps(
        {
            "room": reply.room,
            "act": reply.act,
            "status": reply.status,
            "node": reply.node,
            "token": _json_or_text(reply.token.encode()) or None,
            "reply" if has_reply else "answer": body,
        }
    )


def states_text(listing: dict[str, Any]) -> list[str]:
    """Format the states of a diverged room, each with its identifier."""
    lines = [f"{listing['room']} has diverged, because {listing['reason']}."]
    for row in listing["states"]:
        state = json.dumps(row["state"], ensure_ascii=False)
        state = state if state.isprintable() else json.dumps(row["state"])
        lines.append(f"{row['id']}  {row['behaviour']}  {state}")
    if absent := listing["absent"]:
        subject = counted(absent, "further state is", "further states are")
        lines.append(f"{subject} missing. A large state is lost if the node that holds it stops.")
    return [escape_unprintable(line) for line in lines]


def _json_or_text(body: bytes) -> object:
    try:
        return parse_json(body)
    except ValueError:
        return body.decode("utf-8", "backslashreplace")


def format_reply_outcome(reply: RoomReply) -> str:
    """Return the line for standard error that reports the outcome and the node that ran the room."""
    try:
        token = format_fencing_token(msgspec.json.decode(reply.token, type=FencingTokenJson))
    except UNDECODABLE:
        token = "none"
    outcome = {
        "open": _describe_room_open_result(reply),
        "close": "was closed and its state was deleted",
        "cast": "was sent the message; a cast returns no result",
        "call": "replied",
        "resolve": "continues with the chosen state",
    }[reply.act]
    return f"{reply.room} on {reply.node} {outcome} (token {token})"


def _describe_room_open_result(reply: RoomReply) -> str:
    if reply.status == 201:
        return "is open"
    body = _json_or_text(reply.body)
    if isinstance(body, dict) and body.get("revived"):
        return "was stopped, and is running again"
    return "was already open"
