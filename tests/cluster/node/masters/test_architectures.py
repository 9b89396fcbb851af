"""Tests of the guarantees and failure modes of the five architectures."""

from __future__ import annotations

import pytest

from cluster.config import ArchitectureName
from cluster.facts.node import MasterChosen, TermBegan, TermEnded, TermRefused, WritesDiscarded
from cluster.protocol.effects import Response
from cluster.protocol.messages import (
    DeleteRequest,
    GetRequest,
    Precondition,
    PutRequest,
    ReadResponse,
    Refusal,
    UpdateRequest,
    WriteResponse,
)
from cluster.protocol.records.crdt import CounterAdd
from cluster.protocol.records.typed_records import type_and_value
from cluster.values.members import NodeId
from tests.cluster.node.masters.small_cluster import FOUNDERS, Mastered

KINDS: tuple[ArchitectureName, ...] = ("single", "primary", "failover", "majority", "masterless")


@pytest.mark.slow
@pytest.mark.parametrize("kind", KINDS)
def test_write_through_any_node_is_readable_through_every_node(kind: ArchitectureName) -> None:
    cluster = Mastered(kind)
    for number, name in enumerate(FOUNDERS):
        assert cluster.put(name, f"k{number}", f"v{number}") == "ok"
    for number in range(5):
        assert {cluster.get(name, f"k{number}") for name in FOUNDERS} == {f"v{number}"}


@pytest.mark.slow
@pytest.mark.parametrize("kind", KINDS)
def test_counters_and_deletes_work_in_every_architecture(kind: ArchitectureName) -> None:
    cluster = Mastered(kind)
    for name in FOUNDERS:
        answer = cluster.ask(name, UpdateRequest(b"votes", CounterAdd(2)))
        assert isinstance(answer, WriteResponse)
        assert answer.outcome == "ok"
    counted = cluster.ask("n4", GetRequest(b"votes"))
    assert isinstance(counted, ReadResponse)
    assert type_and_value(counted.versions) == ("counter", 10)
    assert cluster.put("n2", "gone", "soon") == "ok"
    read = cluster.ask("n3", GetRequest(b"gone"))
    assert isinstance(read, ReadResponse)
    deleted = cluster.ask("n3", DeleteRequest(b"gone", read.versions.context))
    assert isinstance(deleted, WriteResponse)
    assert {cluster.get(name, "gone") for name in FOUNDERS} == {""}


@pytest.mark.slow
@pytest.mark.parametrize("kind", KINDS[:4])
def test_client_quorum_is_rejected_if_the_architecture_fixes_it(
    kind: ArchitectureName,
) -> None:
    answer = Mastered(kind).ask("n2", PutRequest(b"k", b"v", w=2))
    assert isinstance(answer, Refusal)
    assert (answer.status, answer.error) == (400, "quorum fixed")


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(1, 9))
def test_conditional_writes_under_majority_lose_no_increments(seed: int) -> None:
    cluster = Mastered("majority", seed)
    done = unknown = refused = 0

    def read(name: str) -> ReadResponse | None:
        answer = cluster.ask(name, GetRequest(b"seats"))
        return answer if isinstance(answer, ReadResponse) else None

    def add(before: ReadResponse) -> PutRequest:
        held = before.versions.siblings
        count = int(held[0].value or b"0") + 1 if held else 1
        seen = before.versions.context
        condition = Precondition(one_of=(seen,)) if seen else Precondition(absent=True)
        return PutRequest(b"seats", str(count).encode(), context=seen, condition=condition)

    for turn in range(12):
        if turn == 6:
            cluster.world.kill("n1")
        live = [name for name in FOUNDERS if turn < 6 or name != "n1"]
        a, b = live[turn % len(live)], live[(turn + 1) % len(live)]
        # Both clients read the same version, so one of their conditional writes must fail.
        reads = read(a), read(b)
        for name, before in zip((a, b), reads, strict=True):
            answer = cluster.ask(name, add(before)) if before is not None else None
            match answer:
                case WriteResponse(outcome="ok"):
                    done += 1
                case WriteResponse():
                    unknown += 1
                case Refusal(status=412):
                    refused += 1
                case _:
                    cluster.wait(1)
    cluster.wait(3)
    last = read("n3")
    assert last is not None
    assert done <= int(last.versions.siblings[0].value or b"") <= done + unknown
    assert done > 6
    assert refused > 3


