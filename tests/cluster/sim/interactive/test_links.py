"""Tests of the shareable URLs that reproduce a simulation: their format, their limits and their
replay.
"""

from __future__ import annotations

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from msgspec.structs import fields, replace

import masterless
from cluster.config import SECOND
from cluster.facts.envelope import Fact
from cluster.sim.interactive.commands import AdvanceTime, Replay, Setup
from cluster.sim.interactive.links import (
    DEFAULT_SETUP,
    MAY_DIFFER,
    RANGES,
    ReplayLink,
    ReplayLinkError,
    format_link,
    parse_link,
    replay_notice_text,
    simulator_fingerprint,
)
from cluster.sim.interactive.manual_requests import ManualRequest
from cluster.sim.interactive.session import WatchSession
from cluster.sim.simulator import START
from cluster.sim.stepping.steps import StepCommand
from cluster.values.fault_actions import parse_fault
from cluster.values.key_requests import KeyRequest
from cluster.values.members import NodeId
from masterless.cli.commands import sim

TYPED = st.characters(exclude_categories=["C", "Z"], include_characters=" ")
QUIET = replace(DEFAULT_SETUP, nodes=3, rooms=0, answers_per_s=0)


def play(session: WatchSession, seconds: float) -> list[Fact]:
    facts: list[Fact] = []
    while True:
        response = session.handle_command(AdvanceTime(START + round(seconds * SECOND), SECOND))
        facts += response.facts
        if not response.behind:
            return facts


def opened(text: str) -> WatchSession:
    link, session = parse_link(text), WatchSession()
    session.handle_command(Replay(link.setup, link.actions, link.shown_from))
    return session


def test_a_link_written_by_hand_is_parsed() -> None:
    link = parse_link(
        "https://example.org/a/#seed=7&architecture=majority&do=9+heal&do=8.5+cut+n1,n2"
    )
    assert link.setup == replace(DEFAULT_SETUP, seed=7, architecture="majority")
    assert link.actions == (
        (START + 8_500_000, parse_fault("cut n1,n2")),
        (START + 9_000_000, parse_fault("heal")),
    )


@pytest.mark.slow
@settings(max_examples=40)
@given(st.text(TYPED, min_size=1), st.text(TYPED), st.integers(0, 1_800 * SECOND))
def test_a_link_keeps_any_key_value_and_time(key: str, value: str, at: int) -> None:
    put = ManualRequest(-1, KeyRequest("put", key, value, NodeId("n2"), w=1))
    link = ReplayLink(replace(QUIET, replicas=2), ((START + at, put),), START + at, "abc", "ring")
    assert parse_link(f"#{format_link(link)}") == link


SHARED = parse_link("#seed=7&do=8+split+n1,n2&do=9+put+n1+th%C3%A9+hot!&at=20&sim=0b0594a5")


def test_every_cut_of_a_shared_link_is_rejected() -> None:
    text = format_link(SHARED)
    for length in range(1, len(text)):
        with pytest.raises(ReplayLinkError):
            parse_link(f"#{text[:length]}")


@pytest.mark.parametrize("suffix", [".", ",", ").", "%3E", "%22", "!", "”", "\r\n"])
def test_punctuation_after_a_link_is_ignored(suffix: str) -> None:
    endings = ("lesson=3", "seed=2", "tab=ring", "do=8+kill+n3", "do=8+step", "do=8+get+n1+k+r=1")
    for text in (format_link(SHARED), *endings):
        assert parse_link(f"#{text}{suffix}") == parse_link(f"#{text}")


def test_punctuation_in_a_final_value_is_kept() -> None:
    ((_, put),) = parse_link("#do=9+put+n1+k+hot!").actions
    assert put == ManualRequest(-1, KeyRequest("put", "k", "hot!", NodeId("n1")))


@pytest.mark.parametrize(
    ("old", "new"), [("&", "&amp;"), ("&", "&amp;amp;"), (",", "%2C"), ("%C3%A9", "é")]
)
def test_a_link_that_another_program_encoded_again_opens(old: str, new: str) -> None:
    assert parse_link(f"#{format_link(SHARED).replace(old, new)}") == SHARED


@pytest.mark.parametrize("ending", ["&gt;", "&quot;.", "&amp;gt;"])
def test_a_link_that_ends_with_escaped_punctuation_opens(ending: str) -> None:
    assert parse_link(f"#{format_link(SHARED)}{ending}") == SHARED


@pytest.mark.slow
def test_a_shared_run_gives_the_same_facts() -> None:
    first = WatchSession()
    first.handle_command(QUIET)
    facts = play(first, 2.000_003)
    facts += first.handle_command(
        ManualRequest(1, KeyRequest("put", "a b", "c", NodeId("n1")))
    ).facts
    facts += play(first, 2.5) + first.handle_command(parse_fault("kill n3")).facts
    facts += play(first, 4)
    assert play(opened(f"#{format_link(ReplayLink(QUIET, first.timed_actions))}"), 4) == facts


