"""A cluster that is started with the options of the example unit, and operated with the manual's commands."""

from __future__ import annotations

import json
import re
from abc import ABC, abstractmethod
from collections.abc import Callable
from typing import Any, NamedTuple

from masterless import Client
from tests.support.example_files import read_example

(UNIT_OPTIONS,) = re.findall(
    r"^ExecStart=\S+ node (.*)",
    read_example("deploy/masterless.service").replace("\\\n", ""),
    re.MULTILINE,
)
HOSTS = tuple(f"n{number}" for number in range(1, 9))
PATIENCE_S = 120
KEYS_PER_WRITE = 12


class Setup(NamedTuple):
    """The choices that the manual leaves to the operator."""

    architecture: str = "masterless"
    size: int = 3
    replicas: int = 3
    profile: str = "lan"
    partitions: int = 64


class Deployment(ABC):
    """Hosts that each can run one node, and a record of the writes that the nodes acknowledged."""

    def __init__(self, setup: Setup) -> None:
        self.setup = setup
        self.names = HOSTS[: setup.size]
        self.seeds = [f"{name}:7400" for name in self.names]
        if setup.size == 1:
            self.seeds = [self.gossip_address("n1")]
        self.expected: dict[str, bytes | None] = {}
        """The acknowledged value of each key, or None if the key was deleted."""
        self._writes = 0

    # --- the machines ----------------------------------------------------------------------------

    @abstractmethod
    def gossip_address(self, host: str) -> str:
        """Return the gossip address of a host, with its IP address."""

    @abstractmethod
    def address(self, host: str) -> str:
        """Return the HTTP address of a host."""

    @abstractmethod
    def launch(self, host: str, words: list[str]) -> None: ...

    @abstractmethod
    def stop(self, *hosts: str) -> None:
        """Send SIGTERM, and wait for the exit."""

    @abstractmethod
    def kill(self, *hosts: str) -> None: ...

    @abstractmethod
    def is_running(self, host: str) -> bool: ...

    @abstractmethod
    def failure(self, host: str) -> str:
        """Return the reason code with which a node has exited, or "" if it has exited normally."""

    @abstractmethod
    def wipe(self, host: str) -> None: ...

    @abstractmethod
    def back_up(self, host: str) -> None: ...

    @abstractmethod
    def restore(self, host: str) -> None: ...

    @abstractmethod
    def commit_count(self, host: str) -> int: ...

    @abstractmethod
    def corrupt(self, host: str, key: str) -> None: ...

    @abstractmethod
    def isolate(self, host: str) -> None: ...

    @abstractmethod
    def heal(self) -> None: ...

    @abstractmethod
    def sleep(self, seconds: float) -> None: ...

    @abstractmethod
    def client(self, host: str, retry_for: float = PATIENCE_S) -> Client: ...

    @abstractmethod
    def command(self, *words: str) -> int:
        """Run a `masterless` command, and return its exit status."""

    # --- the operator ----------------------------------------------------------------------------

    def start(self, *hosts: str, options: str = "") -> None:
        """Start nodes with the options of the systemd unit, which `options` can override."""
        setup = self.setup
        line = re.sub(r"--join( \S+:7400)+", f"--join {' '.join(self.seeds)}", UNIT_OPTIONS)
        line += f" --profile {setup.profile} --partitions {setup.partitions}"
        line += f" --replicas {min(setup.replicas, setup.size)}"
        if setup.architecture != "masterless":
            line += f" --architecture {setup.architecture} --founders {','.join(self.names)}"
        for host in hosts:
            self.launch(host, f"{line} {options}".replace("%H", host).split())

    def running(self) -> list[str]:
        return [host for host in HOSTS if self.is_running(host)]

    def until(self, condition: Callable[[], object]) -> None:
        for _ in range(2 * PATIENCE_S):
            if condition():
                return
            self.sleep(0.5)
        raise AssertionError("the condition was not met in time")

    def status(self, host: str, *options: str) -> int:
        return self.command("status", self.address(host), *options)

    def wait(self, host: str = "n1") -> None:
        assert self.status(host, "--wait", str(PATIENCE_S)) == 0

    def wait_for_exit(self, host: str) -> str:
        self.until(lambda: not self.is_running(host))
        return self.failure(host)

    def forget(self, *words: str, at: str = "n1") -> None:
        """Repeat `forget` until it succeeds, because it rejects a node that isn't dead yet."""
        self.until(lambda: self.command("forget", *words, "--yes", "--at", self.address(at)) == 0)

    def leave(self, host: str) -> None:
        with self.client(host) as client:
            client.request("POST", "/command", b'{"command": "leave"}')
        assert self.wait_for_exit(host) == ""

    def make_outdated_backup(self, host: str) -> int:
        """Back up a node, let it store more writes, and stop it. Return the backup's commit count."""
        self.stop(host)
        self.back_up(host)
        commits = self.commit_count(host)
        self.start(host)
        self.wait(host)
        self.write()
        self.sleep(3)  # The peers learn the commit count from probes, and don't report it.
        self.stop(host)
        return commits

    def snapshot(self, host: str) -> dict[str, Any]:
        with self.client(host) as client:
            return json.loads(client.request("GET", "/snapshot")[2])["payload"]

    # --- the clients -----------------------------------------------------------------------------

    def write(self, host: str = "") -> None:
        """Write new keys through a node, and delete the oldest key that still exists."""
        with self.client(host or self.running()[0]) as client:
            for _ in range(KEYS_PER_WRITE):
                self._writes += 1
                key, value = f"key{self._writes}", b"the value %05d" % self._writes
                client.put(key, value)
                self.expected[key] = value
            oldest = next(key for key, value in self.expected.items() if value)
            client.delete(oldest)
            self.expected[oldest] = None

    def read(self, host: str) -> dict[str, bytes | None]:
        with self.client(host) as client:
            return {key: client.get(key).value for key in self.expected}

    def check(self, *hosts: str) -> None:
        """Assert that exactly these hosts (default: the initial ones) run a node, and that each of
        them returns every acknowledged write.
        """
        assert any(self.expected.values())
        for host in self.running():
            assert self.read(host) == self.expected, f"reads through {host}"
        assert self.running() == list(hosts or self.names)
