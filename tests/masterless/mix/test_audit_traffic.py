"""Tests on real BEAM nodes that the traffic of audits is told apart from the application's."""

from __future__ import annotations

import asyncio

import pytest

from cluster.facts.envelope import Fact
from cluster.facts.observer import MessagesObserved
from cluster.lab.beam.cluster import is_elixir_installed
from cluster.lab.beam.options import BeamOptions
from cluster.lab.beam.workload.file import WorkloadFile
from cluster.values.observer.process_messages import AUDIT
from masterless.mix.session import MixSession, run_alongside
from tests.masterless.mix.projects import SHOP

NO_BUSY_WAITING = {"ERL_FLAGS": "+S 1:1 +sbwt none +sbwtdcpu none +sbwtdio none"}


@pytest.mark.slow
@pytest.mark.real
@pytest.mark.skipif(not is_elixir_installed(), reason="NO ELIXIR HERE: mix is not tested")
async def test_only_the_reads_are_labelled_as_the_audits() -> None:
    options = BeamOptions(SHOP, 2, environment=NO_BUSY_WAITING)
    session = MixSession(options, WorkloadFile.read(SHOP / "workload.exs"))
    libraries: dict[str, set[str]] = {":has": set(), ":add": set(), ":cart_changed": set()}
    has_all_tags = asyncio.Event()

    def observe(facts: list[Fact]) -> None:
        for fact in facts:
            for message in (
                fact.payload.messages if isinstance(fact.payload, MessagesObserved) else ()
            ):
                libraries.get(message.tag, set()).add(message.library)
        if all(libraries.values()):
            has_all_tags.set()

    try:
        await session.start()
        await session.start_workload()
        async with asyncio.timeout(120):
            await run_alongside(has_all_tags.wait(), session.stream_facts(observe))
    finally:
        await session.stop()
    assert libraries == {":has": {AUDIT}, ":add": {""}, ":cart_changed": {""}}
