"""Detects Redis nodes whose cluster bus is blocked, and dead nodes that were not fully removed."""

from __future__ import annotations

from collections.abc import Collection, Iterator
from typing import Final

from cluster.observe.polling.diagnoses import Diagnosis
from cluster.observe.polling.findings import CandidateFinding
from cluster.util.grammar import joined
from cluster.values.members import NodeId
from cluster.values.observer.findings import Finding
from masterless.adapters.redis.slots import LASTS_US, PollResult, distinct_node_lists


def check_blocked_buses(poll: PollResult) -> Iterator[CandidateFinding]:
    """Report nodes that serve clients and count as alive, but can't exchange votes.

    A node that is loading its data can leave pings unanswered too, and has its own finding.
    """
    blocked = poll.nodes_with_blocked_bus()
    names = poll.names_of(id_ for id_ in blocked if not (poll.is_dead(id_) or poll.is_loading(id_)))
    if names:
        finding = Finding(
            "links-missing",
            f"{joined(names)} cannot take part in a failover",
            "pings on the cluster bus get no answer",
            tuple(names),
            next_step=f"open the cluster bus port to and from {joined(names)} (by default, the client "
            "port plus 10000)",
            short_step="open the cluster bus port",
            subcode="bus-blocked",
        )
        yield CandidateFinding(finding, LASTS_US // 2)


def check_stale_entries(
    poll: PollResult, explained: Collection[NodeId]
) -> Iterator[CandidateFinding]:
    """Report dead nodes without slots that some nodes have forgotten, or know only through gossip."""
    views = list(distinct_node_lists(poll.answers.values()))
    dead = {k.id for view in views for k in view if "fail" in k.flags} - poll.answers.keys()
    for id_ in sorted(dead):
        name = poll.name_of(id_)
        lines = [line for view in views for line in view if line.id == id_]
        if name in explained or any(line.slots or "fail" not in line.flags for line in lines):
            continue
        if len(lines) == len(views) and all(line.last_pong_us for line in lines):
            continue
        finding = Finding(
            "member-away",
            f"{name} is dead",
            "it has no slots, and some nodes have forgotten it or have never reached it",
            (name,),
            short_cause="it has no slots",
            short_step="CLUSTER FORGET it everywhere, or start it",
            subcode="stale-entry",
        )
        forget = f"to remove it, run CLUSTER FORGET {id_} on every node within one minute"
        yield CandidateFinding(finding.with_steps([forget, "otherwise, start it"]))


DIAGNOSES: Final = (
    Diagnosis(
        "member-away",
        ("stale-entry",),
        "at-risk",
        "A dead node has no slots, and some nodes have forgotten it or have never reached it.",
    ),
    Diagnosis(
        "links-missing",
        ("bus-blocked",),
        "at-risk",
        "A running node can't vote or be elected, because its cluster bus is blocked.",
    ),
)
