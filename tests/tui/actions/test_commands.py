"""Tests of the parsing, completion and errors of dashboard commands."""

from __future__ import annotations

from unittest.mock import patch

import pytest

from cluster.util.glyphs import SETS
from cluster.values.fault_actions import FaultAction
from cluster.values.key_requests import KeyRequest
from cluster.values.members import NodeId
from tests.tui.story import QUIET, scene_at
from tui.actions import commands
from tui.actions.commands import (
    BY_NAME,
    COMMANDS,
    ExplainTerm,
    InvalidCommandError,
    ParsedCommand,
    PressKey,
    SeekTo,
    SetFilter,
    SetSpeed,
    ShowKey,
    ShowNode,
    completions,
    parse_command,
    time_of_day_to_timestamp_us,
)
from tui.draw.themes import PALETTES, AppearanceOptions
from tui.keymap import KEYS, SCREENS

VIEW = scene_at(QUIET).view


@pytest.mark.parametrize(
    ("line", "meaning"),
    [
        ("members", PressKey("members")),
        ("  quit ", PressKey("quit")),
        ("q", PressKey("quit")),
        ("mem", PressKey("members")),
        ("overview", PressKey("overview")),
        ("messages", PressKey("messages")),
        ("keys", PressKey("key")),
        ("metrics", PressKey("metrics")),
        ("split n1", FaultAction("split", (NodeId("n1"),))),
        ("put cat it's  a cat", KeyRequest("put", "cat", "it's  a cat")),
        (r'put "a \"b\"" " c "', KeyRequest("put", 'a "b"', " c ")),
        ("put --replace likes none", KeyRequest("put", "likes", "none", replaces_typed=True)),
        ("put '--replace' a b", KeyRequest("put", "--replace", "a b")),
        ("put 'a b' ''", KeyRequest("put", "a b", "")),
        ('put 猫 "a" or "b"', KeyRequest("put", "猫", '"a" or "b"')),
        ('get "a b"', KeyRequest("get", "a b")),
        ("inc likes via n2 w=1", KeyRequest("increment", "likes", "1", NodeId("n2"), w=1)),
        ("explain", PressKey("explain")),
        ("explain hinted handoff", ExplainTerm("hinted handoff")),
        ("help quorum", ExplainTerm("quorum")),
        ("kill n4", FaultAction("kill", (NodeId("n4"),))),
        ("lose 20%", FaultAction("lose", (), 20)),
        ("lose nothing", FaultAction("lose")),
        ("slow n2 1.5s", FaultAction("slow", (NodeId("n2"),), 1_500)),
        ("slow n2 nothing", FaultAction("slow", (NodeId("n2"),))),
        ("node n2", ShowNode(NodeId("n2"))),
        ("key quiz:7", ShowKey("quiz:7")),
        ("at 14:07", SeekTo(14 * 3600 + 7 * 60.0)),
        ("at 14:07:45.2", SeekTo(14 * 3600 + 7 * 60 + 45.2)),
        ("speed 1/4", SetSpeed(0.25)),
        ("speed 8x", SetSpeed(8.0)),
        ("filter n4 suspect", SetFilter("n4 suspect")),
        ("filter", SetFilter("")),
        ("glyphs ascii", AppearanceOptions(glyphs="ascii")),
        ("glyphs unicode", AppearanceOptions(glyphs="braille")),
        ("theme light", AppearanceOptions(palette="light")),
        ("motion reduced", AppearanceOptions(motion=False)),
        ("theme mono", AppearanceOptions(palette="mono")),
    ],
)
def test_line_parses_to_its_command(line: str, meaning: ParsedCommand) -> None:
    assert parse_command(line, VIEW) == meaning


@pytest.mark.parametrize(
    ("line", "message"),
    [
        ("fly", "Unknown command 'fly'"),
        ("pa", "'pa' is ambiguous: it could be pause or page"),
        ("kill", ":kill needs a node, as in :kill NODE"),
        ("kill n9", "Unknown node 'n9'. The nodes are: n1, n2, n3, n4, n5"),
        ("members n4", ":members takes no argument"),
        ("at noon", "Invalid time 'noon'. Use 14:07"),
        ("at 25:00", "Invalid time"),
        ("speed 0", "Invalid speed '0'"),
        ("theme pink", "Unknown theme 'pink'. Use one of: dark"),
        ("glyphs runes", "Unknown glyph set 'runes'"),
        ("motion wild", "Unknown motion setting 'wild'. Use full or reduced"),
        ("motion", ":motion needs full or reduced"),
        ("lose", ":lose needs a percentage, as in :lose 20%"),
        ("lose 95%", "use 1% to 90%"),
        ("lose half", "Invalid packet loss 'half'"),
        ("slow n9 1s", "Unknown node 'n9'"),
        ("slow n2", "as in `slow n1 200ms`"),
        ("slow n2 120s", "up to 60s"),
        ("room nowhere", "Unknown room 'nowhere'"),
        ("put", "Put needs a key, as in `put KEY VALUE`"),
        ("put cat", "Put needs a value"),
        ("delete cat via n9", "Unknown node 'n9'"),
        ('put "a cat meow', 'The key needs a closing "'),
        ('put "" meow', "can't be empty"),
        ("get ''", "can't be empty"),
    ],
)
def test_invalid_command_raises_a_one_line_error(line: str, message: str) -> None:
    with pytest.raises(InvalidCommandError) as refused:
        parse_command(line, VIEW)
    assert message in str(refused.value)
    assert "\n" not in str(refused.value)


