"""Tests that pin the text of the HTTP server's messages, such as errors about token files."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta
from pathlib import Path

from cluster.runtime.http_api.access import AccessTokens
from cluster.runtime.http_api.certificate import FAILURES_BEFORE_WARNING, Certificate
from cluster.runtime.http_api.routes_kv import _surviving_versions_note
from cluster.util.text_files import SecretError
from tests.cluster.runtime.http_api.certificates import certificate
from tests.cluster.runtime.wording import assert_wording, error_text


def test_server_messages(tmp_path: Path) -> None:
    messages = [
        _surviving_versions_note(2, deleted=False),
        _surviving_versions_note(1, deleted=True),
    ]
    tokens = tmp_path / "tokens"
    for content in ("", "a-token-without-a-scope\n", "read short\n"):
        tokens.write_text(content)
        messages.append(error_text(SecretError, AccessTokens, tokens))
    expiry = datetime(2030, 1, 1, tzinfo=UTC)
    chain, key = certificate(tmp_path, expiry)
    loaded = Certificate(chain, key)
    messages += [loaded.reload_and_check_expiry(expiry + timedelta(days=days)) for days in (-2, 2)]
    key.unlink()
    messages.append(
        "".join(loaded.reload_and_check_expiry(expiry) for _ in range(FAILURES_BEFORE_WARNING))
    )
    assert_wording(Path(__file__).with_name("server_wording.txt"), messages, tmp_path)
