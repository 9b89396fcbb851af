"""Tests of the export to ShiViz: the two-line log format and its vector clocks."""

from __future__ import annotations

import json
import re

import pytest

from cluster.analysis.exports import PARSER, format_shiviz_log
from cluster.config import DEMO
from cluster.facts.envelope import Fact, Payload
from cluster.facts.node import MessageReceived, MessageSent, NodeStopped
from cluster.protocol.messages import PutRequest
from cluster.values.members import NodeId
from tests.support.message_data import extract_data
from tests.support.world import World

Clock = dict[str, int]


def fact(node: str, seq: int, at: int, payload: Payload) -> Fact:
    return Fact(NodeId(node), 1, seq, at, at, payload)


def sent(number: int, to: str, **more: str) -> MessageSent:
    return MessageSent(number, NodeId(to), "ping", 0, **more)


def received(sender: str, number: int) -> MessageReceived:
    return MessageReceived(NodeId(sender), 1, number, "ping")


def parsed(log: str) -> list[tuple[str, Clock, str]]:
    """Parse a log as ShiViz does, with the regular expression on its first line."""
    pattern, empty, rest = log.split("\n", 2)
    assert empty == ""
    found = re.findall(pattern.replace("?<", "?P<"), rest)
    assert len(found) * 2 == rest.count("\n")
    return [(host, json.loads(clock), event) for host, clock, event in found]


def parse_events(log: str) -> list[tuple[str, Clock, str]]:
    """Parse a log, and reduce each event's text to its message number and node names."""
    return [(host, clock, " ".join(extract_data(event))) for host, clock, event in parsed(log)]


def below(a: Clock, b: Clock) -> bool:
    return a != b and all(count <= b.get(host, 0) for host, count in a.items())


def test_message_orders_only_its_send_and_receive_events() -> None:
    log = format_shiviz_log(
        [
            fact("n1", 1, 10, sent(1, "n2")),
            fact("n3", 1, 11, sent(1, "n1")),
            fact("n2", 1, 12, received("n1", 1)),
            fact("n2", 2, 13, sent(7, "n3")),
            fact("n3", 2, 14, received("n2", 7)),
        ]
    )
    assert log.startswith(PARSER + "\n\n")
    assert parse_events(log) == [
        ("n1", {"n1": 1}, "1 n2"),
        ("n3", {"n3": 1}, "1 n1"),
        ("n2", {"n1": 1, "n2": 1}, "1 n1"),
        ("n2", {"n1": 1, "n2": 2}, "7 n3"),
        ("n3", {"n1": 1, "n2": 2, "n3": 2}, "7 n2"),
    ]


def test_clock_skew_does_not_change_the_causal_order() -> None:
    log = format_shiviz_log(
        [fact("n2", 1, 5, received("n1", 1)), fact("n1", 1, 900, sent(1, "n2"))]
    )
    assert [host for host, _, _ in parsed(log)] == ["n1", "n2"]


def test_receive_without_a_known_send_is_a_local_event() -> None:
    log = format_shiviz_log([fact("n2", 1, 5, received("n1", 1))])
    assert parse_events(log) == [("n2", {"n2": 1}, "1 n1")]


def test_contradictory_facts_are_still_exported() -> None:
    """According to the events, each of two nodes received the other's message before it sent its
    own. That is impossible, but the export must still succeed.
    """
    facts = [
        fact("n1", 1, 1, received("n2", 1)),
        fact("n1", 2, 2, sent(1, "n2")),
        fact("n2", 1, 1, received("n1", 1)),
        fact("n2", 2, 2, sent(1, "n1")),
    ]
    assert len(parsed(format_shiviz_log(facts))) == 4


def test_internal_events_are_exported_on_request() -> None:
    facts = [fact("n1", 1, 1, NodeStopped("two\nlines"))]
    assert format_shiviz_log(facts) == PARSER + "\n\n"
    ((host, clock, event),) = parsed(format_shiviz_log(facts, messages_only=False))
    assert (host, clock) == ("n1", {"n1": 1})
    assert event.startswith("node.stop ")


def test_duplicate_fact_is_exported_once() -> None:
    one = fact("n1", 1, 1, sent(1, "n2", key="k", about="n3"))
    assert parse_events(format_shiviz_log([one, one])) == [("n1", {"n1": 1}, "1 n2 n3")]


@pytest.mark.slow
def test_simulated_trace_has_gapless_clocks_and_sends_precede_receives() -> None:
    world = World(4, seed=5, config=DEMO)
    world.until(world.agreed, 5, "a ring")
    for i in range(10):
        world.call("n1", PutRequest(b"key%d" % i, b"v"))
    world.kill("n3")
    world.run(2)
    events = parsed(format_shiviz_log(world.facts))
    assert len(events) > 300
    ((_, _, sample),) = parsed(format_shiviz_log([fact("n1", 1, 1, sent(1, "n2"))]))
    send_verb = sample.split()[0]
    counts: Clock = {}
    sends: dict[tuple[str, str], Clock] = {}
    joined = 0
    for host, clock, event in events:
        counts[host] = counts.get(host, 0) + 1
        assert clock[host] == counts[host]
        words = event.split()
        if words[0] == send_verb:
            sends[host, words[2]] = clock
        elif (before := sends.get((words[-1], words[2]))) is not None:
            joined += 1
            assert below(before, clock)
    assert joined > 100


def test_wording_of_events() -> None:
    facts = [
        fact("n1", 1, 1, sent(1, "n2")),
        fact("n2", 1, 2, received("n1", 1)),
        fact("n2", 2, 3, sent(2, "n1", key="k", about="n3")),
    ]
    assert [event for _, _, event in parsed(format_shiviz_log(facts))] == [
        "sends ping 1 to n2",
        "receives ping 1 from n1",
        "sends ping 2 to n1 of k about n3",
    ]
