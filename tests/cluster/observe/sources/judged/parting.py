"""Generates poll results for three Erlang nodes whose connections break and are restored."""

from __future__ import annotations

from cluster.observe.fold.fold import fold
from cluster.observe.polling.poll import Poll, PolledNode, PolledState
from cluster.observe.sources.poll_facts import PollDiffer
from cluster.observe.view.model import ClusterView
from cluster.values.members import MemberState, NodeId
from cluster.values.observer.evidence import Evidence
from cluster.values.snapshot import EngineInfo, SystemTraits
from masterless.adapters.erlang.adapter import RECOVERY_NOTES
from tui.explain.checks import check_guarantees
from tui.scene import Scene

A, B, C = NAMES = tuple(NodeId(f"{name}@127.0.0.1") for name in "abc")
LONG_NAMES = tuple(NodeId(f"{name}@10.20.30.40-behind-a-long-name.example") for name in "abc")
Links = set[frozenset[NodeId]]
WHOLE: Links = {frozenset((A, B)), frozenset((A, C)), frozenset((B, C))}
PARTED: Links = set()
HALVES: Links = {frozenset((B, C))}
TELLING = EngineInfo(
    "Erlang",
    250_000,
    ("memory",),
    suspects=False,
    recovery_notes=RECOVERY_NOTES,
    traits=SystemTraits(checks_quorum=True),
)


class Parting:
    """A fake cluster of three nodes that all respond to polls. Each node marks a peer as dead if it
    has no connection to that peer.
    """

    def __init__(self, names: tuple[NodeId, ...] = NAMES) -> None:
        self.names = dict(zip(NAMES, names, strict=True))
        self.teller = PollDiffer(1)
        self.view = ClusterView()
        self.at = 10_000_000

    def live(self, links: Links, seconds: float = 5) -> Scene:
        """Generate polls for the given number of seconds, and return the resulting dashboard state.
        Only the node pairs in `links` are connected.
        """
        called = self.names
        for _ in range(int(seconds * 4)):
            self.at += 250_000
            rows = {
                called[name]: PolledNode(
                    called[name],
                    {
                        called[other]: PolledState(
                            MemberState.ALIVE
                            if other == name or frozenset((name, other)) in links
                            else MemberState.DEAD
                        )
                        for other in NAMES
                    },
                )
                for name in NAMES
            }
            looked = Poll(
                self.at, 250_000, rows, {}, TELLING, evidence=Evidence(tuple(rows), service="")
            )
            self.view = fold(self.view, self.teller.diff(looked))
        return Scene(self.view, self.at)


def agreed(scene: Scene) -> tuple[str, str]:
    """Return the status symbol and the value that the dashboard shows for its check that all live
    nodes agree.
    """
    claim = check_guarantees(scene)[0]
    return claim.mark, claim.figure
