"""One test for each rule of `cluster.sim.stepping.gate`."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from cluster.config import DEMO, MS, RingConfig
from cluster.protocol.inputs import PacketReceived
from cluster.protocol.messages import (
    PROTOCOL,
    DeleteRequest,
    DrainAsk,
    GetRequest,
    LocalReadResponse,
    Packet,
    PutRequest,
    Relay,
    ReplicaRead,
    ReplicaValue,
    ReplicaWrite,
)
from cluster.protocol.records.versions import EMPTY
from cluster.sim.network import RESPONSE_TIMEOUT_US
from cluster.sim.simulator import World
from cluster.sim.stepping.gate import (
    NONE_WAITS,
    RULES_MAX,
    ClosedConnection,
    MessageGate,
    SentMessage,
    StepRefusedError,
)
from cluster.sim.stepping.steps import parse_step
from cluster.values.members import NodeId
from tests.support.scripted import NEW


class GatedNodes:
    """Three unconnected nodes behind a gate, which carries only the messages of the test."""

    def __init__(self) -> None:
        self.world = World(1, replace(DEMO, ring=RingConfig(partitions=1)))
        for name in ("n1", "n2", "n3"):
            self.world.start(name, ())
        self.gate = MessageGate(self.world)
        self.gate.start_intercepting()
        self.ended: list[object] = []
        self.gate.on_ended = self.ended.append

    def apply(self, *commands: str) -> None:
        for command in commands:
            self.gate.apply(parse_step(command))

    def send(self, sender="n1", receiver="n2", body=None, *, tcp=True) -> SentMessage:
        """Send a message (default: a read of `cat`), and let it arrive at the gate."""
        source, target = self.world.host(sender), self.world.host(receiver)
        body = body or ReplicaRead(1, 0, b"cat")
        packet = Packet(
            DEMO.cluster, source.name, source.node.epoch, 1, 0, False, body, protocol=PROTOCOL
        )
        event = PacketReceived(packet, source.address, 100)
        arrive = self.world.interceptor(target, target.boots, event, not tcp)
        message = self.gate.flights[-1]
        arrive()
        return message

    def hold(self, *route, **options) -> SentMessage:
        self.apply("hold * * *")
        return self.send(*route, **options)

    def wait(self, duration_us: int) -> None:
        self.world.run(self.world.now + duration_us)

    def closed(self) -> list[ClosedConnection]:
        return [event for event in self.ended if isinstance(event, ClosedConnection)]


@pytest.fixture
def nodes() -> GatedNodes:
    return GatedNodes()


def test_tcp_message_does_not_overtake_a_held_message(nodes):
    first, second = nodes.hold(), nodes.send()
    assert (first.fate, second.fate) == ("held", "waiting")
    with pytest.raises(StepRefusedError):
        nodes.apply("deliver n1 n2 read #2")
    nodes.apply("deliver")
    assert (nodes.ended, second.fate) == ([first, second], "delivered")


def test_held_message_blocks_only_its_own_direction_of_its_own_connection(nodes):
    nodes.hold()
    others = nodes.send("n2", "n1"), nodes.send("n1", "n3"), nodes.send(tcp=False)
    assert {message.fate for message in others} == {"delivered"}


def test_datagram_blocks_nothing_and_closes_nothing(nodes):
    nodes.hold(tcp=False)
    assert nodes.send().fate == nodes.send(tcp=False).fate == "delivered"
    nodes.wait(RESPONSE_TIMEOUT_US)
    nodes.apply("drop n1 n2 read")
    assert nodes.closed() == []


def test_drop_loses_both_directions_of_one_connection(nodes):
    messages = nodes.hold(), nodes.hold("n2", "n1"), nodes.hold("n1", "n3"), nodes.hold(tcp=False)
    nodes.world.pause("n2")
    nodes.apply("drop n1 n2 read")
    assert [message.fate for message in messages] == ["dropped", "lost", "held", "held"]
    assert nodes.closed() == [ClosedConnection(("n1", "n2"), False, ("n1",))]


def test_only_a_connection_that_stays_blocked_times_out(nodes):
    nodes.hold()
    nodes.hold("n1", "n3")
    nodes.apply("deliver n1 n3 read")
    nodes.wait(RESPONSE_TIMEOUT_US)
    assert nodes.closed() == [ClosedConnection(("n1", "n2"), True, ("n1", "n2"))]


@pytest.mark.parametrize("other", ["n3 n2 read", "n1 n3 read", "n1 n2 write", "n1 n2 read dog"])
def test_command_applies_once_to_the_next_message_that_matches_in_every_part(nodes, other):
    nodes.apply(f"hold {other}", "drop n1 n2 read cat")
    first, second = nodes.send(), nodes.send()
    assert (first.fate, first.ruled, second.fate) == ("dropped", True, "delivered")


def test_second_hold_applies_to_another_message(nodes):
    first, second = nodes.hold(), nodes.hold()
    assert (first.fate, second.fate, second.ruled) == ("held", "held", False)


def test_step_mode_stops_followed_messages_and_prefers_one_that_is_free(nodes):
    nodes.gate.stepping = True
    assert nodes.send().fate == "delivered"
    nodes.gate.on_sent = lambda message: setattr(message, "followed", True)
    messages = nodes.hold(), nodes.send(), nodes.send("n1", "n3")
    assert messages[2].fate == "waiting"
    nodes.apply("deliver")
    assert [message.fate for message in messages] == ["held", "waiting", "delivered"]


def test_response_has_the_key_of_a_recent_request(nodes, monkeypatch):
    monkeypatch.setattr("cluster.sim.stepping.gate.REQUESTS_MAX", 1)
    for body in (ReplicaRead(1, 0, b"cat"), ReplicaRead(2, 0, b"dog"), DrainAsk(2, ())):
        nodes.send(body=body)
    assert [nodes.send("n2", "n1", ReplicaValue(n, EMPTY)).key for n in (1, 2)] == [b"", b"dog"]


@pytest.mark.parametrize(("killed", "datagram_fate"), [("n1", "held"), ("n2", "lost")])
def test_exit_loses_a_blocked_connection_without_a_timeout(nodes, killed, datagram_fate):
    message, datagram = nodes.hold(), nodes.hold(tcp=False)
    nodes.world.kill(killed)
    nodes.wait(RESPONSE_TIMEOUT_US)
    assert (message.fate, datagram.fate, nodes.closed()) == ("lost", datagram_fate, [])


@pytest.mark.parametrize("restarted", ["n1", "n2"])
def test_message_of_an_earlier_process_blocks_nothing(nodes, restarted):
    old = nodes.hold()
    nodes.world.kill(restarted)
    nodes.world.start(restarted, ())
    assert nodes.send().fate == "delivered"
    nodes.gate.discard_undeliverable()
    assert old.fate == "lost"


def test_message_for_an_exited_process_is_lost_on_arrival(nodes):
    nodes.world.kill("n2")
    assert nodes.hold().fate == "lost"


def test_each_client_request_has_its_own_connection(nodes):
    responses = []
    nodes.apply("hold client n1 request")
    for _ in range(2):
        nodes.gate.send_request("n1", GetRequest(b"cat", here=True), responses.append)
    nodes.wait(100 * MS)
    nodes.apply("drop client n1 request")
    assert responses == [LocalReadResponse(EMPTY, ("n1",), 1, arrivals=()), None]


def test_client_of_an_exited_node_gets_no_reply(nodes):
    responses, write = [], PutRequest(b"cat", b"", w=1)
    request = nodes.gate.send_request("n1", write, responses.append)
    nodes.world.kill("n1")
    assert nodes.gate.send_request("n1", write, responses.append) is None
    nodes.wait(100 * MS)
    assert (request.reply, responses) == (None, [None, None])


@pytest.mark.parametrize("command", ["deliver", "drop n1 n2 read #2"])
def test_delivery_or_a_position_needs_a_waiting_message(nodes, command):
    with pytest.raises(StepRefusedError, match=NONE_WAITS):
        nodes.apply(command)


def test_number_of_waiting_commands_is_bounded(nodes):
    nodes.apply(*["drop n1 n2 read"] * RULES_MAX)
    with pytest.raises(StepRefusedError):
        nodes.apply("drop n1 n2 read")


@pytest.mark.parametrize(
    ("kind", "body", "label"),
    [
        ("write", ReplicaWrite(1, 0, b"cat", NEW, NodeId("n3")), "hint new for n3"),
        ("forward", Relay(1, GetRequest(b"cat")), "forward: get cat"),
        ("forward", Relay(1, DeleteRequest(b"cat")), "forward: delete cat"),
        ("request", GetRequest(b"cat"), "get cat"),
        ("request", DeleteRequest(b"cat"), "delete cat"),
    ],
)
def test_wording_of_labels(kind, body, label):
    assert SentMessage("n1", "n2", kind, body, True, lambda: None).label == label


@pytest.mark.parametrize("reason", ["timeout", "closed"])
def test_both_nodes_notice_the_end_of_a_connection(nodes, reason, monkeypatch):
    noticed = {}
    monkeypatch.setattr(
        World,
        "notify_link_closed",
        lambda _, host, event: noticed.update({host.name: event.reason}),
    )
    nodes.hold()
    if reason == "timeout":
        nodes.wait(RESPONSE_TIMEOUT_US)
    else:
        nodes.apply("drop n1 n2 read")
    assert noticed == {"n1": reason, "n2": "closed"}


def test_command_that_names_a_message_takes_the_oldest_even_if_it_is_blocked(nodes):
    nodes.hold(body=DrainAsk(1, ()))
    nodes.apply("hold n1 n3 read")
    blocked, free = nodes.send(), nodes.send("n1", "n3")
    nodes.apply("drop n1 * read")
    assert (blocked.fate, free.fate) == ("dropped", "held")
