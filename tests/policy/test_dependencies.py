"""The declared dependencies match what the source imports and what the tests run on."""

import re
import sys
import tomllib
from importlib.metadata import packages_distributions, version
from pathlib import Path

import pytest
from grimp import build_graph

from masterless import PACKAGES

PROJECT = tomllib.loads((Path(__file__).parents[2] / "pyproject.toml").read_text())["project"]


def normalize(requirement):
    return re.match(r"[\w.-]+", requirement)[0].lower().replace("_", "-")


@pytest.mark.slow
def test_every_imported_package_is_declared():
    graph = build_graph(*PACKAGES, include_external_packages=True, cache_dir=None)
    imported = {module.partition(".")[0] for module in graph.modules}
    external = imported - {*PACKAGES, "masterless", *sys.stdlib_module_names}
    declared = {normalize(requirement) for requirement in PROJECT["dependencies"]}
    providers = packages_distributions()
    assert {"pygments", "yarl"} <= external
    assert {
        name for name in external if declared.isdisjoint(map(normalize, providers.get(name, ())))
    } == set()


def test_only_the_tested_version_of_textual_is_allowed():
    """The frame widget relies on Textual's internals, which can change in any release."""
    assert f"textual=={version('textual')}" in PROJECT["dependencies"]
