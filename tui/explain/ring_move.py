"""Describes a change of the ring with one figure, which all panels share.

For a join, that figure is the number of replicas that the new nodes receive. A few further replicas can
move between old nodes, and only the Ring tab's explanation of the join counts them.
"""

from __future__ import annotations

from cluster.observe.state.data.placement import RingDiff
from cluster.observe.view.node_labels import with_labels
from cluster.util.grammar import joined, with_verb
from tui.explain.ring_state import ring_state, short_node_labels
from tui.scene import Scene


def _is_join(move: RingDiff) -> bool:
    return bool(move.joined) and not move.left


def counted_partitions(move: RingDiff) -> frozenset[int]:
    """Return the partitions whose replicas the figure counts."""
    if not _is_join(move):
        return move.partitions
    return frozenset[int]().union(*(move.gained[name] for name in move.joined))


def move_texts(scene: Scene, move: RingDiff) -> list[str]:
    """Return the wordings of the figure, longest first."""
    total = sum(map(len, ring_state(scene).owned.values()))
    if not _is_join(move):
        share = f"{move.replicas} of {total}"
        return [f"{share} replicas moved", f"{share} moved"]
    share = f"{sum(len(move.gained[name]) for name in move.joined)} of {total}"
    subjects = [with_verb(move.joined, "gets", "get", 2)]
    if have_received(scene, move):
        subjects = [f"{joined(move.joined, 2)} {verb}" for verb in ("received", "got")]
    texts = [f"{each} {share}{unit}" for unit in (" replicas", "") for each in subjects]
    texts += [f"{joined(move.joined, 2)}: {share}", f"{share} new"]
    return [each for text in texts for each in with_short_names(scene, text)]


def have_received(scene: Scene, move: RingDiff | None) -> bool:
    """Return whether the nodes that joined the ring report that their transfers are complete."""
    if move is None:
        return False
    state = ring_state(scene)
    nodes = [scene.view.nodes[name] for name in move.joined if name in state.membership.observers]
    is_complete = all(node.ring == state.table and not node.filling for node in nodes)
    return is_complete and len(nodes) == len(move.joined)


def with_short_names(scene: Scene, text: str) -> list[str]:
    """Return a text, and then its form with the short names if that differs."""
    return list(dict.fromkeys([text, with_labels(text, short_node_labels(scene))]))
