"""Compares the audit of the user's own writes with the simulator's disks."""

from __future__ import annotations

from contextlib import suppress
from itertools import pairwise
from random import Random

import pytest

from cluster.client.demo_key.written_keys import KEYS_MAX
from cluster.config import MS, SECOND
from cluster.facts.observer import DisksAudited
from cluster.observe.fold.fold import fold
from cluster.observe.health.findings import assess_health
from cluster.observe.sources.simulated_keys import with_result
from cluster.observe.view.key_operation import KeyOperation
from cluster.observe.view.model import ClusterView
from cluster.observe.wording.key_operations import describe_operation
from cluster.protocol.messages import DeleteRequest, ReadResponse
from cluster.protocol.store.ring import partition_of
from cluster.sim.interactive.commands import Setup
from cluster.sim.interactive.manual_requests import ManualRequest
from cluster.sim.interactive.session import InteractiveSim
from cluster.sim.simulator import START
from cluster.values.fault_actions import parse_fault
from cluster.values.fault_state import FaultRefusedError
from cluster.values.members import NodeId
from tests.system.truth.runs.wiretap import Wiretap, values_of
from tui.explain.checks import check_guarantees
from tui.explain.stale_reads import annotate_stale_read
from tui.scene import Scene
from tui.tabs.registry import paint_screen

NODES = ("n1", "n2", "n3", "n4", "n5")


class User:
    """Writes with W=1 and injects faults. Each value has its own length, which identifies it."""

    def __init__(self, seed: int = 1, architecture: str = "masterless", **options: str) -> None:
        setup = Setup(
            seed=seed,
            nodes=5,
            rooms=0,
            answers_per_s=0,
            partitions=8,
            architecture=architecture,
            **options,
        )
        self.simulation = InteractiveSim(setup)
        self.world = self.simulation.world
        self.wiretap = Wiretap(self.simulation)
        self.view = ClusterView()
        self.operations: list[KeyOperation] = []
        self.audits: list[DisksAudited] = []
        self.wait(START + 4 * SECOND - self.world.now)

    def wait(self, span_us: int) -> None:
        self.world.run(self.world.now + span_us)
        facts = self.simulation.take_facts()
        self.audits += [each.payload for each in facts if isinstance(each.payload, DisksAudited)]
        self.view = fold(self.view, facts)

    def play(self, *steps: str | int) -> None:
        for step in steps:
            if isinstance(step, int):
                self.wait(step * SECOND)
            else:
                self.simulation.apply_action(parse_fault(step))
                self.wait(0)

    def end_all_faults(self) -> None:
        with suppress(FaultRefusedError):
            while True:
                self.play("undo")

    def put(self, key: str, node: str) -> KeyOperation:
        value = "v" * (len(self.operations) + 1)
        w = 1 if self.world.config.architecture.kind == "masterless" else 0
        return self._perform(KeyOperation("put", key, value, NodeId(node), at=self.world.now, w=w))

    def get(self, key: str, node: str) -> KeyOperation:
        return self._perform(KeyOperation("get", key, node=NodeId(node), at=self.world.now))

    def send_delete(self, key: str, node: str) -> None:
        delete = KeyOperation("delete", key, node=NodeId(node), at=self.world.now)
        assert self._perform(delete).outcome == "ok"
        self.play(1)

    def _perform(self, operation: KeyOperation) -> KeyOperation:
        view = self.view
        self.simulation.copies.follow(operation.key)
        self.simulation.apply_action(ManualRequest(len(self.operations), operation.request))
        while not (results := self.simulation.requests.take_results()):
            self.wait(50 * MS)
        finished = annotate_stale_read(with_result(operation, results[0]), self.operations, view)
        self.operations.append(finished)
        return finished

    def delete(self, key: str, node: str) -> None:
        """Delete a key as another client does, after the user has read it."""
        self.get(key, node)
        response = self.wiretap.calls[-1].response
        if isinstance(response, ReadResponse):
            request = DeleteRequest(key.encode(), response.versions.context)
            self.world.ask(node, request, lambda _: None)

    def disks_with(self, key: str, value: str) -> list[str]:
        partition = partition_of(key.encode(), self.world.config.ring.partitions)
        names = []
        for name, host in self.world.hosts.items():
            record = host.disk.record(partition, key.encode())
            if record is not None and value in values_of(record.versions):
                names.append(name)
        return names

    @property
    def scene(self) -> Scene:
        return Scene(self.view, self.world.now)

    @property
    def lost(self) -> set[tuple[str, str]]:
        writes = self.view.clients.own_writes
        return {(each.key, "v" * each.version.size) for each in writes if each.fate == "lost"}

    @property
    def fates(self) -> list[str]:
        return [write.fate for write in self.view.clients.own_writes]

    @property
    def has_alarm(self) -> bool:
        findings = assess_health(self.view, self.world.now).findings
        return any(each.subcode == "own-writes" for each in findings)

    @property
    def check(self) -> tuple[str, str]:
        (own,) = (each for each in check_guarantees(self.scene) if each.is_audit)
        return own.mark, own.figure


