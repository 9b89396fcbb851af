"""Tests of the supervisor's restart limits and escalation, and of the processes that keep a crashed
room's state.
"""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st
from msgspec.structs import replace

from cluster.config import MS, SECOND, RoomsConfig
from cluster.node.rooms.supervisor import Escalate, GiveUp, Restart, Supervisor, SupervisorDecision

CONFIG = RoomsConfig()


def crashes(
    supervisor: Supervisor, rooms: list[str], every: int = 10 * MS, start: int = 0
) -> list[SupervisorDecision]:
    return [supervisor.on_crash(room, start + i * every) for i, room in enumerate(rooms)]


def test_fourth_crash_in_five_seconds_escalates() -> None:
    verdicts = crashes(Supervisor(CONFIG), ["room-7"] * 4, every=SECOND)
    assert verdicts == [Restart(1), Restart(2), Restart(3), Escalate(4)]


def test_crashes_are_counted_over_all_rooms() -> None:
    verdicts = crashes(Supervisor(CONFIG), ["a", "b", "c", "d"])
    assert verdicts == [Restart(1), Restart(2), Restart(3), Escalate(4)]


def test_crash_every_two_seconds_never_escalates() -> None:
    verdicts = crashes(Supervisor(CONFIG), ["room-7"] * 100, every=2 * SECOND)
    assert verdicts[2:] == [Restart(3)] * 98


def test_restart_window_includes_its_boundary() -> None:
    for passed, expected in ((5 * SECOND, Escalate(4)), (5 * SECOND + 1, Restart(3))):
        supervisor = Supervisor(CONFIG)
        crashes(supervisor, ["a", "b", "c"], every=SECOND)
        assert supervisor.on_crash("d", passed) == expected


def test_escalation_resets_the_restart_window() -> None:
    verdicts = crashes(Supervisor(CONFIG), ["room-7"] * 8)
    assert verdicts == [Restart(1), Restart(2), Restart(3), Escalate(4)] * 2


def test_supervisor_gives_up_on_a_room_at_its_fourth_escalation() -> None:
    verdicts = crashes(Supervisor(CONFIG), ["room-7"] * 16)
    assert [v for v in verdicts if not isinstance(v, Restart)] == [Escalate(4)] * 3 + [GiveUp(4)]


def test_supervisor_gives_up_on_a_second_failing_room_without_escalating() -> None:
    supervisor = Supervisor(CONFIG)
    crashes(supervisor, ["room-7"] * 16)
    verdicts = crashes(supervisor, ["room-8"] * 4, start=SECOND)
    assert verdicts == [Restart(1), Restart(2), Restart(3), GiveUp(4)]


def test_quiet_window_resets_all_limits() -> None:
    supervisor = Supervisor(CONFIG)
    crashes(supervisor, ["room-7"] * 16)
    verdicts = crashes(supervisor, ["room-8"] * 4, start=6 * SECOND)
    assert verdicts == [Restart(1), Restart(2), Restart(3), Escalate(4)]


def test_room_whose_only_crash_exceeds_the_limit_is_restarted() -> None:
    supervisor = Supervisor(CONFIG)
    crashes(supervisor, ["poison"] * 15)
    assert isinstance(supervisor.on_crash("bystander", SECOND), Restart)
    assert supervisor.on_crash("poison", SECOND + MS) == GiveUp(4)


def test_supervisor_with_zero_restarts_gives_up_immediately() -> None:
    assert Supervisor(replace(CONFIG, restarts_max=0)).on_crash("room-7", 0) == GiveUp(1)


def otp(times: list[int], intensity: int, period: int) -> list[bool]:
    """Return, for each crash time, whether an Erlang/OTP supervisor would give up. It gives up when
    the number of crashes within `period` exceeds `intensity`.
    """
    past: list[int] = []
    ended: list[bool] = []
    for now in times:
        past = [at for at in past if now - at <= period] + [now]
        ended.append(len(past) > intensity)
        if ended[-1]:
            past = []
    return ended


@pytest.mark.slow
@given(
    st.lists(st.tuples(st.integers(0, 2 * SECOND), st.sampled_from("abc")), max_size=60),
    st.integers(1, 4),
)
def test_decisions_match_two_nested_otp_supervisors(
    history: list[tuple[int, str]], intensity: int
) -> None:
    supervisor = Supervisor(replace(CONFIG, restarts_max=intensity))
    now = 0
    times: list[int] = []
    verdicts: list[SupervisorDecision] = []
    for gap, room in history:
        now += gap
        times.append(now)
        verdicts.append(supervisor.on_crash(room, now))
        if isinstance(verdicts[-1], GiveUp):
            break
    level_1 = otp(times, intensity, CONFIG.restarts_window_us)
    level_2 = otp(
        [at for at, up in zip(times, level_1, strict=True) if up],
        intensity,
        CONFIG.restarts_window_us,
    )
    before = len(verdicts) if True not in level_2 else _nth(level_1, level_2.index(True))
    expected = [Escalate if up else Restart for up in level_1[:before]]
    assert [type(verdict) for verdict in verdicts[:before]] == expected
    if before < len(verdicts):
        # Erlang/OTP would stop the whole node here. This supervisor instead stops restarting the room
        # that crashed most often, either now or at a later crash.
        assert not isinstance(verdicts[before], Escalate)


def _nth(level_1: list[bool], number: int) -> int:
    return [index for index, up in enumerate(level_1) if up][number]


@pytest.mark.slow
@given(
    st.lists(
        st.tuples(st.integers(0, SECOND // 2), st.sampled_from(["poison", "a", "b", "c"])),
        max_size=80,
    )
)
def test_supervisor_gives_up_only_on_the_room_with_the_most_crashes(
    history: list[tuple[int, str]],
) -> None:
    supervisor = Supervisor(CONFIG)
    now = 0
    lately: list[tuple[int, str]] = []
    for gap, room in history:
        now += gap
        lately = [(at, r) for at, r in lately if now - at <= CONFIG.restarts_window_us]
        lately = [*lately, (now, room)][-16:]
        if isinstance(supervisor.on_crash(room, now), GiveUp):
            crashed = [r for _, r in lately]
            assert crashed.count(room) == max(crashed.count(r) for r in crashed)
            lately = [(at, r) for at, r in lately if r != room]
