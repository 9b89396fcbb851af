"""A pytest plugin that writes the CPU time of each test, with its fixtures and child processes."""

from __future__ import annotations

import gc
import json
import resource
import time
from collections.abc import Generator
from pathlib import Path

import pytest

_COSTS = pytest.StashKey[dict[str, float]]()


def _cpu_seconds() -> float:
    children = resource.getrusage(resource.RUSAGE_CHILDREN)
    return time.process_time() + children.ru_utime + children.ru_stime


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--costs", metavar="FILE", help="JSON file for the CPU seconds of each test")


@pytest.hookimpl(wrapper=True)
def pytest_runtest_protocol(item: pytest.Item) -> Generator[None, object, object]:
    gc.collect(0)  # A collection would otherwise charge this test for the objects of earlier tests.
    began = _cpu_seconds()
    result = yield
    item.config.stash.setdefault(_COSTS, {})[item.nodeid] = _cpu_seconds() - began
    return result


def pytest_sessionfinish(session: pytest.Session) -> None:
    config = session.config
    Path(config.option.costs).write_text(json.dumps(config.stash.get(_COSTS, {})), encoding="utf-8")
