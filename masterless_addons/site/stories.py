"""The front page's stories: what happens to the followed key in a kill, a split and a join.

Each caption is built from what the nodes store, after `run_until` has seen the state that it describes.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Iterable
from typing import Final, NamedTuple

from cluster.config import MS
from cluster.values.fault_actions import FaultAction
from cluster.values.members import MemberState, NodeId
from masterless_addons.site.arrivals import hint_arrows
from masterless_addons.site.story_player import StoryPlayer
from tui.draw.cluster_diagram import Arrow
from tui.explain.followed import followed_copies
from tui.scene import Scene
from tui.screens.panels.cluster_picture.summary import summarise_cluster
from tui.status.details.key_copies import CopyState, KeyCopies, NodeCopy
from tui.status.health.cluster_state import cluster_state
from tui.view.format import counted, joined

VALUES: Final = ("milk", "tea", "eggs", "rice", "jam")
_NODES_MIN: Final = 5
"""Three replicas, and a node on each side of a split that can keep a hint."""
_DETECTION_SPEED: Final = 0.5
_RING_SETTLES_US: Final = 500 * MS


def can_tell_story(scene: Scene) -> bool:
    """Return whether the cluster has no fault, and its copies of the key will settle on one value."""
    copies = followed_copies(scene)
    states = {copy.state for copy in copies.nodes.values()}
    has_one_value = "current" in states or states == {"unknown"}
    has_fault = any(
        fault.kind not in ("join", "leave") for fault in scene.view.casebook.lives.faults
    )
    return has_one_value and not has_fault and len(_running_nodes(scene)) >= _NODES_MIN


async def _wait_until_settled(player: StoryPlayer) -> None:
    """Wait until the cluster has finished starting, or has recovered from the previous story."""

    def is_settled() -> bool:
        scene = player.scene
        is_healthy = cluster_state(scene.view, scene.now) == "HEALTHY"
        return is_healthy and _have_converged(player, "current")

    player.announce("Waiting until the cluster is healthy…")
    await player.run_until(is_settled)


async def kill_story(player: StoryPlayer) -> None:
    await _wait_until_settled(player)
    key, old = player.copies.key, _value(player.copies)
    *survivors, victim = _replicas(player.copies)
    new = _next_value(old)

    await player.inject(FaultAction("kill", (victim,)))
    await player.show(
        f"{victim} is down",
        f"No client can reach its replica of {key}, but {joined(survivors)} still have {old}. "
        f"On the ring, every partition that had a replica on {victim} has turned amber.",
        next_label="Who notices?",
    )

    player.announce("The nodes check on each other…")
    observers = _running_nodes(player.scene)
    # The nodes soon declare the death on their own, which hides how the suspicion has spread.
    await player.run_until(lambda: _is_suspected(player.scene, victim), speed=_DETECTION_SPEED)
    pings, gossip = _detection_arrows(player.scene, victim)
    spread = " The news spread from node to node, which is called gossip." if gossip else ""
    await player.show(
        "The other nodes notice",
        f"No master is watching, so the nodes ping each other. {victim} didn't answer, so "
        f"the others suspect that it has failed.{spread}",
        next_label=f"Write {key} = {new}",
        arrows=(*pings, *gossip),
    )

    player.announce(f"Writing {key} = {new}…")
    await player.run_until(lambda: _is_declared_dead(player.scene, victim, by=observers))
    arrows = await player.write(new, through=survivors[0])
    await player.run_until(lambda: _hint_keepers(player.copies, victim))
    keeper = _hint_keepers(player.copies, victim)[0]
    await player.show(
        "The write succeeds anyway",
        f"{joined(survivors)} store {new}. {victim} missed it, so its {old} is outdated. "
        f"{keeper} keeps {new} for {victim}, as a note called a hint.",
        next_label=f"Restart {victim}",
        arrows=arrows,
    )

    await player.inject(FaultAction("start", (victim,)))
    await player.show(
        f"{victim} restarts with an old value",
        f"Its disk still says {old}. The hint with {new} is waiting on {keeper}.",
        next_label="Let time run",
    )

    hints = hint_arrows(player.copies)
    player.announce(f"{keeper} is delivering the hint…", arrows=hints)
    await player.run_until(lambda: _have_converged(player, "current"))
    await player.show(
        "The write has arrived",
        f"{keeper} delivered {new} to {victim}, and deleted the hint. All three replicas "
        "agree again. The write survived the failure, and no master was involved.",
        next_label="Finish",
        arrows=hints,
    )


async def split_story(player: StoryPlayer) -> None:
    await _wait_until_settled(player)
    key, old = player.copies.key, _value(player.copies)
    *near, far = _replicas(player.copies)
    # The lone replica gets a neighbour, so that both sides can store two copies of a write.
    others = [name for name in _running_nodes(player.scene) if name not in (*near, far)]
    side = (others[-1], far)
    first = _next_value(old)
    second = _next_value(first)

    player.announce("Messages are getting lost…")
    await player.inject(FaultAction("partition", side))
    await player.run_until(
        lambda: (
            _is_declared_dead(player.scene, far, by=near)
            and all(_is_declared_dead(player.scene, name, by=side) for name in near)
        )
    )
    await player.show(
        "The network is split",
        "No message can cross the red line, so each side believes that the other has crashed. "
        f"{joined(near)} have {key} = {old} on one side, and {far} has it on the other.",
        next_label=f"Write {first} through {near[0]}",
    )

    player.announce(f"Writing {key} = {first}…")
    arrows = await player.write(first, through=near[0])
    await player.run_until(lambda: _hint_keepers(player.copies, far))
    keeper = _hint_keepers(player.copies, far)[0]
    await player.show(
        f"One side accepts {first}",
        f"{joined(near)} store {first}. The write can't reach {far}, which still has {old}, "
        f"so {keeper} keeps it for {far} as a hint.",
        next_label=f"Write {second} through {far}",
        arrows=arrows,
    )

    player.announce(f"Writing {key} = {second}…")
    arrows = await player.write(second, through=far)
    await player.run_until(lambda: player.copies.nodes[far].state == "conflicting")
    await player.show(
        f"The other side accepts {second}",
        f"Both writes were acknowledged, and {key} now has two values. "
        f"When the network heals, will {first} or {second} win?",
        next_label="Heal the network",
        arrows=arrows,
    )

    hints = hint_arrows(player.copies)
    player.announce("The sides find each other again…", arrows=hints)
    await player.inject(FaultAction("reconnect"))
    await player.run_until(lambda: _have_converged(player, "siblings"))
    merged = f"{first}+{second}"
    await player.show(
        "Both values survive",
        "The hints were delivered. Neither writer had seen the other's value, so every replica "
        f"keeps {first} and {second}. They are called siblings, and the application must merge them.",
        next_label=f"Write {merged}",
        arrows=hints,
    )

    player.announce(f"Writing {key} = {merged}…")
    arrows = await player.write(merged, through=near[0])
    await player.run_until(lambda: _have_converged(player, "current"))
    await player.show(
        "One value again",
        f"The client read both siblings first, so its write of {merged} replaced them. "
        "The database stayed available during the split, and lost neither write.",
        next_label="Finish",
        arrows=arrows,
    )


async def join_story(player: StoryPlayer) -> None:
    await _wait_until_settled(player)
    key, value, before = player.copies.key, _value(player.copies), _replicas(player.copies)

    player.announce("A node is starting…")
    members = set(player.scene.view.nodes)

    def has_joined() -> bool:
        move = summarise_cluster(player.scene).move
        return move is not None and not members.issuperset(move.joined)

    await player.inject(FaultAction("add"))
    await player.run_until(has_joined)
    await player.run_for(_RING_SETTLES_US)
    await player.run_until(lambda: has_joined() and _have_converged(player, "current"))
    summary = summarise_cluster(player.scene)
    assert summary.move is not None
    total = len(summary.arcs) * len(before)
    after = _replicas(player.copies)
    outcome = f"{key} = {value} stays on {joined(after)}."
    if gained := [name for name in after if name not in before]:
        lost = [name for name in before if name not in after]
        outcome = f"{key} = {value} has moved from {joined(lost)} to {joined(gained)}."
    await player.show(
        f"{joined(summary.move.joined)} has joined",
        f"Only {summary.move.replicas} of the ring's {counted(total, 'replica')} had to move. "
        f"They are circled in white. {outcome}",
        next_label="Finish",
    )


class Story(NamedTuple):
    name: str
    play: Callable[[StoryPlayer], Awaitable[None]]
    has_stages: bool = True
    """Whether the story causes an incident, which the walk can replay."""


STORIES: Final = {
    "kill": Story("A node fails", kill_story),
    "split": Story("The network splits", split_story),
    "add": Story("A node joins", join_story, has_stages=False),
}
"""The story of each main button."""


def _replicas(copies: KeyCopies) -> list[NodeId]:
    return [name for name, copy in copies.nodes.items() if copy.is_replica]


def _value(copies: KeyCopies) -> str:
    return copies.nodes[_replicas(copies)[0]].values[0]


def _next_value(value: str) -> str:
    """Return a short value that differs from `value`."""
    index = VALUES.index(value) + 1 if value in VALUES else 0
    return VALUES[index % len(VALUES)]


def _is_suspected(scene: Scene, name: NodeId) -> bool:
    beliefs = (scene.view.nodes[observer].beliefs[name] for observer in _running_nodes(scene))
    return all(belief.state is not MemberState.ALIVE for belief in beliefs)


def _is_declared_dead(scene: Scene, name: NodeId, *, by: Iterable[NodeId]) -> bool:
    beliefs = (scene.view.nodes[observer].beliefs.get(name) for observer in by)
    return all(belief is not None and belief.state is MemberState.DEAD for belief in beliefs)


def _running_nodes(scene: Scene) -> list[NodeId]:
    return [name for name, node in scene.view.nodes.items() if node.process == "running"]


def _detection_arrows(scene: Scene, victim: NodeId) -> tuple[list[Arrow], list[Arrow]]:
    """Return the unanswered pings, and the messages from which other nodes learned of the failure."""
    pings: list[Arrow] = []
    gossip: list[Arrow] = []
    beliefs = {name: scene.view.nodes[name].beliefs[victim] for name in _running_nodes(scene)}
    accusers = {
        belief.accuser for belief in beliefs.values() if belief.state is MemberState.SUSPECT
    }
    for name, belief in beliefs.items():
        if name in accusers:
            pings.append(Arrow(name, victim, "ping", "bad", lost=True))
        elif belief.learned_from != name:
            gossip.append(Arrow(belief.learned_from, name, "gossip", "gossip"))
    return pings, gossip


def _hint_keepers(copies: KeyCopies, target: NodeId) -> list[NodeId]:
    return [
        name for name, copy in copies.nodes.items() if _is_hint(copy) and target in copy.hints_for
    ]


def _is_hint(copy: NodeCopy) -> bool:
    return bool(copy.hints_for) and not copy.is_replica


def _have_converged(player: StoryPlayer, state: CopyState) -> bool:
    """Return whether every replica's copy has this state, and no other node has a copy."""
    return all(
        copy.state == (state if copy.is_replica else "none") and not copy.last_known
        for copy in player.copies.nodes.values()
    )
