"""Writes the commands in advice, so that an operator can paste them into a shell.

A command has a node's announced address, and never the address that the user typed, which can contain
credentials. It has `ADDRESS` instead if the right node isn't known, or if that address might lead to
another machine or another cluster.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from cluster.observe.state.assessment import Assessment
from cluster.observe.state.data.coverage import has_left
from cluster.observe.state.nodes.agreement import member_agreement
from cluster.observe.state.nodes.node_states import node_states
from cluster.observe.state.nodes.stability import unstable_nodes
from cluster.observe.view.model import ClusterView
from cluster.observe.view.request_failures import observed_failures
from cluster.runtime.network.addresses import is_loopback
from cluster.util.program import PROGRAM
from cluster.util.shell_words import shell_command
from cluster.values.members import UNKNOWN_ADDRESS, MemberState, NodeId

PLACEHOLDER: Final = "ADDRESS"


def _quoted_command(program: str, *words: str, operands: Sequence[str] = ()) -> str:
    """Return a command in backticks. The `operands` come last, and can start with a hyphen."""
    if any(operand.startswith("-") for operand in operands):
        words = (*words, "--")
    return f"`{shell_command(program, [*words, *operands])}`"


def own_command(*words: str, operands: Sequence[str] = ()) -> str:
    """Return a command of this program, under the name that the user has typed."""
    return _quoted_command(PROGRAM, *words, operands=operands)


def address_of(view: ClusterView, name: NodeId) -> str:
    """Return the argument with which a command reaches a node."""
    address = view.nodes[name].window
    if view.access == "indirect" or address in ("", UNKNOWN_ADDRESS):
        return PLACEHOLDER
    for certificate in view.observed.certificates:
        if certificate.node == name and certificate.hostname:
            address = f"{certificate.hostname}:{address.rpartition(':')[2]}"
    return f"https://{address}" if view.access == "https" else address


def any_address(view: ClusterView, now: int) -> str:
    """Return the address for a command that only reads the cluster."""
    return _steadiest_address(view, now, member_agreement(view, now).observers)


def majority_address(assessment: Assessment) -> str:
    """Return the address for a command that gives up data. Most members must have reported from one
    side, because the members that a minority has lost might be the working cluster. The
    addressed node isn't cut off, and most members consider it alive.
    """
    view, membership = assessment.view, assessment.membership
    if any(node.other_clusters for node in assessment.live_nodes):
        return PLACEHOLDER
    members = [node for node in view.nodes.values() if not has_left(node, membership)]
    states = node_states(view, assessment.now)
    connected = {name for name in membership.observers if not states[name].is_separated}
    for side in assessment.sides:
        reporting = [name for name in side.nodes if name in connected]
        trusted = [n for n in reporting if 2 * _count_trusting(view, n, reporting) > len(members)]
        if trusted and not side.is_new_cluster:
            return _steadiest_address(view, assessment.now, trusted)
    return PLACEHOLDER


def _count_trusting(view: ClusterView, name: NodeId, observers: Sequence[NodeId]) -> int:
    """Count the observers that consider a node alive, including the node itself."""
    beliefs = (view.nodes[each].beliefs.get(name) for each in observers if each != name)
    return 1 + sum(belief is not None and belief.state is MemberState.ALIVE for belief in beliefs)


def accept_loss_command(assessment: Assessment) -> str:
    """Return the command with which an operator gives up data that no node can supply."""
    return own_command("forget", "--accept-loss", "--at", majority_address(assessment))


def heal_command(view: ClusterView, now: int) -> str | None:
    """Return the command that ends all injected link faults, or None if no node reports one."""
    for name in member_agreement(view, now).observers:
        if view.nodes[name].active_faults:
            return own_command("fault", "heal", "--everywhere", "--at", address_of(view, name))
    return None


def resume_command(view: ClusterView, names: Sequence[NodeId]) -> str:
    """Return the command that resumes paused nodes. It has their process IDs only if the user's `up`
    runs them, because any other node might be on another machine.
    """
    pids = [view.nodes[name].pid if name in view.restart_commands else 0 for name in names]
    return _quoted_command("kill", "-CONT", *map(str, pids)) if all(pids) else "kill -CONT"


def _steadiest_address(view: ClusterView, now: int, names: Sequence[NodeId]) -> str:
    if not names:
        return PLACEHOLDER
    unsteady = set(observed_failures(view.observed))
    unsteady.update(unstable_nodes(view, now))
    name = min(names, key=lambda each: each in unsteady or bool(view.nodes[each].http_failure))
    return address_of(view, name)


def gossip_ports_text(view: ClusterView, names: Sequence[NodeId]) -> str:
    """Name the ports at which nodes receive their peers' packets, as in "gossip port 7400"."""
    addresses = (view.nodes[name].gossip for name in names if name in view.nodes)
    ports = sorted({address.rpartition(":")[2] for address in addresses if address})
    if len(ports) > 1:
        return f"gossip ports {', '.join(ports)}"
    return f"gossip port {ports[0]}" if ports else "the gossip port"


def ping_command(view: ClusterView, name: NodeId, seconds: int) -> str | None:
    """Return the command that tests the path to a node's host for some time, or None if the node has
    a loopback address, which no other host can reach.
    """
    host = view.nodes[name].gossip.rpartition(":")[0].strip("[]")
    if is_loopback(host) or host == "localhost":
        return None
    return _quoted_command("ping", "-c", str(seconds), operands=[host or "HOST"])
