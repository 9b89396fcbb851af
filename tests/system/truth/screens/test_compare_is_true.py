"""Compares the painted results of a comparison with the planned load, the responses and the disks."""

from __future__ import annotations

import re
from itertools import pairwise

import pytest

from cluster.config import MS, ORDERED_ARCHITECTURES, SECOND
from cluster.experiments.compare.schedules import CLIENT_TIMEOUT_US, ScheduledClients
from cluster.experiments.compare.simulated import compare_architectures
from cluster.observe.view.model import ClusterView
from cluster.protocol.messages import GetRequest, PutRequest, ReadResponse
from cluster.protocol.records.versions import EMPTY, Versions
from cluster.protocol.store.ring import partition_of
from tests.system.truth.judges.number_checks import is_rounded, panels
from tests.system.truth.runs.wiretap import Call
from tui.compare_state import CompareState
from tui.scene import Scene
from tui.tabs.registry import paint_screen

DURATION_US = 14 * SECOND
SEED = 2
"""A seed with which `masterless` fails a read in the split."""
ROW = re.compile(
    r"(?P<outage>none|[\d.]+ s) +(?P<lost>\d+) of (?P<saved>\d+) +(?P<stale>\d+)"
    r" +(?P<masters>–|never|[\d.]+ m?s) +(?P<moved>\d+) *\n(?P<conclusion>.*)"
)


class Witness:
    """Watches the nodes from the first writes. Its times count from the start of the schedule."""

    def __init__(self, clients: ScheduledClients) -> None:
        self.world, self.planned = clients.nodes, clients._plan
        self.served: list[Call] = []
        self.failed_reads: list[Call] = []
        self.master_counts: list[tuple[int, int]] = []
        self.moved = 0
        self._began, self._ask = self.world.now, self.world.ask
        self._ring = self.first_ring = self.world.hosts["n5"].node.placement.ring
        self.world.ask = self._on_ask
        self._skipped_writes: list[int] = []
        self._clients, self._start_request = clients, clients._start_request
        clients._start_request = self._on_start
        self.world.watchers.append(self._look_at_nodes)

    def start_clock(self) -> None:
        elapsed, self._began = self.world.now - self._began, self.world.now
        for call in self.served:
            call.at, call.answered_at = call.at - elapsed - 1, call.answered_at - elapsed - 1

    def _on_start(self, planned) -> None:
        """Record a planned write that is skipped because another client writes the same hot key."""
        if not planned.reads_only and planned.key in self._clients._writers:
            self._skipped_writes.append(planned.at)
        self._start_request(planned)

    def _on_ask(self, name, request, then) -> None:
        call = Call(self.world.now - self._began, name, request)

        def on_response(response) -> None:
            call.response, call.answered_at = response, self.world.now - self._began
            is_ok = isinstance(response, ReadResponse) or getattr(response, "outcome", "") == "ok"
            is_client = call.at < DURATION_US + CLIENT_TIMEOUT_US
            if is_ok and is_client and call.answered_at - call.at < CLIENT_TIMEOUT_US:
                self.served.append(call)
            elif is_client and isinstance(request, GetRequest):
                self.failed_reads.append(call)
            then(response)

        self._ask(name, request, on_response)

    def _look_at_nodes(self, _fact) -> None:
        nodes = [host.node for host in self.world.hosts.values() if host.node]
        self.master_counts.append((self.world.now, sum(n.policy.rule().leads for n in nodes)))
        ring = self.world.hosts["n5"].node.placement.ring
        if ring is not self._ring:
            pairs = zip(self._ring.owners, ring.owners, strict=True)
            self.moved += sum(len({*new} - {*old}) for old, new in pairs)
            self._ring = ring

    @property
    def saved(self) -> list[Call]:
        return [call for call in self.served if isinstance(call.request, PutRequest)]

    def includes(self, versions: Versions, write: Call) -> bool:
        """Return whether a key's state has a write, or a value that may have replaced it."""
        if self.world.config.architecture.kind == "masterless":
            context = write.response.context
            return all(versions.context.get(actor, 0) >= n for actor, n in context.items())
        older = {each.request.value for each in self.saved if each.answered_at < write.at}
        return any(sibling.value not in older for sibling in versions.siblings)

    def is_lost(self, write: Call) -> bool:
        """Return whether no disk has a write, unless a client saved a replacement. A master
        also lets a write without a context replace a value.
        """
        key = write.request.key
        has_master = self.world.config.architecture.kind in ORDERED_ARCHITECTURES
        for later in (each for each in self.saved if each.request.key == key):
            seen = later.request.context
            is_blind = has_master and not seen and later.at > write.answered_at
            if is_blind and later.response.replicas == write.response.replicas:
                return False
            if all(seen.get(actor, 0) >= n for actor, n in write.response.context.items()):
                return False
        partition = partition_of(key, self.world.config.ring.partitions)
        records = (host.disk.record(partition, key) for host in self.world.hosts.values())
        return not any(self.includes(each.versions if each else EMPTY, write) for each in records)

    def is_stale(self, read: Call) -> bool:
        return isinstance(read.response, ReadResponse) and any(
            write.answered_at < read.at and not self.includes(read.response.versions, write)
            for write in self.saved
            if write.request.key == read.request.key
        )

    def replicas_on_side(self, read: Call) -> int:
        """Return the number of a key's first replicas on the reader's side of `split-2-3`."""
        owners = self.first_ring.owners[partition_of(read.request.key, len(self.first_ring.owners))]
        return sum((name in ("n1", "n2")) == (read.node in ("n1", "n2")) for name in owners)

    def served_share(self, began: int, ended: int) -> float:
        load = sum(2 - each.reads_only for each in self.planned if began <= each.at < ended)
        load -= sum(began <= at < ended for at in self._skipped_writes)
        return sum(began <= call.at < ended for call in self.served) / load

    def read_and_write_shares(self, began: int, ended: int) -> list[float]:
        planned = [each for each in self.planned if began <= each.at < ended]
        writes = sum(not each.reads_only for each in planned)
        writes -= sum(began <= at < ended for at in self._skipped_writes)
        served = [type(call.request) for call in self.served if began <= call.at < ended]
        return [served.count(GetRequest) / len(planned), served.count(PutRequest) / writes]


