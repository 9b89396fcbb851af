"""Fills the client port of a real broker, and compares the finding with what a new client gets."""

import asyncio
import json

import pytest

from tests.compat.support import masterless
from tests.masterless.adapters.erlang.connecting import opened
from tests.masterless.adapters.erlang.polling import until
from tests.masterless.adapters.erlang.rabbitmq.amqp import Client
from tests.masterless.adapters.erlang.rabbitmq.brokers import CONDA, DEBIAN, MQ1, MQ2, Brokers
from tests.support.setup_errors import setting_up

pytestmark = [pytest.mark.real, pytest.mark.slow]
LIMIT = 3


async def connect(port, clients, timeout_s=60):
    """Open an AMQP connection, and return whether the broker has accepted it."""
    clients.append(await Client.open(port))
    try:
        async with asyncio.timeout(timeout_s):
            return await clients[-1].log_in()
    except TimeoutError:
        return False


def alarms(poll):
    return [finding.subcode for finding in (*poll.findings, *poll.pending) if finding.alarm]


@pytest.mark.parametrize(
    ("is_release_4", "setting"),
    [
        pytest.param(False, "connection_max", marks=DEBIAN),
        pytest.param(True, "connection_max", marks=CONDA),
        pytest.param(True, "ranch_connection_max", marks=CONDA),
    ],
)
async def test_broker_at_its_connection_limit_is_an_alarm(tmp_path, is_release_4, setting):
    brokers, clients = Brokers(tmp_path, is_release_4), []
    try:
        with setting_up("a RabbitMQ broker"):
            # Each further acceptor would take one client more than the limit.
            await brokers.start([MQ1], f"{setting} = {LIMIT}\nnum_acceptors.tcp = 1\n")
        port = brokers.client_ports[MQ1]
        for _ in range(LIMIT - 1):
            assert await connect(port, clients)
        async with opened(brokers.address(MQ1)) as adapter:
            poll = await until(adapter, lambda poll: poll.evidence and not poll.unsettled)
            assert not alarms(poll)
            assert await connect(port, clients)
            poll = await until(adapter, lambda poll: any(each.alarm for each in poll.findings))
            assert alarms(poll) == ["rabbitmq-connection-limit"]
            assert f" {setting}" in poll.findings[0].next_step
            assert not await connect(port, clients, timeout_s=1)
            for client in clients:
                client.close()
            await until(adapter, lambda poll: not alarms(poll) and not poll.skipped_checks)
    finally:
        for client in clients:
            client.close()
        await brokers.end()


@pytest.mark.parametrize(
    "is_release_4", [pytest.param(False, marks=DEBIAN), pytest.param(True, marks=CONDA)]
)
async def test_limits_of_a_vhost_and_a_user_count_the_clients_of_all_brokers(
    tmp_path, is_release_4
):
    async def set_limit(command, limit, others):
        limits = json.dumps({"max-connections": limit, **others})
        assert await brokers.run_command(f"rabbitmqctl -n {MQ1} {command} '{limits}'") == 0

    def has_notice(poll):
        return any(each.subcode == "rabbitmq-tenant-full" for each in poll.findings)

    def is_healthy(poll):
        return poll.evidence and not (poll.unsettled or alarms(poll) or poll.skipped_checks)

    brokers, clients = Brokers(tmp_path, is_release_4), []
    try:
        with setting_up("two RabbitMQ brokers"):
            await brokers.start([MQ1, MQ2])
        # No client can use these tenants until they get a permission.
        for add_tenant in ("add_vhost spare", "add_user spare secret"):
            assert await brokers.run_command(f"rabbitmqctl -n {MQ1} {add_tenant}") == 0
        assert await connect(brokers.client_ports[MQ1], clients)
        async with opened(brokers.address(MQ1)) as adapter:
            for command, limit, others, permission in (
                ("set_vhost_limits -p /", 2, {"max-queues": 1}, "-p spare guest"),
                ("set_user_limits guest", 3, {"max-channels": 1}, "-p / spare"),
            ):
                await set_limit(command, limit, others)
                await until(adapter, is_healthy)
                assert await connect(brokers.client_ports[MQ2], clients)
                poll = await until(adapter, lambda poll: any(each.alarm for each in poll.findings))
                assert alarms(poll) == ["rabbitmq-tenant-limit"]
                assert not await connect(brokers.client_ports[MQ1], clients)
                grant = f"rabbitmqctl -n {MQ1} set_permissions {permission} '.*' '.*' '.*'"
                assert await brokers.run_command(grant) == 0
                assert has_notice(await until(adapter, is_healthy))
                await set_limit(command, -1, others)
                await until(adapter, lambda poll: is_healthy(poll) and not has_notice(poll))
    finally:
        for client in clients:
            client.close()
        await brokers.end()


@pytest.mark.parametrize(
    "is_release_4", [pytest.param(False, marks=DEBIAN), pytest.param(True, marks=CONDA)]
)
async def test_full_quota_is_an_alarm_until_the_localhost_user_connects(tmp_path, is_release_4):
    async def expect(subcode, exit_status):
        arguments = ("status", brokers.address(MQ1), "--json")
        report = json.loads(await asyncio.to_thread(masterless, *arguments, status=exit_status))
        assert (report["fine"], report["verified"]) == (exit_status == 0, True)
        assert subcode in [each["subcode"] for each in (*report["reasons"], *report["notices"])]

    brokers, clients = Brokers(tmp_path, is_release_4), []
    try:
        with setting_up("a RabbitMQ broker"):
            await brokers.start([MQ1])
        for command in (
            "add_user app secret",
            "set_permissions app '.*' '.*' '.*'",
            """set_user_limits app '{"max-connections": 0}'""",
        ):
            assert await brokers.run_command(f"rabbitmqctl -n {MQ1} {command}") == 0
        may_connect = 'rabbit_access_control:check_user_loopback(<<"guest">>, {192, 0, 2, 1})'
        assert await brokers.evaluate(MQ1, may_connect) == "not_allowed"
        await expect("rabbitmq-localhost-only", exit_status=1)
        assert await connect(brokers.client_ports[MQ1], clients)
        await expect("rabbitmq-tenant-full", exit_status=0)
    finally:
        for client in clients:
            client.close()
        await brokers.end()
