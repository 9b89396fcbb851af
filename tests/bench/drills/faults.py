"""Chooses the faults to inject in one test round. The choice depends only on the round's seed."""

from __future__ import annotations

from collections.abc import Sequence
from random import Random
from typing import Final, NamedTuple

KINDS: Final = ("kill", "pause", "link", "split", "empty-disk", "full-disk", "switch")
_WEIGHTS: Final = (3, 1, 1, 1, 1, 1, 2)
SHORT_FORM: Final = ((), *((kind,) for kind in KINDS), ("kill", "kill"))
"""The faults to inject in each round of a short test run. The first round has no fault, each
following round has one kind of fault, and the last round kills two nodes.
"""


class Fault(NamedTuple):
    kind: str
    nodes: tuple[int, ...]
    """The nodes that the fault targets: a single node, the two ends of a blocked link, or the
    smaller side of a network partition.
    """
    switch: str = ""
    """The name of the setting or command (`Switch`) to apply, if `kind` is "switch"."""

    def __str__(self) -> str:
        return f"{self.switch or self.kind} {','.join(f'n{node}' for node in self.nodes)}"


def draw(
    random: Random, nodes: Sequence[int], switches: Sequence[str], kinds: Sequence[str] | None
) -> list[Fault]:
    """Choose up to two random faults, or one fault for each entry of `kinds`.

    An entry is a fault kind or the name of a `Switch`, which is an administrative setting or
    command. No node gets two faults, except for network faults. Switches come first, because they
    might need a working cluster. Kills come last, because `status --without` predicts their effect
    beforehand.
    """
    if kinds is None:
        kinds = random.choices(KINDS, _WEIGHTS, k=random.choices((0, 1, 2), (1, 5, 6))[0])
    unaffected = random.sample(nodes, len(nodes))
    faults = []
    for kind in kinds:
        if kind in ("link", "split"):
            count = 2 if kind == "link" else random.randint(1, len(nodes) // 2)
            faults.append(Fault(kind, tuple(sorted(random.sample(nodes, count)))))
        elif kind == "switch" or kind in switches:
            name = random.choice(switches) if kind == "switch" else kind
            faults.append(Fault("switch", (unaffected.pop(),), name))
        else:
            faults.append(Fault(kind, (unaffected.pop(),)))
    order = ("switch", "empty-disk", "full-disk", "link", "split", "pause", "kill")
    return sorted(faults, key=lambda fault: order.index(fault.kind))
