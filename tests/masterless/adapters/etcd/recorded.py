"""Recorded responses of real etcd members, and small servers that replay them.

A recording contains the response to each path, by port. To record a running cluster, run:

    python -m tests.masterless.adapters.etcd.recorded 2379 2381 2383 > cases/NAME.json
"""

from __future__ import annotations

import asyncio
import re
import sys
from collections import defaultdict
from pathlib import Path
from urllib.request import Request, urlopen

import msgspec
import pytest
from aiohttp import web

from cluster.observe.fold.fold import fold
from cluster.observe.sources.poll_facts import PollDiffer
from cluster.observe.view.model import ClusterView
from masterless.adapters.etcd import adapter as etcd
from masterless.adapters.etcd import client as etcd_member
from masterless.adapters.etcd.replies import is_wanted_metric
from masterless.cli.text.status_report import Status, build_status
from tests.masterless.adapters.scenario import Observation, reschedule
from tests.support.loopback import free_port

CASES = Path(__file__).with_name("cases")
START = 1_800_000_000_000_000
Answers = dict[str, dict[str, str]]
"""The recorded response bodies, by port and then by request path."""


def read_case(name: str) -> Answers:
    return msgspec.json.decode((CASES / f"{name}.json").read_bytes(), type=Answers)


class Recorded:
    """A mock cluster that replays recorded responses. The adapter polls it with a fake clock."""

    def __init__(self, patch: pytest.MonkeyPatch, name: str) -> None:
        self.answers = read_case(name)
        self.asked: list[str] = []
        """The path of every request."""
        self.token = ""
        """The token that requests must carry, or empty if none is required."""
        self.public_paths = {etcd_member.METRICS}
        """The paths that need no token. In etcd 3.4, they include the status and the member list."""
        self.token_error = "invalid auth token"
        """The error for a request with any other token."""
        self.slow: dict[str, float] = {}
        """The delay of each response in seconds, by request path."""
        self.paused: set[str] = set()
        """The ports of the members that accept connections but never respond."""
        self.leaderless: set[str] = set()
        """The ports of the members without a leader, which reject logins and block authenticated
        requests.
        """
        self.at = START
        self.observations: list[Observation] = []
        self.view = ClusterView()
        self.unsettled = False
        self._ports = defaultdict[str, int](free_port)
        """The port on which the mock server listens, for each port in the recorded data."""
        self._sites: dict[str, web.AppRunner] = {}
        self._differ = PollDiffer(1)
        self.named = [next(iter(self.answers))]
        """The ports of the members that the adapter gets as seeds."""
        self.options = ""
        self.adapter: etcd.EtcdAdapter | None = None
        patch.setattr(etcd.clock, "now", lambda: self.at)
        # Fetch the metrics in every poll, because this interval runs on the real clock.
        patch.setattr(etcd_member, "METRICS_INTERVAL_S", 0)
        # A long wait for slow members makes the results independent of the machine's load.
        reschedule(patch, etcd.EtcdAdapter, retry_s=0, patience_s=5)

    def port(self, recorded: str) -> int:
        return self._ports[recorded]

    async def play(self, name: str = "") -> None:
        """Start the mock servers. If `name` is given, they replay that recording."""
        self.answers = read_case(name) if name else self.answers
        for port in self.answers.keys() - self._sites.keys():
            runner = web.AppRunner(self._server(port), access_log=None, shutdown_timeout=0.05)
            await runner.setup()
            await web.TCPSite(runner, "127.0.0.1", self.port(port)).start()
            self._sites[port] = runner
        for port in self._sites.keys() - self.answers.keys():
            await self._sites.pop(port).cleanup()

    def _server(self, port: str) -> web.Application:
        async def answer(request: web.Request) -> web.Response:
            self.asked.append(request.path)
            await asyncio.sleep(60 if port in self.paused else self.slow.get(request.path, 0))
            if port in self.leaderless and request.path == etcd_member.LOGIN:
                return web.json_response({"message": "etcdserver: no leader"}, status=503)
            if port in self.leaderless and "Authorization" in request.headers:
                await asyncio.sleep(0 if request.path == etcd_member.METRICS else 60)
            if request.path == etcd_member.LOGIN:
                if (await request.json())["password"] == "wrong":
                    message = "etcdserver: authentication failed, invalid user ID or password"
                    return web.json_response({"message": message}, status=400)
                return web.json_response({"token": self.token})
            if (
                request.path not in self.public_paths
                and request.headers.get("Authorization", "") != self.token
            ):
                return web.json_response({"message": f"etcdserver: {self.token_error}"}, status=401)
            text = self.answers[port].get(request.path)
            # For a range request, a recording stores only the error message, if there was one.
            if request.path == etcd_member.RANGE:
                body = {"message": text} if text else {"header": {}}
                return web.json_response(body, status=500 if text else 200)
            if text is None:
                return web.Response(status=404)
            places = re.sub(r"127\.0\.0\.1:(\d+)", lambda m: f"127.0.0.1:{self.port(m[1])}", text)
            return web.Response(text=places)

        app = web.Application()
        app.router.add_route("*", "/{path:.*}", answer)
        return app

    async def look(self, seconds: float = 0.25, every: float = 0.25) -> Status:
        """Poll for the given time, and return the status."""
        if self.adapter is None:
            await self.play()
            places = ",".join(f"127.0.0.1:{self.port(port)}" for port in self.named)
            self.adapter = etcd.open_engine("etcd", places + self.options, None)
        for _ in range(max(1, round(seconds / every))):
            self.at += round(every * 1e6)
            self._poll = await self.adapter.look(250_000)
            await self._reads_end()
            self.view = fold(self.view, self._differ.diff(self._poll))
            self.unsettled = self._poll.unsettled
        result = build_status(self.view, self.at)
        self.observations.append(Observation(result, self.view, self._poll, self.adapter.failure))
        return result

    async def _reads_end(self) -> None:
        """Wait for pending requests, which would otherwise appear slow when virtual time jumps."""
        quick = self.answers.keys() - self.paused if etcd_member.RANGE not in self.slow else ()
        addresses = {f"127.0.0.1:{self.port(port)}" for port in quick}
        assert self.adapter is not None
        members = [e.reply for e in self.adapter.poller.endpoints if e.reply is not None]
        reads = [m.read_task for m in members if m.read_task and m.address in addresses]
        if reads:
            await asyncio.wait(reads, timeout=5)

    async def close(self) -> None:
        if self.adapter is not None:
            await self.adapter.close()
        for site in self._sites.values():
            await site.cleanup()


def record(ports: list[str]) -> Answers:
    """Record the responses of the etcd members that listen on these local ports."""
    found: Answers = {}
    for port in ports:
        for path in (etcd_member.METRICS, etcd_member.MEMBERS, etcd_member.STATUS):
            body = None if path == etcd_member.METRICS else b"{}"
            found.setdefault(port, {})
            try:
                with urlopen(
                    Request(f"http://127.0.0.1:{port}{path}", data=body), timeout=9
                ) as reply:
                    text = reply.read().decode()
            # A member that waits for a quorum accepts connections, but doesn't respond.
            except OSError:
                continue
            kept = [line for line in text.splitlines() if is_wanted_metric(line)]
            found[port][path] = "\n".join(kept) if body is None else text
    return found


if __name__ == "__main__":
    sys.stdout.buffer.write(msgspec.json.format(msgspec.json.encode(record(sys.argv[1:]))) + b"\n")
