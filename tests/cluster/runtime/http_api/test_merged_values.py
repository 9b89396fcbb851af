"""What a node reports about the merge of concurrent writes, and that an observer can withhold it."""

from __future__ import annotations

import msgspec
import pytest

from cluster.client.demo_key.writer import without_user_values
from cluster.client.demo_key.written_keys import audit_report
from cluster.client.results import PROOF_HEADER
from cluster.config import DEMO
from cluster.protocol.records.crdt import CounterAdd, LwwSet, RegisterSet, SetAdd, SetRemove, Update
from cluster.protocol.records.typed_records import apply_crdt_update
from cluster.protocol.records.versions import EMPTY, Versions, merge, put
from cluster.runtime.http_api.routes_kv import replica_to_json
from cluster.sim.stepping.contents import display_values, format_subtotals
from cluster.values.members import NodeId
from cluster.values.replicas import MergedValue, ReplicaJson
from cluster.values.typed_text import subtotal_labels, typed_text
from masterless import Simulation
from masterless.cli.text.kv import KvResponse, kv_stderr_lines

N1 = NodeId("n1")


def updated(stored: Versions, actor: str, update: Update, at: int = 1) -> Versions:
    result = apply_crdt_update(stored, actor, update, at, DEMO.data)
    assert isinstance(result, Versions)
    return result


def concurrent(first: Update, second: Update) -> Versions:
    return merge(updated(EMPTY, "n1.1.0", first, at=9), updated(EMPTY, "n4.1.0", second, at=2))


def reported(versions: Versions) -> ReplicaJson:
    return replica_to_json(N1, True, versions)


def test_counter_has_one_subtotal_for_each_node_even_after_a_restart() -> None:
    versions = updated(concurrent(CounterAdd(5), CounterAdd(2)), "n4.2.0", CounterAdd(-3))
    assert reported(versions).merged == MergedValue("counter", "4", {"n1": 5, "n4": -1})
    assert format_subtotals(versions) == "5 from n1 - 1 from n4"
    assert subtotal_labels({"n1": 5, "n4": 2}) == ("5 from n1 + 2 from n4", "5 + 2", "5+2")


def test_only_a_concurrent_write_with_another_value_is_discarded() -> None:
    versions = concurrent(LwwSet("A"), LwwSet("B"))
    assert reported(versions).merged == MergedValue("lww", "A")
    assert reported(versions).discarded == (("n4.1.0", 1),)
    assert not reported(updated(versions, "n4.1.0", LwwSet("C"), at=3)).discarded
    assert not reported(concurrent(LwwSet("A"), LwwSet("A"))).discarded


def test_values_of_different_kinds_have_no_merge() -> None:
    plain = put(EMPTY, {}, "n4.1.0", b"tea", "text/plain", 1)
    versions = merge(updated(EMPTY, "n1.1.0", CounterAdd(5)), plain)
    assert reported(versions).merged is None
    assert display_values(versions) == ("5", "tea")


@pytest.mark.parametrize(
    ("first", "second", "text"),
    [
        (SetAdd(("tea", 7)), SetAdd(("it's milk",)), "7, it's milk, tea"),
        (SetRemove(("tea",)), SetRemove(("tea",)), "{}"),
        (RegisterSet("b"), RegisterSet("a"), "a, b"),
        (LwwSet(""), LwwSet("B"), '""'),
    ],
)
def test_step_mode_and_a_report_have_the_same_words(first, second, text) -> None:
    versions = concurrent(first, second)
    merged = reported(versions).merged
    assert merged is not None
    assert typed_text(merged.kind, merged.value) == text
    assert display_values(versions) == (text,)


def test_set_that_is_cut_off_shows_only_whole_elements() -> None:
    assert typed_text("set", "['milk', 'tea', 'wa") == "milk, tea, …"
    assert typed_text("set", "['wa") == "['wa…"


@pytest.mark.parametrize(
    "update", [CounterAdd(987_654), SetAdd(("987654",)), LwwSet("987654"), RegisterSet("987654")]
)
def test_withheld_record_and_audit_have_no_typed_value(update: Update) -> None:
    record = reported(concurrent(update, update))
    assert b"987654" in msgspec.json.encode(record.merged)
    for redacted in without_user_values(record), audit_report("k", {N1: record}).stored[0]:
        assert redacted.merged is None
        assert b"987654" not in msgspec.json.encode(redacted)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("written", "status", "note"),
    [
        ((b"1", b"1"), 200, "2 siblings with the same value"),
        ((b"1", b"1", b"2"), 300, "3 siblings with 2 different values"),
        ((b"1", b"2"), 300, ""),
    ],
)
def test_read_counts_equal_siblings(written, status, note) -> None:
    client = Simulation(3, seed=1).client("n1", retry_for=20)
    for value in written:
        client.put("k", value, context="")
    read = client.get("k")
    assert (read.response.status, read.sibling_values) == (status, written)
    response = KvResponse("get", status, read.response.header(PROOF_HEADER), "", b"")
    counts = [line for line in kv_stderr_lines(response) if " siblings with " in line]
    assert [note in line for line in counts] == [True] * bool(note)