@pytest.mark.slow
def test_step_choices_apply_in_order_whatever_their_times() -> None:
    session = opened("#nodes=3&rooms=0&answers_per_s=0&at=9&do=4+step&do=5+put+n1+k+v&do=6+deliver")
    facts, until = play(session, 9), session.simulation.world.now
    assert len(session.timed_actions) == 3
    assert until < START + 5 * SECOND
    again = opened(f"#{format_link(ReplayLink(QUIET, session.timed_actions, until))}")
    assert play(again, 9) == facts
    assert not session.handle_command(StepCommand("run")).refused


@pytest.mark.slow
def test_the_first_action_of_the_user_discards_the_rest_of_the_link() -> None:
    session = opened("#nodes=3&rooms=0&at=1&do=2+kill+n2")
    assert session.handle_command(parse_fault("kill n3")).rejection == "rewinding"
    play(session, 1)
    session.handle_command(parse_fault("kill n3"))
    play(session, 2.1)
    assert session.timed_actions == ((START + SECOND, parse_fault("kill n3")),)


def test_an_impossible_action_is_reported_and_skipped() -> None:
    session = opened("#nodes=3&do=0.1+kill+n9&do=0.2+kill+n2")
    assert (
        session.handle_command(AdvanceTime(START + SECOND, 60 * SECOND)).rejection == "unknown-node"
    )
    play(session, 0.3)
    assert [action for _, action in session.timed_actions] == [parse_fault("kill n2")]


@pytest.mark.parametrize("subject", ["", ">", "n1,n2", "n1,>"])
@pytest.mark.parametrize("verb", ["partition", "wipe", "isolate", "kill"])
def test_a_malformed_fault_neither_crashes_nor_invents_a_node(verb: str, subject: str) -> None:
    link = f"#nodes=3&rooms=0&do=0+{verb}+{subject}&at=5"
    if not subject or ("," in subject and verb != "partition"):
        with pytest.raises(ReplayLinkError):
            parse_link(link)
        return
    session = opened(link)
    play(session, 0.001)
    assert list(session.simulation.world.hosts) == ["n1", "n2", "n3"]
    assert bool(session.timed_actions) == (verb == "partition" and subject == "n1,n2")


def test_a_request_can_use_a_node_that_joins_later() -> None:
    assert parse_link("#do=1+add&do=9+get+n6+k").actions
    assert parse_link("#faults=churn&do=90+get+n6+k").actions


@pytest.mark.parametrize(
    "text",
    [
        "seed=1", "#nodes=13", "#nodes=2", "#nodes=12&do=1+add", "#rooms=41", "#seed=-1", "#seed=x",
        "#answers_per_s=nan", "#answers_per_s=1e-320", "#faults=rm", "#function=os:system", "#at=1801",
        "#do=1801+heal", "#do=-1+heal", "#do=1", "#do=1+eval+1", "#do=1+put+n1", "#do=1+get+n1+'",
        "#do=1+get+n1+k+r=99", "#do=1+kill+%3Cb%3E", "#lesson=x", "#do=1+get+n1+%1B[2J", "#tab=" + "x" * 16_000,
        "#" + "do=1+heal&" * 501, "#do=1+get+n1+k+zz=1", "#do=1+get+n6+k", "#do=1+put+n0+k+v",
        "#do=1+put+n1+a%E2%80%AEb+v", "#do=1+put+n1+k+%E2%81%A6", "#seed=1&seed=2", "#lesson=0", "#lesson=1&seed=2",
    ],
    ids=lambda text: text[:30],
)  # fmt: skip
def test_a_link_beyond_the_limits_is_rejected(text: str) -> None:
    with pytest.raises(ReplayLinkError):
        parse_link(text)


@pytest.mark.slow
@settings(max_examples=60)
@given(
    st.sampled_from(["do=1+", "do=1+put+", "seed=", "at=", "profile=", ""]), st.text(max_size=20)
)
def test_any_text_gives_a_link_or_a_printable_error(prefix: str, text: str) -> None:
    message = ""
    try:
        parse_link(f"#{prefix}{text}")
    except ReplayLinkError as error:
        message = str(error)
    assert message.isprintable()


def test_every_number_of_a_setup_has_a_limit() -> None:
    assert {field.name for field in fields(Setup) if field.type in (int, float)} == set(RANGES)


def test_another_fingerprint_gives_a_warning() -> None:
    ours = simulator_fingerprint()
    assert replay_notice_text(parse_link("#sim=00000000"), ours) == MAY_DIFFER
    assert (
        replay_notice_text(parse_link(f"#sim={ours}"), ours)
        == replay_notice_text(ReplayLink(), ours)
        == ""
    )


@pytest.mark.parametrize(
    "arguments", [["#nodes=99"], ["#seed=1", "--seed", "2"], ["#lesson=1"], ["#tab=rign"]]
)
def test_sim_rejects_an_unusable_link(
    arguments: list[str], capsys: pytest.CaptureFixture[str]
) -> None:
    assert masterless.main(["sim", *arguments]) == 2
    assert "link" in capsys.readouterr().err


def test_sim_prints_the_warning_because_other_notices_can_replace_it(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setattr(sim, "is_ansi_terminal", lambda: False)
    masterless.main(["sim", "#sim=00000000&do=1+kill+n9"])
    assert MAY_DIFFER in capsys.readouterr().err
