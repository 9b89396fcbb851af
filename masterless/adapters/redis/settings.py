"""Finds the settings that differ between Redis nodes, but must be equal. This module does no I/O.

Redis doesn't compare them. They also differ during a planned change, so a difference is a notice.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from typing import Final

from cluster.observe.polling.diagnoses import Diagnosis
from cluster.observe.polling.grouping import group_pairs
from cluster.values.members import NodeId
from cluster.values.observer.findings import Finding
from masterless.adapters.equal_settings import SettingDifference, find_differences
from masterless.adapters.redis.client import RedisServer
from masterless.adapters.redis.elections import NODE_TIMEOUT
from masterless.adapters.redis.health.extensions import EXTENSION_MISSING
from masterless.adapters.redis.replies import MODULES
from masterless.adapters.redis.versions import product_and_version

_IMPACTS: Final = {
    NODE_TIMEOUT: "The nodes detect a failure at different times",
    "cluster-require-full-coverage": "Only some nodes will keep serving if a shard fails",
    "cluster-allow-reads-when-down": "Only some nodes will serve reads if the cluster is down",
    MODULES: "Only some nodes can run a module's commands and load its data",
}
"""The effect of a difference in each setting."""


def _find_module_differences(servers: Mapping[NodeId, RedisServer]) -> Iterator[SettingDifference]:
    """Compare the modules between equal versions. `INFO` also lists a version's built-in modules."""
    by_version = group_pairs(
        (product_and_version(server.info), (node, {MODULES: server.info[MODULES]}))
        for node, server in servers.items()
        if MODULES in server.info
    )
    for modules in by_version.values():
        yield from find_differences(dict(modules))


def check_settings(
    servers: Mapping[NodeId, RedisServer], findings: Collection[Finding]
) -> Iterator[Finding]:
    """Report each setting that differs, unless one of `findings` already describes it."""
    settings = {
        node: {name: value for name, value in server.cluster_settings.items() if name in _IMPACTS}
        for node, server in servers.items()
    }
    differences = list(find_differences(settings))
    if not any(finding.subcode == EXTENSION_MISSING for finding in findings):
        differences += _find_module_differences(servers)
    for difference in differences:
        name, usual = difference.name, next(iter(difference.nodes_by_value))
        step = f"set {name} to {usual} on all nodes, with CONFIG SET and in each configuration file"
        if name == MODULES:
            step = "give all nodes of this version the same loadmodule lines"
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
