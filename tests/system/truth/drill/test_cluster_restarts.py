"""Compares the entry for a restart of all nodes, and "keeps restarting", with the simulator's hosts."""

from __future__ import annotations

from random import Random

import pytest

from cluster.analysis.node_clocks import clock_skew_or_zero_us, to_local_time
from cluster.config import DEMO, LAN, MS, SECOND
from cluster.observe.recording.cluster_restart import find_cluster_restart
from cluster.observe.state.nodes.stability import recent_periods
from cluster.protocol.inputs import ForgetCommand
from masterless.cli.text import incidents
from tests.system.truth.drill.cluster import DrillCluster, Vantage
from tests.system.truth.drill.listing import listing
from tests.system.truth.runs.late_observer import Schedule

pytestmark = pytest.mark.slow


class RestartedCluster(DrillCluster):
    """A cluster whose facts arrive in the observer's time, as far as the commands convert them."""

    def __init__(self, nodes=3, config=LAN, **options) -> None:
        self.started_at: dict[str, int] = {}
        super().__init__(Schedule((), nodes, config=config, **options))

    def stop(self, *names: str, verb: str = "kill") -> None:
        for name in names or self.running:
            self.do(verb, name)
        self.simulation.run(2)

    def start(self, *names: str, gap_s: float = 0) -> None:
        for name in names:
            self.started_at[name] = self.now
            self.do("start", name)
            self.simulation.run(gap_s)

    def roll(self, *names: str, gap_s: float = 3) -> None:
        for name in names:
            self.do("kill", name)
            self.simulation.run(0.3)
            self.start(name, gap_s=gap_s)

    def save_members(self, name: str) -> None:
        """Make one node store its member list, as it does at the end of a transfer."""
        self.world.host(name).node._save_state()
        self.simulation.run(2)

    def forget(self, *names: str) -> None:
        """Forget stopped members, once the running nodes have declared them dead."""
        self.simulation.run(40)
        node = self.running[0]
        self.world.ask(node, ForgetCommand(names), lambda _response: None)
        self.simulation.run(5)
        records = self.world.host(node).node.members.records
        assert all(records[name].is_forcibly_removed for name in names)

    def entry(self, *unread: str):
        self.simulation.run(3)
        return find_cluster_restart(
            [fact for fact in self.failure_history().facts if fact.node not in unread]
        )

    def _snapshots(self):
        return self._in_local_time(super()._snapshots())

    def _history(self, snapshots):
        return self._in_local_time(super()._history(snapshots))

    def _in_local_time(self, facts):
        offsets = {
            n: clock_skew_or_zero_us(h.clock.offset_us, 0) for n, h in self.world.hosts.items()
        }
        return [to_local_time([fact], offsets[fact.node])[0] for fact in facts]

    def crash_loops(self) -> set[str]:
        """Return the nodes that `status`, `inspect` or `incidents` accuses."""
        views = [self.view_from(Vantage("all"), is_dashboard=each) for each in (False, True)]
        periods = [each for view in views for each in recent_periods(view, self.now)]
        periods += listing(self)[0].unstable_periods
        return {name for each in periods if each.kind == "crashes" for name in each.nodes}


@pytest.mark.parametrize(
    ("architecture", "verb", "gap_s"),
    [("masterless", "kill", 0), ("masterless", "power-off", 20), ("majority", "kill", 7), ("failover", "power-off", 0.4)],
)  # fmt: skip
def test_a_restart_of_all_nodes_has_an_entry(architecture, verb, gap_s) -> None:
    cluster = RestartedCluster(architecture=architecture)
    cluster.stop(verb=verb)
    cluster.start("n2", "n3", "n1", gap_s=gap_s)
    cluster.simulation.run(20)
    document, headings, sections = listing(cluster)
    restart = document.cluster_restart
    assert restart.nodes == ("n1", "n2", "n3")
    assert restart.first_started_at == pytest.approx(cluster.started_at["n2"], abs=50 * MS)
    assert restart.last_started_at == pytest.approx(cluster.started_at["n1"], abs=50 * MS)
    (row,) = headings
    assert restart.summary in row
    assert restart.summary in sections[0]
    assert not document.open


def test_the_entry_says_what_is_lost_and_has_no_duration() -> None:
    cluster = RestartedCluster()
    cluster.stop()
    cluster.start("n1", "n2", "n3")
    cluster.simulation.run(5)
    (row,) = listing(cluster)[1]
    assert " or earlier  " in row
    assert row.endswith(
        "All nodes restarted. The earlier history is lost, so the nodes don't know when or why they stopped"
    )


