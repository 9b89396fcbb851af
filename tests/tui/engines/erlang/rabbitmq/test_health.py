"""Tests of the RabbitMQ checks against the recorded responses of three real brokers."""

from pathlib import Path

import pytest

from tests.tui.engines.erlang.rabbitmq.brokers import MQ1, MQ2, MQ3
from tests.tui.engines.erlang.rabbitmq.recorded import findings_for, load, replay, replay_node
from tui.engines.erlang.runtime_state import Distribution
from tui.status.text.finding_text import describe

EXPECTED = {
    "healthy": [],
    "alarms": [("memory-alarm", MQ2), ("disk-alarm", MQ3)],
    "maintenance": [("maintenance", MQ3)],
    "two_stopped": [("no-queue-majority", MQ2, MQ3), ("stopped", MQ2, MQ3)],
    "minority_paused": [("paused", MQ3)],
    "partitioned": [("partitioned", MQ1, MQ2, MQ3)],
    "one_down": [("node-down", MQ3)],
    "last_node_paused": [("paused", MQ1), ("node-down", MQ2, MQ3)],
}


def summary(answers):
    return [(f.subcode.removeprefix("rabbitmq-"), *f.nodes) for f in findings_for(answers)]


def with_broker(state, **fields):
    return state._replace(broker=state.broker._replace(**fields))


@pytest.mark.parametrize("state", EXPECTED)
async def test_recorded_state_has_only_rabbitmq_findings(state):
    assert summary(await replay(state)) == EXPECTED[state]


@pytest.mark.wording
async def test_wording():
    findings = [(state, f) for state in EXPECTED for f in findings_for(await replay(state))]
    text = "\n".join(f"{state}: {describe(finding)}" for state, finding in findings)
    assert "mnesia" not in text.lower()
    assert f"{text}\n" == Path(__file__).with_name("findings.txt").read_text()


async def test_queues_lose_their_majority_when_two_members_are_down():
    last = (await replay("healthy"))[MQ1]._replace(
        connected=frozenset(), mnesia_nodes=frozenset([MQ1])
    )
    finding = findings_for({MQ1: last})[0]
    assert (finding.subcode, finding.must_start) == ("rabbitmq-no-queue-majority", (MQ2, MQ3))
    assert [name in finding.impact for name in ("orders", "events", "jobs")] == [True, True, False]


async def test_quorum_queue_whose_replicas_stopped_on_running_brokers_is_reported():
    answers = await replay("healthy")
    answers[MQ2] = with_broker(answers[MQ2], replicas=frozenset())
    assert summary(answers) == []
    answers[MQ3] = with_broker(answers[MQ3], replicas=frozenset())
    assert summary(answers) == [("no-queue-majority", MQ2, MQ3)]


async def test_broker_that_has_not_joined_the_cluster_is_reported():
    answers = await replay("healthy")
    lone = frozenset(["mq4@localhost"])
    alone = answers[MQ1]._replace(connected=frozenset(), mnesia_nodes=lone)
    answers["mq4@localhost"] = with_broker(alone, members=lone, queues=frozenset())
    assert summary(answers) == [("other-cluster", "mq4@localhost")]


async def test_commands_for_long_names_have_the_option():
    answers = await replay("maintenance")
    answers[MQ3] = answers[MQ3]._replace(distribution=Distribution(long_names=True))
    assert f"--longnames -n {MQ3}" in findings_for(answers)[0].next_step


@pytest.mark.parametrize("failing", ["rabbit_alarm:", "ets:select(rabbit_"])
async def test_failed_read_is_a_skipped_check(failing):
    responses = load("healthy")[MQ1]
    assert not (await replay_node(MQ1, responses))[1]
    remaining = {call: raw for call, raw in responses.items() if not call.startswith(failing)}
    assert len((await replay_node(MQ1, remaining))[1]) == 1
