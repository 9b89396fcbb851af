"""Tests of the names under which facts report keys."""

from __future__ import annotations

import re
from ast import literal_eval

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from cluster.facts.node import SiblingsKept
from cluster.protocol.messages import GetRequest
from cluster.sim.interactive.manual_requests import ManualRequest
from cluster.sim.stepping.contents import message_fields, summarize_message
from cluster.sim.stepping.steps import parse_step
from cluster.values.key_names import (
    format_key,
    is_about_key,
    key_label,
    name_to_report,
    reported_name,
)
from cluster.values.key_requests import KeyRequest
from cluster.values.members import NodeId


def fact_for(key: bytes) -> SiblingsKept:
    return SiblingsKept(format_key(key), 2, name_to_report(key))


def unescape(match: re.Match[bytes]) -> bytes:
    """Read an escape as Python reads it."""
    escape = match[0].decode()
    return (
        literal_eval(f"b'{escape}'") if escape[1] == "x" else literal_eval(f"'{escape}'").encode()
    )


@given(st.binary(max_size=100) | st.text(max_size=100).map(str.encode))
@example("\xa0\u202e\x1b\u200d".encode() + b"\xa0")
@example(rb"\xa0")
def test_label_is_printable_and_reversible(key: bytes) -> None:
    label = key_label(fact_for(key))
    assert label.isprintable()
    assert re.sub(rb"\\(x..|u.{4}|U.{8}|.)", unescape, label.encode()) == key


@pytest.mark.parametrize(
    ("key", "is_cut", "is_binary"),
    [
        ("col·lecció\ufffd", False, False),
        ("k" * 39 + "…", False, False),
        ("🛒" * 100, False, False),
        ("k" + "🛒" * 200, True, False),
        ("a\u202eb", False, True),
        ("\0" * 101, True, True),
    ],
    ids=range(6),
)
def test_fields_say_whether_a_name_is_cut_or_binary(
    key: str, is_cut: bool, is_binary: bool
) -> None:
    name = reported_name(fact_for(key.encode()))
    assert (name.is_cut, name.is_binary) == (is_cut, is_binary)
    assert is_about_key(fact_for(key.encode()), key)


def test_step_mode_uses_the_whole_name() -> None:
    key, label = "k" * 99 + "\xa0", "k" * 99 + r"\u00a0"
    assert ManualRequest(1, KeyRequest("get", key, node=NodeId("n1"))).label == f"get {label}"
    assert summarize_message(GetRequest(key.encode())) == f"get {label}"
    assert ("key", label) in message_fields(GetRequest(key.encode()))
    assert parse_step(f"drop n1 n2 write {key}").key == key
