"""Compares each painted cell of the table of `M` with the replay's own requests and disks.

The judge follows dots and contexts, whereas the replay follows the numbers in the values that it reads.
"""

from __future__ import annotations

import re
from contextlib import suppress
from functools import reduce

import pytest
from msgspec.structs import replace

from cluster.config import SECOND
from cluster.experiments.compare.rerun import COMPARED_DESIGNS, Rerun
from cluster.experiments.compare.rerun_simulation import Replay
from cluster.observe.view.model import ClusterView
from cluster.protocol.messages import DeleteRequest, GetRequest, PutRequest, UpdateRequest
from cluster.protocol.records.crdt import CounterAdd, LwwSet, SetAdd
from cluster.protocol.records.typed_records import type_and_value
from cluster.protocol.records.versions import EMPTY, Sibling, Versions, merge
from cluster.protocol.store.ring import partition_of
from cluster.sim.interactive.commands import Setup
from cluster.sim.interactive.manual_requests import TIMEOUT_US, ManualRequest
from cluster.sim.interactive.session import InteractiveSim
from cluster.sim.simulator import World
from cluster.values.fault_state import FaultRefusedError
from cluster.values.key_requests import KeyRequest
from tests.cluster.experiments.compare.random_histories import WRITES, random_steps
from tui.explain.rerun import plan_rerun, rerun_refusal
from tui.scene import Scene
from tui.sheets.rerun import paint_rerun

WORD = re.compile("REFUSED|UNKNOWN|LOST|KEPT|SAVED")


class Write:
    """One of the user's writes, as the wire and the disks show it."""

    def __init__(self, deadline: int) -> None:
        self.deadline = deadline
        self.message: PutRequest | DeleteRequest | UpdateRequest | None = None
        self.answer = "REFUSED"
        self.sibling: Sibling | None = None
        """The version that a put created."""
        self.context: dict[str, int] = {}
        """The version vector of the response."""
        self.followers: list[Write] = []
        """The LWW updates that were applied to a record with this update's value."""


