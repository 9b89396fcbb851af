"""Tests of the reads and writes that a user sends to a running simulation."""

from __future__ import annotations

from typing import Literal

import pytest

from cluster.config import SECOND
from cluster.facts.envelope import Fact
from cluster.facts.node import MessageReceived, OperationFinished
from cluster.observe.sources.simulated_keys import operation_from_result
from cluster.observe.view.key_operation import TYPED_VALUE_DETAIL
from cluster.protocol.messages import ReadResponse, WriteResponse
from cluster.sim.interactive.commands import AdvanceTime, Rewind, Setup
from cluster.sim.interactive.manual_requests import (
    TIMEOUT_US,
    ManualRequest,
    ReplicaQuery,
    RequestResult,
)
from cluster.sim.interactive.session import WORKLOAD_START_US, WatchSession
from cluster.sim.simulator import START
from cluster.values.fault_actions import FaultAction
from cluster.values.key_requests import KeyRequest, RequestVerb
from cluster.values.members import NodeId

pytestmark = pytest.mark.slow


class User:
    def __init__(self, nodes: int = 5) -> None:
        self.session = WatchSession(Setup(3, nodes, rooms=0))
        self.facts: list[Fact] = []
        self.results: list[RequestResult] = []
        self._number = 0
        self.play_until(START + WORKLOAD_START_US)

    @property
    def now(self) -> int:
        return self.session.simulation.world.now

    def play_until(self, until: int, thin: int = 1) -> None:
        while True:
            answer = self.session.handle_command(AdvanceTime(until, 10 * SECOND, thin))
            self.facts += answer.facts
            self.results += answer.results
            if not answer.behind:
                return

    def request(
        self,
        kind: RequestVerb,
        node: str,
        value: bytes = b"",
        wait_us: int = SECOND // 2,
        **options: bool,
    ) -> RequestResult:
        self._number += 1
        answer = self.session.handle_command(
            ManualRequest(
                self._number, KeyRequest(kind, "cat", value.decode(), NodeId(node), **options)
            )
        )
        self.facts += answer.facts
        self.results += answer.results
        self.play_until(self.now + wait_us, thin=50)
        assert self.results[-1].number == self._number
        return self.results[-1]


def test_second_put_replaces_the_first_and_survives_a_rewind() -> None:
    user = User()
    user.request("put", "n1", b"one")
    user.request("put", "n4", b"two")
    response = user.request("get", "n2").response
    assert isinstance(response, ReadResponse)
    assert [sibling.value for sibling in response.versions.siblings] == [b"two"]
    stored = user.session.handle_command(ReplicaQuery(b"cat", response.replicas)).stored
    assert list(stored.values()) == [response.versions] * len(response.replicas)
    end, digest = user.now, user.session.simulation.world.state_digest()
    user.session.handle_command(Rewind(end))
    user.play_until(end)
    assert user.session.simulation.world.state_digest() == digest


@pytest.mark.parametrize("nodes", [5, pytest.param(100, marks=pytest.mark.long)])
def test_every_put_is_traced_at_its_coordinator_despite_sampling(nodes: int) -> None:
    user = User(nodes)
    for number in range(1, 6):
        user.facts.clear()
        response = user.request("put", f"n{number}", b"meow").response
        assert isinstance(response, WriteResponse)
        payloads = [fact.payload for fact in user.facts]
        ends = [p for p in payloads if isinstance(p, OperationFinished) and p.key == "cat"]
        assert any(end.kind == "put" and end.replicas == response.replicas for end in ends)
        assert any(isinstance(p, MessageReceived) and p.kind == "replicawritten" for p in payloads)


@pytest.mark.parametrize("fault", ["kill", "pause"])
def test_put_through_an_unresponsive_node_ends_without_a_write(
    fault: Literal["kill", "pause"],
) -> None:
    user = User(3)
    user.session.handle_command(FaultAction(fault, ("n2",)))
    result = user.request("put", "n2", b"meow", TIMEOUT_US + 1 if fault == "pause" else SECOND)
    assert (result.response, result.write_sent) == (None, False)


def test_put_keeps_a_counter_unless_it_may_replace_it() -> None:
    user = User(3)
    user.request("increment", "n1", b"1")
    refused = operation_from_result(user.request("put", "n2", b"text"))
    assert (refused.outcome, refused.detail) == ("failed", TYPED_VALUE_DETAIL)
    user.request("put", "n2", b"text", replaces_typed=True)
    assert operation_from_result(user.request("get", "n3")).values == ("text",)
