"""The copies of the key that the Keys tab shows, and the sentence that explains their versions."""

from __future__ import annotations

from typing import Final

from msgspec.structs import replace

from cluster.observe.details.counter_names import explain_further_counters
from cluster.observe.details.key_copies import KeyCopies, key_copies
from cluster.observe.details.key_detail import format_context
from cluster.observe.view.followed_key import FollowedKey, ObservedCopy
from cluster.observe.view.key_inspection import KeyInspection
from cluster.observe.view.model import ClusterView
from cluster.protocol.records.versions import node_of_actor
from cluster.util.grammar import counted
from cluster.util.memo import IdentityCache
from cluster.values.replicas import Context

_OBSERVED: Final = IdentityCache[FollowedKey](4)
_EXAMPLE_NODES_MAX: Final = 3


def inspected_copies(view: ClusterView, inspection: KeyInspection, now: int) -> KeyCopies:
    """Return the copies as the Overview has them, or otherwise from the tab's own queries."""
    is_observed = view.followed.key == inspection.key and bool(view.followed.copies)
    if not is_observed and any(copy.held is not None for copy in inspection.copies):
        followed = _OBSERVED.get(
            inspection.copies, inspection.key, lambda: _as_observed(inspection)
        )
        view = replace(view, followed=followed)
    return key_copies(view, inspection.key, now)


def _as_observed(inspection: KeyInspection) -> FollowedKey:
    copies = {
        copy.node: ObservedCopy(copy.held, copy.at, history=copy.held.context)
        for copy in inspection.copies
        if copy.held is not None
    }
    siblings = (s for copy in copies.values() if copy.held for s in copy.held.siblings)
    return FollowedKey(
        inspection.key, copies, was_stored=any(s.kind != "deleted" for s in siblings)
    )


def stored_contexts(copies: KeyCopies) -> list[Context]:
    return [copy.context for copy in copies.nodes.values()]


def explain_version_vector(copies: KeyCopies, *, counts_one_key: bool) -> str:
    """Explain the version vector of one of the newest copies. Return "" if no copy has one.

    `counts_one_key` is false under a master that numbers the writes of all keys together.
    """
    contexts = [copy.context for copy in copies.nodes.values() if copy.is_newest and copy.context]
    if not contexts:
        return ""
    context = max(contexts, key=len)
    vector = format_context(context, stored_contexts(copies))
    if not counts_one_key:
        return (
            f"The version {vector} names the master that last numbered this write, and that number."
        )
    if further := explain_further_counters(stored_contexts(copies)):
        example = next(iter(further.values()))
        return f"A version vector counts the writes through each node. {example}"
    if len(context) > _EXAMPLE_NODES_MAX:
        return "A version vector counts the writes that a value includes, by the node that coordinated them."
    (first, count), *others = sorted((node_of_actor(actor), n) for actor, n in context.items())
    parts = [f"{counted(count, 'write')} coordinated by {first}"]
    parts += [f"{count:,} by {node}" for node, count in others]
    listed = f"{', '.join(parts[:-1])} and {parts[-1]}" if others else parts[0]
    return f"The version vector {vector} means that the value includes {listed}."
