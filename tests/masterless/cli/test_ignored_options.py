"""An option that has no effect causes a warning, or an error if it hides the requested action."""

from __future__ import annotations

import re

import pytest

import masterless

AT = "127.0.0.1:9"


def parse(line: str) -> None:
    masterless.parser(line.split(), "masterless").parse_args(line.split())


@pytest.mark.slow
@pytest.mark.parametrize(
    "line",
    [
        f"flow --on n1 n2 {AT} start mail",
        f"flow {AT} --on n1 n2 start mail",
        f"flow --at {AT} --on n1 n2 start mail",
        f"flow --o n1 n2 {AT} stop mail",
        "flow --on n1 n2 start mail",
    ],
)
def test_a_list_that_takes_the_action_is_rejected(
    line: str, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("socket.socket.connect", lambda *_: pytest.fail("opened a connection"))
    with pytest.raises(SystemExit) as raised:
        masterless.main(line.split())
    output = capsys.readouterr()
    assert (raised.value.code, output.out) == (2, "")
    # Moving the address can't correct these commands, so none may be suggested.
    assert "--on" in output.err
    assert AT not in output.err


@pytest.mark.parametrize(
    ("line", "ignored"),
    [
        ("flow --rate 1000 --mode shed", "--mode --rate"),
        (f"flow {AT} stop mail --on n1 n2", "--on"),
        (f"flow {AT} --on n1 n2", "--on"),
        (f"flow {AT} start mail --watch --on n1 n2", "--watch"),
        (f"flow {AT} start mail --on n1 n2 --queue-max 5 --max-demand 5", "--queue-max"),
        (f"flow {AT} start mail --on n1 n2 --queue-max 5 --mode shed", ""),
        (f"flow --on n1 n2 --rate 5 {AT} start mail", ""),
        ("flow --watch --json", ""),
        ("inspect --plain --allow-faults --theme dark --glyphs ascii", "--allow-faults --theme"),
        ("inspect --allow-faults --theme dark", ""),
        (f"status {AT} --strict --wait 5", ""),
        (f"kv update a --at {AT} --type map --field f --field-type set --remove", "--field-type"),
        ("record --repair a.rec --for 5", "--for"),
        (f"transfers {AT} cancel 3 --json", "--json"),
        (f"room {AT} friday close --idempotent", "--idempotent"),
        (f"room {AT} friday --idempotent", ""),
        ("demo --plain --reduced-motion", "--reduced-motion"),
        ("compare --real --jobs 2", "--jobs"),
        ("pair --seed 2", "--seed"),
        ("sim --once --no-shrink --jobs 2 --speed 2", "--once --no-shrink --jobs"),
        ("sim --check --seeds 0..0 --once --jobs 2 --speed 2", "--speed"),
        ("talk --lint --check", "--check"),
        ("talk --simulated --recorded", "--simulated"),
        ("learn --list --theme dark", "--theme"),
        ("mix --check --theme dark", "--theme"),
        (f"flow {AT} start mail --on n1 n2 --on n3 n1", "--on"),
        ("ring --key a --json --key b --key c", "--key"),
        ("ring --key a --json --key a --json", ""),
        (f"status {AT} --without n1 --without n2", ""),
    ],
)
def test_each_option_without_an_effect_is_named_once(
    line: str, ignored: str, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("sys.stdout.isatty", lambda: True)
    monkeypatch.setenv("TERM", "xterm")
    parse(line)
    output = capsys.readouterr()
    named = [re.findall("--[a-z-]+", warning)[0] for warning in output.err.splitlines()]
    assert (named, output.out) == (ignored.split(), "")


@pytest.mark.parametrize("command", ["demo", "inspect"])
def test_a_pipe_has_no_theme(command: str, capsys: pytest.CaptureFixture[str]) -> None:
    parse(f"{command} --theme dark")
    assert "--theme" in capsys.readouterr().err


@pytest.mark.slow
@pytest.mark.parametrize(("peers", "warning_count"), [(["n1"], 1), ([], 0)])
def test_healing_everywhere_reports_that_it_ignores_peers(
    peers: list[str],
    warning_count: int,
    capsys: pytest.CaptureFixture[str],
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr("masterless.cli.commands.fault._run_fault_action", lambda *_: 0)
    assert masterless.main(["fault", "heal", *peers, "--everywhere", "--at", AT]) == 0
    assert len(capsys.readouterr().err.splitlines()) == warning_count
