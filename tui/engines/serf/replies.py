"""Decodes the replies and log lines of a Serf agent. This module does no I/O.

The protocol is described in Serf's docs/agent/rpc. Each message is a header followed by an optional
body, both in MessagePack without the bin types. Input that exceeds the limits below raises
`SerfProtocolError`. Some lines of the agent's log become facts (`fact_in_log`).

Round-trip times are estimated from Vivaldi network coordinates (Dabek et al. 2004), with the heights
and adjustments of Serf's `coordinate` package.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from importlib import import_module
from ipaddress import IPv6Address, ip_address
from math import dist, isfinite
from typing import Any, Final, TypeVar, cast

from msgspec import Struct, ValidationError, convert

from cluster.facts import ProbeMissed, SuspicionConfirmed, SuspicionRaised, SuspicionRefuted
from cluster.membership.members import Address, MemberState, NodeId
from tui.engines.poll import LoggedFact, PolledNode, PolledState

DIMENSIONS_MAX: Final = 32
FAR_S: Final = 60.0
"""No round trip takes longer: what says so is damaged."""
MSGPACK: Final[Any] = import_module("msgpack")
"""It has no type stubs."""
FRAME_MAX: Final = 8 * 1_048_576
TEXT_MAX: Final = 65_536
ITEMS_MAX: Final = 10_000
"""In one list or map."""
DEPTH_MAX: Final = 8
"""Members' tags, the deepest there is, lie four deep."""
NAME_MAX: Final = 128
"""As Serf has it."""
MEMBERS_MAX: Final = 5_000
WAITING_MAX: Final = 64
STATES: Final = {
    "alive": MemberState.ALIVE,
    "leaving": MemberState.ALIVE,
    "left": MemberState.LEFT,
    "failed": MemberState.DEAD,
}
QUEUES: Final = ("event_queue", "intent_queue", "query_queue")
_SUSPECT: Final = re.compile(r"memberlist: Suspect (\S{1,128}) has failed, no acks received")
_CONFIRMED: Final = re.compile(
    r"memberlist: Marking (\S{1,128}) as failed, suspect timeout reached \((\d{1,6}) ", re.ASCII
)
_MISSED: Final = re.compile(r"memberlist: Failed (?:UDP )?ping: (\S{1,128}) \(timeout reached\)")
_REFUTED: Final = re.compile(
    r"memberlist: Refuting an? (?:suspect|dead) message \(from: ([^\s:)]{1,128})"
)


class Coordinate(Struct, rename="pascal"):
    """Seconds."""

    vec: list[float] | None = None
    """None: an agent knows nothing of where this member is (a dead one it never probed, say)."""
    height: float = 0.0
    """The way to its network, which every path of it takes."""
    adjustment: float = 0.0


def round_trip_us(a: Coordinate, b: Coordinate) -> int:
    """The estimated round trip between two members, microseconds; 0: they cannot be compared.

    As serf's Coordinate.DistanceTo: the distance and both heights; the adjustments too, unless they
    would make it nothing.
    """
    here, there = a.vec or [], b.vec or []
    if len(here) != len(there) or not 0 < len(here) <= DIMENSIONS_MAX:
        return 0
    raw = dist(here, there) + a.height + b.height
    adjusted = raw + a.adjustment + b.adjustment
    seconds = adjusted if adjusted > 0 else raw
    return round(seconds * 1e6) if isfinite(seconds) and 0 < seconds < FAR_S else 0


class SerfProtocolError(Exception):
    """Bytes that no Serf agent sends."""


class SerfHeader(Struct, rename="pascal"):
    seq: int
    error: str = ""


class SerfLogLine(Struct, rename="pascal"):
    log: str = ""


class SerfMember(Struct, rename="pascal"):
    name: str
    status: str = ""
    addr: bytes | list[int] = b""
    """Four or sixteen bytes."""
    port: int = 0
    tags: dict[str, str] = {}


class SerfMembers(Struct, rename="pascal"):
    """The answer to `members`."""

    members: list[SerfMember] = []


class SerfStats(Struct):
    """The answer to `stats`, as far as it is read: agents say all numbers as text."""

    agent: dict[str, str] = {}
    serf: dict[str, str] = {}
    runtime: dict[str, str] = {}


class SerfCoordinate(Struct, rename="pascal"):
    """The answer to `get-coordinate`."""

    ok: bool = False
    coord: Coordinate | None = None


class SerfAnswer(Struct, frozen=True):
    seq: int
    error: str = ""
    body: object = None
    """None: it was only acknowledged."""


_Kind = TypeVar("_Kind")


def read(body: object, kind: type[_Kind]) -> _Kind:
    """A body as what it should be. Raises SerfProtocolError."""
    try:
        return convert(body, kind, strict=False)
    except ValidationError:
        raise SerfProtocolError from None