def test_later_commands_take_no_abbreviation_from_another_command() -> None:
    later = {"delete", "increment", "insert", "remove", "lww", "hot"}

    def meaning(word: str) -> str:
        try:
            return commands._find_command(word).name
        except InvalidCommandError as error:
            return str(error)

    earlier = {name: command for name, command in BY_NAME.items() if name not in later}
    words = {name[:end] for name in earlier for end in range(1, len(name) + 1)}
    with patch.object(commands, "BY_NAME", earlier):
        before = {word: meaning(word) for word in words}
    accepted = {word: name for word, name in before.items() if name in earlier}
    assert {word: meaning(word) for word in accepted} == accepted
    assert (meaning("i"), meaning("del"), meaning("dele")) == ("isolate", "deliver", "delete")


def test_every_screen_and_every_fault_is_a_command() -> None:
    assert set(SCREENS) <= set(BY_NAME)
    assert {key.action for key in KEYS if key.injects_fault} <= set(BY_NAME)
    assert all(c.fault for c in COMMANDS if c.action in ("kill", "add", "undo"))


def test_tab_completes_commands_and_their_arguments() -> None:
    assert completions("mem", VIEW, can_inject_faults=True) == ("members",)
    assert completions("kill ", VIEW, can_inject_faults=True) == tuple(
        f"kill n{i}" for i in range(1, 6)
    )
    assert completions("glyphs a", VIEW, can_inject_faults=True) == ("glyphs ascii",)
    assert completions("theme ", VIEW, can_inject_faults=True) == tuple(
        f"theme {name}" for name in PALETTES
    )
    assert "explain quorum" in completions("explain quo", VIEW, can_inject_faults=True)
    assert completions("filter x", VIEW, can_inject_faults=True) == ()
    assert completions("nonsense ", VIEW, can_inject_faults=True) == ()


def test_every_completion_parses() -> None:
    for name in completions("", VIEW, can_inject_faults=True):
        for line in completions(f"{name} ", VIEW, can_inject_faults=True) or (name,):
            if BY_NAME[name].takes in ("nothing", "node", "theme", "glyphs", "motion", "speed"):
                assert parse_command(line, VIEW)


def test_faults_are_not_offered_when_read_only() -> None:
    offered = completions("", VIEW, can_inject_faults=False)
    assert "kill" not in offered
    assert "members" in offered


def test_clock_time_resolves_to_its_latest_past_occurrence() -> None:
    hour, day = 3_600_000_000, 86_400_000_000
    noon = 20 * day + 12 * hour
    assert time_of_day_to_timestamp_us(11 * 3600, noon, 0) == noon - hour
    assert time_of_day_to_timestamp_us(13 * 3600, noon, 0) == noon + hour - day
    assert time_of_day_to_timestamp_us(13 * 3600, noon, 2 * hour) == noon - hour
    assert time_of_day_to_timestamp_us(0, noon, 13 * hour) == noon - hour


def test_glyphs_command_accepts_every_glyph_set() -> None:
    assert [parse_command(f"glyphs {name}", VIEW) for name in SETS] == [
        AppearanceOptions(glyphs=n) for n in SETS
    ]


def test_cut_partition_and_heal_commands_parse() -> None:
    assert parse_command("cut n1 n3", VIEW) == FaultAction("cut", (NodeId("n1"), NodeId("n3")))
    for line in ("cut n3 > n1", "cut n3>n1", "cut n3 -> n1"):
        assert parse_command(line, VIEW) == FaultAction("cut", ("n3", "n1"), one_way=True)
    assert parse_command("split n1 n2", VIEW) == FaultAction("split", (NodeId("n1"), NodeId("n2")))
    assert parse_command("split n1,n2 | n3,n4,n5", VIEW) == FaultAction(
        "split", (NodeId("n1"), NodeId("n2"))
    )
    assert parse_command("heal", VIEW) == FaultAction("heal")


@pytest.mark.parametrize(
    ("line", "message"),
    [
        ("cut n1", "two different nodes"),
        ("cut n1 n1", "two different nodes"),
        ("cut n1 n2 >", "two different nodes"),
        ("cut > n1 n2", "two different nodes"),
        ("cut n1 n9", "Unknown node 'n9'"),
        ("split n1 n2 n3 n4 n5", "both sides"),
        ("split n1 | n2", "omits n3"),
        ("split n1 | n1 n2 n3 n4 n5", "both sides"),
        ("split n1 |", "both sides"),
        ("split |", "both sides"),
    ],
)
def test_invalid_partition_is_rejected(line: str, message: str) -> None:
    with pytest.raises(InvalidCommandError) as refused:
        parse_command(line, VIEW)
    assert message in str(refused.value)


def test_tab_offers_only_nodes_not_yet_listed() -> None:
    assert completions("cut n1 n", VIEW, can_inject_faults=True) == tuple(
        f"cut n1 n{i}" for i in range(2, 6)
    )
    assert completions("split n1,n2,", VIEW, can_inject_faults=True) == tuple(
        f"split n1,n2,n{i}" for i in range(3, 6)
    )
    assert completions("slow n", VIEW, can_inject_faults=True)[0] == "slow n1"
    assert completions("slow n1 ", VIEW, can_inject_faults=True)[0] == "slow n1 50ms"
    assert completions("lose ", VIEW, can_inject_faults=True)[0] == "lose 5%"
    assert completions("split n1 | n2,n", VIEW, can_inject_faults=True)[0] == "split n1 | n2,n3"
    assert not [
        c for c in completions("", VIEW, can_inject_faults=False) if c in ("cut", "split", "heal")
    ]
