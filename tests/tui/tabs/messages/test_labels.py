"""Tests the labels of message kinds that have no explanation of their own."""

from __future__ import annotations

import pytest

from cluster.observe.traces.message_terms import labels_for_message_kind


@pytest.mark.parametrize(
    ("kind", "label"),
    [("roombring", "room recall"), ("survey", "copy request"), ("future", "future")],
)
def test_label_has_words_instead_of_the_stored_name(kind: str, label: str) -> None:
    assert labels_for_message_kind(kind).labels[0] == label
