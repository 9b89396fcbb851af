"""Faults of a simulated cluster that only tests and benchmarks inject."""

from __future__ import annotations

from cluster.sim.network import Network
from cluster.sim.simulator import World
from cluster.values.members import NodeId


def reuse_address(world: World, name: str, previous_owner: str) -> None:
    """Give the host `name` the network addresses that the host `previous_owner` used before. This simulates
    a DHCP server that reassigns an address.
    """
    new, former = world.host(name), world.host(previous_owner)
    new.address, new.http_address = former.address, former.http_address
    world._by_address[new.address] = new


def block_messages(world: World, name: str) -> None:
    """Block a node's incoming and outgoing messages until `unblock_messages` is called. The node's timers
    keep running, so it starts to suspect its peers.
    """
    world.host(name).clogged = True


def unblock_messages(world: World, name: str) -> None:
    """Release all messages that `block_messages` held back."""
    host = world.host(name)
    host.clogged = False
    unsent, host.unsent = host.unsent, []
    for send in unsent:
        world._send(host, send)
    world._deliver_buffered_inputs(host)


def heal_link(network: Network, a: NodeId, b: NodeId) -> None:
    """Heal all faults on the links between two hosts."""
    for link in ((a, b), (b, a)):
        network._cuts.discard(link)
        network._slow.pop(link, None)
        network._lossy.pop(link, None)
