"""The settings and the faults of a history of rooms, and the limits of their guarantees."""

from __future__ import annotations

from random import Random
from unittest.mock import patch

from msgspec.structs import replace

from cluster.config import MS, SECOND, ArchitectureConfig, Config, apply_architecture_quorums
from cluster.facts.node import MemberChanged
from cluster.node.rooms.json_room import JsonBehaviour
from cluster.node.rooms.quiz import BEHAVIOURS
from cluster.protocol.effects import Halt, HaltKind
from cluster.protocol.inputs import AcceptLossCommand, PublishCommand
from cluster.sim.cluster import SimulatedCluster
from cluster.sim.faults import node_names
from cluster.sim.invariants.rooms import FencingTokenInvariant
from cluster.sim.options import SimOptions
from cluster.values.members import ALIVE
from tests.system.search.history import Finding, History
from tests.system.search.masterless.history import UNIT_US, draw_config, draw_options
from tests.system.search.nemesis import Nemesis, Plan
from tests.system.search.rooms.clients import LedgerClients
from tests.system.search.rooms.faults import RoomFaults
from tests.system.search.rooms.final_rules import FinalRules
from tests.system.search.rooms.instances import Instances
from tests.system.search.rooms.ledger import BuiltInLedger, Journal, Reports, UserLedger
from tests.system.search.rooms.records import StoredRooms
from tests.system.search.rooms.response_rules import ResponseRules
from tests.system.search.status import is_other_cluster_reported
from tests.system.search.steps import Step

ARCHITECTURE_WEIGHTS = {"masterless": 8, "primary": 1.5, "single": 0.5}


