"""Compares the guide strip's sentences with the simulator, and checks the order of its terms."""

from __future__ import annotations

import re
from collections.abc import Iterable

from cluster.store.ring import partition_of
from tests.tui.dashboard.obedient_reader import ReaderRun, short_comparison
from tests.tui.truth.picture_judge import purpose_of

EXPLANATIONS = {
    r"\breplicas?\b": r"replica \(a copy\)|is called a replica",
    r"\bpartitions?\b": r"slices, called partitions",
    r"\bring\b": r"The ring divides",
    r"\bquorum\b": r"[Qq]uorum: ",
    r"\bsloppy\b": r"Sloppy quorum: ",
    r"\bhints?\b": r"a hint: a copy",
    r"\bhandoff\b": r"Hinted handoff: ",
    r"\bsiblings?\b": r"Siblings: ",
    r"\bversion vectors?\b": r"Version vector: ",
    r"\banti-entropy\b": r"Anti-entropy: ",
    r"\bread repair\b": r"Read repair: ",
    r"\bre-replicat": r"Re-replication: ",
    r"\brebalanc": r"Rebalancing: ",
    r"\beventual": r"Eventual consistency: ",
    r"\b(acks?|coordinator|fallback|gossip|tombstone)\b": r"(?!)",
}
"""Each term, and the words that explain it. The strip has no explanation of the last ones."""


def unexplained_terms(strips: Iterable[str]) -> list[str]:
    """Return each strip that is the first to use a term, and doesn't explain it."""
    pending, found = dict(EXPLANATIONS), []
    for strip in strips:
        terms = [each for each in pending if re.search(each, strip, re.IGNORECASE)]
        explanations = [pending.pop(term) for term in terms]
        if not all(re.search(each, strip) for each in explanations):
            found.append(strip)
    return found


