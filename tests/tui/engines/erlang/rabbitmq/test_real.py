"""Takes three real RabbitMQ brokers through each failure, and runs the suggested commands."""

import os
import re
from random import Random
from time import monotonic

import pytest

from tests.tui.engines.erlang.connecting import opened
from tests.tui.engines.erlang.polling import until
from tests.tui.engines.erlang.rabbitmq.brokers import HAS_RABBITMQ, MQ1, MQ2, MQ3, NAMES, Brokers
from tests.tui.engines.erlang.rabbitmq.recorded import record_node, save
from tui.engines.erlang.client import CallOptions, ErlangNode

pytestmark = [
    pytest.mark.real,
    pytest.mark.slow,
    pytest.mark.timeout(400),
    pytest.mark.skipif(not HAS_RABBITMQ, reason="Debian's rabbitmq-server is not installed"),
]
DECLARE = (
    '[rabbit_amqqueue:declare(rabbit_misc:r(<<"/">>, queue, Name), true, false, '
    '[{<<"x-queue-type">>, longstr, Type}], none, <<"test">>) || {Name, Type} <- '
    '[{<<"orders">>, <<"quorum">>}, {<<"events">>, <<"stream">>}, {<<"jobs">>, <<"classic">>}]], ok'
)


@pytest.fixture
async def brokers(tmp_path):
    cluster = Brokers(tmp_path)
    try:
        await cluster.start()
        assert await cluster.evaluate(MQ1, DECLARE) == "ok"
        yield cluster
    finally:
        await cluster.end()


async def record(brokers, state, names):
    options = CallOptions(brokers.epmd, brokers.cookie, Random(1), monotonic)
    responses = {}
    for node in (ErlangNode(name, options) for name in names):
        await node.poll()
        responses[node.name] = await record_node(node)
        await node.close()
    save(state, responses)


async def test_each_failure_is_reported_and_the_suggested_commands_work(brokers):
    async def expect(*subcodes, state=""):
        """Wait for exactly these alarms, and return the first."""

        def matches(poll):
            assert not any("mnesia" in str(finding).lower() for finding in poll.findings)
            found = [f.subcode.removeprefix("rabbitmq-") for f in poll.findings if f.alarm]
            return found == list(subcodes) and not poll.unsettled and not poll.skipped_checks

        poll = await until(adapter, matches)
        if state and os.environ.get("RECORD_RABBITMQ"):
            await record(brokers, state, [name for name in NAMES if name not in poll.silent])
        return poll.findings[0] if subcodes else None

    async def follow_advice(finding):
        command = re.search(r"rabbitmq(ctl|-\w+) -n .*", finding.next_step)
        assert await brokers.run_command(command[0]) == 0

    async with opened(brokers.address(MQ1)) as adapter:
        await until(adapter, lambda poll: len(poll.rows) == 3)
        await expect(state="healthy")

        await brokers.evaluate(MQ2, "vm_memory_monitor:set_vm_memory_high_watermark({absolute, 1})")
        await brokers.evaluate(MQ3, "rabbit_disk_monitor:set_disk_free_limit(1 bsl 60)")
        await follow_advice(await expect("memory-alarm", "disk-alarm", state="alarms"))
        await brokers.evaluate(MQ2, "vm_memory_monitor:set_vm_memory_high_watermark(0.4)")
        await brokers.evaluate(MQ3, "rabbit_disk_monitor:set_disk_free_limit(1)")

        await brokers.evaluate(MQ3, "rabbit_maintenance:drain()")
        await follow_advice(await expect("maintenance", state="maintenance"))

        for name in (MQ2, MQ3):
            await brokers.evaluate(name, "rabbit:stop()")
        await expect("no-queue-majority", "stopped", state="two_stopped")
        await follow_advice((await adapter.look(0)).findings[1])
        await expect()

        await brokers.cut_off(MQ3)
        await expect("paused", state="minority_paused")
        await brokers.reconnect(MQ3)
        await expect()

        handling = "application:set_env(rabbit, cluster_partition_handling, {})"
        for name in NAMES:
            await brokers.evaluate(name, handling.format("ignore"))
        await brokers.cut_off(MQ3)
        partition = await expect("partitioned", state="partitioned")
        await brokers.reconnect(MQ3)
        await follow_advice(partition)
        await expect()

        await brokers.evaluate(MQ1, handling.format("pause_minority"))
        brokers.servers[MQ3].kill()
        await expect("node-down", state="one_down")
        brokers.servers[MQ2].kill()
        await expect("paused", "node-down", state="last_node_paused")
