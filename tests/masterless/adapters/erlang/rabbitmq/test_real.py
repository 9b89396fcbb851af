"""Injects each failure into three real RabbitMQ brokers, and runs the suggested repair commands."""

import asyncio
import os
import re
from functools import partial
from random import Random
from time import monotonic

import pytest

from cluster.observe.state.requirements import replicas_in_state
from masterless.adapters.erlang.client import CallOptions, ErlangNode
from masterless.adapters.erlang.rabbitmq.reader import read_broker_and_errors
from tests.masterless.adapters.erlang.connecting import opened
from tests.masterless.adapters.erlang.polling import until
from tests.masterless.adapters.erlang.rabbitmq.brokers import (
    HAS_RABBITMQ,
    HAS_RABBITMQ_4,
    MQ1,
    MQ2,
    MQ3,
    NAMES,
    Brokers,
)
from tests.masterless.adapters.erlang.rabbitmq.recorded import record_node, save
from tests.support.setup_errors import setting_up

pytestmark = [
    pytest.mark.real,
    pytest.mark.slow,
    pytest.mark.timeout(400),
]
DECLARE = (
    '[rabbit_amqqueue:declare(rabbit_misc:r(<<"/">>, queue, Name), true, false, '
    '[{<<"x-queue-type">>, longstr, Type}], none, <<"test">>) || {Name, Type} <- '
    '[{<<"orders">>, <<"quorum">>}, {<<"events">>, <<"stream">>}, {<<"jobs">>, <<"classic">>}, '
    '{<<"mirrored">>, <<"classic">>}]], ok'
)
MIRROR = (
    'rabbit_policy:set(<<"/">>, <<"ha">>, <<"mirrored">>, [{<<"ha-mode">>, <<"all">>}], 0, '
    '<<"queues">>, <<"test">>)'
)
PACKETS = (
    "lists:sum([Count || {Node, Port} <- erlang:system_info(dist_ctrl), lists:member(Node, nodes()), "
    "{ok, [{_, Count}]} <- [inet:getstat(Port, [send_cnt])]])"
)
APPEND = f"element(1, ra:process_command({{'%2F_orders', {MQ1}}}, rabbit_fifo:make_purge()))"
STOP_VHOST = (
    '[Row] = ets:lookup(rabbit_vhost_sup_sup, <<"/">>), '
    "supervisor:terminate_child(rabbit_vhost_sup_sup, element(4, Row))"
)


@pytest.fixture
async def brokers(tmp_path, uses_khepri):
    cluster = Brokers(tmp_path, uses_khepri)
    try:
        with setting_up("a RabbitMQ cluster"):
            await cluster.start()
            assert uses_khepri or await cluster.evaluate(MQ1, MIRROR) == "ok"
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


async def expect_alarms(brokers, adapter, *subcodes, state=""):
    """Wait until the active alarms have exactly these subcodes, and return the first alarm."""

    def matches(poll):
        assert not any("mnesia" in str(finding).lower() for finding in poll.findings)
        found = [f.subcode.removeprefix("rabbitmq-") for f in poll.findings if f.alarm]
        is_recovering = any(each.kind == "operation" for each in poll.evidence.requirements)
        is_recovering |= any(
            replica.state != "current" for r in poll.evidence.requirements for replica in r.replicas
        )
        is_settled = (
            not poll.unsettled and not poll.skipped_checks and (subcodes or not is_recovering)
        )
        return found == list(subcodes) and is_settled

    poll = await until(adapter, matches)
    assert poll.evidence.members == NAMES
    if state and os.environ.get("RECORD_RABBITMQ"):
        await record(brokers, state, [name for name in NAMES if name not in poll.silent])
    return poll.findings[0] if subcodes else None


async def assert_polling_causes_no_traffic(brokers):
    """Check that polling adds no traffic between brokers, compared with an equal idle period.

    The brokers' own traffic has bursts, so the measurement is repeated. Traffic that the reads cause
    would appear in every measurement.
    """
    reads, excess = 100, list[int]()
    node = ErlangNode(MQ2, CallOptions(brokers.epmd, brokers.cookie, Random(1), monotonic))
    await node.poll()
    while len(excess) < 5 and all(packets >= reads / 2 for packets in excess):
        first, began = int(await brokers.evaluate(MQ2, PACKETS)), monotonic()
        for _ in range(reads):
            assert (await read_broker_and_errors(MQ2, node.call))[0].phase == "running"
        second, seconds = int(await brokers.evaluate(MQ2, PACKETS)), monotonic() - began
        await asyncio.sleep(seconds)
        idle = int(await brokers.evaluate(MQ2, PACKETS)) - second
        excess.append(second - first - idle)
    await node.close()
    assert min(excess) < reads / 2, excess


