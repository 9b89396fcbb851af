"""Describes the members that give the inspector no status."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from cluster.observe.polling.diagnoses import Diagnosis
from cluster.util.grammar import joined, with_verb
from cluster.values.members import NodeId
from cluster.values.observer.findings import OUT_OF_REACH, Finding
from masterless.adapters.etcd.health.poll_result import hang_causes


def total_outage_finding(stopped: Sequence[NodeId], hung: Sequence[NodeId]) -> Finding:
    """Report that every member has either stopped or hangs."""
    step = f"start {joined(stopped)}" if stopped else ""
    short = cause = ""
    if hung:
        short = f"{with_verb(hung, 'waits', 'wait')} for a quorum"
        cause = f"{short}, or {'is' if len(hung) == 1 else 'are'} {hang_causes()}"
    return Finding(
        "queries-refused",
        "No reads or writes are served",
        cause,
        tuple(sorted((*stopped, *hung))),
        next_step=step,
        short_cause=short,
        must_start=tuple(stopped),
        subcode="all-silent",
    )


def unpolled_members_finding(names: tuple[NodeId, ...]) -> Finding:
    """Report members that their peers reach, but that reject the inspector's requests."""
    impact = f"{with_verb(names, 'is', 'are')} connected but cannot be polled"
    return Finding(OUT_OF_REACH, impact, nodes=names, alarm=False, subcode="not-polled")


DIAGNOSES: Final = (
    Diagnosis("queries-refused", ("all-silent",), "affected", "No member responds."),
    Diagnosis("out-of-reach", ("not-polled",), "none", "Some members were not polled."),
)
