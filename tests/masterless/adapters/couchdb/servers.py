"""Starts real CouchDB nodes on loopback, if `couchdb` is on the PATH.

Node N is named cN@127.0.0.(10+N), and all nodes use the same ports, as they do on separate hosts. The
connections between nodes pass through a proxy, so that a test can split the cluster without privileges.
"""

from __future__ import annotations

import asyncio
import os
import re
import shutil
import signal
import subprocess
from collections.abc import AsyncGenerator, Awaitable, Callable
from contextlib import asynccontextmanager, closing, suppress
from pathlib import Path
from time import monotonic
from typing import Any, Final

import aiohttp
from yarl import URL

from cluster.values.members import NodeId
from tests.cluster.runtime.http_api.certificates import certificate
from tests.masterless.adapters.couchdb.fake import C1, C2, C3, C4, C5, PASSWORD
from tests.support.loopback import TcpServer, free_port
from tests.support.setup_errors import setting_up

SERVER: Final = shutil.which("couchdb")
MISSING: Final = "CouchDB is not installed (conda-forge has the package couchdb)"
_VM_ARGS: Final = """\
-name {name}
-setcookie {password}
-start_epmd false
-kernel inet_dist_use_interface {{127,0,1,{octet}}}
-kernel inet_dist_connect_options [{{ip,{{127,0,0,{octet}}}}}]
-kernel inet_dist_listen_min {port}
-kernel inet_dist_listen_max {port}
-kernel prevent_overlapping_partitions false
-kernel error_logger silent
+S 1:1 +SDio 4 +sbwt none +sbwtdcpu none +sbwtdio none
+Bd -noinput
"""
_SETTINGS: Final = """\
[couchdb]
database_dir = {folder}/data
view_index_dir = {folder}/data
[cluster]
reconnect_interval_sec = 2
[mem3]
sync_delay = 1000
[chttpd]
bind_address = {host}
port = {port}
[ssl]
enable = true
port = {tls_port}
cert_file = {cert}
key_file = {key}
[smoosh]
state_dir = {folder}/data
[log]
level = notice
[admins]
admin = {password}
monitor = {password}
"""


def host_of(name: str) -> str:
    return name.partition("@")[2]


async def eventually(condition: Callable[[], Awaitable[object]], within_s: float = 120.0) -> None:
    deadline = monotonic() + within_s
    while True:
        with suppress(aiohttp.ClientError):
            if await condition():
                return
        assert monotonic() < deadline, f"timed out waiting for {condition}"
        await asyncio.sleep(0.3)


