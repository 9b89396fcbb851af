"""Compares the numbers on the Recovery and Events tabs with the simulator's packets and states.

A number that no pattern judges fails the test. `test_pictures_are_true.py` judges the picture.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator
from functools import cached_property
from itertools import permutations
from typing import Any

import pytest
from msgspec.structs import replace

from cluster.config import SECOND
from cluster.observe.state.incident_accounts import incident_accounts, unresolved_incidents
from cluster.protocol.messages import TreeLeaves, TreeRoots
from cluster.sim.interactive.commands import SimCommand
from tests.system.truth.judges.figure_ledger import CLIENTS, CountedCluster
from tests.system.truth.judges.number_checks import WatchedCluster
from tests.system.truth.runs.delivery import StreamedCluster
from tests.system.truth.runs.wiretap import Wiretap
from tests.tui.story import with_selection
from tui.explain.stage_pictures import stage_picture
from tui.tabs.registry import paint_screen

pytestmark = pytest.mark.slow

PEERS = ("n1", "n2", "n4", "n5")
REPORT_S = 0.55
"""A stage that ends with the nodes' periodic reports can last two more of their intervals."""
TIME, COUNT = r"([\d.]+ m?s)", r"(\d+)"
LABELS = r"\bn\d|\d\d:\d\d:[\d.]+|^\W*\d |stage +0 s.*took|\S+/\S+\d"
"""Node names, clock times, the numbers of the stages, the axis and keys."""
JUDGED_ELSEWHERE = r"writes/s .* min \d+|outage [\d.]+ s|a sample of \d+|all \d+ sampled|\d of 8 partitions readable"
Range = tuple[float, float]
Truths = Iterator[tuple[str, Range]]


def exactly(count: int) -> Range:
    return count, count


def period(began: int, ended: int, late_s: float = 0) -> Range:
    seconds = (ended - began) / SECOND
    rounding = 0.051 if seconds + late_s >= 1 else 0.006
    return seconds - rounding, seconds + rounding + late_s


