"""Compares the decoded messages with what real nodes report. The first Elixir on the PATH is used."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from cluster.lab.beam.cluster import is_elixir_installed
from cluster.runtime.tasks import cancel_and_wait
from masterless.adapters.erlang.tap import names, sampling, tap
from masterless.mix.source import BeamSource
from tests.masterless.adapters.erlang.tap.nodes import TrafficNodes
from tests.masterless.adapters.erlang.tap.wire import until

pytestmark = [
    pytest.mark.slow,
    pytest.mark.real,
    pytest.mark.skipif(not is_elixir_installed(), reason="NO ELIXIR HERE: the tap is not tested"),
]


@pytest.fixture
async def nodes(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[TrafficNodes]:
    monkeypatch.setattr(sampling, "STEADY_MAX", 100_000)
    monkeypatch.setattr(sampling, "BURST_MAX", 100_000)
    monkeypatch.setattr(names, "LOOKUP_TIMEOUT_S", 30)
    monkeypatch.setattr(tap, "BEHIND_US", 10**9)
    monkeypatch.setattr(tap, "COUNT_EVERY_US", 200_000)
    monkeypatch.setenv("ERL_ZFLAGS", "+zdbbl 131072")  # A suspended send isn't traced.
    async with TrafficNodes(tmp_path, tick_s=60).running() as running:
        yield running


def sender_of(line: str) -> tuple[str, ...]:
    return tuple(line.split(" ")[:2])


async def test_messages_equal_the_senders_traces(nodes: TrafficNodes) -> None:
    """The traffic has interleaved fragments, more atoms than the cache holds, and reconnections."""
    traced = (await nodes.evaluate("Traffic.traced()")).splitlines()
    await nodes.reports.catch_up()
    senders, messages = set(map(sender_of, traced)), nodes.reports.messages
    lines = (
        f"{m.sender.node} #PID{m.sender.pid} {m.kind} {nodes.tap.payloads[m.id]}" for m in messages
    )
    decoded = [line for line in lines if sender_of(line) in senders]
    assert len(traced) == 1_864
    assert sorted(decoded, key=sender_of) == sorted(traced, key=sender_of)
    assert nodes.reports.modes == {"decoded"}
    replies = {message.call_id: message for message in messages}
    for call in (message for message in messages if message.tag in (":again", ":big")):
        assert nodes.tap.payloads[replies[call.id].id] == f"{{:ok, {nodes.tap.payloads[call.id]}}}"
        assert not nodes.reports.outcomes[call.id]
    assert 140_000 < nodes.reports.find("call", ":big").size < 141_000


async def test_remote_calls_signals_and_names(nodes: TrafficNodes) -> None:
    polling = asyncio.create_task(BeamSource(nodes.lab, nodes.tap).run(lambda _fact: None))
    try:
        await until(lambda: len(nodes.tap.nodes) == 2)
        await nodes.evaluate("Traffic.signals()")
        await nodes.reports.catch_up()
    finally:
        await cancel_and_wait(polling)
    reports, find = nodes.reports, nodes.reports.find
    answers = {message.call_id: nodes.tap.payloads[message.id] for message in reports.messages}
    assert answers[find("rpc", "String.upcase/1").id] == '"SECRET"'
    assert answers[find("rpc", "String.trim/1").id].startswith("#PID")
    assert find("rpc", "String.downcase/1").text == "String.downcase(_)"
    assert find("cast", ":to_local_name").receiver.name == ":till"
    assert find("cast", ":to_module").receiver.name == "Echo"
    assert reports.outcomes[find("call", ":ignore").id] == ["unseen"]
    assert find("down", ":shutdown").call_id == find("call", ":stop").id
    kill = [message for message in reports.messages if message.tag == ":kill"][-1]
    assert (kill.receiver.registry, kill.receiver.name) == (":global", "{:cart, 1}")
    assert (kill.linked, kill.library) == (False, "")
    assert find("exit", ":killed").linked
    ended = {each.kind for each in reports.messages if each.sender == kill.receiver}
    assert ended == {"exit", "down"}
    assert find("call", ":register").library == ":global"
    assert "secret" not in repr((reports.messages, reports.totals)).lower()
