"""Tests of reading secret files in common encodings and line endings."""

from __future__ import annotations

from pathlib import Path

import pytest

from cluster.text_files import SecretError, SecretFile

SECRETS = [b"correct horse battery staple", b"an older one that still holds"]


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16", "utf-16-le", "utf-16-be"])
@pytest.mark.parametrize("end", ["\n", "\r\n"])
def test_secret_is_independent_of_encoding_and_line_endings(
    tmp_path: Path, encoding: str, end: str
) -> None:
    path = tmp_path / "secret"
    path.write_bytes(end.join(["# ours", *(s.decode() for s in SECRETS), ""]).encode(encoding))
    assert SecretFile(path).lines() == SECRETS


def test_a_secret_may_be_any_bytes(tmp_path: Path) -> None:
    path = tmp_path / "secret"
    path.write_bytes(b"\x81\xfe\x8f\n")
    assert SecretFile(path).lines() == [b"\x81\xfe\x8f"]


@pytest.mark.wording
def test_invalid_utf_16_is_reported_as_not_text(tmp_path: Path) -> None:
    path = tmp_path / "secret"
    path.write_bytes(b"\xff\xfe\x00\xdc\x41\x00")
    with pytest.raises(SecretError, match="not a valid text file"):
        SecretFile(path).lines()
