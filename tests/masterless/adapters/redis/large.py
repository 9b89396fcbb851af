"""A mock of a large, healthy Redis Cluster. One event loop serves a port for each master."""

from __future__ import annotations

import asyncio
import resource
import time
from collections import Counter
from functools import partial

from masterless.adapters.redis.connection import ReplyParser
from tests.support.loopback import TcpServer

SLOTS = 16_384


class LargeCluster:
    def __init__(self, size: int) -> None:
        self.size = size
        self.ports: list[int] = []
        self.commands = Counter[str]()
        self.extra_info: dict[int, str] = {}
        """Further `INFO` fields, by node number."""
        self.servers: list[TcpServer] = []
        self._lines = ""

    async def __aenter__(self) -> LargeCluster:
        soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
        resource.setrlimit(resource.RLIMIT_NOFILE, (max(soft, 2 * self.size), hard))
        for number in range(self.size):
            server = await TcpServer(partial(self._serve, number)).start()
            self.servers.append(server)
            self.ports.append(server.port)
        self._lines = "".join(
            f"{n:040x} 127.0.0.1:{port}@1 master - 0 NOW {n + 1} connected "
            f"{n * SLOTS // self.size}-{(n + 1) * SLOTS // self.size - 1}\n"
            for n, port in enumerate(self.ports)
        )
        return self

    async def __aexit__(self, *_: object) -> None:
        for server in self.servers:
            await server.stop()

    def _reply(self, number: int, command: str) -> bytes:
        self.commands[command] += 1
        if command == "CLUSTER NODES":
            own = f":{self.ports[number]}@1 "
            text = self._lines.replace(own, f"{own}myself,")
            text = text.replace("NOW", str(time.time_ns() // 10**6))
        elif command == "CLUSTER INFO":
            text = f"cluster_state:ok\r\ncluster_current_epoch:{self.size}"
        elif command.startswith("INFO"):
            text = (
                f"redis_version:7.2.0\r\nrun_id:{number}\r\nuptime_in_seconds:90000\r\nrole:master"
                f"\r\ndb0:keys=100,expires=0\r\n{self.extra_info.get(number, '')}"
            )
        else:
            return b"-ERR unknown subcommand\r\n"
        return f"${len(text)}\r\n{text}\r\n".encode()

    async def _serve(
        self, number: int, reader: asyncio.StreamReader, writer: asyncio.StreamWriter
    ) -> None:
        parser = ReplyParser()
        while data := await reader.read(65_536):
            parser.feed(data)
            requests, parser.replies = parser.replies, []
            commands = (" ".join(words) for words in requests if isinstance(words, list))
            writer.write(b"".join(self._reply(number, command) for command in commands))
