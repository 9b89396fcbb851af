"""The request headers that make all attempts of a write the same write."""

from __future__ import annotations

import re
from typing import Final

from cluster.client.protocol import REPEAT_HEADER, WRITE_ID_HEADER
from cluster.config import MS
from cluster.protocol.records.receipts import WriteId, derive_write_id
from cluster.runtime.http_api.http import HttpError, HttpRequest

_IDENTIFIER: Final = re.compile(r"[!-~]{1,128}")
_MILLISECONDS: Final = re.compile(r"[0-9]{1,12}")


def parse_write_id(request: HttpRequest, *content_to_hash: object) -> WriteId | None:
    """Return the identity of a write, or None if the client didn't send an identifier.

    `content_to_hash` describes the change. It is part of the identity, so a client that reuses an identifier
    for another change doesn't lose that change.
    """
    identifier = request.headers.get(WRITE_ID_HEADER.lower())
    age_ms = request.headers.get(REPEAT_HEADER.lower())
    if identifier is None and age_ms is None:
        return None
    if identifier is None or not _IDENTIFIER.fullmatch(identifier):
        detail = f"{WRITE_ID_HEADER} must have 1 to 128 ASCII characters, without spaces"
        raise HttpError(400, "bad header", detail)
    write_id = derive_write_id(identifier, *content_to_hash)
    if age_ms is None:
        return write_id
    if not _MILLISECONDS.fullmatch(age_ms):
        detail = f"{REPEAT_HEADER} must be the number of milliseconds since the first attempt"
        raise HttpError(400, "bad header", detail)
    return write_id.for_retry(int(age_ms) * MS)
