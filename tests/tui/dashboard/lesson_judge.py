"""Compares the guide strip's sentences with the simulator, and checks the order of its terms."""

from __future__ import annotations

import re
from collections.abc import Iterable

from cluster.protocol.messages import GetRequest, PutRequest
from cluster.protocol.store.ring import key_hash, members_by_score, partition_of
from tests.system.truth.judges.picture_judge import purpose_of
from tests.system.truth.runs.wiretap import values_of
from tests.tui.dashboard.obedient_reader import ReaderRun, simulated_carts

EXPLANATIONS = {
    r"\breplicas?\b": r"replica \(a copy\)|is called a replica",
    r"\bpartitions?\b": r"called a partition|which is a partition",
    r"\bring\b": r"position on this ring",
    r"\bquorum\b": r"[Qq]uorum: ",
    r"\bsloppy\b": r"Sloppy quorum: ",
    r"\bhints?\b": r"a hint: a copy",
    r"\bhandoff\b": r"Hinted handoff: ",
    r"\bstale\b": r"Stale read: ",
    r"\bconcurrent\b": r"Concurrent writes: ",
    r"\bsiblings?\b": r"Siblings: ",
    r"\bversion vectors?\b": r"Version vector: ",
    r"\banti-entropy\b": r"Anti-entropy: ",
    r"\bread repair\b": r"Read repair: ",
    r"\bre-replicat": r"Re-replication: ",
    r"\brebalanc": r"Rebalancing: ",
    r"\beventual": r"Eventual consistency: ",
    r"\bconsistent hashing\b": r"Consistent hashing: ",
    r"\bmaster\b": r"master(:| is) one node|cluster without a master",
    r"\bsplit brain\b": r"Split brain: ",
    r"\backs?\b": r"(confirmed that with|sent) an ack|confirm \(ack\)",
    r"\bcoordinator\b": r"the coordinator of",
    r"\bfallback\b": r"fallback node n\d keeps a hint",
    r"\bgossip\b": r"(?!)",
    r"\btombstone\b": r"(?!)",
}
"""Each term, and the words that explain it. The strip has no explanation of the last two."""


def unexplained_terms(strips: Iterable[str]) -> list[str]:
    """Return each strip that is the first to use a term, and doesn't explain it."""
    pending, found = dict(EXPLANATIONS), []
    for strip in strips:
        # The offer of the next step can name its subject in advance.
        strip = re.sub(r"Next, press.*", "", strip)
        terms = [each for each in pending if re.search(each, strip, re.IGNORECASE)]
        explanations = [pending.pop(term) for term in terms]
        if not all(re.search(each, strip) for each in explanations):
            found.append(strip)
    return found


