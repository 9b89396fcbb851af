"""The routes through which a client lists keys (`cluster.client.listing`).

They need the `admin` scope. A token that may only read has to know the name of a key, so it can't
copy the whole database.
"""

from __future__ import annotations

from typing import Final
from urllib.parse import parse_qsl

from cluster.protocol.inputs import KeyCoverageQuery, KeyPageQuery
from cluster.runtime.http_api.http import (
    ApiContext,
    HttpError,
    HttpRequest,
    HttpResponse,
    Route,
    json_response,
    submit_to_node,
)
from cluster.values.key_pages import KeyCoverage, KeyPage


async def read_key_page(api: ApiContext, _argument: str, request: HttpRequest) -> HttpResponse:
    """Return one page of this node's own records, without their values."""
    partition = request.parse_query("prefix", "partition", "after").get("partition", "0")
    partitions = api.node.config.ring.partitions
    is_integer = partition.isascii() and partition.isdigit() and len(partition) <= 5
    if not is_integer or int(partition) >= partitions:
        raise HttpError(400, "bad number", f"partition must be a number from 0 to {partitions - 1}")
    query = KeyPageQuery(
        prefix=_parse_key_parameter(api, request, "prefix"),
        partition=int(partition),
        after=_parse_key_parameter(api, request, "after"),
    )
    return json_response(await submit_to_node(api.node, query, KeyPage))


def _parse_key_parameter(api: ApiContext, request: HttpRequest, name: str) -> bytes:
    # Latin-1 keeps the bytes of a key that isn't UTF-8.
    key = dict(parse_qsl(request.query, encoding="latin-1")).get(name, "").encode("latin-1")
    limit = api.node.config.data.key_bytes_max
    if len(key) > limit:
        raise HttpError(413, "key too long", f"{name} exceeds the limit of {limit} bytes for a key")
    return key


async def read_key_coverage(api: ApiContext, _argument: str, request: HttpRequest) -> HttpResponse:
    """Return how far a list can rely on this node's records."""
    request.parse_query()
    return json_response(await submit_to_node(api.node, KeyCoverageQuery(), KeyCoverage))


ROUTES: Final = (
    Route("/keys", {"GET": read_key_page}, scope="admin"),
    Route("/keys/coverage", {"GET": read_key_coverage}, scope="admin"),
)
