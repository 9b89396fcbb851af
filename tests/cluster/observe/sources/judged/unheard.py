"""Generates poll results for three members, of which some don't respond although their peers
consider them alive.
"""

from __future__ import annotations

from cluster.facts.observer import ProcessObserved
from cluster.observe.fold.fold import fold
from cluster.observe.health.verdict import verdict
from cluster.observe.polling.errors import PollErrorKind
from cluster.observe.polling.poll import Poll, PolledNode, PolledState
from cluster.observe.sources.poll_facts import PollDiffer
from cluster.observe.view.model import OBSERVER, ClusterView
from cluster.observe.view.status_line import StatusLine
from cluster.values.members import Address, MemberState, NodeId
from cluster.values.observer.evidence import Evidence
from cluster.values.snapshot import EngineInfo, SystemTraits
from masterless.cli.text.status_report import build_status

NAMES = tuple(NodeId(f"s{number}") for number in range(1, 4))
LOST = NAMES[2]
PLACE = Address("10.0.0.3:7001")
TELLING = EngineInfo(
    "Serf", 250_000, (), ("round trips",), traits=SystemTraits(needs_addresses=True)
)
SUSPECTLESS = EngineInfo(
    "Erlang", 250_000, ("memory",), suspects=False, traits=SystemTraits(checks_quorum=True)
)


class Watch:
    """A fake cluster of three members that consider each other alive. It generates four poll
    results per second.
    """

    def __init__(self, telling: EngineInfo = TELLING) -> None:
        self.telling = telling
        self.teller = PollDiffer(1)
        self.view = ClusterView()
        self.at = 100_000_000

    def look(
        self,
        *heard: NodeId,
        silent: dict[NodeId, PollErrorKind] | None = None,
        seconds: float = 0.25,
        lost: MemberState = MemberState.ALIVE,
        filling: tuple[int, ...] = (),
    ) -> Watch:
        """Generate polls for the given number of seconds. Only the nodes in `heard` respond, and
        the first of those nodes reports that it is still receiving the partitions in `filling`.
        """
        for _ in range(int(seconds * 4)):
            self.at += 250_000
            rows = {
                name: PolledNode(
                    name,
                    self._held(name, lost),
                    syncing_partitions=filling if name == heard[0] else (),
                )
                for name in heard
            }
            failures = silent or {}
            messages = dict.fromkeys(failures, "no response")
            looked = Poll(
                self.at,
                250_000,
                rows,
                messages,
                self.telling,
                failures=failures,
                evidence=Evidence(NAMES, service=""),
            )
            facts = self.teller.diff(looked)
            self.view = fold(self.view, facts)
            self.refusals = [
                f for f in facts if isinstance(f.payload, ProcessObserved) and f.node == OBSERVER
            ]
        return self

    @property
    def verdict(self) -> StatusLine:
        return verdict(self.view, self.at)

    def _held(self, name: NodeId, lost: MemberState) -> dict[NodeId, PolledState]:
        return {
            other: PolledState(lost if other == LOST != name else MemberState.ALIVE)
            if other != LOST
            else PolledState(lost if name != LOST else MemberState.ALIVE, PLACE)
            for other in NAMES
        }

    @property
    def fine(self) -> bool:
        """Whether the `status` command would report the cluster as healthy."""
        return not build_status(self.view, self.at).reasons

    def word(self, name: NodeId) -> str:
        """Return a member's state as `status` reports it."""
        return next(n.state for n in build_status(self.view, self.at).nodes if n.name == name)


def lone_node() -> Watch:
    """Return the state after one poll of an Erlang node that has no peers."""
    watch = Watch(SUSPECTLESS)
    row = PolledNode(NAMES[0], {NAMES[0]: PolledState(MemberState.ALIVE)})
    poll = Poll(
        watch.at,
        250_000,
        {NAMES[0]: row},
        {},
        SUSPECTLESS,
        evidence=Evidence(NAMES[:1], service=""),
    )
    watch.view = fold(watch.view, watch.teller.diff(poll))
    return watch
