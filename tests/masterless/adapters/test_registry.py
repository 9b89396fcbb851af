"""Tests that apply to the adapter of every supported external system."""

from __future__ import annotations

import grimp
import pytest

from cluster.observe.polling.registry import ENGINES
from masterless import PACKAGES


@pytest.mark.slow
def test_no_module_imports_the_package_of_another_system() -> None:
    """This test covers every adapter, so a new adapter needs no import-linter rule."""
    graph = grimp.build_graph(*PACKAGES, cache_dir=None)
    for package in {engine.adapter.rpartition(".")[0] for engine in ENGINES.values()}:
        modules = graph.find_descendants(package) | {package}
        importers = {
            i for module in modules for i in graph.find_modules_that_directly_import(module)
        }
        # `masterless.mix.source` polls the Erlang nodes that `mix` or a slide starts.
        assert importers <= modules | {"masterless.mix.source"}
