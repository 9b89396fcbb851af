"""Tests that a list of keys is exact, or says that it is incomplete, on simulated nodes."""

from __future__ import annotations

import pickle
from collections.abc import Callable
from itertools import count

import pytest
from msgspec.structs import replace

from cluster.client.protocol import Request
from cluster.config import DEMO, SECOND, ArchitectureConfig, ArchitectureName, RingConfig
from cluster.facts.envelope import Fact
from cluster.facts.node import TombstonesReaped
from cluster.protocol.inputs import ForgetCommand
from cluster.protocol.store.ring import partition_of
from cluster.values.members import NodeId
from masterless import KeyList, OutcomeUnknownError, RequestError, Simulation
from tests.cluster.client.key_ledger import ARCHITECTURES, before_each_request, run_trial

SMALL = replace(DEMO, ring=RingConfig(partitions=8))
KEYS = sorted(f"key/{number}" for number in range(24))


def cluster_with_keys(kind: ArchitectureName = "masterless", size: int = 5) -> Simulation:
    cluster = Simulation(size, seed=1, architecture=kind, config=SMALL)
    for key in KEYS:
        cluster.client().put(key, "value")
    cluster.run(1)
    return cluster


def list_with_event(
    cluster: Simulation, via: str, at: int, event: Callable[[], None]
) -> KeyList | None:
    """List the keys, and call `event` before request number `at`. Return None if the scan is shorter."""
    numbers: list[int] = []

    def interrupt(number: int, _address: str, _request: Request) -> None:
        numbers.append(number)
        if number == at:
            event()

    with before_each_request(interrupt):
        listed = cluster.client(via).keys(partial=True)
    return listed if at in numbers else None


@pytest.mark.slow
@pytest.mark.parametrize("kind", ARCHITECTURES)
def test_list_has_the_live_keys_with_the_prefix(kind: ArchitectureName) -> None:
    cluster = cluster_with_keys(kind, 3)
    client = cluster.client("n3")
    odd_keys = ["a b&c=%41+", "line\nbreak", "日本", b"\xff\x00"]
    for key in odd_keys:
        client.put(key, b"")
    client.increment("visits")
    client.delete("key/0")
    client.delete("never written")

    listed = client.keys()
    assert listed == [odd_keys[0], *KEYS[1:], odd_keys[1], "visits", *odd_keys[2:]]
    assert (listed.complete, listed.reason, listed.unread) == (True, None, {})
    assert pickle.loads(pickle.dumps(listed)).complete
    assert client.keys("key/2") == ["key/2", "key/20", "key/21", "key/22", "key/23"]
    for key in odd_keys:
        assert client.keys(key) == [key]


def test_records_of_rooms_are_listed_only_under_their_prefix() -> None:
    client = Simulation(3, config=SMALL).client()
    client.open_room("friday")
    client.put("road", "x")
    assert (client.keys("ro"), client.keys("room/")) == (["road"], ["room/friday"])


@pytest.mark.slow
def test_one_unread_node_is_named_and_two_make_the_list_incomplete() -> None:
    cluster = cluster_with_keys()
    cluster.kill("n2")
    listed = cluster.client("n1").keys()
    assert (listed, listed.complete, list(listed.unread)) == (KEYS, True, ["n2"])

    cluster.pause("n4")
    with pytest.raises(RequestError) as failure:
        cluster.client("n1").keys()
    assert failure.value.kind == "unavailable"
    listed = cluster.client("n1").keys(partial=True)
    assert (listed.reason, list(listed.unread)) == ("nodes-unread", ["n2", "n4"])


