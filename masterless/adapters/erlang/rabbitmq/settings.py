"""Compares the settings that must be equal on all brokers. This module does no I/O."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from cluster.observe.polling.diagnoses import Diagnosis
from cluster.values.members import NodeId
from cluster.values.observer.findings import Finding
from masterless.adapters.equal_settings import find_differences
from masterless.adapters.erlang.rabbitmq.cluster import BrokerCluster

_PARTITION_HANDLING: Final = "cluster_partition_handling"


def check_partition_handling(cluster: BrokerCluster) -> Iterator[Finding]:
    """Compare the brokers that use Mnesia. The setting has no effect with Khepri."""
    settings: dict[NodeId, dict[str, str]] = {}
    for name in cluster.serving:
        broker = cluster.brokers[name]
        if broker.store == "mnesia":
            value = broker.partition_handling
            if broker.preferred_nodes:
                value += f" of {' and '.join(sorted(broker.preferred_nodes))}"
            settings[name] = {_PARTITION_HANDLING: value}
    for difference in find_differences(settings):
        yield Finding(
            "views-differ",
            "Both sides of a network split might keep running",
            difference.describe(),
            difference.deviating_nodes,
            alarm=False,
            next_step="configure the same value on all brokers",
            short=f"{_PARTITION_HANDLING} differs",
            subcode="rabbitmq-partition-handling-differs",
        )


DIAGNOSES: Final = (
    Diagnosis(
        "views-differ",
        ("rabbitmq-partition-handling-differs",),
        "none",
        "`cluster_partition_handling` differs between brokers that use Mnesia.",
    ),
)
