"""Encodes the output of `--json`. It is separate from `layout`, so that `--help` does not import msgspec."""

from __future__ import annotations

from typing import Any

import msgspec


def to_json(value: Any) -> str:
    return msgspec.json.encode(value).decode()
