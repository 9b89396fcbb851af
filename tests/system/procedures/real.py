"""A deployment of real nodes, each in its own network namespace, with a secret and a token."""

from __future__ import annotations

import re
import shutil
import subprocess
import sys
import time
from pathlib import Path

import pytest

import masterless
from cluster.runtime.storage.commit_count import read_commit_count
from masterless import Client
from tests.system.procedures.deployment import HOSTS, PATIENCE_S, Deployment, Setup
from tests.system.real.hosts import Hosts

TOKEN = "a-token-only-for-this-test"


class RealDeployment(Deployment):
    """The calling thread must be in the namespace of the hosts' bridge."""

    def __init__(self, setup: Setup, hosts: Hosts, path: Path) -> None:
        self._hosts, self._path = hosts, path
        self._ips = dict(zip(HOSTS, hosts.addresses, strict=True))
        self._processes: dict[str, subprocess.Popen[bytes]] = {}
        hosts.name(**self._ips)
        for file, text in (("secret", bytes(range(32)).hex()), ("tokens", f"admin {TOKEN}")):
            (path / file).touch(0o600)
            (path / file).write_text(text, "utf-8")
        super().__init__(setup)

    def data(self, host: str) -> Path:
        return self._path / host

    def _log(self, host: str) -> str:
        return (self._path / f"{host}.log").read_text("utf-8")

    def gossip_address(self, host: str) -> str:
        return f"{self._ips[host]}:7400"

    def address(self, host: str) -> str:
        return f"{self._ips[host]}:7500"

    def launch(self, host: str, words: list[str]) -> None:
        assert not self.is_running(host)
        command = [sys.executable, "-m", "cluster", *words, "--json-errors"]
        command += [f"--data={self.data(host)}", f"--secret-file={self._path / 'secret'}"]
        command += [f"--token-file={self._path / 'tokens'}", f"--log={self._path / 'events'}"]
        namespace, log = self._hosts.names[HOSTS.index(host)], self._path / f"{host}.log"
        process = self._processes[host] = self._hosts.start(namespace, *command, log=log)
        self.until(lambda: f'"pid":{process.pid},' in self._log(host) or process.poll())

    def stop(self, *hosts: str) -> None:
        for host in hosts:
            self._processes[host].terminate()
            assert self._processes[host].wait(PATIENCE_S) == 0

    def kill(self, *hosts: str) -> None:
        for host in hosts:
            self._processes[host].kill()
            self._processes[host].wait()

    def is_running(self, host: str) -> bool:
        return host in self._processes and self._processes[host].poll() is None

    def failure(self, host: str) -> str:
        if self._processes[host].returncode == 0:
            return ""
        assert self._processes[host].returncode in (1, 78)
        return re.findall(r'\{"error":"(.*?)"', self._log(host))[-1]

    def wipe(self, host: str) -> None:
        shutil.rmtree(self.data(host))

    def back_up(self, host: str) -> None:
        shutil.copytree(self.data(host), self._path / "backup" / host)

    def restore(self, host: str) -> None:
        self.wipe(host)
        shutil.copytree(self._path / "backup" / host, self.data(host))

    def commit_count(self, host: str) -> int:
        return read_commit_count(str(self.data(host)))

    def corrupt(self, host: str, key: str) -> None:
        file, value = self.data(host) / "data.mdb", self.expected[key]
        self.until(lambda: value in file.read_bytes())
        with file.open("r+b") as disk:
            for match in re.finditer(value, disk.read()):
                disk.seek(match.start())
                disk.write(b"?")

    def isolate(self, host: str) -> None:
        index = HOSTS.index(host)
        self._hosts.partition((index,), tuple(i for i in range(len(HOSTS)) if i != index))

    def heal(self) -> None:
        self._hosts.heal()

    def sleep(self, seconds: float) -> None:
        time.sleep(seconds)

    def client(self, host: str, retry_for: float = PATIENCE_S) -> Client:
        return Client(self.address(host), token=TOKEN, timeout=PATIENCE_S, retry_for=retry_for)

    def command(self, *words: str) -> int:
        with pytest.MonkeyPatch.context() as patch:
            patch.setenv("MASTERLESS_TOKEN", TOKEN)
            return masterless.main(list(words))
