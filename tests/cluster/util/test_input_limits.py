"""Tests of the size, time and nesting limits for reading files, streams and JSON."""

from __future__ import annotations

import io
import os
from collections.abc import Callable
from pathlib import Path

import pytest

from cluster.client.network.tls import client_context
from cluster.observe.polling.addresses import read_password_file
from cluster.observe.polling.registry import EngineError, with_secret_file
from cluster.runtime.http_api.certificate import Certificate
from cluster.runtime.rooms.files import RoomFileError, read_source
from cluster.util import input_limits
from cluster.util.input_limits import InputLimitError, parse_json, read_file
from cluster.util.json_depth import JSON_DEPTH_MAX
from cluster.util.text_files import SecretError, SecretFile
from masterless.cli.argument_types import read_standard_input
from masterless.cli.errors import CommandError
from masterless.cli.settings import read_settings

READERS: dict[str, tuple[Callable[[Path], object], type[Exception]]] = {
    "secret": (lambda path: SecretFile(path).lines(), SecretError),
    "settings": (read_settings, CommandError),
    "password": (lambda path: read_password_file(str(path)), EngineError),
    "secret-file": (lambda path: with_secret_file("redis://h:1", str(path)), InputLimitError),
    "rooms": (read_source, RoomFileError),
    "certificate": (lambda path: Certificate(path, path), SecretError),
    "ca": (lambda path: client_context(str(path)), InputLimitError),
}


def test_file_at_the_limit_is_read_and_a_larger_one_is_rejected(tmp_path: Path) -> None:
    file = tmp_path / "file"
    file.write_bytes(b"12345")
    assert read_file(file, 5) == b"12345"
    with pytest.raises(InputLimitError) as raised:
        read_file(file, 4)
    assert raised.value.kind == "too-large"


def test_pipe_that_ends_is_read() -> None:
    reading, writing = os.pipe()
    with open(reading, "rb"):
        with open(writing, "wb") as writer:
            writer.write(b"secret")
        assert read_file(f"/dev/fd/{reading}", 100) == b"secret"


@pytest.mark.slow
@pytest.mark.parametrize("reader", READERS)
@pytest.mark.parametrize("fault", ["endless", "silent-pipe", "large"])
def test_every_reader_rejects_a_file_beyond_its_limit(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, reader: str, fault: str
) -> None:
    file = tmp_path / "input.py"
    if fault == "endless":
        file.symlink_to("/dev/zero")
    elif fault == "silent-pipe":
        monkeypatch.setattr(input_limits, "PIPE_TIMEOUT_S", 0.02)
        os.mkfifo(file)
    else:
        file.touch()
        os.truncate(file, 17 * input_limits.MIB)
    read, error = READERS[reader]
    with pytest.raises(error):
        read(file)


def test_standard_input_is_limited(monkeypatch: pytest.MonkeyPatch) -> None:
    with open("/dev/zero", "rb") as endless:
        monkeypatch.setattr("sys.stdin", io.TextIOWrapper(endless))
        with pytest.raises(CommandError) as raised:
            read_standard_input()
    assert raised.value.kind == "usage"


def test_json_depth_is_limited_and_strings_do_not_count() -> None:
    assert parse_json("[" * JSON_DEPTH_MAX + "]" * JSON_DEPTH_MAX)
    assert parse_json(b'["\\"' + b"[" * 5_000 + b'"]') == ['"' + "[" * 5_000]
    with pytest.raises(ValueError, match=str(JSON_DEPTH_MAX)):
        parse_json("[" * (JSON_DEPTH_MAX + 1) + "]" * (JSON_DEPTH_MAX + 1))


ODD_SETTINGS = {
    "arrays": "theme = " + "[" * 2_000 + "]" * 2_000,
    "tables": "theme = " + "{a=" * 2_000 + "1" + "}" * 2_000,
    "dotted-key": "a." * 100_000 + "a = 1",
    "key-after-string": 'x = {a = """a"b""", ' + "a." * 100_000 + "a = 1}",
    "decimal": "theme = " + "9" * 5_000,
    "hexadecimal": "theme = 0x" + "f" * 5_000,
    "null": '[clusters.a]\naddress = "h:1"\nsecret-file = "\\u0000"',
    "long-name": f'[clusters."{"a" * 200_000}!"]\naddress = "h:1"',
}


@pytest.mark.slow
@pytest.mark.parametrize("name", ODD_SETTINGS)
def test_odd_settings_are_a_usage_error(tmp_path: Path, name: str) -> None:
    file = tmp_path / "config.toml"
    file.write_text(ODD_SETTINGS[name])
    with pytest.raises(CommandError) as raised:
        read_settings(file)
    assert raised.value.kind == "usage"


def test_tilde_without_a_user_is_part_of_the_file_name(tmp_path: Path) -> None:
    file = tmp_path / "config.toml"
    file.write_text('[clusters.prod]\naddress = "h:1"\nsecret-file = "~prod.token"')
    assert read_settings(file).clusters["prod"].secret_file == str(tmp_path / "~prod.token")
    with pytest.raises(EngineError):
        read_password_file("~prod.token")
