"""Tests of the detection of a terminal's background colour, encoding and drawing support."""

from __future__ import annotations

import os
import pty
import subprocess
import sys
import termios
from io import BytesIO, TextIOWrapper

import pytest

from tests.masterless.cli.test_start import COMMAND, ROOT
from tui.terminal import (
    ATTRIBUTES,
    BACKGROUND,
    enable_ascii_fallback,
    has_light_background,
    parse_lightness,
    supports_unicode,
    wants_ascii,
)


@pytest.mark.parametrize(
    ("answer", "light"),
    [
        (b"\x1b]11;rgb:ffff/ffff/ffff\x1b\\\x1b[?62c", True),
        (b"\x1b]11;rgb:1e/1e/2e\x07\x1b[?62;4c", False),
        (b"\x1b]11;rgba:fd/f6/e3/ff\x07", True),
    ],
)
def test_background_lightness_is_parsed_from_the_terminal_reply(answer: bytes, light: bool) -> None:
    found = parse_lightness(answer)
    assert found is not None
    assert (found > 0.5) == light
    assert parse_lightness(b"\x1b[?62c") is None


@pytest.mark.slow
def test_background_query_overlaps_other_work_and_restores_terminal_settings() -> None:
    ours, theirs = pty.openpty()
    before = termios.tcgetattr(theirs)
    ask = """
import os, tui.terminal
light = tui.terminal.has_light_background(os.environ, lambda: print("meanwhile", flush=True))
raise SystemExit(7 if light else 8)
"""
    with subprocess.Popen(
        [sys.executable, "-c", ask],
        stdin=theirs,
        stdout=theirs,
        env={**os.environ, "TERM": "xterm", "PYTHONPATH": str(ROOT)},
    ) as process:
        asked = b""
        while b"meanwhile" not in asked:
            asked += os.read(ours, 100)
        assert BACKGROUND + ATTRIBUTES in asked
        os.write(ours, b"\x1b]11;rgb:ffff/ffff/eeee\x1b\\\x1b[?62;22c")
        assert process.wait(60) == 7
    assert termios.tcgetattr(theirs) == before
    os.close(ours)
    os.close(theirs)


def test_colorfgbg_is_the_fallback_for_the_background() -> None:
    assert has_light_background({"COLORFGBG": "0;15"})
    assert has_light_background({"COLORFGBG": "0;default;15"})
    assert not has_light_background({"COLORFGBG": "15;0"})
    assert not has_light_background({})


def printed(text: str, encoding: str, monkeypatch: pytest.MonkeyPatch) -> bytes:
    raw = BytesIO()
    stream = TextIOWrapper(raw, encoding=encoding)
    monkeypatch.setattr(sys, "stdout", stream)
    enable_ascii_fallback()
    stream.write(text)
    stream.flush()
    assert supports_unicode(stream) == (encoding == "utf-8")
    return raw.getvalue()


def test_glyphs_are_replaced_where_the_locale_has_none(monkeypatch: pytest.MonkeyPatch) -> None:
    assert printed("n1 ● alive × 2", "utf-8", monkeypatch) == "n1 ● alive × 2".encode()
    assert printed("n1 ● alive × 2", "latin-1", monkeypatch) == b"n1 o alive \xd7 2"
    assert printed("n1 ● alive × 2", "ascii", monkeypatch) == b"n1 o alive x 2"
    assert printed('{"key": "ä😀"}', "ascii", monkeypatch) == b'{"key": "\\u00e4\\ud83d\\ude00"}'


def test_c_locale_selects_ascii(monkeypatch: pytest.MonkeyPatch) -> None:
    stream = TextIOWrapper(BytesIO(), encoding="utf-8")
    monkeypatch.setattr(sys, "stdout", stream)
    monkeypatch.setattr(sys, "stderr", stream)
    monkeypatch.setenv("LC_ALL", "C")
    enable_ascii_fallback()
    assert not supports_unicode(stream)
    assert not wants_ascii({})
    assert not wants_ascii({"LC_ALL": "C.UTF-8"})
    assert not wants_ascii({"LC_ALL": "C", "PYTHONIOENCODING": "utf-8"})


@pytest.mark.slow
def test_dumb_terminal_gets_no_escape_sequences() -> None:
    ours, theirs = pty.openpty()
    ran = subprocess.run(
        [*COMMAND, "replay", __file__, "--theme", "dark"],
        stdout=theirs,
        stderr=subprocess.PIPE,
        text=True,
        timeout=60,
        check=False,
        env={**os.environ, "TERM": "dumb"},
    )
    os.close(ours)
    os.close(theirs)
    assert ran.returncode != 0
    assert "\x1b" not in ran.stderr
