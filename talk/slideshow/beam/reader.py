"""Converts the output of BEAM nodes to facts, so that the talk's diagrams and measures work for them."""

from __future__ import annotations

from typing import Final, Literal

from msgspec.structs import replace

from cluster.facts.envelope import Fact, Payload
from cluster.facts.node import FaultHealed, FaultInjected, RoomExited, RoomStarted
from cluster.facts.observer import (
    MessagesObserved,
    ProcessObserved,
    RoomCounted,
    WorkloadCounted,
    WritesAudited,
    WritesCounted,
)
from cluster.observe.polling.mesh import ConnectedNodes, ErlangMesh
from cluster.observe.polling.poll import LoggedFact, Poll, PolledNode
from cluster.observe.sources.poll_facts import PollDiffer
from cluster.observe.view.model import LAB
from cluster.values.members import UNKNOWN_ADDRESS, NodeId
from cluster.values.observer.evidence import Evidence
from cluster.values.observer.writes import NodeWrites, WriteSpan
from cluster.values.rooms import Token
from cluster.values.snapshot import EngineInfo, SystemTraits
from talk.pictures.beam import BeamStatus, DetectionDelay
from talk.slideshow.beam.conflict import apply_line, parse_message

POLL_INTERVAL_US: Final = 250_000
"""Interval between membership polls when nothing changes, in microseconds."""
RESTART_TIMEOUT_US: Final = 300_000
"""Microseconds after which a crashed room that hasn't restarted counts as failed. A restart takes
about a millisecond.
"""
ProcessState = Literal["gone", "paused", "running", "starting"]
SILENCING: Final[dict[str, ProcessState]] = {"kill": "gone", "pause": "paused"}
RECOVERING: Final = ("resume", "restart")
_SPLITTING: Final = ("split", "partition")
_ENDING_SPLIT: Final = ("mend", "heal", "link", "begin", "defaults")
_PROGRESS: Final = {
    "restart": "restarting {}…",
    "split": "netsplit: waiting until both sides run every room…",
    "mend": "healed: waiting for the duplicates to merge…",
    "audit": "reading every acknowledged answer back…",
}
"""The status to show during each command that can take seconds."""


