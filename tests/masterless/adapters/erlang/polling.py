"""Runs the Erlang adapter against a fake node."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncGenerator, Callable
from contextlib import asynccontextmanager
from random import Random
from time import monotonic

from cluster.observe.polling.poll import Poll
from cluster.values.members import NodeId
from masterless.adapters.erlang.adapter import ErlangAdapter
from masterless.adapters.erlang.dist.terms import Atom, Pid
from tests.masterless.adapters.erlang.fake import COOKIE, Fake

NAME = "n1@127.0.0.1"
OTHER = "n2@127.0.0.1"
MYSELF = Pid(Atom("me@here"), 1, 0, 4)


@asynccontextmanager
async def watched(fake: Fake, *names: str, cookie: str = COOKIE) -> AsyncGenerator[ErlangAdapter]:
    """Yield an adapter for the fake node, or for the nodes in `names` if there are any."""
    adapter = ErlangAdapter(
        [NodeId(n) for n in names or (fake.name,)], fake.epmd, cookie, Random(1)
    )
    try:
        yield adapter
    finally:
        await adapter.close()


async def until(adapter: ErlangAdapter, condition: Callable[[Poll], bool]) -> Poll:
    """Poll until the condition holds."""
    deadline = monotonic() + 45
    while True:
        poll = await adapter.look(250_000)
        if condition(poll):
            return poll
        assert monotonic() < deadline, (poll.findings, poll.skipped_checks, poll.unsettled)
        await asyncio.sleep(0.01)


def kinds(fake: Fake) -> set[tuple[str, str, int]]:
    """Return the module, function and arity of each call that the node received."""
    return {(module, function, len(arguments)) for module, function, arguments in fake.calls}
