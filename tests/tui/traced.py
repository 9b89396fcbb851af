"""Test data: the messages traced in a simulated five-node cluster, and dashboard states that
display them.
"""

from __future__ import annotations

from functools import lru_cache
from typing import Any

from msgspec.structs import replace

from cluster.facts.envelope import Fact
from cluster.facts.node import OperationStarted
from cluster.observe.fold.fold import fold
from cluster.observe.traces.causal_trace import CausalTrace, build_trace, trace_roots
from cluster.observe.traces.trace_index import TraceIndex
from cluster.observe.view.model import ClusterView
from cluster.protocol.messages import GetRequest, PutRequest
from cluster.values.members import MemberState
from tests.support.world import World
from tui.draw.frame import Frame
from tui.scene import Scene
from tui.trace_selection import TraceSelection

KEY = b"room:7/a1"


@lru_cache(maxsize=1)
def told() -> tuple[tuple[Fact, ...], int]:
    """Simulate a put, a get, the death of a replica and another put. Return the reported events
    and the end time.
    """
    world = World(5, seed=6)
    world.until(world.agreed, 20, "one view")
    world.run(2)
    world.call("n1", PutRequest(KEY, b"red"))
    world.run(1)
    world.call("n2", GetRequest(KEY))
    world.run(1)
    partition_owners = next(
        f.payload.owners for f in world.facts if isinstance(f.payload, OperationStarted)
    )
    victim = next(name for name in partition_owners if name not in ("n1", "n2"))
    world.kill(victim)
    world.run(0.05)
    world.call("n1", PutRequest(KEY, b"blue"))
    world.until(lambda: world.all_see(victim, MemberState.DEAD), 20, "dead for all")
    world.run(0.6)
    return tuple(sorted(world.facts, key=lambda fact: fact.at)), world.now


@lru_cache(maxsize=1)
def view() -> tuple[ClusterView, int]:
    facts, now = told()
    return fold(ClusterView(), facts), now


def operations(index: TraceIndex, now: int) -> list[CausalTrace]:
    """Return the traces of the operations, oldest first."""
    found = [f for f in trace_roots(index, now) if isinstance(f.payload, OperationStarted)]
    return [build_trace(index, fact, now) for fact in reversed(found)]


def accusation(index: TraceIndex, now: int) -> CausalTrace:
    found = [f for f in trace_roots(index, now) if not isinstance(f.payload, OperationStarted)]
    return build_trace(index, found[0], now)


def text(frame: Frame) -> str:
    return "\n".join(frame.lines())


def put(number: int) -> Scene:
    """Return a scene that shows the message trace of the operation with the index `number`."""
    seen, now = view()
    found = operations(TraceIndex(seen.trace), now)
    return Scene(seen, now, faults="all", trace_selection=TraceSelection(found[number]))


def missed() -> Scene:
    """Return a dashboard state that shows the write that a dead replica missed, with its first
    message selected.
    """
    scene = put(-1)
    assert scene.trace_selection.trace is not None
    return replace(
        scene,
        trace_selection=TraceSelection(
            scene.trace_selection.trace, scene.trace_selection.trace.arrows[0].sent
        ),
    )


def death() -> Scene:
    seen, now = view()
    return Scene(seen, now, faults="all")


def looked(scene: Scene, **how: Any) -> Scene:
    """Return a copy of the scene with the given fields of `scene.trace_selection` replaced."""
    return replace(scene, trace_selection=replace(scene.trace_selection, **how))
