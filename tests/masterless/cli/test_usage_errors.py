"""Usage errors show the correct command, the right help and only harmless suggestions."""

from __future__ import annotations

from pathlib import Path

import pytest

import masterless
from tests.docs.cli_page import find_parser

AT = "127.0.0.1:7500"


def usage_error(capsys: pytest.CaptureFixture[str], line: str) -> str:
    with pytest.raises(SystemExit) as raised:
        masterless.main(line.split())
    assert raised.value.code == 2
    (message,) = capsys.readouterr().err.splitlines()
    return message


@pytest.mark.slow
@pytest.mark.parametrize(
    ("typed", "corrected"),
    [
        (f"kv get greeting {AT}", f"kv get greeting --at {AT}"),
        (f"kv {AT} get greeting", f"kv get greeting --at {AT}"),
        (f"kv --at {AT} get greeting", f"kv get greeting --at {AT}"),
        ("kv get greeting 7500", "kv get greeting --at 7500"),
        (f"kv put peer host:8080 {AT}", f"kv put peer host:8080 --at {AT}"),
        (f"forget n3 {AT}", f"forget n3 --at {AT}"),
        (f"fault slow n1 200ms {AT}", f"fault slow n1 200ms --at {AT}"),
        (f"room friday {AT} call", f"room {AT} friday call"),
        (f"{AT} status", f"status {AT}"),
        (f"--at {AT} status", f"status {AT}"),
        ("couchdb://admin@host:5984 status", "status ADDRESS"),
        (AT, f"inspect {AT}"),
        (f"demo {AT}", f"inspect {AT}"),
        (f"--plain {AT}", f"inspect {AT} --plain"),
        ("couchdb://admin@host:5984", "inspect ADDRESS"),
    ],
)
def test_misplaced_address_shows_the_correct_command(
    capsys: pytest.CaptureFixture[str], typed: str, corrected: str
) -> None:
    assert f"masterless {corrected} (see" in usage_error(capsys, typed)


@pytest.mark.parametrize("typed", [f"kv put peer {AT}", "replay a.rec 1234", "demo 3"])
def test_other_arguments_are_not_taken_for_a_misplaced_address(
    capsys: pytest.CaptureFixture[str], typed: str
) -> None:
    with pytest.raises(SystemExit) as raised:
        masterless.main(typed.split())
    assert (raised.value.code, "Run:" in capsys.readouterr().err) == (2, False)


@pytest.mark.parametrize("typed", [f"drain n3 --at {AT}", f"drain n3 {AT}", f"drain {AT} n3"])
def test_drain_by_name_never_suggests_draining_the_given_address(
    capsys: pytest.CaptureFixture[str], typed: str
) -> None:
    message = usage_error(capsys, typed)
    assert "masterless drain ADDRESS" in message
    assert f"drain {AT}" not in message


@pytest.mark.parametrize(
    ("typed", "command"),
    [
        ("up --nodes 3", "up"),
        ("demo 3", "demo"),
        (f"--at {AT} status", "status"),
        (f"kv {AT} get greeting", "kv get"),
        (f"kv get a b --at {AT}", "kv get"),
        (f"kv --verbose get a --at {AT}", "kv"),
    ],
)
def test_error_points_to_the_help_of_its_command(
    capsys: pytest.CaptureFixture[str], typed: str, command: str
) -> None:
    assert usage_error(capsys, typed).endswith(f"(see masterless {command} --help)")


@pytest.mark.slow
@pytest.mark.parametrize(
    ("typed", "command"),
    [
        ("sim --inject 5 kill n3", "sim"),
        ("talk --real --simulated", "talk"),
        ("learn --real --sim", "learn"),
        (f"fault slow 200ms n1 --at {AT}", "fault slow"),
        (f"status {AT} --watch --strict", "status"),
        (f"kv update key --type set --field a --add b --at {AT}", "kv update"),
    ],
)
def test_conflicting_options_point_to_the_help_of_their_command(
    capsys: pytest.CaptureFixture[str], typed: str, command: str
) -> None:
    assert masterless.main(typed.split()) == 2
    assert capsys.readouterr().err.endswith(f" (see masterless {command} --help)\n")


@pytest.mark.slow
@pytest.mark.parametrize(
    ("typed", "suggestion"),
    [
        ("get greeting", "kv get?"),
        ("tutorial", "learn?"),
        ("slides", "talk?"),
        ("Slides", "talk?"),
        ("slide", "talk?"),
        ("stats", "status?"),
        ("docs", "help?"),
        ("connect", "inspect?"),
        ("heal", "fault heal?"),
        ("target", ""),
        ("train", "ring?"),
        ("fault list", ""),
        ("kv select", ""),
    ],
)
def test_harmless_word_gets_no_destructive_suggestion(
    capsys: pytest.CaptureFixture[str], typed: str, suggestion: str
) -> None:
    assert usage_error(capsys, typed).partition("did you mean ")[2].split(" (")[0] == suggestion


@pytest.mark.parametrize("command", ["talk", "sim"])
def test_every_option_of_a_long_help_is_in_a_group(command: str) -> None:
    assert [action.dest for action in find_parser([command])._optionals._group_actions] == ["help"]


@pytest.mark.slow
def test_site_reports_a_missing_extra_before_any_work(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setattr("masterless.site.manual.find_spec", lambda _: None)
    monkeypatch.setattr(
        "masterless.site.build.load_site_lessons", lambda _: pytest.fail("work began")
    )
    assert masterless.main(["site", str(tmp_path / "site")]) == 1
    assert "zensical" in capsys.readouterr().err


@pytest.mark.parametrize("given", ["nowhere!", "shop@host", "redsi://host:1", "me@host:1"])
@pytest.mark.parametrize(
    "command", ["kv put k v --at", "kv list --at", "incidents", "rooms", "plan"]
)
def test_invalid_address_offers_no_scheme_that_the_command_rejects(capsys, command, given) -> None:
    assert "://" not in usage_error(capsys, f"{command} {given}").replace(given, "")


@pytest.mark.parametrize("command", ["inspect", "status", "members", "ring"])
def test_invalid_address_offers_the_schemes_that_the_command_accepts(capsys, command) -> None:
    assert "redis://" in usage_error(capsys, f"{command} nowhere!")


@pytest.mark.parametrize(
    ("typed", "meant"),
    [
        ("tour", "demo --tour"),
        ("stop", "Ctrl-C"),
        ("stop n3", "`kill` "),
        ("kill n3", "kill -9"),
        ("ring a.key", "--key"),
    ],
)
def test_error_names_what_the_user_probably_meant(capsys, typed: str, meant: str) -> None:
    assert meant in usage_error(capsys, typed)


def test_ring_suggests_its_key_option_only_for_a_word_after_the_address(capsys) -> None:
    assert "--key" in usage_error(capsys, "ring 127.0.0.1:1 greeting")
    assert "--key" not in usage_error(capsys, "ring 127.0.0.1:1 --unheard-of")
    assert "--key" not in usage_error(capsys, "members 127.0.0.1:1 greeting")
