"""Tests of the Serf adapter against fake agents that fail or send unusual responses."""

from __future__ import annotations

import asyncio
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from cluster.observe.fold.fold import fold
from cluster.observe.health.findings import assess_health
from cluster.observe.health.verdict import verdict
from cluster.observe.polling.poller import Peer
from cluster.observe.sources import polled as foreign
from cluster.observe.sources.polled import read_cluster
from cluster.observe.state.nodes.agreement import member_agreement
from cluster.observe.state.nodes.node_states import node_states
from cluster.observe.view.model import ClusterView
from cluster.runtime import clock
from cluster.values.members import Address, NodeId
from masterless.adapters.serf import client
from masterless.adapters.serf.adapter import SerfAdapter
from masterless.cli.commands.record import record_cluster
from masterless.cli.errors import EXIT_FAILURE, CommandError
from masterless.cli.text.status_report import build_status
from tests.cluster.observe.sources.diagnosis import diagnoses, reasons
from tests.cluster.observe.sources.polling import poll_once
from tests.masterless.adapters.serf.fake import Agent, Deaf
from tests.masterless.adapters.serf.scenarios import CLUSTERS, FAILURES, result_of
from tests.support.loopback import free_ports
from tui.scene import Scene
from tui.tabs.node import screen as node


@pytest.mark.parametrize("name", ["observer", "lab"])
async def test_node_with_a_reserved_name_is_still_shown(name: str) -> None:
    async with Agent(name, name, "n2").up() as address:
        view, _, error = await poll_once(address)
    assert not error
    (seen,) = (n for n in view.nodes if n.startswith(f"{name}."))
    assert set(view.nodes[seen].beliefs) == {"n2"}


async def test_agent_error_is_stripped_of_control_characters() -> None:
    async with Agent("n1", error="\x1b]0;pwned\x07\x1b[2JBOO\n").up() as address:
        _, _, error = await poll_once(address)
    assert "BOO" in error
    assert error.isprintable()


@pytest.mark.slow
@pytest.mark.parametrize("host", ["a..b", ".", "a" * 80])
async def test_invalid_host_name_is_unreachable(host: str) -> None:
    failure = (await read_cluster(f"serf://{host}:7")).failure
    assert failure is not None
    assert failure.kind == "unreachable"
    assert host in failure.detail