class RoomHistory(History):
    """A history of one to three rooms on three to five nodes."""

    clients: LedgerClients
    faults: RoomFaults

    def __init__(self, plan: Plan, ignored: frozenset[str]) -> None:
        rng = Random(f"{plan.seed}/settings")
        options = draw_options(plan.seed, rng)
        super().__init__(plan, ignored, options, _draw_config(options, rng))
        self.write_quorum = self.world.config.data.write_quorum
        victims = [rng.choice(node_names(options.nodes))]
        self.faults = RoomFaults(self.world, victims)
        nodes = self.faults.expected
        self.clients = LedgerClients(self.world, nodes)
        self.faults.use_rooms = self.clients.use_rooms
        self.reports = Reports()
        self.reports.is_merge_broken = rng.random() < 0.15
        self.stored = StoredRooms(self)
        self.instances = Instances(self)
        self.responses = ResponseRules(self, subscribes=rng.random() < 0.2)
        self.world.watchers.append(FencingTokenInvariant(self.world, failure_free=False).on_fact)
        self._nodes_missing_quorum: set[str] = set()
        self._missed_quorum_at = 0
        self.world.on_effect[MemberChanged].append(self._on_member_changed)
        self._has_any_left = self._has_any_drained = self.has_accepted_loss = False
        self.world.on_effect[Halt].append(self._on_exit)
        probes = {self.clients.request: 0.3, self._publish: 0.03}
        self.nemesis = Nemesis(self.world, plan, nodes, self.faults.weights(), probes, UNIT_US)

    def _publish(self, node: str, rng: Random) -> None:
        """Publish on a topic, sometimes with an invalid name, for the rule about rejected commands."""
        command = PublishCommand(rng.choice(("news", "news", "")), b"{}")
        self.world.ask(node, command, lambda _response: None)

    def run(self) -> Finding | None:
        user_kinds = map(JsonBehaviour, (UserLedger(self.reports), Journal(self.reports)))
        kinds = *user_kinds, BuiltInLedger(self.reports)
        with patch.dict(BEHAVIOURS, {kind.name: kind for kind in kinds}):
            return super().run()

    def is_ready(self, cluster: SimulatedCluster) -> bool:
        return cluster.has_converged() and cluster.has_one_master()

    def may_exit(self, name: str, kind: HaltKind) -> bool:
        return kind == "forgotten" and name in self.faults.forgotten

    def awaits_operator(self) -> bool:
        return is_other_cluster_reported(self.world)

    def check_recovery(self, cluster: SimulatedCluster) -> None:
        FinalRules(self, cluster).check()

    # --- the limits of the guarantees ----------------------------------------------------------

    def may_be_closed(self, room: str, since: int) -> bool:
        """Return whether a `close` might have taken effect at or after a time. In a split, an attempt
        can miss the receipt that another attempt has left on the other side.
        """
        closes = self.clients.operations(room, "close")
        if self.was_quorum_unreachable(since) and any(op.last_success_at >= since for op in closes):
            return True
        return any(
            op.outcome == "maybe" or (op.outcome == "ok" and op.ended >= since) for op in closes
        )

    def _on_exit(self, _step: Step, halt: Halt) -> None:
        self._has_any_left |= halt.kind == "left"

    def _on_member_changed(self, step: Step, fact: MemberChanged) -> None:
        self._has_any_drained |= fact.record.draining
        if step.name in self._nodes_missing_quorum:
            self._missed_quorum_at = self.world.now
        member_records = step.host.node.members.records.values()
        if (
            sum(each.state is not ALIVE or each.draining for each in member_records)
            >= self.write_quorum
        ):
            self._nodes_missing_quorum.add(step.name)
        else:
            self._nodes_missing_quorum.discard(step.name)

    def was_quorum_unreachable(self, since: int) -> bool:
        """Return whether any node has missed enough members for a write quorum since a time."""
        if self.write_quorum == 1 and self._has_any_left:
            return True  # Only `masterless` waits for the nodes that have left with their data.
        stopped = sum(host.node is None for host in self.world.hosts.values())
        if stopped >= self.write_quorum:  # A new node doesn't know all of these members.
            return True
        return bool(self._nodes_missing_quorum) or self._missed_quorum_at >= since

    def is_quorum_cut_off(self) -> bool:
        """Return whether the network separates any node from enough members for a write quorum. A
        read can time out on them before the node suspects them.
        """
        names, is_cut = self.world.hosts.keys(), self.world.network.is_cut
        cut_off = ([b for b in names if is_cut(a, b) or is_cut(b, a)] for a in names)
        return any(len(members) >= self.write_quorum for members in cut_off)

    def may_diverge(self, *, is_created_twice: bool) -> bool:
        """Return whether the manual lets a room stop with several states."""
        if is_created_twice and self._has_any_drained:
            return True
        has_broken_merge = self.reports.is_merge_broken and self.clients.kind == UserLedger.name
        return has_broken_merge or self.is_loss_reported()

    def is_loss_reported(self) -> bool:
        """Return whether a node reports a partition that started empty, or has done so."""
        return self.has_accepted_loss or self._has_open_loss()

    def try_accept_loss(self) -> bool:
        """Accept a reported loss if it blocks the rooms, as `status` advises."""
        if self.clients.kind != Journal.name or not self._has_open_loss():
            return False
        self.has_accepted_loss = True
        for name in self.faults.expected:
            self.world.ask(name, AcceptLossCommand(), lambda _response: None)
        return True

    def _has_open_loss(self) -> bool:
        nodes = (host.node for host in self.world.hosts.values() if host.node is not None)
        return any(node.transfers.losses.status_rows() for node in nodes)


def _draw_config(options: SimOptions, rng: Random) -> Config:
    config = draw_config(options, rng)
    (kind,) = rng.choices(list(ARCHITECTURE_WEIGHTS), list(ARCHITECTURE_WEIGHTS.values()))
    if kind != "masterless":
        architecture = ArchitectureConfig(kind, tuple(node_names(options.nodes)))
        config = apply_architecture_quorums(replace(config, architecture=architecture))
    rooms = replace(
        config.rooms,
        call_timeout_us=2 * SECOND,
        tick_us=50 * MS,
        acquisition_retry_us=60 * MS,
        move_timeout_us=200 * MS,
        bring_us=rng.choice((400, 2_000)) * MS,
        doubt_us=UNIT_US,
        watch_us=UNIT_US,
        mailbox_max=rng.choice((256, 256, 256, 3)),
        state_bytes_max=rng.choice((262_144, 262_144, 262_144, 500)),
        acquisitions_parallel=rng.choice((1, 32)),
        quarantine_crashes=rng.choice((3, 16)),
        restarts_max=rng.choice((1, 3)),
    )
    # The default grace period of tombstones is longer than every wait of a room.
    reap = replace(config.reap, tombstone_grace_us=rng.choice((3, 30)) * SECOND)
    observe = replace(config.observe, metrics_period_us=UNIT_US)
    return replace(config, rooms=rooms, reap=reap, observe=observe)
