"""Checks the schema, the token maps, hints and ownership. This module does no I/O."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from typing import Final

from cluster.observe.polling.diagnoses import Diagnosis
from cluster.observe.polling.findings import CandidateFinding
from cluster.observe.polling.grouping import group_pairs, sort_nodes
from cluster.observe.rings.ring_ranges import ownership_fractions
from cluster.util.grammar import counted, joined, with_verb
from cluster.util.percentages import format_percent
from cluster.util.quantities import duration
from cluster.values.members import NodeId
from cluster.values.observer.findings import Finding
from masterless.adapters.cassandra import streams
from masterless.adapters.cassandra.placement import ANY_DC, TokenOwner
from masterless.adapters.cassandra.replies import to_epoch_us
from masterless.adapters.cassandra.state import ClusterState

CONVERGES_US: Final = 3_500_000
"""Microseconds that a change of the schema or the ring may take to reach all nodes."""
HINTS_OLD_US: Final = 600_000_000
"""Age in microseconds at which undelivered hints are reported."""
HINT_FILES_MANY: Final = 8
"""Number of hint files for one target that is reported at any age. A file holds 128 MiB by default."""
UNEVEN_RATIO: Final = 1.5
"""The ratio of the largest to the smallest share in a data centre at which ownership is uneven."""


def check_health(state: ClusterState) -> Iterator[CandidateFinding]:
    for finding in (*_check_token_maps(state), *_check_schema(state)):
        yield CandidateFinding(finding, CONVERGES_US)
    findings = (
        *_check_nodes_of_other_clusters(state), *_check_hint_storage(state), *_check_hint_backlog(state),
        *streams.check_streams(state), *_check_system_auth_replicas(state), *_check_ownership_balance(state),
    )  # fmt: skip
    yield from map(CandidateFinding, findings)


def _check_nodes_of_other_clusters(state: ClusterState) -> Iterator[Finding]:
    """Report listed nodes of other clusters. Correcting only their seeds would merge the rings, and
    requests would then go to replicas that don't have the data.
    """
    for names in state.other_clusters:
        steps = [
            "check the listed addresses",
            "compare cluster_name and the seeds in cassandra.yaml; don't only correct the seeds, "
            "because the rings would merge without their data",
            "to move a node, first export its data",
            "after the export, empty the node's data directories",
            "start the emptied node with seeds that don't include itself",
        ]
        yield Finding(
            "unconnected", f"{with_verb(names, 'forms', 'form')} a separate cluster",
            f"it has no member in common with that of {joined(sort_nodes(state.members))}", names,
            short_cause="no member is in both", short_step="compare cluster_name and the seeds",
            subcode="separate-cluster",
        ).with_steps(steps)  # fmt: skip


def _check_system_auth_replicas(state: ClusterState) -> Iterator[Finding]:
    for group in state.groups:
        replicas = sum(factor for _, factor in group.factors)
        if group.is_system_auth and state.levels_to_check(group)[0].needed == replicas < min(
            3, len(state.owners)
        ):
            steps = [
                "raise its replication factor by one at a time",
                "after each increase, run nodetool repair --full system_auth on every node",
            ]
            yield Finding(
                "no-failure-margin", "Logins fail if one node stops",
                f"system_auth has {counted(replicas, 'replica')}", alarm=False, rings=group.names,
                short_step="raise the replication factor of system_auth", subcode="login-replicas",
            ).with_steps(steps)  # fmt: skip


def _check_token_maps(state: ClusterState) -> Iterator[Finding]:
    common: tuple[TokenOwner, ...] = tuple(state.owners.values())
    others = [name for name, report in state.compared.items() if report.topology.owners != common]
    if others:
        listed = {node for name in others for node in state.reports[name].topology.owners}
        disputed = sort_nodes({node.name for node in listed.symmetric_difference(common)})
        steps = [
            "compare nodetool ring on the nodes",
            *_restart_advice(state, others, "if the difference persists"),
        ]
        yield Finding(
            "owners-disagree", "Requests can reach the wrong replicas",
            f"{with_verb(others, 'has', 'have')} other tokens for {joined(disputed)} than the other nodes",
            tuple(others), subcode="token-maps-differ", link="ring",
            short_step="compare nodetool ring on the nodes",
        ).with_steps(steps)  # fmt: skip


def _restart_advice(state: ClusterState, names: Sequence[NodeId], condition: str) -> list[str]:
    drain = f"run nodetool drain on {names[0]}"
    steps = [f"{condition}, {drain}"]
    if any(state.views):
        steps = [f"{condition}, wait until all nodes are up", f"{condition} after that, {drain}"]
    steps.append(f"after the drain, restart {names[0]}")
    if others := names[1:]:
        steps.append(f"when it is up, do the same for {joined([*others])}, one node at a time")
    return steps


def _check_schema(state: ClusterState) -> Iterator[Finding]:
    live = sort_nodes(state.owners.keys() - state.down)
    versions = group_pairs(
        (row.schema, n) for n in live if (row := state.gossip.get(n)) and row.schema
    )
    if len(versions) < 2:
        return
    groups = sorted(versions.items(), key=lambda entry: -len(entry[1]))
    others = sort_nodes([name for _, names in groups[1:] for name in names])
    cause = ", ".join(f"{with_verb(n, 'has', 'have')} schema {v[:8]}" for v, n in groups[:3])
    if any(state.views):
        short_step = "first bring all nodes up"
        steps = [f"{short_step}; nodes that see each other exchange their schemas"]
    else:
        short_step = f"drain and restart {joined(others, 1)}{' in turn' * (len(others) > 1)}"
        steps = _restart_advice(state, others, "if this persists")
    yield Finding(
        "views-differ", "Queries on changed tables can fail", cause, others,
        short_cause="the nodes disagree about the schema", subcode="schema-differs",
        short_step=short_step,
    ).with_steps(steps)  # fmt: skip


def exceeded_hint_windows_us(state: ClusterState) -> dict[NodeId, int]:
    """Return the members that have been down for so long that a node no longer stores hints for
    them. The result maps each member to the hint window in microseconds.
    """
    expired: dict[NodeId, int] = {}
    for report in state.reports.values():
        window_us = report.topology.hint_window_us
        for name in report.down_peers.intersection(state.owners) if window_us else ():
            hints = report.hints.get(name)
            starts = (report.verdicts[name].since, to_epoch_us(hints.oldest) if hints else 0)
            if any(start and state.at - start > window_us for start in starts):
                expired[name] = window_us
    return expired


def _check_hint_storage(state: ClusterState) -> Iterator[Finding]:
    if expired := exceeded_hint_windows_us(state):
        names = sort_nodes(expired)
        subject = f"{names[0]} has" if len(names) == 1 else "those nodes have"
        yield Finding(
            "copies-missing", f"Hints for {joined(names)} are no longer stored",
            f"{subject} been down for longer than max_hint_window ({duration(min(expired.values()))})",
            names, next_step=_repair_advice(state, names),
            short_step=f"repair {joined(names, 2)} after the outage", subcode="hint-window-passed",
        )  # fmt: skip
    disabled: dict[tuple[str, ...], list[NodeId]] = {}
    """The nodes that store no hints, by the affected data centres. An empty key means all."""
    for name, report in state.reports.items():
        if not report.topology.stores_hints:
            disabled.setdefault((), []).append(name)
        elif report.topology.unhinted_dcs:
            disabled.setdefault(report.topology.unhinted_dcs, []).append(name)
    for dcs, names in disabled.items():
        down = sort_nodes(
            [n for n in state.down.intersection(state.owners) if not dcs or state.owners[n].dc in dcs]
        )  # fmt: skip
        commands = [f"nodetool enablehintsfordc {dc}" for dc in dcs] or ["nodetool enablehandoff"]
        step = f"run {' and '.join(commands)} on {joined(names)}"
        scope = f" for {joined([*map(NodeId, dcs)])}" if dcs else ""
        yield Finding(
            "copies-missing" if down else "hints-waiting",
            f"{with_verb(names, 'stores', 'store')} no hints{scope}", "hinted handoff is disabled",
            tuple(names), alarm=bool(down), subcode="handoff-disabled",
            first_step=step, short_step=f"enable hints on {joined(names, 2)}",
        ).with_steps([step, _repair_advice(state, down)] if down else [step])  # fmt: skip


def _repair_advice(state: ClusterState, names: Sequence[NodeId]) -> str:
    nodes = [state.replacement_of(name) or name for name in names]
    return f"when {with_verb(nodes, 'is', 'are')} up, run nodetool repair --full there"


def _check_hint_backlog(state: ClusterState) -> Iterator[Finding]:
    targets = {name for report in state.reports.values() for name in report.hints}
    for target in sort_nodes(targets & state.members):
        rows = {n: r.hints[target] for n, r in state.reports.items() if target in r.hints}
        files = sum(row.files for row in rows.values())
        age_us = state.at - min(to_epoch_us(row.oldest) for row in rows.values())
        if age_us < HINTS_OLD_US and max(row.files for row in rows.values()) < HINT_FILES_MANY:
            continue
        holders = tuple(rows)
        if any(target in report.down_peers for report in state.reports.values()):
            impact = f"Hints for {target} are piling up"
            short_step = f"bring {target} back"
            if state.replacement_of(target):
                short_step = f"wait for the replacement of {target}"
            steps = [short_step, f"watch the disk space of {joined(holders)}"]
        else:
            impact = f"Hints for {target} are not delivered yet"
            short_step = f"run nodetool resumehandoff on {joined(holders, 1)}"
            steps = [f"if the number doesn't fall, run nodetool resumehandoff on {joined(holders)}"]
        yield Finding(
            "copies-missing", impact,
            f"{with_verb(holders, 'holds', 'hold')} {counted(files, 'hint file')}, the oldest for {duration(max(0, age_us))}",
            (target, *holders), short_step=short_step, subcode="hints-pile-up",
        ).with_steps(steps)  # fmt: skip


def _check_ownership_balance(state: ClusterState) -> Iterator[Finding]:
    """Report the ring with the most uneven ownership. Nodes are compared only within a data centre,
    because their shares depend on the data centre's replication factor.
    """
    worst: tuple[float, Finding] | None = None
    for group in state.groups:
        owned = ownership_fractions(group.layout)
        for dc, factor in group.factors if not group.is_system_auth else ():
            names = [name for name, node in state.owners.items() if dc in (ANY_DC, node.dc)]
            if not names:
                continue
            least, most = min(names, key=owned.__getitem__), max(names, key=owned.__getitem__)
            ratio = owned[most] / max(owned[least], 1e-9)
            if ratio >= UNEVEN_RATIO and (worst is None or ratio > worst[0]):
                cause = f"{most} owns {format_percent(owned[most])} and {least} owns {format_percent(owned[least])}"
                worst = ratio, Finding(
                    "uneven-ownership", f"Ownership of {group.label} is uneven{f' in {dc}' if dc else ''}",
                    cause, (most, least), alarm=False, subcode="tokens", link="ring",
                    next_step=_rebalance_advice([state.owners[name] for name in names], dc, factor),
                    rings=group.names,
                )  # fmt: skip
    if worst is not None:
        yield worst[1]


def _rebalance_advice(nodes: Sequence[TokenOwner], dc: str, replication_factor: int) -> str:
    """Return advice on how to even out the ownership of the nodes in one data centre."""
    if dc == ANY_DC and len({node.dc for node in nodes}) > 1:
        return "use NetworkTopologyStrategy, because SimpleStrategy ignores data centres"
    racks = Counter(node.rack for node in nodes)
    smallest = min(sorted(racks), key=racks.__getitem__)
    if dc != ANY_DC and replication_factor > 1 and racks[smallest] < max(racks.values()):
        return f"add nodes to rack {smallest}, until all racks have the same number of nodes"
    return f"add nodes with allocate_tokens_for_local_replication_factor: {replication_factor}"


DIAGNOSES: Final = (
    Diagnosis(
        "no-failure-margin",
        ("login-replicas",),
        "none",
        "`system_auth` has so few replicas that logins fail if one node stops.",
    ),
    Diagnosis(
        "copies-missing",
        ("hints-pile-up",),
        "at-risk",
        "A node has old or many hint files for one target.",
    ),
    Diagnosis(
        "copies-missing",
        ("hint-window-passed",),
        "at-risk",
        "A node has been down for longer than `max_hint_window`.",
    ),
    Diagnosis("copies-missing", ("handoff-disabled",), "at-risk", "A node stores no hints."),
    Diagnosis("hints-waiting", ("handoff-disabled",), "none", "A node stores no hints."),
    Diagnosis(
        "unconnected",
        ("separate-cluster",),
        "affected",
        "A specified node belongs to another cluster.",
    ),
    Diagnosis(
        "owners-disagree",
        ("token-maps-differ",),
        "affected",
        "The nodes have different tokens for a member.",
    ),
    Diagnosis(
        "views-differ",
        ("schema-differs",),
        "affected",
        "Live nodes have different schema versions.",
    ),
    Diagnosis(
        "uneven-ownership",
        ("tokens",),
        "none",
        "One node owns much more of a keyspace than another node in its data centre.",
    ),
)
