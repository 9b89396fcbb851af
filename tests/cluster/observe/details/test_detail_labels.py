"""Tests of the labels that the dashboard shows for the details of a node of an external system,
such as Redis.
"""

import pytest

from cluster.observe.details.detail_labels import display_label


@pytest.mark.parametrize(
    ("label", "text"),
    [
        ("behind its master", "replication lag"),
        ("moves to r7002", "migrating to r7002"),
        ("moves from r7001", "importing from r7001"),
        ("run queue", "run queue"),
    ],
)
def test_display_label(label: str, text: str) -> None:
    assert display_label(label) == text