@pytest.fixture
def witnesses(monkeypatch: pytest.MonkeyPatch) -> list[Witness]:
    """The witness of each simulation that the test runs."""
    witnesses: list[Witness] = []
    write_first_values, start = ScheduledClients.write_first_values, ScheduledClients.start

    def write_with_witness(clients: ScheduledClients, on_done) -> None:
        witnesses.append(Witness(clients))
        write_first_values(clients, on_done)

    def start_with_witness(clients: ScheduledClients) -> None:
        witnesses[-1].start_clock()
        start(clients)

    monkeypatch.setattr(ScheduledClients, "write_first_values", write_with_witness)
    monkeypatch.setattr(ScheduledClients, "start", start_with_witness)
    return witnesses


@pytest.mark.slow
@pytest.mark.parametrize(
    ("schedule", "architecture"),
    [
        ("split-2-3", "single"),
        ("split-2-3", "failover"),
        *(
            pytest.param(*case, marks=pytest.mark.slow)
            for case in (
                ("kill-master", "single"),
                ("split-2-3", "majority"),
                ("split-2-3", "masterless"),
                ("grow-5-to-6", "masterless"),
            )
        ),
    ],
)
def test_results_are_true(schedule, architecture, witnesses: list[Witness]) -> None:
    comparison = compare_architectures(schedule, SEED, [architecture], duration_us=DURATION_US)
    scene = Scene(ClusterView(), 0, compare=CompareState(schedule, found={schedule: comparison}))
    *_, results = panels(paint_screen("compare", scene, 120, 36))
    (witness,), row = witnesses, ROW.search(results)
    print(row[0])

    assert int(row["saved"]) == len(witness.saved)
    assert int(row["lost"]) == sum(map(witness.is_lost, witness.saved))
    assert int(row["stale"]) == sum(map(witness.is_stale, witness.served))
    assert int(row["moved"]) == witness.moved
    overlap_us = sum(b[0] - a[0] for a, b in pairwise(witness.master_counts) if a[1] > 1)
    assert is_rounded(row["masters"], overlap_us) if overlap_us else row["masters"] in "– never"

    # An outage begins with the first request after a success.
    times = [each.at for each in witness.planned]
    outage_us = max(
        later.answered_at - next((at for at in times if at >= earlier.answered_at), DURATION_US)
        for earlier, later in pairwise(witness.served)
    )
    silence_us = max(b.answered_at - a.answered_at for a, b in pairwise(witness.served))
    if row["outage"] == "none":
        assert outage_us < 500 * MS
    else:
        assert outage_us - 50 * MS <= float(row["outage"][:-2]) * SECOND <= silence_us + 50 * MS

    # A skipped write counts as failed if its read fails, hence the tolerance.
    share = pytest.approx(witness.served_share(*comparison.hurt_us), abs=0.02)
    assert comparison.rows[0].during.success_rate == share
    measured = comparison.rows[0].reads_during, comparison.rows[0].writes_during
    shares = [counts.success_rate for counts in measured]
    assert shares == pytest.approx(witness.read_and_write_shares(*comparison.hurt_us), abs=0.02)
    *_, narrow_results = panels(paint_screen("compare", scene, 80, 24))
    for text in (row["conclusion"], narrow_results):
        percents = re.findall(r"([\d.]+)%", text)
        assert percents or not int(row["lost"])
        if percents:
            assert [float(each) / 100 for each in percents] == pytest.approx(shares, abs=0.005)
    is_explained = schedule == "split-2-3" and architecture == "masterless"
    for size in ((80, 24), (120, 36)):
        screen = "".join(paint_screen("compare", scene, *size).lines())
        assert ("on a side without the key" in screen) == is_explained
    if is_explained:
        assert witness.failed_reads
        assert all(witness.replicas_on_side(read) < 2 for read in witness.failed_reads)
    whole_run = pytest.approx(witness.served_share(0, DURATION_US), abs=0.02)
    assert comparison.rows[0].measures.total.success_rate == whole_run
