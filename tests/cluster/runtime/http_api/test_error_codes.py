"""Every error code that the HTTP server can return is declared in `ErrorCode`."""

from __future__ import annotations

import ast
from pathlib import Path
from typing import get_args

import pytest

from cluster.protocol.messages import ErrorCode

SOURCE = Path(__file__).parents[4] / "cluster"


@pytest.mark.slow
def test_every_code_of_an_http_error_or_a_refusal_is_declared() -> None:
    sources = (path.read_text() for path in SOURCE.rglob("*.py"))
    codes = {
        node.args[1].value
        for source in sources
        if "HttpError(" in source or "Refusal(" in source
        for node in ast.walk(ast.parse(source))
        if isinstance(node, ast.Call) and getattr(node.func, "id", "") in ("HttpError", "Refusal")
        if len(node.args) > 1 and isinstance(node.args[1], ast.Constant)
    }
    assert {"no such path", "no such room"} <= codes
    assert codes - set(get_args(ErrorCode)) == set()