async def assert_stalled_replica_is_behind(brokers, adapter, process):
    """Suspend a process on MQ3 while the quorum queue commits an entry."""
    await brokers.evaluate(MQ3, f"sys:suspend({process})")
    assert await brokers.evaluate(MQ1, APPEND) == "ok"
    poll = await until(adapter, lambda poll: replicas_in_state(poll.evidence, "behind"))
    assert [each.node for each in replicas_in_state(poll.evidence, "behind")] == [MQ3]
    await brokers.evaluate(MQ3, f"sys:resume({process})")


async def run_advice(brokers, finding):
    command = re.search(r"rabbitmq(ctl|-\w+) -n [^;]*", finding.next_step)
    assert await brokers.run_command(command[0]) == 0


@pytest.mark.sweep
@pytest.mark.skipif(not HAS_RABBITMQ_4, reason="RABBITMQ_4 names no conda environment")
@pytest.mark.parametrize("uses_khepri", [True])
async def test_members_and_failures_are_found_with_khepri(brokers):
    async with opened(brokers.address(MQ1)) as adapter:
        expect = partial(expect_alarms, brokers, adapter)
        await until(adapter, lambda poll: len(poll.rows) == 3)
        await brokers.evaluate(MQ3, STOP_VHOST)
        await run_advice(brokers, await expect("vhost-down"))
        await expect(state="khepri_healthy")
        await assert_polling_causes_no_traffic(brokers)
        await assert_stalled_replica_is_behind(brokers, adapter, "ra_log_wal")

        await brokers.evaluate(MQ2, "rabbit_maintenance:suspend_all_client_listeners()")
        await run_advice(brokers, await expect("listener-closed", state="khepri_suspended"))
        await expect()

    brokers.servers[MQ2].kill()
    brokers.servers[MQ3].kill()
    # Use a new adapter, which has never connected to the dead brokers.
    async with opened(brokers.address(MQ1)) as adapter:
        subcodes = ("no-queue-majority", "no-metadata-majority", "node-down")
        await expect_alarms(brokers, adapter, *subcodes, state="khepri_two_down")


@pytest.mark.sweep
@pytest.mark.skipif(not HAS_RABBITMQ, reason="Debian's rabbitmq-server is not installed")
@pytest.mark.parametrize("uses_khepri", [False])
async def test_each_failure_is_reported_and_the_suggested_commands_work(brokers):
    follow_advice = partial(run_advice, brokers)
    async with opened(brokers.address(MQ1)) as adapter:
        expect = partial(expect_alarms, brokers, adapter)
        await until(adapter, lambda poll: len(poll.rows) == 3)
        await expect(state="healthy")
        await assert_polling_causes_no_traffic(brokers)
        await assert_stalled_replica_is_behind(brokers, adapter, "'%2F_orders'")

        await brokers.evaluate(MQ2, "vm_memory_monitor:set_vm_memory_high_watermark({absolute, 1})")
        await brokers.evaluate(MQ3, "rabbit_disk_monitor:set_disk_free_limit(1 bsl 60)")
        await follow_advice(await expect("memory-alarm", "disk-alarm", state="alarms"))
        await brokers.evaluate(MQ2, "vm_memory_monitor:set_vm_memory_high_watermark(0.4)")
        await brokers.evaluate(MQ3, "rabbit_disk_monitor:set_disk_free_limit(1)")

        await brokers.evaluate(MQ3, "rabbit_maintenance:drain()")
        await follow_advice(await expect("maintenance", state="maintenance"))

        for name in (MQ2, MQ3):
            await brokers.evaluate(name, "rabbit:stop()")
        await expect("no-queue-majority", "no-metadata-majority", "stopped", state="two_stopped")
        await follow_advice((await adapter.look(0)).findings[2])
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
        await brokers.evaluate(MQ3, "rabbit:stop(), rabbit:start()")
        await expect()

        await brokers.evaluate(MQ1, handling.format("pause_minority"))
        brokers.servers[MQ3].kill()
        await expect("node-down", state="one_down")
        brokers.servers[MQ2].kill()
        await expect("paused", "node-down", state="last_node_paused")
