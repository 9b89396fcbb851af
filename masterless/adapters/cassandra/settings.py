"""Finds the settings that differ between nodes, but must be equal. This module does no I/O.

Gossip rejects a node with another `cluster_name` or partitioner, so such a node forms a separate
cluster. Nothing compares the settings below. They also differ during a planned change, so a
difference is only a notice, unless it gives the nodes different replicas for the same key.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Final

from msgspec.structs import replace

from cluster.observe.polling.diagnoses import Diagnosis
from cluster.observe.polling.grouping import group_pairs
from cluster.values.members import NodeId
from cluster.values.observer.findings import Finding
from masterless.adapters.cassandra.placement import compute_ring_layout
from masterless.adapters.cassandra.replies import EQUAL_SETTINGS, SNITCH
from masterless.adapters.cassandra.state import ClusterState, KeyspaceGroup
from masterless.adapters.equal_settings import SettingDifference, find_differences

SIMPLE_SNITCH: Final = "SimpleSnitch"
"""The snitch that ignores what its peers announce, and puts all nodes in one data centre and rack."""
_SNITCH_STEPS: Final = (
    f"give all nodes the same {SNITCH}, one at a time",
    "run nodetool repair --full on each node",
    "if a node's data centre or rack changes, add it again as a new node, because it refuses to start",
)


def parse_equal_settings(values: Mapping[str, str]) -> dict[str, str]:
    """Return the class that each setting names, without its package. Cassandra 5.0 appends
    `.class_name` to some of the settings' names.
    """
    classes: dict[str, str] = {}
    for name, default in EQUAL_SETTINGS.items():
        value = values.get(f"{name}.class_name", values.get(name))
        if value is not None:
            classes[name] = value.rpartition(".")[2] or default
    return classes


def check_settings(state: ClusterState) -> Iterator[Finding]:
    """Report each setting that differs between the running nodes."""
    settings = {name: report.topology.equal_settings for name, report in state.reports.items()}
    for difference in find_differences(settings):
        if difference.name == SNITCH:
            yield from _check_snitches(state, difference)
            continue
        step = f"unless you are changing it, set the same {difference.name} in each cassandra.yaml"
        yield _notice("A client's access depends on the node", difference, step)


def _check_snitches(state: ClusterState, difference: SettingDifference) -> Iterator[Finding]:
    misplaced = [group for group in state.groups if _depends_on_locations(state, group)]
    if misplaced and SIMPLE_SNITCH in difference.nodes_by_value:
        yield Finding(
            "owners-disagree",
            f"Requests for {misplaced[0].label} can reach the wrong replicas",
            f"{difference.describe()}, and {SIMPLE_SNITCH} ignores data centres and racks",
            difference.deviating_nodes,
            short_cause=f"{SNITCH} differs",
            short_step=f"give all nodes the same {SNITCH}",
            subcode="snitches-differ",
            rings=tuple(name for group in misplaced for name in group.names),
        ).with_steps(_SNITCH_STEPS)
        return
    # Data centres at different providers can have different snitches for good.
    snitches_by_dc = group_pairs(
        (state.owners[node].dc, (node, snitch))
        for snitch, nodes in difference.nodes_by_value.items()
        for node in nodes
        if node in state.owners
    )
    for snitches in snitches_by_dc.values():
        settings: dict[NodeId, dict[str, str]] = {n: {SNITCH: each} for n, each in snitches}
        for local in find_differences(settings):
            yield _notice("The nodes might disagree about locations", local, *_SNITCH_STEPS)


def _depends_on_locations(state: ClusterState, group: KeyspaceGroup) -> bool:
    """Return whether SimpleSnitch gives some range other replicas than the announced locations."""
    owners = tuple(replace(node, dc="datacenter1", rack="rack1") for node in state.owners.values())
    simple = compute_ring_layout(owners, group.factors)
    return [*map(set, simple.owners)] != [*map(set, group.layout.owners)]


def _notice(impact: str, difference: SettingDifference, *steps: str) -> Finding:
    return Finding(
        "setup-incomplete",
        impact,
        difference.describe(),
        difference.deviating_nodes,
        alarm=False,
        short_cause=f"{difference.name} differs",
        short_step=f"set the same {difference.name} on all nodes",
        subcode="settings-differ",
    ).with_steps(steps)


DIAGNOSES: Final = (
    Diagnosis(
        "owners-disagree",
        ("snitches-differ",),
        "affected",
        "Only some nodes use `SimpleSnitch`, so the nodes choose different replicas.",
    ),
    Diagnosis(
        "setup-incomplete",
        ("settings-differ",),
        "none",
        "The authenticator, the authorizer, or the snitch within a data centre differs between nodes.",
    ),
)