@pytest.mark.slow
def test_scan_repairs_nothing_and_merges_both_sides_of_a_split() -> None:
    cluster = cluster_with_keys()
    cluster.split("n1", "n2")
    cluster.run(5)
    contexts = {key: cluster.client("n3").get(key, r=1).context for key in KEYS}
    deleted = [key for key in KEYS[:8] if contexts[key]]
    for key in deleted:
        cluster.client("n3").delete(key, context=contexts[key])
    cluster.client("n1").put("only left", "x", context="")
    copies = [cluster.client(node).keys(here=True) for node in cluster.nodes]
    assert set(deleted) & set(copies[0])

    assert cluster.client("n5").keys() == [*(k for k in KEYS if k not in deleted), "only left"]
    assert [cluster.client(node).keys(here=True) for node in cluster.nodes] == copies


@pytest.mark.slow
@pytest.mark.long
def test_split_that_heals_between_any_two_requests_hides_no_key() -> None:
    """The fallback nodes hand their copies to owners that the scan has already read."""
    config = replace(DEMO, ring=RingConfig(partitions=10))
    for at in count(1):
        cluster = Simulation(5, seed=1, config=config)
        cluster.split("n4", "n5")
        cluster.run(5)
        for key in KEYS:
            cluster.client("n5").put(key, "value", context="")

        def heal(cluster: Simulation = cluster) -> None:
            cluster.heal()
            cluster.run(12)

        listed = list_with_event(cluster, "n1", at, heal)
        if listed is None:
            break
        kept = {key for node in ("n4", "n5") for key in cluster.client(node).keys(here=True)}
        assert kept < set(KEYS), "some keys must have left both nodes that accepted them"
        assert (listed, listed.complete) == (KEYS, True), at
    assert at > 15


@pytest.mark.slow
@pytest.mark.long
def test_removal_of_tombstones_during_the_scan_revives_no_key() -> None:
    """The scan reads the stale values of n1, and then the nodes that have removed the tombstones."""
    config = replace(SMALL, reap=replace(SMALL.reap, tombstone_grace_us=SECOND))
    for at in count(1):
        facts: list[Fact] = []
        cluster = Simulation(3, seed=1, config=config, on_fact=facts.append)
        contexts = {key: cluster.client().put(key, "value", w=3).context for key in KEYS}
        cluster.split("n1")
        for key in KEYS[1:]:
            cluster.client("n2").delete(key, context=contexts[key])

        def heal(cluster: Simulation = cluster) -> None:
            cluster.heal()
            cluster.run(25)

        listed = list_with_event(cluster, "n1", at, heal)
        if listed is None:
            break
        assert any(isinstance(fact.payload, TombstonesReaped) for fact in facts)
        assert (listed, listed.complete) == (KEYS[:1], True), at
    assert at > 9


@pytest.mark.slow
def test_forgotten_node_revives_no_key() -> None:
    config = replace(SMALL, reap=replace(SMALL.reap, tombstone_grace_us=SECOND))
    facts: list[Fact] = []
    cluster = Simulation(3, seed=1, config=config, on_fact=facts.append)
    contexts = {key: cluster.client().put(key, "value", w=3).context for key in KEYS[:2]}
    cluster.split("n1")
    cluster.run(5)
    cluster._world.ask("n2", ForgetCommand(("n1",)), lambda _response: None)
    cluster.client("n2").delete(KEYS[1], context=contexts[KEYS[1]])
    cluster.run(10)
    assert any(isinstance(fact.payload, TombstonesReaped) for fact in facts)
    assert cluster.client("n1").keys(here=True) == KEYS[:2]

    listed = cluster.client("n1").keys()
    assert (listed, list(listed.unread)) == (KEYS[:1], ["n1"])


def test_node_that_is_wiped_during_the_scan_is_not_trusted() -> None:
    cluster = cluster_with_keys("single", 2)

    def replace_disk() -> None:
        cluster.wipe("n1")
        cluster.start("n1")
        cluster.run(5)

    listed = list_with_event(cluster, "n2", 3, replace_disk)
    assert listed is not None
    assert (listed, listed.reason) == ([], "data-lost")


@pytest.mark.slow
def test_scan_gives_up_if_a_node_keeps_restarting() -> None:
    cluster = cluster_with_keys(size=3)

    def restart(_number: int, _address: str, request: Request) -> None:
        if "partition=0" in request.path:
            cluster.kill("n3")
            cluster.start("n3")

    with before_each_request(restart):
        assert cluster.client("n1").keys(partial=True).reason == "changed"