class Witness:
    def __init__(self, world: World, requests) -> None:
        self.world, self.writes = world, list[Write]()
        self._ask, world.ask = world.ask, self._on_ask
        self._send, requests.send = requests.send, self._on_send

    def _on_send(self, command: ManualRequest) -> None:
        self.writes.append(Write(self.world.now + TIMEOUT_US))
        self._send(command)

    def _on_ask(self, name, message, then):
        self._find_versions()
        if isinstance(message, GetRequest) or not hasattr(message, "key"):
            return self._ask(name, message, then)
        write = self.writes[-1]
        write.message = message
        if isinstance(getattr(message, "update", None), LwwSet):
            self._stored_before = {
                host.name: self._lww_value(host, message.key) for host in self.world.hosts.values()
            }
        write.answer = "UNKNOWN" if self.world.takes(name) else "REFUSED"

        def on_response(response) -> None:
            if response is not None and self.world.now < write.deadline:
                words = {"ok": "SAVED", "maybe written": "UNKNOWN"}
                write.context = getattr(response, "context", {})
                write.answer = words.get(getattr(response, "outcome", ""), "REFUSED")
            self._find_versions()
            if isinstance(getattr(message, "update", None), LwwSet):
                self._note_followed(write, getattr(response, "replicas", ()))
            then(response)

        return self._ask(name, message, on_response)

    def _lww_value(self, host, key: bytes) -> object:
        record = host.disk.record(partition_of(key, self.world.config.ring.partitions), key)
        return record and type_and_value(record.versions)[1]

    def _note_followed(self, write: Write, nodes) -> None:
        nodes = nodes or self._stored_before
        seen = [self._stored_before.get(name) for name in nodes]
        for earlier in self.writes[: self.writes.index(write)]:
            update = getattr(earlier.message, "update", None)
            if isinstance(update, LwwSet) and update.value in seen:
                earlier.followers.append(write)

    def _find_versions(self) -> None:
        for write in self.writes:
            if isinstance(write.message, PutRequest) and write.sibling is None:
                same = (each for each in self.siblings(write) if each.value == write.message.value)
                write.sibling = next(same, None)

    def records(self, write: Write) -> list[Versions]:
        key = write.message.key
        partition = partition_of(key, self.world.config.ring.partitions)
        hosts = (host for host in self.world.hosts.values() if host.node is not None)
        records = (host.disk.record(partition, key) for host in hosts)
        return [record.versions for record in records if record is not None]

    def siblings(self, write: Write) -> list[Sibling]:
        return [each for record in self.records(write) for each in record.siblings if each.value]

    def word(self, index: int) -> str:
        write = self.writes[index]
        if write.answer != "SAVED":
            assert write.answer == "UNKNOWN" or not self._is_stored_put(write)
            return write.answer
        same_key = [
            each for each in self.writes if each.message and each.message.key == write.message.key
        ]
        position = same_key.index(write)
        is_kept = self._is_kept(write, same_key[:position], same_key[position + 1 :])
        return "KEPT" if is_kept else "LOST"

    def _is_stored_put(self, write: Write) -> bool:
        return isinstance(write.message, PutRequest) and any(
            each.value == write.message.value for each in self.siblings(write)
        )

    def _is_kept(self, write: Write, earlier: list[Write], later: list[Write]) -> bool:
        message = write.message
        has_master = self.world.config.architecture.kind != "masterless"
        if isinstance(message, DeleteRequest):
            deleted = [each for each in earlier if has_master or self._covers(write, each)]
            return not any(map(self._is_stored_put, deleted))
        if isinstance(message, PutRequest):
            return self._is_stored_put(write) or self._is_replaced(write, later)
        values = [type_and_value(record)[1] for record in self.records(write)]
        if isinstance(message.update, CounterAdd):
            amount = message.update.amount
            sends = [each.message.update.amount for each in (*earlier, write, *later)].count(amount)
            return any(value // amount % 2**sends for value in values)
        if isinstance(message.update, SetAdd):
            return any(set(message.update.elements) <= set(value) for value in values)
        record, value = reduce(merge, self.records(write), EMPTY), ("lww", message.update.value)
        if any(type_and_value(Versions({}, (each,))) == value for each in record.siblings):
            return type_and_value(record) == value
        if not has_master:
            return all(record.context.get(actor, 0) >= n for actor, n in write.context.items())
        return any(
            each.answer == "SAVED" or self._is_kept(each, [], []) for each in write.followers
        )

    def _is_replaced(self, write: Write, later: list[Write]) -> bool:
        for index, each in enumerate(later, 1):
            is_open_delete = isinstance(each.message, DeleteRequest) and each.answer == "UNKNOWN"
            is_applied = self._is_stored_put(each) or self._is_replaced(each, later[index:])
            if self._covers(each, write) and (
                each.answer == "SAVED" or is_applied or is_open_delete
            ):
                return True
        return False

    def _covers(self, later: Write, write: Write) -> bool:
        """Return whether a write replaces the version that an earlier put created."""
        if (dot := write.sibling) is None:
            return False
        context, design = later.message.context, self.world.config.architecture.kind
        if design != "masterless" and not context and later.sibling is not None:
            return design == "majority" or later.sibling.actor == dot.actor
        return context.get(dot.actor, 0) >= dot.counter


def run_live(number: int) -> tuple[InteractiveSim, Witness]:
    live = InteractiveSim(Setup(number, 5, rooms=0, answers_per_s=0, partitions=8))
    world, witness = live.world, Witness(live.world, live.requests)
    world.run(world.now + 2 * SECOND)
    for index, (action, pause_s) in enumerate(random_steps(number)):
        if isinstance(action, KeyRequest):
            live.apply_action(ManualRequest(index, action))
            world.run_until(lambda: len(live.history.writes) == len(witness.writes), 13 * SECOND)
        else:
            with suppress(FaultRefusedError):
                live.apply_new_action(action)
        world.run(world.now + round(pause_s * SECOND))
    return live, witness


@pytest.mark.slow
@pytest.mark.parametrize(
    "number", [1, 2, *(pytest.param(each, marks=pytest.mark.long) for each in range(3, 101))]
)
def test_each_cell_agrees_with_the_disks(number: int) -> None:
    live, live_witness = run_live(number)
    history, now = live.history, live.world.now
    assert not rerun_refusal(history, ClusterView(), now)
    state = plan_rerun(history, ClusterView(), now)
    state = replace(state, masters=state.masters[:: 1 if number % 2 else -1])
    expected, outcomes = [], {}
    for design in COMPARED_DESIGNS:
        replay = Replay(Rerun(history, design, state.masters[0], now))
        witness = Witness(replay.compared.world, replay.requests)
        outcome = outcomes[state.run_id(design, state.masters[0])] = replay.run()
        print(design, outcome)
        assert not outcome.refusal
        for index in range(WRITES):
            live_answer = live_witness.writes[index].answer
            differs = design == "masterless" and live_answer != witness.writes[index].answer
            expected.append(live_answer if differs else witness.word(index))

    state = replace(state, outcomes=outcomes)
    scene = Scene(ClusterView(), now, colour=False, rerun=state)
    screen = "\n".join(paint_rerun(scene, state, 120, 36).lines())
    print(screen)
    assert WORD.findall(screen) == expected
    assert ("counted twice" in screen) == (number == 56)
    rows = {tuple(expected[start : start + WRITES]) for start in range(0, len(expected), WRITES)}
    assert ("don't differ" in screen) == (len(rows) == 1)
