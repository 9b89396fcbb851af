"""Reports the promotion of a mirror that lacked the older messages of its queue.

By default, RabbitMQ promotes such a mirror if the leader's broker crashes, and the former leader
discards its messages when it returns. The queue keeps no trace of that, so only a poll before and a
poll after the promotion reveal it. This module does no I/O.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final, NamedTuple

from cluster.config import SECOND, TimeUs
from cluster.observe.polling.diagnoses import Diagnosis
from cluster.observe.polling.grouping import sort_nodes
from cluster.util.grammar import joined
from cluster.values.observer.findings import Finding
from masterless.adapters.erlang.rabbitmq.cluster import BrokerCluster
from masterless.adapters.erlang.rabbitmq.evidence import format_replica_sets
from masterless.adapters.erlang.rabbitmq.state import ReplicaSet

REMINDER_US: Final = 3_600 * SECOND
"""Microseconds for which a loss is reported, and for which a missing queue is remembered."""

_QueueId = tuple[str, str]
"""The virtual host and the name of a queue."""


class _Sighting(NamedTuple):
    queue: ReplicaSet
    at: TimeUs


class PromotionTracker:
    """Remembers the queues that have unsynchronized mirrors."""

    def __init__(self) -> None:
        self._at_risk: dict[_QueueId, _Sighting] = {}
        self._promoted: dict[_QueueId, _Sighting] = {}

    def check(self, cluster: BrokerCluster, now: TimeUs) -> Iterator[Finding]:
        """Record the queues of one poll, and report all recent promotions as one finding."""
        self._at_risk, self._promoted = _recent(self._at_risk, now), _recent(self._promoted, now)
        for availability in cluster.queue_availability:
            queue = availability.replicas
            id_ = queue.virtual_host, queue.name
            earlier = self._at_risk.pop(id_, None)
            if earlier is not None and queue.leader in earlier.queue.unsynchronized:
                self._promoted[id_] = _Sighting(queue, now)
            if queue.unsynchronized:
                self._at_risk[id_] = _Sighting(queue, now)
        if self._promoted:
            yield _loss_finding(list(self._promoted.values()))


def _recent(sightings: dict[_QueueId, _Sighting], now: TimeUs) -> dict[_QueueId, _Sighting]:
    return {id_: each for id_, each in sightings.items() if now - each.at < REMINDER_US}


def _loss_finding(promotions: list[_Sighting]) -> Finding:
    """Describe the loss as possible, because a mirror can have synchronized between two polls."""
    queues = [each.queue for each in promotions]
    leaders = sort_nodes({queue.leader for queue in queues})
    steps = [
        "copy the former leader's data directory before you start that broker, because it then "
        "discards the messages",
        "publish the missing messages again",
    ]
    return Finding(
        "data-lost",
        f"Confirmed messages in {format_replica_sets(queues)} might have been lost",
        f"RabbitMQ promoted an unsynchronized mirror on {joined(leaders)}",
        leaders,
        since=min(each.at for each in promotions),
        short="Confirmed messages might have been lost",
        short_cause="an unsynchronized mirror was promoted",
        short_step="publish the missing messages again",
        subcode="rabbitmq-mirror-promoted",
    ).with_steps(steps)


DIAGNOSES: Final = (
    Diagnosis(
        "data-lost",
        ("rabbitmq-mirror-promoted",),
        "affected",
        "A mirror that lacked the older messages has become the leader of its queue. Only a "
        "dashboard or `--watch` can report this.",
    ),
)
