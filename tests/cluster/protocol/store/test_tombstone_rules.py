"""One test for each rule of `cluster.protocol.store.tombstones`."""

from __future__ import annotations

import pytest
from msgspec.structs import asdict, replace

from cluster.config import DEMO, LESSON, SECOND
from cluster.facts.node import ReapingWaited
from cluster.protocol.messages import (
    GetRequest,
    PutRequest,
    ReapAnswer,
    ReapAsk,
    ReapCommit,
    ReplicaWrite,
)
from cluster.protocol.records.receipts import derive_write_id, issue_receipt
from cluster.protocol.records.versions import EMPTY
from cluster.sim.simulator import START
from tests.support.scripted import (
    ALIVE,
    DEAD,
    DELETED,
    KEY,
    KEY2,
    KEYS,
    LEFT,
    MEMBERS,
    NEW,
    OLD,
    REMOVED,
    STRANGER,
    A,
    B,
    C,
    D,
    E,
    ScriptedNode,
    version,
)

OWNERS = (A, B, C)
ROWS = ((KEY, DELETED),)
PROPOSAL = ReapAsk(7, 0, OWNERS, ROWS)
GRACE_US = DEMO.reap.tombstone_grace_us


def with_tombstones(*keys: bytes, **limits: int) -> ScriptedNode:
    """Return the first of three owners, whose tombstones are old enough to be removed."""
    node = ScriptedNode(members=OWNERS, reap=limits)
    node.store(DELETED, *keys)
    node.now = START + GRACE_US
    return node


def propose(node: ScriptedNode) -> ReapAsk:
    node.fire("reap")
    return node.expect(ReapAsk, B, C)


def vote(node: ScriptedNode, proposal: ReapAsk = PROPOSAL) -> ReapAnswer:
    node.receive(B, proposal)
    return node.expect(ReapAnswer, B)


@pytest.mark.parametrize(("name", "kept"), [(A, DELETED), (E, EMPTY)])
def test_owner_without_the_record_stores_the_tombstone_until_the_commit(name, kept):
    node = ScriptedNode(name)
    assert vote(node, ReapAsk(7, 0, MEMBERS, ROWS)).agreed == (0,)
    assert node.stored() == kept
    node.receive(B, ReapCommit(0, ROWS))
    assert node.stored() == EMPTY


@pytest.mark.parametrize(("name", "periods"), [(A, 1), (B, 2), (E, 4)])
def test_owners_propose_in_order_one_grace_period_apart(name, periods):
    node = ScriptedNode(name)
    node.store(DELETED)
    node.now = START + periods * GRACE_US - node.config.reap.period_us
    node.fire("reap")
    assert node.recipients(ReapAsk) == []
    node.fire("reap")
    assert {name, *node.recipients(ReapAsk)} == set(MEMBERS)


def test_key_with_a_live_sibling_is_not_proposed():
    node = with_tombstones(KEY, KEY2)
    node.store(version(1, b"concurrent", "other"), KEY2)
    assert propose(node).rows == ROWS


@pytest.mark.parametrize("limit", [{"batch": 1}, {"scan_bytes": 1}])
def test_proposal_is_bounded(limit):
    assert propose(with_tombstones(*KEYS, **limit)).rows == ROWS


def test_scan_that_reaches_its_limit_continues_in_the_next_period():
    node = with_tombstones(KEY2, scan_bytes=1)
    node.store(OLD)
    node.fire("reap")
    assert node.recipients(ReapAsk) == []
    assert propose(node).rows == ((KEY2, DELETED),)


def test_partition_without_tombstones_is_not_scanned_again_until_a_delete(monkeypatch):
    node = ScriptedNode(members=OWNERS)
    node.store(OLD)
    node.fire("reap")
    node.store(NEW)
    with monkeypatch.context() as patch:
        patch.setattr(node.disk, "scan", lambda *_: pytest.fail("the partition was scanned"))
        node.fire("reap")
    node.store(DELETED)
    node.now += GRACE_US
    assert propose(node).rows == ROWS


