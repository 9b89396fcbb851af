"""The promises of the manual about the rooms after all faults have ended."""

from __future__ import annotations

import json
from random import Random
from typing import TYPE_CHECKING

from cluster.config import MS, SECOND
from cluster.protocol.inputs import RoomsQuery
from cluster.protocol.messages import Refusal, RoomRequest, RoomResponse
from cluster.protocol.records.versions import has_value
from cluster.sim.cluster import SimulatedCluster
from cluster.sim.invariants.base import SIM
from cluster.sim.invariants.rooms import room_processes
from cluster.values.rooms import DIVERGED, room_key
from tests.system.search.rooms.clients import LedgerOperation
from tests.system.search.rooms.ledger import BEAT_US, State, decode_state, entries_of, openings_in
from tests.system.search.status import failure_subcodes

if TYPE_CHECKING:
    from tests.system.search.rooms.history import RoomHistory

CONVERGED_WITHIN_US = 60 * SECOND


class FinalRules:
    def __init__(self, history: RoomHistory, cluster: SimulatedCluster) -> None:
        self._history, self._cluster, self._require = history, cluster, history.require
        self._clients, self._stored = history.clients, history.stored
        self._rng = Random(history.plan.seed)

    def check(self) -> None:
        self._history.settle(self._describe_unanswered, SIM.answered_within_us)
        self._history.settle(self._describe_unsettled, CONVERGED_WITHIN_US)
        running = self._check_rooms_run_uncalled()
        for room in self._clients.rooms:
            self._check_room(room, is_running=room in running)
        self._check_rejected_requests()
        if self._rng.random() < 0.1:
            self._check_status()

    def _check_status(self) -> None:
        """Check that `status` has no alarm about rooms, except for the calls that have just failed."""
        subcodes = set(failure_subcodes(self._history.world)) - {"room-calls-fail"}
        alarms = sorted(subcode for subcode in subcodes if "room" in subcode)
        self._require(not alarms, "false-alarm", f"`status --strict` fails for {alarms}")

    # --- recovery ------------------------------------------------------------------------------

    def _describe_unanswered(self) -> str:
        count = self._clients.unanswered
        return f"{count} requests have no response" if count else ""

    def _describe_unsettled(self) -> str:
        cluster = self._cluster
        if not cluster.has_converged() or not cluster.hints_delivered():
            return "the nodes haven't finished their transfers and hints"
        if any(node.drain.progress() is not None for node in cluster.running_nodes()):
            return "a node is still drained"
        if self._history.try_accept_loss():
            return "a loss is still open"
        for room in self._clients.rooms:
            key = room_key(room)
            if cluster.divergent_keys([key]) or cluster.nodes_ahead_of_owners(key):
                return f"the replicas of {room} differ"
            if problem := self._describe_placement(room):
                return problem
        return ""

    def _describe_placement(self, room: str) -> str:
        nodes, instances = self._cluster.running_nodes(), room_processes(self._history.world, room)
        if claimers := [node.name for node in nodes if room in node.rooms.acquirer.open]:
            return f"{' '.join(claimers)} still claim {room}"
        homes = {node.rooms.homes.assigned_node(room) for node in nodes}
        for name, process in instances:
            is_busy = process.writing or process.reread or process.has_unsaved_changes
            if homes != {name} or process.status != "serving" or is_busy:
                return f"{room} is {process.status} on {name}, and its home is {homes}"
        return ""

    def _check_rooms_run_uncalled(self) -> set[str]:
        """Check the reminders and the list of rooms, before a call could start a missing room."""
        self._cluster.run(300 * MS)
        self._history.settle(self._describe_unsettled, CONVERGED_WITHIN_US)
        beats = self._history.reports.beats.copy()
        self._cluster.run(BEAT_US + 100 * MS)
        listed = self._ask(RoomsQuery()).rooms
        running = {row.room for _, row in listed if row.state == "serving"}
        for room in running:
            has_beaten = self._history.reports.beats[room] > beats[room]
            self._require(has_beaten, "reminder-lost", f"the reminder of {room} no longer fires")
        return running

    def _ask(self, request: RoomRequest | RoomsQuery):
        node = self._rng.choice(self._cluster.expected)
        return self._cluster.send_requests([(node, request)])[0].response

    # --- states --------------------------------------------------------------------------------

    def _check_room(self, room: str, *, is_running: bool) -> None:
        read = RoomRequest(room, "call", b'{"name": "read"}')
        response = self._ask(read)
        if isinstance(response, Refusal) and response.error == "given up":
            self._ask(RoomRequest(room, "open", keep=self._clients.keep))
            response, is_running = self._ask(read), True
        if isinstance(response, Refusal) and response.error == DIVERGED:
            self._check_diverged_room(room)
            return
        is_missing = isinstance(response, Refusal) and response.error == "no such room"
        if is_missing or self._cluster.is_reported_lost(room_key(room), response):
            self._check_closed_room(room)
            return
        may_await_call = self._clients.latest_errors.get(room) in ("not known", "no such room")
        self._require(
            isinstance(response, RoomResponse) and (is_running or may_await_call),
            "room-not-running",
            f"{room} wasn't running before a call, or doesn't respond: {response}",
        )
        self._check_state(room, decode_state(response.reply))

    def _check_diverged_room(self, room: str) -> None:
        """Check that a stopped room had a reason, has kept every change, and continues as a user says."""
        history = self._history
        listing = json.loads(self._ask(RoomRequest(room, "states")).reply)
        states = {row["id"]: entries_of(row["state"]) for row in listing["states"]}
        self._check_nothing_lost(room, frozenset[str]().union(*states.values()))
        shared_openings = frozenset.intersection(*map(openings_in, states.values()))
        self._require(
            history.may_diverge(is_created_twice=not shared_openings),
            "room-diverged",
            f"{room} is stopped with {len(states)} states, because {listing['reason']}",
        )
        self._require(
            "room-diverged" in failure_subcodes(history.world),
            "divergence-unreported",
            f"`status` doesn't report that {room} is stopped",
        )
        chosen = self._rng.choice(sorted(states))
        self._ask(RoomRequest(room, "resolve", chosen.encode()))
        response = self._ask(RoomRequest(room, "call", b'{"name": "read"}'))
        self._require(
            isinstance(response, RoomResponse) and entries_of(response.reply) == states[chosen],
            "choice-ignored",
            f"{room} doesn't continue with the state {chosen}: {response}",
        )

    def _check_closed_room(self, room: str) -> None:
        records = self._cluster.stored_versions(room_key(room))
        self._require(
            not any(versions and has_value(versions) for versions in records.values()),
            "closed-state-stored",
            f"{room} is closed, but its record still has a checkpoint",
        )
        self._check_nothing_lost(room, frozenset())
        for op in self._acknowledged(room, "open"):
            self._require(
                self._history.is_loss_reported()
                or self._history.may_be_closed(room, op.open_since),
                "room-lost",
                f"{room} doesn't exist, although {op.value} was acknowledged",
            )

    def _check_state(self, room: str, state: State) -> None:
        entries = entries_of(state)
        self._history.responses.revealed |= entries
        returned = entries & self._stored.closed_on_quorum(room)
        self._require(
            not returned or self._history.is_loss_reported(),
            "closed-room-returns",
            f"{room} has the state of {sorted(returned)}, although that room was closed",
        )
        self._check_nothing_lost(room, entries)
        for entry, actors in state.items():
            self._require(
                len(actors) <= 1 or self._clients.named(entry).retried,
                "applied-twice",
                f"{sorted(actors)} have each applied {entry}, which isn't idempotent",
            )

    def _acknowledged(self, room: str, action: str) -> list[LedgerOperation]:
        return [op for op in self._clients.operations(room, action) if op.outcome == "ok"]

    def _check_nothing_lost(self, room: str, entries: frozenset[str]) -> None:
        if self._history.is_loss_reported():
            return
        for op in self._acknowledged(room, "change"):
            if op.value in entries:
                continue
            opened_at = min(self._clients.named(each).invoked for each in openings_in(op.seen))
            is_allowed = op.keep != "checkpoint" and self._history.instances.may_be_lost(op.value)
            self._require(
                is_allowed or self._history.may_be_closed(room, since=opened_at),
                "change-lost",
                f"{room} lacks {op.value}, which it has acknowledged with keep={op.keep}",
            )

    def _check_rejected_requests(self) -> None:
        stored = {entry for entry, holders in self._stored.holders.items() if holders}
        for op in self._clients.log.operations.values():
            self._require(
                op.outcome != "failed" or op.value not in stored | self._history.responses.revealed,
                "rejected-request-applied",
                f"{op.value} of {op.key} failed with a definite error, but has taken effect",
            )
        for room, tombstones in self._stored.tombstones.items():
            closes = [
                op for op in self._clients.operations(room, "close") if op.outcome != "failed"
            ]
            closed: set[str] = set()
            for tombstone in tombstones:
                for opening in tombstone.openings - closed if tombstone.holders else ():
                    opened_at = self._clients.named(opening).invoked
                    self._require(
                        any(op.invoked <= tombstone.at for op in closes)
                        and self._history.may_be_closed(room, since=opened_at),
                        "rejected-close-applied",
                        f"a delete has closed {opening} of {room}, although no close might have",
                    )
                    closed.add(opening)
