"""The source of facts about the BEAM nodes that masterless has started."""

from __future__ import annotations

from cluster.lab.beam.cluster import BeamLab
from cluster.observe.sources.polled import ExternalClusterSource
from masterless.adapters.erlang.dist.terms import decode_term
from masterless.adapters.erlang.elixir.names import GLOBAL
from masterless.adapters.erlang.elixir.syntax import format_name
from masterless.adapters.erlang.launched import LocalClusterAdapter
from masterless.adapters.erlang.tap.tap import MessageTap as MessageTap


def is_global_registry(registry: str) -> bool:
    return registry == GLOBAL


def decode_process_name(external_term: bytes) -> str:
    """Return a registered name as polls spell it."""
    term, _ = decode_term(external_term)
    return format_name(term)


class BeamSource(ExternalClusterSource):
    """Polls a `BeamLab` that has started. The lab itself reports its faults and its processes."""

    def __init__(self, lab: BeamLab, tap: MessageTap | None = None) -> None:
        adapter = LocalClusterAdapter(lab)
        super().__init__("", adapter=adapter)
        if tap is not None:
            tap.nodes = adapter.monitored_nodes
