"""Tests that a node diagnoses blocked TCP, blocked UDP or a small MTU only if it can still reach
the peer with other kinds of traffic.
"""

from __future__ import annotations

import pytest

from cluster.config import SECOND
from cluster.runtime.network.dialler import DIAL_TIMEOUT_S
from cluster.runtime.network.links import CHECK_AGAIN_US, DIAL_AGAIN_US
from cluster.runtime.network.reachability import ReachabilityDetector
from cluster.runtime.network.tcp_socket import KEEPALIVE
from cluster.values.members import Address, NodeId

PEER, ADDRESS = NodeId("n2"), Address("127.0.0.1:7400")


def replay(events: str) -> list[str]:
    """Feed space-separated network events for one peer to a `ReachabilityDetector`, one per
    simulated second. Return the kinds of problems that it detects.
    """
    paths = ReachabilityDetector()
    paths.record_probe_sent(PEER, ADDRESS)
    now = SECOND
    for event in events.split():
        now += SECOND
        match event:
            case "probe":
                paths.record_probe_sent(PEER, ADDRESS)
            case "datagram":
                paths.record_datagram_and_get_address(PEER)
            case "frame":
                paths.record_tcp_received(PEER, now)
            case "failure":
                paths.record_tcp_failure(PEER, "timeout", now)
            case "stall":
                paths.record_stalled_write(PEER, 1_448, now - 1, now)
            case "same-stall":
                paths.record_stalled_write(PEER, 1_448, 0, now)
            case "large" | "small":
                paths.record_delivered_write(PEER, 1_448 if event == "large" else 600)
            case _:
                assert event == "wait"
    return [problem.kind for problem in paths.path_problems(now)]


TCP_BLOCKED = "datagram failure " * 3
UDP_BLOCKED = "probe frame " * 3
MTU_TOO_SMALL = "stall wait wait stall "


@pytest.mark.parametrize(
    ("events", "kinds"),
    [
        (TCP_BLOCKED, ["tcp-blocked"]),
        (UDP_BLOCKED, ["udp-blocked"]),
        (MTU_TOO_SMALL, ["mtu-too-small"]),
        (MTU_TOO_SMALL + "small frame datagram", ["mtu-too-small"]),
        pytest.param(TCP_BLOCKED + "frame", [], id="tcp-repaired"),
        pytest.param(UDP_BLOCKED + "datagram", [], id="udp-repaired"),
        pytest.param(MTU_TOO_SMALL + "large", [], id="mtu-repaired"),
        pytest.param(MTU_TOO_SMALL + "wait " * 61, [], id="expired"),
        pytest.param(TCP_BLOCKED + "probe " * 4, [], id="dies-while-tcp-is-blocked"),
        pytest.param(UDP_BLOCKED + "failure", [], id="dies-while-udp-is-blocked"),
        pytest.param("probe failure " * 20 + "datagram failure", [], id="udp-heals-first"),
        pytest.param("probe " * 20 + "frame frame frame frame", [], id="resumes-after-pause"),
        pytest.param("stall " + "same-stall " * 9, [], id="one-connection-stalls"),
        pytest.param("stall failure wait stall", [], id="two-partitions"),
    ],
)
def test_problem_needs_a_contrast_between_two_kinds_of_traffic(
    events: str, kinds: list[str]
) -> None:
    assert replay(events) == kinds


def test_timeouts_report_dropped_tcp_on_an_idle_link_within_ten_seconds() -> None:
    peer, paths = NodeId("n2"), ReachabilityDetector()
    paths.record_probe_sent(peer, Address("127.0.0.1:7402"))
    now = (
        KEEPALIVE["TCP_KEEPIDLE"] + KEEPALIVE["TCP_KEEPINTVL"] * KEEPALIVE["TCP_KEEPCNT"]
    ) * SECOND
    while (now := now + int(DIAL_TIMEOUT_S * SECOND)) <= 10 * SECOND:
        paths.record_datagram_and_get_address(peer)
        paths.record_tcp_failure(peer, "timeout", now)
        now += DIAL_AGAIN_US + CHECK_AGAIN_US
    assert [problem.kind for problem in paths.path_problems(10 * SECOND)] == ["tcp-blocked"]


def test_port_is_blocked_after_three_failed_checks_until_one_succeeds() -> None:
    paths = ReachabilityDetector()
    paths.record_probe_sent(PEER, ADDRESS)
    blocked = []
    for number, is_open in enumerate((False, False, False, True)):
        now = 2 * number * SECOND
        paths.record_port_check(PEER, now, is_open=is_open)
        blocked.append([problem.peer for problem in paths.blocked_ports(now)])
    assert blocked == [[], [], [PEER], []]
