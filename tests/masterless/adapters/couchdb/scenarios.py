"""Failures of the mock CouchDB cluster, for the comparison of all outputs."""

from __future__ import annotations

from tests.masterless.adapters.couchdb.fake import (
    C1,
    C2,
    C3,
    C4,
    PASSWORD,
    FakeCluster,
    fake_cluster,
)
from tests.masterless.adapters.couchdb.inspector import Inspector, inspecting
from tests.masterless.adapters.scenario import Session, scenario


async def _inspect(session: Session) -> tuple[FakeCluster, Inspector]:
    session.patch.setenv("COUCHDB_PASSWORD", PASSWORD)
    cluster = await session.cleanup.enter_async_context(fake_cluster())
    inspector = await session.cleanup.enter_async_context(inspecting(cluster.address(), 0.5))
    session.observations.append(await inspector.settled())
    return cluster, inspector


@scenario()
async def nodes_fail_one_by_one(session: Session) -> None:
    cluster, inspector = await _inspect(session)
    for name, subcode in ((C4, "copies-down"), (C2, "below-quorum"), (C1, "no-live-copy")):
        await cluster.kill(name)
        session.observations.append(await inspector.finds(subcode))


@scenario()
async def maintenance_and_a_failure(session: Session) -> None:
    cluster, inspector = await _inspect(session)
    cluster.nodes[C2].status = "maintenance_mode"
    session.observations.append(await inspector.finds("maintenance-mode"))
    await cluster.kill(C3)
    session.observations.append(await inspector.until(lambda seen: len(seen.diagnoses) > 1))


@scenario()
async def split(session: Session) -> None:
    cluster, inspector = await _inspect(session)
    cluster.split(C1, C2)
    session.observations.append(await inspector.until(lambda seen: bool(seen.status.reasons)))


@scenario()
async def node_hangs(session: Session) -> None:
    cluster, inspector = await _inspect(session)
    cluster.nodes[C2].running.clear()
    session.observations.append(await inspector.until(lambda seen: bool(seen.status.reasons)))