class LessonJudge:
    """Finds the strip's claims by their words, and checks them against the nodes' disks and rings."""

    def __init__(self, run: ReaderRun) -> None:
        self.run, self._seen = run, set()
        self._owners_before_join = self._owners_before_removal = self._owners()
        self._claims = {
            "hash": (r"(\S+) lands at (\d+)%", self._is_hash),
            "ranking": (r"ranks the nodes\. The top (\d) (?:are|store)", self._are_top_nodes),
            "write": (r"A client (?:sent|wrote) (\w+)(?:\. The arrows| to n\d, the coordinator)", self._all_store),
            "read": (r"(n\d) asked the replicas (n\d) and (n\d), and the client got (\w+)", self._was_read),
            "detection": (r"(n\d) was killed(?:\. It stopped|, and the other nodes have declared)", self._is_dead),
            "hint": (r"(n\d) missed (?:the write of )?(\w+), so the fallback node (n\d) keeps a hint", self._has_hint),
            "handoff": (r"(n\d) is back, and received (\w+) from (n\d)'s hint", self._got_hint),
            "quorum": (r"The cluster saved (\w+) without (n\d)", self._is_saved_without),
            "replication": (r"(n\d) is back, and stores (\w+), like", self._is_copied),
            "one side": (r"One side saved (\w+)\W.* the replica (n\d), (?:so the fallback node|and as a hint on) (n\d)", self._is_on_one_side),
            "stale read": (r"got the old (\w+), although (\w+) was", self._was_stale),
            "conflict": (r"different values: (\w+) and (\w+)", self._are_apart),
            "siblings": (r"[Ee]ach replica kept both (\w+) and (\w+)", self._all_store),
            "read of siblings": (r"and got both (\w+) and (\w+)", self._client_got),
            "merge": (r"(?:and wrote|write of) (\w+\+\w+)", self._all_store),
            "second hint": (r"(n\d) is down and has missed (\w+), so (n\d) keeps a hint", self._has_hint),
            "lost hint": (r"(?s)(n\d) lost its disk before (n\d) returned.*hint with (\w+).*still has ([\w+]+)", self._lost_hint),
            "read repair": (r"(n\d) answered with the old [\w+]+, but .*client (?:still )?got (\w+)", self._got_repair),
            "unread": (r"(n\d) also missed a write", self._lacks_unread_key),
            "anti-entropy": (r"(n\d) received (\w+) from (n\d), although", self._got_difference),
            "fewer replicas": (r"(n\d) stays dead\W+(?:It stored|so) (\d+) of the (\d+) partitions", self._owns),
            "rebuild": (r"(n\d) was removed from the ring.*The cart is now on ([^.]+)\.", self._is_replaced),
            "return": (r"(n\d) is a member again, and has copied", self._has_returned),
            "join": (r"(n\d) joined, and received (\d+) of the (\d+) replicas", self._has_gained),
            "moves": (r"(\d+) of the (\d+) replicas stayed", self._have_stayed),
            "version vector": (r"(\w+) and (\w+) have each seen a write that the other hasn't", self._are_concurrent),
            "majority": (r"the small side has no .* so it refuses all", self._is_refused_by_majority),
            "failover": (r"(?:heal discarded|master's data, although) (\w+)", self._is_lost_by_failover),
            "masterless": (r"the heal kept (?:both )?(\w+) and (\w+)", self._are_kept_by_masterless),
        }  # fmt: skip

    def check_strip(self) -> None:
        if "add a node" in self.run.line:
            self._owners_before_join = self._owners()
        if "leave it dead" in self.run.line:
            self._owners_before_removal = self._owners()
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
        partition = partition_of(self.run.wiretap.key, self.run.world.config.ring.partitions)
        return {name for number, name in self._owners() if number == partition}

    def _was_delivered(self, node: str, value: str, kind: str, sender: str | None = None) -> bool:
        """Return whether a packet of this kind brought the value that the node now stores."""
        gain = next(each for each in reversed(self.run.wiretap.gains) if each.target == node)
        is_that_packet = kind in map(purpose_of, gain.bodies) and sender in (None, gain.source)
        return is_that_packet and self.run.stored(node) == [value] == list(gain.values)

    # --- The claims ------------------------------------------------------------------------------

    def _is_hash(self, key: str, percent: str) -> bool:
        is_followed = key.encode() == self.run.wiretap.key
        return is_followed and abs(key_hash(key.encode()) / 2**32 * 100 - int(percent)) < 1

    def _are_top_nodes(self, count: str) -> bool:
        partition = partition_of(self.run.wiretap.key, self.run.world.config.ring.partitions)
        return (
            set(members_by_score(partition, list(self._nodes()))[: int(count)]) == self._replicas()
        )

    def _latest_read(self):
        calls, key = reversed(self.run.wiretap.calls), self.run.wiretap.key
        return next(c for c in calls if isinstance(c.request, GetRequest) and c.request.key == key)

    def _client_got(self, *values: str) -> bool:
        return values_of(self._latest_read().response.versions) == tuple(sorted(values))

    def _was_read(self, node: str, one: str, other: str, value: str) -> bool:
        call = self._latest_read()
        has_asked = (call.node, set(call.response.replicas)) == (node, {one, other})
        return has_asked and self._client_got(value)

    def _was_stale(self, old: str, saved: str) -> bool:
        puts = (each for each in self.run.wiretap.calls if isinstance(each.request, PutRequest))
        write = [each for each in puts if each.request.key == self.run.wiretap.key][-1]
        is_saved = (write.request.value.decode(), write.response.outcome) == (saved, "ok")
        overlap = set(write.response.replicas) & set(self._latest_read().response.replicas)
        return is_saved and old != saved and self._client_got(old) and not overlap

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

    def _is_on_one_side(self, value: str, replica: str, fallback: str) -> bool:
        hints = self._nodes()[fallback].hints
        has_hint = any(hints.count_for_target(name) for name in self._replicas())
        is_placed = self._replicas() & {replica, fallback} == {replica}
        return has_hint and is_placed and self._holders(value) == {replica, fallback}

    def _are_apart(self, one: str, other: str) -> bool:
        ones, others = self._holders(one), self._holders(other)
        return bool(ones and others) and ones.isdisjoint(others)

    def _all_store(self, *values: str) -> bool:
        return all(sorted(self.run.stored(name)) == sorted(values) for name in self._replicas())

    def _lost_hint(self, holder: str, node: str, value: str, old: str) -> bool:
        is_outdated = node in self._nodes() and self.run.stored(node) == [old]
        return is_outdated and self._holders(value) == self._replicas() - {holder, node}

    def _lacks_unread_key(self, node: str) -> bool:
        key = self.run.wiretap.key
        requests = (each.request for each in self.run.wiretap.calls)
        is_read = any(isinstance(each, GetRequest) and each.key == key for each in requests)
        others = {tuple(self.run.stored(name)) for name in self._replicas() - {node}}
        return not is_read and len(others) == 1 and tuple(self.run.stored(node)) not in others

    def _owns(self, node: str, count: str, total: str) -> bool:
        owned = sum(name == node for _, name in self._owners())
        partitions = self.run.world.config.ring.partitions
        return self._is_dead(node) and (owned, partitions) == (int(count), int(total))

    def _got_difference(self, node: str, value: str, sender: str) -> bool:
        return self._was_delivered(node, value, "anti-entropy", sender)

    def _got_repair(self, node: str, value: str) -> bool:
        return self._was_delivered(node, value, "read repair") and self._client_got(value)

    def _is_replaced(self, node: str, replicas: str) -> bool:
        is_owner = any(name == node for _, name in self._owners())
        named = set(re.findall(r"n\d", replicas))
        return not is_owner and named == self._replicas() and all(map(self.run.stored, named))

    def _has_returned(self, node: str) -> bool:
        values = {tuple(self.run.stored(name)) for name in self._replicas()}
        is_as_before = self._owners() == self._owners_before_removal
        return is_as_before and node in self._replicas() and len(values) == 1 and values != {()}

    def _has_gained(self, node: str, count: str, total: str) -> bool:
        owners = self._owners()
        return (int(count), int(total)) == (sum(name == node for _, name in owners), len(owners))

    def _have_stayed(self, count: str, total: str) -> bool:
        owners = self._owners()
        return (int(count), int(total)) == (len(owners & self._owners_before_join), len(owners))

    def _are_concurrent(self, *values: str) -> bool:
        """Return whether the last two writes went through different nodes, and both remain."""
        calls, key = self.run.wiretap.calls, self.run.wiretap.key
        puts = [c for c in calls if isinstance(c.request, PutRequest) and c.request.key == key][-2:]
        is_latest = {each.request.value.decode() for each in puts} == set(values)
        return is_latest and puts[0].node != puts[1].node and self._all_store(*values)

    def _story(self, design: str):
        return next(each for each in simulated_carts() if each.design == design)

    def _is_refused_by_majority(self) -> bool:
        side = self._story("majority").small
        return (side.masters, side.read, side.answer) == ((), None, "refused")

    def _is_lost_by_failover(self, value: str) -> bool:
        story = self._story("failover")
        is_saved = (story.small.value, story.small.answer) == (value, "saved")
        return is_saved and value not in story.after

    def _are_kept_by_masterless(self, *values: str) -> bool:
        return sorted(self._story("masterless").after) == sorted(values)
