"""The clients and invariants of a simulated `majority` cluster.

The invariants read only client histories, facts and the simulator's own configuration, so they don't depend on how
the architecture keeps its guarantees.
"""

from __future__ import annotations

from random import Random
from typing import Final

from cluster.analysis.linearizability.check import check_linearizable, with_final_reads
from cluster.facts.envelope import Fact
from cluster.facts.node import MasterChosen, TermBegan
from cluster.protocol.inputs import Request
from cluster.protocol.messages import GetRequest, PutRequest
from cluster.protocol.records.versions import Versions
from cluster.sim.clients.base import SeededNodes
from cluster.sim.clients.keys import CLIENT_TIMEOUT_US, KeyClients, live_values
from cluster.sim.clients.races import start_races
from cluster.sim.invariants.base import Invariant, InvariantBrokenError, InvariantContext
from cluster.sim.options import SimOptions
from cluster.values.members import NodeId

READ_SHARE: Final = 0.5


class RegisterClients(KeyClients):
    """Clients that read and overwrite single values, and that compete with conditional writes on
    further keys. Only the public client repeats an operation.
    """

    tries_max = 1

    def __init__(self, nodes: SeededNodes, options: SimOptions, names: list[str]) -> None:
        super().__init__(nodes, names, CLIENT_TIMEOUT_US)
        self._random = nodes.random
        self._options = options

    def start(self) -> None:
        """Start all clients."""
        for client in range(1, self._options.clients + 1):
            self._schedule_next_operation(client, self._random.stream(f"client/{client}"))
        start_races(self, self._random, first_client_id=self._options.clients + 1)

    def _schedule_next_operation(self, client_id: int, rng: Random) -> None:
        think_us = int(rng.expovariate(1) * self._options.think_us)
        self.nodes.after(think_us, lambda: self._send_random_request(client_id, rng))

    def _send_random_request(self, client_id: int, rng: Random) -> None:
        if self.stopped:
            return
        key, reads = f"r{rng.randrange(self._options.keys)}", rng.random() < READ_SHARE
        op = self.history.begin_operation(client_id, "read" if reads else "write", key, self.now)
        request: Request = GetRequest(key.encode())
        if not reads:
            request = PutRequest(key.encode(), op.value.encode())
        self.send_with_retries(
            op, request, rng, lambda _op: self._schedule_next_operation(client_id, rng)
        )


class LinearizabilityInvariant(Invariant):
    """Checks that the history, followed by a final read of every key, is linearizable.

    A lost write violates this invariant, and so does a repeated write that takes effect twice, or
    a condition that fails because of a write that never commits.
    """

    name = "linearizable"

    def check_final_state(self, final: dict[str, Versions]) -> None:
        values = {key: live_values(versions) for key, versions in final.items()}
        history = with_final_reads(self.log.operations.values(), values, self.world.now + 1)
        verdict = check_linearizable(history)
        self.checked += sum(key.linearizable == "yes" for key in verdict.verdicts)
        if verdict.result == "no":
            detail = verdict.anomalies[0].sentence if verdict.anomalies else "no order exists"
            raise InvariantBrokenError(self.name, detail, "not-linearizable")


class TermInvariant(Invariant):
    """Checks that each election term has at most one master. It also checks that a master and its
    followers are configured with the same founding members.
    """

    name = "terms"

    def __init__(self, context: InvariantContext) -> None:
        super().__init__(context)
        self._masters: dict[int, tuple[NodeId, int]] = {}
        """The master of each term, with its boot epoch."""

    def on_fact(self, fact: Fact) -> None:
        payload = fact.payload
        if type(payload) is TermBegan:
            self.checked += 1
            first = self._masters.setdefault(payload.term, (fact.node, fact.epoch))
            if first != (fact.node, fact.epoch):
                message = (
                    f"{fact.node} became master in term {payload.term}, in which {first[0]} "
                    "was already master"
                )
                raise InvariantBrokenError(self.name, message, "term-shared")
        elif type(payload) is MasterChosen and payload.master:
            self.checked += 1
            own, theirs = (
                self._configured_voters(fact.node),
                self._configured_voters(payload.master),
            )
            if own and theirs and own != theirs:
                message = f"{fact.node} follows {payload.master}, which has different founders"
                raise InvariantBrokenError(self.name, message, "founders-differ")

    def _configured_voters(self, name: NodeId) -> frozenset[str]:
        node = self.world.host(name).node
        return frozenset(node.config.architecture.founders if node is not None else ())


MAJORITY_INVARIANTS: Final[tuple[type[Invariant], ...]] = (LinearizabilityInvariant, TermInvariant)
