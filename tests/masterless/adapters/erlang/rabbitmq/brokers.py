"""Starts and controls a cluster of real RabbitMQ brokers on the loopback interface."""

from __future__ import annotations

import asyncio
import os
from pathlib import Path
from typing import Final

import pytest

from tests.masterless.adapters.erlang.beams import HOST, Beam, Beams
from tests.support.loopback import free_port

SCRIPTS: Final = Path("/usr/lib/rabbitmq/bin")
"""Debian's directory of RabbitMQ's own scripts. Those in /usr/sbin switch to another user."""
HAS_RABBITMQ: Final = (SCRIPTS / "rabbitmq-server").exists()
CONDA_PREFIX: Final = Path(os.environ.get("RABBITMQ_4", "/nonexistent"))
"""A conda environment with RabbitMQ 4.2 or later, which uses Khepri by default."""
HAS_RABBITMQ_4: Final = (CONDA_PREFIX / "lib/rabbitmq").exists()
DEBIAN = [pytest.mark.skipif(not HAS_RABBITMQ, reason="Debian's rabbitmq-server is not installed")]
CONDA = [
    pytest.mark.sweep,
    pytest.mark.skipif(not HAS_RABBITMQ_4, reason="RABBITMQ_4 names no conda environment"),
]
MQ1, MQ2, MQ3 = NAMES = ("mq1@localhost", "mq2@localhost", "mq3@localhost")
_VM_OPTIONS: Final = (
    "+S 1:1 +sbwt none +sbwtdcpu none +sbwtdio none -start_epmd false "
    "-kernel inet_dist_use_interface {127,0,0,1}"
)
_NO_RECONCILIATION: Final = "-rabbit vhost_process_reconciliation_enabled false"
"""A boot option that prevents RabbitMQ 4 from restarting a stopped virtual host. It must be set at
boot, because changing it later doesn't cancel a scheduled restart.
"""


class Brokers(Beams):
    """A cluster of three real RabbitMQ brokers, with a hidden Erlang node through which tests run
    code on them.
    """

    control: Beam

    def __init__(self, home: Path, uses_khepri: bool = False) -> None:
        super().__init__(home)
        self._uses_khepri = uses_khepri
        self.client_ports: dict[str, int] = {}
        self._scripts = CONDA_PREFIX / "lib/rabbitmq/sbin" if uses_khepri else SCRIPTS

    async def _run(self, *words: str) -> asyncio.subprocess.Process:
        erlang = f"{CONDA_PREFIX}/bin:" if self._uses_khepri else ""
        return await super()._run("env", f"PATH={erlang}{os.environ['PATH']}", *words)

    async def start(self, names=NAMES, settings: str = "") -> None:
        """Start the brokers with `pause_minority`, and form one cluster."""
        await self.start_epmd()
        for file, text in ((".erlang.cookie", self.cookie), ("plugins", "[]."), ("env", "")):
            (self.home / file).write_text(text)
            (self.home / file).chmod(0o600)
        self.servers = {name: await self._start_broker(name, settings) for name in names}
        self.control = await self.node("control@localhost", "-hidden", long_name=False)
        for name in names:
            is_running = f"timer:sleep(500), rpc:call({name}, rabbit, is_running, [])"
            await self.control.until(is_running, "true", 240)
        function = "rabbit_db_cluster:join" if self._uses_khepri else "rabbit_mnesia:join_cluster"
        for name in names[1:]:
            join = f"rabbit:stop(), ok = {function}({MQ1}, disc), rabbit:start()"
            assert await self.evaluate(name, join) == "ok"

    async def _start_broker(self, name: str, settings: str = "") -> asyncio.subprocess.Process:
        config = self.home / f"{name}.conf"
        port = self.client_ports[name] = free_port()
        config.write_text(
            f"listeners.tcp.1 = {HOST}:{port}\ncluster_partition_handling = pause_minority\n{settings}"
        )
        return await self._run(
            *("env", "RUNNING_UNDER_SYSTEMD=1", f"RABBITMQ_NODENAME={name}"),
            *(f"RABBITMQ_DIST_PORT={free_port()}", f"RABBITMQ_CONFIG_FILE={config}"),
            f"RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS={_VM_OPTIONS} {_NO_RECONCILIATION}",
            *self._shared_settings(),
            str(self._scripts / "rabbitmq-server"),
        )

    def _shared_settings(self) -> tuple[str, ...]:
        return (
            f"ERL_EPMD_ADDRESS={HOST}",
            f"RABBITMQ_CONF_ENV_FILE={self.home}/env",
            f"RABBITMQ_MNESIA_BASE={self.home}/data",
            f"RABBITMQ_LOG_BASE={self.home}/logs",
            f"RABBITMQ_ENABLED_PLUGINS_FILE={self.home}/plugins",
        )

    async def evaluate(self, name: str, expression: str) -> str:
        """Evaluate an Erlang expression on a broker."""
        return await self.control.evaluate(
            f"rpc:call({name}, erlang, apply, [fun() -> {expression} end, []])"
        )

    async def run_command(self, command: str) -> int:
        """Run a shell command that uses RabbitMQ's tools, and return its exit status."""
        process = await self._run(
            *("env", *self._shared_settings(), f"RABBITMQ_CTL_ERL_ARGS={_VM_OPTIONS}"),
            *(
                "sh",
                "-c",
                f'PATH={self._scripts}:$PATH; {command}; status=$?; wait; exit "$status"',
            ),
        )
        await process.communicate()
        return await process.wait()

    async def cut_off(self, name: str) -> None:
        """Partition one broker from the others, by giving it a wrong cookie for them."""
        others = f"[{', '.join(other for other in NAMES if other != name)}]"
        await self.evaluate(name, f"[erlang:set_cookie(N, cut) || N <- {others}]")
        await self.evaluate(name, f"[erlang:disconnect_node(N) || N <- {others}]")

    async def reconnect(self, name: str) -> None:
        nodes = f"[{', '.join(NAMES)}]"
        await self.evaluate(name, f"[erlang:set_cookie(N, erlang:get_cookie()) || N <- {nodes}]")