class Failure(CountedCluster):
    """A cluster in which n3 is killed or paused."""

    def __init__(self, seed: int, fault: str) -> None:
        super().__init__(lambda facts, _: facts, 5, seed=seed, partitions=8, answers_per_s=10)
        self.replicas = self.world.hosts["n3"].node.placement.ring.replica_counts()["n3"]
        self.began = self.run(f"{fault} n3").first(
            "n3", "running", lambda runs: not runs, self.now - SECOND
        )

    @cached_property
    def wiretap(self) -> Wiretap:
        return Wiretap(self.session.simulation)

    def send(self, command: SimCommand) -> bool:
        self.wiretap.look_at_hosts()
        return super().send(command)

    def first(self, node: str, topic: str, holds: Callable[[Any], Any], since: int) -> int:
        changes = self.wiretap.changes(node, topic)
        return next((at for at, state in changes if at >= since and holds(state)), 0)

    def marked(self, state: str, since: int) -> list[int]:
        """Return the times at which the peers gave n3 a state, in order."""
        times = (self.first(n, "opinions", lambda o: o["n3"] == state, since) for n in PEERS)
        return sorted(filter(None, times))

    def hint_changes(self) -> list[tuple[int, str, int]]:
        """Return each time at which a peer's number of hints for n3 changed, with the new number."""
        changes = []
        for name in PEERS:
            before = 0
            for at, counts in self.wiretap.changes(name, "hints"):
                if counts.get("n3", 0) != before:
                    changes.append((at, name, before := counts.get("n3", 0)))
        return sorted(changes)

    @property
    def stored_hints(self) -> int:
        """The hints until the first removal of n3, which ends their stage."""
        until = min(self.marked("removed", self.began), default=self.now)
        changes = [each for each in self.hint_changes() if each[0] < until]
        return sum(max((n for _, node, n in changes if node == peer), default=0) for peer in PEERS)

    def common_truths(self) -> Truths:
        suspected, dead = self.marked("suspect", self.began), self.marked("dead", self.began)
        yield rf"Silent\W+{TIME}", period(self.began, suspected[0])
        yield rf"Suspect\W+{TIME}", period(suspected[0], dead[0])
        yield rf"Dead\W+{TIME}", period(dead[0], dead[-1])
        yield rf"declared dead after {TIME}", period(self.began, dead[-1])
        yield rf"\+{TIME}\W+n3 was (?:killed|paused)", (0, 0)
        yield rf"\+{TIME}.* n3 (?:as )?dead", period(self.began, dead[0])
        yield rf"{COUNT} hints", exactly(self.stored_hints)
        yield rf"2 of 3 replicas\W+max {COUNT}  partitions with 2", exactly(self.replicas)
        running = sum(host.running for host in self.world.hosts.values())
        yield rf"{COUNT} of \1 views agree", exactly(running)
        reported_at = self.ledger.reported[CLIENTS][-1][1]
        saved, failed = (
            len(self.ledger.durations(CLIENTS, kind, 0, reported_at))
            for kind in ("saved", "failed")
        )
        yield rf"{COUNT} writes acknowledged", exactly(saved)
        yield rf"{COUNT} failed after retries", exactly(failed)
        yield r"([\d.]+)% served", exactly(100 * saved / (saved + failed))
        rings = [ring for n in self.world.hosts for _, ring in self.wiretap.changes(n, "ring")]
        sizes = {len(ring.members) for ring in rings} - {1}
        yield rf"ring of {COUNT} nodes", (min(sizes), max(sizes))

    def truths_of_return(self) -> Truths:
        returned = self.first("n3", "running", bool, self.began)
        rejoined, hints = self.marked("alive", returned)[-1], self.hint_changes()
        yield rf"returned after {TIME}", period(self.began, returned)
        yield rf"Keep hints\W+{TIME}", period(hints[0][0], rejoined)
        yield rf"Rejoin\W+{TIME}", period(returned, rejoined)
        yield rf"Hinted handoff\W+{TIME}", period(rejoined, hints[-1][0], REPORT_S)
        caught_up = self.view.incidents[0].stage("returned").ended
        compared: dict[frozenset[str], int] = {}
        for pair, messages in self.wiretap.delivered.items():
            for each in messages:
                if "n3" in pair and isinstance(each.body, TreeRoots) and each.at > caught_up:
                    compared[frozenset(pair)] = min(each.at, compared.get(frozenset(pair), each.at))
        yield rf"Anti-entropy\W+{TIME}", period(caught_up, max(compared.values()), REPORT_S)
        yield rf"Converged\W+{TIME}", (0, REPORT_S)
        yield rf"another {TIME}", period(returned, max(compared.values()), REPORT_S)

    def truths_of_removal(self) -> Truths:
        removed, *_, last_removed = self.marked("removed", self.began)
        copied = max(self.wiretap.changes(name, "receiving")[-1][0] for name in PEERS)
        yield rf"Keep hints\W+{TIME}", period(self.hint_changes()[0][0], removed)
        # The stage begins with the removal that reaches the dashboard first, from any peer.
        spread_s = (last_removed - removed) / SECOND
        yield rf"Re-replicate\W+{TIME}", period(last_removed, copied, REPORT_S + spread_s)
        yield rf"Converged\W+{TIME}", (0, REPORT_S)
        yield rf"{COUNT} replicas rebuilt", exactly(self.replicas)
        yield rf"from the ring after {TIME}", period(self.began, removed)


def painted_rows(cluster: StreamedCluster) -> list[str]:
    """Return the rows of the panels Checks, Stages, Next and Events."""
    rows, is_judged = [], False
    for tab in ("recovery", "events"):
        for line in paint_screen(tab, cluster.scene, 140, 50).lines():
            if line.startswith("╭"):
                is_judged = not line.startswith("╭ Clients")
            elif is_judged and line.startswith("│"):
                rows.append(line.split("│")[1])
    return rows