@pytest.mark.slow
def test_majority_creates_a_key_only_once_until_it_is_deleted() -> None:
    cluster = Mastered("majority")

    def outcome(answer: Response | None) -> str:
        return answer.error if isinstance(answer, Refusal) else getattr(answer, "outcome", "")

    new = PutRequest(b"seat", b"ada", condition=Precondition(absent=True))
    assert [outcome(cluster.ask(name, new)) for name in ("n2", "n4")] == ["ok", "changed"]
    first = cluster.ask("n3", GetRequest(b"seat"))
    assert isinstance(first, ReadResponse)
    unchanged = Precondition(one_of=(first.versions.context,))
    gone = DeleteRequest(b"seat", first.versions.context, condition=unchanged)
    assert [outcome(cluster.ask(name, gone)) for name in ("n2", "n4")] == ["ok", "changed"]
    late = PutRequest(b"seat", b"bob", context=first.versions.context, condition=unchanged)
    assert [outcome(cluster.ask("n5", put)) for put in (late, new)] == ["changed", "ok"]


# --- single and primary --------------------------------------------------------------------------


@pytest.mark.slow
@pytest.mark.parametrize("kind", ["single", "primary"])
def test_cluster_rejects_all_requests_while_its_fixed_master_is_dead(
    kind: ArchitectureName,
) -> None:
    cluster = Mastered(kind)
    assert cluster.put("n3", "k", "v") == "ok"
    cluster.world.kill("n1")
    cluster.wait(2)
    for name in FOUNDERS[1:]:
        assert cluster.put(name, "k", "w") == "no master"
        assert cluster.get(name, "k") == "!no master"
    cluster.start("n1")
    cluster.wait(3)
    assert cluster.get("n4", "k") == "v"


def test_pending_write_is_indeterminate_and_later_writes_are_rejected_when_master_dies() -> None:
    cluster = Mastered("single")
    box: list[Response | None] = []
    cluster.world.ask("n2", PutRequest(b"k", b"v"), box.append)
    cluster.world.kill("n1")
    assert cluster.until(lambda: bool(box))
    answer = box[0]
    assert isinstance(answer, WriteResponse)
    assert answer.outcome == "maybe written"
    cluster.wait(2)
    refused = cluster.ask("n2", PutRequest(b"k", b"v"))
    assert isinstance(refused, Refusal)
    assert (refused.status, refused.error) == (503, "no master")
    assert "n1" in refused.detail


def test_wording_of_a_write_rejected_because_the_master_is_dead() -> None:
    cluster = Mastered("single")
    cluster.world.kill("n1")
    cluster.wait(2)
    refused = cluster.ask("n2", PutRequest(b"k", b"v"))
    assert isinstance(refused, Refusal)
    assert refused.detail == "not written: the master, n1, is marked as dead"


@pytest.mark.slow
def test_bounded_queue_rejects_the_overflow_and_serves_the_rest() -> None:
    cluster = Mastered("primary", queue_max=8)
    answers: list[Response | None] = []
    for number in range(50):
        cluster.world.ask("n1", PutRequest(b"k%d" % number, b"v"), answers.append)
    assert cluster.node("n1").policy.queued() == 8
    assert cluster.until(lambda: len(answers) == 50)
    refused = [a for a in answers if isinstance(a, Refusal)]
    assert len(refused) == 50 - 9
    assert {r.error for r in refused} == {"overload"}
    assert sum(isinstance(a, WriteResponse) and a.outcome == "ok" for a in answers) == 9


@pytest.mark.slow
def test_unbounded_queue_executes_requests_that_have_timed_out() -> None:
    cluster = Mastered("primary", queue_max=0)
    answers: list[Response | None] = []
    for number in range(3_000):
        cluster.world.ask("n1", PutRequest(b"k%d" % number, b"v"), answers.append)
    assert cluster.until(lambda: len(answers) == 3_000)
    late = [a for a in answers if isinstance(a, WriteResponse) and a.outcome == "maybe written"]
    assert late
    waiting = cluster.node("n1").policy.queued()
    assert waiting >= len(late) - 2
    assert cluster.until(lambda: not cluster.node("n1").policy.queued(), 60)
    cluster.wait(1)
    assert cluster.get("n2", "k2999") == "v"


