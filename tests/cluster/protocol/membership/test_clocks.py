"""Tests of membership under clock skew. A node's epoch is a clock-based number that identifies its
current process. Peers accept an implausible epoch only after they receive it again.
"""

from __future__ import annotations

from msgspec.structs import replace

from cluster.config import DEMO, MS
from cluster.protocol.effects import Halt
from cluster.protocol.messages import Gossip, Packet
from cluster.values.members import MemberRecord, NodeId
from tests.cluster.protocol.membership.lone_node import ALIVE, Lone, member_record, packet
from tests.support.world import START

MONTH_MS = 30 * 86_400_000
AHEAD = START // MS + MONTH_MS


def says(sender: MemberRecord, *records: MemberRecord) -> Packet:
    """Return a gossip packet that carries the sender's name and epoch, and these membership
    updates.
    """
    return replace(packet(sender.name, Gossip(), *records), epoch=sender.epoch)


def test_node_whose_clock_is_a_month_ahead_joins_with_its_first_packet() -> None:
    one = Lone("n2")
    ahead = member_record("n3", epoch=AHEAD)
    one.hear(says(ahead, ahead))
    assert one.belief("n3") == ahead


def test_implausible_epoch_is_accepted_when_it_is_repeated() -> None:
    one = Lone("n2")
    ahead = member_record("n3", epoch=AHEAD)
    one.hear(packet("n2", Gossip(), ahead))
    assert one.node.members.state(NodeId("n3")) is None
    one.hear(packet("n2", Gossip(), member_record("n3", epoch=AHEAD + 1)))
    assert one.node.members.state(NodeId("n3")) is None, "damage does not repeat itself"
    one.hear(packet("n2", Gossip(), ahead))
    one.hear(packet("n2", Gossip(), ahead))
    assert one.belief("n3") == ahead


def test_node_halts_on_an_implausible_later_epoch_of_its_name_only_if_repeated() -> None:
    one = Lone("n2")
    later = member_record("n1", epoch=AHEAD)
    assert not any(isinstance(e, Halt) for e in one.hear(packet("n2", Gossip(), later)))
    ended = [e for e in one.hear(packet("n2", Gossip(), later)) if isinstance(e, Halt)]
    assert ended[0].failed
    assert ended[0].kind == "name-taken"
    assert ended[0].newer_epoch == AHEAD


def test_resumed_node_does_not_evict_a_member_based_on_stale_state() -> None:
    one = Lone("n2", "n3")
    one.hear(packet("n2", Gossip(), replace(member_record("n3"), state=type(ALIVE).DEAD)))
    evict_after = DEMO.membership.evict_after_us
    one.now += 8 * 3_600_000_000
    one.fire("evict", "n3", late_us=8 * 3_600_000_000 - evict_after)
    assert one.belief("n3").state.label == "dead"
    one.now += evict_after
    one.fire("evict", "n3")
    assert one.belief("n3").state.label == "removed"
