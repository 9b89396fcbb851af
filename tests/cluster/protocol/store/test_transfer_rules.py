"""The rules of partition transfers (`cluster.protocol.store.transfer`, `progress` and `sender`)."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from cluster.config import DEMO, SECOND
from cluster.facts.node import (
    PartitionFilled,
    RingChanged,
    TransferCancelled,
    TransferFinished,
    TransferProgressed,
    TransfersQueued,
    TransferStalled,
    TransferStarted,
    TransferWaited,
)
from cluster.protocol.inputs import TimerFired, TransferCommand
from cluster.protocol.messages import (
    Compound,
    DrainAnswer,
    DrainAsk,
    Fetch,
    FetchPage,
    PushPull,
    ReplicaWrite,
)
from cluster.values.members import NodeId
from cluster.values.snapshot import TransferRow
from tests.cluster.protocol.membership.lone_node import EPOCH, member_record
from tests.support.scripted import (
    ALIVE,
    DEAD,
    KEY,
    KEY2,
    KEY3,
    MEMBERS,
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

RETRY_US = DEMO.data.transfer_retry_us


def new_owner(members=MEMBERS, **limits: int) -> ScriptedNode:
    """Return D, which has replaced A as an owner and has requested a page from B."""
    node = ScriptedNode(D, members, data={"transfer_bytes_per_s": 0, **limits})
    node.mark(A, REMOVED)
    node.update_ring()
    return node


def send_page(node: ScriptedNode, source: NodeId, *keys: bytes, **fields) -> Fetch:
    """Respond to the pending request, by default with the last page of a complete replica."""
    fetch = node.expect(Fetch, source)
    page = FetchPage(fetch.number, 0, tuple((key, OLD) for key in keys), True, True)
    node.receive(source, replace(page, **fields))
    return fetch


def fetch_page(node: ScriptedNode, requester: NodeId = B, **fields) -> FetchPage:
    node.receive(requester, replace(Fetch(7, 0, node.core.placement.ring.digest, b""), **fields))
    return node.expect(FetchPage, requester)


def status(node: ScriptedNode) -> TransferRow:
    (row,) = node.core.transfers.status_rows()
    return row


def test_partition_is_readable_after_two_complete_replicas_are_durable():
    node = new_owner()
    send_page(node, B, KEY)
    with node.slow_disk():
        send_page(node, C, KEY2)
        assert not node.core.transfers.is_complete()
    assert node.core.transfers.is_complete()
    assert [(fact.source, fact.keys) for fact in node.facts(TransferFinished)] == [(B, 1), (C, 1)]
    assert node.disk.meta("filling/0") is None, "a single page needs no saved progress"


def test_source_that_was_incomplete_for_any_page_does_not_count_even_after_a_restart():
    node = new_owner()
    send_page(node, B, KEY, last=False, complete=False)
    assert send_page(node, B, KEY2).after == KEY
    assert status(node).merged == ()
    node.restart()
    assert status(node).merged == ()


def test_restart_keeps_the_finished_sources_and_the_position():
    node = new_owner()
    send_page(node, B, KEY, last=False)
    send_page(node, B)
    node.restart()
    send_page(node, C, KEY2, last=False)
    node.restart()
    assert send_page(node, C).after == KEY2
    assert (node.core.transfers.is_complete(), node.disk.meta("filling/0")) == (True, b"")


def test_progress_is_not_resumed_after_the_node_has_lost_and_regained_the_partition():
    node = new_owner()
    send_page(node, B, KEY, last=False)
    send_page(node, B)
    node.mark(A, ALIVE, epoch=EPOCH + 1)
    node.disk.full = True  # The disk rejects the deletion of the progress.
    node.update_ring()
    assert node.core.transfers.status_rows() == (), "B now receives writes that D doesn't"
    node.disk.full = False
    node.mark(A, REMOVED)
    node.update_ring()
    node.restart()
    assert status(node).merged == ()


def test_incomplete_source_is_read_from_its_first_key_after_a_restart():
    node = new_owner()
    send_page(node, B, KEY, last=False, complete=False)
    send_page(node, B, KEY2, complete=False)
    node.restart()
    assert send_page(node, B, KEY, KEY2).after == b""
    assert status(node).merged == (B,)


def test_transfer_from_enough_complete_replicas_proves_a_doubtful_partition():
    node = new_owner()
    node.core.transfers.unproven.add(0)
    send_page(node, B, KEY)
    send_page(node, C, KEY)
    assert node.core.transfers.is_complete()


def test_without_complete_replicas_every_owner_and_live_member_is_read():
    node = new_owner()
    node.mark(E, ALIVE, draining=True)
    node.sends(Fetch)
    node.update_ring()
    for source in (B, C, E):
        send_page(node, source, complete=False)
    assert node.facts(PartitionFilled) == [PartitionFilled(0, 0)]


def test_blocked_transfer_backs_off_and_asks_only_for_a_complete_replica():
    node = new_owner((A, B, C, D))
    node.mark(C, DEAD)
    assert not send_page(node, B, complete=False).only_if_complete
    for periods in (1, 2):
        assert node.facts(TransferWaited) == []
        for _ in range(periods):
            assert node.recipients(Fetch) == []
            node.fire("transfers")
        assert send_page(node, B, complete=False).only_if_complete
    assert (status(node).state, C in node.facts(TransferWaited)[0].waiting_on) == ("waiting", True)
    assert len(node.facts(TransferStarted)) == len(node.facts(TransferFinished)) == 1
    node.now += 3 * RETRY_US
    node.fire("transfers")
    send_page(node, B, KEY, last=False)
    assert (status(node).state, status(node).waiting_on) == ("running", "")


def owner_with_a_late_page() -> tuple[ScriptedNode, FetchPage]:
    """Return a node whose request to B has just timed out, and B's response."""
    node = new_owner(transfer_timeout_us=2 * RETRY_US)
    number = node.expect(Fetch, B).number
    node.fire("transfers")
    assert node.recipients(Fetch) == []
    node.fire("transfers")
    return node, FetchPage(number, 0, ((KEY, OLD),), True, True)


