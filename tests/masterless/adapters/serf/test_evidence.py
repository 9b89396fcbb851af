"""Tests of the evidence that the Serf adapter collects before it reports a cluster as healthy, and
of replies that it doesn't recognize.
"""

from __future__ import annotations

from masterless.adapters.serf.adapter import open_engine
from masterless.adapters.serf.replies import SerfMember
from tests.masterless.adapters.serf.fake import Agent


async def test_unknown_status_is_a_skipped_check() -> None:
    agent = Agent("s1", "s1", "s2", "s3", "s4")
    agent.states = {"s2": "failed", "s3": "left", "s4": "draining"}
    async with agent.up() as address:
        adapter = open_engine("serf", address.removeprefix("serf://"), lambda _: None)
        poll = await adapter.look(100_000)
        await adapter.close()
    assert poll.evidence is not None
    assert (poll.evidence.members, poll.evidence.service) == (("s1", "s2"), "")
    assert [check.nodes for check in poll.skipped_checks] == [("s1",)]


def test_only_newer_protocols_are_unknown() -> None:
    members = (SerfMember("s1", "alive", delegate_cur=version) for version in (4, 5, 6))
    assert [bool(member.unsupported_reason) for member in members] == [False, False, True]
