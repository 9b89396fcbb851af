"""Random short lists of a user's commands, for the checks of a replay."""

from __future__ import annotations

from random import Random
from typing import NamedTuple

from cluster.values.fault_actions import FaultAction, parse_fault
from cluster.values.key_requests import KeyRequest, parse_request

NODES = ("n1", "n2", "n3", "n4", "n5")
CLEAR_FAULTS = ("kill {a}", "pause {a}", "isolate {a}", "split {a},{b}", "split {a},{b}")
"""The faults whose effect doesn't depend on chance, once the nodes have noticed them."""
ALL_FAULTS = (
    *CLEAR_FAULTS, "wipe {a}", "stop {a}", "cut {a} {b}", "lose 40%", "slow {a} 2s", "add",
    "fill-disk {a}", "clock {a} +1h", "leave {a}", "undo", "undo", "undo",
)  # fmt: skip
WORKLOADS = (
    ("put cart {value}",),
    ("put cart same", "put cart {value} via {a} w=1", "put bag {value}"),
    ("put cart {value}", "delete cart"),
    ("increment score", "increment score 5 via {a} id=once"),
    ("insert basket {value}", "lww name {value}", "lww name {value}"),
)
WRITES = 3


class Step(NamedTuple):
    action: FaultAction | KeyRequest
    pause_s: float
    """The time until the next step."""


def random_steps(number: int, *, is_clear: bool = False) -> list[Step]:
    """Return one to three faults among three writes. A clear list has one fault, and only puts."""
    rng = Random(number)
    faults = [rng.choice(CLEAR_FAULTS)]
    if not is_clear:
        faults += rng.choices(ALL_FAULTS, k=rng.randrange(3))
    writes = rng.choices(WORKLOADS[0] if is_clear else rng.choice(WORKLOADS), k=WRITES)
    texts = [*faults, *writes[:-1]]
    rng.shuffle(texts)
    steps = []
    for index, text in enumerate([*texts, writes[-1]]):
        a, b = rng.sample(NODES, 2)
        if text in faults:
            pause_s = 7 if is_clear else rng.choice((0.3, 2, 7, 7))
            steps.append(Step(parse_fault(text.format(a=a, b=b)), pause_s))
        else:
            routed = text if " via " in text else text + " via {a}"
            steps.append(Step(parse_request(routed.format(a=a, value=f"v{index}")), 1))
    return steps
