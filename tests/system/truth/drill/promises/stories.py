"""The sequences of faults. Each story yields whenever a verdict is due."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import Final, NamedTuple

from tests.system.truth.drill.cluster import PARTITIONS
from tests.system.truth.drill.promises.cluster import CutCluster


def deaf_node(cluster: CutCluster) -> Iterator[None]:
    """One node receives nothing from two of its peers."""
    rng = cluster.rng
    cluster.do(rng.choice(("firewall", "firewall", "cut")), *rng.sample(cluster.running, 3))
    yield
    cluster.do_random_step()
    yield
    cluster.do("uncut")
    yield


def cut_links(cluster: CutCluster) -> Iterator[None]:
    """A firewall drops some of one node's packets: incoming, outgoing or both."""
    rng = cluster.rng
    name, *peers = rng.sample(cluster.running, rng.randint(2, len(cluster.running)))
    direction = rng.choice(("in", "out", "both"))
    if direction != "out":
        cluster.do("firewall", name, *peers)
    if direction != "in":
        for peer in peers:
            cluster.do("firewall", peer, name)
    yield
    cluster.do_random_step()
    yield
    cluster.do("uncut")
    yield


def full_receiver(cluster: CutCluster) -> Iterator[None]:
    """The disk of a joining node fills up during its transfers, and then another node dies."""
    rng, members = cluster.rng, cluster.running
    receiver = cluster.begin_join(remaining=rng.choice((PARTITIONS, PARTITIONS, 5, 3)))
    cluster.world.host(receiver).disk.names_cause = True
    cluster.do("fill", receiver)
    yield
    victim = rng.choice(members)
    cluster.do(rng.choice(("kill", "power-off")), victim)
    yield
    cluster.do(*rng.choice((("free", receiver), ("start", victim))))
    yield


def undone_drain(cluster: CutCluster) -> Iterator[None]:
    """A drain is undone, in most seeds while a node is cut off, and then another node dies."""
    rng = cluster.rng
    drained, peer, cut_off, victim = rng.sample(cluster.running, 4)
    if rng.random() < 0.7:  # This keeps the drain from finishing.
        cluster.do("firewall", drained, peer)
        cluster.do("firewall", peer, drained)
    cluster.do("drain", drained)
    cluster.wait(rng.choice((0.3, 4, 4)))
    if rng.random() < 0.7:
        cluster.do("split", cut_off)
    cluster.do("undrain", drained)
    cluster.do("uncut")
    yield
    cluster.do("kill", victim)
    yield
    cluster.do(*(("heal",) if cluster.side else ("start", victim)))
    yield


def random_faults(cluster: CutCluster) -> Iterator[None]:
    """The faults of the other parts of the drill occur at random."""
    rng = cluster.rng
    for _ in range(3):
        for _ in range(rng.choice((1, 1, 2))):
            cluster.do_random_step()
            cluster.wait(rng.choice((0.3, 1, 3)))
        yield


class Story(NamedTuple):
    play: Callable[[CutCluster], Iterator[None]]
    sizes: tuple[int, ...]
    """The numbers of nodes with which the cluster can start."""
    is_masterless: bool


STORIES: Final = (
    Story(deaf_node, (4, 5, 5), is_masterless=True),
    Story(full_receiver, (3, 3, 4), is_masterless=True),
    Story(undone_drain, (4, 5, 5), is_masterless=True),
    Story(cut_links, (3, 4, 5), is_masterless=False),
    Story(random_faults, (3, 4, 5), is_masterless=False),
)
"""The stories of five consecutive seeds."""
