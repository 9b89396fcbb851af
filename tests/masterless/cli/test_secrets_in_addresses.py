"""No command accepts or repeats a secret in an address, and every system has an alternative."""

from __future__ import annotations

from argparse import ArgumentParser
from collections.abc import Iterator
from pathlib import Path

import pytest

import masterless
from cluster.observe.polling.registry import ENGINES, contains_secret
from cluster.observe.sources.polled import open_adapter
from cluster.runtime.option_checks import build_config
from cluster.runtime.options import InvalidOptionsError, add_arguments, options_from_args
from masterless.adapters.serf import adapter as serf
from masterless.cli.argument_types import address
from masterless.cli.settings import settings

AT = "127.0.0.1:1"


def refusal(capsys: pytest.CaptureFixture[str], line: str) -> str:
    with pytest.raises(SystemExit) as raised:
        masterless.main(line.split())
    output = capsys.readouterr()
    assert (raised.value.code, output.out) == (2, "")
    assert "ter2" not in output.err
    return output.err


@pytest.mark.parametrize("scheme", ENGINES)
def test_password_is_refused_with_an_option_that_works(
    capsys: pytest.CaptureFixture[str], tmp_path: Path, scheme: str
) -> None:
    option = f"--{ENGINES[scheme].file.option}"
    assert f"{option} FILE" in refusal(capsys, f"status {scheme}://ops:hunter2@{AT}")
    missing = tmp_path / "missing"
    assert masterless.main(["status", f"{scheme}://ops@{AT}", option, str(missing)]) == 2
    assert str(missing) in capsys.readouterr().err


@pytest.mark.parametrize(
    ("text", "alternative"),
    [
        (f"redis://:hunter2@{AT}", "$REDISCLI_AUTH"),
        (f"REDIS://ops@corp:hunter2@{AT}", "$REDISCLI_AUTH"),
        (f"redis://ops:hun?ter2@{AT}", "$REDISCLI_AUTH"),
        (f"redis://{AT}?password=hunter2", "$REDISCLI_AUTH"),
        (f"couchdb://a@{AT},couchdb://a:hunter2@{AT}", "$COUCHDB_PASSWORD"),
        (f"serf://{AT}?auth=hunter2", "--password-file"),
        (f"serf://{AT}?password-file=key&%61uth=hunter2", "--password-file"),
        (f"erlang://a@{AT}?cookie=hunter2", "--cookie-file"),
        (f"http://ops:hunter2@{AT}", "$MASTERLESS_TOKEN_FILE"),
        (f"{AT}?token=hunter2", "$MASTERLESS_TOKEN_FILE"),
    ],
)
def test_every_form_of_a_secret_is_refused(
    capsys: pytest.CaptureFixture[str], text: str, alternative: str
) -> None:
    assert alternative in refusal(capsys, f"status {text}")


@pytest.mark.parametrize(
    "line",
    [
        *("inspect {}", "members {}", "ring {}", "record {}", "incidents {}", "rooms {}"),
        *("status --at {}", "status --at={}", "kv get key --at {}", "forget n1 --at {}"),
        *("{}", "{} status", "demo {}", "demo --xyzzy={}", f"status {AT} {{}}"),
    ],
)
def test_secret_is_refused_by_every_command_and_in_every_position(
    capsys: pytest.CaptureFixture[str], line: str
) -> None:
    assert "--password-file" in refusal(capsys, line.format(f"redis://ops:hunter2@{AT}"))


@pytest.mark.parametrize("option", ["join", "gossip", "http", "advertise", "advertise-http"])
def test_node_does_not_repeat_a_secret_in_an_address(tmp_path: Path, option: str) -> None:
    parser = ArgumentParser()
    add_arguments(parser)
    words = ["--name", "n1", "--data", str(tmp_path), f"--{option}", f"ops:hunter2@{AT}"]
    with pytest.raises(InvalidOptionsError, match="--secret-file") as raised:
        build_config(options_from_args(parser.parse_args(words)))
    assert "ter2" not in str(raised.value)


@pytest.mark.parametrize(
    "text",
    [
        "redis://ops@[::1]:1,[::1]:2",
        "rediss://h:1?cacert=/etc/a@b/ca.pem",
        "etcd://root@h:1,g?password-file=/etc/a@b/password",
        "erlang://a@h:9100,b@fd00::1:9100?cookie-file=a:b@c",
        "a@h:9100,b@h:9100",
    ],
)
def test_colon_or_at_sign_elsewhere_is_not_a_secret(text: str) -> None:
    assert not contains_secret(text)


@pytest.fixture
def config_file(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Path]:
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path))
    (tmp_path / "masterless").mkdir()
    settings.cache_clear()
    yield tmp_path / "masterless" / "config.toml"
    settings.cache_clear()


@pytest.mark.parametrize("text", [f"redis://ops:hunter2@{AT}", f"serf://{AT}?auth=hunter2"])
def test_configured_address_can_contain_its_secret(config_file: Path, text: str) -> None:
    config_file.write_text(f'[clusters.prod]\naddress = "{text}"\n')
    assert address("prod") == text
    open_adapter(address("prod"), lambda _fact: None)


def test_serf_reads_its_key_from_the_password_file(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    keys: list[str] = []
    monkeypatch.setattr(serf, "SerfAdapter", lambda _addresses, key, _on_fact: keys.append(key))
    (file := tmp_path / "key").write_text("hunter2\n")
    open_adapter(f"serf://{AT}?password-file={file}", lambda _fact: None)
    assert keys == ["hunter2"]
