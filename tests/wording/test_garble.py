"""Tests that garbling changes messages, but not the strings that programs parse."""

import pytest

from tests.wording.garble import garble_source

SOURCE = """
import re

HEADER = "Bearer realm"  # verbatim
FIRST = "the node is down"
SECOND = "the node is down"
ADVICE = f"start {FIRST} with --data-dir or `masterless up`"
CODE = "member-away"
FOUND_BY_SEARCH = "is down" in FIRST
FOUND_BY_PATTERN = bool(re.search("is down", FIRST))
"""


def run_garbled():
    names = {}
    exec(garble_source(SOURCE, "example.py"), names)
    return names


def test_messages_change_but_keep_their_length():
    names = run_garbled()
    assert len({"the node is down", names["FIRST"], names["SECOND"]}) == 3
    assert len(names["FIRST"]) == len("the node is down")


def test_logic_that_reads_a_message_breaks():
    names = run_garbled()
    assert (names["FOUND_BY_SEARCH"], names["FOUND_BY_PATTERN"]) == (False, False)


@pytest.mark.slow
def test_codes_flags_and_protocol_text_are_kept():
    names = run_garbled()
    assert (names["HEADER"], names["CODE"]) == ("Bearer realm", "member-away")
    assert "--data-dir" in names["ADVICE"]
    assert "`masterless up`" in names["ADVICE"]