@pytest.mark.slow
def test_worker_death_moves_most_partitions() -> None:
    cluster = Mastered("primary")
    for number in range(40):
        assert cluster.put("n1", f"k{number}", f"v{number}") == "ok"
    before = cluster.node("n1").placement.ring
    cluster.world.kill("n3")
    assert cluster.until(lambda: "n3" not in cluster.node("n1").placement.ring.members, 4)
    after = cluster.node("n1").placement.ring
    moved = sum(a != b for a, b in zip(before.owners, after.owners, strict=True))
    assert moved > after.partitions / 2
    cluster.wait(3)
    lost = {p for p, owners in enumerate(before.owners) if owners == ("n3",)}
    for number in range(40):
        key = f"k{number}"
        found = cluster.get("n4", key)
        held_by_n3 = found == "!not known"
        assert held_by_n3 or found == f"v{number}"
    assert lost
    cluster.start("n3")
    assert cluster.until(lambda: "n3" in cluster.node("n1").placement.ring.members)
    assert cluster.until(lambda: all(cluster.get("n4", f"k{i}") == f"v{i}" for i in range(40)), 30)


# --- failover ------------------------------------------------------------------------------------


@pytest.mark.slow
def test_next_node_takes_over_from_a_dead_master_and_keeps_replicated_writes() -> None:
    cluster = Mastered("failover")
    assert cluster.put("n4", "k", "v") == "ok"
    cluster.wait(0.1)
    cluster.world.kill("n1")
    assert cluster.until(lambda: cluster.rule("n5").master == "n2", 4)
    assert cluster.get("n5", "k") == "v"
    assert cluster.put("n5", "k", "w") == "ok"
    cluster.start("n1")
    cluster.wait(2)
    assert cluster.masters() == ["n2"], "who comes back follows whoever is there"
    assert cluster.get("n1", "k") == "w"
    assert not cluster.told(WritesDiscarded)


@pytest.mark.slow
def test_resumed_master_causes_the_writes_of_its_successor_to_be_discarded() -> None:
    cluster = Mastered("failover")
    cluster.world.pause("n1")
    assert cluster.until(lambda: cluster.rule("n3").master == "n2", 6)
    for number in range(10):
        assert cluster.put("n3", f"k{number}", "acknowledged") == "ok"
    cluster.world.resume("n1")
    assert cluster.until(lambda: cluster.masters() == ["n1"], 4)
    cluster.wait(1)
    assert [cluster.get("n4", f"k{number}") for number in range(10)] == [""] * 10
    discarded = cluster.told(WritesDiscarded)
    assert [(f.node, f.payload.count, f.payload.master) for f in discarded] == [("n2", 10, "n1")]  # type: ignore[union-attr]


@pytest.mark.slow
def test_partition_creates_two_masters_and_healing_loses_the_writes_of_one() -> None:
    cluster = Mastered("failover")
    assert cluster.put("n1", "before", "v") == "ok"
    cluster.cut("n1", "n2")
    assert cluster.until(lambda: cluster.masters() == ["n1", "n3"], 10)
    assert cluster.put("n2", "here", "v") == "ok"
    assert cluster.put("n5", "there", "v") == "ok"
    cluster.heal()
    assert cluster.until(lambda: cluster.masters() == ["n1"])
    cluster.wait(2)
    assert [cluster.get("n4", key) for key in ("before", "here", "there")] == ["v", "v", ""]
    copies = [cluster.copies(name) for name in FOUNDERS]
    assert all(copy == copies[0] for copy in copies)
    ended = [fact for fact in cluster.told(TermEnded) if fact.node == "n3"]
    assert len(ended) == 1


@pytest.mark.slow
def test_follower_that_missed_writes_resynchronizes_fully() -> None:
    cluster = Mastered("failover")
    network = cluster.world.network
    network.cut(NodeId("n1"), NodeId("n4"))
    for number in range(5):
        assert cluster.put("n1", f"k{number}", "v") == "ok"
    network.heal()
    assert cluster.until(lambda: cluster.copies("n4") == cluster.copies("n1"), 3)


@pytest.mark.slow
def test_paused_follower_does_not_take_over_when_it_resumes() -> None:
    cluster = Mastered("failover")
    cluster.world.pause("n2")
    cluster.wait(2)
    cluster.world.resume("n2")
    cluster.wait(2)
    assert cluster.masters() == ["n1"]
    assert len(cluster.told(TermBegan)) == 1


# --- majority ------------------------------------------------------------------------------------


