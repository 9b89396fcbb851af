"""Generators of long histories, for the tests and the benchmark of the analysis."""

from __future__ import annotations

from random import Random

from msgspec.structs import replace

from cluster.analysis.history import ClientOperation
from tests.cluster.analysis.histories import delete, read, story, write


def sequential(
    rng: Random,
    operations: int,
    clients: int,
    deletes: float = 0.1,
    *,
    sure_deletes: bool = False,
) -> tuple[ClientOperation, ...]:
    """Generate the history of a correct register.

    Each operation takes effect at one instant between its invocation and its end. Some operations
    are never acknowledged, whether or not they took effect.
    """
    free = [0] * clients
    planned: list[tuple[int, int, int, int]] = []
    for _ in range(operations):
        client = min(range(clients), key=lambda c: free[c])
        invoked = free[client] + rng.randrange(1, 30)
        ended = invoked + rng.randrange(2, 60)
        planned.append((rng.randrange(invoked, ended + 1), client, invoked, ended))
        free[client] = ended + 1
    held: tuple[str, ...] = ()
    made: list[ClientOperation] = []
    for number, (_, client, invoked, ended) in enumerate(sorted(planned), 1):
        chance = rng.random()
        sure = sure_deletes and 0.5 <= chance < 0.5 + deletes
        known = 0 if rng.random() < 0.1 and not sure else ended
        if chance < 0.5:
            made.append(replace(read(invoked, ended, *held), number=number, client=client))
            continue
        happens = known or rng.random() < 0.5
        change = (
            delete(invoked, known)
            if chance < 0.5 + deletes
            else write(f"v{number}", invoked, known)
        )
        made.append(replace(change, number=number, client=client))
        if happens:
            held = (change.value,) if change.kind == "write" else ()
    return tuple(sorted(made, key=lambda op: op.invoked))


def many(seed: int, operations: int, keys: int) -> tuple[ClientOperation, ...]:
    rng = Random(seed)
    reported: dict[str, str] = {}
    made: list[ClientOperation] = []
    for number in range(operations):
        key, at = f"k{rng.randrange(keys)}", number * 1_000
        ended = at + rng.randrange(1, 5_000)
        if key not in reported or rng.random() < 0.5:
            made.append(write(f"v{number}", at, ended if rng.random() < 0.95 else 0, key=key))
            reported[key] = f"v{number}"
        else:
            made.append(read(at, ended, reported[key], key=key))
    return story(*made)
