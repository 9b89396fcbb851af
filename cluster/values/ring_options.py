"""The options from which a node computes its ring, and which must therefore match on all nodes.

A node with other options still joins, so that existing data directories keep starting. Nodes and
`status` report the difference, and a node with the wrong architecture serves no clients. Another
number of partitions or other voters prevent the join instead.
"""

from __future__ import annotations

from collections.abc import Sequence

from cluster.config import ArchitectureName


def ring_options(architecture: ArchitectureName, replicas: int, founders: Sequence[str]) -> str:
    """Return the options for a message. Nodes exchange and compare this text, so it can't change."""
    match architecture:
        case "masterless":
            return f"--architecture masterless --replicas {replicas}"
        case "single" | "primary":  # The first founder is the master.
            return f"--architecture {architecture} --founders (starting with {founders[0]})"
        case "failover" | "majority":
            return f"--architecture {architecture}"


def architecture_of(options: str) -> str:
    """Return the name of the architecture in a result of `ring_options`."""
    return options.removeprefix("--architecture ").partition(" ")[0]


def without_replicas(options: str) -> str:
    """Return the options that name the architecture and a fixed master."""
    return options.partition(" --replicas")[0]


def differing_options(options: str, other: str) -> str:
    """Return `options` without the architecture if `other` has the same one."""
    words = options.split()
    return " ".join(words[2:]) if words[:2] == other.split()[:2] else options
