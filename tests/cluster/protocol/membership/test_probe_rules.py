"""The rules of probes, suspicions and gossip (SWIM, sections 3.1 to 4.3; Lifeguard, section 4)."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from cluster.config import DEMO
from cluster.facts.node import SuspicionConfirmed, SuspicionRaised
from cluster.protocol.membership.gossip_queue import (
    RECORD_BYTES_MIN,
    SKIPPED_RECORDS_MAX,
    GossipQueue,
    max_encoded_size,
)
from cluster.protocol.membership.suspicion import REFUSAL_VALID_US
from cluster.protocol.messages import Ack, Gossip, Nack, Ping, PingReq
from cluster.values.members import NodeId
from tests.cluster.protocol.membership.lone_node import EPOCH, member_record
from tests.support.scripted import ALIVE, DEAD, STRANGER, SUSPECT, A, B, C, D, E, ScriptedNode

CONFIG = DEMO.membership


def probing(**settings) -> tuple[ScriptedNode, int]:
    """Return a node that has pinged B, and the number of that ping."""
    node = ScriptedNode(membership=settings)
    node.disconnect(B)
    return node, node.expect(Ping, B).number


def next_targets(node: ScriptedNode, count: int) -> list[NodeId]:
    targets = []
    for _ in range(count):
        node.fire("probe")
        (ping,) = node.messages(Ping)
        node.receive(ping.target, Ack(ping.number, ping.target))
        targets.append(ping.target)
    return sorted(targets)


def test_ping_for_another_node_is_not_acknowledged():
    node = ScriptedNode()
    node.receive(B, Ping(1, C))
    node.receive(B, Ping(2, A))
    assert node.expect(Ack, B).number == 2


def test_each_round_probes_every_live_or_suspected_member_once():
    node = ScriptedNode()
    for _ in range(5):
        node.mark(B, ALIVE)
    node.mark(C, SUSPECT)
    node.mark(D, DEAD)
    for _ in range(3):
        assert next_targets(node, 3) == [B, C, E]


def test_new_member_enters_the_current_round():
    node = ScriptedNode(members=(A, B, C, D))
    probed = next_targets(node, 1)
    node.mark(E, ALIVE)
    assert sorted(probed + next_targets(node, 3)) == [B, C, D, E]


def test_member_has_one_probe_at_a_time():
    node, _ = probing()
    node.disconnect(B)
    assert node.recipients(Ping) == []


def test_responses_about_another_target_do_not_count():
    node, number = probing()
    node.fire("ping", str(number))
    assert sorted(node.recipients(PingReq)) == [C, D, E]
    node.receive(C, Ack(number, C))
    node.receive(C, Nack(number, D))
    node.fire("probed", str(number))
    assert (node.members.state(B), node.members.health.score) == (SUSPECT, 3)


def test_probe_of_an_earlier_boot_raises_no_suspicion():
    node, number = probing()
    node.mark(B, ALIVE, epoch=EPOCH + 1)
    node.fire("probed", str(number))
    assert node.members.state(B) is ALIVE


@pytest.mark.parametrize("timer", ["ping", "probed"])
@pytest.mark.parametrize(("excess_us", "pinged"), [(0, []), (1, [B])])
def test_probe_is_repeated_only_if_this_node_was_paused(timer, excess_us, pinged):
    node, number = probing()
    node.fire(timer, str(number), late_us=CONFIG.stall_us + excess_us)
    assert node.recipients(Ping) == pinged


def test_paused_node_abandons_the_final_timer_of_its_probe():
    node, number = probing()
    node.fire("ping", str(number), late_us=CONFIG.stall_us + 1)
    assert node.recipients(Ping) == [B]
    assert ("probed", str(number)) not in node.timers


def test_every_other_member_is_asked_to_ping_a_silent_member():
    node, number = probing(indirect_probes=4)
    node.fire("ping", str(number))
    assert sorted(node.recipients(PingReq)) == [C, D, E]


def test_failed_probe_confirms_the_suspicion_of_another_member():
    node, number = probing()
    node.mark(B, SUSPECT, accuser=C)
    node.fire("probed", str(number))
    assert [fact.accuser for fact in node.facts(SuspicionConfirmed)] == [A]


def test_proxy_sends_no_nack_unless_it_is_requested():
    node = ScriptedNode()
    node.receive(B, PingReq(7, C, member_record(C).gossip))
    assert ("nack", str(node.expect(Ping, C).number)) not in node.timers


def test_proxy_forgets_its_oldest_ping_at_the_limit(monkeypatch):
    monkeypatch.setattr("cluster.protocol.membership.probe.PROXY_PINGS_MAX", 2)
    node = ScriptedNode()
    for requester in (B, D, STRANGER):
        node.receive(requester, PingReq(7, C, member_record(C).gossip, nack=True))
    for ping in node.messages(Ping):
        node.receive(C, Ack(ping.number, C))
    assert node.recipients(Ack) == [D]
    assert not any(timer[0] == "nack" for timer in node.timers)


def test_each_accuser_confirms_once_up_to_the_configured_number():
    node = ScriptedNode()
    for accuser in (C, C, "", D, D, E, STRANGER):
        node.mark(B, SUSPECT, incarnation=0, accuser=accuser)
    assert [fact.accuser for fact in node.facts(SuspicionConfirmed)] == [D, E]
    node.fire("gossip")
    assert member_record(B, SUSPECT, accuser=E) in node.sends(Gossip)[0].packet.records


def test_accusation_of_an_earlier_incarnation_confirms_nothing():
    node = ScriptedNode()
    node.mark(B, SUSPECT, incarnation=2, accuser=C)
    node.mark(B, SUSPECT, incarnation=1, accuser=D)
    assert node.facts(SuspicionConfirmed) == []


@pytest.mark.parametrize(
    ("members", "timeout_us"),
    [((A, B), CONFIG.suspicion_min_us), ((A, B, C), CONFIG.suspicion_max_us)],
)
def test_suspicion_waits_for_confirmations_only_if_a_member_could_confirm(members, timeout_us):
    node = ScriptedNode(members=members)
    node.mark(B, SUSPECT)
    assert node.timers["suspect", B] == node.now + timeout_us


@pytest.mark.parametrize(("excess_us", "evidence"), [(0, "refused"), (1, "silent")])
def test_refused_connection_is_evidence_for_a_limited_time(excess_us, evidence):
    node = ScriptedNode()
    node.disconnect(B, refused=True)
    node.now += REFUSAL_VALID_US + excess_us
    node.mark(B, SUSPECT)
    assert node.facts(SuspicionRaised)[0].evidence == evidence


@pytest.mark.parametrize(
    "sign_of_life",
    [
        pytest.param(lambda node: node.receive(B, Gossip()), id="packet"),
        pytest.param(lambda node: node.mark(B, ALIVE, epoch=EPOCH + 1), id="restart"),
    ],
)
def test_sign_of_life_voids_a_refused_connection(sign_of_life):
    node = ScriptedNode()
    node.disconnect(B, refused=True)
    sign_of_life(node)
    node.mark(B, SUSPECT)
    assert node.facts(SuspicionRaised)[0].evidence == "silent"


def test_refused_connection_shortens_a_running_suspicion_without_ending_it():
    node = ScriptedNode(membership={"crash_confirmed_us": 0})
    for accuser in (C, D):
        node.mark(B, SUSPECT, incarnation=0, accuser=accuser)
    node.disconnect(B, refused=True)
    assert node.timers["suspect", B] == node.now + CONFIG.crash_suspicion_us


def test_paused_node_extends_a_suspicion():
    node = ScriptedNode()
    node.mark(B, SUSPECT)
    node.fire("suspect", B, late_us=CONFIG.stall_us + 1)
    assert node.members.state(B) is SUSPECT
    node.fire("suspect", B, late_us=CONFIG.stall_us)
    assert node.members.state(B) is DEAD


def test_gossip_stops_when_each_update_has_been_sent_often_enough():
    node = ScriptedNode()
    for _ in range(3):
        node.fire("gossip")
    assert len(node.recipients(Gossip)) == CONFIG.retransmit_mult
    node.fire("probe")
    assert node.sends(Ping)[0].packet.records == ()


@pytest.mark.parametrize(
    ("large", "taken"), [(SKIPPED_RECORDS_MAX - 1, 1), (SKIPPED_RECORDS_MAX, 0)]
)
def test_packet_is_full_after_too_many_updates_did_not_fit(large, taken):
    queue = GossipQueue(1)
    for index in range(large):
        queue.add(member_record(f"n{index}", accuser=NodeId("x" * 64)))
    queue.add(member_record(B))
    assert len(queue.take_updates(max_encoded_size(member_record(B)), 5)) == taken


def test_ping_carries_the_suspicion_even_after_its_gossip_has_ended():
    node = ScriptedNode(members=(A, B))
    node.mark(B, SUSPECT)
    for _ in range(CONFIG.retransmit_mult):
        node.fire("gossip")
    node.fire("probe")
    assert node.sends(Ping)[0].packet.records == (node.members.records[B],)


@pytest.mark.parametrize(
    ("free_bytes", "taken"), [(RECORD_BYTES_MIN - 1, 0), (RECORD_BYTES_MIN, 1)]
)
def test_packet_with_less_than_the_minimum_of_free_space_is_full(free_bytes, taken):
    queue = GossipQueue(1)
    queue.add(replace(member_record(B), name="b", gossip="b:1", http_address="b:2"))
    assert len(queue.take_updates(free_bytes, 5)) == taken
