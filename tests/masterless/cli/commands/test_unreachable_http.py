"""Tests of `status` for a node that is alive to its peers but has an unreachable HTTP API."""

from __future__ import annotations

import msgspec
import pytest
from msgspec.structs import replace

from cluster.facts.envelope import Fact
from cluster.facts.node import SnapshotTaken
from cluster.observe.health.problems.nodes.unread_nodes import api_failure_text
from cluster.observe.health.verdict import verdict
from cluster.runtime.clock import now
from cluster.runtime.http_api.http_client import HANGS, OVERLOADED, REFUSES
from cluster.values.members import Address, MemberRecord, MemberState, NodeId
from cluster.values.observer.request_failures import RequestFailure
from cluster.values.snapshot import KnownMember
from cluster.version import VERSION
from masterless.cli import cluster_queries
from masterless.cli.cluster_queries import fetch_cluster_view
from masterless.cli.errors import CommandError, NoAnswerError
from masterless.cli.text.status import status_text
from masterless.cli.text.status_report import build_status
from tests.tui.story import DEAD, QUIET, table, view_at


@pytest.mark.parametrize("why", [REFUSES, HANGS, OVERLOADED])
def test_verdict_names_a_live_node_whose_http_api_fails(
    why: str,
) -> None:
    view = view_at(QUIET)
    n2 = NodeId("n2")
    nodes = {**view.nodes, n2: replace(view.nodes[n2], http_failure=why)}
    failing = replace(view, nodes=nodes)
    result = build_status(failing, QUIET)
    assert not result.fine
    assert result.verdict.startswith("n2 ")
    assert api_failure_text(why) in result.verdict
    assert [(reason.word, reason.nodes) for reason in result.reasons] == [("member-away", [n2])]
    assert len(verdict(failing, QUIET).short) <= 78
    gone = replace(nodes[n2], process="gone")
    assert (
        api_failure_text(why)
        not in build_status(replace(view, nodes={**nodes, n2: gone}), QUIET).verdict
    )


@pytest.mark.parametrize("why", [REFUSES, HANGS])
def test_dead_node_that_accepts_connections_is_reported_as_paused(
    why: str,
) -> None:
    view, n4 = view_at(DEAD), NodeId("n4")
    tried = replace(view.nodes[n4], http_failure=why)
    report = build_status(replace(view, nodes={**view.nodes, n4: tried}), DEAD)
    text = "\n".join(status_text(report))
    stuck = why == HANGS
    assert [node.name for node in report.nodes if node.stuck] == ([n4] if stuck else [])
    assert ("-CONT" in text) == stuck


def test_failing_http_api_is_retried_before_it_is_reported(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """n2 responds slowly and n3 doesn't respond, but n1 reports both nodes as alive."""
    monkeypatch.setattr(cluster_queries, "RETRY_DELAY_S", 0.0)
    asked: list[tuple[str, bool]] = []

    def answer(at: str, patient: bool) -> tuple[int, dict[str, str], bytes]:
        asked.append((at, patient))
        if at == "127.0.0.1:3" or (at == "127.0.0.1:2" and not asked.count((at, True))):
            error = NoAnswerError("no answer")
            error.failure = RequestFailure("timeout", at)
            raise error
        known = tuple(
            KnownMember(
                MemberRecord(NodeId(f"n{n}"), 1, 0, MemberState.ALIVE, *places(n)), now(), now()
            )
            for n in (1, 2, 3)
        )
        name, (gossip, http_address) = NodeId(f"n{at[-1]}"), places(int(at[-1]))
        taken = SnapshotTaken(
            name,
            0,
            "demo",
            1,
            gossip,
            http_address,
            1,
            2,
            2,
            known,
            table(("n1", "n2", "n3")),
            0,
            (),
            (),
            (),
            False,
            version=VERSION,
        )
        return 200, {}, msgspec.msgpack.encode(Fact(name, 1, 1, now(), now(), taken))

    def places(n: int) -> tuple[Address, Address]:
        return Address(f"127.0.0.1:1{n}"), Address(f"127.0.0.1:{n}")

    view, at = fetch_cluster_view(
        lambda at, *_: answer(at, patient=False), "127.0.0.1:1", CommandError,
        lambda at, *_: answer(at, patient=True),
    )  # fmt: skip
    assert {name: node.http_failure for name, node in view.nodes.items()} == {
        "n1": "", "n2": "", "n3": HANGS,
    }  # fmt: skip
    assert ("member-away", ["n3"]) in [(r.word, r.nodes) for r in build_status(view, at).reasons]
    view, at = fetch_cluster_view(
        lambda at, *_: answer("127.0.0.1:1" if at == "127.0.0.1:9000" else at, patient=False),
        "127.0.0.1:9000", CommandError, lambda at, *_: answer(at, patient=True),
    )  # fmt: skip
    assert not view.nodes[NodeId("n3")].http_failure, "only the specified node is behind the tunnel"
