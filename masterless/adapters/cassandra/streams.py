"""Checks joining nodes, and streams that are stuck or have failed. This module does no I/O.

A joining node doesn't accept clients, so all information about it comes from its peers. The peers
remove a joining node from gossip soon after it fails, and only their record of its streams remains.
A node loses that record when it restarts.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from cluster.observe.polling.diagnoses import Diagnosis
from cluster.observe.polling.findings import without_second_cause
from cluster.observe.polling.grouping import sort_nodes
from cluster.util.grammar import joined, with_verb
from cluster.util.quantities import duration, format_bytes
from cluster.values.members import NodeId
from cluster.values.observer.findings import OUT_OF_REACH, Finding
from masterless.adapters.cassandra.replies import (
    BOOTSTRAP,
    DECOMMISSION,
    LEAVING,
    TABLES,
    StreamRow,
    to_epoch_us,
)
from masterless.adapters.cassandra.state import REMINDER_US, ClusterState

STALLED_US: Final = 300_000_000
"""Microseconds without progress after which a stream or a join counts as stuck."""


def check_streams(state: ClusterState) -> Iterator[Finding]:
    yield from _check_joins(state)
    yield from _check_stalled_streams(state)
    yield from _check_failed_streams(state)


def _stream_idle_us(state: ClusterState, row: StreamRow) -> int:
    return state.at - to_epoch_us(row.last_updated_at)


def operation_name(row: StreamRow) -> str:
    """Return the name of a stream's operation, as an operator knows it."""
    return "decommission" if row.operation == DECOMMISSION else (row.operation or "data").lower()


def _rejoin_advice(name: NodeId) -> str:
    """Return instructions for repeating a join.

    The option works in Cassandra 4.1 too. Cassandra 5.0 disables `nodetool bootstrap resume`, and a
    partly joined node exits if it is restarted without the option.
    """
    return f"restart {name} with -Dcassandra.reset_bootstrap_progress=true"


def _check_joins(state: ClusterState) -> Iterator[Finding]:
    """Report each node that is joining the cluster."""
    sees_all_streams = state.owners.keys() - state.down <= state.reports.keys() and not any(
        TABLES[StreamRow] in report.unread for report in state.reports.values()
    )
    vanished = {
        peer
        for _, peers, row in state.streams()
        for peer in peers
        if row.operation == BOOTSTRAP and row.active and peer not in state.gossip
    }
    for name in sort_nodes(state.joining | vanished):
        started = 0 if name in vanished else (state.gossip[name].generation or 0) * 1_000_000
        rows = [
            row for _, peers, row in state.streams()
            if name in peers and to_epoch_us(row.last_updated_at) >= started
        ]  # fmt: skip
        is_streaming = any(row.active for row in rows)
        idle_us = min((_stream_idle_us(state, row) for row in rows), default=state.at - started)
        step, short_step = _rejoin_advice(name), f"repeat the join of {name}"
        steps = [step]
        if name in state.down or name in vanished:
            cause = f"{name} is down"
            steps = [f"resume or reconnect {name}", f"alternatively, {step}"]
        elif not is_streaming and any(row.failed for row in rows):
            cause = "a stream failed"
        elif not is_streaming and sees_all_streams and idle_us > STALLED_US:
            cause = "no node is streaming to it"
            steps = [f"if the log of {name} shows a failed stream, {step}"]
        else:
            cause = ""
        # A join fails while an owner is down, unless the join replaces that owner.
        owners = state.down.intersection(state.owners)
        if missing := sort_nodes(
            [owner for owner in owners if state.replacement_of(owner) != name]
        ):
            short_step = f"bring {joined(missing)} back"
            steps.insert(0, short_step)
        if cause:
            yield Finding(
                "move-stuck", f"The join of {name} is stuck", cause, (name,),
                short_step=short_step, subcode="join-stuck",
            ).with_steps(steps)  # fmt: skip
        else:
            yield Finding(
                "slots-moving",
                f"{name} is bootstrapping",
                "",
                (name,),
                alarm=False,
                subcode="joining",
            )
    if names := sort_nodes(state.joining - state.down - state.reports.keys()):
        yield Finding(
            OUT_OF_REACH, f"{with_verb(names, 'accepts', 'accept')} no clients yet", "", names,
            alarm=False, subcode="joining",
        )  # fmt: skip


