"""The invariant for repeated updates of typed values and repeated room messages.

It checks the guarantees in docs/reference/guarantees.md against the values that the cluster finally
returns. It never reads a receipt. `NoDuplicateWriteInvariant` covers plain values and deletes.
"""

from __future__ import annotations

import json
from typing import Final

from cluster.config import RECEIPTS_MAX, SECOND
from cluster.protocol.effects import Response
from cluster.protocol.inputs import Request
from cluster.protocol.messages import GetRequest, ReadResponse, Refusal, RoomResponse, WriteResponse
from cluster.protocol.records.crdt import CrdtJsonValue
from cluster.protocol.records.typed_records import type_and_value
from cluster.protocol.records.versions import Versions
from cluster.sim.clients.repeats import (
    ELEMENT,
    INCREMENT,
    KINDS,
    LATER_VALUE,
    Repeat,
    RepeatingClients,
    is_acknowledged,
)
from cluster.sim.clients.rooms import build_room_call
from cluster.sim.invariants.base import (
    Invariant,
    InvariantBrokenError,
    InvariantContext,
    context_covers,
)

REPEATS_PER_SECOND: Final = 2


class RepeatedUpdateInvariant(Invariant):
    """Checks that a second attempt neither removes data nor undoes a change that followed the first.

    Two attempts are concurrent if a replica applied the second without having the first. The manual
    then allows a counter to include both, and a last-write-wins register to return to the old value.
    """

    name = "repeats"

    def __init__(self, context: InvariantContext) -> None:
        super().__init__(context)
        self.clients = RepeatingClients(self.world)
        self._has_master = self.world.config.architecture.kind == "majority"
        self._kinds = [kind for kind in KINDS if kind != "room" or not self._has_master]

    def check_periodically(self) -> None:
        for _ in range(REPEATS_PER_SECOND):
            self.clients.start(self._kinds[len(self.clients.repeats) % len(self._kinds)])

    def check_final_state(self, final: dict[str, Versions]) -> None:  # noqa: ARG002
        within_us = self.context.bounds.answered_within_us
        if not self.world.run_until(lambda: not self.clients.running, within_us):
            raise InvariantBrokenError(self.name, "a repeat has no response", "recovery-late")
        self.world.run(self.world.now + SECOND)
        for repeat in self.clients.repeats:
            if not is_acknowledged(repeat.first):
                continue
            self.checked += 1
            if repeat.kind == "room":
                self._check_room(repeat)
            else:
                self._check_typed_value(repeat)

    def _request(self, request: Request) -> Response | None:
        responses: list[Response | None] = []
        self.world.ask(next(iter(self.world.hosts)), request, responses.append)
        self.world.run_until(lambda: bool(responses), self.context.bounds.answered_within_us)
        return responses[0] if responses else None

    def _check_typed_value(self, repeat: Repeat) -> None:
        quorum = 0 if self._has_master else self.world.config.ring.replicas
        response = self._request(GetRequest(repeat.key.encode(), r=quorum))
        typed = type_and_value(response.versions) if isinstance(response, ReadResponse) else None
        if typed is None or not self._is_allowed(repeat, typed[1]):
            raise self._violation(repeat, f"the final read returned {typed or response}")

    def _is_allowed(self, repeat: Repeat, value: CrdtJsonValue) -> bool:
        concurrent = self._may_be_concurrent(repeat)
        if isinstance(value, int):
            attempts, others = divmod(value, INCREMENT)
            return 1 <= attempts <= 1 + concurrent and others >= repeat.other_writes_acknowledged
        if repeat.kind == "addition":
            return ELEMENT in value
        if not self._later_change_saw_first_attempt(repeat):
            return True
        if repeat.kind == "removed addition":
            return ELEMENT not in value or (concurrent and repeat.writes >= RECEIPTS_MAX)
        if repeat.kind == "lww":
            return value == LATER_VALUE or concurrent
        if repeat.kind == "register":
            return value == [LATER_VALUE] or (concurrent and LATER_VALUE in value)
        return ELEMENT in value

    def _later_change_saw_first_attempt(self, repeat: Repeat) -> bool:
        first, later = repeat.first, repeat.later
        assert isinstance(first, WriteResponse)
        if not isinstance(later, WriteResponse) or not is_acknowledged(later):
            return False
        return self._has_master or context_covers(later.context, first.context)

    def _may_be_concurrent(self, repeat: Repeat) -> bool:
        first, second = repeat.first, repeat.second
        assert isinstance(first, WriteResponse)
        if self._has_master or isinstance(second, Refusal):
            return False
        if not isinstance(second, WriteResponse) or not second.context:
            return True
        was_recognized = context_covers(first.context, second.context)
        return not was_recognized and not context_covers(second.context, first.context)

    def _check_room(self, repeat: Repeat) -> None:
        if len(repeat.cheers) == 2:
            (token, before), (token_after, after) = repeat.cheers
            if token == token_after and 0 < before < after:
                raise self._violation(repeat, "an instance that had the message applied it again")
        response = self._request(build_room_call(repeat.key, {"scores": {}}, idempotent=True))
        players = json.loads(response.reply)["players"] if isinstance(response, RoomResponse) else 0
        joined = repeat.other_writes_acknowledged + is_acknowledged(repeat.later)
        if players < joined:
            raise self._violation(repeat, f"only {players} of {joined} acknowledged joins remain")

    def _violation(self, repeat: Repeat, problem: str) -> InvariantBrokenError:
        message = f"a write to {repeat.key} ({repeat.kind}) was sent twice, and {problem}"
        return InvariantBrokenError(self.name, message, "write-repeated")