class RealCluster:
    def __init__(self, folder: Path, session: aiohttp.ClientSession) -> None:
        assert SERVER is not None
        self.port, self.tls_port, self._node_port, self._epmd_port = (free_port() for _ in range(4))
        self._folder, self._session = folder, session
        self._root = Path(SERVER).resolve().parents[1]
        self._hosts = [host_of(name) for name in (C1, C2, C3, C4, C5)]
        self.cert, self._key = certificate(folder, hosts=self._hosts)
        self._processes: dict[str, subprocess.Popen[bytes]] = {}
        self._proxy: TcpServer | None = None
        self._side: set[str] = set()
        self._links: dict[asyncio.StreamWriter, tuple[str, str]] = {}

    def address(self, *names: NodeId) -> str:
        """Return the cluster URL for the adapter, which logs in as `monitor`. The test's own
        requests log in as `admin`.
        """
        return "couchdb://monitor@" + ",".join(f"{host_of(n)}:{self.port}" for n in names or [C1])

    def logged_requests(self, user: str) -> set[str]:
        """Return the method and path of each request that a node has logged for a user."""
        logs = (path.read_text("utf-8", "replace") for path in self._folder.glob("c*.log"))
        return {line for log in logs for line in re.findall(rf" {user} ([A-Z]+ \S+) \d{{3}} ", log)}

    async def request(
        self, name: NodeId, method: str, path: str, body: object = None, headers=None
    ) -> tuple[int, Any]:
        url = URL(f"http://{host_of(name)}:{self.port}{path}", encoded=True)
        async with self._session.request(method, url, json=body, headers=headers) as response:
            return response.status, await response.json()

    async def call(self, name: NodeId, method: str, path: str, body: object = None) -> Any:
        """Send a request that must succeed, and return the decoded response."""
        status, result = await self.request(name, method, path, body)
        assert status < 300, (method, path, status, result)
        return result

    async def form(self) -> None:
        """Start four nodes, and create the database `quiz` with eight shards and three replicas per
        shard.
        """
        epmd = next(self._root.glob("erts-*/bin/epmd"))
        self._spawn(
            "epmd", [epmd, "-port", str(self._epmd_port), "-address", ",".join(self._hosts)]
        )
        self._proxy = await TcpServer(self._forward, self._hosts, self._node_port).start()
        await self.start(C1, C2, C3, C4)
        for name in (C2, C3, C4):
            await self.call(C1, "PUT", f"/_node/_local/_nodes/{name}", {})

        async def formed() -> bool:
            lists = [await self.call(name, "GET", "/_membership") for name in (C1, C2, C3, C4)]
            return all(len(names) == 4 for each in lists for names in each.values())

        await eventually(formed)
        for database in ("_users", "quiz?q=8&n=3"):
            await self.call(C1, "PUT", f"/{database}")

    async def start(self, *names: NodeId) -> None:
        """Start or restart nodes, and wait until they respond."""
        for name in names:
            self._launch(name)
        for name in names:
            await eventually(lambda name=name: self.request(name, "GET", "/_up"))

    def _launch(self, name: NodeId) -> None:
        folder, host = self._folder / name, host_of(name)
        if not folder.exists():
            folder.mkdir()
            octet = host.rpartition(".")[2]
            (folder / "vm.args").write_text(
                _VM_ARGS.format(name=name, password=PASSWORD, octet=octet, port=self._node_port)
            )
            settings = _SETTINGS.format(
                folder=folder, host=host, port=self.port, tls_port=self.tls_port,
                cert=self.cert, key=self._key, password=PASSWORD,
            )  # fmt: skip
            (folder / "local.ini").write_text(settings)
        self._spawn(
            name,
            [self._root / "bin/couchdb"],
            HOME=str(folder),
            ERL_EPMD_PORT=str(self._epmd_port),
            ERL_CRASH_DUMP=str(folder / "erl_crash.dump"),
            COUCHDB_ARGS_FILE=str(folder / "vm.args"),
            COUCHDB_INI_FILES=f"{self._root}/etc/default.ini {folder}/local.ini",
        )

    def _spawn(self, name: str, command: list[Path | str], **environment: str) -> None:
        with (self._folder / f"{name}.log").open("ab") as log:
            self._processes[name] = subprocess.Popen(
                command,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                env=os.environ | environment,
            )

    def kill(self, *names: str) -> None:
        for name in names:
            self._processes[name].kill()
            self._processes[name].wait()

    def pause(self, name: NodeId) -> None:
        self._processes[name].send_signal(signal.SIGSTOP)

    def resume(self, name: NodeId) -> None:
        self._processes[name].send_signal(signal.SIGCONT)

    def split(self, *side: NodeId) -> None:
        """Cut the connections between `side` and the other nodes. Without arguments, heal the cut."""
        self._side = {host_of(name) for name in side}
        for writer, hosts in self._links.items():
            if self._is_cut(*hosts):
                writer.transport.abort()

    def _is_cut(self, source: str, target: str) -> bool:
        return (source in self._side) != (target in self._side)

    async def _forward(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        source, target = (writer.get_extra_info(end)[0] for end in ("peername", "sockname"))
        self._links[writer] = source, target
        try:
            if not self._is_cut(source, target):
                backend = target.replace("127.0.0.", "127.0.1.")
                replies, requests = await asyncio.open_connection(backend, self._node_port)
                with closing(requests):
                    await asyncio.gather(_copy(reader, requests), _copy(replies, writer))
        finally:
            del self._links[writer]

    async def close(self) -> None:
        self.kill(*self._processes)
        if self._proxy is not None:
            await self._proxy.stop()


async def _copy(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    with suppress(OSError):
        while data := await reader.read(65_536):
            writer.write(data)
            await writer.drain()
    writer.close()


@asynccontextmanager
async def real_cluster(folder: Path) -> AsyncGenerator[RealCluster]:
    login = {
        "Authorization": aiohttp.encode_basic_auth("admin", PASSWORD),
        "Accept": "application/json",
    }
    connector = aiohttp.TCPConnector(force_close=True)
    async with aiohttp.ClientSession(headers=login, connector=connector) as session:
        cluster = RealCluster(folder, session)
        try:
            with setting_up("a CouchDB cluster"):
                await cluster.form()
            yield cluster
        finally:
            await cluster.close()
