"""Tests that the report of a dropped message is classified by its reason code."""

from __future__ import annotations

import pytest

from cluster.facts.node import MessageDropped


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