def test_silent_source_is_replaced_and_cannot_respond_for_its_replacement():
    node, page = owner_with_a_late_page()
    node.receive(B, replace(page, number=node.expect(Fetch, C).number))
    assert status(node).merged == ()


def test_late_page_counts_once_it_is_on_disk():
    node, page = owner_with_a_late_page()
    with node.slow_disk():
        node.receive(B, page)
        node.receive(B, page)
        assert status(node).merged == ()
    assert (status(node).merged, status(node).keys) == ((B,), 1)


def test_late_page_does_not_displace_a_source_that_has_responded():
    node, page = owner_with_a_late_page()
    send_page(node, C, KEY, last=False)
    node.receive(B, page)
    assert (status(node).source, status(node).merged) == (C, ())


def test_late_page_that_withholds_its_data_does_not_displace_the_current_source():
    node = new_owner((A, B, C, D), transfer_timeout_us=RETRY_US)
    node.mark(C, DEAD)
    send_page(node, B, KEY, complete=False)
    node.fire("transfers")
    repeated = node.expect(Fetch, B)
    assert repeated.only_if_complete
    node.mark(C, ALIVE)
    node.fire("transfers")
    current = node.expect(Fetch, C)
    node.receive(B, FetchPage(repeated.number, 0, (), last=True, complete=False))
    node.receive(C, FetchPage(current.number, 0, ((KEY2, OLD),), last=True, complete=True))
    assert (status(node).merged, node.stored(KEY2)) == ((C,), OLD)


def test_late_page_of_an_earlier_ring_is_ignored():
    node, page = owner_with_a_late_page()
    node.mark(E, REMOVED)
    node.update_ring()
    node.receive(B, page)
    assert status(node).merged == ()


def test_timeout_of_a_live_source_doubles_up_to_its_limit():
    node = ScriptedNode(members=(A, B), data={"transfer_timeout_us": RETRY_US})
    node.mark(A, REMOVED)
    requested = []
    for period in range(50):
        if node.messages(Fetch):
            requested.append(period)
        node.fire("transfers")
    assert requested == [0, 1, 3, 7, 15, 31, 47]


def test_page_that_has_arrived_survives_a_slow_commit_and_a_lost_connection():
    node = new_owner(transfer_timeout_us=RETRY_US)
    with node.slow_disk():
        send_page(node, B, KEY)
        node.fire("transfers")
        node.disconnect(B)
    assert (node.facts(TransferStalled), status(node).merged) == ([], (B,))


def test_lost_connection_frees_the_slot_of_its_transfer_at_once():
    limits = {"transfer_bytes_per_s": 0, "transfers_parallel": 1}
    node = ScriptedNode(D, ring={"partitions": 16}, data=limits)
    node.mark(A, REMOVED)
    node.update_ring()
    stalled = node.sends(Fetch)[-1]
    node.disconnect(stalled.to)
    (fetch,) = node.messages(Fetch)
    assert fetch.partition != stalled.packet.body.partition


def test_only_the_connection_to_the_source_stalls_a_transfer():
    node = new_owner()
    node.expect(Fetch, B)
    node.disconnect(C)
    assert node.facts(TransferStalled) == []
    node.disconnect(B)
    assert (status(node).state, status(node).merged) == ("queued", ())
    node.fire("transfers")
    assert node.recipients(Fetch) == [C]