def write_to_one_disk() -> tuple[User, str, str]:
    """Return a user whose second write is only on an isolated node, that node and another node."""
    user = User()
    first = user.put("alice", "n1")
    user.play(1)
    only, other, _ = user.disks_with("alice", first.value)
    user.play(f"isolate {only}", 5)
    second = user.put("alice", only)
    assert (second.outcome, user.disks_with("alice", second.value)) == ("ok", [only])
    return user, only, other


@pytest.mark.slow
def test_write_on_a_wiped_disk_is_lost_until_the_user_writes_again() -> None:
    user, only, other = write_to_one_disk()
    assert user.check == ("pending", "0 of 2 lost")
    user.play(f"wipe {only}")
    assert describe_operation(user.get("alice", other)).startswith('Missing write: "vv"')
    assert user.check == ("open", "1 of 2 missing")
    user.play("heal", f"start {only}", 4)
    assert describe_operation(user.get("alice", other)).startswith('Lost write: "vv"')
    assert user.check == ("no", "1 of 2 lost")
    for size in (80, 24), (120, 36):
        text = "\n".join(paint_screen("overview", user.scene, *size).lines())
        assert "DATA LOSS" in text
        assert "Your write to alice is lost" in text
    user.put("alice", other)
    assert not user.has_alarm
    assert user.check == ("no", "1 of 3 lost")


@pytest.mark.slow
def test_loss_is_found_after_the_user_has_turned_to_another_key() -> None:
    user, only, other = write_to_one_disk()
    user.put("bob", other)
    user.play(1, f"wipe {only}", 3)
    assert user.lost == {("alice", "vv")}
    assert user.has_alarm
    assert not any(v.value for audit in user.audits for r in audit.stored for v in r.siblings)


@pytest.mark.slow
@pytest.mark.parametrize("fault", ["kill", "pause"])
def test_read_is_stale_while_an_absent_node_has_the_write(fault: str) -> None:
    user, only, other = write_to_one_disk()
    user.play(f"{fault} {only}", 4)
    assert user.get("alice", other).missed.fate == "stored"
    assert not user.has_alarm


@pytest.mark.slow
def test_paused_node_delays_the_verdict() -> None:
    user, only, other = write_to_one_disk()
    user.play(f"pause {other}", f"wipe {only}", 4)
    assert user.check == ("open", "1 of 2 missing")
    user.play(f"resume {other}", 3)
    assert user.check == ("no", "1 of 2 lost")


@pytest.mark.slow
def test_write_that_a_former_master_discards_is_lost() -> None:
    user = User(architecture="failover")
    user.put("alice", "n1")
    user.play(1, "split n1,n2", 10)
    values = [user.put("alice", node).value for node in ("n1", "n3")]
    user.play("heal", 8)
    (discarded,) = (value for value in values if not user.disks_with("alice", value))
    assert user.lost == {("alice", discarded)}


@pytest.mark.slow
def test_only_the_latest_keys_are_audited_and_counted() -> None:
    user = User()
    for number in range(KEYS_MAX + 2):
        user.put(f"key{number}", "n1")
        user.wait(100 * MS)  # A node limits the rate of requested traces.
    user.audits.clear()
    user.play(2)
    assert len({audit.key for audit in user.audits}) == KEYS_MAX
    assert user.check == ("yes", f"0 of {KEYS_MAX} lost")


def delete_without_n3() -> User:
    """Return a user whose delete of `cat` is on n1, n4 and the fallback n2. n3 is down with "v"."""
    user = User(profile="lesson")
    user.put("cat", "n4")
    user.play(1, "kill n3", 3)
    user.send_delete("cat", "n4")
    assert user.disks_with("cat", "tombstone") == ["n1", "n2", "n4"]
    return user


@pytest.mark.slow
def test_purged_tombstone_and_the_value_of_a_dead_replica_are_no_loss() -> None:
    user = delete_without_n3()
    user.play(6)
    assert user.fates == ["replaced", "stored"]
    user.play("start n3")
    for _ in range(30):
        user.wait(200 * MS)
        assert user.fates[-1] in ("stored", "purged")
    assert (user.fates[-1], user.disks_with("cat", "tombstone")) == ("purged", [])
    assert user.check == ("yes", "0 of 2 lost")
    user.put("cat", "n4")
    user.play(3)
    assert user.check == ("yes", "0 of 3 lost")