def test_empty_replica_does_not_prove_that_a_key_is_absent() -> None:
    cluster = Simulation(3, seed=1, config=SMALL)
    cluster.client("n1").put("other", "tea", w=3)  # An empty node waits for a peer with data.
    cluster.split("n3")
    cluster.client("n1").put("cart", "milk")
    cluster.kill("n1")
    cluster.wipe("n2")
    cluster.heal()
    cluster.start("n2")
    cluster.run(1)
    listed = cluster.client("n3").keys(partial=True)
    assert (listed, listed.reason) == (["other"], "replicas-incomplete")


def test_ring_that_is_smaller_than_a_write_quorum_proves_nothing() -> None:
    cluster = Simulation(3, seed=1, config=SMALL)
    for name in cluster.nodes:
        cluster.kill(name)
    cluster.wipe("n1")
    cluster._world.start("n1", ())
    cluster.run(3)
    assert cluster.client("n1").keys(partial=True).reason == "replicas-incomplete"


@pytest.mark.slow
def test_second_failover_master_is_reported_and_lists_its_own_keys() -> None:
    cluster = cluster_with_keys("failover", 3)
    cluster.split("n3")
    cluster.run(5)
    cluster.client("n3").put("doomed", "x")
    assert cluster.client("n1").keys(partial=True).reason == "masters-differ"
    assert cluster.client("n3").keys(here=True) == ["doomed", *KEYS]
    assert cluster.client("n1").keys(here=True) == KEYS
    cluster.pause("n3")
    assert cluster.client("n1").keys(partial=True).reason == "nodes-unread"


@pytest.mark.slow
def test_empty_failover_master_is_not_believed_until_it_has_merged_its_followers() -> None:
    cluster = cluster_with_keys("failover", 3)
    cluster.kill("n2")
    cluster.kill("n3")
    cluster.wipe("n1")
    cluster.start("n1")
    cluster.run(10)
    client = cluster.client("n1")
    assert not client.keys(partial=True).complete
    cluster.start("n2")
    cluster.start("n3")
    deadline = cluster.now + 30
    while not (listed := client.keys(partial=True)).complete:
        assert cluster.now < deadline
        cluster.run(0.01)
    assert listed == KEYS


@pytest.mark.slow
def test_deposed_majority_master_is_not_believed() -> None:
    cluster = cluster_with_keys("majority", 3)
    cluster._world.skew_clock("n1", 0, -950_000)  # A slow clock delays the master's resignation.
    cluster.split("n1")
    cluster.run(4)
    cluster.client("n2").put("new", "x")
    assert cluster.client("n1").request("GET", "/keys/coverage").json()["leads"]
    assert cluster.client("n1").keys() == [*KEYS, "new"]


@pytest.mark.slow
def test_deposed_majority_master_is_not_believed_if_no_other_voter_can_be_read() -> None:
    cluster = cluster_with_keys("majority", 3)
    cluster._world.skew_clock("n1", 0, -950_000)  # A slow clock delays the master's resignation.
    cluster.split("n1")
    cluster.run(4)
    cluster.client("n2").put("new", "x")
    cluster.kill("n2")
    cluster.kill("n3")
    assert cluster.client("n1").request("GET", "/keys/coverage").json()["leads"]
    listed = cluster.client("n1", retry_for=0).keys(partial=True)
    assert (listed.complete, listed.reason) == (False, "no-master")


def test_majority_master_lists_no_uncommitted_write() -> None:
    cluster = cluster_with_keys("majority", 3)
    cluster.split("n1")
    with pytest.raises(OutcomeUnknownError):
        cluster.client("n1", timeout=0.05, retry_for=0).put("pending", "x", context="")
    assert cluster.client("n1").keys() == KEYS


