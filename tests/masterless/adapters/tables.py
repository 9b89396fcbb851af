"""The table of diagnoses of each adapter in the registry."""

from __future__ import annotations

from cluster.observe.polling.diagnoses import load_tables

TABLES = load_tables()
"""The tables by the name of the adapter's package, which is also the name of its test folder."""
