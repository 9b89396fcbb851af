"""Judges the scores and the result of a join by the simulated nodes' rings.

The scores, the load limit and hash modulo are computed from their definitions, without the product's code.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Callable, Sequence
from hashlib import blake2b
from itertools import product
from math import ceil
from typing import Final

from cluster.protocol.store.ring import Ring

BAR: Final = r"(n\d+) +(?:score +)?(\d+) (─*)[●○] +(replica|skipped|fallback|down)"
"""A node, its score, its bar and its outcome."""


def score(partition: int, name: str) -> float:
    digest = blake2b(partition.to_bytes(4, "big") + name.encode(), digest_size=8)
    return 100 * int(digest.hexdigest(), 16) / 2**64


def limit(ring: Ring) -> int:
    return ceil(1.06 * sum(map(len, ring.owners)) / len(ring.members))


def outcomes(ring: Ring, partition: int) -> dict[str, str]:
    """Replay the assignment of the whole ring, and return one partition's decisions in order."""
    pairs = sorted(product(range(ring.partitions), ring.members), key=lambda pair: -score(*pair))
    taken, load, decisions = Counter[int](), Counter[str](), {}
    for each, name in pairs:
        if taken[each] == ring.replicas:
            decision = "fallback"
        elif load[name] == limit(ring):
            decision = "skipped"
        else:
            decision = "replica"
            taken[each] += 1
            load[name] += 1
        if each == partition:
            decisions[name] = decision
    return decisions


def modulo_percent(before: int, after: int, replicas: int) -> float:
    hashes, moved = range(before * after), 0
    for hashed in hashes:
        old = {(hashed + offset) % before for offset in range(replicas)}
        moved += sum((hashed + offset) % after not in old for offset in range(replicas))
    return 100 * moved / (len(hashes) * replicas)


def placement_rules(rings: Sequence[Ring], partition: int) -> dict[str, Callable[..., bool]]:
    """Return a check for each pattern, given a node's successive rings and the marked partition."""
    before, ring = rings[-2:][0], rings[-1]
    moves = [
        (number, name)
        for number, owners in enumerate(ring.owners)
        for name in owners
        if name not in before.owners[number]
    ]
    between_old = [(number, name) for number, name in moves if name in before.members]

    def is_bar(name: str, points: int, _bar: str, outcome: str) -> bool:
        return (
            points == int(score(partition, name))
            and (outcome == "replica") == (name in ring.owners[partition])
            and outcome.replace("down", "fallback") == outcomes(ring, partition)[name]
        )

    def is_shed(giver: str, taker: str) -> bool:
        if [name for _, name in between_old] != [taker]:
            return False
        number = between_old[0][0]
        return giver in before.owners[number] and outcomes(ring, number)[giver] == "skipped"

    def is_takeover(name: str, count: int | str) -> bool:
        taken = len(moves) - len(between_old)
        return name not in before.members and count == (taken or "no")

    def is_modulo(percent: int) -> bool:
        true = modulo_percent(len(before.members), len(ring.members), ring.replicas)
        return abs(percent - true) <= 0.501

    total = sum(map(len, ring.owners))
    return {
        BAR: is_bar,
        r"─ partition (\d+) ─": lambda n: n == partition,
        r"the top (\d+)": lambda n: n == len(ring.owners[partition]),
        r"limit(?::| of) (\d+)": lambda n: n == limit(ring),
        r"(n\d+) (?:joined and took over|took) (\d+|no) replica": is_takeover,
        r"(n\d+) gave one to (n\d+)": is_shed,
        r"moved (\d+) between": lambda n: n == len(between_old),
        r"Nothing moved between": lambda: not between_old,
        r"moved (\d+)%": lambda n: abs(n - 100 * len(moves) / total) <= 0.501,
        r"would move(?: about)? (\d+)%": is_modulo,
    }


def false_statements(text: str, rings: Sequence[Ring], partition: int) -> list[str]:
    return [
        match[0]
        for pattern, is_true in placement_rules(rings, partition).items()
        for match in re.finditer(pattern, " ".join(text.split()))
        if not is_true(*(int(each) if each.isdigit() else each for each in match.groups()))
    ]