def test_only_tombstones_that_every_member_confirmed_are_removed():
    node = with_tombstones(KEY, KEY2)
    number = propose(node).number
    for sender, answered in ((B, number), (B, number), (C, number - 1)):
        node.receive(sender, ReapAnswer(answered, (0, 1), ()))
    assert node.recipients(ReapCommit) == []
    node.receive(C, ReapAnswer(number, (0,), ()))
    assert node.expect(ReapCommit, B, C).rows == ROWS
    assert (node.stored(KEY), node.stored(KEY2)) == (EMPTY, DELETED)


def test_silent_member_blocks_the_round_until_its_timeout_and_is_named():
    node = with_tombstones()
    node.receive(B, ReapAnswer(propose(node).number, (0,), ()))
    node.fire("reap")
    assert node.recipients(ReapAsk) == []
    assert propose(node).rows == ROWS
    assert C in node.facts(ReapingWaited)[0].waiting_on


@pytest.mark.parametrize("state", [DEAD, REMOVED, LEFT])
def test_absent_member_that_may_have_data_prevents_a_proposal_and_is_reported_once(state):
    node = with_tombstones()
    node.mark(C, state)
    node.fire("reap")
    node.fire("reap")
    assert (node.recipients(ReapAsk), len(node.facts(ReapingWaited))) == ([], 1)


@pytest.mark.parametrize(("state", "asked"), [(ALIVE, [B, C]), (LEFT, [B])])
def test_drained_member_is_asked_until_it_has_left(state, asked):
    node = with_tombstones()
    node.mark(C, state, draining=True)
    node.fire("reap")
    assert node.recipients(ReapAsk) == asked


def test_member_with_another_version_ends_the_round_and_receives_the_tombstone():
    node = with_tombstones()
    number = propose(node).number
    node.receive(B, ReapAnswer(number, (), (0, 1)))
    node.receive(C, ReapAnswer(number, (0,), ()))
    assert node.expect(ReplicaWrite, B).versions == DELETED
    assert node.recipients(ReapCommit) == []


def test_member_confirms_the_same_versions_or_no_record():
    node = with_tombstones()
    node.store(OLD, KEY2)
    proposal = replace(PROPOSAL, rows=tuple((key, DELETED) for key in KEYS))
    assert vote(node, proposal) == ReapAnswer(7, (0, 2), (1,))


@pytest.mark.parametrize(
    "obstacle",
    [
        pytest.param(lambda node: node.store(DELETED, hint_for=C), id="hint"),
        pytest.param(lambda node: node.ask(GetRequest(KEY)), id="open-operation"),
        pytest.param(lambda node: node.mark(D, DEAD), id="unlisted-member"),
        pytest.param(lambda node: node.core.reaped_keys.put(0, KEY2, OLD), id="full-list"),
    ],
)
def test_member_does_not_confirm_while_an_old_version_could_return(obstacle):
    node = with_tombstones(seals_max=1)
    obstacle(node)
    assert vote(node).agreed == ()


def test_confirmation_that_is_not_durable_is_not_sent():
    node = with_tombstones()
    node.disk.full = True
    node.receive(B, PROPOSAL)
    assert node.recipients(ReapAnswer) == []


@pytest.mark.parametrize(
    ("sender", "partition", "rows"), [(STRANGER, 0, ROWS), (B, 1, ROWS), (B, 0, ROWS * 2)]
)
def test_invalid_proposal_or_commit_is_ignored(sender, partition, rows):
    node = with_tombstones(batch=1)
    vote(node)
    node.receive(sender, ReapAsk(8, partition, OWNERS, rows))
    node.receive(sender, ReapCommit(partition, rows))
    assert (node.recipients(ReapAnswer), node.stored()) == ([], DELETED)


def test_tombstone_that_got_a_hint_after_the_confirmation_stays():
    node = with_tombstones()
    vote(node)
    node.store(DELETED, hint_for=C)
    node.receive(B, ReapCommit(0, ROWS))
    assert node.stored() == DELETED


def test_late_write_is_filtered_across_a_restart_for_one_grace_period():
    node = with_tombstones(batch=1)
    vote(node)
    expiry = node.now + GRACE_US
    node.receive(B, ReapCommit(0, ROWS))
    node.restart()
    node.fire("reap")
    node.store(OLD)
    assert node.stored() == EMPTY
    node.now = expiry
    node.fire("reap")
    assert node.core.reaped_keys.last_versions(0, KEY) == EMPTY


