"""Tests the history of the writes from which a node's data might descend."""

from __future__ import annotations

from random import Random

import pytest

from cluster.values.master_history import TERMS_MAX, WriteHistory
from cluster.values.members import NodeId


@pytest.mark.parametrize("seed", [1, 2])
def test_adding_a_write_equals_joining_its_history(seed: int) -> None:
    random, history = Random(seed), WriteHistory()
    for latest_term in range(1, 2 * TERMS_MAX):
        for _ in range(8):
            term, seq = latest_term - random.randrange(2), random.randrange(5)
            master = NodeId(random.choice(("n1", "n2")))
            joined = history.joined(WriteHistory(ends=((term, master, seq),)))
            assert history.with_write(term, seq, master) == joined
            history = joined