@pytest.mark.slow
def test_minority_side_rejects_writes_and_nothing_is_lost() -> None:
    cluster = Mastered("majority")
    assert cluster.masters() == ["n1"]
    assert cluster.put("n5", "k", "before") == "ok"
    cluster.cut("n1", "n2")
    assert cluster.until(lambda: cluster.masters() == ["n3"] or len(cluster.masters()) == 1, 6)
    assert cluster.until(lambda: cluster.masters() != ["n1"] and len(cluster.masters()) == 1, 6)
    master = cluster.masters()[0]
    assert master in ("n3", "n4", "n5")
    for name in ("n1", "n2"):
        assert cluster.put(name, "k", "minority") in ("no master", "not the master")
    assert cluster.put("n4", "k", "majority") == "ok"
    cluster.heal()
    cluster.wait(3)
    assert {cluster.get(name, "k") for name in FOUNDERS} == {"majority"}
    copies = [cluster.copies(name) for name in FOUNDERS]
    assert all(copy == copies[0] for copy in copies)


@pytest.mark.slow
def test_resumed_master_cannot_write_in_its_expired_term() -> None:
    cluster = Mastered("majority")
    answers: list[Response | None] = []
    cluster.world.pause("n1")
    cluster.world.ask("n1", PutRequest(b"k", b"stale"), answers.append)
    assert cluster.until(lambda: bool(cluster.masters()), 6)
    assert cluster.put(cluster.masters()[0], "k", "new") == "ok"
    cluster.world.resume("n1")
    assert cluster.until(lambda: bool(answers))
    assert not (isinstance(answers[0], WriteResponse) and answers[0].outcome == "ok")
    cluster.wait(2)
    assert cluster.get("n1", "k") == "new"
    assert len(cluster.masters()) == 1


@pytest.mark.slow
def test_followers_reject_and_report_a_write_from_an_old_term() -> None:
    for seed in range(1, 12):
        cluster = Mastered("majority", seed)
        assert cluster.put("n1", "k", "old") == "ok"
        cluster.world.pause("n1")
        cluster.world.ask("n1", PutRequest(b"k", b"stale"), lambda _answer: None)
        assert cluster.until(lambda cluster=cluster: bool(cluster.masters()), 6)
        cluster.wait(0.5)
        cluster.world.resume("n1")
        cluster.wait(1)
        if cluster.told(TermRefused):
            refused = cluster.told(TermRefused)[0].payload
            assert isinstance(refused, TermRefused)
            assert (refused.master, refused.term) == ("n1", 1)
            assert refused.promised > 1
            assert cluster.get("n3", "k") == "old"
            return
    pytest.fail("no seed let the old master write before it heard of its successor")


@pytest.mark.slow
def test_five_voters_tolerate_two_failures_but_not_three() -> None:
    cluster = Mastered("majority")
    assert cluster.put("n1", "k", "v") == "ok"
    cluster.world.kill("n1")
    cluster.world.kill("n2")
    assert cluster.until(lambda: len(cluster.masters()) == 1, 6)
    assert cluster.get("n4", "k") == "v"
    assert cluster.put("n4", "k", "w") == "ok"
    cluster.world.kill("n3")
    cluster.wait(3)
    assert cluster.masters() == []
    assert cluster.put("n4", "k", "x") == "no master"
    for name in ("n1", "n2", "n3"):
        cluster.start(name)
    assert cluster.until(lambda: len(cluster.masters()) == 1)
    assert cluster.get("n1", "k") == "w"


@pytest.mark.slow
def test_next_master_resolves_a_partially_replicated_write_consistently() -> None:
    cluster = Mastered("majority")
    network = cluster.world.network
    for name in ("n3", "n4", "n5"):
        network.cut(NodeId("n1"), NodeId(name))
    answers: list[Response | None] = []
    cluster.world.ask("n1", PutRequest(b"k", b"half"), answers.append)
    cluster.wait(0.05)
    assert b"k" in cluster.copies("n2")
    cluster.world.kill("n1", silent=True)
    network.heal()
    assert cluster.until(lambda: len(cluster.masters()) == 1, 8)
    first = cluster.get("n3", "k")
    assert first in ("", "half")
    cluster.start("n1")
    cluster.wait(3)
    cluster.world.kill(cluster.masters()[0])
    assert cluster.until(lambda: len(cluster.masters()) == 1, 8)
    running = [name for name in FOUNDERS if cluster.world.host(name).running]
    assert {cluster.get(name, "k") for name in running} == {first}


@pytest.mark.slow
def test_member_that_joined_later_replicates_all_data_but_has_no_vote() -> None:
    cluster = Mastered("majority")
    assert cluster.put("n2", "k", "v") == "ok"
    cluster.start("n6")
    assert cluster.until(lambda: cluster.copies("n6") == cluster.copies("n1"), 5)
    assert cluster.put("n6", "k", "w") == "ok"
    for name in ("n1", "n2", "n3"):
        cluster.world.kill(name)
    cluster.wait(4)
    assert cluster.masters() == []
    assert cluster.put("n6", "k", "x") == "no master"


