"""Tests of the CouchDB adapter against real nodes."""

from __future__ import annotations

import asyncio
import os
import re
from base64 import b64encode
from pathlib import Path
from urllib.parse import quote

import pytest

from cluster.observe.state.observed import place_key, range_bounds
from masterless.adapters.couchdb.client import ALLOWED
from tests.compat.support import masterless
from tests.masterless.adapters.couchdb.drill import Drill
from tests.masterless.adapters.couchdb.fake import C1, PASSWORD
from tests.masterless.adapters.couchdb.inspector import inspecting
from tests.masterless.adapters.couchdb.servers import (
    MISSING,
    SERVER,
    eventually,
    host_of,
    real_cluster,
)

pytestmark = [pytest.mark.real, pytest.mark.slow, pytest.mark.skipif(not SERVER, reason=MISSING)]


@pytest.mark.sweep
async def test_advice_repairs_each_fault_and_loses_no_document(tmp_path: Path) -> None:
    async with real_cluster(tmp_path) as cluster, inspecting(cluster.address(), 0.4) as inspector:
        drill = Drill(cluster, inspector)
        await drill.finds()
        await drill.kill()
        await drill.pause()
        await drill.isolate()
        await drill.replace()
    received = cluster.logged_requests("monitor")
    assert [r for r in received if not any(re.fullmatch(p, r) for p in ALLOWED)] == []
    unused = [p for p in ALLOWED if not any(re.fullmatch(p, r) for r in received)]
    assert all("_nodes" in pattern for pattern in unused)  # Only zone placement reads `_nodes`.


async def test_key_lookup_logins_and_tls(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    async with real_cluster(tmp_path) as cluster:
        await cluster.call(C1, "PUT", "/parts?q=5&partitioned=true")
        job = {"type": "split", "db": "quiz", "range": "00000000-1fffffff"}
        await cluster.call(C1, "POST", "/_reshard/jobs", job)

        async def all_copies_are_split() -> bool:
            # CouchDB's own lookup fails while only some copies of a range are split.
            return job["range"] not in (await cluster.call(C1, "GET", "/quiz/_shards"))["shards"]

        await eventually(all_copies_are_split)
        address = f"couchdbs://admin@{host_of(C1)}:{cluster.tls_port}?cacert={cluster.cert}"
        async with inspecting(address, 0.4) as inspector:
            await inspector.until(
                lambda s: any(len(r.layout.ends) == 9 for r in s.view.observed.rings), 90
            )
            await inspector.finds()
            seen = await inspector.until(lambda s: len(s.poll.rows) == 4)  # Wait for all 4 nodes.
        assert (len(seen.poll.rows), seen.poll.skipped_checks) == (4, ())
        for database in ("quiz", "parts"):
            layout = seen.poll.rows[C1].rings[database]
            for id_ in ("_design/a:b", *(f"é{number}:x/{number}" for number in range(250))):
                path = f"/{database}/_shards/{quote(id_, safe='')}"
                expected, place = await cluster.call(C1, "GET", path), place_key(layout, id_)
                assert place is not None
                assert [*place.owners] == sorted(expected["nodes"]), (database, id_)
                if database == "parts":
                    bounds = range_bounds(layout, place.range)
                    assert "{:08x}-{:08x}".format(*bounds) == expected["range"]

        user = {"type": "user", "name": "reader", "password": PASSWORD, "roles": ["_metrics"]}
        await cluster.call(C1, "PUT", "/_users/org.couchdb.user:reader", user)
        async with inspecting(cluster.address().replace("monitor@", "reader@")) as inspector:
            assert "server admin" in str((await inspector.until(lambda s: s.failure)).failure)
        monkeypatch.setenv("COUCHDB_PASSWORD", "wrong")
        async with inspecting(cluster.address()) as inspector:
            failure = (await inspector.until(lambda seen: seen.failure)).failure
        assert failure is not None
        assert (failure.kind, failure.retry) == ("auth", False)


def shard_files(folder: Path, database: str) -> list[Path]:
    return list(folder.glob(f"*/data/shards/*/{database}.*.couch"))


async def test_copied_attachment_is_intact_and_a_truncated_shard_is_not(tmp_path: Path) -> None:
    async def strict_status(*options: object, status: int) -> None:
        arguments = ("status", cluster.address(), "--strict", *options)
        await asyncio.to_thread(masterless, *arguments, status=status)

    async with real_cluster(tmp_path) as cluster:
        await cluster.call(C1, "PUT", "/shop?q=1&n=4")
        photo = {"content_type": "image/jpeg", "data": b64encode(bytes(300_000)).decode()}
        await cluster.call(C1, "PUT", "/shop/item?w=4", {"_attachments": {"photo": photo}})
        status, _ = await cluster.request(C1, "COPY", "/shop/item", headers={"Destination": "copy"})
        assert status == 201

        files = {}
        for file in shard_files(tmp_path, "shop"):
            name, shard = file.parents[3].name, f"shards/{file.parent.name}/{file.stem}"
            files[file] = name, f"/_node/_local/{quote(shard, safe='')}"

        async def a_file_is_smaller_than_its_data() -> bool:
            infos = [await cluster.call(name, "GET", path) for name, path in files.values()]
            return any(info["sizes"]["file"] < info["sizes"]["active"] for info in infos)

        await eventually(a_file_is_smaller_than_its_data)
        await strict_status("--wait", 90, status=0)
        for file in files:  # With an intact replica, the differing counts would reveal the damage.
            os.truncate(file, 4_100)
        await strict_status(status=1)