class LessonJudge:
    """Finds the strip's claims by their words, and checks them against the nodes' disks and rings."""

    def __init__(self, run: ReaderRun) -> None:
        self.run, self._seen = run, set()
        self._owners_before_join = self._owners()
        self._claims = {
            "detection": (r"(n\d) was killed, and the other nodes have declared", self._is_dead),
            "hint": (r"(n\d) missed (?:the write of )?(\w+), so (n\d) keeps a hint", self._has_hint),
            "handoff": (r"(n\d) is back, and received (\w+) from (n\d)'s hint", self._got_hint),
            "quorum": (r"The cluster saved (\w+) without (n\d)", self._is_saved_without),
            "replication": (r"(n\d) is back, and stores (\w+), like", self._is_copied),
            "one side": (r"One side saved (\w+)\.", self._is_on_one_side),
            "conflict": (r"different values: (\w+) and (\w+)", self._are_apart),
            "siblings": (r"each replica kept both (\w+) and (\w+)", self._all_store),
            "merge": (r"seen both siblings, so (\w+) replaced", self._all_store),
            "lost hint": (r"(n\d) lost the hint, so (n\d) is back without (\w+)", self._lost_hint),
            "anti-entropy": (r"(n\d) received (\w+) from (n\d), although", self._got_difference),
            "read repair": (r"read found that (n\d) was outdated, and gave it (\w+)", self._got_repair),
            "rebuild": (r"(n\d) was removed, and other nodes now store", self._is_replaced),
            "return": (r"(n\d) is a member again, and has copied", self._has_returned),
            "join": (r"(n\d) joined, and copied (\d+) of the cluster's (\d+)", self._has_gained),
            "moves": (r"Of (\d+) replicas, (\d+) moved to (n\d)(?:, and (\d+))?", self._have_moved),
            "trade-off": (r"(?s)writes through (\d) nodes, majority through (\d).*lost no write, but had (\d+) stale", self._is_measured),
        }  # fmt: skip

    def check_strip(self) -> None:
        if "add a node" in self.run.line:
            self._owners_before_join = self._owners()
        for name, (pattern, is_true) in self._claims.items():
            if match := re.search(pattern, self.run.strip):
                assert is_true(*match.groups()), (name, self.run.text)
                self._seen.add(name)

    def unseen(self, *, except_for: set[str]) -> list[str]:
        """Return the claims that never appeared, so that a new wording can't escape its check."""
        return sorted(self._claims.keys() - self._seen - except_for)

    # --- The simulator's state -------------------------------------------------------------------

    def _nodes(self):
        return {name: host.node for name, host in self.run.world.hosts.items() if host.running}

    def _owners(self) -> set[tuple[int, str]]:
        """Return the partition and the node of every replica."""
        placement = getattr(next(iter(self._nodes().values())), "placement", None)
        if placement is None:
            return set()
        owners = enumerate(placement.ring.owners)
        return {(partition, name) for partition, names in owners for name in names}

    def _holders(self, value: str) -> set[str]:
        return {name for name in self.run.world.hosts if value in self.run.stored(name)}

    def _replicas(self) -> set[str]:
        partition = partition_of(b"cart", self.run.world.config.ring.partitions)
        return {name for number, name in self._owners() if number == partition}

    def _was_delivered(self, node: str, value: str, kind: str, sender: str | None = None) -> bool:
        """Return whether a packet of this kind brought the value that the node now stores."""
        gain = next(each for each in reversed(self.run.wiretap.gains) if each.target == node)
        is_that_packet = kind in map(purpose_of, gain.bodies) and sender in (None, gain.source)
        return is_that_packet and self.run.stored(node) == [value] == list(gain.values)

    # --- The claims ------------------------------------------------------------------------------

    def _is_dead(self, node: str) -> bool:
        return node not in self._nodes()

    def _has_hint(self, node: str, value: str, holder: str) -> bool:
        has_hints = self._nodes()[holder].hints.count_for_target(node) > 0
        return has_hints and value not in self.run.stored(node) and bool(self._holders(value))

    def _got_hint(self, node: str, value: str, holder: str) -> bool:
        return self._was_delivered(node, value, "hint", holder)

    def _is_saved_without(self, value: str, node: str) -> bool:
        return bool(self._holders(value)) and node not in self._holders(value)

    def _is_copied(self, node: str, value: str) -> bool:
        return self._holders(value) > {node}

    def _is_on_one_side(self, value: str) -> bool:
        return bool(self._holders(value)) and not self._holders(value) >= self._replicas()

    def _are_apart(self, one: str, other: str) -> bool:
        ones, others = self._holders(one), self._holders(other)
        return bool(ones and others) and ones.isdisjoint(others)

    def _all_store(self, *values: str) -> bool:
        return all(sorted(self.run.stored(name)) == sorted(values) for name in self._replicas())

    def _lost_hint(self, holder: str, node: str, value: str) -> bool:
        return node in self._nodes() and self._holders(value).isdisjoint({holder, node})

    def _got_difference(self, node: str, value: str, sender: str) -> bool:
        return self._was_delivered(node, value, "anti-entropy", sender)

    def _got_repair(self, node: str, value: str) -> bool:
        return self._was_delivered(node, value, "read repair")

    def _is_replaced(self, node: str) -> bool:
        is_owner = any(name == node for _, name in self._owners())
        return not is_owner and all(self.run.stored(name) for name in self._replicas())

    def _has_returned(self, node: str) -> bool:
        values = {tuple(self.run.stored(name)) for name in self._replicas()}
        return node in self._replicas() and len(values) == 1 and values != {()}

    def _has_gained(self, node: str, count: str, total: str) -> bool:
        owners = self._owners()
        return (int(count), int(total)) == (sum(name == node for _, name in owners), len(owners))

    def _have_moved(self, total: str, count: str, node: str, others: str | None) -> bool:
        moved = len(self._owners() - self._owners_before_join)
        return self._has_gained(node, count, total) and moved == int(count) + int(others or 0)

    def _is_measured(self, masterless: str, majority: str, stale: str) -> bool:
        rows = {row.architecture: row for row in short_comparison().rows}
        writers = [
            sum(each.written > 0 for each in rows[name].asked)
            for name in ("masterless", "majority")
        ]
        is_counted = writers == [int(masterless), int(majority)]
        measures = rows["masterless"].measures
        return is_counted and (measures.stale_count, measures.lost_count) == (int(stale), 0)
