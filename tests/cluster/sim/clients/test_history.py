"""Tests of the export of simulated client histories in elle-cli's format."""

from __future__ import annotations

import json
from typing import Any

import pytest

from cluster.analysis.exports import export_elle_files, pair_with_completions
from cluster.analysis.history import OperationKind
from cluster.config import SECOND, DataConfig
from cluster.protocol.records.crdt import CounterAdd, SetAdd, Update
from cluster.protocol.records.typed_records import apply_crdt_update
from cluster.protocol.records.versions import EMPTY, Versions, put
from cluster.sim.clients.keys import KeyOperationLog, jepsen_history
from cluster.sim.options import options_from_seed
from cluster.sim.trial import Trial

SEED = 11


@pytest.mark.slow
def test_exported_history_contains_every_operation() -> None:
    print(f"seed {SEED}")
    trial = Trial(options_from_seed(SEED, "partitions", 8 * SECOND, 5))
    trial.run()
    history = jepsen_history(trial.history)
    asked = pair_with_completions(history)
    assert len(asked) == len(trial.history.operations) > 50
    files = export_elle_files(history)
    assert files[0].model == "rw-register"
    assert files[0].operations > 50
    assert sum(export.operations + export.left_out for export in files) == len(asked)
    for export in files:
        rows: list[dict[str, Any]] = json.loads(export.text)
        assert [row["index"] for row in rows] == list(range(len(rows)))
        assert sum(row["type"] == "invoke" for row in rows) == export.operations


def test_reads_of_typed_values_are_exported_as_plain_values() -> None:
    history = KeyOperationLog()
    changes: list[tuple[OperationKind, str, Update]] = [
        ("count", "c", CounterAdd(3)),
        ("add", "s", SetAdd(("x",))),
    ]
    for kind, key, update in changes:
        held = apply_crdt_update(EMPTY, "n1", update, 1, DataConfig())
        assert isinstance(held, Versions)
        write = history.begin_operation(1, kind, key, 10, amount=3)
        write.value = "x"
        history.end(write, "ok", 20)
        read = history.begin_operation(1, "read", key, 30)
        read.read = held
        history.end(read, "ok", 40)
    ends = [(op.key, op.f, op.value) for op in jepsen_history(history) if op.kind == "ok"]
    assert sorted(ends) == [
        ("c", "count", 3),
        ("c", "read", 3),
        ("s", "add", "x"),
        ("s", "read", ["x"]),
    ]


def test_read_exports_siblings_as_a_list_and_an_absent_key_as_null() -> None:
    history = KeyOperationLog()
    one = put(EMPTY, {}, "n1", b"a", "", 1)
    two = put(one, {}, "n2", b"b", "", 1)
    gone = put(two, two.context, "n1", None, "", 1)
    for at, versions in enumerate((one, two, gone, EMPTY)):
        read = history.begin_operation(1, "read", "k", 10 * at)
        read.read = versions
        history.end(read, "ok", 10 * at + 5)
    ends = [op.value for op in jepsen_history(history) if op.kind == "ok"]
    assert ends == ["a", ["a", "b"], None, None]


def test_client_gets_a_new_process_number_after_a_timeout() -> None:
    history = KeyOperationLog()
    lost = history.begin_operation(1, "write", "k", 10)
    history.end(lost, "maybe", 20)
    after = history.begin_operation(1, "write", "k", 30)
    history.end(after, "failed", 40)
    history.begin_operation(2, "write", "k", 35)
    assert history.counts_by_outcome()["pending"] == 1
    kinds = [(op.process, op.kind) for op in jepsen_history(history)]
    assert kinds == [(0, "invoke"), (0, "info"), (1, "invoke"), (2, "invoke"), (1, "fail")]
