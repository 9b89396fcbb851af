"""A brute-force linearizability check. It tries every order of the operations, both with and
without each operation whose outcome is unknown.
"""

from __future__ import annotations

from itertools import permutations

from cluster.analysis.history import ClientOperation


def has_an_order(operations: tuple[ClientOperation, ...]) -> bool:
    """Return whether the operations are linearizable. The search takes exponential time, so keep
    histories small.
    """
    due = [d for d in operations if d.outcome == "ok"]
    maybe = [d for d in operations if d.outcome == "maybe" and d.is_mutation]
    maybe += [d for d in due if d.retried]
    due += [d for d in operations if d.condition_failed]
    return any(
        explains(order, len(due))
        for bits in range(1 << len(maybe))
        for order in permutations(
            [(d, d.ended) for d in due]
            + [(d, 10**9) for place, d in enumerate(maybe) if bits >> place & 1]
        )
    )


def explains(order: tuple[tuple[ClientOperation, int], ...], due: int) -> bool:
    assert len(order) >= due
    latest_start, held = -1, ()
    for op, ended in order:
        if ended < latest_start:
            return False
        latest_start = max(latest_start, op.invoked)
        if op.kind == "read":
            if op.read_values != held:
                return False
        elif op.condition_failed:
            if op.expected_values == held:
                return False
        elif op.expected_values not in (None, held):
            return False
        else:
            held = (op.value,) if op.kind == "write" else ()
    return True