def assert_figures(rows: list[str], truths: list[tuple[str, Range]]) -> None:
    for pattern, (least, most) in truths:
        figures = [figure for row in rows for figure in re.findall(pattern, row)]
        assert figures, pattern
        for figure in figures:
            value = float(figure.split()[0]) / (1_000 if figure.endswith("ms") else 1)
            assert least <= value <= most, pattern


def assert_true(rows: list[str], truths: list[tuple[str, Range]]) -> None:
    assert_figures(rows, truths)
    # All rows of Events get their offset in the same way as the two that are judged.
    known = "|".join((LABELS, JUDGED_ELSEWHERE, rf"\+{TIME}"))
    for pattern in (*(pattern for pattern, _ in truths), known):
        rows = [re.sub(pattern, "", row) for row in rows]
    assert not [row.strip() for row in rows if re.search(r"\d", row)]


@pytest.mark.parametrize("seed", range(1, 5))
def test_figures_of_a_return_are_true(seed: int) -> None:
    cluster = Failure(seed, "kill").run(4, "start n3", 3)
    assert_true(painted_rows(cluster), [*cluster.common_truths(), *cluster.truths_of_return()])


def test_figures_of_a_removal_are_true() -> None:
    cluster = Failure(1, "pause").run(14)
    assert_true(painted_rows(cluster), [*cluster.common_truths(), *cluster.truths_of_removal()])


def truths_of_split(tap: Wiretap, began: int, healed: int) -> Truths:
    pairs = [(a, b) for a, b in permutations(tap.world.hosts, 2) if (a <= "n2") != (b <= "n2")]

    def marked(states: tuple[str, ...], since: int) -> list[int]:
        return sorted(
            next(at for at, of in tap.changes(a, "opinions") if at >= since and of[b] in states)
            for a, b in pairs
        )

    suspected, dead = marked(("suspect", "dead"), began)[0], marked(("dead",), began)
    rejoined = marked(("alive",), healed)[-1]
    hints = sorted(at for n in tap.world.hosts for at, _ in tap.changes(n, "hints") if at > began)
    yield rf"Silent\W+{TIME}", period(began, suspected)
    yield rf"Suspect\W+{TIME}", period(suspected, dead[0])
    yield rf"Dead\W+{TIME}", period(dead[0], dead[-1])
    yield rf"declared dead after {TIME}", period(began, dead[0])
    yield rf"Keep hints\W+{TIME}", period(hints[0], healed)
    yield rf"returned after {TIME}", period(began, healed)
    yield rf"Rejoin\W+{TIME}", period(healed, rejoined)
    yield rf"Hinted handoff\W+{TIME}", period(healed, max(rejoined, hints[-1]), REPORT_S)
    yield rf"Converged\W+{TIME}", (0, REPORT_S)


def first_comparison_and_match(tap: Wiretap, one: str, other: str, since: int) -> tuple[int, int]:
    """Return when two nodes first compared their root hashes, and when all of those were equal.
    The stage can end in between, if the roots differ only by a write that is in flight.
    """
    messages = (*tap.sent[one, other], *tap.sent[other, one])
    replies = [each for each in messages if isinstance(each.body, TreeLeaves) and each.at > since]
    matches = [each for each in replies if not (each.body.differing or each.body.refused)]
    return min(each.at for each in replies), min(each.at for each in matches)


