"""The groups of `--help`, the `--at` form of an address, and `ring --key`."""

from __future__ import annotations

import json
import re

import pytest

import masterless
from masterless.cli.text.help_layout import COMMAND_GROUPS
from tests.docs.cli_page import find_parser

ADDRESS = "127.0.0.1:7500"


def parse(line: str) -> dict[str, object]:
    words = line.split()
    values = vars(masterless.parser(words, "masterless").parse_args(words))
    # Each parser creates its own functions.
    return {name: value for name, value in values.items() if name not in ("run", "error_status")}


def command_names() -> list[str]:
    return list(parse("help")["commands"].parsers)


def test_help_lists_each_command_once_in_the_order_of_its_group() -> None:
    text = masterless.parser(["--help"], "masterless").format_help()
    listed = re.findall(r"(?m)^    (\w+)", text)
    grouped = [name for names in COMMAND_GROUPS.values() for name in names]
    assert listed[: len(grouped)] == grouped
    assert sorted(listed) == sorted(command_names())


@pytest.mark.slow
def test_every_command_with_an_address_has_the_option() -> None:
    for name in command_names():
        usage = find_parser([name]).format_usage()
        assert ("ADDRESS" in usage) == ("--at ADDRESS" in usage), name


@pytest.mark.slow
@pytest.mark.parametrize(
    ("command", "rest"),
    [
        ("status", "--json"),
        ("inspect", "--a"),
        ("drain", "--undo"),
        ("record", "a.rec"),
        ("transfers", "cancel 3"),
        ("room", "lobby call {} --i"),
    ],
)
def test_option_means_the_same_as_the_argument(command: str, rest: str) -> None:
    expected = parse(f"{command} {ADDRESS} {rest}")
    assert parse(f"{command} --at {ADDRESS} {rest}") == expected
    assert parse(f"{command} {rest} --at={ADDRESS}") == expected


def test_option_after_the_separator_is_an_argument() -> None:
    assert parse(f"room {ADDRESS} lobby call -- --at=1")["message"] == "--at=1"


@pytest.mark.parametrize("rest", ["--at", "--at=", "--at --json", "--at 1 --at 2", "1 --at 2"])
def test_missing_or_repeated_address_is_a_usage_error(rest: str) -> None:
    with pytest.raises(SystemExit) as raised:
        parse(f"status {rest}")
    assert raised.value.code == 2


@pytest.mark.slow
def test_ring_names_the_nodes_that_store_a_key(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    simulation = masterless.Simulation(5, seed=1)
    simulation.run(2)
    view = simulation.status().view
    monkeypatch.setattr(
        "masterless.cli.commands.inspection.cluster_view", lambda _: (view, view.at)
    )
    for key in ("greeting", "cat", "größe"):
        stored_on = simulation.client().put(key, "v", w=3).replicas
        assert masterless.main(["ring", ADDRESS, "--key", key, "--json"]) == 0
        owners = json.loads(capsys.readouterr().out)["key"]["owners"]
        assert sorted(owners) == sorted(stored_on)
        assert masterless.main(["ring", ADDRESS, "--key", key]) == 0
        assert ", ".join(owners) in capsys.readouterr().out
    assert masterless.main(["ring", ADDRESS, "--key", ""]) == 2
