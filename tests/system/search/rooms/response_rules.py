"""The promises of the manual about each response and event of a room."""

from __future__ import annotations

import json
import re
from functools import cache, partial
from pathlib import Path
from typing import TYPE_CHECKING

from cluster.protocol.effects import DeliverToListeners
from cluster.protocol.inputs import Booted, SetListenerCountCommand
from cluster.protocol.messages import Refusal, RoomResponse
from cluster.sim.hosts import Host
from cluster.values.rooms import room_topic
from tests.system.search.rooms.clients import LedgerOperation
from tests.system.search.rooms.ledger import Journal, entries_of, openings_in
from tests.system.search.steps import Step

if TYPE_CHECKING:
    from tests.system.search.rooms.history import RoomHistory

HTTP_REFERENCE = Path(__file__).parents[4] / "docs/reference/http-api.md"


@cache
def documented_errors(route: str) -> frozenset[tuple[int, str]]:
    """Return the status and the code of each error that the HTTP reference lists for a route."""
    section = HTTP_REFERENCE.read_text(encoding="utf-8").partition(f"## {route}\n")[2]
    line = re.search(r"^Errors: (.+)", section, re.MULTILINE)[1]
    return frozenset(
        (int(status), code)
        for codes, status in re.findall(r"([^;]+)\((\d+)\)", line)
        for code in re.findall(r"`(.+?)`", codes)
    )


class ResponseRules:
    def __init__(self, history: RoomHistory, *, subscribes: bool) -> None:
        self._history, self._require = history, history.require
        self._clients, self._stored = history.clients, history.stored
        self.revealed: set[str] = set()
        """The entries that a reply or an event has shown."""
        self._clients.on_answer.append(self._on_answer)
        if subscribes:
            history.world.on_input[Booted].append(self._on_boot)
            history.world.handover_watchers.append(self._on_event)

    def _on_answer(self, op: LedgerOperation, response: RoomResponse | Refusal) -> None:
        if isinstance(response, Refusal):
            self._check_error(op, response)
        elif op.action == "close":
            self._check_close(op)
        elif op.action == "open" and response.made:
            self._check_durable(f"the reply to {op.value}", self._creator(op), op.key)
        elif response.reply:
            self._check_reply(op, response)

    def _creator(self, op: LedgerOperation) -> str:
        """Return the opening of a new room. An earlier `open` might have timed out in its place."""
        opens = self._clients.operations(op.key, "open")
        unconfirmed = (each.value for each in opens if each is op or each.outcome != "failed")
        return max(unconfirmed, key=lambda name: len(self._stored.holders[name]))

    def _check_reply(self, op: LedgerOperation, response: RoomResponse) -> None:
        entries = entries_of(response.reply)
        # The reply to a repeat can come from a callback whose changes are discarded.
        self.revealed |= {entry for entry in entries if not entry.endswith(op.value)}
        if op.action != "change":
            return
        if op.keep == "checkpoint":
            self._check_durable(f"the reply to {op.value}", op.value, op.key)
            self._check_earlier_changes(op, entries)
            is_first_reply = op.value not in self.revealed
            unaware = self._stored.unaware_holders[op.value]
            is_open = len(unaware) >= self._history.write_quorum or not is_first_reply
        else:
            host = self._history.world.hosts[response.node]
            is_open = self._stored.closed_on_disk(host, op.key, op.invoked).isdisjoint(entries)
        self.revealed.add(op.value)
        self._require(
            is_open,
            "closed-room-acknowledges",
            f"{response.node} acknowledges {op.value}, although its replicas had stored the close",
        )

    def _check_earlier_changes(self, op: LedgerOperation, entries: frozenset[str]) -> None:
        """Check that a room without `merge` applies a change to the state with all earlier ones."""
        if self._clients.kind != Journal.name or self._history.has_accepted_loss:
            return
        for earlier in self._clients.operations(op.key, "change"):
            is_earlier = earlier.outcome == "ok" and earlier.ended < op.invoked
            if is_earlier and openings_in(earlier.seen) == openings_in(entries):
                self._require(
                    earlier.value in entries,
                    "change-skipped",
                    f"{op.key} applies {op.value} to a state without the acknowledged {earlier.value}",
                )

    def _check_durable(self, subject: str, entry: str, room: str) -> None:
        holders = self._stored.holders[entry]
        self._require(
            len(holders) >= self._history.write_quorum,
            "change-not-durable",
            f"{subject} reveals {entry} of {room}, which only {sorted(holders)} have stored",
        )

    def _check_close(self, op: LedgerOperation) -> None:
        deletes = [each for each in self._stored.tombstones[op.key] if each.at >= op.invoked]
        self._require(
            any(len(each.holders) >= self._history.write_quorum for each in deletes),
            "close-not-durable",
            f"{op.value} of {op.key} is acknowledged before a write quorum has stored it",
        )

    def _check_error(self, op: LedgerOperation, refusal: Refusal) -> None:
        route = "DELETE /rooms/NAME" if op.action == "close" else "POST /rooms/NAME"
        self._require(
            (refusal.status, refusal.error) in documented_errors(route),
            "undocumented-error",
            f"{op.value} fails with {refusal}, which the HTTP reference doesn't list",
        )
        if refusal.error != "no such room" or self._history.is_loss_reported():
            return
        has_lost_disk = any(loss.cause != "rot" for loss in self._history.faults.losses)
        if has_lost_disk or self._history.was_quorum_unreachable(since=op.invoked):
            return  # As for a key, no reachable node might have the record.
        if self._history.is_quorum_cut_off() or self._stored.may_read_stale_tombstone(op.key):
            return
        for opener in self._clients.operations(op.key, "open"):
            is_earlier = opener.outcome == "ok" and opener.ended < op.invoked
            self._require(
                not is_earlier or self._history.may_be_closed(op.key, since=opener.open_since),
                "open-room-not-found",
                f"{op.value} doesn't find {op.key}, although {opener.value} was acknowledged",
            )

    # --- events --------------------------------------------------------------------------------

    def _on_boot(self, step: Step, _event: Booted) -> None:
        world = self._history.world
        for room in self._clients.rooms:
            command = SetListenerCountCommand(room_topic(room), 1)
            world.after(0, partial(world.ask, step.name, command, lambda _response: None))

    def _on_event(self, host: Host, delivery: DeliverToListeners) -> None:
        op = self._clients.named(json.loads(delivery.item.payload))
        self.revealed.add(op.value)
        if op.keep == "checkpoint":
            self._check_durable(f"an event on {host.name}", op.value, op.key)