@pytest.mark.parametrize("seed", range(1, 4))
def test_durations_of_a_split_are_true(seed: int) -> None:
    cluster = WatchedCluster(5, seed=seed, partitions=8, answers_per_s=5, profile="interactive")
    began = cluster.now
    healed = cluster.run("split n1,n2", 7).now
    tap = cluster.run("heal", 5).tap
    caught_up = cluster.view.incidents[0].stage("returned").ended
    owners = cluster.running["n1"].placement.ring.owners
    pairs = {(a, b) for each in owners for a, b in permutations(each, 2) if a <= "n2" < b}
    times = [first_comparison_and_match(tap, *pair, caught_up) for pair in pairs]
    compared, matched = map(max, zip(*times, strict=True))
    late_s = (matched - compared) / SECOND + REPORT_S
    truths = [
        *truths_of_split(tap, began, healed),
        (rf"Anti-entropy\W+{TIME}", period(caught_up, compared, late_s)),
        (rf"another {TIME}", period(healed, compared, late_s)),
    ]
    assert_figures(painted_rows(cluster), truths)


def test_share_of_served_requests_is_true_after_an_outage() -> None:
    cluster = CountedCluster(lambda facts, _: facts, 3, architecture="single", answers_per_s=10)
    ledger = cluster.run("kill n1", 8, "start n1", 8).ledger
    reported_at = ledger.reported[CLIENTS][-1][1]
    served = len(ledger.durations(CLIENTS, "succeeded", 0, reported_at))
    share = 100 * served / (served + len(ledger.durations(CLIENTS, "gave up", 0, reported_at)))
    assert share < 99
    assert_figures(painted_rows(cluster), [(r"([\d.]+)% served", (share - 0.1, share + 0.1))])


def test_stall_is_as_long_as_the_pause() -> None:
    cluster = Failure(1, "pause").run(2, "resume n3", 1)
    least, most = period(cluster.began, cluster.first("n3", "running", bool, cluster.began))
    # A node measures the stall from its first overdue timer.
    truth = rf"stalled for {TIME}", (least - REPORT_S / 2, most)
    assert_figures([line.text for line in cluster.view.events], [truth])


@pytest.mark.parametrize("fault", [("slow n2 500ms", "slow n2 nothing"), ("split n1,n2", "heal")])
def test_catch_up_has_one_total(fault: tuple[str, str]) -> None:
    cluster = StreamedCluster(4, 29717, profile="interactive", partitions=8, answers_per_s=20)
    view = cluster.run(fault[0], 6, fault[1], 4).view
    accounts = [each for each in incident_accounts(view, view.at) if each.stage("returned").count]
    assert accounts
    for account in accounts:
        stage = account.stage("returned")
        assert stage_picture(view, account, stage, "cart").steps[-1].meaning.count == stage.count


def test_incident_of_a_replaced_node_is_resolved_when_the_node_has_departed() -> None:
    view = StreamedCluster(4, partitions=8, background_writes=False).run("kill n3", 12).view
    assert view.incidents[0].ended
    assert unresolved_incidents(view, view.at)
    departed = replace(view, nodes=view.nodes | {"n3": replace(view.nodes["n3"], departed=True)})
    assert not unresolved_incidents(departed, view.at)


def test_forecast_of_a_removal_comes_true() -> None:
    cluster = Failure(1, "kill").run(3)
    text, shown_at = " ".join(painted_rows(cluster)), cluster.now
    ((seconds, replicas),) = re.findall(r"in ([\d.]+) s.* its (\d+) replicas", text)
    least, most = period(shown_at, cluster.run(7).marked("removed", shown_at)[0])
    assert least - 0.1 <= float(seconds) <= most + 0.1
    assert int(replicas) == cluster.replicas


def test_lanes_count_the_writes_that_each_node_acknowledged() -> None:
    cluster = CountedCluster(lambda facts, _: facts, 3, answers_per_s=20, background_writes=False)
    lines = paint_screen("recovery", with_selection(cluster.run(4).scene, scroll=1), 80, 24).lines()
    lanes = re.findall(r"(?m)^│ (n\d)  \D+ (\d+) ", "\n".join(lines))
    assert len(lanes) == 3
    for name, count in lanes:
        times = [at for at, _ in cluster.ledger.events[name, "saved"]]
        assert sum(at < cluster.now - SECOND // 2 for at in times) <= int(count) <= len(times)