def test_lesson_reaps_sooner_but_rejects_a_late_write_for_as_long():
    node = with_tombstones(KEY, **asdict(LESSON.reap))
    node.now = START + 9 * SECOND - LESSON.reap.period_us
    number = propose(node).number
    for sender in (B, C):
        node.receive(sender, ReapAnswer(number, (0,), ()))
    node.now += GRACE_US - 2 * LESSON.reap.period_us
    node.fire("reap")
    node.store(OLD)
    assert node.stored() == EMPTY


def test_new_record_of_a_reaped_key_supersedes_the_deleted_versions():
    node = with_tombstones()
    vote(node)
    node.receive(B, ReapCommit(0, ROWS))
    node.ask(PutRequest(KEY, b"again"))
    node.store(OLD)
    assert [sibling.value for sibling in node.stored().siblings] == [b"again"]


def test_reaped_key_keeps_only_the_receipts_of_repeated_writes():
    reaped = ScriptedNode().core.reaped_keys
    single = issue_receipt((), derive_write_id(1), ("writer", 1), START)
    repeated = issue_receipt((), derive_write_id(2).for_retry(1), ("writer", 2), START)
    reaped.put(0, KEY, replace(DELETED, receipts=(single, repeated)))
    assert reaped.last_versions(0, KEY).receipts == (repeated,)


def test_confirmation_of_a_failed_round_does_not_erase_the_close_of_a_room():
    closed = replace(DELETED, siblings=(replace(DELETED.siblings[0], content_type="closed-room"),))
    node = ScriptedNode(E)
    assert vote(node, ReapAsk(7, 0, MEMBERS, ((KEY, closed),))).agreed == (0,)
    node.store(OLD)
    assert node.stored() == EMPTY
    node.store(version(1, b"a checkpoint of an instance that has missed the close", "other"))
    assert closed.siblings[0] in node.stored().siblings


def stored_commit_counts(node: ScriptedNode) -> list[int]:
    """Restart a node from its original disk, and return the counts that it knows of B and C."""
    node.restart(is_original=True)
    return [node.members.disks.highest_commit_count(node.members.records[n]) for n in (B, C)]


def test_proposer_stores_the_commit_counts_of_the_confirmations():
    node = with_tombstones()
    node.members.disks.commits = 30
    number = propose(node).number
    node.receive(B, ReapAnswer(number, (0,), (), commits=10))
    node.receive(C, ReapAnswer(number, (0,), (), commits=20))
    assert node.expect(ReapCommit, B, C).commits == 30
    assert stored_commit_counts(node) == [10, 20]


def test_member_reports_its_commit_count_and_stores_that_of_the_proposer():
    node = with_tombstones()
    node.members.disks.commits = 30
    assert vote(node).commits == 30
    node.receive(B, ReapCommit(0, ROWS, commits=10))
    assert stored_commit_counts(node) == [10, 0]


def test_tombstones_stay_while_the_old_disk_of_a_member_would_be_accepted():
    node = with_tombstones()
    later = node.members.records[C].epoch + 1
    node.mark(C, ALIVE, epoch=later, disk=later)
    node.fire("reap")
    assert node.recipients(ReapAsk) == []
    assert C in node.facts(ReapingWaited)[0].waiting_on
    assert vote(node).agreed == ()

    node.members.replaced.mark_recovered(C)
    assert vote(node).agreed == (0,)


def test_removal_waits_for_a_process_whose_commit_count_cannot_be_stored():
    node = with_tombstones()
    number, unknown = propose(node).number, node.members.records[C].epoch + 1
    node.receive(B, ReapAnswer(number, (0,), (), commits=5))
    node.receive(C, ReapAnswer(number, (0,), (), commits=5), epoch=unknown)
    node.receive(C, ReapCommit(0, ROWS, commits=5), epoch=unknown)
    assert node.stored() == DELETED


def test_node_that_has_left_proposes_no_removal():
    node = with_tombstones()
    node.members.set_draining(draining=True)
    node.members.roster.put(replace(node.members.own_record, state=LEFT))
    node.now += 4 * GRACE_US
    node.fire("reap")
    assert node.recipients(ReapAsk) == []
