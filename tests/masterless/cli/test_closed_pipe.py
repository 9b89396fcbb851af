"""Tests of exit statuses when the output pipe is closed, as in `status ADDRESS | head -1`."""

from __future__ import annotations

import os
import sys
from contextlib import ExitStack

import pytest

import masterless
from cluster.client.network.transport import Transport
from cluster.client.protocol import HttpReply
from masterless.cli.commands import inspection, operate
from masterless.cli.errors import EXIT_UNREACHABLE, EXIT_USAGE, CommandError
from tests.tui.story import DEAD, QUIET, view_at


def unread(monkeypatch: pytest.MonkeyPatch, *words: str) -> int:
    """Return a command's exit status when standard output and standard error are closed pipes."""
    with ExitStack() as ending, monkeypatch.context() as patch:
        # This can't be in a fixture, because pytest captures both streams again when a test starts.
        for name in ("stdout", "stderr"):
            reader, writer = os.pipe()
            os.close(reader)
            patch.setattr(sys, name, ending.enter_context(os.fdopen(writer, "w")))
        try:
            return masterless.main([*words])
        except SystemExit as ended:
            return int(ended.code or 0)


@pytest.mark.parametrize("how", [(), ("--json",)])
@pytest.mark.parametrize(("at", "code"), [(QUIET, 0), (DEAD, 1)])
def test_status_exit_code_reflects_health_with_a_closed_pipe(
    monkeypatch: pytest.MonkeyPatch, how: tuple[str, ...], at: int, code: int
) -> None:
    monkeypatch.setattr(inspection, "cluster_view", lambda _: (view_at(at), at))
    assert unread(monkeypatch, "status", "7400", *how) == code


@pytest.mark.parametrize("how", [(), ("--json",)])
def test_error_keeps_its_exit_code_with_a_closed_pipe(
    monkeypatch: pytest.MonkeyPatch, how: tuple[str, ...]
) -> None:
    def unreachable(_: str) -> None:
        raise CommandError("no node answers there", EXIT_UNREACHABLE)

    monkeypatch.setattr(inspection, "cluster_view", unreachable)
    assert unread(monkeypatch, "status", "7400", *how) == EXIT_UNREACHABLE
    assert unread(monkeypatch, "status", "7400", "--bogus") == EXIT_USAGE


def test_get_of_a_missing_key_exits_with_1_with_a_closed_pipe(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    answer = (
        404,
        {"X-Masterless-Proof": '{"replicas": ["n1", "n2"]}'},
        b'{"error": "absent", "detail": "never written"}',
    )
    monkeypatch.setattr(Transport, "send", lambda *_: HttpReply(*answer))
    assert unread(monkeypatch, "kv", "get", "k", "--at", "7400") == 1


@pytest.mark.parametrize("terminal", [False, True])
def test_unconfirmed_forget_is_a_usage_error_with_a_closed_pipe(
    monkeypatch: pytest.MonkeyPatch, terminal: bool
) -> None:
    monkeypatch.setattr(operate, "cluster_view", lambda _: (view_at(DEAD), DEAD))
    monkeypatch.setattr(operate, "send_command", lambda *_: pytest.fail("it was done unasked"))
    monkeypatch.setattr(sys.stdin, "isatty", lambda: terminal, raising=False)
    assert unread(monkeypatch, "forget", "n4", "--at", "7400") == EXIT_USAGE
