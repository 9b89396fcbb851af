"""The table of diagnoses of each adapter in the registry."""

from __future__ import annotations

from importlib import import_module

from cluster.observe.polling.diagnoses import DiagnosisTable
from cluster.observe.polling.registry import ENGINES

_PACKAGES = dict.fromkeys(engine.adapter.rpartition(".")[0] for engine in ENGINES.values())
TABLES: dict[str, DiagnosisTable] = {
    package.rpartition(".")[2]: import_module(f"{package}.diagnoses").DIAGNOSES
    for package in _PACKAGES
}
"""The tables by the name of the adapter's package, which is also the name of its test folder."""