@pytest.mark.parametrize(("refused", "full"), [("another ring", False), ("", True)])
def test_rejected_or_unstored_page_is_requested_again_later(refused, full):
    node = new_owner()
    node.disk.full = full
    send_page(node, B, KEY, refused=refused)
    assert node.recipients(Fetch) == []
    node.fire("transfers")
    assert node.expect(Fetch, B).after == b""


def test_number_of_running_transfers_is_limited():
    node = ScriptedNode(members=(A, B), ring={"partitions": 4}, data={"transfers_parallel": 2})
    node.mark(A, REMOVED)
    assert [fetch.partition for fetch in node.messages(Fetch)] == [0, 1]


@pytest.mark.parametrize("last", [True, False])
def test_next_page_waits_for_the_rate_limit(last):
    node = new_owner(transfer_bytes_per_s=6)
    send_page(node, B, KEY, last=last)  # The key and its value have six bytes.
    assert (node.recipients(Fetch), node.timers["transfers",]) == ([], node.now + SECOND + 1)
    node.fire("transfers")
    assert (len(node.recipients(Fetch)), node.facts(TransferStalled)) == (1, [])


def test_progress_is_reported_at_a_limited_rate_with_an_estimate():
    node = new_owner(transfer_told_us=SECOND)
    assert status(node).eta_us is None
    node.now += SECOND
    for key in (KEY, KEY2):
        send_page(node, B, key, last=False, total=3)
    assert [(fact.rate, fact.eta_us) for fact in node.facts(TransferProgressed)] == [
        (6, 2 * SECOND)
    ]


def test_cancellation_is_reported_once_and_ends_with_the_ownership():
    node = new_owner()
    for act in ("resume", "cancel", "cancel"):
        node.ask(TransferCommand(0, act))
    assert (node.replies[0].error, len(node.facts(TransferCancelled))) == ("no such transfer", 1)
    assert status(node).state == "cancelled"
    for state in (ALIVE, REMOVED):
        node.mark(A, state)
        node.update_ring()
    assert (status(node).state, node.replies[1:]) == ("running", [None, None])


def test_cancellation_that_is_not_durable_is_an_error():
    node = new_owner()
    node.disk.full = True
    node.ask(TransferCommand(0, "cancel"))
    assert node.reply().error == "not stored"


def fetching_from_drainer() -> ScriptedNode:
    node = ScriptedNode()
    node.mark(E, ALIVE, draining=True)
    node.update_ring()
    node.receive(E, DrainAsk(7, (0, 1)))
    return node


def test_readable_partition_fetches_a_draining_member_again_only_after_it_has_rejoined():
    node = fetching_from_drainer()
    node.ask(TransferCommand(0, "cancel"))
    assert node.reply().error == "no such transfer"
    send_page(node, E, KEY, complete=False)
    node.receive(E, DrainAsk(8, (0,)))
    assert (node.core.transfers.status_rows(), node.facts(PartitionFilled)) == ((), [])
    for draining in (False, True):
        node.mark(E, ALIVE, draining=draining)
        node.update_ring()
    node.receive(E, DrainAsk(9, (0,)))
    assert [answer.must_fetch for answer in node.messages(DrainAnswer)] == [(0, 1), (), (0,)]


def test_dead_draining_member_is_not_awaited():
    node = fetching_from_drainer()
    node.mark(E, DEAD)
    node.disconnect(E)
    node.fire("transfers")
    assert node.core.transfers.status_rows() == ()


def test_draining_member_is_fetched_in_addition_to_the_complete_replicas():
    node = new_owner()
    send_page(node, B)
    node.mark(A, ALIVE, draining=True)
    node.receive(A, DrainAsk(7, (0,)))
    send_page(node, C)
    assert not node.core.transfers.is_complete()
    send_page(node, A)
    assert node.core.transfers.is_complete()


@pytest.mark.parametrize(("name", "draining"), [(D, True), (A, False)])
def test_only_an_owner_fetches_and_only_from_outside_the_ring(name, draining):
    node = ScriptedNode(name)
    node.mark(E, ALIVE, draining=draining)
    node.update_ring()
    node.receive(E, DrainAsk(7, (0,)))
    assert node.recipients(Fetch) == []


def test_source_sends_pages_in_order_and_marks_the_last():
    node = ScriptedNode(data={"transfer_page_bytes": 1})
    node.store(OLD, KEY, KEY2)
    pages = [fetch_page(node, after=after, only_if_complete=True) for after in (b"", KEY, KEY2)]
    assert [list(dict(page.records)) for page in pages] == [[KEY], [KEY2], []]
    assert [page.last for page in pages] == [False, True, True]


