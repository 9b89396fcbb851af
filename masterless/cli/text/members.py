"""Text and JSON output of `members`."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from cluster.observe.state.nodes.agreement import member_agreement
from cluster.observe.state.observed import (
    group_agreement_text,
    member_state_in_group,
    nodes_of_group,
)
from cluster.observe.view.model import ClusterView
from cluster.observe.wording.layout import format_table
from cluster.util.grammar import joined
from cluster.values.members import NodeId

_OBSERVER_HEADING: Final = "seen by"


def membership_matrix(view: ClusterView, now: int) -> dict[str, dict[str, str]]:
    """Return the state that each node reports for each member. For example, `result["n1"]["n2"]` is
    the state of n2 according to n1.
    """
    membership = member_agreement(view, now)
    return {
        observer: {
            subject: belief.state.label for subject, belief in view.nodes[observer].beliefs.items()
        }
        for observer in membership.observers
    }


def membership_labels(view: ClusterView, now: int) -> dict[str, dict[str, str]]:
    """Return `membership_matrix` for a reader. Unlike JSON, it tells "stopped" from "dead"."""
    labels: dict[str, dict[str, str]] = {}
    for observer in member_agreement(view, now).observers:
        beliefs = view.nodes[observer].beliefs
        labels[observer] = {name: belief.label_of(name) for name, belief in beliefs.items()}
    return labels


def members_text(matrix: dict[str, dict[str, str]], names: Sequence[str]) -> list[str]:
    """Format the membership states as a table. Each row shows the states that one node reports for
    the other nodes.
    """
    rows = [[_OBSERVER_HEADING, *names]]
    for observer, row in matrix.items():
        cells = ["·" if name == observer else row.get(name, "unknown") for name in names]
        rows.append([observer, *cells])
    lines = [*format_table(rows), "Each row is one node's own view of the other members."]
    if unread := [NodeId(name) for name in names if name not in matrix]:
        lines.append(f"No view was read from {joined(unread)}.")
    return lines


def format_group_members(view: ClusterView) -> list[str]:
    """Format the membership of each group as a table with one row for each reporting node. An
    asterisk marks an entry that differs from the most commonly reported membership.
    """
    lines: list[str] = []
    for group in view.observed.groups:
        names, common = nodes_of_group(group), group.opinions[0]
        held = {name: opinion for opinion in group.opinions for name in opinion.observers}
        rows = [[_OBSERVER_HEADING, *names]]
        for observer in (name for name in names if name in held):
            pairs = (
                (member_state_in_group(held[observer], n), member_state_in_group(common, n))
                for n in names
            )
            rows.append([observer, *(own + "*" * (own != usual) for own, usual in pairs)])
        lines += [
            "",
            f"{group.kind} {group.name}: {group_agreement_text(group)}",
            *format_table(rows),
        ]
    return lines
