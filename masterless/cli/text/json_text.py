"""Encodes the output of `--json`. It is separate from `layout`, so that `--help` does not import msgspec."""

from __future__ import annotations

from typing import Any

import msgspec


def to_json(value: Any) -> str:
    return msgspec.json.encode(value, enc_hook=_to_plain_string).decode()


def _to_plain_string(value: object) -> str:
    """Convert a subclass of `str`, such as the address of a cluster in config.toml."""
    if not issubclass(type(value), str):
        raise NotImplementedError(f"cannot encode {type(value).__name__} as JSON")
    return str(value)