def test_swapped_addresses_have_an_entry_and_are_no_crash_loop() -> None:
    cluster = RestartedCluster()
    cluster.stop()
    hosts = [cluster.world.host(name) for name in ("n1", "n2", "n3")]
    addresses = [host.address for host in hosts]
    for host, address in zip(hosts, addresses[1:] + addresses[:1], strict=True):
        host.address, cluster.world._by_address[address] = address, host
    cluster.start("n1", "n2", "n3", gap_s=3)
    cluster.simulation.run(10)
    assert cluster.entry()
    assert not cluster.crash_loops()


def test_the_entry_includes_a_new_disk_but_not_a_new_member() -> None:
    cluster = RestartedCluster()
    cluster.stop()
    cluster.play([("wipe", "n3")])
    cluster.start("n1", "n2", "n3", gap_s=2)
    cluster.simulation.add()
    assert cluster.entry().nodes == ("n1", "n2", "n3")


@pytest.mark.parametrize("nodes", [1, 3])
def test_only_a_start_with_used_disks_is_a_restart(nodes) -> None:
    cluster = RestartedCluster(nodes)
    names = cluster.running
    assert cluster.entry() is None
    cluster.stop()
    cluster.start(*names)
    assert cluster.entry()
    cluster.stop()
    cluster.play([("wipe", name) for name in names])
    cluster.start(*names)
    assert cluster.entry() is None


@pytest.mark.parametrize(("nodes", "gap_s"), [(2, 3), (3, 0.5), (5, 10)])
def test_a_rolling_restart_has_no_entry(nodes, gap_s) -> None:
    cluster = RestartedCluster(nodes)
    for _ in range(2):  # In the second round, the boot epochs on the disks are outdated.
        cluster.roll(*cluster.running, gap_s=gap_s)
        assert cluster.entry() is None


def test_a_rolling_restart_has_no_entry_while_the_nodes_forget_it() -> None:
    cluster = RestartedCluster(2)
    cluster.roll("n1", "n2", gap_s=2)
    facts = cluster.failure_history().facts
    for oldest in (fact.seq for fact in facts if fact.node == "n1"):
        retained = [fact for fact in facts if fact.node != "n1" or fact.seq >= oldest]
        assert find_cluster_restart(retained) is None


def test_one_node_that_bridges_the_outage_prevents_the_entry() -> None:
    cluster = RestartedCluster()
    cluster.stop("n1", "n2")
    cluster.start("n1", gap_s=2)
    cluster.stop("n3")
    cluster.start("n2", "n3")
    assert cluster.entry() is None


def test_a_new_member_that_keeps_running_prevents_the_entry() -> None:
    cluster = RestartedCluster(1)
    cluster.roll("n1")
    cluster.simulation.add()
    cluster.simulation.run(3)
    cluster.roll("n1")
    assert cluster.entry() is None


def test_a_rolling_restart_during_a_split_has_no_entry() -> None:
    cluster = RestartedCluster(2)
    cluster.do("split", "n1")
    cluster.roll("n1", "n2", gap_s=8)
    cluster.do("heal")
    cluster.simulation.run(40)
    assert cluster.entry() is None


def test_a_member_that_is_unread_or_has_forgotten_its_start_prevents_the_entry() -> None:
    cluster = RestartedCluster(facts_max=60)
    cluster.stop()
    cluster.start("n1", "n2", "n3")
    assert cluster.entry("n3") is None
    assert cluster.entry()
    cluster.simulation.run(60)
    assert cluster.entry() is None


@pytest.mark.parametrize("verb", ["kill", "power-off"])
def test_the_entry_names_a_late_host_until_it_starts(verb) -> None:
    cluster = RestartedCluster(4)
    cluster.stop(verb=verb)
    cluster.start("n1", "n2", "n3", gap_s=2)
    early = cluster.entry()
    assert (early.nodes, early.absent) == (("n1", "n2", "n3"), ("n4",))
    cluster.simulation.run(40)
    assert cluster.entry() == early
    cluster.start("n4")
    late = cluster.entry()
    assert (late.nodes, late.absent) == (("n1", "n2", "n3", "n4"), ())


def test_the_entry_remains_after_a_lost_host_is_forgotten() -> None:
    cluster = RestartedCluster(4)
    cluster.stop()
    cluster.start("n1", "n2", "n3")
    cluster.forget("n4")
    restart = cluster.entry()
    assert (restart.nodes, restart.absent) == (("n1", "n2", "n3"), ("n4",))


