"""A pytest plugin that shuffles the test files, to find tests that depend on earlier tests."""

from __future__ import annotations

from random import Random

import pytest


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption(
        "--shuffle-files", metavar="SEED", help="Run the test files in the random order of SEED"
    )


def pytest_configure(config: pytest.Config) -> None:
    if config.option.shuffle_files is not None:
        config.option.loadscopereorder = False  # pytest-xdist would sort the files by size.


@pytest.hookimpl(trylast=True)
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    if (seed := config.option.shuffle_files) is not None:
        files = sorted({item.path for item in items})
        Random(seed).shuffle(files)
        positions = {path: position for position, path in enumerate(files)}
        items.sort(key=lambda item: positions[item.path])
