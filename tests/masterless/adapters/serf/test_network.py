"""Tests of the faults that only the logs and the addresses of Serf agents show."""

from __future__ import annotations

import pytest

from cluster.observe.polling.poll import PolledNode, PolledState
from cluster.values.members import MemberState
from masterless.adapters.serf.health import find_moved_agents, find_wildcard_agents
from masterless.adapters.serf.network import WarningLog, find_blocked_udp

NAMES = ("s1", "s2", "s3")
ROWS = {n: PolledNode(n, dict.fromkeys(NAMES, PolledState(MemberState.ALIVE))) for n in NAMES}
OLDER = "Was able to connect to {} but other probes failed, network may be misconfigured"
NEWER = "Was able to connect to {} over TCP but UDP probes failed, network may be misconfigured"


def replayed(text: str, peers_by_second: dict[int, str]) -> WarningLog:
    log = WarningLog()
    for second, peer in peers_by_second.items():
        log.feed(f"2020/01/01 09:00:{second} [WARN] memberlist: {text.format(peer)}", 0)
    log.feed("2020/01/01 09:00:50 [INFO] agent.ipc: Accepted client: 127.0.0.1:1", 0)
    return log


@pytest.mark.parametrize("text", [OLDER, NEWER], ids=["older", "newer"])
@pytest.mark.parametrize(
    ("warnings", "now_s", "blamed"),
    [
        ({47: "s1", 48: "s2", 49: "s1"}, 0, [("s3",)]),
        ({45: "s1", 47: "s1", 49: "s1"}, 0, [("s1", "s3")]),
        ({49: "s1"}, 0, []),
        ({37: "s1", 38: "s2", 39: "s1"}, 0, []),
        ({47: "s1", 48: "s2", 49: "s1"}, 10, []),
    ],
    ids=["host", "link", "one-lost-packet", "repaired-earlier", "repaired-since"],
)
def test_only_repeated_and_current_warnings_are_an_alarm(text, warnings, now_s, blamed) -> None:
    findings = find_blocked_udp({"s3": replayed(text, warnings)}, ROWS, now_s)
    assert [finding.nodes for finding in findings] == blamed


@pytest.mark.parametrize(("listed_at", "moved"), [("10.0.0.2:1", [("s2",)]), ("10.0.0.9:1", [])])
def test_agent_that_peers_list_at_another_address_is_named(listed_at, moved) -> None:
    rows = {
        "s1": PolledNode("s1", {"s2": PolledState(MemberState.DEAD, listed_at)}),
        "s2": PolledNode("s2", {"s2": PolledState(MemberState.ALIVE, "10.0.0.9:1")}),
    }
    assert [finding.nodes for finding in find_moved_agents(rows)] == moved


@pytest.mark.parametrize(
    ("address", "state", "unreached", "blamed"),
    [
        ("0.0.0.0:7946", MemberState.ALIVE, {"s1", "s2"}, [("s2",)]),
        ("[::]:7946", MemberState.DEAD, set(), [("s2",)]),
        ("0.0.0.0:7946", MemberState.ALIVE, set(), []),
        ("10.0.0.2:7946", MemberState.ALIVE, {"s1", "s2"}, []),
    ],
    ids=["only-tcp", "declared-dead", "same-host", "firewall"],
)
def test_wildcard_address_explains_lost_probes(address, state, unreached, blamed) -> None:
    rows = {"s1": PolledNode("s1", {"s2": PolledState(state, address)}), "s2": PolledNode("s2", {})}
    assert [finding.nodes for finding in find_wildcard_agents(rows, unreached)] == blamed
