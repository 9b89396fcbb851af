"""Tests of the Serf adapter's addresses and log parsing, and of real agents if Serf is installed."""

from __future__ import annotations

import asyncio
import shutil
import subprocess
from argparse import ArgumentTypeError
from collections.abc import Callable
from pathlib import Path
from time import monotonic, time_ns

import pytest

from cluster.facts.node import SuspicionConfirmed, SuspicionRaised
from cluster.observe.fold.fold import fold
from cluster.observe.health.verdict import verdict
from cluster.observe.sources.polled import (
    EngineError,
    ExternalClusterSource,
    is_external_address,
    open_adapter,
    without_secrets,
)
from cluster.observe.state.nodes.agreement import member_agreement
from cluster.observe.view.model import ClusterView
from cluster.values.members import MemberState, NodeId
from masterless.adapters.serf.client import ALLOWED
from masterless.adapters.serf.replies import decode_strings, parse_log_fact
from masterless.cli.argument_types import address
from tests.cluster.observe.sources.diagnosis import all_agree
from tests.support.loopback import free_ports
from tests.support.setup_errors import wait_until_listening

SERF = shutil.which("serf")
CHANGING = {"event", "force-leave", "join", "leave", "tags", "query", "respond", "install-key"}


def test_allowlist_contains_no_mutating_command() -> None:
    assert not ALLOWED & CHANGING
    assert {"members", "stats", "monitor"} <= ALLOWED


def test_log_lines_are_parsed_into_facts() -> None:
    line = "2026/11/22 [INFO] memberlist: Suspect n2 has failed, no acks received"
    word = parse_log_fact(line, NodeId("n1"), 7)
    assert word is not None
    assert isinstance(word.payload, SuspicionRaised)
    assert (word.payload.subject, word.basis, word.at) == ("n2", "inferred", 7)
    line = "[INFO] memberlist: Marking n2 as failed, suspect timeout reached (1 peer confirmations)"
    word = parse_log_fact(line, NodeId("n1"), 7)
    assert word is not None
    assert isinstance(word.payload, SuspicionConfirmed)
    assert word.payload.confirmations == 1
    assert parse_log_fact("[INFO] serf: EventMemberJoin: n4 127.0.0.1", NodeId("n1"), 7) is None


def test_strings_are_decoded_and_addresses_stay_bytes() -> None:
    raw = {b"Name": b"n1", b"Addr": b"\x7f\x00\x00\x01", b"Tags": {b"a": [b"b"]}}
    assert decode_strings(raw) == {"Name": "n1", "Addr": b"\x7f\x00\x00\x01", "Tags": {"a": ["b"]}}


@pytest.mark.parametrize("address", ["serf://", "serf://:x", "serf://h:99999", "erl://n@h"])
def test_invalid_address_reports_the_expected_format(address: str) -> None:
    assert is_external_address(address)
    with pytest.raises(EngineError, match="serf://HOST:PORT"):
        open_adapter(address, lambda _word: None)


@pytest.mark.slow
@pytest.mark.real
@pytest.mark.skipif(SERF is None, reason="Debian's serf is not installed")
async def test_killed_agent_is_suspected_and_then_marked_dead_by_all(tmp_path: Path) -> None:
    assert SERF is not None
    gossip, rpc = free_ports(3), free_ports(3)
    agents: list[subprocess.Popen[bytes]] = []
    facts: list[object] = []
    source = ExternalClusterSource("serf://" + ",".join(f"127.0.0.1:{port}" for port in rpc))
    try:
        for place in range(3):
            # The first agent might not be listening yet, so the other agents retry their join.
            first = f"127.0.0.1:{gossip[0]}"
            joins = [f"-retry-join={first}", "-retry-interval=300ms"] if place else []
            command = [SERF, "agent", f"-node=n{place + 1}", "-profile=local", *joins]
            command += [f"-bind=127.0.0.1:{gossip[place]}", f"-rpc-addr=127.0.0.1:{rpc[place]}"]
            log = tmp_path / f"{place}.log"
            with log.open("wb") as output:
                agent = subprocess.Popen(command, stdout=output, stderr=output, cwd=tmp_path)  # noqa: ASYNC220
            agents.append(agent)
            wait_until_listening(agent, rpc[place], log=log)
        view = ClusterView()
        source.start()

        async def until(what: str, condition: Callable[[], bool], within_s: float = 45.0) -> None:
            nonlocal view
            deadline = monotonic() + within_s
            while True:
                events = source.drain()
                facts.extend(fact.payload for fact in events)
                view = fold(view, events)
                if condition():
                    return
                assert monotonic() < deadline, f"not seen: {what}; {verdict(view, now()).text}"
                await asyncio.sleep(0.05)

        await until("three that agree", lambda: all_agree(view, now(), 3))
        agents[2].kill()
        await until("a suspicion", lambda: any(isinstance(f, SuspicionRaised) for f in facts))

        def dead() -> bool:
            subject = member_agreement(view, now()).subjects.get(NodeId("n3"))
            if subject is None or subject.majority is None:
                return False
            return subject.majority.state is MemberState.DEAD and subject.is_unanimous

        await until("n3 dead for both others", dead)
        incident = next(i for i in view.incidents if i.subject == "n3")
        assert incident.stage("suspected").ended
    finally:
        await source.close()
        for agent in agents:
            agent.kill()
            agent.wait()


def now() -> int:
    """Return the wall-clock time in microseconds."""
    return time_ns() // 1_000


def test_secrets_are_removed_from_addresses() -> None:
    assert without_secrets("serf://127.0.0.1:7373?auth=hunter2") == "serf://127.0.0.1:7373"
    assert without_secrets("redis://me:hunter2@h:1,g:2") == "redis://me@h:1,g:2"
    assert without_secrets("redis://me:hun?ter2@h:1") == "redis://h:1"
    assert without_secrets("redis://me:hun@ter2@h:1") == "redis://me@h:1"
    assert without_secrets("erlang://a@h,b@h") == "erlang://a@h,b@h"
    assert without_secrets("127.0.0.1:7400") == "127.0.0.1:7400"
    with pytest.raises(EngineError) as raised:
        open_adapter("serf://h:99999?auth=hunter2", lambda _word: None)
    assert "hunter2" not in str(raised.value)
    with pytest.raises(EngineError) as raised:
        open_adapter("redis://me:hun?ter2@127.0.0.1:1", lambda _word: None)
    assert "hun" not in str(raised.value)


def test_at_sign_in_a_file_name_does_not_hide_the_host() -> None:
    file = "ssl_ca_certs=/etc/a@b/ca.pem"
    assert without_secrets(f"rediss://h:1,g:2?{file}") == "rediss://h:1,g:2"
    assert without_secrets(f"rediss://me:hunter2@h:1?{file}") == "rediss://me@h:1"
    assert without_secrets(f"rediss://me:hunter2@[::1]:1/?{file}") == "rediss://me@[::1]:1/"
    assert without_secrets("rediss://me:hun?ssl_ter=2@h:1") == "rediss://h:1"
    assert without_secrets("redis://me:hun?ter=2@h:1") == "redis://h:1"


def test_non_ascii_erlang_name_is_rejected() -> None:
    with pytest.raises(EngineError, match=r"ASCII.*'ä'"):
        open_adapter("erlang://käse@host", lambda _word: None)


def test_scheme_is_case_insensitive_and_errors_omit_the_password() -> None:
    assert address("REDIS://h:1") == "redis://h:1"
    with pytest.raises(ArgumentTypeError) as raised:
        address("foo://me:hunter2@h:1")
    assert "hunter2" not in str(raised.value)
