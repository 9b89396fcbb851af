"""Checks the versions of Erlang/OTP and RabbitMQ that the nodes run."""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from cluster.observe.polling.checks import check_versions
from cluster.values.members import NodeId
from cluster.values.observer.findings import Finding
from masterless.adapters.erlang.node_details import NodeResponses
from masterless.adapters.erlang.rabbitmq.reader import RELEASES


def version_notices(nodes: Mapping[NodeId, NodeResponses]) -> Iterator[Finding]:
    """Yield notices if the nodes run different versions, or an untested version of RabbitMQ.

    Brokers are compared by their version of RabbitMQ. Without brokers, the OTP releases are compared.
    """
    brokers: dict[NodeId, str] = {}
    for name, node in nodes.items():
        if node.broker is not None and node.broker.version:
            brokers[name] = node.broker.version
    if brokers:
        software = {name: f"RabbitMQ {version}" for name, version in brokers.items()}
    else:
        software = {name: f"OTP {node.release}" for name, node in nodes.items() if node.release}
    for candidate in check_versions(software):
        yield candidate.finding
    yield from RELEASES.check_untested(brokers.values())