def test_source_serves_only_members_with_the_same_ring():
    node = ScriptedNode()
    node.receive(STRANGER, Fetch(7, 0, node.core.placement.ring.digest, b""))
    assert fetch_page(node, digest="other").refused


def test_incomplete_source_sends_its_records_only_on_request():
    node = new_owner()
    node.store(OLD)
    assert (fetch_page(node).records, fetch_page(node).complete) == (((KEY, OLD),), False)
    assert fetch_page(node, only_if_complete=True).records == ()


def test_former_owner_is_not_complete_for_a_successor_that_had_a_gap_or_lost_its_disk():
    node = ScriptedNode(E)
    for state in (REMOVED, ALIVE):
        node.mark(A, state)
        node.update_ring()
    node.mark(B, ALIVE, epoch=EPOCH + 1, disk=EPOCH + 1)
    node.mark(C, ALIVE, disk=EPOCH)
    assert [fetch_page(node, name).complete for name in (A, B, C)] == [False, False, True]


@pytest.mark.parametrize(("kind", "gained"), [("masterless", 1), ("failover", 0)])
def test_ring_change_is_announced_once_with_the_partitions_to_transfer(kind, gained):
    node = ScriptedNode(architecture={"kind": kind, "founders": (A,)})
    for draining in (True, False, False):
        node.members.set_draining(draining=draining)
        node.handle(TimerFired(("ring",), node.now))
    assert [(fact.gained, fact.lost) for fact in node.facts(RingChanged)] == [(0, 1), (gained, 0)]


def test_joining_node_finishes_no_transfer_before_it_has_found_a_member():
    node = ScriptedNode(members=(A,))
    node.restart(joins=True)
    node.handle(TimerFired(("ring",), node.now))
    assert (node.core.transfers.receiving, node.core.transfers.filled_ring()) == ({0}, "")
    node.receive(B, PushPull((member_record(B),), answer=True))
    node.update_ring()
    send_page(node, B)
    assert node.core.transfers.filled_ring() == node.core.placement.ring.digest


def test_only_worker_starts_its_transfers_although_its_ring_stays_the_same():
    node = ScriptedNode(B, (B,), architecture={"kind": "primary", "founders": (A,)})
    node.restart(joins=True)
    node.mark(A, ALIVE)
    node.update_ring()
    assert (node.recipients(Fetch), node.core.placement.ring.members) == ([A], (B,))


def test_ring_change_keeps_the_progress_of_a_transfer_but_not_the_request_of_a_drain():
    node, helper = new_owner(), fetching_from_drainer()
    send_page(node, B)
    send_page(node, C, KEY, last=False)
    node.facts(TransfersQueued)
    for each, removed in ((node, E), (helper, D)):
        each.mark(removed, REMOVED)
        each.update_ring()
    assert (node.expect(Fetch, C, C).after, node.facts(TransfersQueued)) == (KEY, [])
    assert helper.core.transfers.status_rows() == ()


@pytest.mark.parametrize("stored", [(), (KEY2, KEY3)])
def test_pages_have_every_key_after_a_write_in_the_same_input(stored: tuple[bytes, ...]):
    """A `Compound` stands for the postponed messages of a restarted peer, which share one input."""
    node = ScriptedNode()
    whole_page = version(1, bytes(node.config.data.transfer_page_bytes))
    for key in stored:
        node.receive(B, ReplicaWrite(0, 0, key, whole_page))
    fetch = Fetch(7, 0, node.core.placement.ring.digest, b"")
    node.receive(B, Compound((ReplicaWrite(0, 0, KEY, OLD), fetch)))
    page = node.expect(FetchPage, B)
    sent = [key for key, _ in page.records]
    while not page.last:
        page = fetch_page(node, after=sent[-1])
        sent += [key for key, _ in page.records]
    assert sent == [KEY, *stored]


def test_former_owner_is_not_complete_for_a_process_that_gossip_has_not_described():
    node = ScriptedNode(E)
    node.receive(B, Fetch(7, 0, node.core.placement.ring.digest, b""), epoch=EPOCH + 1)
    assert not node.expect(FetchPage, B).complete


def test_blocked_transfer_reads_a_member_outside_the_ring_once_per_attempt():
    node = new_owner((A, B, C, D))
    node.mark(C, DEAD)
    node.mark(E, ALIVE, draining=True)
    for source in (B, E):
        send_page(node, source, complete=False)
    assert (status(node).state, node.recipients(Fetch)) == ("waiting", [])