@pytest.mark.slow
def test_wiped_voter_has_no_vote_until_it_has_caught_up() -> None:
    cluster = Mastered("majority")
    assert cluster.put("n2", "k", "v") == "ok"
    for name in ("n3", "n4", "n5"):
        cluster.world.kill(name)
    cluster.wait(3)
    assert cluster.masters() == []
    for name in ("n3", "n4"):
        cluster.world.wipe_disk(name)
        cluster.start(name)
    cluster.wait(6)
    # n5 is down and two disks are wiped, so only n1 and n2 have intact disks, which is no majority.
    assert cluster.masters() == []
    cluster.start("n5")
    assert cluster.until(lambda: len(cluster.masters()) == 1, 8)
    assert cluster.get("n4", "k") == "v"
    assert cluster.until(lambda: cluster.copies("n3") == cluster.copies("n1"), 5)
    cluster.world.kill("n5")
    cluster.world.kill("n1")
    assert cluster.until(lambda: len(cluster.masters()) == 1 and cluster.get("n3", "k") == "v", 10)


@pytest.mark.slow
@pytest.mark.parametrize("name", ["n1", "n3"])
def test_corrupt_record_is_never_read_as_absent_and_is_repaired(name: str) -> None:
    cluster = Mastered("majority")
    for number in range(6):
        assert cluster.put("n2", f"k{number}", "v") == "ok"
    disk = cluster.world.host(name).disk
    for partition, key in disk.partition_key_pairs():
        disk.try_corrupt_record(partition, key)
    answers = [cluster.get("n4", f"k{number}") for number in range(6)]
    assert set(answers) <= {"v", "!no master", "!not the master", "!no answer"}
    assert cluster.until(lambda: [cluster.get("n4", f"k{i}") for i in range(6)] == ["v"] * 6, 20)
    counted = UpdateRequest(b"k0", CounterAdd(1))
    assert isinstance(cluster.ask("n4", counted), Refusal), (
        "a plain value is there, and is not lost"
    )
    # Check only the master, because a follower detects corruption only in its next scrub.
    if name == "n1":
        assert cluster.until(lambda: len({str(cluster.copies(n)) for n in FOUNDERS}) == 1, 20)


@pytest.mark.slow
def test_returning_node_does_not_depose_the_master() -> None:
    cluster = Mastered("majority")
    cluster.cut("n5")
    cluster.wait(6)
    cluster.heal()
    cluster.wait(4)
    assert cluster.masters() == ["n1"]
    assert cluster.rule("n5").term == cluster.rule("n1").term == 1


@pytest.mark.slow
def test_master_resigns_when_its_disk_is_full() -> None:
    cluster = Mastered("majority")
    cluster.world.host("n1").disk.full = True
    answer = cluster.put("n1", "k", "v")
    assert answer != "ok"
    assert cluster.until(lambda: cluster.masters() not in ([], ["n1"]), 8)
    cluster.world.host("n1").disk.full = False
    assert cluster.put("n2", "k", "w") == "ok"


@pytest.mark.slow
@pytest.mark.parametrize("kind", ["failover", "majority"])
def test_all_nodes_agree_on_one_master_and_report_it(kind: ArchitectureName) -> None:
    cluster = Mastered(kind)
    rules = {(cluster.rule(n).master, cluster.rule(n).term) for n in FOUNDERS}
    assert rules == {("n1", 1)}
    chosen = {f.node for f in cluster.told(MasterChosen)}
    assert chosen == set(FOUNDERS)
    began = cluster.told(TermBegan)
    assert [(f.node, f.payload.term) for f in began] == [("n1", 1)]  # type: ignore[union-attr]


@pytest.mark.slow
def test_terms_survive_a_restart_of_the_whole_cluster() -> None:
    cluster = Mastered("majority")
    assert cluster.put("n1", "k", "v") == "ok"
    term = cluster.rule("n1").term
    for name in FOUNDERS:
        cluster.world.kill(name)
    for name in FOUNDERS:
        cluster.start(name)
    assert cluster.until(lambda: len(cluster.masters()) == 1)
    assert cluster.rule(cluster.masters()[0]).term > term
    assert cluster.get("n3", "k") == "v"