@pytest.mark.slow
async def test_deleted_recording_is_reported_as_an_error(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    kept = tmp_path / "a.rec"
    async with Agent("n1", "n1").up() as address:
        taping = asyncio.create_task(record_cluster(address, kept, 1.0, "masterless"))
        while not kept.exists():  # noqa: ASYNC110 (a file tells nobody that it is there)
            await asyncio.sleep(0.01)
        kept.unlink()
        with pytest.raises(CommandError, match=kept.name) as raised:
            await taping
    assert raised.value.code == EXIT_FAILURE
    assert kept.name not in capsys.readouterr().out


@pytest.mark.slow
async def test_recording_stops_with_an_error_when_its_file_is_replaced(tmp_path: Path) -> None:
    kept, other = tmp_path / "a.rec", tmp_path / "b.rec"
    other.write_bytes(b"somebody else's")
    async with Agent("n1", "n1").up() as address:
        taping = asyncio.create_task(record_cluster(address, kept, None, "masterless"))
        while not kept.exists():  # noqa: ASYNC110 (a file tells nobody that it is there)
            await asyncio.sleep(0.01)
        other.replace(kept)
        with pytest.raises(CommandError, match=kept.name) as raised:
            await taping
    assert raised.value.code == EXIT_FAILURE
    assert kept.read_bytes() == b"somebody else's"


@pytest.mark.slow
async def test_five_thousand_members_are_read_without_a_timeout() -> None:
    members = tuple(f"n{number}" for number in range(1, 5_001))
    async with Agent("n1", *members).up() as address:
        view, now, error = await poll_once(address)
    assert not error
    assert len(view.nodes) == len(members)
    assert member_agreement(view, now).observers == ("n1",)
    assessment = assess_health(view, now)
    assert not any(finding.alarm for finding in assessment.findings)
    assert [len(check.nodes) for check in assessment.unverified] == [len(members) - 1]


async def test_slow_fold_does_not_make_reports_stale(monkeypatch: pytest.MonkeyPatch) -> None:
    began = clock.now()

    def an_hour(*what: Any) -> ClusterView:
        later = SimpleNamespace(now=lambda: began + 3_600_000_000)
        monkeypatch.setattr(foreign, "clock", later)
        return fold(*what)

    monkeypatch.setattr(foreign, "fold", an_hour)
    async with Agent("n1", "n1", "n2").up() as address:
        view, now, _ = await poll_once(address)
    assert member_agreement(view, now).observers == ("n1",)


async def test_poll_does_not_wait_for_a_member_that_never_responded(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(client, "RESPONSE_TIMEOUT_S", 3_600.0)
    async with Deaf("n2").up() as elsewhere, Agent("n1", "n1", "n2").up() as address:
        source = SerfAdapter([Address(address.removeprefix("serf://"))], "", lambda _word: None)
        stranger = Address(elsewhere.removeprefix("serf://"))
        monkeypatch.setattr(source, "peers", lambda _reply: [Peer("n2", (stranger,))])
        try:
            polled = []
            async with asyncio.timeout(60):
                while polled != ["n1"] * 3:
                    poll = await source.look(250_000)
                    assert poll.silent == {}
                    polled += poll.rows
                    await asyncio.sleep(0)
        finally:
            await source.close()


async def test_tags_of_unpolled_members_are_shown() -> None:
    async with Agent("n1", "n1", "n2").up() as address:
        view, now, _ = await poll_once(address)
    (asked, other) = build_status(view, now).nodes
    assert (asked.reporting, other.reporting) == (True, False)
    assert other.tags == {"role": "web"}
    assert other.address == "127.0.0.1:7946"
    shown = node.paint(Scene(view, now, selected=NodeId("n2")), 120, 36).lines()
    assert any("role" in line and "web" in line for line in shown)


FAILURE_KINDS = {
    "port closed": "refused",
    "invalid host": "unreachable",
    "HTTP server": "wrong-protocol",
    "no response": "timeout",
    "no name": "other",
    "key missing": "auth",
    "key wrong": "auth",
    "other error": "other",
}


@pytest.mark.parametrize("scenario", FAILURES)
def test_failure_has_a_kind(scenario: str) -> None:
    view, _, failure = result_of(scenario)[:3]
    assert not view.nodes
    assert failure is not None
    assert failure.kind == FAILURE_KINDS[scenario]


async def test_every_silent_agent_has_a_failure_kind() -> None:
    async with Agent("n1", error="Authentication required").up() as url:
        locked = Address(url.removeprefix("serf://"))
        closed = Address(f"127.0.0.1:{free_ports(1)[0]}")
        source = SerfAdapter([locked, closed], "", lambda _fact: None)
        try:
            poll = await source.look(250_000)
        finally:
            await source.close()
    assert poll.failures == {locked: "auth", closed: "refused"}
    assert poll.silent.keys() == poll.failures.keys()


S2_AWAY = [("member-away", ["s2"])]
S3_UNLINKED = [("links-missing", ["s3"])]
DIAGNOSES = {
    "stopped, identified by port": (S2_AWAY, []),
    "stopped, identified by count": (S2_AWAY, []),
    "stopped or left": ([], []),
    "stopped, two candidates": ([("member-away", [])], [("agent-ambiguous", ())]),
    "address of no member": ([("member-away", [])], [("agent-unknown", ())]),
    "paused": (S2_AWAY, [("agent-stuck", ("s2",))]),
    "member needs a key": ([], [("key-rejected", ("s2",))]),
    "never joined": (S3_UNLINKED, [("never-joined", ("s3",))]),
    "separate clusters": (S3_UNLINKED, [("never-joined", ("s3",))]),
    "restarted alone": (S3_UNLINKED, [("not-rejoined", ("s3",))]),
    "only one encrypts": (S3_UNLINKED, [("encryption-unexpected", ("s3",))]),
    "renamed": ([("member-away", ["s3"])], [("agent-renamed", ("s3",))]),
    "failed": ([("member-away", ["s3"])], []),
    "duplicate name": (S2_AWAY, [("duplicate-name", ("s2",))]),
}
"""For each scenario, the problem codes that the `status` command and the adapter must report."""


@pytest.mark.parametrize("scenario", CLUSTERS)
def test_diagnosis(scenario: str) -> None:
    view, now, failure = result_of(scenario)[:3]
    assert failure is None
    assert (reasons(view, now), diagnoses(view)) == DIAGNOSES[scenario]


def test_agents_of_separate_clusters_are_not_listed_as_joining() -> None:
    view, now = result_of("separate clusters")[:2]
    assert {state.word for state in node_states(view, now).values()} == {"alive"}


def test_stopped_agent_is_reported_by_its_member_name() -> None:
    view, now, _ = result_of("stopped, identified by port")[:3]
    assert view.nodes[NodeId("s2")].process == "gone"
    assert "127.0.0.1" not in verdict(view, now).full_text
    assert "s3" not in verdict(view, now).full_text


def test_all_candidates_for_an_unidentified_agent_are_listed() -> None:
    (finding,) = result_of("stopped, two candidates").view.adapter_findings
    assert [name in finding.cause for name in ("s1", "s2", "s3")] == [False, True, True]


@pytest.mark.parametrize("scenario", ["never joined", "restarted alone"])
def test_unjoined_agent_gets_a_join_command(scenario: str) -> None:
    view = result_of(scenario).view
    (finding,) = view.adapter_findings
    assert finding.next_step.endswith(f"={view.nodes[NodeId('s3')].window} 127.0.0.1:7946")
    assert finding.ongoing == (scenario == "restarted alone")


@pytest.mark.slow
@pytest.mark.parametrize(("port", "blamed"), [(7001, [("n1", "n2")]), (7002, [])])
async def test_agents_that_advertise_one_address_are_reported(port: int, blamed: list) -> None:
    one, other = Agent("n1", "n1", "n2"), Agent("n2", "n1", "n2")
    one.ports = other.ports = {"n1": 7001, "n2": port}
    async with one.up() as first, other.up() as second:
        result = await read_cluster(f"{first},{second.removeprefix('serf://')}")
    assert [
        f.nodes for f in result.view.adapter_findings if f.subcode == "shared-address"
    ] == blamed
