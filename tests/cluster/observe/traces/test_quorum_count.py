"""Tests that a sequence diagram numbers the copies of a write as its coordinator counted them."""

from __future__ import annotations

from collections.abc import Iterable

import pytest
from msgspec.structs import replace

from cluster.config import DEMO, ArchitectureName
from cluster.facts.envelope import Fact
from cluster.facts.node import CopyStored, OperationFinished
from cluster.node.masters.replication import MasterWrites
from cluster.observe.fold.fold import fold
from cluster.observe.traces.causal_trace import CausalTrace
from cluster.observe.traces.message_wording import KnownValues
from cluster.observe.traces.playback import earlier_period_label
from cluster.observe.traces.sequence import SequenceRow, sequence_diagram_of
from cluster.observe.traces.trace_index import TraceIndex
from cluster.observe.traces.trace_text import summarize_trace
from cluster.observe.view.model import ClusterView
from cluster.protocol.messages import GetRequest, PutRequest
from cluster.protocol.store.writes import Writes
from cluster.values.members import NodeId
from tests.support.world import World
from tests.tui.traced import operations
from tui.explain.write_steps import steps_of

PUT = PutRequest(b"cat", b"red", trace=True)


def cluster(architecture: ArchitectureName) -> World:
    founders = () if architecture == "masterless" else ("n1", "n2", "n3")
    chosen = replace(DEMO.architecture, kind=architecture, founders=founders)
    world = World(5, seed=2, config=replace(DEMO, architecture=chosen))
    world.run(5)
    return world


def view_of(world: World, facts: Iterable[Fact] | None = None) -> ClusterView:
    view = fold(ClusterView(), sorted(facts or world.facts, key=lambda fact: fact.at))
    kind = world.config.architecture.kind
    nodes = {name: replace(node, architecture=kind) for name, node in view.nodes.items()}
    return replace(view, nodes=nodes)


def stories(view: ClusterView, world: World) -> list[CausalTrace]:
    return sorted(operations(TraceIndex(view.trace), world.now), key=lambda story: story.began)


def numbered(rows: Iterable[SequenceRow]) -> list[tuple[int, NodeId]]:
    return [(row.copy_number, row.source) for row in rows if row.copy_number]


def as_of_release_0_4(facts: Iterable[Fact]) -> list[Fact]:
    """Return the facts without the coordinator's disk write, and with the copies by name."""
    older: list[Fact] = []
    for fact in facts:
        if isinstance(result := fact.payload, OperationFinished):
            fact = replace(fact, payload=replace(result, replicas=tuple(sorted(result.replicas))))
        if not isinstance(fact.payload, CopyStored):
            older.append(fact)
    return older


@pytest.fixture
def confirmations(monkeypatch: pytest.MonkeyPatch) -> list[NodeId]:
    """Return a list that receives each node whose copy reaches the protocol code that counts."""
    nodes: list[NodeId] = []
    for owner, name in ((Writes, "on_replica_response"), (MasterWrites, "on_persisted")):
        original = getattr(owner, name)

        def record(self, number, node, *arguments, original=original, **options):
            nodes.append(node)
            original(self, number, node, *arguments, **options)

        monkeypatch.setattr(owner, name, record)
    return nodes