@pytest.mark.slow
def test_revived_value_is_a_loss_until_the_user_deletes_it_again() -> None:
    user = delete_without_n3()
    user.play("wipe n1", "wipe n2", "wipe n4")
    user.play("start n1", "start n2", "start n4", "start n3", 6)
    read = user.get("cat", "n3")
    assert (read.values, read.missed.fate) == (("v",), "lost")
    assert user.fates == ["replaced", "lost"]
    text = "\n".join(paint_screen("overview", user.scene, 80, 24).lines())
    assert "DATA LOSS" in text
    assert "Your delete of cat is lost" in text
    user.send_delete("cat", "n3")
    assert not user.has_alarm


@pytest.mark.slow
def test_concurrent_write_is_no_revived_value_even_without_the_tombstone() -> None:
    user = User(profile="lesson")
    user.put("cat", "n4")
    user.play(1, "split n1,n2", 12)
    user.put("cat", "n4")
    user.send_delete("cat", "n1")
    user.play("wipe n1", "wipe n2", "heal", "start n1", "start n2", 6)
    assert user.fates == ["replaced", "stored", "purged"]


@pytest.mark.slow
def test_read_is_stale_if_it_returns_a_deleted_value_but_not_a_concurrent_one() -> None:
    user = User(profile="lesson")
    user.put("cat", "n4")
    user.play(1, "split n1,n2", 12)
    user.send_delete("cat", "n4")
    assert user.get("cat", "n4").missed is None
    assert user.get("cat", "n1").missed.value == "tombstone"
    value = user.put("cat", "n1").value
    user.send_delete("cat", "n4")
    user.play("heal", 5)
    read = user.get("cat", "n1")
    assert (read.values, read.missed) == ((value,), None)


@pytest.mark.slow
def test_delete_that_a_former_master_discards_is_lost() -> None:
    user = User(architecture="failover")
    user.put("cat", "n1")
    user.play(1, "split n1,n2", 10)
    user.send_delete("cat", "n3")
    user.play("heal", 8)
    assert len(user.disks_with("cat", "v")) == len(NODES)
    assert user.fates[-1] == "lost"


def was_read_for_a_change(user: User, key: str, value: str) -> bool:
    """Return whether a client read a value, and then sent a write or a delete of its key."""
    calls = [each for each in user.wiretap.calls if each.request.key == key.encode()]
    for read, change in pairwise(calls):
        is_change = hasattr(change.request, "context")
        has_read = isinstance(read.response, ReadResponse)
        if is_change and has_read and value in values_of(read.response.versions):
            return True
    return False


def act_at_random(user: User, rng: Random) -> None:
    key, node = rng.choice(("alice", "bob")), rng.choice(NODES)
    verb = rng.choice(("put", "put", "lone put", "get", "delete", "fault", "heal", "heal"))
    steps: list[str | int] = []
    if verb == "lone put":
        user.play(f"isolate {node}", rng.choice((0, 5)))
        user.put(key, node)
        steps = [f"{rng.choice(('wipe', 'wipe', 'kill'))} {node}"]
    elif verb == "fault":
        steps = [f"{rng.choice(('kill', 'wipe', 'pause', 'isolate'))} {node}"]
    elif verb == "heal":
        user.end_all_faults()
        steps = [3]
    else:
        getattr(user, verb)(key, node)
    user.play(*steps)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("architecture", "seed"),
    [
        *(("masterless", seed) for seed in range(1, 25)),
        *(
            (name, seed)
            for name in ("failover", "majority", "single", "primary")
            for seed in range(1, 9)
        ),
    ],
)
def test_write_is_called_lost_exactly_if_no_disk_has_it(architecture: str, seed: int) -> None:
    user, rng = User(seed, architecture), Random(seed)
    called_lost: set[tuple[str, str]] = set()
    for _ in range(20):
        try:
            act_at_random(user, rng)
        except FaultRefusedError:
            continue
        user.wait(rng.choice((100 * MS, SECOND, 3 * SECOND)))
        called_lost |= user.lost
        assert not any(user.disks_with(*write) for write in called_lost)
    user.end_all_faults()
    user.play(10)
    saved = {(op.key, op.value) for op in user.operations if (op.verb, op.outcome) == ("put", "ok")}
    gone = {write for write in saved if not user.disks_with(*write)}
    replaced = {write for write in gone if was_read_for_a_change(user, *write)}
    assert len(user.view.clients.own_writes) == len(saved)
    assert called_lost <= user.lost == gone - replaced