class SerfProtocol:
    """The bytes of one connection, as answers to what was asked."""

    def __init__(self) -> None:
        self._unpacker: Any = MSGPACK.Unpacker(
            raw=True,
            max_buffer_size=FRAME_MAX,
            max_str_len=TEXT_MAX,
            max_bin_len=TEXT_MAX,
            max_array_len=ITEMS_MAX,
            max_map_len=ITEMS_MAX,
            max_ext_len=0,
        )
        self._waiting: dict[int, bool] = {}
        self._streams: set[int] = set()
        self._header: SerfHeader | None = None

    def expect(self, seq: int, *, answered: bool, streams: bool = False) -> None:
        """A question was asked: a body will follow its header, or only the header comes. A stream goes on
        with a body for each thing it tells.
        """
        assert len(self._waiting) < WAITING_MAX
        self._waiting[seq] = answered
        if streams:
            self._streams.add(seq)

    def feed(self, data: bytes) -> list[SerfAnswer]:
        """All answers that are whole now. Raises SerfProtocolError."""
        found: list[SerfAnswer] = []
        try:
            self._unpacker.feed(data)
            for raw in cast("Iterable[object]", self._unpacker):
                answer = self._one(texts(raw))
                if answer is not None:
                    found.append(answer)
        except (ValueError, MSGPACK.UnpackException):
            raise SerfProtocolError from None
        return found

    def _one(self, thing: object) -> SerfAnswer | None:
        header = self._header
        if header is not None:
            self._header = None
            return SerfAnswer(header.seq, "", thing)
        header = read(thing, SerfHeader)
        answered = self._waiting.pop(header.seq, None)
        if answered is None and header.seq not in self._streams:
            raise SerfProtocolError
        if header.error:
            self._streams.discard(header.seq)
            return SerfAnswer(header.seq, header.error[:200])
        if answered is False:
            return SerfAnswer(header.seq)
        self._header = header
        return None


def texts(thing: object, depth: int = 0) -> object:
    """Strings come as raw bytes, and so do addresses: text where it is text. Raises SerfProtocolError."""
    if depth > DEPTH_MAX:
        raise SerfProtocolError
    if isinstance(thing, dict):
        found = cast("dict[object, object]", thing)
        return {
            texts(key): value if key == b"Addr" else texts(value, depth + 1)
            for key, value in found.items()
        }
    if isinstance(thing, list):
        return [texts(each, depth + 1) for each in cast("list[object]", thing)]
    return thing.decode("utf-8", "replace") if isinstance(thing, bytes) else thing


def fact_in_log(line: str, observer: NodeId, at: int) -> LoggedFact | None:
    """A suspicion, a failed probe or a refutation; inferred, for it is read from text."""
    if found := _SUSPECT.search(line):
        raised = SuspicionRaised(printable_name(found[1]), 1, 0, observer, "silent", 0)
        return LoggedFact(at, observer, raised, "inferred")
    if found := _CONFIRMED.search(line):
        confirmed = SuspicionConfirmed(printable_name(found[1]), observer, int(found[2]), 0)
        return LoggedFact(at, observer, confirmed, "inferred")
    if found := _MISSED.search(line):
        return LoggedFact(at, observer, ProbeMissed(printable_name(found[1]), 0, ()), "inferred")
    if found := _REFUTED.search(line):
        refuted = SuspicionRefuted(0, MemberState.SUSPECT, printable_name(found[1]))
        return LoggedFact(at, observer, refuted, "inferred")
    return None


def row_of(members: list[SerfMember], stats: SerfStats, window: Address) -> PolledNode | None:
    """None: the agent does not say who it is."""
    own = stats.agent.get("name", "")
    if not own:
        return None
    opinions: dict[NodeId, PolledState] = {}
    for member in members[:MEMBERS_MAX]:
        state = STATES.get(member.status)
        if state is not None and member.name:
            opinions[printable_name(member.name)] = PolledState(state, _where(member))
    health = _count(stats.serf, "health_score")
    extras = (
        ("health score", f"{health}"),
        ("messages queued", f"{sum(_count(stats.serf, queue) for queue in QUEUES)}"),
        ("goroutines", f"{_count(stats.runtime, 'goroutines')}"),
    )
    return PolledNode(
        name=printable_name(own),
        opinions=opinions,
        window=window,
        engine="serf",
        health=health,
        extras=extras,
    )


def printable_name(name: str) -> NodeId:
    """A name that can be drawn in a terminal."""
    return NodeId("".join(c if " " < c <= "~" else "?" for c in name[:NAME_MAX]))


def _count(said: dict[str, str], what: str) -> int:
    figure = said.get(what, "")
    return int(figure) if figure.isascii() and figure.isdigit() and len(figure) < 10 else 0


def _where(member: SerfMember) -> Address:
    raw = bytes(b & 255 for b in member.addr[:17])
    if len(raw) not in (4, 16) or not 0 < member.port < 65_536:
        return Address("")
    found = ip_address(raw)
    mapped = found.ipv4_mapped if isinstance(found, IPv6Address) else None
    if isinstance(found, IPv6Address) and mapped is None:
        return Address(f"[{found}]:{member.port}")
    return Address(f"{mapped or found}:{member.port}")
