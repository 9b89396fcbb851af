"""Reports the specified addresses at which a server responds that isn't a member of the cluster."""

from __future__ import annotations

from typing import Final

from cluster.observe.polling.diagnoses import Diagnosis
from cluster.util.grammar import joined
from cluster.values.members import NodeId
from cluster.values.observer.findings import Finding


def check_standalone_nodes(addresses: list[NodeId]) -> tuple[Finding, ...]:
    """Report standalone nodes that the user listed together with the members of a cluster."""
    if not addresses:
        return ()
    verb, pronoun = ("is", "it") if len(addresses) == 1 else ("are", "them")
    steps = [f"add {pronoun} to the cluster", f"alternatively, remove {pronoun} from the address"]
    finding = Finding(
        "member-away", f"{joined(addresses)} {verb} not in a cluster",
        f"the other nodes do not know {pronoun}", subcode="not-in-cluster",
    ).with_steps(steps)  # fmt: skip
    return (finding,)


def other_server_finding(description: str) -> Finding:
    """Report an address at which another kind of server responds."""
    return Finding(
        "member-away",
        description,
        next_step="remove it from the address",
        subcode="not-a-cluster-node",
    )


DIAGNOSES: Final = (
    Diagnosis(
        "member-away",
        ("not-in-cluster",),
        "affected",
        "A specified node is not in a cluster, and the other nodes don't know it.",
    ),
    Diagnosis(
        "member-away",
        ("not-a-cluster-node",),
        "affected",
        "A specified address is not a Redis Cluster node.",
    ),
)
