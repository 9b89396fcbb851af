"""Tests that a node never drops its tokens, its secret or TLS because an option was forgotten."""

from __future__ import annotations

import errno
from argparse import ArgumentParser
from pathlib import Path

import pytest

from cluster.__main__ import _open_store
from cluster.runtime.exit_status import EXIT_PERMANENT, exit_status_of
from cluster.runtime.option_checks import build_config
from cluster.runtime.options import add_arguments, options_from_args
from cluster.runtime.storage.datadir import IDENTITY_FILE, StoreError
from tests.cluster.runtime.failures import raises_kind

pytestmark = pytest.mark.slow

TURN_ON = {
    "--no-tokens": ("--token-file", "tokens"),
    "--no-secret": ("--secret-file", "secret"),
    "--no-tls": ("--tls-cert", "cert", "--tls-key", "key"),
}


def start(path: Path, *arguments: str) -> None:
    add_arguments(parser := ArgumentParser())
    options = options_from_args(
        parser.parse_args(["--name", "n1", "--data", str(path), *arguments])
    )
    _open_store(options, build_config(options)).close()


@pytest.mark.parametrize("turn_off", TURN_ON)
def test_protection_is_required_until_an_option_turns_it_off(tmp_path: Path, turn_off: str) -> None:
    others = [word for option, words in TURN_ON.items() if option != turn_off for word in words]
    start(tmp_path)
    start(tmp_path, *others, *TURN_ON[turn_off])
    identity = (tmp_path / IDENTITY_FILE).read_bytes()
    for further in ((), ("--public",)):
        with raises_kind(StoreError, "protection-missing", TURN_ON[turn_off][0], turn_off):
            start(tmp_path, *others, *further)
    assert (tmp_path / IDENTITY_FILE).read_bytes() == identity
    start(tmp_path, *others, turn_off)
    start(tmp_path, *others)
    with pytest.raises(StoreError) as raised:
        start(tmp_path, turn_off)
    assert exit_status_of(raised.value) == EXIT_PERMANENT


def test_start_with_the_directory_of_another_node_changes_no_mark(tmp_path: Path) -> None:
    start(tmp_path, *TURN_ON["--no-tokens"])
    with raises_kind(StoreError, "other-node"):
        start(tmp_path, "--name", "n2", "--no-tokens", *TURN_ON["--no-secret"])
    with raises_kind(StoreError, "protection-missing"):
        start(tmp_path)
    start(tmp_path, *TURN_ON["--no-tokens"])


def test_full_disk_does_not_prevent_a_protected_start(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def refuse(*_: object) -> None:
        raise OSError(errno.ENOSPC, "No space left on device")

    monkeypatch.setattr(Path, "touch", refuse)
    start(tmp_path, *TURN_ON["--no-tokens"])
