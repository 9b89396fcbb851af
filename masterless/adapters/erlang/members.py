"""Discovers the nodes of an Erlang cluster, and decides which unreachable nodes are members."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Mapping
from typing import Final

from cluster.values.members import NodeId
from masterless.adapters.erlang.client import CallOptions, ErlangNode
from masterless.adapters.erlang.dist.identity import INSPECTOR_PREFIXES
from masterless.adapters.erlang.node_details import has_workload
from masterless.adapters.erlang.replies import UnreachableNodes

NODES_MAX: Final = 200
"""Maximum number of nodes that are polled. The nodes in the address are always included."""
PROBES_MAX: Final = 16
"""Maximum number of disconnected nodes that are probed at the same time."""
PROBE_EVERY_S: Final = 60.0
"""Seconds between probes of a disconnected node. A node with a different cookie logs every attempt.
"""


class ClusterMembers:
    """The nodes that the adapter polls, and the rules for finding new nodes and missing nodes."""

    def __init__(self, seed_nodes: Iterable[NodeId], options: CallOptions) -> None:
        self.named = tuple(seed_nodes)
        """The nodes that the user listed in the address."""
        self.nodes = {name: ErlangNode(name, options) for name in self.named}
        self._options = options
        self._dismissed: frozenset[NodeId] = frozenset()
        self._next_probe_at: dict[tuple[NodeId, bool], float] = {}
        """The earliest time of the next probe, by node and by whether the node was in a schema. A
        node that turns out to be in a schema is therefore probed again immediately.
        """

    def set_seed_nodes(self, names: Iterable[NodeId], departed: Iterable[NodeId]) -> None:
        """Replace the listed nodes. The nodes in `departed` were stopped on purpose."""
        self.named, self._dismissed = tuple(names), frozenset(departed)
        self.nodes |= {n: ErlangNode(n, self._options) for n in self.named if n not in self.nodes}

    def try_add_new_nodes(self) -> bool:
        """Add newly discovered nodes to the members, and return whether there were any."""
        listed = {
            other
            for member in self.nodes.values()
            if member.fresh and member.listing is not None
            for other in member.listing.nodes
        }
        new = sorted(listed - {*self.nodes})[: max(0, NODES_MAX - len(self.nodes))]
        new = new or self._nodes_to_probe()
        self.nodes |= {name: ErlangNode(name, self._options) for name in new}
        for name in listed.intersection(new):
            if not any(name in (peer.first_peers or ()) for peer in self.nodes.values()):
                self.nodes[name].boot.mark_as_booting()  # It has joined since polling began.
        return bool(new)

    def _nodes_to_probe(self) -> list[NodeId]:
        """Return the disconnected nodes that this client should now try to contact.

        The cluster knows these nodes by name. They might be partitioned or use a different cookie.
        """
        now = self._options.clock()
        schema = _mnesia_and_rabbitmq_members(self.nodes.values())
        due = [
            name
            for name in sorted(self.known_disconnected_nodes() - {*self.nodes})
            if now >= self._next_probe_at.get((name, name in schema), now)
            and not name.startswith(INSPECTOR_PREFIXES)
        ][: max(0, min(PROBES_MAX, NODES_MAX - len(self.nodes)))]
        self._next_probe_at = {key: at for key, at in self._next_probe_at.items() if at > now}
        self._next_probe_at |= {(name, name in schema): now + PROBE_EVERY_S for name in due}
        return due

    def known_disconnected_nodes(self) -> set[NodeId]:
        """Return the node names that cluster members know but have no connection to. Examples are
        former peers and the nodes in Mnesia's schema.
        """
        return {
            name
            for member in self.nodes.values()
            if member.listing is not None and not member.error_message
            for name in (
                *member.listing.disconnected,
                *(peer for pair in member.responses.lost for peer in pair),
                *_mnesia_and_rabbitmq_members([member]),
            )
        }

    def down_nodes(self, responding: Iterable[ErlangNode]) -> frozenset[NodeId]:
        """Return the members that are down, including those that went down before polling began.

        Only the nodes from `expected` count, because a node remembers every former peer
        for at least a minute, even a shell.

        If a node's host is unreachable too, the machine might have been replaced by one with a
        different name. Such a node counts only while its peers remember it or Mnesia's schema lists
        it.
        """
        nodes = [m for m in responding if m.listing is not None and m.listing.connects_all]
        listings = [m.listing for m in nodes if m.listing is not None]
        known = Counter(name for listing in listings for name in listing.disconnected)
        lost = {name for member in nodes for pair in member.responses.lost for name in pair}
        schema = _mnesia_and_rabbitmq_members(nodes)
        members = self.expected_nodes(nodes)
        linked = {name for listing in listings for name in (*listing.nodes, *listing.hidden)}
        return frozenset(
            name
            for name, member in self.nodes.items()
            if member.error_message and name not in linked and not member.other_cookie
            if name in schema
            or (
                name in members
                and (known[name] or member.ended)
                and (name in lost or known[name] > 1)
            )
        )

    def absent_seed_errors(self, responding: Iterable[ErlangNode]) -> dict[NodeId, str]:
        """Return the nodes that the user listed but that no peer is connected to.

        Each node maps to its error message, which is empty if the node has exited.
        """
        listings = [m.listing for m in responding if m.listing is not None]
        linked = {name for listing in listings for name in (*listing.nodes, *listing.hidden)}
        named = {name: self.nodes[name] for name in self.named if name not in linked}
        return {
            name: "" if member.ended else member.error_message
            for name, member in named.items()
            if listings and member.error_message and not member.other_cookie and not member.booting
        }

    def expected_nodes(self, responding: Iterable[ErlangNode]) -> frozenset[NodeId]:
        """Return the nodes that are expected to be running, so that their absence is a problem.

        A node is expected if the user listed it, if it is in Mnesia's schema, or if it has been
        seen running a workload.
        """
        ran = {name for name, member in self.nodes.items() if has_workload(member.responses)}
        return frozenset(
            {*self.named, *_mnesia_and_rabbitmq_members(responding), *(ran - self._dismissed)}
        )

    def classify_unreachable(
        self,
        errors: Mapping[NodeId, str],
        wrong_cookie: frozenset[NodeId],
        down_members: frozenset[NodeId],
    ) -> UnreachableNodes:
        stuck = frozenset(name for name in errors if self.nodes[name].stuck)
        full = frozenset(name for name in errors if self.nodes[name].full)
        rest = {
            name: message
            for name, message in errors.items()
            if name not in stuck | full and not self.nodes[name].booting
        }
        lost = {
            name: message for name, message in rest.items() if self.nodes[name].listing is not None
        }
        never_reached = frozenset(rest).difference(lost)
        short = {
            name: member.short_error for name, member in self.nodes.items() if member.error_message
        }
        exited = frozenset(name for name in errors if self.nodes[name].ended)
        return UnreachableNodes(
            wrong_cookie, stuck, lost, full, never_reached, down_members, {}, short, exited
        )


def _mnesia_and_rabbitmq_members(nodes: Iterable[ErlangNode]) -> set[NodeId]:
    """Return the nodes that are in the Mnesia schema or the RabbitMQ cluster of any given node."""
    states = [node.responses for node in nodes]
    in_schema = {NodeId(name) for state in states for name in state.mnesia_schema}
    return in_schema.union(*(state.broker.members for state in states if state.broker))
