"""Tests the exact text of the problems and errors that the Serf adapter reports."""

import asyncio
import re

import pytest

from cluster.observe.health.verdict import verdict
from cluster.observe.sources.polled import EngineError, open_adapter
from cluster.values.members import Address
from masterless.adapters.serf.replies import SerfStats, build_polled_node
from masterless.cli.commands.record import record_cluster
from masterless.cli.errors import CommandError
from tests.masterless.adapters.serf.fake import Agent
from tests.masterless.adapters.serf.scenarios import CLUSTERS, FAILURES, result_of

TEXT_FIELDS = ("impact", "cause", "next_step", "short_cause", "short_step")
FINDINGS = {
    "stopped, identified by port": [],
    "stopped, identified by count": [],
    "stopped or left": [],
    "stopped, two candidates": [
        {
            "impact": "No Serf agent responds at 127.0.0.1:PORT (Connection refused)",
            "cause": "it might be s2 or s3",
        }
    ],
    "address of no member": [
        {
            "impact": "No Serf agent responds at 127.0.0.1:PORT (Connection refused)",
            "next_step": "start it; alternatively, correct the address",
            "short_step": "start it",
        }
    ],
    "paused": [
        {
            "impact": "s2 accepts connections but does not respond",
            "cause": "its agent is paused or hung; peers report it as alive",
            "next_step": "check the log and the limits (open files, memory) of s2",
            "short_cause": "its agent is paused or hung",
            "short_step": "check the log and limits of s2",
        }
    ],
    "member needs a key": [
        {"impact": "the agent at 127.0.0.1:PORT requires an auth key; use --password-file FILE"}
    ],
    "never joined": [
        {
            "impact": "s3 is up, but s1 and s2 do not know it",
            "next_step": "run serf join -rpc-addr=127.0.0.1:PORT 127.0.0.1:7946",
        }
    ],
    "separate clusters": [
        {
            "impact": "s3 is up, but s1 does not know it",
            "cause": "they belong to separate clusters",
            "next_step": "if they should form one cluster, run serf join -rpc-addr=127.0.0.1:PORT 127.0.0.1:7946",
        }
    ],
    "restarted alone": [
        {
            "impact": "s3 is up, but s1 and s2 still report it as dead",
            "next_step": "run serf join -rpc-addr=127.0.0.1:PORT 127.0.0.1:7946",
        }
    ],
    "only one encrypts": [
        {
            "impact": "s3 is up, but s1 and s2 do not know it",
            "cause": "only s3 uses -encrypt",
            "next_step": "restart s3 without encryption",
        }
    ],
    "renamed": [
        {
            "impact": "s3 is listed as failed",
            "cause": "the agent at its address, 127.0.0.1:7947, is now named s2",
            "next_step": "to remove the old name, run `serf force-leave -rpc-addr=127.0.0.1:PORT s3`",
            "short_cause": "its address now belongs to s2",
            "short_step": "run `serf force-leave -rpc-addr=127.0.0.1:PORT s3`",
        }
    ],
    "failed": [],
    "duplicate name": [
        {
            "impact": "2 agents are named s2, at 127.0.0.1:7947 and 127.0.0.1:7956",
            "next_step": "restart one with a different -node, because agent names must be unique",
            "short_step": "restart one with a different -node",
        }
    ],
}
"""The expected messages for the problems in each scenario. Empty messages are omitted."""
ERRORS = {
    "port closed": "no Serf agent responds at 127.0.0.1:PORT (Connection refused)",
    "invalid host": "no Serf agent responds at a..b:7 (invalid host name)",
    "HTTP server": "the server at 127.0.0.1:PORT is not a Serf agent; specify the agent's RPC port (7373)",
    "no response": "127.0.0.1:PORT accepts connections but does not respond: its agent is paused or hung, or this is not its RPC port (7373); check its log and its limits (open files, memory), or try another member's address",
    "no name": "the agent at 127.0.0.1:PORT does not report its name",
    "key missing": "the agent at 127.0.0.1:PORT requires an auth key; use --password-file FILE",
    "key wrong": "the agent at 127.0.0.1:PORT rejected the auth key; use --password-file FILE",
    "other error": "the agent at 127.0.0.1:PORT rejected the request: BOO",
}


def without_ports(text):
    """Replace ephemeral port numbers with a placeholder, so that the text is reproducible."""
    return re.sub(r":\d{5}\b", ":PORT", text)


def finding_texts(scenario):
    return [
        {
            name: without_ports(getattr(finding, name))
            for name in TEXT_FIELDS
            if getattr(finding, name)
        }
        for finding in result_of(scenario).view.adapter_findings
    ]


def error_text(scenario):
    return without_ports(result_of(scenario).error)


@pytest.mark.parametrize("scenario", CLUSTERS)
def test_finding(scenario):
    assert finding_texts(scenario) == FINDINGS[scenario]


@pytest.mark.parametrize("scenario", FAILURES)
def test_poll_error(scenario):
    assert error_text(scenario) == ERRORS[scenario]


def test_verdict_counts_the_unjoined_agents_that_respond():
    view, now, _ = result_of("never joined")[:3]
    assert verdict(view, now).text.endswith(" 127.0.0.1:7946. 3 nodes are reachable.")


def test_labels_of_an_agent():
    row = build_polled_node([], SerfStats(agent={"name": "s1"}), Address("127.0.0.1:7373"))
    assert row is not None
    assert [label for label, _ in row.extras] == ["health score", "messages queued", "goroutines"]


@pytest.mark.parametrize(
    ("address", "start"),
    [
        ("serf://", "invalid address 'serf://'. Use serf://HOST:PORT"),
        ("erl://n@h", "unsupported scheme erl://. The supported forms are serf://HOST:PORT"),
    ],
)
def test_address_error(address, start):
    with pytest.raises(EngineError, match=f"^{re.escape(start)}"):
        open_adapter(address, lambda _fact: None)


@pytest.mark.parametrize(
    ("replace_file", "message"),
    [(False, "was deleted during"), (True, "was replaced by another file during")],
)
async def test_error_for_a_recording_whose_file_is_lost(replace_file, message, tmp_path):
    path, other = tmp_path / "a.rec", tmp_path / "b.rec"
    other.touch()
    async with Agent("n1", "n1").up() as address:
        recording = asyncio.create_task(record_cluster(address, path, 30.0, "masterless"))
        while not path.exists():  # noqa: ASYNC110 (no event signals that a file was created)
            await asyncio.sleep(0.01)
        if replace_file:
            other.replace(path)
        else:
            path.unlink()
        with pytest.raises(CommandError, match=message):
            await recording