@pytest.mark.slow
@pytest.mark.parametrize(
    ("architecture", "needed"),
    [("masterless", 2), ("majority", 2), ("failover", 1), ("single", 1), ("primary", 1)],
)
def test_copies_are_numbered_in_the_order_of_the_simulation(
    architecture: ArchitectureName, needed: int, confirmations: list[NodeId]
) -> None:
    world = cluster(architecture)
    expected: list[list[tuple[int, NodeId]]] = []
    for entry in list(world.hosts) * 6:
        confirmations.clear()
        world.call(entry, PUT)
        world.run(0.15)
        expected.append(list(enumerate(confirmations[:needed], 1)))
    view = view_of(world)
    diagrams = [sequence_diagram_of(story, view).rows for story in stories(view, world)]
    assert [numbered(rows) for rows in diagrams] == expected

    for rows in diagrams:
        (decision,) = (index for index, row in enumerate(rows) if row.shape == "decision")
        assert len(numbered(rows[:decision])) == needed
        assert all(row.is_timed for row in rows)
        assert sum(isinstance(row.fact.payload, CopyStored) for row in rows) == 1
        for row in rows[:decision]:
            if row.topic == "Acknowledgement" and not row.copy_number:
                assert row.source in ("n4", "n5"), "only a node without a vote isn't counted"
                assert (architecture, row.role) == ("majority", "muted")

    older = view_of(world, as_of_release_0_4(world.facts))
    diagrams = [sequence_diagram_of(story, older).rows for story in stories(older, world)]
    assert [numbered(rows) for rows in diagrams] == expected


@pytest.mark.slow
def test_write_to_all_replicas_counts_three_copies(confirmations: list[NodeId]) -> None:
    world = cluster("masterless")
    world.call("n1", replace(PUT, w=3))
    world.run(0.5)
    view = view_of(world)
    (story,) = stories(view, world)
    assert numbered(sequence_diagram_of(story, view).rows) == list(enumerate(confirmations, 1))
    assert len(confirmations) == 3


@pytest.mark.slow
def test_read_counts_the_own_copy_of_the_coordinator() -> None:
    world = cluster("masterless")
    world.call("n1", PUT)
    world.run(0.5)
    owner = world.owners(PUT.key)[0]
    response = world.call(owner, GetRequest(PUT.key, trace=True))
    world.run(0.5)
    view = view_of(world)
    rows = sequence_diagram_of(stories(view, world)[-1], view).rows
    assert numbered(rows) == [(1, owner), (2, response.replicas[1])]


@pytest.mark.slow
def test_rejected_write_gives_its_reason_and_says_that_it_preceded_the_election() -> None:
    world = cluster("failover")
    world.kill("n1")
    for _ in range(100):
        world.run(0.05)
        if getattr(response := world.call("n3", PUT), "error", "") == "no master":
            break
    view = view_of(world)
    story = stories(view, world)[-1]
    reason = response.detail.removeprefix("not written: ")
    (decision,) = (row for row in sequence_diagram_of(story, view).rows if row.shape == "decision")
    assert reason in decision.labels[0]
    assert response.error in decision.labels[1]
    assert reason in summarize_trace(story, view).text
    assert not earlier_period_label(story, view, story.began)

    world.run(5)
    assert "election" in earlier_period_label(story, view_of(world), world.now)


@pytest.mark.slow
def test_hinted_write_says_that_it_preceded_the_removal_of_the_replica() -> None:
    world = cluster("masterless")
    coordinator, lost, _ = world.owners(PUT.key)
    world.kill(lost)
    world.run(3)
    world.call(coordinator, PUT)
    world.run(0.5)
    view = view_of(world)
    (story,) = stories(view, world)
    assert not earlier_period_label(story, view, world.now)

    world.until(lambda: lost not in world.owners(PUT.key), 120, "the removal")
    assert "ring change" in earlier_period_label(story, view_of(world), world.now)


@pytest.mark.parametrize("value", ["tea", "ack", "stored", "reply"])
def test_only_requests_carry_the_value_even_if_a_reply_ends_with_the_same_word(value: str) -> None:
    world = cluster("masterless")
    world.call("n1", PUT)
    world.run(1)
    view = view_of(world)
    trace = stories(view, world)[-1]
    steps = steps_of(trace, sequence_diagram_of(trace, view, KnownValues(value)))
    arrows = [step for step in steps if step.links]
    carrying = [step for step in arrows if step.meaning and step.meaning.values]
    assert carrying == [step for step in arrows if not step.is_reply]
