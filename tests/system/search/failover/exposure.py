"""The writes of earlier terms that a `failover` master can't rule out as ancestors of its data."""

from __future__ import annotations

from collections import Counter, defaultdict
from math import inf

from cluster.facts.node import TermBegan
from cluster.node.masters.replication import WriteStamp
from cluster.protocol.messages import Accept, CopyPage, Heartbeat
from cluster.values.master_history import TERMS_MAX
from tests.system.search.steps import Step
from tests.system.search.world import SearchWorld


class Exposure:
    """Follows the highest sequence number of each term that has reached a node in any way."""

    def __init__(self, world: SearchWorld) -> None:
        self._received: dict[str, Counter[tuple[int, str]]] = defaultdict(Counter)
        self._at_takeover: dict[str, Counter[tuple[int, str]]] = defaultdict(Counter)
        self._terms: dict[tuple[str, str], set[int]] = defaultdict(set)
        """The terms that each node has heard of, by that node and the master."""
        world.on_effect[TermBegan].append(self._on_term_began)
        world.on_input[Heartbeat].append(self._on_heartbeat)
        world.on_input[Accept].append(self._on_accept)
        world.on_input[CopyPage].append(self._on_page)

    def has_missed(self, master: str, write: WriteStamp) -> bool:
        """Return whether a node knew at its takeovers that it lacked another master's write."""
        known = self._at_takeover[master]
        is_exact = len(known) <= TERMS_MAX and write.master != master
        return is_exact and known[write.term, write.master] < write.seq

    def _on_term_began(self, step: Step, fact: TermBegan) -> None:
        self._at_takeover[step.name] |= self._received[step.name]
        self._received[step.name][fact.term, step.name] = inf

    def _on_heartbeat(self, step: Step, heartbeat: Heartbeat) -> None:
        self._received[step.name] |= self._at_takeover[step.sender]
        self._terms[step.name, step.sender].add(heartbeat.term)

    def _on_accept(self, step: Step, accept: Accept) -> None:
        self._received[step.name] |= {(accept.term, step.sender): accept.seq}

    def _on_page(self, step: Step, page: CopyPage) -> None:
        if terms := self._terms[step.name, step.sender]:
            self._received[step.name] |= {(max(terms), step.sender): page.seq}
