"""Old constructors and methods of a node's state machines, its driver and its transport."""

from __future__ import annotations

from typing import Any, Final

from cluster.compat.signatures import record_with_inserted_fields, stand_in
from cluster.config import PROFILES, RoomsConfig
from cluster.inputs import PacketReceived, RequestReceived
from cluster.membership.identity import ClusterIdentity
from cluster.messages import Refusal, RoomAsk
from cluster.outbox import Outbox
from cluster.values.members import Claim
from cluster.values.rooms import format_fence_error
from cluster.wire import _pack_length


def node_options(current: type) -> Any:
    inserted = {"advertise", "advertise_window", "secret_file", "token_file", "tls_cert", "tls_key"}
    return record_with_inserted_fields(current, inserted, lambda value: value in PROFILES, {})


def departure(current: type) -> Any:
    def create(out: Outbox, members: Any, drain: Any, tell: Any) -> object:
        return current(out, members, drain._placement, drain, tell)

    return stand_in(current, create)


def inbox(current: Any) -> Any:
    def create(*args: Any, **kwargs: Any) -> object:
        values = dict(zip(current.__dataclass_fields__, args, strict=False)) | kwargs
        if "identity" not in values:
            values["identity"] = ClusterIdentity(values["out"], values["members"])
        return current(**values)

    return stand_in(current, create)


def drain_outbox(self: Outbox) -> list[Any]:
    effects, self.effects = self.effects, []
    return effects


def count_valid_votes(self: Any) -> int:
    return len(self.nodes_that_voted_for_us()) + self.is_own_vote_valid


def fence_message(self: Any, partition: int, key: bytes, versions: Any) -> str:
    """Return the error message for a write that a newer fencing token blocks, or an empty string."""
    token = self.find_newer_fencing_token(partition, key, versions)
    return format_fence_error(token, self._out.name) if token.number else ""


def send_on(self: Any, letter: Any, to: Any, by: Any) -> None:
    """Handle a message for a room that has moved to another node. A one-way message is forwarded to
    that node. For any other message, the caller is redirected.
    """
    if letter.request.act == "cast":
        self._out.send(to, self._members.address(to), "stream", RoomAsk(0, letter.request, by, 1))
    else:
        self.respond(letter.caller, Refusal(421, "elsewhere", to))


def homes_changed(self: Any) -> bool:
    """Return whether the members or the ring have changed since the previous call."""
    previous, self._previous_view = getattr(self, "_previous_view", None), self.view
    return previous != self.view


def feed(self: Any, event: object) -> None:
    self.handle_inputs(event)


def arrived(self: Any, packet: Any, source: Any, size: int) -> None:
    self.arrived([PacketReceived(packet, source, size)])


def ask(self: Any, request_id: Any, request: Any, asker: object) -> None:
    self.ask([RequestReceived(request_id, request)], asker)


def frame(self: Any, stream: object, data: memoryview) -> None:
    self.frames(stream, [data])


RESTARTS_WINDOW_US: Final = RoomsConfig().restarts_window_us
"""Microseconds within which the crashes of a room are counted together, by default."""


def add_length_prefix(body: bytes) -> bytes:
    """Add the length prefix to an encoded packet."""
    return _pack_length(len(body)) + body


def supersedes(new: Claim, old: Claim | None) -> bool:
    """Return whether the membership record `new` is newer than `old`, or `old` is None."""
    return old is None or new.precedence_key > old.precedence_key
