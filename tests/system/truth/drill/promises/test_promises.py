"""The verdicts of some seeds are true, and the judge finds each kind of planted error."""

from __future__ import annotations

from collections import Counter

import pytest
from msgspec.structs import replace

from cluster.config import LOCAL
from masterless.cli.text.status_report import Reason, Status
from tests.system.truth.drill.promises.clients import OK, Batch, Kind, room_type_registered
from tests.system.truth.drill.promises.cluster import CutCluster
from tests.system.truth.drill.promises.judge import Truth, wrong_claims
from tests.system.truth.drill.promises.run import JudgedVerdict, judge_moment, play_seed
from tests.system.truth.runs.late_observer import Schedule

pytestmark = pytest.mark.slow


@pytest.mark.long
@pytest.mark.parametrize(
    "seed", [10, 17, 11, 2, 31, 43, 48, 64, 75, 1062, 1076, 2078, 2133, 2374, 7, 1, 3, 4]
)
def test_status_says_what_clients_experience(seed) -> None:
    assert not [(each.story, each.errors) for each in play_seed(seed) if each.errors]


def verdict_after(*steps: str) -> JudgedVerdict:
    with room_type_registered():
        cluster = CutCluster(Schedule((), 3, config=LOCAL), has_traffic=False, has_rooms=True)
        for step in steps:
            cluster.do(*step.split())
        cluster.simulation.run(1)
        return judge_moment(cluster)[0]


@pytest.fixture(scope="module")
def healthy() -> JudgedVerdict:
    return verdict_after()


def categories(status: Status, truth: Truth) -> set[str]:
    return {error.category for error in wrong_claims(status, truth)}


def with_failure(truth: Truth, kind: Kind) -> Truth:
    return truth._replace(batches=[*truth.batches, Batch("n2", kind, Counter(["no quorum"]))])


def with_notice(status: Status, code: str, text: str, *nodes: str) -> Status:
    word, subcode = code.split("/")
    return replace(status, notices=[Reason(word, text, list(nodes), subcode=subcode, impact=text)])


def test_every_kind_of_request_goes_through_every_node(healthy) -> None:
    sizes = {"stored reads": 8, "missing reads": 8, "writes": 8, "room calls": 6}
    expected = [(n, kind, {OK: size}) for n in ("n1", "n2", "n3") for kind, size in sizes.items()]
    assert healthy.truth.batches == expected
    assert not healthy.errors


@pytest.mark.parametrize("verb", ["firewall", "cut"])
def test_a_deaf_node_fails_its_reads_and_only_an_injected_cut_is_reported(verb) -> None:
    verdict = verdict_after(f"{verb} n3 n1 n2")
    failing = {b.node for b in verdict.truth.batches if b.kind == "stored reads" and b.failed}
    assert failing == {"n3"}
    assert any(node.faults for node in verdict.status.nodes) == (verb == "cut")


@pytest.mark.parametrize("kind", ["missing reads", "writes", "room calls"])
def test_a_failed_request_refutes_a_healthy_verdict(healthy, kind) -> None:
    assert categories(healthy.status, with_failure(healthy.truth, kind)) == {"false promise"}


def test_an_unreadable_key_refutes_exit_status_0_whatever_the_verdict_says(healthy) -> None:
    nodes = [replace(node, requests="unknown") for node in healthy.status.nodes]
    status = replace(healthy.status, nodes=nodes)
    status = with_notice(status, "client-effect/can-time-out", "Requests can time out")
    assert categories(status, with_failure(healthy.truth, "stored reads")) == {"false exit 0"}


def test_a_sentence_can_exclude_missing_keys_from_its_promise(healthy) -> None:
    text = "Clients can read and write, but some reads of missing keys fail"
    status = with_notice(healthy.status, "client-effect/served", text)
    assert not categories(status, with_failure(healthy.truth, "missing reads"))
    assert categories(status, with_failure(healthy.truth, "writes")) == {"false promise"}


@pytest.mark.parametrize(
    "code", ["client-effect/can-time-out", "client-effect/writes-fail", "too-few-owners/any"]
)
def test_a_failure_that_no_request_has_is_too_pessimistic(healthy, code) -> None:
    assert categories(with_notice(healthy.status, code, ""), healthy.truth) == {"too pessimistic"}


@pytest.mark.parametrize("outcome", ["failing", "unknown"])
def test_a_served_node_without_a_promise_is_too_pessimistic(healthy, outcome) -> None:
    nodes = [replace(node, requests=outcome) for node in healthy.status.nodes]
    status = replace(healthy.status, fine=False, nodes=nodes, notices=[])
    assert categories(status, healthy.truth) == {"too pessimistic"}


def test_one_absent_node_is_the_only_holder_only_after_a_lost_disk(healthy) -> None:
    nodes = [replace(node, reporting=node.name != "n3") for node in healthy.status.nodes]
    status = replace(healthy.status, nodes=nodes)
    status = with_notice(status, "too-few-owners/holders-stopped", "they might be only on n3", "n3")
    assert categories(status, healthy.truth) == {"false only holder"}
    assert not categories(status, healthy.truth._replace(has_lost_disk=True))
