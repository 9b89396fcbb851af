"""Tests of the report that an unsynchronized mirror has become a queue's leader."""

import pytest

from cluster.facts.observer import EvidenceObserved
from cluster.observe.fold.observed import describe_observed_change
from cluster.observe.view.model import ObservedState
from masterless.adapters.erlang.health.checker import LASTS_US, ErlangHealthChecker
from masterless.adapters.erlang.rabbitmq.state import ReplicaSet
from masterless.adapters.erlang.replies import UnreachableNodes
from tests.masterless.adapters.erlang.rabbitmq.brokers import MQ1, MQ2, MQ3
from tests.masterless.adapters.erlang.rabbitmq.recorded import evidence_for, replay


def queue(leader, synchronized=(), unsynchronized=()):
    members = frozenset((leader, *synchronized))
    return ReplicaSet(
        "mirrored queue", members, leader, "", "/", "mail", unsynchronized=frozenset(unsynchronized)
    )


async def with_queues(*queues):
    return {
        name: state._replace(broker=state.broker._replace(replica_sets=frozenset(queues)))
        for name, state in (await replay("healthy")).items()
    }


@pytest.mark.parametrize(
    ("polls", "expected"),
    [
        ([[queue(MQ2)]], [(MQ2,)]),
        ([[], [queue(MQ2, [MQ1])]], [(MQ2,)]),
        ([[queue(MQ3, unsynchronized=[MQ2])]], []),
        ([[queue(MQ1, [MQ2, MQ3])], [queue(MQ2)]], []),
    ],
)
async def test_only_the_promotion_of_an_unsynchronized_mirror_is_a_loss(polls, expected):
    checker = ErlangHealthChecker()
    for number, queues in enumerate([[queue(MQ1, [MQ3], [MQ2])], *polls, polls[-1]]):
        states, now = await with_queues(*queues), 1 + number * LASTS_US
        findings, _ = checker.check(states, UnreachableNodes(), frozenset(), now)
    assert [each.nodes for each in findings if each.code == "data-lost"] == expected


@pytest.mark.parametrize(("after", "is_recovery"), [(queue(MQ1, [MQ2]), True), (queue(MQ2), False)])
async def test_promotion_is_not_logged_as_a_recovery(after, is_recovery):
    before = evidence_for(await with_queues(queue(MQ1, unsynchronized=[MQ2])))
    observation = EvidenceObserved(evidence_for(await with_queues(after)))
    line = describe_observed_change(ObservedState(evidence=before), observation)
    assert (line is not None) == is_recovery
