"""Decides what a cluster can show when it is healthy, which selects the path's experiments."""

from __future__ import annotations

from typing import NamedTuple

from cluster.observe.state.assessment import assess
from tui.actions.faults import members_of
from tui.actions.lost_hint import can_survive_lost_hint
from tui.keymap import is_supported
from tui.scene import Scene


class Capabilities(NamedTuple):
    has_peers: bool
    is_masterless: bool
    keeps_hints: bool
    forks_keys: bool
    """Whether the demo can split the cluster into halves that both acknowledge a write."""
    survives_wipe: bool
    removes_soon: bool
    """Whether a dead node leaves the ring within the time that a user would wait for it."""
    compares: bool
    holds_timers: bool


class Permissions(NamedTuple):
    """What the dashboard may do to its cluster."""

    has_writer: bool = False
    """Whether the dashboard can give orders to the demo's writer."""
    may_hold: bool = False
    may_wipe: bool = False
    """Whether the nodes' data is temporary."""


def capabilities_of(scene: Scene, permissions: Permissions) -> Capabilities:
    view, assessment = scene.view, assess(scene.view, scene.now)
    members = members_of(view)
    owners = sum(view.nodes[name].drain is None for name in members)
    is_masterless = assessment.architecture == "masterless"
    has_demo_key = permissions.has_writer or (bool(view.followed.key) and not scene.followed_key)
    replicas = assessment.ring.replicas if assessment.ring is not None else len(members)
    replicates_key = is_masterless and has_demo_key and replicas > 1
    keeps_hints = replicates_key and replicas < owners
    may_wipe = keeps_hints and permissions.may_wipe and permissions.may_hold
    owns_every_node = all(view.nodes[name].process != "unknown" for name in members)
    has_two_halves = owners == len(members) and len(members) // 2 >= assessment.write_quorum
    can_split = owns_every_node and has_two_halves
    return Capabilities(
        has_peers=len(members) > 1,
        is_masterless=is_masterless,
        keeps_hints=keeps_hints,
        forks_keys=replicates_key and can_split,
        survives_wipe=may_wipe and can_survive_lost_hint(view, scene.now),
        removes_soon=any(node.profile in ("demo", "interactive") for node in view.nodes.values()),
        compares=is_supported("run", scene),
        holds_timers=permissions.may_hold,
    )
