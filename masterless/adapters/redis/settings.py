"""Finds the settings that differ between Redis nodes, but must be equal. This module does no I/O.

Redis doesn't compare them. They also differ during a planned change, so a difference is a notice.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from typing import Final

from cluster.observe.polling.diagnoses import Diagnosis
from cluster.values.members import NodeId
from cluster.values.observer.findings import Finding
from masterless.adapters.equal_settings import find_differences
from masterless.adapters.redis.client import RedisServer
from masterless.adapters.redis.elections import NODE_TIMEOUT
from masterless.adapters.redis.health.extensions import EXTENSION_MISSING
from masterless.adapters.redis.replies import MODULES

_IMPACTS: Final = {
    NODE_TIMEOUT: "The nodes detect a failure at different times",
    "cluster-require-full-coverage": "Only some nodes will keep serving if a shard fails",
    "cluster-allow-reads-when-down": "Only some nodes will serve reads if the cluster is down",
    MODULES: "Only some nodes can run a module's commands and load its data",
}
"""The effect of a difference in each setting."""


def check_settings(
    servers: Mapping[NodeId, RedisServer], findings: Collection[Finding]
) -> Iterator[Finding]:
    """Report each setting that differs, unless one of `findings` already describes it."""
    compared = set(_IMPACTS)
    if any(finding.subcode == EXTENSION_MISSING for finding in findings):
        compared.remove(MODULES)
    settings: dict[NodeId, dict[str, str]] = {}
    for node, server in servers.items():
        values = {MODULES: server.info.get(MODULES), **server.cluster_settings}
        settings[node] = {
            name: value for name in compared if (value := values.get(name)) is not None
        }
    for difference in find_differences(settings):
        name, usual = difference.name, next(iter(difference.nodes_by_value))
        step = f"set {name} to {usual} on all nodes, with CONFIG SET and in each configuration file"
        if name == MODULES:
            step = "give all nodes the same loadmodule lines"
        yield Finding(
            "setup-incomplete",
            _IMPACTS[name],
            difference.describe(),
            difference.deviating_nodes,
            alarm=False,
            next_step=f"unless you are changing it, {step}",
            short_cause=f"{name} differs",
            short_step=f"set the same {name} on all nodes",
            subcode="settings-differ",
        )


DIAGNOSES: Final = (
    Diagnosis(
        "setup-incomplete",
        ("settings-differ",),
        "none",
        "The node timeout, the behaviour during an outage, or the modules differ between nodes.",
    ),
)
