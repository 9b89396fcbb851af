"""A deployment in the simulator. The real commands and HTTP routes run against it, in virtual time."""

from __future__ import annotations

import io
import json
import time
from argparse import ArgumentParser
from collections.abc import Generator
from contextlib import contextmanager, redirect_stdout
from functools import partial
from typing import Any

import pytest

import masterless
from cluster.client import sync_client
from cluster.client.network.failure_causes import failure_of_exception
from cluster.client.network.transport import Transport
from cluster.client.protocol import HttpReply, Request, TransportError
from cluster.config import DEMO, SECOND
from cluster.protocol.effects import Response
from cluster.protocol.inputs import Request as NodeRequest
from cluster.protocol.store.ring import partition_of
from cluster.runtime.http_api import routes_admin
from cluster.runtime.option_checks import build_config
from cluster.runtime.options import add_arguments, options_from_args
from cluster.sim import http_routes
from cluster.sim.disk import Disk
from cluster.sim.hosts import Host
from cluster.sim.simulator import World
from masterless import Client
from masterless.cli import cluster_queries
from tests.system.procedures.deployment import HOSTS, PATIENCE_S, Deployment, Setup

ROUTES = (*http_routes.ROUTES, *routes_admin.ROUTES)


class _ServedNode:
    def __init__(self, world: World, host: Host) -> None:
        self._world, self._host = world, host
        self.name, self.config = host.node_name, host.node.config

    def describe_corrupt_record(self, _key: bytes) -> None:
        return None

    async def request(self, request: NodeRequest) -> Response:
        responses: list[Response] = []
        self._world.ask(self._host.name, request, responses.append)
        assert self._world.run_until(lambda: bool(responses), PATIENCE_S * SECOND)
        return responses[0]


class _Transport(Transport):
    def __init__(self, world: World) -> None:
        super().__init__(PATIENCE_S)
        self._world = world

    def close(self) -> None:
        """Stay open, because all clients share this transport."""

    def random_bytes(self, size: int) -> bytes:
        return self._world.random.stream("clients").randbytes(size)

    def now(self) -> float:
        return self._world.now / SECOND

    def sleep(self, seconds: float) -> None:
        self._world.run(self._world.now + int(seconds * SECOND))

    def send(self, address: str, request: Request) -> HttpReply:
        (host,) = (each for each in self._world.hosts.values() if each.http_address == address)
        if host.node is None:
            error = ConnectionRefusedError()
            failure = failure_of_exception(address, error, "connect")
            raise TransportError(address, "refused", error, sent=False, failure=failure)
        with pytest.MonkeyPatch.context() as patch, pytest.raises(StopIteration) as end:  # noqa: PT012
            patch.setattr(http_routes, "ROUTES", ROUTES)
            http_routes.serve(_ServedNode(self._world, host), request).send(None)
        return end.value.value


@contextmanager
def commands_in(world: World) -> Generator[None]:
    """Make the commands use the nodes and the clock of a simulation."""
    transport = _Transport(world)
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(sync_client, "Client", partial(Client, transport=transport))
        patch.setattr(time, "monotonic", transport.now)
        patch.setattr(time, "sleep", transport.sleep)
        patch.setattr(cluster_queries, "sleep", transport.sleep)
        patch.setattr(cluster_queries, "now", lambda: world.now)
        patch.setattr(cluster_queries, "CONCURRENT_REQUESTS", 1)
        yield


def run_with_json(world: World, *words: str) -> tuple[int, dict[str, Any]]:
    """Run a command with `--json`, and return its exit status and its document."""
    output = io.StringIO()
    with commands_in(world), redirect_stdout(output):
        exit_status = masterless.main([*words, "--json"])
    return exit_status, json.loads(output.getvalue())


class SimulatedDeployment(Deployment):
    """With an even seed, a kill is a power failure, so the host doesn't refuse connections."""

    def __init__(self, setup: Setup, seed: int = 1) -> None:
        self.world = World(seed, DEMO)
        self._transport = _Transport(self.world)
        self._backups: dict[str, Disk] = {}
        self._copies: set[str] = set()
        """The hosts whose next start is the first from a file copy."""
        self._host_at = {self.gossip_address(name): name for name in HOSTS}
        self._host_at |= {f"{name}:7400": name for name in HOSTS}
        super().__init__(setup)

    def gossip_address(self, host: str) -> str:
        return self.world.host(host).address

    def address(self, host: str) -> str:
        return self.world.host(host).http_address

    def launch(self, host: str, words: list[str]) -> None:
        parser = ArgumentParser()
        add_arguments(parser)
        options = options_from_args(parser.parse_args([*words, "--public"]))
        self.sleep(self.world.random.stream("starts").uniform(0.05, 1))
        machine = self.world.host(host)
        machine.node_name, machine.config = options.name, build_config(options)
        machine.advertised = self.gossip_address(self._host_at[options.advertise])
        seeds = tuple(self._host_at[seed] for seed in options.join)
        architecture = machine.config.architecture
        is_voter = architecture.kind == "majority" and options.name in architecture.founders
        detects_copy = is_voter and host in self._copies
        self._copies.discard(host)
        self.world.start(host, seeds, from_backup=options.restored or detects_copy)

    def stop(self, *hosts: str) -> None:
        for host in hosts:
            self.world.stop(host)
        for host in hosts:
            self.wait_for_exit(host)

    def kill(self, *hosts: str) -> None:
        for host in hosts:
            self.world.kill(host, silent=self.world.seed % 2 == 0)

    def is_running(self, host: str) -> bool:
        return self.world.takes(host)

    def failure(self, host: str) -> str:
        halt = self.world.host(host).halted
        return halt.kind if halt.failed else ""

    def wipe(self, host: str) -> None:
        self.world.wipe_disk(host)
        self._copies.discard(host)

    def back_up(self, host: str) -> None:
        self._backups[host] = self.world.host(host).disk.backup()

    def restore(self, host: str) -> None:
        self.world.host(host).disk = self._backups[host].backup()
        self._copies.add(host)

    def commit_count(self, host: str) -> int:
        return self.world.host(host).disk.commits

    def corrupt(self, host: str, key: str) -> None:
        partition = partition_of(key.encode(), self.setup.partitions)
        self.until(lambda: self.world.host(host).disk.try_corrupt_record(partition, key.encode()))

    def isolate(self, host: str) -> None:
        self.world.network.partition((host,), tuple(other for other in HOSTS if other != host))

    def heal(self) -> None:
        self.world.network.heal()

    def sleep(self, seconds: float) -> None:
        self._transport.sleep(seconds)

    def client(self, host: str, retry_for: float = PATIENCE_S) -> Client:
        return Client(self.address(host), retry_for=retry_for, transport=self._transport)

    def command(self, *words: str) -> int:
        with commands_in(self.world):
            return masterless.main(list(words))
