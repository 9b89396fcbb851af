"""Tests of the rules for admitting a new process that uses a known data directory."""

from __future__ import annotations

from itertools import product

import pytest
from msgspec.structs import replace

from cluster.protocol.inputs import ForgetCommand
from cluster.protocol.membership.move_phases import (
    ASKING_PHASES,
    REJECTED_PHASES,
    TRANSITIONS,
    Event,
    Phase,
)
from cluster.protocol.membership.moves import PINGS_PER_CHECK, POSTPONED_MAX, move_token
from cluster.protocol.messages import Ack, Gossip, Ping, PushPull, ReplicaRead, ReplicaValue
from cluster.values.members import MemberState
from tests.support.scripted import EPOCH, KEY, A, B, C, ScriptedNode, member_record

NEW = member_record(B, epoch=EPOCH + 1)
"""A new process of B that advertises the known address."""


def node_that_checks_new_process() -> tuple[ScriptedNode, int]:
    """Return a node that withholds `NEW`, and the number of its ping."""
    node = ScriptedNode()
    node.receive(B, PushPull((NEW,), False), epoch=NEW.epoch)
    assert node.members.records[B].epoch == EPOCH
    return node, node.expect(Ping, B).number


def pass_check(node: ScriptedNode, ping_number: int) -> None:
    node.receive(B, Ack(ping_number, B), epoch=NEW.epoch)
    node.receive(B, PushPull((NEW,), True), epoch=NEW.epoch)
    assert node.members.records[B] == NEW


def test_response_names_the_process_that_its_counts_concern():
    node = ScriptedNode()
    node.receive(B, PushPull((NEW,), False), epoch=NEW.epoch)
    assert node.expect(PushPull, B).concerns == move_token(NEW)


@pytest.mark.parametrize("field", ["known_commits", "earlier_commits"])
@pytest.mark.parametrize(
    ("process", "halts"),
    [("own", ["older-copy"]), ("unnamed", []), ("later boot", []), ("peer", [])],
)
def test_node_obeys_only_its_own_rejection(field, process, halts):
    node = ScriptedNode()
    node.restart(commits=4)
    own = node.members.own_record
    concerns = {
        "own": move_token(own),
        "unnamed": "",
        "later boot": move_token(replace(own, epoch=own.epoch + 1)),
        "peer": move_token(replace(own, name=C)),
    }[process]
    node.receive(B, PushPull((), True, concerns=concerns, **{field: 5}))
    assert node.halts == halts


def test_restart_needs_no_check_after_the_address_has_refused_a_connection():
    node = ScriptedNode()
    node.disconnect(B, refused=True)
    node.receive(B, PushPull((NEW,), False), epoch=NEW.epoch)
    assert node.members.records[B] == NEW


@pytest.mark.parametrize(("is_for_check", "is_rejected"), [(True, True), (False, False)])
def test_only_an_ack_of_the_check_proves_that_the_original_runs(is_for_check, is_rejected):
    node, number = node_that_checks_new_process()
    node.receive(B, Ack(number if is_for_check else 7, B))
    assert (move_token(NEW) in [each.at for each in node.messages(PushPull)]) == is_rejected


def test_lost_pings_are_repeated_before_the_process_is_challenged():
    node, number = node_that_checks_new_process()
    for _ in range(PINGS_PER_CHECK - 1):
        node.fire("move", B)
        assert node.expect(Ping, B).number == number
    assert all(each.answer for each in node.messages(PushPull))
    node.fire("move", B)
    assert [each.answer for each in node.messages(PushPull)][-2:] == [True, False]


def test_messages_of_a_withheld_process_wait_for_its_admission():
    node, number = node_that_checks_new_process()
    for request in range(1, POSTPONED_MAX + 2):
        node.receive(B, ReplicaRead(request, 0, KEY), epoch=NEW.epoch)
    assert node.messages(ReplicaValue) == []
    pass_check(node, number)
    # The first postponed message was the push/pull that started the check.
    assert [each.number for each in node.messages(ReplicaValue)] == [*range(1, POSTPONED_MAX)]


def test_node_learns_of_its_removal_from_a_process_that_it_admits_later():
    node, number = node_that_checks_new_process()
    removals = []
    node.members.on_removed = lambda: removals.append(A)
    removed = replace(node.members.own_record, state=MemberState.REMOVED, accuser=B)
    node.receive(B, PushPull((NEW, removed), True), epoch=NEW.epoch)
    assert removals == []
    pass_check(node, number)
    assert removals == [A]


def test_later_packet_without_doubts_does_not_spare_a_process_its_proof_of_address():
    node, empty = ScriptedNode(), replace(NEW, disk=NEW.epoch)
    node.receive(B, PushPull((empty,), False, is_address_indirect=True), epoch=NEW.epoch)
    node.receive(B, Gossip(), records=(empty,), epoch=NEW.epoch)
    assert node.members.records[B].epoch == EPOCH


def test_process_is_not_admitted_if_its_disk_is_forgotten_during_its_check():
    node, number = node_that_checks_new_process()
    node.mark(B, MemberState.DEAD)
    node.ask(ForgetCommand((B,)))
    node.receive(B, Ack(number, B), epoch=NEW.epoch)
    assert not any(each.admits for each in node.messages(PushPull))


@pytest.mark.slow
def test_every_series_of_events_follows_the_rules_of_the_check():
    """Only a response to a challenge passes, and a response of the original revokes the challenge."""
    for events in product(Event, repeat=6):
        phase, is_asking, result = Phase.UNCHECKED, False, ""
        for event in events:
            phase = TRANSITIONS[phase].get(event, phase)
            if result == "passed" or (result, event) == ("challenged", Event.PROCESS_RESPONDED):
                is_asking, result = False, "passed"
            elif event is Event.ORIGINAL_RESPONDED:
                is_asking, result = False, "rejected"
            elif event is Event.ADDRESS_CLEARED and is_asking:
                is_asking, result = False, "challenged"
            elif event is not Event.PROCESS_RESPONDED:
                is_asking = event is Event.CLAIMED
            actual = phase in ASKING_PHASES, phase in REJECTED_PHASES, phase is Phase.PASSED
            assert actual == (is_asking, result == "rejected", result == "passed"), events
