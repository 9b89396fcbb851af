"""Tests that the dashboard reports a read as stale only if the read provably missed an acknowledged
write.
"""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from cluster.observe.details.key_detail import key_hash_partition_and_owners
from cluster.observe.view.key_operation import KeyOperation
from cluster.observe.wording.key_operations import describe_operation
from cluster.values.members import NodeId
from tests.tui.story import QUIET, view_at
from tui.explain.stale_reads import annotate_stale_read

N1 = NodeId("n1")


def run(*steps):
    """Run stale-read detection on a series of reads and writes, and return the last operation.

    Each step is (kind, values, outcome, quorum). The quorum lists positions in the key's preference
    list, so 0 to 2 are its owners and 3 and 4 are fallback nodes.
    """
    view, history = view_at(QUIET), []
    owners = key_hash_partition_and_owners("cat", view.nodes[N1].ring)[2]
    nodes = [*owners, *(name for name in view.nodes if name not in owners)]
    for kind, values, outcome, quorum in steps:
        operation = KeyOperation(kind, "cat", node=N1, outcome=outcome)
        operation = replace(operation, replicas=tuple(nodes[index] for index in quorum))
        fields = {"value": values} if kind == "put" else {"values": tuple(values.split())}
        history.append(annotate_stale_read(replace(operation, **fields), history, view))
    return history[-1]


OLD, NEW = ("put", "old", "ok", (0, 1)), ("put", "new", "ok", (0, 1))


@pytest.mark.parametrize(
    ("steps", "cause"),
    [
        ((OLD, NEW, ("get", "old", "ok", (2, 3))), "sloppy-quorum"),
        ((OLD, ("put", "new", "ok", (0, 4)), ("get", "old", "ok", (1, 2))), "sloppy-quorum"),
        ((NEW, ("get", "", "absent", (2, 3))), "sloppy-quorum"),
        ((OLD, NEW, ("get", "old", "ok", (2,))), "rings-differ"),
        ((OLD, NEW, ("get", "old", "ok", (1, 2))), "lost"),
        ((("get", "old", "ok", (0, 1)), NEW, ("get", "old", "ok", (2, 3))), "sloppy-quorum"),
        ((OLD, NEW, ("get", "old", "ok", (2, 3)), ("get", "old", "ok", (2, 3))), "sloppy-quorum"),
    ],
)
def test_read_of_an_older_value_is_stale(steps, cause) -> None:
    read = run(*steps)
    assert read.missed is not None
    assert (read.missed.value, read.missed.cause) == ("new", cause)
    assert all(name in describe_operation(read) for name in (*read.replicas, *read.missed.replicas))


@pytest.mark.parametrize(
    "steps",
    [
        pytest.param((OLD, NEW, ("get", "new", "ok", (1, 2))), id="current value"),
        pytest.param((OLD, NEW, ("get", "old new", "ok", (1, 2))), id="siblings"),
        pytest.param((OLD, NEW, ("get", "other", "ok", (2, 3))), id="another client wrote"),
        pytest.param((NEW, ("get", "", "absent", (1, 2))), id="another client deleted"),
        pytest.param((OLD, NEW, OLD, ("get", "old", "ok", (2, 3))), id="written again"),
        pytest.param(
            (OLD, NEW, ("put", "old", "unknown", ()), ("get", "old", "ok", (2, 3))),
            id="perhaps written again",
        ),
        pytest.param(
            (OLD, ("put", "new", "unknown", ()), ("get", "old", "ok", (2, 3))), id="unacknowledged"
        ),
        pytest.param((OLD, NEW, ("get", "", "failed", ())), id="failed read"),
    ],
)
def test_other_reads_are_not_stale(steps) -> None:
    assert run(*steps).missed is None


def test_concurrent_writes_do_not_make_a_read_stale() -> None:
    old, new, read = run(OLD), run(NEW), run(("get", "old", "ok", (2,)))
    view = view_at(QUIET)
    assert annotate_stale_read(read, [old, new], view).missed
    assert not annotate_stale_read(replace(read, overlapped=1), [old, new], view).missed
    assert not annotate_stale_read(read, [old, replace(new, overlapped=1)], view).missed
    assert not annotate_stale_read(replace(read, open_writes=("old",)), [old, new], view).missed
