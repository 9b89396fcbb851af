"""Tests that the report of a dropped message is classified by its reason code, or by its text if it
has no reason code.
"""

from __future__ import annotations

import msgspec
import pytest

from cluster.facts import MessageDropped


@pytest.mark.parametrize(
    ("code", "other_secret"),
    [
        ("other-secret", True),
        ("unencrypted", True),
        ("no-secret", True),
        ("damaged", False),
        ("replayed", False),
    ],
)
@pytest.mark.parametrize("detail", ["sent anything", "anything"])
def test_the_code_decides_whether_secrets_differ(
    code: str, other_secret: bool, detail: str
) -> None:
    assert MessageDropped("secret", "n2", detail, code).is_secret_mismatch is other_secret


@pytest.mark.parametrize(
    ("detail", "other_secret"),
    [("knows another secret than this node", True), ("sent something that came before", False)],
)
def test_a_fact_of_an_earlier_release_is_classified_by_its_text(
    detail: str, other_secret: bool
) -> None:
    stored = msgspec.msgpack.encode(["msg.drop", "secret", "n2", detail])
    assert msgspec.msgpack.decode(stored, type=MessageDropped).is_secret_mismatch is other_secret