@pytest.mark.slow
def test_node_with_wrong_options_lists_its_own_keys_and_counts_as_unread() -> None:
    cluster = cluster_with_keys(size=3)
    cluster.kill("n3")
    world = cluster._world
    world.config = replace(world.config, architecture=ArchitectureConfig("single", (NodeId("n3"),)))
    cluster.start("n3")
    cluster.run(5)
    client = cluster.client("n3", retry_for=0)
    with pytest.raises(RequestError) as failure:
        client.get("key/1")
    assert failure.value.code == "wrong options"
    assert client.keys(here=True) == KEYS
    listed = client.keys()
    assert (listed, list(listed.unread)) == (KEYS, ["n3"])


def test_corrupt_record_makes_the_list_incomplete_until_it_is_written_again() -> None:
    cluster = cluster_with_keys("single", 1)
    client = cluster.client()
    assert cluster._world.host("n1").disk.try_corrupt_record(partition_of(b"key/0", 8), b"key/0")
    for here in (False, True):
        listed = client.keys(partial=True, here=here)
        assert (listed, listed.reason) == (KEYS[1:], "corrupt")
    client.put("key/0", "again")
    assert client.keys() == KEYS


@pytest.mark.slow
def test_requests_go_only_to_members_that_the_given_node_knows() -> None:
    cluster = cluster_with_keys(size=4)
    cluster.split("n1")
    newcomer = cluster.add()
    cluster.run(5)
    addresses: set[str] = set()
    with before_each_request(lambda _number, address, _request: addresses.add(address)):
        listed = cluster.client("n1").keys(partial=True)
    assert list(listed.unread) == [newcomer]
    assert len(addresses) == 4
    assert cluster._world.host(newcomer).http_address not in addresses


def test_progress_is_reported_and_an_exception_ends_the_scan() -> None:
    client = cluster_with_keys(size=3).client()
    steps: list[tuple[int, int]] = []
    client.keys(on_progress=lambda done, total: steps.append((done, total)))
    assert steps == [(done, 8) for done in range(9)]

    def cancel(_done: int, _total: int) -> None:
        raise KeyboardInterrupt

    paths: list[str] = []
    with (
        before_each_request(lambda _number, _address, request: paths.append(request.path)),
        pytest.raises(KeyboardInterrupt),
    ):
        client.keys(on_progress=cancel)
    assert set(paths) == {"/keys/coverage"}


def test_page_does_bounded_work_even_if_no_key_matches() -> None:
    client = Simulation(1, config=replace(DEMO, ring=RingConfig(partitions=1))).client()
    for number in range(12):
        client.put(f"large/{number}", bytes(30_000), context="")
    for prefix, size in (("", 3), ("none", 0)):
        page = client.request("GET", f"/keys?prefix={prefix}")
        assert (len(page.json()["keys"]), page.json()["next"]["partition"]) == (size, 0)
        assert len(page.body) < 1_000
    assert len(client.keys()) == 12


@pytest.mark.parametrize(
    ("query", "code"),
    [
        ("partition=8", "bad number"),
        ("partition=-1", "bad number"),
        ("limit=5", "unknown parameter"),
        (f"after={'x' * 1_025}", "key too long"),
    ],
    ids=["large", "negative", "unknown", "long"],
)
def test_invalid_page_request_is_rejected(query: str, code: str) -> None:
    with pytest.raises(RequestError) as failure:
        Simulation(1, config=SMALL).client().request("GET", f"/keys?{query}")
    assert failure.value.code == code


def test_prefix_that_is_longer_than_any_key_is_an_error() -> None:
    with pytest.raises(RequestError) as failure:
        Simulation(3, config=SMALL).client().keys("x" * 1_025)
    assert failure.value.code == "key too long"


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.parametrize("kind", ARCHITECTURES)
@pytest.mark.parametrize("seed", range(1, 6))
def test_no_list_is_silently_wrong(kind: ArchitectureName, seed: int) -> None:
    assert run_trial(kind, seed, real=False).total() == 12