def test_half_of_the_members_get_an_entry_only_once_the_others_are_forgotten() -> None:
    cluster = RestartedCluster(4)
    cluster.stop()
    cluster.start("n1", "n2")
    assert cluster.entry() is None
    cluster.forget("n3", "n4")
    assert cluster.entry().absent == ("n3", "n4")


def test_a_member_that_bridged_the_outage_prevents_the_entry_after_it_is_forgotten() -> None:
    cluster = RestartedCluster(4)
    cluster.stop("n1", "n2", "n3")
    cluster.start("n1", "n2", "n3", gap_s=0.2)
    facts = [fact for fact in cluster.failure_history().facts if fact.node != "n4"]
    assert find_cluster_restart(facts) is None, "no periodic report has the contact yet"
    cluster.stop("n4")
    assert cluster.entry() is None
    cluster.forget("n4")
    assert cluster.entry() is None


def test_a_rolling_restart_beside_a_dead_member_has_no_entry() -> None:
    cluster = RestartedCluster(4)
    cluster.stop("n4")
    cluster.roll("n1", "n2", "n3")
    assert cluster.entry() is None


def test_the_entry_does_not_claim_that_a_node_behind_a_split_stopped() -> None:
    cluster = RestartedCluster()
    cluster.do("split", "n3")
    cluster.stop("n1", "n2")
    cluster.start("n1", "n2")
    cluster.simulation.run(3)
    failures = cluster.failure_history()
    failures = failures._replace(facts=[each for each in failures.facts if each.node != "n3"])
    text = "\n".join(
        incidents.incidents_text(incidents.build_incidents_document(failures, cluster.now))
    )
    assert "  All reachable nodes restarted. " in text
    assert " n3 has not responded since, and might have stopped or be cut off\n" in text
    cluster.do("heal")
    cluster.simulation.run(40)
    assert cluster.entry() is None


@pytest.mark.parametrize("offset_s", [-40, 1, 40])
def test_a_wrong_clock_neither_causes_nor_hides_the_entry(offset_s) -> None:
    cluster = RestartedCluster()
    cluster.world.skew_clock("n2", offset_s * SECOND, 0)
    cluster.roll("n1", "n2", "n3")
    assert cluster.entry() is None
    cluster.stop()
    cluster.start("n2", "n1", "n3", gap_s=2)
    assert cluster.entry().first_started_at == pytest.approx(
        cluster.started_at["n2"], abs=1.1 * SECOND
    )


def test_a_peer_that_learns_of_a_restart_late_counts_no_second_one() -> None:
    cluster = RestartedCluster()
    cluster.simulation.run(10)
    cluster.play([("pause", "n3"), ("split", "n3")])
    cluster.stop("n1", verb="power-off")
    cluster.play([4, ("start", "n1"), 3, ("resume", "n3"), 6, ("heal",), 15])
    for name in ("n2", "n3"):
        lost = cluster.world.host(name).node.members.links.lost
        assert [each.target for each in lost if each.has_restarted] == ["n1"]
    assert not cluster.crash_loops()


@pytest.mark.parametrize("seed", [0, 7, 1, 2, 3, 4])
def test_one_restart_of_each_node_is_no_crash_loop(seed) -> None:
    rng = Random(seed)
    cluster = RestartedCluster(5, rng.choice((LAN, DEMO)), seed=seed)
    names = cluster.running
    for name in rng.sample(names, 4):  # Each disk gets other boot epochs for the members.
        cluster.roll(*rng.sample(names, 2))
        cluster.save_members(name)
    cluster.stop(verb=rng.choice(("kill", "power-off")))
    for name in rng.sample(names, len(names)):
        cluster.world.skew_clock(name, rng.choice((0, -SECOND, SECOND, 20 * SECOND)), 0)
        cluster.start(name, gap_s=rng.choice((0, 3, 8)))
    assert cluster.entry()
    cluster.simulation.run(8)
    assert not cluster.crash_loops()


@pytest.mark.parametrize("names", [("n2",), ("n2", "n3")])
def test_two_restarts_are_a_crash_loop(names) -> None:
    cluster = RestartedCluster(5)
    for _ in range(2):
        cluster.stop(*names)
        cluster.simulation.run(4)
        cluster.start(*names)
        cluster.simulation.run(8)
    assert cluster.crash_loops() == set(names)
