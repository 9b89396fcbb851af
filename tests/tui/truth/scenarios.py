"""Clusters with several overlapping faults, which a user enters at the prompt."""

from __future__ import annotations

from random import Random
from typing import Final, NamedTuple, get_args

from cluster.config import ArchitectureName

ARCHITECTURES: Final[tuple[ArchitectureName, ...]] = get_args(ArchitectureName)
_COMMON_KINDS: Final = ("kill", "kill", "kill", "partition", "partition")
_KINDS: Final = (*_COMMON_KINDS, "isolate", "pause", "wipe", "add", "cut")
_GAPS_S: Final = (0, 0, 1, 4, 4, 10)
"""Seconds between two faults. After 10 seconds, a dead node has left the ring."""
_REPAIRS: Final = {
    "kill": "start {}",
    "wipe": "start {}",
    "pause": "resume {}",
    "cut": "reconnect",
    "isolate": "reconnect",
    "partition": "reconnect",
}

Step = str | int
"""A fault command, or a number of seconds to wait."""


class Scenario(NamedTuple):
    steps: tuple[Step, ...]
    nodes: int = 5
    replicas: int = 3
    architecture: ArchitectureName = "masterless"
    seed: int = 1
    partitions: int = 64
    operations_per_s: float = 4

    @property
    def title(self) -> str:
        steps = "; ".join(f"wait {s}" if isinstance(s, int) else s for s in self.steps if s)
        return f"{self.nodes} nodes, {self.replicas} replicas, {self.architecture}, {steps}"


def draw_scenario(seed: int) -> Scenario:
    """Return a cluster with two or three overlapping faults, some of which are then repaired. Half
    of the clusters are masterless. They have few partitions, which makes a run cheap.
    """
    rng = Random(seed)
    nodes = rng.choice((3, 4, 5, *range(3, 13)))
    names = [f"n{number}" for number in range(1, nodes + 1)]
    victims = rng.sample(names, 3)
    if "n1" not in victims and rng.random() < 0.4:
        victims[0] = "n1"  # This node is the first master.
    steps: list[Step] = []
    repairs: list[str] = []
    for kind, subject in zip(rng.sample(_KINDS, rng.randint(2, 3)), victims, strict=False):
        if steps:
            steps.append(rng.choice(_GAPS_S))
        if kind == "add":
            steps.append(kind)
            continue
        targets = [subject]
        if kind == "partition":
            targets = rng.sample(names, rng.randint(1, nodes // 2))
        elif kind == "cut":
            targets = rng.sample(names, 2)
        steps.append(f"{kind} {','.join(targets)}")
        if rng.random() < 0.6:
            repairs.append(_REPAIRS[kind].format(subject))
    steps.append(rng.choice((5, 12)))
    if repairs:
        steps += [*dict.fromkeys(repairs), 6]
    others = [name for name in ARCHITECTURES if name != "masterless"]
    return Scenario(
        steps=tuple(steps),
        nodes=nodes,
        replicas=rng.randint(1, min(5, nodes)),
        architecture=others[seed // 2 % len(others)] if seed % 2 else "masterless",
        seed=seed,
        partitions=16,
    )


def draw_wipes(seed: int) -> Scenario:
    """Return a small cluster in which three nodes fail, most of them with their data directories."""
    rng = Random(seed)
    nodes = rng.choice((3, 3, 4))
    steps: list[Step] = []
    repairs: list[str] = []
    for name in rng.sample(["n1", "n2", "n3"], 3):
        kind = rng.choice(("wipe", "wipe", "wipe", "kill", "pause"))
        steps += [f"{kind} {name}", rng.choice((0, 0, 1, 4))]
        repairs.append(_REPAIRS[kind].format(name))
    for repair in rng.sample(repairs, 3):
        steps += [repair, rng.choice((0, 0, 1, 5))]
    return Scenario(
        steps=(*steps, 6),
        nodes=nodes,
        replicas=rng.randint(1, 3),
        architecture=ARCHITECTURES[seed % len(ARCHITECTURES)],
        seed=seed,
        partitions=16,
    )


_KILL_AND_SPLIT: Final = ("kill n3", 4, "partition n1,n2", 13)
EXAMPLES: Final = {
    "two-kills": Scenario(("kill n2", "kill n3", 12, "start n2", 5)),
    "kill-and-split": Scenario(_KILL_AND_SPLIT),
    "join-in-split": Scenario(("partition n1,n2", 4, "add", 5)),
    "three-nodes": Scenario(("kill n3", 5, "kill n2", 5, "kill n1", 3), nodes=3),
    "twelve-nodes": Scenario(("kill n10", "partition n1,n2,n11,n12", 5), nodes=12),
    "one-replica": Scenario(("kill n4", 20), replicas=1),
    "five-replicas": Scenario(("kill n4", "kill n5", 5), replicas=5),
    "two-workers": Scenario(("kill n2", "kill n3", 10), architecture="primary", partitions=16),
    "two-masters": Scenario(("partition n1,n2", 6, "reconnect", 14), architecture="failover"),
    "no-majority": Scenario((*_KILL_AND_SPLIT, "reconnect", 6), architecture="majority"),
    "only-master": Scenario(("kill n1", 5), architecture="single"),
    "every-disk": Scenario(
        ("wipe n1", "wipe n2", "wipe n3", "start n1", "start n2", "start n3", 4),
        nodes=3,
        partitions=16,
    ),
    "late-survivor": Scenario(
        ("kill n3", 2, "wipe n1", "wipe n2", "start n1", "start n2", 5, "start n3", 5),
        nodes=3,
        architecture="failover",
        partitions=16,
    ),
    "late-suspicion": draw_scenario(108),
    "cut-inside-a-side": Scenario(("partition n1,n2", "cut n3,n4", 8), partitions=16),
    "wiped-in-split": Scenario(
        ("partition n1", "wipe n1", 5, "start n1", 6), architecture="single", partitions=16
    ),
}
