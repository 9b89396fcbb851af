"""Tests of the settings file: line endings, errors and precedence."""

from __future__ import annotations

import json
import os
import socket
from argparse import Namespace
from collections.abc import Iterator
from pathlib import Path

import pytest

import masterless
from cluster.observe.polling.registry import EngineError, without_secrets
from cluster.observe.sources.polled import open_fact_source
from cluster.runtime.http_api import http_client
from masterless.cli import settings as module
from masterless.cli.argument_types import address
from masterless.cli.errors import CommandError
from masterless.cli.failures import report_failure
from masterless.cli.options import appearance_from_args, text_glyphs
from masterless.cli.settings import read_settings, settings

TEXT = """\
# how it looks
theme = "light"
motion = "reduced"

[clusters.prod]
address = "redis://ops@10.0.0.5:6379"
secret-file = "prod.password"

[clusters.erl]
address = "erlang://shop@host"
secret-file = "cookie"
"""


@pytest.fixture
def file(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Path]:
    """Yield the path of a temporary settings file, and clear the settings' environment variables."""
    path = tmp_path / "config.toml"
    path.write_text(TEXT)
    monkeypatch.setattr(module, "settings_path", lambda: path)
    for word in module.CHOICES:
        monkeypatch.delenv(f"MASTERLESS_{word.upper()}", raising=False)
    settings.cache_clear()
    yield path
    settings.cache_clear()


@pytest.mark.parametrize(
    "saved",
    [
        TEXT.encode("utf-8-sig"),
        TEXT.replace("\n", "\r\n").encode(),
        TEXT.replace("\n", "\r").encode(),
        TEXT.replace('"light"', '"LIGHT"').encode(),
    ],
)
def test_mark_line_endings_and_case_do_not_affect_the_settings(file: Path, saved: bytes) -> None:
    expected = read_settings(file)
    file.write_bytes(saved)
    assert read_settings(file) == expected


@pytest.mark.parametrize(
    ("was", "now", "named"),
    [
        ("theme =", "thme =", ["thme"]),
        ('"light"', '"lihgt"', ["theme", "lihgt", "light"]),
        ('"light"', "7", ["theme"]),
        ('secret-file = "prod', 'secret = "prod', ["cluster prod", "`secret`"]),
        ('"cookie"', "7", ["cluster erl", "secret-file"]),
        ('"cookie"', '"\\u0000"', ["cluster erl", "secret-file"]),
        ('"cookie"', '"a"\ntoken-file = "b"', ["cluster erl", "token-file"]),
        ('secret-file = "cookie"', 'via = "bastion"', ["cluster erl", "via"]),
        ('secret-file = "cookie"', 'map = "a=b"', ["cluster erl", "map"]),
        ('secret-file = "cookie"', 'map = ["a"]', ["cluster erl", "map"]),
        ('address = "erlang://shop@host"', "", ["cluster erl", "address"]),
        ('"erlang://shop@host"', '""', ["cluster erl", "address"]),
        ("[clusters.erl]", "[clusters.7400]", ["cluster 7400", "name"]),
        ('"light"', "light", ["line 2"]),
        ('"light"', "“light”", ["line 2"]),
    ],
)
def test_error_names_the_key(file: Path, was: str, now: str, named: list[str]) -> None:
    file.write_text(TEXT.replace(was, now), encoding="utf-8")
    with pytest.raises(CommandError) as raised:
        read_settings(file)
    assert str(file) in str(raised.value)
    message = str(raised.value).replace(str(file), "")
    assert [word for word in named if word not in message] == []


def test_path_keeps_its_typographic_quote(file: Path) -> None:
    file.write_text(TEXT.replace("cookie", "/data/Ana’s keys"), encoding="utf-8")
    assert read_settings(file).clusters["erl"].secret_file == "/data/Ana’s keys"


def test_token_file_is_read_as_secret_file(file: Path) -> None:
    expected = read_settings(file)
    file.write_text(TEXT.replace("secret-file", "token-file"))
    assert read_settings(file) == expected


def test_cluster_name_resolves_to_its_address(file: Path) -> None:
    (file.parent / "prod.password").write_text("s/ecret\n")
    assert address("prod") == f"redis://ops@10.0.0.5:6379?password-file={file.parent}/prod.password"
    assert without_secrets(address("prod")) == "redis://ops@10.0.0.5:6379"
    assert address("erl").startswith("erlang://shop@host?cookie-file=")
    with pytest.raises(CommandError, match=r"\bprod\b"):
        address("prdo")


def test_tls_cluster_can_have_a_token(file: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv(http_client.TLS, "")
    monkeypatch.setenv(http_client.TOKEN_FILE, "")
    monkeypatch.delenv(http_client.TOKEN_FILE)
    file.write_text('[clusters.prod]\naddress = "https://10.0.0.5:7400"\nsecret-file = "token"\n')
    assert address("prod") == "10.0.0.5:7400"
    assert os.environ[http_client.TOKEN_FILE] == str(file.parent / "token")


@pytest.mark.parametrize("written", ["prod", "10.0.0.5", "http://"])
def test_invalid_address_error_names_the_file_and_the_cluster(file: Path, written: str) -> None:
    file.write_text(f'[clusters.prod]\naddress = "{written}"\n')
    with pytest.raises(CommandError, match=rf"{file}, .* prod: .*'.*'"):
        address("prod")


def test_flag_overrides_environment_which_overrides_file(
    file: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def palette(theme: str | None = None) -> str | None:
        settings.cache_clear()
        asked = Namespace(theme=theme, glyphs=None, reduced_motion=False)
        return appearance_from_args(asked).palette

    assert palette() == "light"
    monkeypatch.setenv("MASTERLESS_THEME", "contrast")
    assert palette() == "contrast"
    assert palette("dark") == "dark"
    monkeypatch.setenv("MASTERLESS_THEME", "drak")
    with pytest.raises(CommandError, match=r"'drak'.* dark"):
        palette()


def test_credential_file_that_becomes_invalid_is_a_usage_error(tmp_path: Path) -> None:
    with pytest.raises(EngineError) as raised:
        open_fact_source(f"etcds://127.0.0.1:1?cacert={tmp_path}/removed")
    assert report_failure(raised.value, "masterless") == 2


@pytest.mark.parametrize("line", ['theme = "solarized"', "glyphs = 7", "theme = light"])
def test_plain_output_warns_once_about_invalid_settings(file: Path, capsys, line: str) -> None:
    file.write_text(line)
    args = Namespace(theme=None, glyphs=None, reduced_motion=False)
    assert [text_glyphs(args), text_glyphs(args)] == ["block", "block"]
    assert capsys.readouterr().err.count(str(file)) == 1


def test_cluster_name_needs_no_valid_appearance(file: Path, monkeypatch) -> None:
    file.write_text('theme = "solarized"\nclusters.local = "127.0.0.1:7500"')
    monkeypatch.setenv("MASTERLESS_MOTION", "wild")
    assert address("local") == "127.0.0.1:7500"


def test_status_of_an_unreachable_named_cluster_prints_json(file: Path, capsys) -> None:
    with socket.socket() as closed_port:
        closed_port.bind(("127.0.0.1", 0))
        at = f"127.0.0.1:{closed_port.getsockname()[1]}"
        file.write_text(f'[clusters.prod]\naddress = "{at}"\n')
        assert masterless.main(["status", "prod", "--json"]) == 3
    assert [each["address"] for each in json.loads(capsys.readouterr().out)["addresses"]] == [at]