class BeamOutputParser:
    """Converts the output of the Erlang (BEAM) nodes into cluster events (facts).

    The commands that are sent to the nodes also produce events. This class does no I/O.
    """

    def __init__(self) -> None:
        self.result = BeamStatus("starting")
        self.last = ""
        """Description of the last command's progress or result."""
        self._differ = PollDiffer(1)
        self._mesh = ErlangMesh()
        self._links: dict[NodeId, ConnectedNodes] = {}
        self._rooms_by_node: dict[NodeId, frozenset[str]] = {}
        self._crashed_at: dict[tuple[NodeId, str], int] = {}
        """The time at which each crashed room stopped, keyed by (node, room)."""
        self._faults: dict[NodeId, str] = {}
        self._fault_times: dict[NodeId, int] = {}
        self._count_summaries: dict[str, str] = {}
        """For each counted room, a description of how many answers it kept."""
        self._orphans: set[str] = set()
        """The rooms of killed nodes that haven't restarted yet."""
        self._handed_off: set[str] = set()
        """The rooms that have been handed off, but that their new node hasn't listed yet."""
        self._command = ""
        self._split: FaultInjected | None = None
        self._load = WorkloadCounted(0, 0, 0, -1, 0, 0, 0, 0)
        self._load_at = 0
        self._polled_at = 0
        self._token = 0

    @property
    def has_faults(self) -> bool:
        """Whether any node has been killed or is paused."""
        return bool(self._faults)

    def on_command(self, command: tuple[str, ...], at_us: int) -> list[Fact]:
        """Record that a command is sent at time `at_us`, and return the resulting facts."""
        self._command = command[0]
        if command[0] == "begin":
            self._count_summaries.clear()
        if command[0] == "break":
            self.result = replace(
                self.result, broken_link=frozenset(map(NodeId, ("n1", command[1])))
            )
        self.last = _PROGRESS.get(command[0], "").format(*command[1:])
        if command[0] in (*_SPLITTING, *_ENDING_SPLIT):
            return self._update_netsplit(command, at_us)
        if command[0] in RECOVERING:
            self._faults.pop(NodeId(command[1]), None)
        if command[0] not in (*SILENCING, *RECOVERING):
            return []
        name = NodeId(command[1])
        state: ProcessState = SILENCING.get(command[0], "running")
        if command[0] == "restart":
            state = "starting"
        if command[0] in SILENCING:
            self._faults[name], self._fault_times[name] = command[0], at_us
        if command[0] == "kill":
            self._orphans.update(self._rooms_by_node.pop(name, ()))
            self._links.pop(name, None)
        facts: list[Fact] = []
        if self._load_at:  # The Clients panel marks the faults that the players experience.
            kind = "kill" if command[0] in ("kill", "restart") else "pause"
            change = FaultInjected if command[0] in SILENCING else FaultHealed
            facts.append(self._create_fact(LAB, at_us, change(kind, name)))
        return [*facts, self._process_state_fact(name, state, at_us)]

    def _process_state_fact(self, name: NodeId, state: ProcessState, at_us: int) -> Fact:
        return self._create_fact(LAB, at_us, ProcessObserved(name, state, 0, UNKNOWN_ADDRESS))

    def _update_netsplit(self, command: tuple[str, ...], at_us: int) -> list[Fact]:
        """End the current netsplit, and begin another if the command injects one."""
        old, self._split = self._split, None
        healed = FaultHealed(old.kind, old.subject, old.peers) if old else None
        if command[0] in _SPLITTING:
            side = command[1].split(",")
            others = sorted({*self._links, *self._faults}.difference(side))
            self._split = FaultInjected("partition", NodeId(side[0]), tuple(others))
        return [self._create_fact(LAB, at_us, change) for change in (healed, self._split) if change]

    def on_line(self, line: str, at_us: int) -> list[Fact]:
        """Parse one line of the nodes' output, and return the resulting facts."""
        keyword, *rest = line.split()
        conflict = apply_line(self.result.conflict, [keyword, *rest])
        self.result = replace(self.result, conflict=conflict)
        match keyword, rest:
            case "message", [*encoded]:
                message = replace(parse_message(encoded), at=at_us)
                return [self._create_fact(LAB, at_us, MessagesObserved((message,)))]
            case "up", [release, _elixir, tick]:
                self.result = replace(self.result, state="ready", release=release, tick_s=int(tick))
            case "sees", [name, *others]:
                self._links[NodeId(name)] = ConnectedNodes(frozenset(map(NodeId, others)))
                return self._poll_membership(at_us)
            case "runs" | "handed" | "back" | "counted", _:
                return self._on_room_line(keyword, rest, at_us)
            case "load", [*totals]:
                return [self._workload_totals_fact([int(total) for total in totals], at_us)]
            case "writes", [*nodes]:
                return [self._create_fact(LAB, at_us, _parse_write_counts(nodes))]
            case "audited", [checked, *spans]:
                return [self._create_fact(LAB, at_us, _parse_audit(int(checked), spans, at_us))]
            case "did" | "cannot", [command, *names] if command.rstrip(":") in _PROGRESS:
                self.last = ""
                if (keyword, command) == ("did", "restart"):
                    return [self._process_state_fact(NodeId(names[0]), "running", at_us)]
            case _:
                pass
        return []

    def _summarize_count(self, room: str, given: str, left: str) -> None:
        if room != self.result.conflict.room:  # The speaker reveals a conflict's result.
            self._count_summaries[room] = f"{room} kept {left} of {given}"
            self.last = f"in Elixir: {', '.join(self._count_summaries.values())}"

    def _workload_totals_fact(self, totals: list[int], at_us: int) -> Fact:
        """Convert the players' totals. A failed request might have been applied."""
        acknowledged, failed, lost, audited, audits = totals
        successes = acknowledged - self._load.acknowledged
        attempts = successes + failed - self._load.maybe
        interval_us, self._load_at = at_us - (self._load_at or at_us), at_us
        self._load = WorkloadCounted(
            acknowledged, failed, 0, lost, audited, interval_us, attempts, successes, audits=audits
        )
        return self._create_fact(LAB, at_us, self._load)

    def poll(self, at_us: int) -> list[Fact]:
        """Return the events that are due at time `at_us` even though the nodes printed nothing.

        These are periodic membership reports, and reports of crashed rooms that didn't restart in
        time.
        """
        facts = self._poll_membership(at_us) if at_us - self._polled_at >= POLL_INTERVAL_US else []
        for (name, room), since in list(self._crashed_at.items()):
            if at_us - since >= RESTART_TIMEOUT_US:
                del self._crashed_at[name, room]
                facts.append(self._room_exited_fact(name, room, "failed", at_us))
        return facts

    # --- membership ------------------------------------------------------------------------------

    def _poll_membership(self, at_us: int) -> list[Fact]:
        self._polled_at = at_us
        running = {name: seen for name, seen in self._links.items() if name not in self._faults}
        opinions = self._mesh.build_membership_views(running, at_us / 1e6)
        rows = {
            name: PolledNode(name, opinions[name], engine=f"Erlang/OTP {self.result.release}")
            for name in running
        }
        silent = {name: f"fault injected: {fault}" for name, fault in self._faults.items()}
        for name, fault in self._faults.items():
            self._update_detection_time(name, fault, running, at_us)
        traits = SystemTraits(checks_quorum=True)
        engine_info = EngineInfo("Erlang", POLL_INTERVAL_US, (), suspects=False, traits=traits)
        evidence = Evidence((*rows, *silent), service="")
        return self._differ.diff(
            Poll(at_us, POLL_INTERVAL_US, rows, silent, engine_info, evidence=evidence)
        )

    def _update_detection_time(
        self, name: NodeId, fault: str, peers_by_node: dict[NodeId, ConnectedNodes], at_us: int
    ) -> None:
        """Update the measured time that the other nodes take to detect a killed or paused node."""
        before = self.result.kill if fault == "kill" else self.result.stop
        if before is not None and before.known and before.down_node == name:
            return
        known = not any(name in seen.nodes for seen in peers_by_node.values())
        after_s = (at_us - self._fault_times[name]) / 1e6
        notice = DetectionDelay(name, tuple(sorted(peers_by_node)), after_s, known)
        if fault == "kill":
            self.result = replace(self.result, state="killed", kill=notice)
        else:
            state = "done" if known else "stopped"
            self.result = replace(self.result, state=state, stop=notice)

    # --- rooms -----------------------------------------------------------------------------------

    def _on_room_line(self, keyword: str, rest: list[str], at_us: int) -> list[Fact]:
        match keyword, rest:
            case "runs", [name, *rooms]:
                return self._on_rooms_listed(NodeId(name), frozenset(rooms), at_us)
            case "handed", [name, room]:
                return self._on_room_handed_off(NodeId(name), room, at_us)
            case "back", [room, us]:
                return self._on_room_restarted(room, int(us), at_us)
            case "counted", [room, given, left]:
                self._summarize_count(room, given, left)
                return [self._create_fact(LAB, at_us, RoomCounted(room, "", int(given), int(left)))]
            case _:
                return []

    def _on_rooms_listed(self, node: NodeId, rooms: frozenset[str], at_us: int) -> list[Fact]:
        before = self._rooms_by_node.get(node, frozenset())
        self._rooms_by_node[node] = rooms
        running = {room for node_rooms in self._rooms_by_node.values() for room in node_rooms}
        facts: list[Fact] = []
        for room in sorted(before - rooms):
            if room in running:  # Another node still runs the room.
                facts.append(self._room_exited_fact(node, room, "lost", at_us))
            else:
                self._crashed_at[node, room] = at_us
                facts.append(self._room_exited_fact(node, room, "crashed", at_us))
        for room in sorted(rooms - before):
            # Other commands also stop and reopen rooms, which isn't a crash.
            crashed = self._crashed_at.pop((node, room), None) and self._command == "crash"
            reason = "crashed" if crashed else "died" if room in self._orphans else "opened"
            if room in self._handed_off:
                reason = "moved"
            self._orphans.discard(room)
            self._handed_off.discard(room)
            facts += self._end_moved_instances(room, at_us)
            facts.append(self._room_started_fact(node, room, reason, 0, at_us))
        return facts

    def _on_room_handed_off(self, source: NodeId, room: str, at_us: int) -> list[Fact]:
        """Report that a room has moved with its state, as soon as its new node is known."""
        for node, rooms in self._rooms_by_node.items():
            if node != source and room in rooms:
                return [self._room_started_fact(node, room, "moved", 0, at_us)]
        self._handed_off.add(room)
        return []

    def _end_moved_instances(self, room: str, at_us: int) -> list[Fact]:
        """Report that a room has moved, if its old node was polled before its new one."""
        old_nodes = [node for node, missing in self._crashed_at if missing == room]
        for node in old_nodes:
            del self._crashed_at[node, room]
        return [self._room_exited_fact(node, room, "lost", at_us) for node in old_nodes]

    def _on_room_restarted(self, room: str, duration_us: int, at_us: int) -> list[Fact]:
        name = next(
            (n for n, node_rooms in self._rooms_by_node.items() if room in node_rooms), None
        )
        name = next((n for n, missing in self._crashed_at if missing == room), name)
        self.last = f"{room} crashed in Elixir too, and was back after {duration_us / 1000:.1f} ms"
        if name is None:
            return []
        gone = self._crashed_at.pop((name, room), None) is not None
        self._rooms_by_node[name] |= {room}
        return [
            *([] if gone else [self._room_exited_fact(name, room, "crashed", at_us)]),
            self._room_started_fact(name, room, "crashed", duration_us, at_us),
        ]

    def _room_started_fact(
        self,
        node: NodeId,
        room: str,
        reason: Literal["crashed", "died", "moved", "opened"],
        duration_us: int,
        at_us: int,
    ) -> Fact:
        self._token += 1
        token = Token(self._token, node, 1)
        return self._create_fact(
            node, at_us, RoomStarted(room, "quiz", token, reason, 0, duration_us)
        )

    def _room_exited_fact(
        self, node: NodeId, room: str, reason: Literal["crashed", "lost", "failed"], at_us: int
    ) -> Fact:
        return self._create_fact(node, at_us, RoomExited(room, Token(self._token, node, 1), reason))

    def _create_fact(self, node: NodeId, at_us: int, payload: Payload) -> Fact:
        fact = self._differ.fact_from_log(LoggedFact(at_us, node, payload, "polled"))
        assert fact is not None, "the differ can discard only suspicion facts"
        return replace(fact, node=node)  # Restore the launcher's name, which the differ sanitized.


def _parse_write_counts(words: list[str]) -> WritesCounted:
    nodes: list[NodeWrites] = []
    for word in words:
        name, *numbers = word.split(":")
        nodes.append(NodeWrites(NodeId(name), *map(int, numbers)))
    return WritesCounted(tuple(nodes), "workload.exs")


def _parse_audit(checked: int, words: list[str], at_us: int) -> WritesAudited:
    spans: list[WriteSpan] = []
    for word in words:
        name, *numbers = word.split(":")
        first_ago_us, last_ago_us, count = map(int, numbers)
        spans.append(WriteSpan(NodeId(name), at_us - first_ago_us, at_us - last_ago_us, count))
    return WritesAudited(checked, lost=sum(span.count for span in spans), spans=tuple(spans))
