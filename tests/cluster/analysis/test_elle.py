"""Tests of the export to elle-cli, based on the format in its README and example files.

The tests don't run elle-cli itself.
"""

from __future__ import annotations

import json
from random import Random
from typing import Any

import pytest

from cluster.analysis.exports import (
    ElleFile,
    JepsenOp,
    OpInterval,
    build_jepsen_history,
    export_elle_files,
    pair_with_completions,
)


def span(f: str, asked: object, result: object = None, **more: Any) -> OpInterval:
    begun = more.pop("begun", 0)
    ended = more.pop("ended", begun + 1)
    return OpInterval(f, more.pop("key", "k"), asked, result, begun, ended, **more)


def rows(export: ElleFile) -> list[dict[str, Any]]:
    return json.loads(export.text)


def test_register_is_exported_as_single_step_transactions() -> None:
    history = build_jepsen_history(
        [
            span("write", "a", begun=1),
            span("read", None, "a", begun=3),
            span("read", None, None, begun=5, key="other"),
            span("write", "b", begun=7, key="other"),
        ]
    )
    (export,) = export_elle_files(history)
    assert (export.name, export.model) == ("rw-register.json", "rw-register")
    assert (export.operations, export.left_out) == (4, 0)
    found = rows(export)
    assert [row["index"] for row in found] == list(range(8))
    assert found[0] == {
        "type": "invoke",
        "f": "txn",
        "value": [["w", "k", 1]],
        "process": 0,
        "time": 0,
        "index": 0,
    }
    assert [row["value"] for row in found[2:6]] == [
        [["r", "k", None]],
        [["r", "k", 1]],
        [["r", "other", None]],
        [["r", "other", None]],
    ]
    assert found[-1]["value"] == [["w", "other", 2]]


def test_operations_that_a_register_cannot_express_are_omitted_and_counted() -> None:
    history = build_jepsen_history(
        [
            span("write", "a", begun=1),
            span("read", None, ["a", "b"], begun=3),
            span("write", "c", begun=5, key="gone"),
            span("delete", None, begun=7, key="gone"),
        ]
    )
    (export,) = export_elle_files(history)
    assert (export.operations, export.left_out) == (1, 3)
    assert [row["value"] for row in rows(export)] == [[["w", "k", 1]]] * 2


def test_key_that_was_only_read_is_exported_as_an_empty_register() -> None:
    history = build_jepsen_history(
        [span("write", "a", begun=1), span("read", None, begun=3, key="empty")]
    )
    (export,) = export_elle_files(history)
    assert (export.operations, export.left_out) == (2, 0)
    assert rows(export)[-1]["value"] == [["r", "empty", None]]


def test_set_is_exported_as_adds_and_full_reads() -> None:
    history = build_jepsen_history(
        [
            span("add", "x", begun=1, key="s/1"),
            span("add", "y", begun=3, key="s/1"),
            span("read", None, ["x", "y"], begun=5, key="s/1"),
            span("read", None, None, begun=7, key="s/1"),
        ]
    )
    (export,) = export_elle_files(history)
    assert (export.name, export.model) == ("set-full-s_1.json", "set-full")
    ends = [(row["f"], row["value"]) for row in rows(export) if row["type"] == "ok"]
    assert ends == [("add", 1), ("add", 2), ("read", [1, 2]), ("read", [])]


def test_counter_is_exported_as_adds_unless_it_is_decremented() -> None:
    rising = build_jepsen_history([span("count", 3, begun=1), span("read", None, 3, begun=3)])
    falling = build_jepsen_history([span("count", -3, begun=1), span("read", None, -3, begun=3)])
    (export,) = export_elle_files(rising)
    assert export.model == "counter"
    assert [(row["f"], row["value"]) for row in rows(export)] == [
        ("add", 3),
        ("add", 3),
        ("read", None),
        ("read", 3),
    ]
    (left,) = export_elle_files(falling)
    assert (left.operations, left.left_out) == (0, 2)


def test_write_with_unknown_outcome_is_info_and_its_process_is_not_reused() -> None:
    history = build_jepsen_history(
        [
            span("write", "a", begun=1, ended=2, end="info"),
            span("write", "b", begun=3, ended=None),
            span("write", "c", begun=4, ended=5, end="fail"),
            span("read", None, "a", begun=6),
        ]
    )
    kinds = [(op.process, op.kind) for op in history]
    assert kinds == [
        (0, "invoke"),
        (0, "info"),
        (1, "invoke"),
        (2, "invoke"),
        (2, "fail"),
        (2, "invoke"),
        (2, "ok"),
    ]


@pytest.mark.parametrize("seed", range(20))
def test_export_keeps_processes_sequential_and_preserves_real_time_order(seed: int) -> None:
    rng = Random(seed)
    spans = [
        span("write", i, begun=(at := rng.randrange(100)), ended=at + rng.randrange(10))
        for i in range(60)
    ]
    spans = [
        OpInterval(
            s.f, s.key, s.argument, s.result, s.invoked, s.ended, rng.choice(("ok", "ok", "info"))
        )
        for s in spans
    ]
    history = build_jepsen_history(spans)
    assert [op.index for op in history] == list(range(120))
    assert [op.at for op in history] == sorted(op.at for op in history)
    busy: set[int] = set()
    lost: set[int] = set()
    for op in history:
        if op.kind == "invoke":
            assert op.process not in busy | lost
            busy.add(op.process)
        else:
            busy.remove(op.process)
            if op.kind == "info":
                lost.add(op.process)
    place = {(op.value, op.kind == "invoke"): op.index for op in history}
    for a in spans:
        for b in spans:
            after = a.ended is not None and b.invoked > a.ended
            assert (place[b.argument, True] > place[a.argument, False]) is after or a is b


def test_each_invocation_is_paired_with_its_completion() -> None:
    spans = [span("write", i, begun=i, ended=i + 5) for i in range(10)]
    result: list[tuple[JepsenOp, JepsenOp | None]] = pair_with_completions(
        build_jepsen_history(spans)
    )
    assert all(end is not None and end.value == begun.value for begun, end in result)


def test_history_that_starts_with_a_completion_is_exported() -> None:
    history = build_jepsen_history([span("write", 1), span("write", 2, begun=5)])
    (file,) = export_elle_files(history[1:])
    assert [row["type"] for row in json.loads(file.text)] == ["ok", "invoke", "ok"]
