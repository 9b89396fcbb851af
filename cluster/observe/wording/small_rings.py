"""Explains the uneven shares of a ring with few partitions."""

from __future__ import annotations

from collections.abc import Sequence

from cluster.config import TEACHING_PARTITIONS, RingConfig
from cluster.observe.state.data.coverage import most_common_ring
from cluster.observe.state.masters import architecture_of
from cluster.observe.state.system import engine_info
from cluster.observe.view.model import ClusterView
from cluster.util.grammar import counted, with_verb
from cluster.values.members import NodeId


def teaching_size_texts(view: ClusterView, now: int) -> tuple[str, ...]:
    """Return the note on a ring of the teaching size, longest wording first. For any other ring,
    return no wordings.
    """
    ring = most_common_ring(view.nodes, now)
    if ring is None or ring.partitions > TEACHING_PARTITIONS:
        return ()
    if engine_info(view) is not None or architecture_of(view) != "masterless":
        return ()
    size = f"A ring of {counted(ring.partitions, 'partition')} is a teaching size"
    return (
        f"{size} (usually {RingConfig().partitions}), so shares are uneven, and a node might run no room.",
        f"{size}, so a node might run no room.",
        f"{size}.",
    )


def no_partitions_text(names: Sequence[NodeId]) -> str:
    """Say that these members own nothing, although they are healthy."""
    owners = with_verb(names, "owns", "own", len(names))
    return f"{owners} no partitions, which is normal if the ring has few partitions per node."
