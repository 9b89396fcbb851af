"""Tests that every reader of a user's file accepts UTF-8 and rejects the other encodings."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path

import pytest

from cluster.client.network.tls import client_context
from cluster.lab.beam.workload.file import WorkloadFile
from cluster.observe.polling.addresses import read_password_file
from cluster.observe.polling.registry import with_secret_file
from cluster.runtime.http_api.certificate import Certificate
from cluster.runtime.http_api.token_file import read_token_lines
from cluster.util.text_files import SecretFile
from masterless.adapters.erlang.dist.handshake import load_cookie
from masterless.cli.settings import read_settings
from talk.deck.parser import open_deck

Reader = Callable[[Path], object]
MESSAGE = "it is not UTF-8 text; save it as UTF-8"
SECRETS = [b"correct horse battery staple", b"an older one that still holds"]
TEXT_READERS: dict[str, Reader] = {
    "cookie": lambda path: load_cookie(str(path)),
    "deck": lambda path: open_deck(str(path)),
    "password": lambda path: read_password_file(str(path)),
    "secret-file": lambda path: with_secret_file("serf://h:1", str(path)),
    "settings": read_settings,
    "workload": WorkloadFile.read,
}
BYTE_READERS: dict[str, Reader] = {
    "ca": lambda path: client_context(str(path)),
    "certificate": lambda path: Certificate(path, path),
    "secret": lambda path: SecretFile(path).lines(),
    "token": lambda path: read_token_lines(SecretFile(path)),
}


def assert_rejected(read: Reader, path: Path, content: bytes) -> None:
    path.write_bytes(content)
    with pytest.raises(Exception, match=MESSAGE) as raised:
        read(path)
    assert str(path) in str(raised.value)


@pytest.mark.parametrize("name", TEXT_READERS)
@pytest.mark.parametrize(
    "content",
    [
        "café".encode("cp1252"),
        "Größe\n".encode("cp1252"),
        "tea".encode("utf-16"),
        "tea".encode("utf-16-le"),
        "tea".encode("utf-16-be"),
        "tea".encode("utf-32"),
    ],
)
def test_text_in_another_encoding_is_rejected(tmp_path: Path, name: str, content: bytes) -> None:
    assert_rejected(TEXT_READERS[name], tmp_path / "file", content)


@pytest.mark.parametrize("name", BYTE_READERS)
@pytest.mark.parametrize("encoding", ["utf-16-le", "utf-16-be", "utf-32-le", "utf-32-be"])
def test_credential_with_the_mark_of_another_encoding_is_rejected(
    tmp_path: Path, name: str, encoding: str
) -> None:
    content = "\ufeffread 0123456789abcdef\n".encode(encoding)
    assert_rejected(BYTE_READERS[name], tmp_path / "file", content)


def test_token_file_in_utf_16_without_a_mark_is_rejected(tmp_path: Path) -> None:
    content = "read 0123456789abcdef\n".encode("utf-16-le")
    assert_rejected(BYTE_READERS["token"], tmp_path / "file", content)


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig"])
@pytest.mark.parametrize("end", ["", "\n", "\r\n\r\n", "\r"])
def test_password_keeps_its_last_letter(tmp_path: Path, encoding: str, end: str) -> None:
    path = tmp_path / "password"
    path.write_bytes(f"café{end}".encode(encoding))
    assert read_password_file(str(path)) == "café"


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig"])
@pytest.mark.parametrize("end", ["\n", "\r\n", "\r", "\n\n"])
def test_secret_is_independent_of_the_mark_and_line_endings(
    tmp_path: Path, encoding: str, end: str
) -> None:
    path = tmp_path / "secret"
    path.write_bytes(end.join(["# ours", *(s.decode() for s in SECRETS), ""]).encode(encoding))
    assert SecretFile(path).lines() == SECRETS


@pytest.mark.parametrize("mark", [b"", b"\xef\xbb\xbf"])
@pytest.mark.parametrize("secret", [b"\x81\xfe\x8f", b"caf\xe9", b"\0a\0b"])
def test_a_secret_may_be_any_bytes(tmp_path: Path, mark: bytes, secret: bytes) -> None:
    path = tmp_path / "secret"
    path.write_bytes(mark + secret)
    assert SecretFile(path).lines() == [secret]