def _check_stalled_streams(state: ClusterState) -> Iterator[Finding]:
    reported: set[tuple[NodeId, ...]] = set()
    for name, peers, row in state.streams():
        nodes = sort_nodes({name, *peers})
        if not row.active or _stream_idle_us(state, row) <= STALLED_US or nodes in reported:
            continue
        reported.add(nodes)
        if row.operation == BOOTSTRAP and peers and name not in state.joining:
            last_resort = [f"as a last resort, {_rejoin_advice(peers[0])}"]
        else:
            last_resort = [
                f"as a last resort, restart {name}",
                f"after a restart, repeat the {operation_name(row)}",
            ]
        progress = (
            f"been at {format_bytes(row.done_bytes)} of {format_bytes(row.total_bytes)}"
            if row.total_bytes
            else "sent no data"
        )
        first = "check the logs, and the storage port between the nodes"
        finding = Finding(
            "move-stuck", f"The {operation_name(row)} stream of {joined(nodes)} is stuck",
            f"it has {progress} for {duration(_stream_idle_us(state, row))}", nodes,
            short_step=first, subcode="stream-stuck",
        ).with_steps([first, *last_resort])  # fmt: skip
        # One dead end explains the whole stream.
        yield without_second_cause(finding, nodes if state.down.intersection(nodes) else ())


def _check_failed_streams(state: ClusterState) -> Iterator[Finding]:
    """Report failed streams that have left a join or a decommission unfinished."""
    latest: dict[tuple[NodeId, str | None], StreamRow] = {}
    """The last stream of each operation, by the node that joins or leaves."""
    moves = (entry for entry in state.streams() if entry[2].operation in (BOOTSTRAP, DECOMMISSION))
    for name, peers, row in sorted(moves, key=lambda entry: entry[2].last_updated_at):
        if row.operation == DECOMMISSION:
            latest[name, row.operation] = row
        elif row.failed:
            latest |= {(peer, row.operation): row for peer in peers}
    for (name, operation), row in sorted(latest.items(), key=lambda entry: entry[0][0]):
        age_us, member = max(0, _stream_idle_us(state, row)), state.gossip.get(name)
        cause = f"a stream failed {duration(age_us)} ago"
        if operation == DECOMMISSION and row.failed and member and member.status == LEAVING:
            yield Finding(
                "move-stuck", f"The decommission of {name} is stuck", cause, (name,),
                next_step=f"when all nodes are up, run nodetool decommission on {name} again",
                short_step=f"repeat the decommission of {name}", subcode="decommission-stuck",
            )  # fmt: skip
        elif operation == BOOTSTRAP and member is None and age_us < REMINDER_US:
            yield Finding(
                "not-started", f"The join of {name} failed", cause, (name,), alarm=False,
                next_step=_rejoin_advice(name), subcode="join-failed",
            )  # fmt: skip


DIAGNOSES: Final = (
    Diagnosis(
        "out-of-reach", ("joining",), "none", "A node is joining, and accepts no clients yet."
    ),
    Diagnosis(
        "slots-moving", ("joining",), "none", "A node is joining, and accepts no clients yet."
    ),
    Diagnosis("move-stuck", ("join-stuck",), "affected", "The join of a node has stalled."),
    Diagnosis("move-stuck", ("stream-stuck",), "affected", "A stream makes no progress."),
    Diagnosis(
        "move-stuck",
        ("decommission-stuck",),
        "affected",
        "A node is still leaving, and its last stream failed.",
    ),
    Diagnosis("not-started", ("join-failed",), "none", "The join of a node has failed."),
)
